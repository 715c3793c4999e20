//! etcd's flags by version, its file formats, the version catalogue and the installer. The crate `cetcd-cluster` talks
//! to running members.

mod archive;
mod bolt;
pub mod catalogue;
mod crc;
pub mod damage;
mod error;
pub mod export;
pub mod flags;
pub mod keyspace;
pub mod lines;
pub mod log_tail;
pub mod offline;
mod pages;
mod path;
pub mod peer_log;
pub mod raft_files;
pub mod raft_index;
pub mod replay;
mod snapshot;
pub mod snapshot_file;
pub mod stored_data;
#[cfg(feature = "testing")]
pub mod testing;
pub mod versions;
pub mod words;

pub use error::{Error, import_command};
pub use flags::command_arguments;
pub use snapshot::{
    SnapshotBucket, SnapshotCheck, SnapshotInfo, clear_alarms, database_contents, database_contents_until,
};
pub use versions::{Binaries, Installer, Versions};

/// A result of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;
