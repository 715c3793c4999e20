//! The record `/defaults`, which is written for 0.7.0. That release shares the store during a rolling upgrade and after
//! a rollback, and turns off several protections if the record is missing.

use crate::{Result, Store, Txn};

const KEY: &str = "/defaults";
const VALUE: &str = r#"{"generation":2}"#;

/// Writes the record of a new store. An existing store keeps what it has, because with this record 0.7.0 would enforce
/// memory limits that never applied.
pub async fn record(store: &dyn Store) -> Result<()> {
    store.txn(Txn::new().put(KEY, VALUE)).await.map(drop)
}
