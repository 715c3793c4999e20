//! The scheduler state and resource counters of a process, from `/proc`.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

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
    let process = PathBuf::from(format!("/proc/{pid}"));
    let (state, cpu) = parse_stat(&read_or_empty(&process.join("stat")))?;
    let io = read_or_empty(&process.join("io"));
    let counter = |name| io.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok()).unwrap_or(0);
    let mut usage = Usage {
        suspended: (matches!(state, 'T' | 't') && !is_traced_in_fsync(&process, state))
            || is_frozen(&read_or_empty(&process.join("cgroup")), cgroup_root),
        cpu,
        io_bytes: counter("rchar:").saturating_add(counter("wchar:")),
        disk_read_bytes: counter("read_bytes:"),
        ..Usage::default()
    };
    for thread in fs::read_dir(process.join("task")).ok()?.flatten().take(MAX_THREADS) {
        let state = parse_stat(&read_or_empty(&thread.path().join("stat"))).map(|(state, _)| state);
        usage.runnable |= state == Some('R');
        usage.waits_for_disk |= state.is_some_and(|state| state == 'D' || is_traced_in_fsync(&thread.path(), state));
        // Nanoseconds on a CPU, nanoseconds waiting for one, and the number of time slices.
        let schedstat = read_or_empty(&thread.path().join("schedstat"));
        let mut fields = schedstat.split_ascii_whitespace().skip(1).map(|field| field.parse().unwrap_or(0));
        usage.cpu_wait += Duration::from_nanos(fields.next().unwrap_or(0));
        usage.wakeups += fields.next().unwrap_or(0);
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
    let status = read_or_empty(Path::new(&format!("/proc/{pid}/status")));
    let kib = |name: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(name))?;
        value.trim().strip_suffix(" kB")?.parse::<u64>().ok()
    };

    let resident = kib("VmHWM:")?.saturating_sub(kib("RssFile:")?);
    Some((resident + kib("VmSwap:")?) << 10)
}

/// Returns the soft limit of open files of a process, if it has one. Blocks.
pub fn open_file_limit(pid: i32) -> Option<u64> {
    let limits = read_or_empty(Path::new(&format!("/proc/{pid}/limits")));
    let values = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    values.split_ascii_whitespace().next()?.parse().ok()
}

/// Moves a process out of a frozen cgroup of version 1, where even SIGKILL has no effect, into the caller's own.
/// The group stays frozen. Does nothing to any other process. Blocks.
pub fn move_out_of_frozen_cgroup(pid: i32, cgroup_root: &Path) -> io::Result<()> {
    let freezer =
        |process: &str| freezer_group(&read_or_empty(Path::new(&format!("/proc/{process}/cgroup"))), cgroup_root);
    match (freezer(&pid.to_string()), freezer("self")) {
        (Some(group), Some(own)) if is_freezer_frozen(&group) => fs::write(own.join("cgroup.procs"), pid.to_string()),
        _ => Ok(()),
    }
}

fn read_or_empty(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// The state and the CPU time in `pid (name) state … utime stime …`, see proc(5).
fn parse_stat(stat: &str) -> Option<(char, Duration)> {
    let mut fields = stat.get(stat.rfind(')')? + 1..)?.split_ascii_whitespace();
    let state = fields.next()?.chars().next()?;
    let ticks = fields.nth(10)?.parse::<u64>().ok()? + fields.next()?.parse::<u64>().ok()?;
    Some((state, Duration::from_millis(ticks * MILLIS_PER_TICK)))
}

/// Whether any group in `groups`, the content of `/proc/PID/cgroup`, is frozen.
fn is_frozen(groups: &str, root: &Path) -> bool {
    let unified = groups.lines().find_map(|line| line.strip_prefix("0::/"));
    let has_frozen_event =
        |group: PathBuf| read_or_empty(&group.join("cgroup.events")).lines().any(|line| line == "frozen 1");
    unified.is_some_and(|path| [root.join(path), root.join("unified").join(path)].into_iter().any(has_frozen_event))
        || freezer_group(groups, root).is_some_and(|group| is_freezer_frozen(&group))
}

fn freezer_group(groups: &str, root: &Path) -> Option<PathBuf> {
    let (_, path) = groups.lines().find_map(|line| line.split_once(":freezer:/"))?;
    Some(root.join("freezer").join(path))
}

fn is_freezer_frozen(group: &Path) -> bool {
    matches!(read_or_empty(&group.join("freezer.state")).trim(), "FROZEN" | "FREEZING")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn state_and_cpu_time_follow_a_name_with_brackets() {
        let stat = "7 (a) (b c)) T 1 7 7 0 -1 4194304 9 0 0 0 11 2 500 600 20 0 9 0 12345";
        assert_eq!(parse_stat(stat), Some(('T', Duration::from_millis(130))));
        assert_eq!(parse_stat(""), None);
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
        assert_eq!(groups.map(|groups| is_frozen(groups, root.path())), [true, true, false, false, false]);
    }

    #[test]
    fn missing_process_has_no_usage() {
        assert_eq!(usage(-5, Path::new("/nonexistent")), None);
    }
}
