//! Changes that are tried again after a concurrent write, a bounded number of times.

use serde::Serialize;

use crate::{
    Result, Store, Txn,
    records::{self, Decode},
};

/// How often a change is tried before it gives up on a record that others keep changing.
pub const MAX_CONFLICT_ATTEMPTS: usize = 8;

/// Tries a change at most `attempts` times, and returns `None` if every attempt lost a race.
///
/// `change` reads, decides and writes under a precondition. It returns `None` if the precondition failed, and is then
/// called again.
pub async fn retry<T, E, F>(attempts: usize, change: impl Fn() -> F) -> Result<Option<T>, E>
where
    F: Future<Output = Result<Option<T>, E>>,
{
    for _ in 0..attempts {
        if let Some(done) = change().await? {
            return Ok(Some(done));
        }
    }
    Ok(None)
}

/// Reads the record under `key`, or its default, and lets `change` edit it. Writes it back if `change` returns true.
///
/// Returns the edited record, or `None` if a concurrent write overtook all [`MAX_CONFLICT_ATTEMPTS`]. Use [`retry`] for
/// a change that involves further keys or a sealed record.
pub async fn update<T>(store: &dyn Store, key: &str, change: impl Fn(&mut T) -> bool) -> Result<Option<T>>
where
    T: Decode + Default + Serialize,
{
    retry(MAX_CONFLICT_ATTEMPTS, || async {
        let found = records::get::<T>(store, key).await?;
        let (mut value, revision) = found.map_or_default(|found| (found.value, found.revision));
        if !change(&mut value) {
            return Ok(Some(value));
        }

        let txn = Txn::new().replace(key, records::encode(&value), revision);
        Ok(store.txn(txn).await?.succeeded.then_some(value))
    })
    .await
}
