//! RecoverEtcdInstance: asks for a cluster without a quorum to go on with the best of its survivors.

use cetcd_api::{
    Code, Error,
    actions::{RecoverEtcdInstance, RecoverEtcdInstanceRequest, RecoverEtcdInstanceResponse},
    structures::EtcdSurvivor,
};
use cetcd_core::{
    Instance, Status, Task,
    reason::{Fact, Reason},
    recovery::{QuorumLoss, QuorumState, Survivor},
    task::TaskKind,
};
use cetcd_store::{Compare, Txn, records};

use super::operations::require_unpaused;
use crate::{
    Context, Handler, Service,
    handlers::lookup::{being_deleted, time},
};

impl Handler<RecoverEtcdInstance> for Service {
    /// Does not wait for other tasks, which cannot go on without a quorum: it ends them.
    async fn handle(
        &self,
        context: &Context,
        request: RecoverEtcdInstanceRequest,
    ) -> Result<RecoverEtcdInstanceResponse, Error> {
        if request.dry_run == Some(true) {
            let instance = self.visible(context, &request.instance_id)?;
            let status = self.view.status(&instance.id);
            return Ok(shown(context, &instance, status.as_deref()));
        }
        self.retry(&request.instance_id, || async {
            let _alone = self.queues.enter(&request.instance_id).await;
            let current = self.stored(context, &request.instance_id).await?;
            self.require_view(current.revision).await?;
            let mut instance = current.value;
            if instance.spec.requests.deleting {
                return Err(being_deleted(&instance.id));
            }
            require_unpaused(&instance)?;
            let status = self.view.status(&instance.id);
            let answer = shown(context, &instance, status.as_deref());
            let observed = status.as_ref().map_or(0, |status| status.observed_generation);
            if instance.spec.requests.recovery_asked > observed
                || status.as_ref().is_some_and(|status| status.quorum.recovery().is_some())
            {
                return Ok(Some(answer));
            }
            if !answer.recoverable {
                return Err(nothing_to_recover(&instance, status.as_deref()));
            }
            instance.generation += 1;
            instance.spec.requests.recovery_asked = instance.generation;
            let txn = Txn::new()
                .when(Compare::mod_revision(records::instance_key(&instance.id), current.revision))
                .then(records::put_instance(&instance));
            let txn = self.fail_tasks(txn, &instance, Fact::OvertakenByRecovery, context.now).await?;
            let task = Task::accepted(self.entropy.uuid(), TaskKind::RecoverInstance, &instance, context.now);
            let txn = txn.when(Compare::absent(records::task_key(&task))).then(records::put_task(&task));
            Ok(self.commit(txn).await?.then_some(answer))
        })
        .await
    }
}

/// What the controller last recorded of the loss, and what a recovery would do about it.
fn shown(context: &Context, instance: &Instance, status: Option<&Status>) -> RecoverEtcdInstanceResponse {
    let reason = context.text(&story(status));
    let (recoverable, survivors, chosen): (_, &[Survivor], _) = match status.map(|status| &status.quorum) {
        None | Some(QuorumState::Held) => (false, &[], None),
        Some(QuorumState::Lost(loss)) => (is_recoverable(loss), &loss.survivors, loss.choice()),
        Some(QuorumState::Recovering(recovery)) => (false, std::slice::from_ref(&recovery.from), Some(&recovery.from)),
    };
    let chosen = chosen.map(|survivor| survivor.ordinal);
    let survivor = |survivor: &Survivor| EtcdSurvivor {
        member: instance.id.member_name(survivor.ordinal),
        log_index: survivor.index,
        revision: survivor.revision,
        complete_until: survivor.complete_until.map(time),
        chosen: chosen == Some(survivor.ordinal),
    };
    RecoverEtcdInstanceResponse { recoverable, reason, survivors: Some(survivors.iter().map(survivor).collect()) }
}

/// What is lost, and what a recovery would keep.
fn story(status: Option<&Status>) -> Reason {
    let story = status.and_then(|status| status.quorum.describe());
    story.unwrap_or_else(|| Fact::NothingToRecover.into())
}

/// Whether a member is left, and none of them knows of a leader: between two leaders no member serves for a moment.
fn is_recoverable(loss: &QuorumLoss) -> bool {
    loss.choice().is_some() && !loss.survivors.iter().any(|survivor| survivor.led)
}

fn nothing_to_recover(instance: &Instance, status: Option<&Status>) -> Error {
    let (id, reason) = (&instance.id, story(status));
    let [en, zh] = [reason.english(), reason.chinese()];
    Error::new(
        Code::OperationDenied,
        format!("The instance `{id}` cannot be recovered by force: {en}."),
        format!("实例 `{id}` 无法强制恢复：{zh}。"),
    )
}
