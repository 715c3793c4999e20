//! The temporary member of a restore test.

use std::{
    fs::{self, File},
    io::{ErrorKind, Write},
    net::{Ipv4Addr, SocketAddr, TcpListener},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use cetcd_cluster::{ClientCredentials, ClusterClient, ClusterReader, Target};
use cetcd_core::{
    desired::instance::{RunConfig, Security},
    effects::member::{KeyPair, MemberCertificates, MemberPaths, MemberSpec, Start},
    recorded::backup::RestoreTest,
};
use cetcd_etcd::command_arguments;
use cetcd_pki::{Authority, LeafRequest};
use jiff::{SignedDuration, Timestamp};
use tokio::process::Child;

use super::RestoreTestError;
use crate::{
    Error, Result,
    jobs::JOB_MARKER_ENV_VAR,
    restore::{error_if_killed, isolated_command, spawn_temporary},
};

/// The validity of the member's certificates.
const CERTIFICATE_VALIDITY: SignedDuration = SignedDuration::from_hours(2 * 24);
/// How often the member is polled until it serves. etcd sends no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How much of its log is shown.
const LOG_TAIL_BYTES: usize = 600;
/// Fatal messages of etcd that indicate a fault of the machine, not of the snapshot.
const MACHINE_FAULTS: [(&str, ErrorKind); 3] = [
    ("address already in use", ErrorKind::AddrInUse),
    ("no space left on device", ErrorKind::StorageFull),
    ("cannot allocate memory", ErrorKind::OutOfMemory),
];

/// The only member of a temporary cluster.
pub(super) struct TestMember {
    place: PathBuf,
    spec: MemberSpec,
    paths: MemberPaths,
    program: PathBuf,
    target: Target,
    child: Option<Child>,
}

impl TestMember {
    /// Chooses the member's ports and creates its certificates.
    pub fn prepare(place: &Path, test: &RestoreTest, etcd: &Path, now: Timestamp) -> Result<Self> {
        let RestoreTest { instance, version, bytes, .. } = test;
        let (client, peer) = free_ports().map_err(Error::io("find two free ports on loopback"))?;
        let (certificates, credentials) = issue_certificates(now)
            .map_err(|reason| Error::io("create certificates for a restore test")(std::io::Error::other(reason)))?;
        let paths = paths(place);
        write_files(&paths, &certificates).map_err(Error::io(format!("write to {}", place.display())))?;
        let name = instance.member_name(0);
        let spec = MemberSpec {
            migration: None,
            instance: instance.clone(),
            ordinal: 0,
            run: RunConfig {
                version: version.clone(),
                // Clients authenticate by certificate, which makes the test root if auth is enabled.
                security: Security { https: true, client_cert_auth: true },
                auto_compaction: None,
                quota_bytes: bytes.saturating_mul(2).max(8 << 30),
                resources: None,
                limit_confirmations: 0,
                trust: 0,
                tuning: cetcd_core::desired::tuning::Tuning::default(),
                options: cetcd_core::desired::options::EtcdOptions::default(),
            },
            client,
            peer,
            start: Start::Existing,
            skip_corruption_check: false,
            advertised: Vec::new(),
            initial_cluster: format!("{name}=https://{peer}"),
            token: "drill".to_owned(),
            certificates,
        };
        let target = Target::hosted(instance.clone(), client, Some(Arc::new(credentials)));
        let program = etcd.to_owned();
        Ok(Self { place: place.to_owned(), spec, paths, program, target, child: None })
    }

    pub fn name(&self) -> String {
        self.spec.name()
    }

    pub fn peer_url(&self) -> String {
        format!("https://{}", self.spec.peer)
    }

    pub fn data_dir(&self) -> PathBuf {
        self.paths.data.clone()
    }

    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Starts it, and waits until it serves.
    pub async fn start_and_wait(&mut self, admin: &ClusterClient, limit: Duration) -> Result<(), RestoreTestError> {
        let log_path = self.place.join("etcd.log");
        let starting = || format!("start {}", self.program.display());
        let log = create_private(&log_path).map_err(Error::io(starting()))?;
        let mut command = isolated_command(&self.program, true);
        command
            .args(command_arguments(&self.spec, &self.paths))
            .env(JOB_MARKER_ENV_VAR, &self.place)
            .current_dir(&self.place)
            .stdin(Stdio::null())
            .stdout(log.try_clone().map_err(Error::io(starting()))?)
            .stderr(log)
            .kill_on_drop(true);
        if cfg!(target_arch = "aarch64") {
            // etcd before 3.5 refuses to start without it.
            command.env("ETCD_UNSUPPORTED_ARCH", "arm64");
        }
        let mut child = spawn_temporary(&mut command).map_err(Error::io(starting()))?;
        let begun = Instant::now();
        while let Err(error) = admin.probe(&self.target).await {
            // The machine may be too busy, so a timeout is no evidence against the snapshot.
            if begun.elapsed() > limit {
                let reason = format!("it took longer than {} s: {error}; {}", limit.as_secs(), log_tail(&log_path));
                let late = std::io::Error::new(ErrorKind::TimedOut, reason);
                return Err(RestoreTestError::CouldNotRun(Error::io("get a response from the restored member")(late)));
            }
            if let Ok(ended) = tokio::time::timeout(POLL_INTERVAL, child.wait()).await {
                return Err(self.classify_exit(ended.map_err(Error::io("wait for the restored member"))?));
            }
        }
        self.child = Some(child);
        Ok(())
    }

    /// If the member has exited, returns whether that fails the test or only prevents it from running.
    pub fn check_exited(&mut self) -> Option<RestoreTestError> {
        let status = self.child.as_mut()?.try_wait().ok().flatten()?;
        Some(self.classify_exit(status))
    }

    /// An exit fails the test only if the machine did not cause it.
    fn classify_exit(&self, status: ExitStatus) -> RestoreTestError {
        if let Some(killed) = error_if_killed(&self.program, status) {
            return RestoreTestError::CouldNotRun(killed);
        }
        let reason = format!("the restored member exited ({status}): {}", log_tail(&self.place.join("etcd.log")));
        match MACHINE_FAULTS.iter().find(|(words, _)| reason.contains(words)) {
            Some((_, kind)) => RestoreTestError::CouldNotRun(Error::io("run the member of a restore test")(
                std::io::Error::new(*kind, reason),
            )),
            None => RestoreTestError::Failed(reason),
        }
    }

    /// Kills the member. Its data is discarded, so it needs no graceful shutdown.
    pub async fn stop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Fails if it has already exited.
            let _ = child.kill().await;
        }
    }
}

fn free_ports() -> std::io::Result<(SocketAddr, SocketAddr)> {
    let any = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
    let (first, second) = (any()?, any()?);
    Ok((first.local_addr()?, second.local_addr()?))
}

/// Creates a CA for this test, the member's certificates, and a client certificate for root.
fn issue_certificates(now: Timestamp) -> Result<(MemberCertificates, ClientCredentials), cetcd_pki::Error> {
    let authority = Authority::create("etcd-drill", now, CERTIFICATE_VALIDITY)?;
    let request = LeafRequest::new(now).ips([Ipv4Addr::LOCALHOST.into()]).validity(CERTIFICATE_VALIDITY);
    let pair = |leaf: cetcd_pki::Leaf| KeyPair { cert: leaf.cert_pem, key: leaf.key_pem.to_string() };
    let certificates = MemberCertificates {
        ca: authority.cert_pem().to_owned(),
        peer_ca: authority.cert_pem().to_owned(),
        server: pair(authority.issue_server(&request)?),
        peer: pair(authority.issue_peer(&request)?),
        peer_client: String::new(),
        jwt: None,
        revoked: Vec::new(),
    };
    let client = pair(authority.issue_client("root", now, CERTIFICATE_VALIDITY)?);
    Ok((certificates, ClientCredentials { ca: authority.cert_pem().to_owned(), client: Some(client) }))
}

fn paths(place: &Path) -> MemberPaths {
    MemberPaths {
        data: place.join("data"),
        ca: place.join("ca.crt"),
        peer_ca: place.join("peer-ca.crt"),
        server_cert: place.join("server.crt"),
        server_key: place.join("server.key"),
        peer_cert: place.join("peer.crt"),
        peer_key: place.join("peer.key"),
        revoked: place.join("revoked.crl"),
    }
}

fn write_files(paths: &MemberPaths, certificates: &MemberCertificates) -> std::io::Result<()> {
    let files = [
        (&paths.ca, &certificates.ca),
        (&paths.peer_ca, &certificates.peer_ca),
        (&paths.server_cert, &certificates.server.cert),
        (&paths.server_key, &certificates.server.key),
        (&paths.peer_cert, &certificates.peer.cert),
        (&paths.peer_key, &certificates.peer.key),
    ];
    files.into_iter().try_for_each(|(path, text)| create_private(path)?.write_all(text.as_bytes()))
}

fn create_private(path: &Path) -> std::io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

/// The last lines of a log, which explain an exit.
fn log_tail(path: &Path) -> String {
    let text = fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&text[text.len().saturating_sub(LOG_TAIL_BYTES)..]).into_owned();
    text.lines().rev().take(3).collect::<Vec<_>>().into_iter().rev().collect::<Vec<_>>().join(" | ")
}
