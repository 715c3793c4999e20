//! Finds the revision that an undo returns to, and the place to read it from.

use std::sync::Arc;

use cetcd_api::{Error, actions::UndoEtcdKeysRequest, structures::EtcdPointInTime};
use cetcd_cluster::Target;
use cetcd_core::{
    Instance, Status,
    backup::{Branch, Snapshot},
};
use cetcd_undo::{
    Request, Selection, Source,
    branches::{Branches, Copy},
};

use super::{
    super::{
        changes::{CURRENT, Cluster},
        etcd_users::invalid,
        history::no_archive,
        keyspace,
        polls::Known,
    },
    Chosen, Ready, Sentence, UndoJob, errors, notes,
    parameters::{self, given},
    search::Finder,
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
pub(super) type Moment = (Option<String>, u64);

/// The histories of an instance.
struct Histories {
    /// The ID of the running cluster's.
    branch: String,
    branches: Branches,
    /// The timelines that the running cluster is known to continue, and those that it is known not to.
    timelines: [Vec<String>; 2],
}

/// The revision after which the cluster's history is its own.
fn fork(status: &Status) -> u64 {
    let restored = status.restored.as_ref().map(|restored| (restored.at, status.revision));
    let recovered = status.recovered.as_ref().map(|recovered| (recovered.at, recovered.from.revision));
    restored.max(recovered).filter(|_| !status.has_lost_history()).map_or(0, |(_, revision)| revision.unsigned_abs())
}

impl Service {
    pub(super) async fn resolve_undo(
        &self,
        context: &Context,
        instance: &Instance,
        through: &[Target],
        undo: &UndoEtcdKeysRequest,
        time: Option<&str>,
        known: &mut Known,
    ) -> Result<Ready<Resolved>, Error> {
        let (cluster, cluster_id) = self.cluster_for_undo(&instance.id, through).await?;
        if known.head.is_some_and(|(id, revision)| id != cluster_id || revision > cluster.current) {
            *known = Known::now();
        }
        let cluster = Cluster { current: known.head.get_or_insert((cluster_id, cluster.current)).1, ..cluster };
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
        } else if let Some(chosen) = known.target.clone() {
            notes = chosen.notes;
            (chosen.source, chosen.revision)
        } else {
            let finder =
                Finder { service: self, instance, cluster, selection: &selection, timelines: &histories.timelines[0] };
            let given = match (revision, time) {
                (Some(revision), None) => Some((timeline, revision)),
                (None, Some(time)) => Some(Box::pin(self.revision_at(instance, time, timeline)).await?),
                (None, None) if options.only_deleted && undo.reverse.is_none() && timeline.is_none() => None,
                _ => return Err(invalid("Revision", "give either this or `Time`", "须与 `Time` 二选一")),
            };
            let moment = match given {
                None => Box::pin(finder.before_last_deletion(known, &mut notes)).await?,
                Some((timeline, revision)) => {
                    let source = histories.source(timeline.as_deref(), revision)?;
                    let is_first = preview.is_none() && undo.reverse.is_none() && source == Source::Cluster;
                    let moved = match &selection {
                        Selection::Objects(..) if is_first => {
                            Box::pin(finder.outside_deletion(revision, known, &mut notes)).await?
                        }
                        _ => Ok(revision),
                    };
                    moved.map(|moved| (timeline, moved))
                }
            };
            let (source, revision) = match moment {
                Ok((timeline, revision)) => (histories.source(timeline.as_deref(), revision)?, revision),
                Err(progress) => return Ok(Err(progress)),
            };
            known.target = Some(Chosen { source: source.clone(), revision, notes: notes.clone() });
            (source, revision)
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
        Ok(Ok(Resolved { job, timeline, notes }))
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
