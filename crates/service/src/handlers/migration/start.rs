//! StartEtcdMigration: turns an external instance into a hosted one whose members join the source.

use std::net::IpAddr;

use cetcd_api::{
    Effect, Error, Text,
    actions::{StartEtcdMigration, StartEtcdMigrationRequest, StartEtcdMigrationResponse},
    refusal, text,
};
use cetcd_cluster::ClientUrl;
use cetcd_core::{
    EtcdVersion, Instance, InstanceId, Task,
    desired::{
        default_archive::Obstacle,
        external::network::AllowedNetworks,
        instance::{ClusterSpec, DEFAULT_DISK_SIZE_GB, DEFAULT_SIZE, Spec},
        migration::{Goal, Migration, options::Options},
        options::{EtcdOptions, QUOTA},
        task::TaskKind,
        tuning::Tuning,
    },
};
use cetcd_store::{Compare, migration, records, user_ca};

use super::{peers::CheckedPeerCredentials, plain, preflight::Source, tokens};
use crate::{
    Context, Handler, Service,
    changes::admission::Intent,
    handlers::instances::{options as etcd_options, parameters, settings::election_timeout_too_short},
    states::refusal::only_for_external,
};

impl Handler<StartEtcdMigration> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: StartEtcdMigrationRequest,
    ) -> Result<StartEtcdMigrationResponse, Error> {
        let known = self.visible_instance(context, &request.instance_id)?;
        let id = &known.id;
        require_effects(context, id, &request)?;
        let attachment = known.spec.hosting.external().ok_or_else(|| only_for_external(id, "StartEtcdMigration"))?;
        if self.view.status(id).is_none_or(|status| status.observed_generation == 0) {
            return Err(not_yet_observed_error(id));
        }
        if self.view.status(id).is_some_and(|status| status.has_lost_history()) {
            return Err(loss_not_accepted(id));
        }
        let mut wanted =
            Instance { spec: self.hosted_spec(context, &known.spec, &request)?, ..Instance::clone(&known) };
        let in_pods = wanted.spec.hosting.kubernetes().is_some();
        let peer_address = self.parse_peer_address(request.peer_address.as_deref(), in_pods)?;
        let ports = peer_address.map_or(0, |_| usize::from(wanted.spec.cluster.size));
        self.require_peer_ports(&known, ports)?;
        let networks = plain::requested_networks(&request)?;
        let mut options = Options {
            metrics_urls: parse_metrics_urls(&request)?,
            quota_bytes: request.source_quota_bytes,
            ..Options::default()
        };
        let mut peers = CheckedPeerCredentials::parse(request.peer_credentials.as_ref(), peer_address, context.now)?;
        let client_ca = request.client_ca.as_ref().map(|ca| self.requested_ca(context, ca, "ClientCa")).transpose()?;

        let source = self.read_source(&known, attachment, &options).await?;
        let is_plain = request.plain_peers == Some(true);
        plain::require_scheme(&source, is_plain, in_pods)?;
        options.no_waiting_learner = request.no_waiting_learner.unwrap_or(source.has_separate_http);
        let jwt_key = request.jwt_key.as_deref().filter(|key| !key.is_empty());
        peers.credentials.jwt = self.choose_jwt_key(&source.tokens, jwt_key, context.now)?;
        let version = self.choose_joining_version(&source, request.etcd_version.as_deref(), in_pods)?;
        wanted.spec.cluster.version = version.clone();
        wanted.spec.requests.credentials.user_ca = client_ca.is_some();
        if let Some(ca) = &client_ca {
            ca.require_compatible(&wanted, None, &self.cluster_domain)?;
        }
        etcd_options::check(&wanted.spec)?;
        let archive_obstacle = self.check_archive_after_migration(&wanted).await?;
        source.require_quota(&wanted.spec)?;
        source.require_routable(attachment, in_pods)?;
        if !in_pods && !source.is_on_loopback() && peer_address.is_none_or(|address| address.is_loopback()) {
            return Err(needs_peer_address());
        }
        let about_v2 = self.v2_warning(context, &known).await;
        let trial = peers.trial_certificate(id, &version, peer_address, context.now)?;
        self.check_peer_connections(&known, &source, &peers.credentials.ca, trial).await?;
        if is_plain {
            options.plain_peers = self.allowed_peer_networks(&known.account, &source, peer_address, networks).await?;
        }

        let mut warnings = source.warnings(&wanted.spec, &options, peers.until);
        warnings.extend(tokens::warning(&source.tokens, jwt_key.is_some()));
        warnings.extend(archive_obstacle.map(archive_ends_warning));
        let warnings = warnings.into_iter().map(|texts| context.language.select(texts)).chain(about_v2).collect();
        let response = StartEtcdMigrationResponse { etcd_version: version.to_string(), warnings };
        if request.check_only == Some(true) {
            return Ok(response);
        }
        let _ports_alone = self.lock_public_ports(context).await;
        self.require_peer_ports(&known, ports)?;
        self.retry_on_conflict(id.as_str(), || async {
            let _alone = self.queues.lock_instance(id.as_str()).await;
            let current = self.load_instance_for_change(context, id.as_str()).await?;
            if !current.value.spec.equals_ignoring_meta(&known.spec) {
                return Err(changed_during_preflight_error(id));
            }
            self.require_view_revision(current.revision).await?;
            let gate = Box::pin(self.load_admission_state(context, &current, Intent::Change)).await?;
            let generation = current.value.generation + 1;
            let mut instance = Instance { generation, ..wanted.clone() };
            instance.spec.meta = current.value.spec.meta.clone();
            if instance.spec.meta.archive_days.is_some() {
                instance.spec.meta.archive_obstacle = archive_obstacle;
            }
            let mut open = Migration {
                generation,
                source: attachment.clone(),
                goal: Goal::Join,
                peer_address,
                options: options.clone(),
            };
            open.source.auth_enabled = source.has_auth();
            instance.spec.requests.migration = Some(Box::new(open));
            let (_, txn) = self.admit_change(context, *gate, &instance.spec)?;
            let task = Task::start(self.entropy.uuid(), TaskKind::StartMigration, &instance, context.now);
            let snapshot = format!("migration-{generation}-{}", context.now.strftime("%Y%m%dT%H%M%SZ"));
            let mut txn = txn
                .when(Compare::absent(records::snapshot_key(id, &snapshot)))
                .then(self.snapshot_request_op(context, &instance, snapshot))
                .then(records::put_instance(&instance))
                .create_task(&task)
                .then(migration::put(&self.sealer, id, &peers.credentials));
            if let Some(ca) = &client_ca {
                txn = txn.then(user_ca::put(&self.sealer, id, &ca.supplied));
            }
            Ok(self.commit(txn).await?.then_some(()))
        })
        .await?;
        Ok(response)
    }
}

impl Service {
    /// The desired state of the hosted instance, still with the version of the external one.
    fn hosted_spec(
        &self,
        context: &Context,
        external: &Spec,
        request: &StartEtcdMigrationRequest,
    ) -> Result<Spec, Error> {
        let first = self.networks.0.iter().find_map(|vpc| self.networks.vpc(&context.region, &vpc.id));
        let vpc_id = request.vpc_id.clone().or_else(|| first.map(|vpc| vpc.id.clone())).unwrap_or_default();
        let mut subnet_ids = request.subnet_ids.clone().unwrap_or_default();
        let vpc = parameters::check_subnets(&vpc_id, &subnet_ids, &context.region, &self.networks)?;
        if subnet_ids.is_empty() {
            subnet_ids = vpc.subnets.iter().map(|subnet| subnet.id.clone()).collect();
        }
        let tuning = Tuning {
            max_request_bytes: Some(request.max_request_bytes),
            max_txn_ops: Some(request.max_txn_ops),
            heartbeat_interval: request.heartbeat_interval,
            election_timeout: request.election_timeout,
            ..Tuning::default()
        };
        if let Some(least) = tuning.min_election_timeout_if_unmet() {
            return Err(election_timeout_too_short(least));
        }
        let chosen = etcd_options::apply_changes(&EtcdOptions::default(), request.options.as_deref())?;
        // TLS options also apply to peers, and could lock the source's members out.
        if let Some((name, _)) = chosen.iter().find(|(name, _)| *name != QUOTA) {
            return Err(refusal!(
                InvalidParameterValue,
                "Only `{QUOTA}` can be set for a migration. Set `{name}` after the finish.",
                "迁移时只能设置 `{QUOTA}`。请在迁移完成后再设置 `{name}`。"
            ));
        }
        let disk_size = |gb: u64| u32::try_from(gb).map_err(|_| Error::wrong_value(gb, "DiskSize"));
        let cluster = ClusterSpec {
            vpc_id,
            service_subnet_id: subnet_ids.first().cloned().ok_or_else(|| Error::missing_parameter("SubnetIds"))?,
            subnet_ids,
            size: request.size.map_or(Ok(DEFAULT_SIZE), |size| parameters::parse_cluster_size(size, "Size"))?,
            disk_size_gb: request.disk_size.map_or(Ok(DEFAULT_DISK_SIZE_GB), disk_size)?,
            tuning,
            options: chosen,
            ..ClusterSpec::new(external.cluster.version.clone())
        };
        Ok(Spec { cluster, hosting: vpc.on_kubernetes().into(), ..external.clone() })
    }

    fn parse_peer_address(&self, given: Option<&str>, in_pods: bool) -> Result<Option<IpAddr>, Error> {
        let Some(text) = given.filter(|text| !text.is_empty()) else { return Ok(None) };
        if in_pods {
            return Err(refusal!(
                InvalidParameterValue,
                "`PeerAddress` does not apply on Kubernetes, where the source connects to the members' Services.",
                "`PeerAddress` 不适用于 Kubernetes：源集群会直接连接各成员的 Service。"
            ));
        }
        let address = text.parse::<IpAddr>().ok().filter(|address| AllowedNetworks::All.check(*address).is_ok());
        let address = address.ok_or_else(|| {
            refusal!(
                InvalidParameterValue,
                "`PeerAddress` must be a unicast IP address without a port, such as 192.0.2.10 (got `{text}`).",
                "`PeerAddress` 必须是不带端口的单播 IP 地址，例如 192.0.2.10（实际为 `{text}`）。"
            )
        })?;
        if self.limits.public_ports == 0 {
            return Err(refusal!(
                OperationDenied,
                "Hosted members cannot listen on `PeerAddress`, because the server's `internet.enabled` is off.",
                "服务器的 `internet.enabled` 已关闭，托管成员无法监听 `PeerAddress`。"
            ));
        }
        Ok(Some(address.to_canonical()))
    }

    /// The requested version, or the newest of the source's minor version. An installed one is preferred, but with
    /// authentication on, the source's own patch comes first.
    fn choose_joining_version(
        &self,
        source: &Source,
        given: Option<&str>,
        in_pods: bool,
    ) -> Result<EtcdVersion, Error> {
        let (installed, offered) = if in_pods {
            (Vec::new(), self.images.clone())
        } else {
            (self.versions.installed(), self.versions.available())
        };
        let (major, minor) = (source.version.major, source.version.minor);
        if in_pods && !source.version.at_least(3, 5) {
            return Err(refusal!(
                FailedOperation,
                "A migration to Kubernetes needs etcd 3.5 or later, because older members cannot pass the source's check of their pod addresses. Upgrade the source, or use `cetcd import`.",
                "迁移到 Kubernetes 需要 etcd 3.5 或更高版本，因为更早版本的成员无法通过源集群对其 Pod 地址的检查。请升级源集群，或改用 `cetcd import`。"
            ));
        }
        let candidates = match given {
            Some(text) => vec![parameters::parse_offered_version(text, &offered)?],
            None => offered,
        };
        let fitting = candidates.into_iter().filter(|version| (version.major, version.minor) == (major, minor));
        let is_needed = |version: &EtcdVersion| source.has_auth() && source.versions.contains(version);
        fitting.max_by_key(|version| (is_needed(version), installed.contains(version), version.clone())).ok_or_else(
            || {
                refusal!(
                    FailedOperation,
                    "The source runs etcd {major}.{minor}, and hosted members must join with the same minor version. Choose or install one of it (see `cetcd versions`), and upgrade after the migration.",
                    "源集群运行的是 etcd {major}.{minor}，托管成员必须以相同的次版本加入。请选择或安装该次版本（见 `cetcd versions`），迁移完成后再升级。"
                )
            },
        )
    }
}

fn parse_metrics_urls(request: &StartEtcdMigrationRequest) -> Result<Vec<String>, Error> {
    let read = |text: &String| {
        let url = text.strip_suffix("/metrics").unwrap_or(text).parse::<ClientUrl>();
        url.map(|url| url.to_string()).map_err(|error| {
            refusal!(
                InvalidParameterValue,
                "`MetricsUrls` must be URLs such as http://192.0.2.1:2381: {error}.",
                "`MetricsUrls` 必须是形如 http://192.0.2.1:2381 的 URL：{error}。"
            )
        })
    };
    request.metrics_urls.iter().flatten().map(read).collect()
}

fn archive_ends_warning(obstacle: Obstacle) -> Text {
    let (en, zh) = obstacle.cause();
    text!(
        "The archive stops when the migration is finished, because {en}. Its moments stay restorable until they expire.",
        "迁移完成后归档将停止，原因是{zh}。已归档的时间点在过期前仍可恢复。"
    )
}

fn require_effects(context: &Context, id: &InstanceId, request: &StartEtcdMigrationRequest) -> Result<(), Error> {
    let resource = context.instance_resource(id.as_str());
    if request.client_ca.is_some() {
        context.require_effect(Effect::CHOOSES_CA, &resource)?;
    }
    if request.peer_address.as_deref().is_some_and(|text| !text.is_empty()) {
        context.require_effect(Effect::OPENS_PUBLIC_ADDRESS, &resource)?;
    }
    Ok(())
}

fn needs_peer_address() -> Error {
    refusal!(
        InvalidParameterValue,
        "The source runs on other machines, so `PeerAddress` (--peer-address) must be an IP address of the cetcd server that they can connect to.",
        "源集群运行在其他机器上，因此 `PeerAddress`（--peer-address）必须是这些机器能够连接的 cetcd 服务器 IP 地址。"
    )
}

fn not_yet_observed_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` has not had its first health check yet. Try again in a few seconds.",
        "实例 `{id}` 尚未完成首次健康检查，请几秒后重试。"
    )
}

fn changed_during_preflight_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` was changed during the preflight check. Try again.",
        "实例 `{id}` 在预检期间发生了变更，请重试。"
    )
}

fn loss_not_accepted(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The cluster of the instance `{id}` has lost data, as `cetcd status {id}` shows. To migrate it as it is now, first run `cetcd attach {id} --update --accept-new-cluster` with its credentials.",
        "实例 `{id}` 的集群丢失了数据，详见 `cetcd status {id}`。若要按现状迁移，请先带上凭证执行 `cetcd attach {id} --update --accept-new-cluster`。"
    )
}
