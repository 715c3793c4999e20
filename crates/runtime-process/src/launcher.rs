//! What the process runtime has to know of etcd.

use std::{
    io,
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use cetcd_core::{
    EtcdVersion, InstanceId,
    effects::member::{MemberPaths, MemberSpec},
    observed::MemberData,
    recorded::v2::V2Data,
};

use cetcd_runtime::{CommandLine, NewData, PlainSnapshot};

/// Why a [`Launcher`] cannot start a member or make its data.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// The binaries were removed after they were installed.
    #[error("etcd {0} is no longer installed")]
    NotInstalled(EtcdVersion),
    /// The launcher has no restore tool.
    #[error("this runtime cannot restore member data from snapshots")]
    CannotRestore,
    /// The restore tool is missing or failed.
    #[error(transparent)]
    Restore(Box<dyn std::error::Error + Send + Sync>),
}

/// The knowledge of etcd's flags, files and tools, kept out of the runtime.
#[async_trait]
pub trait Launcher: Send + Sync + 'static {
    /// The binary and its arguments.
    fn command(&self, spec: &MemberSpec, paths: &MemberPaths) -> Result<CommandLine, LaunchError>;

    /// Raised by a release that starts members otherwise with the same specification. Those that an earlier one started
    /// before there was this count have 1.
    fn revision(&self) -> u32 {
        1
    }

    /// What the program is called that runs members, whichever its version; empty where any may. A process of another
    /// name is never taken for a member.
    fn program(&self) -> &'static str {
        ""
    }

    /// Looks for data of etcd's v2 API in a data directory. Blocks.
    fn v2_data(&self, _data: &Path) -> io::Result<V2Data> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Reads the data directory of a member that does not run, or to which nothing is written. Blocks.
    fn examine(&self, _data: &Path) -> io::Result<MemberData> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Marks the whole log of a stopped member as committed. Blocks.
    fn commit_log(&self, _data: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Checks the data directory of a member that is not running, and describes the first damage found. Fails as soon as
    /// `cancelled` returns true. Blocks.
    fn find_damage(&self, _data: &Path, _cancelled: &dyn Fn() -> bool) -> io::Result<Option<String>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Checks only the database, like [`Self::find_damage`]. Returns `None` if it is damaged or has no data. Blocks.
    fn intact_database(
        &self,
        _data: &Path,
        _cancelled: &dyn Fn() -> bool,
    ) -> io::Result<Option<cetcd_core::recorded::salvage::DatabaseEnd>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Reads the part of the database that begins at `offset`. Blocks.
    fn read_database(&self, _data: &Path, _offset: u64) -> io::Result<cetcd_runtime::DatabasePart> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Ends what still works on data of `instance` beside its members, and removes its files. Blocks until that is done.
    fn end_jobs(&self, _instance: &InstanceId) -> io::Result<()> {
        Ok(())
    }

    /// Makes data directories of a snapshot, each at its path, where nothing is. None is there before all are whole.
    async fn make_data(&self, _from: &PlainSnapshot, _members: Vec<MemberToMake>) -> Result<(), LaunchError> {
        Err(LaunchError::CannotRestore)
    }
}

/// A member whose data directory is to be made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberToMake {
    /// Its name.
    pub name: String,
    /// What it is to know of its cluster.
    pub new: NewData,
    /// Its data directory.
    pub data: PathBuf,
}
