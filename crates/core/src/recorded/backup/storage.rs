//! The buckets that new backups go to, and whether they accept them.

use std::{borrow::Borrow, collections::BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Policy;
use crate::{Instance, desired::policy::DEFAULT_POLICY};

/// The result of the latest storage probes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct StorageHealth {
    /// One entry for each bucket whose probe failed.
    pub failures: Vec<StorageFailure>,
    /// Set while the metadata store cannot be copied to a storage that accepts the probe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_copy: Option<CopyFailure>,
    /// Set while the backup folder is too small for the snapshots that the policies keep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shortage: Option<crate::recorded::backup::storage::Shortage>,
    /// Set while the service keeps its backups apart from those of the service that it may be a clone of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub possible_clone: Option<PossibleClone>,
    /// Since when the service, recovered from a copy of its store, has run without its former alert receivers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receiver_lost_at: Option<Timestamp>,
}

/// A service that may be a clone, and so has yielded `backup.url` to the other service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PossibleClone {
    /// When this was first reported.
    pub since: Timestamp,
    /// The location of its own backups.
    pub location: String,
}

/// A lasting failure to copy the metadata store to backup storage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyFailure {
    /// When the failure was first reported.
    pub since: Timestamp,
    /// The error of the latest attempt.
    pub reason: String,
}

/// A failed storage probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageFailure {
    /// The bucket named by `CosBucketName`, or `None` for the one in `backup.url`.
    pub bucket: Option<String>,
    /// When the probe first failed.
    pub since: Timestamp,
    /// The location and the error.
    pub reason: String,
    /// Whether only the deletion failed, so that backups can still be taken.
    pub writable: bool,
}

impl StorageHealth {
    /// The failure of one bucket's probe.
    pub fn failure(&self, bucket: Option<&str>) -> Option<&StorageFailure> {
        self.failures.iter().find(|failure| failure.bucket.as_deref() == bucket)
    }

    /// The failure that affects an instance's new backups.
    pub fn failure_for(&self, instance: &Instance, policies: &[impl Borrow<Policy>]) -> Option<&StorageFailure> {
        buckets_in_use(instance, policies).iter().find_map(|bucket| self.failure(bucket.as_deref()))
    }
}

/// Whether a name follows the rules that S3 and COS share. Such a name is also safe as a folder name.
pub fn is_bucket_name(name: &str) -> bool {
    (3..=63).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-._".contains(&byte))
        && name.as_bytes().first().is_some_and(u8::is_ascii_alphanumeric)
        && !name.contains("..")
}

/// The bucket for manual snapshots and for those taken before a change. A bucket named at creation follows the default
/// policy, because that is the only place where a wrong name can be corrected.
pub fn bucket_for_requests(instance: &Instance, policies: &[impl Borrow<Policy>]) -> Option<String> {
    let at_creation = instance.spec.cluster.backup.cos_bucket_name.as_ref()?;
    match policies.iter().map(Borrow::borrow).find(|policy| policy.name == DEFAULT_POLICY) {
        Some(policy) => policy.settings.cos_bucket_name.clone(),
        None => Some(at_creation.clone()),
    }
}

/// Every bucket that a new snapshot of the instance may go to.
pub fn buckets_in_use(instance: &Instance, policies: &[impl Borrow<Policy>]) -> BTreeSet<Option<String>> {
    let of_policies = policies.iter().map(|policy| policy.borrow().settings.cos_bucket_name.clone());
    of_policies.chain([bucket_for_requests(instance, policies)]).collect()
}

/// A backup folder that is too small.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shortage {
    /// When that was first predicted.
    pub since: Timestamp,
    /// The free bytes at which the warning clears.
    pub needed: u64,
    /// The number of snapshots that the policies keep.
    pub snapshots: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{recorded::backup::testing::policy, testing::instance};

    #[test]
    fn correcting_the_default_policy_corrects_manual_snapshots() {
        let mut instance = instance(1);
        instance.spec.cluster.backup.cos_bucket_name = Some("My Bucket".to_owned());
        let mut corrected = policy(DEFAULT_POLICY, 3600, 3);
        corrected.settings.cos_bucket_name = Some("my-bucket".to_owned());
        assert_eq!(buckets_in_use(&instance, &[corrected]), BTreeSet::from([Some("my-bucket".to_owned())]));
    }
}
