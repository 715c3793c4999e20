//! `cetcd history` without a key: the list of changes.

use anyhow::Result;
use cetcd_api::{
    actions::{DescribeEtcdChangesRequest, DescribeEtcdChangesResponse},
    structures::{EtcdChange, EtcdPastRestore},
};
use cetcd_client::Reply;
use cetcd_core::base::shell::quote;
use cetcd_text::command;

use super::{History, call_until_ready, print_coverage};
use crate::{
    client::Client,
    exit::UsageError,
    key_text::escape_key_as_word,
    output::{Format, Ui, inform, say},
};

/// A deletion of at least this many keys is listed even if it is older than the current page.
const LARGE_DELETION_MIN_KEYS: u64 = 10;
const LARGE_DELETIONS_SHOWN: u64 = 5;
const HEADINGS: [&str; 4] = ["id", "time", "by", "change"];

pub fn run(client: &Client, history: &History, prefix: Option<String>) -> Result<()> {
    let ui = client.ui();
    if history.values {
        return Err(UsageError("--values needs a key, --prefix, --namespace or --change ID".to_owned()).into());
    }
    let mut request = DescribeEtcdChangesRequest {
        instance_id: history.id.clone(),
        from: history.from.clone(),
        to: history.to.clone(),
        min_deletions: None,
        prefix,
        only_deletions: history.deleted.then_some(true),
        open: history.open.clone(),
        timeline: history.timeline.clone(),
        limit: history.limit.map(u64::from),
        after: history.after.clone(),
    };
    let (reply, restores) = first_non_empty_page(client, &mut request)?;
    if ui.format == Format::Table && reply.changes.is_empty() && restores.is_empty() {
        say!(ui, "No changes were found.")?;
    } else {
        let mut rows: Vec<_> = reply.changes.iter().map(|change| row(ui, change)).collect();
        // A program that reads the rows expects an ID in each.
        for restore in restores.iter().rev().filter(|_| ui.format == Format::Table) {
            let position = usize::try_from(restore.position).unwrap_or(usize::MAX).min(reply.changes.len());
            rows.insert(position, restore_row(ui, restore));
        }
        ui.print(reply.json(), &HEADINGS, rows)?;
    }
    if let Some(next) = reply.next.as_ref().filter(|_| history.deleted && history.limit.is_none()) {
        print_large_deletions(client, request.clone(), next)?;
    }
    if reply.hidden_count > 0 {
        inform!(ui, "Routine writes hidden: {}. --prefix '' --values lists every write.", reply.hidden_count);
    } else if history.deleted || history.prefix.is_some() {
        inform!(
            ui,
            "Routine writes, such as those of keys with leases, are hidden. To list every write, add --values."
        );
    }
    for changes in reply.changes.chunk_by(|a, b| a.timeline == b.timeline).skip(1) {
        let EtcdChange { id, timeline, time, .. } = &changes[0];
        if time.is_some() {
            inform!(ui, "The changes from {id} down are in the timeline {timeline}.");
        }
    }
    if !reply.changes.is_empty() {
        crate::confirm::print_wrapped(
            ui,
            &format!(
                "--change ID shows the differences, and `{}` reverts them.",
                command!("undo", history.id; "--change" = "ID")
            ),
        );
    }
    if let Some(folded) = reply.changes.iter().find(|change| change.change_count > 1) {
        inform!(
            ui,
            "To list the changes on a line that has several, run: {}",
            ui.command(command!("history", history.id; "--open" = folded.id))
        );
    }
    if let Some(next) = &reply.next {
        inform!(ui, "For older changes, add --after {}", quote(next));
    }
    print_coverage(ui, &reply.coverage);
    Ok(())
}

/// Prints large deletions that are older than the page. Steady deletions of single keys can fill a page within a
/// minute, and must not hide an accident.
fn print_large_deletions(client: &Client, page: DescribeEtcdChangesRequest, next: &str) -> Result<()> {
    let ui = client.ui();
    let request = DescribeEtcdChangesRequest {
        min_deletions: Some(LARGE_DELETION_MIN_KEYS),
        limit: Some(LARGE_DELETIONS_SHOWN),
        after: Some(next.to_owned()),
        ..page
    };
    let reply = client.call(&request)?;
    if !reply.changes.is_empty() {
        say!(ui, "\nEarlier deletions of {LARGE_DELETION_MIN_KEYS} or more keys:")?;
        ui.print(reply.json(), &HEADINGS, reply.changes.iter().map(|change| row(ui, change)).collect())?;
    }
    Ok(())
}

/// The first page that has changes, or the last page. Also returns its restores, after those of the empty pages.
pub fn first_non_empty_page(
    client: &Client,
    request: &mut DescribeEtcdChangesRequest,
) -> Result<(Reply<DescribeEtcdChangesResponse>, Vec<EtcdPastRestore>)> {
    let mut restores = Vec::new();
    loop {
        let reply =
            call_until_ready(client, &*request, |reply| (reply.coverage.indexing, reply.coverage.progress.clone()))?;
        restores.extend_from_slice(&reply.restores);
        if !reply.changes.is_empty() || reply.next.is_none() {
            return Ok((reply, restores));
        }
        request.after.clone_from(&reply.next);
    }
}

/// Names the API callers of a change, or else its tools, or else its etcd users. The etcd user comes last, because it
/// is always the same for writes through cetcd or Kubernetes.
pub fn author(change: &EtcdChange) -> String {
    let callers: Vec<String> =
        change.callers.iter().flatten().map(|name| escape_key_as_word(name.as_bytes())).collect();
    let authors = [&callers, &change.tools].into_iter().find(|names| !names.is_empty()).unwrap_or(&change.users);
    if authors.is_empty() { "-".to_owned() } else { authors.join(",") }
}

fn restore_row(ui: &Ui, restore: &EtcdPastRestore) -> Vec<String> {
    let summary = ui.localize_times(&restore.summary, restore.summary_spans.as_deref());
    vec!["-".to_owned(), ui.format_precise_time(&restore.time), "-".to_owned(), summary]
}

fn row(ui: &Ui, change: &EtcdChange) -> Vec<String> {
    let time = ui.format_precise_time(change.time.as_deref().unwrap_or_default());
    let cells = [change.id.clone(), time, author(change), change.summary.clone()];
    cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).into()
}
