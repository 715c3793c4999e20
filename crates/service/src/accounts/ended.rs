//! The sessions that their holders ended. Each has a record until its token has expired.
//!
//! The records are sign-outs under a prefix of their own, so a replica of an earlier release can read them.

use cetcd_store::{Store, Txn};
use jiff::{SignedDuration, Timestamp};
use sha2::{Digest, Sha256};

use super::Session;
use super::people::{SIGN_OUT_PREFIX, SignOut};
use super::record::{decode_record, encode_record};
use crate::Error;

/// How long a record outlasts its token, so that a clock that is set back does not revive the session.
const KEPT_AFTER_EXPIRY: SignedDuration = SignedDuration::from_hours(24);
/// The limit on the records of one key pair or login. A shared limit would let one user prevent the sign-outs of others.
const MAX_PER_HOLDER: usize = 1000;
/// The most records that one sign-out removes. etcd limits the size of a transaction.
const MAX_REMOVED: usize = 64;

fn prefix() -> String {
    format!("{SIGN_OUT_PREFIX}sessions/")
}

/// The prefix for the key pair or the login that requested the session.
fn holder_prefix(session: &Session) -> String {
    let login = session.role.as_ref().and_then(|role| role.login.as_deref());
    let holder = session.issuer.as_deref().or(login).unwrap_or_default();
    format!("{}{}/", prefix(), hex::encode(Sha256::digest(holder)))
}

/// The key that exists once the session was ended.
pub(super) fn key(session: &Session) -> String {
    format!("{}{}", holder_prefix(session), session.secret_id)
}

/// Ends the session, and removes records that are no longer needed. Returns false if its holder has too many records.
pub(crate) async fn end(store: &dyn Store, session: &Session, now: Timestamp) -> Result<bool, Error> {
    let cutoff = now.as_second().saturating_sub(KEPT_AFTER_EXPIRY.as_secs());
    let entries = store.range(&prefix()).await?.entries;
    let (expired, kept): (Vec<_>, Vec<_>) = entries
        .iter()
        .partition(|entry| decode_record::<SignOut>(entry).is_ok_and(|record| record.issued_until < cutoff));

    let holder = holder_prefix(session);
    if kept.iter().filter(|entry| entry.key.starts_with(&holder)).count() >= MAX_PER_HOLDER {
        return Ok(false);
    }

    let record = SignOut { id: 0, issued_until: session.expires.as_second() };
    let mut txn = Txn::new().put(key(session), encode_record(&record));
    for entry in expired.into_iter().take(MAX_REMOVED) {
        txn = txn.delete(&entry.key);
    }
    store.txn(txn).await?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use cetcd_store::memory::MemoryStore;

    use super::*;

    fn session(issuer: &str, number: usize) -> Session {
        Session {
            secret_id: format!("AKID{number}").into(),
            name: "console".to_owned(),
            issuer: Some(issuer.into()),
            role: None,
            policy: None,
            expires: Timestamp::UNIX_EPOCH,
        }
    }

    #[tokio::test]
    async fn records_are_limited_for_each_holder_and_removed_after_expiry() -> Result<(), Error> {
        let store = MemoryStore::default();
        let early = Timestamp::UNIX_EPOCH + KEPT_AFTER_EXPIRY;
        for number in 0..MAX_PER_HOLDER {
            assert!(end(&store, &session("busy", number), early).await?);
        }
        assert!(!end(&store, &session("busy", MAX_PER_HOLDER), early).await?);
        assert!(end(&store, &session("other", 0), early).await?);

        let late = early + SignedDuration::from_secs(1);
        assert!(end(&store, &session("busy", MAX_PER_HOLDER), late).await?);
        assert_eq!(store.range(&prefix()).await?.entries.len(), MAX_PER_HOLDER + 2 - MAX_REMOVED);
        Ok(())
    }
}
