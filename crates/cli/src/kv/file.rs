//! Reads the files for `cetcd kv import`: the output of `kv export`, `kv get -o json` or `etcdctl get -w json`.

use std::collections::BTreeMap;

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use crate::key_text::printed;

/// The largest file, in bytes.
pub const MAX_BYTES: u64 = 256 << 20;

/// The value of a key in a file.
#[derive(Debug, PartialEq, Eq)]
pub struct Stored {
    pub value: Vec<u8>,
    pub had_lease: bool,
}

/// The content of a file.
#[derive(Debug, Default)]
pub struct Contents {
    pub keys: BTreeMap<Vec<u8>, Stored>,
    /// etcdctl reported that more keys matched than it printed.
    pub is_partial: bool,
    /// etcdctl printed no value at all. It does so with `--keys-only`, and if all values are empty.
    pub lacks_values: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object with Key and Value")]
struct Exported {
    key: Option<String>,
    key_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
    #[serde(default)]
    lease: Value,
}

#[derive(Deserialize)]
#[serde(expecting = "the output of `etcdctl get -w json`")]
struct Range {
    header: Option<Value>,
    #[serde(default)]
    kvs: Vec<Pair>,
    #[serde(default)]
    more: bool,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with key and value")]
struct Pair {
    key: String,
    value: Option<String>,
    #[serde(default)]
    lease: Value,
}

const FORMS: &str = "expected the output of `cetcd kv export` or `etcdctl get -w json`";

/// Reads one output, or several of the same kind that were joined.
pub fn parse(text: &str) -> Result<Contents> {
    let mut contents = Contents::default();
    match text.trim_start().chars().next() {
        None => bail!("it is empty"),
        Some('[') => {
            for (one, number) in documents::<Vec<Exported>>(text)?.into_iter().flatten().zip(1_usize..) {
                let read = || {
                    contents.add(
                        field("Key", one.key, one.key_base64)?,
                        field("Value", one.value, one.value_base64)?,
                        &one.lease,
                    )
                };
                read().with_context(|| format!("entry {number}"))?;
            }
        }
        Some(_) => {
            for range in documents::<Range>(text)? {
                ensure!(range.header.is_some() || !range.kvs.is_empty(), FORMS);
                contents.is_partial |= range.more;
                contents.lacks_values |= !range.kvs.is_empty() && range.kvs.iter().all(|pair| pair.value.is_none());
                for (pair, number) in range.kvs.into_iter().zip(1_usize..) {
                    let read = || {
                        contents.add(
                            base64("key", &pair.key)?,
                            base64("value", &pair.value.unwrap_or_default())?,
                            &pair.lease,
                        )
                    };
                    read().with_context(|| format!("entry {number}"))?;
                }
            }
        }
    }
    Ok(contents)
}

fn documents<T: DeserializeOwned>(text: &str) -> Result<Vec<T>> {
    serde_json::Deserializer::from_str(text).into_iter().collect::<Result<_, _>>().map_err(|error| {
        if error.is_eof() {
            return anyhow!("it ends in the middle of the JSON, so it is incomplete. Export the keys again");
        }
        anyhow!("{}; {FORMS}", cetcd_text::explain_syntax(&error.to_string(), text, error.line()))
    })
}

fn field(name: &str, text: Option<String>, encoded: Option<String>) -> Result<Vec<u8>> {
    match (text, encoded) {
        (Some(text), None) => Ok(text.into_bytes()),
        (None, Some(encoded)) => base64(&format!("{name}Base64"), &encoded),
        (Some(_), Some(_)) => bail!("it has both `{name}` and `{name}Base64`. Remove one of them"),
        (None, None) => bail!("it has no `{name}`; {FORMS}"),
    }
}

fn base64(name: &str, text: &str) -> Result<Vec<u8>> {
    STANDARD.decode(text).map_err(|_| anyhow!("`{name}` is not valid base64"))
}

impl Contents {
    fn add(&mut self, key: Vec<u8>, value: Vec<u8>, lease: &Value) -> Result<()> {
        ensure!(!key.is_empty(), "its key is empty");
        let had_lease = !(lease.is_null() || *lease == 0 || *lease == "0" || *lease == "");
        let stored = Stored { value, had_lease };
        ensure!(
            self.keys.get(&key).is_none_or(|earlier| *earlier == stored),
            "the key {} appears twice, with different values or leases. Remove one of them",
            printed(&key)
        );
        self.keys.insert(key, stored);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_give_the_same_keys() {
        let own = r#"[{"Key":"a","Value":"","Lease":null},{"KeyBase64":"/w==","ValueBase64":"AP8=","Lease":"1f"}]"#;
        let etcdctl =
            r#"{"header":{},"kvs":[{"key":"YQ=="},{"key":"/w==","value":"AP8=","lease":7587869753155676417}]}"#;
        let keys = parse(own).unwrap().keys;
        assert_eq!(keys[&b"\xff"[..]], Stored { value: vec![0, 255], had_lease: true });
        assert_eq!(keys, parse(etcdctl).unwrap().keys);
        assert_eq!(keys, parse(&own.repeat(2)).unwrap().keys);
    }

    #[test]
    fn unclear_files_are_refused_with_their_cause() {
        for (text, cause) in [
            (" ", "is empty"),
            (r#"[{"Key":"a","Value":"1"},"#, "incomplete"),
            (r#"[{"Key":"a"}]"#, "entry 1: it has no `Value`"),
            (r#"[{"Key":"a","Value":1}]"#, "expected a string"),
            (r#"[{"Key":"","Value":"1"}]"#, "key is empty"),
            (r#"[{"Key":"a","Value":"1"},{"Key":"a","Value":"2"}]"#, "entry 2: the key a appears twice"),
            (r#"{"a":"1"}"#, "expected the output"),
            (r#"{"kvs":[{"key":"/a b"}]}"#, "not valid base64"),
        ] {
            let error = format!("{:#}", parse(text).unwrap_err());
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
