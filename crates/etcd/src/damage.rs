//! Checks the database and the WAL of a member that is not running.
//!
//! Only definite damage is reported. Traces of an ordinary crash, such as a torn last WAL record, are not damage,
//! because etcd repairs them when it starts.

use std::{
    fs::File,
    io::{self, BufReader, ErrorKind, Read},
    path::Path,
};

use cetcd_core::recorded::salvage::DatabaseEnd;
use cetcd_wal::{Reader, Record};

use crate::{
    bolt, log_tail, pages,
    replay::{applied_index, database_path},
};

const READ_BYTES: usize = 1 << 20;

/// Describes the first damage found in the data directory `data`. Blocks.
///
/// Fails if the files cannot be read, or as soon as `cancelled` returns true. The result is unknown then.
pub fn find(data: &Path, cancelled: &dyn Fn() -> bool) -> io::Result<Option<String>> {
    let proceed = || if cancelled() { Err(io::Error::other("the check was cancelled")) } else { Ok(()) };
    let member = data.join("member");
    let logs = cetcd_wal::files(&member.join("wal"))?;
    let mut snapshots = WalSnapshots::default();
    for (position, path) in logs.iter().enumerate().rev() {
        if let Some(damage) = check_wal(path, position + 1 == logs.len(), &mut snapshots, &proceed)? {
            return Ok(Some(format!("the WAL file {} {damage}", path.file_name().unwrap_or_default().display())));
        }
    }
    let mut file = match File::open(member.join("snap").join("db")) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    let length = file.metadata()?.len();
    // etcd initializes an empty file and replays the WAL into it.
    if length == 0 {
        return Ok(None);
    }
    let contents = match pages::used_bytes(&file) {
        Ok(used) if used > length => {
            return Ok(Some(format!("the database file is truncated to {length} of {used} bytes")));
        }
        Ok(_) => read_database(&mut file, &proceed),
        Err(error) => Err(error),
    };
    match contents {
        Ok(contents) if snapshots.are_ahead_of(contents.consistent_index, &member)? => {
            Ok(Some("the database is older than the last Raft snapshot".to_owned()))
        }
        Ok(contents) if let Some(mismatch) = describe_database_ahead(data, contents.consistent_index) => {
            Ok(Some(mismatch))
        }
        // A new member creates its database before its WAL, but applies no entry without one.
        Ok(contents) => Ok((logs.is_empty() && contents.consistent_index > 0).then(|| "the WAL is missing".to_owned())),
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            Ok(Some("the database file has a corrupt page".to_owned()))
        }
        Err(error) => Err(error),
    }
}

/// Describes a database that has applied entries which the WAL lacks, as after an earlier WAL was put back. etcd starts
/// on it, and then skips as many new entries: <https://github.com/etcd-io/etcd/issues/22646>. Blocks.
pub fn find_database_ahead(data: &Path) -> io::Result<Option<String>> {
    Ok(describe_database_ahead(data, applied_index(&File::open(database_path(data))?)?))
}

/// A log whose end cannot be read proves nothing.
fn describe_database_ahead(data: &Path, applied: u64) -> Option<String> {
    let end = log_tail::last_entry_position(data).ok()?.index;
    (applied > end).then(|| format!("the database has applied entry {applied}, but the WAL ends at entry {end}"))
}

/// Whether etcd refuses the database, whose index is `applied`, because it is older than the last Raft snapshot. Reads
/// only as many WAL files as it must. Blocks.
pub(crate) fn is_database_behind(data: &Path, applied: u64) -> io::Result<bool> {
    let member = data.join("member");
    let mut snapshots = WalSnapshots::default();
    for path in cetcd_wal::files(&member.join("wal"))?.iter().rev() {
        check_wal(path, true, &mut snapshots, &|| Ok(()))?;
        let is_reached = snapshots.first_entry.is_some_and(|first| first <= applied.saturating_add(1));
        if is_reached || !snapshots.indexes.is_empty() {
            break;
        }
    }
    snapshots.are_ahead_of(applied, &member)
}

/// Returns the revision and Raft index of the database in `data`, or `None` if it is missing, damaged or has applied no
/// entry.
///
/// Blocks, and fails like [`find`].
pub fn intact_database(data: &Path, cancelled: &dyn Fn() -> bool) -> io::Result<Option<DatabaseEnd>> {
    let proceed = || if cancelled() { Err(io::Error::other("the check was cancelled")) } else { Ok(()) };
    let read = || {
        let mut file = File::open(database_path(data))?;
        let length = file.metadata()?.len();
        if length == 0 || pages::used_bytes(&file)? > length {
            return Ok(None);
        }
        let bolt::Contents { revision, consistent_index: index, .. } = read_database(&mut file, &proceed)?;
        Ok::<_, io::Error>((index > 0).then_some(DatabaseEnd { revision, index }))
    };
    match read() {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidData) => Ok(None),
        found => found,
    }
}

fn read_database(file: &mut File, proceed: &dyn Fn() -> io::Result<()>) -> io::Result<bolt::Contents> {
    let (mut reader, mut buffer) = (bolt::Reader::new(i64::MAX), vec![0; READ_BYTES]);
    loop {
        proceed()?;
        match file.read(&mut buffer)? {
            0 => return reader.finish(),
            count => reader.update(&buffer[..count]),
        }
    }
}

/// The Raft snapshots that a WAL names, and its commit index.
#[derive(Default)]
struct WalSnapshots {
    indexes: Vec<u64>,
    commit: u64,
    /// The lowest index of the entries that were read.
    first_entry: Option<u64>,
}

impl WalSnapshots {
    /// Whether the newest committed Raft snapshot is ahead of the database, whose index is `applied`, and no database
    /// was received for that snapshot. A power cut can leave that state:
    /// <https://github.com/etcd-io/etcd/issues/12237>.
    fn are_ahead_of(&self, applied: u64, member: &Path) -> io::Result<bool> {
        let newest = self.indexes.iter().copied().filter(|index| *index <= self.commit).max().unwrap_or(0);
        // A database that the leader sent has this name until it replaces the member's own.
        Ok(applied < newest && !member.join(format!("snap/{newest:016x}.snap.db")).try_exists()?)
    }
}

/// Verifies the checksum of each record. Only the newest file may end in a torn write.
fn check_wal(
    path: &Path,
    is_newest: bool,
    snapshots: &mut WalSnapshots,
    proceed: &dyn Fn() -> io::Result<()>,
) -> io::Result<Option<String>> {
    let mut log = Reader::new(BufReader::new(File::open(path)?));
    let mut has_header = false;
    loop {
        proceed()?;
        match log.read() {
            Ok(Some(Record::Snapshot { index, .. })) => snapshots.indexes.push(index),
            Ok(Some(Record::State(state))) => snapshots.commit = snapshots.commit.max(state.commit),
            Ok(Some(Record::Entry(entry))) => {
                snapshots.first_entry = Some(snapshots.first_entry.map_or(entry.index, |first| first.min(entry.index)));
            }
            Ok(Some(record)) => has_header |= matches!(record, Record::Metadata(_)),
            Ok(None) if is_newest || !log.is_torn() => break,
            Err(cetcd_wal::Error::Io(error)) => return Err(error),
            Ok(None) | Err(_) => return Ok(Some(format!("has a corrupt record at offset {}", log.offset()))),
        }
    }
    // etcd writes the header before it gives the file its name.
    Ok((!has_header).then(|| "is empty".to_owned()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fs;

    use super::*;
    use crate::{crc, testing::Database};

    /// A header and two entries, followed by preallocated space. Each record takes 128 bytes.
    fn wal() -> Vec<u8> {
        let (mut bytes, mut checksum) = (Vec::new(), crc::EMPTY);
        for kind in [1, 2, 2] {
            let mut data = [kind; 110];
            data[..4].copy_from_slice(&[0x18, 6 + u8::try_from(bytes.len() / 128).unwrap(), 0x22, 106]);
            checksum = crc::append(checksum, &data);
            bytes.extend(120_u64.to_le_bytes());
            bytes.extend([0x08, kind, 0x10]);
            bytes.extend([0, 7, 14, 21].map(|shift| u8::try_from(checksum >> shift & 0x7f).unwrap() | 0x80));
            bytes.extend([u8::try_from(checksum >> 28).unwrap(), 0x1a, 110]);
            bytes.extend(data);
        }
        bytes.resize(1024, 0);
        bytes
    }

    fn database() -> Vec<u8> {
        let applied = vec![(b"consistent_index".to_vec(), 7_u64.to_be_bytes().to_vec())];
        Database { keys: vec![(2, b"value".to_vec())], compacted: 0, others: vec![("meta", applied)] }.file()
    }

    fn directory(database: &[u8], logs: &[&[u8]]) -> tempfile::TempDir {
        let data = tempfile::tempdir().unwrap();
        for dir in ["member/snap", "member/wal"] {
            fs::create_dir_all(data.path().join(dir)).unwrap();
        }
        fs::write(data.path().join("member/snap/db"), database).unwrap();
        for (number, log) in logs.iter().enumerate() {
            fs::write(data.path().join(format!("member/wal/{number}.wal")), log).unwrap();
        }
        data
    }

    fn damage(database: &[u8], logs: &[&[u8]]) -> String {
        find(directory(database, logs).path(), &|| false).unwrap().unwrap_or_default()
    }

    #[test]
    fn intact_files_and_those_of_a_new_member_pass() {
        assert_eq!(damage(&database(), &[&wal(), &wal()]), "");
        assert_eq!(damage(&Database::default().file(), &[]), "");
        assert_eq!(damage(&[], &[]), "");
    }

    #[test]
    fn database_ahead_of_its_wal_is_found() {
        let applied = vec![(b"consistent_index".to_vec(), 9_u64.to_be_bytes().to_vec())];
        let ahead = Database { others: vec![("meta", applied)], ..Database::default() }.file();
        assert_eq!(damage(&ahead, &[&wal()]), "the database has applied entry 9, but the WAL ends at entry 8");
    }

    #[test]
    fn truncated_database_and_corrupt_page_are_found() {
        let mut file = database();
        assert!(damage(&file[..8192], &[&wal()]).starts_with("the database file is truncated to 8192 of"));
        file[4 * 4096..5 * 4096].fill(0xff);
        assert_eq!(damage(&file, &[&wal()]), "the database file has a corrupt page");
        assert_eq!(damage(&[0xff; 8192], &[&wal()]), "the database file has a corrupt page");
    }

    #[test]
    fn missing_empty_and_corrupt_wal_are_found() {
        assert_eq!(damage(&database(), &[]), "the WAL is missing");
        assert_eq!(damage(&database(), &[&[]]), "the WAL file 0.wal is empty");
        assert_eq!(damage(&database(), &[&[0; 1024]]), "the WAL file 0.wal is empty");
        let mut flipped = wal();
        flipped[200] ^= 1;
        assert_eq!(damage(&database(), &[&flipped]), "the WAL file 0.wal has a corrupt record at offset 128");
    }

    #[test]
    fn database_is_intact_whatever_the_wal_unless_a_page_is_bad() {
        let intact = |database: &[u8]| intact_database(directory(database, &[&[]]).path(), &|| false).unwrap();
        let mut file = database();
        assert_eq!(intact(&file), Some(DatabaseEnd { revision: 2, index: 7 }));
        assert_eq!([intact(&file[..8192]), intact(&[]), intact(&Database::default().file())], [None; 3]);
        file[4 * 4096..5 * 4096].fill(0xff);
        assert_eq!(intact(&file), None);
    }

    #[test]
    fn torn_write_is_damage_only_in_an_older_file() {
        let mut zeroed = wal();
        zeroed[264..].fill(0);
        for torn in [&zeroed[..], &wal()[..300]] {
            assert_eq!(damage(&database(), &[torn]), "");
            assert_eq!(damage(&database(), &[torn, &wal()]), "the WAL file 0.wal has a corrupt record at offset 256");
        }
    }

    #[test]
    fn database_may_trail_only_an_uncommitted_or_received_snapshot() {
        let data = directory(&database(), &[]);
        let member = data.path().join("member");
        let trails = |applied, commit| {
            WalSnapshots { indexes: vec![0, 16], commit, first_entry: None }.are_ahead_of(applied, &member).unwrap()
        };
        assert_eq!([trails(15, 16), trails(16, 16), trails(15, 15)], [true, false, false]);
        fs::write(member.join("snap/0000000000000010.snap.db"), []).unwrap();
        assert!(!trails(15, 16));
    }

    #[test]
    fn cancelled_check_has_no_result() {
        assert!(find(directory(&database(), &[&[0; 1024]]).path(), &|| true).is_err());
    }
}
