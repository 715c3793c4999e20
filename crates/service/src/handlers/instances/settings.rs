//! ModifyEtcdSettings and DescribeEtcdConfiguration: storage, the server certificate's names, and etcd's limits and
//! timeouts.

use std::net::IpAddr;

use cetcd_api::{
    Error, Text,
    actions::{
        DescribeEtcdConfiguration, DescribeEtcdConfigurationRequest, DescribeEtcdConfigurationResponse,
        ModifyEtcdSettings, ModifyEtcdSettingsRequest, ModifyEtcdSettingsResponse,
    },
    refusal,
    structures::{EtcdAutoCompactionSettings, EtcdOption, EtcdResources, EtcdRestoreTarget, EtcdSecuritySettings},
    values::{AutoCompactionMode, AutoUpgrade},
};
use cetcd_core::{
    Instance,
    base::window::OwnWindow,
    desired::{
        instance::{CompactionMode, Spec},
        options::EtcdOptions,
        pods::ServiceAnnotations,
        task::TaskKind,
        tuning::Tuning,
    },
};

use super::{client_auth, options, parameters, pods};
use crate::{
    Context, Handler, Service,
    changes::{admission::Intent, converge::ChangeOptions},
};

impl Handler<ModifyEtcdSettings> for Service {
    /// Omitted parameters keep their value. A request is applied completely or not at all.
    async fn handle(
        &self,
        context: &Context,
        request: ModifyEtcdSettingsRequest,
    ) -> Result<ModifyEtcdSettingsResponse, Error> {
        let settings = Settings::try_from(&request)?;
        let requested = options::apply_changes(&EtcdOptions::default(), request.options.as_deref())?;
        let window = request.maintenance_window.as_deref().map(parse_maintenance_window).transpose()?;
        let pod_settings = request.pod_settings.as_deref().map(pods::parse_settings).transpose()?;
        let storage_class =
            request.storage_class.clone().map(|name| pods::parse_storage_class(Some(name))).transpose()?;
        let annotations = request.service_annotations.as_deref().map(pods::parse_service_annotations).transpose()?;
        let is_about_objects = pod_settings.is_some() || storage_class.is_some() || annotations.is_some();
        let change = |instance: &mut Instance| {
            let before = instance.spec.clone();
            settings.apply(&mut instance.spec)?;
            if !settings.options.is_empty() || settings.disk_size_gb.is_some() {
                self.require_usable_options(&before, instance)?;
            }
            if let Some(pod_settings) = &pod_settings {
                instance.spec.cluster.pod_settings.clone_from(pod_settings);
            }
            if let Some(class) = storage_class.as_ref().filter(|class| **class != before.cluster.storage_class) {
                instance.spec.cluster.storage_class.clone_from(class);
                instance.spec.requests.changed_storage_class = true;
            }
            if let Some(annotations) = &annotations {
                instance.spec.cluster.service_annotations.clone_from(annotations);
            }
            if is_about_objects {
                self.require_pod_parameters(Some(&before), instance)?;
            }
            if let Some(window) = &window {
                instance.spec.meta.window.clone_from(window);
            }
            instance.spec.meta.auto_patch =
                request.auto_upgrade.map_or(before.meta.auto_patch, |auto| auto == AutoUpgrade::Patch);
            let status = self.view.status(&instance.id);
            let smallest =
                status.map_or(before.cluster.disk_size_gb, |status| status.objects.smallest_disk_gb(&before));
            if instance.spec.cluster.disk_size_gb < smallest {
                return Err(disk_shrink_error(smallest));
            }
            Ok(())
        };
        let (id, kind) = (&request.instance_id, TaskKind::ModifyConfiguration);
        let options = || {
            let intent = if is_about_objects { Intent::Objects } else { Intent::Change };
            ChangeOptions { intent, ..ChangeOptions::default() }
        };
        self.retry_on_conflict(id, || async {
            Ok(self.try_change_desired_state(context, id, kind, &change, options()).await?.then_some(()))
        })
        .await?;
        let https = self.find_instance(context, id).is_none_or(|instance| instance.spec.cluster.security.https);
        let warnings = requested.warning().into_iter().chain(requested.ineffective_options_warning(https));
        let warnings: Vec<_> = warnings.map(|texts| context.language.select(texts)).collect();
        Ok(ModifyEtcdSettingsResponse { warnings: Some(warnings).filter(|all| !all.is_empty()) })
    }
}

impl Handler<DescribeEtcdConfiguration> for Service {
    /// Returns the members' configuration. During a change, that is the former one until every member has the new one.
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdConfigurationRequest,
    ) -> Result<DescribeEtcdConfigurationResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let (spec, status) = (&instance.spec, self.view.status(&instance.id));
        let wanted = status.as_ref().map_or_else(|| spec.run_config(0), |status| status.run_config(spec));
        let members = status.iter().flat_map(|status| &status.members);
        let former = members.map(|member| &member.run).find(|run| **run != wanted);
        let run = former.unwrap_or(&wanted);
        let tuning = run.tuning.with_defaults();
        let skipped = spec.cluster.skipped_patch.as_ref();
        let skipped = skipped.filter(|skipped| skipped.minor == wanted.version.minor && **skipped > wanted.version);
        let compaction = run.auto_compaction.as_ref().map(|compaction| EtcdAutoCompactionSettings {
            auto_compaction_mode: match compaction.mode {
                CompactionMode::Periodic => AutoCompactionMode::Periodic,
                CompactionMode::Revision => AutoCompactionMode::Revision,
            },
            auto_compaction_retention: compaction.retention.clone(),
        });

        let unenforced = status.as_ref().and_then(|status| status.unenforced_limits());
        let about_limits = unenforced.and_then(|reason| reason.facts().first()).map(|cause| {
            Text::new(
                format!("The CPU and memory limits are not enforced for {}.", cause.english()),
                format!("CPU 和内存限制未生效。{}。", cause.chinese()),
            )
        });
        let warnings = run.options.ineffective_options_warning(run.security.https).into_iter().chain(about_limits);
        let warnings: Vec<_> = warnings.map(|texts| context.language.select(texts)).collect();

        let choices = self.version_choices(&instance);

        Ok(DescribeEtcdConfigurationResponse {
            applied: status.as_ref().is_some_and(|status| status.observed_generation >= instance.generation),
            disk_size: spec.cluster.disk_size_gb.into(),
            quota_bytes: run.quota_bytes,
            custom_domains: spec.cluster.custom_domains.join(","),
            custom_ips: spec.cluster.custom_ips.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
            max_request_bytes: tuning.max_request_bytes.unwrap_or_default(),
            max_txn_ops: tuning.max_txn_ops.unwrap_or_default(),
            snapshot_count: tuning.snapshot_count.unwrap_or_default(),
            heartbeat_interval: tuning.heartbeat_interval.unwrap_or_default(),
            election_timeout: tuning.election_timeout.unwrap_or_default(),
            lease_checkpoints: Some(run.tuning.checkpoints_leases(&run.version)),
            cpu: run.resources.and_then(|all| all.limits.cores()).map(u64::from),
            mem: run.resources.and_then(|all| all.limits.memory_gib()).map(u64::from),
            resources: run.resources.map(|all| EtcdResources {
                cpu_request: all.requests.cpu(),
                cpu_limit: all.limits.cpu(),
                memory_request: all.requests.memory(),
                memory_limit: all.limits.memory(),
            }),
            size: spec.cluster.size.into(),
            subnet_ids: spec.cluster.subnet_ids.clone(),
            service_subnet_id: spec.cluster.service_subnet_id.clone(),
            maintenance_window: spec.meta.window.as_ref().map_or("", OwnWindow::as_str).to_owned(),
            auto_upgrade: if spec.meta.auto_patch { AutoUpgrade::Patch } else { AutoUpgrade::Off },
            pod_settings: (!spec.cluster.pod_settings.is_empty()).then(|| spec.cluster.pod_settings.to_json()),
            storage_class: spec.cluster.storage_class.clone(),
            service_annotations: Some(&spec.cluster.service_annotations)
                .filter(|all| !all.is_empty())
                .map(ServiceAnnotations::to_json),
            options: Some(run.options.iter().map(EtcdOption::from).collect()),
            skipped_patch: skipped.map(ToString::to_string),
            upgrade_versions: Some(choices.upgrades.iter().map(ToString::to_string).collect()),
            default_upgrade_version: choices.default_upgrade.as_ref().map(ToString::to_string),
            downgrade_versions: Some(choices.downgrades.iter().map(ToString::to_string).collect()),
            limits_enforced: (unenforced.is_some() || run.resources.is_some()).then_some(unenforced.is_none()),
            warnings: Some(warnings).filter(|all| !all.is_empty()),
            auto_compaction_settings: compaction,
            history_budget: Some(spec.has_history_budget() && run.auto_compaction.is_none()),
            client_auth: Some(client_auth::required_credentials(spec)),
            security_settings: Some(EtcdSecuritySettings {
                https: Some(run.security.https),
                client_cert_auth: Some(run.security.client_cert_auth),
            }),
        })
    }
}

/// The validated settings of a request. Omitted ones are `None`.
pub(crate) struct Settings {
    disk_size_gb: Option<u32>,
    custom_domains: Option<Vec<String>>,
    custom_ips: Option<Vec<IpAddr>>,
    tuning: Tuning,
    options: Vec<EtcdOption>,
}

/// Reads the settings from any request structure that has them.
macro_rules! read {
    ($from:ident, $at:literal) => {{
        let disk_size = |size: u64| u32::try_from(size).map_err(|_| Error::wrong_value(size, concat!($at, "DiskSize")));
        let addresses = |text: &str| parameters::parse_ip_addresses(Some(text), concat!($at, "CustomIPs"));
        Ok(Settings {
            disk_size_gb: $from.disk_size.map(disk_size).transpose()?,
            custom_domains: $from.custom_domains.as_deref().map(parameters::parse_domains),
            custom_ips: $from.custom_ips.as_deref().map(addresses).transpose()?,
            options: $from.options.clone().unwrap_or_default(),
            tuning: Tuning {
                discards_v2_data: None,
                max_request_bytes: $from.max_request_bytes,
                max_txn_ops: $from.max_txn_ops,
                snapshot_count: $from.snapshot_count,
                heartbeat_interval: $from.heartbeat_interval,
                election_timeout: $from.election_timeout,
                lease_checkpoints: $from.lease_checkpoints,
            },
        })
    }};
}

impl TryFrom<&ModifyEtcdSettingsRequest> for Settings {
    type Error = Error;
    fn try_from(request: &ModifyEtcdSettingsRequest) -> Result<Self, Error> {
        read!(request, "")
    }
}

impl TryFrom<&EtcdRestoreTarget> for Settings {
    type Error = Error;
    fn try_from(target: &EtcdRestoreTarget) -> Result<Self, Error> {
        read!(target, "NewInstance.")
    }
}

impl Settings {
    /// Writes the given settings into `spec`.
    pub fn apply(&self, spec: &mut Spec) -> Result<(), Error> {
        spec.cluster.disk_size_gb = self.disk_size_gb.unwrap_or(spec.cluster.disk_size_gb);
        if let Some(domains) = &self.custom_domains {
            spec.cluster.custom_domains.clone_from(domains);
        }
        if let Some(addresses) = &self.custom_ips {
            spec.cluster.custom_ips.clone_from(addresses);
        }
        spec.cluster.options = options::apply_changes(&spec.cluster.options, Some(&self.options))?;
        spec.cluster.tuning = self.tuning.or(spec.cluster.tuning);
        match spec.cluster.tuning.min_election_timeout_if_unmet() {
            Some(least) => Err(election_timeout_too_short(least)),
            None => Ok(()),
        }
    }
}

/// Parses an instance's own maintenance window. An empty text means none.
pub(crate) fn parse_maintenance_window(text: &str) -> Result<Option<OwnWindow>, Error> {
    (!text.is_empty()).then(|| OwnWindow::parse(text)).transpose().map_err(|_| {
        refusal!(
            InvalidParameterParam,
            "`{text}` is not a valid `MaintenanceWindow`. Expected a time range with an optional time zone, such as `02:00-05:00` or `02:00-05:00 Asia/Shanghai`.",
            "`MaintenanceWindow` 的值 `{text}` 无效，格式应为 `02:00-05:00` 或 `02:00-05:00 Asia/Shanghai`。"
        )
    })
}

pub(crate) fn election_timeout_too_short(least: u64) -> Error {
    refusal!(
        InvalidParameterParam,
        "`ElectionTimeout` must be at least {least} ms, which is five times `HeartbeatInterval`. Raise the timeout in the same request, or use a shorter interval.",
        "`ElectionTimeout` 至少应为 {least} 毫秒，即 `HeartbeatInterval` 的 5 倍。请在同一请求中调大选举超时，或缩短心跳间隔。"
    )
}

fn disk_shrink_error(present: u32) -> Error {
    refusal!(
        OperationDenied,
        "The disk of an instance cannot shrink. `DiskSize` must be at least the current {present} GB.",
        "实例的磁盘不能缩容，`DiskSize` 不得小于当前的 {present} GB。"
    )
}
