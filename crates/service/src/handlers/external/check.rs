//! Validates the endpoints and credentials of a request, and tries them on the cluster.

use std::{sync::Arc, time::Duration};

use cetcd_api::{Error, Text, refusal};
use cetcd_cluster::{
    ClientUrl, Error as ClusterError, Scheme, Target,
    external::{Credentials, ExternalCluster},
};
use cetcd_core::{
    EtcdVersion, InstanceId,
    desired::{
        external::{self, Attachment},
        network::Vpc,
    },
    effects::member::KeyPair,
    observed::Serving,
    security::certificates::Validity,
};
use cetcd_pki::tls::{MaterialPart, TlsMaterial, anonymous_client_config};
use cetcd_store::external::ExternalSecrets;
use futures::future::join_all;
use jiff::Timestamp;

use crate::{
    Context, Service,
    handlers::{credentials::user_ca::parse_client_key_pair, lookup::format_api_time},
};

/// The limit for the whole check. It is below the timeouts of the API's clients.
const CHECK_TIMEOUT: Duration = Duration::from_secs(40);

/// The parameters that AttachEtcdCluster and ModifyEtcdAttachment share.
pub(super) struct ConnectionParams {
    pub endpoints: Vec<String>,
    pub ca_cert: Option<String>,
    pub cert: Option<String>,
    pub key: Option<String>,
    pub user: Option<String>,
    pub password: Option<String>,
}

/// Endpoints and credentials that work.
pub(super) struct CheckedAttachment {
    pub attachment: Attachment,
    pub secrets: ExternalSecrets,
    pub version: EtcdVersion,
    /// The endpoints that failed the health check, with their errors.
    pub failed: Vec<String>,
}

/// Returns the distinct URLs.
fn parse_endpoints(given: &[String]) -> Result<Vec<ClientUrl>, Error> {
    let mut urls: Vec<ClientUrl> = Vec::new();
    for (index, text) in given.iter().enumerate() {
        let url = text.trim().parse().map_err(|reason| {
            if text.contains("kine.sock") {
                return kine_unsupported_error();
            }
            refusal!(
                InvalidParameterValue,
                "`Endpoints.{index}` is not valid: {reason}.",
                "`Endpoints.{index}` 无效：应为 http://主机:端口 或 https://主机:端口，且不能包含用户名或路径。"
            )
        })?;
        if !urls.contains(&url) {
            urls.push(url);
        }
    }
    if urls.iter().any(|url| url.scheme != urls[0].scheme) {
        return Err(refusal!(
            InvalidParameterValue,
            "`Endpoints` must be all http or all https.",
            "`Endpoints` 必须全部使用 http 或全部使用 https。"
        ));
    }
    Ok(urls)
}

/// Returns both values or neither.
fn both_or_neither(names: [&str; 2], values: [Option<String>; 2]) -> Result<Option<(String, String)>, Error> {
    let [first, second] = names;
    match values.map(|value| value.filter(|value| !value.is_empty())) {
        [Some(one), Some(other)] => Ok(Some((one, other))),
        [None, None] => Ok(None),
        _ => Err(refusal!(
            InvalidParameterValue,
            "`{first}` and `{second}` must be given together.",
            "`{first}` 和 `{second}` 必须同时提供。"
        )),
    }
}

fn parse_secrets(given: ConnectionParams, is_tls: bool) -> Result<ExternalSecrets, Error> {
    let ca = given.ca_cert.filter(|ca| !ca.is_empty());
    let client = both_or_neither(["Cert", "Key"], [given.cert, given.key])?;
    let client = client.map(|(cert, key)| parse_client_key_pair("Cert", cert, &key)).transpose()?;
    let login = both_or_neither(["User", "Password"], [given.user, given.password])?;
    if is_tls && ca.is_none() {
        return Err(refusal!(
            InvalidParameterValue,
            "`CaCert` is required for https endpoints. cetcd does not use the system's CAs.",
            "https 地址需要提供 `CaCert`。cetcd 不使用系统自带的 CA。"
        ));
    }
    if !is_tls && (ca.is_some() || client.is_some()) {
        return Err(refusal!(
            InvalidParameterValue,
            "Certificates were given, but `Endpoints` use plain http. Use https, or leave out the certificates.",
            "请求提供了证书，但 `Endpoints` 使用的是明文 http。请改用 https，或不要提供证书。"
        ));
    }
    Ok(ExternalSecrets { ca, client, login })
}

/// The validity of the certificate in `pem` that expires first.
fn earliest_validity(name: &str, pem: &str) -> Result<Validity, Error> {
    let found = cetcd_pki::first_to_expire(pem.as_bytes()).ok_or_else(|| {
        refusal!(InvalidParameterValue, "`{name}` contains no PEM certificate.", "`{name}` 中没有 PEM 格式的证书。")
    })?;
    Ok(Validity { from: found.not_before, until: found.not_after })
}

/// Checks the TLS material. Returns the validity of the CA and of the client certificate.
fn check_certificates(secrets: &ExternalSecrets, now: Timestamp) -> Result<[Option<Validity>; 2], Error> {
    let Some(ca) = &secrets.ca else { return Ok([None, None]) };
    let of_ca = earliest_validity("CaCert", ca)?;
    let of_client = secrets.client.as_ref().map(|client| earliest_validity("Cert", &client.cert)).transpose()?;
    if let Some(until) = of_client.filter(|client| client.until < now).map(|client| format_api_time(client.until)) {
        return Err(refusal!(InvalidParameterValue, "`Cert` expired at {until}.", "`Cert` 已于 {until} 过期。"));
    }
    let authorities = ca.as_bytes();
    let config = match &secrets.client {
        Some(KeyPair { cert, key }) => {
            TlsMaterial { authorities, certificate: cert.as_bytes(), key: key.as_bytes() }.client_config()
        }
        None => anonymous_client_config(authorities),
    };
    config.map_err(|unusable| match unusable.part {
        MaterialPart::Authorities => {
            refusal!(InvalidParameterValue, "`CaCert` cannot be used: {unusable}.", "无法使用 `CaCert`：{unusable}。")
        }
        MaterialPart::Certificate => refusal!(
            InvalidParameterValue,
            "`Cert` cannot be used with `Key`: {unusable}.",
            "`Cert` 无法与 `Key` 一起使用：{unusable}。"
        ),
        MaterialPart::Key => refusal!(
            InvalidParameterValue,
            "`Key` is not an unencrypted PEM private key.",
            "`Key` 不是未加密的 PEM 私钥。"
        ),
    })?;
    Ok([Some(of_ca), of_client])
}

impl Service {
    /// Returns the attachment if the parameters are valid, the cluster serves, and the credentials allow a snapshot.
    /// The members of `own` may be in the cluster, because that instance may be migrating it.
    pub(super) async fn check_attachment(
        &self,
        context: &Context,
        given: ConnectionParams,
        own: Option<&InstanceId>,
    ) -> Result<CheckedAttachment, Error> {
        let urls = parse_endpoints(&given.endpoints)?;
        let secrets = parse_secrets(given, urls.iter().any(|url| url.scheme == Scheme::Https))?;
        let [ca, client_certificate] = check_certificates(&secrets, context.now)?;
        let endpoints: Vec<String> = urls.iter().map(ToString::to_string).collect();

        // A temporary ID keeps these connections and their tokens apart from those of any instance.
        let trial = TrialConnection { service: self, id: InstanceId::generate(self.entropy.as_ref()), own };
        let ExternalSecrets { ca: ca_pem, client, login } = secrets.clone();
        let (gate, credentials) = (Arc::clone(&self.clusters.gate), Credentials::new(ca_pem, client, login));
        let cluster = ExternalCluster::new(trial.id.clone(), &context.account, gate, credentials);
        let tried = self.with_timeout(CHECK_TIMEOUT, Box::pin(trial.run(context, &cluster, &endpoints))).await;
        let (cluster_id, version, auth_enabled, failed) = tried.ok_or_else(check_timeout_error)??;

        // Restore tests run where `cetcd create` would put an instance.
        let vpc = self.networks.0.iter().find_map(|vpc| self.networks.vpc(&context.region, &vpc.id));
        let restore_tests = vpc.and_then(Vpc::on_kubernetes);
        let user = secrets.login.as_ref().map(|(user, _)| user.clone());
        let attachment =
            Attachment { endpoints, cluster_id, auth_enabled, user, client_certificate, ca, restore_tests };
        Ok(CheckedAttachment { attachment, secrets, version, failed })
    }
}

/// A trial connection to a cluster. Dropping it closes its connections and forgets the password.
struct TrialConnection<'a> {
    service: &'a Service,
    id: InstanceId,
    own: Option<&'a InstanceId>,
}

impl Drop for TrialConnection<'_> {
    fn drop(&mut self) {
        self.service.clusters.reader.forget_instance(&self.id);
    }
}

impl TrialConnection<'_> {
    /// Returns the cluster's ID, its version, whether authentication is on, and the endpoints that failed.
    async fn run(
        &self,
        context: &Context,
        cluster: &ExternalCluster,
        endpoints: &[String],
    ) -> Result<(u64, EtcdVersion, bool, Vec<String>), Error> {
        let (clusters, targets) = (&self.service.clusters, cluster.targets(endpoints));
        let resolved = join_all(targets.iter().map(|target| clusters.gate.resolve(&context.account, target.address())));
        if let Some(error) =
            resolved.await.into_iter().filter_map(Result::err).find_map(|error| forbidden_address_error(&error))
        {
            return Err(error);
        }
        let probes = join_all(targets.iter().map(|target| self.probe(target))).await;
        let serving: Vec<_> =
            targets.iter().zip(&probes).filter_map(|(at, probed)| Some((at, probed.as_ref().ok()?))).collect();
        // kine has no cluster ID, and may fail the health check.
        if serving.iter().all(|(_, member)| member.cluster_id == 0)
            && join_all(targets.iter().map(|target| self.is_kine(target))).await.contains(&true)
        {
            return Err(kine_unsupported_error());
        }
        // A cluster may be attached while a member is down.
        let Some((target, member)) = serving.iter().find(|(_, member)| !member.learner) else {
            return Err(no_healthy_endpoint_error(&targets, &probes));
        };
        if let Some((other, _)) = serving.iter().find(|(_, other)| other.cluster_id != member.cluster_id) {
            let (one, other) = (&target.url, &other.url);
            return Err(refusal!(
                InvalidParameterValue,
                "{one} and {other} belong to different clusters. Attach each cluster separately.",
                "{one} 和 {other} 属于不同的集群。请分别接入每个集群。"
            ));
        }
        let version = member.version.parse().ok().filter(external::is_supported);
        let version = version.ok_or_else(|| unsupported_version_error(&member.version))?;

        let through = std::slice::from_ref(*target);
        let members = clusters.reader.local_member_list(target).await.map_err(|error| check_failed_error(&error))?;
        if members.iter().any(|member| self.is_hosted_here(&member.name)) {
            return Err(hosted_here_error());
        }
        let auth_enabled = match cluster.login() {
            Some(login) => match clusters.reader.check_password(through, login).await {
                Ok(Some(false)) => {
                    return Err(credentials_rejected_error("authentication failed, invalid user ID or password"));
                }
                checked => checked.map(|is_right| is_right.is_some()),
            },
            None => clusters.reader.auth_enabled(through).await,
        };
        let auth_enabled = auth_enabled.map_err(|error| check_failed_error(&error))?;
        // Only the first part is read. Dropping the stream ends the snapshot.
        clusters.reader.snapshot(target, None).await.map_err(|error| check_failed_error(&error))?;
        let failed = targets.iter().zip(&probes).filter_map(|(at, probed)| {
            Some(format!("{}: {}", at.url, probed.as_ref().err()?.message_without_address()))
        });
        Ok((member.cluster_id, version, auth_enabled, failed.collect()))
    }

    /// gRPC reports a failed TLS handshake only as a closed connection, so a plain request is used to find the cause.
    async fn probe(&self, target: &Target) -> Result<Serving, ClusterError> {
        let reader = &self.service.clusters.reader;
        match reader.probe(target).await {
            Err(ClusterError::NotServing { .. }) => {
                let plain = reader.metrics(target).await;
                let again = reader.probe(target).await;
                again.map_err(|error| plain.err().filter(|_| error.is_retryable()).unwrap_or(error))
            }
            probed => probed,
        }
    }

    /// kine reports an etcd version, but lists one member with its own name and no ID.
    async fn is_kine(&self, target: &Target) -> bool {
        let members = self.service.clusters.reader.local_member_list(target).await.unwrap_or_default();
        matches!(members.as_slice(), [only] if only.name == "kine" && only.id == 0)
    }

    /// Whether the member belongs to another instance of this service, judging by its name. The gate blocks the known
    /// addresses of hosted members, but not other routes to them, such as a pod's own address.
    fn is_hosted_here(&self, member_name: &str) -> bool {
        let id = member_name.rsplit_once("-etcd-").and_then(|(id, _)| InstanceId::parse(id));
        id.is_some_and(|id| Some(&id) != self.own && self.service.view.instance(&id).is_some())
    }
}

fn forbidden_address_error(error: &ClusterError) -> Option<Error> {
    use cetcd_core::desired::external::network::ForbiddenAddress;
    let ClusterError::Forbidden { address, why } = error else { return None };
    let advice = match why {
        ForbiddenAddress::NotAllowed => Text::new(
            " Ask the server's operator to add its network.",
            "该地址不在服务器的 `external.allowed_networks` 范围内。请联系服务运维人员添加其所在网段。",
        ),
        ForbiddenAddress::Special => Text::new("", "链路本地地址、组播地址、未指定地址和云元数据地址一律不允许。"),
        ForbiddenAddress::OwnListener => Text::new("", "该地址属于此 cetcd 服务自身。"),
    };
    Some(refusal!(
        OperationDenied,
        [advice],
        "cetcd may not connect to {address}: {why}.{advice}",
        "cetcd 不允许连接 {address}：{advice}"
    ))
}

fn no_healthy_endpoint_error(targets: &[Target], probes: &[Result<Serving, ClusterError>]) -> Error {
    if let Some(error @ ClusterError::Rejected { .. }) =
        probes.iter().filter_map(|probed| probed.as_ref().err()).find(|error| !error.is_retryable())
    {
        return check_failed_error(error);
    }
    let explained = targets.iter().zip(probes).find_map(|(target, probed)| {
        super::handshake::explain_certificate_error(&target.url, &probed.as_ref().err()?.message_without_address())
    });
    if let Some(error) = explained {
        return error;
    }
    let cause = |(target, probed): (&Target, &Result<Serving, ClusterError>)| {
        let cause = probed
            .as_ref()
            .map_or_else(ClusterError::message_without_address, |_| "the member is a learner".to_owned());
        format!("{}: {cause}", target.url)
    };
    let causes = targets.iter().zip(probes).map(cause).collect::<Vec<_>>().join("; ");
    refusal!(
        FailedOperation,
        "No endpoint passed a health check ({causes}). Check that the cetcd server can reach them, that the scheme and the certificates are right, and that the cluster has quorum.",
        "没有地址通过健康检查（{causes}）。请确认 cetcd 服务器可以访问这些地址、协议和证书正确，并且集群满足法定人数。"
    )
}

fn check_failed_error(error: &ClusterError) -> Error {
    if let ClusterError::Rejected { reason, .. } = error {
        return credentials_rejected_error(reason);
    }
    refusal!(FailedOperation, "The cluster could not be checked: {error}.", "无法完成对集群的检查：{error}。")
}

fn credentials_rejected_error(reason: &str) -> Error {
    refusal!(
        FailedOperation,
        "etcd rejected the credentials ({reason}). Snapshots need the password or the certificate of an etcd user with the role root.",
        "etcd 拒绝了凭证（{reason}）。创建快照需要具有 root 角色的 etcd 用户的密码或证书。"
    )
}

fn unsupported_version_error(version: &str) -> Error {
    let version: String = version.chars().take(40).collect();
    refusal!(
        FailedOperation,
        "The cluster runs etcd {version:?}. Only etcd 3.3 to 3.7 can be attached.",
        "该集群运行的是 etcd {version:?}。只能接入 etcd 3.3 至 3.7。"
    )
}

fn kine_unsupported_error() -> Error {
    refusal!(
        UnsupportedOperation,
        "The endpoint is kine, which stores the data in SQL and gives no snapshots. kine is not supported. k3s uses it by \
         default; restart the k3s server with `--cluster-init` to move its SQLite data to etcd.",
        "该地址是 kine，它把数据存放在 SQL 数据库中，且不提供快照。cetcd 不支持 kine。k3s 默认使用 kine；\
         使用 `--cluster-init` 重启 k3s server 可将其 SQLite 数据迁移到 etcd。"
    )
}

fn hosted_here_error() -> Error {
    refusal!(
        OperationDenied,
        "The endpoints lead to an instance that this cetcd service hosts, which cannot be attached.",
        "这些地址指向由此 cetcd 服务托管的实例，无法接入。"
    )
}

fn check_timeout_error() -> Error {
    let seconds = CHECK_TIMEOUT.as_secs();
    refusal!(
        FailedOperation,
        "The cluster could not be checked within {seconds} s. Check the network and DNS on the cetcd server.",
        "未能在 {seconds} 秒内完成对集群的检查。请检查 cetcd 服务器的网络和 DNS。"
    )
}
