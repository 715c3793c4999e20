//! RecoverEtcdInstance: requests a forced recovery of a cluster without a quorum from its best survivor.

mod archive;
pub(crate) mod automatic;
mod host_faults;
mod salvage;
mod watched;

use cetcd_api::{
    Error,
    actions::{RecoverEtcdInstance, RecoverEtcdInstanceRequest, RecoverEtcdInstanceResponse},
    refusal,
    structures::EtcdSurvivor,
    text,
};
use cetcd_core::{
    Instance, Status, Task,
    desired::task::TaskKind,
    recorded::recovery::{QuorumState, Survivor},
    report::{
        condition::ConditionKind,
        reason::{Fact, Reason},
        suggestion::Suggestion,
    },
};
use cetcd_rules::{
    cluster::planned::PlannedOutages,
    cluster::salvage::amend_loss_reason,
    diagnosis::{causes::awaits_password, restore_step},
};
use cetcd_store::records;

use crate::{
    Context, Handler, Service,
    changes::admission::{Intent, Rescue},
    handlers::lookup::format_api_time,
    spans,
    states::refusal::being_restored,
    steps::SuggestionExt,
};

impl Handler<RecoverEtcdInstance> for Service {
    /// Fails the open tasks instead of waiting for them, because they cannot continue without a quorum.
    async fn handle(
        &self,
        context: &Context,
        request: RecoverEtcdInstanceRequest,
    ) -> Result<RecoverEtcdInstanceResponse, Error> {
        if let Some(response) = self.decline_during_planned_stop(context, &request)? {
            return Ok(response);
        }
        if let Some(response) = self.decline_for_host_faults(context, &request)? {
            return Ok(response);
        }
        if let Some(response) = Box::pin(self.recover_from_salvage(context, &request)).await? {
            return Ok(response);
        }
        if request.skip_archive != Some(true)
            && let Some(response) = Box::pin(self.recover_from_archive(context, &request)).await?
        {
            return Ok(response);
        }
        if request.skip_archive != Some(true) {
            Box::pin(self.require_no_newer_watched_writes(context, &request.instance_id)).await?;
        }
        if request.dry_run == Some(true) {
            let instance = self.visible_instance(context, &request.instance_id)?;
            let status = self.view.status(&instance.id);
            let mut response = recovery_response(context, &instance, status.as_deref());
            if let Some(restore) = self.needed_restore(&instance, context.now).filter(|_| !response.recoverable) {
                response.reason += &context.language.select(text!(
                    [advice = restore.advice(&instance.id)],
                    ". {advice}",
                    "。{advice}"
                ));
            } else {
                response.reason.extend(self.newer_backup_hint(context, &instance, status.as_deref()));
            }
            return Ok(response);
        }
        self.retry_on_conflict(&request.instance_id, || async {
            let _alone = self.queues.lock_instance(&request.instance_id).await;
            let current = self.load_instance_for_change(context, &request.instance_id).await?;
            self.require_view_revision(current.revision).await?;
            let gate = Box::pin(self.load_admission_state(context, &current, Intent::Rescue(Rescue::Recover))).await?;
            let mut instance = gate.instance.clone();
            let status = self.view.status(&instance.id);
            if status.as_ref().is_some_and(|status| status.pending_restore(&instance).is_some()) {
                return Err(
                    being_restored(&instance).with_restore_advice(&instance.id, self.newest_restore(&instance.id))
                );
            }
            let answer = recovery_response(context, &instance, status.as_deref());
            if status.as_deref().is_some_and(|status| is_under_way(&instance, status)) {
                return Ok(Some(answer));
            }
            if !answer.recoverable {
                let restore = self.needed_restore(&instance, context.now);
                return Err(
                    not_recoverable_error(&instance, status.as_deref()).with_restore_advice(&instance.id, restore)
                );
            }
            if status.as_deref().is_some_and(awaits_password) {
                return Err(login_rejected_error(&instance));
            }
            instance.generation += 1;
            instance.spec.requests.recovery_asked = instance.generation;
            let (_, txn) = self.admit_change(context, *gate, &instance.spec)?;
            let txn = txn.then(records::put_instance(&instance));
            let txn = self.fail_snapshot_tasks(txn, &instance, Fact::OvertakenByRecovery, context.now).await?;
            let task = Task::start(self.entropy.uuid(), TaskKind::RecoverInstance, &instance, context.now);
            let txn = txn.create_task(&task);
            Ok(self.commit(txn).await?.then_some(answer))
        })
        .await
    }
}

impl Service {
    /// Declines a recovery while a majority of the members is starting after a planned stop. A recovery could then only
    /// lose writes.
    fn decline_during_planned_stop(
        &self,
        context: &Context,
        request: &RecoverEtcdInstanceRequest,
    ) -> Result<Option<RecoverEtcdInstanceResponse>, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let status = self.view.status(&instance.id);
        if !status.as_ref().is_some_and(|status| status.fails_due_to_planned_stop(ConditionKind::Quorum, context.now)) {
            return Ok(None);
        }
        if request.dry_run != Some(true) {
            return Err(not_recoverable_error(&instance, status.as_deref()));
        }

        Ok(Some(RecoverEtcdInstanceResponse {
            recoverable: false,
            survivors: Some(Vec::new()),
            ..recovery_response(context, &instance, status.as_deref())
        }))
    }

    /// A sentence about a backup that has a higher revision than the survivor that a recovery would keep.
    fn newer_backup_hint(&self, context: &Context, instance: &Instance, status: Option<&Status>) -> Option<String> {
        let survivor = status?.quorum.loss()?.best_survivor()?;
        let found = self.restorable_from_records(&instance.id);
        let newest = found.newest?;
        let is_same_history = status?.is_on_branch(found.newest_branch.as_ref());
        let (data, command) =
            (newest.text(), restore_step::for_restore_point(&newest, Some((instance, status?))).command(&instance.id));
        (is_same_history && newest.revision() > survivor.revision).then(|| {
            context.language.select(text!(
                [data],
                ". A backup may have newer data: {data}. To restore that instead, run `{command}`",
                "。备份中可能有更新的数据：{data}。如需改为恢复它，请执行 `{command}`"
            ))
        })
    }
}

/// Whether a recovery was requested or is running, and has not failed.
fn is_under_way(instance: &Instance, status: &Status) -> bool {
    let is_running = status.quorum.recovery().is_some() && status.recovery_failure().is_none();
    is_running || status.is_recovery_requested(instance)
}

/// Describes the loss as the controller last recorded it, and the effect of a recovery.
fn recovery_response(context: &Context, instance: &Instance, status: Option<&Status>) -> RecoverEtcdInstanceResponse {
    let reason = describe_quorum_loss(instance, status);
    let (recoverable, survivors, chosen): (_, &[Survivor], _) = match status.map(|status| &status.quorum) {
        _ if status.and_then(Status::recovery_failure).is_some() => (false, &[], None),
        None | Some(QuorumState::Held) => (false, &[], None),
        Some(QuorumState::Lost(loss)) => (loss.is_recoverable(), &loss.survivors, loss.best_survivor()),
        Some(QuorumState::Recovering(recovery)) => (false, std::slice::from_ref(&recovery.from), Some(&recovery.from)),
    };
    let chosen = chosen.map(|survivor| survivor.ordinal);
    let survivor = |survivor: &Survivor| EtcdSurvivor {
        member: instance.id.member_name(survivor.ordinal),
        log_index: survivor.index,
        revision: survivor.revision,
        complete_until: survivor.complete_until.map(format_api_time),
        chosen: chosen == Some(survivor.ordinal),
    };
    RecoverEtcdInstanceResponse {
        recoverable,
        reason: context.localized_reason(&reason),
        reason_spans: Some(spans::of_reason(&reason, context.language)),
        survivors: Some(survivors.iter().map(survivor).collect()),
        archive_until: None,
        needs_accept_loss: Some(status.is_some_and(|status| host_faults::needs_accept_loss(instance, status))),
    }
}

/// Describes the lost members, and the data that a recovery would keep.
fn describe_quorum_loss(instance: &Instance, status: Option<&Status>) -> Reason {
    if status.is_some_and(Status::is_migration_stranded) {
        return Fact::OnlyLearnerIsLeft { id: instance.id.to_string() }.into();
    }
    let mut conditions = status.iter().flat_map(|status| &status.conditions);
    if let Some(planned) = conditions.find(|one| one.kind == ConditionKind::Quorum && one.is_planned()) {
        return planned.reason.clone();
    }
    let story = status.and_then(|status| Some(amend_loss_reason(status, status.quorum.describe()?)));
    story.unwrap_or_else(|| Fact::NothingToRecover.into())
}

/// Members that reject the login can look as if they had no quorum while they serve their clients.
fn login_rejected_error(instance: &Instance) -> Error {
    let id = &instance.id;
    refusal!(
        OperationDenied,
        "The instance `{id}` cannot be recovered by force: its members reject cetcd's login as root, so they may still have quorum. Supply the password with `cetcd auth password {id}` first.",
        "实例 `{id}` 无法强制恢复：成员拒绝了 cetcd 的 root 登录，它们可能仍满足法定人数。请先用 `cetcd auth password {id}` 提供密码。"
    )
    .with_suggestion(Suggestion::SetPassword)
}

fn not_recoverable_error(instance: &Instance, status: Option<&Status>) -> Error {
    let (id, reason) = (&instance.id, describe_quorum_loss(instance, status));
    refusal!(
        OperationDenied,
        [cause = reason.text()],
        "The instance `{id}` cannot be recovered by force: {cause}.",
        "实例 `{id}` 无法强制恢复：{cause}。"
    )
}
