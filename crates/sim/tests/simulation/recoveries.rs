//! The revision bump of a forced recovery.

use cetcd_core::{
    InstanceId, Status,
    recorded::recovery::{Bump, Recovered},
    report::reason::Fact,
};
use cetcd_sim::{Scheduler, Sim};
use cetcd_store::records::{self, Record};
use futures::executor::block_on;

use crate::support::{accepted, converge, last_lines};

fn status(sim: &Sim, id: &InstanceId) -> Status {
    let store = sim.world().store;
    let record: Option<Record<Status>> = block_on(records::get(store.as_ref(), &records::status_key(id))).unwrap();
    record.unwrap().value
}

/// An instance that has just lost two of its three members, with its status from before.
fn after_quorum_loss(seed: u64) -> (Sim, Scheduler, InstanceId, Status) {
    let (sim, _, id) = accepted(seed, "etcd-bump0000", 3);
    sim.enable_automatic_recovery();
    let mut schedule = Scheduler::new(&sim);
    converge(&sim, &mut schedule);
    let before = status(&sim, &id);
    sim.lose_data(&id, 1);
    sim.lose_data(&id, 2);
    schedule.crash();
    (sim, schedule, id, before)
}

/// Runs until the recovery has finished. `disturb` sees the bump after each step.
fn recover(
    sim: &Sim,
    schedule: &mut Scheduler,
    id: &InstanceId,
    mut disturb: impl FnMut(&mut Scheduler, &Bump),
) -> Recovered {
    for _ in 0..20_000 {
        schedule.step();
        let status = status(sim, id);
        if let Some(recovery) = status.quorum.recovery() {
            disturb(schedule, &recovery.bump);
        }
        if let Some(recovered) = status.recovered {
            converge(sim, schedule);
            return recovered;
        }
    }
    panic!("no recovery:\n{}", last_lines(sim));
}

#[test]
fn recovery_continues_far_above_the_lost_revisions_on_a_new_branch() {
    for seed in 0..10 {
        let (sim, mut schedule, id, before) = after_quorum_loss(seed);
        let recovered = recover(&sim, &mut schedule, &id, |_, _| {});

        let after = status(&sim, &id);
        assert!(
            matches!(recovered.bump.facts(), [Fact::RevisionBumped { revision: 1_000_000_000.. }]),
            "{recovered:?}"
        );
        assert_eq!((after.cluster_before_bump(), after.members.len()), (before.cluster_id, 3));
        assert_eq!(after.branch().map(|branch| branch.cluster_id), after.cluster_id);
        assert!(!after.has_lost_history() && !after.is_on_branch(before.branch().as_ref()));
    }
}

#[test]
fn bump_that_keeps_crashing_the_control_plane_is_given_up() {
    let (sim, mut schedule, id, before) = after_quorum_loss(1);
    let mut crashes = 0;
    let recovered = recover(&sim, &mut schedule, &id, |schedule, bump| {
        if matches!(bump, Bump::Due(attempts) if attempts.count > crashes) {
            crashes += 1;
            schedule.crash();
        }
    });
    assert_eq!((crashes, recovered.bump.facts()), (3, &[Fact::WatchesMustRestart][..]));
    assert_eq!(status(&sim, &id).cluster_id, before.cluster_id);
}
