//! `cetcd history`: the list of changes, and who changed a key.

pub mod list;

use std::time::Duration;

use anyhow::Result;
use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Action, RequestOf,
    actions::DescribeEtcdHistoryRequest,
    structures::{EtcdHistoryCoverage, EtcdKeyChange, EtcdReadProgress},
};
use cetcd_client::Reply;
use cetcd_core::base::shell::quote;
use console::{Alignment, measure_text_width, pad_str};
use jiff::Timestamp;

use crate::{
    Global,
    client::Client,
    declaration::{Common, Examples, InstanceName, Rare},
    exit::UsageError,
    output::{Format, Ui, format_bytes, inform, one_line, say},
    value_display::ValueDisplay,
    waiting::{Poll, WaitLimit, poll_until},
};

/// Reading the archive has no time limit. This limits only the wait for a service that has stopped meanwhile.
const SERVICE_OUTAGE_TIMEOUT: Duration = Duration::from_mins(2);
/// The columns of a write.
const HEADINGS: [&str; 7] = ["time", "revision", "operation", "cause", "user", "size", "key"];

/// List recent changes, or show who wrote or deleted a key
#[derive(Debug, clap::Args)]
#[command(add = Common(11))]
#[command(add = Examples(&[
    ("List the recent changes", "history shop"),
    ("Show who wrote a key, and its values", "history shop /config/mode --values"),
    ("Show the differences of one change", "history shop --change /config/@4"),
]))]
pub struct History {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// List every write of this key. Write any byte as \xNN, and a backslash as \\
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    key: Option<String>,
    /// List only the changes of keys with this prefix. Without a value, KEY is the prefix
    #[arg(long)]
    #[expect(clippy::option_option, reason = "clap's form of a flag with an optional value")]
    prefix: Option<Option<String>>,
    /// List the changes of the Kubernetes objects in this namespace
    #[arg(long, conflicts_with = "key", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    namespace: Option<String>,
    /// Show the differences of this change from the list, such as shop@612-630
    #[arg(long, value_name = "ID", group = "line", conflicts_with_all = ["from", "to"])]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    change: Option<String>,
    /// List the changes that the line with this ID folds, each with its own ID
    #[arg(long, value_name = "ID", group = "line", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    #[arg(conflicts_with_all = ["from", "to", "key", "prefix", "namespace", "deleted"])]
    open: Option<String>,
    /// The timeline of that change, or `current`, if a restore has made its ID ambiguous
    #[arg(long, requires = "line", add = Rare)]
    timeline: Option<String>,
    /// Start of the period, such as 24h, "2 hours ago" or 2026-01-01T03:00:00Z
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = crate::moment::time)]
    from: Option<String>,
    /// End of the period
    #[arg(long, value_name = "TIME", value_parser = crate::moment::time)]
    to: Option<String>,
    /// List only deletions, and the marks with which Kubernetes begins them
    #[arg(long)]
    deleted: bool,
    /// Show the previous and the new value of each change
    #[arg(long)]
    values: bool,
    #[command(flatten)]
    display: ValueDisplay,
    /// Number of changes, up to 1000 [default: 50]
    #[arg(long, short = 'n', value_parser = crate::values::up_to::<1000>)]
    limit: Option<u16>,
    /// Continue after the previous page, which prints this value
    #[arg(long, value_name = "CURSOR", add = Rare)]
    after: Option<String>,
}

/// Returns the key and the prefix for `KEY`, `--prefix PREFIX` or `KEY --prefix`.
pub fn key_or_prefix(
    key: Option<&String>,
    prefix: Option<&Option<String>>,
) -> Result<(Option<String>, Option<String>)> {
    match (key.cloned(), prefix.cloned()) {
        (key, None) => Ok((key, None)),
        (None, Some(Some(prefix))) | (Some(prefix), Some(None)) => Ok((None, Some(prefix))),
        (None, Some(None)) => Err(UsageError("--prefix needs a prefix, such as --prefix /config/".to_owned()).into()),
        (Some(_), Some(Some(_))) => Err(UsageError("give either a key or --prefix PREFIX".to_owned()).into()),
    }
}

/// Suggests `--prefix` after a single key has matched nothing.
pub fn suggest_prefix(ui: &Ui, key: Option<&str>) {
    if let Some(key) = key {
        inform!(ui, "{} was taken as one key. For all keys that start with it, add --prefix.", one_line(key));
    }
}

/// Prints one page of changes, newest first.
pub fn run(global: &Global, history: &History) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let (key, prefix) = key_or_prefix(history.key.as_ref(), history.prefix.as_ref())?;
    // With values, and for programs, these filters select single writes instead of lines of the list.
    let is_filtered = history.deleted || prefix.is_some();
    let wants_writes = is_filtered && (history.values || ui.format != Format::Table);
    if !wants_writes && [&key, &history.namespace, &history.change].iter().all(|one| one.is_none()) {
        return list::run(client, history, prefix);
    }

    // JSON has the values as they are stored, so it gets them only on request.
    let with_values = history.values || (history.change.is_some() && ui.format == Format::Table);
    let mut request = DescribeEtcdHistoryRequest {
        change_id: history.change.clone(),
        timeline: history.timeline.clone(),
        instance_id: history.id.clone(),
        key,
        prefix,
        namespace: history.namespace.clone(),
        without_routine: None,
        include_uncompacted: Some(true),
        from: history.from.clone(),
        to: history.to.clone(),
        only_deletions: Some(history.deleted),
        with_values: Some(with_values),
        limit: history.limit.map(u64::from),
        after: history.after.clone(),
    };
    let reply = loop {
        let reply =
            call_until_ready(client, &request, |reply| (reply.coverage.indexing, reply.coverage.progress.clone()))?;
        if !reply.changes.is_empty() || reply.next.is_none() {
            break reply;
        }
        request.after.clone_from(&reply.next);
    };
    if ui.format == Format::Table && reply.changes.is_empty() {
        say!(ui, "No changes were found.")?;
        suggest_prefix(ui, request.key.as_deref());
    } else if ui.format == Format::Table && with_values {
        print_with_values(ui, &reply.changes, &history.display)?;
    } else if matches!(ui.format, Format::Json | Format::Yaml) {
        history.display.print_data(ui, reply.json().clone())?;
    } else {
        let headings = [&HEADINGS[..], &["caller"]].concat();
        let with_caller = |change| [row(ui, change), vec![caller(change).unwrap_or_else(|| "-".to_owned())]].concat();
        let rows = reply.changes.iter().map(with_caller).collect();
        ui.print(reply.json(), &headings, rows)?;
    }
    if let Some(next) = &reply.next {
        let rest = if history.change.is_some() { "more of this change" } else { "older changes" };
        inform!(ui, "For {rest}, add --after {}", quote(next));
    }
    if reply.changes.iter().any(|change| {
        change.user.is_none() && change.possible_users.is_empty() && !matches!(&*change.cause, "lease" | "unknown")
    }) {
        inform!(ui, "etcd records a user only for a client with a certificate or a password.");
    }
    if history.deleted && reply.changes.iter().any(|change| change.marks_deletion) {
        inform!(ui, "Each put in this list marked a Kubernetes object for deletion.");
    }
    print_coverage(ui, &reply.coverage);
    Ok(())
}

/// Prints each write with its values below it. At a terminal, the writes line up under a header.
fn print_with_values(ui: &Ui, changes: &[EtcdKeyChange], display: &ValueDisplay) -> Result<()> {
    let cells = |change| row(ui, change).iter().map(|cell| one_line(cell)).collect();
    let rows: Vec<Vec<String>> = changes.iter().map(cells).collect();
    let header = ui.is_terminal().then(|| HEADINGS.map(str::to_uppercase).to_vec());

    let width = |column: usize| {
        let widest = header.iter().chain(&rows).map(|row| measure_text_width(&row[column])).max();
        // The key comes last, and can be long.
        widest.filter(|_| header.is_some() && column + 1 < HEADINGS.len()).unwrap_or(0)
    };
    let widths: Vec<usize> = (0..HEADINGS.len()).map(width).collect();
    let line = |row: &[String]| {
        let padded = row.iter().zip(&widths).map(|(cell, width)| pad_str(cell, *width, Alignment::Left, None));
        padded.collect::<Vec<_>>().join("  ")
    };

    if let Some(header) = &header {
        say!(ui, "{}", line(header))?;
    }
    for (change, row) in changes.iter().zip(&rows) {
        let by = caller(change).map_or_default(|name| format!("  by {name}"));
        say!(ui, "{}{by}", line(row))?;
        display.print(ui, change.previous.as_ref(), change.value.as_ref())?;
    }
    Ok(())
}

/// Repeats a request while the server reads the archive. Each request blocks on the server for a few seconds. `state`
/// extracts from a reply whether the server is still reading, and its progress.
pub fn call_until_ready<A: Action>(
    client: &Client,
    request: &impl RequestOf<A>,
    state: impl Fn(&A::Response) -> (bool, Option<EtcdReadProgress>),
) -> Result<Reply<A::Response>> {
    poll_until(client, WaitLimit::new(SERVICE_OUTAGE_TIMEOUT), |progress| {
        let reply = client.call(request)?;
        let (true, reached) = state(&reply) else { return Ok(Poll::Done(reply)) };

        progress.show(&describe_progress(&reached.unwrap_or_default()));
        Ok(Poll::Advancing)
    })
}

fn describe_progress(progress: &EtcdReadProgress) -> String {
    let step = match progress.step.as_str() {
        "download" => "Downloading a snapshot",
        "scan" => "Reading the keys of a snapshot",
        "log" => "Reading the archive",
        "replay" => "Replaying the archive, which can take as long as a restore",
        "compare" => return format!("Comparing with the cluster: {} keys", progress.done),
        _ => "Waiting for the earlier keys",
    };
    let percent = progress.total.and_then(|total| progress.done.saturating_mul(100).checked_div(total));
    percent.map_or_else(|| step.to_owned(), |percent| format!("{step}: {}%", percent.min(100)))
}

/// Prints the period that history covers, and its warnings, on stderr.
pub fn print_coverage(ui: &Ui, coverage: &EtcdHistoryCoverage) {
    if let (Some(earliest), Some(latest)) = (&coverage.earliest, &coverage.latest) {
        inform!(ui, "History covers {} to {}.", ui.format_precise_time(earliest), ui.format_precise_time(latest));
    }
    for warning in &coverage.warnings {
        crate::confirm::print_wrapped(ui, &format!("warning: {warning}"));
    }
}

fn caller(change: &EtcdKeyChange) -> Option<String> {
    change.caller.as_ref().map(|name| crate::key_text::escape_key_as_word(name.as_bytes()))
}

fn row(ui: &Ui, change: &EtcdKeyChange) -> Vec<String> {
    let second = |time: &str| time.parse::<Timestamp>().unwrap_or_default().as_second();
    let shown = |time: &str| ui.format_precise_time(time);
    let is_vague = second(&change.time) - second(&change.not_before) > 2;
    let users: Vec<&str> = change
        .user
        .iter()
        .chain(&change.possible_users)
        .map(|user| if user.is_empty() { "-" } else { user.as_str() })
        .collect();
    vec![
        match change.time.as_str() {
            "" => "-".to_owned(),
            time if is_vague => format!("{} to {}", shown(&change.not_before), shown(time)),
            time => shown(time),
        },
        change.revision.to_string(),
        if change.rolled_back == Some(true) {
            format!("{} (rolled back)", change.operation)
        } else {
            change.operation.clone()
        },
        change.cause.clone(),
        if users.is_empty() { "-".to_owned() } else { users.join(" or ") },
        change.value.as_ref().map_or_else(|| "-".to_owned(), |value| format_bytes(value.size)),
        // The API cuts a long key, which could then not be given to another command.
        match BASE64_STANDARD.decode(&change.encoded) {
            Ok(key) if change.key.ends_with('…') => crate::key_text::escape_key_as_word(&key),
            _ => change.key.clone(),
        },
    ]
}
