//! The packaged service: its unit, its user and its settings file.

use std::{
    fs::{self, Permissions},
    io::Write,
    os::unix::fs::{PermissionsExt, chown, fchown},
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, anyhow, bail, ensure};
use cetcd_host::files::{ignore_not_found, private_dir, write_private};
use cetcd_server::{
    command::{DATA_DIRS, INSTALLED_CONFIG, Output},
    inform,
};

use crate::user::User;

pub(super) const DATA_DIR: &str = DATA_DIRS[1];
/// The name of the unit and of its user.
const SERVICE_NAME: &str = "cetcd";
const READY_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct PackagedService {
    user: User,
    /// Whether systemd runs. In a container, it usually does not.
    pub has_systemd: bool,
}

impl PackagedService {
    /// Returns `None` unless the command is meant for the packaged service.
    pub(super) fn detect(dir: &Path, is_dir_chosen: bool) -> Result<Option<Self>> {
        // The package's directory exists only after the first start.
        let is_meant = dir == Path::new(DATA_DIR) || (!is_dir_chosen && !dir.exists());
        if !is_meant || !Path::new(INSTALLED_CONFIG).exists() {
            return Ok(None);
        }
        let Some(user) = service_user() else { return Ok(None) };

        ensure!(
            rustix::process::geteuid().is_root(),
            "--new-host needs root, because it restarts the service and replaces {INSTALLED_CONFIG}. Run it with sudo"
        );
        let has_systemd = Path::new("/run/systemd/system").exists();
        Ok(Some(Self { user, has_systemd }))
    }

    pub(super) fn stop(&self) -> Result<()> {
        if self.has_systemd {
            command_output("systemctl", &["stop", SERVICE_NAME])?;
        }
        Ok(())
    }

    /// Gives the data directory to the service's user, as systemd does at a start. Returns that user.
    pub(super) fn prepare_data_dir(&self) -> Result<User> {
        private_dir(Path::new(DATA_DIR))
            .and_then(|()| chown(DATA_DIR, Some(self.user.uid), Some(self.user.gid)))
            .with_context(|| format!("cannot give {DATA_DIR} to the user {SERVICE_NAME}"))?;
        Ok(self.user.clone())
    }

    /// Replaces the settings file, and keeps the former one beside it. Only root and the service can read the new one.
    pub(super) fn install_settings(&self, ui: &dyn Output, saved: &Path) -> Result<()> {
        let install = || {
            let target = Path::new(INSTALLED_CONFIG);
            let settings = fs::read(saved)?;
            let former = ignore_not_found(fs::read(target))?;
            if former != settings {
                let stamp = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ");
                let kept = format!("{INSTALLED_CONFIG}.before-{stamp}");
                write_private(Path::new(&kept), &former)?;
                inform!(ui, "Installing the saved settings. The former ones are kept in {kept}.");
            }

            let folder = target.parent().context("it has no directory")?;
            let mut draft = tempfile::NamedTempFile::new_in(folder)?;
            draft.write_all(&settings)?;
            fchown(draft.as_file(), None, Some(self.user.gid))?;
            draft.as_file().set_permissions(Permissions::from_mode(0o640))?;
            draft.as_file().sync_all()?;
            draft.persist(target)?;
            anyhow::Ok(fs::File::open(folder)?.sync_all()?)
        };
        install().with_context(|| format!("cannot replace {INSTALLED_CONFIG}"))
    }
}

/// Starts the unit unless it runs, and waits until the service is ready.
pub(super) fn start(ui: &dyn Output, is_ready: &dyn Fn() -> Result<bool>) -> Result<()> {
    inform!(ui, "Waiting for the service. At its first start, it checks whether the old host still runs.");
    // After a reboot in the middle of a recovery, the unit may have reached its start limit.
    let _ = command_output("systemctl", &["reset-failed", SERVICE_NAME]);
    let started = command_output("systemctl", &["start", SERVICE_NAME]).and_then(|_| await_ready(is_ready));

    started.map_err(|error| {
        anyhow!(
            "the store is recovered, but the service is not ready: {error:#}. See `sudo journalctl -u {SERVICE_NAME}`. If a \
             setting does not fit this host, correct it in {INSTALLED_CONFIG}. Then repeat this command"
        )
    })
}

fn await_ready(is_ready: &dyn Fn() -> Result<bool>) -> Result<()> {
    let began = Instant::now();
    loop {
        let probe = is_ready();
        if matches!(probe, Ok(true)) {
            return Ok(());
        }

        // The count starts from zero at `reset-failed`. One restart may be left from before this start.
        let restarts = command_output("systemctl", &["show", "--property=NRestarts", "--value", SERVICE_NAME])?;
        ensure!(restarts.parse::<u32>().unwrap_or(0) < 2, "it keeps exiting");
        if began.elapsed() > READY_TIMEOUT {
            probe?;
            bail!("timed out after {} s", READY_TIMEOUT.as_secs());
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
}

/// Looks up the service's user with `id`, because a static binary cannot use the host's name services.
fn service_user() -> Option<User> {
    let ids = |option: &str| -> Option<Vec<u32>> {
        command_output("id", &[option, SERVICE_NAME]).ok()?.split_whitespace().map(|id| id.parse().ok()).collect()
    };
    Some(User { uid: ids("-u")?.pop()?, gid: ids("-g")?.pop()?, groups: ids("-G")?, reads_as_root: false })
}

fn command_output(program: &str, arguments: &[&str]) -> Result<String> {
    let done = Command::new(program).args(arguments).stdin(Stdio::null()).output();
    let done = done.with_context(|| format!("cannot run {program}"))?;

    let error = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "`{program} {}` failed: {}", arguments.join(" "), error.trim());
    Ok(String::from_utf8_lossy(&done.stdout).trim().to_owned())
}
