//! An installation's backup storage: its locations, the instances' encryption keys, and the snapshots and archives in it.
//!
//! [`cetcd_backup`] and [`cetcd_archive`] work on one repository or archive. [`StoredBackups`] finds the right one from the
//! records in the store, and opens it with the right key and credentials. The controller uses it through the trait
//! [`Backups`], which the simulation also implements. Commands that run on the server use it without a controller.

pub mod ancestry;
mod interface;
mod moving;
mod pace;
mod probing;
mod rebuild;
mod stored;

pub use interface::{
    BackupError, Backups, Cause, LocalSnapshot, QuarantinedMember, Source, Stager, StoppedMember, TakenSnapshot,
};
pub use probing::{CopyOutcome, StorageProbe};
pub use rebuild::{Mismatch, Rebuild, UnusableBases};
pub use stored::{
    ArchiveSources, BackupExamination, Fence, MovedArchive, RecoveredFrom, RehearsalResult, SnapshotMoveOutcome,
    StorageDependencies, StoredBackups, StoredUpload,
};
