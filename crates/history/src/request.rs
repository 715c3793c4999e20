//! Decodes the logged requests that can change keys, and checks whether one can have caused a revision.
//!
//! No other request is decoded, so the bodies of authentication requests never reach the index.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use cetcd_etcd::keyspace::escape;
use cetcd_wal::{Entry, messages};
use prost::Message;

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

impl Request {
    pub fn decode(entry: &Entry) -> Option<Self> {
        if !entry.is_watched() && !entry.may_raise_revision() {
            return None;
        }
        let request = messages::Request::decode(entry.data.as_slice()).ok()?;
        let body = if let Some(txn) = request.txn {
            let txn = messages::Txn::decode(txn).ok()?;
            let (success, failure) = (branch(txn.success, 0), branch(txn.failure, 0));
            let compares = txn.compares.into_iter().map(Compare::new).collect();
            if entry.is_watched() { Body::Watched(success) } else { Body::Txn { compares, success, failure } }
        } else if let Some(revoke) = request.revoke {
            Body::Revoke(revoke.id)
        } else {
            let put = request.put.map(|put| Operation::put(put, false));
            Body::Single(put.or(request.delete.map(Operation::delete))?)
        };
        let user = request.header.unwrap_or_default().username;
        // etcd logs an expiry as a revocation by root.
        let may_be_expiry = matches!(body, Body::Revoke(_)) && user == b"root";
        Some(Self { user: if may_be_expiry { String::new() } else { escape(&user) }, body })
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

fn branch(logged: Vec<messages::Operation>, depth: usize) -> Vec<Operation> {
    let mut operations = Vec::new();
    for operation in logged {
        operations.extend(operation.put.map(|put| Operation::put(put, depth > 0)));
        operations.extend(operation.delete.map(Operation::delete));
        if let Some(Ok(nested)) = operation.txn.filter(|_| depth < MAX_NESTING).map(messages::Txn::decode) {
            operations.extend(branch(nested.success, depth + 1));
            operations.extend(branch(nested.failure, depth + 1));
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
    fn put(put: messages::Put, is_nested: bool) -> Self {
        Self::Put { key: put.key.to_vec(), hash: (!put.ignore_value).then(|| hash(&put.value)), is_nested }
    }

    fn delete(delete: messages::DeleteRange) -> Self {
        Self::Delete { key: delete.key, end: delete.range_end }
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
    fn new(logged: messages::Compare) -> Self {
        let target = usize::try_from(logged.target).unwrap_or(usize::MAX);
        let operands: State =
            [logged.version, logged.create_revision, logged.mod_revision, hash(&logged.value), logged.lease];
        Self {
            target,
            result: logged.result,
            operand: operands.get(target).copied().unwrap_or(0),
            is_range: !logged.range_end.is_empty(),
            key: logged.key,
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
