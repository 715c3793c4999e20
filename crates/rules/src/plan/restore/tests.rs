//! Tests the planner on every reachable state of a restore.

#![allow(clippy::unwrap_used, clippy::struct_excessive_bools)]

use std::collections::BTreeSet;

use cetcd_core::{
    base::presence::{Doubt, Presence},
    desired::instance::Restore,
    observed::{Health, Peer, Serving},
    recorded::{
        recovery::{QuorumLoss, QuorumState},
        status::{Preparation, RestoreState, Restored, Restoring},
    },
    report::reason::LostVoter,
};

use super::*;
use crate::{
    cluster::membership,
    plan::{Step, rollback},
    testing::{self, at, client_address, plan},
};

const OLD: u64 = 0xa;
const NEW: u64 = 0xb;
const RESTORE: &str = "the-restore";
const TOKEN: &str = "the-token";

/// A member on the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Member {
    data: bool,
    /// Its data comes from the restore.
    new: bool,
    /// It was started with the data that it has.
    started: bool,
    runs: bool,
    serves: bool,
    /// It crashes on its files.
    bad: bool,
    staged: bool,
}

/// The true state of an instance with a requested restore.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    /// Whether the restore creates a new instance.
    fresh: bool,
    placed: bool,
    credentials: bool,
    begun: bool,
    fetched: bool,
    backed_up: bool,
    committed: bool,
    routed: bool,
    latched: bool,
    done: bool,
    members: Vec<Member>,
}

impl State {
    fn in_place(size: usize) -> Self {
        let well = Member { data: true, started: true, runs: true, serves: true, ..Member::default() };
        Self {
            fresh: false,
            placed: true,
            credentials: true,
            begun: false,
            fetched: false,
            backed_up: false,
            committed: false,
            routed: true,
            latched: false,
            done: false,
            members: vec![well; size],
        }
    }

    fn fresh(size: usize) -> Self {
        let none = Member::default();
        let members = vec![none; size];
        Self { fresh: true, placed: false, credentials: false, routed: false, members, ..Self::in_place(size) }
    }

    fn instance(&self) -> Instance {
        let mut instance = testing::instance(u8::try_from(self.members.len()).unwrap());
        instance.generation = 2;
        instance.spec.requests.restore = Some(Restore {
            id: RESTORE.to_owned(),
            source: instance.id.clone(),
            snapshot: "s".to_owned(),
            object: None,
            moment: None,
            recovery: None,
            restores_users: false,
            skip_backup: false,
        });
        instance
    }

    fn status(&self) -> Status {
        let size = if self.placed { self.members.len() } else { 0 };
        let mut status = testing::status(u8::try_from(size).unwrap());
        status.cluster_id = match (self.latched || self.done, self.fresh) {
            (true, _) => Some(NEW),
            (false, true) => None,
            (false, false) => Some(OLD),
        };
        if !self.placed {
            status.endpoint = None;
        }
        status.observed_generation = u64::from(!self.fresh);
        if self.begun && !self.done {
            status.restore = RestoreState::UnderWay(Restoring {
                id: RESTORE.to_owned(),
                token: TOKEN.to_owned(),
                committed: self.committed,
                preparation: Preparation {
                    fetched: self.fetched,
                    has_served: !self.fresh,
                    backed_up: self.backed_up,
                    founders: membership::founders(&status, &self.observed()),
                    staged: self.ordinals(|m| m.staged),
                    ..Preparation::default()
                },
                cluster_id: self.latched.then_some(NEW),
                ..Restoring::default()
            });
        }
        let left_behind = self.ordinals(|m| m.data && !m.new);
        status.restored =
            self.done.then(|| Restored { id: RESTORE.to_owned(), at: at(1), left_behind, is_recovery: false });
        status
    }

    fn ordinals(&self, wanted: impl Fn(&Member) -> bool) -> Vec<u32> {
        (0..).zip(&self.members).filter(|(_, m)| wanted(m)).map(|(ordinal, _)| ordinal).collect()
    }

    fn has_majority(&self, wanted: impl Fn(&Member) -> bool) -> bool {
        self.ordinals(wanted).len() >= quorum(self.members.len())
    }

    fn observed(&self) -> Observed {
        let member = |(ordinal, m): (usize, &Member)| ObservedMember {
            process: match (m.runs, m.bad) {
                (true, _) => Process::Running,
                (false, true) => Process::Exited { at: at(1), quick_exits: 3 },
                (false, false) if m.started => Process::Exited { at: at(1), quick_exits: 0 },
                (false, false) => Process::Absent,
            },
            footprint: m.data,
            data: Presence::from_bool(m.data),
            restored: m.new.then(|| TOKEN.to_owned()),
            bad_data: m.bad.then(|| "it is damaged".to_owned()),
            started_with: m.runs.then(|| self.instance().spec.run_config(0).config_line()),
            health: if m.serves {
                Health::Serving(Serving {
                    cluster_id: if m.new { NEW } else { OLD },
                    member_id: ordinal as u64,
                    leader: ordinal == 0,
                    learner: false,
                    version: "3.5.16".to_owned(),
                    database_bytes: 1,
                    database_bytes_in_use: 1,
                    revision: 1,
                    downgrade: cetcd_core::recorded::downgrade::DowngradeReadiness::default(),
                })
            } else {
                Health::NotServing("starting".to_owned())
            },
            ..ObservedMember::absent(u32::try_from(ordinal).unwrap())
        };
        let listed = self.members.iter().any(|m| m.serves);
        let peers = || {
            (0..self.members.len())
                .map(|n| Peer {
                    id: n as u64,
                    urls: vec![testing::member(u8::try_from(n).unwrap()).peer_url()],
                    learner: false,
                    started: true,
                })
                .collect()
        };
        Observed {
            credentials: self.credentials,
            installed: true,
            members: self.members.iter().enumerate().map(member).collect(),
            membership: listed.then(peers),
            endpoint: cetcd_core::observed::ObservedEndpoint {
                serving: self.routed,
                routed: self.routed,
                backends: if self.routed {
                    (0..self.members.len()).map(|n| client_address(u8::try_from(n).unwrap())).collect()
                } else {
                    Vec::new()
                },
                ..cetcd_core::observed::ObservedEndpoint::default()
            },
            monitored: true,
            backup_policy: true,
            ..Observed::default()
        }
    }

    fn plan(&self) -> Step {
        plan(&self.instance(), &self.status(), &self.observed(), at(1000))
    }

    /// The state after the action has completed.
    fn after(&self, action: &Action) -> Self {
        let mut next = self.clone();
        let set = |members: &mut Vec<Member>, ordinals: &[u32], to: &dyn Fn(&mut Member)| {
            for ordinal in ordinals {
                to(&mut members[*ordinal as usize]);
            }
        };
        match action {
            Action::Place => next.placed = true,
            Action::IssueCredentials => next.credentials = true,
            Action::BeginRestore => {
                // A restore that begins again gets a new token.
                (next.begun, next.latched) = (true, false);
                next.members.iter_mut().for_each(|m| (m.new, m.staged) = (false, false));
            }
            Action::FetchSnapshot => next.fetched = true,
            Action::BackUpReplaced => next.backed_up = true,
            Action::StageRestore { ordinals } => set(&mut next.members, ordinals, &|m| m.staged = true),
            Action::CommitRestore => {
                assert!(next.fetched && next.members.iter().all(|m| m.staged), "committed unprepared: {self:?}");
                next.committed = true;
            }
            Action::RemoveEndpoint => {
                assert!(next.committed, "closed before the commit: {self:?}");
                next.routed = false;
            }
            Action::StopMembers { ordinals } => {
                assert!(next.committed, "stopped before the commit: {self:?}");
                set(&mut next.members, ordinals, &|m| (m.runs, m.serves) = (false, false));
            }
            Action::RestoreMembers { ordinals } => {
                assert!(next.members.iter().all(|m| !m.runs), "data is replaced while a member runs: {self:?}");
                assert!(!next.routed, "data is replaced while clients are let in: {self:?}");
                assert!(next.backed_up || next.fresh, "data is replaced before it is backed up: {self:?}");
                assert!(!next.done, "data is replaced after clients were let in: {self:?}");
                let begun = next.members.iter().any(|m| m.new && m.started);
                assert!(!begun, "a founder forgets the cluster that it has founded: {self:?}");
                set(&mut next.members, ordinals, &|m| *m = Member { data: true, new: true, ..Member::default() });
            }
            Action::RestartMembers { ordinals } => {
                let is_new = ordinals.iter().all(|ordinal| next.members[*ordinal as usize].new);
                assert!(!next.committed || is_new, "started with old data: {self:?}");
                set(&mut next.members, ordinals, &|m| (m.started, m.runs) = (true, true));
            }
            Action::LatchRestored { cluster_id } => {
                assert_eq!(*cluster_id, NEW, "the old cluster is latched: {self:?}");
                next.latched = true;
            }
            Action::CheckRestored => {
                assert!(next.has_majority(|m| m.new && m.serves), "checked too early: {self:?}");
                next.done = true;
            }
            Action::ServeEndpoint { .. } => {
                assert!(next.done || !next.committed, "clients are let in before the check: {self:?}");
                next.routed = true;
            }
            other => panic!("{other:?} is no part of a restore: {self:?}"),
        }
        next
    }

    /// The states that can follow without any action.
    fn by_itself(&self) -> Vec<Self> {
        let mut all = Vec::new();
        for ordinal in 0..self.members.len() {
            let m = self.members[ordinal];
            let mut with = |to: Member| {
                let mut next = self.clone();
                next.members[ordinal] = to;
                all.push(next);
            };
            // The repair of the old cluster has its own tests.
            if !self.fresh && !self.committed {
                continue;
            }
            if m.runs && !m.serves {
                with(Member { serves: true, ..m });
            }
            if m.runs {
                with(Member { runs: false, serves: false, ..m });
            }
            if !m.runs && m.new && !m.bad && !self.done {
                with(Member { bad: true, ..m });
            }
            // Data is lost only before the check. The ordinary repairs handle later losses.
            if !m.runs && m.data && !self.done {
                with(Member::default());
            }
        }
        all
    }
}

/// Every state that can be reached, whatever happens in between.
fn explore(start: State) -> BTreeSet<State> {
    let (mut seen, mut open) = (BTreeSet::from([start.clone()]), vec![start]);
    while let Some(state) = open.pop() {
        // Afterwards the rules for a running cluster apply, which have their own tests.
        let mut next =
            if state.done && !state.members.iter().all(|m| m.serves) { Vec::new() } else { state.by_itself() };
        if let Step::Act(action) = state.plan()
            && !(state.done && state.members.iter().any(|m| !m.serves))
        {
            next.push(state.after(&action));
        }
        for state in next {
            if seen.insert(state.clone()) {
                open.push(state);
            }
        }
    }
    seen
}

/// The final state if no further fault occurs.
fn settle(mut state: State) -> State {
    for _ in 0..60 {
        for member in state.members.iter_mut().filter(|m| m.runs) {
            member.serves = true;
        }
        match state.plan() {
            // Members that were left behind are repaired by the ordinary rules.
            _ if state.done && !state.members.iter().all(|m| m.new && m.serves) => return state,
            Step::Act(action) => state = state.after(&action),
            Step::Converged => return state,
            Step::Wait { .. } => {}
        }
    }
    panic!("no end: {state:?}");
}

/// Whether the step opens the endpoint, or is one of the quick repairs that come just before that.
fn opens(step: &Step) -> bool {
    let Step::Act(action) = step else { return false };
    matches!(action, Action::ServeEndpoint { .. } | Action::RestartMembers { .. } | Action::Quarantine { .. })
}

#[test]
fn a_restore_in_place_goes_step_by_step() {
    let mut state = State::in_place(1);
    let mut names = Vec::new();
    loop {
        for member in state.members.iter_mut().filter(|m| m.runs) {
            member.serves = true;
        }
        match state.plan() {
            Step::Act(action) => {
                names.push(action.name());
                state = state.after(&action);
            }
            Step::Wait { .. } => {}
            Step::Converged => break,
        }
    }
    assert_eq!(
        names,
        [
            "begin_restore",
            "fetch_snapshot",
            "back_up_replaced",
            "stage_restore",
            "commit_restore",
            "remove_endpoint",
            "stop_members",
            "restore_members",
            "restart_members",
            "latch_restored",
            "check_restored",
            "serve_endpoint"
        ]
    );
}

#[test]
fn whatever_happens_on_the_way_a_restore_comes_to_its_end_and_lets_no_client_in_before() {
    for start in [State::in_place(1), State::in_place(3), State::fresh(1), State::fresh(3)] {
        let all = explore(start);
        let open = all.iter().filter(|state| !state.done);
        let mut count = 0;
        for state in open {
            let end = settle(state.clone());
            assert!(end.done && end.has_majority(|m| m.new && m.serves), "{state:?} ends {end:?}");
            assert!(end.routed || opens(&end.plan()), "{state:?} ends closed: {end:?}");
            count += 1;
        }
        assert!(count > 10, "only {count} states");
    }
}

#[test]
fn a_restore_that_is_done_is_not_begun_again() {
    let mut state = settle(State::in_place(3));
    state.members[1] = Member { data: true, new: true, ..Member::default() };
    assert_eq!(state.plan(), Step::Act(Action::RestartMembers { ordinals: vec![1] }));
}

#[test]
fn a_deletion_goes_before_a_restore() {
    let state = State::in_place(1);
    let mut instance = state.instance();
    instance.spec.requests.deleting = true;
    let plan = plan(&instance, &state.status(), &state.observed(), at(1000));
    assert_eq!(plan, Step::Act(Action::RemoveEndpoint));
}

/// A restore in place of three members, just before `action`.
fn before(action: &str) -> State {
    let mut state = State::in_place(3);
    loop {
        state.members.iter_mut().for_each(|m| m.serves = m.runs);
        let Step::Act(next) = state.plan() else { panic!("no {action}: {state:?}") };
        if next.name() == action {
            return state;
        }
        state = state.after(&next);
    }
}

#[test]
fn dead_member_is_restarted_during_the_preparation() {
    for action in ["fetch_snapshot", "back_up_replaced", "stage_restore", "commit_restore"] {
        let mut state = before(action);
        (state.members[1].runs, state.members[1].serves) = (false, false);
        assert_eq!(state.plan(), Step::Act(Action::RestartMembers { ordinals: vec![1] }), "{action}");
    }
}

#[test]
fn quorum_loss_waives_the_backup_only_if_it_came_first() {
    let mut state = before("back_up_replaced");
    state.members.fill(Member::default());
    let mut status = state.status();
    status.quorum = QuorumState::Lost(QuorumLoss {
        since: at(5),
        joined_at: None,
        listed: false,
        voters: 3,
        lost: (0..3).map(LostVoter::Member).collect(),
        unresponsive: Vec::new(),
        survivors: Vec::new(),
        misplaced: Vec::new(),
        strangers: 0,
    });
    let instance = state.instance();
    assert!(!is_backup_settled(&instance, &status));
    status.restore.in_progress_mut().unwrap().preparation.has_served = false;
    let step = plan(&instance, &status, &state.observed(), at(1000));
    assert_eq!(step, Step::Act(Action::StageRestore { ordinals: vec![0, 1, 2] }));
}

#[test]
fn replaced_member_invalidates_the_staged_data() {
    let state = before("commit_restore");
    let mut status = state.status();
    status.restore.in_progress_mut().unwrap().preparation.founders[1].old_id = Some(99);
    let step = plan(&state.instance(), &status, &state.observed(), at(1000));
    assert_eq!(step, Step::Act(Action::StageRestore { ordinals: vec![0, 1, 2] }));
}

#[test]
fn unreachable_member_does_not_hold_back_the_restore() {
    for (action, expected) in [
        ("stop_members", Action::StopMembers { ordinals: vec![0, 1] }),
        ("restore_members", Action::RestoreMembers { ordinals: vec![0, 1] }),
        ("check_restored", Action::CheckRestored),
    ] {
        let state = before(action);
        let mut observed = state.observed();
        let data = Presence::Unknown(Doubt::Unobserved { since: at(999), error: "drained".to_owned() });
        observed.members[2] = ObservedMember { process: Process::Unknown, data, ..ObservedMember::absent(2) };
        assert_eq!(plan(&state.instance(), &state.status(), &observed, at(1000)), Step::Act(expected));
    }
}

#[test]
fn member_that_missed_the_restore_is_quarantined() {
    let mut state = settle(State::in_place(3));
    state.members[2] = Member { data: true, started: true, ..Member::default() };
    let (mut status, mut observed) = (state.status(), state.observed());
    observed.endpoint.backends.truncate(2);
    let step = plan(&state.instance(), &status, &observed, at(1000));
    assert_eq!(step, Step::Act(Action::Quarantine { ordinals: vec![2] }));
    update_records(&mut status, &state.observed());
    assert_eq!(status.restored.as_ref().unwrap().left_behind, [2]);
    state.members[2] = Member::default();
    update_records(&mut status, &state.observed());
    assert_eq!(status.restored.unwrap().left_behind, [] as [u32; 0]);
}

#[test]
fn crashing_version_is_rolled_back_after_the_commit() {
    let members = vec![Member { data: true, new: true, started: true, ..Member::default() }];
    let state = State { begun: true, fetched: true, committed: true, routed: false, members, ..State::in_place(1) };
    let (instance, mut status, mut observed) = (state.instance(), state.status(), state.observed());
    let former = cetcd_core::EtcdVersion::new(3, 5, 1);
    status.members[0].moved_from = Some(former.clone());
    observed.members[0].process = Process::Exited { at: at(1), quick_exits: rollback::MAX_QUICK_EXITS };
    let undone = Action::AbandonUpgrade { ordinal: 0, back_to: Some(former) };
    assert_eq!(plan(&instance, &status, &observed, at(1000)), Step::Act(undone));
}

#[test]
fn restore_without_its_backup_suggests_skipping_it() {
    use cetcd_core::report::suggestion::{RestoreData, RestoreStep};

    use crate::diagnosis::{next_step::NextStep, situation::Situation};
    let state = State { begun: true, fetched: true, ..State::in_place(3) };
    let (instance, mut status) = (state.instance(), state.status());
    status.quorum = QuorumState::Lost(QuorumLoss {
        since: at(1),
        joined_at: None,
        listed: false,
        voters: 3,
        lost: (0..3).map(LostVoter::Member).collect(),
        unresponsive: Vec::new(),
        survivors: Vec::new(),
        misplaced: Vec::new(),
        strangers: 0,
    });
    let step = |snapshots: &[&str]| {
        Situation {
            instance: &instance,
            status: &status,
            task: None,
            snapshots,
            outlook: crate::diagnosis::situation::RestoreOutlook::default(),
            now: at(1000),
        }
        .next_step()
    };
    assert_eq!(
        step(&["s", "newer"]),
        Some(NextStep::Restore(RestoreStep::in_place(RestoreData::Snapshot("s".to_owned()), true)))
    );
    assert_eq!(step(&["newer"]), Some(NextStep::Restore(RestoreStep::in_place(RestoreData::LATEST, false))));
    assert_eq!(step(&[]), Some(NextStep::Delete));
}

#[test]
fn cancelled_restore_is_discarded() {
    let state = before("commit_restore");
    let mut instance = state.instance();
    instance.spec.requests.restore = None;
    assert_eq!(plan(&instance, &state.status(), &state.observed(), at(1000)), Step::Act(Action::DiscardRestore));
}

#[test]
fn restore_of_an_earlier_release_continues() {
    let state = before("restore_members");
    let stored = serde_json::json!({"id": RESTORE, "token": TOKEN, "backed_up": true, "cluster_id": null});
    let restore = RestoreState::UnderWay(serde_json::from_value(stored).unwrap());
    let step = plan(&state.instance(), &Status { restore, ..state.status() }, &state.observed(), at(1000));
    assert_eq!(step, Step::Act(Action::StageRestore { ordinals: vec![0, 1, 2] }));
}

#[test]
fn unreadable_member_does_not_keep_a_restored_majority_down() {
    let state = before("restart_members");
    let mut observed = state.observed();
    observed.members[2].data = Presence::Unknown(Doubt::Unobserved { since: at(999), error: "I/O error".to_owned() });
    let step = plan(&state.instance(), &state.status(), &observed, at(1000));
    assert_eq!(step, Step::Act(Action::RestartMembers { ordinals: vec![0, 1] }));
}

#[test]
fn unresolved_corrupt_alarm_does_not_block_a_restore() {
    let state = before("fetch_snapshot");
    let observed = Observed { corrupt: true, ..state.observed() };
    assert!(observed.membership.is_some(), "the alarm counts only with a member list");
    assert_eq!(plan(&state.instance(), &state.status(), &observed, at(1000)), Step::Act(Action::FetchSnapshot));
}
