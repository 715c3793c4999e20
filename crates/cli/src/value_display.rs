//! Prints the values of keys for people: as text, as a Kubernetes object, or as the difference between two.

use std::io::{self, IsTerminal};

use anyhow::Result;
use cetcd_api::structures::{EtcdKubernetesObject, EtcdValue};
use cetcd_core::base::visible::escaped_value;
use cetcd_kube_storage::readable::Readable;
use serde_json::Value;
use similar::{Algorithm, DiffTag, capture_diff_slices};

use crate::{
    declaration::Rare,
    output::{Ui, format_bytes, inform, one_line, say},
};

/// The most changed lines that are shown of one value, and the most characters of each.
const MAX_CHANGED_LINES: usize = 40;
const MAX_LINE_CHARS: usize = 400;
/// The field that marks a value whose content is left out of JSON and YAML.
pub const HIDDEN_FIELD: &str = "Hidden";
/// Follows JSON or YAML that has such a value.
pub const HIDDEN_NOTE: &str = "The values of Secrets are left out. Add --show-secrets to get them.";
const CBOR_NOTE: &str = "a Kubernetes object in CBOR, which cetcd does not decode";

/// How values are shown.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct ValueDisplay {
    /// Do not hide the data of Kubernetes Secrets
    #[arg(long, add = Rare)]
    show_secrets: bool,
}

impl ValueDisplay {
    /// Prints two values. Every line is indented, so that a value cannot imitate a change.
    pub fn print(&self, ui: &Ui, old: Option<&EtcdValue>, new: Option<&EtcdValue>) -> Result<()> {
        let [before, after] = [old, new].map(|value| value.map_or_else(Vec::new, |value| self.lines(value)));
        let are_objects =
            [old, new].into_iter().all(|value| value.and_then(|value| self.displayed_yaml(value)).is_some());
        for (sign, line) in diff_lines(&before, &after, are_objects) {
            say!(ui, "  {sign} {}", one_line(line))?;
        }
        let is_secret = |value: &EtcdValue| value.object.as_ref().is_some_and(|object| object.secret_yaml.is_some());
        if !self.show_secrets && old.into_iter().chain(new).any(is_secret) {
            say!(ui, "    (--show-secrets shows the hidden data)")?;
        }
        if are_objects && before == after && old != new {
            say!(ui, "    (the values differ only in parts that are not shown)")?;
        }
        Ok(())
    }

    /// Prints a response as JSON or YAML. Programs get the values as they are stored, without their readable forms.
    pub fn print_data(&self, ui: &Ui, mut data: Value) -> Result<()> {
        let has_hidden = strip_values(&mut data, self.show_secrets);
        ui.print_data(&data)?;
        if has_hidden {
            inform!(ui, "{HIDDEN_NOTE}");
        }
        Ok(())
    }

    /// Whether the stored `value` is a Secret that must not be printed.
    pub fn hides(&self, value: &[u8]) -> bool {
        !self.show_secrets
            && matches!(
                Readable::from_value(value, false),
                Some(Readable::Protobuf(yaml) | Readable::Json(yaml)) if yaml.revealed.is_some()
            )
    }

    /// The lines that differ between two stored values, each with its sign. `None` stands for a missing key.
    pub fn changed_lines(&self, old: Option<&[u8]>, new: Option<&[u8]>) -> Vec<String> {
        let is_hidden = |value: &[u8]| self.hides(value) || (!self.show_secrets && is_secret_manifest(value));
        if old.into_iter().chain(new).any(is_hidden) {
            return vec!["  (a Secret; --show-secrets shows it)".to_owned()];
        }

        let [before, after] = [old, new].map(|value| value.map_or_else(Vec::new, stored_lines));
        let start = before.iter().zip(&after).take_while(|(a, b)| a == b).count();
        let (before, after) = (&before[start..], &after[start..]);
        let end = before.iter().rev().zip(after.iter().rev()).take_while(|(a, b)| a == b).count();
        let mut changed = diff_lines(&before[..before.len() - end], &after[..after.len() - end], true);
        changed.retain(|(sign, _)| *sign != ' ');

        let shown = changed.iter().take(MAX_CHANGED_LINES);
        let mut lines: Vec<String> = shown.map(|(sign, line)| format!("{sign} {}", readable_line(line))).collect();
        match changed.len() - lines.len() {
            0 if lines.is_empty() => lines.push("  (the values differ only in parts that are not shown)".to_owned()),
            0 => {}
            more => lines.push(format!("  ({more} more lines differ)")),
        }
        lines
    }

    /// Prints a value for `kv get --decode`.
    pub fn print_decoded(&self, ui: &Ui, value: &[u8]) -> Result<()> {
        match Readable::from_value(value, false) {
            Some(Readable::Protobuf(yaml) | Readable::Json(yaml)) => {
                if yaml.revealed.is_some() && !self.show_secrets {
                    inform!(ui, "The Secret's data is hidden. Add --show-secrets to see it.");
                }
                say!(ui, "{}", yaml.revealed.filter(|_| self.show_secrets).unwrap_or(yaml.text).trim_end_matches('\n'))
            }
            Some(Readable::Encrypted(with)) => say!(ui, "# {}", one_line(&encrypted_note(&with))),
            Some(Readable::Cbor) => say!(ui, "# {CBOR_NOTE}"),
            None => print_text(ui, value),
        }
    }

    /// The YAML to show for a Kubernetes object. Returns `None` for a JSON object if stdout is not a terminal, so that
    /// scripts get the JSON unchanged, unless it is a Secret whose data must be hidden.
    fn displayed_yaml<'a>(&self, value: &'a EtcdValue) -> Option<&'a str> {
        let object = value.object.as_ref()?;
        let is_hidden = object.secret_yaml.is_some() && !self.show_secrets;
        if object.format == "json" && !is_hidden && !io::stdout().is_terminal() {
            return None;
        }
        object.secret_yaml.as_deref().filter(|_| self.show_secrets).or(object.yaml.as_deref())
    }

    fn lines(&self, value: &EtcdValue) -> Vec<String> {
        let size = format_bytes(value.size);
        let cut = |is_cut: bool| is_cut.then(|| format!("(cut; the value has {size})"));
        if let Some((yaml, object)) = self.displayed_yaml(value).zip(value.object.as_ref()) {
            return yaml.lines().map(str::to_owned).chain(cut(object.truncated)).collect();
        }
        match (&value.object, &value.content, value.encoding.as_deref()) {
            (Some(EtcdKubernetesObject { encrypted_with: Some(with), .. }), ..) => {
                vec![format!("({size}, {})", encrypted_note(with))]
            }
            (Some(object), ..) if object.format == "cbor" => vec![format!("({size}, {CBOR_NOTE})")],
            (_, Some(text), Some("utf-8")) => {
                let escaped = escaped_value(text.as_bytes(), &['\n']);
                let note = escaped.as_ref().map(|_| "(invisible characters and backslashes are escaped)".to_owned());
                let lines = escaped.as_ref().unwrap_or(text).split('\n').map(str::to_owned);
                lines.chain(note).chain(cut(value.truncated)).collect()
            }
            (_, Some(_), _) => vec![format!("({size} of binary data; -o json shows it in base64)")],
            (_, None, _) => vec![format!("({size}, no longer in the index)")],
        }
    }
}

/// Whether a value is the YAML of a Secret, as people keep it in files.
fn is_secret_manifest(value: &[u8]) -> bool {
    let is_secret = |kind: &str| kind.trim().trim_start_matches(['"', '\'']).starts_with("Secret");
    String::from_utf8_lossy(value).lines().filter_map(|line| line.split_once("kind:")).any(|(_, kind)| is_secret(kind))
}

/// The lines of a text, or a description of a value that is binary or has too many lines to compare.
fn stored_lines(value: &[u8]) -> Vec<String> {
    const MAX_LINES: usize = 100_000;
    let size = format_bytes(value.len() as u64);
    match str::from_utf8(value) {
        Ok(text) if text.contains('\0') => vec![format!("({size} of binary data)")],
        Ok(text) if text.split('\n').nth(MAX_LINES).is_none() => text.split('\n').map(str::to_owned).collect(),
        Ok(_) => vec![format!("({size} in too many lines to compare)")],
        Err(_) => vec![format!("({size} of binary data)")],
    }
}

/// Cuts a long line, and shows invisible characters such as a carriage return.
fn readable_line(line: &str) -> String {
    let (start, rest) = line.split_at(line.char_indices().nth(MAX_LINE_CHARS).map_or(line.len(), |(end, _)| end));
    let text = escaped_value(start.as_bytes(), &[]).unwrap_or_else(|| start.to_owned());
    if rest.is_empty() { text } else { format!("{text}… ({} more)", format_bytes(rest.len() as u64)) }
}

fn encrypted_note(with: &str) -> String {
    format!("encrypted by Kubernetes with {with}; only the API server can read it")
}

/// Prints one value as text. If that needs escapes, stderr says so.
pub fn print_text(ui: &Ui, value: &[u8]) -> Result<()> {
    let Some(escaped) = escaped_value(value, &['\n', '\t']) else {
        return say!(ui, "{}", String::from_utf8_lossy(value));
    };
    say!(ui, "{escaped}")?;
    if matches!(Readable::from_value(value, false), Some(Readable::Protobuf(_) | Readable::Encrypted(_))) {
        inform!(ui, "This is a Kubernetes object. Add --decode to read it.");
    } else {
        inform!(ui, "Invisible characters and backslashes are escaped. Without --decode, a pipe gets the exact bytes.");
    }
    Ok(())
}

/// Returns a value as one line for a terminal, or `None` if stdout is no terminal or the value needs no escapes.
pub fn escaped_for_terminal(value: &[u8]) -> Option<String> {
    let escaped = io::stdout().is_terminal().then(|| escaped_value(value, &[]))??;
    Some(format!("{escaped}  (escaped)"))
}

/// Removes the readable forms from the values in `data`, and unless `show_secrets` the content of Secrets too. Returns
/// whether it hid a Secret.
fn strip_values(data: &mut Value, show_secrets: bool) -> bool {
    let strip_next = |has_hidden: bool, item: &mut Value| strip_values(item, show_secrets) || has_hidden;
    match data {
        Value::Array(items) => items.iter_mut().fold(false, strip_next),
        Value::Object(value) if value.contains_key("Encoding") => {
            let is_secret = value.shift_remove("Object").is_some_and(|object| object["SecretYaml"].is_string());
            let is_hidden = is_secret && !show_secrets;
            if is_hidden {
                value.insert("Content".to_owned(), Value::Null);
                value.insert("Encoding".to_owned(), Value::Null);
                value.insert(HIDDEN_FIELD.to_owned(), true.into());
            }
            is_hidden
        }
        Value::Object(members) => members.values_mut().fold(false, strip_next),
        _ => false,
    }
}

/// Marks each line as removed or added. With `align`, the lines that both have are marked as unchanged.
fn diff_lines<'a>(before: &'a [String], after: &'a [String], align: bool) -> Vec<(char, &'a str)> {
    let marked = |sign: char, lines: &'a [String]| lines.iter().map(move |line| (sign, line.as_str()));
    if !align {
        return marked('-', before).chain(marked('+', after)).collect();
    }

    let mut lines = Vec::new();
    for change in capture_diff_slices(Algorithm::Myers, before, after) {
        match change.as_tag_tuple() {
            (DiffTag::Equal, old, _) => lines.extend(marked(' ', &before[old])),
            (_, old, new) => lines.extend(marked('-', &before[old]).chain(marked('+', &after[new]))),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_lines_are_unchanged_only_if_aligned() {
        let before = ["a", "b", "c"].map(str::to_owned);
        let after = ["a", "x", "c", "d"].map(str::to_owned);
        let signs = |align| diff_lines(&before, &after, align).iter().map(|(sign, _)| *sign).collect::<String>();

        assert_eq!(diff_lines(&before, &after, true)[1..3], [('-', "b"), ('+', "x")]);
        assert_eq!(signs(true), " -+ +");
        assert_eq!(signs(false), "---++++");
    }
}
