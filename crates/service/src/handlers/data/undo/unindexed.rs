//! Finds a deletion that the index does not have yet, so that an undo need not wait for the archiver's next upload.
//!
//! Only the archive's times show which of several deletions belong together. So the cluster's own revisions decide
//! just one case: a single request has deleted several plain keys, and no other deletion is near.

use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Mutex, PoisonError},
};

use cetcd_cluster::{browse::FoundKey, recent::Filter};
use cetcd_history::{Change, KeySelector, Origin, Period, WriteQuery, rows::NEIGHBOUR_DISTANCE};

use super::super::{
    changes::{
        CURRENT_TIMELINE, LiveCluster, REVISIONS_PER_WATCH, RevisionWindow, effect_from_event,
        may_be_kubernetes_objects,
    },
    deletion::{DeletionQuery, FoundDeletion},
    index::KeyHistory,
};

/// Returns the deletion and the revisions that were searched. Returns `None` in any other case and after any error,
/// and the caller then searches as usual. `timelines` are those that the cluster continues.
pub(super) async fn find_lone_deletion<'a>(
    history: &dyn KeyHistory,
    cluster: LiveCluster<'a>,
    search: &DeletionQuery<'_>,
    timelines: &[String],
) -> Option<(RevisionWindow<'a>, FoundDeletion)> {
    if !matches!(search.keys, KeySelector::Prefix(_)) || may_be_kubernetes_objects(&search.keys, search.roots.all()) {
        return None;
    }

    let coverage = history.coverage(cluster.id).await.ok()?;
    let (timeline, indexed) = coverage.newest.filter(|(timeline, _)| timelines.contains(timeline))?;
    let first = indexed.end() + 1;
    let window = RevisionWindow::new(cluster, REVISIONS_PER_WATCH, first..=cluster.current);
    if window.first != first || window.last < first {
        return None;
    }

    // One deletion shortly before the end of the index is enough to leave the decision to the index.
    let from = coverage.period.to?.checked_sub(NEIGHBOUR_DISTANCE.0).ok()?;
    let recent = WriteQuery {
        period: Period { from: Some(from), to: None },
        keys: search.keys.clone(),
        only_deletions: true,
        max_bytes: 0,
        ..WriteQuery::new(&timeline, indexed, search.roots)
    };
    let recent = history.writes(cluster.id, recent).await.ok()?;
    if recent.has_more || !recent.writes.is_empty() {
        return None;
    }

    // An expiry would have deleted only keys with a lease.
    let deleted = only_deletion_of_several_keys(window, &search.keys).await?;
    let previous = cluster.key_at(&deleted.key, deleted.mod_revision - 1).await.ok().flatten().flatten()?;
    if previous.lease != 0 {
        return None;
    }

    let effect = effect_from_event(0, deleted, false);
    let change = Change { timeline: CURRENT_TIMELINE.to_owned(), effect, origin: Origin::default() };
    Some((window, FoundDeletion { change, is_routine: false, row: None }))
}

/// Returns one of the deleted keys, if exactly one revision of the window has deletions, and it has several.
async fn only_deletion_of_several_keys(window: RevisionWindow<'_>, keys: &KeySelector) -> Option<FoundKey> {
    // For each revision, its first deleted key and whether it has another.
    let seen = Mutex::new(BTreeMap::<u64, (FoundKey, bool)>::new());
    let visit = |_: u32, deleted: FoundKey, _: Option<FoundKey>| {
        if deleted.version == 0 && keys.contains(&deleted.key) {
            let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
            let (first, has_other) = seen.entry(deleted.mod_revision).or_insert_with(|| (deleted.clone(), false));
            *has_other |= first.key != deleted.key;
        }
        ControlFlow::Continue(())
    };

    let filter = Filter { ranges: window.watched_ranges(keys), only_deletions: true, ..Filter::default() };
    let LiveCluster { live, through, .. } = window.cluster;
    let uncompacted = live.visit_changes(through, &filter, &(window.first..=window.last), &visit).await.ok()?;

    let mut seen = seen.into_inner().unwrap_or_else(PoisonError::into_inner);
    let (_, (deleted, has_other)) = seen.pop_last()?;
    (uncompacted <= window.first && has_other && seen.is_empty()).then_some(deleted)
}
