//! Turns completed actions into events.

use cetcd_core::{
    Instance, Status,
    effects::{action::Action, migration::MigrationStep},
    observed::Observed,
    recorded::planned_stop::Cause,
    report::{
        event::{AuthChange, AuthorityStep, Event, EventKind, Level, RecoveryStep, RestoreStep},
        reason::{Fact, Reason},
    },
    security::certificates::RotationStage,
};
use jiff::Timestamp;

use crate::cluster::sickness;

/// Whether the reason cites a finding about a sick member.
fn is_remedy(because: &Reason, status: &Status) -> bool {
    let evidence = status.sickness.reason(|_| true);
    because.facts().iter().any(|fact| evidence.facts().iter().any(|found| found.name() == fact.name()))
}

/// The event of `action`, which was performed at `at` for the reason `because`. `status` is from before the action.
///
/// Preparation and cleanup have no events. Neither has a deletion, because the events are deleted with the instance.
pub fn event_for_action(
    action: &Action,
    because: &Reason,
    instance: &Instance,
    status: &Status,
    at: Timestamp,
) -> Option<Event> {
    let level = if is_remedy(because, status) { Level::Warning } else { Level::Info };
    let event = |kind| Event::new(kind, at).level(level).reason(because.clone());
    let about = |kind, ordinal| event(kind).member(ordinal);
    let warning = |kind| event(kind).level(Level::Warning);
    let several = |kind, ordinals: &[u32]| match ordinals {
        [ordinal] => event(kind).member(*ordinal),
        _ => event(kind).detail(join_ordinals(ordinals)),
    };
    let recovery = |step: RecoveryStep| warning(EventKind::Recovery).detail(step);
    let restore = |step: RestoreStep| event(EventKind::Restore).detail(step);
    let wanted = status.version(&instance.spec).to_string();
    Some(match action {
        Action::InstallVersion => event(EventKind::VersionInstalled).detail(wanted),
        Action::Bootstrap { ordinals } => event(EventKind::ClusterStarted).detail(join_ordinals(ordinals)),
        Action::LatchCluster { cluster_id } => event(EventKind::ClusterFormed).detail(format!("{cluster_id:x}")),
        Action::RestartMembers { ordinals } => several(EventKind::MemberRestarted, ordinals),
        Action::MoveClients { ordinal } => about(EventKind::MemberRestarted, *ordinal),
        Action::AddToCluster { ordinal } | Action::Migrate(MigrationStep::Add { ordinal }) => {
            about(EventKind::MemberAdded, *ordinal)
        }
        Action::JoinMember { ordinal } => about(EventKind::MemberJoined, *ordinal),
        Action::PromoteMember { ordinal, .. } | Action::Migrate(MigrationStep::Promote { ordinal, .. }) => {
            about(EventKind::MemberPromoted, *ordinal)
        }
        Action::RemoveFromCluster { ordinal, .. } | Action::Migrate(MigrationStep::Withdraw { ordinal, .. }) => {
            about(EventKind::MemberRemoved, *ordinal)
        }
        Action::Migrate(MigrationStep::RemoveSource { id }) => {
            event(EventKind::MemberRemoved).detail(format!("{id:x}"))
        }
        Action::Migrate(MigrationStep::MoveLeader { from, to }) => {
            event(EventKind::LeaderMoved).detail(format!("{from:x} → {to:x}"))
        }
        Action::RemoveStranger { id } => warning(EventKind::MemberRemoved).detail(format!("{id:x}")),
        Action::PutPeerUrlBack { ordinal, url, .. } => warning(EventKind::PeerUrlPutBack).member(*ordinal).detail(url),
        Action::MoveLeader { from, to, .. } => about(EventKind::LeaderMoved, *to).detail(format!("{from} → {to}")),
        Action::RollMember { ordinal } => {
            let runs = status.member(*ordinal).map_or_default(|record| record.run.version.to_string());
            if runs == wanted {
                about(EventKind::MemberRolled, *ordinal)
            } else {
                about(EventKind::MemberUpgraded, *ordinal).detail(format!("{runs} → {wanted}"))
            }
        }
        Action::AbandonUpgrade { ordinal, back_to } => {
            let back = back_to.as_ref().map_or_default(ToString::to_string);
            warning(EventKind::MemberEnded).member(*ordinal).detail(back)
        }
        Action::EndUnresponsive { ordinal } => warning(EventKind::MemberEnded).member(*ordinal),
        Action::Quarantine { .. } if status.quorum.recovery().is_some() => recovery(RecoveryStep::Quarantined),
        Action::Quarantine { ordinals } => several(EventKind::MemberReplaced, ordinals).level(Level::Warning),
        Action::RetireMember { ordinal } if matches!(because.facts(), [Fact::ClaimDeleted { .. }]) => {
            warning(EventKind::MemberMoving).member(*ordinal)
        }
        Action::RetireMember { ordinal } if is_planned_replacement(status, *ordinal) => {
            about(EventKind::MemberMoving, *ordinal)
        }
        Action::RetireMember { ordinal } => warning(EventKind::MemberReplaced).member(*ordinal),
        Action::RecordAddresses { .. } => warning(EventKind::AddressChanged),
        Action::DropQuarantined { name } => event(EventKind::QuarantineFreed).detail(name),
        Action::Compact => event(EventKind::Compacted),
        Action::Defragment { ordinal } => about(EventKind::Defragmented, *ordinal),
        Action::DisarmSpace => event(EventKind::AlarmDisarmed).detail("NOSPACE"),
        Action::DisarmCorrupt => event(EventKind::AlarmDisarmed).detail("CORRUPT"),
        Action::EnableAuth => event(EventKind::AuthChanged).detail(AuthChange::On),
        Action::DisableAuth => event(EventKind::AuthChanged).detail(AuthChange::Off),
        Action::SetRootPassword => event(EventKind::AuthChanged).detail(AuthChange::Password),
        Action::ServeEndpoint { backends, .. } => {
            let avoided = sickness::avoided_backends(status, &Observed::default(), backends);
            let to: Vec<String> = backends.iter().filter(|at| !avoided.contains(at)).map(ToString::to_string).collect();
            event(EventKind::EndpointChanged).detail(to.join(", "))
        }
        Action::EndConnections { .. } => event(EventKind::ConnectionsEnded),
        Action::StartMonitoring => event(EventKind::MonitoringStarted),
        Action::IssueCredentials => event(EventKind::CertificatesIssued),
        Action::DeliverCertificates { ordinals } => {
            event(EventKind::CertificatesDelivered).detail(join_ordinals(ordinals))
        }
        Action::ChangeAuthority { to } => event(EventKind::AuthorityChanged).detail(match to {
            RotationStage::Introduced => AuthorityStep::Introduced,
            RotationStage::PeersIntroduced => AuthorityStep::PeersIntroduced,
            RotationStage::Overlap => AuthorityStep::Overlap,
            RotationStage::Withdrawn => AuthorityStep::Withdrawn,
            RotationStage::None => AuthorityStep::Done,
        }),
        Action::BeginRestore => restore(RestoreStep::Begun),
        Action::BackUpReplaced => restore(RestoreStep::ReplacedKept),
        Action::RestoreMembers { .. } => restore(RestoreStep::Data),
        Action::CheckRestored => restore(RestoreStep::Checked),
        Action::RestoreArchive { .. } => recovery(RecoveryStep::FromArchive),
        Action::BeginRecovery { from } => recovery(RecoveryStep::Begun).member(from.ordinal),
        Action::ForceNewCluster { ordinal } => recovery(RecoveryStep::Forced).member(*ordinal),
        Action::EndRecovery { forced } => recovery(if *forced { RecoveryStep::Done } else { RecoveryStep::NotNeeded }),
        Action::Place
        | Action::AgeLog
        | Action::TrimHistory
        | Action::SalvageDatabase { .. }
        | Action::StageBump { .. }
        | Action::SwapBump { .. }
        | Action::DropMember { .. }
        | Action::AbandonMember { .. }
        | Action::ApplyObjects
        | Action::AssignResources { .. }
        | Action::RequestEmergencyBackup
        | Action::RequestDrainSnapshot
        | Action::HandOverPlace { .. }
        | Action::TakeUpgradeSnapshot
        | Action::EnableDowngrade
        | Action::EndDowngrade
        | Action::AssignVersion { .. }
        | Action::FinishJob { .. }
        | Action::RemoveLeftovers { .. }
        | Action::FailOperation { .. }
        | Action::ReservePublicAddress
        | Action::FreePublicAddress
        | Action::CreateBackupPolicy
        | Action::FetchSnapshot
        | Action::StageRestore { .. }
        | Action::CommitRestore
        | Action::DiscardRestore
        | Action::FailRestore { .. }
        | Action::LatchRestored { .. }
        | Action::TakeFinalBackup
        | Action::RecordHibernation { .. }
        | Action::ShutDownMembers { .. }
        | Action::Migrate(_)
        | Action::SaveBeforeDeletion
        | Action::CommitDeletion { .. }
        | Action::WithdrawDeletion { .. }
        | Action::KeepLastCopy
        | Action::RemoveEndpoint
        | Action::StopMembers { .. }
        | Action::RemoveMembers { .. }
        | Action::Release
        | Action::Forget => return None,
    })
}

fn is_planned_replacement(status: &Status, ordinal: u32) -> bool {
    status.member(ordinal).and_then(|record| record.planned_stop).is_some_and(|stop| stop.cause == Cause::Membership)
}

fn join_ordinals(ordinals: &[u32]) -> String {
    let numbers: Vec<String> = ordinals.iter().map(ToString::to_string).collect();
    numbers.join(", ")
}
