//! The changes that give a restored cluster the users and roles of the cluster that it replaced.

use std::fmt;

use crate::security::users::{Bcrypt, ROOT, StoredPermission};

/// One change of a cluster's users or roles. Each can be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the description of a step also covers its fields")]
pub enum UserStep {
    /// Deletes the user.
    DeleteUser(String),
    /// Deletes the role, which also revokes it from its users.
    DeleteRole(String),
    /// Creates the role, or replaces its permissions.
    SetRole { name: String, permissions: Vec<StoredPermission> },
    /// Creates the user, with a password or for certificates only.
    AddUser { name: String, password: Option<Plain> },
    /// Sets the user's password.
    SetPassword { name: String, password: Plain },
    /// Sets the hash of the user's password. etcd before 3.5 ignores the hash, and would set an empty password.
    SetHash { name: String, hash: Bcrypt },
    /// Gives the user exactly these roles.
    SetRoles { name: String, roles: Vec<String> },
    /// Turns authentication on, and changes no password.
    EnableAuth,
}

impl UserStep {
    /// The user or the role that it changes. Turning authentication on concerns root.
    pub fn name(&self) -> &str {
        match self {
            Self::DeleteUser(name)
            | Self::DeleteRole(name)
            | Self::SetRole { name, .. }
            | Self::AddUser { name, .. }
            | Self::SetPassword { name, .. }
            | Self::SetHash { name, .. }
            | Self::SetRoles { name, .. } => name,
            Self::EnableAuth => ROOT,
        }
    }
}

/// A password in plain text.
#[derive(Clone, PartialEq, Eq)]
pub struct Plain(pub String);

impl fmt::Debug for Plain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Plain(redacted)")
    }
}
