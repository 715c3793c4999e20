//! DescribeEtcdUndo and UndoEtcdKeys. See `docs/design/history.md#undo`.

mod aim;
mod commands;
mod context;
mod errors;
mod imports;
mod notes;
mod of_changes;
mod parameters;
mod search;
pub(super) mod source;
mod target;
mod unindexed;
mod volumes;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Code, Effect, Error, Text,
    actions::{
        DescribeEtcdUndo, DescribeEtcdUndoRequest, DescribeEtcdUndoResponse, UndoEtcdKeys, UndoEtcdKeysRequest,
        UndoEtcdKeysResponse,
    },
    structures::{EtcdKeyUndo, EtcdUndoGroup, EtcdUndoSummary},
};
use cetcd_cluster::{Target, undo::UndoAccess};
use cetcd_core::{Instance, InstanceId, recorded::backup::Snapshot};
use cetcd_etcd::keyspace::escape;
use cetcd_history::KeySelector;
use cetcd_kube_storage::{
    layout::Roots,
    undo::{Goal, STOP_DELETION_STAGE},
};
use cetcd_undo::{Group, Operation, Page, Request, Selection, Skip, State, Step, Summary, room::QuotaEstimate};

use self::target::ResolvedUndo;
use super::{
    changes::LiveCluster,
    clusters::{unconfirmed_write_error, unresponsive_error},
    history::{no_archive, to_api_value_with_limit},
    keys::decode_key_parameter,
    rows::undos::WriteRecorder,
};
use crate::{Context, Handler, KeyAccess, ReadProgress, Service, dry_run, handlers::lookup::format_api_time};

const MAX_PREVIEW_VALUE_BYTES: usize = 4096;
/// How long a request waits for the store to record what it needs.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);
/// A snapshot is kept this long after the last request that waited for it.
const SNAPSHOT_HOLD_DURATION: jiff::SignedDuration = jiff::SignedDuration::from_mins(10);
/// The name of that hold.
const SNAPSHOT_HOLD_NAME: &str = "undo";
/// The delay between stopping a namespace's deletion and writing its objects back. A deletion in progress does not
/// check its namespace again, so the undo waits until it has probably finished.
const DELAY_AFTER_STOPPING_DELETION: Duration = Duration::from_secs(5);

/// A result, or the progress of the work that it waits for.
type ReadyOrProgress<T> = Result<T, ReadProgress>;

/// The target of an undo, with the notes on how it was chosen.
#[derive(Clone)]
pub(super) struct UndoTarget {
    source: cetcd_undo::Source,
    revision: u64,
    notes: Vec<Text>,
    /// The writes of the changes that the request names.
    spans: Arc<[cetcd_undo::Span]>,
}

/// An undo, and what is needed to plan it.
#[derive(Clone)]
pub struct UndoJob {
    /// The instance.
    pub instance: InstanceId,
    /// The undo.
    pub request: Request,
    /// The instance's members.
    pub through: Vec<Target>,
    /// The snapshot that the request names, unless it has been deleted.
    pub snapshot: Option<Arc<Snapshot>>,
    /// The timelines that the running cluster does not continue.
    pub other_timelines: Vec<String>,
}

/// A search for the most recent deletion of some keys in the revisions that snapshots have.
#[derive(Clone, PartialEq)]
pub struct SnapshotDeletionSearch {
    /// The snapshots, newest first.
    pub snapshots: Vec<Arc<Snapshot>>,
    /// The keys.
    pub keys: KeySelector,
    /// The roots of the Kubernetes objects among them.
    pub roots: Roots,
}

/// A deletion that only a snapshot has.
#[derive(Clone)]
pub struct SnapshotDeletion {
    /// The snapshot's name.
    pub snapshot: String,
    /// The deletion's first revision.
    pub revision: u64,
}

/// Plans undos, and keeps the plans.
#[async_trait]
pub trait UndoPlanner: Send + Sync + 'static {
    /// Access to the revisions of the running clusters.
    fn live_clusters(&self) -> &dyn UndoAccess;

    /// Starts the plan unless it exists, and waits briefly. Returns `None` while it is being built.
    async fn plan(&self, job: &UndoJob) -> Result<Option<Summary>, Arc<cetcd_undo::Error>>;

    /// Starts the search unless it runs, and waits briefly. Returns its progress until it has finished.
    async fn find_deletion_in_snapshots(
        &self,
        search: &SnapshotDeletionSearch,
    ) -> Result<Option<SnapshotDeletion>, ReadProgress>;

    /// Whether this replica has the plan, or that of the undo which is reversed.
    async fn is_planned(&self, job: &UndoJob) -> bool;

    /// The progress of a plan that is being built.
    fn progress(&self, job: &UndoJob) -> ReadProgress;

    /// Returns the steps after the key `after`, and the cost of all steps that are known to be done.
    async fn page(&self, job: &UndoJob, after: Option<Vec<u8>>) -> cetcd_undo::Result<(Page, u64)>;

    /// Records that the undo has begun, and that the steps up to the cost `spent` are done.
    async fn record_progress(&self, job: &UndoJob, spent: u64) -> cetcd_undo::Result<()>;
}

/// A plan, and one page of it.
struct PlanPage {
    job: UndoJob,
    summary: Summary,
    page: Page,
    /// The cost of the steps that are not done.
    remaining: u64,
}

impl PlanPage {
    fn next_cursor(&self) -> Option<String> {
        self.page.steps.last().filter(|_| self.page.has_more).map(|last| BASE64_STANDARD.encode(&last.key))
    }
}

fn to_api_step(step: &Step, skip: Option<Skip>, with_values: bool) -> EtcdKeyUndo {
    let value = |state: &State| {
        to_api_value_with_limit(state.value.len() as u64, with_values.then_some(&state.value), MAX_PREVIEW_VALUE_BYTES)
    };
    let edited = step.edited_value().map(|value| State { value, ..State::default() });
    EtcdKeyUndo {
        key: escape(&step.key),
        operation: step.operation().as_str().to_owned(),
        skip_reason: skip.map(|skip| skip.as_str().to_owned()),
        current: step.current.as_ref().map(value),
        wanted: edited.as_ref().or(step.wanted.as_ref()).map(value),
    }
}

fn to_api_group(group: &Group) -> EtcdUndoGroup {
    EtcdUndoGroup {
        kind: group.kind.clone(),
        operation: group.operation.as_str().to_owned(),
        skip_reason: group.skip.map(|skip| skip.as_str().to_owned()),
        count: group.count,
    }
}

impl Handler<DescribeEtcdUndo> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdUndoRequest,
    ) -> Result<DescribeEtcdUndoResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        self.require_key_name_access(context, &request.instance_id)?;
        let (id, past) = (&instance.id, self.past.as_deref().ok_or_else(|| no_archive(&instance.id))?);
        let (undo, through) = (parameters::apply_request_from_preview(&request), self.member_targets(&instance).await?);
        let time_text = request.time.as_deref().filter(|time| !time.is_empty());
        let mut response = DescribeEtcdUndoResponse { preparing: true, ..Default::default() };
        let mut poll = self.polls.start_or_resume(context, &request);
        let resolved =
            Box::pin(self.resolve_undo(context, &instance, &through, &undo, time_text, &mut poll.known)).await?;
        let resolved = match resolved {
            Ok(ready) => ready,
            Err(progress) => {
                return Ok(DescribeEtcdUndoResponse { progress: Some(poll.request_repeat(progress)), ..response });
            }
        };
        let ResolvedUndo { job, timeline, mut notes } = resolved;
        (response.revision, response.timeline) = (job.request.revision, timeline);
        response.branch = Some(job.request.branch.clone()).filter(|branch| !branch.is_empty());
        let batch = match Box::pin(self.load_plan_page(context, &instance, job, &undo)).await? {
            Ok(ready) => ready,
            Err(progress) => {
                return Ok(DescribeEtcdUndoResponse { progress: Some(poll.request_repeat(progress)), ..response });
            }
        };
        (response.preparing, response.next, response.preview_revision) =
            (false, batch.next_cursor(), batch.summary.preview);
        let (steps, summary) = (&batch.page.steps, &batch.summary);
        if request.check == Some(true) {
            let removed = cetcd_undo::find_reverted_steps(past.live_clusters(), &through, steps)
                .await
                .map_err(|error| unresponsive_error(id, &error))?;
            let removed = steps.iter().zip(removed).filter(|(_, reason)| reason.is_some());
            response.changes = removed.map(|(step, reason)| to_api_step(step, reason, false)).collect();
            return Ok(response);
        }
        response.changes =
            steps.iter().map(|step| to_api_step(step, step.decision.skip, request.with_values == Some(true))).collect();
        if undo.after.as_deref().is_none_or(str::is_empty) {
            let room = self.check_quota_room(past, &instance, &batch).await?;
            let lacks_room = !room.is_enough() && !parameters::allows_no_room(&undo);
            notes.extend(notes::for_plan(summary, &batch.job.request, room));
            notes.extend(lacks_room.then(|| errors::quota_exceeded_text(id, room)));
            let snapshot = batch.job.snapshot.as_ref();
            let pinned = UndoEtcdKeysRequest {
                revision: response.revision,
                timeline: response.timeline.clone(),
                snapshot_name: snapshot.map(|snapshot| snapshot.name.clone()).or(undo.snapshot_name),
                ..undo
            };
            response.summary = Some(EtcdUndoSummary {
                matched_count: summary.matched,
                groups: summary.groups.iter().map(to_api_group).collect(),
                notes: notes.into_iter().map(|text| context.language.select(text)).collect(),
                snapshot_name: snapshot.map(|snapshot| snapshot.name.clone()),
                snapshot_time: snapshot.map(|snapshot| format_api_time(snapshot.taken_at())),
                needed_bytes: room.needed,
                free_bytes: room.free,
                lacks_room,
                stops_deletion: summary.stops_deletion,
                needs_check: summary.needs_check,
                remaining_count: summary.remaining.count,
                remaining: summary.remaining.names.clone(),
                left_alone_count: summary.edited.count + summary.added.count,
                commands: commands::commands_for_plan(summary, &pinned, context.language),
            });
        }
        Ok(response)
    }
}

impl Handler<UndoEtcdKeys> for Service {
    async fn handle(&self, context: &Context, request: UndoEtcdKeysRequest) -> Result<UndoEtcdKeysResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        context.require_effect(Effect::WRITES_KEYS, &context.instance_resource(&request.instance_id))?;
        self.require_key_name_access(context, &request.instance_id)?;
        self.require_key_access(context, &request.instance_id, KeyAccess::Write)?;
        let (id, past) = (&instance.id, self.past.as_deref().ok_or_else(|| no_archive(&instance.id))?);
        self.require_basis(&instance, request.based_on.as_ref()).await?;
        let through = self.member_targets(&instance).await?;
        let mut response = UndoEtcdKeysResponse { preparing: true, ..Default::default() };
        let mut poll = self.polls.start_or_resume(context, &request);
        let resolved =
            Box::pin(self.resolve_undo(context, &instance, &through, &request, None, &mut poll.known)).await?;
        let ResolvedUndo { job, .. } = match resolved {
            Ok(ready) => ready,
            Err(progress) => {
                return Ok(UndoEtcdKeysResponse { progress: Some(poll.request_repeat(progress)), ..response });
            }
        };
        let batch = match Box::pin(self.load_plan_page(context, &instance, job, &request)).await? {
            Ok(ready) => ready,
            Err(progress) => {
                return Ok(UndoEtcdKeysResponse { progress: Some(poll.request_repeat(progress)), ..response });
            }
        };
        (response.preparing, response.next) = (false, batch.next_cursor());
        let room = self.check_quota_room(past, &instance, &batch).await?;
        if !room.is_enough() && !parameters::allows_no_room(&request) {
            return Err(Error::new(Code::OperationDenied, errors::quota_exceeded_text(id, room)));
        }
        if dry_run::is_active() {
            return Ok(response);
        }
        let Page { steps, follows_stop, spent, .. } = &batch.page;
        past.record_progress(&batch.job, 0).await.map_err(|error| self.undo_error(&batch.job, &error))?;
        Box::pin(self.stop_imports(&instance, &request)).await;
        let recorder = WriteRecorder::new(self.past.clone().ok_or_else(|| no_archive(id))?);
        let writing = self.caller_recorder(context, &instance);
        if *follows_stop {
            self.timer.sleep(DELAY_AFTER_STOPPING_DELETION).await;
            let (first, _) = past.page(&batch.job, None).await.map_err(|error| self.undo_error(&batch.job, &error))?;
            cetcd_undo::rewrite_after_namespace_stop(&recorder, &through, &first.steps)
                .await
                .map_err(|error| unconfirmed_write_error(id, &error))?;
        }
        let outcomes = cetcd_undo::apply(&recorder, &through, steps).await;
        Box::pin(self.record_undo(&batch.job, recorder, writing)).await;
        let outcomes = outcomes.map_err(|error| unconfirmed_write_error(id, &error))?;
        for (step, outcome) in steps.iter().zip(outcomes) {
            match outcome {
                None => {
                    response.done_count += 1;
                    response.deleted_count += u64::from(step.operation() == Operation::Delete);
                }
                Some(_) if step.place.stage == STOP_DELETION_STAGE => {
                    return Err(errors::deletion_not_stopped(&step.key));
                }
                Some(_) => response.skipped.push(to_api_step(step, outcome, false)),
            }
        }
        // This record only makes the next quota check more exact. Do not write it if the caller has skipped a page.
        if batch.summary.cost - batch.remaining >= spent.0
            && let Err(error) = past.record_progress(&batch.job, spent.1).await
        {
            tracing::warn!(instance = %id, "cannot record the progress of an undo: {error}");
        }
        if response.next.is_none() {
            Box::pin(self.require_imports_previewed(&instance, &request)).await?;
        }
        Ok(response)
    }
}

impl Service {
    async fn load_plan_page(
        &self,
        context: &Context,
        instance: &Instance,
        mut job: UndoJob,
        undo: &UndoEtcdKeysRequest,
    ) -> Result<ReadyOrProgress<PlanPage>, Error> {
        let past = self.past.as_deref().ok_or_else(|| no_archive(&instance.id))?;
        let after = undo
            .after
            .as_deref()
            .filter(|after| !after.is_empty())
            .map(|after| decode_key_parameter("After", after))
            .transpose()?;
        self.hold_revisions(context, instance, &job.request).await;
        self.hold_snapshot(context, &job, true).await;
        let planned = past.plan(&job).await;
        if !matches!(planned, Ok(None)) {
            self.hold_snapshot(context, &job, false).await;
        }
        let Some(summary) = planned.map_err(|error| self.undo_error(&job, &error))? else {
            return Ok(Err(past.progress(&job)));
        };
        if summary.matched == 0 && job.request.goal() == Goal::Change {
            return Err(errors::no_key_in_change());
        }
        if let (Selection::Objects(subject, _), 0, None) =
            (&job.request.selection, summary.matched, job.request.reverse)
        {
            return Err(errors::did_not_exist(subject, job.request.revision));
        }
        job.request.preview = Some(summary.preview);
        let (page, done) = past.page(&job, after).await.map_err(|error| self.undo_error(&job, &error))?;
        Ok(Ok(PlanPage { remaining: summary.cost.saturating_sub(done), job, summary, page }))
    }

    async fn check_quota_room(
        &self,
        past: &dyn UndoPlanner,
        instance: &Instance,
        batch: &PlanPage,
    ) -> Result<QuotaEstimate, Error> {
        let space = past
            .live_clusters()
            .database_usage(&batch.job.through)
            .await
            .map_err(|error| unresponsive_error(&instance.id, &error))?;
        let hosted = self
            .view
            .status(&instance.id)
            .and_then(|status| status.members.iter().map(|member| member.run.quota_bytes).min());
        let needed = batch.remaining.min(batch.summary.cost - batch.page.spent.0);
        Ok(QuotaEstimate::new(needed, space, hosted.into_iter().chain(space.quota).min()))
    }

    /// Places a hold on the undo's target and preview revisions, so that no replica compacts them while the plan is
    /// built. An undo must work while the store accepts no changes, so a failure is only logged.
    async fn hold_revisions(&self, context: &Context, instance: &Instance, request: &Request) {
        let target = (request.source == cetcd_undo::Source::Cluster).then_some(request.revision);
        let revisions: Vec<i64> = target.into_iter().chain(request.preview).map(u64::cast_signed).collect();
        if dry_run::is_active() || !instance.spec.hosting.is_hosted() {
            return;
        }
        let held = cetcd_store::holds::hold_revisions(self.store.as_ref(), &instance.id, &revisions, context.now);
        if !matches!(self.with_timeout(STORE_TIMEOUT, held).await, Some(Ok(true))) {
            tracing::warn!(instance = %instance.id, "cannot record the revisions that an undo needs");
        }
    }

    /// Keeps retention from removing the snapshot while a first preview reads it.
    async fn hold_snapshot(&self, context: &Context, job: &UndoJob, is_needed: bool) {
        let Some(snapshot) = job.snapshot.as_ref().filter(|_| job.request.preview.is_none()) else { return };
        let change = self.change_snapshot(context, job.instance.as_str(), &snapshot.name, |snapshot| {
            if is_needed {
                snapshot.held_for.insert(
                    SNAPSHOT_HOLD_NAME.to_owned(),
                    context.now.saturating_add(SNAPSHOT_HOLD_DURATION).unwrap_or(context.now),
                );
            } else {
                snapshot.held_for.remove(SNAPSHOT_HOLD_NAME);
            }
            Ok(())
        });
        if !matches!(self.with_timeout(STORE_TIMEOUT, Box::pin(change)).await, Some(Ok(()))) {
            tracing::warn!(instance = %job.instance, "cannot record whether an undo needs a snapshot");
        }
    }

    /// Returns the running cluster, and its ID.
    pub(super) async fn cluster_for_undo<'a>(
        &'a self,
        id: &'a InstanceId,
        through: &'a [Target],
    ) -> Result<(LiveCluster<'a>, u64), Error> {
        let live = self.past.as_deref().ok_or_else(|| no_archive(id))?.live_clusters();
        let (cluster_id, current) =
            live.cluster_id_and_revision(through).await.map_err(|error| unresponsive_error(id, &error))?;
        Ok((LiveCluster { id, live, through, current }, cluster_id))
    }
}
