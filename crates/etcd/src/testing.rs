//! Builds synthetic databases in etcd's format, for tests and for the simulation.

use sha2::{Digest, Sha256};

const PAGE_BYTES: usize = 4096;
const META_PAGE_FLAG: u16 = 0x04;
const BRANCH_PAGE_FLAG: u16 = 0x01;
const LEAF_PAGE_FLAG: u16 = 0x02;
const FREELIST_PAGE_FLAG: u16 = 0x10;
const BUCKET_ELEMENT_FLAG: u32 = 0x01;

/// Keys and values.
pub type Entries = Vec<(Vec<u8>, Vec<u8>)>;

/// The contents of a synthetic database.
#[derive(Debug, Clone, Default)]
pub struct Database {
    /// The main revision and value of each entry of the bucket `key`, in ascending order.
    pub keys: Vec<(i64, Vec<u8>)>,
    /// The revision of the last compaction, or 0.
    pub compacted: i64,
    /// The other buckets with their entries, both in order. They must be small.
    pub others: Vec<(&'static str, Entries)>,
}

impl Database {
    /// The database's file.
    pub fn file(&self) -> Vec<u8> {
        let mut pages = vec![vec![0; PAGE_BYTES], vec![0; PAGE_BYTES], page(2, FREELIST_PAGE_FLAG, 0, PAGE_BYTES, &[])];
        // A free page that still looks like a leaf in use.
        let stale = leaf(3, &[(revision_key(1), b"long gone".to_vec(), 0)]);
        pages.push(stale);

        let keys: Entries = self.keys.iter().map(|(main, value)| (revision_key(*main), value.clone())).collect();
        let root = write_bucket_pages(&mut pages, &keys);
        let mut buckets = vec![(b"key".to_vec(), bucket_header(root), BUCKET_ELEMENT_FLAG)];
        if self.compacted > 0 {
            let entries = vec![
                (b"finishedCompactRev".to_vec(), revision_key(self.compacted)),
                (b"scheduledCompactRev".to_vec(), revision_key(self.compacted)),
            ];
            buckets.push((b"meta".to_vec(), inline_bucket(&entries), BUCKET_ELEMENT_FLAG));
        }
        for (name, entries) in &self.others {
            buckets.push((name.as_bytes().to_vec(), inline_bucket(entries), BUCKET_ELEMENT_FLAG));
        }
        buckets.sort();
        let number = page_count(&pages);
        pages.push(leaf(number, &buckets));
        let end = page_count(&pages);
        for transaction in [0, 1] {
            pages[transaction] = meta(transaction as u64, number, end);
        }
        pages.concat()
    }

    /// The snapshot that a member would send: the file followed by its SHA-256.
    pub fn snapshot(&self) -> Vec<u8> {
        let mut bytes = self.file();
        let hash = Sha256::digest(&bytes);
        bytes.extend_from_slice(&hash);
        bytes
    }
}

/// Generates a snapshot with `leaves` leaf pages of 4 KiB, each with one incompressible entry, followed by its SHA-256.
///
/// The pages are generated lazily, so a large snapshot takes little memory.
pub fn large_snapshot_pages(leaves: u32) -> impl Iterator<Item = Vec<u8>> + Send + 'static {
    const FIRST_LEAF_PAGE: u64 = 3;
    let level: Vec<_> =
        (0..u64::from(leaves)).map(|n| (revision_key(2 + n.cast_signed()), FIRST_LEAF_PAGE + n)).collect();
    let mut upper = Vec::new();
    let root = write_branch_pages(&mut upper, level, FIRST_LEAF_PAGE + u64::from(leaves));
    let number = FIRST_LEAF_PAGE + u64::from(leaves) + upper.len() as u64;
    upper.push(leaf(number, &[(b"key".to_vec(), bucket_header(root), BUCKET_ELEMENT_FLAG)]));
    let lower =
        [meta(0, number, number + 1), meta(1, number, number + 1), page(2, FREELIST_PAGE_FLAG, 0, PAGE_BYTES, &[])];
    let mut state = 1_u64;
    let leaves = (0..u64::from(leaves)).map(move |n| {
        let mut value = Vec::with_capacity(4000);
        while value.len() < 4000 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            value.extend_from_slice(&state.to_be_bytes()[..4]);
        }
        leaf(FIRST_LEAF_PAGE + n, &[(revision_key(2 + n.cast_signed()), value, 0)])
    });
    let mut hash = Some(Sha256::new());
    let mut pages = lower.into_iter().chain(leaves).chain(upper);
    std::iter::from_fn(move || {
        if let Some(page) = pages.next() {
            hash.as_mut().expect("taken at the end").update(&page);
            return Some(page);
        }
        Some(hash.take()?.finalize().to_vec())
    })
}

/// A key of the bucket `key`.
fn revision_key(main: i64) -> Vec<u8> {
    [main.to_be_bytes().as_slice(), b"_", &0_i64.to_be_bytes()].concat()
}

fn page_count(pages: &[Vec<u8>]) -> u64 {
    pages.iter().map(|page| (page.len() / PAGE_BYTES) as u64).sum()
}

/// Writes the leaf and branch pages of a bucket, and returns its root page.
fn write_bucket_pages(pages: &mut Vec<Vec<u8>>, entries: &Entries) -> u64 {
    let mut level: Vec<(Vec<u8>, u64)> = Vec::new();
    let mut rest = entries.as_slice();
    loop {
        let mut bytes = 0;
        let fits = rest.iter().take_while(|(key, value)| {
            bytes += 16 + key.len() + value.len();
            bytes <= PAGE_BYTES - 16
        });
        let count = fits.count().max(1).min(rest.len());
        let (now, later) = rest.split_at(count);
        let number = page_count(pages);
        let elements: Vec<_> = now.iter().map(|(key, value)| (key.clone(), value.clone(), 0)).collect();
        pages.push(leaf(number, &elements));
        level.push((now.first().map_or_default(|(key, _)| key.clone()), number));
        rest = later;
        if rest.is_empty() {
            break;
        }
    }
    let next = page_count(pages);
    write_branch_pages(pages, level, next)
}

/// Writes the branch pages above `level`, starting at page number `next`, and returns the root page.
fn write_branch_pages(pages: &mut Vec<Vec<u8>>, mut level: Vec<(Vec<u8>, u64)>, mut next: u64) -> u64 {
    while level.len() > 1 {
        level = level
            .chunks(64)
            .map(|children| {
                pages.push(branch(next, children));
                next += 1;
                (children[0].0.clone(), next - 1)
            })
            .collect();
    }
    level[0].1
}

fn bucket_header(root: u64) -> Vec<u8> {
    [root.to_le_bytes(), [0; 8]].concat()
}

fn inline_bucket(entries: &Entries) -> Vec<u8> {
    let elements: Vec<_> = entries.iter().map(|(key, value)| (key.clone(), value.clone(), 0)).collect();
    let (head, data) = leaf_parts(&elements);
    [[0; 16].as_slice(), &header(0, LEAF_PAGE_FLAG, entries.len(), 0), &head, &data].concat()
}

fn leaf(number: u64, elements: &[(Vec<u8>, Vec<u8>, u32)]) -> Vec<u8> {
    let (head, data) = leaf_parts(elements);
    let body = [head, data].concat();
    page(number, LEAF_PAGE_FLAG, elements.len(), (16 + body.len()).next_multiple_of(PAGE_BYTES), &body)
}

fn leaf_parts(elements: &[(Vec<u8>, Vec<u8>, u32)]) -> (Vec<u8>, Vec<u8>) {
    let (mut head, mut data) = (Vec::new(), Vec::new());
    for (n, (key, value, flags)) in elements.iter().enumerate() {
        let place = (elements.len() - n) * 16 + data.len();
        for field in [*flags, to_u32(place), to_u32(key.len()), to_u32(value.len())] {
            head.extend_from_slice(&field.to_le_bytes());
        }
        data.extend_from_slice(key);
        data.extend_from_slice(value);
    }
    (head, data)
}

fn branch(number: u64, children: &[(Vec<u8>, u64)]) -> Vec<u8> {
    let (mut head, mut data) = (Vec::new(), Vec::new());
    for (n, (key, child)) in children.iter().enumerate() {
        let place = (children.len() - n) * 16 + data.len();
        for field in [to_u32(place), to_u32(key.len())] {
            head.extend_from_slice(&field.to_le_bytes());
        }
        head.extend_from_slice(&child.to_le_bytes());
        data.extend_from_slice(key);
    }
    page(number, BRANCH_PAGE_FLAG, children.len(), PAGE_BYTES, &[head, data].concat())
}

fn page(number: u64, flags: u16, count: usize, length: usize, body: &[u8]) -> Vec<u8> {
    let mut bytes = header(number, flags, count, length / PAGE_BYTES - 1);
    bytes.extend_from_slice(body);
    bytes.resize(length, 0);
    bytes
}

fn header(number: u64, flags: u16, count: usize, overflow: usize) -> Vec<u8> {
    let count = u16::try_from(count).expect("a few entries a page");
    [number.to_le_bytes().as_slice(), &flags.to_le_bytes(), &count.to_le_bytes(), &to_u32(overflow).to_le_bytes()]
        .concat()
}

fn meta(transaction: u64, root: u64, end: u64) -> Vec<u8> {
    let mut body = Vec::new();
    for field in [0xED0C_DAED, 2, to_u32(PAGE_BYTES), 0] {
        body.extend_from_slice(&field.to_le_bytes());
    }
    for field in [root, 0, 2, end, transaction] {
        body.extend_from_slice(&field.to_le_bytes());
    }
    let sum = body
        .iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3));
    body.extend_from_slice(&sum.to_le_bytes());
    page(transaction, META_PAGE_FLAG, 0, PAGE_BYTES, &body)
}

fn to_u32(number: usize) -> u32 {
    u32::try_from(number).expect("small databases")
}
