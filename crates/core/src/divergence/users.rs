//! Users that differ between members. etcd 3.5 proposes only a password's hash, which 3.4 stores as an empty password.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    EtcdVersion, Instance, Status,
    reason::{Fact, Reason},
};

/// A user as one member has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserCopy {
    /// Its roles, or `None` if the member has no such user.
    pub roles: Option<Vec<String>>,
    /// Whether it can log in with an empty password. `None` while authentication is off.
    pub has_empty_password: Option<bool>,
}

/// The result of comparing the members' users after an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct UserCheck {
    /// The number of the last upgrade after which all users were found equal.
    pub passed: Option<u64>,
    /// Users that differ, each with the members that accept an empty password for it.
    pub differing: BTreeMap<String, Vec<u32>>,
}

impl UserCheck {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Names the users that differ.
    pub fn describe(&self) -> Reason {
        let fact = |(name, ordinals): (&String, &Vec<u32>)| {
            let (name, ordinals) = (name.clone(), ordinals.clone());
            if ordinals.is_empty() { Fact::UserDiffers { name } } else { Fact::PasswordIsEmpty { name, ordinals } }
        };
        self.differing.iter().map(fact).collect()
    }
}

/// Whether members of 3.4 and 3.5 run side by side, or are about to. No password may be set then.
pub fn loses_passwords(instance: &Instance, status: &Status) -> bool {
    let hashes = |version: &EtcdVersion| version.at_least(3, 5);
    let planned = status.members.iter().map(|record| &record.run.version);
    let desired = (status.members.len() > 1).then(|| status.version(&instance.spec));
    let external = status.external_members().iter().filter_map(|member| member.version.as_ref());
    // A member's new version is recorded before its old process stops.
    let seen = status.members.iter().filter_map(|record| Some(hashes(&record.version.as_ref()?.parse().ok()?)));
    let all: Vec<bool> = planned.chain(desired).chain(external).map(hashes).chain(seen).collect();
    all.contains(&true) && all.contains(&false)
}
