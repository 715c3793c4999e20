//! Changing records, however many others do the same.

use cetcd_store::{Compare, Entry, Store, Txn, retry};
use serde::{Serialize, de::DeserializeOwned};

use super::ATTEMPTS;
use super::record::{read, write};
use crate::Error;

/// Reads, decides and writes: `change` answers `None` where another change was quicker, and begins again. A conflict where that
/// happens every time.
pub(super) async fn attempt<T, F>(change: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<Option<T>, Error>>,
{
    retry(ATTEMPTS, change).await?.ok_or(Error::Conflict)
}

/// Reads the record at `key`, changes it and writes it, again where another change was quicker. `missing` is the error
/// where there is none.
pub(super) async fn change<T: Serialize + DeserializeOwned>(
    store: &dyn Store,
    key: &str,
    missing: impl Fn() -> Error,
    change: impl Fn(&mut T) -> Result<(), Error>,
) -> Result<(), Error> {
    attempt(|| async {
        let entry = store.get(key).await?.ok_or_else(&missing)?;
        let mut record: T = read(&entry)?;
        change(&mut record)?;
        let txn = Txn::new().when(unchanged(&entry)).put(&entry.key, write(&record));
        Ok(store.txn(txn).await?.succeeded.then_some(()))
    })
    .await
}

/// Holds as long as no other change of the record comes first.
pub(super) fn unchanged(entry: &Entry) -> Compare {
    Compare::mod_revision(&entry.key, entry.mod_revision)
}
