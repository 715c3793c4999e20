//! The memory limits of the control groups that this process runs in.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use crate::Cgroups;

/// A container has its own control group mounted here.
const CGROUP_ROOT: &str = "/sys/fs/cgroup";
/// The files with the limit and with the count of kills, in cgroup v2 and v1.
const LIMIT_AND_EVENT_FILES: [(&str, &str); 2] =
    [("memory.max", "memory.events"), ("memory/memory.limit_in_bytes", "memory/memory.oom_control")];
/// cgroup v1 reports a number above this if there is no limit.
const UNLIMITED_THRESHOLD: u64 = 1 << 60;

/// The file with a group's limit, and the lines of its `memory.stat` that the kernel cannot reclaim without swap.
type Accounting = (&'static str, &'static [&'static str]);
const V2_ACCOUNTING: Accounting =
    ("memory.max", &["anon", "shmem", "kernel_stack", "pagetables", "slab_unreclaimable", "sock"]);
const V1_ACCOUNTING: Accounting = ("memory.limit_in_bytes", &["total_rss", "total_shmem"]);
/// The maximum number of groups to search for a process.
const MAX_GROUPS: usize = 4096;

/// A memory limit, and the part of it that is in use, both in bytes. The page cache does not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SharedMemoryLimit {
    /// The limit.
    pub limit: u64,
    /// The usage of all processes under the limit.
    pub used: u64,
}

/// Returns the tightest memory limit that this process shares with a process of the program `name`. Blocks.
pub fn memory_limit_shared_with(name: &str) -> Option<SharedMemoryLimit> {
    let is_named = |pid: &str| fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|comm| comm.trim() == name);
    tightest_shared_limit(Path::new(CGROUP_ROOT), &Cgroups::own(), &is_named)
}

fn tightest_shared_limit(
    root: &Path,
    membership: &Cgroups,
    is_wanted: &dyn Fn(&str) -> bool,
) -> Option<SharedMemoryLimit> {
    let (root, own, accounting) = match membership.v1("memory") {
        Some(own) => (root.join("memory"), own, V1_ACCOUNTING),
        None => (root.to_owned(), membership.v2()?, V2_ACCOUNTING),
    };

    // In a container, `own` may be the path on the host, although the container's cgroup is mounted at `root`.
    // Checking every ancestor covers that case, because the last one is `root`.
    let groups = Path::new(own).ancestors().map(|group| root.join(group));
    let limited = groups.filter_map(|group| Some((read_limit_and_usage(&group, accounting)?, group)));
    let shared = limited.filter(|(_, group)| has_process(group, is_wanted)).map(|(memory, _)| memory);
    shared.min_by_key(|memory| memory.limit.saturating_sub(memory.used))
}

fn read_limit_and_usage(group: &Path, (limit_file, counted): Accounting) -> Option<SharedMemoryLimit> {
    let limit =
        fs::read_to_string(group.join(limit_file)).ok()?.trim().parse().ok().filter(|it| *it < UNLIMITED_THRESHOLD)?;
    let statistics = fs::read_to_string(group.join("memory.stat")).ok()?;
    let amounts = statistics.lines().filter_map(|line| line.split_once(' ')).filter(|(name, _)| counted.contains(name));
    Some(SharedMemoryLimit { limit, used: amounts.filter_map(|(_, bytes)| bytes.parse::<u64>().ok()).sum() })
}

/// Whether a wanted process is in `group` or below it.
fn has_process(group: &Path, is_wanted: &dyn Fn(&str) -> bool) -> bool {
    let mut pending: Vec<PathBuf> = vec![group.to_owned()];
    for _ in 0..MAX_GROUPS {
        let Some(group) = pending.pop() else { return false };
        if fs::read_to_string(group.join("cgroup.procs")).is_ok_and(|pids| pids.lines().any(is_wanted)) {
            return true;
        }
        let entries = fs::read_dir(&group).into_iter().flatten().flatten();
        pending.extend(entries.filter(|entry| entry.file_type().is_ok_and(|it| it.is_dir())).map(|entry| entry.path()));
    }
    true
}

/// Makes the process the kernel's first choice when memory runs out. Raising a score needs no privilege.
pub fn prefer_for_oom_kill(pid: u32) -> io::Result<()> {
    fs::write(format!("/proc/{pid}/oom_score_adj"), "1000")
}

/// Returns the container's memory limit in bytes, if the kernel has killed a process for exceeding it.
pub fn exceeded_memory_limit() -> Option<u64> {
    exceeded_limit_in(Path::new(CGROUP_ROOT))
}

fn exceeded_limit_in(group: &Path) -> Option<u64> {
    LIMIT_AND_EVENT_FILES.iter().find_map(|(limit, events)| {
        let limit: u64 = fs::read_to_string(group.join(limit)).ok()?.trim().parse().ok()?;
        let events = fs::read_to_string(group.join(events)).ok()?;
        let kills: u64 = events.lines().find_map(|line| line.strip_prefix("oom_kill "))?.parse().ok()?;
        (kills > 0 && limit < UNLIMITED_THRESHOLD).then_some(limit)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn exceeded((limit_file, events_file): (&str, &str), limit: &str, events: &str) -> Option<u64> {
        let group = tempfile::tempdir().unwrap();
        fs::create_dir(group.path().join("memory")).unwrap();
        fs::write(group.path().join(limit_file), limit).unwrap();
        fs::write(group.path().join(events_file), events).unwrap();
        exceeded_limit_in(group.path())
    }

    #[test]
    fn only_a_limit_above_both_processes_is_shared() {
        let root = tempfile::tempdir().unwrap();
        for (group, limit, pids) in [("unit", "900", ""), ("unit/serve", "200", "1"), ("unit/member", "max", "2")] {
            let group = root.path().join(group);
            fs::create_dir_all(&group).unwrap();
            fs::write(group.join("memory.max"), limit).unwrap();
            fs::write(group.join("memory.stat"), "anon 100\nfile 700\nshmem 5\n").unwrap();
            fs::write(group.join("cgroup.procs"), pids).unwrap();
        }

        let own = Cgroups::parse("0::/unit/serve\n");
        let shared = |wanted: &str| tightest_shared_limit(root.path(), &own, &|pid| pid == wanted);
        assert_eq!(shared("2"), Some(SharedMemoryLimit { limit: 900, used: 105 }));
        assert_eq!(shared("1").map(|memory| memory.limit), Some(200));
        assert_eq!(shared("3"), None);
    }

    #[test]
    fn limit_is_reported_only_after_a_kill() {
        let [v2, v1] = LIMIT_AND_EVENT_FILES;
        assert_eq!(exceeded(v2, "1024\n", "oom 2\noom_kill 1\noom_group_kill 0\n"), Some(1024));
        assert_eq!(exceeded(v1, "1024\n", "oom_kill_disable 0\nunder_oom 0\noom_kill 3\n"), Some(1024));
        assert_eq!(exceeded(v2, "1024\n", "oom 0\noom_kill 0\n"), None);
        assert_eq!(exceeded(v2, "max\n", "oom_kill 1\n"), None);
        assert_eq!(exceeded(v1, "9223372036854771712\n", "oom_kill 1\n"), None);
    }
}
