//! Reads a member's identity, commit index and peers from its files, without running etcd.
//!
//! This is needed because a member that restarts without a quorum serves no requests. Each WAL file begins with the
//! member's ID and its commit index, so the newest file is enough.

use std::{
    fs::File,
    io::{self, BufReader, ErrorKind},
    os::unix::fs::FileExt,
    path::Path,
    time::SystemTime,
};

use cetcd_core::observed::{MemberData, Peer};
use cetcd_wal::{Metadata, Reader, Record};

use crate::pages;

/// Reads the data directory of a member that is stopped or receives no writes.
pub fn read(data: &Path) -> io::Result<MemberData> {
    let newest = cetcd_wal::files(&data.join("member").join("wal"))?.pop();
    let newest = newest.ok_or_else(|| io::Error::new(ErrorKind::NotFound, "there is no write-ahead log"))?;
    let mut log = Reader::new(BufReader::new(File::open(newest)?));
    let (mut ids, mut index) = (None, 0);
    while let Some(record) = log.read()? {
        match record {
            Record::Metadata(metadata) => ids = Some(metadata),
            Record::State(state) => index = state.commit.max(index),
            Record::Entry(_) | Record::Snapshot { .. } => {}
        }
    }
    let Metadata { member_id, cluster_id } = ids.ok_or_else(corrupt_wal_error)?;
    let database = File::open(data.join("member").join("snap").join("db"))?;
    pages::check_bucket(&database, "key")?;
    // The position in the log says nothing about a member that cannot apply that log.
    let applied = crate::replay::applied_index(&database)?;
    if applied < index && crate::damage::is_database_behind(data, applied)? {
        return Err(io::Error::new(ErrorKind::InvalidData, "its database is older than its last Raft snapshot"));
    }
    let revision = pages::revision(&database)?;
    let entries = pages::read_bucket(&database, "members")?;
    let mut peers: Vec<Peer> = entries.iter().map(|(_, text)| parse_peer(text)).collect::<io::Result<_>>()?;
    peers.sort_by_key(|peer| peer.id);
    Ok(MemberData {
        cluster_id,
        member_id,
        index,
        revision,
        peers,
        log_end: crate::log_tail::last_entry_position(data).ok(),
    })
}

/// Reads up to 1 MiB of a stopped member's database from `offset`, without the unused space at its end. Also returns
/// when the file was last changed.
pub fn read_database_chunk(data: &Path, offset: u64) -> io::Result<(Vec<u8>, SystemTime)> {
    let file = File::open(crate::replay::database_path(data))?;
    let left = pages::used_bytes(&file)?.saturating_sub(offset);
    let mut part = vec![0; usize::try_from(left.min(1 << 20)).map_err(io::Error::other)?];
    file.read_exact_at(&mut part, offset)?;
    Ok((part, file.metadata()?.modified()?))
}

/// Parses a member's JSON record from the bucket `members`.
fn parse_peer(text: &[u8]) -> io::Result<Peer> {
    let kept: serde_json::Value = serde_json::from_slice(text)?;
    let text = |value: &serde_json::Value| value.as_str().map(str::to_owned);
    Ok(Peer {
        id: kept["id"].as_u64().ok_or_else(corrupt_wal_error)?,
        started: text(&kept["name"]).is_some_and(|name| !name.is_empty()),
        urls: kept["peerURLs"].as_array().map_or_default(|urls| urls.iter().filter_map(text).collect()),
        learner: kept["isLearner"].as_bool().unwrap_or_default(),
    })
}

fn corrupt_wal_error() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "its write-ahead log is corrupt")
}
