//! `cetcd snapshot diff`: the keys that differ between two snapshots.

use std::time::Duration;

use anyhow::Result;
use cetcd_api::actions::{DescribeEtcdSnapshotDiffRequest, DescribeEtcdSnapshotDiffResponse};
use cetcd_client::Reply;
use serde_json::json;

use crate::{
    backups::resolve_latest,
    client::Client,
    declaration::{InstanceName, Parameters, Rare},
    names,
    output::{Format, inform, say},
    value_display::ValueDisplay,
    waiting::{Poll, WaitLimit, poll_until},
};

/// The pause between two polls. Each poll adds an audit record, and blocks on the server while the comparison runs.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Compares two snapshots.
#[derive(Debug, clap::Args)]
pub struct Diff {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// The snapshot before the changes
    #[arg(add = Parameters(&["FromSnapshotName"]))]
    from: String,
    /// The snapshot after the changes, or latest
    #[arg(add = Parameters(&["ToSnapshotName"]))]
    to: String,
    /// Compare only keys with this prefix. Write any byte as \xNN
    #[arg(long)]
    prefix: Option<String>,
    /// List at most this many keys, up to 5000. The totals still count all [default: list all]
    #[arg(long, value_name = "COUNT")]
    limit: Option<u64>,
    /// Show both values of each key
    #[arg(long)]
    values: bool,
    #[command(flatten)]
    display: ValueDisplay,
    /// How long to wait for each page of keys
    #[arg(long, default_value = "30m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    timeout: u64,
}

/// Prints the differing keys in key order, then their totals.
pub fn run(client: &Client, diff: &Diff) -> Result<()> {
    let ui = client.ui();
    names::include_deleted(client, &diff.id)?;
    let from = resolve_latest(client, &diff.id, &diff.from)?;
    let to = resolve_latest(client, &diff.id, &diff.to)?;

    let mut request = DescribeEtcdSnapshotDiffRequest {
        instance_id: diff.id.clone(),
        from_snapshot_name: from.clone(),
        to_snapshot_name: to.clone(),
        prefix: diff.prefix.clone(),
        after: None,
        limit: diff.limit,
        with_values: diff.values.then_some(true),
    };
    let mut keys = Vec::new();
    let last = loop {
        let page = await_page(client, &request, diff.timeout)?;
        for one in page.keys.iter().flatten() {
            match ui.format {
                Format::Table => {
                    say!(ui, "{:9}{}", one.change, one.key)?;
                    diff.display.print(ui, one.previous.as_ref(), one.value.as_ref())?;
                }
                Format::Name => say!(ui, "{}", one.key)?,
                Format::Json | Format::Yaml if diff.values => keys.push(json!(one)),
                Format::Json | Format::Yaml => keys.push(json!({ "Key": one.key, "Change": one.change })),
            }
        }
        let listed = page.keys.iter().flatten().count() as u64;
        request.limit = request.limit.map(|limit| limit.saturating_sub(listed));
        if page.next.is_none() || request.limit == Some(0) {
            break page;
        }
        request.after.clone_from(&page.next);
    };
    let [added, changed, removed] = [last.added, last.changed, last.removed].map(Option::unwrap_or_default);
    let cut = if last.next.is_some() { " Omit --limit to list them all." } else { "" };
    inform!(ui, "From {from} to {to}: {added} added, {changed} changed, {removed} removed.{cut}");
    if matches!(ui.format, Format::Json | Format::Yaml) {
        diff.display.print_data(ui, json!({ "Added": added, "Changed": changed, "Removed": removed, "Keys": keys }))?;
    }
    Ok(())
}

fn await_page(
    client: &Client,
    request: &DescribeEtcdSnapshotDiffRequest,
    timeout: u64,
) -> Result<Reply<DescribeEtcdSnapshotDiffResponse>> {
    poll_until(client, WaitLimit::from_secs(timeout).with_interval(POLL_INTERVAL), |progress| {
        let reply = client.call(request)?;
        let state = &reply.state;
        if state == "done" {
            return Ok(Poll::Done(reply));
        }

        progress.show(&format!("The comparison is {state}"));
        Ok(Poll::Pending(format!("the comparison is still {state} after {timeout} s. Raise --timeout")))
    })
}
