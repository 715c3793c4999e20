//! Records the automatic defragmentation of an external cluster.

use cetcd_core::{
    Instance, Status, effects::action::Action, observed::Observed, recorded::backup::Snapshot, report::reason::Reason,
};
use cetcd_rules::{
    changes::upkeep::{self, Surroundings},
    cluster::starts::FailedStarts,
    diagnosis::checks::attached,
    plan::{Decision, Step},
};

use super::ExternalReconciler;

impl ExternalReconciler {
    /// Begins, continues or stops the upkeep in `status`, which must have the conditions of this observation.
    pub(super) fn note_upkeep(
        &self,
        instance: &Instance,
        status: &mut Status,
        observed: &Observed,
        snapshots: &[&Snapshot],
    ) {
        let no_starts = FailedStarts::default();
        let obstacles = self.upkeep_obstacles(instance, status, snapshots);

        let next = upkeep::upkeep_to_record(&self.planner_inputs(instance, status, observed, &no_starts), &obstacles);
        status.upkeep = next.map(Box::new);

        let conditions =
            attached::conditions_with_upkeep(&self.planner_inputs(instance, status, observed, &no_starts), &obstacles);
        status.conditions = conditions;
    }

    fn upkeep_obstacles(&self, instance: &Instance, status: &Status, snapshots: &[&Snapshot]) -> Reason {
        if !instance.spec.meta.auto_defrag {
            return Reason::default();
        }
        let twins = self.view.instances_where(|other| upkeep::is_same_cluster(instance, other));
        let surroundings = Surroundings {
            snapshots,
            is_attached_twice: !twins.is_empty(),
            is_possible_clone: self.world.is_possible_clone(),
        };
        upkeep::obstacles(instance, status, &surroundings, self.world.now())
    }

    /// Takes the backend lock before a defragmentation of the upkeep is recorded, and turns the step into a wait if a
    /// snapshot was faster. A recorded step that cannot start would cost the window's only attempt.
    pub(super) fn reserve_backend_for_upkeep(&mut self, decision: &mut Decision) {
        if !decision.is_upkeep() || !matches!(decision.step, Step::Act(Action::Defragment { .. })) {
            return;
        }
        self.hold.request(self.world.slots(), &self.id, self.world.now());
        if self.hold.is_blocked(self.world.slots(), &self.id) {
            decision.step = Step::Wait { until: None };
        }
    }

    /// Adds the intent or the result of a step to the record of the upkeep.
    pub(super) fn apply_decision_to_upkeep(&self, status: &mut Status, decision: &Decision) {
        let Some(upkeep) = status.upkeep.as_deref_mut() else { return };
        match (&decision.step, &self.job) {
            (Step::Act(Action::FinishJob { .. }), Some(job)) => upkeep.finish_step(job.failure(), self.world.now()),
            (Step::Act(action), _) if decision.is_upkeep() => action.record_start_in(upkeep),
            _ => {}
        }
    }
}
