//! The revisions that running undos read. The history is not trimmed past them.

use std::collections::BTreeMap;

use cetcd_core::InstanceId;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    Compare, Result, Store, Txn,
    records::{self, Record},
};

/// How long a revision is held after the last request that read it.
const HELD_FOR: SignedDuration = SignedDuration::from_secs(60);
/// A hold is written again only after this long, so that most requests write nothing.
const RENEWED_AFTER: SignedDuration = SignedDuration::from_secs(10);
/// How many revisions of an instance are held at most. The oldest stay, which protects the later ones too.
const MOST: usize = 64;
const ATTEMPTS: usize = 5;

/// When each revision was last read.
#[derive(Default, Serialize, Deserialize)]
struct Holds(BTreeMap<i64, Timestamp>);

impl records::Decode for Holds {}

/// The key of an instance's record.
pub fn key(id: &InstanceId) -> String {
    format!("/holds/{id}")
}

/// A time in the future expires too, because the clock may have been set back.
async fn read(store: &dyn Store, id: &InstanceId, now: Timestamp) -> Result<(Holds, u64)> {
    let found: Option<Record<Holds>> = records::get(store, &key(id)).await?;
    let (mut holds, revision) = found.map_or_else(Default::default, |found| (found.value, found.revision));
    holds.0.retain(|_, at| now.duration_since(*at).abs() < HELD_FOR);
    Ok((holds, revision))
}

/// The revisions that are held now.
pub async fn held(store: &dyn Store, id: &InstanceId, now: Timestamp) -> Result<Vec<i64>> {
    Ok(read(store, id, now).await?.0.0.into_keys().collect())
}

/// Holds `revisions` for the next minute. Returns false if other requests kept changing the record.
pub async fn hold(store: &dyn Store, id: &InstanceId, revisions: &[i64], now: Timestamp) -> Result<bool> {
    for _ in 0..ATTEMPTS {
        let (mut holds, version) = read(store, id, now).await?;
        if revisions.iter().all(|one| holds.0.get(one).is_some_and(|at| now.duration_since(*at) < RENEWED_AFTER)) {
            return Ok(true);
        }
        holds.0.extend(revisions.iter().map(|revision| (*revision, now)));
        holds.0 = holds.0.into_iter().take(MOST).collect();
        let txn = Txn::new().when(Compare::mod_revision(key(id), version)).put(key(id), records::encode(&holds));
        if store.txn(txn).await?.succeeded {
            return Ok(true);
        }
    }
    Ok(false)
}
