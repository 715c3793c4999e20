//! Decodes the logged requests that can change keys, and checks whether one can have caused a revision.
//!
//! No other request is decoded, so the bodies of authentication requests never reach the index.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use cetcd_etcd::keyspace::escape;
use cetcd_wal::{
    Entry,
    proto::{self, Value},
};

use crate::Cause;

/// A revision is recognised by at most this many of its events.
pub(crate) const MAX_EVENTS: usize = 256;
/// The operations of more deeply nested transactions are not decoded.
const MAX_NESTING: usize = 32;

/// A key's version, create revision, mod revision, value hash and lease, in the order of etcd's `CompareTarget`.
pub(crate) type State = [i64; 5];
const VERSION: usize = 0;
const VALUE: usize = 3;
const LEASE: usize = 4;

/// The change of one key.
pub(crate) struct Event {
    pub key: Vec<u8>,
    /// The hash of the new value. `None` for a deletion.
    pub hash: Option<i64>,
    /// All zeros if the key did not exist.
    pub previous: State,
}

pub(crate) fn hash(value: &[u8]) -> i64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value).cast_signed()
}

pub(crate) struct Request {
    /// The escaped name, or empty.
    pub user: String,
    body: Body,
}

enum Body {
    Single(Operation),
    Txn {
        compares: Vec<Compare>,
        success: Vec<Operation>,
        failure: Vec<Operation>,
    },
    Revoke(i64),
    /// The writes that a watch showed. The request behind them and its user are unknown.
    Watched(Vec<Operation>),
}

enum Operation {
    /// A put in a nested transaction may not have run. A put that keeps the value has no hash.
    Put {
        key: Vec<u8>,
        hash: Option<i64>,
        is_nested: bool,
    },
    Delete {
        key: Vec<u8>,
        end: Vec<u8>,
    },
}

struct Compare {
    key: Vec<u8>,
    target: usize,
    result: u64,
    operand: i64,
    is_range: bool,
}

fn bytes(message: &[u8], field: u64) -> &[u8] {
    proto::bytes(message, field).unwrap_or_default()
}

fn number(message: &[u8], field: u64) -> u64 {
    proto::number(message, field).unwrap_or(0)
}

fn repeated(message: &[u8], wanted: u64) -> impl Iterator<Item = &[u8]> {
    proto::fields(message).map_while(Result::ok).filter_map(move |field| match field {
        (number, Value::Bytes(item)) if number == wanted => Some(item),
        _ => None,
    })
}

impl Request {
    pub fn decode(entry: &Entry) -> Option<Self> {
        if let Some(txn) = entry.watched_txn() {
            return Some(Self { user: String::new(), body: Body::Watched(branch(txn, 2, 0)) });
        }
        let body = match entry.request()? {
            (4, put) => Body::Single(Operation::put(put, false)),
            (5, delete) => Body::Single(Operation::delete(delete)),
            (6, txn) => Body::Txn {
                compares: repeated(txn, 1).map(Compare::decode).collect(),
                success: branch(txn, 2, 0),
                failure: branch(txn, 3, 0),
            },
            (9, revoke) => Body::Revoke(number(revoke, 1).cast_signed()),
            _ => return None,
        };
        let user = bytes(bytes(&entry.data, 100), 2);
        // etcd logs an expiry as a revocation by root.
        let may_be_expiry = matches!(body, Body::Revoke(_)) && user == b"root";
        Some(Self { user: if may_be_expiry { String::new() } else { escape(user) }, body })
    }

    /// The approximate memory that the request takes.
    pub fn weight(&self) -> usize {
        let of = |operation: &Operation| match operation {
            Operation::Put { key, .. } => 64 + key.len(),
            Operation::Delete { key, end } => 64 + key.len() + end.len(),
        };
        let body = match &self.body {
            Body::Single(operation) => of(operation),
            Body::Txn { compares, success, failure } => {
                success.iter().chain(failure).map(of).chain(compares.iter().map(|one| 64 + one.key.len())).sum()
            }
            Body::Revoke(_) => 0,
            Body::Watched(operations) => operations.iter().map(of).sum(),
        };
        128 + self.user.len() + body
    }

    /// Returns `None` only if the request cannot have caused the events of one revision.
    pub fn explain(&self, events: &[Event]) -> Option<Cause> {
        match &self.body {
            Body::Single(operation) => {
                let is_range = matches!(operation, Operation::Delete { end, .. } if !end.is_empty());
                fits(std::slice::from_ref(operation), events).then_some(if is_range {
                    Cause::Range
                } else {
                    Cause::Request
                })
            }
            Body::Watched(operations) => fits(operations, events).then_some(Cause::Unknown),
            Body::Revoke(lease) => events
                .iter()
                .all(|event| event.hash.is_none() && event.previous[LEASE] == *lease)
                .then_some(Cause::Lease),
            Body::Txn { compares, success, failure } => {
                let outcomes = || compares.iter().map(|compare| compare.outcome(events));
                let succeeded = fits(success, events) && outcomes().all(|outcome| outcome != Some(false));
                let failed = fits(failure, events) && outcomes().any(|outcome| outcome != Some(true));
                match (succeeded, failed) {
                    (true, true) => Some(Cause::Txn),
                    (true, false) => Some(Cause::TxnSuccess),
                    (false, true) => Some(Cause::TxnFailure),
                    (false, false) => None,
                }
            }
        }
    }
}

fn branch(txn: &[u8], field: u64, depth: usize) -> Vec<Operation> {
    let mut operations = Vec::new();
    for operation in repeated(txn, field) {
        operations.extend(proto::bytes(operation, 2).map(|put| Operation::put(put, depth > 0)));
        operations.extend(proto::bytes(operation, 3).map(Operation::delete));
        if let Some(nested) = proto::bytes(operation, 4).filter(|_| depth < MAX_NESTING) {
            operations.extend(branch(nested, 2, depth + 1));
            operations.extend(branch(nested, 3, depth + 1));
        }
    }
    operations
}

/// Every event needs an operation, and every put needs an event. A deletion may have found no key.
fn fits(operations: &[Operation], events: &[Event]) -> bool {
    let mut puts = operations.iter().filter(|operation| matches!(operation, Operation::Put { is_nested: false, .. }));
    events.iter().all(|event| operations.iter().any(|operation| operation.causes(event)))
        && (events.len() == MAX_EVENTS || puts.all(|put| events.iter().any(|event| put.causes(event))))
}

impl Operation {
    fn put(message: &[u8], is_nested: bool) -> Self {
        let sets_value = number(message, 5) == 0;
        Self::Put { key: bytes(message, 1).to_vec(), hash: sets_value.then(|| hash(bytes(message, 2))), is_nested }
    }

    fn delete(message: &[u8]) -> Self {
        Self::Delete { key: bytes(message, 1).to_vec(), end: bytes(message, 2).to_vec() }
    }

    fn causes(&self, event: &Event) -> bool {
        match (self, event.hash) {
            (Self::Put { key, hash, .. }, Some(written)) => {
                *key == event.key && hash.unwrap_or(event.previous[VALUE]) == written
            }
            (Self::Delete { key, end }, None) if end.is_empty() => *key == event.key,
            (Self::Delete { key, end }, None) => *key <= event.key && (end == b"\0" || event.key < *end),
            _ => false,
        }
    }
}

impl Compare {
    fn decode(message: &[u8]) -> Self {
        let field = number(message, 2);
        let target = usize::try_from(field).unwrap_or(usize::MAX);
        Self {
            key: bytes(message, 3).to_vec(),
            target,
            result: number(message, 1),
            operand: if target == VALUE {
                hash(bytes(message, 7))
            } else {
                number(message, field.saturating_add(4)).cast_signed()
            },
            is_range: !bytes(message, 64).is_empty(),
        }
    }

    /// The outcome is known only if the revision changed the compared key.
    fn outcome(&self, events: &[Event]) -> Option<bool> {
        let state = events.iter().find(|event| !self.is_range && event.key == self.key)?.previous;
        let order = state.get(self.target)?.cmp(&self.operand);
        match (self.result, self.target == VALUE) {
            (_, true) if state[VERSION] == 0 => Some(false),
            (0, _) => Some(order.is_eq()),
            (1, false) => Some(order.is_gt()),
            (2, false) => Some(order.is_lt()),
            (3, _) => Some(order.is_ne()),
            _ => None,
        }
    }
}
