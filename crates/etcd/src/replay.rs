//! Prepares the files and flags for a temporary member that replays given entries into a database. All I/O blocks.
//!
//! The member gets a new WAL in which the entries are numbered from 1 and committed, and a cluster without members.
//! etcd applies committed entries without a leader. Because the member never leads, it expires no lease, starts no
//! compaction and raises no alarm. It has no peers to dial.
//!
//! Such a member serves no requests. So the last entry raises a marker alarm, which shows in the database file once
//! everything before it has been written.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    hash::{BuildHasher, RandomState},
    io::{self, BufWriter, ErrorKind, Write},
    path::{Path, PathBuf},
};

use cetcd_core::{EtcdVersion, desired::tuning::Tuning, recorded::backup::Replayed};
use cetcd_wal::{
    Entry, HardState, Metadata, Record, Writer,
    messages::{AlarmMember, AlarmRequest, Header, Request},
};
use prost::Message;

use crate::{
    keyspace::{Revision, ScanControl, visit_revisions},
    pages,
};

/// The alarm that marks the end of a replay. It sorts after all others.
const END_MARKER_ALARM: AlarmMember = AlarmMember { member_id: u64::MAX, alarm: AlarmMember::NOSPACE };
const CONSISTENT_INDEX: &[u8] = b"consistent_index";
/// Unix sockets in the working directory. etcd requires the form `host:port`.
const SOCKETS: [&str; 2] = ["localhost:1", "localhost:2"];

/// The database of the data directory `data`.
pub fn database_path(data: &Path) -> PathBuf {
    data.join("member/snap/db")
}

/// The member's arguments. It must run with `data` as its working directory.
pub fn arguments(version: &EtcdVersion, data: &Path) -> Vec<String> {
    let [client, peer] = SOCKETS;
    let prefix = if version.at_least(3, 6) { "" } else { "experimental-" };
    let mut arguments = vec![
        format!("--data-dir={}", data.display()),
        format!("--listen-client-urls=unix://{client}"),
        format!("--advertise-client-urls=unix://{client}"),
        format!("--listen-peer-urls=unix://{peer}"),
        format!("--{prefix}compaction-batch-limit=50000"),
    ];
    // Log only errors, because warnings quote the failed requests.
    let mut fixed =
        vec!["--logger=zap", "--log-level=error", "--quota-backend-bytes=-1", "--snapshot-count=1000000000"];
    if version.at_least(3, 5) {
        fixed.push("--unsafe-no-fsync");
    }
    if !version.at_least(3, 6) && Tuning::default().checkpoints_leases(version) {
        fixed.extend(["--experimental-enable-lease-checkpoint", "--experimental-enable-lease-checkpoint-persist"]);
    }
    arguments.extend(fixed.into_iter().map(str::to_owned));
    arguments
}

/// Prepares `data`, which has a database, so that a member applies the entries that change data.
pub fn prepare(data: &Path, entries: &mut dyn Iterator<Item = io::Result<Entry>>) -> io::Result<()> {
    let file = open_database(data)?;
    pages::clear_bucket(&file, "members")?;
    set_applied_index(&file, 0)?;
    let wal = data.join("member/wal");
    fs::create_dir(&wal)?;
    let mut log = Writer::new(BufWriter::with_capacity(64 << 10, File::create(wal.join(cetcd_wal::file_name(0, 0)))?))?;
    log.write(&Record::Metadata(Metadata { member_id: 1, cluster_id: 1 }))?;
    log.write(&Record::Snapshot { index: 0, term: 0, conf_state: None })?;
    let mut index = 0;
    let changes = entries.filter(|entry| entry.as_ref().map_or(true, Entry::changes_data));
    for data in changes.map(|entry| entry.map(|entry| entry.data)).chain([Ok(end_marker_request())]) {
        index += 1;
        log.write(&Record::Entry(Entry { index, term: 1, kind: 0, data: data? }))?;
    }
    log.write(&Record::State(HardState { term: 1, vote: 0, commit: index }))?;
    log.into_inner().flush()
}

/// The last Raft index that was applied to a database, or 0 if it records none.
pub(crate) fn applied_index(file: &File) -> io::Result<u64> {
    let meta = pages::read_bucket(file, "meta")?;
    let value = meta.iter().find(|(key, _)| key == CONSISTENT_INDEX).and_then(|(_, value)| value.first_chunk());
    Ok(value.map_or(0, |index| u64::from_be_bytes(*index)))
}

pub(crate) fn set_applied_index(file: &File, index: u64) -> io::Result<()> {
    // etcd 3.4 does not store the index until the first key is written.
    if pages::read_bucket(file, "meta")?.iter().any(|(key, _)| key == CONSISTENT_INDEX) {
        pages::overwrite_value(file, "meta", CONSISTENT_INDEX, &index.to_be_bytes())?;
    }
    Ok(())
}

/// Lowers the versions that the database records to the minor version of `version`, as etcd does in a downgrade.
///
/// The log's own version changes are not replayed, and etcd refuses a database of a later minor version. Only a
/// recorded 3.6 or 3.7 is lowered, because etcd can downgrade those. Their data differs from that of the previous minor
/// version only in these version markers.
pub fn lower_recorded_versions(data: &Path, version: &EtcdVersion) -> io::Result<()> {
    let file = open_database(data)?;
    let own = format!("3.{}.0", version.minor);
    for (bucket, key) in [("cluster", &b"clusterVersion"[..]), ("meta", b"storageVersion")] {
        let recorded = pages::read_bucket(&file, bucket)?.into_iter().find(|(name, _)| name == key);
        if recorded.is_some_and(|(_, value)| matches!(&*value, b"3.6.0" | b"3.7.0") && *value > *own.as_bytes()) {
            pages::overwrite_value(&file, bucket, key, own.as_bytes())?;
        }
    }
    Ok(())
}

/// The request that raises [`END_MARKER_ALARM`].
fn end_marker_request() -> Vec<u8> {
    let alarm = AlarmRequest {
        action: AlarmRequest::ACTIVATE,
        member_id: END_MARKER_ALARM.member_id,
        alarm: END_MARKER_ALARM.alarm,
    };
    Request { alarm: Some(alarm), header: Some(Header { id: 1, ..Header::default() }), ..Request::default() }
        .encode_to_vec()
}

/// Whether the member has written all entries and finished their compactions. Can fail while the member writes.
pub fn is_finished(data: &Path) -> io::Result<bool> {
    let file = open_database(data)?;
    if pages::read_bucket(&file, "alarm")?.last().is_none_or(|(key, _)| *key != END_MARKER_ALARM.encode_to_vec()) {
        return Ok(false);
    }
    let meta = pages::read_bucket(&file, "meta")?;
    let value = |name: &str| meta.iter().find(|(key, _)| key == name.as_bytes()).map(|(_, value)| value);
    Ok(value("finishedCompactRev") >= value("scheduledCompactRev"))
}

/// Removes the marker and the WAL after the member has exited. Real alarms stay, because they affect later entries.
pub fn finish(data: &Path) -> io::Result<()> {
    if !is_finished(data)? {
        return Err(io::Error::other("etcd stopped before it had applied all entries"));
    }
    let file = open_database(data)?;
    let real = pages::read_bucket(&file, "alarm")?.len() - 1;
    pages::truncate_bucket(&file, "alarm", u16::try_from(real).map_err(io::Error::other)?)?;
    for socket in SOCKETS {
        match fs::remove_file(data.join(socket)) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    fs::remove_dir_all(data.join("member/wal"))
}

/// Cuts the preallocated space off the database, and returns its revision and size.
pub fn trim_database(data: &Path) -> io::Result<Replayed> {
    let file = open_database(data)?;
    let bytes = pages::used_bytes(&file)?;
    file.set_len(bytes)?;
    Ok(Replayed { revision: pages::revision(&file)?, bytes, failed_check: None })
}

/// The revision of a database.
pub fn revision(database: &Path) -> io::Result<i64> {
    pages::revision(&File::open(database)?)
}

/// The IDs of the members that a database lists. Before 3.5, a restore leaves those of the old cluster in the list.
pub fn member_ids(database: &Path) -> io::Result<Vec<u64>> {
    let file = File::open(database)?;
    let listed = pages::read_bucket(&file, "members")?;
    Ok(listed.iter().filter_map(|(id, _)| u64::from_str_radix(str::from_utf8(id).ok()?, 16).ok()).collect())
}

/// Compares the keys and history of two databases, and returns `None` if they are equal.
///
/// Otherwise returns a revision before which the histories are equal. It is 0 if they differ in the compacted part.
pub fn first_difference(databases: [&Path; 2]) -> io::Result<Option<i64>> {
    /// The history is hashed in this many ranges of revisions, which bounds the memory.
    const HASH_RANGE_COUNT: u64 = 1 << 18;
    let files = [File::open(databases[0])?, File::open(databases[1])?];
    let (mut ends, mut compactions) = (Vec::new(), Vec::new());
    for file in &files {
        ends.push(pages::revision(file)?.unsigned_abs());
        let meta = pages::read_bucket(file, "meta")?;
        for name in ["scheduledCompactRev", "finishedCompactRev"] {
            let value = meta.iter().find(|(key, _)| key == name.as_bytes()).and_then(|(_, value)| value.first_chunk());
            compactions.push(value.map_or(0, |revision| u64::from_be_bytes(*revision)));
        }
    }
    let compacted = compactions.iter().copied().max().unwrap_or(0);
    let width = ends[0].max(ends[1]).saturating_sub(compacted) / HASH_RANGE_COUNT + 1;
    let (hasher, mut sums) = (RandomState::new(), BTreeMap::<u64, u64>::new());
    for file in &files {
        visit_revisions(
            file,
            &ScanControl::default(),
            &mut |Revision { main, sub, is_tombstone, message, .. }| {
                let start = main.checked_sub(compacted + 1).map_or(0, |offset| main - offset % width);
                *sums.entry(start).or_default() ^= hasher.hash_one((main, sub, is_tombstone, message));
                Ok(())
            },
        )?;
    }
    // An unfinished compaction has removed an unknown part of the history.
    if compactions.iter().any(|revision| *revision != compacted) {
        sums.remove(&0);
    }
    let differing = sums.into_iter().find(|(_, sum)| *sum != 0).map(|(start, _)| start.cast_signed());
    Ok(differing.or((ends[0] != ends[1]).then_some(0)))
}

fn open_database(data: &Path) -> io::Result<File> {
    File::options().read(true).write(true).open(database_path(data))
}
