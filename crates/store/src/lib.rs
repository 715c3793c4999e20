//! cetcd's own database: a key-value trait modelled on etcd, with memory and SQLite backends.
//!
//! ```text
//!   Store ── get · range · txn(compare, then) · watch(from revision) · leases
//!     ├── memory::MemoryStore    for tests and the seeded simulation: no threads, no timers
//!     ├── cetcd-store-etcd       for several control planes, which hold an [`election`]
//!     └── sqlite::SqliteStore    the embedded default: WAL, one writer thread, two readers
//! ```
//!
//! - Every change gets the next **revision**; a transaction is one revision, applied atomically.
//!   An empty store is at revision 1.
//! - A **watch** pulls from the kept history at its own pace. Writers never wait for it and nothing
//!   queues for it: one that falls behind the kept history gets [`Error::Compacted`] and reads the
//!   range again.
//! - Both backends decide a transaction's effect by the same pure code (`effect`), and one
//!   behaviour suite (`suite`) runs on both.
//! - [`state`] opens the store and the key in a data directory, and refuses to start if either was lost.
//! - [`guard`] does the same for a store in etcd, and [`generation`] for the copies in backup storage.
//! - [`seal`] keeps secrets encrypted at rest: values that hold secrets are sealed before they are
//!   put, under a key that is not in the store.

pub mod access_changes;
pub mod ancestry;
pub mod callers;
pub mod carried;
mod clock;
mod effect;
pub mod election;
mod error;
pub mod events;
pub mod external;
pub mod generation;
pub mod guard;
pub mod holds;
pub mod imports;
pub mod issued;
pub mod kept_archive;
pub mod kept_data;
pub mod kept_users;
pub mod key_imports;
pub mod memory;
pub mod metrics_proxy;
pub mod migrate;
pub mod migration;
pub mod ownership;
pub mod passwords;
pub mod records;
pub mod remains;
mod retry;
pub mod running_time;
pub mod seal;
pub mod sqlite;
pub mod state;
#[cfg(any(test, feature = "suite"))]
pub mod suite;
#[cfg(test)]
mod tests;
mod txn;
mod types;
pub mod undos;
pub mod usage;
pub mod user_ca;
pub mod view;
mod watch;

use std::sync::Arc;
use std::time::Duration;

pub use clock::ManualClock;
pub use error::{Error, Result};
pub use retry::{MAX_CONFLICT_ATTEMPTS, retry, update};
pub use sqlite::WriteRefusal;
pub use txn::{Compare, MAX_KEY_BYTES, MAX_TXN_ITEMS, MAX_VALUE_BYTES, Op, Txn};
pub use types::{Entry, Event, EventKind, LeaseId, Range, Selection, TxnOutcome, prefix_end};
pub use watch::Watch;

/// The first revision of an empty store, as in etcd; the first change is the next one.
pub const FIRST_REVISION: u64 = 1;

/// The most revisions of history that a store keeps for watches by default.
pub const DEFAULT_HISTORY_REVISIONS: u64 = 10_000;

/// The longest time to live of a lease.
pub const MAX_TTL: Duration = Duration::from_hours(8784);

/// Refuses a time to live that no store accepts.
pub fn check_ttl(ttl: Duration) -> Result<()> {
    if ttl.is_zero() || ttl.subsec_nanos() != 0 || ttl > MAX_TTL {
        return Err(Error::InvalidTtl);
    }
    Ok(())
}

/// A linearizable, revisioned key-value store.
#[async_trait::async_trait]
pub trait Store: Send + Sync + 'static {
    /// Returns the entry at `key`, or `None` if there is none.
    async fn get(&self, key: &str) -> Result<Option<Entry>>;

    /// Returns all entries whose key starts with `prefix`, in key order, with the one revision at which they were read.
    /// An empty prefix selects every key.
    async fn range(&self, prefix: &str) -> Result<Range>;

    /// Returns the entries of several selections at one revision, in the order of the selections. A backend with slow
    /// storage overrides this to read nothing else.
    async fn select(&self, selections: &'static [Selection]) -> Result<Range> {
        let Range { revision, entries: all } = self.range("").await?;
        let entries =
            selections.iter().flat_map(|selection| all.iter().filter_map(|entry| selection.select_from(entry)));
        Ok(Range { revision, entries: entries.collect() })
    }

    /// Applies `then` if every comparison holds, atomically and as one revision. The changes are durable on return.
    ///
    /// A failed comparison is not an error: [`TxnOutcome::succeeded`] is then false. After an [`Error::Unwritable`], an
    /// [`Error::Backend`] or a dropped future, the transaction may or may not have been applied. Read again before
    /// retrying, or guard the retry with a comparison.
    async fn txn(&self, txn: Txn) -> Result<TxnOutcome>;

    /// Watches the keys that start with `prefix`, from `from_revision` on (inclusive). 0 means from now on.
    ///
    /// After a [`range`](Store::range), watch from `range.revision + 1`. A revision that the store no longer keeps
    /// gives [`Error::Compacted`], either at once or when the watcher falls behind.
    async fn watch(&self, prefix: &str, from_revision: u64) -> Result<Watch>;

    /// Grants a lease. Its keys are deleted if it is not kept alive for `ttl`, which is whole seconds up to
    /// [`MAX_TTL`].
    async fn grant(&self, ttl: Duration) -> Result<LeaseId>;

    /// Resets the lease's time to live.
    async fn keep_alive(&self, id: LeaseId) -> Result<()>;

    /// Ends the lease and deletes its keys in one revision.
    async fn revoke(&self, id: LeaseId) -> Result<()>;

    /// Returns the store's current revision, including the writes of other processes.
    async fn revision(&self) -> Result<u64> {
        Ok(self.range(election::LEADER_KEY).await?.revision)
    }

    /// Returns the revision of the last transaction that this process knows of, without any I/O, or `None` if it is
    /// unknown. A [`view::View`] that has reached this revision is as current as a read.
    fn known_revision(&self) -> Option<u64> {
        None
    }
}

#[async_trait::async_trait]
impl<S: Store + ?Sized> Store for Arc<S> {
    fn known_revision(&self) -> Option<u64> {
        (**self).known_revision()
    }

    async fn get(&self, key: &str) -> Result<Option<Entry>> {
        (**self).get(key).await
    }
    async fn range(&self, prefix: &str) -> Result<Range> {
        (**self).range(prefix).await
    }
    async fn select(&self, selections: &'static [Selection]) -> Result<Range> {
        (**self).select(selections).await
    }
    async fn txn(&self, txn: Txn) -> Result<TxnOutcome> {
        (**self).txn(txn).await
    }
    async fn watch(&self, prefix: &str, from_revision: u64) -> Result<Watch> {
        (**self).watch(prefix, from_revision).await
    }
    async fn grant(&self, ttl: Duration) -> Result<LeaseId> {
        (**self).grant(ttl).await
    }
    async fn keep_alive(&self, id: LeaseId) -> Result<()> {
        (**self).keep_alive(id).await
    }
    async fn revoke(&self, id: LeaseId) -> Result<()> {
        (**self).revoke(id).await
    }
    async fn revision(&self) -> Result<u64> {
        (**self).revision().await
    }
}
