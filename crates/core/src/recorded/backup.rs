//! The records of backups: snapshots, their storage and the summary of an archive.

pub mod clone_prefix;
pub mod location;
mod outline;
mod position;
mod replay;
mod restore_test;
pub mod snapshot;
mod storage;
mod stored_origin;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod timeline;

pub use self::{
    location::{Finding, Trouble, TroubleKind},
    outline::{Extras, Outline},
    position::Position,
    replay::{ExportedData, Replay, Replayed, RevisionCheck},
    restore_test::{MemoryShortage, RestoreFindings, RestoreTest},
    snapshot::{Contents, Origin, RestoreTestReport, Snapshot, SnapshotState},
    storage::{
        CopyFailure, PossibleClone, Shortage, StorageFailure, StorageHealth, bucket_for_requests, buckets_in_use,
        is_bucket_name,
    },
};
use crate::desired::{instance::Moment, policy::Policy};
