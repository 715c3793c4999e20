//! Recovers a lost quorum from the archive, if that has entries that the surviving members lack.

use cetcd_api::{
    Code, Error, Language,
    actions::{RecoverEtcdInstanceRequest, RecoverEtcdInstanceResponse},
    refusal,
};
use cetcd_archive::record::ArchiveRecord;
use cetcd_core::{
    Instance, InstanceId, Status,
    base::log_end::LogEnd,
    desired::instance::Restore,
    recorded::backup::timeline::ArchiveSummary,
    report::suggestion::{Destination, RestoreData, RestoreStep, Suggestion},
};
use cetcd_rules::diagnosis::{causes::awaits_password, restore_step};

use super::recovery_response;
use crate::{
    Context, Service,
    handlers::{
        backups::{
            moment::{RestorableMoment, describe_moment},
            recovery::ListedArchive,
        },
        lookup::format_api_time,
    },
    steps::SuggestionExt,
};

impl Service {
    /// Returns `None` if the recovery is to continue with a survivor.
    pub(super) async fn recover_from_archive(
        &self,
        context: &Context,
        request: &RecoverEtcdInstanceRequest,
    ) -> Result<Option<RecoverEtcdInstanceResponse>, Error> {
        let Some(instance) = self.find_instance(context, &request.instance_id) else { return Ok(None) };
        let unusable = |error: Error| {
            archive_unusable_error(
                &instance.id,
                &error,
                self.with_instance_records(&instance.id, restore_step::destination),
            )
        };
        let Some((end, last)) = self.archive_end_if_newer(&instance).await.map_err(unusable)? else {
            return Ok(None);
        };
        let mut response = recovery_response(context, &instance, self.view.status(&instance.id).as_deref());
        let (until, index) = (format_api_time(end.moment.time), end.moment.index);
        response.reason = if context.language == Language::En {
            format!(
                "The archive is newer than every surviving member, so it will be restored in place, up to log index {index}. Writes acknowledged after {until} may be lost. The members' data will be quarantined."
            )
        } else {
            format!(
                "归档比所有幸存成员都新，因此将原地恢复归档，直至日志索引 {index}。{until} 之后确认的写入可能丢失。各成员的数据将被隔离。"
            )
        };
        response.reason_spans = None;
        response.archive_until = Some(until);
        for survivor in response.survivors.iter_mut().flatten() {
            survivor.chosen = false;
        }
        if request.dry_run != Some(true) {
            // A safety backup needs a quorum.
            let restore =
                Restore { recovery: Some(last), ..self.restore_request_for_moment(&instance.id, end.moment, true) };
            self.restore_in_place(context, &instance.id, &end.estimate, &restore).await?;
        }
        Ok(Some(response))
    }

    /// The end of the archive, if a forced recovery could start now and would lose entries that the archive has.
    async fn archive_end_if_newer(&self, instance: &Instance) -> Result<Option<(RestorableMoment, LogEnd)>, Error> {
        let recoverable = || {
            let status = self.view.status(&instance.id)?;
            let loss = status.quorum.loss().filter(|loss| loss.is_recoverable() && !loss.keeps_every_write())?;
            let survivor = loss.best_survivor()?.clone();
            let is_busy = status.pending_restore(instance).is_some() || status.is_recovery_requested(instance);
            (!is_busy && !awaits_password(&status)).then_some((status, survivor))
        };
        let Some((status, survivor)) = recoverable() else { return Ok(None) };
        if instance.spec.meta.archive_days.is_none() {
            return Ok(None);
        }
        let ListedArchive { record, catalog } = self.list_archive(&instance.id).await?;
        let summary = comparable_timelines(&status, &record);
        let is_ahead = summary.timelines.iter().any(|timeline| timeline.reached.index > survivor.index);
        // The spool may have writes that the survivors lack. During a migration, `require_no_newer_watched_writes`
        // checks that.
        let is_spooling = summary.is_uploading
            && instance.spec.requests.migration.is_none()
            && status.quorum.loss().is_some_and(|loss| !loss.is_lossless());
        let found = self.restorable_in_archive(&instance.id, &summary);
        if let Some(obstacle) =
            found.blocking_omissions().find(|_| is_ahead || is_spooling || summary.unreadable.is_some())
        {
            let text = obstacle.text();
            return Err(Error::new(Code::OperationDenied, text));
        }
        let Some(moment) = found.newest.and_then(|end| end.moment()).filter(|end| end.index > survivor.index) else {
            return Ok(None);
        };
        let end = describe_moment(&catalog, moment)?;
        if !self.desired_version(instance).reads_data_of(&end.estimate.version) {
            return Ok(None);
        }
        let last = self.last_entry_with_timeout(&instance.id, &end).await?;
        // The quorum may have returned meanwhile.
        Ok(recoverable().is_some_and(|(_, survivor)| !survivor.keeps_entry(last)).then_some((end, last)))
    }
}

fn archive_unusable_error(id: &InstanceId, error: &Error, into: Destination) -> Error {
    let restore = RestoreStep { data: RestoreData::Latest { accept_loss: true }, into };
    let command = restore.command(id);
    refusal!(
        OperationDenied,
        [cause = error.text()],
        "The archive may be newer than the surviving members, but it cannot be used. {cause} To recover without it, set `SkipArchive` (`--skip-archive`). To restore as much of it as possible, run `{command}`.",
        "归档可能比幸存成员更新，但无法使用。{cause}如需不使用归档进行恢复，请设置 `SkipArchive`（`--skip-archive`）；如需尽量恢复归档，请执行 `{command}`。"
    )
    .with_suggestion(Suggestion::Restore(restore))
}

/// The timelines that have the same log as the surviving members.
pub(super) fn comparable_timelines(status: &Status, record: &ArchiveRecord) -> ArchiveSummary {
    let mut summary = record.summary();
    // A restore changes the cluster ID. A forced recovery may keep it, but forks the log.
    let began = status.recovered.as_ref().map(|recovered| recovered.at);
    summary.retain_timelines(|timeline| match &timeline.branch {
        Some(own) => status.is_on_branch(Some(own)),
        None => timeline.cluster_id == status.cluster_id && began <= Some(timeline.start.time),
    });
    // A watch shows no Raft indexes, so its timelines cannot be compared with a survivor's log. They stay restorable.
    summary.retain_timelines(|timeline| !cetcd_archive::is_fed_by_watch(&timeline.id));
    summary
}
