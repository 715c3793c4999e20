//! Finds the deletion that an undo should revert. Searches the index first, and the live cluster if the index cannot
//! decide.

use std::time::{Duration, Instant};

use cetcd_api::{Error, Text};
use cetcd_core::Instance;
use cetcd_history::{Cursor, KeySelector, Query};
use cetcd_kube_storage::{
    layout::{OPENSHIFT_ROOTS, Roots},
    name::Name,
    object::is_deleting,
    resources,
    undo::Subject,
};
use cetcd_undo::Selection;
use jiff::Timestamp;

use super::{
    super::{
        changes::{
            ChangeSource, LiveCluster, MAX_WATCH_DEPTH, REVISIONS_PER_WATCH, RevisionWindow, may_be_kubernetes_objects,
        },
        clusters::unresponsive_error,
        deletion::{DeletionQuery, FoundDeletion, deletion_start_revision, last_write_if_marked},
        history::{deletion_start_or_guess, history_unreadable_error},
        index::{INDEX_WAIT_TIMEOUT, IndexScope, IndexingState, KeyHistory, ReadStep},
        polls::PollState,
    },
    ReadyOrProgress, SnapshotDeletion, SnapshotDeletionSearch, errors, notes,
    target::TimelineRevision,
    unindexed::find_lone_deletion,
    volumes::NamespacedDeletion,
};
use crate::{ReadProgress, Service};

/// How long to wait for an index that is nearly current and still making progress, before the cluster is searched
/// instead.
const INDEX_CATCH_UP_TIMEOUT: Duration = Duration::from_mins(1);

/// The result of a search for a deletion.
enum SearchResult<'a> {
    Found(ChangeSource<'a>, Box<FoundDeletion>),
    Absent,
    /// The deletion may be before this time. The index has dropped earlier changes to stay within its size limit.
    Dropped(Timestamp),
    /// The deletion may be in the gap in history that begins here.
    Hidden(Cursor),
    /// The index is not current yet.
    Indexing(ReadProgress),
}

/// The search of one request.
pub(super) struct DeletionFinder<'a> {
    pub service: &'a Service,
    pub instance: &'a Instance,
    /// The cluster at the revision of the first request.
    pub cluster: LiveCluster<'a>,
    pub selection: &'a Selection,
    /// The timelines that the cluster is known to continue.
    pub timelines: &'a [String],
}

/// The result of asking the index first.
enum IndexSearchResult<'a> {
    Decides(SearchResult<'a>),
    /// The index has every change from this revision on, and no matching deletion other than routine ones. The flag is
    /// set if it has a routine one.
    HasNoneFrom(u64, bool),
    Unsure,
}

impl<'a> DeletionFinder<'a> {
    pub async fn revision_before_last_deletion(
        &self,
        known: &mut PollState,
        notes: &mut Vec<Text>,
    ) -> Result<ReadyOrProgress<TimelineRevision>, Error> {
        let Self { service, instance, cluster, selection, .. } = *self;
        let roots = roots_for_selection(selection, cluster).await?;
        let mut search = search_for_selection(cluster, selection, &roots);
        // If the namespace itself is not being deleted, look for the most recent deletion inside it.
        if let Selection::Objects(Subject::Namespace(namespace), root) = selection {
            let live = cluster.key_at(search.keys.lowest_key(), 0).await?.flatten();
            if live.is_some_and(|found| is_deleting(&found.value) != Some(true)) {
                search = DeletionQuery {
                    cluster,
                    keys: object_keys(&roots, root, Some(namespace), None),
                    roots: &roots,
                    named: None,
                };
            }
        }
        let lookup = Box::pin(self.find_deletion(&search, MAX_WATCH_DEPTH, known)).await?;
        let is_unseen = match &lookup {
            SearchResult::Found(ChangeSource::Live(_), found) => found.is_routine,
            other => matches!(other, SearchResult::Absent),
        };
        if is_unseen {
            match self.search_snapshots(&search).await {
                Ok(Some(stored)) => return Err(errors::deletion_compacted(&stored)),
                Ok(None) => {}
                Err(progress) => return Ok(Err(progress)),
            }
        }

        let (log, found) = match lookup {
            SearchResult::Found(log, found) => (log, *found),
            SearchResult::Indexing(progress) => return Ok(Err(progress)),
            SearchResult::Dropped(time) => return Err(errors::deletion_not_in_index(time)),
            SearchResult::Absent => return Err(service.no_deletion_found_error(instance)),
            SearchResult::Hidden(gap) => return Err(service.deletion_in_gap_error(&instance.id, &gap)),
        };
        let FoundDeletion { change: mut deletion, mut row, .. } = found;
        if let (Selection::Objects(Subject::Namespace(_), _), Some(own)) = (selection, &row) {
            let key = Name::from_key(&roots, &deletion.effect.key).and_then(|name| name.namespace_key());
            // The namespace has been created again since, or its deletion was stopped.
            if let Some(mark) = last_write_if_marked(log, key, &deletion.timeline, own.id.first + 1).await? {
                (deletion, row) = (mark, None);
            }
        }
        let whole = row.as_ref().filter(|row| row.id.first < deletion.effect.revision);
        let mut revision = if let Some(row) = whole {
            notes.push(notes::latest_deletions_used(row));
            row.id.first
        } else {
            let (revision, is_seen) = deletion_start_or_guess(log, &roots, &deletion).await?;
            let first = match log {
                ChangeSource::Index(..) => {
                    log.change_before(&deletion.effect.key, &deletion.timeline, revision + 1).await?
                }
                ChangeSource::Live(_) => None,
            };
            notes.push(notes::deletion_start(first.as_ref().unwrap_or(&deletion), revision, is_seen));
            revision
        };
        if let Selection::Objects(Subject::Namespace(namespace), root) = selection {
            let start = Cursor { revision, ..deletion.cursor() };
            let inside =
                NamespacedDeletion { root, namespace, keys: object_keys(&roots, root, Some(namespace), None), start };
            if let Some(mark) = Box::pin(inside.first_volume_mark(log, cluster)).await? {
                notes.push(notes::marked_volumes_included(&mark));
                revision = mark.revision;
            }
        }
        notes.extend(row.as_ref().filter(|row| !row.neighbours.is_empty()).map(notes::earlier_deletions_excluded));
        Ok(Ok((Some(deletion.timeline), revision - 1)))
    }

    /// Searches the snapshots that still have the revisions which the history budget compacted.
    async fn search_snapshots(&self, search: &DeletionQuery<'_>) -> ReadyOrProgress<Option<SnapshotDeletion>> {
        let snapshots = self.service.pre_compaction_snapshots(&self.instance.id);
        let Some(past) = self.service.past.as_deref().filter(|_| !snapshots.is_empty()) else { return Ok(None) };
        past.find_deletion_in_snapshots(&SnapshotDeletionSearch {
            snapshots,
            keys: search.keys.clone(),
            roots: search.roots.clone(),
        })
        .await
    }

    /// If `revision` lies within the deletion of the selected object or namespace, returns the revision just before
    /// that deletion began.
    pub async fn move_before_deletion_start(
        &self,
        revision: u64,
        known: &mut PollState,
        notes: &mut Vec<Text>,
    ) -> Result<ReadyOrProgress<u64>, Error> {
        let Self { cluster, selection, .. } = *self;
        let roots = roots_for_selection(selection, cluster).await?;
        let began = match Box::pin(self.find_deletion(
            &search_for_selection(cluster, selection, &roots),
            REVISIONS_PER_WATCH,
            known,
        ))
        .await
        {
            Ok(SearchResult::Indexing(progress)) if known.recent.is_none() => return Ok(Err(progress)),
            Ok(SearchResult::Found(log, found))
                if found.change.effect.size.is_some() || revision < found.change.effect.revision =>
            {
                deletion_start_revision(log, &roots, &found.change).await?.filter(|began| *began <= cluster.current)
            }
            _ => None,
        };
        let note = match began {
            Some(began) if began <= revision => Some(notes::target_moved_before_deletion(revision, began)),
            Some(began) => (began > revision + 1).then(|| notes::target_precedes_deletion(began)),
            None => Some(notes::deletion_start_unknown()),
        };
        notes.extend(note);
        Ok(Ok(began.map_or(revision, |began| revision.min(began - 1))))
    }

    /// Searches the changes after the index's last gap, if they reach the cluster's revision.
    async fn search_newest_index_range(
        &self,
        history: &'a dyn KeyHistory,
        search: &DeletionQuery<'_>,
        since: Instant,
    ) -> Result<IndexSearchResult<'a>, Error> {
        let LiveCluster { id, current, .. } = self.cluster;
        let indexing = history.refresh(id, since, IndexScope::Newest, INDEX_WAIT_TIMEOUT).await;
        let coverage = history.coverage(id).await.map_err(history_unreadable_error)?;
        let Some((timeline, revisions)) = coverage.newest.clone().filter(|(one, _)| self.timelines.contains(one))
        else {
            return Ok(IndexSearchResult::Unsure);
        };
        if *revisions.end() < current {
            let is_near = revisions.end() + REVISIONS_PER_WATCH >= current && since.elapsed() < INDEX_CATCH_UP_TIMEOUT;
            return Ok(match indexing {
                IndexingState::Running(progress)
                    if is_near && !matches!(progress.step, ReadStep::Wait | ReadStep::Replay) =>
                {
                    IndexSearchResult::Decides(SearchResult::Indexing(progress))
                }
                _ => IndexSearchResult::Unsure,
            });
        }
        let index = ChangeSource::Index(history, id);
        let (found, _) = search.run(index, Some(Cursor { timeline, revision: current + 1, sub: 0 })).await?;
        let found = match found.filter(|one| coverage.is_in_newest(&one.change.timeline, one.change.effect.revision)) {
            Some(found) if !found.is_routine => found,
            routine => return Ok(IndexSearchResult::HasNoneFrom(*revisions.start(), routine.is_some())),
        };
        let is_cut = search.named.is_none() && !coverage.gaps.is_empty() && found.may_begin_before(*revisions.start());
        let is_whole = !is_cut && deletion_start_revision(index, search.roots, &found.change).await?.is_some();
        Ok(if is_whole {
            IndexSearchResult::Decides(SearchResult::Found(index, Box::new(found)))
        } else {
            IndexSearchResult::Unsure
        })
    }

    async fn search_cluster(
        &self,
        window: RevisionWindow<'_>,
        search: &DeletionQuery<'_>,
    ) -> Result<(Option<Box<FoundDeletion>>, u64), Error> {
        let ranges = match self.selection {
            Selection::Objects(Subject::Object(object, _), root) if object.built_in_resource().is_none() => {
                cetcd_undo::ranges::without_built_in_resources(search.keys.lowest_key(), root)
            }
            _ => window.namespace_ranges(&search.keys).await?,
        };
        let has_marks = may_be_kubernetes_objects(&search.keys, search.roots.all());
        let (found, first) =
            search.run(ChangeSource::Live(RevisionWindow { ranges: &ranges, has_marks, ..window }), None).await?;
        Ok((found.map(Box::new), first))
    }

    /// The cluster is searched at most once for all repetitions of a request, and at most `depth` revisions back.
    async fn find_deletion(
        &self,
        search: &DeletionQuery<'_>,
        depth: u64,
        known: &mut PollState,
    ) -> Result<SearchResult<'a>, Error> {
        let (history, began) = (self.service.history.as_deref(), Instant::now());
        let archiving = history.filter(|_| self.instance.spec.meta.archive_days.is_some());
        // An attached cluster is spared this watch, because the index will have the deletion shortly.
        if let Some(history) = archiving.filter(|_| self.instance.spec.hosting.is_hosted())
            && !std::mem::replace(&mut known.has_searched_unindexed, true)
            && let Some((window, found)) =
                Box::pin(find_lone_deletion(history, self.cluster, search, self.timelines)).await
        {
            return Ok(SearchResult::Found(ChangeSource::Live(window), Box::new(found)));
        }

        let archived = match archiving {
            // An undo must not depend on the index. If the cluster cannot help either, the error recurs below.
            Some(history) => Box::pin(self.search_newest_index_range(history, search, known.since))
                .await
                .unwrap_or(IndexSearchResult::Unsure),
            None => IndexSearchResult::Unsure,
        };
        let (last, has_routine) = match archived {
            IndexSearchResult::Decides(lookup) => return Ok(lookup),
            IndexSearchResult::HasNoneFrom(first, has_routine) => (first - 1, has_routine),
            IndexSearchResult::Unsure => (u64::MAX, false),
        };
        let window = RevisionWindow::new(self.cluster, depth, 0..=last);
        let (recent, first) = match &known.recent {
            Some(recent) => recent.clone(),
            None => known.recent.insert(Box::pin(self.search_cluster(window, search)).await?).clone(),
        };
        let (live, recent) = (ChangeSource::Live(window), recent.filter(|found| !(found.is_routine && has_routine)));
        let is_complete = match &recent {
            Some(found) => {
                let is_cut = first > 2 && found.may_begin_before(first);
                !found.is_routine
                    && !is_cut
                    && deletion_start_revision(live, search.roots, &found.change).await?.is_some()
            }
            None => false,
        };
        let Some(history) = history.filter(|_| !is_complete) else {
            return Ok(recent.map_or(SearchResult::Absent, |found| SearchResult::Found(live, found)));
        };
        match history
            .refresh(self.cluster.id, known.since, IndexScope::All, INDEX_WAIT_TIMEOUT.saturating_sub(began.elapsed()))
            .await
        {
            IndexingState::Running(progress) => Ok(SearchResult::Indexing(progress)),
            indexing => {
                Box::pin(self.choose_index_or_cluster_result(history, indexing, search, live, (recent, first))).await
            }
        }
    }

    /// Chooses between the result from the whole index and `recent`, which the live cluster gave for the revisions from
    /// `first` on.
    async fn choose_index_or_cluster_result(
        &self,
        history: &'a dyn KeyHistory,
        indexing: IndexingState,
        search: &DeletionQuery<'_>,
        live: ChangeSource<'a>,
        (recent, first): (Option<Box<FoundDeletion>>, u64),
    ) -> Result<SearchResult<'a>, Error> {
        let (instance, id) = (self.instance, self.cluster.id);
        let (index, coverage) =
            (ChangeSource::Index(history, id), history.coverage(id).await.map_err(history_unreadable_error)?);
        let (archived, _) = search.run(index, None).await?;
        let absent =
            coverage.period.from.filter(|_| coverage.is_shortened).map_or(SearchResult::Absent, SearchResult::Dropped);
        let newest = index.page(&Query::newest(KeySelector::Prefix(Vec::new()), 1)).await?.changes.pop();
        // The cluster has shown all changes after the deletion that it found, or otherwise all from its first revision
        // on.
        let shown = recent.as_ref().filter(|found| !found.is_routine);
        let seen_from = shown.map_or(first, |found| found.change.effect.revision + 1);
        let is_current = indexing == IndexingState::Done && instance.spec.meta.archive_days.is_some();
        let end =
            newest.map(|newest| Cursor { revision: newest.effect.revision + 1, sub: 0, timeline: newest.timeline });
        let has_tail = is_current || end.as_ref().is_some_and(|end| end.revision >= seen_from);
        let gaps: Vec<Cursor> =
            coverage.gaps.into_iter().map(|gap| gap.cursor).chain(end.filter(|_| !has_tail)).collect();
        if let Some(found) = archived.as_ref().filter(|found| !found.is_routine || (recent.is_none() && is_current)) {
            let Cursor { timeline, revision, .. } = found.change.cursor();
            let has_gap = !has_tail || gaps.iter().any(|gap| gap.timeline == timeline && gap.revision > revision);
            // A gap cannot hide the deletion of a key that has not been seen since.
            let is_one = search.named.is_some() || matches!(search.keys, KeySelector::One(_));
            let last =
                index.page(&Query::newest(KeySelector::One(found.change.effect.key.clone()), 1)).await?.changes.pop();
            let stayed_away = is_one && is_current && last.is_some_and(|last| last.cursor() == found.change.cursor());
            let is_shown = shown.is_none_or(|shown| shown.change.effect.revision <= revision);
            if is_shown && (!has_gap || stayed_away) {
                return Ok(archived.map_or(SearchResult::Absent, |found| SearchResult::Found(index, Box::new(found))));
            }
        }
        Ok(match (indexing, recent, gaps.into_iter().next_back()) {
            (_, Some(found), gap) if !found.is_routine || gap.is_none() => SearchResult::Found(live, found),
            (IndexingState::Failed(reason), ..) => return Err(history_unreadable_error(reason)),
            (.., gap) => gap.map_or(absent, SearchResult::Hidden),
        })
    }
}

async fn roots_for_selection(selection: &Selection, cluster: LiveCluster<'_>) -> Result<Roots, Error> {
    let root = match selection {
        Selection::Objects(_, root) => Some(root.clone()),
        Selection::Key(key) | Selection::Prefix(key) => {
            cetcd_undo::roots::find_root_of_key(cluster.live, cluster.through, key)
                .await
                .map_err(|error| unresponsive_error(cluster.id, &error))?
        }
    };
    Ok(root.map_or_else(Roots::default, |root| Roots::known_roots_with(&root)))
}

fn object_keys(roots: &Roots, root: &[u8], namespace: Option<&String>, name: Option<&String>) -> KeySelector {
    let prefix = if root == OPENSHIFT_ROOTS[0] { b"/" } else { root }.to_vec();
    KeySelector::Objects { roots: roots.clone(), prefix, namespace: namespace.cloned(), name: name.cloned() }
}

fn search_for_selection<'a>(cluster: LiveCluster<'a>, selection: &'a Selection, roots: &'a Roots) -> DeletionQuery<'a> {
    let (keys, named) = match selection {
        Selection::Key(key) => (KeySelector::One(key.clone()), None),
        Selection::Prefix(prefix) => (KeySelector::Prefix(prefix.clone()), None),
        Selection::Objects(subject @ Subject::Namespace(name), root) => {
            (KeySelector::One([root, b"namespaces/".as_slice(), name.as_bytes()].concat()), Some(subject))
        }
        Selection::Objects(subject @ Subject::Object(object, _), root) => {
            let mut keys = object_keys(roots, root, None, object.name.as_ref());
            if let (KeySelector::Objects { prefix, .. }, Some(resource)) = (&mut keys, object.built_in_resource()) {
                *prefix = resources::key_prefix(root, resource);
            }
            (keys, Some(subject))
        }
    };
    DeletionQuery { cluster, keys, roots, named }
}
