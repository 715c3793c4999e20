//! The stored form of a snapshot's origin. An earlier release reads the final backup of a hibernation or a deletion, an
//! imported snapshot and a snapshot before a drain as a manual snapshot.

use serde::{Deserialize, Serialize};

use super::Origin;
use crate::EtcdVersion;

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum StoredOrigin {
    Manual {
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        before_hibernation: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        imported: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        before_drain: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        before_deletion: bool,
    },
    Policy {
        policy: String,
    },
    BeforeUpgrade {
        version: EtcdVersion,
    },
    BeforeRestore {
        restore: String,
    },
}

impl From<Origin> for StoredOrigin {
    fn from(origin: Origin) -> Self {
        match origin {
            Origin::Manual
            | Origin::BeforeHibernation
            | Origin::Import
            | Origin::BeforeDrain
            | Origin::BeforeDeletion => Self::Manual {
                before_hibernation: origin == Origin::BeforeHibernation,
                imported: origin == Origin::Import,
                before_drain: origin == Origin::BeforeDrain,
                before_deletion: origin == Origin::BeforeDeletion,
            },
            Origin::Policy { policy } => Self::Policy { policy },
            Origin::BeforeUpgrade { version } => Self::BeforeUpgrade { version },
            Origin::BeforeRestore { restore } => Self::BeforeRestore { restore },
        }
    }
}

impl From<StoredOrigin> for Origin {
    fn from(stored: StoredOrigin) -> Self {
        match stored {
            StoredOrigin::Manual { before_hibernation: true, .. } => Self::BeforeHibernation,
            StoredOrigin::Manual { imported: true, .. } => Self::Import,
            StoredOrigin::Manual { before_drain: true, .. } => Self::BeforeDrain,
            StoredOrigin::Manual { before_deletion: true, .. } => Self::BeforeDeletion,
            StoredOrigin::Manual { .. } => Self::Manual,
            StoredOrigin::Policy { policy } => Self::Policy { policy },
            StoredOrigin::BeforeUpgrade { version } => Self::BeforeUpgrade { version },
            StoredOrigin::BeforeRestore { restore } => Self::BeforeRestore { restore },
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    #[test]
    fn new_origins_are_stored_as_manual() {
        for (origin, stored) in [
            (Origin::Manual, json!({"kind": "manual"})),
            (Origin::BeforeHibernation, json!({"kind": "manual", "before_hibernation": true})),
            (Origin::BeforeDrain, json!({"kind": "manual", "before_drain": true})),
            (Origin::BeforeDeletion, json!({"kind": "manual", "before_deletion": true})),
            (Origin::Import, json!({"kind": "manual", "imported": true})),
        ] {
            assert_eq!(serde_json::to_value(&origin).unwrap(), stored);
            assert_eq!(serde_json::from_value::<Origin>(stored).unwrap(), origin);
        }
    }
}
