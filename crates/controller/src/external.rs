//! The reconciler of an external cluster. See `docs/design/external-clusters.md`.
//!
//! It follows the same loop and the same planner as that of a hosted cluster. It is a separate type so that it has no
//! `ClusterAdmin` and no runtime: [`ExternalWorld`] offers neither.

mod comparison;
mod job;
mod record;
mod upkeep;
mod world;

use std::sync::Arc;

use cetcd_cluster::external::ExternalCluster;
use cetcd_core::{
    Instance, InstanceId, Status,
    desired::{external::Attachment, operation::Operation},
    effects::action::Action,
    observed::Observed,
    recorded::{
        backup::Snapshot,
        lineage::detection::{Evidence, History},
        status::Defragmenting,
        v2::V2Data,
    },
    security::certificates::IssuedCertificates,
};
use cetcd_rules::{
    cluster::{inputs::Inputs, signs::SicknessTracker, starts::FailedStarts},
    diagnosis::checks::attached::{self, SurveyResult},
    plan::{Decision, Step, decide},
    record::sickness,
};
use cetcd_store::{records::Record, view::View};

use self::{job::Job, world::ExternalWorld};
use crate::{
    Error, Metrics, ReconcileOutcome, Result, World,
    observe::{revision, survey::Surveyor},
    record::{
        failure::LastActionFailure, status_overlay::StatusOverlay, timekeeper::Timekeeper, unrecorded::UnrecordedEvents,
    },
    world::{reading::InstanceReader, snapshot_hold::SnapshotHold},
};

/// Observes one external cluster, and carries out its owner's requests and the upkeep that the owner allows.
pub struct ExternalReconciler {
    world: ExternalWorld,
    metrics: Metrics,
    id: InstanceId,
    reading: InstanceReader,
    overlay: StatusOverlay,
    surveyor: Surveyor,
    view: Arc<View>,
    /// The result of the last observation, which may be ahead of the stored history.
    history: History,
    /// When the history was last compared, and whether that succeeded. `None` after an outage.
    compared: Option<(jiff::Timestamp, bool)>,
    /// The last observation at which the cluster served.
    served_at: Option<jiff::Timestamp>,
    timekeeper: Timekeeper,
    signs: SicknessTracker,
    events: UnrecordedEvents,
    failure: LastActionFailure,
    hold: SnapshotHold,
    job: Option<Job>,
}

/// The result of observing: the status to record, and the planner's input.
struct ExternalObservation {
    status: Status,
    observed: Observed,
    /// `None` while the cluster is being detached, which must work without its credentials.
    cluster: Option<ExternalCluster>,
}

impl ExternalReconciler {
    /// A reconciler of the instance `id`.
    pub fn new(world: Arc<World>, metrics: Metrics, id: InstanceId, view: Arc<View>) -> Self {
        Self {
            reading: InstanceReader::new(Arc::clone(&world.store), id.clone()).with_view(Arc::clone(&view)),
            world: ExternalWorld::new(world),
            metrics,
            id,
            overlay: StatusOverlay::with_view(Arc::clone(&view)),
            view,
            history: History::default(),
            compared: None,
            served_at: None,
            surveyor: Surveyor::default(),
            timekeeper: Timekeeper::default(),
            signs: SicknessTracker::default(),
            events: UnrecordedEvents::default(),
            failure: LastActionFailure::default(),
            hold: SnapshotHold::default(),
            job: None,
        }
    }

    pub(crate) fn id(&self) -> &InstanceId {
        &self.id
    }

    /// Observes, plans, records, and performs at most one action.
    pub async fn reconcile(&mut self) -> Result<ReconcileOutcome> {
        let Some((instance, stored)) = self.reading.instance_and_status().await? else {
            return Ok(ReconcileOutcome::Gone);
        };
        let Some(attachment) = instance.value.spec.hosting.external() else { return Ok(ReconcileOutcome::Gone) };
        let mut stored = stored.unwrap_or_else(|| self.world.first_status());
        if self.world.correct_times(&mut self.timekeeper, &instance, &mut stored).await {
            return Ok(ReconcileOutcome::Acted);
        }

        let began = self.world.now();
        let ExternalObservation { mut status, observed, cluster } =
            self.observe(&instance, attachment, &stored.value).await?;
        self.timekeeper.mark_observed(self.world.now());
        let mut decision = decide(&self.planner_inputs(&instance.value, &status, &observed, &FailedStarts::default()));
        self.reserve_backend_for_upkeep(&mut decision);
        self.apply_decision_to_status(&instance.value, &mut status, &decision);
        self.apply_decision_to_upkeep(&mut status, &decision);
        let status = self.record_status(&instance, &stored, status, &observed, &decision).await?;
        let now = self.world.now();
        self.metrics.record_observation(
            &self.id,
            status.value.phase,
            &IssuedCertificates::default(),
            now.duration_since(began).as_secs_f64(),
        );

        if decision.awaits_snapshot() {
            self.hold.request(self.world.slots(), &self.id, now);
        }
        match &decision.step {
            Step::Act(action) => self.perform_action(&instance, &status, cluster.as_ref(), action, &decision).await,
            Step::Wait { .. } => Ok(ReconcileOutcome::Waiting),
            Step::Converged => {
                self.hold.release();
                self.failure.clear();
                Ok(ReconcileOutcome::Converged)
            }
        }
    }

    fn planner_inputs<'a>(
        &'a self,
        instance: &'a Instance,
        status: &'a Status,
        observed: &'a Observed,
        failed_starts: &'a FailedStarts,
    ) -> Inputs<'a> {
        let (policies, now) = (self.world.policies(), self.world.now());
        Inputs { instance, status, observed, policies, failed_starts, may_refresh: false, now }
    }

    async fn observe(
        &mut self,
        instance: &Record<Instance>,
        attachment: &Attachment,
        stored: &Status,
    ) -> Result<ExternalObservation> {
        let mut status = Status { cluster_id: Some(attachment.cluster_id), ..stored.clone() };
        if instance.value.spec.requests.deleting {
            self.job = None;
            self.hold.release();
            return Ok(ExternalObservation { status, observed: Observed::default(), cluster: None });
        }
        // Poll the job before surveying the cluster, so that the survey shows the effect of a finished job.
        let job = self.job.as_mut().map(Job::poll);
        let clusters = self.world.clusters();
        let cluster = clusters.targets.external(&instance.value).await?;
        let previous = stored.external_status_for(attachment).cloned().unwrap_or_default();
        self.surveyor.expire_stale_details(instance.revision, self.world.now());
        self.surveyor.expire_on_new_snapshot(self.view.snapshots_of(&self.id).iter().map(|one| one.requested_at).max());
        let survey = self.surveyor.survey(clusters.reader.as_ref(), &cluster, attachment, &previous).await;
        let now = self.world.now();

        let external = survey.next_status(attachment, &previous);
        let mut observed = survey.to_observed(&external);
        observed.jobs.extend(job);
        self.hold.expire(now);
        observed.snapshot_running = self.job.is_none() && self.hold.is_blocked(self.world.slots(), &self.id);
        // After the first convergence, an instance has no policy only because its owner deleted it.
        observed.backup_policy = stored.observed_generation > 0 || self.world.has_backup_policy(&self.id).await?;
        self.events.detect_leader_change(&observed, now);

        let snapshots = self.view.snapshots_of(&self.id);
        let snapshots: Vec<&Snapshot> = snapshots.iter().map(Arc::as_ref).collect();
        self.history = stored.history.before_observation(&self.history, &instance.value, &snapshots, now);
        let (serving, expected) = (cluster.targets(&external.serving), self.history.highest);
        if let Some(revision) =
            revision::read(clusters.reader.as_ref(), attachment.cluster_id, &serving, expected).await
        {
            self.history.check_for_rollback(
                revision,
                &instance.value,
                &Evidence::for_attached(stored, snapshots.clone()),
            );
        }
        let watch = self.world.watch_report(&instance.value, stored);
        self.compare_history(&instance.value, &snapshots, &serving, watch.as_ref()).await;
        if let Some(lost) = self.world.replaced_revision(&instance.value, stored).await {
            self.history.add_replaced_write(lost, &instance.value, &snapshots);
        }
        if let Some(watch) = &watch {
            self.history.apply_watch_report(watch, self.world.now());
        }
        status.history.update(&self.history, now);

        let lacks_v2 = external.version().is_some_and(|version| version.at_least(3, 6));
        status.v2_data = if lacks_v2 { Some(V2Data::Absent) } else { survey.details.v2_data.or(status.v2_data) };
        status.external = Some(external);
        if let Some(alarms) = &survey.alarms {
            status.alarms.no_space = !alarms.out_of_space.is_empty();
            status.alarms.corrupt = alarms.corrupt;
        }
        status.defragmenting = status.defragmenting.filter(|running| running.may_still_run(&observed, now));

        let no_starts = FailedStarts::default();
        let vitals = self.world.vitals(&self.id);
        self.signs.observe((&instance.value, &status), &mut observed, vitals.as_ref(), now);
        *status.sickness =
            sickness::sickness_to_record(&self.planner_inputs(&instance.value, &status, &observed, &no_starts));

        let surveyed =
            SurveyResult { attachment, survey: &survey, at: now, history: &self.history, snapshots: &snapshots };
        status.conditions =
            attached::conditions(&self.planner_inputs(&instance.value, &status, &observed, &no_starts), &surveyed);
        self.note_upkeep(&instance.value, &mut status, &observed, &snapshots);
        Ok(ExternalObservation { status, observed, cluster: Some(cluster) })
    }

    /// Adds the intent or the result of the decision to the status, which is recorded before anything is done.
    fn apply_decision_to_status(&self, instance: &Instance, status: &mut Status, decision: &Decision) {
        match &decision.step {
            Step::Converged => (status.observed_generation, status.operation) = (instance.generation, None),
            Step::Act(Action::Defragment { ordinal }) => {
                status.defragmenting = Some(Defragmenting { ordinal: *ordinal, since: self.world.now() });
            }
            Step::Act(Action::FailOperation { reason }) => {
                let operation = Operation::in_progress(instance, status);
                status.operation = operation.map(|operation| operation.failed_progress(status, reason.clone()));
            }
            Step::Act(Action::FinishJob { .. }) => {
                status.defragmenting = None;
                if self.job.as_ref().is_some_and(|job| matches!(job.action, Action::Defragment { .. })) {
                    status.defragmented_at = Some(self.world.now());
                }
                if let Some(progress) = self.job.as_ref().and_then(|job| job.progress(instance, status)) {
                    status.operation = Some(progress);
                }
            }
            Step::Act(_) | Step::Wait { .. } => {}
        }
    }

    async fn perform_action(
        &mut self,
        instance: &Record<Instance>,
        status: &Record<Status>,
        cluster: Option<&ExternalCluster>,
        action: &Action,
        decision: &Decision,
    ) -> Result<ReconcileOutcome> {
        let now = self.world.now();
        let outcome = match (action, cluster) {
            // The status that was just recorded already contains the result of these two actions.
            (Action::FailOperation { .. }, _) => Ok(()),
            (Action::FinishJob { .. }, _) => {
                self.finish_job(&instance.value, &status.value);
                Ok(())
            }
            (Action::CreateBackupPolicy, _) => self.world.create_backup_policy(&instance.value).await,
            (Action::Forget, _) => self.world.forget_instance(instance, status).await,
            (_, None) => Err(Error::NotGranted { action: action.name() }),
            // The job of a cancelled request is still running.
            _ if self.job.is_some() => return Ok(ReconcileOutcome::Waiting),
            (_, Some(cluster)) => {
                let started = Job::start(
                    &self.world,
                    &mut self.hold,
                    &instance.value,
                    &status.value,
                    cluster,
                    action,
                    decision.because.clone(),
                );
                started.await.map(|job| self.job = Some(job))
            }
        };
        let rule = decision.rule.map_or("", |rule| rule.name);
        self.failure.record_outcome(rule, action.name(), outcome.as_ref().copied());
        match outcome {
            Ok(()) if *action == Action::Forget => Ok(ReconcileOutcome::Gone),
            Ok(()) => Ok(ReconcileOutcome::Acted),
            Err(error) if error.is_race() => Ok(ReconcileOutcome::Acted),
            Err(error) => {
                self.metrics.record_action(action.name(), false, self.world.now().duration_since(now).as_secs_f64());
                tracing::warn!(instance = %self.id, action = action.name(), %error, "failed; retrying");
                Ok(ReconcileOutcome::Failed)
            }
        }
    }

    fn finish_job(&mut self, instance: &Instance, status: &Status) {
        let Some(job) = self.job.take() else { return };
        let (now, action) = (self.world.now(), job.action.name());
        self.metrics.record_action(action, job.error().is_none(), now.duration_since(job.started_at).as_secs_f64());
        if let Some(error) = job.error() {
            tracing::warn!(instance = %self.id, action, %error, "an operation on an external cluster failed");
        } else {
            tracing::info!(instance = %self.id, action, "finished an operation on an external cluster");
            self.events.add_action_event(&job.action, &job.because, instance, status, now);
        }
    }
}
