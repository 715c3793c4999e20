//! Reads keys at an earlier revision, and writes them back.

use std::{ops::RangeInclusive, time::Duration};

use async_trait::async_trait;
use etcd_client::{Compare, CompareOp, PutOptions, Txn, TxnOp, TxnOpResponse};
use futures::future::join_all;
use tokio::time::timeout;

use crate::{
    ClusterClient, ClusterReader, Error, MemberStatus, Result, Target,
    answers::FailureKind,
    browse::{KeyPage, KeyRange, to_found_key},
    large::MAX_RESPONSE_BYTES,
    messages::GetLease,
    quota,
    recent::{ChangeVisitor, Filter},
    session::{Session, WRITE_TIMEOUT},
};

/// A larger page is requested again with fewer keys.
const MAX_PAGE_BYTES: usize = 16 << 20;
/// A member that does not report its database size within this time is ignored.
const SIZE_READ_TIMEOUT: Duration = Duration::from_millis(500);

/// A write that restores a key's earlier state, unless the key has changed. It has no `Debug`, because a value may be a
/// secret.
pub struct KeyRevert<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The value and the lease. `None` deletes the key.
    pub state: Option<(&'a [u8], i64)>,
    /// The key's expected revision, or 0 if it must not exist.
    pub mod_revision: u64,
    /// A condition on another key and its create revision. `Some(0)` requires that the key does not exist, and `None`
    /// that it exists.
    pub guard: Option<(&'a [u8], Option<u64>)>,
}

/// The size of the fullest member's database.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DatabaseUsage {
    /// The size of the file, which the quota limits.
    pub file: u64,
    /// The part of it that is not free for new writes.
    pub used: u64,
    /// The smallest quota that a member of an attached cluster reports.
    pub quota: Option<u64>,
    /// Whether NOSPACE is raised.
    pub is_full: bool,
}

/// The result of a [`KeyRevert`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The key got the wanted state at this revision.
    Written(u64),
    /// The key already had the wanted state, possibly from an earlier attempt.
    Done,
    /// The key has changed, and was left alone.
    Changed,
    /// The lease no longer exists.
    LeaseGone,
    /// The transaction exceeds etcd's limit for a request.
    TooLarge,
}

/// The result of several [`KeyRevert`]s in one transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BatchOutcome {
    /// Every key got the wanted state at this revision.
    Written(u64),
    /// Nothing was written, because some keys have changed. It has the state of each key, in the order of the request.
    Conflict(Vec<KeyCheck>),
    /// Nothing was written, because the transaction exceeds a limit on operations or bytes.
    TooLarge,
}

/// The state of one key of a transaction that failed its comparisons.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyCheck {
    /// It has the expected revision, and can be written.
    Unchanged,
    /// It already has the wanted state, possibly from an earlier attempt.
    Done,
    /// It has changed.
    Changed,
}

impl KeyRevert<'_> {
    /// Compares the key's present revision, value and lease with this write. `None` is a key that does not exist.
    pub fn check(&self, present: Option<(u64, &[u8], i64)>) -> KeyCheck {
        if present.map_or(0, |(revision, ..)| revision) == self.mod_revision {
            KeyCheck::Unchanged
        } else if present.map(|(_, value, lease)| (value, lease)) == self.state {
            KeyCheck::Done
        } else {
            KeyCheck::Changed
        }
    }

    fn comparisons(&self) -> Vec<Compare> {
        let unchanged = Compare::mod_revision(self.key, CompareOp::Equal, self.mod_revision.cast_signed());
        let guard = self.guard.map(|(key, created)| match created {
            Some(created) => Compare::create_revision(key, CompareOp::Equal, created.cast_signed()),
            None => Compare::create_revision(key, CompareOp::Greater, 0),
        });
        std::iter::once(unchanged).chain(guard).collect()
    }

    fn operation(&self) -> TxnOp {
        match self.state {
            Some((value, lease)) => TxnOp::put(self.key, value, Some(PutOptions::new().with_lease(lease))),
            None => TxnOp::delete(self.key, None),
        }
    }
}

/// A transaction that writes all keys, or else reads them. It is flat, because history cannot infer the effects of a
/// nested one.
fn revert_transaction(changes: &[KeyRevert<'_>]) -> Txn {
    let comparisons: Vec<Compare> = changes.iter().flat_map(KeyRevert::comparisons).collect();
    let writes: Vec<TxnOp> = changes.iter().map(KeyRevert::operation).collect();
    let reads: Vec<TxnOp> = changes.iter().map(|change| TxnOp::get(change.key, None)).collect();
    Txn::new().when(comparisons).and_then(writes).or_else(reads)
}

/// Whether etcd refused a request for its size or its number of operations.
fn exceeds_request_limit(error: &Error) -> bool {
    let message = error.to_string();
    ["request is too large", "larger than max", "too many operations"].iter().any(|text| message.contains(text))
}

/// The access to a cluster's own data that an undo needs.
#[async_trait]
pub trait UndoAccess: Send + Sync + 'static {
    /// Reads keys at `revision`, or at the current one if that is 0. A page of large values has fewer than the limit.
    async fn keys_at(&self, through: &[Target], range: &KeyRange, revision: u64) -> Result<KeyPage>;

    /// The cluster's ID and its current revision.
    async fn cluster_id_and_revision(&self, through: &[Target]) -> Result<(u64, u64)>;

    /// Measures the members' databases.
    async fn database_usage(&self, through: &[Target]) -> Result<DatabaseUsage>;

    /// Passes each change in `revisions` to `visit`, possibly twice. Returns the first revision that was not compacted.
    async fn visit_changes(
        &self,
        through: &[Target],
        filter: &Filter,
        revisions: &RangeInclusive<u64>,
        visit: &ChangeVisitor<'_>,
    ) -> Result<u64>;

    /// Whether a lease exists.
    async fn has_lease(&self, through: &[Target], id: i64) -> Result<bool>;

    /// Compares and changes one key in a transaction. Safe to repeat.
    async fn revert_key(&self, through: &[Target], change: &KeyRevert<'_>) -> Result<Outcome>;

    /// Compares and changes several keys in one transaction. Each write must change its key, and have neither a lease
    /// nor a guard. Safe to repeat.
    async fn revert_keys(&self, through: &[Target], changes: &[KeyRevert<'_>]) -> Result<BatchOutcome>;
}

#[async_trait]
impl UndoAccess for ClusterClient {
    async fn keys_at(&self, through: &[Target], range: &KeyRange, revision: u64) -> Result<KeyPage> {
        self.run_data_request(through, |member| async move {
            member.read_page_at(range.clone(), revision.cast_signed()).await
        })
        .await
    }

    async fn cluster_id_and_revision(&self, through: &[Target]) -> Result<(u64, u64)> {
        self.run_data_request(through, |member| async move {
            let revision = member.read_page_at(KeyRange::single_key(vec![0]), 0).await?.revision;
            Ok((member.status().await?.cluster_id, revision))
        })
        .await
    }

    async fn database_usage(&self, through: &[Target]) -> Result<DatabaseUsage> {
        let quick: Vec<_> = through.iter().map(|target| timeout(SIZE_READ_TIMEOUT, self.status(target))).collect();
        let responses = join_all(quick).await.into_iter().zip(through);
        let mut members: Vec<(MemberStatus, Target)> =
            responses.filter_map(|(status, target)| Some((status.ok()?.ok()?, target.clone()))).collect();
        if members.is_empty() {
            let status = |member: Session| async move { Ok((member.status().await?, member.target)) };
            members.push(self.run_data_request(through, status).await?);
        }
        let (members, mut external): (Vec<_>, Vec<_>) = members.into_iter().unzip();
        external.retain(|target| target.external.is_some());
        let quotas: Vec<_> = external.iter().map(|target| quota::find(self, target, &[])).collect();
        let quota = join_all(quotas).await.into_iter().flatten().min();
        let largest = |of: fn(&MemberStatus) -> u64| members.iter().map(of).max().unwrap_or(0);
        Ok(DatabaseUsage {
            file: largest(|member| member.database_bytes),
            used: largest(|member| member.database_bytes_in_use.unwrap_or(member.database_bytes)),
            quota,
            is_full: members.iter().flat_map(|member| &member.errors).any(|error| error.contains("NOSPACE")),
        })
    }

    async fn visit_changes(
        &self,
        through: &[Target],
        filter: &Filter,
        revisions: &RangeInclusive<u64>,
        visit: &ChangeVisitor<'_>,
    ) -> Result<u64> {
        self.run_data_request(through, |member| async move {
            Box::pin(member.recent_changes(filter, revisions, visit)).await
        })
        .await
    }

    async fn has_lease(&self, through: &[Target], id: i64) -> Result<bool> {
        self.run_data_request(through, |member| async move {
            Ok(member.call_large(GetLease { id, with_keys: false }).await?.ttl >= 0)
        })
        .await
    }

    async fn revert_key(&self, through: &[Target], change: &KeyRevert<'_>) -> Result<Outcome> {
        self.run_data_request(through, |member| async move { member.revert_key(change).await }).await
    }

    async fn revert_keys(&self, through: &[Target], changes: &[KeyRevert<'_>]) -> Result<BatchOutcome> {
        self.run_data_request(through, |member| async move { member.revert_keys(changes).await }).await
    }
}

impl Session {
    pub(crate) async fn read_page_at(&self, mut range: KeyRange, revision: i64) -> Result<KeyPage> {
        let mut response = loop {
            let max_bytes = if range.limit > 1 { MAX_PAGE_BYTES } else { MAX_RESPONSE_BYTES };
            let response = self.get(&range.from, range.options().with_revision(revision), max_bytes).await;
            match response {
                Err(failure) if matches!(failure.kind, FailureKind::TooLarge(_)) && range.limit > 1 => {
                    range = range.shrunk_for_retry(1);
                }
                response => break response.map_err(|failure| failure.into_revision_error(revision))?,
            }
        };
        let current = response.header().map_or(0, etcd_client::ResponseHeader::revision);
        Ok(KeyPage {
            keys: response.take_kvs().into_iter().map(to_found_key).collect(),
            more: response.more(),
            count: response.count().unsigned_abs(),
            revision: if revision == 0 { current } else { revision }.unsigned_abs(),
        })
    }

    async fn revert_keys(&self, changes: &[KeyRevert<'_>]) -> Result<BatchOutcome> {
        let send = || async {
            let txn = revert_transaction(changes);
            self.client.kv_client().max_decoding_message_size(MAX_PAGE_BYTES).txn(txn).await
        };
        let response = match self.call(WRITE_TIMEOUT, send).await {
            Ok(response) => response,
            // Only the response to a failed comparison has values, so nothing was written.
            Err(failure) if matches!(failure.kind, FailureKind::TooLarge(_)) => return Ok(BatchOutcome::TooLarge),
            Err(failure) => {
                let error = Error::from(failure);
                return if exceeds_request_limit(&error) { Ok(BatchOutcome::TooLarge) } else { Err(error) };
            }
        };
        if response.succeeded() {
            let revision = response.header().map_or(0, etcd_client::ResponseHeader::revision);
            return Ok(BatchOutcome::Written(revision.unsigned_abs()));
        }

        let mut checks = Vec::new();
        for (change, read) in changes.iter().zip(response.op_responses()) {
            if let TxnOpResponse::Get(read) = read {
                let pair = read.kvs().first();
                let present = pair.map(|pair| (pair.mod_revision().unsigned_abs(), pair.value(), pair.lease()));
                checks.push(change.check(present));
            }
        }
        Ok(BatchOutcome::Conflict(checks))
    }

    async fn revert_key(&self, change: &KeyRevert<'_>) -> Result<Outcome> {
        let KeyRevert { state, mod_revision, .. } = *change;
        let send = || async {
            let txn = revert_transaction(std::slice::from_ref(change));
            self.client.kv_client().max_decoding_message_size(MAX_RESPONSE_BYTES).txn(txn).await
        };
        let response = match self.call(WRITE_TIMEOUT, send).await {
            Ok(response) => response,
            Err(failure) if failure.kind == FailureKind::NoSuchLease => return Ok(Outcome::LeaseGone),
            Err(failure) => {
                let error = Error::from(failure);
                return if exceeds_request_limit(&error) { Ok(Outcome::TooLarge) } else { Err(error) };
            }
        };
        let has_state = |read: &TxnOpResponse| match read {
            TxnOpResponse::Get(read) => read.kvs().first().map(|pair| (pair.value(), pair.lease())) == state,
            _ => false,
        };
        // Deleting a key that does not exist makes no revision.
        let has_written = response.succeeded() && (state.is_some() || mod_revision > 0);
        Ok(if let Some(header) = response.header().filter(|_| has_written) {
            Outcome::Written(header.revision().unsigned_abs())
        } else if response.succeeded() || response.op_responses().iter().any(has_state) {
            Outcome::Done
        } else {
            Outcome::Changed
        })
    }
}
