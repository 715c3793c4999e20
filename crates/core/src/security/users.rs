//! etcd's users and roles, as its database stores them.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

/// The name of etcd's superuser, and of its role.
pub const ROOT: &str = "root";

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

/// The hash of a password, in bcrypt's text form.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bcrypt(pub String);

impl fmt::Debug for Bcrypt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Bcrypt(redacted)")
    }
}
