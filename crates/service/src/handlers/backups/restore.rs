//! RestoreEtcdSnapshot: accepts a restore in place or into a new instance. The controller performs it.

mod latest;
mod requested;
mod users;

use cetcd_api::{
    Code, Effect, Error, Text,
    actions::{CreateEtcdSnapshot, RestoreEtcdSnapshot, RestoreEtcdSnapshotRequest, RestoreEtcdSnapshotResponse},
    refusal,
    structures::EtcdRestoreTarget,
    text,
};
use cetcd_core::{
    EtcdVersion, Instance, InstanceId,
    desired::{
        external::reader_version,
        instance::{Auth, ClusterSpec, DEFAULT_SIZE, MAX_RECOMMENDED_QUOTA_BYTES, Meta, Requests, Restore, Spec},
        task::TaskKind,
    },
    recorded::backup::Contents,
    report::{condition::ConditionKind, suggestion::Destination},
};
use cetcd_rules::{cluster::planned::PlannedOutages, diagnosis::restore_step, plan::restore::would_back_up};
use cetcd_store::{Txn, kept_users, passwords::RootPasswords, records, remains};

use self::requested::ResolvedRestore;
use crate::{
    Context, Handler, Service,
    changes::{
        admission::{Intent, Rescue},
        commit::store_error,
        converge::ChangeOptions,
    },
    dry_run,
    handlers::{
        archive::watched,
        credentials::user_ca::RequestedCa,
        instances::{create::CreateParams, options, parameters, pods, settings::Settings},
        monitoring::selection::PrometheusChoice,
    },
};

const USERS_READ_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

/// The sources of a new instance's desired state, other than the request.
pub(super) struct SpecInputs {
    /// A version that can read the snapshot.
    pub version: EtcdVersion,
    /// The snapshot's size.
    pub bytes: u64,
    /// The desired state of the instance that the snapshot was taken from.
    pub like: Option<Spec>,
}

fn unknown_password_warning() -> Text {
    text!(
        "cetcd does not know the password of the etcd user root, so the new instance waits for it. Pass it as `RootPassword` (`--password-stdin`).",
        "cetcd 不知道 etcd 用户 root 的密码，因此新实例会等待该密码。请通过 `RootPassword`（`--password-stdin`）提供。"
    )
}

impl Handler<RestoreEtcdSnapshot> for Service {
    /// Another account's snapshot is found only if it is shared. A snapshot outside the request's region is never
    /// found.
    async fn handle(
        &self,
        context: &Context,
        request: RestoreEtcdSnapshotRequest,
    ) -> Result<RestoreEtcdSnapshotResponse, Error> {
        let source =
            InstanceId::parse(&request.instance_id).ok_or_else(|| Error::instance_not_found(&request.instance_id))?;
        self.require_same_namespace(context, &source)?;
        let mut client_ca = None;
        if let Some(target) = &request.new_instance {
            let there = Context { region: target_region(target, context).into(), ..context.clone() };
            client_ca = self.ca_of_new_instance(&there, target.client_ca.as_ref(), "NewInstance.ClientCa")?;
            // The copy gets a new ID, so policy statements about the source will not apply to it.
            context.require_effect(Effect::COPIES_DATA, &context.instance_resource(source.as_str()))?;
        } else if request.root_password.is_some() {
            return Err(Error::missing_parameter("NewInstance"));
        } else {
            Box::pin(self.await_migration_finish(context, source.as_str())).await?;
        }
        let mut resolved = Box::pin(self.resolve_restore_request(context, &source, &request)).await?;
        resolved.restore.restores_users = request.restore_users == Some(true);
        let ResolvedRestore { restore, contents, omissions, fresh_snapshot } = &resolved;
        let mut warnings: Vec<String> =
            omissions.iter().map(|omission| context.language.select(omission.text())).collect();
        warnings.extend(self.unwritable_storage_warning(restore).map(|text| context.language.select(text)));
        let approximate = watched::copy_warning(restore.moment.as_deref());
        warnings.extend(approximate.clone().map(|text| context.language.select(text)));
        let fresh = fresh_snapshot.as_ref().map(|_| latest::fresh_snapshot_notice());
        let in_dry_run = |error| watched::add_dry_run_warning(error, approximate.as_ref().or(fresh.as_ref()));
        let snapshot_name = restore.snapshot.clone();
        let restored_time = restore.moment.as_ref().map(|moment| moment.time.to_string());
        let instance_id = match &request.new_instance {
            None => {
                let outcome = self.restore_in_place(context, &source, contents, restore).await;
                if outcome.as_ref().is_err_and(|error| error.code() == Code::DryRunOperation) && !restore.skip_backup {
                    self.require_quorum_for_backup(&source)?;
                }
                if outcome.as_ref().is_err_and(|error| error.code() == Code::DryRunOperation) && !restore.restores_users
                {
                    Box::pin(self.require_keepable_users(context, &source)).await?;
                }
                let outcome = Box::pin(self.describe_users_in_dry_run(outcome, &resolved)).await;
                let unnoticed = self.unnoticed_restore_warning(context, &source);
                outcome.map_err(|error| watched::add_dry_run_warning(in_dry_run(error), unnoticed.as_ref()))?;
                warnings.extend(unnoticed.map(|text| context.language.select(text)));
                source
            }
            Some(target) => {
                let password = request.root_password.as_deref();
                let copy = self.restore_to_new(context, target, &resolved, client_ca, password);
                let is_awaited = password.is_none() && self.copy_needs_root_password(context, &source).await?;
                let awaited = is_awaited.then(unknown_password_warning);
                let outcome = Box::pin(copy).await.map_err(in_dry_run);
                let (id, left_out) = outcome.map_err(|error| watched::add_dry_run_warning(error, awaited.as_ref()))?;
                warnings.extend(awaited.map(|text| context.language.select(text)));
                warnings.extend(left_out.into_iter().map(|text| context.language.select(text)));
                id
            }
        };
        let (instance_id, takes_snapshot) = (instance_id.into(), fresh_snapshot.is_some());
        Ok(RestoreEtcdSnapshotResponse { instance_id, snapshot_name, takes_snapshot, restored_time, warnings })
    }
}

impl Service {
    pub(crate) async fn restore_in_place(
        &self,
        context: &Context,
        id: &InstanceId,
        contents: &Contents,
        restore: &Restore,
    ) -> Result<(), Error> {
        let had_auth = Box::pin(self.had_auth(context, id)).await;
        let change = |instance: &mut Instance| {
            check_version(contents, &self.desired_version(instance))?;
            if !restore.skip_backup && self.has_data_to_back_up(instance) {
                self.require_writable_storage(instance)?;
            }
            instance.spec.requests.restore = Some(restore.clone());
            instance.spec.requests.expects_auth = had_auth;
            // A pending forced recovery must not be applied to the restored cluster.
            instance.spec.requests.recovery_asked = 0;
            Ok(())
        };
        self.retry_on_conflict(id.as_str(), || async {
            let options = ChangeOptions { intent: Intent::Rescue(Rescue::Restore), ..ChangeOptions::default() };
            let kind = TaskKind::RestoreRemoteSnapshot;
            Ok(self.try_change_desired_state(context, id.as_str(), kind, &change, options).await?.then_some(()))
        })
        .await
    }

    /// Fails a dry run if no member could serve the safety backup. A real request waits for the members instead, because
    /// only the controller can tell whether they will return.
    fn require_quorum_for_backup(&self, id: &InstanceId) -> Result<(), Error> {
        let is_planned = self.view.status(id).is_some_and(|status| status.fails_transiently(ConditionKind::Quorum));
        let needs_flag =
            self.with_instance_records(id, restore_step::destination) == Destination::InPlace { skip_backup: true };
        if is_planned || !needs_flag {
            return Ok(());
        }
        Err(refusal!(
            OperationDenied,
            "The current data cannot be backed up before the restore, because the cluster has no quorum. The restore would fail unless the quorum returns. `cetcd status {id}` shows the cause. To restore without that backup, set `SkipBackup` (`--skip-backup`).",
            "集群已失去法定人数，恢复前无法备份当前数据。除非法定人数恢复，否则本次恢复会失败。可用 `cetcd status {id}` 查看原因。如需跳过该备份，请设置 `SkipBackup`（`--skip-backup`）。"
        ))
    }

    /// Fails a dry run if the restore would fail because it cannot keep the present users and roles.
    async fn require_keepable_users(&self, context: &Context, id: &InstanceId) -> Result<(), Error> {
        let found = self.find_instance(context, id.as_str()).zip(self.view.status(id));
        let Some((sites, (instance, status))) = self.sites.as_ref().zip(found) else { return Ok(()) };
        let Some(member) = status.members.first().filter(|_| self.restorable_from_records(id).is_live) else {
            return Ok(());
        };
        let users =
            self.with_timeout(USERS_READ_TIMEOUT, sites.stored_users(&instance, member.ordinal)).await.flatten();
        if users.is_none_or(|users| kept_users::fits(&users)) {
            return Ok(());
        }

        let limit = kept_users::MAX_BYTES >> 10;
        Err(refusal!(
            OperationDenied,
            "The restore would fail, because the present etcd users and roles take more than {limit} KiB and cannot be kept. Delete some of them, or set `RestoreUsers` (`--restore-users`) to get those of the backup.",
            "本次恢复会失败，因为当前的 etcd 用户和角色超过了 {limit} KiB，无法保留。请删除其中一部分，或设置 `RestoreUsers`（`--restore-users`）以改用备份中的用户和角色。"
        ))
    }

    /// Warns a caller who does not wait for the task that the restore cannot raise the revision.
    fn unnoticed_restore_warning(&self, context: &Context, id: &InstanceId) -> Option<Text> {
        let version = self.desired_version(self.find_instance(context, id.as_str())?.as_ref());
        (!version.can_bump_revision()).then(|| {
            text!(
                "etcd {version} cannot raise the revision in a restore, so clients with watches must restart afterwards.",
                "etcd {version} 无法在恢复时提升修订版本，因此使用 watch 的客户端必须在恢复后重启。"
            )
        })
    }

    /// Whether a restore would start with a safety backup.
    fn has_data_to_back_up(&self, instance: &Instance) -> bool {
        let status = self.view.status(&instance.id);
        status.is_none_or(|status| would_back_up(instance, &status))
    }

    /// The desired state of the instance that a snapshot was taken from, as far as the caller may know it.
    fn original_spec(&self, context: &Context, id: &InstanceId, contents: &Contents) -> Option<Spec> {
        if let Some(instance) =
            self.find_instance(context, id.as_str()).filter(|instance| instance.spec.hosting.is_hosted())
        {
            return Some(instance.spec.clone());
        }
        self.visible_snapshots(context, id.as_str()).ok()?;
        Some(self.view.last_outline(id)?.into_spec(self.version_for_snapshot(contents)))
    }

    /// The version that wrote the snapshot if it is still offered, otherwise the closest one that can read it.
    fn version_for_snapshot(&self, contents: &Contents) -> EtcdVersion {
        reader_version(&contents.version, &self.offered_versions()).unwrap_or(&contents.version).clone()
    }

    /// Returns the VPC, the members' subnets and the endpoint's subnet. Each is the first of these that applies:
    /// - the requested value
    /// - the original's value, if it fits the request and still exists
    /// - the default of `cetcd create`
    pub(super) fn resolve_target_network(
        &self,
        region: &str,
        target: &EtcdRestoreTarget,
        like: Option<&Spec>,
    ) -> Result<(String, Vec<String>, String), Error> {
        let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        let (subnets, service) =
            (target.subnet_ids.clone().filter(|all| !all.is_empty()), given(&target.service_subnet_id));
        let vpcs = || self.networks.0.iter().filter_map(|vpc| self.networks.vpc(region, &vpc.id));
        let named_subnet = subnets.iter().flatten().chain(&service).next();
        let implied = named_subnet.and_then(|id| vpcs().find(|vpc| vpc.subnet(id).is_some()));
        let inherited = like.and_then(|spec| self.networks.vpc(region, &spec.cluster.vpc_id));
        let vpc_id =
            given(&target.vpc_id).or_else(|| Some(implied.or(inherited).or_else(|| vpcs().next())?.id.clone()));
        let vpc_id = vpc_id.ok_or_else(|| Error::missing_parameter("NewInstance.VpcId"))?;
        let all: Vec<String> =
            self.networks.vpc(region, &vpc_id).iter().flat_map(|vpc| &vpc.subnets).map(|one| one.id.clone()).collect();
        // An external cluster has no subnets.
        let own = like.map(|spec| spec.cluster.subnet_ids.clone());
        let own = own.filter(|own| !own.is_empty() && own.iter().all(|id| all.contains(id)));
        let service =
            service.or_else(|| like.map(|spec| spec.cluster.service_subnet_id.clone()).filter(|id| all.contains(id)));
        let subnets = subnets.or(own).unwrap_or(all);
        let service = service.or_else(|| subnets.first().cloned()).unwrap_or_default();
        parameters::check_subnet(parameters::check_subnets(&vpc_id, &subnets, region, &self.networks)?, &service)?;
        Ok((vpc_id, subnets, service))
    }

    /// The context in the new instance's region. Fails if the caller may not create an instance there.
    pub(super) fn destination_context(&self, context: &Context, target: &EtcdRestoreTarget) -> Result<Context, Error> {
        let region = target_region(target, context);
        if !self.regions.iter().any(|known| known == region) {
            return Err(Error::wrong_value(region, "NewInstance.Region").with_expected_one_of(self.regions.as_slice()));
        }
        let there = Context { region: region.into(), ..context.clone() };
        there.require_permission(&there.instance_resource("*"))?;
        there.require_effect(Effect::CREATES_INSTANCE, &there.instance_resource("*"))?;
        Ok(there)
    }

    pub(super) fn requested_version(&self, target: &EtcdRestoreTarget) -> Result<Option<EtcdVersion>, Error> {
        let text = target.etcd_version.as_deref().filter(|text| !text.is_empty());
        text.map(|text| parameters::parse_offered_version(text, &self.offered_versions())).transpose()
    }

    /// Returns the new instance, and the settings of the original that it lacks.
    async fn restore_to_new(
        &self,
        context: &Context,
        target: &EtcdRestoreTarget,
        ResolvedRestore { restore, contents, fresh_snapshot, .. }: &ResolvedRestore,
        client_ca: Option<RequestedCa>,
        root_password: Option<&str>,
    ) -> Result<(InstanceId, Vec<Text>), Error> {
        let there = self.destination_context(context, target)?;
        let like = self.original_spec(context, &restore.source, contents);
        // The original may have been upgraded too far to read the snapshot.
        let inherited = like.as_ref().map(|spec| spec.cluster.version.clone());
        let inherited = inherited.filter(|version| version.reads_data_of(&contents.version));
        let version =
            self.requested_version(target)?.or(inherited).unwrap_or_else(|| self.version_for_snapshot(contents));
        check_version(contents, &version)?;
        let source = restore.source.clone();
        let mut spec = self.spec_for_new_instance(
            &there,
            target,
            SpecInputs { version, bytes: contents.bytes, like },
            Some(restore.clone()),
        )?;
        spec.requests.expects_auth = self.had_auth(context, &source).await;
        // The snapshot may have a declared user that was removed since. The copy's resource must remove it too.
        let snapshot = self.view.snapshots_of(&source).into_iter().find(|one| one.name == restore.snapshot);
        let outline =
            snapshot.as_ref().filter(|one| one.account == *context.account).and_then(|one| one.outline.as_ref());
        spec.meta.declared_users.extend(outline.iter().flat_map(|outline| outline.declared_users.clone()));
        // Use the original's Prometheus if possible. A restore must not fail because that Prometheus is down.
        let like = spec
            .cluster
            .monitor
            .as_ref()
            .and_then(|monitor| monitor.prometheus.clone())
            .map(PrometheusChoice::Existing);
        let like = like.unwrap_or_default();
        let in_pods =
            self.networks.vpc(&there.region, &spec.cluster.vpc_id).is_some_and(|vpc| vpc.on_kubernetes().is_some());
        let can_scrape = in_pods || self.pods_only_prometheus(&spec).is_none();
        let watch = if can_scrape && self.prepare_prometheus(&there, &like).await.is_ok() {
            like
        } else {
            PrometheusChoice::Unwatched
        };
        let root_passwords = self.passwords_for_copy(context, &source, &spec, root_password).await?;
        let wanted =
            CreateParams { spec, backup_password: None, watch, client_ca, root_passwords, archive: target.archive };
        let original = self.original_settings(context, &source);
        if let Some(request) = fresh_snapshot.clone().filter(|_| !dry_run::is_active()) {
            // The snapshot must be recorded first, and a copy that is refused must not leave one behind.
            dry_run::require_accepted(self.create_copy(&there, &wanted, &original)).await?;
            self.run_internal_action::<CreateEtcdSnapshot>(context, request).await?;
            self.label_for_copy(&source, &restore.snapshot).await?;
        }
        self.create_copy(&there, &wanted, &original).await
    }

    /// Records that nobody asked for the snapshot itself, so that it expires.
    async fn label_for_copy(&self, id: &InstanceId, name: &str) -> Result<(), Error> {
        self.retry_on_conflict(id.as_str(), || async {
            let Some(mut found) = self.stored_snapshot(id, name).await? else { return Ok(Some(())) };
            found.value.for_copy = true;
            Ok(self.commit(Txn::new().replace_snapshot(&found.value, found.revision)).await?.then_some(()))
        })
        .await
    }

    /// The root passwords that cetcd tries when it logs in to a copy, or gives to root if it has to turn
    /// authentication on. Reusing the source's passwords gives the caller no new access: copying its data needs the
    /// same permission as setting its root password.
    async fn passwords_for_copy(
        &self,
        context: &Context,
        source: &InstanceId,
        copy: &Spec,
        given: Option<&str>,
    ) -> Result<Option<RootPasswords>, Error> {
        if copy.cluster.security.client_cert_auth && !copy.requests.expects_auth {
            return Ok(None);
        }
        let mut passwords = self.known_root_passwords(context, source).await?;
        if let Some(password) = given {
            passwords.add(password, None);
        }
        let has_any = !passwords.newest_first().is_empty();
        Ok(has_any.then_some(passwords))
    }

    /// The root passwords of an instance of the caller's account, which may have been deleted.
    async fn known_root_passwords(&self, context: &Context, id: &InstanceId) -> Result<RootPasswords, Error> {
        let store = self.store.as_ref();
        let known = if self.find_instance(context, id.as_str()).is_some() {
            records::root_passwords(store, &self.sealer, id).await.map(|record| record.value)
        } else if self.view.instance(id).is_none() && self.visible_snapshots(context, id.as_str()).is_ok() {
            // An account with which a snapshot is only shared does not see the deleted instance's backups.
            remains::passwords(store, &self.sealer, id).await
        } else {
            Ok(RootPasswords::default())
        };
        known.map_err(|error| store_error("read the passwords of an instance", &error))
    }

    /// Whether a copy would wait for root's password, unless its request has one.
    pub(super) async fn copy_needs_root_password(&self, context: &Context, id: &InstanceId) -> Result<bool, Error> {
        let live = self.find_instance(context, id.as_str()).filter(|instance| instance.spec.hosting.is_hosted());
        let uses_certificates = match live {
            Some(instance) => instance.spec.cluster.security.client_cert_auth,
            None if self.visible_snapshots(context, id.as_str()).is_err() => true,
            None => self.view.last_outline(id).is_none_or(|outline| outline.security.client_cert_auth),
        };
        if uses_certificates || !self.known_root_passwords(context, id).await?.newest_first().is_empty() {
            return Ok(false);
        }
        Ok(self.had_auth(context, id).await)
    }

    /// The desired state of the new instance: as requested, else as in the original, else the default.
    pub(super) fn spec_for_new_instance(
        &self,
        there: &Context,
        target: &EtcdRestoreTarget,
        SpecInputs { version, bytes, like }: SpecInputs,
        restore: Option<Restore>,
    ) -> Result<Spec, Error> {
        let like = like.as_ref();
        let (vpc_id, subnet_ids, service_subnet_id) = self.resolve_target_network(&there.region, target, like)?;
        let size = match (target.size, like) {
            (Some(size), _) => parameters::parse_cluster_size(size, "NewInstance.Size")?,
            (None, Some(spec)) => spec.cluster.size,
            (None, None) => DEFAULT_SIZE,
        };
        let mut base = like.cloned().unwrap_or_else(|| Spec::new(version.clone()));
        Settings::try_from(target)?.apply(&mut base)?;
        // Storage classes and nodes belong to a network.
        let is_same_network = base.cluster.vpc_id == vpc_id;
        base.cluster.storage_class.take_if(|_| !is_same_network);
        if !is_same_network || !self.allows_pod_settings(&there.region, &vpc_id) {
            base.cluster.pod_settings = cetcd_core::desired::pods::PodSettings::default();
        }
        base.cluster.storage_class =
            pods::parse_storage_class(target.storage_class.clone())?.or(base.cluster.storage_class);
        if let Some(settings) = &target.pod_settings {
            base.cluster.pod_settings = pods::parse_settings(settings)?;
        }
        base.cluster.version.clone_from(&version);
        options::check(&base)?;
        // A full database slightly exceeds its quota, so at the largest quota no disk would be large enough.
        if base.quota_bytes() < bytes.min(MAX_RECOMMENDED_QUOTA_BYTES) {
            return Err(disk_too_small_error(base.cluster.disk_size_gb, bytes));
        }
        Ok(Spec {
            meta: Meta {
                name: parameters::parse_name(&target.name, "NewInstance.Name")?,
                description: String::new(),
                pause: None,
                deletion_protection: false,
                delete_backups: false,
                allowed_keys: None,
                auto_defrag: false,
                charge: base.meta.charge.for_copy(there.now),
                ..base.meta
            },
            cluster: ClusterSpec {
                operation: None,
                hibernate: None,
                vpc_id,
                service_subnet_id,
                subnet_ids,
                version,
                size,
                // Authentication and root's password stay as they are in the snapshot.
                auth: Auth::default(),
                // The request does not ask for a public address for the new instance.
                internet: None,
                // The original's annotations may claim a DNS name or an address that it still uses.
                service_annotations: cetcd_core::desired::pods::ServiceAnnotations::default(),
                ..base.cluster
            },
            requests: Requests { restore, ..Requests::default() },
            hosting: base.hosting,
        })
    }
}

fn target_region<'a>(target: &'a EtcdRestoreTarget, context: &'a Context) -> &'a str {
    target.region.as_deref().filter(|region| !region.is_empty()).unwrap_or(&context.region)
}

/// The error for a disk on which the restored instance would refuse every write.
fn disk_too_small_error(disk_size: u32, bytes: u64) -> Error {
    let least = (2 * bytes).div_ceil(1_000_000_000);
    refusal!(
        OperationDenied,
        "A disk of {disk_size} GB is too small for the snapshot, because the database may use only half of the disk. Set `NewInstance.DiskSize` to {least} or more.",
        "{disk_size} GB 的磁盘不足以恢复该快照，因为数据库最多只能占用磁盘的一半。请将 `NewInstance.DiskSize` 设为 {least} 或更大。"
    )
}

pub(crate) fn check_version(contents: &Contents, to: &EtcdVersion) -> Result<(), Error> {
    let from = &contents.version;
    if to.reads_data_of(from) {
        return Ok(());
    }
    Err(refusal!(
        OperationDenied,
        "The snapshot was taken with etcd {from} and cannot be restored with {to}. Use the same minor version or the next one. A restore with `--new NAME` and without a version chooses one that fits.",
        "快照由 etcd {from} 生成，只能以相同或下一个次版本恢复，不能使用 {to}。使用 `--new NAME` 恢复且不指定版本时，会自动选择合适的版本。"
    ))
}
