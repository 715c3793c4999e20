//! The CPU and memory limits of one member, and their record in `limits.json`.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cetcd_core::{desired::instance::Resources, observed::OomKill};
use cetcd_host::files::write_atomically;
use tokio::time::Instant;
use tracing::{info, warn};

use super::{
    cgroup::{Cgroups, Limits},
    oom::OomWatch,
    untried_limit::{Trial, UntriedLimit, Verdict},
};

/// How long after a restart the preceding OOM kill is still reported. The advice then stays the same during a crash
/// loop.
const OOM_REPORT_PERIOD: Duration = Duration::from_mins(1);

/// Applies and records the limits of a member. Its methods block on files.
pub struct MemberLimits {
    name: String,
    path: PathBuf,
    record: Mutex<Limits>,
    /// The OOM watch of the latest process, with that process's ID.
    oom: Mutex<Option<(i32, OomWatch)>>,
    /// The OOM kill of the previous process, and the time of the restart.
    previous_kill: Mutex<Option<(OomKill, Instant)>>,
    /// The observations of the latest process, while its memory limit is held back.
    trial: Mutex<Trial>,
}

/// The limits that a process should get.
#[derive(Debug, Clone, Copy)]
pub struct Wanted {
    /// The requests and limits, if any.
    pub resources: Option<Resources>,
    /// See [`cetcd_core::desired::instance::RunConfig::limit_confirmations`].
    pub confirmations: u64,
    /// The memory limit that is held back for another member of the instance. A new member needs as much memory.
    pub held_elsewhere: Option<UntriedLimit>,
}

impl Wanted {
    /// The limits that `record` has.
    fn again(record: &Limits) -> Self {
        Self { resources: record.resources, confirmations: record.confirmations, held_elsewhere: None }
    }

    /// The record that follows `former`, before any cgroup is changed.
    fn record_after(self, former: &Limits) -> Limits {
        let next = Limits { resources: self.resources, confirmations: self.confirmations, ..Limits::default() };
        let untried = if *former == Limits::default() {
            self.held_elsewhere
        } else if former.unlimited.is_some() && former.held().is_none() {
            // A record without its limits is taken to have had the present ones.
            let missed = if former.resources.is_some() { former.memory_limit() } else { next.memory_limit() };
            missed.map(|limit| UntriedLimit { limit, used_bytes: None }).or(former.untried)
        } else {
            former.untried
        };

        Limits { untried, ..next }
    }
}

impl MemberLimits {
    /// Reads the record in the member's directory.
    pub fn open(name: &str, dir: &Path) -> Self {
        let path = dir.join("limits.json");
        let record = fs::read(&path).ok().and_then(|text| serde_json::from_slice(&text).ok());

        Self {
            name: name.to_owned(),
            path,
            record: Mutex::new(record.unwrap_or_default()),
            oom: Mutex::default(),
            previous_kill: Mutex::default(),
            trial: Mutex::default(),
        }
    }

    /// Returns the current record.
    pub fn record(&self) -> Limits {
        lock(&self.record).clone()
    }

    /// Gives a process its limits, or records that it has none.
    pub fn apply(&self, pid: i32, wanted: Wanted, cgroups: &Cgroups) {
        let former = self.record();
        let next = wanted.record_after(&former);
        let Some(resources) = next.enforced() else {
            // The groups stay in the record, so that they are removed with the member.
            self.store_if_changed(Limits { groups: former.groups, ..next });
            return self.start_oom_watch(pid, cgroups);
        };

        let to_record = |applied: &Limits| Limits {
            groups: applied.groups.clone(),
            unlimited: applied.unlimited.clone(),
            ..next.clone()
        };
        let mut watch = None;
        let applied = cgroups.apply_limits(
            &self.name,
            pid,
            resources,
            |applied| self.write_record_file(&to_record(applied)),
            |groups| watch = OomWatch::of_groups(groups, resources.limits.memory_bytes),
        );
        let mut limits = to_record(&applied);
        if limits.groups.is_empty() {
            limits.groups = former.groups;
        }

        if let Some(reason) = &limits.unlimited {
            watch = OomWatch::of_process(cgroups.root(), pid);
            if limits.unlimited != former.unlimited {
                warn!(member = self.name, "running without resource limits: {reason}");
            }
        }
        *lock(&self.oom) = watch.map(|watch| (pid, watch));
        self.store_record(limits);
    }

    /// Enforces a memory limit that was held back, once the process has been seen well below it.
    pub fn review_held_limit(&self, pid: i32, cgroups: &Cgroups) {
        let record = self.record();
        let Some(untried) = record.held().filter(|_| record.unlimited.is_none()) else { return };
        let Some(peak_bytes) = cetcd_host::peak_memory_bytes(pid) else { return };

        let verdict = lock(&self.trial).observe(untried, peak_bytes, Instant::now());
        match verdict {
            Verdict::Undecided => {}
            Verdict::Approached => {
                self.store_if_changed(Limits { untried: Some(untried.with_peak(peak_bytes)), ..record });
            }
            Verdict::Fits => {
                info!(member = self.name, peak_bytes, limit = untried.limit.bytes, "enforcing the memory limit");
                lock(&self.record).untried = None;
                self.apply(pid, Wanted::again(&record), cgroups);
            }
        }
    }

    /// Sets the limits of an adopted process if they were dropped while the service was stopped, or were never
    /// enforced.
    ///
    /// Earlier releases kept the record when they restarted a member without limits. `is_current` checks for that.
    pub fn adopt(&self, pid: i32, cgroups: &Cgroups, is_current: impl Fn(Resources) -> bool) {
        let record = self.record();
        let were_dropped = record.were_dropped(pid);

        match record.resources {
            Some(resources) if were_dropped || (record.unlimited.is_some() && is_current(resources)) => {
                return self.apply(pid, Wanted::again(&record), cgroups);
            }
            _ if were_dropped => {
                let reason = "its limits were dropped when the service stopped; run `cetcd restart` to set them again";
                lock(&self.record).unlimited = Some(reason.to_owned());
            }
            _ if record.unlimited.is_some() => {
                let reason = "it was started without limits; run `cetcd restart` to apply its current settings";
                lock(&self.record).unlimited = Some(reason.to_owned());
            }
            _ => {}
        }
        self.start_oom_watch(pid, cgroups);
    }

    /// Returns the OOM kill of the process if it has exited. If it runs as `pid`, returns a recent kill of its
    /// predecessor.
    pub fn oom_kill(&self, pid: Option<i32>) -> Option<OomKill> {
        let mut oom = lock(&self.oom);
        let Some(pid) = pid else { return oom.as_mut()?.1.kill_at_exit() };
        if let Some((_, watch)) = oom.as_mut().filter(|(watched, _)| *watched == pid) {
            watch.record_still_running(Instant::now());
        }

        let (kill, restarted) = (*lock(&self.previous_kill))?;
        let limit = self.record().enforced().and_then(|all| all.limits.memory_bytes);
        (restarted.elapsed() < OOM_REPORT_PERIOD && kill.limit_bytes == limit).then_some(kill)
    }

    /// Records that the process, which has exited, is about to be replaced.
    pub fn record_restart(&self) {
        *lock(&self.trial) = Trial::default();
        let kill = lock(&self.oom).take().and_then(|(_, mut watch)| watch.kill_at_exit());
        *lock(&self.previous_kill) = kill.map(|kill| (kill, Instant::now()));
    }

    /// Forgets the process, before it is stopped on request.
    pub fn forget_process(&self) {
        *lock(&self.oom) = None;
        *lock(&self.previous_kill) = None;
    }

    fn start_oom_watch(&self, pid: i32, cgroups: &Cgroups) {
        let record = self.record();
        let watch = if record.contains(pid) {
            OomWatch::of_groups(&record.groups, record.enforced().and_then(|all| all.limits.memory_bytes))
        } else {
            OomWatch::of_process(cgroups.root(), pid)
        };
        *lock(&self.oom) = watch.map(|watch| (pid, watch));
    }

    fn store_if_changed(&self, limits: Limits) {
        if limits != self.record() {
            self.store_record(limits);
        }
    }

    /// Updates the record in memory and on disk. A write error is only logged, so that a full disk does not prevent the
    /// member's start.
    fn store_record(&self, limits: Limits) {
        if let Err(error) = self.write_record_file(&limits) {
            warn!(member = self.name, %error, "cannot save the state of the member's limits");
        }
        *lock(&self.record) = limits;
    }

    fn write_record_file(&self, limits: &Limits) -> std::io::Result<()> {
        write_atomically(&self.path, &serde_json::to_vec(limits)?, false)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
