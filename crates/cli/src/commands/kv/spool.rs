//! Keeps the keys of an import, sorted, between their validation and their writing.
//!
//! A temporary SQLite database stays in memory until it exceeds its cache. Its file is private and is unlinked at once.

use cetcd_cluster::edit::CompareAndSwap;
use rusqlite::{Connection, params};

/// A batch ends before the key that would make it larger than this.
const BATCH_BYTES: usize = 2 << 20;

/// The transaction is never committed, because nothing outlives the connection.
const SCHEMA: &str = "
    PRAGMA temp_store = FILE; PRAGMA journal_mode = OFF; PRAGMA cache_size = -16384;
    BEGIN;
    CREATE TABLE keys (key BLOB NOT NULL UNIQUE, had_lease INTEGER NOT NULL, value BLOB NOT NULL);
    CREATE TABLE writes (key BLOB PRIMARY KEY, mod_revision INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE deletions (key BLOB PRIMARY KEY, mod_revision INTEGER NOT NULL) WITHOUT ROWID;";

/// The temporary file could not be written or read.
#[derive(Debug, thiserror::Error)]
#[error("cannot keep the keys in a temporary file: {0}. Set TMPDIR to a directory with room for them")]
pub struct Error(rusqlite::Error);

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Self {
        Self(error)
    }
}

/// A key of a file.
#[derive(Debug, PartialEq, Eq)]
pub struct SpooledKey {
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    pub had_lease: bool,
    /// For a planned write, the key's revision in the preview. It is 0 if the key did not exist.
    pub mod_revision: i64,
}

/// One kind of planned changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Writes,
    Deletions,
}

/// The keys of a file, which of them to write, and which other keys to delete.
#[derive(Debug)]
pub struct Spool {
    database: Connection,
    count: usize,
}

impl Spool {
    pub fn new() -> Result<Self, Error> {
        let database = Connection::open("")?;
        database.execute_batch(SCHEMA)?;
        Ok(Self { database, count: 0 })
    }

    /// The number of distinct keys.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns false if the key was already added with another value or lease.
    pub fn add(&mut self, key: &[u8], value: &[u8], had_lease: bool) -> Result<bool, Error> {
        let row = params![key, had_lease, value];
        if self.database.prepare_cached("INSERT OR IGNORE INTO keys VALUES (?, ?, ?)")?.execute(row)? == 1 {
            self.count += 1;
            return Ok(true);
        }
        let same = "SELECT 1 FROM keys WHERE key = ? AND had_lease = ? AND value = ?";
        Ok(self.database.prepare_cached(same)?.exists(row)?)
    }

    pub fn plan_write(&self, key: &[u8], mod_revision: i64) -> Result<(), Error> {
        self.database.prepare_cached("INSERT INTO writes VALUES (?, ?)")?.execute(params![key, mod_revision])?;
        Ok(())
    }

    pub fn plan_deletion(&self, key: &[u8], mod_revision: i64) -> Result<(), Error> {
        self.database.prepare_cached("INSERT INTO deletions VALUES (?, ?)")?.execute(params![key, mod_revision])?;
        Ok(())
    }

    pub fn has(&self, key: &[u8]) -> Result<bool, Error> {
        Ok(self.database.prepare_cached("SELECT 1 FROM keys WHERE key = ?")?.exists([key])?)
    }

    /// Returns up to `most` keys that sort after `after`.
    pub fn keys(&self, after: &[u8], most: usize) -> Result<Vec<SpooledKey>, Error> {
        self.batch("SELECT key, value, had_lease, 0 FROM keys WHERE key > ? ORDER BY key", after, most)
    }

    /// Like [`Self::keys`], for the planned changes.
    pub fn planned(&self, phase: Phase, after: &[u8], most: usize) -> Result<Vec<CompareAndSwap>, Error> {
        let query = match phase {
            Phase::Writes => {
                "SELECT key, value, had_lease, mod_revision FROM writes CROSS JOIN keys USING (key) \
                 WHERE key > ? ORDER BY key"
            }
            Phase::Deletions => "SELECT key, x'', 0, mod_revision FROM deletions WHERE key > ? ORDER BY key",
        };
        let change = |stored: SpooledKey| CompareAndSwap {
            key: stored.key,
            value: (phase == Phase::Writes).then_some(stored.value),
            mod_revision: stored.mod_revision.unsigned_abs(),
        };
        Ok(self.batch(query, after, most)?.into_iter().map(change).collect())
    }

    fn batch(&self, query: &str, after: &[u8], most: usize) -> Result<Vec<SpooledKey>, Error> {
        let mut statement = self.database.prepare_cached(query)?;
        let rows = statement.query_map([after], |row| {
            Ok(SpooledKey { key: row.get(0)?, value: row.get(1)?, had_lease: row.get(2)?, mod_revision: row.get(3)? })
        })?;
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for stored in rows.take(most) {
            let stored = stored?;
            bytes += stored.key.len() + stored.value.len();
            if bytes > BATCH_BYTES && !batch.is_empty() {
                break;
            }
            batch.push(stored);
        }
        Ok(batch)
    }
}
