//! Tests of the client and the agent together, over TLS on loopback.
#![allow(clippy::unwrap_used, missing_docs)]

use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use cetcd_agent::{
    Agent, AgentClient,
    certificates::{self, AGENT_DIR, CONTROL_PLANE_DIR},
};
use cetcd_core::{
    EtcdVersion, InstanceId,
    base::presence::Doubt,
    effects::member::{LogPage, LogRange, MemberCertificates, MemberSpec},
    observed::MemberData,
    recorded::backup::{RestoreFindings, RestoreTest},
};
use cetcd_runtime::{Error, Members, MembersView, NewData, Placement, PlainSnapshot, Software, Stop};
use tokio::{
    sync::{Notify, broadcast, watch},
    task::JoinHandle,
};

const VERSION: EtcdVersion = EtcdVersion::new(3, 5, 30);
const TIMEOUT: Duration = Duration::from_secs(20);

fn id() -> InstanceId {
    InstanceId::parse("etcd-abcd1234").unwrap()
}

/// A fake runtime that only records its calls.
struct Noted {
    asked: Mutex<Vec<String>>,
    changes: broadcast::Sender<InstanceId>,
    /// Notified when a restore test that never finishes has begun.
    begun: Notify,
    testing: watch::Sender<()>,
}

impl Noted {
    fn note(&self, what: impl ToString) {
        self.asked.lock().unwrap().push(what.to_string());
    }
}

#[async_trait]
impl Members for Noted {
    async fn find_address(
        &self,
        _: &InstanceId,
        _: u32,
        subnet: &str,
        taken: &BTreeSet<SocketAddr>,
    ) -> Result<Placement, Error> {
        let mut free = taken.iter().copied();
        let none = || Error::NoAddress { subnet: subnet.to_owned() };
        Ok(Placement { client: free.next().ok_or_else(none)?, peer: free.next().ok_or_else(none)? })
    }

    async fn ensure(&self, spec: &MemberSpec) -> Result<(), Error> {
        Err(Error::NoData { member: spec.name() })
    }

    async fn put_certificates(&self, _: &InstanceId, _: u32, of: &MemberCertificates) -> Result<(), Error> {
        self.note(&of.ca);
        Ok(())
    }

    async fn stop(&self, _: &InstanceId, ordinal: u32, stop: Stop) -> Result<(), Error> {
        self.note(format!("stop {ordinal} {stop:?}"));
        Ok(())
    }

    async fn remove(&self, _: &InstanceId, ordinal: u32) -> Result<(), Error> {
        self.note(format!("remove {ordinal}"));
        Ok(())
    }

    async fn examine_data_dir(&self, _: &InstanceId, _: u32) -> Result<MemberData, Error> {
        Ok(MemberData { cluster_id: u64::MAX, member_id: 1, index: 2, revision: 3, peers: Vec::new(), log_end: None })
    }

    async fn remove_defrag_leftovers(&self, _: &InstanceId, ordinal: u32) -> Result<(), Error> {
        self.note(format!("remove leftovers {ordinal}"));
        Ok(())
    }

    async fn read_log(&self, _: &InstanceId, _: u32, _: LogRange) -> Result<LogPage, Error> {
        Ok(LogPage::default())
    }

    async fn quarantine(&self, _: &InstanceId, ordinal: u32, label: &str) -> Result<(), Error> {
        self.note(format!("quarantine {ordinal} {label}"));
        Ok(())
    }

    async fn drop_quarantined(&self, _: &InstanceId, name: &str) -> Result<(), Error> {
        self.note(name);
        Ok(())
    }

    async fn stage_restored_data(
        &self,
        _: &InstanceId,
        from: &PlainSnapshot,
        members: &[NewData],
    ) -> Result<(), Error> {
        let bytes = std::fs::read(&from.file).unwrap();
        let whole = bytes.iter().enumerate().all(|(place, byte)| place % 251 == usize::from(*byte));
        self.note(format!("{} bytes, whole: {whole}, for {} as {}", bytes.len(), members.len(), from.version));
        Ok(())
    }

    async fn swap_in_staged_data(&self, _: &InstanceId, ordinal: u32, token: &str) -> Result<(), Error> {
        self.note(format!("swap {ordinal} {token}"));
        Ok(())
    }

    async fn drop_staged(&self, _: &InstanceId, _: u32) -> Result<(), Error> {
        self.note("drop staged");
        Ok(())
    }

    async fn drop_replaced(&self, _: &InstanceId) -> Result<(), Error> {
        self.note("drop replaced");
        Ok(())
    }

    async fn observe(&self, _: &InstanceId) -> Result<MembersView, Error> {
        Ok(MembersView { unlisted: Some(Doubt::Unconfirmed), ..MembersView::default() })
    }

    async fn clean_up_instance(&self, _: &InstanceId) -> Result<(), Error> {
        self.note("forget");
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
impl Software for Noted {
    async fn is_installed(&self, version: &EtcdVersion) -> Result<bool, Error> {
        Ok(*version == VERSION)
    }

    async fn ensure(&self, version: &EtcdVersion) -> Result<(), Error> {
        Err(Error::Software { reason: format!("etcd {version} is not listed"), retryable: false })
    }

    async fn test_restore(&self, file: &Path, test: &RestoreTest) -> Result<RestoreFindings, Error> {
        if test.compaction_pending {
            // This receiver shows that the restore test is still running.
            let _under_way = self.testing.subscribe();
            self.begun.notify_one();
            std::future::pending::<()>().await;
        }
        Ok(RestoreFindings {
            failure: std::fs::read_to_string(file).ok(),
            revision: test.revision,
            ..Default::default()
        })
    }

    async fn supports_revision_bump(&self, _: &EtcdVersion) -> Result<bool, Error> {
        Ok(true)
    }
}

/// An agent and a client for it.
struct Fixture {
    dir: tempfile::TempDir,
    members: Arc<Noted>,
    address: SocketAddr,
    agent: JoinHandle<()>,
    remote: Arc<AgentClient>,
}

impl Fixture {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        certificates::issue(dir.path(), Ipv4Addr::LOCALHOST.into(), jiff::Timestamp::now()).unwrap();
        let members = Arc::new(Noted {
            asked: Mutex::default(),
            changes: broadcast::Sender::new(16),
            begun: Notify::new(),
            testing: watch::Sender::new(()),
        });
        let (address, agent) = run(&members, dir.path(), ([127, 0, 0, 1], 0).into());
        let remote = AgentClient::for_host_agent(
            address,
            &dir.path().join(CONTROL_PLANE_DIR),
            Arc::new(cetcd_core::base::epoch::SoleLeader::default()),
        )
        .unwrap();
        Self { dir, members, address, agent, remote }
    }

    fn asked(&self) -> Vec<String> {
        std::mem::take(&mut *self.members.asked.lock().unwrap())
    }
}

fn run(members: &Arc<Noted>, dir: &Path, listen: SocketAddr) -> (SocketAddr, JoinHandle<()>) {
    let listener = cetcd_endpoint::listen(listen).unwrap();
    let address = listener.local_addr().unwrap();
    let (members, dir) = (Arc::clone(members), dir.to_owned());
    let serve = async move {
        let options =
            cetcd_runtime_process::Options::new(dir.join("runtime"), cetcd_core::desired::network::Networks::default());
        let unused = cetcd_runtime_process::CommandLine { program: "/bin/false".into(), arguments: Vec::new() };
        let agent = Agent {
            members: Arc::clone(&members) as _,
            endpoints: cetcd_runtime_process::ProcessEndpoints::open(options, unused).await.unwrap(),
            supervisor: None,
            software: members,
            certificates: dir.join(AGENT_DIR),
            work_dir: dir.join("work"),
            state_dir: dir,
        };
        cetcd_agent::serve(agent, listener, std::future::pending()).await.unwrap();
    };
    (address, tokio::spawn(serve))
}

#[tokio::test]
async fn the_certificate_of_an_agent_opens_no_agent() {
    let fixture = Fixture::new();
    let leader = Arc::new(cetcd_core::base::epoch::SoleLeader::default());
    let other = AgentClient::for_host_agent(fixture.address, &fixture.dir.path().join(AGENT_DIR), leader).unwrap();
    assert!(matches!(other.disks().await, Err(Error::Unreachable { .. })));
}

#[tokio::test]
async fn what_the_agents_runtime_answers_is_the_answer() {
    let fixture = Fixture::new();
    let remote = &fixture.remote;
    assert_eq!(remote.observe(&id()).await.unwrap().unlisted, Some(Doubt::Unconfirmed));
    assert_eq!(remote.examine_data_dir(&id(), 0).await.unwrap().cluster_id, u64::MAX);
    assert!(remote.is_installed(&VERSION).await.unwrap());
    let taken = [([10, 0, 0, 1], 2379), ([10, 0, 0, 1], 2380)].map(SocketAddr::from);
    let place = remote.find_address(&id(), 0, "subnet-a", &BTreeSet::from(taken)).await.unwrap();
    assert_eq!([place.client, place.peer], taken);
    remote.stop(&id(), 2, Stop::AtOnce).await.unwrap();
    remote.swap_in_staged_data(&id(), 1, "token").await.unwrap();
    remote.remove_defrag_leftovers(&id(), 0).await.unwrap();
    assert_eq!(fixture.asked(), ["stop 2 AtOnce", "swap 1 token", "remove leftovers 0"]);
}

#[tokio::test]
async fn an_error_of_the_agents_runtime_is_the_same_error() {
    let fixture = Fixture::new();
    let full = fixture.remote.find_address(&id(), 0, "subnet-a", &BTreeSet::new()).await.unwrap_err();
    assert!(matches!(&full, Error::NoAddress { subnet } if subnet == "subnet-a"), "{full}");
    let unlisted = Software::ensure(fixture.remote.as_ref(), &VERSION).await.unwrap_err();
    assert!(matches!(unlisted, Error::Software { .. }) && !unlisted.is_retryable(), "{unlisted}");
}

#[tokio::test]
async fn a_snapshot_comes_to_the_agent_whole_and_is_used_up() {
    let fixture = Fixture::new();
    let file = fixture.dir.path().join("plain.db");
    let bytes: Vec<u8> = (0..3_000_000_usize).map(|place| u8::try_from(place % 251).unwrap()).collect();
    std::fs::write(&file, bytes).unwrap();
    let new = NewData {
        may_use_reserve: false,
        ordinal: 0,
        peer_url: String::new(),
        initial_cluster: String::new(),
        token: String::new(),
        raft_index: 0,
    };
    let from = PlainSnapshot { file: file.clone(), version: VERSION, raise_by: 1 };
    fixture.remote.stage_restored_data(&id(), &from, &[new]).await.unwrap();
    assert_eq!(fixture.asked(), [format!("3000000 bytes, whole: true, for 1 as {VERSION}")]);
    assert!(!file.exists());
    assert_eq!(std::fs::read_dir(fixture.dir.path().join("work")).unwrap().count(), 0);
}

async fn restore_test(fixture: &Fixture, is_endless: bool) -> RestoreFindings {
    let file = fixture.dir.path().join("plain.db");
    std::fs::write(&file, "no database").unwrap();
    let buckets = std::collections::BTreeMap::new();
    let test = RestoreTest {
        instance: id(),
        version: VERSION,
        bytes: 11,
        revision: 7,
        compaction_pending: is_endless,
        buckets,
    };
    fixture.remote.test_restore(&file, &test).await.unwrap()
}

#[tokio::test]
async fn a_restore_test_is_made_by_the_agent() {
    let findings = restore_test(&Fixture::new(), false).await;
    assert_eq!((findings.failure.as_deref(), findings.revision), (Some("no database"), 7));
}

#[tokio::test]
async fn a_restore_test_ends_when_the_control_plane_no_longer_waits_for_it() {
    let fixture = Fixture::new();
    tokio::select! {
        findings = restore_test(&fixture, true) => panic!("it has no end: {findings:?}"),
        () = fixture.members.begun.notified() => {}
    }
    tokio::time::timeout(TIMEOUT, fixture.members.testing.closed()).await.unwrap();
}

#[tokio::test]
async fn only_the_control_plane_that_the_agent_was_made_for_is_let_in() {
    let fixture = Fixture::new();
    let others = tempfile::tempdir().unwrap();
    certificates::issue(others.path(), Ipv4Addr::LOCALHOST.into(), jiff::Timestamp::now()).unwrap();
    // A client that trusts the agent, but has a certificate from another CA.
    let stranger = others.path().join(CONTROL_PLANE_DIR);
    std::fs::copy(fixture.dir.path().join(CONTROL_PLANE_DIR).join("ca.pem"), stranger.join("ca.pem")).unwrap();
    let stranger = AgentClient::for_host_agent(
        fixture.address,
        &stranger,
        Arc::new(cetcd_core::base::epoch::SoleLeader::default()),
    )
    .unwrap();
    let refused = stranger.remove(&id(), 0).await.unwrap_err();
    assert!(matches!(refused, Error::Unreachable { .. }), "{refused}");
    assert_eq!(fixture.asked(), [""; 0]);
}

async fn next(mut changes: broadcast::Receiver<InstanceId>) -> InstanceId {
    tokio::time::timeout(TIMEOUT, changes.recv()).await.unwrap().unwrap()
}

#[tokio::test]
async fn the_end_of_a_process_is_reported() {
    let fixture = Fixture::new();
    let changes = fixture.remote.changes();
    let listens = async {
        while fixture.members.changes.receiver_count() == 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, listens).await.unwrap();
    fixture.members.changes.send(id()).unwrap();
    assert_eq!(next(changes).await, id());
}

#[tokio::test]
async fn all_that_was_observed_is_to_be_observed_again_once_the_agent_can_be_reached() {
    let fixture = Fixture::new();
    let later = {
        // An address at which nothing listens yet.
        let free = cetcd_endpoint::listen(([127, 0, 0, 1], 0).into()).unwrap();
        free.local_addr().unwrap()
    };
    let remote = AgentClient::for_host_agent(
        later,
        &fixture.dir.path().join(CONTROL_PLANE_DIR),
        Arc::new(cetcd_core::base::epoch::SoleLeader::default()),
    )
    .unwrap();
    let away = remote.observe(&id()).await.unwrap_err();
    assert!(matches!(away, Error::Unreachable { .. }) && away.is_retryable(), "{away}");
    let changes = remote.changes();
    let (_, agent) = run(&fixture.members, fixture.dir.path(), later);
    assert_eq!(next(changes).await, id());
    agent.abort();
    fixture.agent.abort();
}
