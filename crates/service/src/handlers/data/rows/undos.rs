//! Records the revisions that an undo writes, so that its row can say what it reverted.

use std::{
    ops::RangeInclusive,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use cetcd_cluster::{
    Result, Target,
    browse::{KeyPage, KeyRange},
    recent::{ChangeVisitor, Filter},
    undo::{BatchOutcome, DatabaseUsage, KeyRevert, Outcome, UndoAccess},
};
use cetcd_core::InstanceId;
use cetcd_store::undos::{self, Subject, Undo, Undos};
use cetcd_undo::Source;

use super::super::{
    callers::{self, CallerRecorder},
    undo::{UndoJob, UndoPlanner},
};
use crate::Service;

/// The timeout for the store, in an undo and in the list of changes. It is short because the record only labels rows.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// Wraps access to the live cluster, and records the revision and key of each write.
pub(in super::super) struct WriteRecorder {
    past: Arc<dyn UndoPlanner>,
    written: Mutex<Vec<(u64, Vec<u8>)>>,
}

impl WriteRecorder {
    pub fn new(past: Arc<dyn UndoPlanner>) -> Self {
        Self { past, written: Mutex::default() }
    }
}

#[async_trait]
impl UndoAccess for WriteRecorder {
    async fn keys_at(&self, through: &[Target], range: &KeyRange, revision: u64) -> Result<KeyPage> {
        self.past.live_clusters().keys_at(through, range, revision).await
    }

    async fn cluster_id_and_revision(&self, through: &[Target]) -> Result<(u64, u64)> {
        self.past.live_clusters().cluster_id_and_revision(through).await
    }

    async fn database_usage(&self, through: &[Target]) -> Result<DatabaseUsage> {
        self.past.live_clusters().database_usage(through).await
    }

    async fn visit_changes(
        &self,
        through: &[Target],
        filter: &Filter,
        revisions: &RangeInclusive<u64>,
        visit: &ChangeVisitor<'_>,
    ) -> Result<u64> {
        self.past.live_clusters().visit_changes(through, filter, revisions, visit).await
    }

    async fn has_lease(&self, through: &[Target], id: i64) -> Result<bool> {
        self.past.live_clusters().has_lease(through, id).await
    }

    async fn revert_key(&self, through: &[Target], change: &KeyRevert<'_>) -> Result<Outcome> {
        let outcome = self.past.live_clusters().revert_key(through, change).await?;
        if let Outcome::Written(revision) = outcome {
            self.written.lock().unwrap_or_else(PoisonError::into_inner).push((revision, change.key.to_vec()));
        }
        Ok(outcome)
    }

    async fn revert_keys(&self, through: &[Target], changes: &[KeyRevert<'_>]) -> Result<BatchOutcome> {
        let outcome = self.past.live_clusters().revert_keys(through, changes).await?;
        if let BatchOutcome::Written(revision) = outcome {
            let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
            written.extend(changes.iter().map(|change| (revision, change.key.to_vec())));
        }
        Ok(outcome)
    }
}

impl Service {
    /// An undo must work while the store takes no changes, so a failure is only logged.
    pub(in super::super) async fn record_undo(
        &self,
        job: &UndoJob,
        recorder: WriteRecorder,
        writing: CallerRecorder<'_>,
    ) {
        let written = recorder.written.into_inner().unwrap_or_else(PoisonError::into_inner);
        let mut revisions: Vec<u64> = written.iter().map(|(revision, _)| *revision).collect();
        // The keys of one transaction are adjacent.
        revisions.dedup();
        if revisions.is_empty() {
            return;
        }

        let request = &job.request;
        let subject = match (request.changes.ids.split_first(), &request.source) {
            (Some((first, others)), _) => Subject::Changes(first.clone(), others.len()),
            (None, Source::Snapshot(name)) => Subject::Snapshot(name.clone()),
            (None, _) => Subject::Revision(request.revision),
        };
        let undo = Undo {
            branch: request.branch.clone(),
            preview: request.preview.unwrap_or(0),
            subject,
            is_reversal: request.reverse.is_some(),
        };

        let added = undos::add(self.store.as_ref(), &job.instance, &undo, &revisions);
        if !matches!(self.with_timeout(STORE_TIMEOUT, added).await, Some(Ok(true))) {
            tracing::warn!(instance = %job.instance, "cannot record the revisions that an undo wrote");
            return;
        }

        let keys: Vec<&[u8]> = written.iter().map(|(_, key)| key.as_slice()).collect();
        writing.record(revisions, callers::prefix_footprint(&keys, true)).await;
    }

    /// Reads the recorded undos. If the store is unavailable, the writes of undos are listed like any others.
    pub(super) async fn recorded_undos(&self, id: &InstanceId) -> Undos {
        match self.with_timeout(STORE_TIMEOUT, undos::read(self.store.as_ref(), id)).await {
            Some(Ok((undos, _))) => undos,
            _ => Undos::default(),
        }
    }
}
