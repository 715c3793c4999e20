//! Finds the revision that an undo returns to, and the place to read it from.

use std::sync::Arc;

use cetcd_api::{Error, Text, actions::UndoEtcdKeysRequest, structures::EtcdPointInTime, text};
use cetcd_cluster::Target;
use cetcd_core::{Instance, InstanceId, recorded::backup::Snapshot};
use cetcd_history::{Cursor, KeySelector, Query, rows::ChangeId};
use cetcd_undo::{Changes, Request, Selection, Source};

use super::{
    super::{
        changes::{CURRENT_TIMELINE, LiveCluster},
        etcd_users::invalid_parameter,
        history::no_archive,
        index::IndexScope,
        keyspace,
        polls::PollState,
        roots::Freshness,
        rows::named::ChangeLookup,
    },
    ReadyOrProgress, UndoJob, UndoTarget,
    aim::{RequestedMoment, RequestedTarget, is_pinned_to_preview},
    notes, of_changes,
    parameters::{self, non_empty},
    search::DeletionFinder,
    source::{Histories, RunningCluster, fork_revision},
};
use crate::{
    Context, Service,
    handlers::{archive::archive_error, backups::moment::resolve_point_in_time},
};

pub(super) struct ResolvedUndo {
    pub job: UndoJob,
    /// The timeline that later requests must name.
    pub timeline: Option<String>,
    pub notes: Vec<Text>,
}

/// A revision, and its timeline if that is known.
pub(super) type TimelineRevision = (Option<String>, u64);

impl UndoTarget {
    fn at_revision(source: Source, revision: u64) -> Self {
        Self { source, revision, notes: Vec::new(), spans: Arc::default() }
    }

    fn in_snapshot(name: &str, revision: Option<u64>, found: Option<&Snapshot>) -> Self {
        let name = found.map_or(name, |snapshot| &snapshot.name);
        let last = found.and_then(|snapshot| Some(snapshot.contents.as_ref()?.revision.unsigned_abs()));
        Self::at_revision(Source::Snapshot(name.to_owned()), revision.or(last).unwrap_or(1).max(1))
    }
}

/// Looks up the target of one request in the cluster, the index and the archive.
struct TargetResolver<'a> {
    service: &'a Service,
    instance: &'a Instance,
    cluster: LiveCluster<'a>,
    undo: &'a UndoEtcdKeysRequest,
    histories: Histories,
}

impl TargetResolver<'_> {
    async fn resolve_moment(
        &self,
        when: RequestedMoment<'_>,
        selection: &Selection,
        known: &mut PollState,
    ) -> Result<ReadyOrProgress<UndoTarget>, Error> {
        let Self { service, instance, cluster, undo, ref histories } = *self;
        let finder = DeletionFinder { service, instance, cluster, selection, timelines: &histories.own };
        let named = non_empty(undo.timeline.as_ref()).map(str::to_owned);
        let mut notes = Vec::new();

        let (timeline, mut revision) = match when {
            RequestedMoment::Revision(revision) => (named, revision),
            RequestedMoment::Time(time) => Box::pin(service.revision_at(instance, time, named)).await?,
            RequestedMoment::BeforeLastDeletion => {
                match Box::pin(finder.revision_before_last_deletion(known, &mut notes)).await? {
                    Ok(moment) => moment,
                    Err(progress) => return Ok(Err(progress)),
                }
            }
        };

        // The first preview adds the time of a requested target to the notes. If the target is within a deletion, it is
        // moved to before that deletion began.
        if when != RequestedMoment::BeforeLastDeletion && !is_pinned_to_preview(undo) {
            let source = histories.source_for_revision(timeline.as_deref(), revision)?;
            let indexed = if let Source::Timeline(one) = &source { Some(one) } else { histories.own.first() };
            notes.extend(service.next_write_time_note(&instance.id, indexed, revision, known).await);

            if source == Source::Cluster && matches!(selection, Selection::Objects(..)) {
                revision = match Box::pin(finder.move_before_deletion_start(revision, known, &mut notes)).await? {
                    Ok(moved) => moved,
                    Err(progress) => return Ok(Err(progress)),
                };
            }
        }

        let source = histories.source_for_revision(timeline.as_deref(), revision)?;
        Ok(Ok(UndoTarget { notes, ..UndoTarget::at_revision(source, revision) }))
    }

    /// Reads the writes of the changes, unless an earlier repetition has.
    async fn resolve_change_writes(
        &self,
        ids: &[ChangeId],
        request: &Request,
        known: &PollState,
    ) -> Result<ReadyOrProgress<UndoTarget>, Error> {
        if let Some(chosen) = &known.target {
            return Ok(Ok(chosen.clone()));
        }

        let lookup = ChangeLookup {
            instance: &self.instance.id,
            history: self.service.history.as_deref(),
            cluster: Some(self.cluster),
            histories: &self.histories,
            source: &request.source,
            roots: &self.service.all_kubernetes_roots(self.instance, Freshness::Present).await,
            imports: &self.service.recorded_imports(&self.instance.id).await,
            since: known.since,
        };
        Box::pin(of_changes::resolve_change_ids(&lookup, ids, request.revision)).await
    }
}

impl Service {
    /// Turns a request into a job. `known` keeps the findings while the client repeats the request.
    pub(super) async fn resolve_undo(
        &self,
        context: &Context,
        instance: &Instance,
        through: &[Target],
        undo: &UndoEtcdKeysRequest,
        time: Option<&str>,
        known: &mut PollState,
    ) -> Result<ReadyOrProgress<ResolvedUndo>, Error> {
        if !is_pinned_to_preview(undo) && known.head.is_none() {
            Box::pin(self.await_import_requests(instance, undo)).await;
        }
        let (cluster, cluster_id) = self.cluster_for_undo(&instance.id, through).await?;
        let cluster = LiveCluster { current: known.pin_revision(cluster_id, cluster.current), ..cluster };
        let selection = parameters::parse_selection(undo, cluster).await?;
        let options = parameters::parse_options(undo, &selection)?;
        let aim = RequestedTarget::from_request(undo, time, options.only_deleted)?;

        let mut histories = self.load_histories(context, instance, cluster_id, cluster.current).await;
        let timeline = non_empty(undo.timeline.as_ref());
        if timeline.is_some() && is_pinned_to_preview(undo) {
            // The preview returned a timeline only if it read from that, and later requests must find its plan.
            histories.own.clear();
        }
        let resolver = TargetResolver { service: self, instance, cluster, undo, histories };

        let mut snapshot = None;
        let UndoTarget { source, revision, mut notes, .. } = match (&aim, &known.target) {
            // Keep the first choice, because whether the cluster continues a timeline may be judged differently between
            // repetitions.
            (_, Some(chosen)) => chosen.clone(),
            (RequestedTarget::Changes { ids, before }, None) => {
                UndoTarget::at_revision(resolver.histories.source_for_changes(timeline, ids)?, *before)
            }
            (&RequestedTarget::Snapshot { name, revision }, None) => {
                snapshot = match self.snapshot_for_undo(context, instance, name, revision) {
                    // An existing plan still works after its snapshot was deleted.
                    Err(_) if revision.is_some() && is_pinned_to_preview(undo) => None,
                    found => Some(found?),
                };
                let mut chosen = UndoTarget::in_snapshot(name, revision, snapshot.as_deref());
                chosen
                    .notes
                    .extend((options.only_deleted && undo.reverse.is_none()).then(notes::deletion_start_unknown));
                chosen
            }
            (&RequestedTarget::Moment(when), None) => {
                match Box::pin(resolver.resolve_moment(when, &selection, known)).await? {
                    Ok(chosen) => known.target.insert(chosen).clone(),
                    Err(progress) => return Ok(Err(progress)),
                }
            }
        };

        let ids = aim.change_ids();
        let timeline = resolver.histories.timeline_to_pin(&source, ids, revision);
        let request = Request {
            selection,
            changes: Changes { ids: undo.change_ids.clone().unwrap_or_default(), ..Changes::default() },
            source,
            revision,
            branch: resolver.histories.branch.clone(),
            options,
            preview: Some(undo.preview_revision).filter(|preview| *preview > 0),
            reverse: undo.reverse,
        };
        let other_timelines = resolver.histories.others.clone();
        let mut job =
            UndoJob { instance: instance.id.clone(), request, through: through.to_vec(), snapshot, other_timelines };

        // An existing plan still works after the history of its changes is gone, so read the writes only if there is no
        // plan.
        if let Some(past) = self.past.as_deref().filter(|_| !ids.is_empty())
            && !past.is_planned(&job).await
        {
            let chosen = match Box::pin(resolver.resolve_change_writes(ids, &job.request, known)).await? {
                Ok(chosen) => known.target.insert(chosen).clone(),
                Err(progress) => return Ok(Err(progress)),
            };
            notes = chosen.notes;
            job.request.changes.spans = chosen.spans;
        }
        Ok(Ok(ResolvedUndo { job, timeline, notes }))
    }

    /// A note with the time of the first write after `revision`, if the index has that write or gets it shortly.
    async fn next_write_time_note(
        &self,
        id: &InstanceId,
        timeline: Option<&String>,
        revision: u64,
        known: &PollState,
    ) -> Option<Text> {
        let (history, timeline) = (self.history.as_deref()?, timeline?);
        let after = Some(Cursor { timeline: timeline.clone(), revision: revision + 2, sub: 0 });
        history.refresh(id, known.since, IndexScope::Newest, super::STORE_TIMEOUT).await;
        let next = history
            .changes(id, Query { after, ..Query::newest(KeySelector::Prefix(Vec::new()), 1) })
            .await
            .ok()?
            .0
            .pop()?;
        (next.timeline == *timeline && next.effect.revision == revision + 1)
            .then(|| notes::first_change_after_target(&next))
    }

    /// Uses only cetcd's records, so that an undo does not depend on the backup storage.
    pub(in super::super) async fn load_histories(
        &self,
        context: &Context,
        instance: &Instance,
        cluster_id: u64,
        current: u64,
    ) -> Histories {
        let status = self.view.status(&instance.id).unwrap_or_default();
        let branch = status.branch().filter(|own| own.cluster_id == cluster_id).unwrap_or_default().id;
        let record = self
            .with_timeout(super::STORE_TIMEOUT, self.archive_state(&instance.id))
            .await
            .and_then(Result::ok)
            .unwrap_or_default();
        let (archive, snapshots) = (record.summary(), self.view.snapshots_of(&instance.id));
        let mut timelines = archive.timelines.iter().map(|timeline| &timeline.id);
        let running = RunningCluster {
            cluster_id,
            branch,
            revision: current,
            fork: fork_revision(&status),
            was_recovered: status.recovered.is_some(),
            has_diverged: record.shipped.diverged,
            continued: timelines
                .rfind(|id| record.is_continued_by_cluster(id, instance, &status, context.now))
                .cloned(),
            ancestry: self.view.ancestry(&instance.id),
        };
        Histories::new(
            running,
            &self.compute_restorable(&instance.id, &snapshots, &[], &archive),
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
        let newest = || {
            snapshots
                .iter()
                .filter(|snapshot| snapshot.is_good())
                .max_by(|a, b| a.sort_key().cmp(&b.sort_key()))
                .cloned()
        };
        let snapshot = keyspace::find_usable_snapshot(&snapshots, &instance.id, name)
            .or_else(|error| newest().filter(|_| name == "latest").ok_or(error))?;
        let last = snapshot
            .contents
            .as_ref()
            .filter(|_| snapshot.is_stored())
            .map(|contents| contents.revision.unsigned_abs());
        let last = last.ok_or_else(|| crate::handlers::backups::snapshots::not_completed_error(&snapshot))?;
        if revision.is_some_and(|revision| revision > last.max(1)) {
            return Err(invalid_parameter(
                "Revision",
                text!("the snapshot ends at revision {last}", "该快照只到修订版本 {last}"),
            ));
        }
        Ok(snapshot)
    }

    /// Returns the timeline and the revision at `time`.
    async fn revision_at(
        &self,
        instance: &Instance,
        time: &str,
        timeline: Option<String>,
    ) -> Result<TimelineRevision, Error> {
        let is_without_archive = instance.spec.meta.archive_days.is_none();
        self.await_archived(&instance.id, time).await?;
        let archive = self.open_archive(&instance.id).await.map_err(|error| {
            if is_without_archive && error.code() == cetcd_api::Code::OperationDenied {
                self.time_needs_archive_error(&instance.id, time.parse().ok())
            } else {
                error
            }
        })?;
        let catalog = archive.catalog().await.map_err(archive_error)?;
        if is_without_archive && catalog.timelines.is_empty() {
            return Err(self.time_needs_archive_error(&instance.id, time.parse().ok()));
        }
        let timeline = timeline.filter(|timeline| timeline != CURRENT_TIMELINE);
        let wanted = EtcdPointInTime { time: Some(time.to_owned()), timeline, ..Default::default() };
        let moment = resolve_point_in_time(&archive, &catalog, &wanted).await?;
        let timeline = catalog.timeline(&moment.timeline).ok_or_else(|| no_archive(&instance.id))?;
        // The moment is the mark of that time, or an end of its span. Any other position has other data.
        let mark = archive.mark_at(timeline, time.parse().unwrap_or(moment.time)).await.map_err(archive_error)?;
        let ends = timeline.spans().into_iter().flat_map(|span| [span.from, span.to]);
        let points = ends.chain(mark.map(cetcd_archive::Mark::point)).filter(|point| point.index == moment.index);
        let revision = points.map(|point| point.revision.max(1)).max().ok_or_else(|| {
            invalid_parameter(
                "Time",
                text!(
                    "the archive has no certain revision for it; give `Revision`",
                    "归档无法确定该时间的修订版本，请改用 `Revision`"
                ),
            )
        })?;
        Ok((Some(moment.timeline), revision.unsigned_abs()))
    }
}
