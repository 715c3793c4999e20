//! The limits of `cetcd kv` for an attached cluster. cetcd does not hand out its credentials, so there is no direct
//! route. The API obeys `--allow-keys`, and reads only in small pages at the current revision.

use std::{cell::RefCell, os::unix::ffi::OsStrExt};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::{
    Code,
    actions::{DeleteEtcdKeyRequest, DescribeEtcdKeysRequest, DescribeEtcdKeysResponse, SetEtcdKeyRequest},
    limits,
    structures::EtcdKey,
};
use cetcd_client::Reply;

use super::{
    Keys,
    folder::Entry,
    source::{Page, Pair},
};
use crate::{
    basis::{self, Basis},
    client::{Client, is_refusal},
    external::is_external,
    key_text::escape_key,
    names,
};

const USE_ETCDCTL_ADVICE: &str = "Run etcdctl with your own credentials";
/// The maximum number of keys in a page of DescribeEtcdKeys.
const MAX_PAGE_KEYS: usize = 100;

/// An attached cluster.
pub struct AttachedCluster<'a> {
    client: &'a Client,
    id: &'a str,
    /// The history of all pages.
    basis: RefCell<Basis>,
}

impl<'a> AttachedCluster<'a> {
    /// Returns `None` for a hosted instance, and also if the lookup fails. The code path for hosted instances then
    /// reports that error.
    pub fn find(client: &'a Client, id: &'a str) -> Option<Self> {
        names::instance_once(client, id).is_ok_and(|instance| is_external(&instance)).then(|| Self {
            client,
            id,
            basis: RefCell::default(),
        })
    }

    /// The error message for a flag that attached clusters do not support.
    pub fn unsupported_flag_message(flag: &str) -> String {
        format!("{flag} does not work for an attached cluster. {USE_ETCDCTL_ADVICE}")
    }

    /// The likely reason why a deletion matched nothing, as further sentences.
    pub fn deletion_hint(key: &[u8]) -> String {
        let hint = ". `*` is not a wildcard. To delete keys with --prefix, run etcdctl with your own credentials";
        if key.contains(&b'*') { hint.to_owned() } else { String::new() }
    }

    /// Reads from the same history as the earlier requests.
    fn send(&self, mut request: DescribeEtcdKeysRequest) -> Result<Reply<DescribeEtcdKeysResponse>> {
        request.based_on = self.basis.borrow().parameter(false);
        let page = self.client.call(&request).map_err(basis::explain_refusal)?;
        self.basis.borrow_mut().observe(page.branch.as_deref(), page.revision);
        Ok(page)
    }

    /// Reads one key with its value.
    fn read(&self, key: &[u8]) -> Result<Option<EtcdKey>> {
        let key = Some(STANDARD.encode(key));
        let request = DescribeEtcdKeysRequest { instance_id: self.id.into(), key, ..Default::default() };
        Ok(self.send(request)?.keys.iter().flatten().next().cloned())
    }

    /// The request that lists keys without their values.
    fn list_request(&self, prefix: &[u8], limit: usize) -> Result<DescribeEtcdKeysRequest> {
        let prefix = str::from_utf8(prefix).context("the prefix must be UTF-8 text for an attached cluster")?;
        Ok(DescribeEtcdKeysRequest {
            instance_id: self.id.into(),
            prefix: Some(prefix.to_owned()),
            limit: Some(limit.min(MAX_PAGE_KEYS) as u64),
            ..Default::default()
        })
    }

    /// Reads up to `limit` of `keys`, starting behind the key `after`. The page has no revision.
    pub fn read_page(&self, keys: &Keys, after: Option<&[u8]>, limit: usize, with_values: bool) -> Result<Page> {
        let key = keys.target.key.as_bytes();
        let (found, more) = if keys.prefix {
            self.read_prefix_page(key, after, limit, with_values)?
        } else {
            (Vec::from_iter(self.read(key)?), false)
        };

        let complete = |found: &EtcdKey| {
            let pair = Pair::decode(found)?;
            ensure!(
                !with_values || found.truncated != Some(true),
                "the value of {} is over 64 KiB, the limit for an attached cluster. {USE_ETCDCTL_ADVICE}",
                escape_key(&pair.key)
            );
            Ok(pair)
        };
        Ok(Page { pairs: found.iter().map(complete).collect::<Result<_>>()?, more, revision: 0 })
    }

    /// Returns the next keys with a prefix, and whether more may follow.
    fn read_prefix_page(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
        with_values: bool,
    ) -> Result<(Vec<EtcdKey>, bool)> {
        let mut request = self.list_request(prefix, limit)?;
        request.after = after.map(|key| STANDARD.encode(key));
        request.with_values = with_values.then_some(true);

        let page = self.send(request)?;
        Ok((page.keys.clone().unwrap_or_default(), page.next.is_some()))
    }

    /// Reads the next entries of `kv ls`, behind the entry `after`. Also returns whether more may follow.
    pub fn list_entries(&self, prefix: &[u8], after: Option<&[u8]>, is_recursive: bool) -> Result<(Vec<Entry>, bool)> {
        let mut request = self.list_request(prefix, MAX_PAGE_KEYS)?;
        request.delimiter = (!is_recursive).then(|| "/".to_owned());
        request.after = after.map(|key| STANDARD.encode(key));
        let page = self.send(request)?;

        let mut entries = Vec::new();
        for key in page.keys.iter().flatten() {
            entries.push(Entry { name: Pair::decode(key)?.key, is_folder: false });
        }
        let folders = page.prefixes.iter().flatten();
        entries.extend(folders.map(|name| Entry { name: name.clone().into_bytes(), is_folder: true }));
        entries.sort_by(|one, other| one.name.cmp(&other.name));
        Ok((entries, page.next.is_some()))
    }

    /// The revision at which the key was last written, or 0 if it does not exist. If the read is denied, `check` runs
    /// first, so that the error names the access that the change needs.
    fn current_mod_revision(&self, key: &[u8], check: impl FnOnce() -> Result<()>) -> Result<u64> {
        match self.read(key) {
            Err(error) if is_refusal(&error, Code::UnauthorizedOperation) => check().and(Err(error)),
            found => Ok(found?.map_or(0, |found| found.mod_revision)),
        }
    }

    /// Makes the write conditional on the key's present revision, and checks that the API accepts it.
    pub fn prepare_put(&self, request: &mut SetEtcdKeyRequest, key: &[u8], value_bytes: usize) -> Result<()> {
        ensure!(request.ttl_seconds.is_none(), Self::unsupported_flag_message("--ttl"));
        ensure!(
            value_bytes <= limits::MAX_VALUE_BYTES,
            "the value is over 64 KiB, the limit for an attached cluster. {USE_ETCDCTL_ADVICE}"
        );

        request.unconditional = None;
        request.mod_revision = Some(0);
        request.mod_revision = Some(self.current_mod_revision(key, || self.client.check_with_dry_run(&*request))?);
        self.client.check_with_dry_run(&*request)?;

        Ok(())
    }

    /// Like `prepare_put`, for a deletion. The revision is 0 if there is nothing to delete.
    pub fn prepare_deletion(&self, request: &mut DeleteEtcdKeyRequest, key: &[u8]) -> Result<()> {
        ensure!(
            request.as_prefix.is_none(),
            "cetcd deletes the keys of an attached cluster only one at a time. {USE_ETCDCTL_ADVICE}"
        );

        request.unconditional = None;
        request.mod_revision = Some(1);
        request.mod_revision = Some(self.current_mod_revision(key, || self.client.check_with_dry_run(&*request))?);
        if request.mod_revision > Some(0) {
            self.client.check_with_dry_run(&*request)?;
        }

        Ok(())
    }
}
