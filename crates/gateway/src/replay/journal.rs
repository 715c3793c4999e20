//! The file in which the replay guard keeps its requests across a restart.
//!
//! An entry is the expiry in Unix seconds (8 bytes, big-endian) followed by the fingerprint. Writes are not synced, so that a
//! request never waits for the disk. They survive a crash of the process, but the last ones may not survive a power failure.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use cetcd_host::files::{ignore_not_found, write_atomically};

use super::{Fingerprint, MAX_REMEMBERED_REQUESTS};

/// A request's expiry and fingerprint.
type Entry = (i64, Fingerprint);

const ENTRY_BYTES: usize = size_of::<i64>() + size_of::<Fingerprint>();

/// The file is rewritten once its number of entries reaches twice the number of unexpired entries plus this many.
const REWRITE_SLACK_ENTRIES: usize = 1024;

/// The largest file that [`Journal`] writes.
const MAX_BYTES: u64 = ((2 * MAX_REMEMBERED_REQUESTS + REWRITE_SLACK_ENTRIES) * ENTRY_BYTES) as u64;

#[derive(Debug)]
pub(super) struct Journal {
    path: PathBuf,
    /// `None` before the first write and after a failed one, when the file may end in a partial entry.
    file: Option<File>,
    entries: usize,
}

impl Journal {
    /// Returns the journal and its entries. The file is not created before the first write.
    pub fn open(path: &Path) -> io::Result<(Self, Vec<Entry>)> {
        let mut bytes = Vec::new();
        ignore_not_found(File::open(path).and_then(|file| file.take(MAX_BYTES).read_to_end(&mut bytes)))?;
        let entries = bytes.as_chunks::<ENTRY_BYTES>().0.iter().filter_map(decode).collect();
        Ok((Self { path: path.to_owned(), file: None, entries: 0 }, entries))
    }

    /// Whether the next write must be a [`rewrite`](Self::rewrite), given the number of unexpired entries.
    pub fn needs_rewrite(&self, unexpired: usize) -> bool {
        self.file.is_none() || self.entries >= 2 * unexpired + REWRITE_SLACK_ENTRIES
    }

    pub fn append(&mut self, entry: Entry) -> io::Result<()> {
        let mut file = self.file.take().ok_or(io::ErrorKind::NotFound)?;
        file.write_all(&encode(entry).collect::<Vec<_>>())?;
        (self.file, self.entries) = (Some(file), self.entries + 1);
        Ok(())
    }

    /// Replaces the file's content.
    pub fn rewrite(&mut self, entries: impl Iterator<Item = Entry>) -> io::Result<()> {
        self.file = None;
        let bytes: Vec<u8> = entries.flat_map(encode).collect();
        write_atomically(&self.path, &bytes, false)?;
        self.file = Some(OpenOptions::new().append(true).open(&self.path)?);
        self.entries = bytes.len() / ENTRY_BYTES;
        Ok(())
    }
}

fn encode((expiry, fingerprint): Entry) -> impl Iterator<Item = u8> {
    expiry.to_be_bytes().into_iter().chain(fingerprint)
}

fn decode(bytes: &[u8; ENTRY_BYTES]) -> Option<Entry> {
    let (expiry, fingerprint) = bytes.split_first_chunk()?;
    Some((i64::from_be_bytes(*expiry), fingerprint.try_into().ok()?))
}
