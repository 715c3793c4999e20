//! Records the revisions that running undo operations are reading, so that the history is not compacted past them.

use std::collections::BTreeMap;

use cetcd_core::InstanceId;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{Result, Store, records, update};

/// How long a revision is held after the last request that read it.
const HOLD_DURATION: SignedDuration = SignedDuration::from_secs(60);
/// A hold is written again only after this long, so that most requests write nothing.
const MIN_RENEWAL_INTERVAL: SignedDuration = SignedDuration::from_secs(10);
/// How many revisions of an instance are held at most. The oldest stay, which protects the later ones too.
const MAX_HELD_REVISIONS: usize = 64;

/// When each revision was last read.
#[derive(Default, Serialize, Deserialize)]
struct Holds(BTreeMap<i64, Timestamp>);

impl records::Decode for Holds {}

impl Holds {
    /// Drops the expired holds. A time far in the future expires too, because the clock may have been set back.
    fn expire(&mut self, now: Timestamp) {
        self.0.retain(|_, at| now.duration_since(*at).abs() < HOLD_DURATION);
    }
}

/// The key of an instance's record.
pub fn key(id: &InstanceId) -> String {
    format!("/holds/{id}")
}

/// The revisions that are held now.
pub async fn held_revisions(store: &dyn Store, id: &InstanceId, now: Timestamp) -> Result<Vec<i64>> {
    let found = records::get::<Holds>(store, &key(id)).await?;
    let mut holds = found.map_or_default(|found| found.value);
    holds.expire(now);
    Ok(holds.0.into_keys().collect())
}

/// Holds `revisions` for the next minute. Returns false if other requests kept changing the record.
pub async fn hold_revisions(store: &dyn Store, id: &InstanceId, revisions: &[i64], now: Timestamp) -> Result<bool> {
    let renew = |holds: &mut Holds| {
        holds.expire(now);
        if revisions.iter().all(|one| holds.0.get(one).is_some_and(|at| now.duration_since(*at) < MIN_RENEWAL_INTERVAL))
        {
            return false;
        }

        holds.0.extend(revisions.iter().map(|revision| (*revision, now)));
        holds.0 = std::mem::take(&mut holds.0).into_iter().take(MAX_HELD_REVISIONS).collect();
        true
    };
    Ok(update(store, &key(id), renew).await?.is_some())
}
