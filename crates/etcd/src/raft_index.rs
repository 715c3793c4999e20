//! Moves the Raft log of freshly restored data to a higher index.
//!
//! A password token ends with the Raft index at which it was issued, and a member waits until it has applied that index
//! before it looks the token up. `etcdutl` starts the log again at 1, so a client with a token from before the restore would
//! wait until its own timeout. Above the old index, the token is refused at once and the client logs in again.
//!
//! The index is in three places: the WAL, the Raft snapshot file and the database's `consistent_index`. Afterwards the data
//! looks like that of a follower that received a snapshot at the new index.

use std::{
    fs::{self, File},
    io::{self, BufReader, ErrorKind},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use crate::{
    crc,
    offline::{Value, fields, frame, number},
    pages,
};

/// Types of WAL records.
const ENTRY: u64 = 2;
const HARD_STATE: u64 = 3;
const SNAPSHOT: u64 = 5;

/// Sets the Raft index of a data directory that the restore tool has just written and no member has opened.
///
/// An error leaves the directory unusable.
pub fn raise(data: &Path, index: u64) -> io::Result<()> {
    let member = data.join("member");
    let (wal, snap) = (member.join("wal"), member.join("snap"));
    let [log] = &files(&wal, "wal")?[..] else { return Err(unexpected("WAL")) };
    rewrite_wal(log, index)?;
    // Newer tools write none.
    for file in files(&snap, "snap")? {
        rewrite_snapshot(&file, index)?;
    }
    let database = File::options().read(true).write(true).open(snap.join("db"))?;
    pages::overwrite(&database, "meta", b"consistent_index", &index.to_be_bytes())?;
    database.sync_all()?;
    File::open(snap)?.sync_all()
}

fn files(dir: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|found| found == extension));
    Ok(paths)
}

/// Overwrites the file in place, which keeps the space that the tool preallocated.
fn rewrite_wal(path: &Path, index: u64) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let mut frames = BufReader::new(&file);
    let (mut written, mut checksum) = (Vec::new(), crc::EMPTY);
    while let Some((kind, data)) = frame(&mut frames)? {
        let data = match kind {
            // They add the members, which the snapshot already lists.
            ENTRY => continue,
            HARD_STATE => with_field(&data, 3, &Value::Number(index))?,
            // Every WAL begins with an empty snapshot at index 0.
            SNAPSHOT if number(&data, 1)? > 0 => with_field(&data, 1, &Value::Number(index))?,
            _ => data,
        };
        checksum = crc::append(checksum, &data);
        put_frame(&mut written, kind, checksum, &data);
    }
    let former_end = usize::try_from(io::Seek::stream_position(&mut frames)?).map_err(|_| unexpected("WAL"))?;
    written.resize(written.len().max(former_end), 0);
    file.write_all_at(&written, 0)?;
    file.sync_all()
}

/// A frame is a length, the record, and padding to a multiple of eight bytes.
fn put_frame(to: &mut Vec<u8>, kind: u64, checksum: u32, data: &[u8]) {
    let mut record = Vec::new();
    put_field(&mut record, 1, &Value::Number(kind));
    put_field(&mut record, 2, &Value::Number(checksum.into()));
    if !data.is_empty() {
        put_field(&mut record, 3, &Value::Bytes(data));
    }
    let length = record.len();
    record.resize(length.next_multiple_of(8), 0);
    let padding = (record.len() - length) as u64;
    let marker = if padding == 0 { 0 } else { (0x80 | padding) << 56 };
    to.extend((length as u64 | marker).to_le_bytes());
    to.extend(record);
}

/// The file holds a checksum (field 1) and a snapshot (2), whose metadata (2) has the index (2) and the term (3).
fn rewrite_snapshot(path: &Path, index: u64) -> io::Result<()> {
    let stored = fs::read(path)?;
    let snapshot = bytes(&stored, 2)?;
    let metadata = with_field(bytes(snapshot, 2)?, 2, &Value::Number(index))?;
    let snapshot = with_field(snapshot, 2, &Value::Bytes(&metadata))?;
    let mut written = Vec::new();
    put_field(&mut written, 1, &Value::Number(crc::append(crc::EMPTY, &snapshot).into()));
    put_field(&mut written, 2, &Value::Bytes(&snapshot));
    let renamed = path.with_file_name(format!("{:016x}-{index:016x}.snap", number(&metadata, 3)?));
    fs::rename(path, &renamed)?;
    fs::write(&renamed, written)?;
    File::open(renamed)?.sync_all()
}

fn bytes(message: &[u8], wanted: u64) -> io::Result<&[u8]> {
    let found = fields(message).find_map(|field| match field {
        Ok((field, Value::Bytes(bytes))) if field == wanted => Some(bytes),
        _ => None,
    });
    found.ok_or_else(|| unexpected("Raft snapshot"))
}

/// The protobuf message with one field's value replaced.
fn with_field(message: &[u8], wanted: u64, replacement: &Value<'_>) -> io::Result<Vec<u8>> {
    let (mut changed, mut was_found) = (Vec::new(), false);
    for field in fields(message) {
        let (field, value) = field?;
        was_found |= field == wanted;
        put_field(&mut changed, field, if field == wanted { replacement } else { &value });
    }
    if was_found { Ok(changed) } else { Err(unexpected("Raft state")) }
}

fn put_field(to: &mut Vec<u8>, field: u64, value: &Value<'_>) {
    match value {
        Value::Number(number) => {
            put_varint(to, field << 3);
            put_varint(to, *number);
        }
        Value::Bytes(bytes) => {
            put_varint(to, field << 3 | 2);
            put_varint(to, bytes.len() as u64);
            to.extend_from_slice(bytes);
        }
    }
}

fn put_varint(to: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        to.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    to.push(number.to_le_bytes()[0]);
}

fn unexpected(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("the restore tool wrote a {what} in an unknown form"))
}
