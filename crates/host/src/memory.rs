//! The memory limit of the container that this process runs in.

use std::{fs, path::Path};

/// A container has its own control group mounted here.
const CGROUP: &str = "/sys/fs/cgroup";
/// The files with the limit and with the count of kills, in cgroup v2 and v1.
const FILES: [(&str, &str); 2] =
    [("memory.max", "memory.events"), ("memory/memory.limit_in_bytes", "memory/memory.oom_control")];
/// cgroup v1 reports a number above this if there is no limit.
const UNLIMITED: u64 = 1 << 60;

/// Returns the container's memory limit in bytes, if the kernel has killed a process for exceeding it.
pub fn exceeded_memory_limit() -> Option<u64> {
    exceeded_in(Path::new(CGROUP))
}

fn exceeded_in(group: &Path) -> Option<u64> {
    FILES.iter().find_map(|(limit, events)| {
        let limit: u64 = fs::read_to_string(group.join(limit)).ok()?.trim().parse().ok()?;
        let events = fs::read_to_string(group.join(events)).ok()?;
        let kills: u64 = events.lines().find_map(|line| line.strip_prefix("oom_kill "))?.parse().ok()?;
        (kills > 0 && limit < UNLIMITED).then_some(limit)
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
        exceeded_in(group.path())
    }

    #[test]
    fn limit_is_reported_only_after_a_kill() {
        let [v2, v1] = FILES;
        assert_eq!(exceeded(v2, "1024\n", "oom 2\noom_kill 1\noom_group_kill 0\n"), Some(1024));
        assert_eq!(exceeded(v1, "1024\n", "oom_kill_disable 0\nunder_oom 0\noom_kill 3\n"), Some(1024));
        assert_eq!(exceeded(v2, "1024\n", "oom 0\noom_kill 0\n"), None);
        assert_eq!(exceeded(v2, "max\n", "oom_kill 1\n"), None);
        assert_eq!(exceeded(v1, "9223372036854771712\n", "oom_kill 1\n"), None);
    }
}
