//! Finds the revision that an undo returns to, and the place to read it from.

use std::sync::Arc;

use cetcd_api::{Error, actions::UndoEtcdKeysRequest, structures::EtcdPointInTime};
use cetcd_cluster::Target;
use cetcd_core::{
    Instance, InstanceId,
    backup::{Branch, Snapshot},
};
use cetcd_history::{Cursor, Keys, Query};
use cetcd_undo::{Changes, Request, Selection, Source};

use super::{
    super::{
        changes::{CURRENT, Cluster},
        etcd_users::invalid,
        history::no_archive,
        index::Reach,
        keyspace,
        polls::Known,
        rows::named::{self, Lookup},
    },
    Chosen, Ready, Sentence, UndoJob, notes, of_changes,
    parameters::{self, given},
    search::Finder,
    source::{Histories, Running, fork},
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
            histories.own.clear();
        }
        let (mut notes, mut snapshot) = (Vec::new(), None);
        let changes = Changes { ids: undo.change_ids.clone().unwrap_or_default(), ..Changes::default() };
        let ids = changes.ids.iter().map(|id| named::parse("ChangeIds", id)).collect::<Result<Vec<_>, _>>()?;
        let (source, revision) = if let Some(before) = ids.iter().map(|id| id.first - 1).min() {
            if time.is_some()
                || given(undo.snapshot_name.as_ref()).is_some()
                || revision.is_some_and(|own| own != before)
            {
                return Err(invalid(
                    "ChangeIds",
                    "cannot be combined with a time, a snapshot or another revision",
                    "不能与时间、快照或其他修订版本同时使用",
                ));
            }
            // The timeline can be confirmed or doubted between two repetitions.
            let chosen = known.target.as_ref().map(|chosen| chosen.source.clone());
            (chosen.map_or_else(|| histories.source_of(timeline.as_deref(), &ids), Ok)?, before)
        } else if let Some(name) = given(undo.snapshot_name.as_ref()) {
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
            let finder = Finder { service: self, instance, cluster, selection: &selection, timelines: &histories.own };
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
                    if preview.is_none() && undo.reverse.is_none() {
                        let timeline =
                            if let Source::Timeline(one) = &source { Some(one) } else { histories.own.first() };
                        notes.extend(self.time_after(&instance.id, timeline, revision, known).await);
                    }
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
            known.target =
                Some(Chosen { source: source.clone(), revision, notes: notes.clone(), spans: Arc::default() });
            (source, revision)
        };
        let unnamed = if ids.is_empty() { histories.source(None, revision) } else { histories.source_of(None, &ids) };
        let timeline = match &source {
            Source::Timeline(timeline) => Some(timeline.clone()),
            Source::Cluster if !matches!(unnamed, Ok(Source::Cluster)) => Some(CURRENT.to_owned()),
            Source::Cluster | Source::Snapshot(_) => None,
        };
        let (branch, other_timelines) = (histories.branch.clone(), histories.others.clone());
        let request = Request { selection, changes, source, revision, branch, options, preview, reverse: undo.reverse };
        let mut job =
            UndoJob { instance: instance.id.clone(), request, through: through.to_vec(), snapshot, other_timelines };
        // A plan outlasts the history of its changes.
        if let Some(past) = self.past.as_deref().filter(|_| !ids.is_empty())
            && !past.is_planned(&job).await
        {
            let chosen = if let Some(chosen) = known.target.clone() {
                Ok(chosen)
            } else {
                let lookup = Lookup {
                    instance: &instance.id,
                    history: self.history.as_deref(),
                    cluster: Some(cluster),
                    histories: &histories,
                    source: &job.request.source,
                    roots: &self.all_roots(instance).await,
                    since: known.since,
                };
                Box::pin(of_changes::choose(&lookup, &ids, revision)).await?
            };
            match chosen {
                Ok(chosen) => {
                    Chosen { notes, spans: job.request.changes.spans, .. } = known.target.insert(chosen).clone();
                }
                Err(progress) => return Ok(Err(progress)),
            }
        }
        Ok(Ok(Resolved { job, timeline, notes }))
    }

    /// Says when the first write after a revision happened, if the index knows that or soon will.
    async fn time_after(
        &self,
        id: &InstanceId,
        timeline: Option<&String>,
        revision: u64,
        known: &Known,
    ) -> Option<Sentence> {
        let (history, timeline) = (self.history.as_deref()?, timeline?);
        let after = Some(Cursor { timeline: timeline.clone(), revision: revision + 2, sub: 0 });
        history.refresh(id, known.since, Reach::Newest, super::HOLD_WITHIN).await;
        let next =
            history.changes(id, Query { after, ..Query::newest(Keys::Prefix(Vec::new()), 1) }).await.ok()?.0.pop()?;
        (next.timeline == *timeline && next.effect.revision == revision + 1).then(|| notes::after_target(&next))
    }

    /// Uses only cetcd's records, so that an undo does not depend on the backup storage.
    pub(in super::super) async fn histories(
        &self,
        context: &Context,
        instance: &Instance,
        cluster_id: u64,
        current: u64,
    ) -> Histories {
        let status = self.view.status(&instance.id).unwrap_or_default();
        let branch = Branch::id_of(instance, &status, cluster_id);
        let record = self
            .within(super::HOLD_WITHIN, self.archive_state(&instance.id))
            .await
            .and_then(Result::ok)
            .unwrap_or_default();
        let (archive, snapshots) = (record.summary(), self.view.snapshots_of(&instance.id));
        let mut timelines = archive.timelines.iter().map(|timeline| &timeline.id);
        let running = Running {
            cluster_id,
            branch,
            revision: current,
            fork: fork(&status),
            was_recovered: status.recovered.is_some(),
            has_diverged: record.shipped.diverged,
            continued: timelines.rfind(|id| record.is_continued(id, instance, &status, context.now)).cloned(),
            ancestry: self.view.ancestry(&instance.id),
        };
        Histories::of(
            running,
            &self.restorable(&instance.id, &snapshots, &[], &archive),
            &archive.timelines,
            &snapshots,
        )
    }

    fn snapshot_for_undo(
        &self,
        context: &Context,
        instance: &Instance,
        name: &str,
        revision: Option<u64>,
    ) -> Result<Arc<Snapshot>, Error> {
        let snapshots = self.visible_snapshots(context, instance.id.as_str())?;
        // Unlike a restore, an undo may want the keys of a safety backup, so `latest` includes those.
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
