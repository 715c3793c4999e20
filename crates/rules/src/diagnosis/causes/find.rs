//! Recognizes the causes in the stored records. The advice depends on a reason only through these functions.

use cetcd_core::{
    Status, Task,
    base::{clock::has_elapsed, quorum::quorum},
    recorded::{
        recovery::{QuorumLoss, QuorumState},
        salvage::IntactDatabase,
        sickness::Topic,
        status::{MemberPhase, MemberRecord},
    },
    report::{
        condition::{ConditionKind, Trait},
        margin,
        reason::Fact,
    },
};
use jiff::SignedDuration;

use super::Cause;
use crate::{changes::cancel::spec_after_cancel, cluster::planned::PlannedOutages, diagnosis::situation::Situation};

/// How long members that may have data are given to come back, before the status suggests giving up on them.
const MEMBER_RETURN_GRACE: SignedDuration = SignedDuration::from_secs(60);

/// Returns the first result of `recognize` for the facts of the failing conditions.
pub(super) fn find_in_failing_facts<T>(situation: &Situation<'_>, recognize: impl Fn(&Fact) -> Option<T>) -> Option<T> {
    let failing = situation.status.conditions.iter().filter(|one| !one.holds);
    failing.flat_map(|one| one.reason.facts()).find_map(recognize)
}

pub(super) fn anonymous_refused(situation: &Situation<'_>) -> Option<Cause> {
    find_in_failing_facts(situation, |fact| (*fact == Fact::AnonymousClientsRefused).then_some(Cause::AnonymousRefused))
}

/// The facts of the condition of this kind, if it fails.
fn failing_facts(status: &Status, kind: ConditionKind) -> impl Iterator<Item = &Fact> {
    margin::failing_condition(&status.conditions, kind).into_iter().flat_map(|one| one.reason.facts())
}

/// Whether any condition has a matching fact. A passing condition may still describe a member.
fn reports_fact(status: &Status, is_match: impl Fn(&Fact) -> bool) -> bool {
    status.conditions.iter().flat_map(|one| one.reason.facts()).any(is_match)
}

/// Whether a member that serves rejects every root password that cetcd knows.
pub fn awaits_password(status: &Status) -> bool {
    failing_facts(status, ConditionKind::Reconciled).any(|fact| *fact == Fact::AwaitsRootPassword)
}

/// The member whose pod or claim Kubernetes refuses to create.
fn refused_member(status: &Status) -> Option<&MemberRecord> {
    failing_facts(status, ConditionKind::Reconciled).find_map(|fact| match fact {
        Fact::PodRefused { ordinal } => status.member(*ordinal),
        _ => None,
    })
}

pub(super) fn refused_voter(&Situation { status, .. }: &Situation<'_>) -> Option<Cause> {
    let member = refused_member(status)?;
    let is_needed = member.identity.is_some() && status.quorum != QuorumState::Held;
    is_needed.then_some(Cause::VoterPodRefused { ordinal: member.ordinal })
}

pub(super) fn refused_pod(situation: &Situation<'_>) -> Option<Cause> {
    refused_member(situation.status).map(|member| Cause::PodRefused { ordinal: member.ordinal })
}

pub(super) fn out_of_memory(situation: &Situation<'_>) -> Option<Cause> {
    let ordinal = find_in_failing_facts(situation, |fact| match fact {
        Fact::OomKilled { ordinal, .. } => Some(*ordinal),
        _ => None,
    })?;

    // The limit cannot be raised while a change is open.
    let open_task = match situation.task {
        Some(_) => Some(cancellable_task(situation)?.id.clone()),
        None => None,
    };
    Some(Cause::OutOfMemory { ordinal, open_task })
}

fn cancellable_task<'a>(situation: &Situation<'a>) -> Option<&'a Task> {
    situation.task.filter(|task| spec_after_cancel(task, situation.instance, Some(situation.status)).is_ok())
}

pub(super) fn failing_task(situation: &Situation<'_>) -> Option<Cause> {
    let task = cancellable_task(situation).filter(|task| task.is_failing())?;
    Some(Cause::TaskFailing { task: task.id.clone() })
}

pub(super) fn older_cluster(&Situation { status, .. }: &Situation<'_>) -> Option<Cause> {
    status.quorum.loss()?;
    let is_other = reports_fact(status, |fact| *fact == Fact::DataOfOtherCluster);
    let is_later = reports_fact(status, |fact| *fact == Fact::DataOfLaterCluster);
    (is_other && !is_later).then_some(Cause::OlderCluster)
}

pub(super) fn other_cluster(&Situation { status, .. }: &Situation<'_>) -> Option<Cause> {
    status.quorum.loss()?;
    reports_fact(status, |fact| matches!(fact, Fact::DataOfOtherCluster | Fact::DataOfLaterCluster))
        .then_some(Cause::OtherCluster)
}

pub(super) fn interrupted(&Situation { status, .. }: &Situation<'_>) -> Option<Cause> {
    status.quorum.loss()?;
    status.fails_transiently(ConditionKind::Quorum).then_some(Cause::Interrupted)
}

/// The intact database that has more data than a forced recovery would keep. It is ignored after a quorum loss if the
/// owner has requested a restore.
fn salvageable_database<'a>(situation: &Situation<'a>) -> Option<&'a IntactDatabase> {
    let status = situation.status;
    status.database_to_salvage().filter(|_| status.quorum.loss().is_none() || !situation.is_restoring())
}

pub(super) fn intact_database(situation: &Situation<'_>) -> Option<Cause> {
    let database = salvageable_database(situation)?;
    Some(Cause::DatabaseIntact { ordinal: database.ordinal, is_saved: database.snapshot.is_some() })
}

pub(super) fn host_fault(situation: &Situation<'_>) -> Option<Cause> {
    let Situation { instance, status, .. } = *situation;
    let (_, fault) = status.host_faults_in_outage().next()?;

    // The owner has accepted the loss, or a majority runs without that member.
    let is_given_up = status.quorum.loss().is_some() && status.is_recovery_requested(instance);
    let has_other_cause = disks_stalled(situation).or_else(|| slow_cluster(situation)).is_some();
    (!is_given_up && !has_other_cause).then_some(Cause::HostFault { cause: fault.cause })
}

pub(super) fn blocked_member(&Situation { status, .. }: &Situation<'_>) -> Option<Cause> {
    margin::failing_condition(&status.conditions, ConditionKind::MembersHealthy).filter(|one| one.is_fault())?;
    status.host_faults().next().map(|(_, fault)| Cause::MemberBlocked { cause: fault.cause })
}

fn has_damaged_files(status: &Status, member: u32) -> bool {
    reports_fact(status, |fact| matches!(fact, Fact::EndsOverItsData { ordinal, .. } if *ordinal == member))
}

/// The loss of quorum, if a member survives that a forced recovery can start from. It cannot start from damaged files.
fn loss_with_survivor(status: &Status) -> Option<&QuorumLoss> {
    status.quorum.loss().filter(|loss| !loss.survivors.iter().all(|one| has_damaged_files(status, one.ordinal)))
}

/// Whether there is evidence that no quorum can form from the members' data. Silence and crashes are no evidence.
fn has_lost_majority(status: &Status, loss: &QuorumLoss) -> bool {
    let is_unusable = |member: u32| {
        let is_foreign = |fact: &Fact| matches!(fact, Fact::InOtherCluster { ordinal, .. } if *ordinal == member);
        let cannot_start = status.intact_databases.iter().any(|one| one.ordinal == member);
        cannot_start || has_damaged_files(status, member) || reports_fact(status, is_foreign)
    };
    let gone = loss.lost.len() + loss.voters_with_data().filter(|member| is_unusable(*member)).count();
    loss.is_permanent() || loss.voters.saturating_sub(gone) < quorum(loss.voters)
}

/// Whether the member that was chosen for the forced recovery has lost its data since.
fn is_recovery_hopeless(status: &Status) -> bool {
    let mut facts = status.activity.iter().flat_map(|activity| activity.reason.facts());
    facts.any(|fact| matches!(fact, Fact::SurvivorLostItsData { .. }))
}

pub(super) fn disks_stalled(&Situation { status, .. }: &Situation<'_>) -> Option<Cause> {
    failing_facts(status, ConditionKind::Quorum)
        .any(|fact| matches!(fact, Fact::DisksStalled { .. }))
        .then_some(Cause::DisksStalled)
}

pub(super) fn network_fault(&Situation { status, .. }: &Situation<'_>) -> Option<Cause> {
    let of_network = status.sickness.findings.iter().filter(|sick| sick.ailment.is_network_fault());
    let affected: Vec<u32> = of_network.flat_map(|sick| sick.ailment.topic().members()).collect();

    // A member that waits for its disk loses its links too.
    let has_slow_disk = affected.iter().any(|ordinal| status.sickness.finding(Topic::Disk(*ordinal)).is_some());
    (explains_all_down_members(status, &affected) && !has_slow_disk).then_some(Cause::NetworkFault)
}

pub(super) fn slow_member(&Situation { status, .. }: &Situation<'_>) -> Option<Cause> {
    let facts = failing_facts(status, ConditionKind::MembersHealthy)
        .chain(failing_facts(status, ConditionKind::MembersConnected));
    let slow = facts.filter_map(|fact| match fact {
        Fact::RespondsSlowly { ordinal, .. } | Fact::KeepsMissingChecks { ordinal, .. } => Some(*ordinal),
        _ => None,
    });
    explains_all_down_members(status, &slow.collect::<Vec<_>>()).then_some(Cause::SlowMember)
}

/// Whether some members are `affected` and all others serve. A member that has exited has a cause of its own.
fn explains_all_down_members(status: &Status, affected: &[u32]) -> bool {
    let is_explained = |record: &MemberRecord| match record.phase {
        MemberPhase::Running => true,
        MemberPhase::Unhealthy => affected.contains(&record.ordinal),
        MemberPhase::Pending | MemberPhase::Learner | MemberPhase::Stopped => false,
    };
    !affected.is_empty() && status.members.iter().all(is_explained)
}

pub(super) fn slow_cluster(&Situation { status, .. }: &Situation<'_>) -> Option<Cause> {
    let is_slow = failing_facts(status, ConditionKind::Quorum).any(|fact| matches!(fact, Fact::MembersAreSlow { .. }));
    (is_slow || loss_with_survivor(status).is_some_and(QuorumLoss::majority_reports_leader))
        .then_some(Cause::SlowCluster)
}

pub(super) fn recovering(&Situation { instance, status, .. }: &Situation<'_>) -> Option<Cause> {
    let is_recovering = match status.quorum.loss() {
        Some(_) => loss_with_survivor(status)?.is_recoverable() && status.is_recovery_requested(instance),
        None => {
            status.database_to_salvage().is_none()
                && status.recovery_failure().is_none()
                && !is_recovery_hopeless(status)
        }
    };
    is_recovering.then_some(Cause::Recovering)
}

pub(super) fn majority_lost(&Situation { status, .. }: &Situation<'_>) -> Option<Cause> {
    let loss = loss_with_survivor(status)?;
    (loss.is_recoverable() && has_lost_majority(status, loss)).then_some(Cause::MajorityLost)
}

pub(super) fn majority_down(situation: &Situation<'_>) -> Option<Cause> {
    let loss = loss_with_survivor(situation.status)?;
    loss.is_recoverable().then_some(Cause::MajorityDown)
}

pub(super) fn data_lost(situation: &Situation<'_>) -> Option<Cause> {
    let Situation { status, now, .. } = *situation;
    let has_salvage = salvageable_database(situation).is_some();

    let is_lost = if let Some(loss) = status.quorum.loss() {
        let none_can_start = loss.survivors.is_empty() && loss.unresponsive.len() == status.intact_databases.len();
        loss.is_all_data_lost() || (has_salvage && none_can_start)
    } else {
        // Just after the failure, the check of a large database may still be running.
        let has_failed =
            status.recovery_failure().is_some_and(|failed| has_elapsed(failed.at, MEMBER_RETURN_GRACE, now));
        has_salvage || has_failed || is_recovery_hopeless(status)
    };
    is_lost.then_some(Cause::DataLost)
}

pub(super) fn members_stay_down(&Situation { status, now, .. }: &Situation<'_>) -> Option<Cause> {
    let loss =
        status.quorum.loss().filter(|loss| loss_with_survivor(status).is_none() && has_lost_majority(status, loss))?;
    let is_unknown = status.conditions.iter().any(|one| !one.holds && one.kind.has(Trait::HidesMembers));
    let is_busy =
        reports_fact(status, |fact| matches!(fact, Fact::MakesProgress { .. } | Fact::BusyWithoutProgress { .. }));

    (!is_unknown && !is_busy && has_elapsed(loss.since, MEMBER_RETURN_GRACE, now)).then_some(Cause::MembersStayDown)
}

fn stranded_member(status: &Status) -> Option<Cause> {
    failing_facts(status, ConditionKind::NodesSchedulable).find_map(|fact| match fact {
        Fact::AwaitsUncordon { ordinal, node } | Fact::AwaitsUntaint { ordinal, node, .. } => {
            Some(Cause::NodeCordoned { ordinal: *ordinal, node: node.clone() })
        }
        _ => None,
    })
}

/// Whether the recorded conditions report an evicted member that waits for its node.
pub fn has_stranded_member(status: &Status) -> bool {
    stranded_member(status).is_some()
}

pub(super) fn node_cordoned(situation: &Situation<'_>) -> Option<Cause> {
    members_unreachable(situation).and_then(|_| stranded_member(situation.status))
}

pub(super) fn members_unreachable(situation: &Situation<'_>) -> Option<Cause> {
    loss_with_survivor(situation.status).is_none().then_some(Cause::MembersUnreachable)
}

pub(super) fn writes_lost(&Situation { instance, status, .. }: &Situation<'_>) -> Option<Cause> {
    let fall = status.history.fall.clone()?;
    let is_hosted = instance.spec.hosting.is_hosted() && status.history.is_hosted();

    // A hibernated instance cannot be restored in place.
    (is_hosted && instance.spec.cluster.hibernate.is_none()).then_some(Cause::WritesLost { fall })
}

pub(super) fn attached_writes_lost(&Situation { instance, status, .. }: &Situation<'_>) -> Option<Cause> {
    let fall = status.history.fall.clone()?;
    (!instance.spec.hosting.is_hosted()).then_some(Cause::AttachedWritesLost { fall })
}

pub(super) fn inaccessible(&Situation { instance, status, .. }: &Situation<'_>) -> Option<Cause> {
    margin::failing_condition(&status.conditions, ConditionKind::ClusterAccessible)?;
    (!instance.spec.hosting.is_hosted() && status.history.fall.is_none()).then_some(Cause::Inaccessible)
}
