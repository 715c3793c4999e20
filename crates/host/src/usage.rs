//! The scheduler state and resource counters of a process, from `/proc`.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use procfs_core::{
    FromRead,
    process::{Io, LimitValue, Limits, Schedstat, Status},
};

use crate::{Cgroups, open_files::proc_dir, processes::read_stat};

/// `/proc` reports CPU time in units of `USER_HZ`, which is 100 on every supported architecture.
const MILLIS_PER_TICK: u64 = 10;
/// The maximum number of threads to inspect.
const MAX_THREADS: usize = 1024;

/// The numbers of the system calls `fsync` and `fdatasync`.
const FSYNC_SYSCALL_NUMBERS: [&str; 2] = if cfg!(target_arch = "x86_64") { ["74", "75"] } else { ["82", "83"] };

/// What a process is doing now, and its cumulative counters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Usage {
    /// It is stopped by a signal or a debugger, or its cgroup is frozen.
    pub suspended: bool,
    /// A thread is running or waiting for a CPU.
    pub runnable: bool,
    /// A thread is in uninterruptible sleep, usually for the disk, or a tracer delays its fsync.
    pub waits_for_disk: bool,
    /// CPU time used.
    pub cpu: Duration,
    /// Time that threads spent waiting for a CPU.
    pub cpu_wait: Duration,
    /// How often a thread was scheduled.
    pub wakeups: u64,
    /// Bytes read from and written to sockets and files.
    pub io_bytes: u64,
    /// Bytes fetched from the disk.
    pub disk_read_bytes: u64,
}

/// Measures a process. Blocks. Returns `None` if the counters are unavailable, or if they would mislead because a child
/// process does the work.
pub fn usage(pid: i32, cgroup_root: &Path) -> Option<Usage> {
    let process = proc_dir(pid);
    let stat = read_stat(&process)?;
    let is_stopped = matches!(stat.state, 'T' | 't') && !is_traced_in_fsync(&process, stat.state);
    let mut usage = Usage {
        suspended: is_stopped || is_frozen(&Cgroups::of(pid), cgroup_root),
        cpu: Duration::from_millis((stat.utime + stat.stime) * MILLIS_PER_TICK),
        ..Usage::default()
    };
    if let Ok(io) = Io::from_file(process.join("io")) {
        usage.io_bytes = io.rchar.saturating_add(io.wchar);
        usage.disk_read_bytes = io.read_bytes;
    }

    for thread in fs::read_dir(process.join("task")).ok()?.flatten().take(MAX_THREADS) {
        let thread = thread.path();
        let state = read_stat(&thread).map(|stat| stat.state);
        usage.runnable |= state == Some('R');
        usage.waits_for_disk |= state.is_some_and(|state| state == 'D' || is_traced_in_fsync(&thread, state));
        if let Ok(scheduled) = Schedstat::from_file(thread.join("schedstat")) {
            usage.cpu_wait += Duration::from_nanos(scheduled.run_delay);
            usage.wakeups += scheduled.pcount;
        }
    }

    // CPU time alone is too coarse to tell an idle process from a frozen one.
    let has_counters = usage.wakeups > 0 || usage.io_bytes > 0;
    let has_children = !read_or_empty(&process.join(format!("task/{pid}/children"))).trim().is_empty();
    (usage.suspended || (has_counters && !has_children)).then_some(usage)
}

/// Whether a tracer has stopped the thread in an fsync. Fault injectors simulate a slow disk in this way.
fn is_traced_in_fsync(thread: &Path, state: char) -> bool {
    state == 't'
        && read_or_empty(&thread.join("syscall"))
            .split(' ')
            .next()
            .is_some_and(|call| FSYNC_SYSCALL_NUMBERS.contains(&call))
}

/// Estimates the most memory that a process has used, without the mapped files that the kernel can reclaim. Blocks.
pub fn peak_memory_bytes(pid: i32) -> Option<u64> {
    let status = Status::from_file(proc_dir(pid).join("status")).ok()?;
    let resident_kib = status.vmhwm?.saturating_sub(status.rssfile?);
    Some((resident_kib + status.vmswap?) << 10)
}

/// Returns the soft limit of open files of a process, if it has one. Blocks.
pub fn open_file_limit(pid: i32) -> Option<u64> {
    match Limits::from_file(proc_dir(pid).join("limits")).ok()?.max_open_files.soft_limit {
        LimitValue::Value(limit) => Some(limit),
        LimitValue::Unlimited => None,
    }
}

/// Moves a process out of a frozen cgroup of version 1, where even SIGKILL has no effect, into the caller's own.
/// The group stays frozen. Does nothing to any other process. Blocks.
pub fn move_out_of_frozen_cgroup(pid: i32, cgroup_root: &Path) -> io::Result<()> {
    match (freezer_group(&Cgroups::of(pid), cgroup_root), freezer_group(&Cgroups::own(), cgroup_root)) {
        (Some(group), Some(own)) if is_freezer_frozen(&group) => fs::write(own.join("cgroup.procs"), pid.to_string()),
        _ => Ok(()),
    }
}

fn read_or_empty(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// Whether any of the groups is frozen.
fn is_frozen(groups: &Cgroups, root: &Path) -> bool {
    let unified = groups.v2();
    let has_frozen_event =
        |group: PathBuf| read_or_empty(&group.join("cgroup.events")).lines().any(|line| line == "frozen 1");
    unified.is_some_and(|path| [root.join(path), root.join("unified").join(path)].into_iter().any(has_frozen_event))
        || freezer_group(groups, root).is_some_and(|group| is_freezer_frozen(&group))
}

fn freezer_group(groups: &Cgroups, root: &Path) -> Option<PathBuf> {
    Some(root.join("freezer").join(groups.v1("freezer")?))
}

fn is_freezer_frozen(group: &Path) -> bool {
    matches!(read_or_empty(&group.join("freezer.state")).trim(), "FROZEN" | "FREEZING")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn this_process_has_a_peak_of_memory_and_a_limit_of_files() {
        let own = i32::try_from(std::process::id()).unwrap();
        assert!(peak_memory_bytes(own).unwrap() > 0);
        assert_eq!(open_file_limit(own), rustix::process::getrlimit(rustix::process::Resource::Nofile).current);
    }

    #[test]
    fn frozen_cgroups_of_both_versions_are_detected() {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("cold/cgroup.events", "populated 1\nfrozen 1\n"),
            ("warm/cgroup.events", "populated 1\nfrozen 0\n"),
            ("freezer/cold/freezer.state", "FROZEN\n"),
            ("freezer/warm/freezer.state", "THAWED\n"),
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let groups = ["0::/cold\n", "6:freezer:/cold\n0::/\n", "0::/warm\n", "6:freezer:/warm\n0::/\n", ""];
        assert_eq!(
            groups.map(|groups| is_frozen(&Cgroups::parse(groups), root.path())),
            [true, true, false, false, false]
        );
    }

    #[test]
    fn missing_process_has_no_usage() {
        assert_eq!(usage(-5, Path::new("/nonexistent")), None);
    }
}
