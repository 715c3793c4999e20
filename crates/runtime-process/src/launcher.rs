//! The interface through which the process runtime builds etcd's command line and reads its files.

use std::{
    io,
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use cetcd_core::{
    EtcdVersion, InstanceId,
    effects::member::{MemberPaths, MemberSpec},
    observed::{MemberData, stored_data::StoredData},
    recorded::{backup::ExportedData, v2::V2Data},
};

use cetcd_runtime::{CommandLine, NewData, PlainSnapshot};

/// Why a [`Launcher`] cannot start a member or restore its data.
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

/// Provides the knowledge of etcd's flags, files and tools, so that the runtime does not need it.
#[async_trait]
pub trait Launcher: Send + Sync + 'static {
    /// The binary and its arguments.
    fn command(&self, spec: &MemberSpec, paths: &MemberPaths) -> Result<CommandLine, LaunchError>;

    /// The revision of the command line. It rises in a release that starts members differently for the same
    /// specification.
    ///
    /// Members that were started before revisions were recorded count as revision 1.
    fn command_revision(&self) -> u32 {
        1
    }

    /// The name of the members' program in every version, or empty to accept any. A process with another name is never
    /// adopted as a member.
    fn program_name(&self) -> &'static str {
        ""
    }

    /// Looks for data of etcd's v2 API in a data directory. Blocks.
    fn find_v2_data(&self, _data: &Path) -> io::Result<V2Data> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Reads the data directory of a member that is stopped or receives no writes. Blocks.
    fn examine_data_dir(&self, _data: &Path) -> io::Result<MemberData> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Marks the whole log of a stopped member as committed. Blocks.
    fn commit_log(&self, _data: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Describes files on which the member would start, and then lose writes or never serve. Blocks.
    fn find_reason_not_to_start(&self, _data: &Path) -> io::Result<Option<String>> {
        Ok(None)
    }

    /// Checks the data directory of a member that is not running, and describes the first damage found. Fails as soon
    /// as `cancelled` returns true. Blocks.
    fn find_damage(&self, _data: &Path, _cancelled: &dyn Fn() -> bool) -> io::Result<Option<String>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Checks only the database, like [`Self::find_damage`]. Returns `None` if it is damaged or has no data. Blocks.
    fn check_database(
        &self,
        _data: &Path,
        _cancelled: &dyn Fn() -> bool,
    ) -> io::Result<Option<cetcd_core::recorded::salvage::DatabaseEnd>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Reads a member's position, users and roles from its data directory. Blocks.
    fn read_stored_data(&self, _data: &Path) -> io::Result<StoredData> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Reads the part of the database that begins at `offset`. Blocks.
    fn read_database(&self, _data: &Path, _offset: u64) -> io::Result<cetcd_runtime::DatabasePart> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Writes the database to the new file `into`, followed by the entries that only the WAL has. Blocks.
    fn export_data(&self, _data: &Path, _into: &Path) -> io::Result<ExportedData> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Stops the jobs that still work on data of `instance`, such as restore tests, and removes their files. Blocks.
    fn stop_jobs(&self, _instance: &InstanceId) -> io::Result<()> {
        Ok(())
    }

    /// Restores a snapshot into a new data directory for each member. The directories appear only once all are
    /// complete.
    async fn restore_data_dirs(
        &self,
        _from: &PlainSnapshot,
        _members: Vec<MemberToRestore>,
    ) -> Result<(), LaunchError> {
        Err(LaunchError::CannotRestore)
    }
}

/// A member whose data directory is to be restored from a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberToRestore {
    /// Its name.
    pub name: String,
    /// Its identity in the new cluster.
    pub new: NewData,
    /// Its data directory.
    pub data: PathBuf,
}
