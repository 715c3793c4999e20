//! Computes the conditions of a resource. No I/O.

use cetcd_api::structures::EtcdCondition;
use cetcd_core::condition::ConditionKind;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::{
    Error,
    schema::{EtcdInstance, InstanceStatus},
};

pub const READY: &str = "Ready";
/// The reason of `Ready` in a namespace that cetcd does not serve.
pub const NOT_SERVED: &str = "NotServed";

pub const BOOTSTRAP: &str = "BootstrapApplied";
pub const CA: &str = "CaApplied";
pub const DELETION_POLICY: &str = "DeletionPolicyApplied";
pub const NETWORK: &str = "NetworkApplied";
pub const SPREAD: &str = "MembersSpread";
/// The types of [`Note`]s.
pub const NOTES: [&str; 5] = [BOOTSTRAP, CA, DELETION_POLICY, NETWORK, SPREAD];

/// A condition of the resource that does not count for `Ready`.
pub struct Note {
    pub kind: &'static str,
    pub holds: bool,
    pub reason: &'static str,
    pub message: String,
}

/// Whether nothing happened between two statuses. Ages and latencies in messages wait for the next heartbeat.
pub fn is_same(before: &InstanceStatus, after: &InstanceStatus) -> bool {
    let compared = |status: &InstanceStatus| {
        // The CRD of an earlier release drops the address and the heartbeat, so neither can tell when to write.
        let mut status = InstanceStatus { address: None, last_heartbeat_time: None, ..status.clone() };
        for condition in status.conditions.iter_mut().filter(|one| one.status == "False") {
            condition.message.retain(|character| !character.is_ascii_digit());
        }
        status
    };
    compared(before) == compared(after)
}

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
    pub health: Vec<EtcdCondition>,
    /// What the controller is waiting for.
    pub waiting: Option<String>,
    /// The edit or deletion that helps if the resource is not ready.
    pub advice: Option<String>,
    pub notes: Vec<Note>,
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
        let mut causes: Vec<&str> =
            self.health.iter().filter(|one| !one.holds).map(|one| one.reason.as_str()).collect();
        if causes.is_empty() {
            causes.extend(self.waiting.as_deref());
        }
        let trouble = causes.join("; ");
        let not_ready = |reason, cause: &str| match &self.advice {
            Some(advice) if cause.is_empty() => conditions.make(READY, false, reason, advice),
            Some(advice) => {
                conditions.make(READY, false, reason, &format!("{}. {advice}", cause.trim_end_matches('.')))
            }
            None => conditions.make(READY, false, reason, cause),
        };
        let ready = match (&self.refusal, self.status.phase.as_str()) {
            (Some(error), _) => not_ready(reason(error), &error.to_string()),
            (None, "running") if !self.is_pending => conditions.make(READY, true, "Running", ""),
            (None, "hibernated") => not_ready("Hibernated", "The members are stopped."),
            (None, "abnormal" | "isolated") => not_ready("Degraded", &trouble),
            (None, _) => not_ready("Progressing", &trouble),
        };
        // Not part of `Ready`: a resource works without its Service, and users may have their own of that name.
        let service = self.service.map(|outcome| match outcome {
            Ok(()) => conditions.make("ServiceReady", true, "Created", ""),
            Err(error) => conditions.make("ServiceReady", false, reason(&error), &error.to_string()),
        });
        let notes = self.notes.iter().map(|note| conditions.make(note.kind, note.holds, note.reason, &note.message));
        let mirrored = self.health.iter().map(|one| {
            // Its reason is the age of the last backup, which changes all the time.
            let is_age = one.holds && one.kind == ConditionKind::BackupsRecent.as_str();
            conditions.make(&one.kind, one.holds, "Observed", if is_age { "" } else { &one.reason })
        });
        InstanceStatus {
            conditions: std::iter::once(ready).chain(service).chain(notes).chain(mirrored).collect(),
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
    fn an_ageing_backup_causes_no_write() {
        let status = |holds, age| {
            let (kind, reason) = ("BackupsRecent".to_owned(), format!("the last backup is {age} s old"));
            let health = vec![EtcdCondition { kind, holds, reason, ..Default::default() }];
            InstanceStatus { conditions: conditions_of(Report { health, ..running() }), ..Default::default() }
        };
        assert_eq!(status(true, 9), status(true, 11));
        assert!(is_same(&status(false, 9), &status(false, 11)));
        assert!(!is_same(&status(true, 9), &status(false, 9)));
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
