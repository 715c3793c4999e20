//! The recorded progress of the last upgrade.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    EtcdVersion,
    report::{
        condition::{Condition, Trait},
        finding::Finding,
        reason::Reason,
    },
};

/// The progress of the last upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub enum UpgradeState {
    /// No upgrade has begun.
    #[default]
    None,
    /// The snapshot before the upgrade was taken. It is taken only once.
    Secured(UpgradeSnapshot),
    /// A member did not serve with the new version. Another attempt takes a new snapshot.
    Abandoned(FailedUpgrade),
}

/// The stored form of `UpgradeState`.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(default)]
    upgrade_snapshot: Option<UpgradeSnapshot>,
    #[serde(default)]
    failed_upgrade: Option<FailedUpgrade>,
}

impl From<Stored> for UpgradeState {
    fn from(stored: Stored) -> Self {
        match (stored.upgrade_snapshot, stored.failed_upgrade) {
            // An earlier release kept the record of a failed upgrade when the next one began.
            (Some(snapshot), _) => Self::Secured(snapshot),
            (None, Some(failed)) => Self::Abandoned(failed),
            (None, None) => Self::None,
        }
    }
}

impl From<UpgradeState> for Stored {
    fn from(state: UpgradeState) -> Self {
        let (upgrade_snapshot, failed_upgrade) = match state {
            UpgradeState::None => (None, None),
            UpgradeState::Secured(snapshot) => (Some(snapshot), None),
            UpgradeState::Abandoned(failed) => (None, Some(failed)),
        };
        Self { upgrade_snapshot, failed_upgrade }
    }
}

/// An upgrade that was abandoned because a member did not serve with the new version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedUpgrade {
    /// The upgrade's number in [`Spec::upgrades`](crate::desired::instance::Requests::upgrades).
    pub upgrade: u64,
    /// The target version.
    pub version: EtcdVersion,
    /// The version that members were rolled back to. `None` if etcd cannot go back.
    pub back_to: Option<EtcdVersion>,
    /// What went wrong, with which member, and what was done about it.
    #[serde(flatten)]
    pub reason: Reason,
    /// When it was abandoned.
    pub at: Timestamp,
    /// Whether all members have served with the target version since, so that the upgrade is done after all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_healed: bool,
}

impl FailedUpgrade {
    /// The finding for `UpgradeSucceeded`. It is as severe as any outage in `others` that has lasted since the upgrade.
    pub fn finding(&self, others: &[Condition]) -> Finding {
        if self.is_healed {
            return Finding::new(true, Reason::default()).since(self.at);
        }

        let left =
            others.iter().filter(|other| !other.holds && other.kind.has(Trait::Serving) && other.since <= self.at);
        let grade = left.map(Condition::severity).max();
        Finding::new(false, self.reason.clone()).with_severity(grade).since(self.at)
    }
}

/// A snapshot taken before an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeSnapshot {
    /// The version that was upgraded to.
    pub version: EtcdVersion,
    /// The upgrade's number in [`Spec::upgrades`](crate::desired::instance::Requests::upgrades). It is 0 if an earlier
    /// release took the snapshot.
    #[serde(default)]
    pub upgrade: u64,
    /// Its name among the backups. An earlier release stored its local path here.
    #[serde(alias = "path")]
    pub name: String,
    /// Its size in bytes.
    pub bytes: u64,
    /// When it was taken.
    pub taken_at: Timestamp,
    /// The newest version that a member ran then. Only a downgrade records it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_with: Option<EtcdVersion>,
}
