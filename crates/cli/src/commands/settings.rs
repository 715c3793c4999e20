//! `cetcd settings`: shows and changes the settings of an instance.

mod table;

use anyhow::Result;
use cetcd_api::{
    Record,
    actions::{
        DescribeEtcdConfigurationRequest, DescribeEtcdConfigurationResponse, ModifyEtcdAttributeRequest,
        ModifyEtcdConfigurationRequest, ModifyEtcdMaintenanceRequest, ModifyEtcdSettingsRequest,
    },
    structures::{EtcdAutoCompactionSettings, EtcdResources, InstanceConfig},
    values::AutoCompactionMode,
};
use cetcd_core::desired::kept_history::AUTO;

use crate::{
    Global, auto_defrag,
    change::{Wait, request_and_wait},
    client::{Client, unless_refused},
    confirm,
    declaration::{AlwaysWaits, Examples, InstanceName, Parameters, Rare},
    duration,
    key_access::{self, Access},
    options::OptionFlags,
    output::{Ui, text},
};

/// Show or change an instance's name, resources, history retention and etcd settings
#[derive(Debug, clap::Args)]
#[command(add = Examples(&[
    ("Show the settings", "settings shop"),
    ("Keep the history of two days", "settings shop --keep-history 2d"),
    ("Limit each member", "settings shop --limits cpu=2,memory=4Gi"),
]))]
#[command(add = AlwaysWaits)]
pub struct Settings {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// New name
    #[arg(long, value_parser = crate::arguments::parse_trimmed)]
    name: Option<String>,
    /// New description
    #[arg(long)]
    description: Option<String>,
    /// Subnet to move the members to (repeatable)
    #[arg(long = "subnet", add = Rare, add = Parameters(&["ServiceSubnetId", "SubnetIds"]))]
    subnets: Vec<String>,
    /// Whether deleting the instance also deletes its backups
    #[arg(long, value_parser = ["on", "off"])]
    delete_backups: Option<String>,
    /// For an attached cluster: whether cetcd's users may read its keys, or also change them
    #[arg(long, value_enum, ignore_case = true, value_name = "ACCESS")]
    allow_keys: Option<Access>,
    /// For an attached cluster: whether cetcd defragments it in its maintenance window
    #[arg(long, value_parser = ["on", "off"])]
    auto_defrag: Option<String>,
    /// CPU cores per member
    #[arg(long, requires = "memory")]
    cpu: Option<u64>,
    /// Memory per member in GiB
    #[arg(long, requires = "cpu", value_name = "GIB", add = Parameters(&["Mem"]))]
    memory: Option<u64>,
    /// CPU and memory reserved per member, such as cpu=500m,memory=512Mi. Together with --limits, replaces all current
    /// requests and limits. An empty value sets none
    #[arg(long, value_name = "AMOUNTS", value_parser = parse_amounts, conflicts_with_all = ["cpu", "memory"])]
    requests: Option<ResourceAmounts>,
    /// CPU and memory that a member cannot exceed, such as cpu=2,memory=1Gi. A request that is not given equals its limit
    #[arg(long, value_name = "AMOUNTS", value_parser = parse_amounts, conflicts_with_all = ["cpu", "memory"])]
    limits: Option<ResourceAmounts>,
    /// How much key history etcd keeps: a duration such as 2h or 7d, a number of revisions, `all`, or `auto`. With
    /// `auto`, a large history loses the revisions that are over an hour old and backed up
    #[arg(long, value_name = "RETENTION", add = Parameters(&["AutoCompactionRetention"]))]
    keep_history: Option<String>,
    /// Disk size per member in GB. It cannot be reduced. The database quota is half the disk size, up to 8 GiB or
    /// the option quota-backend-bytes
    #[arg(long, value_name = "GB")]
    disk_size: Option<u64>,
    /// Additional domain names for the server certificate, comma-separated. An empty value clears the list
    #[arg(long, value_name = "NAMES")]
    custom_domains: Option<String>,
    /// Additional IP addresses for the server certificate, comma-separated. An empty value clears the list
    #[arg(long, value_name = "ADDRESSES", add = Parameters(&["CustomIPs"]))]
    custom_ips: Option<String>,
    /// Maximum size of an etcd request in bytes
    #[arg(long, value_name = "BYTES", add = Rare)]
    max_request_bytes: Option<u64>,
    /// Maximum number of operations in a transaction
    #[arg(long, value_name = "COUNT", add = Rare)]
    max_txn_ops: Option<u64>,
    /// Number of log entries between Raft snapshots
    #[arg(long, value_name = "COUNT", add = Rare)]
    snapshot_count: Option<u64>,
    /// Interval between leader heartbeats in milliseconds
    #[arg(long, value_name = "MS", value_parser = crate::duration::millis, add = Rare)]
    heartbeat_interval: Option<u64>,
    /// Time in milliseconds without a heartbeat before the members elect a new leader
    #[arg(long, value_name = "MS", value_parser = crate::duration::millis, add = Rare)]
    election_timeout: Option<u64>,
    /// Keep the remaining TTL of long leases across restarts and leader changes
    #[arg(long, value_parser = ["on", "off"], add = Rare)]
    lease_checkpoints: Option<String>,
    /// Daily maintenance window, such as '02:00-05:00 Asia/Shanghai'. An empty value selects the server's default
    /// window
    #[arg(long, add = Parameters(&["MaintenanceWindow"]))]
    window: Option<String>,
    /// Upgrade to new patch releases automatically, during the maintenance window and after a restore test
    #[arg(long, value_parser = ["off", "patch"])]
    auto_upgrade: Option<String>,
    /// On Kubernetes: tolerations, nodeSelector, affinity, priorityClassName, imagePullSecrets, labels and annotations
    /// of the pods, as a JSON object. Replaces the current settings. An empty value clears them
    #[arg(long = "pod-settings", value_name = "JSON", add = Rare, add = Parameters(&["PodSettings"]))]
    pods: Option<String>,
    /// On Kubernetes: move the members to volumes of this storage class, one at a time. An empty value selects that of
    /// the subnet or VPC
    #[arg(long, value_name = "NAME", add = Rare)]
    storage_class: Option<String>,
    /// On Kubernetes: annotations of the Services that clients connect to, as a JSON object. Replaces the current ones.
    /// An empty value clears them
    #[arg(long, value_name = "JSON", add = Rare)]
    service_annotations: Option<String>,
    #[command(flatten)]
    options: OptionFlags,
    #[command(flatten)]
    wait: Wait,
}

/// Kubernetes quantities, which the server checks.
#[derive(Debug, Clone, Default)]
struct ResourceAmounts {
    cpu: Option<String>,
    memory: Option<String>,
}

fn parse_amounts(text: &str) -> Result<ResourceAmounts, &'static str> {
    let mut all = ResourceAmounts::default();
    for pair in cetcd_text::split_list(text) {
        let (name, value) = pair.split_once('=').unwrap_or_default();
        match cetcd_text::normalize_keyword(name).as_str() {
            "cpu" if all.cpu.is_none() => all.cpu = Some(value.to_owned()),
            "memory" if all.memory.is_none() => all.memory = Some(value.to_owned()),
            _ => return Err("expected cpu and memory at most once each, such as cpu=500m,memory=512Mi"),
        }
    }
    Ok(all)
}

/// Checks every change, then makes them one after another. Returns false if no change was named.
pub fn apply(client: &Client, settings: &Settings) -> Result<bool> {
    let ui = client.ui();
    let id = &settings.id;
    let attributes = attribute_request(settings);
    let resources = configuration_request(client, settings)?;
    let maintenance = maintenance_request(client, settings);
    let tuning = settings_request(ui, settings, settings.window.clone().filter(|_| maintenance.is_none()))?;
    if settings.options.parameter_if_given().is_some() {
        let current = unless_refused(client.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() }))?;
        let https = current.and_then(|current| current.security_settings.as_ref()?.https);
        settings.options.warn_without_effect(ui, https.unwrap_or(true));
    }
    let count = usize::from(attributes.is_some()) + usize::from(resources.is_some()) + usize::from(tuning.is_some());
    let without_task = usize::from(settings.allow_keys.is_some()) + usize::from(maintenance.is_some());
    if count + without_task > 1 || settings.name.is_some() {
        maintenance.iter().try_for_each(|request| client.check_with_dry_run(request))?;
        settings.allow_keys.iter().try_for_each(|access| client.check_with_dry_run(&access.request(id)))?;
        attributes.iter().try_for_each(|request| client.check_with_dry_run(request))?;
        resources.iter().try_for_each(|request| client.check_with_dry_run(request))?;
        tuning.iter().try_for_each(|request| client.check_with_dry_run(request))?;
    }
    if let Some(name) = &settings.name {
        confirm::check_name_reuse(client, name, Some(id), || Ok(()))?;
    }
    settings.allow_keys.iter().try_for_each(|access| key_access::set(client, id, *access))?;
    maintenance.iter().try_for_each(|request| auto_defrag::set(client, request))?;
    // An instance takes one change at a time, so --no-wait applies only to the last.
    let until_done = Wait::at_most(settings.wait.timeout);
    let wait = |is_last: bool| if is_last { &settings.wait } else { &until_done };
    attributes.iter().try_for_each(|request| request_and_wait(client, id, request, wait(count == 1)))?;
    resources.iter().try_for_each(|request| request_and_wait(client, id, request, wait(tuning.is_none())))?;
    tuning.iter().try_for_each(|request| request_and_wait(client, id, request, &settings.wait))?;
    Ok(count + without_task > 0)
}

fn is_attached(client: &Client, id: &str) -> bool {
    client.instance(id).is_ok_and(|instance| crate::external::is_external(&instance))
}

/// The request for an attached cluster. A hosted instance gets its window with its other settings.
fn maintenance_request(client: &Client, settings: &Settings) -> Option<ModifyEtcdMaintenanceRequest> {
    let is_wanted = settings.auto_defrag.is_some() || (settings.window.is_some() && is_attached(client, &settings.id));
    is_wanted.then(|| ModifyEtcdMaintenanceRequest {
        instance_id: settings.id.clone(),
        auto_defrag: settings.auto_defrag.as_ref().map(|state| state == "on"),
        maintenance_window: settings.window.clone(),
    })
}

fn attribute_request(settings: &Settings) -> Option<ModifyEtcdAttributeRequest> {
    let Settings { id, name, description, subnets, delete_backups, .. } = settings;
    (name.is_some() || description.is_some() || !subnets.is_empty() || delete_backups.is_some()).then(|| {
        ModifyEtcdAttributeRequest {
            instance_id: id.into(),
            name: name.clone(),
            enable_delete_cos: delete_backups.as_ref().map(|state| state == "on"),
            description: description.clone(),
            subnet_ids: (!subnets.is_empty()).then(|| subnets.clone()),
            ..Default::default()
        }
    })
}

fn configuration_request(client: &Client, settings: &Settings) -> Result<Option<ModifyEtcdConfigurationRequest>> {
    let id = &settings.id;
    let instance_config = match settings.cpu.zip(settings.memory) {
        Some((cpu, mem)) => {
            let size = client.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() })?.size;
            Some(InstanceConfig { cpu, mem, size })
        }
        None => None,
    };
    let auto_compaction_settings = settings.keep_history.as_deref().map(compaction_settings);
    let resources = (settings.requests.is_some() || settings.limits.is_some()).then(|| {
        let [requests, limits] = [&settings.requests, &settings.limits].map(|given| given.clone().unwrap_or_default());
        EtcdResources {
            cpu_request: requests.cpu,
            cpu_limit: limits.cpu,
            memory_request: requests.memory,
            memory_limit: limits.memory,
        }
    });
    let is_wanted = instance_config.is_some() || resources.is_some() || auto_compaction_settings.is_some();
    Ok(is_wanted.then(|| ModifyEtcdConfigurationRequest {
        instance_id: id.into(),
        resources,
        instance_config,
        auto_compaction_settings,
        ..Default::default()
    }))
}

/// Translates a value of `--keep-history`.
pub fn compaction_settings(retention: &str) -> EtcdAutoCompactionSettings {
    let is_count = retention.parse::<u64>().is_ok();
    // etcd has no units for days or weeks, so those are converted. Other values are kept as written, because a
    // different spelling would restart the members.
    let long = duration::seconds(retention).ok().filter(|_| retention.contains(['d', 'D', 'w', 'W']));
    EtcdAutoCompactionSettings {
        auto_compaction_mode: if is_count { AutoCompactionMode::Revision } else { AutoCompactionMode::Periodic },
        auto_compaction_retention: match long {
            Some(seconds) if seconds.is_multiple_of(3600) => format!("{}h", seconds / 3600),
            Some(seconds) => format!("{seconds}s"),
            None if cetcd_text::normalize_keyword(retention) == "all" => String::new(),
            None if cetcd_text::normalize_keyword(retention) == AUTO => AUTO.to_owned(),
            None => retention.to_owned(),
        },
    }
}

fn settings_request(ui: &Ui, settings: &Settings, window: Option<String>) -> Result<Option<ModifyEtcdSettingsRequest>> {
    let id = &settings.id;
    let request = ModifyEtcdSettingsRequest {
        instance_id: id.into(),
        disk_size: settings.disk_size,
        custom_domains: settings.custom_domains.clone(),
        custom_ips: settings.custom_ips.clone(),
        max_request_bytes: settings.max_request_bytes,
        max_txn_ops: settings.max_txn_ops,
        snapshot_count: settings.snapshot_count,
        heartbeat_interval: settings.heartbeat_interval,
        election_timeout: settings.election_timeout,
        lease_checkpoints: settings.lease_checkpoints.as_ref().map(|state| state == "on"),
        pod_settings: settings.pods.clone(),
        storage_class: settings.storage_class.clone(),
        service_annotations: settings.service_annotations.clone(),
        options: settings.options.parameter_with_warnings(ui),
        maintenance_window: window,
        auto_upgrade: settings.auto_upgrade.as_deref().map(|name| serde_json::from_value(name.into())).transpose()?,
    };
    let unchanged = ModifyEtcdSettingsRequest { instance_id: id.into(), ..Default::default() };
    Ok((request != unchanged).then_some(request))
}

/// Applies the given changes, waits for them, and prints the current settings.
pub fn run(global: &Global, settings: &Settings) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let id = &settings.id;
    let is_changed = apply(client, settings)?;
    // An attached cluster has no members' settings to print.
    if is_attached(client, id) {
        return if is_changed { Ok(()) } else { auto_defrag::print_settings(client, id) };
    }

    let answer = client.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() });
    // A change has succeeded even if its caller may not read the settings.
    let answer = if is_changed { unless_refused(answer)? } else { Some(answer?) };
    let Some(answer) = answer else { return Ok(()) };
    let lacks_limits = answer.limits_enforced == Some(false);
    if settings.options.parameter_if_given().is_none() || lacks_limits {
        crate::recovery::print_warnings(ui, answer.warnings.as_deref().unwrap_or_default());
    }
    if ui.is_terminal() {
        return ui.print(answer.json(), &table::HEADINGS, table::rows(&answer, answer.json()));
    }
    let hidden = [
        cetcd_api::REQUEST_ID.name,
        DescribeEtcdConfigurationResponse::FIELD.warnings.name,
        DescribeEtcdConfigurationResponse::FIELD.upgrade_versions.name,
        DescribeEtcdConfigurationResponse::FIELD.default_upgrade_version.name,
        DescribeEtcdConfigurationResponse::FIELD.downgrade_versions.name,
    ];
    // The table also shows settings that only a newer server knows.
    let fields = answer.json().as_object().into_iter().flatten().filter(|(name, _)| !hidden.contains(&name.as_str()));
    let options = answer.options.iter().flatten().map(|option| format!("{}={}", option.name, option.value));
    let options = options.collect::<Vec<_>>().join(" ");
    let is_options = |name: &str| name == DescribeEtcdConfigurationResponse::FIELD.options.name;
    let is_partial =
        |name: &str| lacks_limits && answer.applied && name == DescribeEtcdConfigurationResponse::FIELD.applied.name;
    let shown = |name, value| {
        if is_options(name) {
            options.clone()
        } else if is_partial(name) {
            "partly: the CPU and memory limits are not enforced".to_owned()
        } else {
            text(value)
        }
    };
    let rows = fields.map(|(name, value)| vec![name.clone(), shown(name, value)]).collect();
    ui.print(answer.json(), &["setting", "value"], rows)
}
