//! Dry runs. A request with `DryRun` passes all checks, including its transaction's preconditions, and writes nothing.
//!
//! Handlers need no code for this. They write through a [`RequestStore`], which suppresses every write during a dry
//! run, so new handlers support it too.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use cetcd_api::{Code, Error};
use cetcd_store::{Entry, LeaseId, Range, Selection, Store, Txn, TxnOutcome, Watch};

tokio::task_local! {
    static UNDER_WAY: ();
}

/// Runs a handler as a dry run. Returns `DryRunOperation` if it would have succeeded, and otherwise its error.
pub(crate) async fn run_handler<T>(handling: impl Future<Output = Result<T, Error>>) -> Error {
    match UNDER_WAY.scope((), handling).await {
        // The handler had nothing to write.
        Ok(_) => Error::from_code(Code::DryRunOperation),
        Err(error) => error,
    }
}

/// Runs `change` as a dry run, and fails if it would be refused.
pub(crate) async fn require_accepted<T>(change: impl Future<Output = Result<T, Error>>) -> Result<(), Error> {
    let outcome = run_handler(Box::pin(change)).await;
    if outcome.code() == Code::DryRunOperation { Ok(()) } else { Err(outcome) }
}

/// Whether the current request is a dry run. Needed for effects that bypass the [`RequestStore`].
pub(crate) fn is_active() -> bool {
    UNDER_WAY.try_with(|()| ()).is_ok()
}

/// The store that handlers write to. It suppresses the writes of dry runs.
pub struct RequestStore(Arc<dyn Store>);

impl RequestStore {
    /// Writes to `store`, except in a dry run.
    pub fn new(store: Arc<dyn Store>) -> Arc<Self> {
        Arc::new(Self(store))
    }
}

#[async_trait]
impl Store for RequestStore {
    async fn select(&self, selections: &'static [Selection]) -> cetcd_store::Result<Range> {
        self.0.select(selections).await
    }

    async fn txn(&self, txn: Txn) -> cetcd_store::Result<TxnOutcome> {
        if !is_active() {
            return self.0.txn(txn).await;
        }
        let outcome = self.0.txn(Txn { compare: txn.compare, ..Txn::new() }).await?;
        if outcome.succeeded { Err(cetcd_store::Error::DryRun) } else { Ok(outcome) }
    }

    async fn grant(&self, ttl: Duration) -> cetcd_store::Result<LeaseId> {
        if is_active() { Err(cetcd_store::Error::DryRun) } else { self.0.grant(ttl).await }
    }

    async fn keep_alive(&self, id: LeaseId) -> cetcd_store::Result<()> {
        if is_active() { Err(cetcd_store::Error::DryRun) } else { self.0.keep_alive(id).await }
    }

    async fn revoke(&self, id: LeaseId) -> cetcd_store::Result<()> {
        if is_active() { Err(cetcd_store::Error::DryRun) } else { self.0.revoke(id).await }
    }

    async fn get(&self, key: &str) -> cetcd_store::Result<Option<Entry>> {
        self.0.get(key).await
    }

    async fn range(&self, prefix: &str) -> cetcd_store::Result<Range> {
        self.0.range(prefix).await
    }

    async fn watch(&self, prefix: &str, from_revision: u64) -> cetcd_store::Result<Watch> {
        self.0.watch(prefix, from_revision).await
    }

    fn known_revision(&self) -> Option<u64> {
        self.0.known_revision()
    }
}
