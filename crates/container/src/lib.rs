//! `cetcd serve` in container mode. See `docs/design/processes.md#in-a-container`.
//!
//! This process is the container's PID 1. It runs the service as a child, reaps orphans, and stops everything at
//! SIGTERM. It uses the API only through [`Commands`], which the command line implements.

mod change;
mod commands;
pub mod conversion;
mod first_start;
pub mod key_copy;
mod obstacles;
mod old_data;
mod progress;
mod root_password;
mod source;
mod variables;
mod volume;

use std::{
    path::Path,
    process::Command,
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};

use anyhow::{Context, Result, anyhow, bail, ensure};
use cetcd_server::{
    command::{
        Output,
        password::{self, ROOT_PASSWORD_VARIABLE},
        signals::stop_signal,
    },
    inform,
    settings::{ContainerAuth, Settings},
    state::moved::DataDirProcesses,
};
use rustix::process::{Pid, WaitOptions, WaitStatus};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::{Instant, interval},
};

pub use self::{
    change::SettingChange,
    commands::{Commands, Import, Session},
};
use self::{
    first_start::FirstStart,
    obstacles::StartupProblems,
    progress::{FirstStartProgress, Stage},
    root_password::PasswordRecord,
    variables::{Target, Variable, VariableReview},
};

/// Set for the child, which runs the service itself.
const SUPERVISED_VARIABLE: &str = "_CETCD_SUPERVISED";
/// The pause before a crashed service is started again. Members keep serving meanwhile.
const RESTART_DELAY: Duration = Duration::from_secs(3);
/// How often the first start and a pending restart are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The number of attempts to stop. `cetcd shutdown` may be stopping the same processes, and holds their lock until it
/// has finished.
const STOP_ATTEMPTS: usize = 25;

/// Whether this `serve` must supervise another one.
pub fn is_supervisor(settings: &Settings) -> bool {
    settings.container.is_enabled() && std::env::var_os(SUPERVISED_VARIABLE).is_none()
}

/// Runs the container until SIGTERM or SIGINT, or until the service cannot start.
pub fn run(ui: Arc<dyn Output>, commands: Box<dyn Commands>, settings: &Settings) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;

    // PID 1 receives no signal for which it has no handler, so install the handlers before any slow work.
    let stop = runtime.block_on(async { stop_signal() })?;
    let review = review_variables(settings, &variables::from_environment())?;
    let mut obstacles = StartupProblems::check_mounts(settings)?;
    if volume::is_unused(settings)? {
        obstacles = obstacles.with_first_start_checks(settings, &review)?;
    }
    obstacles.require_none()?;

    volume::prepare(settings)?;
    let first_start = FirstStart::plan(Arc::clone(&ui), commands, settings, review)?;

    let outcome = runtime.block_on(supervise(ui.as_ref(), &settings.data_dir, first_start, stop));
    let stopped = stop_everything(ui.as_ref(), &settings.data_dir);
    outcome.and(stopped)
}

/// Works out the effect of etcd's environment variables on a container with these settings.
fn review_variables(settings: &Settings, variables: &[Variable]) -> Result<VariableReview> {
    let container = &settings.container;
    // An unusable password must not stop an existing instance.
    let password = password::from_variable(ROOT_PASSWORD_VARIABLE).unwrap_or_default();
    let password = password.filter(|text| !text.is_empty() && container.client_auth == ContainerAuth::Password);

    let name = container.name.as_deref().context("container mode is off")?;
    Ok(VariableReview::new(
        variables,
        Target { name, password: password.as_deref(), imports: container.import.is_some() },
    ))
}

async fn supervise(ui: &dyn Output, dir: &Path, first_start: FirstStart, stop: impl Future<Output = ()>) -> Result<()> {
    let mut stop = std::pin::pin!(stop);
    let mut exits = signal(SignalKind::child())?;
    let mut ticks = interval(POLL_INTERVAL);

    let mut service = Some(start_service()?);
    let mut restart_at = Instant::now();
    let mut setup = Some(thread::Builder::new().name("first-start".to_owned()).spawn(move || first_start.run())?);

    loop {
        tokio::select! {
            biased;
            () = &mut stop => return Ok(()),
            _ = exits.recv() => {}
            _ = ticks.tick() => {}
        }

        if let Some(status) = reap(service) {
            if status.exit_status() == Some(0) {
                return Ok(());
            }
            if !DataDirProcesses::find(dir)?
                .processes_to_stop()
                .any(cetcd_runtime_process::residents::DataDirProcess::is_member)
            {
                bail!("the service exited, and no member is running. The cause is in the lines above");
            }
            inform!(ui, "warning: the service exited, and will be restarted. The members keep serving.");
            service = None;
            restart_at = Instant::now() + RESTART_DELAY;
        }

        if service.is_none() && Instant::now() >= restart_at {
            service = start_service().inspect_err(|error| inform!(ui, "warning: {error:#}")).ok();
            restart_at = Instant::now() + RESTART_DELAY;
        }

        if let Some(finished) = setup.take_if(|thread| JoinHandle::is_finished(thread)) {
            finished.join().map_err(|_| anyhow!("the first start crashed"))??;
        }
    }
}

/// Starts this command again as the service. [`reap`] waits for it.
fn start_service() -> Result<Pid> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(std::env::args_os().skip(1));
    command.env(SUPERVISED_VARIABLE, "1");
    // The service compares the variable with root's password, so pass it the cleaned value that the commands use.
    command.env(
        ROOT_PASSWORD_VARIABLE,
        password::from_variable(ROOT_PASSWORD_VARIABLE).ok().flatten().unwrap_or_default(),
    );

    let child = command.spawn().context("cannot start the service")?;
    Ok(Pid::from_child(&child))
}

/// Reaps every child that has exited. Returns the status of `service` if it is among them.
fn reap(service: Option<Pid>) -> Option<WaitStatus> {
    let mut found = None;
    while let Ok(Some((pid, status))) = rustix::process::wait(WaitOptions::NOHANG) {
        if Some(pid) == service {
            found = Some(status);
        }
    }
    found
}

/// Does the work of `cetcd shutdown`, so the next start reports a planned stop.
fn stop_everything(ui: &dyn Output, dir: &Path) -> Result<()> {
    let stop = || {
        let host = DataDirProcesses::find(dir)?;
        // A service that has just been started holds no lock yet, and has started nothing.
        if host.services.is_empty() && host.processes_to_stop().next().is_none() {
            return Ok(());
        }
        host.stop().map(|_| inform!(ui, "Stopped the service and its members."))
    };

    for _ in 1..STOP_ATTEMPTS {
        if stop().is_ok() {
            return Ok(());
        }
        thread::park_timeout(POLL_INTERVAL);
    }
    stop()
}

/// Returns the URL of the listener that other containers use, for a health check. Fails until the start has finished.
pub fn health_endpoint(settings: &Settings) -> Result<String> {
    let range = settings.internet.public_range()?.filter(|_| settings.container.is_enabled());
    let range = range.context("--health-check needs container mode. Set CETCD_CONTAINER_NAME")?;
    // After an import, the port opens before the member advertises it.
    ensure!(
        FirstStartProgress::from_settings(settings).read()? == Stage::Served,
        "the first start has not finished. See the container's log"
    );
    ensure!(
        !PasswordRecord::from_settings(settings).is_pending()?,
        "the changed {ROOT_PASSWORD_VARIABLE} has not been applied yet. See the container's log"
    );

    let address = range.address.filter(|address| !address.is_unspecified()).unwrap_or([127, 0, 0, 1].into());
    Ok(format!("http://{}", std::net::SocketAddr::new(address, range.first)))
}
