//! Reads the keys and leases of an instance, if the operator of the service allows that. Pages are short, and long values
//! are cut.

use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Action, Error,
    actions::{
        DeleteEtcdKey, DescribeEtcdKeys, DescribeEtcdKeysRequest, DescribeEtcdKeysResponse, DescribeEtcdLeases,
        DescribeEtcdLeasesRequest, DescribeEtcdLeasesResponse, SetEtcdKey,
    },
    refusal,
    structures::{EtcdKey, EtcdLease},
    text,
};
use cetcd_cluster::{
    browse::{FoundKey, FoundLease, KeyRange},
    search::Search,
};
use cetcd_core::Instance;

use super::{
    clusters::{requested_page, unresponsive_error},
    etcd_users::invalid_parameter,
    key_tree::Level,
    object::decode_kubernetes_object,
};
use crate::{Context, Handler, KeyAccess, Service};

/// The default number of keys in a page.
const DEFAULT_PAGE_SIZE: u32 = 50;
/// The most bytes of a value that are shown.
pub(super) const MAX_SHOWN_VALUE_BYTES: usize = 64 << 10;

impl Handler<DescribeEtcdKeys> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdKeysRequest,
    ) -> Result<DescribeEtcdKeysResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        self.require_key_access(context, &request.instance_id, KeyAccess::Read)?;
        let may_write = |action| self.has_key_access(context, &request.instance_id, Some(action), KeyAccess::Write);
        let writable = may_write(SetEtcdKey::INFO) || may_write(DeleteEtcdKey::INFO);
        let basis = request.based_on.clone();
        let branch = self.branch_for_basis(&instance);
        self.require_recorded_basis(&instance, basis.as_ref())?;

        // A replaced history never comes back, so only a check after the read shows that the page belongs to it.
        let page = Box::pin(self.read_keys(&instance, request, writable)).await?;
        self.require_basis(&instance, basis.as_ref()).await?;
        Ok(DescribeEtcdKeysResponse { branch, ..page })
    }
}

impl Service {
    async fn read_keys(
        &self,
        instance: &Instance,
        request: DescribeEtcdKeysRequest,
        writable: bool,
    ) -> Result<DescribeEtcdKeysResponse, Error> {
        let is_packed = request.packed == Some(true) || request.folder_offset.is_some();
        if request.ranges.is_some() || request.range_limit.is_some() || request.revision.is_some() || is_packed {
            return self.read_ranges(instance, &request, writable).await;
        }

        let is_single = request.key.as_deref().is_some_and(|key| !key.is_empty());
        let with_value = is_single || request.with_values == Some(true);
        let delimiter = request.delimiter.as_deref().filter(|delimiter| !delimiter.is_empty());
        let contains = request.contains.filter(|text| !text.is_empty());
        if contains.is_some() && (with_value || delimiter.is_some()) {
            return Err(invalid_parameter(
                "Contains",
                text!(
                    "cannot be combined with `Key`, `Delimiter` or `WithValues`",
                    "不能与 `Key`、`Delimiter` 或 `WithValues` 同时使用"
                ),
            ));
        }
        let range = if let Some(key) = request.key.as_deref().filter(|key| !key.is_empty()) {
            KeyRange::single_key(decode_key_parameter("Key", key)?)
        } else {
            let after = request.after.as_deref().filter(|key| !key.is_empty());
            let after = after.map(|key| decode_key_parameter("After", key)).transpose()?;
            let limit = request.limit.and_then(|limit| u32::try_from(limit).ok()).unwrap_or(DEFAULT_PAGE_SIZE);
            if let Some(delimiter) = delimiter {
                if with_value {
                    return Err(invalid_parameter(
                        "WithValues",
                        text!("cannot be combined with `Delimiter`", "不能与 `Delimiter` 同时使用"),
                    ));
                }
                let level = Level { prefix: request.prefix.as_deref().unwrap_or_default(), delimiter };
                let listing = self.list_level(instance, &level, after, limit).await?;
                return Ok(DescribeEtcdKeysResponse {
                    next: listing.last.filter(|_| listing.page.more).map(|last| BASE64_STANDARD.encode(last)),
                    keys: Some(listing.page.keys.into_iter().map(|key| to_api_key(key, false)).collect()),
                    packed_keys: None,
                    prefixes: Some(listing.groups),
                    count: listing.page.count,
                    searched: None,
                    revision: listing.page.revision,
                    branch: None,
                    writable,
                });
            }
            let prefix = request.prefix.unwrap_or_default().into_bytes();
            if let Some(text) = contains {
                return self.search_keys(instance, &Search { prefix, after, text, limit }, writable).await;
            }
            KeyRange { values: with_value, ..KeyRange::page(prefix, after.as_deref(), limit) }
        };
        let page = self.clusters.reader.keys(&self.member_targets(instance).await?, &range).await;
        let page = page.map_err(|reason| unresponsive_error(&instance.id, &reason))?;
        let next = page.keys.last().filter(|_| page.more && !is_single).map(|last| BASE64_STANDARD.encode(&last.key));
        Ok(DescribeEtcdKeysResponse {
            keys: Some(page.keys.into_iter().map(|key| to_api_key(key, with_value)).collect()),
            packed_keys: None,
            prefixes: None,
            count: page.count,
            searched: None,
            next,
            revision: page.revision,
            branch: None,
            writable,
        })
    }

    async fn search_keys(
        &self,
        instance: &Instance,
        search: &Search,
        writable: bool,
    ) -> Result<DescribeEtcdKeysResponse, Error> {
        let matches = self.clusters.reader.search_keys(&self.member_targets(instance).await?, search).await;
        let matches = matches.map_err(|reason| match reason {
            cetcd_cluster::Error::SearchBusy { seconds } => refusal!(
                ResourceUnavailable,
                "The cluster may still be busy with an earlier search. Try again in {seconds} seconds.",
                "集群可能仍在处理之前的搜索。请在 {seconds} 秒后重试。"
            ),
            reason => unresponsive_error(&instance.id, &reason),
        })?;
        Ok(DescribeEtcdKeysResponse {
            keys: Some(matches.keys.into_iter().map(|key| to_api_key(key, false)).collect()),
            packed_keys: None,
            prefixes: None,
            count: matches.count,
            searched: Some(matches.searched),
            next: matches.next.map(|last| BASE64_STANDARD.encode(last)),
            revision: matches.revision,
            branch: None,
            writable,
        })
    }
}

impl Handler<DescribeEtcdLeases> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdLeasesRequest,
    ) -> Result<DescribeEtcdLeasesResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        self.require_key_access(context, &request.instance_id, KeyAccess::Read)?;
        let part = requested_page(request.offset, request.limit);
        let page = self.clusters.reader.leases(&self.member_targets(&instance).await?, part).await;
        let page = page.map_err(|reason| unresponsive_error(&instance.id, &reason))?;
        let shown = |lease: FoundLease| EtcdLease {
            lease: format!("{:x}", lease.id),
            granted_seconds: lease.granted_seconds,
            remaining_seconds: lease.remaining_seconds,
            key_count: lease.key_count as u64,
            keys: lease.keys.iter().map(|key| String::from_utf8_lossy(key).into_owned()).collect(),
            encoded_keys: Some(lease.keys.iter().map(|key| BASE64_STANDARD.encode(key)).collect()),
        };
        Ok(DescribeEtcdLeasesResponse {
            leases: Some(page.items.into_iter().map(shown).collect()),
            total_count: page.total as u64,
        })
    }
}

/// Decodes the key in the parameter `name`.
pub(crate) fn decode_key_parameter(name: &str, text: &str) -> Result<Vec<u8>, Error> {
    let decoded = BASE64_STANDARD.decode(text);
    decoded.ok().filter(|key| !key.is_empty()).ok_or_else(|| {
        refusal!(
            InvalidParameterValue,
            "`{name}` must be a non-empty, base64-encoded key, such as the `Encoded` or `Next` value of a response.",
            "`{name}` 应为非空的 base64 编码的键，例如响应中 `Encoded` 或 `Next` 的值。"
        )
    })
}

pub(super) fn to_api_key(found: FoundKey, with_value: bool) -> EtcdKey {
    let whole = found.value.len();
    let value = with_value.then(|| EncodedValue::from_bytes(&found.value));
    EtcdKey {
        key: String::from_utf8_lossy(&found.key).into_owned(),
        encoded: BASE64_STANDARD.encode(&found.key),
        version: found.version,
        create_revision: found.create_revision,
        mod_revision: found.mod_revision,
        lease: (found.lease != 0).then(|| format!("{:x}", found.lease)),
        value_encoding: value.as_ref().map(|value| value.encoding.to_owned()),
        value_size: value.as_ref().map(|_| whole as u64),
        truncated: value.as_ref().map(|value| value.bytes < whole),
        object: value
            .as_ref()
            .and_then(|_| decode_kubernetes_object(whole as u64, &found.value, 4 * MAX_SHOWN_VALUE_BYTES)),
        value: value.map(|value| value.text),
    }
}

/// A value in a form that a JSON response can carry.
pub(super) struct EncodedValue {
    pub text: String,
    pub encoding: &'static str,
    pub bytes: usize,
}

impl EncodedValue {
    pub fn from_bytes(value: &[u8]) -> Self {
        let cut = &value[..value.len().min(MAX_SHOWN_VALUE_BYTES)];
        let text = match std::str::from_utf8(cut) {
            Ok(text) => Some(text),
            // The cut fell within a character.
            Err(error) if error.error_len().is_none() && cut.len() < value.len() => {
                std::str::from_utf8(&cut[..error.valid_up_to()]).ok()
            }
            Err(_) => None,
        };
        // Unusual control characters indicate binary data.
        let is_text = |text: &&str| !text.chars().any(|c| c.is_control() && !matches!(c, '\n' | '\r' | '\t'));
        match text.filter(is_text) {
            Some(text) => Self { text: text.to_owned(), encoding: "utf-8", bytes: text.len() },
            None => Self { text: BASE64_STANDARD.encode(cut), encoding: "base64", bytes: cut.len() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_shown_as_text_and_all_else_in_base64() {
        for (value, text, encoding) in [
            (&b"{\"a\":1}\n"[..], "{\"a\":1}\n", "utf-8"),
            ("值".as_bytes(), "值", "utf-8"),
            (b"", "", "utf-8"),
            (b"k8s\0\n", "azhzAAo=", "base64"),
            (b"\xff\xfe", "//4=", "base64"),
            (b"a\xe5", "YeU=", "base64"),
        ] {
            let shown = EncodedValue::from_bytes(value);
            assert_eq!((shown.text.as_str(), shown.encoding, shown.bytes), (text, encoding, value.len()));
        }
    }

    #[test]
    fn a_long_value_is_cut_between_characters() {
        let long = "值".repeat(MAX_SHOWN_VALUE_BYTES);
        let shown = EncodedValue::from_bytes(long.as_bytes());
        assert_eq!(shown.encoding, "utf-8");
        assert!(
            shown.bytes <= MAX_SHOWN_VALUE_BYTES
                && shown.bytes > MAX_SHOWN_VALUE_BYTES - 3
                && long.starts_with(&shown.text)
        );
    }
}
