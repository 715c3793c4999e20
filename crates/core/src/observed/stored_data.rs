//! The position and the users of a member's data, as read from its files.

use serde::{Deserialize, Serialize};

use crate::{base::log_end::LogEnd, recorded::deletion::DataEnd, security::users::UserTable};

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

impl From<&StoredData> for DataEnd {
    fn from(data: &StoredData) -> Self {
        let has_users = !data.users.users.is_empty() || !data.users.roles.is_empty() || data.users.revision > 1;
        let revision = (!data.has_unapplied_writes && !has_users).then_some(data.revision);
        Self { cluster_id: data.cluster_id, index: data.log_end.index, revision }
    }
}
