//! Writes YAML that readers of YAML 1.1 and 1.2 read alike and that shows every character, and reads it back.

use serde_json::Value;

use crate::base::visible::{escape, is_invisible};

/// Stands for the backslash of our own escapes while `serde_saphyr` writes a text.
///
/// That library escapes only control characters, and cannot be told to quote a key. The carriage return makes it use
/// double quotes. The character before it is invisible, so no text has it unescaped.
const ESCAPE_MARK: &str = "\u{2063}\r";
/// [`ESCAPE_MARK`] as `serde_saphyr` writes it.
const WRITTEN_ESCAPE_MARK: &str = "\u{2063}\\r";

/// Returns one document, with a final newline.
pub fn to_string(value: &Value) -> String {
    // Long lines stay whole, for `grep` and for diffs.
    let options = serde_saphyr::ser_options! { folded_wrap_chars: usize::MAX };
    let written = serde_saphyr::to_string_with_options(&mark_escapes(value), options);
    written.expect("YAML can express every JSON value").replace(WRITTEN_ESCAPE_MARK, "\\")
}

/// Reads one document that a program wrote. Returns `None` if it is invalid.
pub fn from_slice(bytes: &[u8]) -> Option<Value> {
    let options = serde_saphyr::options! {
        strict_booleans: true,
        emit_comments: false,
        // Prometheus' configuration grows with the number of instances.
        budget: serde_saphyr::budget! { max_events: usize::MAX, max_nodes: usize::MAX },
    };
    serde_saphyr::from_slice_with_options(bytes, options).ok()
}

fn mark_escapes(value: &Value) -> Value {
    match value {
        Value::String(text) => mark_text(text).into(),
        Value::Array(items) => items.iter().map(mark_escapes).collect(),
        Value::Object(fields) => fields.iter().map(|(key, value)| (mark_text(key), mark_escapes(value))).collect(),
        other => other.clone(),
    }
}

fn mark_text(text: &str) -> String {
    // A literal block would not show such white space.
    let is_irregular = text.starts_with(char::is_whitespace)
        || text.ends_with("\n\n")
        || text.split('\n').any(|line| line.ends_with(char::is_whitespace));

    let mut marked = String::with_capacity(text.len());
    for c in text.chars() {
        if is_invisible(c) && (c != '\n' || is_irregular) {
            marked += &escape(&c.to_string(), is_invisible).replace('\\', ESCAPE_MARK);
        } else {
            marked.push(c);
        }
    }
    marked
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn strings_that_yaml_1_1_would_misread_are_quoted() {
        let words =
            "off On NO y ~ null 12:30 1:02:03.5 010 0o7 0x1F 0b11 1_000 1e3 .5 .inf -1 2026-01-02 << = *a &a !a a:";
        for text in words.split(' ').chain(["", " a", "a ", "a: b", "a #b", "- a"]) {
            assert_eq!(to_string(&json!({ text: text })), format!("\"{text}\": \"{text}\"\n"));
        }
        for text in ["orders", "v3.5.16", "https://10.0.0.1:2379", "/var/lib", "订单 服务", "offline"] {
            assert_eq!(to_string(&json!(text)), format!("{text}\n"));
        }
    }

    #[test]
    fn control_characters_and_irregular_lines_are_escaped() {
        assert_eq!(
            to_string(&json!(["a\u{1b}\u{85}\"", "a\n\n", " a\nb"])),
            "- \"a\\u001b\\u0085\\\"\"\n- \"a\\n\\n\"\n- \" a\\nb\"\n"
        );
    }

    #[test]
    fn invisible_characters_are_escaped_and_read_back() {
        for text in ["a\u{200b}", "a\u{202e}\nb\n", "\u{e0041}", "\\\u{a0}", ESCAPE_MARK, WRITTEN_ESCAPE_MARK] {
            let value = json!({ text: [text] });
            let written = to_string(&value);
            assert!(written.is_ascii(), "{written:?}");
            assert_eq!(from_slice(written.as_bytes()), Some(value), "{written}");
        }
    }

    #[test]
    fn a_long_line_is_not_folded() {
        let line = ["word"; 100].join(" ");
        assert_eq!(to_string(&json!({ "a": line })), format!("a: {line}\n"));
    }

    #[test]
    fn an_indented_file_is_a_block() {
        assert_eq!(to_string(&json!({ "a": "b:\n  c: 1\n\nd: 2" })), "a: |-\n  b:\n    c: 1\n\n  d: 2\n");
    }

    #[test]
    fn nested_values_use_block_style() {
        let value = json!([{ "A": [{ "B": 1, "C": null }, [true, 1e21]], "D": { "E": "x\ny\n", "F": [], "G": {} } }]);
        let expected = "\
- A:
  - B: 1
    C: null
  - - true
    - 1.0e+21
  D:
    E: |
      x
      y
    F: []
    G: {}
";
        assert_eq!(to_string(&value), expected);
    }
}
