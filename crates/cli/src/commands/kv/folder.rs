//! `cetcd kv ls` and `cetcd kv export`: the keys under a prefix. A hosted instance's keys are read at one revision.

use std::{ffi::OsString, os::unix::ffi::OsStrExt, path::PathBuf};

use anyhow::Result;
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::values::KeyCommand;
use cetcd_cluster::walk::{FOLDER_SEPARATOR, folder_of, start_after};
use serde_json::{Value, json};

use super::{
    MAX_VALUE_BYTES,
    direct::Purpose,
    file, format_key_count,
    import::{instance_limits, request_bytes},
    no_match_hint, pair_to_json, prefix_range,
    source::{HostedReader, Reader},
};
use crate::{
    address::Choice,
    client::Client,
    declaration::{InstanceName, Rare},
    key_text::{Escaped, escape_key},
    output::{self, Format, ListPrinter, Ui, format_bytes, inform, say},
};

/// The end of an export.
const EXPORT_END: &[u8] = b"\n]\n";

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

/// A key or a folder.
pub struct Entry {
    pub name: Vec<u8>,
    pub is_folder: bool,
}

impl Entry {
    /// The entry for programs.
    fn to_json(&self) -> Value {
        match str::from_utf8(&self.name) {
            Ok(text) => json!({ "Key": text, "IsFolder": self.is_folder }),
            Err(_) => json!({ "KeyBase64": STANDARD.encode(&self.name), "IsFolder": self.is_folder }),
        }
    }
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

/// Prints the keys and folders under a prefix, one page at a time.
pub fn list(client: &Client, list: &List) -> Result<()> {
    let ui = client.ui();
    let prefix = list.folder.prefix()?;
    let mut left = list.limit.map_or(usize::MAX, std::num::NonZero::get);
    let mut reader = Reader::open(client, list.folder.purpose(KeyCommand::List, &prefix), list.folder.rev)?;
    let mut read = |prefix: &[u8], after: Option<&[u8]>, left: usize| match &mut reader {
        // One more entry shows whether the limit cuts the list.
        Reader::Hosted(source) => source.list_entries(prefix, after, list.recursive, left.saturating_add(1)),
        Reader::Attached(cluster) => cluster.list_entries(prefix, after, list.recursive),
    };
    let (mut entries, mut has_more) = read(&prefix, None, left)?;

    // `/config` means the folder `/config/`, unless other keys start with it too.
    let own_folder = [&prefix[..], &[FOLDER_SEPARATOR]].concat();
    let has_only_own = !has_more && matches!(&entries[..], [only] if only.is_folder && only.name == own_folder);
    let mut listed = &prefix;
    if has_only_own && !prefix.ends_with(&[FOLDER_SEPARATOR]) {
        listed = &own_folder;
        (entries, has_more) = read(listed, None, left)?;
    }

    let is_empty = entries.is_empty();
    let mut printer = ListPrinter::for_data(ui);
    let is_cut = loop {
        let is_cut = entries.len() > left;
        entries.truncate(left);
        left -= entries.len();
        match &mut printer {
            Some(printer) => printer.print(entries.iter().map(Entry::to_json))?,
            None => print_keys(ui, entries.iter().map(|entry| entry.name.as_slice()))?,
        }

        let Some(end_entry) = entries.pop().filter(|_| has_more && !is_cut) else { break is_cut };
        (entries, has_more) = read(listed, Some(end_entry.name.as_slice()), left)?;
    };
    printer.map_or(Ok(()), ListPrinter::finish)?;

    if is_cut {
        inform!(ui, "More keys match. Raise --limit to see them.");
    } else if is_empty {
        report_no_keys(ui, &prefix);
    }
    Ok(())
}

/// Prints one key on each line, with one write for all of them.
pub fn print_keys<'a>(ui: &Ui, keys: impl Iterator<Item = &'a [u8]>) -> Result<()> {
    let mut lines = String::new();
    for key in keys {
        lines.push_str(&escape_key(key));
        lines.push('\n');
    }
    // An escaped key has no control characters.
    ui.write_bytes(lines.as_bytes())
}

impl HostedReader<'_> {
    /// Reads up to `limit` entries under `prefix`, behind the entry `after`. Also returns whether more follow.
    fn list_entries(
        &mut self,
        prefix: &[u8],
        after: Option<&[u8]>,
        is_recursive: bool,
        limit: usize,
    ) -> Result<(Vec<Entry>, bool)> {
        let offset = (!is_recursive).then_some(prefix.len());
        let (first, end) = prefix_range(prefix);
        let from = after.map_or(first, |last| start_after(last, offset));
        let page = self.list_page((&from, &end), limit, offset)?;

        let mut entries = Vec::with_capacity(page.pairs.len());
        for pair in page.pairs {
            entries.push(Entry { is_folder: folder_of(&pair.key, offset).is_some(), name: pair.key });
        }
        Ok((entries, page.more))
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
    let (mut count, mut leased) = (0_usize, 0_usize);
    let (mut bytes, mut largest) = (EXPORT_END.len() as u64, (0, Vec::new()));
    loop {
        let page = source.read_page((&from, &end), usize::MAX, true)?;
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
        from = [&last.key[..], &[0]].concat();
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
