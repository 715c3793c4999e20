//! The runtime interface for members' processes and data.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use cetcd_core::{
    EtcdVersion, InstanceId,
    base::presence::{Doubt, Presence},
    effects::{
        member::{LogPage, LogRange, MemberCertificates, MemberSpec},
        release::Site,
    },
    observed::{
        DataSpace, MemberData, OomKill, Process, inspection::Inspection, liveness::Liveness,
        quarantine::QuarantineFolder, stored_data::StoredData,
    },
    recorded::{backup::ExportedData, planned_stop::HostStop, v2::V2Data},
    report::disk::Disk,
    security::certificates::Validity,
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::broadcast;

use crate::{Error, Fingerprint, Placement};

/// Runs members, and operates on their data on the machine that has it.
///
/// Every method is idempotent: repeating it, even after a crash half-way, leads to the same state. After an error, the
/// outcome is unknown.
#[async_trait]
pub trait Members: Send + Sync + 'static {
    /// Finds an address in the subnet for a new member. It is not in `taken`, and nothing else uses it.
    ///
    /// Concurrent callers may find the same address, and the first to record it wins. A runtime that assigns addresses
    /// itself returns the same one for the same member, until that member is [removed](Self::remove).
    async fn find_address(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        subnet_id: &str,
        taken: &BTreeSet<SocketAddr>,
    ) -> Result<Placement, Error>;

    /// Writes the member's files, and starts its process unless it is running.
    ///
    /// Returns once the process exists, even if it does not serve yet. Fails if the member should restart from its data
    /// and has none, or is [terminating](MemberView::terminating).
    async fn ensure(&self, spec: &MemberSpec) -> Result<(), Error>;

    /// Replaces the member's certificates and keys, if it has files on disk.
    ///
    /// etcd rereads them at every handshake. The CAs are not changed, because etcd reads those only at startup.
    async fn put_certificates(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        certificates: &MemberCertificates,
    ) -> Result<(), Error>;

    /// Stops the member's process, and returns once it has exited.
    async fn stop(&self, instance: &InstanceId, ordinal: u32, stop: Stop) -> Result<(), Error>;

    /// Removes the member's data, certificates, logs and resource limits. Fails while its process is running.
    async fn remove(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error>;

    /// Looks for data of etcd's v2 API in the member's files. The member may be running.
    async fn find_v2_data(&self, _instance: &InstanceId, _ordinal: u32) -> Result<V2Data, Error> {
        Err(Error::io("look for v2 data")(std::io::ErrorKind::Unsupported.into()))
    }

    /// Reads a member's identity and position from its files. Use it for a member that does not respond.
    async fn examine_data_dir(&self, instance: &InstanceId, ordinal: u32) -> Result<MemberData, Error>;

    /// Reads a member's position, users and roles from its files, without a pass over its keys. It may be running.
    async fn read_stored_data(&self, _instance: &InstanceId, _ordinal: u32) -> Result<StoredData, Error> {
        Err(Error::io("read a member's users")(std::io::ErrorKind::Unsupported.into()))
    }

    /// Measures the process of a running member that has just failed a health check. The measurement covers the time
    /// since the member's last [observation](Self::observe).
    ///
    /// Returns `None` if the runtime cannot measure it. Returns within half a second, because the endpoint's update
    /// waits for the result.
    async fn inspect_process(&self, _instance: &InstanceId, _ordinal: u32) -> Result<Option<Inspection>, Error> {
        Ok(None)
    }

    /// Reads the next part of a stopped member's database, up to its last used page. Refused while its process runs.
    async fn read_database(&self, _instance: &InstanceId, _ordinal: u32, _offset: u64) -> Result<DatabasePart, Error> {
        Err(Error::io("read a database")(std::io::ErrorKind::Unsupported.into()))
    }

    /// Removes the temporary files that a failed defragmentation left beside the member's database. A file that etcd is
    /// still writing is kept. Then syncs that directory, which makes a finished defragmentation durable.
    async fn remove_defrag_leftovers(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error>;

    /// Reads the member's log, whether or not it is running. A member that never ran has an empty log.
    async fn read_log(&self, instance: &InstanceId, ordinal: u32, range: LogRange) -> Result<LogPage, Error>;

    /// Moves the member's data to quarantine, under a name that starts with `label`. No member starts from it there.
    /// The space that its WAL has only reserved is freed.
    ///
    /// Does nothing if there is no data. Fails while the process is running.
    async fn quarantine(&self, instance: &InstanceId, ordinal: u32, label: &str) -> Result<(), Error>;

    /// Writes the database of the quarantined copy `name` to the new file `into` on the caller's machine, followed by the
    /// entries that only its WAL has. The copy is not changed.
    async fn export_quarantined(
        &self,
        _instance: &InstanceId,
        _name: &str,
        _into: &Path,
    ) -> Result<ExportedData, Error> {
        Err(Error::io("read quarantined data on another machine")(std::io::ErrorKind::Unsupported.into()))
    }

    /// Removes the copy `name` that [`quarantine`](Self::quarantine) made.
    async fn drop_quarantined(&self, instance: &InstanceId, name: &str) -> Result<(), Error>;

    /// Restores a snapshot into a staged data directory for each of `members`, beside their current data.
    ///
    /// Uses the tools of the snapshot's version, and removes data that an earlier attempt staged. The members may be
    /// running, so this fails unless their disks have room. The snapshot file may be consumed even on failure.
    async fn stage_restored_data(
        &self,
        instance: &InstanceId,
        from: &PlainSnapshot,
        members: &[NewData],
    ) -> Result<(), Error>;

    /// Replaces the member's data with the data that [`stage_restored_data`](Self::stage_restored_data) staged.
    ///
    /// Does nothing if the current data already belongs to the cluster `token`. The replaced data is kept, and the
    /// member counts as never started. Fails while its process is running.
    async fn swap_in_staged_data(&self, instance: &InstanceId, ordinal: u32, token: &str) -> Result<(), Error>;

    /// Removes the data that [`stage_restored_data`](Self::stage_restored_data) staged for the member.
    async fn drop_staged(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error>;

    /// Removes the instance's replaced data, which [`swap_in_staged_data`](Self::swap_in_staged_data) kept.
    async fn drop_replaced(&self, instance: &InstanceId) -> Result<(), Error>;

    /// Observes every member of an instance.
    async fn observe(&self, instance: &InstanceId) -> Result<MembersView, Error>;

    /// Removes everything of the instance except its members: quarantined data, replaced data, and abandoned restore
    /// tests that are still running.
    async fn clean_up_instance(&self, instance: &InstanceId) -> Result<(), Error>;

    /// Like [`clean_up_instance`](Self::clean_up_instance), but keeps the quarantined data, and may keep other files.
    /// A later call of that method removes the rest.
    async fn clean_up_except_quarantine(&self, _instance: &InstanceId) -> Result<(), Error> {
        Ok(())
    }

    /// Describes how to run the member, which is in this subnet, without cetcd. Changes nothing.
    ///
    /// A runtime that cannot release members fails here, before anything has been released.
    async fn standalone_setup(&self, _spec: &MemberSpec, _subnet_id: &str) -> Result<Site, Error> {
        Err(Error::CannotRelease)
    }

    /// Permanently hands over the instance's members, without stopping them or removing data.
    ///
    /// From then on, the runtime reports them as [released](MembersView::released), even after a restart.
    async fn release(&self, _instance: &InstanceId) -> Result<(), Error> {
        Err(Error::CannotRelease)
    }

    /// Fails with [`Error::NoSpace`] if `count` new members, each with a database of `bytes`, would take the space that
    /// the running members need.
    async fn require_room_for_members(&self, _count: u32, _bytes: u64) -> Result<(), Error> {
        Ok(())
    }

    /// Lists the file systems that hold members' data, with their free space.
    async fn disks(&self) -> Result<Vec<Disk>, Error>;

    /// Subscribes to the instances in which a process exits, which should then be observed again. A receiver that lags
    /// must observe all instances.
    fn changes(&self) -> broadcast::Receiver<InstanceId>;
}

/// A part of a member's database file.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabasePart {
    /// Its content. Empty at the end of the database.
    #[serde(with = "in_hex")]
    pub bytes: Vec<u8>,
    /// When the file was last changed. Parts fit together only if this is the same for all.
    pub changed_at: std::time::SystemTime,
}

mod in_hex {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&hex::encode(bytes))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        hex::decode(String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

/// How to stop a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stop {
    /// Asks it to exit, and kills it after a grace period. It can transfer leadership and notify its clients.
    Gracefully,
    /// Kills it at once.
    AtOnce,
}

/// A snapshot to restore, in a file on the caller's machine. It has been verified, so its hash is not checked again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlainSnapshot {
    /// The snapshot as etcd sent it, in the form that `etcdutl` accepts.
    pub file: PathBuf,
    /// The version that will serve the data. Its tools do the restore.
    pub version: EtcdVersion,
    /// The revision bump. All earlier revisions are marked as compacted. It applies only if the tools support it
    /// ([`Software::supports_revision_bump`](crate::Software::supports_revision_bump)).
    pub raise_by: u64,
}

impl PlainSnapshot {
    /// Deletes the file, after it has been sent to the members' machine.
    pub async fn delete_file(&self) {
        if let Err(error) = tokio::fs::remove_file(&self.file).await {
            tracing::warn!(file = %self.file.display(), %error, "cannot remove the decrypted snapshot after a restore");
        }
    }
}

/// A member for which a snapshot is restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewData {
    /// The member's ordinal.
    pub ordinal: u32,
    /// The member's peer URL, which must be in `initial_cluster`.
    pub peer_url: String,
    /// The comma-separated `name=peer-url` pairs of the new cluster. It is the same for all members.
    pub initial_cluster: String,
    /// The new cluster's unique token. It is the same for all members.
    pub token: String,
    /// The Raft index at which the log begins; the same for all members. With 0 the restore tool's own index stays.
    #[serde(default)]
    pub raft_index: u64,
    /// Whether clients wait for this data, so that it may use the disk's reserve. Other members keep what they need.
    #[serde(default)]
    pub may_use_reserve: bool,
}

/// One observation of the members of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MembersView {
    /// Every member that has a process or files, by ordinal.
    pub members: Vec<MemberView>,
    /// The reason why the list may be incomplete.
    pub unlisted: Option<Doubt>,
    /// The quarantined data of the instance's members.
    pub quarantine: QuarantineFolder,
    /// Whether the members were [released](Members::release). None is listed then.
    #[serde(default)]
    pub released: bool,
}

/// One observation of a member's process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    /// The member's ordinal.
    pub ordinal: u32,
    /// Its process.
    pub process: Process,
    /// The reboot or shutdown that stopped its process, until it is started again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_by: Option<HostStop>,
    /// Whether its data directory holds a member's data.
    pub data: Presence,
    /// The cluster token of its data, if a restore created that data.
    pub restored: Option<String>,
    /// Whether an earlier release started it, and this release would start it differently.
    pub outdated: bool,
    /// The configuration that its process was last started with
    /// ([`cetcd_core::desired::instance::RunConfig::config_line`]).
    pub started_with: Option<String>,
    /// The client URLs that it was last started with. `None` if an earlier release started it.
    #[serde(default)]
    pub advertised: Option<Vec<String>>,
    /// The Kubernetes node of its pod.
    #[serde(default)]
    pub node: Option<String>,
    /// The reason why another of its files could not be read. Facts derived from that file are unknown too.
    pub doubt: Option<Doubt>,
    /// The fingerprint of its certificate files. `None` if they cannot all be read.
    #[serde(rename = "shows")]
    pub presents: Option<Fingerprint>,
    /// The period in which all those certificates are valid. `None` if it cannot be read.
    pub shown: Option<Validity>,
    /// The period in which at least one of the CAs that it was last started with is valid. `None` if it cannot be read.
    pub trusted: Option<Validity>,
    /// Bytes that its data directory takes on disk, as last measured.
    pub disk_bytes: u64,
    /// The free space on the file system of its database. An agent of an earlier release does not report it.
    #[serde(default)]
    pub space: Option<DataSpace>,
    /// The reason why its requested CPU and memory limits are not enforced, if they are not.
    pub unlimited: Option<String>,
    /// Its memory limit, while that is held back because it never applied and may be too low.
    #[serde(default)]
    pub held_memory_limit: Option<cetcd_core::observed::HeldLimit>,
    /// The OOM kill of its last process. It is still reported while the next process starts. An older agent never
    /// reports one.
    #[serde(default)]
    pub oom_kill: Option<OomKill>,
    /// The output of its last run without stack traces, if its process has exited. Long output is cut in the middle.
    pub last_words: Option<String>,
    /// The damage that an offline check found in its files after its latest crash. An older agent never reports any.
    #[serde(default)]
    pub damage: Option<String>,
    /// The revision and Raft index of its database, if that check found all pages intact.
    #[serde(default)]
    pub intact_database: Option<cetcd_core::recorded::salvage::DatabaseEnd>,
    /// Evidence of what its process is doing; `None` if that cannot be measured, and from an older agent.
    #[serde(default)]
    pub liveness: Option<Liveness>,
    /// Its data directory, as its process sees it. An older agent does not report it.
    #[serde(default)]
    pub directory: Option<String>,
    /// Its process's limit of open files. An older agent does not report it.
    #[serde(default)]
    pub file_limit: Option<u64>,
    /// Whether its process runs although its database file was deleted. An older agent does not report it.
    #[serde(default)]
    pub lacks_database: bool,
}

impl MemberView {
    /// A member that has been placed, but has neither a process nor data.
    pub fn empty(ordinal: u32) -> Self {
        Self {
            ordinal,
            process: Process::Absent,
            stopped_by: None,
            data: Presence::Absent,
            restored: None,
            outdated: false,
            started_with: None,
            advertised: None,
            node: None,
            doubt: None,
            presents: None,
            shown: None,
            trusted: None,
            disk_bytes: 0,
            space: None,
            unlimited: None,
            held_memory_limit: None,
            oom_kill: None,
            last_words: None,
            damage: None,
            intact_database: None,
            liveness: None,
            directory: None,
            file_limit: None,
            lacks_database: false,
        }
    }

    /// The same member in a pod that is being deleted. The planner does not start it, and does not count it as healthy.
    #[must_use]
    pub fn terminating(self, since: Timestamp) -> Self {
        Self { data: Presence::Unknown(Doubt::Terminating { since }), ..self }
    }

    /// A member whose machine cannot be reached.
    pub fn unknown(ordinal: u32, why: Doubt) -> Self {
        Self { process: Process::Unknown, data: Presence::Unknown(why), ..Self::empty(ordinal) }
    }
}
