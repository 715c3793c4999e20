//! Decides whether a store must be recovered, from which copy, and which services it then supersedes.
//!
//! The [`Planner`] only reads. The CLI and the simulation carry out its [`Plan`].

mod plan;
#[cfg(test)]
mod tests;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use cetcd_backup::ObjectStore;
use cetcd_store::{
    Store,
    generation::{self, Ledger, Standing},
    migrate,
    ownership::{self, Ownership, Succession},
    records,
    state::{
        self,
        recover::{self, Source},
    },
};
use futures::future::LocalBoxFuture;
use jiff::Timestamp;

pub use self::plan::{Choice, Plan, Refusal, Warning};
use crate::{
    Error, Result, StoreCopies,
    copies::{self, StoredCopy},
    fetch::{self, Fetched},
    files::Files,
};

/// The state of the store that a data directory has before the recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Present {
    /// The store opens, and no better copy is known.
    Intact,
    /// The store does not open, or backup storage has a better copy.
    Lost,
    /// The store was recovered and not served since, and backup storage has received a newer copy meanwhile.
    Outdated,
    /// The store was recovered while the earlier service still ran.
    Yielded,
}

/// Where the data directory's store lives.
pub enum Backend<'a> {
    /// In the data directory.
    Sqlite,
    /// In etcd. The future fails if that etcd is unreachable, and is awaited only if the plan depends on it.
    Etcd(LocalBoxFuture<'a, Result<(), String>>),
}

/// The options of `store recover`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Request<'a> {
    /// Further copies to consider, decrypted.
    pub named: &'a [PathBuf],
    /// Whether to start an empty store even if the key or the location may be wrong.
    pub accepts_empty: bool,
    /// For an unattended recovery: the key that a store has once this request has been handled.
    pub once: Option<&'a str>,
}

/// Plans the recovery of one data directory.
pub struct Planner<'a> {
    /// The data directory.
    pub dir: &'a Path,
    /// The host's keys and copies.
    pub files: &'a dyn Files,
    /// The backup storage.
    pub storage: Arc<dyn ObjectStore>,
    /// The name of that storage in the [ownership record](Ownership).
    pub location: String,
    /// Whether the settings name the storage. Otherwise it is the default one, in the data directory.
    pub is_configured: bool,
    /// Receives each warning as it arises.
    pub warn: &'a dyn Fn(Warning),
}

impl Planner<'_> {
    /// Compares a store that opens with its copies. A store that does not open is [`Present::Lost`].
    pub async fn assess(&self, store: &Arc<dyn Store>) -> Result<Present> {
        let record = ownership::get(store.as_ref()).await?;
        if record.rights(&self.location).succession == Succession::Yielded {
            return Ok(Present::Yielded);
        }
        let stored = StoreCopies::new(Arc::clone(store), Arc::clone(&self.storage));
        if let Some(unserved) = record.recovery.filter(|recovery| recovery.must_ask && recovery.asked.is_none())
            && stored.list().await?.first().and_then(|copy| copy.generation) > unserved.newest_copy
        {
            return Ok(Present::Outdated);
        }
        match stored.check().await {
            Err(Error::Behind(_) | Error::Superseded(_)) => return Ok(Present::Lost),
            Err(error) => (self.warn)(Warning::Unchecked(error)),
            Ok(()) if self.hides_used_store(store.as_ref()).await? => return Ok(Present::Lost),
            Ok(()) => {}
        }
        Ok(Present::Intact)
    }

    /// An attempt with the wrong settings, or a start without the data directory's disk, may have created an empty store.
    async fn hides_used_store(&self, store: &dyn Store) -> Result<bool> {
        let identity = state::identity(store).await?;
        let listed = if recover::is_used(store).await? {
            // Only a warning depends on this list.
            copies::list_all(self.storage.as_ref()).await.unwrap_or_default()
        } else {
            let fetched = fetch::copies(self.storage.as_ref(), self.files).await?;
            if fetched.opened.iter().any(|(_, other)| other.identity != identity && other.is_used) {
                return Ok(true);
            }
            fetched.listed
        };
        if let Some(other) = copies::newest_of_others(&listed, &identity) {
            (self.warn)(Warning::SharedStorage(other.clone()));
        }
        Ok(false)
    }

    /// Plans `store recover`. The present store must be closed.
    pub async fn recover(&self, present: Present, backend: Backend<'_>, request: Request<'_>) -> Result<Plan> {
        let (has_named, is_sqlite) = (!request.named.is_empty(), matches!(backend, Backend::Sqlite));
        let own = match present {
            Present::Yielded => return Ok(Plan::Refuse(Refusal::Yielded)),
            Present::Intact if !has_named => return Ok(Plan::Intact),
            Present::Outdated => Vec::new(),
            _ if is_sqlite => recover::stores_in(self.dir),
            // Beside a store in etcd, the database in the data directory is a leftover of a migration.
            _ => vec![recover::kept_copy(self.dir)],
        };
        if let Backend::Etcd(probe) = backend
            && !has_named
            && let Err(reason) = probe.await
        {
            return Ok(Plan::Refuse(Refusal::EtcdUnreachable(reason)));
        }
        let on_host = self.search(&[own.as_slice(), request.named].concat());
        let (fetched, has_read_storage) = match fetch::copies(self.storage.as_ref(), self.files).await {
            Ok(fetched) => (fetched, true),
            // A host with SQLite has its newest copy itself. With etcd, another replica may have uploaded a newer one.
            Err(error) if (is_sqlite || has_named) && !on_host.is_empty() => {
                (self.warn)(Warning::StorageUnreadable(error));
                (Fetched::default(), false)
            }
            Err(error) => return Ok(Plan::Refuse(Refusal::StorageUnreadable(error))),
        };
        for copy in &fetched.skipped {
            (self.warn)(Warning::Skipped(copy.clone()));
        }
        // Stored copies win a tie, because a rolled-back store can reach the same revision with other changes.
        let mut sources: Vec<Source> = fetched.opened.iter().map(|(_, source)| source.clone()).collect();
        sources.extend(on_host.iter().filter(|source| !self.has_diverged(source, &fetched)).cloned());
        recover::rank(&mut sources);
        let Some(source) = sources.first() else { return self.without_copy(fetched.listed.len(), request).await };
        if let Some(key) = request.once
            && self.files.read(source, key)?.is_some()
        {
            return Ok(Plan::AlreadyHandled);
        }
        for other in sources.iter().filter(|other| other.identity != source.identity && other.is_used) {
            (self.warn)(Warning::OtherStore(other.store.clone(), fetched.origin(other).cloned()));
        }
        Ok(Plan::Recover(Box::new(Choice {
            source: source.clone(),
            origin: fetched.origin(source).cloned(),
            has_read_storage,
            is_other_host: !sources.iter().any(|copy| own.contains(&copy.store) && self.has_run_here(copy, source)),
            newest_copy: newest_copy(source, &fetched.listed),
            replaced: newest_incarnation(source, &on_host, &fetched.listed),
        })))
    }

    /// Plans `store restore`, which uses `file` however old it is. Returns `None` if that file is unusable.
    pub async fn restore(&self, file: PathBuf, now: Timestamp) -> Option<Choice> {
        let source = self.search(&[file]).pop()?;
        let listed = copies::list_all(self.storage.as_ref()).await;
        let has_read_storage = listed.is_ok();
        let listed = listed.map_err(|error| (self.warn)(Warning::Unchecked(error))).unwrap_or_default();
        let own = self.files.search(&recover::stores_in(self.dir)).sources;
        let (newest_copy, mut replaced) = (newest_copy(&source, &listed), newest_incarnation(&source, &own, &listed));
        if newest_copy.is_none() {
            // The service's storage is unknown or unreachable, and may have copies of an earlier recovery. Incarnations are
            // numbered by their start time, so this replaces all of them.
            replaced = replaced.max(now.as_second().try_into().unwrap_or_default());
        }
        let is_other_host = !own.iter().any(|copy| self.has_run_here(copy, &source));
        Some(Choice { source, origin: None, has_read_storage, is_other_host, newest_copy, replaced })
    }

    fn search(&self, files: &[PathBuf]) -> Vec<Source> {
        let found = self.files.search(files);
        for (path, reason) in found.useless {
            (self.warn)(Warning::Unusable(path, reason));
        }
        found.sources
    }

    /// Whether `source` only looks newer than the stored copy: it continued from an older state, and never knew that copy.
    fn has_diverged(&self, source: &Source, fetched: &Fetched) -> bool {
        let outranked = |stored: &Source| stored.identity == source.identity && stored.position < source.position;
        let Some((copy, _)) = fetched.opened.iter().find(|(_, stored)| outranked(stored)) else { return false };
        let entry = self.files.read(source, generation::KEY).ok();
        let ledger = entry.and_then(|entry| Ledger::of(entry, source.position.incarnation).ok());
        let has_diverged =
            ledger.is_some_and(|ledger| ledger.standing(copy.generation.unwrap_or_default()) != Standing::Current);
        if has_diverged {
            (self.warn)(Warning::Diverged(source.store.clone(), copy.clone()));
        }
        has_diverged
    }

    /// Whether `own`, a copy in the data directory, shows that the service of `source` ran here and is therefore stopped.
    fn has_run_here(&self, own: &Source, source: &Source) -> bool {
        let entry = self.files.read(own, ownership::KEY).ok().flatten();
        let recovery = entry.and_then(|entry| records::decode::<Ownership>(&entry).ok()?.value.recovery);
        own.identity == source.identity
            && own.position.incarnation >= source.position.incarnation
            && !recovery.is_some_and(|earlier| earlier.must_ask)
    }

    /// Starts an empty store, unless that would hide a wrong key or a wrong location.
    async fn without_copy(&self, listed: usize, request: Request<'_>) -> Result<Plan> {
        let sealers = self.files.sealers();
        Ok(if request.once.is_some() {
            Plan::Refuse(Refusal::Unattended { listed })
        } else if sealers.is_empty() {
            Plan::Refuse(Refusal::NoKey)
        } else if request.accepts_empty {
            Plan::StartEmpty
        } else if listed > 0 {
            Plan::Refuse(Refusal::WrongKey { listed })
        } else if self.is_configured && fetch::instances_with_backups(self.storage.as_ref(), &sealers).await?.is_empty()
        {
            Plan::Refuse(Refusal::WrongLocation)
        } else {
            Plan::StartEmpty
        })
    }
}

/// The incarnation of the newest copy of `store`, which `store recover --keep-current` must supersede. Fails if that is
/// unknown, or if the store must not be served.
pub async fn newest_stored(store: &Arc<dyn Store>, storage: &Arc<dyn ObjectStore>) -> Result<u64> {
    migrate::require_settled(store.as_ref()).await?;
    let stored = StoreCopies::new(Arc::clone(store), Arc::clone(storage)).list().await?;
    Ok(stored.first().and_then(|copy| copy.generation).unwrap_or_default().incarnation)
}

/// Carries out `store recover --keep-current`. `store` supersedes the incarnations up to [`newest`](newest_stored) and up to
/// `seen`, the highest that its data directory has seen, even if their services still run.
pub async fn keep_current(store: &dyn Store, newest: u64, seen: u64, now: Timestamp) -> Result<()> {
    recover::keep_current(store, newest.max(seen), now).await?;
    ownership::update(store, &Ownership::insist).await?;
    Ok(())
}

fn newest_copy(source: &Source, listed: &[StoredCopy]) -> Option<generation::Generation> {
    listed.iter().find(|copy| copy.identity == source.identity).map(|copy| copy.generation.unwrap_or_default())
}

/// The highest incarnation that the store of `source` is known to have had.
fn newest_incarnation(source: &Source, others: &[Source], listed: &[StoredCopy]) -> u64 {
    let local = others.iter().filter(|other| other.identity == source.identity).map(|other| other.position.incarnation);
    local.chain(newest_copy(source, listed).map(|copy| copy.incarnation)).fold(source.position.incarnation, u64::max)
}
