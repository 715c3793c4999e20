//! Runs `etcdctl` and `etcdutl` as an operator would, for the baselines.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Stdio,
    time::Instant,
};

use anyhow::{Context, Result, bail};
use tokio::process::Command;

use crate::{
    etcd::{Credentials, client},
    instance::Instance,
    processes::{MARKER_ENV_VAR, Process},
    server::Server,
};

/// The tools of the members' own version.
pub struct EtcdTools {
    etcdctl: PathBuf,
    /// `etcdutl`; before 3.5 etcdctl does its work.
    restore: PathBuf,
}

/// A folder with a client's CA, certificate and key.
pub struct CredentialFiles {
    dir: PathBuf,
}

impl EtcdTools {
    /// Finds the tools beside the members' etcd binary.
    pub fn of_members(members: &[Process]) -> Result<Self> {
        let etcd = &members.first().context("an instance without members")?.program;
        let etcdctl = etcd.with_file_name("etcdctl");
        if !etcdctl.is_file() {
            bail!("{} is not there: what is done by hand takes it", etcdctl.display());
        }
        let restore = Some(etcd.with_file_name("etcdutl")).filter(|tool| tool.is_file());
        Ok(Self { restore: restore.unwrap_or_else(|| etcdctl.clone()), etcdctl })
    }

    /// Runs `etcdctl snapshot save`, and returns how many seconds it took.
    pub async fn time_snapshot_save(&self, member: SocketAddr, files: &CredentialFiles, into: &Path) -> Result<f64> {
        let mut command = Command::new(&self.etcdctl);
        command.arg(format!("--endpoints=https://{member}")).args(files.flags()).args(["snapshot", "save"]).arg(into);
        run_timed(command, &files.dir).await
    }

    /// Does what `etcdctl defrag --cluster` does on a plain cluster, and returns how many seconds it took.
    pub async fn time_defrag(&self, members: &[SocketAddr], files: &CredentialFiles) -> Result<f64> {
        let mut command = Command::new(&self.etcdctl);
        command.args(members.iter().map(|member| format!("--endpoints=https://{member}"))).args(files.flags());
        command.args(["--command-timeout=10m", "defrag"]);
        run_timed(command, &files.dir).await
    }

    /// Runs `etcdutl snapshot restore` with these extra flags. The tool verifies the file's hash itself.
    pub async fn time_snapshot_restore(&self, snapshot: &Path, flags: &[String], dir: &Path) -> Result<f64> {
        let mut command = Command::new(&self.restore);
        command.args(["snapshot", "restore"]).arg(snapshot).args(flags);
        run_timed(command, dir).await
    }
}

impl CredentialFiles {
    /// The CA, the certificate and the key.
    pub fn paths(&self) -> [PathBuf; 3] {
        ["ca.pem", "client.pem", "client.key"].map(|name| self.dir.join(name))
    }

    /// Creates `dir` and writes the credentials to it.
    pub fn write(dir: &Path, credentials: &Credentials) -> Result<Self> {
        fs::create_dir_all(dir)?;
        for (name, text) in
            [("ca.pem", &credentials.ca), ("client.pem", &credentials.cert), ("client.key", &credentials.key)]
        {
            fs::write(dir.join(name), text)?;
        }
        Ok(Self { dir: dir.to_owned() })
    }

    fn flags(&self) -> [String; 3] {
        [("cacert", "ca.pem"), ("cert", "client.pem"), ("key", "client.key")]
            .map(|(flag, file)| format!("--{flag}={}", self.dir.join(file).display()))
    }
}

async fn run_timed(mut command: Command, dir: &Path) -> Result<f64> {
    command.env("ETCDCTL_API", "3").env(MARKER_ENV_VAR, dir.join("tool")).stdin(Stdio::null()).kill_on_drop(true);
    let began = Instant::now();
    let output = command.output().await.context("etcd's tool cannot be run")?;
    let took = began.elapsed().as_secs_f64();
    if !output.status.success() {
        bail!("etcd's tool ended with {}: {}", output.status, String::from_utf8_lossy(&output.stderr));
    }
    Ok(took)
}

/// Returns the first follower. cetcd takes its snapshots from the same member.
pub async fn follower_address(server: &Server, instance: &Instance) -> Result<SocketAddr> {
    for address in instance.client_addresses(server)? {
        let status = client(address, &instance.credentials).await?.maintenance_client().status().await?;
        let own = status.header().context("an answer without a header")?.member_id();
        if own != status.leader() {
            return Ok(address);
        }
    }
    bail!("no member of {} follows", instance.id)
}
