//! Tracks and limits the uploads in progress, and removes the objects of failed ones.

use std::{
    collections::BTreeSet,
    convert::Infallible,
    io,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use cetcd_api::Error;
use cetcd_core::{
    Entropy, EtcdVersion, InstanceId,
    recorded::backup::{Contents, Outline, Snapshot},
};
use cetcd_driver::{Driver, NextRun, Task};
use cetcd_etcd::snapshot_file::{self, Limits, Summary};
use cetcd_store::{
    Compare, Op, Store, Txn,
    imports::{IMPORTS, Import},
    records,
};
use futures::stream::BoxStream;
use tokio_util::sync::CancellationToken;

use super::messages;
use crate::{Service, changes::commit::store_error};

/// How many uploads one replica receives at a time.
pub(super) const MAX_UPLOADS: usize = 4;
/// The limit on concurrent uploads of one account, so that it cannot block other accounts.
pub(super) const MAX_UPLOADS_PER_ACCOUNT: usize = 2;
/// How often an upload rewrites its record.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);
/// An upload whose record has not changed between two sweeps is abandoned.
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);
/// How long the removal of an upload's objects may take. The next sweep tries again.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(10);

/// The body of an upload.
pub struct FileUpload {
    /// The file's bytes. The stream ends with an error if the client stalls or disconnects.
    pub chunks: BoxStream<'static, io::Result<Bytes>>,
    /// The file's size, if it is known.
    pub size: Option<u64>,
}

/// An upload with the limits that apply to it.
pub struct IncomingSnapshot {
    /// The file.
    pub file: FileUpload,
    /// The sizes that it must not exceed.
    pub limits: Limits,
    /// How many members the instance will run as processes. Zero on Kubernetes.
    pub process_members: u8,
}

/// Why an upload was not stored.
#[derive(Debug, thiserror::Error)]
pub enum ImportFailure {
    /// The file cannot be used, or did not arrive.
    #[error(transparent)]
    File(snapshot_file::Error),
    /// The server's disk or the backup storage is full.
    #[error("{0}")]
    Full(String),
    /// The backup storage failed.
    #[error("{0}")]
    Storage(String),
}

/// Backup storage as imports write to it.
#[async_trait]
pub trait ImportStorage: Send + Sync + 'static {
    /// Unpacks, verifies and stores a file under a new key.
    async fn receive(
        &self,
        import: &Import,
        incoming: IncomingSnapshot,
    ) -> Result<Box<dyn ReceivedSnapshot>, ImportFailure>;

    /// Removes everything that was stored for an import. Can be repeated.
    async fn discard(&self, import: &Import) -> Result<(), ImportFailure>;
}

/// A verified snapshot whose data is stored but not yet listed.
#[async_trait]
pub trait ReceivedSnapshot: Send {
    /// The snapshot's contents.
    fn summary(&self) -> &Summary;

    /// Writes its manifest and its key to the storage.
    async fn publish(
        self: Box<Self>,
        snapshot: &Snapshot,
        version: &EtcdVersion,
        outline: &Outline,
    ) -> Result<PublishedSnapshot, ImportFailure>;
}

/// A complete snapshot in backup storage.
pub struct PublishedSnapshot {
    /// The contents for its record.
    pub contents: Contents,
    /// The location for its record.
    pub location: String,
    /// Writes the sealed backup key to the store.
    pub put_key: Op,
}

/// The uploads of one `serve` process.
pub struct Imports {
    pub(super) storage: Arc<dyn ImportStorage>,
    process: String,
    /// Whether no other `serve` shares the store.
    is_sole: bool,
    /// The account of each upload in progress.
    active: Mutex<Vec<Arc<str>>>,
}

/// Counts as an upload in progress until it is dropped.
pub(super) struct UploadSlot<'a> {
    imports: &'a Imports,
    account: Arc<str>,
}

impl Drop for UploadSlot<'_> {
    fn drop(&mut self) {
        let mut active = self.imports.active.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(at) = active.iter().position(|account| *account == self.account) {
            active.swap_remove(at);
        }
    }
}

impl Imports {
    /// `is_sole` states that no other `serve` shares the store, so that another process's upload is known to be dead.
    pub fn new(storage: Arc<dyn ImportStorage>, entropy: &dyn Entropy, is_sole: bool) -> Arc<Self> {
        Arc::new(Self { storage, process: entropy.lowercase_alphanumeric(12), is_sole, active: Mutex::default() })
    }

    /// Removes the leftovers of dead uploads, at once and then every minute, until `stop`.
    pub async fn run_cleanup<S>(self: Arc<Self>, service: S, stop: CancellationToken)
    where
        S: AsRef<Service> + Clone + Send + Sync + 'static,
    {
        let sweep = move || CleanupTask { imports: Arc::clone(&self), service: service.clone(), seen: BTreeSet::new() };
        Driver::new("import cleanup", sweep).run(stop).await;
    }

    pub(super) fn take_slot(&self, account: &Arc<str>) -> Result<UploadSlot<'_>, Error> {
        let mut active = self.active.lock().unwrap_or_else(PoisonError::into_inner);
        let own = active.iter().filter(|other| *other == account).count();
        if active.len() >= MAX_UPLOADS || own >= MAX_UPLOADS_PER_ACCOUNT {
            return Err(messages::too_many_uploads());
        }
        active.push(Arc::clone(account));
        Ok(UploadSlot { imports: self, account: Arc::clone(account) })
    }

    /// Records the start of an upload. Fails if the ticket is in use or has already created its instance.
    pub(super) async fn begin(&self, service: &Service, instance: &InstanceId) -> Result<Import, Error> {
        let object = Snapshot::generate_object_id(service.entropy.as_ref());
        let import = Import { instance: instance.clone(), object, process: self.process.clone(), abandoned: false };
        let txn = Txn::new()
            .when(Compare::absent(import.key()))
            .when(Compare::absent(records::instance_key(instance)))
            .when(Compare::absent(records::backup_key_key(instance)))
            .then(import.put());
        let outcome = service.store.txn(txn).await.map_err(|error| store_error("record an import", &error))?;
        if outcome.succeeded { Ok(import) } else { Err(messages::invalid_ticket()) }
    }

    /// Rewrites the upload's record periodically, so that other replicas see that the upload is alive.
    pub(super) async fn keep_alive(service: &Service, import: &Import) -> Infallible {
        loop {
            service.timer.sleep(HEARTBEAT_INTERVAL).await;
            if let Err(error) =
                service.store.txn(Txn::new().when(import.unchanged_condition()).then(import.put())).await
            {
                tracing::warn!(instance = %import.instance, %error, "cannot renew the record of an import");
            }
        }
    }

    /// Removes an upload's objects and then its record, if `condition` holds.
    ///
    /// Creating the instance removes the record. So if a creation succeeded although its outcome was unknown,
    /// `condition` fails and the objects are kept.
    pub(super) async fn abandon(&self, service: &Service, import: &Import, condition: Compare) {
        let abandoned = Import { abandoned: true, ..import.clone() };
        let removal = async {
            if service.store.txn(Txn::new().when(condition).then(abandoned.put())).await?.succeeded {
                let discarded = service.with_timeout(DISCARD_TIMEOUT, self.storage.discard(&abandoned)).await;
                discarded.ok_or("the backup storage did not respond")??;
                service.store.txn(Txn::new().when(abandoned.unchanged_condition()).delete(abandoned.key())).await?;
            }
            Ok::<_, Box<dyn std::error::Error + Send + Sync>>(())
        };
        if let Err(error) = removal.await {
            tracing::warn!(instance = %import.instance, %error, "cannot clean up after a failed import; retrying later");
        }
    }
}

struct CleanupTask<S> {
    imports: Arc<Imports>,
    service: S,
    /// The revisions of the records at the last sweep. Comparing them needs no clock.
    seen: BTreeSet<u64>,
}

impl<S: AsRef<Service> + Send + Sync + 'static> Task for CleanupTask<S> {
    async fn step(&mut self) -> NextRun {
        let (service, imports) = (self.service.as_ref(), &self.imports);
        let entries = service.store.range(IMPORTS).await.map_or_default(|range| range.entries);
        for entry in &entries {
            let Ok(import) = serde_json::from_slice::<Import>(&entry.value) else { continue };
            let has_crashed = imports.is_sole && import.process != imports.process;
            if import.abandoned || has_crashed || self.seen.contains(&entry.mod_revision) {
                imports.abandon(service, &import, Compare::mod_revision(&entry.key, entry.mod_revision)).await;
            }
        }
        self.seen = entries.iter().map(|entry| entry.mod_revision).collect();
        NextRun::After(SWEEP_INTERVAL)
    }
}
