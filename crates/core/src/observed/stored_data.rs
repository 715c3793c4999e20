//! The position and the users of a member's data, as read from its files.

use serde::{Deserialize, Serialize};

use crate::{base::log_end::LogEnd, security::users::UserTable};

/// The facts that a restore needs about the data that it replaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredData {
    /// The ID of its cluster.
    pub cluster_id: u64,
    /// The last entry in its WAL.
    pub log_end: LogEnd,
    /// The revision of the keys in its database.
    pub revision: i64,
    /// Whether its WAL may have writes to keys that its database lacks.
    pub has_unapplied_writes: bool,
    /// The users and roles in its database.
    pub users: UserTable,
}
