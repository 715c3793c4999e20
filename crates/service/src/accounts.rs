//! Accounts, their users, key pairs and policies, which decide who may call the API and what they may do.
//!
//! An account owns resources. Its root user has the account's number and may do everything. Other users are sub-users,
//! and may do what their own and their groups' policies allow. A user has at most [`MAX_KEYS_PER_USER`] key pairs, so
//! that one can be replaced while the other works.
//!
//! The records are in the metadata store under `auth/`, with the secret keys sealed. [`keys`], [`users`], [`groups`],
//! [`roles`] and [`policies`] change them. [`Accounts`] is the in-memory view that requests are checked against.
//! Temporary key pairs ([`session`]) are not stored.

mod change;
pub(crate) mod ended;
pub mod grant;
pub mod groups;
pub mod keys;
pub mod last_used;
pub(crate) mod people;
pub mod policies;
mod record;
pub mod review;
pub mod roles;
pub mod session;
pub mod sources;
pub mod users;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use cetcd_identity::NamedPolicy;
use cetcd_store::{Entry, EventKind, Store, seal::Sealer};
use jiff::Timestamp;
use secrecy::SecretString;
use tokio_util::sync::CancellationToken;

pub use keys::{KeyInfo, NewKey};
use last_used::LastUseRecorder;
use people::{SIGN_OUT_PREFIX, SignOut};
use record::{
    ACCOUNT_PREFIX, AUTH_PREFIX, AccountRecord, Attached, GROUP_PREFIX, GroupRecord, KEY_PREFIX, KeyRecord,
    POLICY_PREFIX, PROFILE_PREFIX, ProfileRecord, ROLE_PREFIX, RoleRecord,
};
pub use session::Session;
pub use sources::{Refusal, Sources};

use crate::Error;

/// How many key pairs a user may have.
pub const MAX_KEYS_PER_USER: usize = 2;

/// The account that is created at the first start.
pub const ROOT_ACCOUNT: &str = "100000000001";

/// The number of attempts for a change that conflicts with others.
const MAX_CONFLICT_ATTEMPTS: usize = 16;

/// A key pair, as used to authenticate requests. `Debug` does not show the secret.
#[derive(Debug, Clone)]
pub struct KeyPair {
    /// The public half.
    pub secret_id: Arc<str>,
    /// The secret half.
    pub secret_key: SecretString,
    /// The account that the user belongs to.
    pub account: Arc<str>,
    /// The user who owns the key. The root user has the account's number.
    pub user: Arc<str>,
    /// Whether it may be used.
    pub enabled: bool,
    /// The session, if this is a temporary key pair.
    pub session: Option<Arc<Session>>,
}

impl KeyPair {
    /// The key by which per-user limits count this key pair's holder within the account.
    pub fn limit_key(&self) -> std::borrow::Cow<'_, str> {
        session::limit_key(&self.user, self.session.as_deref())
    }

    /// The placeholder for an unsigned request. Limits count it by its source address.
    pub fn anonymous(source: IpAddr) -> Self {
        Self {
            secret_id: "".into(),
            secret_key: SecretString::default(),
            account: "".into(),
            user: source.to_string().into(),
            enabled: true,
            session: None,
        }
    }
}

/// A user's permissions.
#[derive(Debug, Clone)]
pub enum Rights {
    /// Everything: it is the account's root user.
    Root,
    /// Whatever these policies allow.
    Policies(Vec<Arc<NamedPolicy>>),
    /// Nothing, because the account is disabled or refuses the source address.
    Refused(Refusal),
}

/// Looks up key pairs and permissions for the gateway. Every request makes a lookup, so none may block.
pub trait Credentials: Send + Sync + 'static {
    /// The key pair with this SecretId.
    fn find(&self, secret_id: &str) -> Option<Arc<KeyPair>>;

    /// The temporary key pair with this SecretId, if `token` belongs to it. It may have expired.
    fn find_temporary(&self, secret_id: &str, token: &str) -> Option<Arc<KeyPair>>;

    /// The current permissions of the key's user, for a request from `source`.
    fn rights(&self, pair: &KeyPair, source: IpAddr) -> Rights;

    /// Whether `session` was not ended. If it has a role, the role must also still trust the user or login that assumed
    /// it, and that login must not have been signed out.
    fn is_trusted(&self, session: &Session, now: Timestamp) -> bool;

    /// Records that a request was signed with the key pair.
    fn record_use(&self, _pair: &KeyPair, _now: Timestamp) {}

    /// The name for the `user` of a key pair: `root`, a sub-user's name, or `role/NAME:session`. `None` if it is unknown.
    fn user_name(&self, _account: &str, _user: &str) -> Option<String> {
        None
    }
}

/// All accounts, in memory, kept up to date by the store's watch.
pub struct Accounts {
    store: Arc<dyn Store>,
    sealer: Sealer,
    known: RwLock<AccountCache>,
    last_used: LastUseRecorder,
}

/// The decoded records, by their keys in the store.
#[derive(Default)]
struct AccountCache {
    /// The store revision that they reflect.
    revision: u64,
    pairs: HashMap<String, Arc<KeyPair>>,
    accounts: HashMap<String, AccountRecord>,
    profiles: HashMap<String, ProfileRecord>,
    groups: HashMap<String, GroupRecord>,
    roles: HashMap<String, RoleRecord>,
    policies: HashMap<String, Arc<NamedPolicy>>,
    sign_outs: HashMap<String, SignOut>,
}

impl std::fmt::Debug for Accounts {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Accounts").finish_non_exhaustive()
    }
}

impl Credentials for Accounts {
    fn find(&self, secret_id: &str) -> Option<Arc<KeyPair>> {
        self.known.read().unwrap_or_else(PoisonError::into_inner).pairs.get(&record::secret_id_key(secret_id)).cloned()
    }

    fn find_temporary(&self, secret_id: &str, token: &str) -> Option<Arc<KeyPair>> {
        session::open_token(&self.sealer, secret_id, token, |issuer| self.find(issuer)).map(Arc::new)
    }

    fn rights(&self, pair: &KeyPair, source: IpAddr) -> Rights {
        let Some((session, role)) = pair.session.as_ref().and_then(|session| Some((session, session.role.as_ref()?)))
        else {
            return self.rights_of_user(&pair.account, &pair.user, source);
        };
        // The user who assumed the role may belong to another account, which must allow the request too.
        let issuing_key = session.issuer.as_deref().map(|issuer| self.find(issuer));
        let issuing_key = match issuing_key {
            Some(Some(issuing_key)) => self
                .known
                .read()
                .unwrap_or_else(PoisonError::into_inner)
                .check_account_access(&issuing_key.account, source),
            Some(None) => Err(Refusal::Disabled),
            // The role was assumed through an identity provider.
            None => Ok(()),
        };
        issuing_key.map_or_else(Rights::Refused, |()| self.rights_of_role(&role.account, role.id, source))
    }

    fn is_trusted(&self, session: &Session, now: Timestamp) -> bool {
        if self.known.read().unwrap_or_else(PoisonError::into_inner).sign_outs.contains_key(&ended::key(session)) {
            return false;
        }
        let Some(role) = &session.role else { return true };
        let sign_out = role.login.as_ref().and_then(|login| self.last_sign_out(&role.account, login));
        if sign_out.is_some_and(|sign_out| role.last_sign_out != Some(sign_out.id)) {
            return false;
        }

        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        // A deleted role has no policies, so `rights` denies everything to its sessions.
        let Some(record) = known.roles.get(&record::role_key(&role.account, role.id)) else { return true };
        match &role.grant {
            Some(grant) => grant.is_allowed_by(&record.trust, now),
            None => record.trust_unchanged_during_session(session.expires),
        }
    }

    fn record_use(&self, pair: &KeyPair, now: Timestamp) {
        // A temporary key pair expires by itself, so nobody needs to know its last use.
        if pair.session.is_none() {
            self.last_used.record_use(&self.store, &pair.secret_id, now);
        }
    }

    fn user_name(&self, account: &str, user: &str) -> Option<String> {
        if user == account {
            return Some("root".to_owned());
        }
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        if let Some((role, session)) = user.split_once(':') {
            let role = known.roles.get(&record::role_key(account, role.parse().ok()?))?;
            return Some(format!("role/{}:{session}", role.name));
        }
        let name = &known.profiles.get(&record::profile_key(account, user))?.name;
        // A sub-user may have any name. Its requests must not pass for those of the root user or of a role.
        let is_ambiguous = name.eq_ignore_ascii_case("root") || name.contains('/');
        Some(if is_ambiguous { format!("user/{name}") } else { name.clone() })
    }
}

impl Accounts {
    /// The current permissions of an account's user, for a request from `source`.
    pub(crate) fn rights_of_user(&self, account: &str, user: &str, source: IpAddr) -> Rights {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        if let Err(refusal) = known.check_account_access(account, source) {
            return Rights::Refused(refusal);
        }
        if user == account {
            return Rights::Root;
        }
        let Some(profile) = known.profiles.get(&record::profile_key(account, user)) else {
            return Rights::Policies(Vec::new());
        };
        let groups = profile.groups.iter().filter_map(|id| known.groups.get(&record::group_key(account, *id)));
        let attached = groups.flat_map(|group| &group.policies).chain(&profile.policies);
        Rights::Policies(known.policies(account, attached))
    }

    /// The current permissions of a role's sessions, for a request from `source`.
    pub(crate) fn rights_of_role(&self, account: &str, id: u64, source: IpAddr) -> Rights {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        if let Err(refusal) = known.check_account_access(account, source) {
            return Rights::Refused(refusal);
        }
        let record = known.roles.get(&record::role_key(account, id));
        Rights::Policies(known.policies(account, record.into_iter().flat_map(|role| &role.policies)))
    }

    /// The last sign-out of `PROVIDER/SUBJECT` from an account.
    pub(crate) fn last_sign_out(&self, account: &str, login: &str) -> Option<SignOut> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        known.sign_outs.get(&people::sign_out_key(account, login)).copied()
    }

    /// The name of a role, unless it was deleted.
    pub(crate) fn role_name(&self, account: &str, id: u64) -> Option<String> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        known.roles.get(&record::role_key(account, id)).map(|role| role.name.clone())
    }

    /// The number of accounts, including disabled ones.
    pub(crate) fn count(&self) -> usize {
        self.known.read().unwrap_or_else(PoisonError::into_inner).accounts.len()
    }

    /// Reads all accounts, and watches for changes until `stop` or until the store is closed.
    pub async fn open(store: Arc<dyn Store>, sealer: Sealer, stop: CancellationToken) -> Result<Arc<Self>, Error> {
        let accounts = Self::load(store, sealer).await?;
        let follower = Arc::clone(&accounts);
        tokio::spawn(stop.run_until_cancelled_owned(async move { follower.watch_changes().await }));
        Ok(accounts)
    }

    /// Reads all accounts once. Later changes show only after [`refresh`](Self::refresh).
    pub async fn load(store: Arc<dyn Store>, sealer: Sealer) -> Result<Arc<Self>, Error> {
        // A read-only store must not keep all other users from being served.
        if let Err(error) = users::migrate_legacy_users(store.as_ref()).await {
            tracing::warn!(%error, "cannot migrate the users of an earlier release; their requests are denied until the next start");
        }
        let accounts =
            Arc::new(Self { store, sealer, known: RwLock::default(), last_used: LastUseRecorder::default() });
        accounts.refresh().await?;
        Ok(accounts)
    }

    /// Reloads everything, so that all earlier writes are visible.
    pub async fn refresh(&self) -> Result<(), Error> {
        let range = self.store.range(AUTH_PREFIX).await?;
        let mut read = AccountCache { revision: range.revision, ..AccountCache::default() };
        for entry in &range.entries {
            self.cache_record(&mut read, entry);
        }
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if known.revision <= read.revision {
            *known = read;
        }
        Ok(())
    }

    async fn watch_changes(&self) {
        const RETRY_DELAY: Duration = Duration::from_secs(1);
        loop {
            match self.apply_changes().await {
                Ok(()) | Err(cetcd_store::Error::Closed) => return,
                // A compaction needs no backoff, because the reload catches up.
                Err(cetcd_store::Error::Compacted { .. }) => {}
                Err(error) => {
                    tracing::warn!(%error, "the watch on the accounts failed; reloading all accounts");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
            while let Err(error) = self.refresh().await {
                tracing::warn!(%error, "cannot read the accounts; retrying");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Applies changes from the store's watch. Returns `Ok` only when the store is closed.
    async fn apply_changes(&self) -> cetcd_store::Result<()> {
        let from = self.known.read().unwrap_or_else(PoisonError::into_inner).revision + 1;
        let mut watch = self.store.watch(AUTH_PREFIX, from).await?;
        while let Some(event) = watch.next().await {
            let event = event?;
            let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
            // The events of one transaction share a revision, so skip only events that are older than the last refresh.
            if event.revision < known.revision {
                continue;
            }
            known.revision = event.revision;
            known.remove(event.key());
            if let EventKind::Put(entry) = &event.kind {
                self.cache_record(&mut known, entry);
            }
        }
        Ok(())
    }

    /// Adds a record to `known`. If the record is unreadable, its key, user or account is disabled, because the earlier
    /// version may have been revoked. An unreadable policy denies everything.
    fn cache_record(&self, known: &mut AccountCache, entry: &Entry) {
        let key = entry.key.clone();
        let taken = if key.starts_with(KEY_PREFIX) {
            KeyRecord::read(entry)
                .and_then(|record| record.unseal(&self.sealer))
                .map(|pair| drop(known.pairs.insert(key, Arc::new(pair))))
        } else if key.starts_with(ACCOUNT_PREFIX) {
            record::decode_record(entry).map(|account| drop(known.accounts.insert(key, account)))
        } else if key.starts_with(PROFILE_PREFIX) {
            record::decode_record(entry).map(|profile| drop(known.profiles.insert(key, profile)))
        } else if key.starts_with(GROUP_PREFIX) {
            record::decode_record(entry).map(|group| drop(known.groups.insert(key, group)))
        } else if key.starts_with(ROLE_PREFIX) {
            record::decode_record(entry).map(|role| drop(known.roles.insert(key, role)))
        } else if key.starts_with(SIGN_OUT_PREFIX) {
            let sign_out = record::decode_record::<SignOut>(entry);
            known.sign_outs.insert(key, *sign_out.as_ref().unwrap_or(&SignOut::UNREADABLE));
            sign_out.map(drop)
        } else if key.starts_with(POLICY_PREFIX) {
            let policy = record::decode_record(entry).and_then(|record| policies::parse_stored_policy(&record));
            let unreadable = || Arc::new(NamedPolicy::new(key.trim_start_matches(POLICY_PREFIX), None));
            let taken = policy.as_ref().map_or_else(|_| unreadable(), Arc::clone);
            known.policies.insert(key, taken);
            policy.map(drop)
        } else {
            Ok(())
        };
        if let Err(error) = taken {
            tracing::error!(%error, key = entry.key, "cannot load an account record");
        }
    }
}

impl AccountCache {
    /// Checks that the account's keys may be used from `source`. An unreadable account counts as disabled.
    fn check_account_access(&self, account: &str, source: IpAddr) -> Result<(), Refusal> {
        let found = self.accounts.get(&record::account_key(account)).filter(|found| !found.disabled);
        found.ok_or(Refusal::Disabled)?.sources.check(source)
    }

    /// The parsed policies among `attached`. Deleted ones are skipped.
    fn policies<'a>(&self, account: &str, attached: impl Iterator<Item = &'a Attached>) -> Vec<Arc<NamedPolicy>> {
        let find = |id| match policies::preset(id) {
            Some(preset) => Some(preset),
            None => self.policies.get(&record::policy_key(account, id)).cloned(),
        };
        attached.filter_map(|attached| find(attached.policy)).collect()
    }

    fn remove(&mut self, key: &str) {
        self.pairs.remove(key);
        self.accounts.remove(key);
        self.profiles.remove(key);
        self.groups.remove(key);
        self.roles.remove(key);
        self.policies.remove(key);
        self.sign_outs.remove(key);
    }
}
