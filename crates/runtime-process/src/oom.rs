//! Recognises an OOM kill by the counter of a process's memory cgroup. The process itself logs nothing about it.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use cetcd_core::observed::OomKill;
use cetcd_host::Cgroups;
use tokio::time::Instant;

/// A process that still runs this long after a kill in its group was not the victim.
const MAX_VICTIM_EXIT_DELAY: Duration = Duration::from_secs(5);

/// Follows the counter during one run of a process. All methods block.
#[derive(Debug)]
pub struct OomWatch {
    counter: PathBuf,
    /// The kill to report if the counter rises.
    kill: OomKill,
    /// The count that the process is known to have survived.
    survived: u64,
    /// A higher count, and when it was first read.
    raised: Option<(u64, Instant)>,
    /// The count just after the process exited. Later increases come from kills of other processes.
    at_exit: Option<u64>,
}

impl OomWatch {
    /// Watches the groups that a member has to itself.
    pub fn of_groups(groups: &[PathBuf], limit_bytes: Option<u64>) -> Option<Self> {
        groups.iter().find_map(|group| Self::of_group(group, OomKill { limit_bytes }))
    }

    /// Watches the group of a process without limits, which it shares with others.
    pub fn of_process(root: &Path, pid: i32) -> Option<Self> {
        let groups = Cgroups::of(pid);
        let group = match groups.v1("memory") {
            Some(group) => root.join("memory").join(group),
            None => root.join(groups.v2()?),
        };

        // A group without the memory controller is counted in its parent.
        let mut candidates = group.ancestors().take_while(|group| group.starts_with(root));
        candidates.find_map(|group| Self::of_group(group, OomKill { limit_bytes: None }))
    }

    fn of_group(group: &Path, kill: OomKill) -> Option<Self> {
        ["memory.events.local", "memory.oom_control"].into_iter().find_map(|name| {
            let counter = group.join(name);
            Some(Self { survived: read_oom_kill_count(&counter)?, counter, kill, raised: None, at_exit: None })
        })
    }

    /// Records that the process still runs.
    pub fn record_still_running(&mut self, now: Instant) {
        match self.raised {
            Some((kills, since)) if now.duration_since(since) >= MAX_VICTIM_EXIT_DELAY => {
                self.survived = kills;
                self.raised = None;
            }
            Some(_) => {}
            None => {
                self.raised =
                    read_oom_kill_count(&self.counter).filter(|kills| *kills > self.survived).map(|kills| (kills, now));
            }
        }
    }

    /// Returns the kill that coincided with the exit of the process.
    pub fn kill_at_exit(&mut self) -> Option<OomKill> {
        let kills = *self.at_exit.get_or_insert_with(|| read_oom_kill_count(&self.counter).unwrap_or(0));
        (kills > self.survived).then_some(self.kill)
    }
}

fn read_oom_kill_count(counter: &Path) -> Option<u64> {
    fs::read_to_string(counter).ok()?.lines().find_map(|line| line.strip_prefix("oom_kill "))?.parse().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn set(group: &Path, kills: u64) {
        fs::write(group.join("memory.events.local"), format!("oom 9\noom_kill {kills}\n")).unwrap();
    }

    fn watch(group: &Path) -> OomWatch {
        set(group, 3);
        OomWatch::of_groups(&[group.to_owned()], Some(1024)).unwrap()
    }

    #[test]
    fn kill_counts_although_the_process_exits_slowly() {
        let group = tempfile::tempdir().unwrap();
        let mut watch = watch(group.path());

        set(group.path(), 4);
        watch.record_still_running(Instant::now());
        assert_eq!(watch.kill_at_exit(), Some(OomKill { limit_bytes: Some(1024) }));
    }

    #[test]
    fn earlier_and_later_kills_have_other_victims() {
        let group = tempfile::tempdir().unwrap();
        let mut watch = watch(group.path());
        let now = Instant::now();

        set(group.path(), 4);
        watch.record_still_running(now);
        watch.record_still_running(now + MAX_VICTIM_EXIT_DELAY);
        assert_eq!(watch.kill_at_exit(), None);

        set(group.path(), 5);
        assert_eq!(watch.kill_at_exit(), None);
    }
}
