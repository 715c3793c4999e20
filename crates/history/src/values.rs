//! Finds the value of a write. The index caches the newest values, and knows where the archive has the others.

use rusqlite::OptionalExtension;

use crate::{
    Index, KeyValue, KeysAtRevision, LogPart, Result,
    index::{decode_position, encode_position},
};

/// The value of the column `slot` for a put that kept the key's previous value.
pub(crate) const VALUE_UNCHANGED_SLOT: i64 = -1;
/// The maximum number of consecutive value-keeping puts that a lookup follows back.
const MAX_UNCHANGED_PUTS_FOLLOWED: usize = 1000;
/// Cached values take at most 1/`CACHE_SIZE_DIVISOR` of the size limit.
const CACHE_SIZE_DIVISOR: u64 = 16;

/// Where a value is. It has no `Debug`, because a value may be a secret.
pub enum ValueLocation {
    /// Its first [`MAX_VALUE_BYTES`](crate::MAX_VALUE_BYTES) are cached.
    Cached(Vec<u8>),
    /// The index of an entry, and a position among its puts.
    Log(u64, u32),
    /// The value was written at this revision, by a request that the index does not know. A later base may have the
    /// value.
    Unindexed(u64),
}

/// A write whose value must be read from the log.
pub struct LoggedWrite {
    /// The index of the entry, and the position among its puts.
    pub at: (u64, u32),
    /// The key.
    pub key: Vec<u8>,
    /// The size of the value.
    pub size: u64,
    /// The revisions and the lease.
    pub facts: KeyValue<'static>,
}

impl Index {
    /// Caches a value. A row's ID is the running total of cached bytes, so eviction needs no sum over the table.
    pub(crate) fn cache_value(&self, timeline: u32, revision: u64, key: i64, value: &[u8]) -> Result<()> {
        let sealed = self.cipher.seal(value)?;
        let position = encode_position(timeline, revision, 0);

        // REPLACE would need a statement journal here. Within a savepoint, each of those walks the whole journal so far.
        self.database
            .prepare_cached("DELETE FROM contents WHERE key = ? AND position = ?")?
            .execute((key, position))?;
        let insert = "INSERT INTO contents VALUES ((SELECT ifnull(max(id), 0) FROM contents) + ?, ?, ?, ?)";
        let row = (sealed.len() + 64, key, position, sealed);
        let id = self.database.prepare_cached(insert)?.insert(row)?;
        let mut evict = self.database.prepare_cached("DELETE FROM contents WHERE id < ? - ?")?;
        Ok(evict.execute((id, self.max_bytes / CACHE_SIZE_DIVISOR)).map(drop)?)
    }

    /// Caches values that were read from a base. Each tuple has the key, the revision that wrote it, and the value.
    pub fn cache_base_values(&self, timeline: &str, values: &[(Vec<u8>, u64, Vec<u8>)]) -> Result<()> {
        self.require_room()?;
        let transaction = self.begin()?;
        for (key, revision, value) in values {
            if let Some((timeline, key)) = self.timeline_number(timeline)?.zip(self.key_id(key)?) {
                self.cache_value(timeline, *revision, key, value)?;
            }
        }
        Ok(transaction.commit()?)
    }

    /// Locates the value that `key` got at `revision`.
    pub fn locate_value(&self, timeline: &str, key: &[u8], revision: u64) -> Result<ValueLocation> {
        match self.timeline_number(timeline)?.zip(self.key_id(key)?) {
            Some((timeline, key)) => self.locate_value_by_ids(timeline, key, revision, 0),
            None => Ok(ValueLocation::Unindexed(revision)),
        }
    }

    /// Ignores a cached value that has fewer than `min_bytes`.
    fn locate_value_by_ids(&self, timeline: u32, key: i64, mut revision: u64, min_bytes: u64) -> Result<ValueLocation> {
        let mut cached = self.database.prepare_cached("SELECT sealed FROM contents WHERE key = ? AND position = ?")?;
        let mut logged = self.database.prepare_cached(
            "SELECT ifnull(entry, raft_index), slot, old_revision FROM changes INDEXED BY by_key
             WHERE key = ? AND position >= ? AND position < ? AND size IS NOT NULL ORDER BY position DESC",
        )?;
        for _ in 0..MAX_UNCHANGED_PUTS_FOLLOWED {
            let (at, next) = (encode_position(timeline, revision, 0), encode_position(timeline, revision + 1, 0));
            let value = cached.query_row((key, at), |row| row.get(0)).optional()?.and_then(|it| self.cipher.open(it));
            if let Some(value) = value.filter(|value| value.len() as u64 >= min_bytes) {
                return Ok(ValueLocation::Cached(value));
            }
            match logged.query_row((key, at, next), |row| row.try_into()).optional()? {
                Some((_, Some(VALUE_UNCHANGED_SLOT), previous)) => revision = previous,
                Some((Some(entry), Some(slot), _)) => {
                    return Ok(ValueLocation::Log(entry, u32::try_from(slot).unwrap_or(u32::MAX)));
                }
                _ => break,
            }
        }
        Ok(ValueLocation::Unindexed(revision))
    }

    /// Whether the index has every change of `part` up to `revision`.
    pub fn has_all_changes(&self, part: &LogPart, revision: u64) -> Result<bool> {
        let start = self.start_position(part)?;
        let mut select = self.database.prepare("SELECT 1 FROM parts WHERE start = ? AND revision >= ?")?;
        Ok(select.exists((start, revision))? && self.newest_evicted_position()? < start)
    }

    /// Adds to `earlier` the last change of each wanted key in `part` up to `revision`.
    ///
    /// Returns the writes whose values are not cached and must be read from the log. Returns `None` if the index lacks
    /// one of the changes, in which case `earlier` must be discarded.
    pub fn last_writes(
        &self,
        part: &LogPart,
        revision: u64,
        is_wanted: &dyn Fn(&[u8]) -> bool,
        earlier: &mut KeysAtRevision,
    ) -> Result<Option<Vec<LoggedWrite>>> {
        let _snapshot = self.database.unchecked_transaction()?;
        if !self.has_all_changes(part, revision)? {
            return Ok(None);
        }
        let (start, mut logged) = (self.start_position(part)?, Vec::new());
        let mut last = self.database.prepare(
            "SELECT position, size, created, lease FROM changes INDEXED BY by_key
             WHERE key = ? AND position >= ? AND position < ? ORDER BY position DESC LIMIT 1",
        )?;
        let mut keys = self.database.prepare("SELECT id, name FROM keys")?;
        let (mut rows, end) = (keys.query([])?, encode_position(decode_position(start).0, revision + 1, 0));
        while let Some(row) = rows.next()? {
            let (id, key): (i64, Vec<u8>) = row.try_into()?;
            if !is_wanted(&key) {
                continue;
            }
            let found = last.query_row((id, start, end), |row| row.try_into()).optional()?;
            let Some((at, size, create_revision, lease)) = found else { continue };
            let (timeline, mod_revision, _) = decode_position(at);
            let facts = KeyValue { create_revision, mod_revision, lease, ..KeyValue::default() };
            let Some(size) = size else {
                earlier.insert_if_absent(KeyValue { key: &key, ..facts })?;
                continue;
            };
            match self.locate_value_by_ids(timeline, id, mod_revision, size)? {
                ValueLocation::Cached(value) => {
                    earlier.insert_if_absent(KeyValue { key: &key, value: &value, ..facts })?;
                }
                ValueLocation::Log(entry, slot) if entry > part.from.index => {
                    logged.push(LoggedWrite { at: (entry, slot), key, size, facts });
                }
                ValueLocation::Log(..) | ValueLocation::Unindexed(_) => return Ok(None),
            }
        }
        Ok(Some(logged))
    }
}
