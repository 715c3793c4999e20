//! Tests every small state of a cluster in which no member serves, with up to five members, before and during a
//! recovery. Each is followed until a member serves or a person must act.

mod bump;

use std::collections::HashSet;

use cetcd_core::{
    Instance, Status,
    base::{log_end::LogEnd, presence::Presence, quorum::quorum},
    desired::instance::Moment,
    effects::action::Action,
    observed::{
        Health, Observed, ObservedEndpoint, ObservedMember, Peer, Process, Serving, SurvivorState,
        archive::{ArchiveRead, ArchiveReadResult},
    },
    recorded::recovery::{ArchiveEnd, Bump, QuorumLoss, QuorumState, Recovery, Survivor},
};

use crate::{
    cluster::policies::Policies,
    plan::Step,
    testing::{self, PlannerFixture, at, client_address},
};

const CLUSTER: u64 = 0xa;
const NOW: i64 = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    /// It has neither data nor a process.
    Lost,
    /// Its process ended.
    Dead,
    /// Like `Dead`, and in backoff.
    Later,
    /// Runs and does not answer.
    Unresponsive,
    /// Responds, and has this many writes.
    Left(u64),
}

const ALL: [Kind; 6] = [Kind::Lost, Kind::Dead, Kind::Later, Kind::Unresponsive, Kind::Left(7), Kind::Left(8)];

/// The progress of a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Under {
    ordinal: u32,
    forced: bool,
    /// The member serves, alone.
    serves: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools, reason = "each is a question of its own")]
struct State {
    kinds: Vec<Kind>,
    automatic: bool,
    asked: bool,
    /// For how many seconds no member has served.
    lasted: i64,
    under: Option<Under>,
    routed: bool,
    installed: bool,
}

impl State {
    fn given(&self) -> PlannerFixture {
        let policies = Policies { automatic_recovery: self.automatic, ..Policies::default() };
        PlannerFixture { policies, ..PlannerFixture::default() }
    }

    fn lost(&self) -> usize {
        self.kinds.iter().filter(|kind| **kind == Kind::Lost).count()
    }

    fn is_final(&self) -> bool {
        self.kinds.len() - self.lost() < quorum(self.kinds.len())
    }

    fn build(&self) -> (Instance, Status, Observed) {
        let size = u8::try_from(self.kinds.len()).unwrap();
        let (mut instance, mut status) = (testing::instance(size), testing::status(size));
        instance.generation = 2;
        instance.spec.requests.recovery_asked = if self.asked { 2 } else { 0 };
        (status.cluster_id, status.observed_generation) = (Some(CLUSTER), 1);
        let survivor = |ordinal| Survivor { ordinal, index: 7, revision: 7, ..Survivor::default() };
        status.quorum = QuorumState::Lost(QuorumLoss {
            misplaced: Vec::new(),
            strangers: 0,
            joined_at: None,
            since: at(NOW - self.lasted),
            listed: true,
            voters: self.kinds.len(),
            lost: Vec::new(),
            unresponsive: Vec::new(),
            survivors: (0..)
                .zip(&self.kinds)
                .filter(|(_, k)| matches!(k, Kind::Left(_)))
                .map(|(o, _)| survivor(o))
                .collect(),
        });
        if let Some(under) = self.under {
            status.quorum = QuorumState::Recovering(Recovery {
                from: survivor(under.ordinal),
                began_at: at(NOW - 10),
                forced_at: under.forced.then(|| at(NOW - 5)),
                bump: Bump::Unneeded,
            });
        }
        let peers = |alone: Option<u32>| -> Vec<Peer> {
            let listed = status.members.iter().filter(|m| alone.is_none_or(|ordinal| ordinal == m.ordinal));
            let peer = |id: u64, url| Peer { id, urls: vec![url], learner: false, started: true };
            listed.map(|m| peer(u64::from(m.ordinal), m.peer_url())).collect()
        };
        let server = self.under.filter(|under| under.serves).map(|under| under.ordinal);
        let mut observed = Observed {
            credentials: true,
            installed: self.installed,
            membership: server.map(|ordinal| peers(Some(ordinal))),
            endpoint: ObservedEndpoint {
                serving: true,
                routed: true,
                backends: if self.routed { (0..size).map(client_address).collect() } else { Vec::new() },
                ..ObservedEndpoint::default()
            },
            ..Observed::default()
        };
        for (ordinal, kind) in (0u32..).zip(&self.kinds) {
            let serving = || Serving {
                cluster_id: CLUSTER,
                member_id: u64::from(ordinal),
                leader: true,
                learner: false,
                version: String::new(),
                database_bytes: 0,
                database_bytes_in_use: 0,
                revision: 1,
                downgrade: cetcd_core::recorded::downgrade::DowngradeReadiness::default(),
            };
            let exited = |quick_exits| Process::Exited { at: at(NOW), quick_exits };
            observed.members.push(ObservedMember {
                process: match kind {
                    Kind::Lost | Kind::Dead => exited(1),
                    Kind::Later => exited(9),
                    Kind::Unresponsive | Kind::Left(_) => Process::Running,
                },
                footprint: true,
                data: Presence::from_bool(*kind != Kind::Lost),
                health: if server == Some(ordinal) { Health::Serving(serving()) } else { Health::NotAsked },
                ..ObservedMember::absent(ordinal)
            });
            if let Kind::Left(index) = kind
                && server.is_none()
            {
                observed.survivor_states.push(SurvivorState {
                    ordinal,
                    cluster_id: CLUSTER,
                    member_id: u64::from(ordinal),
                    answers: true,
                    learner: false,
                    led: false,
                    log_end: None,
                    index: *index,
                    revision: 1,
                    peers: peers(None),
                });
            }
        }
        (instance, status, observed)
    }

    /// The state after the next decision. `None` if a person must act.
    fn next(&self) -> Option<Self> {
        let (instance, status, observed) = self.build();
        let plan = self.given().plan(&instance, &status, &observed, at(NOW));
        let mut next = self.clone();
        let kind = |ordinal: u32| self.kinds[ordinal as usize];
        let set = |next: &mut Self, ordinal: u32, kind| next.kinds[ordinal as usize] = kind;
        match plan {
            Step::Act(Action::RestartMembers { ordinals }) => {
                for ordinal in ordinals {
                    assert_eq!(kind(ordinal), Kind::Dead, "only what has data is started: {self:?}");
                    assert!(self.under.is_none_or(|under| under.ordinal == ordinal && under.forced), "{self:?}");
                    set(&mut next, ordinal, Kind::Left(7));
                }
                if let Some(under) = &mut next.under {
                    under.serves = true;
                }
            }
            Step::Act(Action::BeginRecovery { from }) => {
                assert!(self.under.is_none() && (self.asked || (self.automatic && self.is_final())), "{self:?}");
                let unresponsive = self.kinds.iter().any(|kind| matches!(kind, Kind::Unresponsive | Kind::Later));
                let timeout = if unresponsive {
                    cetcd_core::recorded::recovery::RECOVERY_DELAY_IF_UNRESPONSIVE
                } else {
                    cetcd_core::recorded::recovery::RECOVERY_DELAY
                };
                assert!(self.lasted >= timeout.as_secs(), "others are waited for: {self:?}");
                let most = self.kinds.iter().filter_map(|kind| if let Kind::Left(n) = kind { Some(*n) } else { None });
                assert_eq!(most.max(), Some(from.index), "the one that knows of most: {self:?}");
                assert_eq!(kind(from.ordinal), Kind::Left(from.index));
                next.under = Some(Under { ordinal: from.ordinal, forced: false, serves: false });
            }
            Step::Act(Action::ServeEndpoint { backends, .. }) => {
                assert_eq!(backends.is_empty(), self.under.is_some(), "nobody is sent to it amid a recovery: {self:?}");
                next.routed = !backends.is_empty();
            }
            Step::Act(Action::StopMembers { ordinals }) => {
                for ordinal in ordinals {
                    assert!(self.under.is_some_and(|under| under.ordinal != ordinal) && !self.routed, "{self:?}");
                    set(&mut next, ordinal, Kind::Dead);
                }
            }
            Step::Act(Action::Quarantine { ordinals }) => {
                for ordinal in ordinals {
                    assert!(self.under.is_some_and(|under| under.ordinal != ordinal), "{self:?}");
                    assert!(matches!(kind(ordinal), Kind::Dead | Kind::Later), "nobody runs without data: {self:?}");
                    set(&mut next, ordinal, Kind::Lost);
                }
            }
            Step::Act(Action::InstallVersion) => {
                assert!(!self.installed);
                next.installed = true;
            }
            Step::Act(Action::ForceNewCluster { ordinal }) => {
                let under = next.under.as_mut().expect("a recovery");
                assert!(under.ordinal == ordinal && !under.forced, "once: {self:?}");
                assert_eq!(self.lost(), self.kinds.len() - 1, "alone: {self:?}");
                assert!(kind(ordinal) != Kind::Lost && !self.routed && self.installed, "{self:?}");
                (under.forced, under.serves) = (true, true);
                set(&mut next, ordinal, Kind::Left(7));
            }
            Step::Act(Action::EndRecovery { forced }) => {
                let under = self.under.expect("a recovery");
                if kind(under.ordinal) == Kind::Lost && !forced {
                    assert!(!under.forced && self.lost() < self.kinds.len(), "another is left: {self:?}");
                    next.under = None;
                    return Some(next);
                }
                assert!(under.serves && forced == under.forced, "{self:?}");
                return None;
            }
            Step::Wait { .. } => {
                // Time passes. A starting member responds or never will, and backoffs expire.
                if let Some(under) = &mut next.under
                    && under.forced
                    && matches!(kind(under.ordinal), Kind::Unresponsive | Kind::Left(_))
                {
                    under.serves = true;
                } else if let Some(at) = next.kinds.iter().position(|kind| *kind == Kind::Later) {
                    next.kinds[at] = Kind::Unresponsive;
                } else if self.lasted < 20 {
                    next.lasted = 20;
                } else {
                    self.check_end();
                    return None;
                }
            }
            other => panic!("{other:?} in {self:?}"),
        }
        Some(next)
    }

    /// Checks that the planner stops only if a person must act.
    fn check_end(&self) {
        let left = self.kinds.iter().any(|kind| matches!(kind, Kind::Left(_)));
        match self.under {
            Some(under) => {
                assert_eq!(self.kinds[under.ordinal as usize], Kind::Lost, "goes on: {self:?}");
                assert!(under.forced || self.lost() == self.kinds.len(), "another is chosen: {self:?}");
            }
            None => assert!(!(left && (self.asked || (self.automatic && self.is_final()))), "begins: {self:?}"),
        }
    }

    /// Follows the planner to a final state, or to one in `ended`, which was followed before.
    fn walk(self, ended: &mut HashSet<Self>) {
        let mut way = vec![self];
        while let Some(state) = way.last()
            && !ended.contains(state)
            && let Some(next) = state.next()
        {
            way.push(next);
            assert!(way.len() <= 40, "no end in sight from {:?}: now {:?}", way[0], way[39]);
        }
        ended.extend(way);
    }
}

fn combinations(size: usize) -> Vec<Vec<Kind>> {
    (0..size).fold(vec![Vec::new()], |found: Vec<Vec<Kind>>, _| {
        found.iter().flat_map(|so_far| ALL.map(|kind| [so_far.as_slice(), &[kind]].concat())).collect()
    })
}

fn explore(size: usize) {
    let mut ended = HashSet::new();
    for kinds in combinations(size) {
        let chosen = u32::try_from(size - 1).unwrap();
        let under = |forced, serves| Some(Under { ordinal: chosen, forced, serves });
        for bits in 0u8..16 {
            let bit = |n: u8| bits & (1 << n) != 0;
            let (automatic, asked) = (bit(0), bit(1));
            let mut walk = |under, lasted| {
                let kinds = kinds.clone();
                let state = State { kinds, automatic, asked, lasted, under, routed: bit(2), installed: bit(3) };
                state.walk(&mut ended);
            };
            for lasted in [0, 7, 20] {
                walk(None, lasted);
            }
            walk(under(false, false), 20);
            // After a forced start, the other members have no data left.
            if kinds[..size - 1].iter().all(|kind| *kind == Kind::Lost) && !bit(2) {
                walk(under(true, false), 20);
                if matches!(kinds[size - 1], Kind::Left(_)) {
                    walk(under(true, true), 20);
                }
            }
        }
    }
    println!("{} states", ended.len());
}

#[test]
#[ignore = "second tier"]
fn every_loss_of_a_quorum_of_one_and_three_members_ends_well_or_with_a_person() {
    explore(1);
    explore(3);
}

#[test]
#[ignore = "second tier"]
fn every_loss_of_a_quorum_of_five_members_ends_well_or_with_a_person() {
    explore(5);
}

fn loss(kinds: &[Kind]) -> State {
    let kinds = kinds.to_vec();
    State { kinds, automatic: true, asked: false, lasted: 20, under: None, routed: true, installed: true }
}

fn decided(state: &State) -> Step {
    let (instance, status, observed) = state.build();
    state.given().plan(&instance, &status, &observed, at(NOW))
}

#[test]
fn two_of_three_that_are_lost_for_good_are_abandoned_by_themselves_only_where_that_is_set() {
    let state = loss(&[Kind::Lost, Kind::Left(7), Kind::Lost]);
    assert!(matches!(decided(&state), Step::Act(Action::BeginRecovery { from }) if from.ordinal == 1));
    let manual = State { automatic: false, ..state };
    assert!(matches!(decided(&manual), Step::Wait { .. }), "{:?}", decided(&manual));
    let asked = State { asked: true, ..manual };
    assert!(matches!(decided(&asked), Step::Act(Action::BeginRecovery { .. })), "{:?}", decided(&asked));
}

#[test]
fn members_that_are_only_away_are_never_abandoned_by_themselves() {
    let state = loss(&[Kind::Unresponsive, Kind::Left(7), Kind::Unresponsive]);
    assert!(matches!(decided(&state), Step::Wait { .. }), "{:?}", decided(&state));
}

#[test]
fn no_member_is_abandoned_while_a_survivor_knows_of_a_leader() {
    let state = loss(&[Kind::Lost, Kind::Left(7), Kind::Lost]);
    let (instance, status, mut observed) = state.build();
    observed.survivor_states[0].led = true;
    assert!(matches!(loss(&[]).given().plan(&instance, &status, &observed, at(NOW)), Step::Wait { .. }));
}

#[test]
fn a_member_that_was_forced_once_comes_back_without_force() {
    let under = Some(Under { ordinal: 1, forced: true, serves: false });
    let state = State { under, routed: false, ..loss(&[Kind::Lost, Kind::Dead, Kind::Lost]) };
    assert_eq!(decided(&state), Step::Act(Action::RestartMembers { ordinals: vec![1] }));
}

/// Seed 36904: the survivor lost its data before the forced start, and no other member was considered.
#[test]
fn where_the_chosen_member_loses_its_data_before_it_is_forced_another_is_chosen() {
    let under = Some(Under { ordinal: 1, forced: false, serves: false });
    let state = State { under, routed: false, ..loss(&[Kind::Lost, Kind::Lost, Kind::Left(7)]) };
    assert_eq!(decided(&state), Step::Act(Action::EndRecovery { forced: false }));
    let after = state.next().unwrap();
    assert!(matches!(decided(&after), Step::Act(Action::BeginRecovery { from }) if from.ordinal == 2));
}

/// Seed 79610: only one of three recorded members was a voter yet, and it briefly returned no member list. Seed 98810:
/// a machine was down for long, and the member list counted a voter that had no vote.
#[test]
fn a_survivor_that_has_just_come_back_is_given_time_however_long_no_member_served() {
    let (instance, mut status, observed) = loss(&[Kind::Left(7), Kind::Left(7), Kind::Lost, Kind::Lost]).build();
    assert!(matches!(
        loss(&[]).given().plan(&instance, &status, &observed, at(NOW)),
        Step::Act(Action::BeginRecovery { .. })
    ));
    let QuorumState::Lost(lost) = &mut status.quorum else { panic!("{:?}", status.quorum) };
    lost.survivors.pop();
    assert!(matches!(loss(&[]).given().plan(&instance, &status, &observed, at(NOW)), Step::Wait { .. }));
}

#[test]
fn no_member_is_abandoned_by_itself_before_a_survivor_reports_who_votes() {
    let state = loss(&[Kind::Left(7), Kind::Lost, Kind::Lost]);
    let (instance, status, mut observed) = state.build();
    observed.survivor_states[0].peers.clear();
    assert!(matches!(loss(&[]).given().plan(&instance, &status, &observed, at(NOW)), Step::Wait { .. }));
}

/// Seed 15214: a person had cleared the learner flag of a member that was joining and had not started yet.
#[test]
fn a_member_that_never_started_does_not_make_the_loss_of_a_quorum_final() {
    let state = loss(&[Kind::Left(7), Kind::Lost]);
    assert!(matches!(decided(&state), Step::Act(Action::BeginRecovery { .. })), "{:?}", decided(&state));
    let (instance, status, mut observed) = state.build();
    observed.survivor_states[0].peers[1].started = false;
    assert!(matches!(loss(&[]).given().plan(&instance, &status, &observed, at(NOW)), Step::Wait { .. }));
}

/// The source that an automatic recovery chooses for a survivor at index 7.
fn source(read: Option<ArchiveRead>) -> &'static str {
    let state = loss(&[Kind::Lost, Kind::Left(7), Kind::Lost]);
    let (mut instance, status, mut observed) = state.build();
    (instance.spec.meta.archive_days, observed.archive) = (Some(7), read.map(Box::new));
    match state.given().plan(&instance, &status, &observed, at(NOW + 3600)) {
        Step::Wait { .. } => "undecided",
        Step::Act(Action::RestoreArchive { .. }) => "archive",
        Step::Act(Action::BeginRecovery { from }) if from.may_trail_archive => "survivor, with a warning",
        Step::Act(Action::BeginRecovery { .. }) => "survivor",
        other => panic!("{other:?}"),
    }
}

#[test]
fn automatic_recovery_waits_for_the_archive_until_the_read_stalls() {
    let read = |index, obstacle: Option<&str>, idle| {
        let moment = Moment { timeline: "1-a".to_owned(), time: at(NOW), index, revision: None };
        let end = Some(ArchiveEnd { moment, entry: LogEnd { term: 2, index }, is_partial: obstacle.is_some() });
        let finding =
            Some(ArchiveReadResult { end, obstacle: obstacle.map(str::to_owned), reached: index, watched: None });
        ArchiveRead { finding, idle: jiff::SignedDuration::from_secs(idle), ..ArchiveRead::default() }
    };
    let watched = |revision| {
        let finding = Some(ArchiveReadResult { watched: Some(revision), ..ArchiveReadResult::default() });
        ArchiveRead { finding, ..read(0, None, 120) }
    };
    assert_eq!(source(None), "undecided");
    for (read, expected) in [
        (read(7, None, 0), "survivor"),
        (read(8, None, 0), "archive"),
        (ArchiveRead { after: 9, ..read(7, None, 0) }, "undecided"),
        (ArchiveRead { finding: None, ..read(0, None, 119) }, "undecided"),
        (ArchiveRead { finding: None, ..read(0, None, 120) }, "survivor, with a warning"),
        (watched(1_000_000), "undecided"),
        (watched(0), "survivor"),
        (read(8, Some("a gap"), 119), "undecided"),
        (read(8, Some("a gap"), 120), "archive"),
        (read(7, Some("a gap"), 120), "survivor, with a warning"),
        (ArchiveRead { was_tried: true, ..read(8, None, 0) }, "survivor, with a warning"),
    ] {
        assert_eq!(source(Some(read.clone())), expected, "{read:?}");
    }
}

#[test]
fn lossless_recovery_does_not_wait_for_the_archive() {
    let state = loss(&[Kind::Left(7)]);
    let (mut instance, status, mut observed) = state.build();
    instance.spec.meta.archive_days = Some(7);
    observed.survivor_states[0].peers.push(Peer { id: 99, urls: Vec::new(), learner: false, started: false });
    let step = state.given().plan(&instance, &status, &observed, at(NOW + 3600));
    assert!(matches!(&step, Step::Act(Action::BeginRecovery { from }) if !from.may_trail_archive), "{step:?}");
}

#[test]
fn former_member_in_a_restored_database_is_no_lost_voter() {
    let (_, status, mut observed) = loss(&[Kind::Left(7)]).build();
    let peers = &mut observed.survivor_states[0].peers;
    peers.insert(0, cetcd_core::observed::Peer { id: 99, ..peers[0].clone() });

    let found = crate::cluster::quorum_loss::assess(&status, &observed, crate::testing::at(1000)).unwrap();
    assert_eq!((found.voters, found.is_permanent()), (1, false));
}
