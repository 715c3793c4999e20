//! How far the store has come, in a small file beside it: a database that is found behind its mark has lost changes,
//! which `SQLite` itself does not notice (it drops a log whose first frame is damaged, or that is missing, and says nothing).
//!
//! The mark is written after a commit is durable and before it is acknowledged, in place and without a flush, which costs
//! some microseconds. After a power cut it may be older than the store and never newer, so that it raises no false alarm.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::{Error, Result};

/// The store reached this revision in this incarnation, at least.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reached {
    /// Raised by every restore: revisions fall back then.
    pub incarnation: u64,
    /// The revision within that incarnation.
    pub revision: u64,
}

/// The mark's file: the database's name with `-mark` behind it.
pub(crate) fn path_of(database: &Path) -> PathBuf {
    let mut name = database.as_os_str().to_owned();
    name.push("-mark");
    PathBuf::from(name)
}

/// What the mark says; `None` where there is none, or none that can be understood, which proves nothing.
pub(crate) fn read(database: &Path) -> Result<Option<Reached>> {
    let path = path_of(database);
    match std::fs::read(&path) {
        Ok(text) => Ok(parse(&text).or_else(|| {
            tracing::warn!(
                path = %path.display(),
                "the file that records the store's latest revision is damaged, so the store cannot be checked for \
                 lost writes this time; the file will be rewritten"
            );
            None
        })),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(Error::File { doing: "read", path, source }),
    }
}

fn parse(text: &[u8]) -> Option<Reached> {
    let text = std::str::from_utf8(text).ok()?;
    let mut numbers = text.split_ascii_whitespace().map(|word| word.parse::<u64>().ok());
    let (incarnation, revision, sum) = (numbers.next()??, numbers.next()??, numbers.next()??);
    (sum == incarnation.wrapping_add(revision)).then_some(Reached { incarnation, revision })
}

/// The open file. One that cannot be written costs nothing but the protection that it gives.
pub(crate) struct Mark {
    path: PathBuf,
    file: Option<File>,
    incarnation: u64,
}

impl Mark {
    /// Opens the mark and sets it to where the store is now.
    pub(crate) fn open(database: &Path, now: Reached) -> Self {
        let path = path_of(database);
        let opened = OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(&path);
        let file = opened.map_err(|error| unwritten(&path, &error)).ok();
        let mut mark = Self { path, file, incarnation: now.incarnation };
        mark.reached(now.revision);
        mark
    }

    /// The store has durably come to `revision`.
    pub(crate) fn reached(&mut self, revision: u64) {
        let Some(file) = &self.file else { return };
        let sum = self.incarnation.wrapping_add(revision);
        // Of one length always, so that it is overwritten in place and within one sector.
        let text = format!("{:020} {revision:020} {sum:020}\n", self.incarnation);
        if let Err(error) = file.write_all_at(text.as_bytes(), 0) {
            unwritten(&self.path, &error);
            self.file = None;
        }
    }
}

fn unwritten(path: &Path, error: &io::Error) {
    tracing::warn!(
        path = %path.display(),
        %error,
        "cannot write the file that records the store's latest revision; if the store loses recent writes, the next \
         start will not detect the loss"
    );
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_mark_that_is_cut_or_changed_proves_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let database = folder.path().join("store.db");
        assert_eq!(read(&database).unwrap(), None);
        let reached = Reached { incarnation: 2, revision: 345 };
        Mark::open(&database, reached).reached(346);
        assert_eq!(read(&database).unwrap(), Some(Reached { revision: 346, ..reached }));
        let whole = std::fs::read(path_of(&database)).unwrap();
        for cut in [0, 20, 41, 50] {
            std::fs::write(path_of(&database), &whole[..cut]).unwrap();
            assert_eq!(read(&database).unwrap(), None);
        }
        let mut changed = whole;
        changed[40] = b'7';
        std::fs::write(path_of(&database), changed).unwrap();
        assert_eq!(read(&database).unwrap(), None);
    }
}
