//! Formats the output of commands: tables for people, and JSON or YAML for programs.

mod data;
pub mod durations;
mod list;
mod narrow;
pub mod target;
pub mod terminal;
mod ui;

use std::{
    io::{self},
    os::fd::AsFd,
};

use cetcd_api::{
    Record,
    structures::{
        AccessKey, Etcd, EtcdCertificate, EtcdEvent, EtcdPrometheus, EtcdSilence, EtcdSubnet, EtcdTaskInfo, GroupInfo,
        RoleInfo, StrategyInfo, VersionInstance,
    },
};
pub use cetcd_core::base::visible::{excerpt, one_line};
use cetcd_core::base::{shell::is_terminal_control, visible};
use clap::ValueEnum;
use comfy_table::{Table, presets::NOTHING};
use console::{Term, measure_text_width};
use serde_json::Value;

pub use self::{list::ListPrinter, ui::Ui};
pub use cetcd_text::format_bytes;

/// The reader of stdout has exited, as in `cetcd list | head -1`. The command does not count as failed.
#[derive(Debug, thiserror::Error)]
#[error("standard output was closed")]
pub struct StdoutClosed;

/// If stdout is redirected to a file, makes that file survive a power cut.
pub fn sync_stdout() -> io::Result<()> {
    let file = std::fs::File::from(io::stdout().as_fd().try_clone_to_owned()?);
    if !file.metadata()?.is_file() {
        return Ok(());
    }

    file.sync_all()?;
    // A deleted file has no name to flush.
    std::fs::canonicalize("/proc/self/fd/1").map_or(Ok(()), |path| cetcd_host::files::sync_parent_dir(&path))
}

/// Escapes every character that could control a terminal, except line ends and tabs.
fn printable(text: &str) -> String {
    let escape = |part| visible::escape(part, |c| is_terminal_control(c) && !matches!(c, '\n' | '\t'));
    text.split("\r\n").map(escape).collect::<Vec<_>>().join("\r\n")
}

/// Prints a line of data with [`Ui::write`]. Unlike `println!`, it does not panic if the reader has exited.
macro_rules! say {
    ($ui:expr, $($text:tt)*) => { $ui.write(format_args!("{}\n", format_args!($($text)*))) };
}

/// Prints a message with [`Ui::note`].
macro_rules! inform {
    ($ui:expr, $($text:tt)*) => { $ui.note(format_args!($($text)*)) };
}

/// The named fields of a `Reply` as an array of texts, as the server sent them. A missing or null field is empty.
macro_rules! cells {
    ($reply:expr; $($field:ident),+) => { [$($crate::output::text($reply.json_of(|f| f.$field))),+] };
}

/// One field as [`cells`] gives it.
macro_rules! cell {
    ($reply:ident . $field:ident) => {
        $crate::output::text($reply.json_of(|f| f.$field))
    };
}

/// The named fields of a `Reply` as an array of pairs: the name on the wire, and the JSON that the server sent.
macro_rules! pick {
    ($reply:ident; $($field:ident),+) => {
        [$(($reply.name_of(|f| f.$field), $reply.json_of(|f| f.$field).clone())),+]
    };
}

pub(crate) use {cell, cells, inform, pick, say};

/// How data is printed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A table for people to read.
    #[default]
    Table,
    /// JSON for scripts.
    Json,
    /// YAML for people and scripts.
    Yaml,
    /// Only IDs or names, one per line.
    Name,
}

/// A table without lines. If `stream` is a terminal, the table fits its width.
pub fn table(headings: &[&str], rows: Vec<Vec<String>>, stream: &Term) -> String {
    let mut table = Table::new();
    table.load_style(NOTHING).set_header(headings.iter().map(|heading| heading.to_uppercase()));
    let rows: Vec<Vec<String>> = rows.into_iter().map(|row| row.iter().map(|cell| one_line(cell)).collect()).collect();
    table.add_rows(rows.clone());
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    let text = table.to_string().lines().map(str::trim_end).collect::<Vec<_>>().join("\n");
    match terminal_width(stream) {
        Some(width) if text.lines().any(|line| measure_text_width(line) > width) => {
            narrow::table(headings, &rows, width)
        }
        _ => text,
    }
}

/// The number of columns, if the stream is a terminal whose size was set.
fn terminal_width(stream: &Term) -> Option<usize> {
    stream.size_checked().map(|(_, columns)| usize::from(columns))
}

/// Wraps each line of `text` between words if `stream` is a terminal. A wrapped line keeps its indentation.
pub fn wrap_for_terminal(text: &str, stream: &Term) -> String {
    let Some(width) = terminal_width(stream) else { return text.to_owned() };
    let wrap = |line: &str| {
        let words = line.trim_start_matches(' ');
        let indent = &line[..line.len() - words.len()];
        indent.to_owned() + &narrow::wrap(words, width.saturating_sub(indent.len())).join(&format!("\n{indent}"))
    };
    text.split('\n').map(wrap).collect::<Vec<_>>().join("\n")
}

/// A JSON value as text. Null gives an empty string.
pub fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// The items of a JSON array. Any other value has none.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The names or IDs by which other commands identify the objects in `data`, for `-o name`.
fn identifiers(data: &Value) -> Vec<String> {
    // The first field that an object has is used. The order matters, because an object may also name its instance.
    const IDENTIFIER_FIELDS: [&str; 16] = [
        EtcdTaskInfo::FIELD.task_id.name,
        EtcdSilence::FIELD.silence_id.name,
        EtcdEvent::FIELD.event_id.name,
        EtcdPrometheus::FIELD.prometheus_id.name,
        EtcdCertificate::FIELD.serial_number.name,
        "SecretId",
        AccessKey::FIELD.access_key_id.name,
        StrategyInfo::FIELD.policy_name.name,
        GroupInfo::FIELD.group_name.name,
        RoleInfo::FIELD.role_name.name,
        "Instance",
        Etcd::FIELD.name.name,
        INSTANCE_ID,
        EtcdSubnet::FIELD.subnet_id.name,
        VersionInstance::FIELD.version.name,
        "Account",
    ];
    const INSTANCE_ID: &str = Etcd::FIELD.instance_id.name;
    match data {
        Value::Array(all) => all.iter().flat_map(identifiers).collect(),
        // Use the ID of an instance, because its name need not be unique.
        Value::Object(one) if one.contains_key(Etcd::FIELD.vpc_id.name) && one.contains_key(INSTANCE_ID) => {
            identifiers(&one[INSTANCE_ID])
        }
        Value::Object(one) => IDENTIFIER_FIELDS.iter().find_map(|field| one.get(*field)).map_or_default(identifiers),
        Value::Null => Vec::new(),
        other => vec![text(other)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_cells_cannot_steer_the_terminal_or_add_rows() {
        let table = table(&["a"], vec![vec!["\u{1b}[2J\n\t\u{202e}订单".to_owned()]], &Term::stdout());
        assert_eq!(table.lines().collect::<Vec<_>>(), ["A", r"\u001b[2J\n\t\u202e订单"]);
    }

    #[test]
    fn escaping_keeps_line_ends_and_the_meaning_of_json() {
        assert_eq!(printable("a\r\nb\n\tc\rd\u{7}"), "a\r\nb\n\tc\\rd\\u0007");
        let value = Value::from("\\\u{7f}\u{9b}\u{202e}");
        let printed = printable(&value.to_string());
        assert!(printed.is_ascii());
        assert_eq!(serde_json::from_str::<Value>(&printed).unwrap(), value);
    }
}
