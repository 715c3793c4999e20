//! Reads keys through the API, or directly if the API cannot serve a read of a hosted instance. A read is safe to
//! repeat, so the route may change between two pages.

use anyhow::{Context, Result, anyhow, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::{
    Code,
    actions::{DescribeEtcdKeysRequest, DescribeEtcdKeysResponse},
    structures::{Etcd, EtcdKey, EtcdKeyRange},
};
use cetcd_client::Reply;
use cetcd_cluster::{
    browse::{FoundKey, KeyPage, KeyRange, to_found_key},
    packed,
    walk::{MAX_PAGE_KEYS, Walk},
};
use etcd_client::{GetResponse, KeyValue, ResponseHeader};

use super::{
    Keys,
    attached::AttachedCluster,
    direct::{DirectReason, DirectSession, Purpose},
};
use crate::{
    basis::{self, Basis},
    client::{Client, Error},
    commands::ctl,
    names,
};

/// The maximum total size of the keys in a request to the API.
const MAX_REQUEST_KEY_BYTES: usize = 1 << 20;
/// The maximum number of ranges in a request to the API.
pub const MAX_RANGES: usize = 64;

/// A key with its value.
pub struct Pair {
    pub key: Vec<u8>,
    /// Empty if only keys were read.
    pub value: Vec<u8>,
    pub create_revision: u64,
    pub mod_revision: u64,
    pub version: u64,
    /// In hexadecimal.
    pub lease: Option<String>,
}

impl From<&KeyValue> for Pair {
    fn from(pair: &KeyValue) -> Self {
        Self {
            key: pair.key().to_vec(),
            value: pair.value().to_vec(),
            create_revision: pair.create_revision().unsigned_abs(),
            mod_revision: pair.mod_revision().unsigned_abs(),
            version: pair.version().unsigned_abs(),
            lease: (pair.lease() != 0).then(|| format!("{:x}", pair.lease())),
        }
    }
}

impl From<FoundKey> for Pair {
    fn from(FoundKey { key, value, version, create_revision, mod_revision, lease }: FoundKey) -> Self {
        Self { key, value, create_revision, mod_revision, version, lease: (lease != 0).then(|| format!("{lease:x}")) }
    }
}

impl Pair {
    /// Reads a key of the API, whose value is either text or base64.
    pub fn decode(found: &EtcdKey) -> Result<Self> {
        let text = found.value.as_deref().unwrap_or_default();
        let is_encoded = found.value_encoding.as_deref() == Some("base64");
        let value = if is_encoded { STANDARD.decode(text) } else { Ok(text.into()) };
        Ok(Self {
            key: STANDARD.decode(&found.encoded).context("the server sent a malformed key")?,
            value: value.context("the server sent a malformed value")?,
            create_revision: found.create_revision,
            mod_revision: found.mod_revision,
            version: found.version,
            lease: found.lease.clone(),
        })
    }
}

/// The first keys of a selection.
pub struct Page {
    pub pairs: Vec<Pair>,
    /// Whether keys after the last one may match.
    pub more: bool,
    pub revision: u64,
}

impl Page {
    fn new(keys: Vec<FoundKey>, more: bool, revision: u64) -> Self {
        Self { pairs: keys.into_iter().map(Pair::from).collect(), more, revision }
    }
}

/// The first key and the end of a range, as etcd takes them. An empty end selects only that key.
pub type Range<'a> = (&'a [u8], &'a [u8]);

/// Reads the keys of a hosted or an attached cluster.
pub enum Reader<'a> {
    Hosted(Box<HostedReader<'a>>),
    Attached(AttachedCluster<'a>),
}

impl<'a> Reader<'a> {
    pub fn open(client: &'a Client, purpose: Purpose<'a>, revision: Option<i64>) -> Result<Self> {
        let Some(cluster) = AttachedCluster::find(client, purpose.id) else {
            return Ok(Self::Hosted(Box::new(HostedReader::open(client, purpose, revision)?)));
        };

        ensure!(revision.is_none(), AttachedCluster::unsupported_flag_message("--rev"));
        Ok(Self::Attached(cluster))
    }

    /// Reads up to `limit` of `keys`, starting behind the key `after`.
    pub fn read_page(&mut self, keys: &Keys, after: Option<&[u8]>, limit: usize, with_values: bool) -> Result<Page> {
        match self {
            Self::Attached(cluster) => cluster.read_page(keys, after, limit, with_values),
            Self::Hosted(source) => {
                let (first, end) = keys.range();
                let from = after.map_or(first, |last| [last, &[0]].concat());
                source.read_page((&from, &end), limit, with_values)
            }
        }
    }
}

/// The keys of a hosted instance.
pub struct HostedReader<'a> {
    client: &'a Client,
    purpose: Purpose<'a>,
    pub instance: Etcd,
    /// The revision of all pages. The first page sets it, unless the user did.
    pub revision: Option<u64>,
    /// The history of all pages.
    pub basis: Basis,
    session: Option<DirectSession>,
}

impl<'a> HostedReader<'a> {
    pub fn open(client: &'a Client, purpose: Purpose<'a>, revision: Option<i64>) -> Result<Self> {
        let instance = Etcd::clone(&*ctl::require_connectable(purpose.id, names::instance_once(client, purpose.id)?)?);
        let mut source = Self {
            client,
            purpose,
            instance,
            revision: revision.map(i64::unsigned_abs),
            basis: Basis::default(),
            session: None,
        };
        if purpose.address.is_some() {
            source.switch_to_direct(DirectReason::for_address())?;
        }
        Ok(source)
    }

    /// The connection to etcd, once the route is direct.
    pub fn session(&self) -> Option<&DirectSession> {
        self.session.as_ref()
    }

    pub fn switch_to_direct(&mut self, detour: DirectReason) -> Result<()> {
        if self.session.is_some() {
            return Ok(());
        }
        let session = DirectSession::open(self.client, self.purpose, detour)?;

        // The session notices a restore only after its first response, so the service vouches for the time before it.
        if self.basis.is_known() {
            session.check_history()?;
            self.basis.probe(self.client, &self.instance.instance_id, false)?;
        }
        self.session = Some(session);
        Ok(())
    }

    /// Reads up to `limit` keys, at the revision of the earlier pages. A page also has a limit in bytes, so pass
    /// `usize::MAX` to read many keys.
    pub fn read_page(&mut self, range: Range<'_>, limit: usize, with_values: bool) -> Result<Page> {
        self.walk(range, limit, with_values, None)
    }

    /// Like [`Self::read_page`], without values. A key with a `/` at or after `folder_offset` is listed as its folder.
    pub fn list_page(&mut self, range: Range<'_>, limit: usize, folder_offset: Option<usize>) -> Result<Page> {
        self.walk(range, limit, false, folder_offset)
    }

    fn walk(&mut self, range: Range<'_>, limit: usize, values: bool, folder_offset: Option<usize>) -> Result<Page> {
        let limit = u32::try_from(limit).unwrap_or(u32::MAX).min(MAX_PAGE_KEYS);
        let request = DescribeEtcdKeysRequest {
            range_limit: Some(limit.into()),
            with_values: Some(values),
            packed: Some(true),
            folder_offset: folder_offset.map(|offset| offset as u64),
            ..Default::default()
        };

        let page = if let Some(reply) = self.request_ranges(&[range], request)? {
            let bytes = reply.packed_keys.as_ref().and_then(|text| STANDARD.decode(text).ok());
            let keys = bytes.as_deref().and_then(packed::unpack).context("the server sent malformed keys")?;
            Page::new(keys, reply.next.is_some(), reply.revision)
        } else {
            let (from, end) = range;
            let to = if end.is_empty() { KeyRange::next_key(from) } else { end.to_vec() };
            let range = KeyRange { from: from.to_vec(), to, limit, values };
            self.walk_directly(Walk::new(range, folder_offset, self.revision.unwrap_or(0)))?
        };
        self.revision = self.revision.or(Some(page.revision));
        Ok(page)
    }

    /// Reads ascending ranges. Returns `None` if the route is direct, or has just become so.
    pub fn read_through_api(&mut self, ranges: &[Range<'_>], limit: usize, with_values: bool) -> Result<Option<Page>> {
        let request = DescribeEtcdKeysRequest {
            range_limit: Some(limit as u64),
            with_values: Some(with_values),
            ..Default::default()
        };
        let Some(reply) = self.request_ranges(ranges, request)? else { return Ok(None) };

        let pairs = reply.keys.iter().flatten().map(Pair::decode).collect::<Result<_>>()?;
        Ok(Some(Page { pairs, more: reply.next.is_some(), revision: reply.revision }))
    }

    /// Sends `request` for these ranges. Returns `None` if the route is direct, or has just become so.
    fn request_ranges(
        &mut self,
        ranges: &[Range<'_>],
        request: DescribeEtcdKeysRequest,
    ) -> Result<Option<Reply<DescribeEtcdKeysResponse>>> {
        if ranges.iter().map(|(from, end)| from.len() + end.len()).sum::<usize>() > MAX_REQUEST_KEY_BYTES {
            self.switch_to_direct(DirectReason::new("The API reads at most 1 MiB of key names in one request."))?;
        }
        if self.session.is_some() {
            return Ok(None);
        }

        let encoded = |(from, end): &Range<'_>| EtcdKeyRange {
            start: STANDARD.encode(from),
            end: (!end.is_empty()).then(|| STANDARD.encode(end)),
        };
        let request = DescribeEtcdKeysRequest {
            instance_id: self.instance.instance_id.clone(),
            ranges: Some(ranges.iter().map(encoded).collect()),
            revision: self.revision,
            based_on: self.basis.parameter(false),
            ..request
        };
        let reply = match self.client.call(&request) {
            Ok(reply) => reply,
            Err(error) => return self.switch_to_direct(direct_reason_for(error)?).map(|()| None),
        };

        self.basis.observe(reply.branch.as_deref(), reply.revision);

        Ok(Some(reply))
    }

    fn walk_directly(&self, mut walk: Walk) -> Result<Page> {
        let session = self.session.as_ref().context("there is no connection to etcd")?;
        while let Some(range) = walk.next_read() {
            let options = range.options().with_revision(i64::try_from(walk.revision())?);
            let mut reply = session.in_same_history(|| session.read(&range.from, options), GetResponse::header)?;
            let revision = reply.header().map_or(0, ResponseHeader::revision).unsigned_abs();
            let keys = reply.take_kvs().into_iter().map(to_found_key).collect();
            walk.add(KeyPage { keys, more: reply.more(), count: reply.count().unsigned_abs(), revision });
        }

        let KeyPage { keys, more, revision, .. } = walk.finish();
        Ok(Page::new(keys, more, revision))
    }
}

/// A revision that is compacted or in the future fails on both routes, and with the same exit code.
fn direct_reason_for(error: anyhow::Error) -> Result<DirectReason> {
    match error.downcast_ref() {
        Some(Error::Refused { code, message, .. }) if code == Code::InvalidParameterValue.as_str() => {
            Err(anyhow!("{message}"))
        }
        _ => DirectReason::from_refusal(basis::explain_refusal(error)),
    }
}
