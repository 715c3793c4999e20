//! Reads ranges of keys for a program: at one revision, and with complete values.

use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Error,
    actions::{DescribeEtcdKeysRequest, DescribeEtcdKeysResponse},
    refusal,
    structures::{EtcdKey, EtcdKeyRange},
    text,
};
use cetcd_cluster::{
    browse::{FoundKey, KeyPage, KeyRange},
    packed,
    walk::Walk,
};
use cetcd_core::Instance;

use super::{
    clusters::unresponsive_error,
    etcd_users::invalid_parameter,
    keys::{decode_key_parameter, to_api_key},
};
use crate::Service;

/// The default of `RangeLimit`.
const DEFAULT_PAGE_KEYS: u32 = 100;
/// The largest `RangeLimit` without `Packed`.
const MAX_UNPACKED_KEYS: u64 = 1000;
/// A page takes no further key once its keys and values have this size.
const MAX_PAGE_BYTES: usize = 8 << 20;

impl Service {
    pub(super) async fn read_ranges(
        &self,
        instance: &Instance,
        request: &DescribeEtcdKeysRequest,
        writable: bool,
    ) -> Result<DescribeEtcdKeysResponse, Error> {
        let ranges = parse_ranges(request)?;
        check_packing(request, &ranges)?;
        // Refuse attached clusters: their owner has agreed only to the bounded reads that the other parameters make.
        let Some(past) = self.past.as_ref().filter(|_| instance.spec.hosting.is_hosted()) else {
            return Err(refusal!(
                OperationDenied,
                "`Ranges` works only for a hosted instance. Use `Prefix` or `Key`.",
                "`Ranges` 仅适用于托管实例，请改用 `Prefix` 或 `Key`。"
            ));
        };

        let through = self.member_targets(instance).await?;
        let limit = request.range_limit.and_then(|limit| u32::try_from(limit).ok()).unwrap_or(DEFAULT_PAGE_KEYS);
        if let (Some(true), [range]) = (request.packed, ranges.as_slice()) {
            let folder_offset = request.folder_offset.and_then(|offset| usize::try_from(offset).ok());
            let mut walk = Walk::new(KeyRange { limit, ..range.clone() }, folder_offset, request.revision.unwrap_or(0));
            while let Some(next) = walk.next_read() {
                let read = past.live_clusters().keys_at(&through, &next, walk.revision()).await;
                walk.add(read.map_err(|reason| range_read_error(instance, &reason))?);
            }
            return Ok(packed_response(walk.finish(), writable));
        }

        let mut gathered = PageBuilder::new(limit, request.revision.unwrap_or(0));
        for range in ranges {
            if gathered.is_full() {
                gathered.page.more = true;
            }
            if gathered.page.more {
                break;
            }
            let range = KeyRange { limit: gathered.room, ..range };
            let page = past.live_clusters().keys_at(&through, &range, gathered.page.revision).await;
            gathered.add(page.map_err(|reason| range_read_error(instance, &reason))?);
        }

        let KeyPage { keys, more, count, revision } = gathered.page;
        let with_value = request.with_values == Some(true);
        Ok(DescribeEtcdKeysResponse {
            next: keys.last().filter(|_| more).map(|last| BASE64_STANDARD.encode(&last.key)),
            keys: Some(keys.into_iter().map(|key| to_api_key_untruncated(key, with_value)).collect()),
            packed_keys: None,
            prefixes: None,
            count,
            searched: None,
            revision,
            branch: None,
            writable,
        })
    }
}

fn packed_response(KeyPage { keys, more, count, revision }: KeyPage, writable: bool) -> DescribeEtcdKeysResponse {
    DescribeEtcdKeysResponse {
        next: keys.last().filter(|_| more).map(|last| BASE64_STANDARD.encode(&last.key)),
        keys: None,
        packed_keys: Some(BASE64_STANDARD.encode(packed::pack(keys))),
        prefixes: None,
        count,
        searched: None,
        revision,
        branch: None,
        writable,
    }
}

/// Checks the parameters that depend on `Packed`.
fn check_packing(request: &DescribeEtcdKeysRequest, ranges: &[KeyRange]) -> Result<(), Error> {
    let is_packed = request.packed == Some(true);
    if is_packed && ranges.len() != 1 {
        return Err(invalid_parameter(
            "Ranges",
            text!("must have one range with `Packed`", "与 `Packed` 同时使用时只能有一个范围"),
        ));
    }
    if !is_packed && request.folder_offset.is_some() {
        return Err(invalid_parameter("FolderOffset", text!("needs `Packed`", "须与 `Packed` 同时使用")));
    }
    if !is_packed && request.range_limit > Some(MAX_UNPACKED_KEYS) {
        return Err(invalid_parameter(
            "RangeLimit",
            text!("must be at most 1000 without `Packed`", "未使用 `Packed` 时不能超过 1000"),
        ));
    }
    Ok(())
}

/// A page that is filled from several reads.
struct PageBuilder {
    page: KeyPage,
    /// The number of keys that still fit.
    room: u32,
    bytes: usize,
}

impl PageBuilder {
    fn new(limit: u32, revision: u64) -> Self {
        Self { page: KeyPage { revision, ..KeyPage::default() }, room: limit, bytes: 0 }
    }

    fn is_full(&self) -> bool {
        self.room == 0 || self.bytes >= MAX_PAGE_BYTES
    }

    fn add(&mut self, read: KeyPage) {
        self.page.revision = read.revision;
        self.page.count += read.count;
        self.page.more = read.more;

        for found in read.keys {
            if self.is_full() {
                self.page.more = true;
                return;
            }
            self.room -= 1;
            self.bytes += found.key.len() + found.value.len();
            self.page.keys.push(found);
        }
    }
}

fn parse_ranges(request: &DescribeEtcdKeysRequest) -> Result<Vec<KeyRange>, Error> {
    let selectors = [
        ("Prefix", request.prefix.is_some()),
        ("Delimiter", request.delimiter.is_some()),
        ("After", request.after.is_some()),
        ("Key", request.key.is_some()),
        ("Limit", request.limit.is_some()),
        ("Contains", request.contains.is_some()),
    ];
    let given = request.ranges.as_deref().ok_or_else(|| Error::missing_parameter("Ranges"))?;
    if let Some((name, _)) = selectors.into_iter().find(|(_, is_given)| *is_given) {
        return Err(Error::mutually_exclusive("Ranges", name));
    }

    let mut ranges: Vec<KeyRange> = Vec::new();
    for (number, EtcdKeyRange { start, end }) in given.iter().enumerate() {
        let from = decode_key_parameter(&format!("Ranges.{number}.Start"), start)?;
        let to = match end {
            Some(end) => decode_key_parameter(&format!("Ranges.{number}.End"), end)?,
            None => KeyRange::next_key(&from),
        };

        let overlaps = ranges.last().is_some_and(|last| last.to == [0] || last.to > from);
        if overlaps || (to <= from && to != [0]) {
            return Err(invalid_parameter(
                &format!("Ranges.{number}"),
                text!(
                    "must start after the previous range, and end after its own start",
                    "须位于前一个范围之后，且终点须大于起点"
                ),
            ));
        }
        ranges.push(KeyRange { from, to, limit: 0, values: request.with_values == Some(true) });
    }
    Ok(ranges)
}

fn to_api_key_untruncated(found: FoundKey, with_value: bool) -> EtcdKey {
    if !with_value {
        return to_api_key(found, false);
    }
    EtcdKey {
        value: Some(BASE64_STANDARD.encode(&found.value)),
        value_encoding: Some("base64".to_owned()),
        value_size: Some(found.value.len() as u64),
        truncated: Some(false),
        ..to_api_key(found, false)
    }
}

fn range_read_error(instance: &Instance, reason: &cetcd_cluster::Error) -> Error {
    match reason {
        cetcd_cluster::Error::Compacted { revision } => refusal!(
            InvalidParameterValue,
            "Revision {revision} has been compacted. Read the keys at a later revision.",
            "修订版本 {revision} 已被压缩，请在更新的修订版本上读取。"
        ),
        cetcd_cluster::Error::FutureRevision { revision } => refusal!(
            InvalidParameterValue,
            "Revision {revision} is a future revision. Read the keys at an earlier one.",
            "修订版本 {revision} 尚不存在，请在更早的修订版本上读取。"
        ),
        reason => unresponsive_error(&instance.id, reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(values: &[usize]) -> KeyPage {
        let found = |bytes: &usize| FoundKey {
            key: b"k".to_vec(),
            value: vec![0; *bytes],
            version: 1,
            create_revision: 2,
            mod_revision: 2,
            lease: 0,
        };
        KeyPage { keys: values.iter().map(found).collect(), more: false, count: values.len() as u64, revision: 7 }
    }

    #[test]
    fn page_ends_between_keys_and_takes_one_of_any_size() {
        let mut gathered = PageBuilder::new(10, 0);
        gathered.add(read(&[MAX_PAGE_BYTES + 1, 1]));

        let page = gathered.page;
        assert_eq!((page.keys.len(), page.more, page.revision), (1, true, 7));
        assert_eq!(page.keys[0].value.len(), MAX_PAGE_BYTES + 1);
    }
}
