//! Samples a member's process and database files at each observation.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::Path,
    time::{Duration, Instant},
};

use cetcd_core::observed::liveness::{Liveness, Sample, Tracker};

/// Rates over a shorter time would mostly measure the health check itself.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// The most database files that are inspected.
const MAX_FILES: usize = 256;

/// Tracks the current process of one member.
#[derive(Default)]
pub struct Sampler(Option<Tracked>);

struct Tracked {
    pid: i32,
    origin: Instant,
    tracker: Tracker,
}

impl Sampler {
    /// Takes a sample if one is due. Returns `None` if the process cannot be measured. Blocks.
    pub fn observe(&mut self, pid: i32, data: &Path, cgroup_root: &Path) -> Option<Liveness> {
        let Some(mut tracked) = self.0.take().filter(|tracked| tracked.pid == pid) else {
            let tracker = Tracker::new(sample(pid, data, cgroup_root)?, Duration::ZERO);
            return Some(self.0.insert(Tracked { pid, origin: Instant::now(), tracker }).tracker.liveness());
        };
        let at = tracked.origin.elapsed();
        if at >= tracked.tracker.sampled_at() + MIN_INTERVAL {
            tracked.tracker.add(sample(pid, data, cgroup_root)?, at);
        }
        Some(self.0.insert(tracked).tracker.liveness())
    }
}

fn sample(pid: i32, data: &Path, cgroup_root: &Path) -> Option<Sample> {
    let usage = cetcd_host::usage(pid, cgroup_root)?;
    let mut sample = Sample {
        suspended: usage.suspended,
        runnable: usage.runnable,
        waits_for_disk: usage.waits_for_disk,
        cpu: usage.cpu,
        cpu_wait: usage.cpu_wait,
        wakeups: usage.wakeups,
        io_bytes: usage.io_bytes,
        disk_read_bytes: usage.disk_read_bytes,
        ..Sample::default()
    };
    // The WAL is left out: a member that no longer applies entries, or that keeps campaigning, still writes to it.
    let files = fs::read_dir(data.join("member").join("snap")).into_iter().flatten().flatten();
    for file in files.take(MAX_FILES).filter_map(|file| file.metadata().ok()) {
        sample.database_bytes = sample.database_bytes.saturating_add(file.len());
        sample.database_modified = sample.database_modified.max(file.mtime());
    }
    Some(sample)
}
