//! Provides the process runtime with etcd's flags, files and binaries.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use cetcd_backup::{RestoreTester, RestoreTool, RestoredMember, jobs};
use cetcd_core::{
    EtcdVersion, InstanceId,
    desired::external::nearest_reader_version,
    effects::member::{MemberPaths, MemberSpec},
    observed::{MemberData, stored_data::StoredData},
    recorded::{
        backup::{MemoryShortage, Replay, Replayed, RestoreFindings, RestoreTest},
        v2::V2Data,
    },
};
use cetcd_etcd::{Binaries, flags, offline, versions::Installer};
use cetcd_runtime::{Error, PlainSnapshot, Software};
use cetcd_runtime_process::{CommandLine, LaunchError, Launcher, MemberToRestore};

/// Builds a member's arguments, which differ between a host and a pod.
type ArgumentsBuilder = fn(&MemberSpec, &MemberPaths) -> Vec<String>;

/// The etcd versions on this machine, which run members and create and read their data.
pub struct HostSoftware {
    installer: Arc<dyn Installer>,
    arguments: ArgumentsBuilder,
    /// The folder for the temporary members of restore tests.
    restore_tests: PathBuf,
}

impl HostSoftware {
    /// Uses the versions of `installer`. Stops and removes the leftovers of an earlier process's jobs in the data
    /// directory `dir`.
    pub async fn open(installer: Arc<dyn Installer>, arguments: ArgumentsBuilder, dir: &Path) -> Arc<Self> {
        let restore_tests = dir.join(crate::storage::WORK_DIR).join("drills");
        let (cleared, root) = (restore_tests.clone(), dir.to_owned());
        let clear = move || jobs::remove_leftovers(&cleared).and(jobs::kill_orphaned_restore_tools(&root));
        // Leftovers only take space until the next start, so a failure is not fatal.
        if let Ok(Err(error)) = cetcd_driver::spawn_blocking(clear).await {
            tracing::warn!(%error, "cannot remove leftover files of restores and restore tests from the data directory");
        }
        Arc::new(Self { installer, arguments, restore_tests })
    }

    /// The version's binaries, which are installed only if missing. A version that is no longer offered can still be
    /// used.
    async fn binaries(&self, version: &EtcdVersion) -> Result<Binaries, Error> {
        if let Some(binaries) = self.installer.binaries(version) {
            return Ok(binaries);
        }
        let installed = self.installer.install(version).await;
        installed.map_err(|error| Error::Software { reason: error.to_string(), retryable: error.is_retryable() })
    }

    /// Returns a tester that runs temporary members with a build of `version`. An installed build is preferred to a
    /// download.
    async fn restore_tester(&self, version: &EtcdVersion) -> Result<RestoreTester, Error> {
        let binaries = if let Some(exact) = self.installer.binaries(version) {
            exact
        } else {
            let choices = [self.installer.installed(), self.installer.available()];
            let build = choices.iter().find_map(|offered| version.find_matching_build(offered)).unwrap_or(version);
            self.binaries(build).await?
        };
        Ok(RestoreTester { work_dir: self.restore_tests.clone(), binaries })
    }

    async fn restore_tool(&self, version: &EtcdVersion) -> Result<RestoreTool, Error> {
        let binaries = self.binaries(version).await?;
        RestoreTool::find(version, &binaries).await.map_err(convert_tool_error)
    }
}

fn convert_tool_error(error: cetcd_backup::Error) -> Error {
    let reason = error.to_string();
    match &error {
        cetcd_backup::Error::Io { source, .. } if source.kind() == io::ErrorKind::OutOfMemory => {
            Error::OutOfMemory { reason }
        }
        _ => Error::Software { reason, retryable: error.is_retryable() },
    }
}

#[async_trait]
impl Software for HostSoftware {
    async fn is_installed(&self, version: &EtcdVersion) -> Result<bool, Error> {
        Ok(self.installer.binaries(version).is_some())
    }

    async fn ensure(&self, version: &EtcdVersion) -> Result<(), Error> {
        self.binaries(version).await.map(drop)
    }

    fn version_to_read(&self, writer: &EtcdVersion) -> EtcdVersion {
        nearest_reader_version(writer, &self.installer.installed(), &self.installer.available())
            .unwrap_or(writer.clone())
    }

    async fn test_restore(&self, file: &Path, test: &RestoreTest) -> Result<RestoreFindings, Error> {
        self.restore_tester(&test.version)
            .await?
            .test(file, test, jiff::Timestamp::now())
            .await
            .map_err(convert_tool_error)
    }

    async fn memory_shortage(&self, bytes: u64, revisions: u64) -> Option<MemoryShortage> {
        cetcd_driver::spawn_blocking(move || crate::test_memory::estimate_shortage(bytes, revisions))
            .await
            .ok()
            .flatten()
    }

    async fn replay(&self, file: &Path, job: &Replay) -> Result<Replayed, Error> {
        self.restore_tester(&job.version).await?.replay(file, job).await.map_err(convert_tool_error)
    }

    async fn supports_revision_bump(&self, version: &EtcdVersion) -> Result<bool, Error> {
        Ok(self.restore_tool(version).await?.can_bump_revision())
    }
}

#[async_trait]
impl Launcher for HostSoftware {
    fn command(&self, spec: &MemberSpec, paths: &MemberPaths) -> Result<CommandLine, LaunchError> {
        let found = self.installer.binaries(&spec.run.version);
        let binaries = found.ok_or_else(|| LaunchError::NotInstalled(spec.run.version.clone()))?;
        Ok(CommandLine { program: binaries.etcd, arguments: (self.arguments)(spec, paths) })
    }

    fn command_revision(&self) -> u32 {
        flags::COMMAND_LINE_REVISION
    }

    fn program_name(&self) -> &'static str {
        "etcd"
    }

    fn find_v2_data(&self, data: &Path) -> io::Result<V2Data> {
        cetcd_etcd::raft_files::detect_v2_data(data)
    }

    fn examine_data_dir(&self, data: &Path) -> io::Result<MemberData> {
        offline::read(data)
    }

    fn read_stored_data(&self, data: &Path) -> io::Result<StoredData> {
        cetcd_etcd::stored_data::read(data)
    }

    fn commit_log(&self, data: &Path) -> io::Result<()> {
        cetcd_etcd::log_tail::commit_all_entries(data)
    }

    fn find_damage(&self, data: &Path, cancelled: &dyn Fn() -> bool) -> io::Result<Option<String>> {
        cetcd_etcd::damage::find(data, cancelled)
    }

    fn check_database(
        &self,
        data: &Path,
        cancelled: &dyn Fn() -> bool,
    ) -> io::Result<Option<cetcd_core::recorded::salvage::DatabaseEnd>> {
        cetcd_etcd::damage::intact_database(data, cancelled)
    }

    fn read_database(&self, data: &Path, offset: u64) -> io::Result<cetcd_runtime::DatabasePart> {
        let (bytes, changed_at) = offline::read_database_chunk(data, offset)?;
        Ok(cetcd_runtime::DatabasePart { bytes, changed_at })
    }

    fn find_reason_not_to_start(&self, data: &Path) -> io::Result<Option<String>> {
        cetcd_etcd::damage::find_database_ahead(data)
    }

    fn export_data(&self, data: &Path, into: &Path) -> io::Result<cetcd_core::recorded::backup::ExportedData> {
        cetcd_etcd::export::write(data, into, &|bytes| {
            cetcd_host::files::require_free_space(into.parent().unwrap_or(into), bytes)
        })
    }

    fn stop_jobs(&self, instance: &InstanceId) -> io::Result<()> {
        jobs::stop_restore_tests(&self.restore_tests, instance).map_err(io::Error::other)
    }

    async fn restore_data_dirs(&self, from: &PlainSnapshot, members: Vec<MemberToRestore>) -> Result<(), LaunchError> {
        let tool = self.restore_tool(&from.version).await.map_err(|error| LaunchError::Restore(error.into()))?;
        if !tool.can_bump_revision() {
            tracing::warn!(version = %from.version, "this etcd version cannot bump revisions, so existing watchers will not notice a restore");
        }
        let restored = |MemberToRestore { name, new, data }| RestoredMember {
            name,
            peer_url: new.peer_url,
            initial_cluster: new.initial_cluster,
            token: new.token,
            raft_index: new.raft_index,
            data_dir: data,
        };
        let members: Vec<RestoredMember> = members.into_iter().map(restored).collect();
        let bump = tool.can_bump_revision().then_some(from.raise_by);
        tool.restore_all(&from.file, &members, bump).await.map_err(|error| LaunchError::Restore(error.into()))?;
        // The WAL and the database of each member must be readable before the old cluster is stopped.
        let check = move || members.iter().try_for_each(|member| offline::read(&member.data_dir).map(drop));
        let checked = cetcd_driver::spawn_blocking(check).await.map_err(io::Error::from).flatten();
        checked.map_err(|error| LaunchError::Restore(error.into()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const VERSION: EtcdVersion = EtcdVersion::new(3, 5, 0);

    /// An installer that has a version which it no longer offers.
    struct NoLongerOffered;

    #[async_trait]
    impl Installer for NoLongerOffered {
        fn binaries(&self, _: &EtcdVersion) -> Option<Binaries> {
            let tool = Some("/bin/echo".into());
            Some(Binaries { etcd: "/bin/echo".into(), etcdctl: tool.clone(), etcdutl: tool })
        }

        async fn install(&self, version: &EtcdVersion) -> cetcd_etcd::Result<Binaries> {
            Err(cetcd_etcd::Error::NeverOffered { version: version.clone(), why: "it corrupts data" })
        }

        fn installed(&self) -> Vec<EtcdVersion> {
            vec![VERSION]
        }

        fn available(&self) -> Vec<EtcdVersion> {
            Vec::new()
        }
    }

    #[tokio::test]
    async fn a_version_that_is_there_starts_and_restores_members_though_it_is_no_longer_offered() {
        let dir = tempfile::tempdir().unwrap();
        let software = HostSoftware::open(Arc::new(NoLongerOffered), flags::command_arguments, dir.path()).await;
        software.ensure(&VERSION).await.unwrap();
        assert!(!software.supports_revision_bump(&VERSION).await.unwrap());
    }
}
