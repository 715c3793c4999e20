//! Appends to the log and rotates it.
//!
//! A file never changes after its rotation. When the log is full, the oldest file is removed, and those of its records that
//! are within their budget are first copied to the start of the new file.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::ops::ControlFlow;
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::PathBuf;

use jiff::{SignedDuration, Timestamp};

use super::budget::{Stream, Usage};
use super::chain::{check_files, kept_lines_digest, last_link, line_with_link, to_kept_line};
use super::file::{LogFile, for_each_line, line_timestamp, open_all, rotated_path, scan_lines_backward, with_suffix};
use super::notice::{Dropped, Notice, Reason};
use super::{AuditOptions, Record};

/// Readable by its owner alone.
const FILE_MODE: u32 = 0o600;

/// The log, open for appending.
#[derive(Debug)]
pub(super) struct Log {
    options: AuditOptions,
    file: File,
    size: u64,
    /// The size at which the next rotation is attempted.
    rotate_at: u64,
    last_link: String,
    /// Whether the file ends in the middle of a line.
    is_cut: bool,
    /// Whether the fields above must be read from disk again, after a rotation or a failed write.
    is_stale: bool,
}

impl Log {
    /// Opens the log, and finishes or discards a rotation that was interrupted.
    pub(super) fn open(options: AuditOptions) -> io::Result<Self> {
        let (path, next) = (&options.path, next_file(&options));
        // The next file is complete before the current one is renamed.
        if next.try_exists()? {
            if path.try_exists()? { fs::remove_file(&next)? } else { fs::rename(&next, path)? }
        }
        let was_present = path.try_exists()?;
        let file = OpenOptions::new().read(true).append(true).create(true).mode(FILE_MODE).open(path)?;
        file.set_permissions(Permissions::from_mode(FILE_MODE))?;
        let files = open_all(&options)?;
        let last_link = last_link(&files)?.unwrap_or_default();
        if let Some(retired) = files.get(options.files as usize).filter(|_| was_present) {
            fs::remove_file(&retired.path)?;
        }
        let (size, mut last) = (file.metadata()?.len(), *b"\n");
        if size > 0 {
            file.read_exact_at(&mut last, size - 1)?;
        }
        let (rotate_at, is_cut) = (options.max_bytes, last != *b"\n");
        Ok(Self { options, file, size, rotate_at, last_link, is_cut, is_stale: false })
    }

    pub(super) fn append(&mut self, record: &Record, now: Timestamp) -> io::Result<()> {
        self.rotate_if_full(now)?;
        self.write(record)
    }

    /// Appends a notice that counts the `lost` records.
    pub(super) fn append_lost(&mut self, lost: &[Dropped], now: Timestamp) -> io::Result<()> {
        self.rotate_if_full(now)?;
        let mut notice = current_notice(&open_all(&self.options)?)?;
        for lost in lost {
            lost.clone().add_to(&mut notice.dropped);
        }
        self.write(&notice.into_record("audit loss", now))
    }

    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn reopen_if_stale(&mut self) -> io::Result<()> {
        if self.is_stale {
            *self = Self::open(self.options.clone())?;
        }
        Ok(())
    }

    /// Writes the line in one call, so that a crash cuts at most the last line short.
    fn write(&mut self, record: &Record) -> io::Result<()> {
        let (mut line, hash) = line_with_link(&self.last_link, &record.to_json_line());
        if self.is_cut {
            line.insert(0, '\n');
        }
        if let Err(error) = self.file.write_all(line.as_bytes()) {
            self.is_stale = self.file.metadata().ok().is_none_or(|file| file.len() != self.size);
            return Err(error);
        }
        (self.size, self.last_link, self.is_cut) = (self.size + line.len() as u64, hash, false);
        Ok(())
    }

    /// Rotates the file if it is full. A rotation needs space for the kept records, so if it fails, the file may grow to
    /// twice its size.
    fn rotate_if_full(&mut self, now: Timestamp) -> io::Result<()> {
        self.reopen_if_stale()?;
        if self.size < self.rotate_at {
            return Ok(());
        }
        let rotated = self.rotate(now);
        self.reopen_if_stale()?;
        match rotated {
            Err(error) if self.size < 2 * self.options.max_bytes => {
                tracing::warn!(%error, path = %self.options.path.display(), "cannot rotate the audit log; retrying later");
                self.rotate_at = self.size + self.options.max_bytes / 16;
                Ok(())
            }
            other => other,
        }
    }

    fn rotate(&mut self, now: Timestamp) -> io::Result<()> {
        self.file.sync_data()?;
        let files = open_all(&self.options)?;
        let mut notice = current_notice(&files)?;
        let is_full = files.len() >= self.options.files as usize;
        let kept = if is_full { retire_oldest(&self.options, &files, &mut notice, now)? } else { String::new() };
        notice.kept_sha256 = kept_lines_digest(&kept);
        let (header, _) = line_with_link(
            &self.last_link,
            &notice.into_record("audit rotation", start_time(&files, now)?).to_json_line(),
        );

        // From here on, `open` finishes or discards the rotation. It also removes the oldest file.
        self.is_stale = true;
        let (path, next) = (&self.options.path, next_file(&self.options));
        let mut file = OpenOptions::new().write(true).create_new(true).mode(FILE_MODE).open(&next)?;
        file.write_all(header.as_bytes())?;
        file.write_all(kept.as_bytes())?;
        file.sync_all()?;
        let is_free = |age: &u32| files.iter().all(|file| file.path != rotated_path(path, *age));
        let free =
            (0..=self.options.files).find(is_free).ok_or_else(|| io::Error::other("there are too many files"))?;
        for age in (0..free).rev() {
            fs::rename(rotated_path(path, age), rotated_path(path, age + 1))?;
        }
        fs::rename(&next, path)?;
        File::open(path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(".".as_ref()))?.sync_all()
    }
}

/// The file that a rotation prepares.
fn next_file(options: &AuditOptions) -> PathBuf {
    with_suffix(&options.path, "next")
}

/// The state that the next notice starts from.
fn current_notice(files: &[LogFile]) -> io::Result<Notice> {
    Ok(match Notice::newest(files)? {
        Some(notice) => Notice { kept_sha256: None, ..notice },
        None => Notice { starts_after: (!check_files(files)?.start_is_missing).then(String::new), ..Notice::default() },
    })
}

/// The timestamp for a new file's first line. Backup storage orders the files by this time in whole seconds, so it must
/// increase even if the clock does not.
fn start_time(files: &[LogFile], now: Timestamp) -> io::Result<Timestamp> {
    let mut start = None;
    if let Some(current) = files.first() {
        scan_lines_backward(current, |line| {
            start = line_timestamp(line).or(start);
            ControlFlow::<()>::Continue(())
        })?;
    }
    Ok(start.and_then(|start| start.checked_add(SignedDuration::from_secs(1)).ok()).map_or(now, |next| next.max(now)))
}

/// Returns the lines to keep from the oldest file, and counts its other records in `notice`.
fn retire_oldest(options: &AuditOptions, files: &[LogFile], notice: &mut Notice, now: Timestamp) -> io::Result<String> {
    let mut lines_kept = String::new();
    let Some(oldest) = files.last() else { return Ok(lines_kept) };
    let checked = check_files(files)?;
    if !checked.broken.is_empty() {
        tracing::error!(place = checked.broken[0], "the hash chain of the audit log is broken");
        notice.found_broken_at = Some(now);
    }
    let parse = |line: &str| serde_json::from_str::<Record>(line).ok().filter(|record| record.notice.is_none());
    let is_expired = |record: &Record| now.duration_since(record.time) > options.keep;
    let mut usage = Usage::default();
    for file in files {
        for_each_line(file, |_, line| {
            if let Some(record) = parse(line).filter(|record| !is_expired(record)) {
                usage.add(&record, line.len() as u64 + 1);
            }
        })?;
    }
    let cutoffs = usage.cutoffs(options.shared_budget_bytes());
    for_each_line(oldest, |_, line| {
        let Some(record) = parse(line) else { return };
        let reason = if is_expired(&record) {
            Reason::Expired
        } else if cutoffs.get(&Stream::for_record(&record)).is_none_or(|cutoff| record.time > *cutoff) {
            return lines_kept.push_str(&to_kept_line(line));
        } else if record.has_effect() {
            Reason::OverBudget
        } else {
            Reason::RefusalsOverBudget
        };
        Dropped::from_record(&record, reason).add_to(&mut notice.dropped);
    })?;
    if let Some(link) = last_link(std::slice::from_ref(oldest))? {
        notice.starts_after = Some(link);
    }
    Ok(lines_kept)
}
