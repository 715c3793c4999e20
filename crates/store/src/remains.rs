//! The records that a deleted instance keeps for as long as it has a snapshot, an archive or quarantined data: the key of
//! its backups, its ancestry, and the passwords of its user root.

use cetcd_core::InstanceId;
use zeroize::Zeroizing;

use crate::{
    Op, Result, Store, Txn, ancestry, kept_archive, kept_data, passwords::RootPasswords, records, seal::Sealer,
};

fn passwords_key(id: &InstanceId) -> String {
    format!("/kept-passwords/{id}")
}

/// An operation that seals and keeps root's passwords, which a restore of the instance's backups needs.
pub fn keep_passwords(sealer: &Sealer, id: &InstanceId, passwords: &RootPasswords) -> Op {
    records::put_secret(sealer, &passwords_key(id), &Zeroizing::new(records::encode(passwords)))
}

/// Reads the kept passwords. There are none if the instance had none.
pub async fn passwords(store: &dyn Store, sealer: &Sealer, id: &InstanceId) -> Result<RootPasswords> {
    let key = passwords_key(id);
    let Some(entry) = store.get(&key).await? else { return Ok(RootPasswords::default()) };
    records::unseal(sealer, &key, &entry, "read the passwords of a deleted instance")
}

/// Whether the instance has left an archive or quarantined data.
pub async fn has_other_than_snapshots(store: &dyn Store, id: &InstanceId) -> Result<bool> {
    Ok(store.get(&kept_archive::key(id)).await?.is_some() || store.get(&kept_data::key(id)).await?.is_some())
}

/// Adds the removal of these records to `txn`.
pub fn forget(txn: Txn, id: &InstanceId) -> Txn {
    txn.delete(records::backup_key_key(id)).delete(ancestry::key(id)).delete(passwords_key(id))
}
