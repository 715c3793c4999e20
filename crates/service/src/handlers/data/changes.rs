//! The changes of keys, from the archive's index or from the revisions that etcd has not compacted.

use std::{
    collections::BTreeMap,
    ops::{ControlFlow, RangeInclusive},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use cetcd_api::{Error, refusal};
use cetcd_cluster::{
    Error as ClusterError, Target,
    browse::{FoundKey, KeyRange},
    recent::Filter,
    undo::UndoAccess,
};
use cetcd_core::InstanceId;
use cetcd_history::{Change, Cursor, Effect, KeySelector, Origin, Query, ValueTraits, truncate_for_display};
use futures::future::try_join_all;

use super::{
    clusters::unresponsive_error,
    deletion::is_deletion,
    history::history_unreadable_error,
    index::{IndexingState, KeyHistory},
};

/// The timeline name that is used for changes that are read from the running cluster.
pub(super) const CURRENT_TIMELINE: &str = "current";
/// The number of revisions that one watch reads.
pub(super) const REVISIONS_PER_WATCH: u64 = 10_000;
/// How many revisions back a watch may start. To serve a watch, etcd reads every later revision and delays writes
/// meanwhile.
pub(super) const MAX_WATCH_DEPTH: u64 = 100_000;
/// A page ends early when its keys and values exceed this.
pub(super) const MAX_PAGE_BYTES: usize = 4 << 20;
/// The number of previous values that are read from a cluster concurrently.
pub(super) const MAX_CONCURRENT_READS: usize = 32;
/// How long a search waits for a base that has a value.
const VALUE_READ_TIMEOUT: Duration = Duration::from_secs(15);

/// A running cluster.
#[derive(Clone, Copy)]
pub(super) struct LiveCluster<'a> {
    pub id: &'a InstanceId,
    pub live: &'a dyn UndoAccess,
    pub through: &'a [Target],
    /// Its revision.
    pub current: u64,
}

/// The revisions and the keys that may be read from a cluster.
#[derive(Clone, Copy)]
pub(super) struct RevisionWindow<'a> {
    pub cluster: LiveCluster<'a>,
    pub first: u64,
    pub last: u64,
    /// The key ranges to watch. If empty, the query's key or prefix is watched.
    pub ranges: &'a [KeyRange],
    /// Whether the keys may be Kubernetes objects, whose deletion begins with a put.
    pub has_marks: bool,
}

#[derive(Clone, Copy)]
pub(super) enum ChangeSource<'a> {
    Index(&'a dyn KeyHistory, &'a InstanceId),
    Live(RevisionWindow<'a>),
}

/// One page, newest first.
#[derive(Default)]
pub(super) struct ChangePage {
    pub changes: Vec<Change>,
    pub next: Option<Cursor>,
    /// The oldest revision that was read from a cluster.
    pub first: u64,
}

impl LiveCluster<'_> {
    /// Reads one key. The outer `None` means that the revision was compacted.
    pub async fn key_at(&self, key: &[u8], revision: u64) -> Result<Option<Option<FoundKey>>, Error> {
        match self.live.keys_at(self.through, &KeyRange::single_key(key.to_vec()), revision).await {
            Err(ClusterError::Compacted { .. }) => Ok(None),
            page => Ok(Some(page.map_err(|error| unresponsive_error(self.id, &error))?.keys.pop())),
        }
    }

    /// Adds the state that a change replaced. Returns false if that was compacted.
    async fn add_previous_state(&self, effect: &mut Effect, with_value: bool) -> Result<bool, Error> {
        if effect.created == effect.revision || (effect.previous_size.is_some() && !with_value) {
            return Ok(true);
        }
        let Some(previous) = self.key_at(&effect.key, effect.revision - 1).await? else { return Ok(false) };
        if let Some(previous) = previous {
            set_previous_state(effect, &previous, with_value);
        }
        Ok(true)
    }
}

impl<'a> RevisionWindow<'a> {
    /// The window of those `revisions` that are among the cluster's newest `depth` revisions.
    pub fn new(cluster: LiveCluster<'a>, depth: u64, revisions: RangeInclusive<u64>) -> Self {
        let first = (cluster.current.saturating_sub(depth).max(1) + 1).max(*revisions.start());
        Self { cluster, first, last: cluster.current.min(*revisions.end()), ranges: &[], has_marks: false }
    }

    /// The key ranges that limit `keys` to their Kubernetes namespace. Empty if `keys` names no namespace or the window
    /// is empty.
    pub async fn namespace_ranges(&self, keys: &KeySelector) -> Result<Vec<KeyRange>, Error> {
        let LiveCluster { id, live, through, .. } = self.cluster;
        match keys {
            KeySelector::Objects { roots, prefix, namespace: Some(namespace), .. } if self.first <= self.last => {
                let ranges = cetcd_undo::ranges::namespace_ranges(live, through, roots, prefix, namespace).await;
                ranges.map_err(|error| unresponsive_error(id, &error))
            }
            _ => Ok(Vec::new()),
        }
    }

    /// The ranges that a watch of these keys covers.
    pub fn watched_ranges(&self, keys: &KeySelector) -> Vec<KeyRange> {
        match (self.ranges, keys) {
            ([], KeySelector::One(key)) => vec![KeyRange::single_key(key.clone())],
            ([], keys) => vec![KeyRange::page(keys.lowest_key().to_vec(), None, 0)],
            (ranges, _) => ranges.to_vec(),
        }
    }

    /// A page with the state that each change replaced.
    pub async fn page_with_previous_state(&self, query: &Query) -> Result<ChangePage, Error> {
        let (mut listed, mut count, mut bytes) = (self.page(query).await?, 0, 0);
        for changes in listed.changes.chunks_mut(MAX_CONCURRENT_READS) {
            if bytes < MAX_PAGE_BYTES {
                let reads: Vec<_> = changes
                    .iter_mut()
                    .map(|one| self.cluster.add_previous_state(&mut one.effect, query.with_values))
                    .collect();
                try_join_all(reads).await?;
                count += changes.len();
                bytes += changes.iter().map(|change| effect_bytes(&change.effect)).sum::<usize>();
            }
        }
        if count < listed.changes.len() {
            listed.changes.truncate(count);
            listed.next = listed.changes.last().map(Change::cursor);
        }
        listed
            .changes
            .retain(|one| !query.only_deletions || one.effect.size.is_none() || one.effect.marks_for_deletion());
        Ok(listed)
    }

    /// Reads one page without previous values. If the watch asked for them, the member would read one for every change,
    /// even for changes outside the page.
    async fn page(&self, query: &Query) -> Result<ChangePage, Error> {
        let before = query.after.as_ref().map_or((u64::MAX, 0), |after| (after.revision, after.sub));
        let (floor, last) = (self.first, before.0.saturating_sub(u64::from(before.1 == 0)).min(self.last));
        let start = last.saturating_sub(REVISIONS_PER_WATCH - 1).max(floor);
        if last < floor {
            return Ok(ChangePage { changes: Vec::new(), next: None, first: last + 1 });
        }
        // The newest matches, their size, and whether an older one was dropped.
        let kept = Mutex::new((BTreeMap::<(u64, u32), Effect>::new(), 0, false));
        let visit = |sub: u32, new: FoundKey, _: Option<FoundKey>| {
            let position = (new.mod_revision, sub);
            if position >= before || !query.keys.contains(&new.key) {
                return ControlFlow::Continue(());
            }
            let (effects, bytes, has_more) = &mut *kept.lock().unwrap_or_else(PoisonError::into_inner);
            let effect = effect_from_event(sub, new, query.with_values);
            if query.only_deletions && !is_deletion(&effect) {
                return ControlFlow::Continue(());
            }
            *bytes += effect_bytes(&effect);
            *bytes -= effects.insert(position, effect).as_ref().map_or(0, effect_bytes);
            while effects.len() > query.limit || (*bytes > MAX_PAGE_BYTES && effects.len() > 1) {
                *bytes -= effects.pop_first().map_or(0, |(_, effect)| effect_bytes(&effect));
                *has_more = true;
            }
            ControlFlow::Continue(())
        };
        let only_deletions = query.only_deletions && !self.has_marks;
        let filter = Filter { ranges: self.watched_ranges(&query.keys), only_deletions, ..Filter::default() };
        let LiveCluster { id, live, through, .. } = self.cluster;
        let first = live.visit_changes(through, &filter, &(start..=last), &visit).await;
        let first = first.map_err(|error| unresponsive_error(id, &error))?;
        let (effects, _, has_more) = kept.into_inner().unwrap_or_else(PoisonError::into_inner);
        let changes: Vec<Change> = effects.into_values().rev().map(live_change).collect();
        let older = (first == start && start > floor).then(|| Cursor {
            timeline: CURRENT_TIMELINE.to_owned(),
            revision: first,
            sub: 0,
        });
        Ok(ChangePage { next: changes.last().filter(|_| has_more).map(Change::cursor).or(older), changes, first })
    }
}

fn effect_bytes(effect: &Effect) -> usize {
    effect.key.len() + effect.values.iter().flatten().map(Vec::len).sum::<usize>()
}

/// Adds the state that a change replaced.
pub(super) fn set_previous_state(effect: &mut Effect, previous: &FoundKey, with_value: bool) {
    let FoundKey { key, value, mod_revision, lease, .. } = previous;
    (effect.previous_size, effect.previous_revision) = (Some(value.len() as u64), *mod_revision);
    (effect.traits[1], effect.values[1]) =
        (ValueTraits::from_value(key, value), with_value.then(|| truncate_for_display(value).to_vec()));
    effect.was_permanent = *lease == 0;
    effect.lease = if effect.size.is_some() { effect.lease } else { *lease };
}

/// Whether some of the keys may be Kubernetes objects, which are stored below one of `roots`.
pub(super) fn may_be_kubernetes_objects(keys: &KeySelector, roots: &[Vec<u8>]) -> bool {
    matches!(keys, KeySelector::Objects { .. })
        || roots.iter().any(|root| root.starts_with(keys.lowest_key()) || keys.lowest_key().starts_with(root))
}

pub(super) fn effect_from_event(sub: u32, new: FoundKey, with_value: bool) -> Effect {
    Effect {
        revision: new.mod_revision,
        sub,
        lease: new.lease,
        created: new.create_revision,
        size: (new.version > 0).then_some(new.value.len() as u64),
        traits: [ValueTraits::from_value(&new.key, &new.value), ValueTraits::default()],
        values: [(with_value && new.version > 0).then(|| truncate_for_display(&new.value).to_vec()), None],
        key: new.key,
        ..Effect::default()
    }
}

fn live_change(effect: Effect) -> Change {
    Change { timeline: CURRENT_TIMELINE.to_owned(), effect, origin: Origin::default() }
}

impl ChangeSource<'_> {
    /// The changes from a cluster lack the state that they replaced, until [`Self::add_previous_state`].
    pub async fn page(&self, query: &Query) -> Result<ChangePage, Error> {
        match self {
            Self::Index(history, id) => {
                let (changes, has_more) = history.changes(id, query.clone()).await.map_err(history_unreadable_error)?;
                Ok(ChangePage { next: changes.last().filter(|_| has_more).map(Change::cursor), changes, first: 0 })
            }
            Self::Live(window) => window.page(query).await,
        }
    }

    /// Adds the facts about the state that a change replaced. If `with_values` is set, also adds at least the previous
    /// value.
    pub async fn add_previous_state(&self, change: &mut Change, with_values: bool) -> Result<(), Error> {
        let (history, id) = match self {
            Self::Live(window) => {
                return window.cluster.add_previous_state(&mut change.effect, with_values).await.map(drop);
            }
            Self::Index(..) if !with_values => return Ok(()),
            Self::Index(history, id) => (history, id),
        };
        let mut page = vec![change.clone()];
        match history.add_values(id, &mut page, VALUE_READ_TIMEOUT).await {
            IndexingState::Running(_) => Err(refusal!(
                ResourceUnavailable,
                "The deleted object is still being read from the archive. Repeat the command.",
                "仍在从归档中读取被删除的对象。请重新执行该命令。"
            )),
            IndexingState::Failed(reason) => Err(history_unreadable_error(reason)),
            IndexingState::Done | IndexingState::Behind => {
                change.effect.values = page.pop().map_or_default(|read| read.effect.values);
                Ok(())
            }
        }
    }

    /// The last change of a key before `revision` in `timeline`. From a live cluster, only puts can be found.
    pub async fn change_before(&self, key: &[u8], timeline: &str, revision: u64) -> Result<Option<Change>, Error> {
        let Self::Live(RevisionWindow { cluster, .. }) = self else {
            let after = Some(Cursor { timeline: timeline.to_owned(), revision, sub: 0 });
            let query = Query { after, ..Query::newest(KeySelector::One(key.to_vec()), 1) };
            return Ok(self.page(&query).await?.changes.pop().filter(|change| change.timeline == timeline));
        };
        let Some(Some(written)) = cluster.key_at(key, revision.saturating_sub(1).max(1)).await? else {
            return Ok(None);
        };
        let mut effect = effect_from_event(0, written, false);
        Ok(cluster.add_previous_state(&mut effect, false).await?.then(|| live_change(effect)))
    }
}
