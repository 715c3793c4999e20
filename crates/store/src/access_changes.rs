//! The sealed record of the changes that cetcd made to an instance's users and roles. It is deleted with the instance.

use cetcd_core::{InstanceId, recorded::access_changes::AccessChanges};

use crate::{
    Result, Store, Txn,
    records::{self, Record},
    seal::Sealer,
};

/// The largest record. The transaction that finishes a restore also has the status.
pub const MAX_BYTES: usize = 256 << 10;

fn key(id: &InstanceId) -> String {
    format!("{}access-changes", records::secrets_prefix(id))
}

/// Reads and opens the record. An absent one is empty, and has the revision 0.
pub async fn get(store: &dyn Store, sealer: &Sealer, id: &InstanceId) -> Result<Record<AccessChanges>> {
    let key = key(id);
    let Some(entry) = store.get(&key).await? else {
        return Ok(Record { value: AccessChanges::default(), revision: 0 });
    };
    let value = records::unseal(sealer, &key, &entry, "read the changes of etcd's users")?;
    Ok(Record { value, revision: entry.mod_revision })
}

/// A transaction that writes an edited record. The oldest entries are dropped until it fits [`MAX_BYTES`].
pub fn replace(sealer: &Sealer, id: &InstanceId, mut record: Record<AccessChanges>) -> Txn {
    let mut plain = records::encode(&record.value);
    while plain.len() > MAX_BYTES && record.value.drop_oldest() {
        plain = records::encode(&record.value);
    }
    Txn::new().if_instance_exists(id).replace_secret(sealer, &key(id), &plain, record.revision)
}
