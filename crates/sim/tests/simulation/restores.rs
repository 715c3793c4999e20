//! Restores in place: of the same snapshot again, of one that is deleted meanwhile, and during a rotation.

use std::collections::BTreeMap;

use cetcd_core::{
    InstanceId, Status,
    desired::{
        instance::Security,
        task::{Task, TaskKind, TaskState},
    },
    recorded::backup::Snapshot,
};
use cetcd_sim::{Change, CreateParams, FailureMode, PlantedFlaw, Scheduler, Sim};
use cetcd_store::{
    Txn,
    records::{self, Record},
};
use futures::executor::block_on;

/// A world with one instance that has the snapshot `s`.
struct Life {
    sim: Sim,
    schedule: Scheduler,
    id: InstanceId,
}

impl Life {
    fn begin() -> Self {
        Self::begin_with(Security::default())
    }

    fn begin_with(security: Security) -> Self {
        let sim = Sim::new(5, PlantedFlaw::None, true);
        let id = InstanceId::parse("etcd-kit00000");
        let wanted = CreateParams { id, size: 3, old: false, security, password: false, backup_seconds: 3600 };
        let id = block_on(sim.client().create(&wanted)).unwrap();

        let mut life = Self { schedule: Scheduler::new(&sim).with_backup_controllers(), sim, id };
        life.settle();
        block_on(life.sim.client().create_snapshot(&life.id, "s")).unwrap();
        life.settle();
        life
    }

    fn settle(&mut self) {
        crate::support::converge(&self.sim, &mut self.schedule);
    }

    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        for _ in 0..1000 {
            if is_done(self) {
                return;
            }
            self.schedule.step();
        }
        panic!("no end:\n{}", crate::support::last_lines(&self.sim));
    }

    /// Returns whether the request was accepted.
    fn ask_to_rotate(&self) -> bool {
        block_on(self.sim.client().change(&self.id, &Change::Rotate(3600))).unwrap_or(false)
    }

    fn ask_to_restore(&self) {
        assert!(block_on(self.sim.client().change(&self.id, &Change::Restore("s".to_owned()))).unwrap());
    }

    fn ask_to_delete(&self) {
        let mut snapshot = self.snapshot().unwrap();
        snapshot.deleting = true;
        let store = self.sim.world().store;
        assert!(block_on(store.txn(Txn::new().then(records::put_snapshot(&snapshot)))).unwrap().succeeded);
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let store = self.sim.world().store;
        let record: Option<Record<Snapshot>> =
            block_on(records::get(store.as_ref(), &records::snapshot_key(&self.id, "s"))).unwrap();
        record.map(|record| record.value)
    }

    fn status(&self) -> Status {
        let store = self.sim.world().store;
        let record: Option<Record<Status>> =
            block_on(records::get(store.as_ref(), &records::status_key(&self.id))).unwrap();
        record.unwrap().value
    }

    /// How the last restore ended.
    fn outcome(&self) -> (TaskState, String) {
        self.outcome_of(TaskKind::RestoreRemoteSnapshot)
    }

    /// How the last task of a kind ended.
    fn outcome_of(&self, kind: TaskKind) -> (TaskState, String) {
        let store = self.sim.world().store;
        let entries = block_on(store.range(&records::tasks_prefix(&self.id))).unwrap().entries;
        let tasks = entries.iter().map(|entry| records::decode::<Task>(entry).unwrap().value);
        let last = tasks.filter(|task| task.kind == kind).max_by_key(|task| task.generation).unwrap();
        (last.state, last.steps.iter().map(|step| step.failure.english()).collect())
    }
}

#[test]
fn revisions_never_go_back_however_often_one_snapshot_is_restored() {
    let mut life = Life::begin();
    let mut before = 0;
    for _ in 0..3 {
        life.ask_to_restore();
        life.settle();
        assert_eq!(life.outcome(), (TaskState::Done, String::new()));
        let status = life.status();
        assert!(status.revision > before, "{} after {before}", status.revision);
        before = status.revision;
    }
}

#[test]
fn writes_after_the_safety_backup_are_in_one_quarantined_copy() {
    let mut life = Life::begin();
    let replaced = life.status().cluster_id.unwrap();
    life.ask_to_restore();
    life.settle();

    let copies = life.sim.quarantined_writes(&life.id);
    assert_eq!(copies.len(), 1);
    assert!(copies[0] >= life.sim.last_replaced_write(replaced).unwrap());
    assert!(life.status().restore_notes.english().contains("was quarantined"));
}

#[test]
fn crashes_during_a_restore_lose_neither_late_writes_nor_authentication() {
    for crash_after in 0..40 {
        let mut life = Life::begin();
        let replaced = life.status().cluster_id.unwrap();
        life.sim.turn_auth_on(&life.id, "set-with-etcdctl");
        life.ask_to_restore();
        life.run_until(|life| life.status().restore.in_progress().is_some_and(|begun| begun.committed));
        for step in 0..1000 {
            if step == crash_after {
                life.schedule.crash();
            }
            life.schedule.step();
            assert!(!life.sim.is_open_to_all(&life.id), "crash after {crash_after} steps");
            if step >= crash_after && life.outcome().0 == TaskState::Done {
                break;
            }
        }

        assert_eq!(life.outcome().0, TaskState::Done);
        assert!(life.sim.quarantined_writes(&life.id).into_iter().max() >= life.sim.last_replaced_write(replaced));
        assert_eq!(life.sim.violations(), Vec::<String>::new());
    }
}

#[test]
fn cancelled_restore_keeps_the_cluster_and_releases_the_snapshot() {
    let mut life = Life::begin();
    let cluster = life.status().cluster_id;
    life.ask_to_restore();
    while !life.status().restore.in_progress().is_some_and(|begun| begun.preparation.backed_up) {
        life.schedule.step();
    }
    assert!(block_on(life.sim.client().cancel_open_task(&life.id)).unwrap());
    life.settle();
    assert_eq!(life.outcome().0, TaskState::Failed);
    assert_eq!((life.status().cluster_id, life.status().restore.in_progress()), (cluster, None));
    assert!(life.snapshot().unwrap().held_for.is_empty());
}

#[test]
fn a_snapshot_that_is_being_restored_is_removed_only_afterwards() {
    let mut life = Life::begin();
    life.ask_to_restore();
    while life.status().restore.in_progress().is_none() {
        life.schedule.step();
    }
    life.ask_to_delete();
    life.settle();
    assert_eq!(life.outcome(), (TaskState::Done, String::new()));
    while life.snapshot().is_some() {
        life.schedule.step();
    }
    assert_eq!(life.sim.violations(), [""; 0]);
}

#[test]
fn a_restore_whose_snapshot_was_deleted_before_is_abandoned_and_the_instance_goes_on() {
    let mut life = Life::begin();
    let cluster = life.status().cluster_id;
    life.ask_to_restore();
    life.ask_to_delete();
    life.settle();
    let (state, why) = life.outcome();
    assert_eq!(state, TaskState::Failed);
    assert!(why.contains("the snapshot s of etcd-kit00000 was deleted. No data was replaced"), "{why}");
    assert_eq!(life.status().cluster_id, cluster);
}

impl Life {
    /// Runs a restore until its members hold the snapshot's data. Returns the revision that they start at, with the default bump.
    fn restore_halfway(&mut self) -> i64 {
        self.ask_to_restore();
        loop {
            if let Some(begun) = self.status().restore.in_progress().filter(|begun| begun.cluster_id.is_some()) {
                return begun.above + 1_000_000_000;
            }
            self.schedule.step();
        }
    }
}

#[test]
fn second_restore_starts_above_the_one_it_replaces() {
    let mut life = Life::begin();
    let shown = life.restore_halfway();
    life.schedule.crash();
    life.ask_to_restore();
    life.settle();
    assert_eq!(life.outcome(), (TaskState::Done, String::new()));
    assert!(life.status().revision > shown, "{} after {shown}", life.status().revision);
}

#[test]
fn refused_second_restore_keeps_the_instance_closed() {
    let mut life = Life::begin();
    life.restore_halfway();
    life.schedule.crash();
    life.ask_to_restore();
    life.ask_to_delete();
    for _ in 0..2000 {
        life.schedule.step();
    }
    let (state, why) = life.outcome();
    assert_eq!((state, life.status().phase), (TaskState::Failed, cetcd_core::recorded::status::Phase::Abnormal));
    assert!(why.contains("so the instance stays down"), "{why}");
    assert_eq!(life.sim.violations(), [""; 0]);
}

#[test]
fn restore_of_a_damaged_cluster_fails_and_releases_its_snapshot() {
    let mut life = Life::begin();
    for ordinal in 0..2 {
        life.sim.damage_member_files(&life.id, ordinal);
    }
    life.ask_to_restore();
    let deadline = life.sim.elapsed_seconds() + 30;
    while life.sim.elapsed_seconds() < deadline {
        life.schedule.step();
    }
    let (state, failure) = life.outcome();
    assert!(state == TaskState::Failed && failure.contains("--skip-backup"), "{state:?}: {failure}");
    assert!(life.snapshot().unwrap().held_for.is_empty());
}

#[test]
fn second_rotation_finishes_after_a_restore_ended_the_first() {
    let mut life = Life::begin_with(Security { https: true, client_cert_auth: true });
    // Each step is then a whole reconciliation.
    life.sim.set_failure_mode(FailureMode::Script(BTreeMap::new()));
    assert!(life.ask_to_rotate());
    life.run_until(|life| life.status().rotation.begun == 1);

    life.ask_to_restore();
    assert_eq!(life.outcome_of(TaskKind::RotateCredentials).0, TaskState::Failed);

    // The restore fails without its snapshot. Otherwise, its task would stay open until the first rotation's overlap.
    life.ask_to_delete();
    life.run_until(Life::ask_to_rotate);
    let rotation = life.status().rotation;
    assert_eq!((rotation.begun, rotation.overlap_since), (1, None), "the first CA must still be only introduced");

    life.run_until(|life| life.status().rotation.overlap_since.is_some());
    assert_eq!(life.status().rotation.begun, 2);
    life.settle();
    assert_eq!(life.outcome_of(TaskKind::RotateCredentials), (TaskState::Done, String::new()));
}
