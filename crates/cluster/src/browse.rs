//! Reads keys and leases in bounded pages, for people who browse a cluster.

use std::collections::HashMap;

use etcd_client::{GetOptions, GetResponse, KeyValue, SortOrder, SortTarget};

use crate::{
    Result,
    answers::{Failure, FailureKind},
    large::{LARGE_RESPONSE_TIMEOUT, MAX_RESPONSE_BYTES},
    messages::{GetLease, ListLeases},
    session::Session,
    users::{Page, PageRequest, read_concurrently},
};

/// The maximum size of a page with several keys. A larger page is requested again with fewer keys, so that it fits an
/// API response.
const MAX_PAGE_BYTES: usize = 16 << 20;
/// The maximum number of attempts to read a page from one member.
const MAX_PAGE_ATTEMPTS: u32 = 4;
/// etcd accepts a request with keys of this total length regardless of `--max-request-bytes`, because it adds 512 KiB
/// to that limit.
const SAFE_REQUEST_BYTES: usize = 256 << 10;

/// A range of keys to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    /// The first key, inclusive.
    pub from: Vec<u8>,
    /// The end of the range, exclusive. A single zero byte means the end of all keys.
    pub to: Vec<u8>,
    /// The maximum number of keys.
    pub limit: u32,
    /// Whether to read the values too. A value can be as large as etcd's largest request.
    pub values: bool,
}

impl KeyRange {
    /// One key, with its value.
    pub fn single_key(key: Vec<u8>) -> Self {
        Self { to: Self::next_key(&key), from: key, limit: 1, values: true }
    }

    /// The next `limit` keys that begin with `prefix` and come after `after`, without their values.
    pub fn page(prefix: Vec<u8>, after: Option<&[u8]>, limit: u32) -> Self {
        let to = Self::prefix_range_end(&prefix);
        // etcd rejects an empty key, so start at the lowest possible one, a zero byte.
        let first = if prefix.is_empty() { vec![0] } else { prefix };
        let from = after.map_or(first.clone(), |after| Self::next_key(after).max(first));
        Self { from, to, limit, values: false }
    }

    /// Returns the range to request after `tries` failed attempts, each of which divides the limit by 16.
    ///
    /// etcd loads the values even for a keys-only request, so a page that was too much for one member is too much for
    /// the next.
    pub(crate) fn shrunk_for_retry(&self, tries: u32) -> Self {
        let limit = self.limit.checked_shr(tries.saturating_mul(4)).unwrap_or(0);
        Self { limit: if self.limit == 0 { 0 } else { limit.max(1) }, ..self.clone() }
    }

    /// Returns the options that select this range, starting at `from`.
    pub fn options(&self) -> GetOptions {
        let options = GetOptions::new().with_limit(i64::from(self.limit));
        // Repeating a long key as the end of its range could exceed etcd's limit for requests.
        let options = if self.to == Self::next_key(&self.from) { options } else { options.with_range(self.to.clone()) };
        if self.values { options } else { options.with_keys_only() }
    }

    /// The end of all keys that begin with `prefix`.
    pub fn prefix_range_end(prefix: &[u8]) -> Vec<u8> {
        let kept = prefix.iter().rposition(|byte| *byte != u8::MAX).map_or(0, |place| place + 1);
        let mut end = prefix[..kept].to_vec();
        match end.last_mut() {
            Some(last) => *last += 1,
            None => end.push(0),
        }
        end
    }

    /// The key that directly follows `key`.
    pub fn next_key(key: &[u8]) -> Vec<u8> {
        let mut next = key.to_vec();
        next.push(0);
        next
    }
}

/// A key with its metadata, as stored in etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundKey {
    /// The key.
    pub key: Vec<u8>,
    /// The value. Empty if values were not requested.
    pub value: Vec<u8>,
    /// The number of writes since the key was created.
    pub version: u64,
    /// The revision that created the key.
    pub create_revision: u64,
    /// The revision of the last write.
    pub mod_revision: u64,
    /// Its lease, or 0.
    pub lease: i64,
}

/// One page of keys.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeyPage {
    /// The keys, in ascending order.
    pub keys: Vec<FoundKey>,
    /// Whether the range has more.
    pub more: bool,
    /// The number of keys in the whole range.
    pub count: u64,
    /// The revision at which the page was read.
    pub revision: u64,
}

/// The number of keys listed for each lease.
const SAMPLE_KEYS_PER_LEASE: usize = 5;

/// A lease with a sample of its keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundLease {
    /// Its ID.
    pub id: i64,
    /// The granted TTL.
    pub granted_seconds: u64,
    /// The time until it expires, unless it is renewed.
    pub remaining_seconds: u64,
    /// The number of keys attached to it.
    pub key_count: usize,
    /// The first few of them.
    pub keys: Vec<Vec<u8>>,
}

impl Session {
    pub async fn leases(&self, part: PageRequest) -> Result<Page<FoundLease>> {
        let mut ids: Vec<i64> = self.call_large(ListLeases {}).await?.leases.iter().map(|lease| lease.id).collect();
        ids.sort_unstable();
        let listed: Vec<i64> = ids.iter().copied().skip(part.offset).take(part.limit).collect();
        let items = read_concurrently(listed, |id: i64| self.lease(id)).await?;
        Ok(Page { items, total: ids.len() })
    }

    /// Returns `None` if the lease has expired.
    async fn lease(&self, id: i64) -> Result<Option<FoundLease>> {
        let lease =
            self.call_large(GetLease { id, with_keys: true }).await.map_err(|failure| failure.into_lease_error(id))?;
        let Ok(remaining_seconds) = u64::try_from(lease.ttl) else { return Ok(None) };
        let mut keys = lease.keys;
        let key_count = keys.len();
        if key_count > SAMPLE_KEYS_PER_LEASE {
            keys.select_nth_unstable(SAMPLE_KEYS_PER_LEASE);
            keys.truncate(SAMPLE_KEYS_PER_LEASE);
            keys.shrink_to_fit();
        }
        keys.sort_unstable();
        Ok(Some(FoundLease { id, granted_seconds: to_unsigned(lease.granted_ttl), remaining_seconds, key_count, keys }))
    }

    pub async fn keys(&self, range: &KeyRange) -> Result<KeyPage> {
        let mut range = range.clone();
        for _ in 1..MAX_PAGE_ATTEMPTS {
            match self.read_page(&range).await {
                Err(failure) if matches!(failure.kind, FailureKind::TooLarge(_)) && range.limit > 1 => {
                    range = range.shrunk_for_retry(1);
                }
                // The page's revision was compacted before its leases were read.
                Err(failure) if failure.kind == FailureKind::Compacted => {}
                page => return Ok(page?),
            }
        }
        Ok(self.read_page(&range).await?)
    }

    async fn read_page(&self, range: &KeyRange) -> Result<KeyPage, Failure> {
        let max_bytes = if range.limit > 1 { MAX_PAGE_BYTES } else { MAX_RESPONSE_BYTES };
        let mut response = self.get(&range.from, range.options(), max_bytes).await?;
        let revision = response.header().map_or(0, etcd_client::ResponseHeader::revision);
        let mut keys: Vec<FoundKey> = response.take_kvs().into_iter().map(to_found_key).collect();
        if !range.values && keys.iter().all(|key| key.lease == 0) {
            self.add_leases(&mut keys, revision).await?;
        }
        Ok(KeyPage {
            keys,
            more: response.more(),
            count: to_unsigned(response.count()),
            revision: to_unsigned(revision),
        })
    }

    /// Fills in the leases of `keys`, which were listed without values at `revision`.
    ///
    /// etcd 3.7 serves such a list from its index, which has no leases, unless the list is sorted by value
    /// (`FastKeysOnly` in `server/etcdserver/txn/range.go`). Sorting makes it read the whole range, so the range is
    /// only the page.
    pub(crate) async fn add_leases(&self, keys: &mut [FoundKey], revision: i64) -> Result<(), Failure> {
        let has_long_ends =
            keys.first().into_iter().chain(keys.last()).map(|end| end.key.len()).sum::<usize>() > SAFE_REQUEST_BYTES;
        let at_once = if has_long_ends { 1 } else { keys.len().max(1) };
        for keys in keys.chunks_mut(at_once) {
            let (Some(first), Some(last)) = (keys.first(), keys.last()) else { continue };
            let range =
                KeyRange { from: first.key.clone(), to: KeyRange::next_key(&last.key), limit: 0, values: false };
            let options = range.options().with_revision(revision).with_sort(SortTarget::Value, SortOrder::Ascend);
            let response = self.get(&range.from, options, MAX_RESPONSE_BYTES).await?;
            let leases: HashMap<&[u8], i64> = response.kvs().iter().map(|pair| (pair.key(), pair.lease())).collect();
            for found in keys {
                found.lease = leases.get(found.key.as_slice()).copied().unwrap_or(0);
            }
        }
        Ok(())
    }

    pub async fn get(&self, key: &[u8], options: GetOptions, max_bytes: usize) -> Result<GetResponse, Failure> {
        let get = || async {
            self.client.kv_client().max_decoding_message_size(max_bytes).get(key, Some(options.clone())).await
        };
        self.abort_if_unhealthy(Box::pin(self.call(LARGE_RESPONSE_TIMEOUT, get))).await
    }
}

/// Converts a key of etcd's response.
pub fn to_found_key(pair: KeyValue) -> FoundKey {
    let (version, create, modified, lease) =
        (pair.version(), pair.create_revision(), pair.mod_revision(), pair.lease());
    let (key, value) = pair.into_key_value();
    FoundKey {
        key,
        value,
        version: to_unsigned(version),
        create_revision: to_unsigned(create),
        mod_revision: to_unsigned(modified),
        lease,
    }
}

/// Converts one of etcd's signed numbers that is never negative.
fn to_unsigned(number: i64) -> u64 {
    u64::try_from(number).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_next_member_is_asked_for_fewer_keys_and_for_one_at_least() {
        let range = KeyRange { from: b"a".to_vec(), to: b"b".to_vec(), limit: 500, values: false };
        let limits: Vec<u32> = (0..10).map(|tries| range.shrunk_for_retry(tries).limit).collect();
        assert_eq!(limits, [500, 31, 1, 1, 1, 1, 1, 1, 1, 1]);
        assert_eq!(KeyRange { limit: 0, ..range }.shrunk_for_retry(3).limit, 0, "no limit stays none");
    }

    #[test]
    fn pages_of_keys_stay_within_their_prefix() {
        let page = |prefix: &[u8], after: Option<&[u8]>| {
            let range = KeyRange::page(prefix.to_vec(), after, 5);
            (range.from, range.to)
        };
        assert_eq!(page(b"", None), (b"\0".to_vec(), b"\0".to_vec()));
        assert_eq!(page(b"/a", None), (b"/a".to_vec(), b"/b".to_vec()));
        assert_eq!(page(b"/a", Some(b"/a1")), (b"/a1\0".to_vec(), b"/b".to_vec()));
        assert_eq!(page(b"/a", Some(b"/")), (b"/a".to_vec(), b"/b".to_vec()), "not before the prefix");
    }

    #[test]
    fn a_prefix_ends_where_no_key_begins_with_it() {
        assert_eq!(KeyRange::prefix_range_end(b"/a"), b"/b");
        assert_eq!(KeyRange::prefix_range_end(b"a\xff\xff"), b"b");
        assert_eq!(KeyRange::prefix_range_end(b"\xff"), b"\0", "all keys from there on");
        assert_eq!(KeyRange::prefix_range_end(b""), b"\0");
        assert_eq!(KeyRange::next_key(b"a"), b"a\0");
    }
}
