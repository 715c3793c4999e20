//! A request to delete an instance and keep its data. See `docs/design/backups.md#final-snapshots`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::desired::instance::{Requests, Spec};

/// A deletion that saves the data first. The controller sets [`Requests::deleting`] afterwards, because a control plane
/// that does not know this request would remove the members at once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    /// The generation of the request.
    pub generation: u64,
    /// When it was accepted.
    pub requested_at: Timestamp,
    /// The snapshot that the owner asked for, which is stored and verified. With it, nothing expires, and a failure to
    /// save later writes withdraws the deletion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_snapshot: Option<String>,
}

impl Requests {
    /// The accepted deletion, while it still saves the data.
    pub fn pending_deletion(&self) -> Option<&Deletion> {
        self.deletion.as_deref().filter(|_| !self.deleting)
    }

    /// Whether a deletion was accepted. Its data may still be being saved.
    pub fn is_being_deleted(&self) -> bool {
        self.deleting || self.deletion.is_some()
    }
}

impl Spec {
    /// The accepted deletion, unless the owner has given up the data or the backups.
    pub fn deletion_keeping_data(&self) -> Option<&Deletion> {
        self.requests.deletion.as_deref().filter(|_| !self.meta.delete_backups)
    }
}
