//! `cetcd history`: who changed a key.

use std::time::Duration;

use anyhow::Result;
use cetcd_api::{
    actions::DescribeEtcdHistoryRequest,
    structures::{EtcdHistoryCoverage, EtcdKeyChange, EtcdValue},
};
use cetcd_core::shell::quote;
use jiff::Timestamp;

use super::{
    client::Client,
    output::{Format, inform, one_line, print, say, size},
    progress::Progress,
};

/// Lists changes.
#[derive(Debug, clap::Args)]
pub struct History {
    /// Name or ID of the instance
    id: String,
    /// The key. Write any byte as \xNN, and a backslash as \\
    #[arg(required_unless_present = "prefix", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    key: Option<String>,
    /// List the changes of all keys with this prefix
    #[arg(long, conflicts_with = "key")]
    prefix: Option<String>,
    /// Start of the period, such as 24h, "2 hours ago" or 2026-01-01T03:00:00Z
    #[arg(long, visible_alias = "since", value_name = "TIME", value_parser = start)]
    from: Option<String>,
    /// End of the period
    #[arg(long, value_name = "TIME", value_parser = crate::moment::time)]
    to: Option<String>,
    /// List only deletions
    #[arg(long)]
    deleted: bool,
    /// Show the previous and the new value of each change
    #[arg(long)]
    values: bool,
    /// Number of changes, up to 1000 [default: 50]
    #[arg(long, short = 'n', value_parser = super::values::up_to::<1000>)]
    limit: Option<u16>,
    /// Continue after the previous page, which prints this value
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,
}

/// Reads the start of a period: a time, or a duration that ends now.
pub fn start(text: &str) -> Result<String, String> {
    crate::moment::time(text).or_else(|error| crate::moment::time(&format!("{text} ago")).map_err(|_| error))
}

/// Prints one page of changes, newest first.
pub fn run(client: &Client, history: &History, format: Format) -> Result<()> {
    let request = DescribeEtcdHistoryRequest {
        instance_id: history.id.clone(),
        key: history.key.clone(),
        prefix: history.prefix.clone(),
        from: history.from.clone(),
        to: history.to.clone(),
        only_deletions: Some(history.deleted),
        with_values: Some(history.values),
        limit: history.limit.map(u64::from),
        after: history.after.clone(),
    };
    let reply = when_ready(|| client.call(&request), |reply| !reply.coverage.indexing)?;
    if format == Format::Table && reply.changes.is_empty() {
        say!("No changes were found.")?;
    } else if format == Format::Table && history.values {
        for change in &reply.changes {
            say!("{}", one_line(&row(change).join("  ")))?;
            print_values(change.previous.as_ref(), change.value.as_ref())?;
        }
    } else {
        let headings = ["time", "revision", "operation", "cause", "user", "size", "key"];
        print(format, reply.json(), &headings, reply.changes.iter().map(row).collect())?;
    }
    if let Some(next) = &reply.next {
        inform!("For older changes, add --after {}", quote(next));
    }
    if reply.changes.iter().any(|change| {
        change.user.is_none() && change.possible_users.is_empty() && !matches!(&*change.cause, "lease" | "unknown")
    }) {
        inform!("etcd records a user only for a client with a certificate or a password.");
    }
    print_coverage(&reply.coverage);
    Ok(())
}

/// Repeats a request while the server reads the archive. Each request waits there for some seconds.
pub fn when_ready<T>(call: impl Fn() -> Result<T>, is_ready: impl Fn(&T) -> bool) -> Result<T> {
    let mut progress = Progress::default();
    loop {
        let reply = call()?;
        if is_ready(&reply) {
            return Ok(reply);
        }
        progress.show("Reading the archive. This can take as long as a restore.");
        std::thread::park_timeout(Duration::from_millis(100));
    }
}

/// Says on stderr which changes are known.
pub fn print_coverage(coverage: &EtcdHistoryCoverage) {
    if let (Some(earliest), Some(latest)) = (&coverage.earliest, &coverage.latest) {
        inform!("History covers {earliest} to {latest}.");
    }
    for warning in &coverage.warnings {
        inform!("warning: {warning}");
    }
}

/// Prints two values. Every line is marked, so that a value cannot imitate a change.
pub fn print_values(old: Option<&EtcdValue>, new: Option<&EtcdValue>) -> Result<()> {
    for (sign, value) in [('-', old), ('+', new)] {
        let Some(value) = value else { continue };
        match (&value.content, value.encoding.as_deref()) {
            (Some(text), Some("utf-8")) => {
                text.split('\n').try_for_each(|line| say!("  {sign} {}", one_line(line)))?;
                if value.truncated {
                    say!("  {sign} (cut; the value has {})", size(value.size))?;
                }
            }
            (Some(_), _) => say!("  {sign} ({} of binary data; -o json shows it in base64)", size(value.size))?,
            (None, _) => say!("  {sign} ({}, no longer in the index)", size(value.size))?,
        }
    }
    Ok(())
}

fn row(change: &EtcdKeyChange) -> Vec<String> {
    let second = |time: &str| time.parse::<Timestamp>().unwrap_or_default().as_second();
    let is_vague = second(&change.time) - second(&change.not_before) > 2;
    let users: Vec<&str> = change
        .user
        .iter()
        .chain(&change.possible_users)
        .map(|user| if user.is_empty() { "-" } else { user.as_str() })
        .collect();
    vec![
        if is_vague { format!("{} to {}", change.not_before, change.time) } else { change.time.clone() },
        change.revision.to_string(),
        change.operation.clone(),
        change.cause.clone(),
        if users.is_empty() { "-".to_owned() } else { users.join(" or ") },
        change.value.as_ref().map_or_else(|| "-".to_owned(), |value| size(value.size)),
        change.key.clone(),
    ]
}
