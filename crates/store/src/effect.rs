//! What a transaction does, decided the same way for every backend: pure, so that backends cannot
//! differ in it.

use std::collections::BTreeMap;

use crate::{Entry, Error, Event, EventKind, LeaseId, Op, Result, Txn};

/// The store's contents while a transaction is decided; nothing else writes meanwhile.
pub(crate) trait Snapshot {
    fn entry(&self, key: &str) -> Result<Option<Entry>>;
    /// In key order.
    fn entries(&self, prefix: &str) -> Result<Vec<Entry>>;
    fn has_lease(&self, id: LeaseId) -> Result<bool>;
}

/// A decided transaction: what the store has to write down.
#[derive(Debug)]
pub(crate) struct Effect {
    pub succeeded: bool,
    /// The net change, in key order, at most one for a key; empty: no new revision.
    pub events: Vec<Event>,
}

/// Decides `txn` on `snapshot`; what changes gets `revision`.
pub(crate) fn decide(snapshot: &impl Snapshot, txn: &Txn, revision: u64) -> Result<Effect> {
    for compare in &txn.compare {
        if !compare.holds(snapshot.entry(compare.key())?.as_ref()) {
            return Ok(Effect { succeeded: false, events: Vec::new() });
        }
    }
    Ok(Effect { succeeded: true, events: changes(snapshot, &txn.then, revision)? })
}

/// The deletion of these keys, which exist, at `revision`: what ends with a lease.
pub(crate) fn deletions(mut keys: Vec<String>, revision: u64) -> Vec<Event> {
    keys.sort_unstable();
    keys.into_iter().map(|key| Event { revision, kind: EventKind::Delete { key } }).collect()
}

fn changes(snapshot: &impl Snapshot, operations: &[Op], revision: u64) -> Result<Vec<Event>> {
    let deleted = |entry: Entry| (entry.key.clone(), EventKind::Delete { key: entry.key });
    let mut changed = BTreeMap::new();
    for op in operations {
        match op {
            Op::Put { key, value, lease } => {
                if let Some(lease) = *lease
                    && !snapshot.has_lease(lease)?
                {
                    return Err(Error::LeaseNotFound(lease));
                }
                let (create_revision, version) =
                    snapshot.entry(key)?.map_or((revision, 1), |old| (old.create_revision, old.version + 1));
                let entry = Entry {
                    key: key.clone(),
                    value: value.clone(),
                    create_revision,
                    mod_revision: revision,
                    version,
                    lease: *lease,
                };
                changed.insert(key.clone(), EventKind::Put(entry));
            }
            Op::Delete { key } => changed.extend(snapshot.entry(key)?.map(deleted)),
            Op::DeletePrefix { prefix } => changed.extend(snapshot.entries(prefix)?.into_iter().map(deleted)),
        }
    }
    Ok(changed.into_values().map(|kind| Event { revision, kind }).collect())
}
