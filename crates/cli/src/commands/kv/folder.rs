//! `cetcd kv ls` and `cetcd kv export`: the keys under a prefix. A hosted instance's keys are read at one revision.

use std::{ffi::OsString, os::unix::ffi::OsStrExt, path::PathBuf};

use anyhow::Result;
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::values::KeyCommand;
use serde::Serialize;

use super::{
    FIRST_PAGE_KEYS, MAX_VALUE_BYTES,
    direct::Purpose,
    file, format_key_count,
    import::{instance_limits, request_bytes},
    next_page_size, no_match_hint, pair_to_json, prefix_range,
    source::{HostedReader, Reader},
};
use crate::{
    address::Choice,
    client::Client,
    declaration::{InstanceName, Rare},
    key_text::{Escaped, escape_key},
    output::{self, Format, Ui, format_bytes, inform, say},
};

const SEPARATOR: u8 = b'/';
/// The end of an export.
const EXPORT_END: &[u8] = b"\n]\n";
/// Keys in a page of a listing. Most of a page may belong to one folder.
const LIST_PAGE_KEYS: usize = 500;

/// The keys with a prefix.
#[derive(Debug, Clone, clap::Args)]
struct Folder {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// The start of the keys [default: all keys]
    #[arg(value_name = "PREFIX")]
    key: Option<OsString>,
    /// Accepted as in `kv get`. The argument is always a prefix
    #[arg(long = "prefix", hide = true)]
    _prefix: bool,
    #[command(flatten)]
    escaped: Escaped,
    /// Read at this revision [default: the current one]
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(i64).range(1..))]
    rev: Option<i64>,
    /// Address of the instance to connect to [default: the one that this machine can reach]
    #[arg(long, value_enum, add = Rare)]
    address: Option<Choice>,
}

/// Lists keys.
#[derive(Debug, Clone, clap::Args)]
pub struct List {
    #[command(flatten)]
    folder: Folder,
    /// List the keys in all folders instead of the folders
    #[arg(long, short)]
    recursive: bool,
    /// Print at most this many keys and folders
    #[arg(long, value_name = "COUNT")]
    limit: Option<std::num::NonZeroUsize>,
}

/// Exports keys.
#[derive(Debug, Clone, clap::Args)]
pub struct Export {
    #[command(flatten)]
    folder: Folder,
    /// Write a private file for each key into this new or empty directory. Keys with a lease are left out
    #[arg(long, value_name = "DIRECTORY")]
    dir: Option<PathBuf>,
}

/// A key or a folder for programs.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    is_folder: bool,
}

/// A key or a folder.
pub struct Entry {
    pub name: Vec<u8>,
    pub is_folder: bool,
}

impl Folder {
    fn prefix(&self) -> Result<Vec<u8>> {
        self.escaped.decode_key(self.key.as_ref().map_or(&[], |key| key.as_bytes()))
    }

    fn purpose<'a>(&'a self, command: KeyCommand, prefix: &'a [u8]) -> Purpose<'a> {
        Purpose { command, id: &self.id, address: self.address, key: prefix, is_preview: false }
    }
}

fn report_no_keys(ui: &Ui, prefix: &[u8]) {
    match escape_key(prefix).as_str() {
        "" => inform!(ui, "The instance has no keys."),
        prefix => inform!(ui, "No key starts with {prefix}{}.", no_match_hint(prefix)),
    }
}

/// Prints the keys and folders under a prefix.
pub fn list(client: &Client, list: &List) -> Result<()> {
    let ui = client.ui();
    let (prefix, limit) = (list.folder.prefix()?, list.limit.map_or(usize::MAX, std::num::NonZero::get));
    let enough = limit.saturating_add(1);
    let mut reader = Reader::open(client, list.folder.purpose(KeyCommand::List, &prefix), list.folder.rev)?;
    let mut read = |prefix: &[u8]| match &mut reader {
        Reader::Hosted(source) => source.list_entries(prefix, list, enough),
        Reader::Attached(cluster) => cluster.list_entries(prefix, list.recursive, enough),
    };
    let mut entries = read(&prefix)?;
    // `/config` means the folder `/config/`, unless other keys start with it too.
    let own_folder = [&prefix[..], &[SEPARATOR]].concat();
    if !prefix.ends_with(&[SEPARATOR]) && matches!(&entries[..], [only] if only.is_folder && only.name == own_folder) {
        entries = read(&own_folder)?;
    }
    let (has_more, is_empty) = (entries.len() > limit, entries.is_empty());
    entries.truncate(limit);
    if matches!(ui.format, Format::Json | Format::Yaml) {
        let listed = entries.into_iter().map(|Entry { name, is_folder }| match String::from_utf8(name) {
            Ok(text) => Listed { key: Some(text), key_base64: None, is_folder },
            Err(binary) => Listed { key: None, key_base64: Some(STANDARD.encode(binary.as_bytes())), is_folder },
        });
        ui.print_data(&serde_json::to_value(listed.collect::<Vec<_>>())?)?;
    } else {
        entries.iter().try_for_each(|entry| say!(ui, "{}", escape_key(&entry.name)))?;
    }
    if has_more {
        inform!(ui, "More keys match. Raise --limit to see them.");
    } else if is_empty {
        report_no_keys(ui, &prefix);
    }
    Ok(())
}

impl HostedReader<'_> {
    /// Reads the entries under `prefix`, until it has at least `enough`. The keys in a folder are skipped.
    fn list_entries(&mut self, prefix: &[u8], list: &List, enough: usize) -> Result<Vec<Entry>> {
        let (mut from, end) = prefix_range(prefix);
        let mut entries: Vec<Entry> = Vec::new();
        loop {
            let page = self.read_page((&from, &end), LIST_PAGE_KEYS, false)?;
            for key in page.pairs.iter().map(|pair| pair.key.as_slice()) {
                let separator = key[prefix.len()..].iter().position(|byte| *byte == SEPARATOR && !list.recursive);
                let name = separator.map_or(key, |at| &key[..=prefix.len() + at]);
                if entries.last().is_none_or(|last| last.name != name) {
                    entries.push(Entry { name: name.to_vec(), is_folder: separator.is_some() });
                }
            }
            from = match entries.last().filter(|_| page.more && entries.len() < enough) {
                Some(entry) if entry.is_folder => prefix_range(&entry.name).1,
                Some(entry) => [&entry.name[..], &[0]].concat(),
                None => return Ok(entries),
            };
        }
    }
}

/// Prints a JSON array with one key on each line. The output of a failed export is not valid JSON.
pub fn export(client: &Client, export: &Export) -> Result<()> {
    let ui = client.ui();
    if matches!(ui.format, Format::Yaml | Format::Name) {
        inform!(ui, "warning: --output is ignored: an export is always JSON");
    }
    let prefix = export.folder.prefix()?;
    let mut source = HostedReader::open(client, export.folder.purpose(KeyCommand::Export, &prefix), export.folder.rev)?;
    if let Some(root) = &export.dir {
        return super::directory::export(client, &mut source, &prefix, root);
    }
    let (mut from, end) = prefix_range(&prefix);
    let (mut count, mut leased, mut page_keys) = (0_usize, 0_usize, FIRST_PAGE_KEYS);
    let (mut bytes, mut largest) = (EXPORT_END.len() as u64, (0, Vec::new()));
    loop {
        let page = source.read_page((&from, &end), page_keys, true)?;
        for pair in &page.pairs {
            let entry = exported_entry(pair, &prefix);
            let line = format!("{}\n{entry}", if count == 0 { "[" } else { "," });
            ui.write_bytes(line.as_bytes())?;
            bytes += line.len() as u64;
            let request = request_bytes(&pair.key, &pair.value);
            if request > largest.0 {
                largest = (request, pair.key.clone());
            }
            count += 1;
            leased += usize::from(pair.lease.is_some());
        }
        let Some(last) = page.pairs.last().filter(|_| page.more) else { break };
        (from, page_keys) = ([&last.key[..], &[0]].concat(), next_page_size(&page.pairs));
    }
    if count == 0 {
        report_no_keys(ui, &prefix);
        return say!(ui, "[]");
    }
    ui.write_bytes(EXPORT_END)?;
    output::sync_stdout()?;
    inform!(ui, "Exported {} at revision {}.", format_key_count(count), source.revision.unwrap_or_default());
    if leased > 0 {
        inform!(ui, "Keys with a lease: {leased}. `cetcd kv import` skips them unless you add --drop-leases.");
    }
    if bytes > file::MAX_BYTES {
        let (bytes, limit) = (format_bytes(bytes), format_bytes(file::MAX_BYTES));
        inform!(
            ui,
            "warning: the export has {bytes}, and `cetcd kv import` reads at most {limit}. Export smaller prefixes."
        );
    }
    let (request, key) = (largest.0, escape_key(&largest.1));
    if request > MAX_VALUE_BYTES {
        inform!(
            ui,
            "warning: `cetcd kv import` cannot write {key}, which is too large. Copy it with a snapshot instead."
        );
    } else if instance_limits(client, &source.instance).is_some_and(|limits| request > limits.max_request_bytes) {
        inform!(
            ui,
            "warning: to write {key}, `cetcd kv import` needs an instance with --max-request-bytes {request} or more."
        );
    }
    Ok(())
}

/// Each entry names the prefix, so that `kv import --prefix` can replace it, also after a filter such as jq.
fn exported_entry(pair: &super::Pair, prefix: &[u8]) -> String {
    let mut entry = pair_to_json(pair, true);
    match str::from_utf8(prefix) {
        Ok(text) => entry["Prefix"] = text.into(),
        Err(_) => entry["PrefixBase64"] = STANDARD.encode(prefix).into(),
    }
    super::json::to_ascii(&entry)
}
