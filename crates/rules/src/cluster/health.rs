//! Explains why a member does not serve.

use cetcd_core::{
    Status,
    desired::operation::Pause,
    observed::{Health, Observed, ObservedMember, Process},
    recorded::{
        planned_stop::{HostStop, Stage},
        sickness::Symptom,
    },
    report::reason::{Fact, Reason},
};

use crate::cluster::{inputs::serves_clients, quorum_loss::has_quorum, unresponsive};

/// Describes when and why an instance was paused.
pub fn why_paused(pause: &Pause) -> Reason {
    let note = (!pause.note.is_empty()).then(|| Fact::Words { words: pause.note.clone() });
    Reason::from(Fact::Paused { since: pause.since }).and(note)
}

/// Why the member does not serve with its data as a voter of the recorded cluster. Empty if it does.
pub fn why_down(status: &Status, member: &ObservedMember, cluster_id: u64) -> Reason {
    let ordinal = member.ordinal;
    if serves_clients(member, cluster_id) && member.data.is_presumed_present() {
        return Reason::default();
    }
    if member.is_terminating() {
        return Fact::PodTerminating { ordinal }.into();
    }
    if let Some(doubt) = member.data.doubt().filter(|_| member.process != Process::Unknown) {
        return Fact::DataUnknown { ordinal, doubt: doubt.clone() }.into();
    }
    let fact = match (&member.process, &member.health) {
        (Process::Absent, _) => Fact::NoProcess { ordinal },
        (Process::Exited { .. }, _) => match why_stopped(status, member) {
            Some(fact) => fact,
            None => return why_exited(status, member),
        },
        (Process::Unknown, Health::NotServing(why)) => {
            return why_unresponsive(status, member, why).and(why_unobserved(member));
        }
        (_, Health::NotServing(_)) if status.is_defragmenting(ordinal) => Fact::Defragmenting { ordinal },
        (_, Health::NotServing(why)) if is_starting(status, ordinal) => Fact::Starting { ordinal, error: why.clone() },
        (_, Health::NotServing(why)) => return why_unresponsive(status, member, why),
        _ if serves_clients(member, cluster_id) => Fact::LostItsData { ordinal },
        (_, Health::Serving(serving)) if serving.cluster_id != cluster_id => Fact::InOtherCluster {
            ordinal,
            cluster: format!("{:x}", serving.cluster_id),
            wanted: format!("{cluster_id:x}"),
        },
        (_, Health::Serving(_) | Health::RefusesLogin { .. }) => Fact::IsLearner { ordinal },
        (_, Health::NotAsked) => Fact::NotAsked { ordinal },
    };
    fact.into()
}

/// Whether the member was started after a planned stop or a hibernation, and has not needed another start since.
fn is_starting(status: &Status, ordinal: u32) -> bool {
    let Some(record) = status.member(ordinal) else { return false };
    let has_stopped = record.planned_stop.is_some_and(|stop| stop.stage != Stage::Announced);
    (has_stopped || status.hibernation.is_some()) && record.restarted_unresponsive == 0
}

/// Why the member's process exited, according to its log.
fn why_exited(status: &Status, member: &ObservedMember) -> Reason {
    let (ordinal, error) = (member.ordinal, member.last_error.clone());
    let times = match member.process {
        Process::Exited { quick_exits, .. } => quick_exits,
        Process::Running | Process::Unknown | Process::Absent => 0,
    };
    let replaced = status.member(ordinal).and_then(|record| record.replaced.as_ref());
    let replaced = replaced.map(|replaced| replaced.times).filter(|times| *times >= MAX_DATA_REPLACEMENTS);
    let in_vain = replaced.map(|times| Fact::ReplacedInVain { ordinal, times });
    if let Some(error) = member.bad_data.clone().filter(|_| times > 1) {
        return Reason::from(Fact::EndsOverItsData { ordinal, times, error }).and(in_vain);
    }
    if let Some(fact) = oom_kill(member) {
        return fact.into();
    }
    let fact = match (error, times > 1) {
        (Some(error), true) => Fact::KeepsEnding { ordinal, times, error },
        (None, true) => Fact::KeepsBeingEnded { ordinal, times },
        (Some(error), false) => Fact::Ended { ordinal, error },
        (None, false) => Fact::EndedWithoutError { ordinal },
    };
    Reason::from(fact).and(failed_file_system(member)).and(in_vain.filter(|_| member.unexplained_crash))
}

fn failed_file_system(member: &ObservedMember) -> Option<Fact> {
    let error = member.file_system_error.clone()?;
    Some(Fact::FileSystemFailed { ordinal: member.ordinal, path: member.directory.clone()?, error })
}

/// Names the member's disk if it has stalled, and is empty otherwise.
pub(crate) fn stalled_disk(member: &ObservedMember) -> Reason {
    let ordinal = member.ordinal;
    if !member.has_stalled_disk {
        return Reason::default();
    }
    let place = member.directory.clone().map(|path| Fact::DataDirectory { ordinal, path });
    Reason::from(Fact::DiskStalled { ordinal }).and(place)
}

pub(crate) fn oom_kill(member: &ObservedMember) -> Option<Fact> {
    let ordinal = member.ordinal;
    let limit = member.oom_kill?.limit_bytes;
    Some(limit.map_or(Fact::OomKilledOnHost { ordinal }, |limit| Fact::OomKilled { ordinal, limit }))
}

/// Why a member that runs does not serve, and how often it was restarted for that.
fn why_unresponsive(status: &Status, member: &ObservedMember, error: &str) -> Reason {
    let ordinal = member.ordinal;
    let times = status.member(ordinal).map_or(0, |record| record.restarted_unresponsive);
    let minutes = unresponsive::timeout(times).as_mins();
    // Other timeouts apply to a frozen or busy member.
    let is_idle = member.liveness.is_none_or(|liveness| !liveness.is_frozen() && !liveness.is_busy());
    let in_vain = (times > 0 && is_idle).then_some(Fact::RestartedInVain { ordinal, times, minutes });
    let error = error.to_owned();
    let headline =
        if is_slow(member) { Fact::RespondsSlowly { ordinal, error } } else { Fact::DoesNotServe { ordinal, error } };
    Reason::from(headline).and(failed_check_evidence(member)).and(in_vain).and(oom_kill(member))
}

/// Whether the member has failed its health check because it waits for the CPU or its disk.
pub(crate) fn is_slow(member: &ObservedMember) -> bool {
    member.symptom.is_some_and(Symptom::is_slowness)
}

/// The measurements that explain a failed health check. The planner reports a frozen process with its restart.
pub(crate) fn failed_check_evidence(member: &ObservedMember) -> Reason {
    let symptom = member.symptom.filter(|symptom| !matches!(symptom, Symptom::WaitsForDisk | Symptom::Suspended));
    symptom.map_or_default(|symptom| symptom.reason(member.ordinal)).and(stalled_disk(member))
}

/// Names a crash-looping member and the cause. The next step waits for that member.
pub fn why_crash_looping(status: &Status, observed: &Observed) -> Reason {
    observed.members.iter().find_map(|member| why_member_crash_loops(status, member)).unwrap_or_default()
}

/// Why the member exited, if it has done so repeatedly and was not started again yet.
pub(crate) fn why_member_crash_loops(status: &Status, member: &ObservedMember) -> Option<Reason> {
    matches!(member.process, Process::Exited { quick_exits: 2.., .. }).then(|| why_exited(status, member))
}

/// Reports that the cluster refuses cetcd's login, and what that means for its clients.
pub fn why_login_fails(status: &Status, observed: &Observed) -> Reason {
    let is_routed = observed.endpoint.serving && !observed.endpoint.backends.is_empty();
    let are_served = is_routed && has_quorum(status, observed);
    Reason::from(Fact::LoginRefused).and(are_served.then_some(Fact::ClientsAreServed)).and(Fact::AwaitsRootPassword)
}

pub(crate) fn why_unobserved(member: &ObservedMember) -> Option<Fact> {
    let doubt = member.data.doubt().filter(|_| member.process == Process::Unknown)?;
    Some(Fact::MemberUnobserved { ordinal: member.ordinal, doubt: doubt.clone() })
}

/// Empty if the source serves and none of its members is known to be down.
pub(crate) fn why_source_is_down(status: &Status, observed: &Observed) -> Reason {
    let source = &observed.source;
    if source.serving.is_empty() && !source.describe_loss(status).is_empty() {
        return Fact::SourceIsSplit.into();
    }
    if let Some(error) = source.error.clone().filter(|_| !source.has_quorum()) {
        return Fact::SourceUnreachable { error }.into();
    }
    let names =
        status.migration.iter().flat_map(|progress| source.down.iter().map(move |id| progress.source_member_name(*id)));
    names.map(|name| Fact::SourceMemberDown { name }).collect()
}

/// How often a member's data may be quarantined within
/// [`REPLACEMENT_RESET_INTERVAL`](crate::plan::REPLACEMENT_RESET_INTERVAL). If that does not help, the data is not the
/// cause.
pub const MAX_DATA_REPLACEMENTS: u32 = 3;

/// Why the member's process exited, if it did not crash.
pub(crate) fn why_stopped(status: &Status, member: &ObservedMember) -> Option<Fact> {
    let ordinal = member.ordinal;
    match member.stopped_by {
        // The loss matters more than the reason for the stop.
        Some(_) if member.data.is_absent() => Some(Fact::DataMissing { ordinals: vec![ordinal] }),
        Some(HostStop::Reboot) => Some(Fact::StoppedByReboot { ordinal }),
        Some(HostStop::Shutdown) => Some(Fact::StoppedByShutdown { ordinal }),
        None => {
            let stop = status.member(ordinal)?.planned_stop?;
            let is_clean = matches!(member.process, Process::Exited { quick_exits: 0, .. });
            (is_clean && stop.stage != Stage::Starting).then_some(Fact::StoppedAsPlanned { ordinal })
        }
    }
}
