//! The reconciler of a hosted cluster. Each reconciliation observes, plans, records and performs at most one action.

use std::{mem, sync::Arc};

use cetcd_core::{
    Instance, InstanceId, Status,
    desired::migration::Migration,
    effects::action::Action,
    observed::Observed,
    report::reason::{Fact, Reason},
};
use cetcd_rules::{
    cluster::{health, inputs::Inputs, signs::SicknessTracker, starts::FailedStarts},
    plan::{Decision, Step, decide},
    record::{Round, last_served::LastServed, migration, note::remaining_halt},
};
use cetcd_store::{
    records::{self, Record},
    view::View,
};
use jiff::{SignedDuration, Timestamp};
use tracing::Instrument;

use crate::{
    Error, Metrics, Result, World,
    act::{
        Subject,
        halt::{self, FailedInstalls},
        jobs::{Jobs, PlannedAction},
        operation, perform_action,
    },
    backups::is_restore_blocked,
    observe::{
        ObserverCache,
        absences::MissingDataTracker,
        archive_end::ArchiveReader,
        history_budget::{BudgetCheck, ObservedCluster},
        observe,
        rollback::{RollbackCheck, RollbackInputs},
        transfers::DatabaseTransferCheck,
    },
    record::{
        failure::LastActionFailure,
        record_status,
        status_overlay::StatusOverlay,
        timekeeper::{Timekeeper, first_status, status_rewrite_txn},
        unrecorded::UnrecordedEvents,
    },
    world::{fence, reading::InstanceReader, refresh::RefreshRegistration},
};

/// If a step, such as a member's next start, is due within this time, the reconciler polls frequently. Ordinary pauses
/// grow to this length, and could delay the step.
const FAST_POLL_WINDOW: SignedDuration = SignedDuration::from_secs(2);

/// The outcome of a reconciliation, which decides when the next one runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReconcileOutcome {
    /// Something was done: observe again at once.
    Acted,
    /// An action failed: observe again after a pause.
    Failed,
    /// Waiting for something that no event announces, such as a member that is starting.
    Waiting,
    /// Waiting for something that is brief or keeps clients waiting: observe again soon.
    WaitingBriefly,
    /// The instance is in its desired state.
    Converged,
    /// The instance no longer exists, or is no longer hosted.
    Gone,
}

/// Brings one instance to its desired state, one reconciliation at a time. Its state in memory can be lost without
/// harm.
pub struct Reconciler {
    world: Arc<World>,
    metrics: Metrics,
    id: InstanceId,
    reading: InstanceReader,
    memory: ObserverCache,
    absences: MissingDataTracker,
    timekeeper: Timekeeper,
    failure: LastActionFailure,
    failed_starts: FailedStarts,
    failed_installs: FailedInstalls,
    served: LastServed,
    signs: SicknessTracker,
    unrecorded: UnrecordedEvents,
    transfers: DatabaseTransferCheck,
    overlay: StatusOverlay,
    about: String,
    refresh: RefreshRegistration,
    jobs: Jobs,
    archive: ArchiveReader,
    rollback: RollbackCheck,
    budget: BudgetCheck,
}

impl Reconciler {
    /// A reconciler of the instance `id`.
    pub fn new(world: impl Into<Arc<World>>, metrics: Metrics, id: InstanceId) -> Self {
        let world = world.into();
        let failed_starts = FailedStarts::default();
        let (memory, absences) = (ObserverCache::with_member_comparison(), MissingDataTracker::default());
        let (served, unrecorded) = (LastServed::default(), UnrecordedEvents::default());
        let overlay = StatusOverlay::default();
        let refresh = RefreshRegistration::new(&world.refreshes, &id);
        let reading = InstanceReader::new(Arc::clone(&world.store), id.clone());
        Self {
            world,
            metrics,
            id,
            reading,
            memory,
            absences,
            timekeeper: Timekeeper::default(),
            failure: LastActionFailure::default(),
            failed_starts,
            failed_installs: FailedInstalls::default(),
            served,
            signs: SicknessTracker::default(),
            unrecorded,
            transfers: DatabaseTransferCheck::default(),
            overlay,
            about: String::new(),
            refresh,
            jobs: Jobs::default(),
            archive: ArchiveReader::default(),
            rollback: RollbackCheck::default(),
            budget: BudgetCheck::default(),
        }
    }

    /// Reads the records from `view`, and publishes the status there for as long as the store refuses it.
    #[must_use]
    pub fn with_view(self, view: Arc<View>) -> Self {
        Self { reading: self.reading.with_view(Arc::clone(&view)), overlay: StatusOverlay::with_view(view), ..self }
    }

    /// The ID of the instance.
    pub fn id(&self) -> &InstanceId {
        &self.id
    }

    /// Describes the last reconciliation: its action or its reason for waiting, and any failure.
    pub fn summary(&self) -> String {
        let failure = self.failure.reason().map(|reason| format!("; {reason}"));
        format!("{}{}", self.about, failure.unwrap_or_default())
    }

    /// Observes, plans, records, and does the one action that was planned.
    pub async fn reconcile(&mut self) -> Result<ReconcileOutcome> {
        let Some((instance, status)) = self.reading.instance_and_status().await? else {
            return Ok(ReconcileOutcome::Gone);
        };
        if !instance.value.spec.hosting.is_hosted() {
            // A migration was aborted.
            return Ok(ReconcileOutcome::Gone);
        }
        let began = self.world.clock.now();
        let mut status = status.unwrap_or_else(|| first_status(self.world.clock.as_ref()));
        self.refresh.update_from_status(&status.value);
        if let Some(value) = migration::initial_status(&instance.value, &status.value) {
            self.world.store.txn(status_rewrite_txn(&instance, &Record { value, revision: status.revision })).await?;
            return Ok(ReconcileOutcome::Acted);
        }
        if self
            .timekeeper
            .correct_status_times(self.world.clock.as_ref(), self.world.store.as_ref(), &instance, &mut status)
            .await
        {
            return Ok(ReconcileOutcome::Acted);
        }
        let span = tracing::trace_span!(target: "cetcd::trace", "observe");
        let (observed, is_unconfirmed) = self.observe(&instance.value, &status.value, began).instrument(span).await?;
        let now = self.world.clock.now();
        let mut inputs = Inputs {
            instance: &instance.value,
            status: &status.value,
            observed: &observed,
            policies: &self.world.policies,
            failed_starts: &self.failed_starts,
            may_refresh: false,
            now,
        };
        inputs.may_refresh = self.refresh.is_allowed(&inputs);
        let decision = decide(&inputs);
        let halted = remaining_halt(&inputs).map(|halt| halt.reason.clone());
        let failure = halted.unwrap_or_else(|| self.blocking_failure(&decision, &status.value, &observed));
        self.jobs.hold_snapshots(&self.world, &instance.value, &status.value, &decision);
        let seen = RollbackInputs { inputs: &inputs, certificates: self.memory.certificates.as_deref() };
        let history = Box::pin(self.rollback.check(&self.world, &self.reading, seen)).await;
        let result = self.failure.unrecorded_result();
        let round = Round { inputs, decision: &decision, failure, result, served: &self.served, history };
        let status =
            match record_status(&self.world, &self.reading, &instance, &status, &round, &mut self.unrecorded).await {
                Ok(status) => {
                    self.unrecorded.mark_writes_stored(now);
                    self.failure.mark_recorded();
                    self.overlay.show_recorded(&self.id, &status.value);
                    self.overlay.mark_observed(&self.id, status.revision);
                    status
                }
                Err(Error::Unrecorded { status: next, source }) => {
                    self.overlay.show_unrecorded(&self.id, *next);
                    self.overlay.mark_observed(&self.id, status.revision);
                    // Actions that only restore the recorded state may run now. All others wait until the store works
                    // again.
                    if !matches!(&decision.step, Step::Act(action) if action.works_without_store_writes()) {
                        return Err(source.into());
                    }
                    status
                }
                Err(error) => return Err(error),
            };
        self.archive.start_read_if_awaited(&self.world, &instance.value, &status.value, &decision);
        let took = self.world.clock.now().duration_since(began).as_secs_f64();
        self.metrics.record_observation(&self.id, status.value.shown_phase(), &observed.issued, took);
        let Decision { rule, because, step, .. } = decision;
        let rule = rule.map_or("", |rule| rule.name);
        match step {
            Step::Act(action) if self.jobs.is_backing_off(&action, now) => Ok(ReconcileOutcome::Failed),
            Step::Act(action) => {
                Box::pin(self.perform_planned_action(
                    &instance,
                    &status,
                    &observed,
                    PlannedAction { action, rule, because, at: now },
                ))
                .await
            }
            Step::Wait { until } => {
                self.about = format!("{rule}: waits, since {because}");
                // A failed start or job is reported until a retry succeeds.
                if !self.failed_starts.has_pending_retry() && !self.jobs.is_retrying() {
                    self.failure.clear();
                }
                let is_soon = until.is_some_and(|until| until > now && until.duration_since(now) <= FAST_POLL_WINDOW);
                let is_restoring = status.value.restore.in_progress().is_some()
                    && status.value.halt.is_none()
                    && !is_restore_blocked(&instance.value, &status.value);
                let is_brief = is_unconfirmed || is_soon || is_restoring;
                Ok(if is_brief { ReconcileOutcome::WaitingBriefly } else { ReconcileOutcome::Waiting })
            }
            Step::Converged => {
                self.about.clear();
                self.failure.clear();
                // No event announces the end of a batch.
                let awaits_batch = status.value.old_connections.batch.is_some();
                Ok(if awaits_batch { ReconcileOutcome::Waiting } else { ReconcileOutcome::Converged })
            }
        }
    }

    /// Observes the instance. Also returns whether an absence of data still has to be confirmed.
    async fn observe(&mut self, instance: &Instance, status: &Status, began: Timestamp) -> Result<(Observed, bool)> {
        // A failed observation may have found the missing data, so it resets the count of absences.
        let mut absences = mem::take(&mut self.absences);
        self.jobs.poll(began);
        let mut observed = observe(&self.world, &self.reading, instance, status, &mut self.memory).await?;
        self.jobs.abort_stale_and_report(&self.world, instance, status, &mut observed);
        observed.archive = self.archive.observe(instance, status, self.world.clock.now());
        let cluster = ObservedCluster {
            instance,
            status,
            observed: &observed,
            certificates: self.memory.certificates.as_deref(),
        };
        for event in Box::pin(self.transfers.collect_events(&self.world, &cluster)).await {
            self.unrecorded.add(event);
        }
        let budget = Box::pin(self.budget.observe(&self.world, &self.reading, cluster)).await;
        observed.budget = budget.map(Box::new);
        let confirms = self.world.confirms_loss;
        let is_unconfirmed =
            confirms && absences.mask_unconfirmed(&mut observed, status, began, self.world.clock.now());
        self.absences = absences;
        self.timekeeper.mark_observed(self.world.clock.now());
        let vitals = self.world.vitals.as_ref().and_then(|source| source.latest(&self.id));
        self.signs.observe((instance, status), &mut observed, vitals.as_ref(), self.world.clock.now());
        self.memory.disk_probe.is_urgent = self.signs.needs_disk_samples(status, self.world.clock.now());
        self.served.add_observation(&observed, began);
        self.unrecorded.detect_leader_change(&observed, self.world.clock.now());
        self.failed_starts.forget_resolved(status, &observed);
        Ok((observed, is_unconfirmed))
    }

    /// Returns the failure that keeps the instance from converging. It is empty if nothing failed.
    fn blocking_failure(&self, decision: &Decision, status: &Status, observed: &Observed) -> Reason {
        // A converged instance has no failure to report: the last action succeeded, and only its response was lost. A
        // rejected login and a public address that cannot be opened are reported, because the owner can fix them.
        let not_open = observed.endpoint.public.as_ref().and_then(|public| public.error.as_deref());
        // A refusal by Kubernetes is reported between the retries too, and is the cause of whatever else fails.
        if let Some(pods) = observed.drift.as_ref().map(|drift| &drift.pods)
            && let Some(trouble) = &pods.trouble
            && (pods.refused_member.is_some() || self.failure.reason().or(observed.refused.as_deref()).is_none())
            && decision.step != Step::Converged
        {
            return Reason::quoting(trouble).and(pods.refused_member.map(|ordinal| Fact::PodRefused { ordinal }));
        }
        match self.failure.reason().or(not_open) {
            _ if decision.step == Step::Converged => Reason::default(),
            _ if self.failure.is_login_rejected() => health::why_login_fails(status, observed),
            other if observed.refused.is_some() => {
                health::why_login_fails(status, observed).and(other.map_or_default(Reason::quoting))
            }
            Some(words) => Reason::quoting(words),
            None => health::why_crash_looping(status, observed),
        }
    }

    /// Performs the action, and remembers its outcome for the next status update.
    async fn perform_planned_action(
        &mut self,
        instance: &Record<Instance>,
        status: &Record<Status>,
        observed: &Observed,
        planned: PlannedAction,
    ) -> Result<ReconcileOutcome> {
        let PlannedAction { action, rule, because, .. } = &planned;
        self.about = format!("{rule}: {action:?}, since {because}");
        if Migration::while_source_remains(&instance.value, &status.value).is_some_and(|open| !open.allows(action)) {
            return Err(Error::NotGranted { action: action.name() });
        }
        // The keys are not cached between actions: with thousands of instances they would take most of the memory.
        let issued = records::certificates(self.world.store.as_ref(), &self.world.sealer, &self.id).await?;
        let subject = Subject {
            instance,
            status,
            observed,
            certificates: self.memory.certificates.as_ref(),
            issued: issued.as_ref(),
        };
        fence::confirm_leadership(&self.world).await?;
        let span = tracing::trace_span!(target: "cetcd::trace", "act", action = action.name(), rule, %because);
        tracing::debug!(instance = %self.id, rule, %because, action = action.name(), ?action, "acting");
        let began = self.world.clock.now();
        let (done, outcome) = match action {
            // From here on, the job's action counts as the one that was done.
            Action::FinishJob { name } => match self.jobs.finish(&self.world, &subject, name).instrument(span).await {
                Some(finished) => finished,
                None => return Ok(ReconcileOutcome::Acted),
            },
            action if action.is_job() => {
                match self.jobs.start(&self.world, &subject, &planned).instrument(span).await {
                    Ok(()) => return Ok(ReconcileOutcome::Acted),
                    Err(error) => (planned, Err(error)),
                }
            }
            action => {
                let work =
                    fence::while_leading(self.world.leadership.as_ref(), perform_action(&self.world, &subject, action));
                let outcome = work.instrument(span).await;
                (PlannedAction { at: began, ..planned }, outcome)
            }
        };
        log_and_count_action(&self.world, &self.metrics, &self.id, &done, &outcome);
        let PlannedAction { action, rule, because, .. } = done;
        if outcome.is_ok() {
            self.absences.confirm_if_removed_by(&action);
            self.transfers.track_action(&action);
            self.unrecorded.add_action_event(&action, &because, &instance.value, &status.value, self.world.clock.now());
        }
        self.failed_starts.record_result(&action, outcome.is_ok(), &status.value, self.world.clock.now());
        self.failure.record_outcome(rule, action.name(), outcome.as_ref().copied());
        if outcome.is_ok() {
            operation::record_progress(&self.world, &subject, &action).await?;
        }
        if action == Action::InstallVersion
            && let Some(error) = self.failed_installs.record_outcome(&outcome, self.world.clock.now())
        {
            halt::fail_creation(&self.world, &subject, error).await?;
        }
        if matches!(action, Action::RestoreArchive { .. }) {
            self.archive.record_restore_request(&outcome);
        }
        if matches!(action, Action::EnableAuth | Action::DisableAuth | Action::CheckRestored) {
            self.memory.forget_auth();
        }
        match outcome {
            Ok(()) if matches!(action, Action::Forget | Action::Release) => Ok(ReconcileOutcome::Gone),
            Ok(()) => Ok(ReconcileOutcome::Acted),
            Err(error) if error.is_race() => Ok(ReconcileOutcome::Acted),
            Err(error) if error.is_too_early() => Ok(ReconcileOutcome::Waiting),
            Err(_) => Ok(ReconcileOutcome::Failed),
        }
    }
}

/// Logs and counts a finished action.
fn log_and_count_action(world: &World, metrics: &Metrics, id: &InstanceId, done: &PlannedAction, outcome: &Result<()>) {
    let PlannedAction { action, rule, because, at } = done;
    let took = world.clock.now().duration_since(*at);
    metrics.record_action(action.name(), outcome.is_ok(), took.as_secs_f64());
    match outcome {
        Ok(()) => {
            tracing::info!(instance = %id, rule, %because, action = action.name(), ms = took.as_millis(), "done");
        }
        Err(error) if error.is_race() || error.is_too_early() => {
            tracing::debug!(instance = %id, rule, action = action.name(), %error, "again");
        }
        Err(error) => tracing::warn!(instance = %id, rule, action = action.name(), %error, "failed; retrying"),
    }
}
