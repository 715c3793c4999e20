//! Reads the users, the roles and the position of a member's data. Unlike [`crate::offline`], this does not walk the keys.
//!
//! Source of the messages: `api/authpb/auth.proto` in etcd.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufReader, ErrorKind},
    path::Path,
};

use cetcd_core::{
    base::log_end::LogEnd,
    observed::stored_data::StoredData,
    security::users::{Bcrypt, StoredPermission, StoredUser, UserTable, merge_permissions},
};
use cetcd_wal::{Reader, Record};
use prost::Message;

use crate::{bolt::tree::newest_meta, pages, replay::database_path};

/// A running member commits ten times a second, and one attempt takes a small part of that.
const MAX_ATTEMPTS: usize = 20;

const READ: i32 = 0;
const WRITE: i32 = 1;
const READ_WRITE: i32 = 2;

#[derive(Message)]
#[prost(skip_debug)]
struct User {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    password: String,
    #[prost(string, repeated, tag = "3")]
    roles: Vec<String>,
    #[prost(message, optional, tag = "4")]
    options: Option<UserOptions>,
}

#[derive(Message)]
struct UserOptions {
    #[prost(bool, tag = "1")]
    no_password: bool,
}

#[derive(Message)]
struct Role {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    permissions: Vec<Permission>,
}

#[derive(Message)]
struct Permission {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(bytes = "vec", tag = "2")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    range_end: Vec<u8>,
}

struct Database {
    revision: i64,
    applied_index: u64,
    users: UserTable,
}

/// Reads a data directory. Its member may be running.
pub fn read(data: &Path) -> io::Result<StoredData> {
    let Database { revision, applied_index, users } = read_between_commits(&File::open(database_path(data))?)?;

    let newest = cetcd_wal::files(&data.join("member").join("wal"))?.pop();
    let newest = newest.ok_or_else(|| io::Error::new(ErrorKind::NotFound, "there is no write-ahead log"))?;
    let mut log = Reader::new(BufReader::with_capacity(64 << 10, File::open(newest)?));
    let mut cluster_id = None;
    let mut log_end = LogEnd::default();
    let mut first_index = None;
    let mut has_unapplied_writes = false;
    while let Some(record) = log.read()? {
        match record {
            Record::Metadata(metadata) => cluster_id = Some(metadata.cluster_id),
            Record::Entry(entry) => {
                first_index.get_or_insert(entry.index);
                has_unapplied_writes |= entry.index > applied_index && entry.may_raise_revision();
                log_end = LogEnd { term: entry.term, index: entry.index };
            }
            // A file that was just begun has no entries.
            Record::State(state) if first_index.is_none() => log_end = LogEnd { term: state.term, index: state.commit },
            Record::State(_) | Record::Snapshot { .. } => {}
        }
    }

    // The entries in the earlier files were not read, so any that the database lacks may be writes.
    let unread_until = first_index.map_or(log_end.index, |first| first.saturating_sub(1));
    has_unapplied_writes |= unread_until > applied_index;
    let cluster_id = cluster_id.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "the WAL names no cluster"))?;
    Ok(StoredData { cluster_id, log_end, revision, has_unapplied_writes, users })
}

/// bbolt overwrites no page of its newest transaction, so a read is consistent if no other was committed meanwhile.
fn read_between_commits(file: &File) -> io::Result<Database> {
    for _ in 0..MAX_ATTEMPTS {
        let before = newest_meta(file)?.transaction;
        let outcome = read_database(file);
        if newest_meta(file)?.transaction == before {
            return outcome;
        }
    }
    Err(io::Error::other("the database changed during every attempt to read it"))
}

fn read_database(file: &File) -> io::Result<Database> {
    let bucket = |name| pages::read_bucket(file, name).map(BTreeMap::from_iter);
    let number = |value: Option<&Vec<u8>>| {
        value.and_then(|bytes| bytes.as_slice().try_into().ok()).map_or(0, u64::from_be_bytes)
    };
    let auth = bucket("auth")?;
    let mut table = UserTable {
        auth_enabled: auth.get(b"authEnabled".as_slice()).is_some_and(|value| value == &[1]),
        revision: number(auth.get(b"authRevision".as_slice())),
        ..UserTable::default()
    };

    for bytes in bucket("authUsers")?.values() {
        let User { name, password, mut roles, options } = User::decode(bytes.as_slice())?;
        let has_password = !password.is_empty() && options.is_none_or(|options| !options.no_password);
        roles.sort();
        table.users.insert(name, StoredUser { password: has_password.then_some(Bcrypt(password)), roles });
    }
    for bytes in bucket("authRoles")?.values() {
        let role = Role::decode(bytes.as_slice())?;
        table.roles.insert(role.name, grantable(role.permissions));
    }

    let applied_index = number(bucket("meta")?.get(b"consistent_index".as_slice()));
    Ok(Database { revision: pages::revision(file)?, applied_index, users: table })
}

/// Returns the same access in a form that every version can grant. etcd may store a range twice, and older versions
/// stored empty keys and empty ranges, which newer ones refuse.
fn grantable(permissions: Vec<Permission>) -> Vec<StoredPermission> {
    let mut valid = Vec::new();
    for Permission { kind, key, range_end } in permissions {
        // No key is empty, so the lowest one is a zero byte.
        let from = if key.is_empty() && !range_end.is_empty() { vec![0] } else { key };
        let has_keys = !from.is_empty() && (range_end.is_empty() || range_end == [0] || from < range_end);
        if has_keys && matches!(kind, READ | WRITE | READ_WRITE) {
            valid.push(StoredPermission { from, to: range_end, reads: kind != WRITE, writes: kind != READ });
        }
    }
    merge_permissions(valid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_are_merged_and_empty_ranges_dropped() {
        let stored = [(READ, "a", "b"), (WRITE, "a", "b"), (READ, "", "\0"), (WRITE, "z", "b"), (READ, "", "")];
        let stored = stored.map(|(kind, key, end)| Permission { kind, key: key.into(), range_end: end.into() });
        let expected = [("\0", "\0", false), ("a", "b", true)].map(|(from, to, writes)| StoredPermission {
            from: from.into(),
            to: to.into(),
            reads: true,
            writes,
        });
        assert_eq!(grantable(stored.into()), expected);
    }
}
