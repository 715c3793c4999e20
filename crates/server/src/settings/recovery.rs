//! The `[recovery]` settings: recovery from a lost quorum, and the retention of quarantined data.

use jiff::SignedDuration;
use serde::Deserialize;

/// Recovery from a lost quorum.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Recovery {
    /// Who starts a recovery from a lost quorum.
    pub policy: RecoveryPolicy,
    /// Days that the data of a replaced member is kept in quarantine. It is deleted earlier if the disk is nearly full
    /// (see `monitor.low_disk_mib`). It stays as long as its instance if it may contain writes that the cluster has lost.
    /// The final snapshot and the quarantined data of a deleted instance are kept for these days too. Only days on
    /// which the service runs count, so a wrong clock deletes nothing.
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
