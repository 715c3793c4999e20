//! Reads the files for `cetcd kv import`: the output of `kv export`, `kv get -o json` or `etcdctl get -w json`,
//! or a JSON or YAML map of keys to strings.

use std::{fmt, io::Read};

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_text::Chunks;
use serde::{
    Deserialize, Deserializer,
    de::{IgnoredAny, Visitor},
};

use super::{MAX_VALUE_BYTES, json::Cursor, spool::Spool};
use crate::{
    commands::apply::syntax::{self, Content, Node},
    key_text::escape_key,
    output::format_bytes,
};

/// The largest file, in bytes. It has room for a database of 8 GiB in base64.
pub const MAX_BYTES: u64 = 16 << 30;

/// The content of a file.
#[derive(Debug)]
pub struct Contents {
    pub keys: Spool,
    /// etcdctl reported that more keys matched than it printed.
    pub is_partial: bool,
    /// etcdctl printed no value at all. It does so with `--keys-only`, and if all values are empty.
    pub lacks_values: bool,
    /// cetcd printed keys without their prefix, as `kv get` does, which may have had a limit.
    pub may_be_partial: bool,
    /// The prefix below which the keys are put.
    prefix: Option<Vec<u8>>,
    /// The start of the file's keys that `prefix` replaces. The first key decides it.
    replaced: Option<Vec<u8>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", expecting = "an object with Key and Value")]
struct Exported {
    key: Option<String>,
    key_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
    prefix: Option<String>,
    prefix_base64: Option<String>,
    mod_revision: Option<IgnoredAny>,
    #[serde(default, deserialize_with = "has_lease")]
    lease: bool,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with key and value")]
struct Pair {
    key: String,
    value: Option<String>,
    #[serde(default, deserialize_with = "has_lease")]
    lease: bool,
}

const EXPECTED_FORMATS: &str =
    "expected the output of `cetcd kv export` or `etcdctl get -w json`, or a map of keys to strings";

/// cetcd prints a lease as text, etcdctl as an integer, and jq may turn that into a float.
fn has_lease<'de, D: Deserializer<'de>>(lease: D) -> Result<bool, D::Error> {
    struct HasLeaseVisitor;
    impl Visitor<'_> for HasLeaseVisitor {
        type Value = bool;

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter.write_str("the ID of a lease")
        }
        fn visit_unit<E>(self) -> Result<bool, E> {
            Ok(false)
        }
        fn visit_i64<E>(self, id: i64) -> Result<bool, E> {
            Ok(id != 0)
        }
        fn visit_u64<E>(self, id: u64) -> Result<bool, E> {
            Ok(id != 0)
        }
        fn visit_f64<E>(self, id: f64) -> Result<bool, E> {
            Ok(id != 0.0)
        }
        fn visit_str<E>(self, id: &str) -> Result<bool, E> {
            Ok(!matches!(id, "" | "0"))
        }
    }
    lease.deserialize_any(HasLeaseVisitor)
}

/// Reads and validates one output, or several that were joined. `prefix` is the one below which the keys are put.
pub fn parse(source: impl Read, prefix: Option<&[u8]>) -> Result<Contents> {
    let mut json = Cursor::new(Chunks::new(source, MAX_BYTES), EXPECTED_FORMATS);
    let mut contents = Contents::new(prefix)?;
    if !matches!(json.peek()?.context("it is empty")?, '{' | '[') {
        let text = json.into_text(usize::try_from(syntax::MAX_BYTES)?)?;
        let limit = format_bytes(syntax::MAX_BYTES);
        contents
            .read_yaml(&text.with_context(|| format!("it is not JSON, and exceeds the limit of {limit} for YAML"))?)?;
        return Ok(contents);
    }

    let mut number = 0;
    while let Some(first) = json.peek()? {
        if first == '{' {
            contents.read_object(&mut json, &mut number)?;
        } else {
            contents.read_export(&mut json, &mut number)?;
        }
    }
    Ok(contents)
}

fn decode_field(name: &str, text: Option<String>, encoded: Option<String>) -> Result<Vec<u8>> {
    match (text, encoded) {
        (Some(text), None) => Ok(text.into_bytes()),
        (None, Some(encoded)) => decode_base64(&format!("{name}Base64"), &encoded),
        (Some(_), Some(_)) => bail!("it has both `{name}` and `{name}Base64`. Remove one of them"),
        (None, None) => bail!("it has no `{name}`; {EXPECTED_FORMATS}"),
    }
}

fn decode_base64(name: &str, text: &str) -> Result<Vec<u8>> {
    STANDARD.decode(text).map_err(|_| anyhow!("`{name}` is not valid base64"))
}

fn not_a_string(name: &str) -> anyhow::Error {
    let name = syntax::excerpt(name);
    anyhow!(
        "the value of `{name}` is not a string. Quote it, or write \"\" for an empty value. The map must be flat: give \
         each nested value a key of its own, such as `db/host`"
    )
}

impl Contents {
    pub fn new(prefix: Option<&[u8]>) -> Result<Self> {
        Ok(Self {
            keys: Spool::new()?,
            is_partial: false,
            lacks_values: false,
            may_be_partial: false,
            prefix: prefix.map(<[u8]>::to_vec),
            replaced: None,
        })
    }

    fn read_export(&mut self, json: &mut Cursor<impl Read>, number: &mut usize) -> Result<()> {
        json.list(|json| {
            let Exported { key, key_base64, value, value_base64, prefix, prefix_base64, mod_revision, lease } =
                json.value()?;
            let has_prefix = prefix.is_some() || prefix_base64.is_some();
            self.may_be_partial |= mod_revision.is_some() && !has_prefix;
            let add = || {
                let exported = if has_prefix { decode_field("Prefix", prefix, prefix_base64)? } else { Vec::new() };
                let key = self.place(decode_field("Key", key, key_base64)?, &exported)?;
                self.add(&key, &decode_field("Value", value, value_base64)?, lease)
            };
            *number += 1;
            add().with_context(|| format!("entry {number}"))
        })
    }

    /// Reads the output of etcdctl, or a map. The first has no string among its fields, and the second only strings.
    fn read_object(&mut self, json: &mut Cursor<impl Read>, number: &mut usize) -> Result<()> {
        let before = *number;
        let (mut has_header, mut has_list, mut has_values) = (false, false, false);
        let (mut has_strings, mut entry_fields, mut other_field) = (false, 0, None);
        json.object(|json, name| {
            if let Some(value) = json.string()? {
                has_strings = true;
                entry_fields += usize::from(matches!(name, "Key" | "KeyBase64" | "Value" | "ValueBase64"));
                return self.add_from_map(name, &value);
            }

            other_field.get_or_insert_with(|| name.to_owned());
            match name {
                "header" => json.value().map(|header: Option<IgnoredAny>| has_header = header.is_some()),
                "more" => json.value().map(|more: bool| self.is_partial |= more),
                "kvs" if std::mem::replace(&mut has_list, true) => bail!("`kvs` appears twice; {EXPECTED_FORMATS}"),
                "kvs" => json.list(|json| {
                    let Pair { key, value, lease } = json.value()?;
                    has_values |= value.is_some();
                    let add = || {
                        let key = self.place(decode_base64("key", &key)?, b"")?;
                        self.add(&key, &decode_base64("value", &value.unwrap_or_default())?, lease)
                    };
                    *number += 1;
                    add().with_context(|| format!("entry {number}"))
                }),
                _ => json.value().map(|IgnoredAny| ()),
            }
        })?;

        ensure!(entry_fields < 2, "it has an entry of an export outside a list. Put the entries between [ and ]");
        let is_from_etcdctl = has_header || *number > before;
        if let Some(name) = other_field.filter(|_| has_strings || !is_from_etcdctl) {
            bail!("{}; {EXPECTED_FORMATS}", not_a_string(&name));
        }
        ensure!(has_strings || is_from_etcdctl, EXPECTED_FORMATS);
        self.lacks_values |= *number > before && !has_values;
        Ok(())
    }

    /// Scalars stay as they are written, so `1.10` and `no` do not become `1.1` and `false`.
    fn read_yaml(&mut self, text: &str) -> Result<()> {
        let mut documents: Vec<Node> = Vec::new();
        syntax::parse(text, |document| {
            documents.push(document);
            Ok(())
        })?;

        for document in documents {
            let entries = match document.content {
                Content::Mapping(entries) => entries,
                Content::Null => continue,
                Content::Text(_) | Content::List(_) => bail!("line {}: {EXPECTED_FORMATS}", document.line),
            };
            for entry in &*entries {
                let added = match &entry.value.content {
                    Content::Text(value) => self.add_from_map(&entry.key, value),
                    _ => Err(not_a_string(&entry.key)),
                };
                added.with_context(|| format!("line {}", entry.line))?;
            }
        }
        Ok(())
    }

    fn add_from_map(&mut self, name: &str, value: &str) -> Result<()> {
        let added = self.place(name.into(), b"").and_then(|key| self.add(&key, value.as_bytes(), false));
        added.with_context(|| format!("`{}`", syntax::excerpt(name)))
    }

    /// Puts a key below the chosen prefix. `exported` is empty if the file names no prefix for it.
    fn place(&mut self, key: Vec<u8>, exported: &[u8]) -> Result<Vec<u8>> {
        ensure!(!key.is_empty(), "its key is empty");
        let Some(prefix) = self.prefix.as_deref() else { return Ok(key) };

        let replaced = if exported.is_empty() && key.starts_with(prefix) { prefix } else { exported };
        ensure!(
            self.replaced.get_or_insert_with(|| replaced.to_vec()).as_slice() == replaced,
            "{} has another prefix than the keys before it, so --prefix is ambiguous. Import each prefix on its own",
            escape_key(&key)
        );
        let rest = key.strip_prefix(replaced).context("its key does not start with its `Prefix`")?;

        // `/config` and `/config/` mean the same folder.
        let has_own_slash = prefix.ends_with(b"/") && !replaced.ends_with(b"/");
        let rest = rest.strip_prefix(b"/").filter(|_| has_own_slash).unwrap_or(rest);
        Ok([prefix, rest].concat())
    }

    pub fn add(&mut self, key: &[u8], value: &[u8], had_lease: bool) -> Result<()> {
        ensure!(!key.is_empty(), "its key is empty");
        ensure!(
            (key.len() + value.len()) as u64 <= MAX_VALUE_BYTES,
            "its key and value exceed {}, the highest limit that --max-request-bytes can set",
            format_bytes(MAX_VALUE_BYTES)
        );
        ensure!(
            self.keys.add(key, value, had_lease)?,
            "the key {} appears twice, with different values or leases. Remove one of them",
            escape_key(key)
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::spool::SpooledKey, *};

    fn keys(text: &str) -> Vec<SpooledKey> {
        parse(text.as_bytes(), None).unwrap().keys.keys(b"", 10).unwrap()
    }

    #[test]
    fn both_formats_give_the_same_keys() {
        let own = r#"[{"Key":"a","Value":"","Lease":null},{"KeyBase64":"/w==","ValueBase64":"AP8=","Lease":"1f"}]"#;
        let etcdctl =
            r#"{"header":{},"kvs":[{"key":"YQ=="},{"key":"/w==","value":"AP8=","lease":7587869753155676417}]}"#;
        assert_eq!(keys(own)[1], SpooledKey { key: vec![255], value: vec![0, 255], had_lease: true, mod_revision: 0 });
        assert_eq!(keys(own), keys(etcdctl));
        assert_eq!(keys(own), keys(&own.repeat(2)));
    }

    #[test]
    fn maps_keep_their_values_as_written_in_any_encoding() {
        let expected = keys(r#"[{"Key":"a","Value":"no"},{"Key":"b","Value":"1.10"},{"Key":"more","Value":"订\n"}]"#);
        let json = "{\"a\": \"no\",\n\"b\": \"1.10\", \"more\": \"订\\n\"}\n";
        for text in [json, "\n  a: no\n  b: 1.10\n  more: |\n    订\n", "# Note\n---\na: no\nb: 1.10\nmore: \"订\\n\""]
        {
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
            for bytes in [text.as_bytes(), windows.as_bytes(), utf16.as_slice()] {
                assert_eq!(parse(bytes, None).unwrap().keys.keys(b"", 10).unwrap(), expected, "{text}");
            }
        }
    }

    #[test]
    fn prefix_replaces_the_exported_one_or_is_added() {
        let placed = |text: &str| -> Result<Vec<u8>> {
            Ok(parse(text.as_bytes(), Some(b"/b/".as_slice()))?.keys.keys(b"", 1)?.remove(0).key)
        };
        for (text, key) in [
            (r#"[{"Key":"/a/x","Value":"","Prefix":"/a/"}]"#, "/b/x"),
            (r#"[{"Key":"/a/x","Value":"","Prefix":"/a"}]"#, "/b/x"),
            (r#"[{"Key":"/b//x","Value":"","Prefix":"/b/"}]"#, "/b//x"),
            (r#"[{"Key":"/a/x","Value":"","Prefix":""}]"#, "/b/a/x"),
            ("x: 1", "/b/x"),
            ("/b/x: 1", "/b/x"),
        ] {
            assert_eq!(placed(text).unwrap(), key.as_bytes(), "{text}");
        }
        for text in ["/b/x: 1\ny: 1", r#"[{"Key":"/c/x","Value":"","Prefix":"/a/"}]"#, r#"{"":"1"}"#] {
            assert!(placed(text).is_err(), "{text}");
        }
    }

    #[test]
    fn ascii_json_has_the_same_keys() {
        let entries = serde_json::json!([{ "Key": "/订单", "Value": "🚀\u{7f}\u{2028}\n" }]);
        let ascii = super::super::json::to_ascii(&entries);
        assert!(ascii.bytes().all(|byte| byte.is_ascii_graphic()), "{ascii}");
        assert_eq!(keys(&ascii), keys(&entries.to_string()));
    }

    #[test]
    fn the_buffer_may_end_at_any_byte() {
        let text = concat!(
            r#"{"count":12.5,"more":false,"kvs":[{"key":"YQ==","#,
            "\n",
            r#""version":-1e+2,"lease":7.5E3}]}[{"Key":"\ud83d\ude80","Value":"订"}]"#
        );
        let first_read = (1 << 20) + (64 << 10);
        for cut in 0..text.len() {
            assert_eq!(keys(&(" ".repeat(first_read - cut) + text)), keys(text), "{cut}");
        }
    }

    #[test]
    fn unclear_files_are_refused_with_their_cause() {
        for (text, cause) in [
            (" ", "is empty"),
            ("[\n\n  {\"Key\" 1}]", "at line 3 column 10"),
            (r#"[{"Key":"a","Value":"1"},]"#, "trailing comma"),
            (r#"[{"Key":"a","Value":"1"},"#, "incomplete"),
            (r#"[{"Key":"a"}]"#, "entry 1: it has no `Value`"),
            (r#"[{"Key":"a","Value":1}]"#, "expected a string"),
            (r#"[{"Key":"","Value":"1"}]"#, "key is empty"),
            (r#"[{"Key":"a","Value":"1"},{"Key":"a","Value":"2"}]"#, "entry 2: the key a appears twice"),
            ("{}", "expected the output"),
            ("plain text", "expected the output"),
            (r#"{"a":"1","port":80}"#, "`port` is not a string"),
            (r#"{"Key":"a","Value":"1"}"#, "outside a list"),
            ("a: 1\ncolor: #fff\n", "line 2: the value of `color` is not a string"),
            ("db:\n  host: a\n", "`db` is not a string"),
            ("a: 1\na: 2\n", "appears twice"),
            (r#"{"kvs":[{"key":"/a b"}]}"#, "not valid base64"),
        ] {
            let error = format!("{:#}", parse(text.as_bytes(), None).unwrap_err());
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
