//! Transactions, also across the loss of the member that was asked.

use std::sync::atomic::{AtomicU32, Ordering};

use cetcd_store::{Compare, Error, Op, Result, Store, Txn, TxnOutcome, carried};
use etcd_client::{Compare as Condition, CompareOp, DeleteOptions, PutOptions, TxnOp};

use crate::{EtcdStore, bounds, cluster::is_lease_missing};

impl EtcdStore {
    pub(crate) async fn commit(&self, mut txn: Txn) -> Result<TxnOutcome> {
        self.carry_unknown_fields(&mut txn).await?;
        let (before, attempts, txn) = (self.0.known_revision(), AtomicU32::new(0), &txn);
        let answer = self.0.ask(|client| {
            attempts.fetch_add(1, Ordering::Relaxed);
            async move { client.kv_client().txn(request(txn)).await }
        });
        let answer = answer.await?.map_err(|error| {
            let lease = txn.then.iter().find_map(|op| if let Op::Put { lease, .. } = op { *lease } else { None });
            lease.filter(|_| is_lease_missing(&error)).map_or_else(|| self.0.refused(&error), Error::LeaseNotFound)
        })?;
        let outcome = TxnOutcome { succeeded: answer.succeeded(), revision: self.0.saw(answer.header()) };
        if txn.then.iter().any(|op| matches!(op, Op::Put { .. })) {
            self.0.recovered();
        }
        if outcome.succeeded || txn.then.is_empty() || attempts.into_inner() == 1 {
            return Ok(outcome);
        }
        Ok(self
            .applied_since(before, outcome.revision, txn)
            .await?
            .map_or(outcome, |revision| TxnOutcome { succeeded: true, revision }))
    }

    /// Writers of these records compare the revision that they read: where another came between, nothing is written.
    async fn carry_unknown_fields(&self, txn: &mut Txn) -> Result<()> {
        let is_new = |key: &str| txn.compare.iter().any(|compare| compare.key() == key && compare.holds(None));
        for op in &mut txn.then {
            if let Op::Put { key, value, .. } = op
                && carried::is_carried(key)
                && !is_new(key)
                && let Some(old) = self.get(key).await?
                && let Some(merged) = carried::with_unknown_fields(&old, value)
            {
                *value = merged;
            }
        }
        Ok(())
    }

    /// The revision at which an attempt without an answer was applied: its repetition then fails over its own changes. The
    /// history shows it, also where others have written since.
    async fn applied_since(&self, before: u64, until: u64, txn: &Txn) -> Result<Option<u64>> {
        if until <= before {
            return Ok(None);
        }
        let history = crate::watch::between(&self.0, before + 1, until).await?;
        let mut revisions = history.chunk_by(|one, next| one.revision == next.revision);
        Ok(revisions.find(|events| txn.made(events)).map(|events| events[0].revision))
    }
}

fn request(txn: &Txn) -> etcd_client::Txn {
    let conditions: Vec<_> = txn.compare.iter().map(condition).collect();
    let operations: Vec<_> = txn.then.iter().map(operation).collect();
    // etcd answers a transaction without any operation from one member alone, which may be behind.
    etcd_client::Txn::new().when(conditions).and_then(operations).or_else([TxnOp::get([0], None)])
}

fn condition(compare: &Compare) -> Condition {
    let key = compare.key();
    match compare {
        Compare::Absent { .. } => Condition::version(key, CompareOp::Equal, 0),
        Compare::Present { .. } => Condition::version(key, CompareOp::Greater, 0),
        Compare::ModRevision { revision, .. } => Condition::mod_revision(key, CompareOp::Equal, revision.cast_signed()),
        Compare::ModifiedSince { revision, .. } => {
            Condition::mod_revision(key, CompareOp::Greater, revision.cast_signed() - 1)
        }
        Compare::CreateRevision { revision, .. } => {
            Condition::create_revision(key, CompareOp::Equal, revision.cast_signed())
        }
        Compare::Version { version, .. } => Condition::version(key, CompareOp::Equal, version.cast_signed()),
        Compare::Value { value, .. } => Condition::value(key, CompareOp::Equal, value.to_vec()),
    }
}

fn operation(op: &Op) -> TxnOp {
    match op {
        Op::Put { key, value, lease } => TxnOp::put(
            key.as_str(),
            value.to_vec(),
            lease.map(|lease| PutOptions::new().with_lease(lease.0.cast_signed())),
        ),
        Op::Delete { key } => TxnOp::delete(key.as_str(), None),
        Op::DeletePrefix { prefix } => {
            let (from, end) = bounds(prefix);
            TxnOp::delete(from, Some(DeleteOptions::new().with_range(end)))
        }
    }
}
