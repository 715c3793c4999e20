//! Fills one large page of keys from many small reads. No I/O. See `docs/design/history.md#bulk-reads`.
//!
//! etcd loads all keys of a read into memory, so reads are small. It also counts the whole range of a read, whatever
//! the limit, so reading "all that is left" each time would take quadratic time. A read therefore ends at a *window*:
//! the end of a prefix of the last key. Windows are nested, and the walk returns to a wider one when the narrowest has
//! no more keys. Finding that out can cost a read, so their number follows the cost of the count that they avoid.

use crate::browse::{FoundKey, KeyPage, KeyRange};

/// The most keys and folders in a page.
pub const MAX_PAGE_KEYS: u32 = 100_000;
/// The last byte of a folder's name.
pub const FOLDER_SEPARATOR: u8 = b'/';

// A page that has a key ends with the read that reaches one of these limits.
const MAX_PAGE_BYTES: usize = 8 << 20;
const MAX_READS: u32 = 1000;
const MAX_COUNTED_KEYS: u64 = 20_000_000;

const MAX_READ_KEYS: usize = 1000;
const TARGET_READ_BYTES: usize = 4 << 20;
/// The keys in the first read with values, whose sizes are not known yet.
const FIRST_READ_VALUES: usize = 8;
/// Reading this many keys of a folder costs about as much as the read that skips the folder.
const KEYS_PER_SKIP: usize = 100;
/// Counting this many keys costs about as much as an empty read.
const COUNTED_KEYS_PER_WINDOW: u64 = 10_000;
/// The most windows that are added at once.
const MAX_NEW_WINDOWS: usize = 32;
/// The longest prefix that forms a window.
const MAX_WINDOW_BYTES: usize = 1024;

/// The state of one page. Pass the response to each [`Self::next_read`] to [`Self::add`].
pub struct Walk {
    /// The first key that was neither read nor skipped.
    from: Vec<u8>,
    /// The end of the range, then the ends of the windows. The narrowest is the last.
    ends: Vec<Vec<u8>>,
    limit: usize,
    with_values: bool,
    folder_offset: Option<usize>,
    /// The number of keys to ask for next.
    read_keys: usize,
    page: KeyPage,
    bytes: usize,
    reads: u32,
    counted: u64,
}

impl Walk {
    /// Starts a page of up to `range.limit` entries at `revision`, or at the current revision if that is 0.
    ///
    /// A key with a separator at or after `folder_offset` is listed only as its folder, which has no value and no
    /// revisions.
    pub fn new(range: KeyRange, folder_offset: Option<usize>, revision: u64) -> Self {
        let mut walk = Self {
            from: range.from.clone(),
            ends: vec![range.to],
            limit: range.limit.clamp(1, MAX_PAGE_KEYS) as usize,
            with_values: range.values,
            folder_offset,
            read_keys: if range.values { FIRST_READ_VALUES } else { KEYS_PER_SKIP },
            page: KeyPage { revision, ..KeyPage::default() },
            bytes: 0,
            reads: 0,
            counted: 0,
        };
        // The range may continue an earlier page, with any number of keys left.
        walk.add_windows(&range.from, range.from.len().saturating_sub(1), MAX_NEW_WINDOWS);
        walk
    }

    /// The revision for the next read. It is 0 until the first response, unless the caller chose one.
    pub fn revision(&self) -> u64 {
        self.page.revision
    }

    /// The range to read next, or `None` if the page is complete.
    pub fn next_read(&self) -> Option<KeyRange> {
        let to = self.ends.last().filter(|_| !self.page.more)?;
        let is_full = self.is_full();
        // A key beyond the page shows whether there is another page.
        let wanted = match self.folder_offset {
            _ if is_full => 1,
            Some(_) => self.read_keys,
            None => self.read_keys.min(self.limit - self.page.keys.len() + 1),
        };

        let limit = u32::try_from(wanted).unwrap_or(1);
        Some(KeyRange { from: self.from.clone(), to: to.clone(), limit, values: self.with_values && !is_full })
    }

    /// Takes the response to [`Self::next_read`].
    pub fn add(&mut self, read: KeyPage) {
        let was_full = self.is_full();
        let listed_before = self.page.keys.len();
        let is_window_finished = !read.more || read.keys.is_empty();
        let largest = read.keys.iter().map(size).max();
        if self.page.revision == 0 {
            self.page.revision = read.revision;
        }
        self.reads += 1;
        self.counted += read.count;

        for found in read.keys {
            let entry = self.to_entry(found);
            if self.page.keys.last().is_some_and(|last| last.key == entry.key) {
                continue;
            }
            if was_full || self.page.keys.len() == self.limit {
                self.page.more = true;
                return;
            }
            self.bytes += size(&entry);
            self.page.keys.push(entry);
        }

        if let Some(largest) = largest {
            self.resize_reads(largest, self.page.keys.len() - listed_before);
            self.advance(if is_window_finished { 0 } else { read.count });
        }
        if is_window_finished && let Some(end) = self.ends.pop() {
            self.from = end.max(std::mem::take(&mut self.from));
        }
        while self.ends.last().is_some_and(|end| !is_before(&self.from, end)) {
            self.ends.pop();
        }
    }

    /// Returns the page. Its `more` is exact, and its `count` is the number of its own entries.
    pub fn finish(self) -> KeyPage {
        KeyPage { count: self.page.keys.len() as u64, ..self.page }
    }

    fn is_full(&self) -> bool {
        let is_costly = self.bytes >= MAX_PAGE_BYTES || self.reads >= MAX_READS || self.counted >= MAX_COUNTED_KEYS;
        self.page.keys.len() >= self.limit || (is_costly && !self.page.keys.is_empty())
    }

    fn to_entry(&self, found: FoundKey) -> FoundKey {
        let Some(folder) = folder_of(&found.key, self.folder_offset) else { return found };
        FoundKey { key: folder.to_vec(), value: Vec::new(), version: 0, create_revision: 0, mod_revision: 0, lease: 0 }
    }

    /// Sizes the next read by the largest key of the last one, and by the number of entries that it added.
    fn resize_reads(&mut self, largest: usize, entries: usize) {
        let fitting = TARGET_READ_BYTES / largest.max(1);
        let useful = if self.folder_offset.is_some() { entries * KEYS_PER_SKIP } else { MAX_READ_KEYS };
        self.read_keys = fitting.min(useful).clamp(1, MAX_READ_KEYS);
    }

    /// Moves behind the last entry. `counted` is the number of keys that etcd would count again without a new window.
    fn advance(&mut self, counted: u64) {
        let Some(last) = self.page.keys.last().map(|last| last.key.clone()) else { return };
        let shared = self.from.iter().zip(&last).take_while(|(one, other)| one == other).count();
        self.from = start_after(&last, self.folder_offset);

        let affordable = usize::try_from(counted / COUNTED_KEYS_PER_WINDOW).unwrap_or(usize::MAX);
        self.add_windows(&last, shared + 1, affordable.min(MAX_NEW_WINDOWS));
    }

    /// Adds up to `most` windows, spread evenly over the prefixes of `key` with up to `longest` bytes.
    fn add_windows(&mut self, key: &[u8], longest: usize, most: usize) {
        let Some(current) = self.ends.last().filter(|_| most > 0) else { return };
        let lengths = 1..=longest.min(key.len()).min(MAX_WINDOW_BYTES);
        let mut windows: Vec<Vec<u8>> = lengths.map(|length| KeyRange::prefix_range_end(&key[..length])).collect();
        windows.retain(|end| self.from < *end && is_before(end, current));

        let step = windows.len().div_ceil(most).max(1);
        let skipped = windows.len().saturating_sub(1) % step;
        self.ends.extend(windows.into_iter().skip(skipped).step_by(step));
    }
}

/// The folder of `key`: its start, up to the first separator at or after `offset`.
pub fn folder_of(key: &[u8], offset: Option<usize>) -> Option<&[u8]> {
    let offset = offset?;
    let separator = key.get(offset..)?.iter().position(|byte| *byte == FOLDER_SEPARATOR)?;
    Some(&key[..=offset + separator])
}

/// The first possible key after an entry of a page, which is a key or a folder.
pub fn start_after(entry: &[u8], folder_offset: Option<usize>) -> Vec<u8> {
    folder_of(entry, folder_offset).map_or_else(|| KeyRange::next_key(entry), KeyRange::prefix_range_end)
}

/// Whether `key` comes before the end of a range.
fn is_before(key: &[u8], end: &[u8]) -> bool {
    end == [0] || key < end
}

fn size(found: &FoundKey) -> usize {
    found.key.len() + found.value.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cost of reading all pages.
    #[derive(Debug, Default)]
    struct Cost {
        pages: u64,
        reads: u64,
        /// The keys that etcd has loaded.
        loaded: u64,
        /// The keys that etcd has counted.
        counted: u64,
    }

    /// etcd's response, for sorted `keys` whose values have `value_bytes`.
    fn read(keys: &[Vec<u8>], value_bytes: usize, range: &KeyRange) -> KeyPage {
        assert!(range.limit > 0 && is_before(&range.from, &range.to), "{range:?}");
        let rest = &keys[keys.partition_point(|key| *key < range.from)..];
        let within = &rest[..rest.partition_point(|key| is_before(key, &range.to))];
        let value = vec![0; if range.values { value_bytes } else { 0 }];
        let found =
            |key| FoundKey { key, value: value.clone(), version: 1, create_revision: 1, mod_revision: 1, lease: 0 };
        let keys: Vec<_> = within.iter().take(range.limit as usize).cloned().map(found).collect();
        KeyPage { more: keys.len() < within.len(), keys, count: within.len() as u64, revision: 7 }
    }

    fn list(keys: &[Vec<u8>], value_bytes: usize, mut range: KeyRange, offset: Option<usize>) -> (Vec<Vec<u8>>, Cost) {
        let (mut listed, mut cost) = (Vec::new(), Cost::default());
        loop {
            let mut walk = Walk::new(range.clone(), offset, 0);
            while let Some(next) = walk.next_read() {
                let response = read(keys, value_bytes, &next);
                cost.reads += 1;
                cost.loaded += response.keys.len() as u64;
                cost.counted += response.count;
                walk.add(response);
            }

            let page = walk.finish();
            assert_eq!(page.revision, 7);
            assert!(page.keys.len() <= range.limit as usize);
            assert!(page.keys.iter().map(size).sum::<usize>() <= MAX_PAGE_BYTES + TARGET_READ_BYTES);
            assert!(cost.pages == 0 || !page.keys.is_empty(), "the previous page promised more");
            cost.pages += 1;
            listed.extend(page.keys.into_iter().map(|entry| entry.key));
            if !page.more {
                return (listed, cost);
            }
            range.from = start_after(listed.last().unwrap(), offset);
        }
    }

    fn sorted_keys(count: u32, shape: fn(u32) -> String) -> Vec<Vec<u8>> {
        let mut keys: Vec<_> = (0..count).map(|number| shape(number).into_bytes()).collect();
        keys.sort();
        keys
    }

    fn in_folders(number: u32) -> String {
        format!("/d/team-{}/web-frontend-{number:07}", number % 97)
    }

    #[test]
    fn every_key_and_folder_is_listed_once() {
        let mut keys = vec![Vec::new()];
        for parent in 0..341 {
            keys.extend([0, b'/', b'0', 0xff].map(|byte| [&keys[parent][..], &[byte]].concat()));
        }
        keys.remove(0);
        keys.sort();

        for prefix in [&b""[..], b"/", b"0/", b"\xff", b"0\xff", b"none"] {
            for offset in [None, Some(prefix.len())] {
                let selected = keys.iter().filter(|key| key.starts_with(prefix));
                let mut expected: Vec<_> = selected.map(|key| folder_of(key, offset).unwrap_or(key).to_vec()).collect();
                expected.dedup();
                for limit in [1, 7, 101, MAX_PAGE_KEYS] {
                    let range = KeyRange::page(prefix.to_vec(), None, limit);
                    assert_eq!(list(&keys, 0, range, offset).0, expected, "{prefix:?} {offset:?} {limit}");
                }
            }
        }
    }

    #[test]
    fn one_key_takes_one_read() {
        let keys = [b"/a/b".to_vec(), b"/a/b\0".to_vec()];
        let (listed, cost) = list(&keys, 1, KeyRange::single_key(keys[0].clone()), None);
        assert_eq!((listed.as_slice(), cost.reads), (&keys[..1], 1));
    }

    #[test]
    fn cost_grows_with_the_keys_and_not_with_their_square() {
        let shapes: [fn(u32) -> String; 3] = [
            |number| format!("/d/{number}"),
            |number| format!("/d/{:08x}", number.wrapping_mul(2_654_435_761)),
            in_folders,
        ];
        for shape in shapes {
            let keys = sorted_keys(200_000, shape);
            let (listed, cost) = list(&keys, 0, KeyRange::page(b"/d/".to_vec(), None, MAX_PAGE_KEYS), None);
            assert_eq!(listed, keys, "keys like {}", shape(1));
            // Without windows, 200 reads would count all keys 100 times.
            assert!(cost.pages == 2 && cost.reads < 600 && cost.counted < 30 * 200_000, "{cost:?}");
        }
    }

    #[test]
    fn large_folders_are_skipped_and_small_ones_are_read_together() {
        let range = KeyRange::page(b"/d/".to_vec(), None, MAX_PAGE_KEYS);
        let (listed, cost) = list(&sorted_keys(100_000, in_folders), 0, range.clone(), Some(3));
        assert_eq!((listed.len(), cost.pages), (97, 1));
        assert!(cost.reads < 200 && cost.loaded < 10_000 && cost.counted < 15 * 100_000, "{cost:?}");

        let small = sorted_keys(9000, |number| format!("/d/{}/{number}", number / 3));
        let (listed, cost) = list(&small, 0, range, Some(3));
        assert_eq!((listed.len(), cost.reads), (3000, 10));
    }

    #[test]
    fn large_values_end_a_page_early() {
        let keys = sorted_keys(40, |number| format!("/d/{number}"));
        let range = KeyRange { values: true, ..KeyRange::page(b"/d/".to_vec(), None, MAX_PAGE_KEYS) };
        let (listed, cost) = list(&keys, 1 << 20, range, None);
        assert_eq!(listed, keys);
        assert!(cost.pages >= 4, "{cost:?}");
    }
}
