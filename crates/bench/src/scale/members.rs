//! A simulated runtime for any number of members. A member in the records counts as running, unless it was stopped
//! here.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use async_trait::async_trait;
use cetcd_core::{
    EtcdVersion, InstanceId, Status,
    base::{presence::Presence, quorum::quorum},
    desired::instance::Internet,
    effects::member::{LogPage, LogRange, MemberCertificates, MemberSpec},
    observed::{MemberData, Process, member_ports::ObservedPorts, quarantine::QuarantineFolder},
    recorded::{
        backup::{RestoreFindings, RestoreTest},
        internet::PublicAddress,
        status::MemberRecord,
    },
};
use cetcd_rules::cluster::membership::{expected_cluster_id, founder_id};
use cetcd_runtime::{
    EndpointSpec, EndpointView, Endpoints, Error, Fingerprint, MemberView, MembersView, NewData, Placement,
    PlainSnapshot, Software, Stop, Traffic,
};
use cetcd_store::view::View;
use jiff::Timestamp;
use tokio::sync::broadcast;

/// The fingerprint of each member's certificates.
pub type CertificateFingerprints = BTreeMap<(InstanceId, u32), Fingerprint>;

/// The simulated members of all instances.
pub struct Members {
    pub view: Arc<View>,
    /// The members whose state overrides the records.
    differing: Mutex<BTreeMap<(InstanceId, u32), ProcessOverride>>,
    presented: Mutex<CertificateFingerprints>,
    /// The backends of the endpoints that do not use all members.
    backends: Mutex<BTreeMap<InstanceId, Vec<SocketAddr>>>,
    leaders: Mutex<BTreeMap<InstanceId, u64>>,
    changes: broadcast::Sender<InstanceId>,
    next_address: AtomicU32,
    waves: Mutex<Option<KilledBatch>>,
}

struct ProcessOverride {
    process: Process,
    started_with: String,
}

/// A batch of killed members, tracked until the last one has restarted.
struct KilledBatch {
    began: Instant,
    left: usize,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Members {
    /// Simulates the members of the instances in `view`, with the certificates in `presented`.
    pub fn new(view: Arc<View>, presented: CertificateFingerprints) -> Arc<Self> {
        Arc::new(Self {
            view,
            differing: Mutex::default(),
            presented: Mutex::new(presented),
            backends: Mutex::default(),
            leaders: Mutex::default(),
            changes: broadcast::Sender::new(16 * 1024),
            next_address: AtomicU32::new(1),
            waves: Mutex::default(),
        })
    }

    /// The fingerprints of the members' certificates.
    pub fn fingerprints(&self) -> CertificateFingerprints {
        locked(&self.presented).clone()
    }

    /// The number of members that have certificates.
    pub fn count_with_certificates(&self) -> usize {
        locked(&self.presented).len()
    }

    /// Kills one member in each of `count` instances at once.
    pub fn kill(&self, count: usize) {
        let ids: Vec<InstanceId> = self.view.instance_ids().into_iter().take(count).collect();
        *locked(&self.waves) = Some(KilledBatch { began: Instant::now(), left: ids.len() });
        let mut differing = locked(&self.differing);
        for id in &ids {
            let Some(status) = self.view.status(id) else { continue };
            let Some(record) = status.members.first() else { continue };
            let process = Process::Exited { at: Timestamp::now(), quick_exits: 0 };
            differing.insert(
                (id.clone(), record.ordinal),
                ProcessOverride { process, started_with: record.run.config_line() },
            );
        }
        drop(differing);
        for id in ids {
            let _ = self.changes.send(id);
        }
    }

    /// The state of a member's process, and the configuration that it was started with.
    fn process(&self, id: &InstanceId, status: &Status, record: &MemberRecord) -> (Process, Option<String>) {
        match locked(&self.differing).get(&(id.clone(), record.ordinal)) {
            Some(differing) => (differing.process, Some(differing.started_with.clone())),
            None if status.cluster_id.is_some() => (Process::Running, Some(record.run.config_line())),
            None => (Process::Absent, None),
        }
    }

    /// The member that serves at an address, if its cluster has a quorum.
    pub fn serving_member(&self, id: &InstanceId, address: SocketAddr) -> Option<(Arc<Status>, u32)> {
        let status = self.view.status(id)?;
        let runs = |record: &&MemberRecord| self.process(id, &status, record).0 == Process::Running;
        let running = status.members.iter().filter(runs).count();
        let record = status.members.iter().filter(runs).find(|record| record.client == address)?;
        let ordinal = record.ordinal;
        (running >= quorum(status.members.len())).then(|| (Arc::clone(&status), ordinal))
    }

    /// Whether the member leads: the one that leadership was transferred to, else the first that runs.
    pub fn is_leader(&self, id: &InstanceId, status: &Status, ordinal: u32) -> bool {
        let running = || status.members.iter().filter(|record| self.process(id, status, record).0 == Process::Running);
        let chosen = locked(&self.leaders).get(id).copied();
        let leader = running()
            .find(|record| chosen == Some(cluster_and_member_ids(status, record.ordinal).1))
            .or_else(|| running().next());
        leader.is_some_and(|record| record.ordinal == ordinal)
    }

    /// Transfers the leadership to the member with this ID.
    pub fn set_leader(&self, id: &InstanceId, member: u64) {
        locked(&self.leaders).insert(id.clone(), member);
    }

    /// The next address that is not taken.
    fn next_free_placement(&self, taken: &BTreeSet<SocketAddr>) -> Placement {
        loop {
            let [_, b, c, d] = self.next_address.fetch_add(1, Ordering::Relaxed).to_be_bytes();
            let at = |port| SocketAddr::from((Ipv4Addr::new(10, b, c, d), port));
            if !taken.contains(&at(2379)) {
                return Placement { client: at(2379), peer: at(2380) };
            }
        }
    }

    fn record_start(&self, spec: &MemberSpec) {
        let line = spec.config_line();
        let was_ended = {
            let mut differing = locked(&self.differing);
            let started = ProcessOverride { process: Process::Running, started_with: line };
            let before = differing.insert((spec.instance.clone(), spec.ordinal), started);
            before.is_some_and(|before| before.process != Process::Running)
        };
        let mut waves = locked(&self.waves);
        if let Some(wave) = waves.as_mut().filter(|_| was_ended) {
            wave.left = wave.left.saturating_sub(1);
            if wave.left == 0 {
                println!("restarted {}", wave.began.elapsed().as_millis());
                *waves = None;
            }
        }
    }
}

/// The IDs of the cluster and a member. Until they are recorded, they are derived as etcd does at bootstrap.
pub fn cluster_and_member_ids(status: &Status, ordinal: u32) -> (u64, u64) {
    let record = status.member(ordinal);
    let founded = || record.map_or(0, |record| founder_id(&record.peer_url(), &status.cluster_token));
    let member = record.and_then(|record| record.identity).map_or_else(founded, |identity| identity.member_id);
    (status.cluster_id.unwrap_or_else(|| expected_cluster_id(status)), member)
}

#[async_trait]
impl cetcd_runtime::Members for Members {
    async fn find_address(
        &self,
        _: &InstanceId,
        _: u32,
        _: &str,
        taken: &BTreeSet<SocketAddr>,
    ) -> Result<Placement, Error> {
        Ok(self.next_free_placement(taken))
    }

    async fn ensure(&self, spec: &MemberSpec) -> Result<(), Error> {
        locked(&self.presented)
            .insert((spec.instance.clone(), spec.ordinal), Fingerprint::from_certificates(&spec.certificates));
        self.record_start(spec);
        Ok(())
    }

    async fn put_certificates(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        certificates: &MemberCertificates,
    ) -> Result<(), Error> {
        locked(&self.presented).insert((instance.clone(), ordinal), Fingerprint::from_certificates(certificates));
        Ok(())
    }

    async fn stop(&self, instance: &InstanceId, ordinal: u32, _: Stop) -> Result<(), Error> {
        println!("acted {} {instance}", Timestamp::now().as_microsecond());
        let status = self.view.status(instance);
        let line =
            status.and_then(|status| status.member(ordinal).map(|record| record.run.config_line())).unwrap_or_default();
        let process = Process::Exited { at: Timestamp::now(), quick_exits: 0 };
        locked(&self.differing).insert((instance.clone(), ordinal), ProcessOverride { process, started_with: line });
        Ok(())
    }

    async fn remove(&self, _: &InstanceId, _: u32) -> Result<(), Error> {
        Ok(())
    }

    async fn examine_data_dir(&self, _: &InstanceId, _: u32) -> Result<MemberData, Error> {
        Err(Error::Io { doing: "read data that is simulated".to_owned(), source: io::ErrorKind::NotFound.into() })
    }

    async fn remove_defrag_leftovers(&self, _: &InstanceId, _: u32) -> Result<(), Error> {
        Ok(())
    }

    async fn read_log(&self, _: &InstanceId, _: u32, _: LogRange) -> Result<LogPage, Error> {
        Ok(LogPage::default())
    }

    async fn quarantine(&self, _: &InstanceId, _: u32, _: &str) -> Result<(), Error> {
        Ok(())
    }

    async fn drop_quarantined(&self, _: &InstanceId, _: &str) -> Result<(), Error> {
        Ok(())
    }

    async fn stage_restored_data(&self, _: &InstanceId, _: &PlainSnapshot, _: &[NewData]) -> Result<(), Error> {
        Ok(())
    }

    async fn swap_in_staged_data(&self, _: &InstanceId, _: u32, _: &str) -> Result<(), Error> {
        Ok(())
    }

    async fn drop_staged(&self, _: &InstanceId, _: u32) -> Result<(), Error> {
        Ok(())
    }

    async fn drop_replaced(&self, _: &InstanceId) -> Result<(), Error> {
        Ok(())
    }

    async fn observe(&self, instance: &InstanceId) -> Result<MembersView, Error> {
        let Some(status) = self.view.status(instance) else { return Ok(MembersView::default()) };
        let view = |record: &MemberRecord| {
            let (process, started_with) = self.process(instance, &status, record);
            let is_there = process != Process::Absent;
            is_there.then(|| MemberView {
                ordinal: record.ordinal,
                process,
                data: Presence::Present,
                restored: None,
                outdated: false,
                advertised: None,
                node: None,
                started_with,
                doubt: None,
                presents: locked(&self.presented).get(&(instance.clone(), record.ordinal)).cloned(),
                shown: None,
                trusted: None,
                disk_bytes: 64 << 20,
                space: None,
                unlimited: None,
                held_memory_limit: None,
                oom_kill: None,
                last_words: None,
                stopped_by: None,
                damage: None,
                intact_database: None,
                liveness: None,
                directory: None,
                file_limit: None,
                lacks_database: false,
            })
        };
        let members = status.members.iter().filter_map(view).collect();
        let quarantine = QuarantineFolder { names: Some(Vec::new()), ..QuarantineFolder::default() };
        Ok(MembersView { members, unlisted: None, quarantine, released: false })
    }

    async fn clean_up_instance(&self, _: &InstanceId) -> Result<(), Error> {
        Ok(())
    }

    async fn disks(&self) -> Result<Vec<cetcd_core::report::disk::Disk>, Error> {
        Ok(Vec::new())
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        self.changes.subscribe()
    }
}

#[async_trait]
impl Endpoints for Members {
    async fn find_address(&self, _: &str, taken: &BTreeSet<SocketAddr>) -> Result<Placement, Error> {
        Ok(self.next_free_placement(taken))
    }

    async fn find_public_address(&self, _: &Internet, _: &BTreeSet<SocketAddr>) -> Result<PublicAddress, Error> {
        Err(Error::NoPublicAddress { reason: "members are simulated".to_owned() })
    }

    async fn ensure(&self, spec: &EndpointSpec) -> Result<(), Error> {
        locked(&self.backends).insert(spec.instance.clone(), spec.backends.clone());
        Ok(())
    }

    async fn pause(&self, _: &InstanceId, _: Duration, _: Option<SocketAddr>) -> Result<(), Error> {
        Ok(())
    }

    async fn resume(&self, _: &InstanceId) -> Result<(), Error> {
        Ok(())
    }

    async fn close_connections(&self, _: &InstanceId, _: u64) -> Result<(), Error> {
        Ok(())
    }

    async fn remove(&self, _: &InstanceId) -> Result<(), Error> {
        Ok(())
    }

    async fn observe(&self, instance: &InstanceId) -> Result<Option<EndpointView>, Error> {
        let Some(status) = self.view.status(instance) else { return Ok(None) };
        let routed = locked(&self.backends).get(instance).cloned();
        let backends = routed.unwrap_or_else(|| status.members.iter().map(|record| record.client).collect());
        let view = status.endpoint.filter(|_| status.cluster_id.is_some()).map(|listen| EndpointView {
            listen,
            serving: true,
            trouble: None,
            crowded: None,
            busy: None,
            reached_file_limit: None,
            backends,
            avoided: None,
            draining: Vec::new(),
            public: None,
            revocations: Some(status.revocations),
            denied: 0,
            member_ports: ObservedPorts::default(),
        });
        Ok(view)
    }

    fn traffic(&self) -> BTreeMap<InstanceId, Traffic> {
        BTreeMap::new()
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        self.changes.subscribe()
    }
}

#[async_trait]
impl Software for Members {
    async fn is_installed(&self, _: &EtcdVersion) -> Result<bool, Error> {
        Ok(true)
    }

    async fn ensure(&self, _: &EtcdVersion) -> Result<(), Error> {
        Ok(())
    }

    async fn test_restore(&self, _: &std::path::Path, _: &RestoreTest) -> Result<RestoreFindings, Error> {
        Ok(RestoreFindings::default())
    }

    async fn supports_revision_bump(&self, _: &EtcdVersion) -> Result<bool, Error> {
        Ok(true)
    }
}
