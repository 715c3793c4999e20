//! The invariants of every plan for a cluster that has an ID.

use cetcd_core::{base::quorum::quorum, effects::action::Action, security::certificates::RotationStage};

use super::state::{Access, Cell, Config, Kind, STRANGER, State, id_of, later};
use crate::{plan::Step, testing::client_address};

/// Panics if `plan` breaks an invariant in `state`.
pub fn check(state: &State, plan: &Step) {
    if let Err(rule) = rule(state, plan) {
        panic!("{rule}: {plan:?} in {state:?}");
    }
}

fn must(holds: bool, rule: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(rule) }
}

#[allow(clippy::too_many_lines, reason = "one table: an action and what it takes")]
fn rule(state: &State, plan: &Step) -> Result<(), &'static str> {
    let Step::Act(action) = plan else { return idle(state, plan) };
    let kind = |ordinal: &u32| state.cell(*ordinal).kind;
    let leads = |ordinal: &u32| state.leader.map(u32::from) == Some(*ordinal);
    let voters = state.voters();
    let is_misplaced = |ordinal: &u32| state.misplaced & (1 << ordinal) != 0;
    let serving = state.count(Kind::serves);
    let list = serving > 0;
    let can_start = |ordinal: &u32| {
        let former = state.upgrade && state.cell(*ordinal).config == Config::Former;
        state.credentials && (state.installed || former)
    };
    let everyone_votes = || state.cells.iter().all(|cell| !cell.kind.voter() || cell.kind.serves());
    let everyone_well = || state.cells.iter().all(|cell| matches!(cell.kind, Kind::None | Kind::Serving));
    match action {
        Action::RestartMembers { ordinals } => ordinals.iter().try_for_each(|ordinal| {
            must(kind(ordinal).data() && !kind(ordinal).runs(), "only what has data comes back")?;
            must(kind(ordinal).listed() || serving == 0, "a removed member stays away")?;
            must(
                !list || state.misplaced & state.mask(Kind::listed) == 0,
                "nobody is started who is looked for elsewhere",
            )?;
            must(can_start(ordinal), "a start takes binaries and certificates")
        }),
        Action::AddToCluster { ordinal } => {
            must(kind(ordinal) == Kind::Gone, "what is added brings nothing with it")?;
            must(state.count(Kind::learner) == 0, "never two learners")?;
            must(everyone_votes(), "nobody is added while a voter is away")?;
            must(state.is_kept(*ordinal) && state.credentials, "only what is wanted and has its certificates is added")
        }
        Action::JoinMember { ordinal } => {
            must(matches!(kind(ordinal), Kind::Added | Kind::JoinDue), "joining is for the listed without data")?;
            must(can_start(ordinal), "a start takes binaries and certificates")?;
            must(state.is_kept(*ordinal), "nobody joins who is not wanted")
        }
        Action::PromoteMember { ordinal, id } => {
            must(kind(ordinal) == Kind::LearnerServing && *id == id_of(*ordinal), "only who caught up gets a vote")?;
            must(serving + 1 >= quorum(voters + 1), "a vote more must not cost the quorum")
        }
        Action::RemoveFromCluster { ordinal, id } => {
            must(kind(ordinal).listed() && *id == id_of(*ordinal), "only what is listed is removed")?;
            must(!leads(ordinal) || serving <= 1, "the leader hands over before it goes")?;
            if kind(ordinal).learner() {
                return must(
                    !state.is_kept(*ordinal) || kind(ordinal) == Kind::LearnerWiped || is_misplaced(ordinal),
                    "a learner is left to join",
                );
            }
            let others = serving - usize::from(kind(ordinal).serves());
            must(voters > 1, "the last voter stays")?;
            must(serving >= quorum(voters) && others >= quorum(voters - 1), "the others must have a quorum")?;
            if kind(ordinal) == Kind::Serving {
                must(everyone_well() && !state.is_kept(*ordinal), "only the unwanted goes, and only while all serve")?;
                must(state.kept().count() == usize::from(state.wanted), "first those that come, then those that go")?;
                return must(state.backends & (1 << ordinal) == 0 || serving == 1, "clients are sent elsewhere before");
            }
            must(!kind(ordinal).serves() || everyone_votes(), "who serves is missed: only while nobody else is")?;
            let needless = kind(ordinal) == Kind::Later && !state.is_kept(*ordinal);
            must(!kind(ordinal).data() || needless, "what is only away comes back, where it is needed")
        }
        Action::RemoveStranger { id } => {
            let stranger = state.stranger.filter(|_| *id == STRANGER);
            let missing = state.cells.iter().any(|cell| cell.kind != Kind::None && !cell.kind.serves());
            must(stranger.is_some_and(|stranger| stranger.late || missing), "who was just added may still start")
        }
        Action::PutPeerUrlBack { ordinal, id, url } => {
            must(is_misplaced(ordinal) && *id == id_of(*ordinal), "only a changed URL is put back")?;
            must(kind(ordinal).voter(), "a learner would get no vote")?;
            must(
                *url == format!("https://{}:2380", client_address(u8::try_from(*ordinal).unwrap_or(0)).ip()),
                "the URL is right",
            )
        }
        Action::MoveLeader { from, to, id } => {
            must(leads(from) && from != to && *id == id_of(*to), "the lead goes from who has it")?;
            must(kind(to).serves(), "the lead goes to a voter that serves")
        }
        Action::RollMember { ordinal } => {
            if kind(ordinal) == Kind::Later && state.cell(*ordinal).config == Config::Former {
                return must(!state.upgrade || (state.installed && state.snapshot), "first binaries and snapshot");
            }
            must(everyone_well(), "nothing is restarted while anyone is away")?;
            must(voters == 1 || serving > quorum(voters), "a restart must not cost the quorum")?;
            must(state.cell(*ordinal).config != Config::Wanted, "only what differs is restarted")?;
            must(!leads(ordinal) || serving == 1, "followers first, and the leader hands over")?;
            let upgrades = state.upgrade && state.cells.iter().any(|cell| cell.config == Config::Former);
            must(state.installed && (!upgrades || state.snapshot), "first the binaries and the snapshot")?;
            must(state.backends & (1 << ordinal) == 0 || serving == 1, "clients are sent elsewhere before")
        }
        Action::MoveClients { ordinal } => {
            must(everyone_well() && !leads(ordinal), "the leader hands over, and nobody is away")?;
            let leaves_last = state.wanted == 1 && voters <= 3 && !state.is_kept(*ordinal);
            let is_defragmented = state.alarm && state.full & (1 << ordinal) != 0 && serving > quorum(voters);
            must(leaves_last || is_defragmented, "only a member that would stall or drop its clients")?;
            must(state.draining & !state.backends & (1 << ordinal) != 0, "only who has clients, and gets no new ones")?;
            must(can_start(ordinal), "a start takes binaries and certificates")
        }
        Action::TakeUpgradeSnapshot => {
            let former = |cell: &Cell| cell.kind == Kind::Later && cell.config == Config::Former;
            let may_roll = everyone_well() || state.cells.iter().any(former);
            must(may_roll && state.upgrade && !state.snapshot, "one snapshot")
        }
        Action::StopMembers { ordinals } => {
            must(ordinals.iter().all(|o| kind(o) == Kind::Zombie), "only what is not listed is stopped")
        }
        Action::RemoveMembers { ordinals } => must(
            ordinals.iter().all(|o| matches!(kind(o), Kind::Littered | Kind::Outcast | Kind::OutcastLater)),
            "only what is not listed and has ended is wiped",
        ),
        Action::RetireMember { .. }
        | Action::AbandonMember { .. }
        | Action::ApplyObjects
        | Action::AssignResources { .. }
        | Action::RequestEmergencyBackup
        | Action::RequestDrainSnapshot
        | Action::HandOverPlace { .. }
        | Action::RecordAddresses { .. } => must(false, "it has an orchestrator"),
        Action::DropMember { ordinal } => {
            must(kind(ordinal) == Kind::Gone && !state.is_kept(*ordinal), "only what left nothing is forgotten")
        }
        Action::ChangeAuthority { to } => {
            must(everyone_well() && state.stale == 0 && !state.due, "a CA comes or goes while all is well")?;
            must(
                *to == RotationStage::PeersIntroduced || state.cells.iter().all(|cell| cell.config == Config::Wanted),
                "a CA comes or goes once every member trusts what it should",
            )?;
            must(
                match (state.handover, to) {
                    (RotationStage::None, RotationStage::Introduced) => state.rotate,
                    (RotationStage::None, RotationStage::PeersIntroduced) => state.shared && !state.rotate,
                    (RotationStage::Overlap, RotationStage::Withdrawn) => state.over,
                    (RotationStage::Introduced, RotationStage::Overlap)
                    | (RotationStage::PeersIntroduced, RotationStage::Withdrawn)
                    | (RotationStage::Withdrawn, RotationStage::None) => true,
                    _ => false,
                },
                "one step after the other",
            )
        }
        Action::Place => must(
            everyone_well() && state.kept().count() < usize::from(state.wanted),
            "places are made while all serve, and where they are missing",
        ),
        Action::IssueCredentials => {
            must(!state.credentials || state.due, "certificates are issued where they are missing or due")
        }
        Action::DeliverCertificates { ordinals } => {
            let answers = |ordinal: &u32| kind(ordinal).serves() || kind(ordinal) == Kind::LearnerServing;
            let waits =
                |ordinal: &u32| state.rekeyed && state.cell(*ordinal).config != Config::Wanted && answers(ordinal);
            let differs = |ordinal: &u32| kind(ordinal).runs() && state.stale & (1 << ordinal) != 0 && !waits(ordinal);
            must(!state.due && ordinals.iter().all(differs), "what differs is given to members that run")
        }
        Action::InstallVersion => must(!state.installed, "a version is brought where it is missing"),
        Action::ServeEndpoint { backends, .. } => {
            let mask = mask_of(backends);
            must(backends.is_sorted(), "backends are in order")?;
            let voters = state.mask(Kind::serves);
            let (sent, served) = ((mask & voters).count_ones(), voters.count_ones());
            let leave = sent + 1 >= served || (served == 3 && state.wanted == 1);
            must(voters == 0 || (mask != 0 && mask & !voters == 0), "clients are sent to voters that serve only")?;
            must(leave, "clients are kept from one member at a time, unless one alone stays")?;
            must(mask != state.backends || !state.endpoint_serving, "only a change of the endpoint is made")
        }
        Action::AbandonUpgrade { .. } => must(false, "nobody ran the new version in vain"),
        Action::ReservePublicAddress | Action::FreePublicAddress => must(false, "nobody wants a public address"),
        Action::EndConnections { .. } => must(false, "no access was narrowed"),
        Action::Compact => must(state.alarm && !state.compacted, "space is made where it is short"),
        Action::Defragment { ordinal } => {
            must(state.alarm && state.compacted && state.full & (1 << ordinal) != 0, "only the full is defragmented")?;
            must(voters == 1 || serving > quorum(voters), "who is defragmented serves nobody")?;
            let has_clients = (state.backends | state.draining) & (1 << ordinal) != 0;
            must(!has_clients || serving == 1 || !everyone_well(), "clients are moved first")?;
            must(!leads(ordinal) || serving == 1, "the leader hands over before")
        }
        Action::RemoveLeftovers { .. } | Action::FailOperation { .. } => Err("no disk is full"),
        Action::FinishJob { .. } => Err("no job has finished"),
        Action::DisarmSpace => must(
            state.alarm && state.compacted && everyone_votes() && state.full & state.mask(Kind::listed) == 0,
            "an alarm is taken back once there is space",
        ),
        Action::EnableAuth => {
            must(all_is_there(state), "auth is changed once all members are there and well")?;
            must(
                state.access.wanted == Some(true) && state.access.on == Some(false),
                "auth is turned on where it is off",
            )
        }
        Action::DisableAuth => {
            must(all_is_there(state), "auth is changed once all members are there and well")?;
            must(
                state.access.wanted == Some(false) && state.access.on == Some(true),
                "auth is turned off where it is on",
            )
        }
        Action::SetRootPassword => {
            must(all_is_there(state), "auth is changed once all members are there and well")?;
            let Access { wanted, on, given, applied } = state.access;
            must(wanted != Some(false) && on == Some(true), "while auth is off its password waits")?;
            must(given && !applied, "only another password is set")
        }
        Action::StartMonitoring => must(everyone_well() && !state.monitored, "who is watched serves"),
        Action::CreateBackupPolicy => must(everyone_well() && !state.policy, "one policy"),
        Action::BeginRestore
        | Action::FetchSnapshot
        | Action::BackUpReplaced
        | Action::StageRestore { .. }
        | Action::CommitRestore
        | Action::DiscardRestore
        | Action::FailRestore { .. }
        | Action::RestoreMembers { .. }
        | Action::LatchRestored { .. }
        | Action::CheckRestored
        | Action::Bootstrap { .. }
        | Action::LatchCluster { .. } => Err("a cluster is founded once"),
        Action::BeginRecovery { .. }
        | Action::RestoreArchive { .. }
        | Action::ForceNewCluster { .. }
        | Action::StageBump { .. }
        | Action::SwapBump { .. }
        | Action::EndRecovery { .. } => Err("nobody asked for going on without a quorum"),
        Action::DisarmCorrupt | Action::EndUnresponsive { .. } => {
            Err("nothing differs, and nobody was silent for long")
        }
        Action::Quarantine { .. } | Action::DropQuarantined { .. } => Err("what is whole stays where it is"),
        Action::TakeFinalBackup | Action::RecordHibernation { .. } | Action::ShutDownMembers { .. } => {
            Err("nobody asked to hibernate")
        }
        Action::EnableDowngrade | Action::EndDowngrade | Action::AssignVersion { .. } => Err("nothing is downgraded"),
        Action::SaveBeforeDeletion
        | Action::CommitDeletion { .. }
        | Action::WithdrawDeletion { .. }
        | Action::KeepLastCopy => Err("nobody asked to delete"),
        Action::AgeLog => Err("no member would replay the log"),
        Action::TrimHistory => Err("next to no history is in use"),
        Action::SalvageDatabase { .. } => Err("no database was found intact"),
        Action::Migrate(_) => Err("nobody asked for a migration"),
        Action::Release => Err("nobody asked for a release"),
        Action::RemoveEndpoint | Action::Forget => Err("only a deletion takes apart"),
    }
}

/// Whether exactly the desired members exist, and each serves with the desired configuration.
fn all_is_there(state: &State) -> bool {
    let members = state.count(|kind| kind != Kind::None);
    state.cells.iter().all(|cell| well(*cell))
        && members == usize::from(state.wanted)
        && state.kept().count() == members
}

fn well(cell: Cell) -> bool {
    cell.kind == Kind::None || (cell.kind == Kind::Serving && cell.config == Config::Wanted)
}

fn idle(state: &State, plan: &Step) -> Result<(), &'static str> {
    match plan {
        Step::Wait { until, .. } => {
            let startable = |cell: &Cell| cell.kind.listed() && cell.kind.data() && !cell.kind.runs();
            let due = |cell: &Cell| startable(cell) && cell.kind != Kind::Later;
            must(!state.cells.iter().any(due), "nothing is waited for while something could be started")?;
            let paused = state.cells.iter().any(|cell| cell.kind == Kind::Later);
            must(!paused || *until == Some(later()), "no pause is slept through")
        }
        Step::Converged => {
            let members = state.count(|kind| kind != Kind::None);
            must(state.cells.iter().all(|cell| well(*cell)), "what is done is well")?;
            must(members == usize::from(state.wanted) && state.kept().count() == members, "all places are filled")?;
            must(state.endpoint_serving && state.backends == state.mask(Kind::serves), "clients reach all members")?;
            must(!state.due && state.stale & state.mask(Kind::runs) == 0, "what members show is what it should be")?;
            must(state.access.as_wanted(), "auth is as wanted")?;
            let rests = matches!(state.handover, RotationStage::None | RotationStage::Overlap);
            must(rests && !state.rotate && !state.over && !state.shared, "a rotation that was begun goes on")?;
            must(state.monitored && state.policy && state.credentials && state.installed, "all that follows is there")
        }
        Step::Act(_) => unreachable!("asked for what is no action"),
    }
}

pub fn mask_of(backends: &[std::net::SocketAddr]) -> u16 {
    backends.iter().map(|address| (0..10).find(|n| client_address(*n) == *address).map_or(0, |n| 1u16 << n)).sum()
}
