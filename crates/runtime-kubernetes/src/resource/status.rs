//! Computes the conditions of a resource. No I/O.

use cetcd_api::{actions::DescribeEtcdRecoveryResponse, structures::EtcdCondition};
use cetcd_core::{
    Status,
    recorded::status::Phase,
    report::condition::{ConditionKind, Trait},
};
use cetcd_rules::cluster::planned::PlannedOutages;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::{
    Error, recovery,
    schema::{EtcdInstance, InstanceStatus},
};

pub const READY: &str = "Ready";
/// The reason of `Ready` in a namespace that cetcd does not serve.
pub const NOT_SERVED: &str = "NotServed";

pub const BOOTSTRAP_APPLIED: &str = "BootstrapApplied";
pub const CA_APPLIED: &str = "CaApplied";
pub const DELETION_POLICY_APPLIED: &str = "DeletionPolicyApplied";
pub const NETWORK_APPLIED: &str = "NetworkApplied";
pub const OPTIONS_EFFECTIVE: &str = "OptionsEffective";
pub const PREDECESSOR_RESTORED: &str = "PredecessorRestored";
pub const RESTORE_APPLIED: &str = "RestoreApplied";
pub const MEMBERS_SPREAD: &str = "MembersSpread";
pub const USERS_APPLIED: &str = "UsersApplied";
/// A condition of an `EtcdBackup`.
pub const NAME_UNIQUE: &str = "NameUnique";
/// The types of [`NoteCondition`]s.
pub const NOTE_CONDITION_TYPES: [&str; 10] = [
    BOOTSTRAP_APPLIED,
    CA_APPLIED,
    DELETION_POLICY_APPLIED,
    NAME_UNIQUE,
    NETWORK_APPLIED,
    OPTIONS_EFFECTIVE,
    PREDECESSOR_RESTORED,
    RESTORE_APPLIED,
    MEMBERS_SPREAD,
    USERS_APPLIED,
];

/// How long a new leader of the control plane may take to observe an instance.
const LEADER_HANDOVER_GRACE: SignedDuration = SignedDuration::from_secs(60);

/// The phase of the resource. `shown` is the status that the API reported, which was read before `recorded`.
///
/// The API reports an instance as abnormal if its status is a few seconds out of date. That happens in every upgrade of
/// the chart, so it is shown as `updating` here.
pub fn phase<'a>(shown: &'a str, recorded: &Status, stale_since: Option<Timestamp>, now: Timestamp) -> &'a str {
    let is_recent = stale_since.is_none_or(|since| now.duration_since(since).abs() < LEADER_HANDOVER_GRACE);
    match shown {
        "abnormal" if is_recent && matches!(recorded.phase, Phase::Running | Phase::Updating) => "updating",
        "running" if recorded.fails_due_to_planned_stop(ConditionKind::Quorum, now) => "updating",
        _ => shown,
    }
}

/// A condition of the resource that does not affect `Ready`.
pub struct NoteCondition {
    pub kind: &'static str,
    pub holds: bool,
    pub reason: &'static str,
    pub message: String,
}

/// Whether two statuses are equal, apart from values that change all the time.
///
/// Ages and latencies in messages are only written with the next heartbeat, and so is the growth of a serving
/// instance's archive.
pub fn is_equivalent(before: &InstanceStatus, after: &InstanceStatus) -> bool {
    let compared = |status: &InstanceStatus| {
        // The CRD of an earlier release drops the address and the heartbeat, so a difference in them must not cause a
        // write.
        let mut status = InstanceStatus { address: None, last_heartbeat_time: None, ..status.clone() };
        for condition in status.conditions.iter_mut().filter(|one| one.status == "False") {
            condition.message.retain(|character| !character.is_ascii_digit());
        }
        // That CRD also drops the recovery status. A new instance gets it together with its ID.
        status.recovery.take_if(|_| before.recovery.is_none());
        if let Some(shown) = &mut status.recovery {
            shown.summary.clear();
            shown.omissions.iter_mut().for_each(String::clear);
            let is_serving = shown.state == recovery::STATE_SERVING;
            if let Some(newest) =
                shown.newest.as_mut().filter(|one| is_serving && one.source == recovery::SOURCE_ARCHIVE)
            {
                (newest.revision, newest.time) = (0, None);
            }
        }
        status
    };
    compared(before) == compared(after)
}

/// Makes conditions that keep their transition time while their status stays the same.
pub struct ConditionBuilder<'a> {
    pub before: &'a [Condition],
    pub generation: Option<i64>,
    pub now: Timestamp,
}

impl ConditionBuilder<'_> {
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
pub fn ready_condition(conditions: &[Condition]) -> Option<&Condition> {
    conditions.iter().find(|condition| condition.type_ == READY)
}

/// The reason of a condition that is false because of `error`.
pub fn reason_for_error(error: &Error) -> &'static str {
    match error {
        Error::InstanceUnknown { .. } => "InstanceUnknown",
        Error::NotServed(_) => NOT_SERVED,
        Error::BackupIncomplete(_) | Error::NamesPending => "Progressing",
        _ => "Refused",
    }
}

/// The reasons of the failing conditions. Several conditions often have one cause, which is listed once.
fn distinct_failure_reasons(health: &[EtcdCondition]) -> Vec<&str> {
    // Ignore case, because every sentence of a reason except the first is capitalized.
    let includes = |whole: &str, part: &str| whole.to_lowercase().contains(&part.to_lowercase());
    // Nearly every etcd version has known issues, and they never keep a resource from being ready.
    let is_cause = |one: &&EtcdCondition| !one.holds && one.kind != ConditionKind::VersionSupported.as_str();

    let mut all: Vec<&str> = Vec::new();
    for reason in health.iter().filter(is_cause).map(|one| one.reason.as_str()) {
        if !all.iter().any(|known| includes(known, reason)) {
            all.retain(|known| !includes(reason, known));
            all.push(reason);
        }
    }
    all
}

fn join_sentences(parts: &[&str]) -> String {
    let parts = parts.iter().filter(|part| !part.is_empty()).map(|part| (*part).to_owned());
    parts.reduce(|text, part| format!("{}. {part}", text.trim_end_matches('.'))).unwrap_or_default()
}

/// The outcome of one reconciliation of an `EtcdInstance`.
#[derive(Default)]
pub struct Report {
    /// The status without conditions.
    pub status: InstanceStatus,
    /// The instance's conditions, from DescribeEtcdHealth.
    pub health: Vec<EtcdCondition>,
    /// The data that can be restored, from DescribeEtcdRecovery.
    pub recovery: DescribeEtcdRecoveryResponse,
    /// Whether only a planned stop keeps the cluster from serving.
    pub is_planned_outage: bool,
    /// What the controller is waiting for, if anything.
    pub waiting: Option<String>,
    /// The edit or deletion that helps if the resource is not ready.
    pub advice: Option<String>,
    pub notes: Vec<NoteCondition>,
    /// Why the instance cannot be changed to match the resource.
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

    /// Whether data may exist only in backups. `Ready` then reports that first, whatever else happens to the resource.
    fn has_lost_data(&self) -> bool {
        let kinds = ConditionKind::ALL.into_iter().filter(|kind| kind.has(Trait::LostData));
        let names: Vec<&str> = kinds.map(ConditionKind::as_str).collect();
        self.health.iter().any(|one| !one.holds && names.contains(&one.kind.as_str()))
            || (self.recovery.state == recovery::STATE_LOST && !self.is_planned_outage)
    }

    /// The status to write. Its heartbeat is unchanged.
    pub fn into_status(self, resource: &EtcdInstance, now: Timestamp) -> InstanceStatus {
        let generation = resource.metadata.generation;
        let conditions = ConditionBuilder { before: &resource.status.conditions, generation, now };
        let mut causes = distinct_failure_reasons(&self.health);
        if causes.is_empty() {
            causes.extend(self.waiting.as_deref());
        }
        let trouble = causes.join("; ");
        let has_lost_data = self.has_lost_data();
        let not_ready = |reason, cause: &str| {
            let mut parts = Vec::new();
            if has_lost_data {
                parts.extend([trouble.as_str(), self.recovery.summary.as_str()]);
            } else if self.status.phase == "abnormal" {
                parts.push(trouble.as_str());
            }
            if !parts.contains(&cause) {
                parts.push(cause);
            }
            parts.extend(self.advice.as_deref());
            conditions.make(READY, false, reason, &join_sentences(&parts))
        };
        let ready = match (&self.refusal, self.status.phase.as_str()) {
            (Some(error), _) => not_ready(reason_for_error(error), &error.to_string()),
            (None, "running" | "hibernated") if has_lost_data => not_ready("Degraded", &trouble),
            (None, "running") if !self.is_pending => conditions.make(READY, true, "Running", ""),
            (None, "hibernated") => not_ready("Hibernated", "The members are stopped."),
            (None, "abnormal" | "isolated") => not_ready("Degraded", &trouble),
            (None, _) => not_ready("Progressing", &trouble),
        };
        // Not part of `Ready`: a resource works without its Service, and users may have their own of that name.
        let service = self.service.map(|outcome| match outcome {
            Ok(()) => conditions.make("ServiceReady", true, "Created", ""),
            Err(error) => conditions.make("ServiceReady", false, reason_for_error(&error), &error.to_string()),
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
    use crate::resource::schema::{NewestData, RecoveryStatus};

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
    fn a_shared_cause_is_listed_once() {
        let health = ["it is down", "no quorum. It is down", "it is down", "no backup"]
            .map(|reason| EtcdCondition { reason: reason.to_owned(), ..Default::default() });
        assert_eq!(distinct_failure_reasons(&health), ["no quorum. It is down", "no backup"]);
    }

    #[test]
    fn handover_of_the_control_plane_is_abnormal_only_if_it_lasts() {
        let shown = |recorded, seconds| {
            let status = Status { phase: recorded, ..Status::default() };
            phase("abnormal", &status, Some(Timestamp::UNIX_EPOCH), Timestamp::constant(seconds, 0))
        };
        assert_eq!(shown(Phase::Running, 59), "updating");
        assert_eq!(shown(Phase::Running, 60), "abnormal");
        assert_eq!(shown(Phase::Abnormal, 5), "abnormal");
    }

    #[test]
    fn planned_outage_does_not_mention_backups() {
        let mut report = Report { is_planned_outage: true, ..Report::default() };
        report.status.phase = "updating".to_owned();
        report.recovery.state = recovery::STATE_LOST.to_owned();
        report.recovery.summary = "Newest restorable data: revision 21.".to_owned();

        let ready = conditions_of(report).remove(0);
        assert_eq!((ready.reason.as_str(), ready.message.as_str()), ("Progressing", ""));
    }

    #[test]
    fn a_version_advisory_is_no_cause() {
        let kind = ConditionKind::VersionSupported.as_str().to_owned();
        assert_eq!(
            distinct_failure_reasons(&[EtcdCondition { kind, reason: "a rare bug".to_owned(), ..Default::default() }]),
            [""; 0]
        );
    }

    #[test]
    fn an_ageing_backup_causes_no_write() {
        let status = |holds, age| {
            let (kind, reason) = ("BackupsRecent".to_owned(), format!("the last backup is {age} s old"));
            let health = vec![EtcdCondition { kind, holds, reason, ..Default::default() }];
            InstanceStatus { conditions: conditions_of(Report { health, ..running() }), ..Default::default() }
        };
        assert_eq!(status(true, 9), status(true, 11));
        assert!(is_equivalent(&status(false, 9), &status(false, 11)));
        assert!(!is_equivalent(&status(true, 9), &status(false, 9)));
    }

    #[test]
    fn ready_names_lost_data_in_every_state() {
        let summary = "Newest restorable data: revision 21.".to_owned();
        for (kind, state) in [("Quorum", "lost"), ("HistoryKept", "lost"), ("HibernatedDataPresent", "serving")] {
            for phase in ["running", "updating", "restoring", "abnormal", "isolated", "hibernated", "deleting"] {
                for refusal in [None, Some(Error::NoServiceName)] {
                    let (kind, reason) = (kind.to_owned(), "member 0 has lost its data".to_owned());
                    let (state, summary) = (state.to_owned(), summary.clone());
                    let report = Report {
                        status: InstanceStatus { phase: phase.to_owned(), ..Default::default() },
                        health: vec![EtcdCondition { kind, holds: false, reason, ..Default::default() }],
                        recovery: DescribeEtcdRecoveryResponse { state, summary, ..Default::default() },
                        refusal,
                        ..Report::default()
                    };
                    let ready = conditions_of(report).remove(0);
                    let start = "member 0 has lost its data. Newest restorable data: revision 21.";
                    assert!(ready.message.starts_with(start), "{phase}: {}", ready.message);
                    assert!(ready.status == "False" && ready.reason != "Hibernated", "{phase}");
                }
            }
        }
    }

    #[test]
    fn a_growing_archive_causes_no_write() {
        let status = |state: &str, revision| {
            let newest =
                Some(NewestData { source: recovery::SOURCE_ARCHIVE.to_owned(), revision, ..Default::default() });
            let recovery = Some(RecoveryStatus { state: state.to_owned(), newest, ..Default::default() });
            InstanceStatus { recovery, ..Default::default() }
        };
        assert!(is_equivalent(&status("serving", 1), &status("serving", 2)));
        assert!(!is_equivalent(&status("lost", 1), &status("lost", 2)));
        assert!(is_equivalent(&InstanceStatus::default(), &status("lost", 2)), "an earlier CRD drops the field");
    }

    #[test]
    fn a_missing_service_leaves_the_resource_ready() {
        let conditions = conditions_of(Report { service: Some(Err(Error::NoServiceName)), ..running() });
        let shown: Vec<_> = conditions.iter().map(|one| (one.type_.as_str(), one.status.as_str())).collect();
        assert_eq!(shown, [("Ready", "True"), ("ServiceReady", "False")]);
    }

    #[test]
    fn an_unknown_instance_advises_recovering_the_store() {
        let report = Report::refused(
            InstanceStatus::default(),
            Error::InstanceUnknown { id: "etcd-abcd1234".to_owned(), namespace: "shop".to_owned() },
        );
        let ready = conditions_of(report).remove(0);
        assert_eq!(ready.reason, "InstanceUnknown");
        assert!(ready.message.contains("cetcd store recover") && !ready.message.contains("apply"), "{}", ready.message);
    }
}
