//! The stored form of a snapshot's origin. An earlier release reads the final backup of a hibernation as a manual snapshot.

use serde::{Deserialize, Serialize};

use super::Origin;
use crate::EtcdVersion;

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum StoredOrigin {
    Manual {
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        before_hibernation: bool,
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
    Import,
}

impl From<Origin> for StoredOrigin {
    fn from(origin: Origin) -> Self {
        match origin {
            Origin::Manual => Self::Manual { before_hibernation: false },
            Origin::BeforeHibernation => Self::Manual { before_hibernation: true },
            Origin::Import => Self::Import,
            Origin::Policy { policy } => Self::Policy { policy },
            Origin::BeforeUpgrade { version } => Self::BeforeUpgrade { version },
            Origin::BeforeRestore { restore } => Self::BeforeRestore { restore },
        }
    }
}

impl From<StoredOrigin> for Origin {
    fn from(stored: StoredOrigin) -> Self {
        match stored {
            StoredOrigin::Manual { before_hibernation: false } => Self::Manual,
            StoredOrigin::Manual { before_hibernation: true } => Self::BeforeHibernation,
            StoredOrigin::Import => Self::Import,
            StoredOrigin::Policy { policy } => Self::Policy { policy },
            StoredOrigin::BeforeUpgrade { version } => Self::BeforeUpgrade { version },
            StoredOrigin::BeforeRestore { restore } => Self::BeforeRestore { restore },
        }
    }
}
