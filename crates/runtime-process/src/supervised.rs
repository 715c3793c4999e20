//! Starts, adopts, watches and stops one process: a member, a workload or the endpoint.
//!
//! The process outlives the service, which can crash at any point, so it must never be started twice or lost. Two
//! sources identify it. `process.json` is written before and after each start, but may be missing on a full disk. The
//! marker in the process's environment is always there, but anyone can copy it, so it needs further checks. A start
//! therefore searches for the marker first, and adopts a process that it finds.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cetcd_core::{Clock, observed::Process, recorded::planned_stop::HostStop};
use cetcd_host::FileId;
use rustix::process::{Pid, Signal, getpgid};
use tokio::{process::Child, sync::watch};
use tracing::{info, warn};

use super::{
    files,
    handle::{ExitWaiter, Handle, describe_exit_status},
    identity::Identity,
    record::Record,
    residents::RunningProcess,
    spawn,
};
use crate::CommandLine;
use cetcd_runtime::Error;

/// How long a killed process may take to exit. It may be blocked on the disk.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to keep trying to identify a new child process, and how often.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(5);
const IDENTIFY_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A supervised process and its folder. The owner must serialise the calls that change it.
pub struct SupervisedProcess {
    name: String,
    /// The name of the program, or empty to accept any.
    program: String,
    dir: PathBuf,
    log: PathBuf,
    clock: Arc<dyn Clock>,
    changed: Box<dyn Fn() + Send + Sync>,
    state: Mutex<State>,
}

/// The state of a process just after its start.
enum StartOutcome {
    Held(Handle, watch::Sender<bool>),
    Ended(String),
}

/// Opens a handle on a new child. `owner_of` returns the identity of a pid.
///
/// This retries, because a live child can appear to have exited. That happens while another thread execs after the main
/// thread is gone, and while we are out of file descriptors.
async fn open_child_handle(
    child: &mut Child,
    owner_of: impl Fn(i32) -> Option<Identity>,
) -> std::io::Result<StartOutcome> {
    let begun = tokio::time::Instant::now();
    loop {
        let identity = child.id().and_then(|pid| i32::try_from(pid).ok()).and_then(&owner_of);
        if let Some((handle, ended)) = identity.as_ref().and_then(Handle::open) {
            return Ok(StartOutcome::Held(handle, ended));
        }
        if let Ok(ended) = tokio::time::timeout(IDENTIFY_POLL_INTERVAL, child.wait()).await {
            return Ok(StartOutcome::Ended(describe_exit_status(ended)));
        }
        if begun.elapsed() > IDENTIFY_TIMEOUT {
            // Kill it, because we could neither stop it later nor find it again.
            child.kill().await?;
            let reason = "cannot identify the new process, so it was killed";
            return Err(std::io::Error::new(std::io::ErrorKind::TimedOut, reason));
        }
    }
}

fn process_group_id(pid: i32) -> Option<i32> {
    getpgid(Some(Pid::from_raw(pid)?)).ok().map(|group| group.as_raw_nonzero().get())
}

#[derive(Default)]
struct State {
    live: Option<Handle>,
    record: Option<Record>,
    stopping: bool,
}

impl SupervisedProcess {
    /// Creates a supervisor for the process that runs `program` (any, if empty) in `dir`, which must be absolute.
    /// `changed` is called at each exit.
    pub fn new(
        name: String,
        program: String,
        dir: PathBuf,
        log: PathBuf,
        clock: Arc<dyn Clock>,
        changed: impl Fn() + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self { name, program, dir, log, clock, changed: Box::new(changed), state: Mutex::default() })
    }

    /// Adopts the process after a restart of the service: by its record, or else by its marker in `marked`.
    ///
    /// Returns false if a start was in progress and nothing was found. The marker is briefly invisible during an exec,
    /// so the caller should search again.
    pub fn adopt_running(self: &Arc<Self>, marked: &[cetcd_host::Marked]) -> bool {
        let record = Record::read(&self.record_path());
        // An earlier release may have adopted and recorded an unrelated process that had the marker.
        let stranger = |pid| {
            marked
                .iter()
                .any(|marked| marked.pid == pid && !self.is_wrapped(marked) && self.rejects_for_adoption(marked))
        };
        if let Some(Record::Running { identity, started_at, quick_exits, is_shut_down }) = &record
            && !stranger(identity.pid)
            && let Some((handle, ended)) = Handle::open(identity)
        {
            info!(process = self.name, pid = identity.pid, "adopted");
            let adopted = Record::running(identity.clone(), *started_at, *quick_exits);
            if *is_shut_down {
                // The shutdown did not stop the process. Clear the flag, so that a later crash is not reported as a
                // shutdown.
                self.write_record_file(&adopted);
            }
            self.lock().record = Some(adopted);
            self.watch_for_exit(handle.clone(), ExitWaiter::Adopted(handle), ended);
            return true;
        }
        self.lock().record.clone_from(&record);
        if self.adopt_by_marker(marked) {
            return true;
        }
        match record {
            Some(Record::Starting { .. }) => false,
            Some(record @ Record::Running { .. }) => {
                self.store_record(record.after_unobserved_exit(self.clock.now()));
                true
            }
            Some(Record::Exited { .. }) | None => true,
        }
    }

    /// Whether a recorded process is the one that was started here, although a wrapper has replaced its command line.
    /// Such a process leads its own group and still writes to the log.
    fn is_wrapped(&self, marked: &cetcd_host::Marked) -> bool {
        let output = FileId::from_path(Path::new(&format!("/proc/{}/fd/2", marked.pid)));
        let writes_log = output.is_some() && output == FileId::from_path(&self.log);
        marked.dir == self.dir && writes_log && process_group_id(marked.pid) == Some(marked.pid)
    }

    /// Returns the other processes of this directory that must stop with it: the children of a wrapper script, and
    /// copies that an earlier release started twice.
    pub fn related_processes(&self, marked: &[cetcd_host::Marked]) -> Vec<RunningProcess> {
        let leader = self.pid();
        let is_companion = |one: &&cetcd_host::Marked| {
            let is_child = leader.is_some() && process_group_id(one.pid) == leader;
            (is_child || one.has_config_in_folder()) && one.foreign_reason(&self.dir, "").is_none()
        };
        let others = marked.iter().filter(|one| one.dir == self.dir && Some(one.pid) != leader);
        others.filter(is_companion).filter_map(|one| RunningProcess::from_pid(one.pid)).collect()
    }

    fn rejects_for_adoption(&self, marked: &cetcd_host::Marked) -> bool {
        marked.reject_if_foreign(&self.name, &self.dir, &self.program)
    }

    /// Adopts the oldest process that has our marker and passes the ownership checks. Returns whether there was one.
    fn adopt_by_marker(self: &Arc<Self>, marked: &[cetcd_host::Marked]) -> bool {
        marked.iter().filter(|marked| marked.dir == self.dir && !self.rejects_for_adoption(marked)).any(|marked| {
            let Some(identity) = Identity::from_pid(marked.pid) else { return false };
            let Some((handle, ended)) = Handle::open(&identity) else { return false };
            info!(
                process = self.name,
                pid = marked.pid,
                "found a process that cetcd started earlier and that is still running; supervising it again"
            );
            let quick_exits = self.lock().record.as_ref().map_or(0, Record::quick_exits);
            self.store_record(Record::running(identity, self.clock.now(), quick_exits));
            self.watch_for_exit(handle.clone(), ExitWaiter::Adopted(handle), ended);
            true
        })
    }

    /// Starts the process unless it is running, and returns its pid. Returns `None` if it exited at once.
    ///
    /// `dir` and the log's folder must exist.
    pub async fn start(
        self: &Arc<Self>,
        command: &CommandLine,
        session_wrapper: Option<&CommandLine>,
        cpu: Option<u32>,
    ) -> Result<Option<i32>, Error> {
        self.start_with_env(command, session_wrapper, cpu, &[]).await
    }

    /// Like [`Self::start`], with additional environment variables.
    pub async fn start_with_env(
        self: &Arc<Self>,
        command: &CommandLine,
        session_wrapper: Option<&CommandLine>,
        cpu: Option<u32>,
        variables: &[(OsString, OsString)],
    ) -> Result<Option<i32>, Error> {
        if let Some(pid) = self.pid() {
            return Ok(Some(pid));
        }
        // Adopt a process whose record was lost in a crash or deleted, instead of starting a second one.
        let marked =
            cetcd_driver::spawn_blocking(spawn::marked_processes).await.map_err(std::io::Error::from).flatten();
        let marked = marked.map_err(Error::io("list the processes"))?;
        if self.adopt_by_marker(&marked)
            && let Some(pid) = self.pid()
        {
            return Ok(Some(pid));
        }
        spawn::check_program(command).map_err(|reason| Error::Command { member: self.name.clone(), reason })?;
        let quick_exits = self.quick_exits();
        // Start the process even if this write fails. Its marker will find it again.
        self.write_record_file(&Record::Starting { quick_exits });
        // Open the log separately. This is the first step that fails on a broken file system, and the error must not
        // blame the program.
        let log = spawn::open_log(&self.log).map_err(Error::io(format!("open the log {}", self.log.display())))?;
        let start = spawn::SpawnOptions { command, session_wrapper, dir: &self.dir, cpu, variables };
        let starting = || Error::io(format!("start {} in {}", command.program.display(), self.dir.display()));
        let mut child = spawn::spawn(&start, log).map_err(starting())?;
        let started_at = self.clock.now();
        let (handle, ended) = match open_child_handle(&mut child, Identity::from_pid).await.map_err(starting())? {
            StartOutcome::Held(handle, ended) => (handle, ended),
            StartOutcome::Ended(how) => {
                warn!(process = self.name, "exited immediately: {how}");
                let quick_exits = quick_exits.saturating_add(1);
                self.store_record(Record::exited(self.clock.now(), quick_exits));
                (self.changed)();
                return Ok(None);
            }
        };
        let pid = handle.identity.pid;
        info!(process = self.name, pid, "started");
        self.store_record(Record::running(handle.identity.clone(), started_at, quick_exits));
        self.watch_for_exit(handle, ExitWaiter::Child(child), ended);
        Ok(Some(pid))
    }

    /// Sends SIGTERM, then SIGKILL after `grace` (at once if that is zero). Returns when the process has exited.
    pub async fn stop(&self, grace: Duration) -> Result<(), Error> {
        self.stop_or_kill_early(grace, std::future::pending()).await
    }

    /// Like `stop`, but kills the process early once `done` completes.
    pub async fn stop_or_kill_early(&self, grace: Duration, done: impl Future<Output = ()>) -> Result<(), Error> {
        let Some(handle) = self.begin_stop() else { return Ok(()) };
        let signal = |signal| {
            handle.signal(signal).map_err(Error::io(format!("signal {} (pid {})", self.name, handle.identity.pid)))
        };
        let mut ended = handle.ended.clone();
        if !grace.is_zero() {
            signal(Signal::TERM)?;
            tokio::select! {
                _ = ended.wait_for(|ended| *ended) => return Ok(()),
                () = done => {}
                () = tokio::time::sleep(grace) => {
                    warn!(process = self.name, pid = handle.identity.pid, "the process did not exit within {grace:?}; killing it");
                }
            }
        }
        signal(Signal::KILL)?;
        match tokio::time::timeout(KILL_TIMEOUT, ended.wait_for(|ended| *ended)).await {
            Ok(_) => Ok(()),
            Err(_) => Err(Error::Timeout {
                what: format!("{} (pid {}) did not exit after SIGKILL", self.name, handle.identity.pid),
                seconds: KILL_TIMEOUT.as_secs(),
            }),
        }
    }

    /// Records a start that was left out as a crash, with `reason` as the process's last output.
    pub fn record_refused_start(&self, reason: &str) {
        use std::io::Write;

        warn!(process = self.name, "not started: {reason}");
        if let Err(error) = spawn::open_log(&self.log).and_then(|mut log| writeln!(log, "cetcd: not started: {reason}"))
        {
            warn!(process = self.name, %error, "cannot write to the log");
        }
        self.store_record(Record::exited(self.clock.now(), self.quick_exits().saturating_add(1)));
        (self.changed)();
    }

    /// The number of consecutive quick exits so far.
    pub fn quick_exits(&self) -> u32 {
        self.lock().record.as_ref().map_or(0, Record::quick_exits)
    }

    /// Resets the crash loop counter, because the next start has a different configuration.
    pub fn reset_quick_exits(&self) {
        let mut state = self.lock();
        if let Some(Record::Exited { at, quick_exits: 1.., .. }) = state.record {
            state.record = Some(Record::exited(at, 0));
        }
    }

    /// Deletes the record, so that the process counts as never started.
    pub fn delete_record(&self) {
        let mut state = self.lock();
        if let Err(error) = files::ignore_not_found(std::fs::remove_file(self.record_path())) {
            warn!(process = self.name, "cannot remove the process's state file in {}: {error}", self.dir.display());
        }
        state.record = None;
    }

    /// Sends a signal to the process, if it is running.
    pub fn signal(&self, signal: Signal) -> Result<(), Error> {
        let Some(handle) = self.lock().live.clone() else { return Ok(()) };
        handle.signal(signal).map_err(Error::io(format!("signal {} (pid {})", self.name, handle.identity.pid)))
    }

    fn begin_stop(&self) -> Option<Handle> {
        let mut state = self.lock();
        let handle = state.live.clone()?;
        state.stopping = true;
        Some(handle)
    }

    /// The pid, if the process is running.
    pub fn pid(&self) -> Option<i32> {
        self.lock().live.as_ref().map(|handle| handle.identity.pid)
    }

    /// The process state to report in an observation.
    pub fn process_state(&self) -> Process {
        self.lock().record.as_ref().map_or(Process::Absent, Record::process_state)
    }

    /// The reboot or shutdown that stopped it, until it is started again.
    pub fn stopped_by(&self) -> Option<HostStop> {
        match self.lock().record {
            Some(Record::Exited { stopped_by, .. }) => stopped_by,
            _ => None,
        }
    }

    /// The process's folder.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The path of the process's log.
    pub fn log_path(&self) -> &Path {
        &self.log
    }

    fn watch_for_exit(self: &Arc<Self>, handle: Handle, waiting: ExitWaiter, ended: watch::Sender<bool>) {
        let pid = handle.identity.pid;
        {
            let mut state = self.lock();
            state.live = Some(handle);
            state.stopping = false;
        }
        // Use a weak reference, so that a dropped runtime records nothing more. The task still runs, to reap the child.
        let supervised = Arc::downgrade(self);
        cetcd_driver::spawn(async move {
            let how = waiting.wait_for_exit().await;
            if let Some(supervised) = supervised.upgrade() {
                supervised.record_exit(pid, &how);
                // Notify only after updating the state, because the waiters read it.
                ended.send_replace(true);
                (supervised.changed)();
            }
        });
    }

    fn record_exit(&self, pid: i32, how: &str) {
        let mut state = self.lock();
        let asked = std::mem::take(&mut state.stopping);
        state.live = None;
        let Some(record) = state.record.as_ref().map(|record| record.after_exit(self.clock.now(), asked)) else {
            return;
        };
        if asked {
            info!(process = self.name, pid, "exited on request: {how}");
        } else {
            warn!(process = self.name, pid, quick_exits = record.quick_exits(), "exited: {how}");
        }
        state.record = Some(record.clone());
        self.write_record_file(&record);
    }

    fn store_record(&self, record: Record) {
        let mut state = self.lock();
        self.write_record_file(&record);
        state.record = Some(record);
    }

    /// Writes the record, and only logs a failure, because the marker also finds the process.
    fn write_record_file(&self, record: &Record) {
        if let Err(error) = record.write(&self.record_path()) {
            warn!(process = self.name, "cannot write the process's state file in {}: {error}", self.dir.display());
        }
    }

    fn record_path(&self) -> PathBuf {
        self.dir.join("process.json")
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::cell::Cell;

    use super::*;

    fn child(program: &str, arguments: &[&str]) -> Child {
        tokio::process::Command::new(program).args(arguments).kill_on_drop(true).spawn().unwrap()
    }

    #[tokio::test]
    async fn a_child_that_looks_as_if_it_had_ended_is_held_once_it_is_known() {
        let mut child = child("/bin/sleep", &["600"]);
        let asked = Cell::new(0);
        let known_at_last = |pid| {
            asked.set(asked.get() + 1);
            if asked.get() < 4 { None } else { Identity::from_pid(pid) }
        };
        let held = open_child_handle(&mut child, known_at_last).await.unwrap();
        assert!(
            matches!(held, StartOutcome::Held(handle, _) if Some(handle.identity.pid.unsigned_abs()) == child.id())
        );
    }

    #[tokio::test]
    async fn a_child_that_has_ended_is_reported_with_its_status() {
        let ended = open_child_handle(&mut child("/bin/false", &[]), |_| None).await.unwrap();
        assert!(matches!(ended, StartOutcome::Ended(how) if how == "exit status: 1"));
    }

    #[tokio::test]
    async fn a_child_that_is_never_known_is_ended_and_reported() {
        let mut child = child("/bin/sleep", &["600"]);
        tokio::time::pause();
        let Err(error) = open_child_handle(&mut child, |_| None).await else { unreachable!("nobody said who it is") };
        assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
        assert!(child.try_wait().unwrap().is_some());
    }
}
