//! A cluster in memory, for tests of planning and applying.

mod rig;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::{Bound, RangeInclusive},
    sync::{Mutex, MutexGuard, PoisonError},
};

use async_trait::async_trait;
use cetcd_cluster::{
    Error, Result, Target,
    browse::{FoundKey, KeyPage, KeyRange},
    recent::{ChangeVisitor, Filter},
    undo::{BatchOutcome, DatabaseUsage, KeyCheck, KeyRevert, Outcome, UndoAccess},
};

pub use self::rig::{Report, UndoHarness, request_for};

/// etcd's default limit for a request.
const MAX_REQUEST_BYTES: usize = 1536 << 10;

/// A key with its new value and lease, or with `None` to delete it.
pub type Operation = (Vec<u8>, Option<(Vec<u8>, i64)>);
/// An event's position within its revision, the key's new state and its previous state. A deletion has version 0.
pub type Event = (u32, FoundKey, Option<FoundKey>);

/// Keys, revisions and leases with etcd's semantics. Revision 1 is empty, and a clone is an independent copy.
#[derive(Default)]
pub struct InMemoryCluster(Mutex<Data>);

#[derive(Clone, Default)]
struct Data {
    events: Vec<Event>,
    /// The positions of each key's events.
    keys: BTreeMap<Vec<u8>, Vec<usize>>,
    leases: BTreeSet<i64>,
    compacted: u64,
    /// The limit on the operations of a transaction, if there is one.
    max_operations: Option<usize>,
    /// The number of transactions that undos have sent.
    transactions: usize,
    /// The writes of another client. One precedes each transaction of an undo.
    rival_writes: VecDeque<Operation>,
}

fn contains(range: &KeyRange, key: &[u8]) -> bool {
    *range.from <= *key && (range.to == [0] || *key < *range.to)
}

impl Data {
    fn revision(&self) -> u64 {
        self.events.last().map_or(1, |(_, last, _)| last.mod_revision)
    }

    /// Revision 0 is the current one.
    fn get(&self, key: &[u8], revision: u64) -> Option<&FoundKey> {
        let mut states = self.keys.get(key)?.iter().map(|position| &self.events[*position].1);
        states.rfind(|state| revision == 0 || state.mod_revision <= revision).filter(|state| state.version > 0)
    }

    fn range(&self, range: &KeyRange, revision: u64) -> Vec<&FoundKey> {
        self.keys
            .range::<[u8], _>((Bound::Included(range.from.as_slice()), Bound::Unbounded))
            .take_while(|(key, _)| contains(range, key))
            .filter_map(|(key, _)| self.get(key, revision))
            .collect()
    }

    fn receive_transaction(&mut self) {
        self.transactions += 1;
        let rival = self.rival_writes.pop_front();
        self.commit(rival);
    }

    fn commit(&mut self, operations: impl IntoIterator<Item = Operation>) -> u64 {
        let mod_revision = self.revision() + 1;
        let mut position = 0;

        for (key, put) in operations {
            let old = self.get(&key, 0).cloned();
            let (version, create_revision) = match (&put, &old) {
                (None, None) => continue,
                (None, Some(_)) => (0, 0),
                (Some(_), None) => (1, mod_revision),
                (Some(_), Some(old)) => (old.version + 1, old.create_revision),
            };
            let (value, lease) = put.unwrap_or_default();

            self.keys.entry(key.clone()).or_default().push(self.events.len());
            self.events.push((position, FoundKey { key, value, version, create_revision, mod_revision, lease }, old));
            position += 1;
        }
        self.revision()
    }
}

impl Clone for InMemoryCluster {
    fn clone(&self) -> Self {
        Self(Mutex::new(self.data().clone()))
    }
}

impl InMemoryCluster {
    fn data(&self) -> MutexGuard<'_, Data> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The current revision.
    pub fn revision(&self) -> u64 {
        self.data().revision()
    }

    /// Runs one transaction, and returns the cluster's revision, as all the write methods do.
    pub fn commit(&self, operations: impl IntoIterator<Item = Operation>) -> u64 {
        self.data().commit(operations)
    }

    /// Writes one key. Lease 0 means no lease.
    pub fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>, lease: i64) -> u64 {
        self.commit([(key.as_ref().to_vec(), Some((value.as_ref().to_vec(), lease)))])
    }

    /// Deletes one key.
    pub fn delete(&self, key: impl AsRef<[u8]>) -> u64 {
        self.commit([(key.as_ref().to_vec(), None)])
    }

    /// Deletes the keys with a prefix in one revision.
    pub fn delete_prefix(&self, prefix: impl AsRef<[u8]>) -> u64 {
        self.delete_if(|found| found.key.starts_with(prefix.as_ref()))
    }

    fn delete_if(&self, is_deleted: impl Fn(&FoundKey) -> bool) -> u64 {
        self.commit(self.keys_at_revision(0).into_values().filter(is_deleted).map(|found| (found.key, None)))
    }

    /// Creates a lease that lasts until it is revoked.
    pub fn grant(&self, lease: i64) {
        self.data().leases.insert(lease);
    }

    /// Revokes a lease and deletes its keys.
    pub fn revoke(&self, lease: i64) -> u64 {
        self.data().leases.remove(&lease);
        self.delete_if(|found| found.lease == lease)
    }

    /// Hides the revisions before this one from [`UndoAccess`].
    pub fn compact(&self, revision: u64) {
        self.data().compacted = revision;
    }

    /// Refuses transactions with more operations, as `--max-txn-ops` does.
    pub fn limit_operations(&self, most: usize) {
        self.data().max_operations = Some(most);
    }

    /// The number of transactions that undos have sent, including those that failed.
    pub fn transactions(&self) -> usize {
        self.data().transactions
    }

    /// Makes one of these writes before each later transaction of an undo.
    pub fn interleave(&self, writes: impl IntoIterator<Item = Operation>) {
        self.data().rival_writes.extend(writes);
    }

    /// All keys at a revision, even a compacted one. Revision 0 is the current one.
    pub fn keys_at_revision(&self, revision: u64) -> BTreeMap<Vec<u8>, FoundKey> {
        let data = self.data();
        data.keys.keys().filter_map(|key| Some((key.clone(), data.get(key, revision)?.clone()))).collect()
    }

    /// Every change so far, oldest first.
    pub fn events(&self) -> Vec<Event> {
        self.data().events.clone()
    }
}

#[async_trait]
impl UndoAccess for InMemoryCluster {
    async fn keys_at(&self, _: &[Target], range: &KeyRange, revision: u64) -> Result<KeyPage> {
        let data = self.data();
        let revision = if revision == 0 { data.revision() } else { revision };
        if revision < data.compacted {
            return Err(Error::Compacted { revision: revision.cast_signed() });
        }
        if revision > data.revision() {
            return Err(Error::FutureRevision { revision: revision.cast_signed() });
        }

        let all = data.range(range, revision);
        let limit = if range.limit == 0 { all.len() } else { range.limit as usize };
        let mut keys: Vec<FoundKey> = all.iter().take(limit).copied().cloned().collect();
        if !range.values {
            for found in &mut keys {
                found.value.clear();
            }
        }
        Ok(KeyPage { keys, more: all.len() > limit, count: all.len() as u64, revision })
    }

    async fn cluster_id_and_revision(&self, _: &[Target]) -> Result<(u64, u64)> {
        Ok((1, self.revision()))
    }

    async fn database_usage(&self, _: &[Target]) -> Result<DatabaseUsage> {
        let used = self
            .data()
            .events
            .iter()
            .map(|(_, new, _)| crate::room::estimated_growth_bytes(&new.key, &new.value))
            .sum();
        Ok(DatabaseUsage { file: used, used, ..DatabaseUsage::default() })
    }

    async fn visit_changes(
        &self,
        _: &[Target],
        filter: &Filter,
        revisions: &RangeInclusive<u64>,
        visit: &ChangeVisitor<'_>,
    ) -> Result<u64> {
        let last = *revisions.end();
        if last > self.revision() {
            return Err(Error::FutureRevision { revision: last.cast_signed() });
        }
        let oldest = self.data().compacted.max(1) + 1;
        let first = oldest.max(*revisions.start()).min(last + 1);

        for (position, new, old) in self.events() {
            let is_watched = filter.ranges.is_empty() || filter.ranges.iter().any(|range| contains(range, &new.key));
            let is_wanted = (first..=last).contains(&new.mod_revision) && (!filter.only_deletions || new.version == 0);
            if is_watched && is_wanted && visit(position, new, old.filter(|_| filter.with_previous)).is_break() {
                break;
            }
        }
        Ok(first)
    }

    async fn has_lease(&self, _: &[Target], id: i64) -> Result<bool> {
        Ok(self.data().leases.contains(&id))
    }

    async fn revert_key(&self, _: &[Target], change: &KeyRevert<'_>) -> Result<Outcome> {
        let (value, lease) = change.state.unwrap_or_default();
        if change.key.len() + value.len() > MAX_REQUEST_BYTES {
            return Ok(Outcome::TooLarge);
        }

        let mut data = self.data();
        data.receive_transaction();
        let current = data.get(change.key, 0);
        let is_guard_met = change.guard.is_none_or(|(key, expected)| {
            let created = data.get(key, 0).map_or(0, |found| found.create_revision);
            expected.map_or(created > 0, |expected| created == expected)
        });
        if !is_guard_met || current.map_or(0, |found| found.mod_revision) != change.mod_revision {
            let has_state = current.map(|found| (found.value.as_slice(), found.lease)) == change.state;
            return Ok(if has_state { Outcome::Done } else { Outcome::Changed });
        }
        if lease != 0 && !data.leases.contains(&lease) {
            return Ok(Outcome::LeaseGone);
        }

        let revision = data.commit([(change.key.to_vec(), change.state.map(|_| (value.to_vec(), lease)))]);
        Ok(Outcome::Written(revision))
    }

    async fn revert_keys(&self, _: &[Target], changes: &[KeyRevert<'_>]) -> Result<BatchOutcome> {
        let mut data = self.data();
        data.receive_transaction();
        if data.max_operations.is_some_and(|most| changes.len() > most) {
            return Ok(BatchOutcome::TooLarge);
        }

        let mut checks = Vec::new();
        let mut operations = Vec::new();
        for change in changes {
            let present = data.get(change.key, 0);
            checks.push(change.check(present.map(|found| (found.mod_revision, found.value.as_slice(), found.lease))));
            operations.push((change.key.to_vec(), change.state.map(|(value, lease)| (value.to_vec(), lease))));
        }
        if checks.iter().any(|check| *check != KeyCheck::Unchanged) {
            return Ok(BatchOutcome::Conflict(checks));
        }
        Ok(BatchOutcome::Written(data.commit(operations)))
    }
}
