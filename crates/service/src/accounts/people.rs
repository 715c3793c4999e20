//! The people and jobs that signed in to an account through an identity provider, and their sign-outs.
//!
//! Sub-users and roles have the same records of their credentials, in a [`scope`](local_scope) of their own.
//!
//! Sessions are not stored. Each one carries the ID of its holder's last sign-out, and ends when that ID changes.

use cetcd_core::InstanceId;
use cetcd_store::{Compare, Store, Txn};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::change::{retry_on_conflict, unchanged_precondition};
use super::record::{decode_record, encode_record};
use crate::Error;

const PERSON_PREFIX: &str = "auth/people/";
pub(super) const SIGN_OUT_PREFIX: &str = cetcd_store::records::SIGN_OUTS_PREFIX;

/// The maximum number of records per account. CI jobs can have a new subject for each Git branch.
const MAX_PEOPLE: usize = 5000;
/// Limits on the names in one record, and on its credentials and passwords. The oldest entries are dropped.
const MAX_NAMES: usize = 8;
const MAX_CREDENTIALS: usize = 2000;
/// The precision of `seen_at`. Most sign-ins therefore write nothing.
const SEEN_AT_PRECISION: SignedDuration = SignedDuration::from_hours(24);

/// `auth/people/{account}/{hash of the login}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Person {
    /// `PROVIDER/SUBJECT`.
    pub login: String,
    /// Readable names, newest first.
    pub names: Vec<String>,
    /// The person's credentials whose own records do not name who obtained them, newest first.
    pub credentials: Vec<Credential>,
    /// The etcd users whose current password the person set, newest first. They are kept separate from `credentials`,
    /// because an earlier release cannot read a record with an unknown kind of credential.
    pub passwords: Vec<Password>,
    seen_at: Timestamp,
    /// The latest `iat` that was ahead of this server's clock.
    issued_ahead: Option<i64>,
}

/// A long-term credential that a session received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Credential {
    RootCertificate { instance: InstanceId, serial: String, authority: String, until: Timestamp },
    KeyPair { secret_id: String },
}

/// Names the password of an etcd user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Password {
    pub instance: InstanceId,
    pub user: String,
}

/// `auth/sign-outs/{account}/{hash of the login}`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct SignOut {
    /// Random, so that neither a clock nor a recovered store can repeat it.
    pub id: u64,
    /// The provider's tokens are refused up to this `iat`. In the record of a single session, its expiry.
    pub(super) issued_until: i64,
}

impl SignOut {
    /// Used in place of an unreadable record. It invalidates every session and refuses every token.
    pub(super) const UNREADABLE: Self = Self { id: 0, issued_until: i64::MAX };

    /// Whether a token with this `iat` may be from before the sign-out.
    pub(crate) fn refuses_token(self, issued_at: Option<i64>) -> bool {
        issued_at.is_none_or(|issued_at| issued_at <= self.issued_until)
    }
}

impl Person {
    pub(crate) fn new(login: &str) -> Self {
        Self { login: login.to_owned(), ..Self::default() }
    }

    pub(crate) fn note_sign_in(&mut self, name: Option<&str>, issued_at: Option<i64>, now: Timestamp) {
        if let Some(name) = name {
            self.names.retain(|known| known != name);
            self.names.insert(0, name.to_owned());
            self.names.truncate(MAX_NAMES);
        }
        if now.duration_since(self.seen_at).abs() >= SEEN_AT_PRECISION {
            self.seen_at = now;
        }
        self.issued_ahead = self.issued_ahead.max(issued_at.filter(|issued_at| *issued_at > now.as_second()));
    }

    pub(crate) fn note_credential(&mut self, credential: &Credential) {
        prepend_if_new(&mut self.credentials, credential);
    }

    pub(crate) fn note_password(&mut self, password: &Password) {
        prepend_if_new(&mut self.passwords, password);
    }

    /// Whether `text` is the person's subject, or a current or earlier name. It may be prefixed with `PROVIDER/`, as
    /// the history shows it.
    pub(crate) fn matches_name(&self, text: &str) -> bool {
        let (provider, subject) = self.login.split_once('/').unwrap_or_default();
        let matches = |text: &str| text == subject || self.names.iter().any(|name| name.eq_ignore_ascii_case(text));
        matches(text) || text.split_once('/').is_some_and(|(prefix, rest)| prefix == provider && matches(rest))
    }
}

/// Takes the place of the account for the records of its sub-users and roles, so that a sign-out never finds them.
pub(crate) fn local_scope(account: &str) -> String {
    format!("{account}.local")
}

pub(crate) fn user_login(user: &str) -> String {
    format!("user/{user}")
}

pub(crate) fn role_login(role: u64) -> String {
    format!("role/{role}")
}

fn prepend_if_new<T: Clone + PartialEq>(all: &mut Vec<T>, new: &T) {
    if !all.contains(new) {
        all.insert(0, new.clone());
        all.truncate(MAX_CREDENTIALS);
    }
}

fn key(prefix: &str, account: &str, login: &str) -> String {
    format!("{prefix}{account}/{}", hex::encode(Sha256::digest(login)))
}

pub(super) fn sign_out_key(account: &str, login: &str) -> String {
    key(SIGN_OUT_PREFIX, account, login)
}

/// The readable records of an account. An unreadable one must not prevent signing out somebody else.
pub(crate) async fn list(store: &dyn Store, account: &str) -> Result<Vec<Person>, Error> {
    let entries = store.range(&format!("{PERSON_PREFIX}{account}/")).await?.entries;
    let skip = |error: &Error| tracing::warn!(%error, "skipping an unreadable record of a sign-in");
    Ok(entries.iter().filter_map(|entry| decode_record(entry).inspect_err(skip).ok()).collect())
}

/// Creates or edits a record. Skips the write if the edit changes nothing.
pub(crate) async fn update(
    store: &dyn Store,
    account: &str,
    login: &str,
    edit: impl Fn(&mut Person),
) -> Result<(), Error> {
    let own_key = key(PERSON_PREFIX, account, login);
    retry_on_conflict(|| async {
        let entry = store.get(&own_key).await?;
        let before: Option<Person> = entry.as_ref().map(decode_record).transpose()?;
        let mut person = before.clone().unwrap_or_else(|| Person::new(login));
        edit(&mut person);
        if before.as_ref() == Some(&person) {
            return Ok(Some(()));
        }

        let mut txn = Txn::new().put(&own_key, encode_record(&person));
        if let Some(entry) = &entry {
            txn = txn.when(unchanged_precondition(entry));
        } else {
            txn = txn.when(Compare::absent(&own_key));
            for other in logins_to_evict(list(store, account).await?) {
                txn = txn.delete(key(PERSON_PREFIX, account, &other));
            }
        }
        Ok(store.txn(txn).await?.succeeded.then_some(()))
    })
    .await
}

/// The logins to evict to make room for a new one. Jobs go before people, then logins without credentials, then the
/// least recently seen.
fn logins_to_evict(mut all: Vec<Person>) -> Vec<String> {
    // Two at a time, so that a surplus from concurrent sign-ins shrinks again.
    let count = (all.len() + 1).saturating_sub(MAX_PEOPLE).min(2);
    let has_access = |person: &Person| !person.credentials.is_empty() || !person.passwords.is_empty();
    all.sort_by_key(|person| (!person.names.is_empty(), has_access(person), person.seen_at));
    all.into_iter().take(count).map(|person| person.login).collect()
}

/// Ends the person's sessions in `account`. `id` must be random and not 0.
pub(crate) async fn sign_out(
    store: &dyn Store,
    account: &str,
    person: &Person,
    id: u64,
    now: Timestamp,
) -> Result<(), Error> {
    let issued_until = now.as_second().max(person.issued_ahead.unwrap_or_default());
    let record = SignOut { id, issued_until };
    store.txn(Txn::new().put(sign_out_key(account, &person.login), encode_record(&record))).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_make_room_before_people() {
        let named = |number| Person { names: vec!["ann".to_owned()], ..Person::new(&format!("company/{number}")) };
        let mut all: Vec<Person> = (1..MAX_PEOPLE).map(named).collect();
        assert_eq!(logins_to_evict(all.clone()), [""; 0]);

        all.push(Person { seen_at: Timestamp::MAX, ..Person::new("ci/branch") });
        assert_eq!(logins_to_evict(all), ["ci/branch"]);
    }

    #[test]
    fn second_sign_in_of_a_day_changes_nothing() {
        let morning = Timestamp::constant(1_800_000_000, 0);
        let noon = morning + SignedDuration::from_hours(4);
        let mut person = Person::new("company/1");
        person.note_sign_in(Some("ann"), Some(morning.as_second()), morning);

        let before = person.clone();
        person.note_sign_in(Some("ann"), Some(noon.as_second()), noon);
        assert_eq!(person, before);
    }
}
