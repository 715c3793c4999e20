//! CreateEtcdInstance: accepts a new instance. The controller creates it.

use cetcd_api::{
    Effect, Error, Text,
    actions::{CreateEtcdInstance, CreateEtcdInstanceRequest, CreateEtcdInstanceResponse},
    refusal,
};
use cetcd_core::{
    EtcdVersion, Instance, InstanceId, Task,
    desired::{
        instance::{ClusterSpec, DEFAULT_DISK_SIZE_GB, Hosting, Meta, Requests, Spec},
        kept_history::KeptHistory,
        network::{Networks, Vpc},
        options::EtcdOptions,
        task::TaskKind,
    },
};
use cetcd_store::{MAX_CONFLICT_ATTEMPTS, Store, Txn, passwords::RootPasswords, records, retry, user_ca};
use zeroize::Zeroizing;

use super::{client_auth::ClientAuthSettings, internet, options, parameters, pods};
use crate::{
    Context, Handler, Service,
    changes::{commit::store_error, ownership},
    handlers::{
        credentials::user_ca::RequestedCa,
        monitoring::selection::{self, PrometheusChoice},
    },
};

/// The validated parameters of a creation.
pub(crate) struct CreateParams {
    /// The desired state.
    pub spec: Spec,
    /// The password that backups use.
    pub backup_password: Option<Zeroizing<String>>,
    /// The Prometheus that should scrape it.
    pub watch: PrometheusChoice,
    /// The user's own CA.
    pub client_ca: Option<RequestedCa>,
    /// The passwords that root may have in restored data.
    pub root_passwords: Option<RootPasswords>,
    /// Whether it gets a WAL archive, if the request chooses.
    pub archive: Option<bool>,
}

/// A preassigned instance ID, and extra records to write in the transaction that creates the instance.
pub(crate) struct PreparedCreation {
    pub id: InstanceId,
    /// The conditions and writes to add.
    pub txn: Txn,
}

impl CreateParams {
    pub fn from_request(
        request: CreateEtcdInstanceRequest,
        region: &str,
        networks: &Networks,
        offered: &[EtcdVersion],
    ) -> Result<Self, Error> {
        let vpc = parameters::check_subnets(&request.vpc_id, &request.subnet_ids, region, networks)?;
        parameters::check_subnet(vpc, &request.service_subnet_id)?;
        let version = parameters::parse_offered_version(&request.etcd_version, offered)?;
        let advanced = request.advanced_settings.unwrap_or_default();
        let ClientAuthSettings { security, auth, root_passwords } = ClientAuthSettings::from_parameters(
            request.client_auth,
            request.root_password.as_deref(),
            advanced.security_settings,
        )?;
        let allowed = request.allowed_networks.as_deref().unwrap_or_default();
        let kept_history = advanced.auto_compaction_settings.as_ref().and_then(parameters::kept_history);
        let auto_compaction =
            advanced.auto_compaction_settings.map(parameters::parse_auto_compaction).transpose()?.flatten();
        let watch = advanced
            .monitor_settings
            .map(|wanted| selection::parse_prometheus_choice(wanted, Some(vpc)))
            .transpose()?;
        parameters::check_bucket(advanced.backup_settings.as_ref(), "AdvancedSettings.BackupSettings")?;
        let has_chosen_backup_count = advanced.backup_settings.as_ref().is_some_and(|one| one.max_backup_count > 0);
        let (backup, backup_password) =
            advanced.backup_settings.map_or_else(Default::default, parameters::parse_backup_settings);
        let charge = parameters::parse_charge(request.charge_type, request.charge_prepaid, "ChargePrepaid")?;
        let spec = Spec {
            meta: Meta {
                name: parameters::parse_name(&request.name, "Name")?,
                description: request.description.unwrap_or_default(),
                charge,
                kept_history: kept_history.unwrap_or_default(),
                deletion_protection: request.deletion_protection.unwrap_or(false),
                has_chosen_backup_count,
                ..Meta::default()
            },
            cluster: ClusterSpec {
                vpc_id: request.vpc_id,
                service_subnet_id: request.service_subnet_id,
                subnet_ids: request.subnet_ids,
                size: parameters::parse_cluster_size(request.size, "Size")?,
                security,
                auth,
                internet: internet::for_new_instance(allowed, security, auth)?,
                auto_compaction,
                backup,
                // Set later, together with the transaction that creates the instance.
                monitor: None,
                custom_domains: parameters::parse_domains(advanced.custom_domains.as_deref().unwrap_or_default()),
                custom_ips: parameters::parse_ip_addresses(
                    advanced.custom_ips.as_deref(),
                    "AdvancedSettings.CustomIPs",
                )?,
                disk_size_gb: match request.disk_size {
                    None => DEFAULT_DISK_SIZE_GB,
                    Some(size) => u32::try_from(size).map_err(|_| Error::wrong_value(size, "DiskSize"))?,
                },
                pod_settings: pods::parse_settings(request.pod_settings.as_deref().unwrap_or_default())?,
                storage_class: pods::parse_storage_class(request.storage_class)?,
                service_annotations: pods::parse_service_annotations(
                    request.service_annotations.as_deref().unwrap_or_default(),
                )?,
                options: options::apply_changes(&EtcdOptions::default(), request.options.as_deref())?,
                ..ClusterSpec::new(version)
            },
            requests: Requests::default(),
            hosting: Hosting::Process,
        };
        Ok(Self {
            spec,
            backup_password,
            watch: watch.flatten().unwrap_or_default(),
            client_ca: None,
            root_passwords,
            archive: request.archive,
        })
    }
}

impl Handler<CreateEtcdInstance> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: CreateEtcdInstanceRequest,
    ) -> Result<CreateEtcdInstanceResponse, Error> {
        if request.root_password.is_some() {
            context.require_effect(Effect::SETS_ROOT_PASSWORD, &context.instance_resource("*"))?;
        }
        let client_ca = self.ca_of_new_instance(context, request.client_ca.as_ref(), "ClientCa")?;
        let mut wanted = CreateParams {
            client_ca,
            ..CreateParams::from_request(request, &context.region, &self.networks, &self.offered_versions())?
        };
        self.require_allowed_bucket(context, wanted.spec.cluster.backup.cos_bucket_name.as_deref())?;
        if wanted.spec.meta.kept_history.is_unstated() {
            wanted.spec.meta.kept_history = KeptHistory::Budget;
        }
        Box::pin(self.require_room(context, &wanted.spec)).await?;
        let id = self.create_instance(context, &wanted, TaskKind::CreateInstance).await?;
        Ok(CreateEtcdInstanceResponse { instance_id: id.into() })
    }
}

/// The error for a creation that lost a race at every attempt.
pub(crate) fn creation_conflict_error() -> Error {
    refusal!(
        ResourceInUse,
        "The request conflicted with other requests that are creating instances. Try again.",
        "该请求与其他创建实例的请求冲突，请重试。"
    )
}

impl Service {
    /// Accepts a new instance. `kind` is the kind of the task that shows its progress.
    pub(crate) async fn create_instance(
        &self,
        context: &Context,
        wanted: &CreateParams,
        kind: TaskKind,
    ) -> Result<InstanceId, Error> {
        self.create_instance_with(context, wanted, kind, None).await
    }

    pub(crate) async fn create_instance_with(
        &self,
        context: &Context,
        wanted: &CreateParams,
        kind: TaskKind,
        prepared: Option<&PreparedCreation>,
    ) -> Result<InstanceId, Error> {
        if wanted.spec.cluster.internet.is_some() {
            context.require_effect(Effect::OPENS_PUBLIC_ADDRESS, &context.instance_resource("*"))?;
        }
        let _alone = match wanted.spec.cluster.internet {
            Some(_) => Some(self.lock_public_ports(context).await),
            None => None,
        };
        // An attempt fails if another creation in the account wins the race. Each winner uses up quota, so after as
        // many failures as the quota allows, the next attempt finds it exhausted.
        let attempts = self.limits.instances_per_region.saturating_add(MAX_CONFLICT_ATTEMPTS);
        retry(attempts, || self.try_create_instance(context, wanted, kind, prepared))
            .await?
            .ok_or_else(creation_conflict_error)
    }

    /// Fails if the account has no room for another instance. Returns the key that a creation must compare and write, and its
    /// revision.
    pub(crate) async fn require_quota(&self, context: &Context) -> Result<(String, u64), Error> {
        // Every creation writes this key. The view counts all instances up to its revision, and the transaction
        // requires that revision, so concurrent creations cannot exceed the quota.
        let quota_key = records::quota_key(&context.account, &context.region);
        let last = self.store.get(&quota_key).await.map_err(|error| store_error("read a quota", &error))?;
        let revision = last.map_or(0, |entry| entry.mod_revision);
        self.require_view_revision(revision).await?;
        let limit = self.limits.instances_per_region;
        if self.view.count_instances_of(&context.account, &context.region) >= limit {
            return Err(quota_reached(
                limit,
                &self.region_phrase(&context.region),
                &self.retained_instances_note(context),
            ));
        }
        Ok((quota_key, revision))
    }

    /// Returns `None` if another creation in this account and region won the race, or the random ID is taken.
    async fn try_create_instance(
        &self,
        context: &Context,
        wanted: &CreateParams,
        kind: TaskKind,
        prepared: Option<&PreparedCreation>,
    ) -> Result<Option<InstanceId>, Error> {
        let (quota_key, revision) = self.require_quota(context).await?;
        let (monitor, extra) = self.prepare_prometheus(context, &wanted.watch).await?;
        let kubernetes = self.networks.vpc(&context.region, &wanted.spec.cluster.vpc_id).and_then(Vpc::on_kubernetes);
        let mut instance = Instance {
            id: prepared.map_or_else(|| InstanceId::generate(self.entropy.as_ref()), |prepared| prepared.id.clone()),
            account: context.account.as_ref().to_owned(),
            region: context.region.as_ref().to_owned(),
            created_at: context.now,
            generation: 1,
            spec: Spec {
                meta: Meta { owner: ownership::owner_for_new_instance(context), ..wanted.spec.meta.clone() },
                cluster: ClusterSpec { monitor, ..wanted.spec.cluster.clone() },
                hosting: kubernetes.into(),
                requests: wanted.spec.requests.clone(),
            },
        };
        instance.spec.requests.credentials.user_ca = wanted.client_ca.is_some();
        self.require_runtime_support(None, &instance.spec)?;
        self.require_pod_parameters(None, &instance)?;
        if let Some(internet) = &instance.spec.cluster.internet {
            self.require_public_client_auth(&instance, internet)?;
            self.require_public_address(&instance, internet)?;
        }
        self.set_up_archive(context, &mut instance, wanted.archive).await?;
        let task = Task::start(self.entropy.uuid(), kind, &instance, context.now);
        let id = instance.id.clone();
        let mut txn = prepared
            .map_or_default(|prepared| prepared.txn.clone())
            .create_instance(&instance)
            .create_task(&task)
            .replace(quota_key, id.as_str().to_owned(), revision);
        if let Some(password) = &wanted.backup_password {
            let key = records::backup_password_key(&id);
            txn = txn.then(records::put_secret(&self.sealer, &key, password.as_bytes()));
        }
        if let Some(passwords) = &wanted.root_passwords {
            txn = txn.then(records::put_root_passwords(&self.sealer, &id, passwords));
        }
        if let Some(ca) = &wanted.client_ca {
            ca.require_compatible(&instance, None, &self.cluster_domain)?;
            txn = txn.then(user_ca::put(&self.sealer, &id, &ca.supplied));
        }
        Ok(self.commit(extra.add_to(txn)).await?.then_some(id))
    }
}

fn quota_reached(limit: usize, place: &Text, retained: &Text) -> Error {
    refusal!(
        LimitExceededQuotaEtcdLimit,
        [place, retained],
        "The account has reached its quota of {limit} etcd instances{place}. Delete an instance, or ask the server's operator to raise the quota.{retained}",
        "账号{place}的 etcd 实例数已达到配额 {limit}。请删除实例，或联系服务运维人员提高配额。{retained}"
    )
}
