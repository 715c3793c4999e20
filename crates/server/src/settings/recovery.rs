//! What is done where a cluster lost its quorum.

use jiff::SignedDuration;
use serde::Deserialize;

/// What is done where a cluster lost its quorum.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Recovery {
    /// What decides that a cluster continues without a quorum.
    pub policy: RecoveryPolicy,
    /// Days that the data of a replaced member is kept in quarantine. It goes earlier where less than a tenth of the disk
    /// and less than 10 GiB are free, and never where it may hold what a cluster lost.
    pub quarantine_days: u32,
}

impl Default for Recovery {
    fn default() -> Self {
        Self { policy: RecoveryPolicy::default(), quarantine_days: 7 }
    }
}

impl Recovery {
    /// How long the data of a replaced member is kept.
    pub fn quarantine_retention(&self) -> SignedDuration {
        SignedDuration::from_hours(i64::from(self.quarantine_days) * 24)
    }
}

/// What decides that a cluster continues without a quorum.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum RecoveryPolicy {
    /// An operator starts recovery with `cetcd recover` or RecoverEtcdInstance.
    #[default]
    Manual,
    /// The server starts recovery if no restart can bring the quorum back.
    Automatic,
}
