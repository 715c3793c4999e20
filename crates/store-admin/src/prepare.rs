//! `cetcd store prepare`: the steps that the Helm chart runs before `serve`.
//!
//! Kubernetes repeats a step at every pod start, and in several pods at once. Each step therefore checks whether its
//! work is done, and writes to an etcd store only while it holds that store's leader key.

use std::{fs, io, path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use cetcd_core::{Clock, base::clock::SystemClock};
use cetcd_host::files::write_private;
use cetcd_server::{
    command::{Installation, Output, audit, signals::stop_signal},
    inform,
    serve::CREDENTIALS_PENDING_FILE,
    settings::Settings,
    state::{self, DataDir, shared},
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::{
    Error, Store, Txn,
    election::{Candidate, LEADER_KEY},
    guard::GuardedStore,
    migrate,
    seal::{MasterKey, Sealer},
    sqlite::SqliteStore,
    state::{KEY_FILE, STORE_FILE, canary_opens_with, has_canary},
};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::recover;

/// How long a step waits for etcd or for another pod. Kubernetes restarts a step that fails.
const STEP_TIMEOUT: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Exists once the SQLite store no longer depends on the etcd that it was migrated from.
const MIGRATED_FILE: &str = "migrated-from-etcd";
/// The prefix of the keys that record which values of `store.recover` have been used.
const RECOVER_REQUESTS_PREFIX: &str = "control/recover-requests/";

/// Recovers a lost store from its newest copy, once for each `name`. `settings` were read from `config`, and `from`
/// chooses among several stores.
pub async fn recover_store(
    installation: &Installation<'_>,
    settings: &Settings,
    config: Option<&Path>,
    name: &str,
    from: Option<String>,
) -> Result<()> {
    let key = key_file(settings)?;
    let record = format!("{RECOVER_REQUESTS_PREFIX}{name}");
    let request = recover::HelmRecoveryRequest { config, key, record: &record, from };
    if settings.store.url.is_some() {
        recover_etcd(installation, settings, &request).await
    } else {
        recover_sqlite(installation, &request).await
    }
}

fn key_file(settings: &Settings) -> Result<&Path> {
    settings.store.master_key.as_deref().context("--master-key is required")
}

async fn recover_sqlite(installation: &Installation<'_>, request: &recover::HelmRecoveryRequest<'_>) -> Result<()> {
    let dir = installation.dir.as_path();
    // A value of `store.recover` that was used before must not bring back a service that has been superseded since.
    if let Ok(state) = state::open_existing(dir).await {
        let is_used = state.store.get(request.record).await?.is_some();
        state.close().await?;
        if is_used {
            inform!(installation.ui, "Nothing to do: this value of store.recover has already been used.");
            return Ok(());
        }
    }
    if recover::recover_on_request(installation, request).await? {
        let state = state::open_existing(dir).await?;
        record_request(state.store.as_ref(), request).await?;
        state.close().await?;
    }
    Ok(())
}

async fn recover_etcd(
    installation: &Installation<'_>,
    settings: &Settings,
    request: &recover::HelmRecoveryRequest<'_>,
) -> Result<()> {
    let ui = installation.ui;
    let (dir, etcd) = (DataDir::claim(&installation.dir)?, connect(ui, settings).await?);
    let Some(lock) = StoreLock::acquire_unless_live(&etcd).await? else {
        inform!(ui, "Nothing to recover: the etcd store has records.");
        return record_request(etcd.as_ref(), request).await;
    };
    let recovered = async {
        let work = tempfile::tempdir_in(&dir.path)?;
        let in_work = Installation { dir: work.path().to_owned(), ui };
        if !recover::recover_on_request(&in_work, request).await? {
            return Ok(());
        }
        let copy = state::open_existing(work.path()).await?;
        record_request(copy.store.as_ref(), request).await?;
        let count = migrate::migrate(copy.store.as_ref(), lock.store.as_ref(), SystemClock.now()).await?;
        audit::record(ui, &dir.path, "store recover", ROOT_ACCOUNT, json!({ "To": "etcd" }));
        inform!(ui, "Wrote {count} records to etcd.");
        copy.close().await
    };
    let recovered = recovered.await;
    lock.release().await;
    recovered
}

async fn record_request(store: &dyn Store, request: &recover::HelmRecoveryRequest<'_>) -> Result<()> {
    if store.get(request.record).await?.is_none() {
        store.txn(Txn::new().put(request.record, SystemClock.now().to_string())).await?;
    }
    Ok(())
}

/// Moves the records from the data directory to the etcd store.
pub async fn migrate_to_etcd(ui: &dyn Output, dir: &Path, settings: &Settings) -> Result<()> {
    let (dir, etcd) = (DataDir::claim(dir)?, connect(ui, settings).await?);
    if !dir.path.join(STORE_FILE).try_exists()? {
        ensure!(
            is_live(etcd.as_ref()).await?,
            "there is no SQLite store to migrate. Unset store.migrateFrom. If the store was lost, set store.recover"
        );
        inform!(ui, "Nothing to migrate: there is no SQLite store.");
        return Ok(());
    }
    let from = state::open_unguarded(&dir.path).await?;
    let Some(lock) = StoreLock::acquire_unless_live(&etcd).await? else {
        ensure!(
            !is_live(from.store.as_ref()).await?,
            "both the SQLite store and the etcd store have records, so nothing was changed. To keep the etcd store, \
             unset store.migrateFrom. To replace it, empty it first"
        );
        inform!(ui, "Nothing to do: the store has already been migrated to etcd.");
        return from.close().await;
    };
    let migrated = async {
        require_matching_master_key(from.store.as_ref(), settings).await?;
        match fs::remove_file(dir.path.join(MIGRATED_FILE)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
        anyhow::Ok(migrate::migrate(from.store.as_ref(), lock.store.as_ref(), SystemClock.now()).await?)
    };
    let migrated = migrated.await;
    lock.release().await;
    inform!(ui, "Moved {} records to etcd.", migrated?);
    audit::record(ui, &dir.path, "store migrate", ROOT_ACCOUNT, json!({ "To": "etcd" }));
    from.close().await
}

/// Waits until the etcd store has received the records.
pub async fn await_migration_to_etcd(ui: &dyn Output, settings: &Settings) -> Result<()> {
    let etcd = connect(ui, settings).await?;
    inform!(
        ui,
        "Waiting for the migration Job to fill the etcd store. If it was lost after the migration, set store.recover."
    );
    wait_for("the migration has not finished; read the log of its Job", async || {
        Ok(is_live(etcd.as_ref()).await?.then_some(()))
    })
    .await
}

/// Moves the records from the etcd store to the data directory.
pub async fn migrate_to_sqlite(ui: &dyn Output, dir: &Path, settings: &Settings) -> Result<()> {
    let dir = DataDir::claim(dir)?;
    let (file, done) = (dir.path.join(STORE_FILE), dir.path.join(MIGRATED_FILE));
    // The former store may be gone by now, and must not keep the service from starting.
    if done.try_exists()? {
        let is_in_use = async { anyhow::Ok(is_live(&shared::connect(&settings.store).await?).await?) };
        if !is_in_use.await.unwrap_or(false) {
            inform!(ui, "Nothing to do: the store has already been migrated to SQLite.");
            return Ok(());
        }
    }
    let etcd = connect(ui, settings).await?;
    ensure!(
        has_canary(etcd.as_ref()).await?,
        "the etcd store is empty, so there is nothing to migrate. Unset store.migrateFrom. If the store was lost, set \
         store.recover"
    );
    if !file.try_exists()? && !is_live(etcd.as_ref()).await? {
        inform!(ui, "Nothing to migrate: the etcd store is no longer in use.");
        return Ok(write_private(&done, b"")?);
    }
    let key = require_matching_master_key(etcd.as_ref(), settings).await?;
    // Fails if the store has lost records.
    match GuardedStore::with_last_write(Arc::clone(&etcd), None, |_| {}).await {
        Ok(_) | Err(Error::Migration(_)) => {}
        Err(error) => return Err(error.into()),
    }
    wait_for("a cetcd replica still leads the etcd store", async || {
        Ok(etcd.get(LEADER_KEY).await?.is_none().then_some(()))
    })
    .await?;
    let sqlite = SqliteStore::open(file)?;
    let count = migrate::migrate(etcd.as_ref(), &sqlite, SystemClock.now())
        .await
        .context("cannot migrate to the SQLite store. To replace an old one, delete its PersistentVolumeClaim")?;
    sqlite.close().await?;
    key.save(dir.path.join(KEY_FILE))?;
    write_private(&dir.path.join(CREDENTIALS_PENDING_FILE), b"")?;
    write_private(&done, b"")?;
    audit::record(ui, &dir.path, "store migrate", ROOT_ACCOUNT, json!({ "To": "SQLite" }));
    inform!(ui, "Moved {count} records to SQLite.");
    Ok(())
}

/// Waits for SIGTERM in place of the service.
pub async fn wait_in_maintenance(ui: &dyn Output, dir: &Path, settings: &Settings) -> Result<()> {
    let stopped = stop_signal()?;
    // The data directory of a replica is new in every pod. Commands find the etcd store through it.
    if settings.store.url.is_some() {
        let opened = async {
            let (dir, key) = (DataDir::claim(dir)?, MasterKey::load_operator_provided(key_file(settings)?)?);
            shared::open(&dir.path, &settings.store, Some(key), async { bail!("it is empty") }).await
        };
        if let Err(error) = opened.await {
            inform!(ui, "warning: cannot open the etcd store: {error:#}");
        }
    }
    inform!(ui, "The service is stopped for maintenance. Run commands with `kubectl exec`, then unset `maintenance`.");
    stopped.await;
    Ok(())
}

/// The service will get only this key, so a store that it does not decrypt must not be migrated.
async fn require_matching_master_key(store: &dyn Store, settings: &Settings) -> Result<MasterKey> {
    let key = MasterKey::load_operator_provided(key_file(settings)?)?;
    ensure!(
        canary_opens_with(store, &Sealer::new(&key)).await?,
        "the store is encrypted with another master key, so nothing was changed. Name a Secret with its key in \
         masterKeySecret"
    );
    Ok(key)
}

/// Connects to the etcd store, whose pods may still be starting.
async fn connect(ui: &dyn Output, settings: &Settings) -> Result<Arc<dyn Store>> {
    let etcd = shared::connect(&settings.store).await?;
    let mut is_first = true;
    wait_for("the etcd store is unreachable", async || match etcd.revision().await {
        Ok(_) => Ok(Some(())),
        Err(error) => {
            if std::mem::take(&mut is_first) {
                inform!(ui, "Waiting for the etcd store: {error}");
            }
            Ok(None)
        }
    })
    .await?;
    Ok(Arc::new(etcd))
}

/// Whether a service can run on `store`: it has records, it was not migrated to another store, and neither a migration
/// into it nor a rotation of its master key is in progress.
async fn is_live(store: &dyn Store) -> cetcd_store::Result<bool> {
    // Check in this order, because a migration flags its target before it copies the first record.
    if !has_canary(store).await? {
        return Ok(false);
    }
    match migrate::require_no_migration_or_rotation(store).await {
        Err(Error::Migration(_)) => Ok(false),
        settled => settled.map(|()| true),
    }
}

async fn wait_for<T>(failure: &str, mut check: impl AsyncFnMut() -> Result<Option<T>>) -> Result<T> {
    let deadline = Instant::now() + STEP_TIMEOUT;
    loop {
        if let Some(found) = check().await? {
            return Ok(found);
        }
        ensure!(Instant::now() < deadline, "timed out after {} s: {failure}", STEP_TIMEOUT.as_secs());
        sleep(POLL_INTERVAL).await;
    }
}

/// The leader key of an etcd store that is not in use.
struct StoreLock {
    /// Rejects writes once the key is lost.
    store: Arc<Candidate>,
    renewal: tokio::task::JoinHandle<()>,
}

impl StoreLock {
    /// Returns `None` if the store is live, or becomes live while another pod holds the lock.
    async fn acquire_unless_live(etcd: &Arc<dyn Store>) -> Result<Option<Self>> {
        let began = Instant::now();
        let store = Candidate::new(Arc::clone(etcd), "cetcd store prepare".to_owned(), move || began.elapsed());
        let is_locked = wait_for("another pod is still writing to the etcd store", async || {
            Ok(if is_live(etcd.as_ref()).await? {
                Some(false)
            } else {
                store.campaign_during_migration().await?.map(|_| true)
            })
        });
        if !is_locked.await? {
            return Ok(None);
        }
        let renewed = Arc::clone(&store);
        let renewal = tokio::spawn(async move {
            while !matches!(renewed.renew().await, Err(Error::NotLeader)) {
                sleep(POLL_INTERVAL).await;
            }
        });
        let lock = Self { store, renewal };
        // Another pod may have finished between the check and the lock.
        if is_live(etcd.as_ref()).await? {
            lock.release().await;
            return Ok(None);
        }
        Ok(Some(lock))
    }

    async fn release(self) {
        self.renewal.abort();
        // If this fails, the lease expires.
        let _ = self.store.resign().await;
    }
}
