//! Rotates and reads the logs of processes.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Seek, SeekFrom},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use cetcd_core::effects::member::{LogPage, LogRange};
use cetcd_core::security::users::AUTH_PROBE_USER;

use super::{files::ignore_not_found, member::blocking};

/// The number of rotated files that are kept.
const MAX_ROTATED_FILES: u32 = 3;

/// The bytes read from the end of a file to find its last lines.
const TAIL_BYTES: u64 = 64 * 1024;

/// The bytes read for one page.
const PAGE_BYTES: u64 = 1024 * 1024;

/// Limits for the output of a process's last run: the bytes read, and the lines kept at each end.
const MAX_LAST_RUN_BYTES: u64 = 1024 * 1024;
const LAST_RUN_LINES_PER_END: usize = 80;

/// How often the logs' sizes are checked.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// Periodically rotates the files that `logs` returns if they exceed `limit` bytes. Returns when `logs` returns `None`.
pub async fn rotate_periodically(limit: u64, logs: impl Fn() -> Option<Vec<PathBuf>>) {
    loop {
        tokio::time::sleep(SIZE_CHECK_INTERVAL).await;
        let Some(logs) = logs() else { return };
        let rotate = move || {
            for log in logs {
                if let Err(error) = rotate(&log, limit) {
                    tracing::warn!("cannot rotate {}: {error}", log.display());
                }
            }
            Ok(())
        };
        // Each failure has already been logged.
        let _ = blocking(rotate).await;
    }
}

/// Rotates a log that is larger than `limit` bytes: `etcd.log` to `.1`, `.1` to `.2` and so on.
///
/// The file is copied and then truncated, because the process keeps it open. Output between the two steps is lost.
pub fn rotate(log: &Path, limit: u64) -> io::Result<()> {
    let length = match fs::metadata(log) {
        Ok(metadata) => metadata.len(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    if length <= limit {
        return Ok(());
    }
    let kept = copy_to_rotated_file(log);
    // On a full disk the copy fails. Truncate at twice the limit anyway, because an unbounded log makes that worse.
    if kept.is_ok() || length > 2 * limit {
        OpenOptions::new().write(true).open(log)?.set_len(0)?;
    }
    kept
}

fn copy_to_rotated_file(log: &Path) -> io::Result<()> {
    for number in (1..MAX_ROTATED_FILES).rev() {
        ignore_not_found(fs::rename(rotated_path(log, number), rotated_path(log, number + 1)))?;
    }
    let first = rotated_path(log, 1);
    let mut copy = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&first)?;
    io::copy(&mut File::open(log)?, &mut copy).map(drop)
}

/// A log's rotated files and the log itself, oldest first.
pub fn with_rotated_files(log: &Path) -> Vec<PathBuf> {
    (1..=MAX_ROTATED_FILES).rev().map(|number| rotated_path(log, number)).chain([log.to_owned()]).collect()
}

fn rotated_path(log: &Path, number: u32) -> PathBuf {
    let mut name = log.as_os_str().to_owned();
    name.push(format!(".{number}"));
    name.into()
}

/// Whether a line belongs in a view of the log. etcd warns of each of cetcd's checks for authentication, and those
/// warnings would push out the real ones.
fn is_shown(line: &str) -> bool {
    !(line.contains(AUTH_PROBE_USER) && line.contains("invalid authentication"))
}

/// The last `lines` lines of a log, up to 64 KiB. Empty if the log does not exist.
pub fn tail(log: &Path, lines: usize) -> String {
    let read = || -> io::Result<Vec<u8>> {
        let mut file = File::open(log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
        let mut bytes = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    let text = String::from_utf8_lossy(&read().unwrap_or_default()).into_owned();
    let all: Vec<_> = text.lines().filter(|line| is_shown(line)).collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

/// Returns the output from offset `start` on, without Go's stack traces, which can bury the error.
///
/// Long output is cut to its first and last lines. A `start` of 0 may cover several runs.
pub fn last_run_output(log: &Path, start: u64) -> io::Result<String> {
    let mut file = File::open(log)?;
    let length = file.metadata()?.len();
    // If the file is shorter than `start`, it was rotated since.
    let from = length.saturating_sub(MAX_LAST_RUN_BYTES).max(if start > length { 0 } else { start });
    file.seek(SeekFrom::Start(from))?;
    let mut bytes = Vec::new();
    file.take(MAX_LAST_RUN_BYTES).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    // A stack frame is a function's name, followed by an indented line with its file.
    let is_frame = |line: &str, next: &str| {
        line.is_empty()
            || line.starts_with('\t')
            || line.starts_with("goroutine ")
            || (next.starts_with('\t') && next.contains(" +0x"))
            || (next.starts_with('\t') && line.ends_with("(...)"))
    };
    let with_next = text.lines().zip(text.lines().skip(1).chain([""])).filter(|(line, _)| is_shown(line));
    let mut lines: Vec<&str> = with_next.filter(|(line, next)| !is_frame(line, next)).map(|(line, _)| line).collect();
    let first = if start > 0 && from == start { LAST_RUN_LINES_PER_END } else { 0 };
    if lines.len() > first + LAST_RUN_LINES_PER_END {
        lines.drain(first..lines.len() - LAST_RUN_LINES_PER_END);
    }
    Ok(lines.join("\n"))
}

/// Reads a page of whole lines. If the log was rotated since `range.from` was returned, reads from its start.
pub fn read_page(log: &Path, range: LogRange) -> io::Result<LogPage> {
    let mut file = match File::open(log) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(LogPage::default()),
        opened => opened?,
    };
    let length = file.metadata()?.len();
    let start = range.from.map_or(length.saturating_sub(PAGE_BYTES), |from| if from > length { 0 } else { from });
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.take(PAGE_BYTES).read_to_end(&mut bytes)?;
    // Leave an unfinished line for the next page. A line that fills a whole page is returned in parts.
    let is_whole = |line: &&[u8]| line.ends_with(b"\n") || line.len() as u64 == PAGE_BYTES;
    let most = if range.from.is_some() { range.lines } else { usize::MAX };
    let read: Vec<&[u8]> = bytes.split_inclusive(|byte| *byte == b'\n').filter(is_whole).take(most).collect();
    let next = start + read.iter().map(|line| line.len() as u64).sum::<u64>();
    let begins_within_a_line = range.from.is_none() && start > 0;
    let whole = read.iter().skip(begins_within_a_line.into()).map(|line| String::from_utf8_lossy(line));
    let mut lines: Vec<String> = whole.filter(|line| is_shown(line)).map(|line| line.trim_end().to_owned()).collect();
    lines.drain(..lines.len().saturating_sub(range.lines));
    Ok(LogPage { lines, next })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::io::Write;

    use super::*;

    #[test]
    fn checks_for_authentication_push_no_line_out() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("etcd.log");
        let probe = format!(r#"{{"msg":"invalid authentication was requested","user":"{AUTH_PROBE_USER}"}}"#);
        fs::write(&log, format!("slow fsync\n{}", format!("{probe}\n").repeat(50))).unwrap();
        assert_eq!(read_page(&log, LogRange { from: None, lines: 5 }).unwrap().lines, ["slow fsync"]);
        assert_eq!(tail(&log, 5), "slow fsync");
    }

    #[test]
    fn last_run_keeps_the_error_above_a_long_stack_dump() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("etcd.log");
        let stack = "\ngoroutine 1 [running]:\nmain.f(...)\n\tmain.go:1\nmain.main()\n\tmain.go:2 +0x1d\n".repeat(500);
        fs::write(&log, format!("earlier\nstarted\n{}fatal error: fault\n{stack}", "info\n".repeat(500))).unwrap();
        let run = last_run_output(&log, 8).unwrap();
        assert!(run.starts_with("started\n") && run.ends_with("info\nfatal error: fault"), "{run}");
        assert_eq!(run.lines().count(), 2 * LAST_RUN_LINES_PER_END);
        assert_eq!(last_run_output(&log, fs::metadata(&log).unwrap().len()).unwrap(), "");
    }

    #[test]
    fn a_log_over_its_bound_is_cut_and_three_old_ones_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("etcd.log");
        let mut writer = OpenOptions::new().append(true).create(true).open(&log).unwrap();
        for round in 0..6 {
            write!(writer, "round {round}").unwrap();
            rotate(&log, 4).unwrap();
            assert_eq!(fs::metadata(&log).unwrap().len(), 0);
        }
        let old = |number| fs::read_to_string(rotated_path(&log, number)).ok();
        let kept = [old(1), old(2), old(3), old(4)].map(Option::unwrap_or_default);
        assert_eq!(kept, ["round 5", "round 4", "round 3", ""]);
    }

    #[test]
    fn a_log_within_its_bound_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("etcd.log");
        fs::write(&log, "1234").unwrap();
        rotate(&log, 4).unwrap();
        assert_eq!(fs::read_to_string(&log).unwrap(), "1234");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_reader_that_follows_gets_each_line_once_and_whole_also_after_a_rotation() {
        let dir = tempfile::tempdir().unwrap();
        let (log, mut from) = (dir.path().join("etcd.log"), None);
        let mut after = |text: &str| {
            fs::write(&log, text).unwrap();
            let page = read_page(&log, LogRange { from, lines: 2 }).unwrap();
            from = Some(page.next);
            page.lines
        };
        assert_eq!(after("a\nb\nc\nha"), ["b", "c"]);
        assert_eq!(after("a\nb\nc\nhalf\nd\ne\n"), ["half", "d"]);
        assert_eq!(after("a\nb\nc\nhalf\nd\ne\n"), ["e"]);
        assert_eq!(after("new\n"), ["new"]);
    }

    #[test]
    fn the_tail_is_the_last_lines() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("etcd.log");
        assert_eq!(tail(&log, 2), "");
        fs::write(&log, "a\nb\nc\n").unwrap();
        assert_eq!(tail(&log, 2), "b\nc");
        assert_eq!(tail(&log, 9), "a\nb\nc");
    }
}
