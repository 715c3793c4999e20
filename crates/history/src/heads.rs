//! Tracks the *head* of every key: its metadata, without the value, at the point up to which a part is indexed.

use std::{collections::BTreeMap, fs::File, io};

use cetcd_etcd::keyspace::{ScanControl, visit_revisions};
use cetcd_wal::messages;
use rusqlite::{OptionalExtension, params};

use crate::{Index, LogPart, Result, ValueTraits, effects::ValueSummary, request::KeyState};

/// The number of changed heads held in memory before a flush, and of keys listed in one query.
const BATCH_SIZE: usize = 4096;

/// The metadata of an existing key.
#[derive(Clone, Copy)]
pub(crate) struct Head {
    pub version: u64,
    pub created: u64,
    pub written: u64,
    pub lease: i64,
    /// Whether the key had no lease at some time before its last write. A base snapshot does not record this.
    pub was_permanent: bool,
    pub size: u64,
    pub hash: i64,
    pub traits: ValueTraits,
}

impl Head {
    pub fn state(self) -> KeyState {
        [self.version.cast_signed(), self.created.cast_signed(), self.written.cast_signed(), self.hash, self.lease]
    }

    pub fn value(self) -> ValueSummary {
        ValueSummary { size: self.size, hash: self.hash, traits: self.traits, start: None }
    }
}

/// The approximate space that the head of a key takes.
fn estimated_head_bytes(key: &[u8]) -> i64 {
    (64 + key.len() as u64 * 3 / 2).cast_signed()
}

/// The keys that one operation deletes.
#[derive(Clone, Copy)]
pub(crate) enum DeletionScope<'a> {
    /// A key and a `range_end`, as in etcd's requests.
    Range(&'a [u8], &'a [u8]),
    Lease(i64),
}

/// One set of heads. Changes wait in memory until [`Self::flush`].
pub(crate) struct Heads<'a> {
    index: &'a Index,
    set: i64,
    /// Sorted, so that a flush visits each page of the table once.
    changed: BTreeMap<Vec<u8>, Option<Head>>,
    growth: i64,
}

impl<'a> Heads<'a> {
    pub fn new(index: &'a Index, set: i64) -> Self {
        Self { index, set, changed: BTreeMap::new(), growth: 0 }
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Head>> {
        if let Some(head) = self.changed.get(key) {
            return Ok(*head);
        }
        let mut select = self.index.database.prepare_cached(
            "SELECT version, created, written, lease, was_permanent, size, hash, traits FROM heads
             WHERE owner = ? AND name = ?",
        )?;
        let row = select.query_row((self.set, key), |row| row.try_into()).optional()?;
        Ok(row.map(|(version, created, written, lease, was_permanent, size, hash, traits)| {
            let traits: Vec<u8> = traits;
            let hash = self.index.cipher.mask_hash(hash, key, written);
            Head {
                version,
                created,
                written,
                lease,
                was_permanent,
                size,
                hash,
                traits: ValueTraits::decode(&traits, &self.index.cipher, key, written),
            }
        }))
    }

    pub fn set(&mut self, key: &[u8], head: Option<Head>, existed: bool) -> Result<()> {
        self.growth += (i64::from(head.is_some()) - i64::from(existed)) * estimated_head_bytes(key);
        self.changed.insert(key.to_vec(), head);
        if self.changed.len() >= BATCH_SIZE { self.flush() } else { Ok(()) }
    }

    /// Returns the first keys of `group`, sorted, up to one batch.
    pub fn first_keys_in(&mut self, group: DeletionScope<'_>) -> Result<Vec<Vec<u8>>> {
        let set = self.set;
        let (condition, values) = match &group {
            DeletionScope::Range(key, []) => return Ok(self.get(key)?.map(|_| key.to_vec()).into_iter().collect()),
            DeletionScope::Range(key, [0]) => ("WHERE name >= ?", params![*key, set].to_vec()),
            DeletionScope::Range(key, end) => ("WHERE name >= ? AND name < ?", params![*key, *end, set].to_vec()),
            DeletionScope::Lease(lease) => {
                ("INDEXED BY leased WHERE lease <> 0 AND lease = ?", params![*lease, set].to_vec())
            }
        };
        self.flush()?;
        let select = format!("SELECT name FROM heads {condition} AND owner = ? ORDER BY name LIMIT {BATCH_SIZE}");
        let mut select = self.index.database.prepare_cached(&select)?;
        Ok(select.query_map(&*values, |row| row.get(0))?.collect::<Result<_, _>>()?)
    }

    pub fn flush(&mut self) -> Result<()> {
        let Index { database, cipher, .. } = self.index;
        let mut replace = database.prepare_cached("REPLACE INTO heads VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)")?;
        let mut delete = database.prepare_cached("DELETE FROM heads WHERE owner = ? AND name = ?")?;
        for (key, head) in std::mem::take(&mut self.changed) {
            match head {
                None => delete.execute((self.set, key))?,
                Some(Head { version, created, written, lease, was_permanent, size, hash, traits }) => {
                    let hash = cipher.mask_hash(hash, &key, written);
                    let traits = traits.encode(cipher, &key, written);
                    replace.execute((
                        self.set,
                        key,
                        version,
                        created,
                        written,
                        lease,
                        was_permanent,
                        size,
                        hash,
                        traits,
                    ))?
                }
            };
        }
        if self.growth != 0 {
            let mut grow = database.prepare_cached("UPDATE sets SET bytes = bytes + ? WHERE id = ?")?;
            grow.execute((std::mem::take(&mut self.growth), self.set))?;
            self.index.require_room()?;
        }
        Ok(())
    }

    /// Drops the changes that were not flushed.
    pub fn discard(&mut self) {
        self.changed.clear();
        self.growth = 0;
    }
}

impl Index {
    /// Loads a part's heads from its base, unless the part already has them. Indexing then starts at that base.
    pub fn load_heads_from_base(&self, part: &LogPart, base: &File, control: &ScanControl) -> Result<()> {
        self.load_heads_with(part, |heads| {
            Ok(visit_revisions(base, control, &mut |found| {
                let stored = messages::KeyValue::parse(found.message)?;
                // Revisions come newest first, so the first one of a key counts.
                if heads.get(&stored.key).map_err(io::Error::other)?.is_some() {
                    return Ok(());
                }
                let ValueSummary { size, hash, traits, .. } = ValueSummary::new(&stored.key, &stored.value, false);
                let version = if found.is_tombstone { 0 } else { stored.version };
                let (created, written, lease) = (stored.create_revision, found.main, stored.lease);
                let head = Head { version, created, written, lease, was_permanent: false, size, hash, traits };
                // A tombstone is removed at the end, so it must not count as growth.
                heads.set(&stored.key, Some(head), found.is_tombstone).map_err(io::Error::other)
            })?)
        })
    }

    pub(crate) fn load_heads_with(
        &self,
        part: &LogPart,
        fill: impl FnOnce(&mut Heads<'_>) -> Result<()>,
    ) -> Result<()> {
        let transaction = self.begin()?;
        let set = transaction.prepare("INSERT INTO sets (bytes) VALUES (0)")?.insert([])?;
        let update = "UPDATE parts SET heads = ?, raft_index = ?, revision = ?, time = from_time
                      WHERE start = ? AND heads IS NULL";
        if transaction.execute(update, (set, part.from.index, part.from.revision, self.start_position(part)?))? == 0 {
            return Ok(());
        }
        let mut heads = Heads::new(self, set);
        fill(&mut heads)?;
        heads.flush()?;
        transaction.execute("DELETE FROM heads WHERE owner = ? AND version = 0", [set])?;
        Ok(transaction.commit()?)
    }
}
