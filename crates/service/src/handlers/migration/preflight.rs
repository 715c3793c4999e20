//! Checks that the source can be joined. It only reads from the source.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cetcd_api::{Error, Text, refusal, text};
use cetcd_cluster::{
    ClientUrl, ClusterMember, Target, TokenKind,
    external::{Credentials, ExternalCluster},
    external_metrics, quota,
};
use cetcd_core::{
    EtcdVersion, Instance,
    desired::{external::Attachment, instance::Spec, migration::options::Options},
    effects::member::KeyPair,
};
use futures::future::join_all;
use jiff::Timestamp;

use crate::{Service, handlers::lookup::format_api_time};

/// The limit for each of the two checks that contact the source. Together they stay below the timeouts of API clients.
const CHECK_TIMEOUT: Duration = Duration::from_secs(25);
/// The number of attempts to read metrics. A single timeout of a busy member does not prove that its client port serves
/// none.
const METRICS_ATTEMPTS: usize = 3;
/// The most members of a source, as for an attached cluster.
const MAX_SOURCE_MEMBERS: usize = 16;

/// A source that is healthy.
pub(super) struct Source {
    pub members: Vec<ClusterMember>,
    /// The version of its oldest member. All members have the same minor version.
    pub version: EtcdVersion,
    pub versions: BTreeSet<EtcdVersion>,
    /// The largest backend quota of its members.
    pub quota_bytes: u64,
    /// Whether its client ports serve only gRPC, as those of k3s and RKE2 do.
    pub has_separate_http: bool,
    pub tokens: TokenKind,
    pub peer_urls: Vec<ClientUrl>,
}

fn is_loopback(url: &ClientUrl) -> bool {
    url.address.socket().map_or_else(|| url.address.host() == "localhost", |socket| socket.ip().is_loopback())
}

pub(super) fn error_suggesting_import(problem: Text) -> Error {
    refusal!(
        FailedOperation,
        [problem],
        "{problem} Alternatively, move the data with `cetcd import` or `cetcd snapshot restore --new`.",
        "{problem}也可以改用 `cetcd import` 或 `cetcd snapshot restore --new` 迁移数据。"
    )
}

pub(super) fn check_failed_error(error: impl std::fmt::Display) -> Error {
    refusal!(FailedOperation, "The source could not be checked: {error}.", "无法完成对源集群的检查：{error}。")
}

fn check_timeout_error() -> Error {
    check_failed_error(format!("no response within {} s", CHECK_TIMEOUT.as_secs()))
}

fn parse_peer_url(member: &ClusterMember, text: &str) -> Result<ClientUrl, Error> {
    let (name, url) = (&member.name, text.parse::<ClientUrl>().ok());
    url.ok_or_else(|| {
        error_suggesting_import(text!(
            "The source's member {name} has the peer URL {text}, but hosted members need an http or https URL with a port.",
            "源集群的成员 {name} 的 peer URL 是 {text}，而托管成员需要带端口的 http 或 https URL。"
        ))
    })
}

/// Returns the oldest of `versions`, if a hosted member can join all of them.
fn common_version(versions: &BTreeSet<EtcdVersion>) -> Result<EtcdVersion, Error> {
    let (Some(oldest), Some(newest)) = (versions.first(), versions.last()) else {
        return Err(check_failed_error("no member reported its version"));
    };
    if !oldest.has_learners() {
        return Err(error_suggesting_import(text!(
            "The source runs etcd {oldest}, which has no learners. A migration needs 3.4 or later.",
            "源集群运行的 etcd {oldest} 不支持 learner，迁移需要 3.4 或更高版本。"
        )));
    }
    if oldest.minor != newest.minor {
        return Err(refusal!(
            FailedOperation,
            "The source's members run etcd {oldest} and {newest}. Finish their upgrade first.",
            "源集群的成员分别运行 etcd {oldest} 和 {newest}。请先完成升级。"
        ));
    }
    Ok(oldest.clone())
}

impl Service {
    /// Reads the source's members, version and quota.
    pub(super) async fn read_source(
        &self,
        instance: &Instance,
        attachment: &Attachment,
        options: &Options,
    ) -> Result<Source, Error> {
        self.with_timeout(CHECK_TIMEOUT, Box::pin(self.inspect_source(instance, attachment, options)))
            .await
            .ok_or_else(check_timeout_error)?
    }

    async fn inspect_source(
        &self,
        instance: &Instance,
        attachment: &Attachment,
        options: &Options,
    ) -> Result<Source, Error> {
        let reader = &self.clusters.reader;
        let cluster = self.clusters.targets.external(instance).await.map_err(check_failed_error)?;
        let known = self.view.status(&instance.id).and_then(|status| status.external.clone()).unwrap_or_default();
        let mut urls: BTreeSet<&String> = attachment.endpoints.iter().collect();
        urls.extend(known.members.iter().filter_map(|member| member.url.as_ref()));
        let targets = cluster.targets(urls);
        let probes = join_all(targets.iter().map(|target| reader.probe(target))).await;

        let (mut through, mut versions) = (Vec::new(), BTreeSet::new());
        for (target, probed) in targets.into_iter().zip(probes) {
            let url = &target.url;
            let serving = probed.map_err(|error| {
                let cause = error.message_without_address();
                refusal!(
                    FailedOperation,
                    "{url} failed a health check ({cause}). Repair or remove that member first. If the endpoint is outdated, run `cetcd attach --update`.",
                    "{url} 未通过健康检查（{cause}）。请先修复或移除该成员。若该地址已不再使用，请执行 `cetcd attach --update`。"
                )
            })?;
            if serving.cluster_id != attachment.cluster_id {
                return Err(check_failed_error(format!("{url} belongs to another cluster")));
            }
            versions.extend(serving.version.parse::<EtcdVersion>().ok());
            through.push(target);
        }
        let version = common_version(&versions)?;

        let members = reader.members(&through).await.map_err(check_failed_error)?;
        if members.len() > MAX_SOURCE_MEMBERS {
            return Err(check_failed_error(format!("it has more than {MAX_SOURCE_MEMBERS} members")));
        }
        if let Some(id) = members.iter().find(|member| member.learner || member.name.is_empty()).map(|member| member.id)
        {
            return Err(refusal!(
                FailedOperation,
                "The source's member {id:x} is a learner or has never started. Promote it, or run `etcdctl member remove {id:x}`.",
                "源集群的成员 {id:x} 是 learner 或从未启动。请将其提升，或执行 `etcdctl member remove {id:x}`。"
            ));
        }
        if !reader.alarms(&through).await.map_err(check_failed_error)?.is_empty() {
            return Err(refusal!(
                FailedOperation,
                "The source has a NOSPACE or CORRUPT alarm. Fix its cause, then run `cetcd disarm`.",
                "源集群存在 NOSPACE 或 CORRUPT 告警。请排除原因，再执行 `cetcd disarm`。"
            ));
        }
        let mut peer_urls = Vec::new();
        for member in &members {
            for text in &member.peer_urls {
                peer_urls.push(parse_peer_url(member, text)?);
            }
        }
        let (mut quota_bytes, mut has_separate_http) = (0_u64, true);
        for found in join_all(through.iter().map(|target| self.read_quota(target, options))).await {
            let (bytes, is_on_client_port) = found?;
            quota_bytes = quota_bytes.max(bytes);
            has_separate_http &= !is_on_client_port;
        }
        let first = through.first().ok_or_else(|| check_failed_error("it has no endpoint"))?;
        let tokens = reader.token_kind(first).await.map_err(check_failed_error)?;
        Ok(Source { members, version, versions, quota_bytes, has_separate_http, tokens, peer_urls })
    }

    /// Returns a member's quota, and whether its client port serves metrics.
    async fn read_quota(&self, member: &Target, options: &Options) -> Result<(u64, bool), Error> {
        let (reader, url) = (self.clusters.reader.as_ref(), &member.url);
        let (mut metrics, mut cause) = (None, String::new());
        for _ in 0..METRICS_ATTEMPTS {
            metrics = reader.metrics(member).await.inspect_err(|error| cause = error.message_without_address()).ok();
            if metrics.is_some() {
                break;
            }
        }
        let is_on_client_port = metrics.is_some();
        if !is_on_client_port {
            metrics = external_metrics::read_from_other_ports(reader, member, &options.metrics_urls).await;
        }
        match quota::find_with_metrics(reader, member, std::future::ready(metrics.clone()))
            .await
            .or(options.quota_bytes)
        {
            _ if metrics.is_none() && !options.metrics_urls.is_empty() => Err(refusal!(
                FailedOperation,
                "None of `MetricsUrls` returned the metrics of the member at {url}. Give one URL for each member, and check that the cetcd server may connect to it.",
                "`MetricsUrls` 中没有地址返回 {url} 处成员的指标。请为每个成员提供一个 URL，并确认 cetcd 服务器可以连接。"
            )),
            Some(bytes) => Ok((bytes, is_on_client_port)),
            None if metrics.is_some() => Err(refusal!(
                FailedOperation,
                "{url} reports no backend quota, but hosted members have one. Set `SourceQuotaBytes` to the largest size that the database may reach.",
                "{url} 没有后端配额，而托管成员有配额。请将 `SourceQuotaBytes` 设为数据库可能达到的最大大小。"
            )),
            None => Err(refusal!(
                FailedOperation,
                "{url} is healthy, but its metrics cannot be read ({cause}), so its backend quota is unknown. Give `MetricsUrls`, or give the quota with `SourceQuotaBytes` (etcd's default is 2147483648).",
                "{url} 运行正常，但无法读取它的指标（{cause}），因此无法得知其后端配额。请提供 `MetricsUrls`，或通过 `SourceQuotaBytes` 给出配额（etcd 默认为 2147483648）。"
            )),
        }
    }

    /// Connects to every peer URL of the source as a hosted member will, through the gate for external addresses.
    pub(super) async fn check_peer_connections(
        &self,
        instance: &Instance,
        source: &Source,
        ca: &str,
        certificate: Option<KeyPair>,
    ) -> Result<(), Error> {
        let has_tls = certificate.is_some();
        let credentials = Credentials::new(has_tls.then(|| ca.to_owned()), certificate, None);
        let gate = Arc::clone(&self.clusters.gate);
        let peers = ExternalCluster::new(instance.id.clone(), &instance.account, gate, credentials);
        let urls: Vec<String> = source.peer_urls.iter().map(ToString::to_string).collect();
        let targets = peers.targets(&urls);
        let checks = join_all(targets.iter().map(|target| self.clusters.reader.check_peer(target)));
        let checks = self.with_timeout(CHECK_TIMEOUT, checks).await.ok_or_else(check_timeout_error)?;
        let Some((target, error)) = targets.iter().zip(checks).find_map(|(target, one)| Some((target, one.err()?)))
        else {
            return Ok(());
        };
        let (url, cause) = (&target.url, error.message_without_address());
        if !has_tls {
            return Err(refusal!(
                FailedOperation,
                "cetcd cannot connect to the source's peer URL {url} ({cause}). Check the name, the route and the firewall.",
                "cetcd 无法连接源集群的 peer URL {url}（{cause}）。请检查域名、路由和防火墙。"
            ));
        }
        Err(refusal!(
            FailedOperation,
            "cetcd cannot connect to the source's peer URL {url} ({cause}). Check the route and the firewall, that `PeerCredentials` are of the source's peer CA, and that the source accepts the certificate's name and address. A source with `--peer-auto-tls` has no peer CA: switch its peer URLs to http as the migration guide describes, or use `cetcd import`.",
            "cetcd 无法连接源集群的 peer URL {url}（{cause}）。请检查路由和防火墙、`PeerCredentials` 是否属于源集群的 peer CA，以及源集群是否接受证书中的名称和地址。使用 `--peer-auto-tls` 的源集群没有 peer CA，请按迁移指南将其 peer URL 改为 http，或改用 `cetcd import`。"
        ))
    }
}

impl Source {
    /// Whether all members are on the cetcd server's loopback addresses.
    pub fn is_on_loopback(&self) -> bool {
        self.peer_urls.iter().all(is_loopback)
    }

    /// Refuses a loopback peer URL that would lead a hosted member to its own machine or pod instead of the source.
    pub fn require_routable(&self, attachment: &Attachment, in_pods: bool) -> Result<(), Error> {
        let is_local = attachment.endpoints.iter().filter_map(|url| url.parse().ok()).any(|url| is_loopback(&url));
        match self.peer_urls.iter().find(|url| is_loopback(url)) {
            Some(url) if in_pods || !is_local => Err(refusal!(
                FailedOperation,
                "Hosted members cannot reach the source's peer URL {url}. Make that member listen on a routable address, and run `etcdctl member update`.",
                "托管成员无法访问源集群的 peer URL {url}。请让该成员监听可路由的地址，并执行 `etcdctl member update`。"
            )),
            _ => Ok(()),
        }
    }

    /// Refuses a smaller quota than the source's. One member that exceeds its quota stops the writes of all members.
    pub fn require_quota(&self, spec: &Spec) -> Result<(), Error> {
        let (needed, hosted) = (self.quota_bytes, spec.quota_bytes());
        if hosted >= needed {
            return Ok(());
        }
        let gb = needed.saturating_mul(2).div_ceil(1_000_000_000);
        let advice = if needed <= cetcd_core::desired::instance::MAX_RECOMMENDED_QUOTA_BYTES {
            text!("Use a `DiskSize` of at least {gb}.", "请将 `DiskSize` 设为至少 {gb}。")
        } else if needed <= cetcd_core::desired::options::MAX_QUOTA_BYTES {
            text!(
                "Add `--option quota-backend-bytes={needed}`, and use a `DiskSize` of at least {gb}.",
                "请加上 `--option quota-backend-bytes={needed}`，并将 `DiskSize` 设为至少 {gb}。"
            )
        } else {
            let most = cetcd_core::desired::options::MAX_QUOTA_BYTES;
            text!(
                "Lower the source's `--quota-backend-bytes` to {most} or less.",
                "请将源集群的 `--quota-backend-bytes` 降至不超过 {most}。"
            )
        };
        Err(refusal!(
            FailedOperation,
            [advice],
            "The source's backend quota is {needed} bytes, but the hosted members would have {hosted}, and could raise NOSPACE for the whole cluster. {advice}",
            "源集群的后端配额为 {needed} 字节，而托管成员只有 {hosted} 字节，可能使整个集群触发 NOSPACE。{advice}"
        ))
    }

    /// The risks of migrating to `spec`, each in English and in Chinese. `until` is when the peer credentials expire.
    pub fn warnings(&self, spec: &Spec, options: &Options, until: Option<Timestamp>) -> Vec<Text> {
        let fixed = |texts: Text<&str>| texts.map(str::to_owned);
        let mut warnings = vec![fixed(Text::new(
            "etcd changes one voter at a time, so the finish passes through a tie. If the link between the two sides fails then, writes stop until it returns. No acknowledged write is lost.",
            "etcd 每次只能变更一个投票成员，因此完成迁移时会经过双方票数相等的阶段。若此时双方之间的网络中断，写入会暂停，直到网络恢复。已确认的写入不会丢失。",
        ))];
        let machines = self.peer_urls.iter().map(|url| url.address.host()).collect::<BTreeSet<_>>().len();
        if machines > 1 && spec.hosting.is_process() {
            warnings.push(text!(
                "The source runs on {machines} addresses, but all hosted members run on one machine. After the finish, the cluster does not survive the loss of that machine. Before it, the cluster may not survive the loss of that machine and one member of the source.",
                "源集群分布在 {machines} 个地址上，而所有托管成员都在同一台机器上。完成迁移后，这台机器故障将导致集群不可用；完成之前，这台机器与源集群的一个成员同时故障也可能导致集群不可用。"
            ));
        }
        if !options.no_waiting_learner && self.members.len() <= usize::from(spec.cluster.size) {
            warnings.push(fixed(Text::new(
                "One hosted member waits as a learner until the finish. etcd allows only one learner, so `kubeadm join` and other tools cannot add members until then. --no-waiting-learner (NoWaitingLearner) avoids that.",
                "有一个托管成员会以 learner 身份等待到完成迁移。etcd 只允许一个 learner，因此在此之前 `kubeadm join` 等工具无法添加成员。可用 --no-waiting-learner（NoWaitingLearner）避免。",
            )));
        }
        if self.members.len() == 1 && options.no_waiting_learner {
            warnings.push(fixed(Text::new(
                "The source has one member, so a hosted member joins only briefly as a test, and again during the finish. Clients have to move during the finish.",
                "源集群只有一个成员，因此托管成员只会短暂加入以作测试，到完成迁移时再次加入。客户端必须在完成迁移的过程中切换。",
            )));
        } else if self.members.len() == 1 {
            warnings.push(fixed(Text::new(
                "The source has one member, so the hosted member stays a learner and serves no clients before the finish. Clients have to move during the finish.",
                "源集群只有一个成员，因此托管成员在完成迁移之前一直是 learner，不为客户端提供服务。客户端必须在完成迁移的过程中切换。",
            )));
        }
        if spec.cluster.size == 1 {
            warnings.push(fixed(Text::new(
                "The finish ends with a restart. With one hosted member, clients have to wait for it.",
                "完成迁移的最后一步是重启成员。只有一个托管成员时，客户端需要等待重启结束。",
            )));
        }
        warnings.push(fixed(Text::new(
            "Clients of the source that sync the member list will receive the hosted members' URLs, which they may be unable to reach or trust. Turn syncing off in those clients first.",
            "会同步成员列表的源集群客户端将得到托管成员的 URL，而它们可能无法访问或不信任这些地址。请先在这些客户端中关闭同步。",
        )));
        warnings.extend(self.patch_warning(&spec.cluster.version));
        if !options.plain_peers.is_empty() {
            warnings.push(super::plain::unencrypted_peers_warning(&options.plain_peers));
        }
        if let Some(until) = until.map(format_api_time) {
            warnings.push(text!(
                "Finish or abort the migration before {until}, when the peer credentials expire.",
                "peer 凭证将于 {until} 过期，请在此之前完成或中止迁移。"
            ));
        }
        warnings
    }

    /// Whether authentication is on.
    pub fn has_auth(&self) -> bool {
        !matches!(self.tokens, TokenKind::Unused)
    }

    fn patch_warning(&self, hosted: &EtcdVersion) -> Option<Text> {
        let other = self.versions.iter().rfind(|own| *own > hosted || (self.has_auth() && *own != hosted))?;
        let age = if other > hosted { Text::new("an older", "较旧") } else { Text::new("a newer", "较新") };
        let risk = if self.has_auth() {
            Text::new(
                "Authentication is on and patches check permissions differently, so one side can drop transactions that the other acknowledged. The finish is then refused.",
                "源集群已开启认证，而各补丁版本的权限检查不同，一方可能丢弃另一方已确认的事务。届时将无法完成迁移。",
            )
        } else {
            Text::new("They lack the fixes of the later patch.", "托管成员缺少后续补丁版本的修复。")
        };
        Some(text!(
            [age, risk],
            "The source runs etcd {other}, but the hosted members use {hosted}, {age} patch. {risk} To avoid that, install {other} on the cetcd server and choose it with --version (EtcdVersion).",
            "源集群运行 etcd {other}，而托管成员使用{age}的补丁版本 {hosted}。{risk}如需避免，请在 cetcd 服务器上安装 {other}，并用 --version（EtcdVersion）选择它。"
        ))
    }
}
