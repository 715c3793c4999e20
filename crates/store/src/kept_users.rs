//! The users and roles that a restore in place keeps. They are sealed, and stored from its commit until it ends.

use cetcd_core::{InstanceId, security::users::UserTable};
use zeroize::Zeroizing;

use crate::{Op, Result, Store, records, seal::Sealer};

/// The largest record. Its transaction also has the status, and must stay within [`crate::MAX_VALUE_BYTES`].
pub const MAX_BYTES: usize = 640 << 10;

/// The key of an instance's record.
pub fn key(id: &InstanceId) -> String {
    format!("{}kept-users", records::secrets_prefix(id))
}

/// Whether the record can hold these users and roles.
pub fn fits(users: &UserTable) -> bool {
    Zeroizing::new(records::encode(users)).len() <= MAX_BYTES
}

/// An operation that seals and writes the record. `None` if it exceeds [`MAX_BYTES`].
pub fn put(sealer: &Sealer, id: &InstanceId, users: &UserTable) -> Option<Op> {
    let plain = Zeroizing::new(records::encode(users));
    (plain.len() <= MAX_BYTES).then(|| records::put_secret(sealer, &key(id), &plain))
}

/// Reads and opens the record.
pub async fn get(store: &dyn Store, sealer: &Sealer, id: &InstanceId) -> Result<Option<UserTable>> {
    let key = key(id);
    let entry = store.get(&key).await?;
    entry.map(|entry| records::unseal(sealer, &key, &entry, "read the kept users")).transpose()
}
