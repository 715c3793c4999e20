//! What simulated members answer, and what else a service asks that has nothing to do with their number.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use cetcd_controller::backups::{BackupError, Backups, Cause, Source, Taken};
use cetcd_core::{
    EtcdVersion, Instance, InstanceId,
    backup::{Contents, RestoreTestReport, Snapshot},
    member::MemberCertificates,
    member::{LogPage, LogRange},
    observed::Serving,
    status::MemberRecord,
};
use cetcd_etcd::{
    Alarm, Binaries, ClusterMember, Error, EtcdAdmin, EtcdOperator, Installer, KvHash, Login, MemberStatus,
    SnapshotInfo, SnapshotStream, Target,
    browse::{FoundLease, KeyPage, KeyRange},
    edit::Edit,
    users::{Change, Page, Part, Role, User},
};
use cetcd_monitor::LiveMembers;
use cetcd_service::{BackupStorage, LiveClusters, Transferred};

use super::members::{Members, ids};

/// The only version that there is.
pub const VERSION: EtcdVersion = EtcdVersion::new(3, 5, 30);

/// Bytes of a database.
const DATABASE: u64 = 20_480;

/// Asks simulated members.
pub struct Etcd {
    members: Arc<Members>,
    metrics: String,
}

impl Etcd {
    /// For these members; all have the same `metrics`.
    pub fn new(members: Arc<Members>, metrics: String) -> Arc<Self> {
        Arc::new(Self { members, metrics })
    }
}

fn unresponsive(address: SocketAddr) -> Error {
    Error::NotServing { address, reason: "it is simulated, and does not run".to_owned() }
}

fn nothing<T>() -> Result<T, Error> {
    Err(Error::NoMemberToAsk)
}

#[async_trait]
impl EtcdAdmin for Etcd {
    async fn probe(&self, target: &Target) -> Result<Serving, Error> {
        let (status, ordinal) =
            self.members.serving(&target.instance, target.address).ok_or_else(|| unresponsive(target.address))?;
        let (cluster_id, member_id) = ids(&status, ordinal);
        Ok(Serving {
            cluster_id,
            member_id,
            leader: self.members.leads(&target.instance, &status, ordinal),
            learner: false,
            version: VERSION.to_string().trim_start_matches('v').to_owned(),
            database_bytes: DATABASE,
            database_bytes_in_use: DATABASE,
        })
    }

    async fn probe_briefly(&self, target: &Target, _longest: Duration) -> Result<Serving, Error> {
        self.probe(target).await
    }

    async fn metrics(&self, _: &Target) -> Result<String, Error> {
        Ok(self.metrics.clone())
    }

    async fn serves_peers(&self, _: SocketAddr, _: &MemberCertificates, _: Duration) -> bool {
        true
    }

    async fn have_passed_on(&self, _: &[Target], _: Duration) -> bool {
        true
    }

    fn forget(&self, _: &InstanceId) {}
}

#[async_trait]
impl EtcdOperator for Etcd {
    fn log_in_with(&self, _: &InstanceId, _: &[&str]) {}

    async fn members(&self, through: &[Target]) -> Result<Vec<ClusterMember>, Error> {
        let target = through.first().ok_or(Error::NoMemberToAsk)?;
        let (status, _) =
            self.members.serving(&target.instance, target.address).ok_or_else(|| unresponsive(target.address))?;
        let member = |record: &MemberRecord| ClusterMember {
            id: ids(&status, record.ordinal).1,
            name: target.instance.member_name(record.ordinal),
            peer_urls: vec![record.peer_url()],
            learner: false,
        };
        Ok(status.members.iter().map(member).collect())
    }

    async fn known_members(&self, target: &Target) -> Result<Vec<ClusterMember>, Error> {
        self.members(std::slice::from_ref(target)).await
    }

    async fn add_member(&self, _: &[Target], _: &str, _: bool) -> Result<u64, Error> {
        nothing()
    }

    async fn promote_member(&self, _: &[Target], _: u64) -> Result<bool, Error> {
        nothing()
    }

    async fn remove_member(&self, _: &[Target], _: u64) -> Result<(), Error> {
        nothing()
    }

    async fn update_member(&self, _: &[Target], _: u64, _: &str) -> Result<(), Error> {
        nothing()
    }

    async fn move_leader(&self, leader: &Target, to: u64) -> Result<(), Error> {
        self.members.set_leader(&leader.instance, to);
        Ok(())
    }

    async fn age_log(&self, _: &[Target], _: u64) -> Result<(), Error> {
        Ok(())
    }

    async fn alarms(&self, _: &[Target]) -> Result<Vec<Alarm>, Error> {
        Ok(Vec::new())
    }

    async fn disarm(&self, _: &[Target], _: &Alarm) -> Result<(), Error> {
        Ok(())
    }

    async fn compact(&self, _: &[Target], _: i64) -> Result<(), Error> {
        Ok(())
    }

    async fn defragment(&self, _: &Target) -> Result<(), Error> {
        Ok(())
    }

    async fn hash_kv(&self, _: &Target, _: i64) -> Result<KvHash, Error> {
        nothing()
    }

    async fn status(&self, _: &Target) -> Result<MemberStatus, Error> {
        nothing()
    }

    async fn auth_enabled(&self, _: &[Target]) -> Result<bool, Error> {
        Ok(false)
    }

    async fn is_password(&self, _: &[Target], _: &Login) -> Result<Option<bool>, Error> {
        Ok(None)
    }

    async fn enable_auth(&self, _: &[Target], _: &str) -> Result<(), Error> {
        nothing()
    }

    async fn disable_auth(&self, _: &[Target]) -> Result<(), Error> {
        nothing()
    }

    async fn set_root_password(&self, _: &[Target], _: &str) -> Result<(), Error> {
        nothing()
    }

    async fn snapshot(&self, _: &Target, _: Option<&Login>) -> Result<SnapshotStream, Error> {
        nothing()
    }

    async fn snapshot_to_file(&self, _: &Target, _: &Path) -> Result<SnapshotInfo, Error> {
        nothing()
    }
}

#[async_trait]
impl LiveMembers for Etcd {
    async fn metrics(&self, _: &Instance, _: &MemberRecord) -> Result<String, String> {
        Ok(self.metrics.clone())
    }
}

#[async_trait]
impl LiveClusters for Etcd {
    async fn log(&self, _: &Instance, _: u32, _: LogRange) -> Result<LogPage, String> {
        Ok(LogPage::default())
    }

    async fn status(&self, _: &Instance, _: &MemberRecord) -> Result<MemberStatus, String> {
        Err("it is simulated".to_owned())
    }

    async fn auth_enabled(&self, _: &Instance, _: &[MemberRecord]) -> Result<bool, String> {
        Ok(false)
    }

    async fn keys(&self, _: &Instance, _: &[MemberRecord], _: &KeyRange) -> Result<KeyPage, String> {
        Err("it is simulated".to_owned())
    }

    async fn leases(&self, _: &Instance, _: &[MemberRecord], _: Part) -> Result<Page<FoundLease>, String> {
        Err("it is simulated".to_owned())
    }

    async fn edit(&self, _: &Instance, _: &[MemberRecord], _: &Edit) -> Result<bool, Error> {
        nothing()
    }

    async fn users(&self, _: &Instance, _: &[MemberRecord], _: Part) -> Result<Page<User>, String> {
        Err("it is simulated".to_owned())
    }

    async fn roles(&self, _: &Instance, _: &[MemberRecord], _: Part) -> Result<Page<Role>, String> {
        Err("it is simulated".to_owned())
    }

    async fn change_users(&self, _: &Instance, _: &[MemberRecord], _: &Change) -> Result<(), Error> {
        nothing()
    }
}

/// The one version, which nothing runs.
pub struct Versions;

#[async_trait]
impl Installer for Versions {
    fn binaries(&self, _: &EtcdVersion) -> Option<Binaries> {
        Some(Binaries { etcd: "etcd".into(), etcdctl: None, etcdutl: None })
    }

    async fn install(&self, version: &EtcdVersion) -> Result<Binaries, Error> {
        Err(Error::NeverOffered { version: version.clone(), why: "it is simulated" })
    }

    fn installed(&self) -> Vec<EtcdVersion> {
        vec![VERSION]
    }

    fn available(&self) -> Vec<EtcdVersion> {
        vec![VERSION]
    }
}

/// An object storage in which every snapshot is stored at once.
pub struct Storage;

#[async_trait]
impl Backups for Storage {
    async fn take(&self, _: &Snapshot, from: &Source) -> Result<Taken, BackupError> {
        let contents = Contents {
            version: VERSION,
            cluster_id: from.cluster_id,
            revision: 1,
            keys: 0,
            bytes: DATABASE,
            stored_bytes: 4000,
            sha256: String::new(),
        };
        Ok(Taken { contents, location: String::new() })
    }

    async fn locate(&self, snapshots: &[Snapshot]) -> Result<Vec<cetcd_core::backup::Finding>, BackupError> {
        Ok(vec![cetcd_core::backup::Finding::At(String::new()); snapshots.len()])
    }

    async fn stored(&self, _: &InstanceId, _: Option<&str>) -> Result<Vec<Snapshot>, BackupError> {
        Ok(Vec::new())
    }

    async fn remove(&self, _: &Snapshot) -> Result<(), BackupError> {
        Ok(())
    }

    async fn collect_orphans(
        &self,
        _: &InstanceId,
        _: Option<&str>,
        _: &std::collections::BTreeSet<String>,
    ) -> Result<(), BackupError> {
        Ok(())
    }

    async fn forget(&self, _: &InstanceId) -> Result<(), BackupError> {
        Ok(())
    }

    async fn fetch(&self, _: &Snapshot, _: &str) -> Result<(), BackupError> {
        Err(BackupError { reason: "it is simulated".to_owned(), cause: Cause::Missing })
    }

    async fn fetched(&self, snapshot: &Snapshot, restore: &str) -> Result<PathBuf, BackupError> {
        self.fetch(snapshot, restore).await.map(|()| PathBuf::new())
    }

    async fn drop_fetched(&self, _: &str) -> Result<(), BackupError> {
        Ok(())
    }

    async fn test_restore(
        &self,
        _: &Snapshot,
        _: &dyn cetcd_runtime::Software,
    ) -> Result<RestoreTestReport, BackupError> {
        Ok(RestoreTestReport { at: jiff::Timestamp::now(), passed: true, message: String::new(), millis: 1 })
    }
}

#[async_trait]
impl BackupStorage for Storage {
    async fn list(&self, _: &InstanceId, _: Option<&str>) -> Result<Vec<Snapshot>, String> {
        Ok(Vec::new())
    }

    async fn locate(&self, snapshot: &Snapshot) -> cetcd_core::backup::Finding {
        cetcd_core::backup::Finding::At(snapshot.location.clone().unwrap_or_default())
    }

    fn transferred(&self, _: &str) -> Option<Transferred> {
        None
    }
}
