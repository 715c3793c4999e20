//! Walks the buckets of a bbolt file from the last entry to the first.

use std::{collections::BTreeMap, fs::File, io, os::unix::fs::FileExt, sync::atomic::Ordering};

use super::Control;
use crate::{
    bolt::page::{
        BRANCH, BUCKET, BUCKET_HEADER, LEAF, MAX_DEPTH, MAX_PAGE, Meta, broken, children, element, header, meta,
        u16_at, u64_at,
    },
    snapshot_file::Error,
};

/// etcd has about a dozen buckets.
const MAX_BUCKETS: usize = 64;
/// A leaf holds up to four values of any size. This allows values of 64 MiB, far above etcd's request limit.
const MAX_NODE_BYTES: u64 = 256 << 20;
/// Neighbouring leaves are read with one system call, up to this many pages.
const RUN_PAGES: u32 = 64;
/// The largest distance between two leaves of such a run, in pages.
const GAP_PAGES: u32 = 4;

/// Takes the key and the value of an entry.
type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> io::Result<()> + 'a;
/// The same, with the entry's flags first.
type VisitFlagged<'a> = dyn FnMut(u32, &[u8], &[u8]) -> io::Result<()> + 'a;

pub(super) struct Tree<'a> {
    file: &'a File,
    control: &'a Control,
    meta: Meta,
    /// The pages that were reached so far. A valid file has each page once, so this also ends a cycle.
    pub(super) visited: u64,
    /// Holds the pages `loaded` at its start.
    buffer: Vec<u8>,
    loaded: std::ops::Range<u64>,
}

impl<'a> Tree<'a> {
    pub(super) fn open(file: &'a File, control: &'a Control) -> Result<Self, Error> {
        let length = file.metadata().map_err(Error::Input)?.len();
        let mut start = vec![0; usize::try_from(length).unwrap_or(usize::MAX).min(2 * MAX_PAGE)];
        file.read_exact_at(&mut start, 0).map_err(Error::Input)?;
        let first = meta(&start, 0).ok_or_else(|| Error::Damaged("its first page is corrupt".to_owned()))?;
        let meta =
            meta(&start, first.page_size).filter(|second| second.transaction > first.transaction).unwrap_or(first);
        let tree = Self { file, control, meta, visited: 2, buffer: Vec::new(), loaded: 0..0 };
        if tree.bytes() > length { Err(Error::Truncated) } else { Ok(tree) }
    }

    fn page_bytes(&self) -> u64 {
        self.meta.page_size as u64
    }

    pub(super) fn bytes(&self) -> u64 {
        self.meta.pages.saturating_mul(self.page_bytes())
    }

    /// The free space, once every bucket has been walked.
    pub(super) fn unvisited_bytes(&self) -> u64 {
        self.meta.pages.saturating_sub(self.visited) * self.page_bytes()
    }

    /// The header of each bucket, by name.
    pub(super) fn buckets(&mut self) -> io::Result<BTreeMap<Vec<u8>, Vec<u8>>> {
        let (mut buckets, page_size) = (BTreeMap::new(), self.meta.page_size);
        self.descend(self.meta.root, 0, &mut |flags, name, bucket| {
            if buckets.len() == MAX_BUCKETS || name.len() + bucket.len() > page_size {
                return Err(broken());
            }
            if flags & BUCKET != 0 {
                buckets.insert(name.to_vec(), bucket.to_vec());
            }
            Ok(())
        })?;
        Ok(buckets)
    }

    /// Visits the entries of a bucket in descending order.
    pub(super) fn walk(&mut self, bucket: &[u8], visit: &mut Visit<'_>) -> io::Result<()> {
        let visit: &mut VisitFlagged<'_> = &mut |_, key, value| visit(key, value);
        match u64_at(bucket, 0)? {
            0 => leaf(bucket.get(BUCKET_HEADER..).ok_or_else(broken)?, visit),
            root => self.descend(u32::try_from(root).map_err(|_| broken())?, 0, visit),
        }
    }

    fn descend(&mut self, page: u32, depth: usize, visit: &mut VisitFlagged<'_>) -> io::Result<()> {
        if self.control.is_cancelled.load(Ordering::Relaxed) {
            return Err(io::Error::other("the analysis was cancelled"));
        }
        let first = u64::from(page);
        let (flags, overflow) = header(self.read(first, first + 1)?, page)?;
        let pages = u64::from(overflow) + 1;
        self.visited += pages;
        if self.visited > self.meta.pages || depth > MAX_DEPTH {
            return Err(broken());
        }
        self.control.read_bytes.store(self.visited * self.page_bytes(), Ordering::Relaxed);
        let node = self.read(first, first + pages)?;
        match flags {
            LEAF => leaf(node, visit),
            BRANCH => {
                let children = children(node)?;
                for end in (1..=children.len()).rev() {
                    self.read_ahead(&children[..end])?;
                    self.descend(children[end - 1], depth + 1, visit)?;
                }
                Ok(())
            }
            _ => Err(broken()),
        }
    }

    /// Loads the last of `pages` with the neighbours before it. The kernel does not read ahead backwards.
    fn read_ahead(&mut self, pages: &[u32]) -> io::Result<()> {
        let Some(&last) = pages.last().filter(|last| !self.loaded.contains(&u64::from(**last))) else { return Ok(()) };
        let mut first = last;
        for &page in pages.iter().rev().skip(1) {
            if page >= first || first - page > GAP_PAGES || last - page > RUN_PAGES {
                break;
            }
            first = page;
        }
        self.read(first.into(), u64::from(last) + 1).map(drop)
    }

    /// Returns the pages from `first` up to `end`.
    fn read(&mut self, first: u64, end: u64) -> io::Result<&[u8]> {
        let page_bytes = self.page_bytes();
        let bytes = |pages: u64| usize::try_from(pages * page_bytes).map_err(|_| broken());
        if end > self.meta.pages || (end - first) * page_bytes > MAX_NODE_BYTES {
            return Err(broken());
        }
        if first < self.loaded.start || end > self.loaded.end {
            // A leaf that overflows the end of a run must not evict the rest of the run.
            let kept = if self.loaded.contains(&first) { self.loaded.clone() } else { first..first };
            let (from, to) = (bytes(kept.end - kept.start)?, bytes(end - kept.start)?);
            if to as u64 > 2 * MAX_NODE_BYTES {
                return Err(broken());
            }
            if self.buffer.len() < to {
                self.buffer.resize(to, 0);
            }
            self.file.read_exact_at(&mut self.buffer[from..to], kept.end * page_bytes)?;
            self.loaded = kept.start..end;
        }
        Ok(&self.buffer[bytes(first - self.loaded.start)?..bytes(end - self.loaded.start)?])
    }
}

fn leaf(page: &[u8], visit: &mut VisitFlagged<'_>) -> io::Result<()> {
    let mut end = page.len();
    for n in (0..usize::from(u16_at(page, 10)?)).rev() {
        let entry = element(page, n)?;
        // Overlapping entries would let a small file cause unbounded work.
        if entry.next > end {
            return Err(broken());
        }
        end = entry.start;
        visit(entry.flags, entry.key, entry.value)?;
    }
    Ok(())
}
