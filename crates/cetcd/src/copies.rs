//! Copies of the store, made while it is used: the newest one within `runtime`, a few seconds old at most, and those of the
//! last hours beside the instances' backups. Secrets stay sealed in both; the master key is beside the first only.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use bytes::Bytes;
use cetcd_backup::store::{ObjectInfo, ObjectStore};
use cetcd_core::{Clock, clock::SystemClock};
use cetcd_store::{
    DEFAULT_HISTORY, Store,
    sqlite::SqliteStore,
    state::{self, State, recover::kept_copy},
};
use cetcd_store_etcd::EtcdStore;
use futures::TryStreamExt;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::{settings::Settings, state::shared, storage, system::private_dir};

/// What the names of copies beside the backups begin with. No instance has this name.
const PREFIX: &str = "control-plane/";
/// How many of them are kept, one for each hour in which anything changed.
const KEPT: usize = 24;
/// How often that of the hour is made anew, where anything has changed.
const EVERY: Duration = Duration::from_secs(600);
/// The least time between two copies within `runtime`.
const SHORTEST: Duration = Duration::from_secs(2);
/// Copying takes no more than one in so many seconds.
const SHARE: u32 = 50;

/// Makes copies until it is told to stop, then a last one.
pub struct Copies {
    /// The store.
    pub store: SqliteStore,
    /// The data directory.
    pub dir: PathBuf,
    /// Where backups go.
    pub storage: Arc<dyn ObjectStore>,
}

impl Copies {
    /// Copies whatever changes. A store that is lost while it is in use is copied too: it is open still.
    pub async fn run(self, stop: CancellationToken) {
        let (mut changes, mut trouble) = (self.store.changes(), self.store.trouble());
        let mut stored: Option<(u64, Instant)> = None;
        let mut copied = 0;
        loop {
            let now = *changes.borrow_and_update();
            let began = Instant::now();
            if now > copied {
                match State::keep_copy(&self.store, &self.dir).await {
                    Ok(revision) => copied = revision,
                    Err(error) => tracing::warn!(error = error.with_causes(), "the store could not be copied"),
                }
            }
            let pause = SHORTEST.max(began.elapsed() * SHARE);
            if copied >= now && stored.is_none_or(|(revision, at)| revision != now && at.elapsed() >= EVERY) {
                // Storage that does not answer must not keep the service from ending.
                let put = tokio::select! {
                    () = stop.cancelled() => return,
                    put = copy_to_storage(&self.store, &self.dir, self.storage.as_ref()) => put,
                };
                if let Err(error) = &put {
                    tracing::warn!("the store could not be copied to where backups are: {error:#}");
                }
                stored = Some((if put.is_ok() { now } else { 0 }, Instant::now()));
            }
            if stop.is_cancelled() {
                return;
            }
            tokio::select! {
                () = stop.cancelled() => continue,
                () = tokio::time::sleep(pause) => {}
            }
            tokio::select! {
                () = stop.cancelled() => {}
                Ok(()) = changes.changed() => {}
                Ok(()) = trouble.changed() => {}
                () = tokio::time::sleep(EVERY) => {}
            }
        }
    }
}

async fn copy_to_storage(store: &dyn Store, dir: &Path, storage: &dyn ObjectStore) -> Result<()> {
    let copy = tokio::fs::read(kept_copy(dir)).await?;
    // Other services may use the same storage. Names sort by age.
    let prefix = format!("{PREFIX}{}/", state::identity(store).await?);
    let name = format!("{prefix}{}", SystemClock.now().strftime("%Y%m%dT%H"));
    let mut writer = storage.create(&name).await?;
    writer.write(Bytes::from(copy)).await?;
    writer.finish().await?;
    let all = storage.list(&prefix).await?;
    for ObjectInfo { name, .. } in all.iter().take(all.len().saturating_sub(KEPT)) {
        storage.delete(name).await?;
    }
    Ok(())
}

/// The same for a store in etcd, by its leader; and drops its old history. Never returns.
pub async fn of_shared(store: &EtcdStore, dir: &Path, storage: &dyn ObjectStore) {
    let (mut copied, mut before) = (0, 0_u64);
    loop {
        let copy = async {
            let now = store.revision().await?;
            // First, so that storage that fails does not let the history fill etcd's quota.
            if let Some(old @ 1..) = std::mem::replace(&mut before, now).checked_sub(DEFAULT_HISTORY) {
                store.compact(old).await?;
            }
            if now != copied {
                kept_copy(dir).parent().map_or(Ok(()), private_dir)?;
                shared::copy_to(store, dir, &kept_copy(dir)).await?;
                copy_to_storage(store, dir, storage).await?;
                copied = now;
            }
            anyhow::Ok(())
        };
        if let Err(error) = copy.await {
            tracing::warn!("the store could not be copied to where backups are: {error:#}");
        }
        tokio::time::sleep(EVERY).await;
    }
}

/// Brings the copies that are beside the backups into the folder `to`.
pub async fn fetch(settings: &Settings, dir: &Path, to: &Path) -> Result<Vec<PathBuf>> {
    let stored = storage::storage(settings, dir)?;
    let mut fetched = Vec::new();
    for ObjectInfo { name, .. } in stored.list(PREFIX).await? {
        let path = to.join(name.replace('/', "-"));
        let parts: Vec<Bytes> = stored.read(&name, 0).await?.try_collect().await.context(name)?;
        tokio::fs::write(&path, parts.concat()).await?;
        fetched.push(path);
    }
    Ok(fetched)
}
