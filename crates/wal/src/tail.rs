//! Follows a member's WAL and returns the entries that can no longer be overwritten.

use std::{
    collections::VecDeque,
    fs::File,
    io::{self, BufReader},
    path::{Path, PathBuf},
};

use crate::{Entry, Error, Metadata, Reader, Record};

/// `raftAppliedIndex` and `raftTerm` from one status response of the member. Use the default for a stopped member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct AppliedPosition {
    /// The last applied index.
    pub index: u64,
    /// The member's term.
    pub term: u64,
}

/// Follows the WAL of a running or stopped member. Create a new `Tail` after an error, or if the directory was
/// replaced.
pub struct Tail {
    dir: PathBuf,
    /// The open file and its sequence number.
    file: Option<(u64, Reader<BufReader<File>>)>,
    metadata: Option<Metadata>,
    next: u64,
    /// The entries from `next` on.
    pending: VecDeque<Entry>,
    committed: u64,
    /// The index and term of a received Raft snapshot. The pending entries up to it may be from a deposed leader.
    received: Option<(u64, u64)>,
    /// The offset of a record that failed to decode once. It is read again first, because etcd may have been writing
    /// it.
    suspect: Option<u64>,
    /// An error to return once the entries before it have been returned.
    failure: Option<Error>,
}

struct WalFile {
    sequence: u64,
    first_index: u64,
    path: PathBuf,
}

impl Tail {
    /// Starts at `next_index` in a member's `wal` directory, which need not exist yet.
    pub fn new(dir: &Path, next_index: u64) -> Self {
        Self {
            dir: dir.to_owned(),
            file: None,
            metadata: None,
            next: next_index.max(1),
            pending: VecDeque::new(),
            committed: 0,
            received: None,
            suspect: None,
            failure: None,
        }
    }

    /// The index of the next entry that will be returned.
    pub fn next_index(&self) -> u64 {
        self.next
    }

    /// Whether entries were read that have not been returned, for example because they are not committed yet.
    pub fn has_pending_entries(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The IDs in the file that is being read.
    pub fn metadata(&self) -> Option<Metadata> {
        self.metadata
    }

    /// Returns the next committed entries, up to about `max_bytes` of memory. An empty result means that there are none
    /// yet.
    pub fn read(&mut self, applied: AppliedPosition, max_bytes: usize) -> Result<Vec<Entry>, Error> {
        if let Some(error) = self.failure.take() {
            return Err(error);
        }
        let mut entries = Vec::new();
        match self.collect_committed_entries(&mut entries, applied, max_bytes.max(1)) {
            Err(error) if entries.is_empty() => return Err(error),
            result => self.failure = result.err(),
        }
        Ok(entries)
    }

    fn collect_committed_entries(
        &mut self,
        entries: &mut Vec<Entry>,
        applied: AppliedPosition,
        max_bytes: usize,
    ) -> Result<(), Error> {
        if let Some((_, reader)) = &mut self.file {
            reader.rewind_to_last_record()?;
        }
        let (mut bytes, mut is_at_end) = (0, false);
        while bytes < max_bytes {
            if self.next <= self.committed
                && let Some(entry) = self.pending.pop_front()
            {
                self.next = self.next.saturating_add(1);
                bytes += size_of::<Entry>() + entry.data.len();
                entries.push(entry);
            } else if is_at_end {
                break;
            } else if let Some(record) = self.next_record()? {
                self.apply_record(record)?;
            } else {
                is_at_end = true;
                // A member can apply an entry before it has overwritten a stale one in its WAL. So trust the applied
                // index only if the log ends in the member's current term, which rules out stale entries.
                if let Some(last) = self.pending.back()
                    && last.term >= applied.term
                    && self.received.is_none()
                {
                    self.committed = self.committed.max(applied.index.min(last.index));
                }
            }
        }
        Ok(())
    }

    fn apply_record(&mut self, record: Record) -> Result<(), Error> {
        let (wanted, end) = (self.next, self.next.saturating_add(self.pending.len() as u64));
        let position = |index: u64| usize::try_from(index.saturating_sub(wanted)).unwrap_or(usize::MAX);
        match record {
            Record::Metadata(metadata) => self.metadata = Some(metadata),
            Record::Entry(entry) if entry.index > end => return Err(Error::Gap { wanted, next: entry.index }),
            Record::Entry(entry) => {
                // The member crashed before it accepted the snapshot, and then got the entries after all.
                self.received.take_if(|received| *received == (entry.index, entry.term));
                self.pending.truncate(position(entry.index));
                if entry.index >= wanted {
                    self.pending.push_back(entry);
                }
            }
            Record::State(state) => {
                let skipped = self.received.map(|(index, _)| index).filter(|index| *index <= state.commit);
                if let Some(last) = skipped.or((state.commit >= end).then_some(state.commit)) {
                    return Err(Error::Gap { wanted, next: last.saturating_add(1) });
                }
                self.committed = self.committed.max(state.commit);
            }
            Record::Snapshot { index, term, .. } => {
                if index >= wanted && self.pending.get(position(index)).is_none_or(|entry| entry.term != term) {
                    self.received = Some((index, term));
                }
            }
        }
        Ok(())
    }

    /// Returns the next record of the log, or `None` at its present end.
    fn next_record(&mut self) -> Result<Option<Record>, Error> {
        loop {
            let Some((sequence, reader)) = &mut self.file else {
                let all = list_wal_files(&self.dir)?;
                let Some(oldest) = all.first() else { return Ok(None) };
                let start = all.iter().rfind(|file| file.first_index <= self.next);
                let start = start.ok_or(Error::Gap { wanted: self.next, next: oldest.first_index })?;
                self.file = Some((start.sequence, Reader::new(open(&start.path)?)));
                continue;
            };
            let suspect = self.suspect.take();
            match reader.read() {
                Err(Error::Corrupt { offset }) if suspect != Some(offset) => self.suspect = Some(offset),
                Ok(None) => {}
                other => return other,
            }
            let Some(newer) = list_wal_files(&self.dir)?.into_iter().find(|file| file.sequence > *sequence) else {
                return Ok(None);
            };
            // A newer file exists, so this one is complete. Read it once more, because etcd may have appended to it
            // meanwhile.
            reader.rewind_to_last_record()?;
            if let Some(record) = reader.read()? {
                return Ok(Some(record));
            }
            if reader.is_torn() {
                return Err(Error::Corrupt { offset: reader.offset() });
            }
            if newer.sequence - *sequence > 1 {
                return Err(Error::Gap { wanted: self.next, next: newer.first_index });
            }
            reader.continue_with(open(&newer.path)?);
            *sequence = newer.sequence;
        }
    }
}

fn open(path: &Path) -> io::Result<BufReader<File>> {
    Ok(BufReader::with_capacity(32 << 10, File::open(path)?))
}

fn list_wal_files(dir: &Path) -> io::Result<Vec<WalFile>> {
    let parse = |path: PathBuf| {
        let (sequence, index) = path.file_stem()?.to_str()?.split_once('-')?;
        let (sequence, first_index) = (u64::from_str_radix(sequence, 16).ok()?, u64::from_str_radix(index, 16).ok()?);
        Some(WalFile { sequence, first_index, path })
    };
    Ok(crate::files(dir)?.into_iter().filter_map(parse).collect())
}
