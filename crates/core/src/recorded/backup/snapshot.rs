//! The record of a snapshot, from its request to its deletion.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::{MemoryShortage, Moment, Outline, Policy, Position, Trouble, stored_origin::StoredOrigin};
use crate::{
    Backoff, Entropy, EtcdVersion, Instance, InstanceId, Status,
    base::running_time::{Expiry, RunningTime},
    recorded::lineage::Branch,
    security::grantor::Grantor,
};

/// A snapshot that is requested, running or stored. It outlives its instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent field of the stored record")]
pub struct Snapshot {
    /// Its name, unique within the instance.
    pub name: String,
    /// The instance that it belongs to.
    pub instance: InstanceId,
    /// Owner of the instance.
    pub account: String,
    /// Region of the instance.
    pub region: String,
    /// The instance's name and settings. Recorded only when the instance is deleted or the snapshot is adopted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outline: Option<Box<Outline>>,
    /// Why it is taken.
    pub origin: Origin,
    /// Its state.
    pub state: SnapshotState,
    /// When it was requested, or its slot in a policy's schedule.
    pub requested_at: Timestamp,
    /// When the last attempt started.
    pub started_at: Option<Timestamp>,
    /// When the last attempt finished.
    pub ended_at: Option<Timestamp>,
    /// The number of attempts.
    pub attempts: u32,
    /// The error of the last attempt, or empty.
    pub message: String,
    /// Its task, if an API request created it.
    pub task: Option<String>,
    /// The etcd user that takes it if authentication is on. The password is sealed in the store.
    pub user: Option<String>,
    /// Its bucket. If absent, the service's default is used.
    pub bucket: Option<String>,
    /// Its ID in backup storage. It is chosen with the record, so that a retry finds the objects of the previous
    /// attempt.
    pub object: String,
    /// Where its objects were written or last found, bucket included. Absent until then, also in records of earlier
    /// releases.
    #[serde(default)]
    pub location: Option<String>,
    /// Why its objects could not be found or read at the last check.
    #[serde(default)]
    pub trouble: Option<Trouble>,
    /// Its contents, once it is stored.
    pub contents: Option<Contents>,
    /// The number of keys at its revision. Absent if the member could not be asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub live_keys: Option<u64>,
    /// Whether it is the last snapshot before most keys vanished.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub precedes_key_drop: bool,
    /// The cluster's history at about the time of the snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<Box<crate::recorded::fingerprint::Fingerprint>>,
    /// The result of its last restore test.
    #[serde(rename = "drill")]
    pub restore_test: Option<RestoreTestReport>,
    /// The restore test that failed, while a repeated one has no result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retested_failure: Option<RestoreTestReport>,
    /// Whether a restore test is due, regardless of its policy.
    #[serde(default, rename = "drill_wanted")]
    pub test_wanted: bool,
    /// A person asked for that test, so it runs even if memory is short.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub test_requested: bool,
    /// Why it was only read back instead of getting its last restore test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_back: Option<MemoryShortage>,
    /// Why the last attempt at a restore test could not run; empty otherwise.
    #[serde(default)]
    pub test_error: String,
    /// The other accounts that may restore it into new instances.
    #[serde(default)]
    pub shared_with: BTreeSet<String>,
    /// Who added each of those accounts. Earlier releases did not record it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shared_by: BTreeMap<String, Grantor>,
    /// Whether it is being deleted.
    pub deleting: bool,
    /// Its deletion removes only the record and leaves the storage alone.
    #[serde(default)]
    pub record_only: bool,
    /// Set if the storage has refused to delete it.
    #[serde(default)]
    pub refusal: Option<Refusal>,
    /// The restores that need it, each with the expiry of its hold. It is not deleted while one is valid.
    #[serde(default)]
    pub held_for: BTreeMap<String, Timestamp>,
    /// The highest revision that the cluster had when this snapshot was restored in place, or 0. It is kept here too,
    /// because a snapshot outlives its instance.
    #[serde(default)]
    pub raised_to: i64,
    /// The generation of the instance, if a request to delete it asked for this snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_for: Option<u64>,
    /// Whether it is the safety backup of a restore that never finished. Nothing has then replaced its data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restore_abandoned: bool,
    /// The earliest time at which it is deleted. Only a snapshot that a deletion or a copy took by itself has this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    /// The running time before which it neither expires nor loses its protection as an only copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_expiry: Option<RunningTime>,
    /// Whether it was taken only to create a new instance from it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub for_copy: bool,
    /// Whether its data comes from the archive and not from a member. Such a snapshot says nothing about the cluster's
    /// present state or about scheduled backups. See `docs/design/archive.md#a-moment-as-a-snapshot`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rebuilt: bool,
    /// Whether its owner adopted it, or put it back into storage after it had expired. Only a request removes it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub adopted: bool,
    /// The moment that the backup controller is to build it from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moment: Option<Box<Moment>>,
}

/// A removal that the storage refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The time of the last refusal.
    pub at: Timestamp,
    /// How many times in a row.
    pub times: u32,
    /// The storage's error.
    pub reason: String,
}

/// Why a snapshot is taken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredOrigin", into = "StoredOrigin")]
pub enum Origin {
    /// A user requested it. Only a request removes it.
    Manual,
    /// A backup policy scheduled it.
    Policy {
        /// Its name.
        policy: String,
    },
    /// The backup before an upgrade.
    BeforeUpgrade {
        /// The version that was upgraded to.
        version: EtcdVersion,
    },
    /// The safety backup of a restore.
    BeforeRestore {
        /// The restore.
        restore: String,
    },
    /// The final backup of a hibernation.
    BeforeHibernation,
    /// A final snapshot of a deletion.
    BeforeDeletion,
    /// A member was about to stop and might not return: its node was cordoned, or its database file was deleted.
    BeforeDrain,
    /// It was uploaded, and the instance was created from it. Only a request removes it.
    Import,
}

/// The state of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum SnapshotState {
    /// Waiting for its first attempt or a retry.
    Pending,
    /// An attempt is running, or was when the control plane crashed.
    Running,
    /// Completely stored.
    Done,
    /// Abandoned.
    Failed,
}

impl SnapshotState {
    /// The word that the API shows.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Running => "running",
            Self::Done => "done",
            Self::Failed => "failed",
        }
    }
}

/// The facts about a snapshot's contents, read from the snapshot itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// The version that wrote it.
    pub version: EtcdVersion,
    /// The ID of its cluster.
    pub cluster_id: u64,
    /// The revision of its keys.
    pub revision: i64,
    /// How many revisions of keys it has, deletions among them.
    pub keys: u64,
    /// Bytes of the snapshot as etcd sent it.
    pub bytes: u64,
    /// Its size in backup storage.
    pub stored_bytes: u64,
    /// SHA-256 of the snapshot, lower-case hex.
    pub sha256: String,
    /// Its place in the instance's history. Absent for an import, and if an earlier release took it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<Position>,
}

/// The result of a restore test.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreTestReport {
    /// When it ended.
    pub at: Timestamp,
    /// Whether the restored data matched the snapshot.
    pub passed: bool,
    /// Why the test failed. Empty if it passed.
    pub message: String,
    /// The milliseconds from the start of the test until the member served.
    pub millis: u64,
}

/// A restore that takes longer than this no longer protects its snapshot from deletion.
const MAX_HOLD_DURATION: SignedDuration = SignedDuration::from_hours(24);

/// A snapshot is abandoned after this many attempts. The policy's next slot or the owner then requests a new one.
pub const MAX_ATTEMPTS: u32 = 5;

/// The backoff after a failed attempt: 5 s, 10 s, 20 s … up to five minutes.
pub fn retry_backoff(attempts: u32) -> SignedDuration {
    Backoff::seconds(5, 300).signed_pause(attempts.saturating_sub(1))
}

impl Snapshot {
    /// Creates the record of a pending snapshot of `instance`. `object` comes from [`Snapshot::generate_object_id`].
    pub fn new_pending(
        instance: &Instance,
        name: String,
        origin: Origin,
        requested_at: Timestamp,
        object: String,
    ) -> Self {
        Self {
            name,
            instance: instance.id.clone(),
            account: instance.account.clone(),
            region: instance.region.clone(),
            outline: None,
            origin,
            state: SnapshotState::Pending,
            requested_at,
            started_at: None,
            ended_at: None,
            attempts: 0,
            message: String::new(),
            task: None,
            user: None,
            bucket: None,
            object,
            location: None,
            trouble: None,
            test_error: String::new(),
            record_only: false,
            contents: None,
            live_keys: None,
            precedes_key_drop: false,
            fingerprint: None,
            restore_test: None,
            retested_failure: None,
            test_wanted: false,
            test_requested: false,
            read_back: None,
            refusal: None,
            shared_with: BTreeSet::new(),
            shared_by: BTreeMap::new(),
            deleting: false,
            held_for: BTreeMap::new(),
            raised_to: 0,
            final_for: None,
            restore_abandoned: false,
            expires_at: None,
            running_expiry: None,
            for_copy: false,
            rebuilt: false,
            adopted: false,
            moment: None,
        }
    }

    /// Turns the request into one for a snapshot that is built from this moment of the archive.
    #[must_use]
    pub fn with_archive_moment(self, moment: Moment) -> Self {
        Self { rebuilt: true, moment: Some(Box::new(moment)), ..self }
    }

    /// The moment of the archive from which this snapshot still has to be built.
    pub fn awaited_moment(&self) -> Option<&Moment> {
        self.moment.as_deref().filter(|_| self.is_unfinished() && !self.deleting)
    }

    /// Whether it is the safety backup of a restore that was to replace the cluster `cluster_id`.
    pub fn is_safety_backup_of(&self, cluster_id: Option<u64>) -> bool {
        let is_of_cluster = self.contents.as_ref().is_some_and(|contents| Some(contents.cluster_id) == cluster_id);
        is_of_cluster && matches!(self.origin, Origin::BeforeRestore { .. })
    }

    /// The name of the snapshot that belongs to the running deletion, restore, hibernation, upgrade or downgrade. The
    /// time of the request, the restore's ID or the generation makes it unique.
    pub fn name_before_change(instance: &Instance, status: &Status) -> String {
        if let Some(deletion) = instance.spec.requests.pending_deletion() {
            return deletion.snapshot_name(status);
        }
        match status.pending_restore(instance) {
            Some(restore) => {
                let short: String = restore.id.chars().take(8).collect();
                format!("before-restore-{short}")
            }
            None if instance.spec.cluster.hibernate.is_some() => format!("before-hibernation-{}", instance.generation),
            None if status.needs_downgraded_snapshot(&instance.spec) => {
                format!("after-{}-{}", instance.spec.cluster.version, instance.generation)
            }
            None => format!("before-{}-{}", instance.spec.cluster.version, instance.generation),
        }
    }

    /// Creates the record of a pending snapshot for a policy's slot.
    pub fn for_policy_slot(
        instance: &Instance,
        policy: &Policy,
        slot: Timestamp,
        name: String,
        object: String,
    ) -> Self {
        let origin = Origin::Policy { policy: policy.name.clone() };
        Self {
            user: policy.settings.user.clone(),
            bucket: policy.settings.cos_bucket_name.clone(),
            ..Self::new_pending(instance, name, origin, slot, object)
        }
    }

    /// Generates an ID for backup storage: `snap-` and twelve characters from a-z and 0-9.
    pub fn generate_object_id(entropy: &dyn Entropy) -> String {
        format!("snap-{}", entropy.lowercase_alphanumeric(12))
    }

    /// Whether it is stored, is not missing, and has not failed a restore test.
    pub fn is_good(&self) -> bool {
        self.is_stored()
            && !self.is_missing()
            && self.restore_test.as_ref().is_none_or(|restore_test| restore_test.passed)
    }

    /// Whether it is good, and could be read at the last check.
    pub fn is_usable(&self) -> bool {
        self.is_good() && self.trouble.is_none()
    }

    /// Whether a restore of it into an instance of this version would be accepted.
    pub fn is_restorable_with(&self, version: &EtcdVersion) -> bool {
        self.is_good() && self.contents.as_ref().is_some_and(|all| version.reads_data_of(&all.version))
    }

    /// Whether it is good and has passed a restore test.
    pub fn is_verified(&self) -> bool {
        self.is_good() && self.restore_test.is_some()
    }

    /// Whether it has had neither a restore test nor the read that replaces one.
    pub fn is_unchecked(&self) -> bool {
        self.restore_test.is_none() && self.read_back.is_none()
    }

    /// Asks for a restore test on a person's behalf. Of the last result, only a failure is remembered.
    pub fn request_test(&mut self) {
        let failed = self.restore_test.take().filter(|test| !test.passed);
        self.retested_failure = failed.or(self.retested_failure.take());
        self.read_back = None;
        self.test_wanted = true;
        self.test_requested = true;
        self.test_error.clear();
    }

    /// Records the result of a restore test.
    pub fn record_restore_test(&mut self, report: RestoreTestReport) {
        self.restore_test = Some(report);
        self.retested_failure = None;
        self.read_back = None;
        self.test_wanted = false;
        self.test_requested = false;
        self.test_error.clear();
    }

    /// Records that its stored bytes are intact, and why it got no restore test. That clears a suspicion of damage, but not
    /// the verdict of a test that ran.
    pub fn record_read_back(&mut self, shortage: MemoryShortage) {
        self.restore_test.take_if(|test| !test.passed && test.millis == 0);
        self.read_back = Some(shortage);
        self.test_wanted = false;
        self.test_error.clear();
    }

    /// Protects it from deletion until `restore` is done or the hold expires.
    pub fn hold_for(&mut self, restore: &str, now: Timestamp) {
        self.held_for.retain(|_, until| *until > now);
        self.held_for.insert(restore.to_owned(), now.saturating_add(MAX_HOLD_DURATION).unwrap_or(now));
    }

    /// When the last hold expires. `None` if no restore holds it now.
    pub fn held_until(&self, now: Timestamp) -> Option<Timestamp> {
        self.held_for.values().copied().filter(|until| *until > now).max()
    }

    /// When its deletion may next be tried, or `None` if nothing delays it. Holds delay it, and so does the backoff
    /// after a refusal by the storage, which grows from 5 s to a few hours.
    pub fn removable_at(&self, now: Timestamp) -> Option<Timestamp> {
        let again = self.refusal.as_ref().filter(|refusal| refusal.at <= now).map(|refusal| {
            let pause = Backoff::seconds(5, 20_480).signed_pause(refusal.times.saturating_sub(1));
            refusal.at.saturating_add(pause).unwrap_or(Timestamp::MAX)
        });
        let again = again.filter(|again| *again > now);
        self.held_until(now).into_iter().chain(again).max()
    }

    /// Records that the storage refused to delete it.
    pub fn record_refused_deletion(&mut self, reason: String, now: Timestamp) {
        let times = self.refusal.as_ref().map_or(0, |refusal| refusal.times).saturating_add(1);
        self.refusal = Some(Refusal { at: now, times, reason });
    }

    /// Its expiry, if it has one.
    pub fn expiry(&self) -> Option<Expiry> {
        self.expires_at.map(|at| Expiry { at, running: self.running_expiry })
    }

    /// Replaces its expiry.
    #[must_use]
    pub fn with_expiry(self, expiry: Option<Expiry>) -> Self {
        Self { expires_at: expiry.map(|expiry| expiry.at), running_expiry: expiry.and_then(|one| one.running), ..self }
    }

    /// Whether retention neither deletes it nor counts it, whatever its origin.
    pub fn is_exempt_from_retention(&self) -> bool {
        self.rebuilt || self.adopted
    }

    /// Whether it is still to be taken.
    pub fn is_unfinished(&self) -> bool {
        matches!(self.state, SnapshotState::Pending | SnapshotState::Running)
    }

    /// The name of the policy that scheduled it.
    pub fn policy(&self) -> Option<&str> {
        match &self.origin {
            Origin::Policy { policy } => Some(policy),
            _ => None,
        }
    }

    /// Whether it is taken independently, and not as a step of a change.
    pub fn is_independent(&self) -> bool {
        matches!(self.origin, Origin::Manual | Origin::Policy { .. } | Origin::BeforeDrain)
    }

    /// The time of its data, which is the start of the successful attempt.
    pub fn taken_at(&self) -> Timestamp {
        self.started_at.unwrap_or(self.requested_at)
    }

    /// Its branch, if it has a position.
    pub fn branch(&self) -> Option<&Branch> {
        Some(&self.contents.as_ref()?.position.as_ref()?.branch)
    }

    /// A sort key: a higher one has newer data. Snapshots without a position come first, in the order of their times.
    pub fn sort_key(&self) -> (Option<(u64, i64, u64)>, Timestamp, &str) {
        let place = |contents: &Contents| {
            contents.position.as_ref().map(|position| (position.branch.number, contents.revision, position.index))
        };
        (self.contents.as_ref().and_then(place), self.taken_at(), &self.name)
    }

    /// A sort key for lists. Like [`sort_key`](Self::sort_key), but a snapshot that is still to be taken is the newest.
    pub fn listing_key(&self) -> impl Ord {
        (self.is_unfinished(), self.sort_key())
    }

    /// When the next attempt may start. One that a crash interrupted is retried at once.
    pub fn next_attempt_at(&self) -> Timestamp {
        match (self.state, self.ended_at) {
            (SnapshotState::Pending, Some(ended)) if self.attempts > 0 => {
                ended.saturating_add(retry_backoff(self.attempts)).unwrap_or(Timestamp::MAX)
            }
            _ => self.requested_at,
        }
    }

    /// Whether an attempt may start now. A time in the future means that the clock was ahead, and causes no wait.
    pub fn may_be_tried(&self, now: Timestamp) -> bool {
        self.next_attempt_at() <= now || self.requested_at > now || self.ended_at.is_some_and(|ended| ended > now)
    }

    /// Records the start of an attempt.
    pub fn begin_attempt(&mut self, now: Timestamp) {
        self.state = SnapshotState::Running;
        self.started_at = Some(now);
        self.ended_at = None;
        self.attempts = self.attempts.saturating_add(1);
    }

    /// Records that the snapshot is stored.
    pub fn succeed(&mut self, contents: Contents, now: Timestamp) {
        self.state = SnapshotState::Done;
        self.ended_at = Some(now);
        self.contents = Some(contents);
        self.message.clear();
    }

    /// Records a failure that a retry cannot fix.
    pub fn fail_permanently(&mut self, message: &str, now: Timestamp) {
        self.attempts = MAX_ATTEMPTS;
        self.fail(message, now);
    }

    /// Records a failed attempt. The snapshot is retried until its attempts are used up.
    pub fn fail(&mut self, message: &str, now: Timestamp) {
        let spent = self.attempts >= MAX_ATTEMPTS;
        self.state = if spent { SnapshotState::Failed } else { SnapshotState::Pending };
        self.ended_at = Some(now);
        message.clone_into(&mut self.message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        recorded::backup::testing::{contents, manual_snapshot},
        testing::at,
    };

    #[test]
    fn a_snapshot_is_tried_with_longer_and_longer_pauses_and_then_abandoned() {
        let mut snapshot = manual_snapshot("m", 0);
        let mut pauses = Vec::new();
        while snapshot.is_unfinished() {
            let now = snapshot.next_attempt_at();
            snapshot.begin_attempt(now);
            snapshot.fail("no leader", now);
            pauses.push(snapshot.next_attempt_at().duration_since(now).as_secs());
        }
        assert_eq!((snapshot.state, snapshot.attempts), (SnapshotState::Failed, MAX_ATTEMPTS));
        assert_eq!(pauses[..4], [5, 10, 20, 40]);
    }

    #[test]
    fn a_snapshot_is_held_until_the_last_restore_that_needs_it_is_done() {
        let mut snapshot = manual_snapshot("m", 0);
        snapshot.hold_for("a", at(10));
        snapshot.hold_for("b", at(20));
        assert_eq!(snapshot.held_until(at(30)), Some(at(20 + 24 * 3600)));
        snapshot.held_for.remove("b");
        assert_eq!(snapshot.held_until(at(30)), Some(at(10 + 24 * 3600)));
        assert_eq!(snapshot.held_until(at(10 + 24 * 3600)), None);
    }

    #[test]
    fn one_that_failed_its_restore_test_is_not_good() {
        let mut snapshot = manual_snapshot("m", 0);
        snapshot.begin_attempt(at(1));
        snapshot.succeed(contents(), at(2));
        assert!(snapshot.is_good() && !snapshot.is_verified());
        snapshot.restore_test =
            Some(RestoreTestReport { at: at(3), passed: false, message: "hash differs".into(), millis: 1 });
        assert!(!snapshot.is_good() && !snapshot.is_verified());
    }

    #[test]
    fn a_try_that_succeeds_leaves_no_message() {
        let mut snapshot = manual_snapshot("m", 0);
        snapshot.begin_attempt(at(1));
        snapshot.fail("no leader", at(2));
        snapshot.begin_attempt(at(9));
        snapshot.succeed(contents(), at(10));
        assert_eq!((snapshot.message.as_str(), snapshot.taken_at()), ("", at(9)));
    }
}
