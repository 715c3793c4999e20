//! The Prometheus metrics of the controller and of tasks.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use cetcd_core::{InstanceId, Task, recorded::status::Phase, security::certificates::IssuedCertificates};
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::Registry,
};

/// The controller's metrics. Most labels are names of actions and phases, a small fixed set. Each instance also has
/// series for its passes and for the first expiry among its certificates.
#[derive(Clone)]
pub struct Metrics {
    actions: Family<ActionLabels, Counter>,
    durations: Family<NameLabel, Histogram>,
    instances: Family<PhaseLabel, Gauge>,
    reconciliations: Counter,
    observations: Histogram,
    certificates: Family<InstanceLabel, Gauge>,
    passes: Family<PassLabels, Counter>,
    phases: Arc<Mutex<BTreeMap<InstanceId, Phase>>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ActionLabels {
    action: &'static str,
    outcome: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct NameLabel {
    action: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PhaseLabel {
    phase: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct InstanceLabel {
    instance: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PassLabels {
    instance: String,
    task: &'static str,
}

/// The background tasks of one instance.
#[derive(Debug, Clone, Copy)]
pub(crate) enum InstanceLoop {
    Reconciler,
    Backups,
}

impl InstanceLoop {
    fn labels(self, id: &InstanceId) -> PassLabels {
        let task = match self {
            Self::Reconciler => "reconciler",
            Self::Backups => "backups",
        };
        PassLabels { instance: id.to_string(), task }
    }
}

/// Upper bounds in seconds: a store write is a few milliseconds, a download minutes.
const DURATION_BUCKETS: [f64; 10] = [0.002, 0.005, 0.02, 0.1, 0.5, 1.0, 5.0, 20.0, 60.0, 300.0];

impl Default for Metrics {
    fn default() -> Self {
        Self {
            actions: Family::default(),
            durations: Family::new_with_constructor(|| Histogram::new(DURATION_BUCKETS)),
            instances: Family::default(),
            reconciliations: Counter::default(),
            observations: Histogram::new(DURATION_BUCKETS),
            certificates: Family::default(),
            passes: Family::default(),
            phases: Arc::default(),
        }
    }
}

impl Metrics {
    /// Registers the metrics in `registry`.
    pub fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("cetcd_controller");
        registry.register("actions", "Controller actions, by name and outcome", self.actions.clone());
        registry.register("action_duration_seconds", "Duration of controller actions", self.durations.clone());
        registry.register("instances", "Instances, by status", self.instances.clone());
        let help = "Unix time at which the first of an instance's certificates expires";
        registry.register("certificate_end_timestamp_seconds", help, self.certificates.clone());
        registry.register("reconciliations", "Completed reconciliations", self.reconciliations.clone());
        let help = "Time to observe an instance, plan and record its status, before any action";
        registry.register("observation_duration_seconds", help, self.observations.clone());
        let help = "Passes over an instance after which its reconciler or its backup controller paused";
        registry.register("passes", help, self.passes.clone());
    }

    pub(crate) fn record_action(&self, action: &'static str, good: bool, seconds: f64) {
        let outcome = if good { "success" } else { "failure" };
        self.actions.get_or_create(&ActionLabels { action, outcome }).inc();
        self.durations.get_or_create(&NameLabel { action }).observe(seconds);
    }

    pub(crate) fn record_observation(&self, id: &InstanceId, phase: Phase, issued: &IssuedCertificates, seconds: f64) {
        self.reconciliations.inc();
        self.observations.observe(seconds);
        if let Some(leaf) = issued.first_to_expire() {
            let label = InstanceLabel { instance: id.to_string() };
            self.certificates.get_or_create(&label).set(leaf.validity.until.as_second());
        }
        self.set_phase(id, Some(phase));
    }

    /// Counts a pass that has read the instance and is followed by a pause. Tests wait for this count.
    pub(crate) fn count_pass(&self, id: &InstanceId, task: InstanceLoop) {
        // The backup controller outlives a deleted instance, and must not bring its series back.
        let phases = self.phases.lock().unwrap_or_else(PoisonError::into_inner);
        if phases.contains_key(id) {
            self.passes.get_or_create(&task.labels(id)).inc();
        }
    }

    pub(crate) fn remove_instance_series(&self, id: &InstanceId) {
        self.certificates.remove(&InstanceLabel { instance: id.to_string() });
        self.set_phase(id, None);
        for task in [InstanceLoop::Reconciler, InstanceLoop::Backups] {
            self.passes.remove(&task.labels(id));
        }
    }

    fn set_phase(&self, id: &InstanceId, phase: Option<Phase>) {
        let mut phases = self.phases.lock().unwrap_or_else(PoisonError::into_inner);
        let before = match phase {
            Some(phase) => phases.insert(id.clone(), phase),
            None => phases.remove(id),
        };
        if before == phase {
            return;
        }
        for (phase, change) in [(before, -1), (phase, 1)] {
            if let Some(phase) = phase {
                self.instances.get_or_create(&PhaseLabel { phase: phase.as_str() }).inc_by(change);
            }
        }
    }
}

/// How long tasks took. Labels are types and states of tasks: a small, fixed set.
#[derive(Clone)]
pub struct TaskMetrics(Family<TaskLabels, Histogram>);

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TaskLabels {
    r#type: &'static str,
    state: &'static str,
}

/// Histogram buckets in seconds. A snapshot takes a tenth of a second, and moving five large members takes minutes.
const TASK_DURATION_BUCKETS: [f64; 9] = [0.1, 0.5, 1.0, 5.0, 15.0, 60.0, 300.0, 1200.0, 3600.0];

impl Default for TaskMetrics {
    fn default() -> Self {
        Self(Family::new_with_constructor(|| Histogram::new(TASK_DURATION_BUCKETS)))
    }
}

impl TaskMetrics {
    /// Registers the metric in `registry`.
    pub fn register(&self, registry: &mut Registry) {
        let help = "Duration of tasks from acceptance to completion, by type and state";
        registry.register("cetcd_task_duration_seconds", help, self.0.clone());
    }

    /// Records the duration of a finished task. An open task is ignored.
    pub(crate) fn record_finished(&self, task: &Task) {
        if task.is_open() {
            return;
        }
        let labels = TaskLabels { r#type: task.type_name(), state: task.state.as_str() };
        let took = task.updated_at.duration_since(task.created_at);
        self.0.get_or_create(&labels).observe(took.as_secs_f64().max(0.0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_are_counted_per_task_until_the_instance_is_forgotten() {
        let (metrics, mut registry) = (Metrics::default(), Registry::default());
        metrics.register(&mut registry);
        let exported = || {
            let mut text = String::new();
            prometheus_client::encoding::text::encode(&mut text, &registry).expect("a string accepts any text");
            text
        };
        let id = InstanceId::parse("etcd-abcd1234").expect("well formed");

        metrics.record_observation(&id, Phase::Running, &IssuedCertificates::default(), 0.0);
        for task in [InstanceLoop::Reconciler, InstanceLoop::Backups, InstanceLoop::Reconciler] {
            metrics.count_pass(&id, task);
        }
        for (task, count) in [("reconciler", 2), ("backups", 1)] {
            let line = format!("cetcd_controller_passes_total{{instance=\"{id}\",task=\"{task}\"}} {count}\n");
            assert!(exported().contains(&line), "{}", exported());
        }

        metrics.remove_instance_series(&id);
        metrics.count_pass(&id, InstanceLoop::Backups);
        assert!(!exported().contains(id.as_str()), "{}", exported());
    }
}
