//! Copies the data of a stopped member into the file that a [replay](crate::replay) takes. All I/O blocks.

use std::{
    fs::File,
    io::{self, BufWriter, Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use cetcd_core::recorded::backup::ExportedData;
use cetcd_wal::{AppliedPosition, Record, Tail, Writer};

use crate::{
    pages,
    replay::{applied_index, database_path},
};

const BATCH_BYTES: usize = 8 << 20;

/// Writes the database of the data directory `data` to the new file `into`, and then the entries that it lacks and that
/// change data. Fails if the WAL does not have all of them. `require_space` is called before each large write.
///
/// Entries beyond the commit index are included, as in a forced recovery: etcd acknowledges a write before that index is
/// on disk.
pub fn write(data: &Path, into: &Path, require_space: &dyn Fn(u64) -> io::Result<()>) -> io::Result<ExportedData> {
    let database = File::open(database_path(data))?;
    let database_bytes = pages::used_bytes(&database)?;
    require_space(database_bytes)?;
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(into)?;
    if io::copy(&mut (&database).take(database_bytes), &mut file)? < database_bytes {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the database file is truncated"));
    }

    let mut tail = Tail::new(&data.join("member").join("wal"), applied_index(&database)?.saturating_add(1));
    let mut log = Writer::new(BufWriter::new(file))?;
    let mut entries = 0;
    loop {
        let batch = tail.read(AppliedPosition { index: u64::MAX, term: 0 }, BATCH_BYTES)?;
        if batch.is_empty() {
            break;
        }
        require_space(BATCH_BYTES as u64)?;
        for entry in batch.into_iter().filter(cetcd_wal::Entry::changes_data) {
            log.write(&Record::Entry(entry))?;
            entries += 1;
        }
    }
    if tail.has_pending_entries() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the WAL ends in a Raft snapshot that was not applied"));
    }

    log.into_inner().flush()?;
    Ok(ExportedData { database_bytes, entries, last_index: tail.next_index() - 1 })
}

/// Ends the exported `file` after its database of `bytes`, and records there that it has the entries up to `index`.
pub fn finish(file: &Path, bytes: u64, index: u64) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(file)?;
    file.set_len(bytes)?;
    crate::replay::set_applied_index(&file, index)
}
