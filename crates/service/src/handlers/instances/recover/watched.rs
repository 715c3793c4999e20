//! Refuses a forced recovery that would lose writes which the watch of a migration has archived.

use cetcd_api::{Error, Text, refusal, text};
use cetcd_core::{
    Instance, Status,
    recorded::backup::timeline::{ArchiveSummary, is_fed_by_watch},
    report::suggestion::{RestoreStep, Suggestion},
};
use cetcd_rules::{
    backups::restorable::{Omission, RestorePoint},
    diagnosis::restore_step,
};

use crate::{Context, Service, steps::SuggestionExt};

/// Archived writes that the survivor may lack.
pub(crate) struct NewerArchivedWrites {
    /// Whole sentences in English and in Chinese, with the command of `restore`.
    pub text: Text,
    restore: Option<RestoreStep>,
    /// The revision that `restore` gives.
    pub revision: Option<i64>,
}

impl Service {
    /// Refuses a recovery if a watch has archived writes that the survivor lacks. A person must then choose, because
    /// the hosted members cannot be restored in place while they share a cluster with the source.
    pub(super) async fn require_no_newer_watched_writes(&self, context: &Context, id: &str) -> Result<(), Error> {
        let Some(instance) = self.find_instance(context, id) else { return Ok(()) };
        let (id, status) = (&instance.id, self.view.status(&instance.id).unwrap_or_default());
        if surviving_revision(&instance, &status).is_none()
            || watched_timelines(&status, self.archive_state(id).await?.summary()).timelines.is_empty()
        {
            return Ok(());
        }
        let summary = self.list_archive(id).await?.record.summary();
        let Some(NewerArchivedWrites { text, restore, .. }) = self.newer_watched_writes(&instance, &status, summary)
        else {
            return Ok(());
        };
        let error = refusal!(
            OperationDenied,
            [text],
            "{text} To recover without the later writes, set `SkipArchive` (`--skip-archive`). The archive keeps them until they expire, and you can restore it in place afterwards. Nothing was changed.",
            "{text}如需在不含较新写入的情况下强制恢复，请设置 `SkipArchive`（`--skip-archive`）。这些写入在过期前仍保留在归档中，之后仍可原地恢复。未做任何更改。"
        );
        Err(restore.map(Suggestion::Restore).into_iter().fold(error, Error::with_suggestion))
    }

    /// Compares revisions, because a watch shows no Raft indexes.
    pub(crate) fn newer_watched_writes(
        &self,
        instance: &Instance,
        status: &Status,
        summary: ArchiveSummary,
    ) -> Option<NewerArchivedWrites> {
        let (kept, summary) = (surviving_revision(instance, status)?, watched_timelines(status, summary));
        let reached = summary.timelines.iter().map(|timeline| timeline.reached.revision).max()?;
        // The watcher's spool may have the newer writes.
        let is_spooling = summary.is_uploading && instance.spec.requests.migration.is_some();
        if reached <= kept && !is_spooling {
            return None;
        }
        let found = self.restorable_in_archive(&instance.id, &summary);
        let end = found.newest.iter().chain(found.alternatives()).max_by_key(|end| end.revision());
        let end = end.filter(|end| end.revision() > kept);
        let restore = end.map(|end| restore_step::for_restore_point(end, Some((instance, status))));
        let mut text = text!(
            "The archive has revision {reached}, and the newest surviving member has revision {kept}.",
            "归档已达到修订版本 {reached}，最新的幸存成员的修订版本为 {kept}。"
        );
        let obstacles = found.blocking_omissions().map(Omission::text);
        for more in obstacles.chain(restore.iter().map(|restore| restore.advice(&instance.id))) {
            text = text.followed_by(more);
        }
        Some(NewerArchivedWrites { text, restore, revision: end.map(RestorePoint::revision) })
    }
}

/// The revision that a forced recovery would keep, if it may lose writes and was not requested yet.
fn surviving_revision(instance: &Instance, status: &Status) -> Option<i64> {
    let is_busy = status.pending_restore(instance).is_some()
        || instance.spec.requests.recovery_asked > status.observed_generation;
    Some(status.quorum.loss().filter(|loss| !is_busy && !loss.keeps_every_write())?.best_survivor()?.revision)
}

/// Keeps only the timelines that a watch recorded for the members' branch. If the source has lost data, the timelines
/// from before that loss are included.
fn watched_timelines(status: &Status, mut summary: ArchiveSummary) -> ArchiveSummary {
    let own = status.branch().unwrap_or_default();
    summary.retain_timelines(|one| {
        is_fed_by_watch(&one.id) && one.branch.iter().any(|branch| branch.before_loss().id == own.before_loss().id)
    });
    summary
}
