//! Finds the revision that an undo returns to, and the place to read it from.

use std::sync::Arc;

use cetcd_api::{Error, actions::UndoEtcdKeysRequest, structures::EtcdPointInTime};
use cetcd_cluster::Target;
use cetcd_core::{
    Instance, Status,
    backup::{Branch, Snapshot},
};
use cetcd_history::{Cursor, Keys, Query};
use cetcd_kube_storage::{
    layout::{OPENSHIFT, Roots},
    object::is_deleting,
    undo::Subject,
};
use cetcd_undo::{
    Request, Selection, Source,
    branches::{Branches, Copy},
};

use super::{
    super::{
        changes::{CURRENT, Cluster, Log, MAX_DEPTH, WINDOW},
        clusters::unresponsive,
        deletion::{Found, Search, is_container, start},
        etcd_users::invalid,
        history::{Indexing, WAIT, began, no_archive, unreadable},
        keyspace,
    },
    Sentence, UndoJob, errors, notes,
    parameters::{self, given},
};
use crate::{
    Context, Service,
    handlers::{archive::archive_error, backups::moment::resolve},
};

pub(super) struct Resolved {
    pub job: UndoJob,
    /// The timeline that later requests must name.
    pub timeline: Option<String>,
    pub notes: Vec<Sentence>,
}

/// A revision, and its timeline if that is known.
type Moment = (Option<String>, u64);

/// The histories of an instance.
struct Histories {
    /// The ID of the running cluster's.
    branch: String,
    branches: Branches,
    /// The timelines that the running cluster is known to continue, and those that it is known not to.
    timelines: [Vec<String>; 2],
}

/// The result of a search for a deletion.
enum Lookup<'a> {
    Found(Log<'a>, Box<Found>),
    Absent,
    /// It may be in the gap that begins here.
    Hidden(Cursor),
    /// The index is not current yet.
    Indexing,
}

/// The revision after which the cluster's history is its own.
fn fork(status: &Status) -> u64 {
    let restored = status.restored.as_ref().map(|restored| (restored.at, status.revision));
    let recovered = status.recovered.as_ref().map(|recovered| (recovered.at, recovered.from.revision));
    restored.max(recovered).filter(|_| !status.has_lost_history()).map_or(0, |(_, revision)| revision.unsigned_abs())
}

impl Service {
    /// Returns `None` while the history that names the revision is being indexed.
    pub(super) async fn resolve_undo(
        &self,
        context: &Context,
        instance: &Instance,
        through: &[Target],
        undo: &UndoEtcdKeysRequest,
        time: Option<&str>,
    ) -> Result<Option<Resolved>, Error> {
        let (cluster, cluster_id) = self.cluster_for_undo(&instance.id, through).await?;
        let selection = parameters::selection(undo, cluster).await?;
        let options = parameters::options(undo, &selection)?;
        let mut histories = self.histories(context, instance, cluster_id, cluster.current).await;
        let (timeline, revision) =
            (given(undo.timeline.as_ref()).map(str::to_owned), Some(undo.revision).filter(|revision| *revision > 0));
        let preview = Some(undo.preview_revision).filter(|preview| *preview > 0);
        if timeline.is_some() && (preview.is_some() || undo.reverse.is_some()) {
            // The preview returned a timeline only if it read from that, and later requests must find its plan.
            histories.timelines[0].clear();
        }
        let (mut notes, mut snapshot) = (Vec::new(), None);
        let (source, revision) = if let Some(name) = given(undo.snapshot_name.as_ref()) {
            if time.is_some() || timeline.is_some() {
                return Err(invalid(
                    "SnapshotName",
                    "cannot be combined with a time or a timeline",
                    "不能与时间或时间线同时使用",
                ));
            }
            snapshot = match self.snapshot_for_undo(context, instance, name, revision) {
                // The plan outlasts its snapshot.
                Err(_) if revision.is_some() && (preview.is_some() || undo.reverse.is_some()) => None,
                found => Some(found?),
            };
            let own = snapshot.as_ref().and_then(|snapshot| Some(snapshot.contents.as_ref()?.revision.unsigned_abs()));
            notes.extend((options.only_deleted && undo.reverse.is_none()).then(notes::start_unseen));
            (
                Source::Snapshot(snapshot.as_ref().map_or(name, |snapshot| &snapshot.name).to_owned()),
                revision.or(own).unwrap_or(1).max(1),
            )
        } else {
            let given = match (revision, time) {
                (Some(revision), None) => Some((timeline, revision)),
                (None, Some(time)) => Some(Box::pin(self.revision_at(instance, time, timeline)).await?),
                (None, None) if options.only_deleted && undo.reverse.is_none() && timeline.is_none() => None,
                _ => return Err(invalid("Revision", "give either this or `Time`", "须与 `Time` 二选一")),
            };
            let moment = match given {
                None => Box::pin(self.before_last_deletion(instance, cluster, &selection, &mut notes)).await?,
                Some((timeline, revision)) => {
                    let source = histories.source(timeline.as_deref(), revision)?;
                    let is_first = preview.is_none() && undo.reverse.is_none() && source == Source::Cluster;
                    let moved = match &selection {
                        Selection::Objects(..) if is_first => {
                            Box::pin(self.outside_deletion(instance, cluster, &selection, revision, &mut notes)).await?
                        }
                        _ => revision,
                    };
                    Some((timeline, moved))
                }
            };
            let Some((timeline, revision)) = moment else { return Ok(None) };
            (histories.source(timeline.as_deref(), revision)?, revision)
        };
        let timeline = match &source {
            Source::Timeline(timeline) => Some(timeline.clone()),
            Source::Cluster if histories.branches.choose(revision) != Ok(Source::Cluster) => Some(CURRENT.to_owned()),
            Source::Cluster | Source::Snapshot(_) => None,
        };
        let Histories { branch, timelines: [_, other_timelines], .. } = histories;
        let request = Request { selection, source, revision, branch, options, preview, reverse: undo.reverse };
        let job =
            UndoJob { instance: instance.id.clone(), request, through: through.to_vec(), snapshot, other_timelines };
        Ok(Some(Resolved { job, timeline, notes }))
    }

    /// Uses only cetcd's records, so that an undo does not depend on the backup storage.
    async fn histories(&self, context: &Context, instance: &Instance, cluster_id: u64, current: u64) -> Histories {
        let status = self.view.status(&instance.id).unwrap_or_default();
        let branch = Branch::id_of(instance, &status, cluster_id);
        let record = self
            .within(super::HOLD_WITHIN, self.archive_state(&instance.id))
            .await
            .and_then(Result::ok)
            .unwrap_or_default();
        let archive = record.summary();
        let (mut timelines, mut others) = ([Vec::new(), Vec::new()], Vec::new());
        for timeline in archive.timelines.iter().rev() {
            // An earlier release recorded no branch, and a new timeline may not have its first base yet.
            let is_newest = archive.timelines.last().is_some_and(|last| last.id == timeline.id);
            let seems_own =
                timeline.cluster_id.is_none_or(|own| own == cluster_id) && (is_newest || status.recovered.is_none());
            let is_own = timeline.branch.as_ref().map_or(seems_own, |own| own.id == branch);
            // Only a running watch shows that an attached cluster was not replaced. Otherwise that is unknown.
            let is_watched = cetcd_archive::is_watched(&timeline.id);
            let is_own = is_own && !(is_watched && is_newest && record.shipped.diverged);
            if !is_own || !is_watched || record.is_continued(&timeline.id, instance, &status, context.now) {
                timelines[usize::from(!is_own)].push(timeline.id.clone());
            }
            others.extend(archive.spans.iter().filter(|span| !is_own && span.timeline == timeline.id).map(|span| {
                Copy {
                    branch: timeline.branch.as_ref().map_or(&timeline.id, |own| &own.id).clone(),
                    source: Source::Timeline(timeline.id.clone()),
                    revisions: span.from.revision.unsigned_abs()..=span.to.revision.unsigned_abs(),
                }
            }));
        }
        let mut snapshots = self.view.snapshots_of(&instance.id);
        snapshots.sort_by_key(|snapshot| snapshot.contents.as_ref().map(|contents| contents.revision));
        for snapshot in snapshots.iter().filter(|snapshot| !snapshot.deleting) {
            if let Some((own, contents)) =
                snapshot.branch().filter(|own| own.id != branch).zip(snapshot.contents.as_ref())
            {
                let (source, revisions) =
                    (Source::Snapshot(snapshot.name.clone()), 0..=contents.revision.unsigned_abs());
                others.push(Copy { branch: own.id.clone(), source, revisions });
            }
        }
        Histories { branch, branches: Branches { current, fork: fork(&status), others }, timelines }
    }

    fn snapshot_for_undo(
        &self,
        context: &Context,
        instance: &Instance,
        name: &str,
        revision: Option<u64>,
    ) -> Result<Arc<Snapshot>, Error> {
        let snapshots = self.visible_snapshots(context, instance.id.as_str())?;
        let newest =
            || snapshots.iter().filter(|snapshot| snapshot.is_good()).max_by(|a, b| a.order().cmp(&b.order())).cloned();
        let snapshot = keyspace::find(&snapshots, &instance.id, name)
            .or_else(|error| newest().filter(|_| name == "latest").ok_or(error))?;
        let last = snapshot
            .contents
            .as_ref()
            .filter(|_| snapshot.is_stored())
            .map(|contents| contents.revision.unsigned_abs());
        let last = last.ok_or_else(|| crate::handlers::backups::snapshots::not_taken(&snapshot))?;
        if revision.is_some_and(|revision| revision > last.max(1)) {
            return Err(invalid(
                "Revision",
                &format!("the snapshot ends at revision {last}"),
                &format!("该快照只到修订版本 {last}"),
            ));
        }
        Ok(snapshot)
    }

    /// Returns the timeline and the revision at `time`.
    async fn revision_at(&self, instance: &Instance, time: &str, timeline: Option<String>) -> Result<Moment, Error> {
        let is_without_archive = instance.spec.meta.archive_days.is_none();
        self.await_archived(&instance.id, time).await?;
        let archive = self.archive(&instance.id).await.map_err(|error| {
            if is_without_archive && error.code() == cetcd_api::Code::OperationDenied {
                self.needs_archive(&instance.id, time.parse().ok())
            } else {
                error
            }
        })?;
        let catalog = archive.catalog().await.map_err(archive_error)?;
        if is_without_archive && catalog.timelines.is_empty() {
            return Err(self.needs_archive(&instance.id, time.parse().ok()));
        }
        let timeline = timeline.filter(|timeline| timeline != CURRENT);
        let wanted = EtcdPointInTime { time: Some(time.to_owned()), timeline, ..Default::default() };
        let moment = resolve(&archive, &catalog, &wanted).await?;
        let timeline = catalog.timeline(&moment.timeline).ok_or_else(|| no_archive(&instance.id))?;
        // The moment is the mark of that time, or an end of its span. Any other position has other data.
        let mark = archive.mark_at(timeline, time.parse().unwrap_or(moment.time)).await.map_err(archive_error)?;
        let ends = timeline.spans().into_iter().flat_map(|span| [span.from, span.to]);
        let points = ends.chain(mark.map(cetcd_archive::Mark::point)).filter(|point| point.index == moment.index);
        let revision = points.map(|point| point.revision.max(1)).max().ok_or_else(|| {
            invalid(
                "Time",
                "the archive has no certain revision for it; give `Revision`",
                "归档无法确定该时间的修订版本，请改用 `Revision`",
            )
        })?;
        Ok((Some(moment.timeline), revision.unsigned_abs()))
    }

    /// Returns `None` while history is being indexed.
    async fn before_last_deletion(
        &self,
        instance: &Instance,
        cluster: Cluster<'_>,
        selection: &Selection,
        notes: &mut Vec<Sentence>,
    ) -> Result<Option<Moment>, Error> {
        let roots = roots_of(selection, cluster).await?;
        let mut search = search(selection, &roots);
        // If the namespace itself is well, the most recent deletion is that of something in it.
        if let Selection::Objects(Subject::Namespace(namespace), root) = selection {
            let live = cluster.key_at(search.keys.first(), 0).await?.flatten();
            if live.is_some_and(|found| is_deleting(&found.value) != Some(true)) {
                search = Search { keys: objects(&roots, root, Some(namespace), None), roots: &roots, named: None };
            }
        }
        let (log, found) = match self.look_up(instance, cluster, &search, MAX_DEPTH).await? {
            Lookup::Found(log, found) => (log, *found),
            Lookup::Indexing => return Ok(None),
            Lookup::Absent => return Err(self.no_deletion(instance)),
            Lookup::Hidden(gap) => return Err(self.deletion_in_gap(&instance.id, &gap)),
        };
        let first = found.burst_start(log, &roots).await?;
        // One command deletes the objects of a namespace one by one. For a key or a prefix, only the last deletion is meant.
        let is_namespace = matches!(selection, Selection::Objects(Subject::Namespace(_), _));
        let deletion = if is_namespace { found.origin(log, &roots).await? } else { found.change.clone() };
        let (revision, is_seen) = began(log, &roots, &deletion).await?;
        let is_container = is_container(&roots, &deletion);
        let (count, last) = (found.burst.count, found.change.effect.revision);
        if is_namespace && !is_container && first < last {
            notes.push(notes::burst(count + 1, first, last));
            return Ok(Some((Some(deletion.timeline), first - 1)));
        }
        notes.push(notes::deletion(&deletion, revision, is_seen));
        notes.extend((count > 0 && first < revision && !is_container).then(|| notes::nearby(count, first - 1)));
        Ok(Some((Some(deletion.timeline), revision - 1)))
    }

    /// Moves a given revision that lies within the subject's deletion to before its start.
    async fn outside_deletion(
        &self,
        instance: &Instance,
        cluster: Cluster<'_>,
        selection: &Selection,
        revision: u64,
        notes: &mut Vec<Sentence>,
    ) -> Result<u64, Error> {
        let roots = roots_of(selection, cluster).await?;
        let began = match self.look_up(instance, cluster, &search(selection, &roots), WINDOW).await {
            Ok(Lookup::Found(log, found))
                if found.change.effect.size.is_some() || revision < found.change.effect.revision =>
            {
                start(log, &roots, &found.change).await?.filter(|began| *began <= cluster.current)
            }
            _ => None,
        };
        let note = match began {
            Some(began) if began <= revision => Some(notes::moved(revision, began)),
            Some(began) => (began > revision + 1).then(|| notes::earlier_target(began)),
            None => Some(notes::start_unseen()),
        };
        notes.extend(note);
        Ok(began.map_or(revision, |began| revision.min(began - 1)))
    }

    /// Searches the cluster, which needs no replay, and then the archive. Without an archive, it reads `depth` revisions.
    async fn look_up<'a>(
        &'a self,
        instance: &Instance,
        cluster: Cluster<'a>,
        search: &Search<'_>,
        depth: u64,
    ) -> Result<Lookup<'a>, Error> {
        let live = Log::Live(cluster, if instance.spec.meta.archive_days.is_some() { WINDOW } else { depth });
        let (recent, first) = search.run(live).await?;
        let is_complete = match &recent {
            Some(found) => {
                !found.is_routine && !found.burst.is_cut && start(live, search.roots, &found.change).await?.is_some()
            }
            None => false,
        };
        let recent = recent.map(Box::new);
        let Some(history) = self.history.as_deref().filter(|_| !is_complete) else {
            return Ok(recent.map_or(Lookup::Absent, |found| Lookup::Found(live, found)));
        };
        let (id, index) = (cluster.id, Log::Index(history, cluster.id));
        let indexing = history.refresh_until_now(id, WAIT).await;
        let (coverage, (archived, _)) = (history.coverage(id).await.map_err(unreadable)?, search.run(index).await?);
        let newest = index.page(&Query::newest(Keys::Prefix(Vec::new()), 1)).await?.changes.pop();
        // Nothing is hidden after the deletion that the cluster showed, or from its first revision on.
        let shown = recent.as_ref().filter(|found| !found.is_routine);
        let seen_from = shown.map_or(first, |found| found.change.effect.revision + 1);
        let is_current = indexing == Indexing::Done && instance.spec.meta.archive_days.is_some();
        let end =
            newest.map(|newest| Cursor { revision: newest.effect.revision + 1, sub: 0, timeline: newest.timeline });
        let has_tail = is_current || end.as_ref().is_some_and(|end| end.revision >= seen_from);
        let gaps: Vec<Cursor> =
            coverage.gaps.into_iter().map(|gap| gap.cursor).chain(end.filter(|_| !has_tail)).collect();
        if let Some(found) = archived.as_ref().filter(|found| !found.is_routine || (recent.is_none() && is_current)) {
            let Cursor { timeline, revision, .. } = found.change.cursor();
            let has_gap = !has_tail || gaps.iter().any(|gap| gap.timeline == timeline && gap.revision > revision);
            // A gap cannot hide the deletion of a key that has not been seen since.
            let is_one = search.named.is_some() || matches!(search.keys, Keys::One(_));
            let last = index.page(&Query::newest(Keys::One(found.change.effect.key.clone()), 1)).await?.changes.pop();
            let stayed_away = is_one && is_current && last.is_some_and(|last| last.cursor() == found.change.cursor());
            let is_shown = shown.is_none_or(|shown| shown.change.effect.revision <= revision);
            // The index is built from its newest part on, so it can have the answer long before it is complete.
            if is_shown && (!has_gap || stayed_away) {
                return Ok(archived.map_or(Lookup::Absent, |found| Lookup::Found(index, Box::new(found))));
            }
        }
        Ok(match (indexing, recent, gaps.into_iter().next_back()) {
            (Indexing::Running, ..) => Lookup::Indexing,
            (_, Some(found), gap) if !found.is_routine || gap.is_none() => Lookup::Found(live, found),
            (Indexing::Failed(reason), ..) => return Err(unreadable(reason)),
            (.., gap) => gap.map_or(Lookup::Absent, Lookup::Hidden),
        })
    }
}

impl Histories {
    fn source(&self, timeline: Option<&str>, revision: u64) -> Result<Source, Error> {
        match timeline {
            Some(timeline) if timeline == CURRENT || self.timelines[0].iter().any(|own| own == timeline) => {
                Ok(Source::Cluster)
            }
            Some(timeline) => Ok(Source::Timeline(timeline.to_owned())),
            None => self.branches.choose(revision).map_err(|sources| errors::ambiguous_revision(revision, &sources)),
        }
    }
}

async fn roots_of(selection: &Selection, cluster: Cluster<'_>) -> Result<Roots, Error> {
    let root = match selection {
        Selection::Objects(_, root) => Some(root.clone()),
        Selection::Key(key) | Selection::Prefix(key) => cetcd_undo::roots::of_key(cluster.live, cluster.through, key)
            .await
            .map_err(|error| unresponsive(cluster.id, &error))?,
    };
    Ok(root.map_or_else(Roots::default, |root| Roots::with(&root)))
}

fn objects(roots: &Roots, root: &[u8], namespace: Option<&String>, name: Option<&String>) -> Keys {
    let prefix = if root == OPENSHIFT[0] { b"/" } else { root }.to_vec();
    Keys::Objects { roots: roots.clone(), prefix, namespace: namespace.cloned(), name: name.cloned() }
}

fn search<'a>(selection: &'a Selection, roots: &'a Roots) -> Search<'a> {
    let (keys, named) = match selection {
        Selection::Key(key) => (Keys::One(key.clone()), None),
        Selection::Prefix(prefix) => (Keys::Prefix(prefix.clone()), None),
        Selection::Objects(subject @ Subject::Namespace(name), root) => {
            (Keys::One([root, b"namespaces/".as_slice(), name.as_bytes()].concat()), Some(subject))
        }
        Selection::Objects(subject @ Subject::Object(object, _), root) => {
            (objects(roots, root, None, object.name.as_ref()), Some(subject))
        }
    };
    Search { keys, roots, named }
}
