//! Applies archived entries to a database with a temporary member. [`cetcd_etcd::replay`] explains the method.

use std::{
    fs::{self, File},
    io::{self, BufReader, Seek, SeekFrom},
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};

use cetcd_core::recorded::backup::{Replay, Replayed};
use cetcd_etcd::replay::{self, database_path};
use cetcd_wal::{Entry, Reader, Record};

use super::RestoreTester;
use crate::{
    Error, RestoreTool, Result,
    jobs::{JOB_MARKER_ENV_VAR, JobFolder},
    restore::{WAL_BYTES, error_if_killed, isolated_command, require_free_space, spawn_temporary},
};

/// The search for a revision keeps this many bytes of entries in memory. Other entries go from file to file.
const SEEK_BUFFER_BYTES: usize = 16 << 20;
/// The free space is checked for this many bytes of entries at a time.
const SPACE_CHECK_INTERVAL_BYTES: usize = 1 << 20;
const ROUND_TIMEOUT: Duration = Duration::from_mins(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How many characters of etcd's last error are shown.
const MAX_ERROR_CHARS: usize = 400;

type EntryReader = Reader<BufReader<File>>;

impl RestoreTester {
    /// Replaces `file`, a database followed by entries, with the database after those entries. The file must be on the
    /// file system of the working directory. It is lost if the replay fails or is dropped.
    pub async fn replay(&self, file: &Path, job: &Replay) -> Result<Replayed> {
        let place = JobFolder::create_for_instance(&self.work_dir, &job.instance)?;
        let replayed = ReplayMember { tester: self, job, data: place.path() }.replay(file).await;
        place.remove().await;
        replayed
    }
}

struct ReplayMember<'a> {
    tester: &'a RestoreTester,
    job: &'a Replay,
    data: &'a Path,
}

impl ReplayMember<'_> {
    async fn replay(&self, file: &Path) -> Result<Replayed> {
        let (input, output, bytes) = (file.to_owned(), file.to_owned(), self.job.database_bytes);
        let mut log = self.run_blocking_in_data_dir(move |data| unpack(&input, bytes, data)).await?;
        let version = self.job.version.clone();
        self.run_blocking_in_data_dir(move |data| replay::lower_recorded_versions(data, &version)).await?;
        let mut applied = 0;
        for (position, check) in self.job.checks.iter().enumerate() {
            log = self.apply_next_entries(log, check.entries.saturating_sub(applied)).await?;
            applied = applied.max(check.entries);
            let state = self.run_blocking_in_data_dir(replay::trim_database).await?;
            if !check.expected.contains(&state.revision) {
                self.run_blocking_in_data_dir(move |data| fs::rename(database_path(data), output)).await?;
                return Ok(Replayed { failed_check: Some(position), ..state });
            }
        }
        log = self.apply_next_entries(log, self.job.entries.saturating_sub(applied)).await?;
        let mut state = self.run_blocking_in_data_dir(replay::trim_database).await?;
        if !self.job.expected.contains(&state.revision) {
            let (found, least, most) = (state.revision, self.job.expected.start(), self.job.expected.end());
            let recorded = if least == most { least.to_string() } else { format!("{least} to {most}") };
            return Err(Error::Replay(format!("the result has revision {found}, but the cluster had {recorded}")));
        }
        while let Some(target) = self.job.until_revision.filter(|target| state.revision < *target) {
            let read = self.run_blocking_in_data_dir(move |_| {
                let entries = next_entries(&mut log, u64::MAX, SEEK_BUFFER_BYTES).collect::<io::Result<Vec<_>>>()?;
                Ok((log, entries))
            });
            let (rest, entries) = read.await?;
            if entries.is_empty() {
                break;
            }
            log = rest;
            state = self.apply_until_revision(&entries, state, target).await?;
        }
        if state.bytes > self.job.shrink_above {
            self.run_blocking_in_data_dir(move |data| require_free_space(data, state.bytes)).await?;
            RestoreTool::find(&self.job.version, &self.tester.binaries).await?.defragment(self.data).await?;
            state = self.run_blocking_in_data_dir(replay::trim_database).await?;
        }
        self.run_blocking_in_data_dir(move |data| fs::rename(database_path(data), output)).await?;
        Ok(state)
    }

    /// Applies the next `left` entries.
    async fn apply_next_entries(&self, mut log: EntryReader, mut left: u64) -> Result<EntryReader> {
        while left > 0 {
            let prepared = self.run_blocking_in_data_dir(move |data| {
                let count = write_wal(data, next_entries(&mut log, left, Replay::MAX_ROUND_BYTES))?;
                Ok((log, count))
            });
            let (rest, count) = prepared.await?;
            if count == 0 {
                return Err(Error::Replay(format!("the last {left} entries did not arrive")));
            }
            (log, left) = (rest, left - count);
            self.apply().await?;
        }
        Ok(log)
    }

    /// Applies entries up to the one that creates revision `target`, or all of them.
    ///
    /// The log does not show which requests changed data. Each request adds at most one revision, so applying as many
    /// requests as there are missing revisions cannot overshoot. That is slow if many transactions failed. After a few
    /// such steps, this function therefore bisects, and keeps a copy of the database to roll back to.
    async fn apply_until_revision(&self, mut entries: &[Entry], mut state: Replayed, target: i64) -> Result<Replayed> {
        const STEPS_BEFORE_BISECTING: u32 = 3;
        let mut steps = 0;
        while state.revision < target && !entries.is_empty() {
            let writes = entries.iter().enumerate().filter(|(_, entry)| entry.may_raise_revision());
            let before_last = usize::try_from(target - state.revision - 1).unwrap_or(usize::MAX);
            let safe = writes.map(|(at, _)| at + 1).nth(before_last).unwrap_or(entries.len());
            let count = if steps < STEPS_BEFORE_BISECTING { safe } else { safe.max(entries.len() / 2) };
            steps += 1;
            if count > safe {
                self.run_blocking_in_data_dir(move |data| {
                    require_free_space(data, state.bytes)?;
                    fs::copy(database_path(data), data.join("earlier"))
                })
                .await?;
            }
            let (step, rest) = entries.split_at(count);
            let copy = step.to_vec();
            self.run_blocking_in_data_dir(move |data| write_wal(data, copy.into_iter().map(Ok))).await?;
            self.apply().await?;
            let reached = self.run_blocking_in_data_dir(replay::trim_database).await?;
            if count > safe && reached.revision >= target {
                self.run_blocking_in_data_dir(|data| fs::rename(data.join("earlier"), database_path(data))).await?;
                entries = step;
            } else {
                (entries, state) = (rest, reached);
            }
        }
        Ok(state)
    }

    /// Runs etcd on the prepared entries.
    async fn apply(&self) -> Result<()> {
        let log = self.run_blocking_in_data_dir(|data| File::create(data.join("etcd.log")));
        let (log, program) = (log.await?, &self.tester.binaries.etcd);
        let running = || Error::io(format!("run {}", program.display()));
        let mut command = isolated_command(program, false);
        command
            .args(replay::arguments(&self.job.version, self.data))
            .env(JOB_MARKER_ENV_VAR, self.data)
            .current_dir(self.data);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).kill_on_drop(true);
        if cfg!(target_arch = "aarch64") {
            // etcd before 3.5 refuses to start without it.
            command.env("ETCD_UNSUPPORTED_ARCH", "arm64");
        }
        let (mut child, started) = (spawn_temporary(&mut command).map_err(running())?, Instant::now());
        // Members may be serving from the same disk, so the replay stops before it is full.
        let poll = |data: &Path| require_free_space(data, 0).map(|()| replay::is_finished(data).unwrap_or(false));
        while !self.run_blocking_in_data_dir(poll).await? {
            if started.elapsed() > ROUND_TIMEOUT {
                return Err(Error::Replay(format!("it took longer than {} s", ROUND_TIMEOUT.as_secs())));
            }
            if let Ok(status) = tokio::time::timeout(POLL_INTERVAL, child.wait()).await {
                let (status, last) = (status.map_err(running())?, self.run_blocking_in_data_dir(last_error).await?);
                return Err(
                    error_if_killed(program, status).unwrap_or_else(|| Error::Replay(format!("{status}: {last}")))
                );
            }
        }
        child.kill().await.map_err(running())?;
        self.run_blocking_in_data_dir(replay::finish).await
    }

    async fn run_blocking_in_data_dir<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let data = self.data.to_owned();
        let done = tokio::task::spawn_blocking(move || work(&data)).await;
        done.map_err(io::Error::from).flatten().map_err(Error::io("replay the archive"))
    }
}

/// Moves the database into the data directory, and returns the entries that followed it.
fn unpack(input: &Path, database_bytes: u64, data: &Path) -> io::Result<EntryReader> {
    fs::create_dir(data.join("member"))?;
    fs::create_dir(data.join("member/snap"))?;
    fs::rename(input, database_path(data))?;
    let mut file = File::options().read(true).write(true).open(database_path(data))?;
    require_free_space(data, file.metadata()?.len().saturating_sub(database_bytes))?;
    let mut entries = tempfile::tempfile_in(data)?;
    file.seek(SeekFrom::Start(database_bytes))?;
    io::copy(&mut file, &mut entries)?;
    file.set_len(database_bytes)?;
    entries.rewind()?;
    Ok(Reader::new(BufReader::with_capacity(64 << 10, entries)))
}

/// The next entries, up to either limit.
fn next_entries(log: &mut EntryReader, mut count: u64, mut bytes: usize) -> impl Iterator<Item = io::Result<Entry>> {
    std::iter::from_fn(move || {
        count = count.checked_sub(1).filter(|_| bytes > 0)?;
        match log.read() {
            Ok(Some(Record::Entry(entry))) => {
                bytes = bytes.saturating_sub(size_of::<Entry>() + entry.data.len());
                Some(Ok(entry))
            }
            Ok(_) => None,
            Err(error) => Some(Err(error.into())),
        }
    })
}

/// Writes the entries to the member's WAL and returns their number. Fails if the disk lacks the space to apply them.
fn write_wal(data: &Path, entries: impl Iterator<Item = io::Result<Entry>>) -> io::Result<u64> {
    let (mut count, mut bytes, mut checked) = (0, 0, 0);
    let mut entries = entries.map(|entry| {
        let (entry, written) = (entry?, bytes);
        (count, bytes) = (count + 1, bytes + entry.data.len());
        if bytes >= checked {
            checked = bytes + SPACE_CHECK_INTERVAL_BYTES;
            // An entry needs three times its size: once in the WAL, and twice in the database, whose pages may be half
            // empty.
            require_free_space(data, WAL_BYTES + (3 * checked - written) as u64)?;
        }
        Ok(entry)
    });
    replay::prepare(data, &mut entries)?;
    Ok(count)
}

/// The last line of the log that is not part of a stack trace or of the usage text.
fn last_error(data: &Path) -> io::Result<String> {
    let log = fs::read(data.join("etcd.log"))?;
    let log = String::from_utf8_lossy(&log);
    let last = log.lines().rfind(|line| ["{", "panic:", "fatal error:"].iter().any(|start| line.starts_with(start)));
    Ok(last.or(log.lines().next()).unwrap_or_default().chars().take(MAX_ERROR_CHARS).collect())
}
