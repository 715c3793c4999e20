//! etcd's users and roles, as its database stores them.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

/// The name of etcd's superuser, and of its role.
pub const ROOT: &str = "root";

/// The unknown user as whom cetcd logs in to find out whether authentication is on. etcd logs a warning each time.
pub const AUTH_PROBE_USER: &str = "cetcd-asks-whether-auth-is-on";

/// A cluster's users and roles.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UserTable {
    /// Whether authentication is on.
    pub auth_enabled: bool,
    /// etcd's count of the changes to users and roles.
    pub revision: u64,
    /// The users, by name.
    pub users: BTreeMap<String, StoredUser>,
    /// The permissions of each role, sorted by range, with one for each range.
    pub roles: BTreeMap<String, Vec<StoredPermission>>,
}

/// A user of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct StoredUser {
    /// Absent if only a certificate can authenticate the user.
    pub password: Option<Bcrypt>,
    /// The names of its roles, sorted.
    pub roles: Vec<String>,
}

/// A role's access to a range of keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredPermission {
    /// The first key.
    pub from: Vec<u8>,
    /// The end of the range, as etcd writes it.
    pub to: Vec<u8>,
    /// Whether it allows reading.
    pub reads: bool,
    /// Whether it allows writing.
    pub writes: bool,
}

impl StoredPermission {
    /// The first key after the range. `None` if the range has no end.
    fn end(&self) -> Option<Vec<u8>> {
        match self.to.as_slice() {
            [] => Some([self.from.as_slice(), &[0]].concat()),
            [0] => None,
            to => Some(to.to_vec()),
        }
    }

    fn ends_within(&self, other: &Self) -> bool {
        other.end().is_none_or(|limit| self.end().is_some_and(|end| end <= limit))
    }

    /// Whether it allows everything that `other` allows.
    pub fn covers(&self, other: &Self) -> bool {
        let has_operations = self.reads >= other.reads && self.writes >= other.writes;
        has_operations && self.from <= other.from && other.ends_within(self)
    }

    /// The access that both allow, if there is any.
    pub fn intersection(&self, other: &Self) -> Option<Self> {
        let from = self.from.clone().max(other.from.clone());
        let shorter = if self.ends_within(other) { self } else { other };
        let has_keys = shorter.end().is_none_or(|end| from < end);

        let reads = self.reads && other.reads;
        let writes = self.writes && other.writes;
        (has_keys && (reads || writes)).then(|| Self { from, to: shorter.to.clone(), reads, writes })
    }
}

/// Merges the permissions for the same range, because etcd keeps only one of them, and sorts the result.
pub fn merge_permissions(all: impl IntoIterator<Item = StoredPermission>) -> Vec<StoredPermission> {
    let mut ranges: BTreeMap<(Vec<u8>, Vec<u8>), (bool, bool)> = BTreeMap::new();
    for permission in all {
        let (reads, writes) = ranges.entry((permission.from, permission.to)).or_default();
        *reads |= permission.reads;
        *writes |= permission.writes;
    }
    ranges.into_iter().map(|((from, to), (reads, writes))| StoredPermission { from, to, reads, writes }).collect()
}

/// The hash of a password, in bcrypt's text form.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bcrypt(pub String);

impl fmt::Debug for Bcrypt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Bcrypt(redacted)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permission((access, from, to): (&str, &str, &str)) -> StoredPermission {
        StoredPermission { from: from.into(), to: to.into(), reads: access.contains('r'), writes: access.contains('w') }
    }

    #[test]
    fn intersection_has_only_common_keys_and_operations() {
        for (one, other, common) in [
            (("r", "/a", "/b"), ("rw", "/", "0"), Some(("r", "/a", "/b"))),
            (("r", "/a", ""), ("r", "/a", "/b"), Some(("r", "/a", ""))),
            (("r", "/a", "\0"), ("r", "\0", "\0"), Some(("r", "/a", "\0"))),
            (("rw", "/a", "/c"), ("w", "/b", "\0"), Some(("w", "/b", "/c"))),
            (("r", "/a", "/b"), ("w", "/a", "/b"), None),
            (("r", "/b", ""), ("r", "/a", "/b"), None),
            (("r", "/a", ""), ("r", "/ab", ""), None),
        ] {
            let one = permission(one);
            let other = permission(other);
            let common = common.map(permission);
            assert_eq!(one.intersection(&other), common);
            assert_eq!(other.intersection(&one), common);
            assert_eq!(other.covers(&one), common.as_ref() == Some(&one));
        }
    }
}
