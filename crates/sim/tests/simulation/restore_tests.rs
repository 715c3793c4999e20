//! Restore tests have the lowest priority: they must not delay the work that a request asks for.

use std::{
    collections::BTreeSet,
    future::pending,
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use cetcd_backup_storage::{BackupError, Backups, Source, TakenSnapshot};
use cetcd_controller::{Controller, Metrics, Options, ReconcileOutcome, Reconciler, World, backups::BackupController};
use cetcd_core::{
    EtcdVersion, InstanceId,
    desired::instance::Security,
    recorded::backup::{Finding, RestoreFindings, RestoreTest, RestoreTestReport, Snapshot, SnapshotState},
};
use cetcd_runtime::{Error, Software};
use cetcd_sim::{Client, CreateParams, FailureMode, PlantedFlaw, Scheduler, Sim};
use cetcd_store::{records, view::View};
use futures::executor::block_on;
use tokio::{
    sync::{Notify, oneshot, watch},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

/// A storage whose restore tests never end.
struct Endless {
    of: Arc<dyn Backups>,
    begun: Arc<Notify>,
}

#[async_trait]
impl Backups for Endless {
    fn is_possible_clone(&self) -> bool {
        false
    }

    async fn take_snapshot(&self, snapshot: &Snapshot, from: &Source) -> Result<TakenSnapshot, BackupError> {
        self.of.take_snapshot(snapshot, from).await
    }

    async fn locate(&self, snapshots: &[Snapshot]) -> Result<Vec<Finding>, BackupError> {
        self.of.locate(snapshots).await
    }

    async fn list_snapshots(&self, instance: &InstanceId, bucket: Option<&str>) -> Result<Vec<Snapshot>, BackupError> {
        self.of.list_snapshots(instance, bucket).await
    }

    async fn read_back(&self, snapshot: &Snapshot) -> Result<(), BackupError> {
        self.of.read_back(snapshot).await
    }

    async fn remove(&self, snapshot: &Snapshot) -> Result<(), BackupError> {
        self.of.remove(snapshot).await
    }

    async fn remove_orphans(
        &self,
        instance: &InstanceId,
        bucket: Option<&str>,
        recorded: &BTreeSet<String>,
    ) -> Result<(), BackupError> {
        self.of.remove_orphans(instance, bucket, recorded).await
    }

    async fn remove_backup_key(&self, instance: &InstanceId) -> Result<(), BackupError> {
        self.of.remove_backup_key(instance).await
    }

    async fn fetch(&self, snapshot: &Snapshot, restore: &str) -> Result<(), BackupError> {
        self.of.fetch(snapshot, restore).await
    }

    async fn fetched_file(&self, snapshot: &Snapshot, restore: &str) -> Result<PathBuf, BackupError> {
        self.of.fetched_file(snapshot, restore).await
    }

    async fn remove_fetched_file(&self, restore: &str) -> Result<(), BackupError> {
        self.of.remove_fetched_file(restore).await
    }

    async fn test_restore(&self, _snapshot: &Snapshot, _: &dyn Software) -> Result<RestoreTestReport, BackupError> {
        self.begun.notify_one();
        pending().await
    }
}

/// Software that never responds, so that no observation finishes.
struct Unresponsive;

#[async_trait]
impl Software for Unresponsive {
    async fn is_installed(&self, _: &EtcdVersion) -> Result<bool, Error> {
        pending().await
    }

    async fn ensure(&self, _: &EtcdVersion) -> Result<(), Error> {
        pending().await
    }

    async fn test_restore(&self, _: &Path, _: &RestoreTest) -> Result<RestoreFindings, Error> {
        pending().await
    }

    async fn supports_revision_bump(&self, _: &EtcdVersion) -> Result<bool, Error> {
        pending().await
    }
}

/// Returns a world with one running instance.
fn made() -> (World, Client, InstanceId) {
    let sim = Sim::new(5, PlantedFlaw::None, false);
    sim.set_failure_mode(FailureMode::Calm);
    let id = InstanceId::parse("etcd-kit00000").unwrap();
    let security = Security { https: true, client_cert_auth: true };
    let wanted =
        CreateParams { id: Some(id.clone()), size: 1, old: false, security, password: false, backup_seconds: 3600 };
    block_on(sim.client().create(&wanted)).unwrap();
    let mut schedule = Scheduler::new(&sim);
    while !schedule.has_converged() {
        schedule.step();
    }
    (sim.world(), sim.client(), id)
}

/// Returns an instance with the snapshot `first`, whose restore test is due and will never end. The `Notify` signals
/// the test's start.
async fn with_endless_restore_test() -> (World, Client, InstanceId, Arc<Notify>) {
    let (mut world, client, id) = tokio::task::spawn_blocking(made).await.unwrap();
    client.create_snapshot(&id, "first").await.unwrap();
    let mut backups = BackupController::new(world.clone(), id.clone());
    while state(&world, &id, "first").await != Some(SnapshotState::Done) {
        backups.reconcile().await.unwrap();
    }
    let begun = Arc::new(Notify::new());
    world.backups = Arc::new(Endless { of: Arc::clone(&world.backups), begun: Arc::clone(&begun) });
    (world, client, id, begun)
}

async fn state(world: &World, id: &InstanceId, name: &str) -> Option<SnapshotState> {
    let record = records::get::<Snapshot>(world.store.as_ref(), &records::snapshot_key(id, name)).await.unwrap();
    record.map(|record| record.value.state)
}

#[tokio::test]
async fn a_restore_test_gives_way_to_a_snapshot_that_someone_asks_for() {
    let (world, client, id, begun) = Box::pin(with_endless_restore_test()).await;
    let (changes, woken) = watch::channel(0);
    let mut controller = BackupController::new(world.clone(), id.clone()).with_change_signal(woken);
    let keeping = async {
        while state(&world, &id, "second").await != Some(SnapshotState::Done) {
            controller.reconcile().await.unwrap();
            tokio::task::yield_now().await;
        }
    };
    let asking = async {
        begun.notified().await;
        client.create_snapshot(&id, "second").await.unwrap();
        changes.send(1).unwrap();
    };
    tokio::join!(keeping, asking);
    assert_eq!(state(&world, &id, "first").await, Some(SnapshotState::Done));
}

#[tokio::test]
async fn an_instance_is_not_gone_while_a_restore_test_of_it_runs() {
    let (world, client, id, begun) = Box::pin(with_endless_restore_test()).await;
    // No change wakes it: only the deletion itself can end its restore test.
    let mut controller = BackupController::new(world.clone(), id.clone());
    let keeping = async {
        loop {
            controller.reconcile().await.unwrap();
            tokio::task::yield_now().await;
        }
    };
    let deleting = async {
        begun.notified().await;
        client.discard(&id).await.unwrap();
        let mut reconciler = Reconciler::new(world.clone(), Metrics::default(), id.clone());
        while reconciler.reconcile().await.unwrap() != ReconcileOutcome::Gone {}
        world.slots.try_acquire_restore_test_slot(&id).is_some()
    };
    let has_ended = tokio::select! {
        has_ended = deleting => has_ended,
        never = keeping => never,
    };
    assert!(has_ended, "the instance is gone, and its restore test goes on");
}

/// Seconds from the start of the controller until a restore test that is due begins.
#[expect(clippy::disallowed_methods, reason = "the time of the tests is paused")]
async fn first_restore_test_after(software: Option<Arc<dyn Software>>) -> u64 {
    let (mut world, _, _, begun) = Box::pin(with_endless_restore_test()).await;
    world.software = software.unwrap_or(world.software);
    world.spawner = Arc::new(cetcd_controller::TokioSpawner::default());
    let (view, follow) = View::load_and_follow(Arc::clone(&world.store)).await.unwrap();
    let controller = Controller::new(world, view, Metrics::default(), Options::default());
    let started = Instant::now();
    tokio::spawn(follow);
    tokio::spawn(controller.run(CancellationToken::new(), oneshot::channel().0));
    begun.notified().await;
    started.elapsed().as_secs()
}

#[tokio::test(start_paused = true)]
async fn after_a_start_backups_go_on_once_every_instance_was_observed() {
    assert_eq!(Box::pin(first_restore_test_after(None)).await, 0);
}

#[tokio::test(start_paused = true)]
async fn an_observation_that_does_not_end_holds_backups_back_for_five_seconds() {
    assert_eq!(Box::pin(first_restore_test_after(Some(Arc::new(Unresponsive)))).await, 5);
}
