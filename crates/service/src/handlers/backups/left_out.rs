//! The settings of an instance that a restore into a new instance does not carry over, with the commands that set them.
//! Authentication is part of the data, so the controller checks it after the restore.

use std::time::Duration;

use cetcd_api::{Code, Error, Text, text};
use cetcd_core::{
    InstanceId,
    base::shell::quote,
    desired::{
        instance::{BackupSettings, Spec},
        network::Vpc,
        policy::{DEFAULT_POLICY, Policy},
        task::TaskKind,
    },
    recorded::{backup::Extras, internet::requires_client_certificates},
};

use crate::{
    Context, Service,
    handlers::{instances::create::CreateParams, monitoring::selection::PrometheusChoice},
};

/// The known settings of the instance that a snapshot was taken from.
pub(super) enum OriginalSettings {
    /// It belongs to another account.
    Hidden,
    /// Its backups were written by an earlier release.
    Unknown,
    Known(Extras),
}

/// The timeout for asking the members whether authentication is on, so that unresponsive members do not delay a
/// restore.
const AUTH_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

impl Service {
    /// Whether the instance is known to have authentication on, or had it until a restore turned it off.
    pub(crate) async fn had_auth(&self, context: &Context, id: &InstanceId) -> bool {
        let Some(instance) = self.find_instance(context, id.as_str()) else {
            return matches!(self.original_settings(context, id), OriginalSettings::Known(extras) if extras.auth);
        };
        let status = self.view.status(id).unwrap_or_default();
        if let Some(attachment) = instance.spec.hosting.external() {
            return attachment.auth_enabled;
        }
        // The members of an unfinished restore may not have it on yet.
        let is_awaited = instance.spec.requests.expects_auth && status.pending_restore(&instance).is_some();
        if instance.spec.cluster.auth.enabled == Some(true) || status.has_lost_auth() || is_awaited {
            return true;
        }
        let can_ask = status.quorum.loss().is_none() && !status.is_asleep();
        let is_on = if can_ask {
            self.with_timeout(AUTH_CHECK_TIMEOUT, self.auth_is_on(&instance)).await.flatten()
        } else {
            None
        };
        is_on.unwrap_or(status.auth_was_on || instance.spec.requests.expects_auth)
    }

    /// Creates the new instance, and describes the settings that were not carried over. A dry run has no response, so
    /// its error message contains that list.
    pub(super) async fn create_copy(
        &self,
        there: &Context,
        wanted: &CreateParams,
        original: &OriginalSettings,
    ) -> Result<(InstanceId, Vec<Text>), Error> {
        let mut copy = wanted.spec.clone();
        copy.hosting = self.networks.vpc(&there.region, &copy.cluster.vpc_id).and_then(Vpc::on_kubernetes).into();
        copy.meta.archive_days = self.expected_archive_days(&copy, wanted.archive);
        copy.requests.credentials.user_ca = wanted.client_ca.is_some();
        copy.cluster.monitor.take_if(|_| !matches!(wanted.watch, PrometheusChoice::Existing(_)));
        let idle = copy.cluster.options.ineffective_options_warning(copy.cluster.security.https);
        match self.create_instance(there, wanted, TaskKind::RestoreRemoteSnapshot).await {
            Ok(id) => Ok((
                id.clone(),
                original.describe_missing_settings(&copy, id.as_str()).into_iter().chain(idle).collect(),
            )),
            Err(error) if error.code() == Code::DryRunOperation => {
                let first = error.text().clone();
                let lines = original.describe_missing_settings(&copy, &copy.meta.name).into_iter().chain(idle);
                let text =
                    lines.fold(first, |Text { en, zh }, line| Text::new(en + "\n" + &line.en, zh + "\n" + &line.zh));
                Err(Error::new(Code::DryRunOperation, text))
            }
            Err(error) => Err(error),
        }
    }

    pub(super) fn original_settings(&self, context: &Context, id: &InstanceId) -> OriginalSettings {
        if let Some(instance) = self.find_instance(context, id.as_str()) {
            let policies = self.view.policies_of(id);
            return OriginalSettings::Known(
                Extras::from_spec(&instance.spec).with_policies(policies.iter().map(AsRef::as_ref)),
            );
        }
        if self.visible_snapshots(context, id.as_str()).is_err() {
            return OriginalSettings::Hidden;
        }
        self.view
            .last_outline(id)
            .and_then(|outline| outline.extras)
            .map_or(OriginalSettings::Unknown, OriginalSettings::Known)
    }
}

impl OriginalSettings {
    /// Describes each setting that `copy` lacks. The commands address the copy as `name`.
    fn describe_missing_settings(&self, copy: &Spec, name: &str) -> Vec<Text> {
        let id = quote(name);
        match self {
            Self::Hidden => Vec::new(),
            Self::Unknown => vec![text!(
                "The original's backups do not record its archiving, backup policies, public address or authentication, so those settings are unknown and are not carried over. If you used them, see `cetcd archive enable {id}`, `cetcd backup-policy list {id}`, `cetcd internet enable {id} --allow CIDR` and `cetcd auth enable {id}`.",
                "原实例的备份没有记录其归档、备份策略、公网地址和认证设置，因此这些设置未知，也不会被沿用。若曾使用它们，请参考 `cetcd archive enable {id}`、`cetcd backup-policy list {id}`、`cetcd internet enable {id} --allow CIDR` 和 `cetcd auth enable {id}`。"
            )],
            Self::Known(original) => {
                let mut texts = backup_warnings(original, copy, &id);
                texts.extend(access_warnings(original, copy, &id));
                texts.extend(maintenance_warnings(original, copy, &id));
                texts
            }
        }
    }
}

fn not_carried_over_warning(subject: Text, command: &str) -> Text {
    text!(
        [subject],
        "Not carried over: {subject}. After the restore, run `cetcd {command}`.",
        "未沿用：{subject}。请在恢复完成后执行 `cetcd {command}`。"
    )
}

fn backup_warnings(original: &Extras, copy: &Spec, id: &str) -> Vec<Text> {
    let days = original.archive_days.filter(|days| copy.meta.archive_days != Some(*days));
    let archive = days.map(|days| {
        let limit = original.archive_max_mib.map_or_default(|mib| format!(" --max-size {mib}MiB"));
        let command = format!("archive enable {id} --retention-days {days}{limit}");
        not_carried_over_warning(text!("the {days}-day WAL archive", "保留 {days} 天的 WAL 归档"), &command)
    });
    let unknown = original.policies.is_none().then(|| {
        text!(
            "The original's backup policies are unknown, so the new instance has only the default one. See `cetcd backup-policy list {id}`.",
            "原实例的备份策略未知，新实例只有默认策略。可用 `cetcd backup-policy list {id}` 查看。"
        )
    });
    let policies = original.policies.iter().flatten().filter_map(|one| backup_policy_warning(one, copy, id));
    archive.into_iter().chain(unknown).chain(policies).collect()
}

/// Returns `None` if the copy's default policy is the same, or only adds daily snapshots.
fn backup_policy_warning(wanted: &Policy, copy: &Spec, id: &str) -> Option<Text> {
    let Policy { name, settings, tiers, test_every, .. } = wanted;
    let is_default = name == DEFAULT_POLICY;
    let base = if is_default { copy.cluster.backup.clone() } else { BackupSettings::default() };
    let base_daily =
        if is_default { Policy::for_new_instance(copy, jiff::Timestamp::UNIX_EPOCH).tiers.daily } else { 0 };
    let changed = |own: &Option<String>, base: &Option<String>| own.as_deref().filter(|_| own != base).map(quote);
    let count = |count: u32, usual: u32| (count != usual).then(|| count.to_string());
    let interval = settings.interval_seconds;
    let flags = [
        ("interval", (interval != base.interval_seconds).then(|| format!("{interval}s"))),
        ("at", wanted.time_of_day.as_ref().map(|time| quote(time.as_str()))),
        ("keep", count(settings.max_count, base.max_count)),
        ("keep-hourly", count(tiers.hourly, 0)),
        ("keep-daily", count(tiers.daily, base_daily).filter(|_| tiers.daily > 0)),
        ("keep-weekly", count(tiers.weekly, 0)),
        ("test-every", count(*test_every, 1)),
        ("bucket", changed(&settings.cos_bucket_name, &base.cos_bucket_name)),
        ("user", changed(&settings.user, &base.user)),
    ];
    let flags: Vec<String> =
        flags.into_iter().filter_map(|(flag, value)| Some(format!(" --{flag} {}", value?))).collect();
    let verb = if is_default { "modify" } else { "create" };
    let command = format!("backup-policy {verb} {id} {}{}", quote(name), flags.concat());
    (!is_default || !flags.is_empty())
        .then(|| not_carried_over_warning(text!("the backup policy {name}", "备份策略 {name}"), &command))
}

fn access_warnings(original: &Extras, copy: &Spec, id: &str) -> impl Iterator<Item = Text> {
    let internet = original.internet.as_ref().map(|internet| {
        let networks: Vec<String> = internet.allowed.iter().map(ToString::to_string).collect();
        // Without client certificates, a public address is refused until cetcd keeps authentication on.
        let first = if requires_client_certificates(copy.cluster.security) {
            String::new()
        } else {
            format!("auth enable {id} && cetcd ")
        };
        let command = format!("{first}internet enable {id} --allow {}", networks.join(","));
        not_carried_over_warning(
            text!("the public address (a new one may differ)", "公网地址（新地址可能不同）"),
            &command,
        )
    });
    let ca = (original.user_ca && !copy.requests.credentials.user_ca).then(|| {
        not_carried_over_warning(
            text!("your own client CA", "你提供的客户端 CA"),
            &format!("credentials rotate {id} --client-ca DIR"),
        )
    });
    internet.into_iter().chain(ca)
}

fn maintenance_warnings(original: &Extras, copy: &Spec, id: &str) -> impl Iterator<Item = Text> {
    let (own, window) = (Extras::from_spec(copy), original.window.as_ref());
    let setting = |name: Text, flag: &str| not_carried_over_warning(name, &format!("settings {id} --{flag}"));
    let prometheus = original.prometheus.as_ref().filter(|_| own.prometheus.is_none());
    [
        prometheus.map(|name| {
            not_carried_over_warning(
                text!("monitoring by Prometheus", "Prometheus 监控"),
                &format!("prometheus attach {id} {}", quote(name)),
            )
        }),
        window.filter(|_| own.window.is_none()).map(|window| {
            setting(text!("the maintenance window", "维护时段"), &format!("window {}", quote(window.as_str())))
        }),
        (original.auto_patch && !own.auto_patch)
            .then(|| setting(text!("automatic patch upgrades", "自动升级补丁版本"), "auto-upgrade patch")),
        (original.has_pod_settings && !own.has_pod_settings)
            .then(|| setting(text!("the pod settings", "Pod 设置"), "pod-settings JSON")),
        (original.has_service_annotations && !own.has_service_annotations)
            .then(|| setting(text!("the annotations of its Services", "Service 的注解"), "service-annotations JSON")),
        original
            .deletion_protection
            .then(|| not_carried_over_warning(text!("deletion protection", "删除保护"), &format!("protect {id}"))),
    ]
    .into_iter()
    .flatten()
}
