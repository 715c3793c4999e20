//! Entries that are made from a watch's events instead of being read from a WAL.
//!
//! One entry has one revision: an unconditional transaction with its puts and deletions, and a grant for each lease that it
//! uses. It is not a Raft entry until a replay has split it into those requests.

use std::collections::BTreeSet;

use crate::{
    Entry,
    proto::{self, Value, numbers, put_field},
    txn::{repeated, wrap},
};

/// The type of these entries. Raft's own types end at 2.
const WATCHED: u8 = 0x80;
/// The fields of `InternalRaftRequest`.
const TXN: u64 = 6;
const COMPACTION: u64 = 7;
const GRANT: u64 = 8;
const HEADER: u64 = 100;
/// The field of `TxnRequest`.
const SUCCESS: u64 = 2;
/// The fields of `RequestOp`.
const PUT: u64 = 2;
const DELETE: u64 = 3;
/// With authentication on, etcd applies only the requests of a user whose token is not older than the last change of users.
const AUTH_REVISION: u64 = 1 << 62;

/// The events of one revision, in their order.
#[derive(Default)]
pub struct Revision {
    operations: Vec<u8>,
    leases: BTreeSet<i64>,
}

impl Revision {
    /// Adds a put. `lease` is 0 if the key has none.
    pub fn put(&mut self, key: &[u8], value: &[u8], lease: i64) {
        let mut put = wrap(1, key);
        put_field(&mut put, 2, &Value::Bytes(value));
        if lease != 0 {
            put_field(&mut put, 3, &Value::Number(lease.cast_unsigned()));
            self.leases.insert(lease);
        }
        put_field(&mut self.operations, SUCCESS, &Value::Bytes(&wrap(PUT, &put)));
    }

    /// Adds the deletion of one key.
    pub fn delete(&mut self, key: &[u8]) {
        put_field(&mut self.operations, SUCCESS, &Value::Bytes(&wrap(DELETE, &wrap(1, key))));
    }

    /// The encoded size.
    pub fn bytes(&self) -> usize {
        self.operations.len()
    }

    /// The leases that its puts use.
    pub fn leases(&self) -> impl Iterator<Item = i64> {
        self.leases.iter().copied()
    }

    /// Returns its entry. `seconds` gives the TTL of a lease.
    pub fn into_entry(self, revision: u64, seconds: impl Fn(i64) -> u64) -> Entry {
        let mut data = wrap(TXN, &self.operations);
        for lease in self.leases {
            put_field(&mut data, GRANT, &Value::Bytes(&numbers(&[seconds(lease), lease.cast_unsigned()])));
        }
        Entry { index: revision, term: 0, kind: WATCHED, data }
    }
}

impl Entry {
    /// The transaction of an entry that was made from a [`Revision`]. Unlike the grants, it is the same for every watch.
    pub fn watched_txn(&self) -> Option<&[u8]> {
        proto::bytes(&self.data, TXN).filter(|_| self.kind == WATCHED)
    }

    /// The encoded puts of that transaction.
    pub fn watched_puts(&self) -> impl Iterator<Item = &[u8]> {
        repeated(self.watched_txn().unwrap_or_default(), SUCCESS).filter_map(|operation| proto::bytes(operation, PUT))
    }

    /// The Raft entries that repeat a watched revision: a grant for each lease that `is_new` accepts, then the transaction.
    /// etcd ignores the grant of a lease that exists.
    pub fn watched_requests(&self, mut is_new: impl FnMut(u64) -> bool) -> Vec<Self> {
        let Some(txn) = self.watched_txn() else { return Vec::new() };
        let grants = repeated(&self.data, GRANT).filter(|grant| proto::number(grant, 2).is_ok_and(&mut is_new));
        grants.map(|grant| as_root(GRANT, grant)).chain([as_root(TXN, txn)]).collect()
    }

    /// The Raft entry that compacts the history before `revision`.
    pub fn compacting(revision: u64) -> Self {
        as_root(COMPACTION, &numbers(&[revision]))
    }
}

fn as_root(field: u64, request: &[u8]) -> Entry {
    let mut header = numbers(&[1]);
    put_field(&mut header, 2, &Value::Bytes(b"root"));
    put_field(&mut header, 3, &Value::Number(AUTH_REVISION));
    let mut data = wrap(field, request);
    put_field(&mut data, HEADER, &Value::Bytes(&header));
    Entry { data, ..Entry::default() }
}
