//! Tests for rendering stored objects as YAML, and for hiding the data of Secrets.

#![allow(clippy::unwrap_used)]

use prost::encoding::encode_varint;

use super::*;

fn field(number: u64, bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let mut encoded = Vec::new();
    encode_varint(number << 3 | 2, &mut encoded);
    encode_varint(bytes.as_ref().len() as u64, &mut encoded);
    [&encoded, bytes.as_ref()].concat()
}

fn entry(number: u64, name: &str, value: impl AsRef<[u8]>) -> Vec<u8> {
    field(number, [field(1, name), field(2, value)].concat())
}

fn stored(api_version: &str, kind: &str, fields: &[Vec<u8>]) -> Vec<u8> {
    [b"k8s\0".to_vec(), entry(1, api_version, kind), field(2, fields.concat())].concat()
}

fn yaml(value: &[u8], is_cut: bool) -> Option<Yaml> {
    match Readable::from_value(value, is_cut)? {
        Readable::Protobuf(yaml) | Readable::Json(yaml) => Some(yaml),
        Readable::Cbor | Readable::Encrypted(_) => None,
    }
}

#[test]
fn a_built_in_object_has_the_names_and_forms_of_its_json() {
    let metadata = [field(1, "web"), field(2, ""), field(8, [8, 60]), field(17, field(1, "kubectl"))].concat();
    let volume = [field(1, "tmp"), field(2, field(2, field(1, "")))].concat();
    let container = [field(1, "app"), field(8, entry(1, "cpu", field(1, "1m")))].concat();
    let template = field(2, [field(1, volume), field(2, container)].concat());
    let spec = [vec![8, 0], field(3, template), field(999, "later")].concat();
    let expected = "\
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  creationTimestamp: \"1970-01-01T00:01:00Z\"
spec:
  replicas: 0
  template:
    spec:
      volumes:
      - name: tmp
        emptyDir: {}
      containers:
      - name: app
        resources:
          limits:
            cpu: 1m
  field999: later
";
    let shown = yaml(&stored("apps/v1", "Deployment", &[field(1, metadata), field(2, spec)]), false).unwrap();
    assert_eq!((shown.text.as_str(), shown.revealed), (expected, None));
}

#[test]
fn a_kind_without_a_schema_has_metadata_and_numbered_fields() {
    let value = stored("apps.openshift.io/v1", "Deployment", &[field(1, field(1, "a")), field(2, field(1, "b"))]);
    assert!(yaml(&value, false).unwrap().text.ends_with("metadata:\n  name: a\nfield2:\n  field1: b\n"));
}

#[test]
fn no_part_of_a_secret_shows_its_data() {
    let applied = entry(12, "kubectl.kubernetes.io/last-applied-configuration", r#"{"stringData":{"a":"hunter2"}}"#);
    let protobuf = stored("v1", "Secret", &[field(1, applied), entry(2, "password", "hunter2"), field(9, "hunter2")]);
    for value in [
        &protobuf[..],
        br#"{"kind":"Secret","apiVersion":"v1","data":{"password":"aHVudGVyMg=="}}"#,
        br#"{"apiVersion":"v1","data":{"password":"aHVudGVyMg=="},"kind":"Secret"}"#,
        br#"{"apiVersion": "v1", "kind": "Secret", "stringData": {"a": "1", "a": "hunter2"}}"#,
    ] {
        let leaks = |text: &str| text.contains("hunt") || text.contains("aHVu");
        assert!(leaks(&yaml(value, false).unwrap().revealed.unwrap()));
        for length in 0..=value.len() {
            let start = &value[..length];
            let shown = yaml(start, length < value.len()).map(|yaml| yaml.text);
            assert!(!leaks(&shown.unwrap_or_else(|| String::from_utf8_lossy(start).into_owned())), "{length}");
        }
    }
    assert!(yaml(&protobuf, false).unwrap().text.contains("data:\n  password: (hidden)\n"));
}

#[test]
fn json_is_converted_only_if_nothing_changes() {
    let shown = |spec: &str| {
        yaml(format!(r#"{{"apiVersion":"a/v1","kind":"A","spec":{spec}}}"#).as_bytes(), false).map(|yaml| yaml.text)
    };
    assert!(shown(r#"{"id": 9007199254740993, "a\"\\":"\u003c"}"#).unwrap().contains("id: 9007199254740993"));
    for spec in [r#"{"a":1,"a":2}"#, "123456789012345678901234567890", "1.10"] {
        assert_eq!(shown(spec), None, "{spec}");
    }
}

#[test]
fn other_values_are_labelled_or_left_alone() {
    let encrypted = Readable::from_value(b"k8s:enc:aescbc:v1:key1:\xff", false);
    assert!(matches!(encrypted, Some(Readable::Encrypted(label)) if label == "aescbc:key1"));
    for value in [&b"k8s\0"[..], b"k8s\0\xff", b"{\"kind\":1}", b"text"] {
        assert!(Readable::from_value(value, false).is_none());
    }
    let deep = (0..5000).fold(Vec::new(), |inner, _| field(2, inner));
    assert!(yaml(&stored("a/v1", "A", &[deep]), false).is_some());
}
