//! Declines a forced recovery while a fault of the host keeps members with their data from starting.

use cetcd_api::{
    Code, Error,
    actions::{RecoverEtcdInstanceRequest, RecoverEtcdInstanceResponse},
    text,
};
use cetcd_core::{Instance, Status, report::reason::Reason};

use super::recovery_response;
use crate::{Context, Service};

impl Service {
    /// Returns `None` if no such fault is recorded, or if the request accepts the loss.
    pub(super) fn decline_for_host_faults(
        &self,
        context: &Context,
        request: &RecoverEtcdInstanceRequest,
    ) -> Result<Option<RecoverEtcdInstanceResponse>, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let (id, status) = (&instance.id, self.view.status(&instance.id).unwrap_or_default());
        if request.accept_loss == Some(true) || !needs_accept_loss(&instance, &status) {
            return Ok(None);
        }

        let faults: Reason = status.host_faults_in_outage().map(|(ordinal, fault)| fault.fact(ordinal)).collect();
        let reason = text!(
            [faults = faults.text()],
            "{faults}. The cause is on the host. Remove it, and cetcd restarts the members with their data. If it cannot be removed, run `cetcd recover {id} --accept-loss` (AcceptLoss in the API), which can lose acknowledged writes",
            "{faults}。原因在主机上。排除之后，cetcd 会用原有数据重启成员。若无法排除，请执行 `cetcd recover {id} --accept-loss`（即 API 的 AcceptLoss），这可能丢失已确认的写入"
        );
        if request.dry_run != Some(true) {
            let text =
                text!([reason], "The instance `{id}` was not recovered: {reason}.", "未恢复实例 `{id}`：{reason}。");
            return Err(Error::new(Code::OperationDenied, text));
        }

        Ok(Some(RecoverEtcdInstanceResponse {
            recoverable: false,
            reason: context.language.select(reason),
            reason_spans: None,
            ..recovery_response(context, &instance, Some(&status))
        }))
    }
}

/// Whether a new recovery needs `AcceptLoss`. Repeating the request for one that is under way does not.
pub(super) fn needs_accept_loss(instance: &Instance, status: &Status) -> bool {
    !super::is_under_way(instance, status) && status.host_faults_in_outage().next().is_some()
}
