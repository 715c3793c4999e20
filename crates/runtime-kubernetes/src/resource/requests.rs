//! Translates an `EtcdInstance` to API requests. No I/O.

mod resources;
#[cfg(test)]
pub mod tests;

use std::collections::BTreeSet;

use cetcd_api::{
    Action, Format, RequestOf,
    actions::{
        CreateEtcdInstanceRequest, CreateEtcdSnapshotPolicyRequest, CreateEtcdSnapshotRequest,
        DeleteEtcdInstanceRequest, DisableEtcdArchiveRequest, DisableEtcdAuthRequest, DowngradeEtcdInstanceRequest,
        EnableEtcdArchiveRequest, HibernateEtcdInstanceRequest, ModifyEtcdAttributeRequest,
        ModifyEtcdConfigurationRequest, ModifyEtcdSettingsRequest, ModifyEtcdSnapshotPolicyRequest,
        ModifyEtcdSnapshotRetentionRequest, ResizeEtcdInstanceRequest, RestoreEtcdSnapshotRequest,
        RotateEtcdCredentialsRequest, UpgradeEtcdInstanceRequest, WakeEtcdInstanceRequest,
    },
    structures::{
        EtcdAdvancedSettings, EtcdAutoCompactionSettings, EtcdBackupSettings, EtcdCaInput, EtcdOption,
        EtcdRestoreTarget, EtcdSecuritySettings,
    },
    values::{AutoCompactionMode, ClientAuth},
};
use cetcd_core::{
    EtcdVersion, Instance, InstanceId,
    base::window::OwnWindow,
    desired::{
        instance::{BackupSettings, Spec},
        kept_history::AUTO,
        network::Vpc,
        options::EtcdOptions,
        owner::Field,
        pods::PodSettings,
        policy::{DEFAULT_POLICY, Policy},
    },
};
use serde_json::{Value, json};

use super::{
    Error, client_auth,
    schema::{Compaction, EtcdInstance, InstanceSpec, Schedule},
};
use crate::Options;

/// The compaction mode that keeps all history. YAML would read `off` as a boolean.
const COMPACTION_DISABLED: &str = "disabled";

/// An API request. It has no `Debug`, because its parameters may be secret.
pub struct Request {
    pub action: &'static str,
    pub parameters: Value,
    pub timing: Timing,
    /// The path of the resource's field that causes this request, or an empty string.
    pub field: &'static str,
}

impl Request {
    pub fn new<A: Action>(request: &impl RequestOf<A>) -> Self {
        Self::for_field("", Timing::Any, request)
    }

    pub fn for_field<A: Action>(field: &'static str, timing: Timing, request: &impl RequestOf<A>) -> Self {
        Self { action: A::INFO.name, parameters: json!(request), timing, field }
    }
}

/// When a request may be sent.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Timing {
    /// While no task is open.
    Idle,
    /// Also during a task.
    Any,
    /// Also during a task, which may be waiting for this request. If the service denies the request during the task, it
    /// is sent again later.
    Early,
}

/// The current state that a resource is compared with.
#[derive(Clone, Copy)]
pub struct CurrentState<'a> {
    pub instance: &'a Instance,
    pub policy: Option<&'a Policy>,
    /// The password in the resource's Secret, if the instance does not have it yet.
    pub new_password: Option<&'a str>,
    /// The CA in the resource's Secret, if the instance does not have it yet.
    pub new_ca: Option<&'a EtcdCaInput>,
}

/// A snapshot to restore. The name is empty for a point in time.
pub struct RestoreSource {
    pub instance_id: String,
    pub snapshot: String,
}

/// The optional fields that the resource sets, which API users therefore cannot change.
pub fn owned_fields(spec: &InstanceSpec) -> BTreeSet<Field> {
    let spec = json!(spec);
    let is_set = |field: &Field| !field.path().split('.').fold(&spec, |value, key| &value[key]).is_null();
    Field::ALL.iter().copied().filter(|field| is_set(field) && !Field::ALWAYS_OWNED.contains(field)).collect()
}

/// Chooses the network of a new instance. The namespace's own networks come first. A namespace in `resource_namespaces`
/// may also use the other networks.
fn choose_network<'a>(resource: &EtcdInstance, options: &'a Options) -> Result<&'a Vpc, Error> {
    let namespace = resource.namespace();
    let on_kubernetes = options.networks.0.iter().filter(|vpc| vpc.on_kubernetes().is_some());
    let (mut usable, others): (Vec<_>, Vec<_>) =
        on_kubernetes.partition(|vpc| vpc.namespace.as_deref() == Some(namespace));
    if options.resource_namespaces.contains(namespace) {
        usable.extend(others);
    }
    let found = usable.iter().find(|vpc| resource.spec.vpc_id.as_ref().is_none_or(|id| *id == vpc.id));
    found
        .copied()
        .ok_or_else(|| Error::NoNetwork(usable.iter().map(|vpc| vpc.id.as_str()).collect::<Vec<_>>().join(", ")))
}

/// The request that creates the instance. Settings that this request cannot include are applied later by [`changes`].
pub fn creation(
    resource: &EtcdInstance,
    options: &Options,
    data: Option<RestoreEtcdSnapshotRequest>,
    ca: Option<&EtcdCaInput>,
    root_password: Option<String>,
) -> Result<Request, Error> {
    let (spec, vpc) = (&resource.spec, choose_network(resource, options)?);
    let all_subnets = || vpc.subnets.iter().map(|subnet| subnet.id.clone()).collect();
    let subnets = spec.subnet_ids.clone().unwrap_or_else(all_subnets);
    let custom_domains = Some(service_names(resource, options).join(","));
    let pod_settings = spec.pods.as_ref().map(Value::to_string);
    // With any other `clientAuth`, authentication is turned on by a later request.
    let root_password = root_password.filter(|_| spec.client_auth == Some(ClientAuth::Password));
    // A later request turns the archive on, so that its refusal does not prevent the creation.
    let archive = spec.archive.as_ref().filter(|archive| !archive.enabled).map(|_| false);
    let Some(data) = data else {
        let security_settings =
            spec.tls.enabled.map(|https| EtcdSecuritySettings { https: Some(https), client_cert_auth: None });
        return Ok(Request::new(&CreateEtcdInstanceRequest {
            name: resource.name().to_owned(),
            vpc_id: vpc.id.clone(),
            service_subnet_id: subnets.first().cloned().unwrap_or_default(),
            subnet_ids: subnets,
            etcd_version: spec.version.clone(),
            size: spec.size.unwrap_or_default(),
            disk_size: spec.disk_size_gb,
            storage_class: spec.storage_class.clone(),
            pod_settings,
            service_annotations: service_annotations(spec),
            // If this were unset, the API would take a lack of TLS to mean that clients need no credentials.
            client_auth: Some(spec.client_auth.unwrap_or(ClientAuth::Certificate)),
            root_password,
            client_ca: ca.cloned(),
            archive,
            options: option_changes(spec, &EtcdOptions::default()),
            advanced_settings: Some(EtcdAdvancedSettings {
                auto_compaction_settings: spec.compaction.as_ref().map(compaction_settings),
                // The parameter always has a count, which would turn off the daily snapshots.
                backup_settings: spec
                    .backup
                    .keep_last
                    .map(|_| backup_settings(&spec.backup, &BackupSettings::default())),
                custom_domains,
                security_settings,
                ..Default::default()
            }),
            ..Default::default()
        }));
    };
    let target = EtcdRestoreTarget {
        name: resource.name().to_owned(),
        vpc_id: Some(vpc.id.clone()),
        service_subnet_id: subnets.first().cloned(),
        subnet_ids: Some(subnets),
        etcd_version: Some(spec.version.clone()),
        size: spec.size,
        disk_size: spec.disk_size_gb,
        storage_class: spec.storage_class.clone(),
        pod_settings,
        client_ca: ca.cloned(),
        archive,
        custom_domains,
        max_request_bytes: spec.tuning.max_request_bytes,
        max_txn_ops: spec.tuning.max_txn_ops,
        snapshot_count: spec.tuning.snapshot_count,
        heartbeat_interval: spec.tuning.heartbeat_interval_ms,
        election_timeout: spec.tuning.election_timeout_ms,
        lease_checkpoints: spec.tuning.lease_checkpoints,
        options: option_changes(spec, &EtcdOptions::default()),
        ..Default::default()
    };
    Ok(Request::new(&RestoreEtcdSnapshotRequest { new_instance: Some(target), root_password, ..data }))
}

fn service_annotations(spec: &InstanceSpec) -> Option<String> {
    spec.service_annotations.as_ref().map(|all| json!(all).to_string())
}

/// Whether [`creation`] would place and size the members as they are in `present`.
pub fn would_create_same_cluster(resource: &EtcdInstance, options: &Options, present: &Spec) -> bool {
    let has = &present.cluster;
    let spec = &resource.spec;
    let is_same_network = choose_network(resource, options).is_ok_and(|vpc| {
        vpc.id == has.vpc_id && (spec.subnet_ids.is_some() || vpc.subnets.len() == has.subnet_ids.len())
    });
    is_same_network
        && spec.storage_class == has.storage_class
        && client_auth::matches_security(spec, has.security)
        && (spec.bootstrap.is_some() || client_auth::initial_security(spec) == has.security)
        && (spec.pods.is_some() || has.pod_settings == PodSettings::default())
        && (spec.resources.is_some() || has.resources.is_none())
        && ![Field::Version, Field::Size, Field::DiskSize, Field::Subnets]
            .iter()
            .any(|field| field_differs(*field, spec, present))
}

pub fn snapshot(id: &InstanceId, name: &str) -> Request {
    Request::new(&CreateEtcdSnapshotRequest {
        instance_id: id.to_string(),
        snapshot_name: name.to_owned(),
        ..Default::default()
    })
}

pub fn deletion(id: &InstanceId, discard_data: bool) -> Request {
    let discard_data = discard_data.then_some(true);
    Request::new(&DeleteEtcdInstanceRequest { instance_id: id.to_string(), discard_data, ..Default::default() })
}

fn wake(id: &InstanceId) -> Request {
    Request::for_field("hibernate", Timing::Any, &WakeEtcdInstanceRequest { instance_id: id.to_string() })
}

fn empty_settings_request(instance: &Instance) -> ModifyEtcdSettingsRequest {
    ModifyEtcdSettingsRequest { instance_id: instance.id.to_string(), ..Default::default() }
}

/// The DNS names of the resource's Service. Empty if no Service may have the resource's name (RFC 1035).
pub fn service_names(resource: &EtcdInstance, options: &Options) -> Vec<String> {
    let (name, namespace) = (resource.name(), resource.namespace());
    if name.len() > 63 || name.contains('.') || !name.starts_with(|first: char| first.is_ascii_lowercase()) {
        return Vec::new();
    }
    let full = format!("{name}.{namespace}.svc.{}", options.cluster_domain);
    let names = [name.to_owned(), format!("{name}.{namespace}"), format!("{name}.{namespace}.svc"), full];
    names.into_iter().filter(|name| Format::Domains.accepts(name)).collect()
}

/// The request that adds `names` to the server certificate, if it lacks any. Names that API users added stay.
pub fn add_certificate_names(instance: &Instance, names: &[String]) -> Option<Request> {
    let has = &instance.spec.cluster.custom_domains;
    let all: Vec<&str> =
        has.iter().chain(names.iter().filter(|name| !has.contains(name))).map(String::as_str).collect();
    let request = ModifyEtcdSettingsRequest { custom_domains: Some(all.join(",")), ..empty_settings_request(instance) };
    (all.len() > has.len()).then(|| Request::new(&request))
}

/// Whether the resource sets a field of the cluster to a different value than `present` has.
fn field_differs(field: Field, spec: &InstanceSpec, present: &Spec) -> bool {
    let has = &present.cluster;
    let (wanted, tuning) = (&spec.tuning, has.tuning.with_defaults());
    let is_other = |wanted: Option<u64>, has: Option<u64>| wanted.is_some() && wanted != has;
    match field {
        Field::Version => !spec.version.parse::<EtcdVersion>().is_ok_and(|version| version == has.version),
        Field::Size => is_other(spec.size, Some(has.size.into())),
        Field::DiskSize => is_other(spec.disk_size_gb, Some(has.disk_size_gb.into())),
        Field::Subnets => spec.subnet_ids.as_ref().is_some_and(|ids| *ids != has.subnet_ids),
        Field::Resources => spec.resources.as_ref().is_some_and(|wanted| !wanted.matches_resources(has.resources)),
        Field::Pods => spec
            .pods
            .as_ref()
            .is_some_and(|pods| !PodSettings::parse(&pods.to_string()).is_ok_and(|pods| pods == has.pod_settings)),
        Field::StorageClass => spec.storage_class.is_some() && spec.storage_class != has.storage_class,
        Field::ServiceAnnotations => {
            spec.service_annotations.as_ref().is_some_and(|all| *all != has.service_annotations.0)
        }
        Field::Compaction => spec.compaction.as_ref().is_some_and(|wanted| match &has.auto_compaction {
            Some(has) => wanted.mode != has.mode.as_str() || wanted.retention != has.retention,
            None if present.has_history_budget() => wanted.mode == COMPACTION_DISABLED || wanted.retention != AUTO,
            None => wanted.mode != COMPACTION_DISABLED,
        }),
        Field::MaxRequestBytes => is_other(wanted.max_request_bytes, tuning.max_request_bytes),
        Field::MaxTxnOps => is_other(wanted.max_txn_ops, tuning.max_txn_ops),
        Field::SnapshotCount => is_other(wanted.snapshot_count, tuning.snapshot_count),
        Field::HeartbeatInterval => is_other(wanted.heartbeat_interval_ms, tuning.heartbeat_interval),
        Field::ElectionTimeout => is_other(wanted.election_timeout_ms, tuning.election_timeout),
        Field::LeaseCheckpoints => {
            wanted.lease_checkpoints.is_some() && wanted.lease_checkpoints != tuning.lease_checkpoints
        }
        Field::Options => option_changes(spec, &has.options).is_some(),
        Field::Auth => spec.auth.as_ref().is_some_and(|auth| auth.enabled != (has.auth.enabled == Some(true))),
        Field::Hibernate => spec.hibernate.is_some_and(|wanted| wanted != has.hibernate.is_some()),
        _ => false,
    }
}

/// The changes that make `has` equal to the resource's options. Invalid options are passed on for the API to refuse.
fn option_changes(spec: &InstanceSpec, has: &EtcdOptions) -> Option<Vec<EtcdOption>> {
    let written = spec.options.as_ref()?.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let changes: Vec<_> = match EtcdOptions::default().with_changes(written.clone()) {
        Ok(wanted) => has.changes_to(&wanted).map(EtcdOption::from).collect(),
        Err(_) => written.map(EtcdOption::from).collect(),
    };
    Some(changes).filter(|changes| !changes.is_empty())
}

/// The resource's fields that a task changes. `before` is the spec that cancelling the task would restore.
pub fn fields_changed_by_task(before: &Spec, current: &Spec) -> Vec<Field> {
    let owner = before.meta.owner.clone().unwrap_or_default();
    // A cancellation reverts only the cluster.
    let after = Spec { cluster: current.cluster.clone(), ..before.clone() };
    owner.owned_fields().filter(|field| field.differs(before, &after)).collect()
}

/// Whether a field that the open task changes was edited again, or removed.
pub fn withdraws_task_change(spec: &InstanceSpec, before: &Spec, current: &Spec) -> bool {
    let set = owned_fields(spec);
    let is_removed = |field| !set.contains(&field) && !Field::ALWAYS_OWNED.contains(&field);
    // Removing a field must not stop the members or leave authentication off.
    let may_revert = |field| field != Field::Auth && (field != Field::Hibernate || current.cluster.hibernate.is_some());
    fields_changed_by_task(before, current)
        .into_iter()
        .any(|field| field_differs(field, spec, current) || (is_removed(field) && may_revert(field)))
}

/// Every request that is still needed to bring the instance to `spec`, in the order in which to send them.
pub fn changes(spec: &InstanceSpec, current: CurrentState<'_>) -> Vec<Request> {
    let CurrentState { instance, policy, new_password, new_ca } = current;
    let (has, id) = (&instance.spec.cluster, || instance.id.to_string());
    let mut all = Vec::new();
    if spec.hibernate == Some(false) && has.hibernate.is_some() {
        all.push(wake(&instance.id));
    }
    let window = instance.spec.meta.window.as_ref().map_or("", OwnWindow::as_str);
    if let Some(wanted) = spec.maintenance_window.as_ref().filter(|wanted| *wanted != window) {
        let request =
            ModifyEtcdSettingsRequest { maintenance_window: Some(wanted.clone()), ..empty_settings_request(instance) };
        all.push(Request::for_field("maintenanceWindow", Timing::Any, &request));
    }
    all.extend(backup_policy_change(id(), &spec.backup, policy));
    if field_differs(Field::ServiceAnnotations, spec, &instance.spec) {
        let request = ModifyEtcdSettingsRequest {
            service_annotations: service_annotations(spec),
            ..empty_settings_request(instance)
        };
        all.push(Request::for_field(Field::ServiceAnnotations.path(), Timing::Early, &request));
    }
    match (spec.auth.as_ref().map(|auth| auth.enabled), has.auth.enabled == Some(true)) {
        (Some(true), is_on) if new_password.is_some() || !is_on => {
            // An open task may be waiting for the password of a root user that already exists.
            let timing = if is_on || instance.spec.may_have_root_passwords() { Timing::Early } else { Timing::Idle };
            let password = new_password.map(str::to_owned);
            let request = ModifyEtcdAttributeRequest {
                instance_id: id(),
                enable_auth: Some(true),
                password,
                ..Default::default()
            };
            all.push(Request::for_field("auth", timing, &request));
        }
        (Some(false), true) => {
            all.push(Request::for_field("auth", Timing::Idle, &DisableEtcdAuthRequest { instance_id: id() }));
        }
        _ => {}
    }
    if let Some(ca) = new_ca {
        let (client_ca, overlap_seconds) = (Some(ca.clone()), spec.tls.overlap_seconds);
        let request =
            RotateEtcdCredentialsRequest { instance_id: id(), client_ca, overlap_seconds, ..Default::default() };
        // No task can finish while the current CA is expired.
        all.push(Request::for_field(Field::Ca.path(), Timing::Early, &request));
    }
    all.extend(member_changes(spec, instance));
    let max_size_mib = spec.archive.as_ref().and_then(|wanted| wanted.max_size_mib);
    let is_unrequested = instance.spec.meta.is_archive_unrequested;
    let has_other_limit = max_size_mib.is_some_and(|mib| mib != instance.spec.meta.archive_max_mib.unwrap_or(0));
    match (spec.archive.as_ref().map(|wanted| (wanted.enabled, wanted.retention_days)), instance.spec.meta.archive_days)
    {
        (Some((true, days)), kept) if kept.is_none() || is_unrequested || days.or(kept) != kept || has_other_limit => {
            let request =
                EnableEtcdArchiveRequest { instance_id: id(), retention_days: days.map(u64::from), max_size_mib };
            all.push(Request::for_field("archive", Timing::Any, &request));
        }
        (Some((false, _)), Some(_)) => {
            all.push(Request::for_field("archive", Timing::Any, &DisableEtcdArchiveRequest { instance_id: id() }));
        }
        _ => {}
    }
    // Last, because a hibernated instance accepts no other change.
    if spec.hibernate == Some(true) && has.hibernate.is_none() {
        let request = HibernateEtcdInstanceRequest { instance_id: id(), ..Default::default() };
        all.push(Request::for_field("hibernate", Timing::Idle, &request));
    }
    all
}

/// The requests that restart, add or replace members.
fn member_changes(spec: &InstanceSpec, instance: &Instance) -> Vec<Request> {
    let (has, id) = (&instance.spec.cluster, || instance.id.to_string());
    let is_new = |field| field_differs(field, spec, &instance.spec);
    let mut all = Vec::new();
    if is_new(Field::Pods) {
        let request = ModifyEtcdSettingsRequest {
            pod_settings: spec.pods.as_ref().map(Value::to_string),
            ..empty_settings_request(instance)
        };
        // A task may be waiting for pods that cannot be scheduled with the current settings.
        all.push(Request::for_field("pods", Timing::Early, &request));
    }
    if is_new(Field::StorageClass) {
        let request =
            ModifyEtcdSettingsRequest { storage_class: spec.storage_class.clone(), ..empty_settings_request(instance) };
        all.push(Request::for_field(Field::StorageClass.path(), Timing::Early, &request));
    }
    if is_new(Field::Subnets) {
        let request =
            ModifyEtcdAttributeRequest { instance_id: id(), subnet_ids: spec.subnet_ids.clone(), ..Default::default() };
        all.push(Request::for_field("subnetIds", Timing::Idle, &request));
    }
    if is_new(Field::DiskSize) {
        // Going back to the old size ends an expansion that is stuck. The handler decides whether that is still
        // possible.
        let timing = if spec.disk_size_gb < Some(u64::from(has.disk_size_gb)) { Timing::Any } else { Timing::Idle };
        let request = ModifyEtcdSettingsRequest { disk_size: spec.disk_size_gb, ..empty_settings_request(instance) };
        all.push(Request::for_field("diskSizeGB", timing, &request));
    }
    // Each of the next requests restarts the members, so it carries as many settings as it can.
    let resources = spec.resources.as_ref().filter(|_| is_new(Field::Resources));
    let mut request = ModifyEtcdConfigurationRequest {
        instance_id: id(),
        instance_config: resources.and_then(|wanted| wanted.to_instance_config(has.size)),
        resources: resources.and_then(super::schema::Resources::to_requests_and_limits),
        auto_compaction_settings: spec.compaction.as_ref().map(compaction_settings),
        ..Default::default()
    };
    if is_new(Field::Compaction) {
        all.push(Request::for_field("compaction", Timing::Idle, &request));
    }
    if resources.is_some() {
        // A request with only the resources can also unblock a task that is waiting for a pod.
        request.auto_compaction_settings = None;
        all.push(Request::for_field("resources", Timing::Early, &request));
    }
    let wanted = &spec.tuning;
    let request = ModifyEtcdSettingsRequest {
        max_request_bytes: wanted.max_request_bytes.filter(|_| is_new(Field::MaxRequestBytes)),
        max_txn_ops: wanted.max_txn_ops.filter(|_| is_new(Field::MaxTxnOps)),
        snapshot_count: wanted.snapshot_count.filter(|_| is_new(Field::SnapshotCount)),
        heartbeat_interval: wanted.heartbeat_interval_ms.filter(|_| is_new(Field::HeartbeatInterval)),
        election_timeout: wanted.election_timeout_ms.filter(|_| is_new(Field::ElectionTimeout)),
        lease_checkpoints: wanted.lease_checkpoints.filter(|_| is_new(Field::LeaseCheckpoints)),
        ..empty_settings_request(instance)
    };
    if request != empty_settings_request(instance) {
        all.push(Request::for_field("tuning", Timing::Idle, &request));
    }
    if let options @ Some(_) = option_changes(spec, &has.options) {
        all.push(Request::for_field(
            "options",
            Timing::Idle,
            &ModifyEtcdSettingsRequest { options, ..empty_settings_request(instance) },
        ));
    }
    if let Some(size) = spec.size.filter(|_| is_new(Field::Size)) {
        all.push(Request::for_field("size", Timing::Idle, &ResizeEtcdInstanceRequest { instance_id: id(), size }));
    }
    let is_lower = spec.version.parse::<EtcdVersion>().is_ok_and(|version| version < has.version);
    if is_lower && spec.downgrade_to.as_ref() == Some(&spec.version) {
        let request = DowngradeEtcdInstanceRequest { instance_id: id(), etcd_version: spec.version.clone() };
        all.push(Request::for_field("version", Timing::Idle, &request));
    } else if is_new(Field::Version) {
        let request =
            UpgradeEtcdInstanceRequest { instance_id: id(), etcd_version: spec.version.clone(), discard_v2_data: None };
        all.push(Request::for_field("version", Timing::Idle, &request));
    }
    all
}

fn compaction_settings(wanted: &Compaction) -> EtcdAutoCompactionSettings {
    let by_revision = wanted.mode == AutoCompactionMode::Revision.as_str();
    EtcdAutoCompactionSettings {
        auto_compaction_mode: if by_revision { AutoCompactionMode::Revision } else { AutoCompactionMode::Periodic },
        auto_compaction_retention: if wanted.mode == COMPACTION_DISABLED {
            String::new()
        } else {
            wanted.retention.clone()
        },
    }
}

/// The API requires both values, so those that the resource omits are taken from `present`.
fn backup_settings(wanted: &Schedule, present: &BackupSettings) -> EtcdBackupSettings {
    EtcdBackupSettings {
        backup_interval: wanted.interval_seconds.unwrap_or(present.interval_seconds).cast_signed(),
        max_backup_count: wanted.keep_last.unwrap_or(present.max_count.into()).cast_signed(),
        ..Default::default()
    }
}

fn backup_policy_change(instance_id: String, wanted: &Schedule, policy: Option<&Policy>) -> Option<Request> {
    let present = policy.map_or_default(|has| has.settings.clone());
    let (snapshot_policy_name, backup_settings) = (DEFAULT_POLICY.to_owned(), backup_settings(wanted, &present));
    let Some(has) = policy else {
        // The controller creates the policy at the end of a creation, so it only counts as missing once the instance is
        // idle.
        let request = CreateEtcdSnapshotPolicyRequest {
            instance_id,
            snapshot_policy_name,
            backup_settings: Some(backup_settings),
            time_of_day: wanted.time_of_day.clone(),
        };
        return (*wanted != Schedule::default()).then(|| Request::for_field("backup", Timing::Idle, &request));
    };
    // The tiers come first: a lower count could otherwise delete a snapshot that a new tier is meant to keep.
    let [keep_hourly, keep_daily, keep_weekly] = [
        (wanted.keep_hourly, has.tiers.hourly),
        (wanted.keep_daily, has.tiers.daily),
        (wanted.keep_weekly, has.tiers.weekly),
    ]
    .map(|(wanted, has)| wanted.filter(|wanted| *wanted != u64::from(has)));
    if keep_hourly.or(keep_daily).or(keep_weekly).is_some() {
        let request = ModifyEtcdSnapshotRetentionRequest {
            instance_id,
            snapshot_policy_name,
            keep_hourly,
            keep_daily,
            keep_weekly,
            ..Default::default()
        };
        return Some(Request::for_field("backup", Timing::Any, &request));
    }
    // The time belongs to the interval: a resource that sets only the interval asks for no time.
    let time_of_day = wanted.interval_seconds.map(|_| wanted.time_of_day.clone().unwrap_or_default());
    let is_same = wanted.interval_seconds.is_none_or(|seconds| seconds == has.settings.interval_seconds)
        && time_of_day.as_ref().is_none_or(|time| time == has.time_of_day.as_ref().map_or("", |own| own.as_str()))
        && wanted.keep_last.is_none_or(|count| count == u64::from(has.settings.max_count));
    let request = ModifyEtcdSnapshotPolicyRequest { instance_id, snapshot_policy_name, backup_settings, time_of_day };
    (!is_same).then(|| Request::for_field("backup", Timing::Any, &request))
}
