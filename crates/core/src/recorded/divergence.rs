//! Members that applied the same log and hold different data. See `docs/design/membership.md#members-that-differ`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::report::reason::{Fact, Reason};

/// Two members, by ID, whose revisions differed when they were last compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Difference {
    /// The voter with the lower revision.
    pub behind: u64,
    /// The member with the higher one.
    pub ahead: u64,
}

/// The result of comparing the members' users after an upgrade. etcd 3.5 proposes only a password's hash, which 3.4
/// stores as an empty password.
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
