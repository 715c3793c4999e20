//! The keys that a recorded request names.

use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Action,
    actions::{DeleteEtcdKey, DescribeEtcdKeys, SetEtcdKey},
    contains_key_names,
};
use cetcd_etcd::keyspace::{escape, unescape};
use serde_json::Value;

use super::Record;

/// The actions whose `Key` is base64 and whose `Prefix` is plain text. The others take both as escaped text.
const BASE64_ACTIONS: [&str; 3] = [DeleteEtcdKey::INFO.name, DescribeEtcdKeys::INFO.name, SetEtcdKey::INFO.name];

/// A key or a prefix in the parameters of a request.
#[derive(Debug)]
pub(crate) struct NamedKey {
    bytes: Vec<u8>,
    pub is_prefix: bool,
}

impl NamedKey {
    /// The name in the form that is safe to print.
    pub fn text(&self) -> String {
        escape(&self.bytes)
    }

    /// Whether the name contains `wanted`, as typed or as printed, or is a prefix that covers it.
    pub fn matches(&self, wanted: &str) -> bool {
        let covers = self.is_prefix && wanted.as_bytes().starts_with(&self.bytes);
        covers || String::from_utf8_lossy(&self.bytes).contains(wanted) || self.text().contains(wanted)
    }
}

impl Record {
    /// The keys and prefixes in the parameters. A base64 name that was shortened cannot be read, and is left out.
    pub(crate) fn named_keys(&self) -> Vec<NamedKey> {
        let Some(parameters) = &self.parameters else { return Vec::new() };
        let action = cetcd_api::find(&self.action);
        if !action.is_some_and(|action| contains_key_names(action.request, Some(parameters))) {
            return Vec::new();
        }

        let decode = |value: &Value| BASE64_STANDARD.decode(value.as_str()?).ok();
        let (key, prefix) = if BASE64_ACTIONS.contains(&self.action.as_str()) {
            (decode(&parameters["Key"]), self.parameter("Prefix").map(|text| text.as_bytes().to_vec()))
        } else {
            (self.parameter("Key").and_then(unescape), self.parameter("Prefix").and_then(unescape))
        };

        let mut found = vec![(key, parameters["AsPrefix"] == true), (prefix, true)];
        found.push((decode(&parameters["PurposeKey"]), false));
        let others = parameters["OtherKeys"].as_array().into_iter().flatten();
        found.extend(others.map(|other| (decode(&other["Key"]), false)));

        let named = found.into_iter().filter_map(|(bytes, is_prefix)| Some(NamedKey { bytes: bytes?, is_prefix }));
        named.filter(|key| key.is_prefix || !key.bytes.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn keys(action: &str, parameters: Value) -> Vec<NamedKey> {
        Record { action: action.to_owned(), parameters: Some(parameters), ..Record::default() }.named_keys()
    }

    #[test]
    fn each_form_of_a_key_becomes_text() {
        assert_eq!(keys("DeleteEtcdKey", json!({ "Key": "L2H/" }))[0].text(), "/a\\xff");
        assert_eq!(keys("UndoEtcdKeys", json!({ "Key": "/a\\xff" }))[0].text(), "/a\\xff");
        assert!(keys("AttachEtcdCluster", json!({ "Key": "[redacted]" })).is_empty());
    }

    #[test]
    fn a_deleted_prefix_matches_the_keys_below_it() {
        assert!(keys("DeleteEtcdKey", json!({ "Key": "L2E=", "AsPrefix": true }))[0].matches("/a/b"));
        assert!(!keys("DeleteEtcdKey", json!({ "Key": "L2E=" }))[0].matches("/a/b"));
    }
}
