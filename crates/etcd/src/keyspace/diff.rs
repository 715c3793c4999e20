//! Compares the current keys of two databases, in bounded memory.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    fs::File,
    hash::{BuildHasher, RandomState},
    io::{self, ErrorKind},
    ops::Bound,
};

use super::{KeyValue, ScanControl, TOMBSTONE_BYTES, Tree, classify_read_error, names};
use crate::snapshot_file::Error;

/// The number of keys that fit a hash table of 50 MiB.
const MAX_KEYS: usize = 1_800_000;
const MAX_VALUE_BYTES: usize = 64 << 10;
/// The memory that an entry of a map takes beside its key and value.
const ENTRY_OVERHEAD_BYTES: usize = 96;
/// The state of a key that has no revision in the database.
const UNSEEN: u64 = 0;
/// The state of a key whose newest revision is a deletion. Every higher state is the hash of a value.
const DELETED: u64 = 1;

/// How a key differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Only the second database has the key.
    Added,
    /// The values differ.
    Changed,
    /// Only the first database has the key.
    Removed,
}

/// Selects a page of differences.
#[derive(Debug, Clone, Default)]
pub struct DiffPage {
    /// Only keys with this prefix are compared.
    pub prefix: Vec<u8>,
    /// The [`Diff::next_page_cursor`] of the previous page, or empty.
    pub after: Vec<u8>,
    /// The memory for the listed keys and values. One key is listed whatever its size.
    pub max_bytes: usize,
    /// Whether the values of the listed keys are read too.
    pub with_values: bool,
}

/// The start of a value.
#[derive(Clone, PartialEq, Eq)]
pub struct TruncatedValue {
    /// The size of the whole value.
    pub size: u64,
    /// Up to 64 KiB.
    pub bytes: Vec<u8>,
}

impl fmt::Debug for TruncatedValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes, redacted", self.size)
    }
}

/// One page of differences, with the counts for all pages.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Diff {
    counts: [u64; 3],
    keys: BTreeMap<Vec<u8>, Change>,
    /// For each database, the newest revision of the listed keys. A deletion is `None`.
    values: [BTreeMap<Vec<u8>, Option<TruncatedValue>>; 2],
    /// The page has all differences between these two positions, without those at the positions themselves.
    after: Vec<u8>,
    /// `None` on the last page.
    end: Option<Vec<u8>>,
    /// The memory that a comparison has used for `keys` and `values`.
    bytes: usize,
}

impl Diff {
    /// The number of keys with this change, on all pages.
    pub fn count(&self, change: Change) -> u64 {
        self.counts[change as usize]
    }

    /// The printable names of this page's keys, in key order.
    pub fn keys(&self) -> impl Iterator<Item = (String, Change)> {
        self.keys.iter().map(|(key, change)| (names::escape(key), *change))
    }

    /// The values of [`keys`](Self::keys) in both databases, if they were requested.
    pub fn values(&self) -> impl Iterator<Item = [Option<&TruncatedValue>; 2]> {
        self.keys.keys().map(|key| self.values.each_ref().map(|values| values.get(key)?.as_ref()))
    }

    /// The position after which the next page starts, if there is one.
    pub fn next_page_cursor(&self) -> Option<&[u8]> {
        self.keys.last_key_value().filter(|_| self.end.is_some()).map(|(key, _)| key.as_slice())
    }

    /// Whether this page has the differences that directly follow `after`.
    pub fn covers(&self, after: &[u8]) -> bool {
        self.after.as_slice() <= after && self.next_page_cursor().is_none_or(|last| after < last)
    }

    /// A smaller page, with up to `limit` keys that follow `after`. This page must [cover](Self::covers) that position.
    #[must_use]
    pub fn page(&self, after: &[u8], limit: usize) -> Self {
        let mut following = self.keys.range::<[u8], _>((Bound::Excluded(after), Bound::Unbounded));
        let keys: BTreeMap<Vec<u8>, Change> =
            following.by_ref().take(limit).map(|(key, change)| (key.clone(), *change)).collect();
        let end = following.next().map(|(key, _)| key).or(self.end.as_ref()).cloned();

        let values = self.values.each_ref().map(|values| {
            keys.keys().filter_map(|key| Some((key.clone(), values.get(key)?.clone()))).collect::<BTreeMap<_, _>>()
        });
        Self { counts: self.counts, keys, values, after: after.to_vec(), end, bytes: 0 }
    }

    fn add(&mut self, key: &[u8], change: Change, max_bytes: usize) {
        self.counts[change as usize] += 1;
        let key = names::truncate_key(key).into_owned();
        if key > self.after && self.end.as_ref().is_none_or(|end| key < *end) {
            self.bytes += entry_bytes(&key, None);
            self.keys.insert(key, change);
            self.shrink_to(max_bytes);
        }
    }

    /// Adds the value of a listed key in one database, unless a newer revision has been added.
    fn add_value(&mut self, side: usize, entry: &KeyValue, is_deletion: bool, max_bytes: usize) {
        let key = names::truncate_key(&entry.key);
        if !self.keys.contains_key(&*key) || self.values[side].contains_key(&*key) {
            return;
        }

        let bytes = entry.value[..entry.value.len().min(MAX_VALUE_BYTES)].to_vec();
        let value = (!is_deletion).then_some(TruncatedValue { size: entry.value.len() as u64, bytes });
        self.bytes += entry_bytes(&key, value.as_ref());
        self.values[side].insert(key.into_owned(), value);
        self.shrink_to(max_bytes);
    }

    /// Leaves the last keys to the next page, until this one fits.
    fn shrink_to(&mut self, max_bytes: usize) {
        while self.bytes > max_bytes
            && self.keys.len() > 1
            && let Some((key, _)) = self.keys.pop_last()
        {
            self.bytes -= entry_bytes(&key, None);
            for values in &mut self.values {
                self.bytes -= values.remove(&key).map_or(0, |value| entry_bytes(&key, value.as_ref()));
            }
            self.end = Some(key);
        }
    }
}

fn entry_bytes(key: &[u8], value: Option<&TruncatedValue>) -> usize {
    ENTRY_OVERHEAD_BYTES + key.len() + value.map_or(0, |value| value.bytes.len())
}

/// Lists what changed from the first plain snapshot to the second. Values are compared, not revisions, because a
/// restore between the two starts another history. Blocks.
pub fn diff(files: [&File; 2], page: &DiffPage, control: &ScanControl) -> Result<Diff, Error> {
    diff_with_key_limit(files, page, control, MAX_KEYS)
}

pub(super) fn diff_with_key_limit(
    files: [&File; 2],
    page: &DiffPage,
    control: &ScanControl,
    max_keys: usize,
) -> Result<Diff, Error> {
    let mut comparison = Comparison { files, page, control, hasher: RandomState::new(), partitions: 1, max_keys };
    loop {
        let mut diff = Diff { after: page.after.clone(), ..Diff::default() };
        match (0..comparison.partitions).try_for_each(|partition| comparison.compare_partition(partition, &mut diff)) {
            Err(Error::Input(error)) if error.kind() == ErrorKind::QuotaExceeded => comparison.partitions *= 4,
            Ok(()) if page.with_values && !diff.keys.is_empty() => {
                return Comparison { partitions: 1, ..comparison }.add_values(&mut diff).map(|()| diff);
            }
            result => return result.map(|()| diff),
        }
    }
}

struct Comparison<'a> {
    files: [&'a File; 2],
    page: &'a DiffPage,
    control: &'a ScanControl,
    /// Randomly keyed, so that nobody can write keys or values whose hashes collide.
    hasher: RandomState,
    partitions: u64,
    max_keys: usize,
}

impl Comparison<'_> {
    /// Finds the fingerprints that differ, then reads both files again for their names.
    fn compare_partition(&self, partition: u64, diff: &mut Diff) -> Result<(), Error> {
        let mut states: HashMap<u64, [u64; 2]> = HashMap::new();
        for (side, file) in self.files.into_iter().enumerate() {
            self.walk(file, partition, |fingerprint, entry, is_deletion| {
                let state = &mut states.entry(fingerprint).or_insert([UNSEEN; 2])[side];
                // Revisions come newest first.
                if *state == UNSEEN {
                    *state = if is_deletion { DELETED } else { self.hasher.hash_one(&entry.value).max(DELETED + 1) };
                }
                if states.len() > self.max_keys { Err(ErrorKind::QuotaExceeded.into()) } else { Ok(()) }
            })?;
        }
        states.retain(|_, sides| classify_change(*sides).is_some());
        for file in self.files.into_iter().rev() {
            if states.is_empty() {
                break;
            }
            self.walk(file, partition, |fingerprint, entry, _| {
                if let Some(change) = states.remove(&fingerprint).and_then(classify_change) {
                    diff.add(&entry.key, change, self.page.max_bytes);
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn add_values(&self, diff: &mut Diff) -> Result<(), Error> {
        for (side, file) in self.files.into_iter().enumerate() {
            self.walk(file, 0, |_, entry, is_deletion| {
                diff.add_value(side, entry, is_deletion, self.page.max_bytes);
                Ok(())
            })?;
        }
        Ok(())
    }

    fn walk(
        &self,
        file: &File,
        partition: u64,
        mut visit: impl FnMut(u64, &KeyValue, bool) -> io::Result<()>,
    ) -> Result<(), Error> {
        let mut tree = Tree::open(file, self.control).map_err(classify_read_error)?;
        let keys = tree.buckets().map_err(classify_read_error)?.remove(b"key".as_slice()).ok_or(Error::NotEtcd)?;
        let walked = tree.walk(&keys, &mut |revision, message| {
            let entry = KeyValue::parse(message)?;
            let fingerprint = self.hasher.hash_one(&entry.key);
            // A restore with a revision bump writes an entry without a key.
            if entry.key.is_empty()
                || !entry.key.starts_with(&self.page.prefix)
                || fingerprint % self.partitions != partition
            {
                return Ok(());
            }
            visit(fingerprint, &entry, revision.len() == TOMBSTONE_BYTES)
        });
        walked.map_err(classify_read_error)
    }
}

fn classify_change([first, second]: [u64; 2]) -> Option<Change> {
    match (first > DELETED, second > DELETED) {
        (false, true) => Some(Change::Added),
        (true, false) => Some(Change::Removed),
        (true, true) if first != second => Some(Change::Changed),
        _ => None,
    }
}
