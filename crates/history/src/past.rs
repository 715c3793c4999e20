//! Keys as they were at one revision, sorted in a temporary file.

use std::{fs::File, io, path::Path};

use cetcd_etcd::keyspace::{Control, revisions};

use crate::{KeyValue, Result, effects::Scratch};

/// Keys with their values and leases.
pub struct Past(Scratch);

impl Past {
    /// Copies the wanted keys into a folder below `parent`, from a database that was not compacted beyond `revision`.
    pub fn read(
        file: &File,
        is_wanted: &dyn Fn(&[u8]) -> bool,
        revision: u64,
        parent: &Path,
        control: &Control,
    ) -> Result<Self> {
        let mut scratch =
            Scratch::new(parent, "CREATE TABLE keys (name BLOB UNIQUE, version, created, written, lease, value)")?;
        revisions(file, control, &mut |found| {
            let stored = cetcd_wal::messages::KeyValue::parse(found.message)?;
            let pair = KeyValue::of(&found, &stored);
            if found.main > revision || !is_wanted(pair.key) {
                return Ok(());
            }
            scratch.reserve(2 * pair.key.len() + pair.value.len())?;
            // Revisions come newest first, so the first one of a key counts.
            let insert = scratch.database.prepare_cached("INSERT OR IGNORE INTO keys VALUES (?, ?, ?, ?, ?, ?)");
            let row = (pair.key, pair.version, pair.create_revision, pair.mod_revision, pair.lease, pair.value);
            insert.and_then(|mut insert| insert.execute(row)).map(drop).map_err(io::Error::other)
        })?;
        Ok(Self(scratch))
    }

    /// Passes each key from `first` on to `take`, until that returns false.
    pub fn visit(&self, first: &[u8], mut take: impl FnMut(KeyValue<'_>) -> bool) -> Result<()> {
        let mut select = self.0.database.prepare_cached(
            "SELECT name, value, version, created, written, lease FROM keys WHERE name >= ? AND version > 0 ORDER BY name",
        )?;
        let mut rows = select.query([first])?;
        while let Some(row) = rows.next()? {
            let (key, value, version, create_revision, mod_revision, lease): (Vec<u8>, Vec<u8>, _, _, _, _) =
                row.try_into()?;
            if !take(KeyValue { key: &key, value: &value, version, create_revision, mod_revision, lease }) {
                break;
            }
        }
        Ok(())
    }
}
