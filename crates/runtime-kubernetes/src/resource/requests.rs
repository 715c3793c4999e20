//! Translates an `EtcdInstance` to API requests. No I/O.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use cetcd_api::Format;
use cetcd_core::{
    EtcdVersion, Instance,
    backup::{DEFAULT_POLICY, Policy},
    instance::BackupSettings,
    network::Vpc,
    owner::Field,
    pods::PodSettings,
    window::OwnWindow,
};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::{
    Error,
    schema::{Compaction, EtcdInstance, InstanceSpec, Schedule},
};
use crate::Options;

/// An API request. It has no `Debug`, because its parameters may be secret.
pub struct Request {
    pub action: &'static str,
    pub parameters: Value,
    pub timing: Timing,
}

/// When a request may be sent.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Timing {
    /// While no task is open.
    Idle,
    /// Also during a task.
    Any,
    /// Also during a task, which may be waiting for this request. If the task denies it, the request waits.
    Early,
}

/// The present state that a resource is compared with.
#[derive(Clone, Copy)]
pub struct Current<'a> {
    pub instance: &'a Instance,
    pub policy: Option<&'a Policy>,
    /// The password in the resource's Secret, if the instance does not have it yet.
    pub new_password: Option<&'a str>,
    /// The CA in the resource's Secret, if the instance does not have it yet.
    pub new_ca: Option<&'a Ca>,
}

/// A user's CA in PEM, in the form of the parameter `ClientCa`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Ca {
    pub certificate: String,
    pub key: String,
    pub root: Option<String>,
}

/// A snapshot to bootstrap from.
pub struct Source {
    pub instance_id: String,
    pub snapshot: String,
}

/// The optional fields that the resource sets, which API users therefore cannot change.
pub fn owned_fields(spec: &InstanceSpec) -> BTreeSet<Field> {
    let spec = json!(spec);
    let is_set = |field: &Field| !field.path().split('.').fold(&spec, |value, key| &value[key]).is_null();
    Field::ALL.iter().copied().filter(|field| is_set(field) && !Field::ALWAYS.contains(field)).collect()
}

/// The network of a new instance. The namespace's own networks come first. A resource namespace may also use the others.
fn network<'a>(resource: &EtcdInstance, options: &'a Options) -> Result<&'a Vpc, Error> {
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

/// The request that creates the instance. Settings that it cannot carry follow as [`changes`].
pub fn creation(
    resource: &EtcdInstance,
    options: &Options,
    source: Option<&Source>,
    ca: Option<&Ca>,
) -> Result<Request, Error> {
    let (spec, vpc) = (&resource.spec, network(resource, options)?);
    let all_subnets = || vpc.subnets.iter().map(|subnet| subnet.id.clone()).collect();
    let subnets = spec.subnet_ids.clone().unwrap_or_else(all_subnets);
    let mut parameters = json!({
        "Name": resource.name(), "VpcId": vpc.id, "ServiceSubnetId": subnets.first(), "SubnetIds": subnets,
        "EtcdVersion": spec.version, "Size": spec.size, "DiskSize": spec.disk_size_gb,
        "StorageClass": spec.storage_class, "PodSettings": spec.pods.as_ref().map(Value::to_string), "ClientCa": ca,
    });
    let domains = service_names(resource, options).join(",");
    let Some(Source { instance_id, snapshot }) = source else {
        parameters["AdvancedSettings"] = json!({
            "AutoCompactionSettings": spec.compaction.as_ref().map(compaction),
            "BackupSettings": backup_settings(&spec.backup, &BackupSettings::default()),
            "CustomDomains": domains,
        });
        return Ok(Request { action: "CreateEtcdInstance", parameters, timing: Timing::Any });
    };
    parameters["CustomDomains"] = domains.into();
    for (name, value) in tuning(spec, cetcd_core::tuning::Tuning::default()) {
        parameters[name] = value;
    }
    let parameters = json!({ "InstanceId": instance_id, "SnapshotName": snapshot, "NewInstance": parameters });
    Ok(Request { action: "RestoreEtcdSnapshot", parameters, timing: Timing::Any })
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
pub fn add_names(instance: &Instance, names: &[String]) -> Option<Request> {
    let has = &instance.spec.cluster.custom_domains;
    let all: Vec<&str> =
        has.iter().chain(names.iter().filter(|name| !has.contains(name))).map(String::as_str).collect();
    let parameters = json!({ "InstanceId": instance.id, "CustomDomains": all.join(",") });
    (all.len() > has.len()).then_some(Request { action: "ModifyEtcdSettings", parameters, timing: Timing::Idle })
}

/// Every request that is still needed to bring the instance to `spec`, in the order in which to send them.
pub fn changes(spec: &InstanceSpec, current: Current<'_>) -> Vec<Request> {
    let Current { instance, policy, new_password, new_ca } = current;
    let has = &instance.spec.cluster;
    let mut all = Vec::new();
    let mut add = |timing, action, mut parameters: Value| {
        parameters["InstanceId"] = json!(instance.id);
        all.push(Request { action, parameters, timing });
    };

    if spec.hibernate == Some(false) && has.hibernate.is_some() {
        add(Timing::Any, "WakeEtcdInstance", json!({}));
    }
    let window = instance.spec.meta.window.as_ref().map_or("", OwnWindow::as_str);
    if let Some(wanted) = spec.maintenance_window.as_ref().filter(|wanted| *wanted != window) {
        add(Timing::Any, "ModifyEtcdSettings", json!({ "MaintenanceWindow": wanted }));
    }
    if let Some((timing, action, mut parameters)) = schedule_change(&spec.backup, policy) {
        parameters["SnapshotPolicyName"] = DEFAULT_POLICY.into();
        add(timing, action, parameters);
    }
    match (spec.auth.as_ref().map(|auth| auth.enabled), has.auth.enabled == Some(true)) {
        (Some(true), is_on) if new_password.is_some() || !is_on => {
            // An open task may be waiting for the password of a root user that already exists.
            let timing = if is_on || instance.spec.may_have_root_passwords() { Timing::Early } else { Timing::Idle };
            add(timing, "ModifyEtcdAttribute", json!({ "EnableAuth": true, "Password": new_password }));
        }
        (Some(false), true) => add(Timing::Idle, "DisableEtcdAuth", json!({})),
        _ => {}
    }
    if let Some(ca) = new_ca {
        // No task can finish while the present CA is expired.
        add(Timing::Early, "RotateEtcdCredentials", json!({ "ClientCa": ca }));
    }
    let pods = spec.pods.as_ref().map(Value::to_string);
    if let Some(pods) = pods.filter(|pods| !PodSettings::parse(pods).is_ok_and(|pods| pods == has.pod_settings)) {
        // A task may be waiting for pods that cannot be scheduled with the present settings.
        add(Timing::Early, "ModifyEtcdSettings", json!({ "PodSettings": pods }));
    }
    if let Some(ids) = spec.subnet_ids.as_ref().filter(|ids| **ids != has.subnet_ids) {
        add(Timing::Idle, "ModifyEtcdAttribute", json!({ "SubnetIds": ids }));
    }
    if let Some(size) = spec.disk_size_gb.filter(|size| *size != i64::from(has.disk_size_gb)) {
        // Going back is the way out of an expansion that is stuck. The handler decides whether that is still possible.
        let timing = if size < i64::from(has.disk_size_gb) { Timing::Any } else { Timing::Idle };
        add(timing, "ModifyEtcdSettings", json!({ "DiskSize": size }));
    }
    let mut configuration = Map::new();
    let resources = has.resources.map(|has| (u64::from(has.cpu), u64::from(has.memory_gib)));
    if let Some(wanted) = spec.resources.as_ref().filter(|wanted| Some((wanted.cpu, wanted.memory_gib)) != resources) {
        let config = json!({ "Cpu": wanted.cpu, "Mem": wanted.memory_gib, "Size": has.size });
        configuration.insert("InstanceConfig".to_owned(), config);
    }
    let compacts = has.auto_compaction.as_ref().map(|has| (has.mode.as_str(), has.retention.as_str()));
    if let Some(wanted) =
        spec.compaction.as_ref().filter(|wanted| Some((&*wanted.mode, &*wanted.retention)) != compacts)
    {
        configuration.insert("AutoCompactionSettings".to_owned(), compaction(wanted));
    }
    // Each of these requests restarts the members, so it carries as many settings as it can.
    for (action, parameters) in
        [("ModifyEtcdConfiguration", configuration), ("ModifyEtcdSettings", tuning(spec, has.tuning.in_full()))]
    {
        if !parameters.is_empty() {
            add(Timing::Idle, action, parameters.into());
        }
    }
    if let Some(size) = spec.size.filter(|size| *size != i64::from(has.size)) {
        add(Timing::Idle, "ResizeEtcdInstance", json!({ "Size": size }));
    }
    if !spec.version.parse::<EtcdVersion>().is_ok_and(|version| version == has.version) {
        add(Timing::Idle, "UpgradeEtcdInstance", json!({ "EtcdVersion": spec.version }));
    }
    // Last, because a hibernated instance accepts no other change.
    if spec.hibernate == Some(true) && has.hibernate.is_none() {
        add(Timing::Idle, "HibernateEtcdInstance", json!({}));
    }
    all
}

fn compaction(wanted: &Compaction) -> Value {
    json!({ "AutoCompactionMode": wanted.mode, "AutoCompactionRetention": wanted.retention })
}

/// The parameters for the values that are set and differ from the present ones.
fn differing<const N: usize>(values: [(&str, Value, Value); N]) -> Map<String, Value> {
    let changed = values.into_iter().filter(|(_, wanted, has)| !wanted.is_null() && wanted != has);
    changed.map(|(name, wanted, _)| (name.to_owned(), wanted)).collect()
}

fn tuning(spec: &InstanceSpec, has: cetcd_core::tuning::Tuning) -> Map<String, Value> {
    let wanted = &spec.tuning;
    differing([
        ("MaxRequestBytes", json!(wanted.max_request_bytes), json!(has.max_request_bytes)),
        ("MaxTxnOps", json!(wanted.max_txn_ops), json!(has.max_txn_ops)),
        ("SnapshotCount", json!(wanted.snapshot_count), json!(has.snapshot_count)),
        ("HeartbeatInterval", json!(wanted.heartbeat_interval_ms), json!(has.heartbeat_interval)),
        ("ElectionTimeout", json!(wanted.election_timeout_ms), json!(has.election_timeout)),
        ("LeaseCheckpoints", json!(wanted.lease_checkpoints), json!(has.lease_checkpoints)),
    ])
}

/// The API requires both values, so those that the resource omits are taken from `present`.
fn backup_settings(wanted: &Schedule, present: &BackupSettings) -> Value {
    json!({
        "BackupInterval": wanted.interval_seconds.unwrap_or(present.interval_seconds),
        "MaxBackupCount": wanted.keep_last.unwrap_or(present.max_count.into()),
    })
}

fn schedule_change(wanted: &Schedule, policy: Option<&Policy>) -> Option<(Timing, &'static str, Value)> {
    let present = policy.map(|has| has.settings.clone()).unwrap_or_default();
    let settings = json!({ "BackupSettings": backup_settings(wanted, &present) });
    let Some(has) = policy else {
        // The controller creates the policy at the end of a creation, so it is missing only once the instance is idle.
        return (*wanted != Schedule::default()).then_some((Timing::Idle, "CreateEtcdSnapshotPolicy", settings));
    };
    // The tiers come first: a lower count could otherwise delete a snapshot that a new tier is meant to keep.
    let tiers = differing([
        ("KeepHourly", json!(wanted.keep_hourly), json!(has.tiers.hourly)),
        ("KeepDaily", json!(wanted.keep_daily), json!(has.tiers.daily)),
        ("KeepWeekly", json!(wanted.keep_weekly), json!(has.tiers.weekly)),
    ]);
    if !tiers.is_empty() {
        return Some((Timing::Any, "ModifyEtcdSnapshotRetention", tiers.into()));
    }
    let is_same = wanted.interval_seconds.is_none_or(|seconds| seconds == has.settings.interval_seconds)
        && wanted.keep_last.is_none_or(|count| count == u64::from(has.settings.max_count));
    (!is_same).then_some((Timing::Any, "ModifyEtcdSnapshotPolicy", settings))
}
