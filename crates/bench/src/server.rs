//! Runs `cetcd serve` with its own data directory, and stops all its processes afterwards.

use std::{
    fs,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};

use crate::{api::ApiClient, processes};

/// The timeout for becoming ready.
const READY_TIMEOUT: Duration = Duration::from_mins(1);

/// A running service.
pub struct Server {
    child: Child,
    data: PathBuf,
    /// A client of its API.
    pub api: ApiClient,
}

impl Server {
    /// Starts a service with its data in `home/data`, and waits until it is ready. Rate limits and quotas are lifted.
    /// Other settings keep their defaults, including the request log, which goes to a file.
    pub async fn start(cetcd: &Path, home: &Path) -> Result<Self> {
        let data = home.join("data");
        fs::create_dir_all(home)?;
        let log = home.join("serve.log");
        let file = fs::File::create(&log)?;
        let mut command = Command::new(cetcd);
        command.args(["serve", "--listen", "127.0.0.1:0", "--data-dir"]).arg(&data);
        // Ignore the caller's settings, except those that locate etcd.
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("CETCD_") && !text.starts_with("CETCD_ETCD_") {
                command.env_remove(&name);
            }
        }
        command.env("CETCD_LIMITS_REQUESTS_PER_SECOND", "0").env("CETCD_LIMITS_INSTANCES_PER_REGION", "50");
        // The parts that measure the archive turn it on.
        command.env("CETCD_BACKUP_ARCHIVE", "false");
        command.env("CETCD_CONSOLE_KEYS", "read");
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        // A separate process group shields the service from Ctrl-C, so that the benchmark can clean up first.
        command.process_group(0);
        let child = command.spawn().with_context(|| format!("cannot run {}", cetcd.display()))?;
        let mut starting = StartupGuard { child: Some(child) };
        let began = Instant::now();
        loop {
            if let Some(api) = ApiClient::from_data_dir(&data)
                && api.is_ready().await
            {
                let child = starting.child.take().context("it was taken once only")?;
                return Ok(Self { child, data: fs::canonicalize(&data)?, api });
            }
            let ended = starting.child.as_mut().map(Child::try_wait).transpose()?.flatten();
            if ended.is_some() || began.elapsed() > READY_TIMEOUT {
                bail!("cetcd serve is not ready; the end of its log:\n{}", log_tail(&log));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Its pid.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Its data directory; members and endpoint are marked with directories below it.
    pub fn data_dir(&self) -> &Path {
        &self.data
    }

    /// Stops the service. Its instances must have been deleted: a remaining process is an error, and is killed.
    pub async fn stop(mut self) -> Result<()> {
        let left = processes::wait_for_all_to_exit(&self.data).await;
        processes::stop(&mut self.child).await.context("cetcd serve")?;
        left.context("after every instance was deleted")
    }
}

/// Leaves no process running, even after an error.
impl Drop for Server {
    fn drop(&mut self) {
        // Kill the service first, or it would restart the others.
        processes::kill_and_wait(&mut self.child);
        processes::stop_marked(&self.data);
    }
}

/// Kills a service that did not become ready.
struct StartupGuard {
    child: Option<Child>,
}

impl Drop for StartupGuard {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            processes::kill_and_wait(child);
        }
    }
}

/// The last lines of a log.
pub fn log_tail(log: &Path) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(15)..].join("\n")
}
