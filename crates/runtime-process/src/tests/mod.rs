//! Tests of the process runtime with small real processes, and their shared fixture.
#![allow(clippy::unwrap_used, missing_docs)]

mod adoption;
mod endpoint;
mod limits;
mod members;
#[cfg(target_os = "linux")]
mod strangers;

use std::{
    collections::BTreeSet,
    fs,
    sync::atomic::{AtomicU8, Ordering},
    time::Instant,
};

use cetcd_core::{
    EtcdVersion, InstanceId,
    base::presence::Presence,
    desired::instance::{RunConfig, Security},
    effects::member::{KeyPair, MemberCertificates, MemberPaths, MemberSpec, Start},
    observed::Process,
    security::certificates::CertificateFileState,
};
use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::broadcast;

use super::{
    addresses::{FIRST_BLOCK, LAST_BLOCK},
    record::Record,
    spawn::MARKER_VARIABLE,
    *,
};
use cetcd_runtime::{EndpointSpec, EndpointView, Endpoints, Fingerprint, MemberView, Members, Stop};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Returns a loopback block that no other test in this process uses. In a shared block, another test could take a port
/// that was just found free.
fn own_addresses() -> AddressMode {
    static TAKEN: AtomicU8 = AtomicU8::new(0);
    // Offset by the pid, so that other test processes start at other blocks.
    let number = std::process::id() + u32::from(TAKEN.fetch_add(1, Ordering::Relaxed));
    AddressMode::Block(FIRST_BLOCK + u8::try_from(number % u32::from(LAST_BLOCK - FIRST_BLOCK)).unwrap())
}

/// Runs the same shell script as every member.
struct Script(&'static str);

impl Launcher for Script {
    fn command(&self, _spec: &MemberSpec, _paths: &MemberPaths) -> Result<CommandLine, crate::LaunchError> {
        let arguments = vec!["-c".to_owned(), self.0.to_owned()];
        Ok(CommandLine { program: PathBuf::from("/bin/sh"), arguments })
    }
}

const RUNS: Script = Script("echo ready; exec sleep 1000");
const IGNORES_SIGTERM: Script = Script("trap '' TERM; echo ready; exec sleep 1000");

/// A runtime in a temporary folder. Dropping it kills every process that was started for the folder.
struct Fixture {
    dir: tempfile::TempDir,
    launcher: Arc<dyn Launcher>,
    options: Options,
    members: Arc<ProcessMembers>,
    endpoints: Option<Arc<ProcessEndpoints>>,
}

impl Fixture {
    async fn new(launcher: impl Launcher) -> Self {
        Self::with(launcher, |_| {}).await
    }

    async fn with(launcher: impl Launcher, change: impl FnOnce(&mut Options)) -> Self {
        let launcher: Arc<dyn Launcher> = Arc::new(launcher);
        let dir = tempfile::tempdir().unwrap();
        let mut options = Options::new(dir.path().join("runtime"), Networks::default());
        options.addresses = own_addresses();
        // Never use the machine's real cgroups, whose limits are not ours to change.
        options.cgroup_root = dir.path().join("cgroup");
        change(&mut options);
        let members = ProcessMembers::open(options.clone(), Arc::clone(&launcher)).await.unwrap();
        let mut fixture = Self { dir, launcher, options, members, endpoints: None };
        fixture.reopen().await;
        fixture
    }

    /// Simulates a restart of the control plane.
    async fn reopen(&mut self) {
        self.members = ProcessMembers::open(self.options.clone(), Arc::clone(&self.launcher)).await.unwrap();
        // The command line names the endpoint's folder, as the real one does.
        let folder = endpoint_dir(&self.options.root).display().to_string();
        let command = this_program("tests::acts_as_the_endpoint_process", &[&folder]);
        self.endpoints = Some(ProcessEndpoints::open(self.options.clone(), command).await.unwrap());
    }

    fn endpoints(&self) -> &ProcessEndpoints {
        self.endpoints.as_ref().unwrap()
    }

    /// The instances that still have a folder, a process or a route.
    async fn left(&self) -> BTreeSet<InstanceId> {
        let folders = files::list_names(&members_dir(&self.options.root)).unwrap();
        let mut left: BTreeSet<_> = folders.iter().filter_map(|name| InstanceId::parse(name)).collect();
        left.extend(self.members.members().keys().map(|(instance, _)| instance.clone()));
        left.extend(self.endpoints().endpoint.routed_instances().await.unwrap());
        left
    }

    fn member_dir(&self) -> PathBuf {
        self.options.root.join("members/etcd-abcd1234/0")
    }

    fn record(&self) -> PathBuf {
        self.member_dir().join("process.json")
    }

    fn pids(dir: &Path) -> Vec<i32> {
        spawn::marked_processes()
            .unwrap()
            .into_iter()
            .filter(|marked| marked.dir == dir)
            .map(|marked| marked.pid)
            .collect()
    }

    /// Returns the pid of the member's only process. It polls, because the environment is briefly unreadable while the
    /// shell execs.
    fn pid(&self) -> i32 {
        let begin = Instant::now();
        loop {
            let pids = Self::pids(&self.member_dir());
            if !pids.is_empty() || begin.elapsed() > TIMEOUT {
                return only(&pids);
            }
        }
    }

    fn endpoint_pids(&self) -> Vec<i32> {
        Self::pids(&endpoint_dir(&self.options.root))
    }

    async fn ensure(&self) {
        self.members.ensure(&spec()).await.unwrap();
    }

    async fn view(&self) -> MemberView {
        self.members.observe(&instance()).await.unwrap().members.remove(0)
    }

    /// Waits until the member's script has printed `ready`.
    async fn ready(&self) {
        until(async || logs::tail(&self.member_dir().join("log/etcd.log"), 1) == "ready").await;
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        // Also use the records, because a process shows no marker during an exec.
        let members = self.options.root.join("members");
        let instances = files::list_names(&members).unwrap_or_default().into_iter().map(|name| members.join(name));
        let dirs = instances.flat_map(|dir| {
            files::list_names(&dir).unwrap_or_default().into_iter().map(move |name| dir.join(name)).collect::<Vec<_>>()
        });
        for dir in dirs.chain([endpoint_dir(&self.options.root)]) {
            if let Some(Record::Running { identity, .. }) = Record::read(&dir.join("process.json"))
                && identity.is_running()
            {
                kill(identity.pid);
            }
        }
        for marked in spawn::marked_processes().unwrap_or_default() {
            if marked.dir.starts_with(self.dir.path()) {
                kill(marked.pid);
            }
        }
    }
}

fn kill(pid: i32) {
    let _ = kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL);
}

fn only(pids: &[i32]) -> i32 {
    assert_eq!(pids.len(), 1, "{pids:?}");
    pids[0]
}

/// A command that runs this test binary with only the named ignored test, which acts as another program.
fn this_program(test: &str, arguments: &[&str]) -> CommandLine {
    let flags = ["--ignored", "--exact", "--nocapture", test];
    CommandLine {
        program: std::env::current_exe().unwrap(),
        arguments: flags.iter().chain(arguments).map(|argument| (*argument).to_owned()).collect(),
    }
}

#[tokio::test]
#[ignore = "no test: the endpoint process of the other tests"]
async fn acts_as_the_endpoint_process() {
    let Some(dir) = std::env::var_os(MARKER_VARIABLE) else { return };
    let mut asked = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).unwrap();
    let mut options = cetcd_endpoint::Options::new(dir);
    options.drain = Duration::from_millis(50);
    cetcd_endpoint::run(options, async move { while asked.recv().await != Some(()) {} }).await.unwrap();
}

#[tokio::test]
#[ignore = "no test: a member that closes its port when it is asked to end, and goes on"]
async fn acts_as_a_member_that_lingers() {
    if std::env::var_os(MARKER_VARIABLE).is_none() {
        return;
    }
    let mut asked = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    println!("\nready");
    asked.recv().await;
    drop(listener);
    std::future::pending::<()>().await;
}

#[test]
#[ignore = "no test: the session wrapper of the other tests"]
fn acts_as_the_session_wrapper() {
    let mut arguments = std::env::args_os().skip_while(|argument| argument != "session").skip(1);
    let Some(program) = arguments.next() else { return };
    let arguments: Vec<_> = arguments.collect();
    panic!("{}", exec_session(&program, &arguments));
}

fn instance() -> InstanceId {
    InstanceId::parse("etcd-abcd1234").unwrap()
}

fn spec() -> MemberSpec {
    let pair = |name: &str| KeyPair { cert: format!("{name} certificate"), key: format!("{name} key") };
    MemberSpec {
        instance: instance(),
        ordinal: 0,
        run: RunConfig {
            version: "3.5.30".parse::<EtcdVersion>().unwrap(),
            security: Security::default(),
            auto_compaction: None,
            quota_bytes: 1,
            resources: None,
            limit_confirmations: 0,
            trust: 0,
            tuning: cetcd_core::desired::tuning::Tuning::default(),
            options: cetcd_core::desired::options::EtcdOptions::default(),
        },
        client: ([127, 0, 0, 1], 1).into(),
        peer: ([127, 0, 0, 1], 2).into(),
        start: Start::New,
        skip_corruption_check: false,
        advertised: Vec::new(),
        initial_cluster: String::new(),
        token: String::new(),
        migration: None,
        certificates: MemberCertificates {
            peer_client: String::new(),
            jwt: None,
            ca: "ca".to_owned(),
            peer_ca: "peer ca".to_owned(),
            server: pair("server"),
            peer: pair("peer"),
            revoked: b"revoked".to_vec(),
        },
    }
}

/// Polls until the condition is true. For example, a socket that we closed stays open in another test's child between
/// fork and exec.
pub(super) async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let begin = Instant::now();
    while !holds().await {
        assert!(begin.elapsed() < TIMEOUT, "it does not come to hold");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn changed(changes: &mut broadcast::Receiver<InstanceId>) {
    tokio::time::timeout(TIMEOUT, changes.recv()).await.unwrap().unwrap();
}
