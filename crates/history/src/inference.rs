//! Infers the effects of logged requests from the state of the keys, without asking etcd.
//!
//! The log does not show which requests etcd refused. So every request is applied provisionally, as a *trial*, and the
//! result is checked by counting revisions. A request adds at most one revision. If the next mark shows as many new
//! revisions as the trial produced, and no other request could have added one, then etcd accepted every request that
//! wrote in the trial. In any other case the result is uncertain, and the caller needs a watch or a replay.

use std::{collections::BTreeSet, ops::Bound};

use crate::{
    Appender, Cause, Origin, Result, ValueLogPosition,
    effects::ValueSummary,
    heads::{DeletionScope, Head},
    request::{Body, Operation, Put, Request},
};

/// If a trial changes more keys than this, all keys are treated as changed.
const MAX_TOUCHED_KEYS: usize = 20_000;

/// The requests that were applied since the last confirmed revision.
#[derive(Default)]
pub(crate) struct InferenceTrial {
    /// The number of requests applied.
    pub requests: usize,
    /// The revision after those requests.
    pub revision: u64,
    /// The position of the next change within its revision.
    sub: u32,
    /// The keys and leases whose state may differ if etcd refused one of the requests.
    touched: BTreeSet<Vec<u8>>,
    leases: BTreeSet<i64>,
    /// Whether any key may differ.
    has_touched_all: bool,
}

impl InferenceTrial {
    pub fn starting_after(revision: u64) -> Self {
        Self { revision, ..Self::default() }
    }

    /// Applies the next request, which is the log entry `index`. Returns false if its effects cannot be inferred.
    pub fn apply(&mut self, request: &Request, index: u64, mut origin: Origin, to: &mut Appender<'_>) -> Result<bool> {
        let (mut untaken, mut is_settled): (&[Operation], _) = (&[], true);
        let operations;
        (operations, origin.cause) = match &request.body {
            Body::Single(operation) => (std::slice::from_ref(operation), operation.cause()),
            Body::Watched(operations) => (operations.as_slice(), Cause::Unknown),
            Body::Revoke(_) => (untaken, Cause::Lease),
            Body::Txn { compares, success, failure } => {
                let mut has_succeeded = true;
                for compare in compares {
                    let state = to.heads.get(&compare.key)?.map_or_default(Head::state);
                    let Some(outcome) = compare.evaluate(state) else { return Ok(false) };
                    has_succeeded &= outcome;
                    is_settled &= self.is_state_certain(DeletionScope::Range(&compare.key, &[]));
                }
                untaken = if has_succeeded { failure } else { success };
                if has_succeeded { (&success[..], Cause::TxnSuccess) } else { (&failure[..], Cause::TxnFailure) }
            }
        };
        // If etcd refused an earlier request, the comparisons may have selected the other branch.
        let may_write_others = !is_settled && !untaken.is_empty();
        let mut may_delete_more = false;
        if let Body::Revoke(lease) = request.body {
            may_delete_more = !self.is_state_certain(DeletionScope::Lease(lease));
            self.delete(DeletionScope::Lease(lease), &origin, to)?;
        }
        for operation in operations {
            match operation {
                Operation::Put(put) => {
                    let Some(written) = resolve_value_and_lease(put, to)? else { return Ok(false) };
                    let logged = put.value.as_ref().map(|_| ValueLogPosition::Put(index, put.slot));
                    self.write(put.key.clone(), Some(written), logged, &origin, to)?;
                }
                Operation::Delete { key, .. } if request.is_watched() => {
                    self.write(key.clone(), None, None, &origin, to)?;
                }
                Operation::Delete { key, end } => {
                    may_delete_more |= !self.is_state_certain(DeletionScope::Range(key, end));
                    self.delete(DeletionScope::Range(key, end), &origin, to)?;
                }
                Operation::Opaque => return Ok(false),
            }
        }
        let has_written = std::mem::take(&mut self.sub) > 0;
        self.has_touched_all |= may_write_others;
        self.revision += u64::from(has_written);
        self.requests += 1;
        Ok(has_written || !(may_write_others || may_delete_more))
    }

    /// Whether these keys have the same state regardless of which requests in the trial etcd refused.
    fn is_state_certain(&self, group: DeletionScope<'_>) -> bool {
        let first_from = |key| self.touched.range::<[u8], _>((Bound::Included(key), Bound::Unbounded)).next();
        !self.has_touched_all
            && match group {
                DeletionScope::Lease(lease) => !self.leases.contains(&lease),
                DeletionScope::Range(key, []) => !self.touched.contains(key),
                DeletionScope::Range(key, [0]) => first_from(key).is_none(),
                DeletionScope::Range(key, end) => first_from(key).is_none_or(|first| first.as_slice() >= end),
            }
    }

    fn delete(&mut self, group: DeletionScope<'_>, origin: &Origin, to: &mut Appender<'_>) -> Result<()> {
        loop {
            let keys = to.heads.first_keys_in(group)?;
            if keys.is_empty() {
                return Ok(());
            }
            keys.into_iter().try_for_each(|key| self.write(key, None, None, origin, to))?;
        }
    }

    fn write(
        &mut self,
        key: Vec<u8>,
        put: Option<(ValueSummary, i64)>,
        logged: Option<ValueLogPosition>,
        origin: &Origin,
        to: &mut Appender<'_>,
    ) -> Result<()> {
        let (mut effect, old) = to.apply((self.revision + 1, self.sub), key, put)?;
        effect.logged = logged.unwrap_or(effect.logged);
        to.append(&effect, origin)?;
        self.sub += 1;
        self.has_touched_all |= self.touched.len() >= MAX_TOUCHED_KEYS;
        if !self.has_touched_all {
            self.leases.insert(effect.lease);
            self.leases.extend(old.map(|old| old.lease));
            self.touched.insert(effect.key);
        }
        Ok(())
    }
}

/// Returns the value and the lease that a put writes. Returns `None` if the put keeps the value or lease of a key that
/// does not exist.
fn resolve_value_and_lease(put: &Put, to: &Appender<'_>) -> Result<Option<(ValueSummary, i64)>> {
    let old = if put.value.is_none() || put.lease.is_none() { to.heads.get(&put.key)? } else { None };
    Ok(put.value.clone().or(old.map(Head::value)).zip(put.lease.or(old.map(|old| old.lease))))
}
