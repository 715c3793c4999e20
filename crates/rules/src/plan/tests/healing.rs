//! Tests the repair of members that differ, have damaged files or are unresponsive, and routine maintenance.

use cetcd_core::{
    Instance, Status,
    base::{presence::Presence, quorum::quorum},
    effects::action::Action,
    observed::{Health, KeysHash, Observed, ObservedEndpoint, ObservedMember, Peer, Process, Serving, SurvivorState},
    recorded::{membership::Stranger, status::Replaced},
    report::condition::ConditionKind,
    security::certificates::CertificateFileState,
};

use crate::{
    cluster::unresponsive::{MAX_TIMEOUT, TIMEOUT},
    plan::{HashAgreement, Step, corrupt, maintenance},
    testing::{self, PlannerFixture, at, client_address, conditions, plan, policies_with_open_window, why_waits},
};

const CLUSTER: u64 = 0xa;
pub(super) const NOW: i64 = 1_000_000;

/// A converged cluster of `size` members. The last one leads.
pub(crate) fn well(size: u8) -> (Instance, Status, Observed) {
    let (instance, mut status) = (testing::instance(size), testing::status(size));
    (status.cluster_id, status.observed_generation) = (Some(CLUSTER), 1);
    let line = instance.spec.run_config(0).config_line();
    let peer = |ordinal: u32, url| Peer { id: u64::from(ordinal), urls: vec![url], learner: false, started: true };
    let mut observed = Observed {
        credentials: true,
        installed: true,
        membership: Some(status.members.iter().map(|m| peer(m.ordinal, m.peer_url())).collect()),
        endpoint: ObservedEndpoint {
            serving: true,
            routed: true,
            backends: (0..size).map(client_address).collect(),
            ..ObservedEndpoint::default()
        },
        monitored: true,
        backup_policy: true,
        ..Observed::default()
    };
    for ordinal in 0..u32::from(size) {
        let serving = Serving {
            cluster_id: CLUSTER,
            member_id: u64::from(ordinal),
            leader: ordinal + 1 == u32::from(size),
            learner: false,
            version: String::new(),
            database_bytes: 1,
            database_bytes_in_use: 1,
            revision: 1,
            downgrade: cetcd_core::recorded::downgrade::DowngradeReadiness::default(),
        };
        observed.members.push(ObservedMember {
            ordinal,
            process: Process::Running,
            footprint: true,
            data: Presence::Present,
            started_with: Some(line.clone()),
            health: Health::Serving(serving),
            ..ObservedMember::absent(ordinal)
        });
    }
    (instance, status, observed)
}

pub(super) fn decided((instance, status, observed): &(Instance, Status, Observed)) -> Step {
    plan(instance, status, observed, at(NOW))
}

fn serving(observed: &mut Observed, ordinal: usize) -> &mut Serving {
    match &mut observed.members[ordinal].health {
        Health::Serving(serving) => serving,
        other => panic!("{other:?}"),
    }
}

fn hash(ordinal: u32, hash: u32) -> KeysHash {
    KeysHash { ordinal, hash, at: 9, compact_revision: 0, revision: 9, applied_index: Some(20) }
}

#[test]
fn every_disagreement_of_up_to_five_members_is_settled_by_a_majority_or_by_no_one() {
    for size in [1u8, 3, 5] {
        let count = u32::from(size);
        // Each member: one of three hashes, or none.
        for code in 0..4u32.pow(count) {
            let mut world = well(size);
            world.2.corrupt = true;
            let found: Vec<(u32, u32)> = (0..count).map(|n| (n, code / 4u32.pow(n) % 4)).collect();
            world.2.hashes = found.iter().filter(|(_, h)| *h < 3).map(|(n, h)| hash(*n, *h)).collect();
            let most = (0..3).max_by_key(|h| found.iter().filter(|(_, other)| other == h).count()).unwrap();
            let agree = found.iter().filter(|(_, h)| *h == most).count();
            let odd = |ordinal: u32| found[ordinal as usize].1 < 3 && found[ordinal as usize].1 != most;
            match decided(&world) {
                Step::Act(Action::Quarantine { ordinals }) => {
                    assert!(agree >= quorum(count as usize) && ordinals.len() == 1 && odd(ordinals[0]), "{found:?}");
                    assert!(ordinals[0] + 1 != count || agree == 0, "the leader hands over: {found:?}");
                }
                Step::Act(Action::MoveLeader { from, to, .. }) => {
                    assert!(agree >= quorum(count as usize) && odd(from) && !odd(to), "{found:?}");
                }
                Step::Act(Action::DisarmCorrupt) => {
                    assert!(found.iter().all(|(_, h)| *h == most), "all agree: {found:?}");
                }
                Step::Wait { .. } | Step::Converged => {
                    let unknown = found.iter().any(|(_, h)| *h == 3) && !found.iter().any(|(n, _)| odd(*n));
                    assert!(agree < quorum(count as usize) || unknown, "{found:?}");
                }
                other @ Step::Act(_) => panic!("{other:?} with {found:?}"),
            }
        }
    }
}

/// Simulation seed 2231: the planner waited forever for the member whose hash would have made a majority.
#[test]
fn while_members_differ_the_one_that_could_decide_is_given_what_it_takes_to_start() {
    let mut world = well(3);
    world.2.corrupt = true;
    world.2.hashes = vec![hash(0, 1), hash(2, 2)];
    world.2.members[1].process = Process::Exited { at: at(0), quick_exits: 0 };
    world.2.members[1].health = Health::NotAsked;
    world.2.installed = false;
    assert_eq!(decided(&world), Step::Act(Action::InstallVersion));
    world.2.installed = true;
    assert_eq!(decided(&world), Step::Act(Action::RestartMembers { ordinals: vec![1] }));
}

#[test]
fn equal_hashes_hide_another_revision_only_at_the_same_place_of_the_log() {
    let mut world = well(3);
    world.2.corrupt = true;
    world.2.hashes = vec![hash(0, 1), KeysHash { revision: 8, ..hash(1, 1) }, hash(2, 1)];
    assert_eq!(decided(&world), Step::Act(Action::Quarantine { ordinals: vec![1] }));
    for index in [Some(19), None] {
        world.2.hashes[1].applied_index = index;
        assert_eq!(decided(&world), Step::Act(Action::DisarmCorrupt), "{index:?}");
    }
}

/// Clients go on trying to write while the alarm is raised, so that no two members are ever at the same index.
#[test]
fn members_of_a_busy_cluster_with_equal_hashes_do_not_differ() {
    for size in [1u32, 3, 5] {
        let mut world = well(u8::try_from(size).unwrap());
        world.2.corrupt = true;
        let busy = |n| KeysHash { revision: 9 + i64::from(n), applied_index: Some(20 + u64::from(n)), ..hash(n, 7) };
        world.2.hashes = (0..size).map(busy).collect();
        assert_eq!(decided(&world), Step::Act(Action::DisarmCorrupt));
        let conditions = conditions(&PlannerFixture::default().inputs(&world.0, &world.1, &world.2, at(NOW)));
        let found = conditions.into_iter().find(|(kind, ..)| *kind == ConditionKind::DataConsistent).unwrap();
        assert!(found.1, "{}", found.2);
    }
}

#[test]
fn a_voter_that_never_started_has_no_say_in_which_keys_are_right() {
    let mut world = well(3);
    world.2.corrupt = true;
    world.2.hashes = vec![hash(0, 1), hash(1, 2), hash(2, 1)];
    let added = Peer { id: 99, urls: vec!["https://127.77.9.9:2380".to_owned()], learner: false, started: false };
    world.2.membership.as_mut().unwrap().push(added);
    world.1.strangers = vec![Stranger { id: 99, since: at(0) }];
    // It is removed first. Until then, the others have no quorum without the member that differs.
    assert_eq!(decided(&world), Step::Act(Action::RemoveStranger { id: 99 }));
}

#[test]
fn the_last_member_proves_nothing_while_those_removed_by_hand_have_their_data() {
    let mut world = well(3);
    world.2.corrupt = true;
    world.2.hashes = vec![hash(0, 1)];
    world.2.membership.as_mut().unwrap().truncate(1);
    let reason = why_waits(&world.0, &world.1, &world.2, at(NOW));
    assert!(reason.contains("may be the corrupt one"), "{reason}");
    let found = conditions(&PlannerFixture::default().inputs(&world.0, &world.1, &world.2, at(NOW)));
    let found = found.into_iter().find(|(kind, ..)| *kind == ConditionKind::DataConsistent).unwrap();
    assert!(!found.1 && found.2.english().contains("etcdctl alarm disarm"), "{}", found.2);
}

#[test]
fn hashes_from_before_and_after_a_compaction_are_not_held_against_each_other() {
    let mut world = well(3);
    world.2.corrupt = true;
    let compacted = |ordinal, value| KeysHash { compact_revision: 5, ..hash(ordinal, value) };
    world.2.hashes = vec![hash(0, 1), compacted(1, 2), compacted(2, 2)];
    let waits = |world: &(Instance, Status, Observed)| !matches!(decided(world), Step::Act(_));
    assert!(waits(&world), "two of three agree, and nothing is known of the third");
    world.2.hashes = vec![hash(0, 1), compacted(1, 2)];
    assert_eq!(corrupt::hash_agreement(&world.2.hashes, 3), HashAgreement::Unknown);
    assert!(waits(&world));
    world.2.hashes = vec![hash(0, 1), hash(1, 2), hash(2, 3)];
    assert_eq!(corrupt::hash_agreement(&world.2.hashes, 3), HashAgreement::Impossible);
}

pub(super) fn spoilt(quick_exits: u32) -> (Instance, Status, Observed) {
    let mut world = well(3);
    let member = &mut world.2.members[1];
    member.process = Process::Exited { at: at(NOW - 100), quick_exits };
    member.health = Health::NotAsked;
    member.bad_data = Some("crc mismatch".to_owned());
    world
}

#[test]
fn a_member_that_keeps_ending_over_its_own_files_is_quarantined() {
    assert_eq!(decided(&spoilt(2)), Step::Act(Action::RestartMembers { ordinals: vec![1] }));
    assert_eq!(decided(&spoilt(3)), Step::Act(Action::Quarantine { ordinals: vec![1] }));
    let mut other = spoilt(9);
    other.2.members[1].bad_data = None;
    assert_eq!(decided(&other), Step::Act(Action::RestartMembers { ordinals: vec![1] }));
}

#[test]
fn three_replacements_that_did_not_help_are_enough_for_an_hour() {
    let mut world = spoilt(3);
    world.1.members[1].replaced = Some(Replaced { times: 3, last: at(NOW - 100) });
    assert_eq!(decided(&world), Step::Act(Action::RestartMembers { ordinals: vec![1] }));
    world.1.members[1].replaced = Some(Replaced { times: 3, last: at(NOW - 3600) });
    assert_eq!(decided(&world), Step::Act(Action::Quarantine { ordinals: vec![1] }));
}

#[test]
fn no_member_is_quarantined_that_the_others_need() {
    let mut world = spoilt(3);
    world.2.members[0].process = Process::Exited { at: at(NOW), quick_exits: 9 };
    world.2.members[0].health = Health::NotAsked;
    assert_eq!(decided(&world), Step::Act(Action::RestartMembers { ordinals: vec![1] }));
}

pub(super) fn unresponsive(seconds: i64) -> (Instance, Status, Observed) {
    let mut world = well(3);
    world.2.members[1].health = Health::NotServing("no answer".to_owned());
    world.1.members[1].unresponsive_since = Some(at(NOW - seconds));
    world.2.endpoint.backends = vec![client_address(0), client_address(2)];
    world
}

#[test]
fn a_member_that_runs_and_does_not_serve_is_started_again_after_a_minute() {
    let longest = TIMEOUT.as_secs();
    assert!(matches!(decided(&unresponsive(longest - 1)), Step::Wait { .. }));
    assert_eq!(decided(&unresponsive(longest)), Step::Act(Action::EndUnresponsive { ordinal: 1 }));
    let mut needed = unresponsive(longest);
    needed.2.members[0].health = Health::NotServing("no answer".to_owned());
    assert!(!matches!(decided(&needed), Step::Act(Action::EndUnresponsive { .. })), "the others have no quorum");
}

/// A cluster in which no member serves, and the `unresponsive` ones have not responded for `seconds`.
pub(super) fn none_serves(size: u8, unresponsive: &[u32], seconds: i64) -> (Instance, Status, Observed) {
    let mut world = well(size);
    world.2.membership = None;
    for (member, record) in world.2.members.iter_mut().zip(&mut world.1.members) {
        member.health = Health::NotServing("no leader".to_owned());
        record.unresponsive_since = unresponsive.contains(&member.ordinal).then(|| at(NOW - seconds));
    }
    let survivor_state = |ordinal| SurvivorState {
        ordinal,
        cluster_id: CLUSTER,
        member_id: u64::from(ordinal),
        answers: !unresponsive.contains(&ordinal),
        learner: false,
        led: false,
        log_end: None,
        index: 7,
        revision: 7,
        peers: Vec::new(),
    };
    world.2.survivor_states = (0..size.into()).map(survivor_state).collect();
    world
}

#[test]
fn a_member_that_is_unresponsive_while_no_member_serves_is_started_again_after_three_minutes() {
    let ends = |world: &(Instance, Status, Observed), ordinal| {
        decided(world) == Step::Act(Action::EndUnresponsive { ordinal })
    };
    let longest = 3 * TIMEOUT.as_secs();
    assert!(ends(&none_serves(1, &[0], longest), 0));
    assert!(ends(&none_serves(3, &[1, 2], longest), 1));
    let soon = none_serves(3, &[1, 2], longest - 1);
    assert!(matches!(decided(&soon), Step::Wait { .. }));
    // A member that responds is not unresponsive. If the controller reaches none, it must not stop them all.
    assert!(matches!(decided(&none_serves(3, &[0, 1, 2], longest)), Step::Wait { .. }));
}

#[test]
fn all_members_are_restarted_after_their_ca_expired() {
    for size in [1, 3, 5, 7, 9] {
        let all: Vec<u32> = (0..size.into()).collect();
        let mut world = none_serves(size, &all, 0);
        for member in &mut world.2.members {
            (member.trusts_no_ca, member.presents) = (true, CertificateFileState::Ended);
        }
        for &ordinal in &all {
            assert_eq!(decided(&world), Step::Act(Action::EndUnresponsive { ordinal }), "size {size}");
            let member = &mut world.2.members[ordinal as usize];
            (member.process, member.health) = (Process::Exited { at: at(NOW), quick_exits: 0 }, Health::NotAsked);
        }
        assert_eq!(decided(&world), Step::Act(Action::RestartMembers { ordinals: all }));
    }
}

#[test]
fn serving_members_with_an_expired_ca_are_restarted_last() {
    let mut world = unresponsive(0);
    world.2.members.iter_mut().for_each(|member| member.trusts_no_ca = true);
    // Member 1 does not serve, and member 2 is the leader.
    for ordinal in [1, 0, 2] {
        assert_eq!(decided(&world), Step::Act(Action::EndUnresponsive { ordinal }));
        world.2.members[ordinal as usize].trusts_no_ca = false;
    }
}

#[test]
fn an_expired_ca_is_renewed_before_members_are_restarted() {
    let mut world = none_serves(3, &[0, 1, 2], 0);
    world.2.members.iter_mut().for_each(|member| member.trusts_no_ca = true);
    world.2.issued.authority = Some(cetcd_core::security::certificates::Validity { from: at(0), until: at(NOW - 1) });
    assert_eq!(decided(&world), Step::Act(Action::IssueCredentials));
}

#[test]
fn a_member_that_cannot_answer_without_the_others_is_left_alone() {
    // etcd does not answer when it is started again without a quorum.
    let mut world = none_serves(3, &[0], 3 * TIMEOUT.as_secs());
    world.2.members[1].process = Process::Exited { at: at(NOW), quick_exits: 1 };
    assert!(!matches!(decided(&world), Step::Act(Action::EndUnresponsive { .. })));
}

#[test]
fn a_founder_that_never_serves_is_started_again_after_three_minutes() {
    let mut world = well(1);
    world.1.cluster_id = None;
    world.2.membership = None;
    world.2.members[0].health = Health::NotServing("no answer".to_owned());
    world.1.members[0].unresponsive_since = Some(at(NOW - 3 * TIMEOUT.as_secs() + 1));
    assert!(matches!(decided(&world), Step::Wait { .. }));
    world.1.members[0].unresponsive_since = Some(at(NOW - 3 * TIMEOUT.as_secs()));
    assert_eq!(decided(&world), Step::Act(Action::EndUnresponsive { ordinal: 0 }));
}

#[test]
fn unresponsive_member_waits_for_the_one_restarted_before_it() {
    let mut world = well(5);
    world.2.members[2].health = Health::NotServing("starting".to_owned());
    world.2.members[3].health = Health::NotServing("no answer".to_owned());
    world.2.endpoint.backends = vec![client_address(0), client_address(1), client_address(4)];
    world.1.members[2].restarted_unresponsive = 1;
    world.1.members[3].unresponsive_since = Some(at(NOW - 600));
    for since in [None, Some(at(NOW - 59))] {
        world.1.members[2].unresponsive_since = since;
        assert!(matches!(decided(&world), Step::Wait { .. }));
    }
    world.1.members[2].unresponsive_since = Some(at(NOW - 60));
    assert_eq!(decided(&world), Step::Act(Action::EndUnresponsive { ordinal: 3 }), "the wait is bounded");
}

#[test]
fn expired_certificate_is_replaced_without_a_restart() {
    let mut world = unresponsive(600);
    world.2.members[1].presents = CertificateFileState::Ended;
    assert_eq!(decided(&world), Step::Act(Action::DeliverCertificates { ordinals: vec![1] }));
}

#[test]
fn a_member_that_starts_in_vain_is_started_again_after_ever_longer_times() {
    let minutes: Vec<i64> = (0..9).map(|times| crate::cluster::unresponsive::timeout(times).as_mins()).collect();
    assert_eq!(minutes, [1, 2, 4, 8, 16, 32, 60, 60, 60]);
    assert_eq!(crate::cluster::unresponsive::timeout(u32::MAX), MAX_TIMEOUT);
    let mut again = unresponsive(4 * 60 - 1);
    again.1.members[1].restarted_unresponsive = 2;
    assert!(matches!(decided(&again), Step::Wait { .. }));
    again.1.members[1].unresponsive_since = Some(at(NOW - 4 * 60));
    assert_eq!(decided(&again), Step::Act(Action::EndUnresponsive { ordinal: 1 }));
}

#[test]
fn a_member_whose_certificate_has_ended_is_given_other_keys_at_once_and_others_when_they_are_started_again() {
    let mut world = unresponsive(1);
    world.1.rotation.trust = 1;
    world.2.members.iter_mut().for_each(|member| member.presents = CertificateFileState::OtherKeys);
    assert!(matches!(decided(&world), Step::Wait { .. }));
    world.2.members[1].presents = CertificateFileState::Ended;
    assert_eq!(decided(&world), Step::Act(Action::DeliverCertificates { ordinals: vec![1] }));
    // A revocation does not wait for the restart either.
    (world.2.issued.revocations, world.2.endpoint.revocations) = (1, Some(0));
    assert!(matches!(decided(&world), Step::Act(Action::DeliverCertificates { ordinals }) if ordinals.len() > 1));
}

#[test]
fn members_alone_complete_a_revocation_behind_a_plain_service() {
    let (_, status, mut observed) = well(3);
    let enforced = |observed: &Observed| crate::plan::member_revocations(&status, observed);
    observed.endpoint.revocations = None;
    assert_eq!(enforced(&observed), None);
    observed.issued.revocations = 1;
    assert_eq!(enforced(&observed), Some(1));
    observed.members[1].presents = CertificateFileState::OtherCertificates;
    assert_eq!(enforced(&observed), None);
    (observed.members[1].presents, observed.members[1].process) = (CertificateFileState::Same, Process::Unknown);
    assert_eq!(enforced(&observed), None);
    (observed.members[1].process, observed.endpoint.revocations) = (Process::Running, Some(0));
    assert_eq!(enforced(&observed), None, "this endpoint must close its connections first");
}

#[test]
fn connections_from_before_a_revocation_end_once_every_member_refuses_the_certificate() {
    let mut world = well(3);
    (world.2.issued.revocations, world.2.endpoint.revocations) = (1, Some(0));
    world.2.members[1].presents = CertificateFileState::OtherCertificates;
    assert_eq!(decided(&world), Step::Act(Action::DeliverCertificates { ordinals: vec![1] }));
    world.2.members[1].presents = CertificateFileState::Same;
    assert_eq!(decided(&world), super::connections::closes(1, 0));
    world.2.endpoint.revocations = Some(1);
    assert_eq!(decided(&world), Step::Converged);
    world.2.endpoint.revocations = None;
    assert_eq!(decided(&world), Step::Converged, "an endpoint of an earlier release cannot");
}

/// One member of etcd 3.3 to which a second was to be added; it does not serve since.
fn second_voter(adding: bool) -> (Instance, Status, Observed) {
    let mut world = well(1);
    world.0.spec.cluster.size = 3;
    world.1.members = vec![testing::member(0), testing::member(1), testing::member(2)];
    world.1.members[1].adding = adding;
    world.2.membership = None;
    world.2.members[0].health = Health::NotServing("no leader".to_owned());
    world
}

#[test]
fn a_second_voter_is_started_though_no_one_reports_that_it_was_added() {
    assert_eq!(decided(&second_voter(true)), Step::Act(Action::JoinMember { ordinal: 1 }));
    assert!(!matches!(decided(&second_voter(false)), Step::Act(Action::JoinMember { .. })), "nobody added it");
    let mut served = second_voter(true);
    served.2.members[0] = well(1).2.members.remove(0);
    assert!(!matches!(decided(&served), Step::Act(Action::JoinMember { .. })), "who serves can be asked");
}

/// The decision inside the maintenance window.
fn decided_in_window((instance, status, observed): &(Instance, Status, Observed)) -> Step {
    PlannerFixture { policies: policies_with_open_window(), ..PlannerFixture::default() }.plan(
        instance,
        status,
        observed,
        at(NOW),
    )
}

/// Three members whose 200 MB databases have `free` unused bytes.
fn fragmented(free: u64) -> (Instance, Status, Observed) {
    let mut world = well(3);
    for ordinal in 0..3 {
        let serving = serving(&mut world.2, ordinal);
        (serving.database_bytes, serving.database_bytes_in_use) = (200_000_000, 200_000_000 - free);
    }
    world
}

#[test]
fn in_its_window_a_cluster_that_is_well_is_defragmented_followers_first() {
    let mut world = fragmented(100_000_000);
    // Clients go elsewhere first.
    assert_eq!(
        decided_in_window(&world),
        Step::Act(Action::ServeEndpoint { backends: vec![client_address(1), client_address(2)], public: None })
    );
    world.2.endpoint.backends = vec![client_address(1), client_address(2)];
    assert_eq!(decided_in_window(&world), Step::Act(Action::Defragment { ordinal: 0 }));
    for ordinal in 0..2 {
        serving(&mut world.2, ordinal).database_bytes = 100_000_000;
    }
    world.2.endpoint.backends = (0..3).map(client_address).collect();
    assert!(
        matches!(decided_in_window(&world), Step::Act(Action::MoveLeader { from: 2, .. })),
        "the leader hands over"
    );
}

#[test]
fn nothing_is_defragmented_out_of_its_window_or_for_little_or_while_another_settles() {
    assert_eq!(decided(&fragmented(150_000_000)), Step::Converged);
    assert_eq!(decided_in_window(&fragmented(80_000_000)), Step::Converged, "40 %");
    let mut settles = fragmented(150_000_000);
    settles.1.defragmented_at = Some(at(NOW - maintenance::PAUSE_BETWEEN_MEMBERS.as_secs() + 1));
    assert_eq!(decided_in_window(&settles), Step::Converged);
    let mut away = fragmented(150_000_000);
    away.2.members[1].health = Health::NotServing("no answer".to_owned());
    assert!(!matches!(decided_in_window(&away), Step::Act(Action::Defragment { .. })));
}

/// etcd adds no member in the first five seconds of a leader's connections. Clients must not wait for that.
#[test]
fn clients_reach_the_first_that_serves_before_others_are_added() {
    let mut world = well(3);
    world.2.members.truncate(1);
    serving(&mut world.2, 0).leader = true;
    world.2.membership.as_mut().unwrap().truncate(1);
    world.2.endpoint.backends = vec![client_address(1), client_address(2)];
    assert_eq!(decided(&world), Step::Act(Action::ServeEndpoint { backends: vec![client_address(0)], public: None }));
    world.2.endpoint.backends = vec![client_address(0)];
    assert_eq!(decided(&world), Step::Act(Action::AddToCluster { ordinal: 1 }));
}

/// Seed 2912: the certificates expired while the control plane was down, during a rotation and while one member
/// differed.
#[test]
fn members_whose_certificates_have_ended_get_others_also_while_no_one_can_report_who_differs() {
    let mut world = well(3);
    world.2.corrupt = true;
    world.2.hashes = vec![hash(0, 1)];
    for member in &mut world.2.members[1..] {
        member.health = Health::NotServing("its certificate has ended".to_owned());
        member.presents = CertificateFileState::Ended;
        member.started_with = Some("the line before".to_owned());
    }
    assert_eq!(decided(&world), Step::Act(Action::DeliverCertificates { ordinals: vec![1, 2] }));
}

/// Seed 13786: a member was removed, and the only other one's certificate expired before the control plane came back.
#[test]
fn no_member_is_started_that_may_have_been_removed_while_one_runs_that_will_report() {
    let mut world = well(3);
    world.2.membership = None;
    world.2.members[0].process = Process::Exited { at: at(NOW - 3600), quick_exits: 0 };
    world.2.members[0].health = Health::NotAsked;
    for member in &mut world.2.members[1..] {
        member.health = Health::NotServing("its certificate has ended".to_owned());
        member.presents = CertificateFileState::Ended;
    }
    assert_eq!(decided(&world), Step::Act(Action::DeliverCertificates { ordinals: vec![1, 2] }));
}

/// It serves as before, so that there is no hurry.
#[test]
fn members_that_an_earlier_release_started_are_restarted_only_when_they_may_be_the_leader_last() {
    let (instance, status, mut observed) = well(3);
    observed.members.iter_mut().for_each(|member| member.outdated = true);
    assert_eq!(plan(&instance, &status, &observed, at(1000)), Step::Converged);
    let given = PlannerFixture { may_refresh: true, ..PlannerFixture::default() };
    let mut done = Vec::new();
    while let Step::Act(action) = given.plan(&instance, &status, &observed, at(1000)) {
        match action {
            Action::RollMember { ordinal } => {
                observed.members[ordinal as usize].outdated = false;
                done.push(ordinal);
            }
            Action::MoveLeader { from: 2, to, .. } => {
                assert_eq!(done, [0, 1], "it leads, and the others are done");
                for member in &mut observed.members {
                    if let Health::Serving(serving) = &mut member.health {
                        serving.leader = member.ordinal == to;
                    }
                }
            }
            // The one that is restarted next is drained, and serves clients again afterwards.
            Action::ServeEndpoint { backends, .. } => observed.endpoint.backends = backends,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(done, [0, 1, 2]);
}
