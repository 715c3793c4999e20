//! ResizeEtcdInstance and UpgradeEtcdInstance.

use std::cmp::Reverse;

use cetcd_api::{
    Code, Error, Text,
    actions::{
        ResizeEtcdInstance, ResizeEtcdInstanceRequest, ResizeEtcdInstanceResponse, UpgradeEtcdInstance,
        UpgradeEtcdInstanceRequest, UpgradeEtcdInstanceResponse,
    },
    refusal, text,
};
use cetcd_core::{
    EtcdVersion, Instance,
    base::upgrade::{self, Refusal},
    desired::task::TaskKind,
    recorded::status::Phase,
    report::{condition::ConditionKind, suggestion::Suggestion},
};
use cetcd_rules::{changes::progress::phase, cluster::planned::PlannedOutages};
use cetcd_text::command;

use super::parameters;
use crate::{Context, Handler, Service, handlers::state_words::localized_state_name, steps::SuggestionExt};

impl Handler<ResizeEtcdInstance> for Service {
    /// Accepts any valid size, larger or smaller. The current size changes nothing.
    async fn handle(
        &self,
        context: &Context,
        request: ResizeEtcdInstanceRequest,
    ) -> Result<ResizeEtcdInstanceResponse, Error> {
        let size = parameters::parse_cluster_size(request.size, "Size")?;
        self.change_desired_state(context, &request.instance_id, TaskKind::ResizeInstance, |instance| {
            self.require_quorum_to_resize(instance, size)?;
            instance.spec.cluster.size = size;
            Ok(())
        })
        .await?;
        Ok(ResizeEtcdInstanceResponse {})
    }
}

impl Handler<UpgradeEtcdInstance> for Service {
    /// Accepts an offered version of the same or the next minor version. Refused while a member does not serve, because
    /// the upgrade would stop halfway.
    async fn handle(
        &self,
        context: &Context,
        request: UpgradeEtcdInstanceRequest,
    ) -> Result<UpgradeEtcdInstanceResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let version = parameters::parse_offered_version(&request.etcd_version, &self.offered_versions())?;
        if version == self.desired_version(&instance) {
            return Ok(UpgradeEtcdInstanceResponse {});
        }
        self.require_state_allows(context, &instance, &[])?;
        self.require_running(context, &instance, Text::new("upgraded", "升级"))?;
        self.change_desired_state(context, &request.instance_id, TaskKind::UpgradeInstance, |instance| {
            let from = self.desired_version(instance);
            upgrade::check(&from, &version).map_err(|refusal| {
                let error = upgrade_refused_error(refusal, instance, &from, &version);
                self.describe_route(instance, &version).into_iter().fold(error, Error::with_appended_text)
            })?;
            self.refuse_or_discard_v2_data(instance, &version, request.discard_v2_data == Some(true))?;
            instance.spec.cluster.version = version.clone();
            instance.spec.requests.upgrades += 1;
            Ok(())
        })
        .await?;
        Ok(UpgradeEtcdInstanceResponse {})
    }
}

impl Service {
    /// The version that the members are to run. After a failed upgrade or downgrade, it is the one that they went back to.
    pub(crate) fn desired_version(&self, instance: &Instance) -> EtcdVersion {
        let status = self.view.status(&instance.id);
        status.as_ref().map_or(&instance.spec.cluster.version, |status| status.version(&instance.spec)).clone()
    }

    /// Refuses another size after a loss of quorum. The recovery would fail the task, and then apply that size.
    pub(super) fn require_quorum_to_resize(&self, instance: &Instance, size: u8) -> Result<(), Error> {
        let id = &instance.id;
        let Some(status) = self.view.status(id) else { return Ok(()) };
        let is_lost = status.quorum.loss().is_some() && !status.fails_transiently(ConditionKind::Quorum);
        if !is_lost || size == instance.spec.cluster.size {
            return Ok(());
        }

        Err(refusal!(
            OperationDenied,
            "The instance `{id}` cannot be resized, because its cluster has lost quorum. `cetcd status {id}` shows the cause and the next step.",
            "实例 `{id}` 的集群已失去法定人数，无法调整成员数。请执行 `cetcd status {id}` 查看原因和下一步操作。"
        )
        .with_suggestion(Suggestion::Status))
    }

    /// Refuses a change of the version while a member is missing. The last argument is its verb in both languages.
    pub(super) fn require_running(
        &self,
        context: &Context,
        instance: &Instance,
        change: Text<&str>,
    ) -> Result<(), Error> {
        let id = &instance.id;
        let phase = phase(instance, self.view.status(id).as_deref(), None, context.now);
        if phase == Phase::Running {
            return Ok(());
        }
        let phase = localized_state_name(phase.as_str());
        Err(refusal!(
            OperationDenied,
            [change, phase],
            "The instance `{id}` is {phase}. It can be {change} only when it is running and all members are healthy.",
            "实例 `{id}` 当前状态为“{phase}”，所有成员正常运行后才能{change}。"
        ))
    }
}

impl Service {
    /// The commands that lead to `to` in several upgrades. Installed versions are preferred, and then newer ones.
    fn describe_route(&self, instance: &Instance, to: &EtcdVersion) -> Option<Text> {
        let mut offered = self.offered_versions_for_runtime(instance.spec.hosting.kubernetes().is_some());
        offered.sort_by_cached_key(|version| Reverse((self.is_installed(version), version.clone())));

        let route = upgrade::route(&self.desired_version(instance), to, &offered)?;
        let commands: Vec<String> =
            route.iter().map(|step| format!("`{}`", command!("upgrade", instance.id, step))).collect();
        let commands = Text::new(commands.join(", then "), commands.join("、"));
        Some(text!([commands], "To get there, run {commands}.", "请依次执行 {commands}。"))
    }
}

fn upgrade_refused_error(
    refusal: Refusal,
    Instance { id, .. }: &Instance,
    from: &EtcdVersion,
    to: &EtcdVersion,
) -> Error {
    let text = match refusal {
        Refusal::Older if cetcd_core::recorded::downgrade::check(from, to).is_ok() => {
            return refusal!(
                OperationDenied,
                "The instance runs etcd {from}, and an upgrade cannot go back to {to}. To downgrade, run `cetcd downgrade {id} {to}` or call DowngradeEtcdInstance.",
                "实例当前版本为 {from}，升级操作不能回退到 {to}。如需降级，请执行 `cetcd downgrade {id} {to}` 或调用 DowngradeEtcdInstance。"
            )
            .with_suggestion(Suggestion::Downgrade);
        }
        Refusal::Older => text!(
            "The instance runs etcd {from} and cannot be downgraded to {to} in one step. `cetcd downgrade --help` lists the possible steps.",
            "实例当前版本为 {from}，不能一步降级到 {to}。`cetcd downgrade --help` 列出了可行的步骤。"
        ),
        Refusal::SkipsMinor => text!(
            "Upgrading from {from} to {to} skips a minor version. Upgrade one minor version at a time.",
            "实例当前版本为 {from}，升级到 {to} 会跨越次版本，请逐个次版本升级。"
        ),
        Refusal::NeedsPatch(oldest) => {
            let minor = format!("{}.{}", oldest.major, oldest.minor);
            text!(
                "The instance runs etcd {from}, but upgrading to {to} requires {oldest} or later. Upgrade to the latest {minor} version first.",
                "实例当前版本为 {from}，升级到 {to} 前请先升级到 {oldest} 或更高的 {minor} 版本。"
            )
        }
    };
    Error::new(Code::OperationDenied, text)
}
