//! The changes that etcd really made, in a temporary file until they are attributed.

use std::{fs::File, io, path::Path};

use cetcd_etcd::keyspace::{Control, Revision, revisions};
use cetcd_wal::messages;
use rusqlite::{Connection, params};
use tempfile::TempDir;

use crate::{
    Result,
    request::{Event, State, hash},
};

/// The bytes of a value that history keeps.
pub const MAX_VALUE_BYTES: usize = 64 << 10;
/// Free disk space is checked after this many written bytes.
const CHECK_EVERY: usize = 16 << 20;

/// A key as etcd stores it.
#[derive(Clone, Copy, Default)]
pub struct KeyValue<'a> {
    /// The key.
    pub key: &'a [u8],
    /// Its value.
    pub value: &'a [u8],
    /// The number of writes since its creation. 0 for a deletion.
    pub version: u64,
    /// The revision of its creation.
    pub create_revision: u64,
    /// The revision of this write or deletion.
    pub mod_revision: u64,
    /// Its lease, or 0.
    pub lease: i64,
}

impl<'a> KeyValue<'a> {
    pub(crate) fn of(revision: &Revision<'_>, stored: &'a messages::KeyValue) -> Self {
        Self {
            key: &stored.key,
            value: &stored.value,
            version: if revision.is_tombstone { 0 } else { stored.version },
            create_revision: stored.create_revision,
            mod_revision: revision.main,
            lease: stored.lease,
        }
    }

    fn kept(&self) -> &'a [u8] {
        &self.value[..self.value.len().min(MAX_VALUE_BYTES)]
    }
}

/// The change of one key. It has no `Debug`, because values may be secrets.
#[derive(Clone, Default)]
pub struct Effect {
    /// The revision.
    pub revision: u64,
    /// The position within the revision.
    pub sub: u32,
    /// The key.
    pub key: Vec<u8>,
    /// The key's lease after a write or before a deletion, or 0.
    pub lease: i64,
    /// The size of the new value. `None` for a deletion.
    pub size: Option<u64>,
    /// The size of the previous value. `None` for a creation.
    pub previous_size: Option<u64>,
    /// The first [`MAX_VALUE_BYTES`] of the new and of the previous value, if they are available.
    pub values: Option<[Vec<u8>; 2]>,
}

/// A database that is deleted when it is dropped. It never fills the disk, which members may share.
pub(crate) struct Scratch {
    pub database: Connection,
    dir: TempDir,
    unchecked: usize,
}

impl Scratch {
    pub fn new(parent: &Path, schema: &str) -> Result<Self> {
        let dir = tempfile::tempdir_in(parent)?;
        let database = Connection::open(dir.path().join("scratch.db"))?;
        database.execute_batch(&format!("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; {schema}; BEGIN"))?;
        Ok(Self { database, dir, unchecked: 0 })
    }

    pub fn reserve(&mut self, bytes: usize) -> io::Result<()> {
        self.unchecked += bytes + 100;
        if self.unchecked > CHECK_EVERY {
            self.unchecked = 0;
            cetcd_host::files::require_room(self.dir.path(), 8 * CHECK_EVERY as u64)?;
        }
        Ok(())
    }
}

/// The effects of consecutive revisions.
pub struct Effects(Scratch);

impl Effects {
    /// Creates an empty set in a temporary folder below `parent`.
    pub fn new(parent: &Path) -> Result<Self> {
        let schema = "
            CREATE TABLE effects (revision, sub, key, lacks_previous, lease, size, hash,
                old_version, old_create, old_mod, old_lease, old_size, old_hash, value, old_value);
            CREATE UNIQUE INDEX in_order ON effects (revision, sub);
            CREATE INDEX incomplete ON effects (key) WHERE lacks_previous";
        Scratch::new(parent, schema).map(Self)
    }

    /// Adds a write or a deletion, with the state that it replaced.
    pub fn add(&mut self, sub: u64, pair: KeyValue<'_>, previous: Option<KeyValue<'_>>) -> Result<()> {
        self.0.reserve(2 * pair.key.len() + pair.kept().len())?;
        let size = (pair.version > 0).then_some(pair.value.len());
        let insert = "INSERT OR REPLACE INTO effects (revision, sub, key, lacks_previous, lease, size, hash, value)
                      VALUES (?, ?, ?, ?, ?, ?, ?, ?)";
        let digest = size.map(|_| hash(pair.value));
        let row = params![pair.mod_revision, sub, pair.key, pair.version != 1, pair.lease, size, digest, pair.kept()];
        self.0.database.prepare_cached(insert)?.execute(row)?;
        previous.map_or(Ok(()), |previous| self.complete(previous))
    }

    /// Gives `old` to the effect on the same key that lacks its previous state.
    fn complete(&mut self, old: KeyValue<'_>) -> Result<()> {
        let update =
            "UPDATE effects SET lacks_previous = 0, old_version = ?, old_create = ?, old_mod = ?, old_lease = ?,
                      old_size = ?, old_hash = ?, old_value = ? WHERE key = ? AND lacks_previous";
        let (size, digest) = (old.value.len(), hash(old.value));
        let row =
            params![old.version, old.create_revision, old.mod_revision, old.lease, size, digest, old.kept(), old.key];
        let updated = self.0.database.prepare_cached(update)?.execute(row)?;
        Ok(self.0.reserve(updated * old.kept().len())?)
    }

    /// Adds the revisions after `after` from a database that was not compacted beyond it.
    pub fn add_database(&mut self, file: &File, after: u64, control: &Control) -> Result<()> {
        Ok(revisions(file, control, &mut |revision| {
            let stored = messages::KeyValue::parse(revision.message)?;
            let pair = KeyValue::of(&revision, &stored);
            if pair.version > 0 {
                self.complete(pair).map_err(io::Error::other)?;
            }
            if revision.main > after {
                self.add(revision.sub, pair, None).map_err(io::Error::other)?;
            }
            Ok(())
        })?)
    }

    /// Returns the first `limit` events of a revision.
    pub(crate) fn events(&self, revision: u64, limit: usize) -> Result<Vec<Event>> {
        let mut select = self.0.database.prepare_cached(
            "SELECT key, hash, old_version, old_create, old_mod, old_hash, old_lease FROM effects
             WHERE revision = ? ORDER BY sub",
        )?;
        let events = select.query_map([revision], |row| {
            let mut previous = State::default();
            for (column, field) in previous.iter_mut().enumerate() {
                *field = row.get::<_, Option<i64>>(column + 2)?.unwrap_or(0);
            }
            Ok(Event { key: row.get(0)?, hash: row.get(1)?, previous })
        })?;
        Ok(events.take(limit).collect::<Result<_, _>>()?)
    }

    pub(crate) fn each(&self, revision: u64, mut visit: impl FnMut(&Effect) -> Result<()>) -> Result<()> {
        let mut select = self.0.database.prepare_cached(
            "SELECT sub, key, CASE WHEN size IS NULL THEN ifnull(old_lease, 0) ELSE lease END,
                size, old_size, value, ifnull(old_value, x'')
             FROM effects WHERE revision = ? ORDER BY sub",
        )?;
        let mut rows = select.query([revision])?;
        while let Some(row) = rows.next()? {
            visit(&Effect {
                revision,
                sub: row.get(0)?,
                key: row.get(1)?,
                lease: row.get(2)?,
                size: row.get(3)?,
                previous_size: row.get(4)?,
                values: Some([row.get(5)?, row.get(6)?]),
            })?;
        }
        Ok(())
    }
}
