//! Computes the conditions of a resource. No I/O.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use serde_json::Value;

use super::{
    Error,
    schema::{EtcdInstance, InstanceStatus},
    text,
};

pub const READY: &str = "Ready";
/// The reason of `Ready` in a namespace that cetcd does not serve.
pub const NOT_SERVED: &str = "NotServed";

/// Makes conditions that keep their transition time while their status stays the same.
pub struct Conditions<'a> {
    pub before: &'a [Condition],
    pub generation: Option<i64>,
    pub now: Timestamp,
}

impl Conditions<'_> {
    pub fn make(&self, kind: &str, holds: bool, reason: &str, message: &str) -> Condition {
        let status = if holds { "True" } else { "False" };
        let same = self.before.iter().find(|known| known.type_ == kind && known.status == status);
        Condition {
            type_: kind.to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message: message.to_owned(),
            last_transition_time: same.map_or(Time(self.now), |known| known.last_transition_time.clone()),
            observed_generation: self.generation,
        }
    }
}

/// The `Ready` condition among `conditions`.
pub fn ready(conditions: &[Condition]) -> Option<&Condition> {
    conditions.iter().find(|condition| condition.type_ == READY)
}

/// The reason of a condition that is false because of `error`.
pub fn reason(error: &Error) -> &'static str {
    match error {
        Error::InstanceUnknown(_) => "InstanceUnknown",
        Error::NotServed(_) => NOT_SERVED,
        Error::BackupIncomplete(_) | Error::NamesPending => "Progressing",
        _ => "Refused",
    }
}

/// The outcome of one reconciliation of an `EtcdInstance`.
#[derive(Default)]
pub struct Report {
    /// The status without conditions.
    pub status: InstanceStatus,
    /// The instance's conditions, from DescribeEtcdHealth.
    pub health: Vec<Value>,
    /// Why the instance does not get what the resource describes.
    pub refusal: Option<Error>,
    /// Whether a change was accepted in this round, or is still waiting.
    pub is_pending: bool,
    /// Whether the Service exists. `None` if it was not checked.
    pub service: Option<Result<(), Error>>,
}

impl Report {
    /// A report that only says why the resource is not reconciled.
    pub fn refused(status: InstanceStatus, error: Error) -> Self {
        Self { status, refusal: Some(error), ..Self::default() }
    }

    /// The status to write. Its heartbeat is unchanged.
    pub fn into_status(self, resource: &EtcdInstance, now: Timestamp) -> InstanceStatus {
        let generation = resource.metadata.generation;
        let conditions = Conditions { before: &resource.status.conditions, generation, now };
        let failing = self.health.iter().filter(|one| one["Holds"] == false);
        let trouble = failing.map(|one| text(&one["Reason"])).collect::<Vec<_>>().join("; ");
        let ready = match (&self.refusal, self.status.phase.as_str()) {
            (Some(error), _) => conditions.make(READY, false, reason(error), &error.to_string()),
            (None, "running") if !self.is_pending => conditions.make(READY, true, "Running", ""),
            (None, "hibernated") => conditions.make(READY, false, "Hibernated", "The members are stopped."),
            (None, "abnormal" | "isolated") => conditions.make(READY, false, "Degraded", &trouble),
            (None, _) => conditions.make(READY, false, "Progressing", &trouble),
        };
        // Not part of `Ready`: a resource works without its Service, and users may have their own of that name.
        let service = self.service.map(|outcome| match outcome {
            Ok(()) => conditions.make("ServiceReady", true, "Created", ""),
            Err(error) => conditions.make("ServiceReady", false, reason(&error), &error.to_string()),
        });
        let mirrored = self
            .health
            .iter()
            .map(|one| conditions.make(text(&one["Type"]), one["Holds"] == true, "Observed", text(&one["Reason"])));
        InstanceStatus {
            conditions: std::iter::once(ready).chain(service).chain(mirrored).collect(),
            observed_generation: generation,
            last_heartbeat_time: resource.status.last_heartbeat_time.clone(),
            ..self.status
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn conditions_of(report: Report) -> Vec<Condition> {
        let resource = serde_json::from_value(json!({ "metadata": {}, "spec": {} })).expect("a resource");
        report.into_status(&resource, Timestamp::UNIX_EPOCH).conditions
    }

    fn running() -> Report {
        Report { status: InstanceStatus { phase: "running".to_owned(), ..Default::default() }, ..Report::default() }
    }

    #[test]
    fn a_pending_change_is_not_ready() {
        assert_eq!(conditions_of(running())[0].status, "True");
        assert_eq!(conditions_of(Report { is_pending: true, ..running() })[0].reason, "Progressing");
    }

    #[test]
    fn a_missing_service_leaves_the_resource_ready() {
        let conditions = conditions_of(Report { service: Some(Err(Error::NoServiceName)), ..running() });
        let shown: Vec<_> = conditions.iter().map(|one| (one.type_.as_str(), one.status.as_str())).collect();
        assert_eq!(shown, [("Ready", "True"), ("ServiceReady", "False")]);
    }

    #[test]
    fn an_unknown_instance_advises_recovering_the_store() {
        let report = Report::refused(InstanceStatus::default(), Error::InstanceUnknown("etcd-abcd1234".to_owned()));
        let ready = conditions_of(report).remove(0);
        assert_eq!(ready.reason, "InstanceUnknown");
        assert!(ready.message.contains("cetcd store recover") && !ready.message.contains("apply"), "{}", ready.message);
    }
}
