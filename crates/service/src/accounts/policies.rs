//! Stores policies and attaches them to sub-users.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use cetcd_core::Entropy;
use cetcd_identity::{NamedPolicy, Policy, Preset};
use cetcd_store::{Entry, Store, Txn};
use jiff::Timestamp;

use super::change::{retry_on_conflict, unchanged_precondition};
use super::record::{Attached, POLICY_PREFIX, PolicyRecord, account_key, decode_record, encode_record, policy_key};
use super::users::{self, change_profile};
use crate::Error;

/// How many policies of its own an account may have.
pub const MAX_POLICIES: usize = 1000;

/// How many policies may be attached to a user or role.
pub const MAX_ATTACHED_POLICIES: usize = 50;

/// The first ID of a custom policy. Lower IDs belong to presets.
const FIRST_CUSTOM_ID: u64 = 100_000;

/// The presets with their parsed documents, by ID.
static PRESETS: LazyLock<BTreeMap<u64, (Preset, Arc<NamedPolicy>)>> = LazyLock::new(|| {
    let all = cetcd_identity::presets().into_iter();
    // The tests of the presets read every document.
    all.map(|preset| {
        let named = NamedPolicy::new(preset.name, Policy::parse(&preset.document).ok());
        (preset.id, (preset, Arc::new(named)))
    })
    .collect()
});

/// A policy with its document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyInfo {
    /// Its ID.
    pub id: u64,
    /// Its name, which no other policy of the account has.
    pub name: String,
    /// Its description.
    pub description: String,
    /// The policy document, as it was written.
    pub document: String,
    /// When it was created and last changed. `None` for a preset.
    pub written: Option<(Timestamp, Timestamp)>,
}

impl From<&Preset> for PolicyInfo {
    fn from(preset: &Preset) -> Self {
        let Preset { id, name, description, document } = preset.clone();
        Self { id, name: name.to_owned(), description: description.en.to_owned(), document, written: None }
    }
}

impl From<PolicyRecord> for PolicyInfo {
    fn from(record: PolicyRecord) -> Self {
        let PolicyRecord { id, name, description, document, created_at, updated_at, .. } = record;
        Self { id, name, description, document, written: Some((created_at, updated_at)) }
    }
}

impl PolicyInfo {
    /// Translates the description of a preset.
    #[must_use]
    pub fn in_language(mut self, language: cetcd_api::Language) -> Self {
        if let Some((preset, _)) = PRESETS.get(&self.id) {
            language.select(preset.description).clone_into(&mut self.description);
        }
        self
    }

    /// CAM's name for the policy type: `User` for a custom policy, `QCS` for a preset.
    pub fn kind(&self) -> &'static str {
        if self.written.is_some() { "User" } else { "QCS" }
    }
}

/// The changes to a policy. Absent fields keep their value.
#[derive(Debug, Clone, Default)]
pub struct PolicyChange {
    /// Its name.
    pub name: Option<String>,
    /// Its description.
    pub description: Option<String>,
    /// The policy document.
    pub document: Option<String>,
}

/// A preset, ready to be evaluated.
pub(crate) fn preset(id: u64) -> Option<Arc<NamedPolicy>> {
    PRESETS.get(&id).map(|(_, named)| Arc::clone(named))
}

/// A stored policy, ready to be evaluated.
pub(super) fn parse_stored_policy(record: &PolicyRecord) -> Result<Arc<NamedPolicy>, Error> {
    Ok(Arc::new(NamedPolicy::new(record.name.as_str(), Some(Policy::parse(&record.document)?))))
}

/// The presets and the account's own policies, by ID.
pub async fn list(store: &dyn Store, account: &str) -> Result<Vec<PolicyInfo>, Error> {
    let range = store.range(&format!("{POLICY_PREFIX}{account}/")).await?;
    let own = range.entries.iter().map(|entry| decode_record::<PolicyRecord>(entry).map(PolicyInfo::from));
    let mut all: Vec<_> = PRESETS.values().map(|(preset, _)| Ok(preset.into())).chain(own).collect::<Result<_, _>>()?;
    all.sort_by_key(|policy| policy.id);
    Ok(all)
}

/// One policy.
pub async fn get(store: &dyn Store, account: &str, id: u64) -> Result<PolicyInfo, Error> {
    match PRESETS.get(&id) {
        Some((preset, _)) => Ok(preset.into()),
        None => Ok(load_record(store, account, id).await?.1.into()),
    }
}

/// Writes a policy and returns its ID.
pub async fn create(
    store: &dyn Store,
    entropy: &dyn Entropy,
    account: &str,
    name: &str,
    description: &str,
    document: &str,
    now: Timestamp,
) -> Result<u64, Error> {
    Policy::parse(document)?;
    retry_on_conflict(|| async {
        // Each creation rewrites the account's record, so concurrent ones conflict and see each other's names.
        let alone = unique_name_txn(store, account).await?;
        let others = list(store, account).await?;
        require_unused_name(&others, name)?;
        if others.len() - PRESETS.len() >= MAX_POLICIES {
            return Err(Error::TooMany { what: "policies", most: MAX_POLICIES });
        }
        let record = PolicyRecord {
            account: account.to_owned(),
            id: entropy.number_in_range(FIRST_CUSTOM_ID..1 << 31),
            name: name.to_owned(),
            description: description.to_owned(),
            document: document.to_owned(),
            created_at: now,
            updated_at: now,
        };
        let txn = alone.create(record.key(), encode_record(&record));
        Ok(store.txn(txn).await?.succeeded.then_some(record.id))
    })
    .await
}

/// Changes a policy. The change applies at once wherever the policy is attached.
pub async fn update(
    store: &dyn Store,
    account: &str,
    id: u64,
    change: &PolicyChange,
    now: Timestamp,
) -> Result<(), Error> {
    if let Some(document) = &change.document {
        Policy::parse(document)?;
    }
    retry_on_conflict(|| async {
        let alone = unique_name_txn(store, account).await?;
        let (entry, mut record) = load_record(store, account, id).await?;
        if let Some(name) = change.name.as_ref().filter(|name| **name != record.name) {
            require_unused_name(&list(store, account).await?, name)?;
            record.name.clone_from(name);
        }
        record.description = change.description.clone().unwrap_or(record.description);
        record.document = change.document.clone().unwrap_or(record.document);
        record.updated_at = now;
        let txn = alone.when(unchanged_precondition(&entry)).put(&entry.key, encode_record(&record));
        Ok(store.txn(txn).await?.succeeded.then_some(()))
    })
    .await
}

/// Deletes all of these policies, or none. They stop applying at once.
pub async fn delete(store: &dyn Store, account: &str, ids: &[u64]) -> Result<(), Error> {
    let mut txn = Txn::new();
    for id in ids.iter().collect::<BTreeSet<_>>() {
        txn = txn.delete(load_record(store, account, *id).await?.0.key);
    }
    // No precondition is needed: they are deleted even if they have changed meanwhile.
    store.txn(txn).await?;
    Ok(())
}

/// Attaches a policy to a sub-user. Idempotent.
pub async fn attach(store: &dyn Store, account: &str, user: &str, id: u64, now: Timestamp) -> Result<(), Error> {
    let present = existing_ids_including(store, account, id).await?;
    change_profile(store, account, user, |profile| {
        add_attachment(&mut profile.policies, &present, Attached { policy: id, at: now })
    })
    .await
}

/// The IDs of all existing policies. Fails if `id` is not among them.
pub(super) async fn existing_ids_including(store: &dyn Store, account: &str, id: u64) -> Result<Vec<u64>, Error> {
    let present: Vec<u64> = list(store, account).await?.iter().map(|policy| policy.id).collect();
    if present.contains(&id) { Ok(present) } else { Err(Error::NoSuchPolicy { account: account.to_owned(), id }) }
}

/// Describes attached policies, each with the time of its attachment. Deleted ones are left out.
pub(super) async fn describe_attached(
    store: &dyn Store,
    account: &str,
    attached: &[(u64, Timestamp)],
) -> Result<Vec<(PolicyInfo, Timestamp)>, Error> {
    let all = list(store, account).await?;
    let find = |id: &u64| all.iter().find(|policy| policy.id == *id).cloned();
    Ok(attached.iter().filter_map(|(id, at)| Some((find(id)?, *at))).collect())
}

/// Adds a policy to the attached ones. Those that are no longer `present` are dropped first, to make room.
pub(super) fn add_attachment(policies: &mut Vec<Attached>, present: &[u64], new: Attached) -> Result<(), Error> {
    policies.retain(|attached| present.contains(&attached.policy));
    if policies.iter().any(|attached| attached.policy == new.policy) {
        return Ok(());
    }
    if policies.len() >= MAX_ATTACHED_POLICIES {
        return Err(Error::TooMany { what: "attached policies", most: MAX_ATTACHED_POLICIES });
    }
    policies.push(new);
    Ok(())
}

/// Detaches a policy from a sub-user. Idempotent.
pub async fn detach(store: &dyn Store, account: &str, user: &str, id: u64) -> Result<(), Error> {
    get(store, account, id).await?;
    change_profile(store, account, user, |profile| {
        profile.policies.retain(|attached| attached.policy != id);
        Ok(())
    })
    .await
}

/// The policies of a sub-user, each with the time of its attachment.
pub async fn attached_to_user(
    store: &dyn Store,
    account: &str,
    user: &str,
) -> Result<Vec<(PolicyInfo, Timestamp)>, Error> {
    let found = users::get_user(store, account, user).await?;
    describe_attached(store, account, &found.policies).await
}

/// The sub-users that have a policy, each with the time of its attachment.
pub async fn users_with_policy(
    store: &dyn Store,
    account: &str,
    id: u64,
) -> Result<Vec<(users::UserInfo, Timestamp)>, Error> {
    get(store, account, id).await?;
    let all = users::list_users(store, account).await?.into_iter();
    let at = |user: &users::UserInfo| user.policies.iter().find(|(policy, _)| *policy == id).map(|(_, at)| *at);
    Ok(all.filter_map(|user| at(&user).map(|at| (user, at))).collect())
}

/// A transaction that fails if another user, policy or role of the account is given a name meanwhile.
pub(super) async fn unique_name_txn(store: &dyn Store, account: &str) -> Result<Txn, Error> {
    let no_such_account = || Error::NoSuchAccount { account: account.to_owned() };
    let entry = store.get(&account_key(account)).await?.ok_or_else(no_such_account)?;
    Ok(Txn::new().when(unchanged_precondition(&entry)).put(&entry.key, entry.value))
}

async fn load_record(store: &dyn Store, account: &str, id: u64) -> Result<(Entry, PolicyRecord), Error> {
    if let Some((preset, _)) = PRESETS.get(&id) {
        return Err(Error::PresetPolicy { name: preset.name.to_owned() });
    }
    let no_such_policy = || Error::NoSuchPolicy { account: account.to_owned(), id };
    let entry = store.get(&policy_key(account, id)).await?.ok_or_else(no_such_policy)?;
    let record = decode_record(&entry)?;
    Ok((entry, record))
}

fn require_unused_name(others: &[PolicyInfo], name: &str) -> Result<(), Error> {
    match others.iter().find(|other| other.name == name) {
        Some(other) => Err(Error::NameTaken { what: "policy", name: other.name.clone() }),
        None => Ok(()),
    }
}
