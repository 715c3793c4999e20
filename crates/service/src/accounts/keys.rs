//! Creates, lists, disables and deletes key pairs in the store. A running server sees the changes through its watch.

use cetcd_core::Entropy;
use cetcd_store::{Entry, Store, Txn, seal::Sealer};
use jiff::Timestamp;
use secrecy::SecretString;

use super::change::{retry_on_conflict, unchanged_precondition};
use super::record::{
    ACCOUNT_PREFIX, AccountRecord, KEY_PREFIX, KeyRecord, UserRecord, account_key, decode_record, encode_record,
    secret_id_key, user_key,
};
use super::{MAX_KEYS_PER_USER, ROOT_ACCOUNT, last_used};
use crate::Error;

/// A new key pair. Its secret is shown only this once, and is stored sealed.
#[derive(Debug)]
pub struct NewKey {
    /// The public half: `AKID` and 32 letters and digits.
    pub secret_id: String,
    /// The secret half: 32 letters and digits.
    pub secret_key: SecretString,
    /// The account that the user belongs to.
    pub account: String,
    /// The user who owns the key.
    pub user: String,
}

/// A key pair without its secret.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct KeyInfo {
    /// The public half.
    pub secret_id: String,
    /// The account that the user belongs to.
    pub account: String,
    /// The user who owns the key.
    pub user: String,
    /// Whether it may be used.
    pub enabled: bool,
    /// When it was created.
    pub created_at: Timestamp,
}

/// Creates the root account, its root user and a first key pair, unless the store already has an account.
pub async fn ensure_root(
    store: &dyn Store,
    entropy: &dyn Entropy,
    sealer: &Sealer,
    now: Timestamp,
) -> Result<Option<NewKey>, Error> {
    if has_accounts(store).await? {
        return Ok(None);
    }
    let account = AccountRecord::new(ROOT_ACCOUNT, "", now);
    put_account(store, entropy, sealer, &account).await
}

/// Whether the store has an account, as it does after its first start.
async fn has_accounts(store: &dyn Store) -> Result<bool, Error> {
    Ok(!store.range(ACCOUNT_PREFIX).await?.entries.is_empty())
}

/// Stores a new account, its root user and a first key pair. Returns `None` if the account number is taken.
pub(super) async fn put_account(
    store: &dyn Store,
    entropy: &dyn Entropy,
    sealer: &Sealer,
    account: &AccountRecord,
) -> Result<Option<NewKey>, Error> {
    let (number, now) = (account.account.as_str(), account.created_at);
    let new = generate(entropy, number, number);
    let user = UserRecord {
        account: number.to_owned(),
        user: number.to_owned(),
        secret_ids: vec![new.secret_id.clone()],
        created_at: now,
    };
    let key = KeyRecord::new(sealer, &user, &new.secret_id, &new.secret_key, now);
    let txn = Txn::new()
        .create(account_key(number), encode_record(account))
        .put(user.key(), encode_record(&user))
        .put(secret_id_key(&new.secret_id), encode_record(&key));
    Ok(store.txn(txn).await?.succeeded.then_some(new))
}

/// Creates a key pair for a user, who may have at most [`MAX_KEYS_PER_USER`].
pub async fn create_key(
    store: &dyn Store,
    entropy: &dyn Entropy,
    sealer: &Sealer,
    account: &str,
    user: &str,
    now: Timestamp,
) -> Result<NewKey, Error> {
    retry_on_conflict(|| async {
        let entry = store
            .get(&user_key(account, user))
            .await?
            .ok_or_else(|| Error::NoSuchUser { account: account.to_owned(), user: user.to_owned() })?;
        let mut record: UserRecord = decode_record(&entry)?;
        if record.secret_ids.len() >= MAX_KEYS_PER_USER {
            return Err(Error::TooManyKeys { user: user.to_owned(), secret_ids: record.secret_ids.join(", ") });
        }
        let new = generate(entropy, account, user);
        let key = KeyRecord::new(sealer, &record, &new.secret_id, &new.secret_key, now);
        record.secret_ids.push(new.secret_id.clone());
        let txn = Txn::new()
            .replace(&entry.key, encode_record(&record), entry.mod_revision)
            .create(secret_id_key(&new.secret_id), encode_record(&key));
        Ok(store.txn(txn).await?.succeeded.then_some(new))
    })
    .await
}

/// Every key pair, sorted by account, user and age.
pub async fn list_keys(store: &dyn Store) -> Result<Vec<KeyInfo>, Error> {
    let range = store.range(KEY_PREFIX).await?;
    let mut keys = range.entries.iter().map(read_key_info).collect::<Result<Vec<_>, _>>()?;
    keys.sort_by(|one, other| {
        let order = |key: &KeyInfo| (key.account.clone(), key.user.clone(), key.created_at, key.secret_id.clone());
        order(one).cmp(&order(other))
    });
    Ok(keys)
}

/// The key pairs of a user, the oldest first.
pub async fn list_user_keys(store: &dyn Store, account: &str, user: &str) -> Result<Vec<KeyInfo>, Error> {
    // A user's number consists of digits. Other text may not be valid in a store key.
    let is_number = user.bytes().all(|byte| byte.is_ascii_digit());
    let found = if is_number { store.get(&user_key(account, user)).await? } else { None };
    found.ok_or_else(|| Error::NoSuchUser { account: account.to_owned(), user: user.to_owned() })?;
    let mut keys = list_keys(store).await?;
    keys.retain(|key| key.account == account && key.user == user);
    Ok(keys)
}

/// Enables or disables a key pair. Idempotent. A root user's only enabled key pair cannot be disabled.
pub async fn set_enabled(store: &dyn Store, secret_id: &str, enabled: bool) -> Result<(), Error> {
    retry_on_conflict(|| async {
        let (entry, mut record) = find(store, secret_id).await?;
        let txn = if enabled { Txn::new() } else { if_root_keeps_a_key(store, &record).await? };
        record.enabled = enabled;
        let txn = txn.when(unchanged_precondition(&entry)).put(&entry.key, encode_record(&record));
        Ok(store.txn(txn).await?.succeeded.then_some(()))
    })
    .await
}

/// Starts a transaction that takes `key` out of use. For a root user, it succeeds only while another key pair is enabled,
/// because no other user can give it a new one.
async fn if_root_keeps_a_key(store: &dyn Store, key: &KeyRecord) -> Result<Txn, Error> {
    if key.user != key.account || !key.enabled {
        return Ok(Txn::new());
    }
    let user = store.get(&user_key(&key.account, &key.user)).await?;
    let user: Option<UserRecord> = user.as_ref().map(decode_record).transpose()?;
    let secret_ids = user.map_or_default(|user| user.secret_ids);

    for other in secret_ids.iter().filter(|other| **other != key.secret_id) {
        let Some(entry) = store.get(&secret_id_key(other)).await? else { continue };
        if KeyRecord::read(&entry).is_ok_and(|other| other.enabled) {
            return Ok(Txn::new().when(unchanged_precondition(&entry)));
        }
    }
    Err(Error::LastRootKey { account: key.account.clone() })
}

/// Deletes a key pair for good. A root user's only enabled key pair cannot be deleted.
pub async fn delete_key(store: &dyn Store, secret_id: &str) -> Result<(), Error> {
    retry_on_conflict(|| async {
        let (entry, record) = find(store, secret_id).await?;
        let txn = if_root_keeps_a_key(store, &record).await?.remove(&entry.key, entry.mod_revision);
        let mut txn = txn.delete(last_used::key(secret_id));
        if let Some(user) = store.get(&user_key(&record.account, &record.user)).await? {
            let mut owner: UserRecord = decode_record(&user)?;
            owner.secret_ids.retain(|id| id != secret_id);
            txn = txn.replace(&user.key, encode_record(&owner), user.mod_revision);
        }
        Ok(store.txn(txn).await?.succeeded.then_some(()))
    })
    .await
}

async fn find(store: &dyn Store, secret_id: &str) -> Result<(Entry, KeyRecord), Error> {
    let no_such_key = || Error::NoSuchKey { secret_id: secret_id.to_owned() };
    // Report a malformed SecretId as not found, and not as an invalid store key.
    if secret_id.is_empty() || !secret_id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Err(no_such_key());
    }
    let entry = store.get(&secret_id_key(secret_id)).await?.ok_or_else(no_such_key)?;
    let record = KeyRecord::read(&entry)?;
    Ok((entry, record))
}

fn read_key_info(entry: &Entry) -> Result<KeyInfo, Error> {
    let KeyRecord { secret_id, account, user, enabled, created_at, .. } = KeyRecord::read(entry)?;
    Ok(KeyInfo { secret_id, account, user, enabled, created_at })
}

fn generate(entropy: &dyn Entropy, account: &str, user: &str) -> NewKey {
    let (secret_id, secret_key) = random_id_and_secret(entropy);
    NewKey { secret_id, secret_key, account: account.to_owned(), user: user.to_owned() }
}

/// Generates a random SecretId and secret key.
pub(super) fn random_id_and_secret(entropy: &dyn Entropy) -> (String, SecretString) {
    let letters = || entropy.alphanumeric(32);
    (format!("AKID{}", letters()), SecretString::from(letters()))
}
