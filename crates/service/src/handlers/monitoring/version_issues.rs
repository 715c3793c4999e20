//! The known issues of an instance's etcd version, with advice that can be followed on this server.

use cetcd_api::{Text, structures::EtcdPermissionBypass, text};
use cetcd_core::{
    EtcdVersion, Instance,
    base::upgrade,
    recorded::status::Phase,
    report::{
        advisory::bypass_fix,
        condition::{self, Condition, ConditionKind},
        reason::Fact,
    },
};
use cetcd_rules::changes::progress::phase;

use crate::{Context, Service};

/// Texts in the language of the request.
#[derive(Default)]
pub(super) struct VersionReport {
    /// A one-line notice, if the instance still counts as healthy despite the issues.
    pub notice: Option<String>,
    /// Replaces the condition's general advice.
    pub advice: Option<String>,
    pub needs_action: bool,
}

impl Service {
    pub(super) fn version_report(&self, context: &Context, instance: &Instance, all: &[Condition]) -> VersionReport {
        let failing = all.iter().filter(|one| one.kind == ConditionKind::VersionSupported && !one.holds);
        let issues: Vec<Issue<'_>> = failing.flat_map(|one| one.reason.facts()).filter_map(Issue::from_fact).collect();
        // A patch that leaves another bypass open is no fix.
        let is_easy = |issue: &Issue<'_>| issue.kind != Kind::AuthBypass && issue.is_fixed_in_same_minor();
        let Some(gravest) = issues.iter().max_by_key(|issue| (issue.kind, is_easy(issue), issue.fixed)) else {
            return VersionReport::default();
        };
        let status = self.view.status(&instance.id);
        let can_upgrade = instance.spec.hosting.is_hosted()
            && self.open_change_task(&instance.id).is_none()
            && phase(instance, status.as_deref(), None, context.now) == Phase::Running;
        let advice = can_upgrade.then(|| context.language.select(self.version_advice(instance, gravest)));
        let notice = all.iter().any(condition::is_version_notice).then(|| {
            let summary = context.language.select(gravest.summary(issues.len() - 1));
            let space = context.language.select(Text::new(" ", ""));
            advice.iter().fold(summary, |summary, advice| format!("{summary}{space}{advice}"))
        });
        VersionReport { notice, advice, needs_action: gravest.needs_action() }
    }

    /// The permission bypass of the desired version, or of one that a member still runs.
    pub(crate) fn permission_bypass(&self, context: &Context, instance: &Instance) -> Option<EtcdPermissionBypass> {
        if !instance.spec.hosting.is_hosted() {
            return None;
        }
        let status = self.view.status(&instance.id);
        let desired = self.desired_version(instance);
        let running = status.iter().flat_map(|status| &status.members).map(|record| &record.run.version);
        let mut versions = running.chain([&desired]);
        let (version, fixed) = versions.find_map(|version| Some((version, bypass_fix(&self.advisories, version)?)))?;

        let issue = Issue { kind: Kind::AuthBypass, version, fixed: Some(fixed) };
        Some(EtcdPermissionBypass {
            version: version.to_string(),
            fixed_version: fixed.to_string(),
            advice: context.language.select(self.version_advice(instance, &issue)),
        })
    }

    fn version_advice(&self, Instance { id, spec, .. }: &Instance, issue: &Issue<'_>) -> Text {
        if !issue.needs_action() {
            return text!("No action is needed.", "无需处理。");
        }

        let in_pods = spec.hosting.kubernetes().is_some();
        let patch = issue.version_to_add();
        let is_installed = |version: &EtcdVersion| self.is_installed(version);
        match issue.best_upgrade(self.offered_versions_for_runtime(in_pods), is_installed) {
            Some(to) if is_installed(&to) => {
                text!("To upgrade, run `cetcd upgrade {id} {to}`.", "如需升级，请执行 `cetcd upgrade {id} {to}`。")
            }
            Some(to) => text!(
                "To download the fix and upgrade, run `cetcd upgrade {id} {to}`.",
                "如需下载已修复的版本并升级，请执行 `cetcd upgrade {id} {to}`。"
            ),
            None if in_pods => text!(
                "To make the fix available, add {patch} to the chart's `etcd.versions`.",
                "如需获得修复，请将 {patch} 加入 Chart 的 `etcd.versions`。"
            ),
            None => text!(
                "To make the fix available, run `cetcd versions add {patch}` on the server, and then `cetcd upgrade {id} {patch}`.",
                "如需获得修复，请在服务器上执行 `cetcd versions add {patch}`，然后执行 `cetcd upgrade {id} {patch}`。"
            ),
        }
    }
}

/// The least serious comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Rare,
    Serious,
    EndOfLife,
    AuthBypass,
}

struct Issue<'a> {
    kind: Kind,
    version: &'a EtcdVersion,
    /// The version with the fix. `None` for an end of life, where any later minor version is an improvement.
    fixed: Option<&'a EtcdVersion>,
}

impl<'a> Issue<'a> {
    fn from_fact(fact: &'a Fact) -> Option<Self> {
        let (kind, version, fixed) = match fact {
            Fact::VersionRareBug { version, fixed, .. } => (Kind::Rare, version, Some(fixed)),
            Fact::VersionKnownBad { version, fixed, .. } => (Kind::Serious, version, Some(fixed)),
            Fact::VersionEndOfLife { version, .. } => (Kind::EndOfLife, version, None),
            Fact::VersionAuthBypass { version, fixed, .. } => (Kind::AuthBypass, version, Some(fixed)),
            _ => return None,
        };
        Some(Self { kind, version, fixed })
    }

    /// Whether the fix needs no upgrade to another minor version.
    fn is_fixed_in_same_minor(&self) -> bool {
        self.fixed.is_some_and(|fixed| fixed.minor == self.version.minor)
    }

    /// A rare bug is no reason for an upgrade to another minor version.
    fn needs_action(&self) -> bool {
        self.kind != Kind::Rare || self.is_fixed_in_same_minor()
    }

    /// The best release with the fix, to suggest installing if the server offers no fixed version.
    fn version_to_add(&self) -> EtcdVersion {
        let next_minor = EtcdVersion::new(self.version.major, self.version.minor.saturating_add(1), 0);
        cetcd_etcd::lines::at_least_recommended(self.fixed.unwrap_or(&next_minor))
    }

    /// The best valid upgrade that has the fix. An early patch of a later minor version may lack it, so those are left out.
    fn best_upgrade(
        &self,
        offered: Vec<EtcdVersion>,
        is_installed: impl Fn(&EtcdVersion) -> bool,
    ) -> Option<EtcdVersion> {
        let has_fix = |to: &EtcdVersion| {
            self.fixed.map_or(to.minor > self.version.minor, |fixed| to.minor == fixed.minor && to >= fixed)
        };
        let valid = offered.into_iter().filter(|to| has_fix(to) && upgrade::check(self.version, to).is_ok());
        valid.max_by_key(|to| (is_installed(to), to.clone()))
    }

    fn summary(&self, others: usize) -> Text {
        let issue = match self.kind {
            Kind::Rare => Text::new("has a rare bug", "存在罕见缺陷"),
            Kind::Serious => Text::new("has a serious bug", "存在严重缺陷"),
            Kind::EndOfLife => Text::new("has reached end of life", "已停止维护"),
            Kind::AuthBypass => Text::new("has a permission bypass", "存在权限绕过漏洞"),
        };
        let fix = self.fixed.map_or_default(|to| text!(" that is fixed in {to}", "，已在 {to} 中修复"));
        let more = match others + 1 {
            1 => Text::default(),
            all => text!(" (1 of {all} known issues)", "（共 {all} 个已知问题）"),
        };
        let version = self.version;
        text!([issue, fix, more], "etcd {version} {issue}{fix}{more}.", "etcd {version} {issue}{fix}{more}。")
    }
}
