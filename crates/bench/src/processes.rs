//! Finds this run's processes by the marker in their environment, measures their resources and stops them.

use std::{
    fs,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    process::Child,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use procfs_core::{FromRead, Uptime, process::Stat};
use rustix::process::{Pid, Signal, kill_process};

/// The environment variable of every member and endpoint. Its value is the process's directory.
pub const MARKER_ENV_VAR: &str = "CETCD_MEMBER";

/// Linux reports process times in hundredths of a second, regardless of the kernel's own tick rate.
const MILLIS_PER_TICK: u64 = 10;

/// How long a process may take to exit after SIGTERM.
const STOP_GRACE_PERIOD: Duration = Duration::from_secs(15);

/// A process that this run started, directly or through the service.
#[derive(Debug, Clone)]
pub struct Process {
    /// Its pid.
    pub pid: u32,
    /// The file that it runs.
    pub program: PathBuf,
    /// Its arguments, the program left out.
    pub arguments: Vec<String>,
    /// Its environment as `NAME=value`.
    pub environment: Vec<String>,
}

impl Process {
    /// Whether it is a member, and not an endpoint or a wrapper that has yet to exec etcd.
    pub fn is_etcd(&self) -> bool {
        self.program.file_name().is_some_and(|name| name == "etcd")
    }

    /// The value of `--NAME=value`.
    pub fn flag(&self, name: &str) -> Option<&str> {
        self.arguments.iter().find_map(|argument| argument.strip_prefix("--")?.strip_prefix(name)?.strip_prefix('='))
    }
}

/// Every process that is marked with a directory below `dir`.
pub fn find_marked(dir: &Path) -> Vec<Process> {
    let mark = [MARKER_ENV_VAR.as_bytes(), b"=", dir.as_os_str().as_bytes(), b"/"].concat();
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    pids.filter_map(|pid| {
        let environment = fs::read(format!("/proc/{pid}/environ")).ok()?;
        let marked = environment.split(|byte| *byte == 0).any(|variable| variable.starts_with(&mark));
        marked.then_some(())?;
        let program = fs::read_link(format!("/proc/{pid}/exe")).ok()?;
        let mut arguments = split_on_nul(&fs::read(format!("/proc/{pid}/cmdline")).ok()?);
        arguments.drain(..1.min(arguments.len()));
        Some(Process { pid, program, arguments, environment: split_on_nul(&environment) })
    })
    .collect()
}

fn split_on_nul(bytes: &[u8]) -> Vec<String> {
    let parts = bytes.split(|byte| *byte == 0).filter(|part| !part.is_empty());
    parts.map(|part| String::from_utf8_lossy(part).into_owned()).collect()
}

/// Stops every process that is marked with a directory below `dir`. Blocks until they have exited.
pub fn stop_marked(dir: &Path) {
    let began = Instant::now();
    let mut asked: Vec<u32> = Vec::new();
    loop {
        let left = find_marked(dir);
        if left.is_empty() || began.elapsed() > STOP_GRACE_PERIOD * 2 {
            return;
        }
        for process in left {
            if began.elapsed() > STOP_GRACE_PERIOD {
                signal(process.pid, Signal::KILL);
            } else if !asked.contains(&process.pid) {
                signal(process.pid, Signal::TERM);
                asked.push(process.pid);
            }
        }
        std::thread::park_timeout(Duration::from_millis(20));
    }
}

/// Waits until no process is marked with a directory below `dir`.
pub async fn wait_for_all_to_exit(dir: &Path) -> Result<()> {
    let began = Instant::now();
    loop {
        let left = find_marked(dir);
        if left.is_empty() {
            return Ok(());
        }
        if began.elapsed() > STOP_GRACE_PERIOD {
            bail!("{} of {} still run", left.len(), dir.display());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Sends SIGTERM to a child and waits for it. After the grace period, kills it and fails.
pub async fn stop(child: &mut Child) -> Result<()> {
    signal(child.id(), Signal::TERM);
    let began = Instant::now();
    while child.try_wait()?.is_none() {
        if began.elapsed() > STOP_GRACE_PERIOD {
            kill_and_wait(child);
            bail!("pid {} did not end within {} s of SIGTERM", child.id(), STOP_GRACE_PERIOD.as_secs());
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

/// Kills a child and waits for it, unless it has already exited.
pub fn kill_and_wait(child: &mut Child) {
    let _ = child.kill();
    let _ = child.wait();
}

fn signal(pid: u32, signal: Signal) {
    // The process may have exited already.
    let _ = i32::try_from(pid).ok().and_then(Pid::from_raw).map(|pid| kill_process(pid, signal));
}

/// Resident memory in MiB.
#[derive(Debug, Clone, Copy)]
pub struct ResidentMemory {
    /// All of it: `VmRSS`.
    pub all: f64,
    /// Without pages that a file backs: `RssAnon`.
    pub anonymous: f64,
}

impl std::fmt::Display for ResidentMemory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:.1} MiB (anonymous {:.1})", self.all, self.anonymous)
    }
}

/// The process's current resident memory.
pub fn resident_memory(pid: u32) -> Result<ResidentMemory> {
    let text = fs::read_to_string(format!("/proc/{pid}/status")).context("the process has ended")?;
    let field = |name: &str| -> Result<f64> {
        let line = text.lines().find_map(|line| line.strip_prefix(name));
        let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<f64>().ok());
        Ok(kib.with_context(|| format!("the system does not tell {name}"))? / 1024.0)
    };
    Ok(ResidentMemory { all: field("VmRSS:")?, anonymous: field("RssAnon:")? })
}

/// Seconds of processor time that the process has used.
pub fn processor_seconds(pid: u32) -> Result<f64> {
    let stat = read_stat(pid)?;
    Ok(seconds_of_ticks(stat.utime + stat.stime))
}

/// The process's start time in seconds since boot, to a hundredth.
pub fn start_time_since_boot(pid: u32) -> Result<f64> {
    Ok(seconds_of_ticks(read_stat(pid)?.starttime))
}

/// The seconds since boot, to a hundredth. [`start_time_since_boot`] uses the same clock.
pub fn uptime() -> Result<f64> {
    Ok(Uptime::from_file("/proc/uptime")?.uptime)
}

fn read_stat(pid: u32) -> Result<Stat> {
    Stat::from_file(format!("/proc/{pid}/stat")).context("the process has ended")
}

fn seconds_of_ticks(ticks: u64) -> f64 {
    Duration::from_millis(ticks * MILLIS_PER_TICK).as_secs_f64()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_flag_is_found_by_its_whole_name() {
        let arguments = ["--peer-cert-file=/p", "--cert-file=/c"].map(str::to_owned).to_vec();
        let process = Process { pid: 1, program: "/x/etcd".into(), arguments, environment: Vec::new() };
        assert_eq!(process.flag("cert-file"), Some("/c"));
        assert_eq!(process.flag("cert"), None);
        assert!(process.is_etcd());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn what_a_process_uses_is_read_from_the_system() {
        let own = std::process::id();
        let held = resident_memory(own).unwrap();
        assert!(held.all > 0.5 && held.anonymous < held.all);
        assert!(processor_seconds(own).unwrap() >= 0.0);
        assert!(start_time_since_boot(own).unwrap() <= uptime().unwrap());
    }
}
