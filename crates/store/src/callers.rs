//! Records which user wrote which revisions through cetcd. See `docs/design/history.md#callers-in-history`.
//!
//! An instance's records form a ring of pages, so adding one rewrites only a few kilobytes.

use cetcd_core::InstanceId;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{MAX_CONFLICT_ATTEMPTS, Result, Store, Txn, records, retry};

/// The prefix of all records.
pub const PREFIX: &str = "/callers/";
/// The most ranges in one record, so that it fits in a page.
pub const MAX_RANGES: usize = 100;

const PAGE_BYTES: usize = 8 << 10;
/// The pages that are kept beside the newest.
const MAX_FULL_PAGES: u64 = 63;

/// The changes that a request can have made. A key is kept only as a short hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Footprint {
    /// The change of one key.
    Key {
        /// The hash of the key.
        hash: u32,
        /// The size of the value. `None` for a deletion.
        size: Option<u64>,
    },
    /// Changes of keys with a common prefix.
    Prefix {
        /// The length of the prefix.
        length: usize,
        /// Its hash.
        hash: u32,
        /// Whether any key was put.
        has_puts: bool,
    },
    /// The revocation of this lease.
    Lease(i64),
}

/// The revisions that one request wrote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The person's name at the time.
    pub caller: String,
    /// The ID of the cluster's branch. In another branch, the same revision is another write.
    pub branch: String,
    /// The first and the last revision of each range.
    pub ranges: Vec<(u64, u64)>,
    /// The changes in those revisions.
    pub footprint: Footprint,
    /// When the request arrived, and when etcd had responded.
    pub period: (Timestamp, Timestamp),
}

#[derive(Default, Serialize, Deserialize)]
struct Page {
    number: u64,
    records: Vec<Written>,
}

impl records::Decode for Page {}

/// The prefix of an instance's records.
pub fn prefix(id: &InstanceId) -> String {
    format!("{PREFIX}{id}/")
}

/// Returns an instance's records, in no particular order.
pub async fn read(store: &dyn Store, id: &InstanceId) -> Result<Vec<Written>> {
    let mut all = Vec::new();
    for entry in store.range(&prefix(id)).await?.entries {
        let page: Page = records::decode(&entry)?.value;
        all.extend(page.records);
    }
    Ok(all)
}

/// Adds a record. Returns false if the instance was deleted, or if other replicas kept adding theirs.
pub async fn add(store: &dyn Store, id: &InstanceId, written: &Written) -> Result<bool> {
    let prefix = prefix(id);
    let newest = format!("{prefix}newest");
    let added = retry(MAX_CONFLICT_ATTEMPTS, || async {
        let found = records::get::<Page>(store, &newest).await?;
        let version = found.as_ref().map_or(0, |found| found.revision);
        let mut page = found.map_or_default(|found| found.value);
        let mut txn = Txn::new().if_instance_exists(id);

        let encoded = records::encode(&page);
        if encoded.len() + records::encode(written).len() >= PAGE_BYTES {
            txn = txn.put(format!("{prefix}{}", page.number % MAX_FULL_PAGES), encoded);
            page = Page { number: page.number + 1, records: Vec::new() };
        }

        page.records.push(written.clone());
        let txn = txn.replace(&newest, records::encode(&page), version);
        store.txn(txn).await.map(|outcome| outcome.succeeded.then_some(()))
    });
    Ok(added.await?.is_some())
}
