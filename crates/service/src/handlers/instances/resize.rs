//! ResizeEtcdInstance and UpgradeEtcdInstance.

use cetcd_api::{
    Code, Error,
    actions::{
        ResizeEtcdInstance, ResizeEtcdInstanceRequest, ResizeEtcdInstanceResponse, UpgradeEtcdInstance,
        UpgradeEtcdInstanceRequest, UpgradeEtcdInstanceResponse,
    },
};
use cetcd_core::{
    EtcdVersion, Instance,
    progress::phase,
    status::Phase,
    task::TaskKind,
    upgrade::{self, Refusal},
};

use super::parameters;
use crate::{Context, Handler, Service};

impl Handler<ResizeEtcdInstance> for Service {
    /// To any of the sizes, up or down. The same size is no change.
    async fn handle(
        &self,
        context: &Context,
        request: ResizeEtcdInstanceRequest,
    ) -> Result<ResizeEtcdInstanceResponse, Error> {
        let size = parameters::size(request.size, "Size")?;
        self.converge(context, &request.instance_id, TaskKind::ResizeInstance, |instance| {
            instance.spec.cluster.size = size;
            Ok(())
        })
        .await?;
        Ok(ResizeEtcdInstanceResponse {})
    }
}

impl Handler<UpgradeEtcdInstance> for Service {
    /// To a version on offer, of the same minor version or the next. Refused while a member does not serve: the
    /// upgrade would stop half-way.
    async fn handle(
        &self,
        context: &Context,
        request: UpgradeEtcdInstanceRequest,
    ) -> Result<UpgradeEtcdInstanceResponse, Error> {
        let instance = self.visible(context, &request.instance_id)?;
        let version = parameters::version(&request.etcd_version, &self.offered())?;
        let status = self.view.status(&instance.id);
        if version == *status.as_ref().map_or(&instance.spec.cluster.version, |status| status.version(&instance.spec)) {
            return Ok(UpgradeEtcdInstanceResponse {});
        }
        self.require_allowed(context, &instance, &[])?;
        self.require_running(context, &instance)?;
        self.converge(context, &request.instance_id, TaskKind::UpgradeInstance, |instance| {
            // From what members run, which is not what was wanted where an upgrade failed. To try that again is another.
            let from = self.view.status(&instance.id);
            let from =
                from.as_ref().map_or(&instance.spec.cluster.version, |status| status.version(&instance.spec)).clone();
            upgrade::check(&from, &version).map_err(|refusal| refused(refusal, &from, &version))?;
            self.settle_v2_data(instance, &version, request.discard_v2_data == Some(true))?;
            instance.spec.cluster.version = version.clone();
            instance.spec.requests.upgrades += 1;
            Ok(())
        })
        .await?;
        Ok(UpgradeEtcdInstanceResponse {})
    }
}

impl Service {
    /// Refuses what must not begin while a member is missing.
    fn require_running(&self, context: &Context, instance: &Instance) -> Result<(), Error> {
        let id = &instance.id;
        let phase = phase(instance, self.view.status(id).as_deref(), None, context.now);
        if phase == Phase::Running {
            return Ok(());
        }
        let phase = phase.as_str();
        Err(Error::new(
            Code::OperationDenied,
            format!(
                "The instance `{id}` is {phase}. It can be upgraded only when it is running and all members are healthy."
            ),
            format!("实例 `{id}` 当前状态为 {phase}，所有成员正常运行后才能升级。"),
        ))
    }
}

fn refused(refusal: Refusal, from: &EtcdVersion, to: &EtcdVersion) -> Error {
    let (en, zh) = match refusal {
        Refusal::Older => (
            format!("The instance runs etcd {from} and cannot be downgraded to {to}."),
            format!("实例当前版本为 {from}，不能降级到 {to}。"),
        ),
        Refusal::SkipsMinor => (
            format!("Upgrading from {from} to {to} skips a minor version. Upgrade one minor version at a time."),
            format!("实例当前版本为 {from}，升级到 {to} 会跨越次版本，请逐个次版本升级。"),
        ),
        Refusal::NeedsPatch(oldest) => {
            let minor = format!("{}.{}", oldest.major, oldest.minor);
            (
                format!(
                    "The instance runs etcd {from}, but upgrading to {to} requires {oldest} or later. Upgrade to the latest {minor} version first."
                ),
                format!("实例当前版本为 {from}，升级到 {to} 前请先升级到 {oldest} 或更高的 {minor} 版本。"),
            )
        }
    };
    Error::new(Code::OperationDenied, en, zh)
}
