//! `cetcd kv`: reads, writes and watches keys, without etcdctl.

mod attached;
pub mod connection;
mod direct;
mod directory;
mod file;
mod folder;
mod import;
mod json;
mod route;
mod sample;
mod source;
mod spool;
mod write;

use std::{
    ffi::OsString,
    io::{self, IsTerminal, Read},
    os::unix::ffi::{OsStrExt, OsStringExt},
    time::Duration,
};

use anyhow::{Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::values::KeyCommand;
use cetcd_core::base::shell::quote;
use cetcd_text::command;
use etcd_client::{EventType, GetOptions, ResponseHeader, WatchOptions};
use serde_json::{Value, json};

use self::{
    direct::{DirectReason, DirectSession, Purpose},
    source::{Pair, Reader},
};
use crate::{
    Global,
    address::Choice,
    client::Client,
    declaration::{Common, Examples, InstanceName, Rare},
    exit::NotFound,
    key_text::{Escaped, escape_key, escape_key_as_word},
    output::{Format, ListPrinter, Ui, inform, one_line, say},
    value_display::{self, ValueDisplay},
};

/// The highest request limit that an instance can have.
const MAX_VALUE_BYTES: u64 = 10 << 20;
/// The largest response that etcd sends.
const MAX_RESPONSE_BYTES: usize = 2 << 30;
const RECONNECT_INTERVAL: Duration = Duration::from_secs(1);

/// Read, write, list, watch, export or import an instance's keys
#[derive(Debug, Clone, clap::Subcommand)]
#[command(add = Common(5))]
#[command(add = Examples(&[
    ("Write a key", "kv put shop /config/mode fast"),
    ("Read it", "kv get shop /config/mode"),
    ("List a folder", "kv ls shop /config/"),
]))]
pub enum Kv {
    /// Print the value of a key. With --prefix, print each key and its value
    #[command(add = Examples(&[
        ("Print a value", "kv get shop /config/mode"),
        ("Print all keys with a prefix, and their values", "kv get shop /config/ --prefix"),
    ]))]
    Get(Get),
    /// Set the value of a key
    #[command(add = Examples(&[
        ("Write a key", "kv put shop /config/mode fast"),
        ("Write the content of a file", "kv put shop /config/app < app.yaml"),
        ("Write a key that expires", "kv put shop /flags/sale on --ttl 1h"),
    ]))]
    Put {
        #[command(flatten)]
        target: Target,
        /// The value [default: all of standard input, byte for byte]
        #[arg(allow_negative_numbers = true)]
        value: Option<OsString>,
        /// Delete the key after this time, such as 60s or 24h. The key gets a lease of its own
        #[arg(long, value_name = "DURATION", value_parser = parse_ttl)]
        ttl: Option<i64>,
    },
    /// List the keys and folders directly under a prefix. A folder ends with /
    #[command(visible_alias = "list")]
    #[command(add = Examples(&[
        ("List a folder", "kv ls shop /config/"),
        ("List every key", "kv ls shop --recursive"),
    ]))]
    Ls(folder::List),
    /// Print the keys with a prefix and their values as JSON, or write them into a directory, for `kv import`
    #[command(add = Examples(&[
        ("Save a folder to a file", "kv export shop /config/ > config.json"),
        ("Save each of its keys to a file", "kv export shop /config/ --dir config"),
    ]))]
    Export(folder::Export),
    /// Write the keys of a file or a directory, after a preview. Deletes nothing without --prune
    #[command(add = Examples(&[
        ("Write the keys of that file to another instance", "kv import staging config.json"),
        ("Make a folder equal to a directory", "kv import shop config --prefix /config/ --prune"),
    ]))]
    Import(import::Import),
    /// Delete a key, or all keys with a prefix
    #[command(visible_alias = "delete")]
    #[command(add = Examples(&[
        ("Delete a key", "kv del shop /config/mode"),
        ("Delete all keys with a prefix", "kv del shop /config/ --prefix"),
    ]))]
    Del {
        #[command(flatten)]
        keys: Keys,
        /// Allow an empty prefix, which deletes every key
        #[arg(long, requires = "prefix", add = Rare)]
        all: bool,
    },
    /// Print changes until interrupted. After a lost connection, the watch continues where it stopped
    #[command(add = Examples(&[("Print the changes in a folder", "kv watch shop /config/ --prefix")]))]
    #[command(
        after_help = "A watch connects directly to etcd, so it needs the right to download the instance's credentials, \
            which read-only policies lack. If clients log in with a password, it also needs root's, from \
            CETCD_ROOT_PASSWORD or a prompt. To let somebody watch with etcdctl, use `cetcd auth grant --read-prefix`."
    )]
    Watch {
        #[command(flatten)]
        keys: Keys,
        /// Start at this revision [default: the next change]
        #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(i64).range(1..))]
        rev: Option<i64>,
    },
}

/// A key of an instance.
#[derive(Debug, Clone, clap::Args)]
pub struct Target {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// The key
    key: OsString,
    #[command(flatten)]
    escaped: Escaped,
    /// Address of the instance to connect to [default: the one that this machine can reach]
    #[arg(long, value_enum, add = Rare)]
    address: Option<Choice>,
}

/// A key, or all keys with a prefix.
#[derive(Debug, Clone, clap::Args)]
pub struct Keys {
    #[command(flatten)]
    target: Target,
    /// Select all keys that start with KEY. An empty KEY ('') selects every key
    #[arg(long)]
    prefix: bool,
}

/// Reads keys.
#[derive(Debug, Clone, clap::Args)]
pub struct Get {
    #[command(flatten)]
    keys: Keys,
    /// Print only the keys
    #[arg(long)]
    keys_only: bool,
    /// Print Kubernetes objects as YAML
    #[arg(long, conflicts_with = "keys_only")]
    decode: bool,
    #[command(flatten)]
    display: ValueDisplay,
    /// Print at most this many keys
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(i64).range(1..))]
    limit: Option<i64>,
    /// Read at this revision [default: the current one]
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(i64).range(1..))]
    rev: Option<i64>,
}

fn no_such_key(printed: &str) -> NotFound {
    let listing = if printed.contains('*') { "" } else { ". To list the keys that start with it, add --prefix" };
    NotFound(format!("the key {printed} does not exist{listing}{}", no_match_hint(printed)))
}

/// The likely reasons why a key or a prefix matched nothing, as further sentences.
fn no_match_hint(printed: &str) -> String {
    let wildcard = match printed.split_once('*') {
        // Do not suggest the text before `*` as a prefix: it selects more keys than the user meant, which is dangerous
        // for a deletion.
        Some((_, rest)) if rest.contains(|c| c != '*') => {
            ". `*` is not a wildcard. Keys can be selected only by their start, with --prefix".to_owned()
        }
        Some((start, _)) => {
            format!(". `*` is not a wildcard. For all keys with this start, use {} --prefix", quote(start))
        }
        None => String::new(),
    };
    wildcard + if printed.contains(r"\\") { ". If you copied it from cetcd's output, add --escaped" } else { "" }
}

/// Explains a selection that matched nothing, if it looks like a pattern.
fn report_wildcard(ui: &Ui, key: &[u8]) {
    if key.contains(&b'*') {
        let key = escape_key(key);
        inform!(ui, "No key matches {key}{}.", no_match_hint(&key));
    }
}

fn parse_ttl(text: &str) -> Result<i64, String> {
    const MAX_TTL_SECONDS: i64 = 9_000_000_000;
    let seconds = i64::try_from(crate::duration::seconds(text)?).ok();
    seconds
        .filter(|seconds| (1..=MAX_TTL_SECONDS).contains(seconds))
        .ok_or(format!("expected 1 to {MAX_TTL_SECONDS} seconds"))
}

impl Target {
    fn purpose(&self, command: KeyCommand, is_preview: bool) -> Purpose<'_> {
        Purpose { command, id: &self.id, address: self.address, key: self.key.as_bytes(), is_preview }
    }

    /// Replaces the argument with the key that it stands for.
    fn unescape_key(&mut self) -> Result<()> {
        self.key = OsString::from_vec(self.escaped.decode_key(self.key.as_bytes())?);
        Ok(())
    }
}

/// The first key and the end of the range of all keys with a prefix, as etcd takes them.
fn prefix_range(prefix: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX);
    let end = last.map_or_else(|| vec![0], |last| [&prefix[..last], &[prefix[last] + 1]].concat());
    (if prefix.is_empty() { vec![0] } else { prefix.to_vec() }, end)
}

impl Keys {
    /// The first key and the end of the range, as etcd takes them.
    fn range(&self) -> (Vec<u8>, Vec<u8>) {
        let key = self.target.key.as_bytes();
        if self.prefix { prefix_range(key) } else { (key.to_vec(), Vec::new()) }
    }
}

pub fn run(global: &Global, command: &Kv) -> Result<()> {
    let client = &Client::open(global)?;
    let mut command = command.clone();
    match &mut command {
        Kv::Get(Get { keys, .. }) | Kv::Del { keys, .. } | Kv::Watch { keys, .. } => keys.target.unescape_key()?,
        Kv::Put { target, .. } => target.unescape_key()?,
        Kv::Ls(_) | Kv::Export(_) | Kv::Import(_) => {}
    }
    match &command {
        Kv::Get(wanted) => get(client, wanted),
        Kv::Put { target, value, ttl } => {
            let value = value.as_ref().map_or_else(value_from_stdin, |value| Ok(value.as_bytes().to_vec()))?;
            write::put(client, target, value, *ttl)
        }
        Kv::Ls(list) => folder::list(client, list),
        Kv::Export(export) => folder::export(client, export),
        Kv::Import(import) => import::run(client, import),
        Kv::Del { keys, all } => write::delete(client, keys, *all),
        Kv::Watch { keys, rev } => {
            let purpose = keys.target.purpose(KeyCommand::Watch, false);
            let reason = format!(
                "The API has no watches. `{}` lists recent changes without one.",
                command!("history", keys.target.id)
            );
            DirectSession::open(client, purpose, DirectReason::new(reason))?.watch(&global.ui, keys, *rev)
        }
    }
}

fn value_from_stdin() -> Result<Vec<u8>> {
    ensure!(!io::stdin().is_terminal(), "the value is missing. Give it after the key, or on standard input");
    let mut value = Vec::new();
    let bytes = io::stdin().take(MAX_VALUE_BYTES + 1).read_to_end(&mut value)? as u64;
    ensure!(bytes <= MAX_VALUE_BYTES, "the value is larger than the limit of 10 MiB");
    // An unset shell variable, or a failed command before the pipe, must not erase a value.
    ensure!(bytes > 0, "standard input is empty. To write an empty value, give '' after the key");
    Ok(value)
}

/// Reads in pages. For a hosted instance, all are at the revision of the first.
fn get(client: &Client, get: &Get) -> Result<()> {
    let ui = client.ui();
    let key = get.keys.target.key.as_bytes();
    ensure!(get.keys.prefix || !key.is_empty(), "the key is empty");
    let mut reader = Reader::open(client, get.keys.target.purpose(KeyCommand::Get, false), get.rev)?;
    let keys_only = get.keys_only || ui.format == Format::Name;

    let mut left = get.limit.map_or(Ok(usize::MAX), usize::try_from)?;
    let mut after: Option<Vec<u8>> = None;
    let mut printer = ListPrinter::for_data(ui);
    let mut has_hidden = false;
    let has_more = loop {
        let page = reader.read_page(&get.keys, after.as_deref(), left, !keys_only)?;
        if page.pairs.is_empty() && !get.keys.prefix {
            return Err(no_such_key(&escape_key(key)).into());
        }
        if page.pairs.is_empty() && after.is_none() {
            report_wildcard(ui, key);
        }

        if let Some(printer) = &mut printer {
            has_hidden |= page.pairs.iter().any(|pair| get.hides(pair));
            printer.print(page.pairs.iter().map(|pair| get.to_json(pair)))?;
        } else if keys_only {
            folder::print_keys(ui, page.pairs.iter().map(|pair| pair.key.as_slice()))?;
        } else {
            page.pairs.iter().try_for_each(|pair| get.print(ui, pair))?;
        }
        left = left.saturating_sub(page.pairs.len());

        let Some(last) = page.pairs.last().filter(|_| page.more && left > 0) else { break page.more };
        after = Some(last.key.clone());
    };
    printer.map_or(Ok(()), ListPrinter::finish)?;

    if has_more {
        inform!(ui, "More keys match. Raise --limit to see them.");
    }
    if has_hidden {
        inform!(ui, "{}", value_display::HIDDEN_NOTE);
    }
    Ok(())
}

impl Get {
    fn hides(&self, pair: &Pair) -> bool {
        self.decode && self.display.hides(&pair.value)
    }

    fn to_json(&self, pair: &Pair) -> Value {
        let is_hidden = self.hides(pair);
        let mut item = pair_to_json(pair, !self.keys_only && !is_hidden);
        if is_hidden {
            item[value_display::HIDDEN_FIELD] = true.into();
        }
        item
    }

    fn print(&self, ui: &Ui, Pair { key, value, .. }: &Pair) -> Result<()> {
        if self.decode {
            if self.keys.prefix {
                say!(ui, "---\n# {}", escape_key(key))?;
            }
            self.display.print_decoded(ui, value)?;
        } else if self.keys.prefix {
            say!(ui, "{}\n{}", escape_key(key), value_for_display(value))?;
        } else if io::stdout().is_terminal() {
            value_display::print_text(ui, value)?;
        } else if value.is_empty() {
            inform!(ui, "The value is empty. `cetcd kv put` refuses empty input, so give it '' as the value.");
        } else {
            ui.write_bytes(value)?;
        }
        Ok(())
    }
}

impl DirectSession {
    fn revision(&self, keys: &Keys) -> Result<i64> {
        let reply = self.read(&keys.range().0, GetOptions::new().with_count_only())?;
        Ok(reply.header().map_or(0, ResponseHeader::revision))
    }

    fn watch(&mut self, ui: &Ui, keys: &Keys, start: Option<i64>) -> Result<()> {
        let (key, (from, end)) = (keys.target.key.as_bytes(), keys.range());
        if key.contains(&b'*') && self.read(&from, GetOptions::new().with_range(end).with_count_only())?.count() == 0 {
            report_wildcard(ui, key);
        }
        let mut seen = self.revision(keys)?;
        let mut next = start.unwrap_or(seen + 1);
        loop {
            inform!(ui, "Watching from revision {next}. Press Ctrl-C to stop.");
            let before = next;
            self.runtime.block_on(print_watch_events(ui, &self.etcd, keys, &mut next))?;
            if next > before {
                seen = seen.max(next - 1);
            }
            let now = self.reconnect(ui, keys);
            ensure!(
                now >= seen,
                "the revision went back from {seen} to {now}, as after a restore. Start the watch again"
            );
        }
    }

    /// Retries until the cluster serves, and returns its revision.
    fn reconnect(&mut self, ui: &Ui, keys: &Keys) -> i64 {
        let mut progress = crate::progress::Progress::new(ui);
        loop {
            progress.show("The watch was interrupted. Reconnecting");
            std::thread::park_timeout(RECONNECT_INTERVAL);
            let opened = self.runtime.block_on(connection::open(&self.endpoint, self.credential.as_ref()));
            let replaced = opened.map(|etcd| self.etcd = etcd);
            match replaced.and_then(|()| self.revision(keys)) {
                Ok(revision) => return revision,
                Err(error) => progress.report_problem(&format!("{error:#}")),
            }
        }
    }
}

/// Prints events from the revision `next` on, and advances it. Returns `Ok` when the connection is lost.
async fn print_watch_events(ui: &Ui, etcd: &etcd_client::Client, keys: &Keys, next: &mut i64) -> Result<()> {
    let (from, end) = keys.range();
    let options = WatchOptions::new().with_range(end).with_start_revision(*next).with_progress_notify();
    let mut watches = etcd.watch_client().max_decoding_message_size(MAX_RESPONSE_BYTES);
    let Ok(mut stream) = watches.watch(from, Some(options)).await else { return Ok(()) };
    while let Ok(Some(response)) = stream.message().await {
        if let oldest @ 1.. = response.compact_revision() {
            bail!("revision {next} was compacted, so changes may be missing. To continue, use --rev {oldest}");
        }
        ensure!(!response.canceled(), "etcd cancelled the watch: {}", response.cancel_reason());
        if !response.created() && response.events().is_empty() {
            *next = (*next).max(response.header().map_or(0, ResponseHeader::revision) + 1);
        }
        for event in response.events() {
            let Some(pair) = event.kv() else { continue };
            let is_put = event.event_type() == EventType::Put;
            let (mut item, key) = (pair_to_json(&pair.into(), is_put), escape_key_as_word(pair.key()));
            item["Type"] = Value::from(if is_put { "PUT" } else { "DELETE" });
            match ui.format {
                Format::Name => say!(ui, "{}", escape_key(pair.key()))?,
                _ if is_put => ui.print_streamed(&item, &format!("PUT {key} {}", value_for_display(pair.value())))?,
                _ => ui.print_streamed(&item, &format!("DELETE {key}"))?,
            }
            *next = pair.mod_revision() + 1;
        }
    }
    Ok(())
}

fn format_key_count<N: std::fmt::Display + PartialEq + From<u8> + Copy>(count: N) -> String {
    format!("{count} key{}", if count == N::from(1) { "" } else { "s" })
}

/// Whether etcd refused a request for its size or its number of operations, or the response exceeded our limit.
fn is_too_large(error: &anyhow::Error) -> bool {
    cetcd_cluster::import::is_too_large(&error.to_string())
}

/// `name` is the instance.
fn with_limit_hint(error: anyhow::Error, name: &str) -> anyhow::Error {
    if !is_too_large(&error) {
        return error;
    }
    anyhow::anyhow!(
        "{error}. To raise the limit, run `{}`",
        command!("settings", name; "--max-request-bytes" = "BYTES")
    )
}

/// Writes the bytes that are not UTF-8 as `\xNN`.
fn escape_invalid_utf8(bytes: &[u8]) -> String {
    bytes
        .utf8_chunks()
        .flat_map(|chunk| [chunk.valid().to_owned(), chunk.invalid().escape_ascii().to_string()])
        .collect()
}

fn escape_to_one_line(bytes: &[u8]) -> String {
    one_line(&escape_invalid_utf8(bytes))
}

fn value_for_display(value: &[u8]) -> String {
    value_display::escaped_for_terminal(value).unwrap_or_else(|| escape_to_one_line(value))
}

/// A key for programs. Bytes that are not UTF-8 go into `KeyBase64` or `ValueBase64` instead.
fn pair_to_json(pair: &Pair, with_value: bool) -> Value {
    let mut item = json!({
        "CreateRevision": pair.create_revision,
        "ModRevision": pair.mod_revision,
        "Version": pair.version,
        "Lease": pair.lease,
    });
    for (name, bytes) in std::iter::once(("Key", &pair.key)).chain(with_value.then_some(("Value", &pair.value))) {
        match std::str::from_utf8(bytes) {
            Ok(text) => item[name] = text.into(),
            Err(_) => item[format!("{name}Base64")] = STANDARD.encode(bytes).into(),
        }
    }
    item
}
