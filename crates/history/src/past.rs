//! Keys as they were at one revision, sorted in a temporary file.

use std::{fs::File, io, path::Path};

use cetcd_etcd::keyspace::{Control, revisions};

use crate::{KeyValue, Keys, Result, effects::Scratch};

/// Keys with their values and leases.
pub struct Past(Scratch);

impl Past {
    /// Copies `keys` into a folder below `parent`, from a database that was not compacted beyond `revision`.
    pub fn read(file: &File, keys: &Keys, revision: u64, parent: &Path, control: &Control) -> Result<Self> {
        let mut scratch = Scratch::new(parent, "CREATE TABLE keys (name BLOB UNIQUE, version, lease, value)")?;
        revisions(file, control, &mut |found| {
            let pair = KeyValue::of(&found)?;
            if found.main > revision || !keys.contains(pair.key) {
                return Ok(());
            }
            scratch.reserve(2 * pair.key.len() + pair.value.len())?;
            // Revisions come newest first, so the first one of a key counts.
            let insert = scratch.database.prepare_cached("INSERT OR IGNORE INTO keys VALUES (?, ?, ?, ?)");
            let row = (pair.key, pair.version, pair.lease, pair.value);
            insert.and_then(|mut insert| insert.execute(row)).map(drop).map_err(io::Error::other)
        })?;
        Ok(Self(scratch))
    }

    /// Passes each key from `first` on to `take`, with its value and lease. Returns true if `take` declined one.
    pub fn visit(&self, first: &[u8], mut take: impl FnMut(Vec<u8>, Vec<u8>, i64) -> bool) -> Result<bool> {
        let mut select = self
            .0
            .database
            .prepare("SELECT name, value, lease FROM keys WHERE name >= ? AND version > 0 ORDER BY name")?;
        let mut rows = select.query([first])?;
        while let Some(row) = rows.next()? {
            if !take(row.get(0)?, row.get(1)?, row.get(2)?) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
