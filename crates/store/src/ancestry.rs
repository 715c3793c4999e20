//! An instance's ancestry: the owner's decisions about which history to keep. The record is kept for as long as the
//! backup key is.

use cetcd_core::{InstanceId, recorded::lineage::ancestry::Ancestry};

use crate::{
    Error, Result, Store, Txn,
    records::{self, Decode},
    update,
};

/// The prefix of these records.
pub const PREFIX: &str = "/ancestry/";

impl Decode for Ancestry {}

/// The key of an instance's record.
pub fn key(id: &InstanceId) -> String {
    format!("{PREFIX}{id}")
}

/// Reads the record. It is empty before the first decision.
pub async fn get(store: &dyn Store, id: &InstanceId) -> Result<Ancestry> {
    Ok(records::get::<Ancestry>(store, &key(id)).await?.map_or_default(|record| record.value))
}

/// Adds a change of the record to `txn`, which then fails if the record has changed meanwhile.
pub async fn add_update_to_txn(
    store: &dyn Store,
    id: &InstanceId,
    txn: Txn,
    change: impl FnOnce(&mut Ancestry),
) -> Result<Txn> {
    let record = records::get::<Ancestry>(store, &key(id)).await?;
    let (mut ancestry, revision) = record.map_or_default(|record| (record.value, record.revision));
    change(&mut ancestry);
    Ok(txn.replace(key(id), records::encode(&ancestry), revision))
}

/// Adds the decisions that were found in backup storage.
pub async fn merge(store: &dyn Store, id: &InstanceId, found: &Ancestry) -> Result<()> {
    if found.is_empty() {
        return Ok(());
    }

    let merge = |known: &mut Ancestry| {
        known.merge(found);
        true
    };
    let merged = update(store, &key(id), merge).await?.map(drop);
    merged.ok_or_else(|| Error::Backend { doing: "update an instance's ancestry", source: "it keeps changing".into() })
}
