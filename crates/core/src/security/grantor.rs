//! Who granted access that outlasts their own, such as a client certificate or a snapshot share.

use serde::{Deserialize, Serialize};

/// The caller that granted access.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grantor {
    /// The numeric ID of the user, also if that user had assumed a role. Absent for an OIDC login.
    pub user: Option<String>,
    /// The ID of the assumed role.
    pub role: Option<u64>,
    /// `PROVIDER/SUBJECT` of an OIDC login. Earlier releases did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<String>,
    /// The caller's name at the time, as in the audit log.
    pub name: String,
}
