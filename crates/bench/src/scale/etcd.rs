//! Fakes of etcd, member logs and backup storage for the scale benchmark.

use std::{path::PathBuf, sync::Arc};

use async_trait::async_trait;
use cetcd_backup_storage::{BackupError, Backups, Cause, Source, TakenSnapshot};
use cetcd_cluster::{ClusterMember, Error, Target};
use cetcd_core::{
    EtcdVersion, Instance, InstanceId, Status,
    effects::member::{LogPage, LogRange},
    observed::Serving,
    recorded::{
        backup::{Contents, RestoreTestReport, Snapshot},
        status::MemberRecord,
    },
};
use cetcd_fakes::{Responses, no_response};
use cetcd_service::{BackupStorage, LogError, MemberLogs, TransferProgress};

use super::members::{Members, cluster_and_member_ids};

/// The only simulated etcd version.
pub const VERSION: EtcdVersion = EtcdVersion::new(3, 5, 30);

/// Bytes of a database.
const DATABASE_BYTES: u64 = 20_480;

/// The etcd responses of the simulated members.
pub struct FakeEtcd {
    members: Arc<Members>,
    metrics: String,
}

impl FakeEtcd {
    /// All members return the same `metrics`.
    pub fn new(members: Arc<Members>, metrics: String) -> Arc<Self> {
        Arc::new(Self { members, metrics })
    }

    /// Returns the status of the target's instance and the target's ordinal, if that member serves.
    fn serving_member(&self, target: &Target) -> Result<(Arc<Status>, u32), Error> {
        let serving =
            target.address().socket().and_then(|address| self.members.serving_member(&target.instance, address));
        serving.ok_or_else(|| no_response(std::slice::from_ref(target)))
    }
}

#[async_trait]
impl Responses for FakeEtcd {
    fn probe(&self, target: &Target) -> Result<Serving, Error> {
        let (status, ordinal) = self.serving_member(target)?;
        let (cluster_id, member_id) = cluster_and_member_ids(&status, ordinal);
        Ok(Serving {
            cluster_id,
            member_id,
            leader: self.members.is_leader(&target.instance, &status, ordinal),
            learner: false,
            version: VERSION.to_string().trim_start_matches('v').to_owned(),
            database_bytes: DATABASE_BYTES,
            database_bytes_in_use: DATABASE_BYTES,
            revision: 1,
            downgrade: cetcd_core::recorded::downgrade::DowngradeReadiness::default(),
        })
    }

    async fn metrics(&self, _: &Target) -> Result<String, Error> {
        Ok(self.metrics.clone())
    }

    fn members(&self, through: &[Target]) -> Result<Vec<ClusterMember>, Error> {
        let target = through.first().ok_or(Error::NoMemberToAsk)?;
        let (status, _) = self.serving_member(target)?;
        let member = |record: &MemberRecord| ClusterMember {
            id: cluster_and_member_ids(&status, record.ordinal).1,
            name: target.instance.member_name(record.ordinal),
            peer_urls: vec![record.peer_url()],
            client_urls: Vec::new(),
            learner: false,
        };
        Ok(status.members.iter().map(member).collect())
    }

    fn move_leader(&self, leader: &Target, to: u64) -> Result<(), Error> {
        self.members.set_leader(&leader.instance, to);
        Ok(())
    }

    fn auth_enabled(&self, _: &[Target]) -> Result<bool, Error> {
        Ok(false)
    }
}

#[async_trait]
impl MemberLogs for FakeEtcd {
    async fn read(&self, _: &Instance, _: u32, _: LogRange) -> Result<LogPage, LogError> {
        Ok(LogPage::default())
    }
}

/// A backup storage in which every snapshot succeeds immediately.
pub struct FakeStorage;

#[async_trait]
impl Backups for FakeStorage {
    fn is_possible_clone(&self) -> bool {
        false
    }

    async fn take_snapshot(&self, _: &Snapshot, from: &Source) -> Result<TakenSnapshot, BackupError> {
        let contents = Contents {
            version: VERSION,
            cluster_id: from.cluster_id,
            revision: 1,
            keys: 0,
            bytes: DATABASE_BYTES,
            stored_bytes: 4000,
            sha256: String::new(),
            position: None,
        };
        Ok(TakenSnapshot { contents, location: String::new(), earlier_start: None })
    }

    async fn locate(&self, snapshots: &[Snapshot]) -> Result<Vec<cetcd_core::recorded::backup::Finding>, BackupError> {
        Ok(vec![cetcd_core::recorded::backup::Finding::At(String::new()); snapshots.len()])
    }

    async fn list_snapshots(&self, _: &InstanceId, _: Option<&str>) -> Result<Vec<Snapshot>, BackupError> {
        Ok(Vec::new())
    }

    async fn read_back(&self, _: &Snapshot) -> Result<(), BackupError> {
        Ok(())
    }

    async fn remove(&self, _: &Snapshot) -> Result<(), BackupError> {
        Ok(())
    }

    async fn remove_orphans(
        &self,
        _: &InstanceId,
        _: Option<&str>,
        _: &std::collections::BTreeSet<String>,
    ) -> Result<(), BackupError> {
        Ok(())
    }

    async fn remove_backup_key(&self, _: &InstanceId) -> Result<(), BackupError> {
        Ok(())
    }

    async fn fetch(&self, _: &Snapshot, _: &str) -> Result<(), BackupError> {
        Err(BackupError { reason: "it is simulated".to_owned(), cause: Cause::Missing })
    }

    async fn fetched_file(&self, snapshot: &Snapshot, restore: &str) -> Result<PathBuf, BackupError> {
        self.fetch(snapshot, restore).await.map(|()| PathBuf::new())
    }

    async fn remove_fetched_file(&self, _: &str) -> Result<(), BackupError> {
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
impl BackupStorage for FakeStorage {
    async fn is_possible_clone(&self) -> bool {
        false
    }

    async fn list(&self, _: &InstanceId, _: Option<&str>) -> Result<Vec<Snapshot>, cetcd_service::ListingError> {
        Ok(Vec::new())
    }

    async fn locate(&self, snapshot: &Snapshot) -> cetcd_core::recorded::backup::Finding {
        cetcd_core::recorded::backup::Finding::At(snapshot.location.clone().unwrap_or_default())
    }

    async fn verify(&self, _: &Snapshot) -> Result<(), cetcd_service::VerificationError> {
        Ok(())
    }

    async fn analyze(&self, _: cetcd_service::AnalysisRequest) -> cetcd_service::AnalysisState {
        cetcd_service::AnalysisState::Failed("this storage has no snapshots".to_owned())
    }

    fn transfer_progress(&self, _: &str) -> Option<TransferProgress> {
        None
    }
}
