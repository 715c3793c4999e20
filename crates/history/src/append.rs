//! Adds changes to an index.

use std::collections::HashMap;

use cetcd_kube_storage::{layout::Roots, name::Name};
use rusqlite::{OptionalExtension, Transaction, params};

use crate::{
    Effect, Error, Index, LogPart, Origin, Point, Result, ValueLogPosition, ValueTraits,
    effects::ValueSummary,
    heads::{Head, Heads},
    index::{MIN_POSITION, Position, decode_position, encode_position},
    is_routine,
    rows::Action,
    values::VALUE_UNCHANGED_SLOT,
};

/// The free disk space is checked after this many appended bytes.
const SPACE_CHECK_INTERVAL_BYTES: usize = 4 << 20;

/// A transaction that adds changes in their order. Dropping it without a commit discards them.
pub struct Appender<'a> {
    index: &'a Index,
    transaction: Transaction<'a>,
    start: Position,
    pub(crate) heads: Heads<'a>,
    /// Whether this is the newest part. Older parts must not evict newer values from the cache.
    is_newest: bool,
    /// Routine changes up to this position have been dropped for lack of space.
    thinned: Position,
    roots: Roots,
    /// A cache of the keys seen since the last disk space check: each key's ID, and whether its name is routine.
    keys: HashMap<Vec<u8>, (i64, bool)>,
    /// The position and the time of the last appended change.
    last: Option<(Position, i64)>,
    /// The value of `last` when the current trial began.
    before_trial: Option<(Position, i64)>,
    is_trial: bool,
    unchecked: usize,
}

impl Index {
    /// Starts a transaction that adds changes to a part. The part must have been passed to `register_parts`.
    pub fn appender(&self, part: &LogPart) -> Result<Appender<'_>> {
        let (transaction, start) = (self.begin()?, self.start_position(part)?);
        let select = "SELECT ifnull(heads, 0), start = (SELECT max(start) FROM parts) FROM parts WHERE start = ?";
        let row = transaction.query_row(select, [start], |row| row.try_into());
        let (set, is_newest) = row.optional()?.ok_or(Error::Moved)?;
        Ok(Appender {
            index: self,
            transaction,
            start,
            heads: Heads::new(self, set),
            is_newest,
            thinned: self.newest_evicted_position()?,
            roots: Roots::default(),
            keys: HashMap::new(),
            last: None,
            before_trial: None,
            is_trial: false,
            unchecked: 0,
        })
    }
}

impl Appender<'_> {
    /// Fails unless the part is indexed exactly up to `revision`. Another job may have advanced the part, or deleted
    /// the index.
    pub(crate) fn require_indexed_to(&self, revision: u64) -> Result<()> {
        let select = "SELECT 1 FROM parts WHERE start = ? AND revision = ? AND heads IS NOT NULL";
        self.transaction.query_row(select, (self.start, revision), |_| Ok(())).optional()?.ok_or(Error::Moved)
    }

    /// Writes or deletes a key. Returns the effect, which the caller appends, and the replaced state.
    pub(crate) fn apply(
        &mut self,
        (revision, sub): (u64, u32),
        key: Vec<u8>,
        put: Option<(ValueSummary, i64)>,
    ) -> Result<(Effect, Option<Head>)> {
        let old = self.heads.get(&key)?;
        let was_permanent = old.is_some_and(|old| old.lease == 0 || old.was_permanent);
        let new = put.as_ref().map(|&(ValueSummary { size, hash, traits, .. }, lease)| {
            let (version, created) = old.map_or((1, revision), |old| (old.version + 1, old.created));
            Head { version, created, written: revision, lease, was_permanent, size, hash, traits }
        });
        self.heads.set(&key, new, old.is_some())?;
        let traits = |head: Option<Head>| head.map_or_default(|head| head.traits);
        let is_kept = new.zip(old).is_some_and(|(new, old)| new.hash == old.hash);
        let effect = Effect {
            revision,
            sub,
            key,
            lease: new.or(old).map_or(0, |head| head.lease),
            was_permanent,
            is_unchanged: is_kept && new.map(|new| new.lease) == old.map(|old| old.lease),
            created: new.map_or(0, |new| new.created),
            size: new.map(|new| new.size),
            previous_size: old.map(|old| old.size),
            previous_revision: old.map_or(0, |old| old.written),
            traits: [traits(new), traits(old)],
            values: [put.and_then(|(value, _)| value.start), None],
            logged: if is_kept { ValueLogPosition::Kept } else { ValueLogPosition::Unknown },
        };
        Ok((effect, old))
    }

    /// Adds a change.
    pub fn append(&mut self, effect: &Effect, origin: &Origin) -> Result<()> {
        let (timeline, [new, old]) = (decode_position(self.start).0, effect.traits);
        let (at, time) = (encode_position(timeline, effect.revision, effect.sub), origin.time.as_millisecond());
        let is_routine_of_lease = effect.is_routine_lease_change(origin.cause);
        if is_routine_of_lease && at <= self.thinned {
            return Ok(());
        }
        let (key, has_routine_name) = self.intern_key(&effect.key)?;
        // Deletions of Pods do not count as routine here, because the grouping of writes uses them to find the deletion
        // that caused them.
        let is_update = effect.size.is_some() && new.is_marked_for_deletion() != Some(true) && !effect.is_manual_put();
        let is_routine = is_routine_of_lease || (is_update && (has_routine_name || new.is_transient()));
        if is_routine && at <= self.thinned && effect.previous_size.is_some() {
            return Ok(());
        }
        let (entry, slot) = match effect.logged {
            ValueLogPosition::Unknown => (None, None),
            ValueLogPosition::Kept => (None, Some(VALUE_UNCHANGED_SLOT)),
            ValueLogPosition::Put(entry, slot) => ((origin.index != Some(entry)).then_some(entry), Some(slot.into())),
        };
        // Escaped user names contain no spaces, so a space can separate them.
        let (users, uncertainty) = (origin.users.join(" "), time - origin.not_before.as_millisecond());
        let Effect { lease, size, previous_size, previous_revision, created, .. } = effect;
        let insert = "REPLACE INTO changes VALUES (?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?)";
        // Only the default root is known here. Objects under other roots stay notable, and queries filter them.
        let is_object =
            (new.is_object() || old.is_object()) && !is_routine && self.roots.split_key(&effect.key).is_some();
        let is_notable = !is_routine && (!is_object || Action::for_object(effect).is_some());
        let encode = |traits: ValueTraits, revision| {
            if is_notable { traits.encode(&self.index.cipher, &effect.key, revision) } else { traits.encode_flags() }
        };
        self.transaction.prepare_cached(insert)?.execute(params![
            at,
            key,
            time,
            uncertainty,
            origin.index,
            origin.cause as u8,
            users,
            lease,
            size,
            previous_size,
            previous_revision,
            created,
            encode(new, effect.revision),
            encode(old, *previous_revision),
            is_routine,
            entry,
            slot,
            size.is_none() || effect.marks_for_deletion(),
            is_notable,
            effect.was_permanent,
            effect.is_unchanged
        ])?;
        self.record_time(at, time)?;
        if let Some(value) = &effect.values[0]
            && ((self.is_newest && !is_routine) || effect.logged == ValueLogPosition::Unknown)
        {
            self.index.cache_value(timeline, effect.revision, key, value)?;
            self.unchecked += value.len();
        }
        self.unchecked += 100 + effect.key.len();
        if self.unchecked > SPACE_CHECK_INTERVAL_BYTES {
            self.unchecked = 0;
            self.keys.clear();
            self.index.require_room()?;
        }
        Ok(())
    }

    fn record_time(&mut self, at: Position, time: i64) -> Result<()> {
        let last = self.last.replace((at, time)).map(|(_, time)| time);
        if last != Some(time) {
            self.transaction.prepare_cached("INSERT OR IGNORE INTO moments VALUES (?, ?)")?.execute((time, at))?;
            let before = if last.is_some() { last } else { self.index.last_time(MIN_POSITION..at)? };
            if before.is_some_and(|before| before > time) {
                self.transaction.execute("INSERT OR IGNORE INTO falls VALUES (?)", [at])?;
            }
        }
        Ok(())
    }

    fn intern_key(&mut self, name: &[u8]) -> Result<(i64, bool)> {
        if let Some(known) = self.keys.get(name) {
            return Ok(*known);
        }
        let id = match self.index.key_id(name)? {
            Some(id) => id,
            None => self.transaction.prepare_cached("INSERT INTO keys (name) VALUES (?)")?.insert([name])?,
        };
        let known = (id, is_routine(0, Name::from_key(&self.roots, name).as_ref()));
        self.keys.insert(name.to_vec(), known);
        Ok(known)
    }

    /// Starts a trial, unless one is open. The changes appended during a trial can be rolled back.
    pub(crate) fn begin_trial(&mut self) -> Result<()> {
        if !std::mem::replace(&mut self.is_trial, true) {
            self.heads.flush()?;
            self.before_trial = self.last;
            self.transaction.prepare_cached("SAVEPOINT trial")?.execute([])?;
        }
        Ok(())
    }

    /// Keeps or discards the changes of the open trial, if there is one.
    pub(crate) fn end_trial(&mut self, is_kept: bool) -> Result<()> {
        if std::mem::take(&mut self.is_trial) {
            if !is_kept {
                self.transaction.execute_batch("ROLLBACK TO trial")?;
                self.heads.discard();
                self.keys.clear();
                self.last = self.before_trial;
            }
            self.transaction.prepare_cached("RELEASE trial")?.execute([])?;
        }
        Ok(())
    }

    /// Stores the changes together with the point from which indexing continues.
    pub fn commit(mut self, reached: Point) -> Result<()> {
        self.heads.flush()?;
        if let Some(last) = self.last {
            // If a later part was indexed first, record whether the time goes backwards at the boundary.
            let insert = "INSERT OR IGNORE INTO falls SELECT position
                FROM (SELECT position, time FROM changes WHERE position > ? ORDER BY position LIMIT 1) WHERE time < ?";
            self.transaction.execute(insert, last)?;
        }
        let update = "UPDATE parts SET to_time = ?1, time = ?1, raft_index = ?2, revision = ?3 WHERE start = ?4";
        self.transaction
            .execute(update, (reached.time.as_millisecond(), reached.index, reached.revision, self.start))?;
        self.index.enforce_size_limit()?;
        Ok(self.transaction.commit()?)
    }
}
