//! Runs one task for each custom resource, so that a slow one delays no other.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use cetcd_core::{Instance, InstanceId, desired::owner::Owner};
use cetcd_driver::{NextRun, OnStop, Queue, StepOutcome, Task};
use kube::api::DynamicObject;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use super::{
    Api, Error, ReconcileContext, backup,
    cache::{CachedResource, Key},
    client::Client,
    events,
    follow::watch_kind,
    instance::{Reconciler, ReconcilerState},
    schema::{EtcdBackup, EtcdInstance, Kind, decode},
};
use crate::{Kubernetes, lock};

/// The pause between two reconciliations of a resource. Without an edit, a reconciliation updates the status from the
/// instance's state.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(2);
/// With many resources, the pause is this long per resource, up to [`MAX_RECONCILE_INTERVAL`].
const INTERVAL_PER_RESOURCE: Duration = Duration::from_millis(20);
const MAX_RECONCILE_INTERVAL: Duration = Duration::from_secs(15);
/// How long after an edit a resource keeps the short pause.
const ACTIVE_PERIOD_AFTER_EDIT: Duration = Duration::from_mins(1);
/// The pause before a reconciliation that used an outdated cache entry is repeated.
const STALE_CACHE_RETRY_DELAY: Duration = Duration::from_millis(500);

struct Shared {
    kubernetes: Kubernetes,
    api: Arc<dyn Api>,
    client: Client,
    workers: AtomicUsize,
    creating: tokio::sync::Mutex<()>,
    deleted: Mutex<Option<(Instant, DeletedInstances)>>,
}

type DeletedInstances = Arc<[(InstanceId, String)]>;

impl Shared {
    /// [`Api::deleted_instances`] reads the records of all snapshots, so the workers share a result for a second.
    fn deleted_instances(&self) -> DeletedInstances {
        let mut known = lock(&self.deleted);
        known.take_if(|(at, _)| at.elapsed() >= Duration::from_secs(1));
        Arc::clone(&known.get_or_insert_with(|| (Instant::now(), self.api.deleted_instances().into())).1)
    }
}

/// Keeps instances as their resources describe them, until `stop` is cancelled.
pub async fn run(kubernetes: Kubernetes, api: Arc<dyn Api>, stop: CancellationToken) {
    let client = Client::new(kubernetes.0.cluster.client.clone());
    let shared = Arc::new(Shared {
        kubernetes,
        api,
        client,
        workers: AtomicUsize::new(0),
        creating: tokio::sync::Mutex::default(),
        deleted: Mutex::default(),
    });
    let (client, options) = (&shared.client, &shared.kubernetes.0.options);
    let namespaces: BTreeSet<&str> =
        options.namespaces.union(&options.resource_namespaces).map(String::as_str).collect();
    let mut queue = Queue::default();
    let (orphans, mut found) = tokio::sync::mpsc::channel(1);
    let schedule = async {
        loop {
            let due = tokio::select! {
                due = client.cache.wait_for_due_resources() => due,
                Some(key) = found.recv() => [(key, false)].into(),
                (key, stepped) = queue.next() => {
                    // The resource may have been created again during its worker's last step.
                    let is_back = || client.cache.get(&key).is_some_and(|seen| seen.object.is_some());
                    if stepped != StepOutcome::Done || !is_back() {
                        continue;
                    }
                    [(key, true)].into()
                }
            };
            for (key, is_edited) in due {
                let (shared, own) = (Arc::clone(&shared), key.clone());
                queue.add(key.clone(), move |_| Worker::new(Arc::clone(&shared), own.clone()));
                if is_edited {
                    queue.wake(&key);
                }
            }
        }
    };
    let all = async {
        let instances = watch_kind(client, Kind::EtcdInstance, &namespaces);
        tokio::join!(
            instances,
            watch_kind(client, Kind::EtcdBackup, &namespaces),
            find_orphans(&shared, orphans),
            schedule
        )
    };
    stop.run_until_cancelled(Box::pin(all)).await;
    queue.stop(OnStop::Cancel).await;
}

fn active_owner(instance: &Instance) -> Option<&Owner> {
    instance.spec.meta.owner.as_ref().filter(|owner| !owner.released)
}

/// Reports owning resources that no longer exist, including those deleted while cetcd was not watching. Never returns.
async fn find_orphans(shared: &Shared, orphans: tokio::sync::mpsc::Sender<Key>) {
    let mut ticks = tokio::time::interval(RECONCILE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        // The service logs why its store cannot be read.
        let instances = shared.api.instances().await.unwrap_or_default();
        for owner in instances.iter().map(AsRef::as_ref).filter_map(active_owner) {
            let key = Key { kind: Kind::EtcdInstance, path: owner.name.clone() };
            if shared.client.cache.get(&key).is_some_and(|seen| seen.object.is_none()) {
                // The receiver lives as long as this loop.
                let _ = orphans.send(key).await;
            }
        }
    }
}

/// Reconciles the successive resources of one name, so that two of them never act on an instance at once.
struct Worker {
    shared: Arc<Shared>,
    key: Key,
    /// The UID of the resource that `memory` belongs to.
    uid: String,
    memory: ReconcilerState,
    edited_at: Option<Instant>,
    is_new: bool,
    /// The failure of the last step, which is logged once.
    failure: Option<String>,
}

impl Task for Worker {
    async fn step(&mut self) -> NextRun {
        // Resources from the first list wait for their turn, so that edited resources go first.
        if std::mem::take(&mut self.is_new) && self.edited_at.is_none() {
            return NextRun::Steady(Duration::ZERO);
        }
        // The resource's state is unknown. The next successful list starts another worker.
        let Some(seen) = self.shared.client.cache.get(&self.key) else { return NextRun::Done };
        let (exists, outdated) = (seen.object.is_some(), AtomicBool::new(false));
        let failure = self.reconcile(seen, &outdated).await.err().map(|error| error.to_string());
        if outdated.into_inner() {
            return NextRun::After(if exists { STALE_CACHE_RETRY_DELAY } else { RECONCILE_INTERVAL });
        }
        if let Some(failure) = failure.as_ref().filter(|_| failure != self.failure) {
            tracing::warn!("{}: {failure}", self.key);
        }
        self.failure = failure;
        if !exists && self.failure.is_none() {
            return NextRun::Done;
        }
        let workers = u32::try_from(self.shared.workers.load(Ordering::Relaxed)).unwrap_or(u32::MAX);
        let is_active = self.edited_at.is_some_and(|at| at.elapsed() < ACTIVE_PERIOD_AFTER_EDIT);
        NextRun::Steady(if is_active {
            RECONCILE_INTERVAL
        } else {
            (INTERVAL_PER_RESOURCE * workers).clamp(RECONCILE_INTERVAL, MAX_RECONCILE_INTERVAL)
        })
    }

    fn on_wake(&mut self) {
        self.edited_at = Some(Instant::now());
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.shared.workers.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Worker {
    fn new(shared: Arc<Shared>, key: Key) -> Self {
        shared.workers.fetch_add(1, Ordering::Relaxed);
        Self {
            shared,
            key,
            uid: String::new(),
            memory: ReconcilerState::default(),
            edited_at: None,
            is_new: true,
            failure: None,
        }
    }

    async fn reconcile(&mut self, own: CachedResource, outdated: &AtomicBool) -> Result<(), Error> {
        let Shared { kubernetes, api, client, .. } = &*self.shared;
        let object = own.object.clone();
        let of_kind = |kind| object.as_deref().filter(|_| self.key.kind == kind);
        let instance: Option<EtcdInstance> = of_kind(Kind::EtcdInstance).map(decode).transpose()?;
        let backup: Option<EtcdBackup> = of_kind(Kind::EtcdBackup).map(decode).transpose()?;
        let mut seen = vec![own];
        for key in instance.as_ref().map_or_default(referenced_backups) {
            seen.push(match client.cache.get(&key) {
                Some(cached) => cached,
                None => CachedResource { object: client.read(&key).await?.map(Arc::new), key },
            });
        }
        let named = seen[1..].iter().filter_map(|one| one.object.as_deref());
        let backups: Vec<EtcdBackup> = named.filter_map(|one: &DynamicObject| decode(one).ok()).collect();
        let (instances, deleted) = (api.instances().await?, self.shared.deleted_instances());
        let round = ReconcileContext {
            kubernetes,
            api: &**api,
            client,
            instances: &instances,
            deleted: &deleted,
            backups: &backups,
            seen: &seen,
            creating: &self.shared.creating,
            outdated,
        };
        match (&instance, &backup) {
            (Some(resource), _) => {
                if self.uid != resource.uid() {
                    (self.uid, self.memory) = (resource.uid().to_owned(), ReconcilerState::default());
                }
                Reconciler { round, resource }.reconcile(&mut self.memory).await
            }
            (_, Some(resource)) => backup::reconcile(round, resource).await,
            _ if self.key.kind == Kind::EtcdInstance => release_orphaned_instances(round, &self.key.path).await,
            _ => Ok(()),
        }
    }
}

/// The backups that a resource restores from. Empty while it is being deleted, because its deletion does not depend on
/// them.
fn referenced_backups(resource: &EtcdInstance) -> BTreeSet<Key> {
    let spec = &resource.spec;
    let names = spec.bootstrap.iter().map(|one| &one.backup).chain(spec.restore.iter().map(|one| &one.backup));
    let key = |name| Key { kind: Kind::EtcdBackup, path: format!("{}/{name}", resource.namespace()) };
    names.flatten().filter(|_| !resource.is_terminating()).map(key).collect()
}

/// Releases the instances of a resource that no longer exists. A missing resource never causes data to be deleted,
/// whatever its policy was.
async fn release_orphaned_instances(round: ReconcileContext<'_>, resource: &str) -> Result<(), Error> {
    for instance in round.instances_owned_by(resource) {
        let Some(owner) = active_owner(instance) else { continue };
        round.confirm_cache_is_current().await?;
        round.api.set_owner(instance, Owner { released: true, ..owner.clone() }).await?;
        events::publish_instance_retained(round.client, resource, &instance.id, round.now()).await;
    }
    Ok(())
}
