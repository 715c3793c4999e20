//! Fixtures for the tests of backups.

use super::{Contents, Origin, Policy, Position, Snapshot};
use crate::{
    EtcdVersion,
    desired::instance::BackupSettings,
    recorded::lineage::{Branch, derived},
    testing::{at, instance},
};

/// A policy created at second 0.
pub fn policy(name: &str, interval_seconds: u64, max_count: u32) -> Policy {
    let settings = BackupSettings { interval_seconds, max_count, ..BackupSettings::default() };
    Policy::new(name.to_owned(), settings, at(0))
}

/// A pending manual snapshot.
pub fn manual_snapshot(name: &str, requested: i64) -> Snapshot {
    Snapshot::new_pending(&instance(1), name.to_owned(), Origin::Manual, at(requested), format!("snap-{name}"))
}

/// Sample contents of a snapshot.
pub fn contents() -> Contents {
    Contents {
        version: EtcdVersion::new(3, 5, 16),
        cluster_id: 1,
        revision: 7,
        keys: 5,
        bytes: 20_512,
        stored_bytes: 4000,
        sha256: "00".repeat(32),
        position: None,
    }
}

/// A stored snapshot of a policy.
pub fn stored_snapshot(policy: &str, second: i64) -> Snapshot {
    let mut snapshot = manual_snapshot(&format!("{policy}-{second}"), second);
    snapshot.origin = Origin::Policy { policy: policy.to_owned() };
    snapshot.begin_attempt(at(second));
    snapshot.succeed(contents(), at(second + 1));
    snapshot
}

/// The branch with this number. Its cluster has the number as its ID.
pub fn branch(number: u64) -> Branch {
    derived::branch_from_derived_id(number, &number.to_string())
}

/// Gives a snapshot a position. Its index is ten times its revision.
pub fn with_position(snapshot: Snapshot, number: u64, revision: i64) -> Snapshot {
    let position = Some(Position { branch: branch(number), index: revision.unsigned_abs() * 10 });
    Snapshot { contents: Some(Contents { cluster_id: number, revision, position, ..contents() }), ..snapshot }
}
