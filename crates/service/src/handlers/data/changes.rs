//! The changes of keys, from the archive's index or from the revisions that etcd has not compacted.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use cetcd_api::Error;
use cetcd_cluster::{
    Error as ClusterError, Target,
    browse::{FoundKey, KeyRange},
    undo::Revisions,
};
use cetcd_core::InstanceId;
use cetcd_history::{Change, Cursor, Effect, MAX_VALUE_BYTES, Origin, Query};

use super::{
    clusters::unresponsive,
    history::{KeyHistory, unreadable},
};

/// The name of the running cluster's history, in place of a timeline.
pub(super) const CURRENT: &str = "current";
/// The revisions that one watch reads.
pub(super) const WINDOW: u64 = 10_000;
/// etcd reads every later revision to serve a watch, and delays writes meanwhile. So no watch starts further back.
pub(super) const MAX_DEPTH: u64 = 100_000;
/// A page ends early when its keys and values exceed this.
const PAGE_BYTES: usize = 4 << 20;

/// A running cluster.
#[derive(Clone, Copy)]
pub(super) struct Cluster<'a> {
    pub id: &'a InstanceId,
    pub live: &'a dyn Revisions,
    pub through: &'a [Target],
    /// Its revision.
    pub current: u64,
}

#[derive(Clone, Copy)]
pub(super) enum Log<'a> {
    Index(&'a dyn KeyHistory, &'a InstanceId),
    /// A cluster, and the number of its newest revisions that may be read.
    Live(Cluster<'a>, u64),
}

/// One page, newest first.
pub(super) struct Listed {
    pub changes: Vec<Change>,
    pub next: Option<Cursor>,
    /// The oldest revision that was read from a cluster.
    pub first: u64,
}

impl Cluster<'_> {
    /// Reads one key. The outer `None` means that the revision was compacted.
    pub async fn key_at(&self, key: &[u8], revision: u64) -> Result<Option<Option<FoundKey>>, Error> {
        match self.live.keys_at(self.through, &KeyRange::one(key.to_vec()), revision).await {
            Err(ClusterError::Compacted { .. }) => Ok(None),
            page => Ok(Some(page.map_err(|error| unresponsive(self.id, &error))?.keys.pop())),
        }
    }

    async fn page(&self, query: &Query, depth: u64) -> Result<Listed, Error> {
        let before = query.after.as_ref().map_or((u64::MAX, 0), |after| (after.revision, after.sub));
        let last = before.0.saturating_sub(u64::from(before.1 == 0)).min(self.current);
        let floor = self.current.saturating_sub(depth).max(1) + 1;
        let start = last.saturating_sub(WINDOW - 1).max(floor);
        if last < floor {
            return Ok(Listed { changes: Vec::new(), next: None, first: last + 1 });
        }
        // The newest matches, their size, and whether an older one was dropped.
        let kept = Mutex::new((BTreeMap::<(u64, u32), Effect>::new(), 0, false));
        let visit = |sub: u32, new: FoundKey, previous: Option<FoundKey>| {
            let position = (new.mod_revision, sub);
            if position >= before || (query.only_deletions && new.version > 0) || !query.keys.contains(&new.key) {
                return;
            }
            let (effects, bytes, has_more) = &mut *kept.lock().unwrap_or_else(PoisonError::into_inner);
            let effect = effect(sub, new, previous, query.with_values.then_some(MAX_VALUE_BYTES));
            *bytes += size(&effect);
            *bytes -= effects.insert(position, effect).as_ref().map_or(0, size);
            while effects.len() > query.limit || (*bytes > PAGE_BYTES && effects.len() > 1) {
                *bytes -= effects.pop_first().map_or(0, |(_, effect)| size(&effect));
                *has_more = true;
            }
        };
        let first = self
            .live
            .changes(self.through, &(start..=last), &visit)
            .await
            .map_err(|error| unresponsive(self.id, &error))?;
        let (effects, _, has_more) = kept.into_inner().unwrap_or_else(PoisonError::into_inner);
        let changes: Vec<Change> = effects.into_values().rev().map(of_cluster).collect();
        let older =
            (first == start && start > floor).then(|| Cursor { timeline: CURRENT.to_owned(), revision: first, sub: 0 });
        Ok(Listed { next: changes.last().filter(|_| has_more).map(Change::cursor).or(older), changes, first })
    }
}

fn size(effect: &Effect) -> usize {
    effect.key.len() + effect.values.iter().flatten().map(Vec::len).sum::<usize>()
}

/// Keeps `kept` bytes of each value.
fn effect(sub: u32, new: FoundKey, previous: Option<FoundKey>, kept: Option<usize>) -> Effect {
    let old = previous.as_ref();
    let start = |value: &[u8], kept: usize| value[..value.len().min(kept)].to_vec();
    Effect {
        revision: new.mod_revision,
        sub,
        lease: if new.version > 0 { new.lease } else { old.map_or(0, |old| old.lease) },
        size: (new.version > 0).then_some(new.value.len() as u64),
        previous_size: old.map(|old| old.value.len() as u64),
        values: kept.map(|kept| [start(&new.value, kept), old.map(|old| start(&old.value, kept)).unwrap_or_default()]),
        key: new.key,
    }
}

fn of_cluster(effect: Effect) -> Change {
    Change { timeline: CURRENT.to_owned(), effect, origin: Origin::default() }
}

impl Log<'_> {
    pub async fn page(&self, query: &Query) -> Result<Listed, Error> {
        match self {
            Self::Index(history, id) => {
                let (changes, has_more) = history.changes(id, query.clone()).await.map_err(unreadable)?;
                Ok(Listed { next: changes.last().filter(|_| has_more).map(Change::cursor), changes, first: 0 })
            }
            Self::Live(cluster, depth) => cluster.page(query, *depth).await,
        }
    }

    /// The last change of a key before `revision` in `timeline`, with its values. A cluster shows only writes.
    pub async fn change_before(&self, key: &[u8], timeline: &str, revision: u64) -> Result<Option<Change>, Error> {
        let Self::Live(cluster, _) = self else {
            let after = Some(Cursor { timeline: timeline.to_owned(), revision, sub: 0 });
            let query = Query { after, with_values: true, ..Query::newest(cetcd_history::Keys::One(key.to_vec()), 1) };
            return Ok(self.page(&query).await?.changes.pop().filter(|change| change.timeline == timeline));
        };
        let Some(Some(written)) = cluster.key_at(key, revision.saturating_sub(1).max(1)).await? else {
            return Ok(None);
        };
        let Some(previous) = cluster.key_at(key, written.mod_revision.saturating_sub(1).max(1)).await? else {
            return Ok(None);
        };
        Ok(Some(of_cluster(effect(0, written, previous, Some(usize::MAX)))))
    }
}
