//! Reads facts about processes from `/proc`.

use std::{
    collections::BTreeSet,
    ffi::{OsStr, OsString},
    fs,
    io::{self, BufRead, BufReader},
    net::IpAddr,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use procfs_core::{
    ExplicitSystemInfo, FromRead, FromReadSI,
    net::{TcpNetEntries, TcpState},
    process::Stat,
};

use crate::{
    Marked,
    open_files::{proc_dir, socket_inodes},
};

/// How long to wait for a new process to finish its exec.
const EXEC_TIMEOUT: Duration = Duration::from_secs(5);

/// The state code of a listening socket in `/proc/net/tcp`.
const TCP_LISTEN_STATE: &str = "0A";

/// The ID of the current boot. A pid from another boot is meaningless.
pub fn boot_id() -> io::Result<String> {
    Ok(fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

/// The process's start time in clock ticks since boot, or `None` if it is not running.
///
/// Together with the pid, it identifies a process within one boot. It is stored, and compared as text by later releases.
pub fn start_time(pid: i32) -> Option<String> {
    start_ticks(&proc_dir(pid)).map(|ticks| ticks.to_string())
}

/// Whether the process is stopped, as by SIGSTOP.
pub fn is_stopped(pid: i32) -> bool {
    read_stat(&proc_dir(pid)).is_some_and(|stat| stat.state == 'T')
}

/// Reads the `stat` in the directory of a process or a thread.
pub(crate) fn read_stat(process: &Path) -> Option<Stat> {
    Stat::from_file(process.join("stat")).ok()
}

fn start_ticks(process: &Path) -> Option<u64> {
    let stat = read_stat(process)?;
    // A zombie has already exited, and only waits to be reaped.
    let has_exited = matches!(stat.state, 'Z' | 'X' | 'x');
    (!has_exited).then_some(stat.starttime)
}

/// Lists the readable processes whose environment has the variable `marker`, oldest first. Blocks.
///
/// Any process can carry the marker, so check the results with [`Marked::foreign_reason`].
pub fn marked(marker: &'static str) -> io::Result<Vec<Marked>> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc")?.flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse::<i32>().ok()) else { continue };
        let Some(started) = read_launch_info(&entry.path()) else { continue };
        let Some(dir) = marker_folder(&started.environment, marker) else { continue };
        let user = effective_uid(&entry.path());
        let words = started.words;
        if let Some(start) = start_ticks(&entry.path()) {
            found.push((start, Marked { marker, pid, dir, user, words }));
        }
    }
    found.sort_by_key(|(start, marked)| (*start, marked.pid));
    Ok(found.into_iter().map(|(_, marked)| marked).collect())
}

/// The environment and command line of a process.
#[derive(Debug, PartialEq, Eq)]
struct LaunchInfo {
    environment: Vec<u8>,
    /// The program's file, then its command line.
    words: Vec<OsString>,
}

/// Reads a process's environment and command line. Returns `None` for another user's process, which is unreadable.
///
/// This waits out two transient states. Between fork and exec, a child still shows its parent's environment. During
/// an exec, which lasts as long as the disk takes to load the program, the environment is empty or partial.
fn read_launch_info(process: &Path) -> Option<LaunchInfo> {
    let since = Instant::now();
    loop {
        let before = env_end(process);
        let environment = fs::read(process.join("environ")).ok()?;
        let program = fs::read_link(process.join("exe"));
        let line = fs::read(process.join("cmdline")).unwrap_or_default();
        // The environment's end address differs for each program, and is zero during an exec. If it is the same
        // before and after, the reads are consistent. Kernel threads and exited processes have no program.
        let read_whole =
            before == env_end(process) && before != Some(0) && !is_child_before_exec(process, before, &environment);
        if read_whole || program.is_err() || since.elapsed() > EXEC_TIMEOUT {
            let line = line.strip_suffix(&[0]).unwrap_or(&line).split(|byte| *byte == 0);
            let words = line.filter(|word| !word.is_empty()).map(|word| OsStr::from_bytes(word).to_owned());
            let words = program.ok().map(PathBuf::into_os_string).into_iter().chain(words).collect();
            return Some(LaunchInfo { environment, words });
        }
        #[allow(clippy::disallowed_methods, reason = "who looks at all processes does so on a thread that may block")]
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Whether the process is our child between fork and exec.
///
/// Such a child has our environment at our address. Without address randomisation the addresses can match by
/// chance, so the contents are compared too. After an exec they differ, because we mark our children.
fn is_child_before_exec(process: &Path, env_end: Option<u64>, environment: &[u8]) -> bool {
    let own = Path::new("/proc/self");
    env_end == self::env_end(own)
        && process.file_name() != fs::read_link(own).unwrap_or_default().file_name()
        && fs::read(own.join("environ")).is_ok_and(|own| own == environment)
}

/// The effective user ID, which is the second number in the `Uid:` line (see proc(5)).
fn effective_uid(process: &Path) -> Option<u32> {
    let status = fs::read_to_string(process.join("status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("Uid:"))?.split_ascii_whitespace().nth(1)?.parse().ok()
}

fn env_end(process: &Path) -> Option<u64> {
    read_stat(process)?.env_end
}

fn marker_folder(environment: &[u8], marker: &str) -> Option<PathBuf> {
    let value = environment
        .split(|byte| *byte == 0)
        .find_map(|variable| variable.strip_prefix(marker.as_bytes())?.strip_prefix(b"="))?;
    Some(PathBuf::from(OsStr::from_bytes(value)))
}

/// Whether the process listens on any TCP port.
///
/// The socket table is not read atomically, so a single call can miss a listener.
pub fn listens(pid: i32) -> io::Result<bool> {
    let process = proc_dir(pid);
    let sockets = socket_inodes(pid)?;
    let listed = |table| has_listening_socket(BufReader::new(fs::File::open(process.join(table))?), &sockets);
    // `tcp6` does not exist on a machine without IPv6.
    Ok(listed("net/tcp")? || listed("net/tcp6").unwrap_or(false))
}

/// Whether `table` lists one of the inodes in `sockets` as listening.
///
/// Reading stops at the first match. The table lists listeners before all of the host's connections, and speed
/// matters because the clients of a stopping member are waiting for this result.
fn has_listening_socket(table: impl BufRead, sockets: &BTreeSet<u32>) -> io::Result<bool> {
    for line in table.lines() {
        let line = line?;
        let mut fields = line.split_ascii_whitespace();
        let is_listener = fields.nth(3) == Some(TCP_LISTEN_STATE);
        let inode = fields.nth(5).and_then(|inode| inode.parse::<u32>().ok());
        if is_listener && inode.is_some_and(|inode| sockets.contains(&inode)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns B for every block 127.B.0.0/16 in which something listens.
pub fn listening_loopback_blocks() -> BTreeSet<u8> {
    fs::read_to_string("/proc/net/tcp").map_or_default(|table| parse_loopback_blocks(&table))
}

fn parse_loopback_blocks(table: &str) -> BTreeSet<u8> {
    // The parser needs only the byte order.
    let is_little_endian = cfg!(target_endian = "little");
    let system = ExplicitSystemInfo { boot_time_secs: 0, ticks_per_second: 0, page_size: 0, is_little_endian };
    let sockets = TcpNetEntries::from_read(table.as_bytes(), &system).map_or_default(|all| all.0);

    let listeners = sockets.iter().filter(|socket| socket.state == TcpState::Listen);
    let blocks = listeners.filter_map(|socket| match socket.local_address.ip() {
        IpAddr::V4(address) if address.is_loopback() => Some(address.octets()[1]),
        _ => None,
    });
    blocks.collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const MARKER: &str = "CETCD_HOST_TEST";

    #[test]
    fn the_connections_of_the_host_are_not_read_to_find_a_listener() {
        let listener = "0: 0100007F:094B 00000000:0000 0A 0:0 00:0 0 0 0 41 1\n";
        let connection = "1: 0100007F:094B 0100007F:A000 01 0:0 00:0 0 0 0 42 1\n";
        let table = format!("{listener}{connection}");
        let mut unread = table.as_bytes();
        assert!(has_listening_socket(&mut unread, &BTreeSet::from([41])).unwrap());
        assert_eq!(unread, connection.as_bytes());
        assert!(!has_listening_socket(table.as_bytes(), &BTreeSet::from([42])).unwrap());
    }

    #[test]
    fn the_start_time_is_read_past_a_name_with_brackets() {
        let process = tempfile::tempdir().unwrap();
        for (state, expected) in [('S', Some(12_345_678_901)), ('Z', None)] {
            let rest = " 0".repeat(30);
            let stat = format!("7 (a) (b c)) {state} 1 7 7 0 -1 4194304 9 0 0 0 1 2 0 0 20 0 9 0 12345678901{rest}\n");
            fs::write(process.path().join("stat"), stat).unwrap();
            assert_eq!(start_ticks(process.path()), expected);
        }
    }

    #[test]
    fn this_process_has_a_start_time_and_an_impossible_one_has_none() {
        let own = i32::try_from(std::process::id()).unwrap();
        assert_eq!(start_time(own), start_time(own));
        assert!(start_time(own).is_some());
        assert_eq!(start_time(-5), None);
    }

    #[test]
    fn a_process_that_is_just_becoming_another_program_is_not_overlooked() {
        let dir = std::env::temp_dir().join(format!("cetcd-marked-{}", std::process::id()));
        for round in 0..200 {
            // The shell execs twice, and its environment is briefly unreadable each time.
            let mut child = std::process::Command::new("/bin/sh")
                .args(["-c", "exec /bin/sh -c 'exec sleep 30'"])
                .env(MARKER, &dir)
                .spawn()
                .unwrap();
            let found = marked(MARKER).unwrap().iter().any(|marked| marked.dir == dir);
            child.kill().unwrap();
            child.wait().unwrap();
            assert!(found, "overlooked in round {round}");
        }
    }

    #[test]
    fn a_process_that_has_no_environment_is_not_waited_for() {
        let mut child = std::process::Command::new("/bin/sleep").arg("30").env_clear().spawn().unwrap();
        let process = PathBuf::from(format!("/proc/{}", child.id()));
        let began = Instant::now();
        let found = read_launch_info(&process).unwrap();
        let took = began.elapsed();
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(found.environment, [] as [u8; 0]);
        assert!(took < EXEC_TIMEOUT, "{took:?}");
    }

    #[test]
    fn only_listeners_on_loopback_take_a_block() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue\n\
            0: 0100117F:094B 00000000:0000 0A 0:0 0:0 0 0 0 1\n\
            1: 0100127F:094B 0100127F:1000 01 0:0 0:0 0 0 0 1\n\
            2: 0100130A:094B 00000000:0000 0A 0:0 0:0 0 0 0 1\n";
        assert_eq!(parse_loopback_blocks(table), BTreeSet::from([0x11]));
    }
}
