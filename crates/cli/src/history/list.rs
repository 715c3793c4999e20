//! `cetcd history` without a key: the list of changes.

use anyhow::Result;
use cetcd_api::{
    actions::{DescribeEtcdChangesRequest, DescribeEtcdChangesResponse},
    structures::EtcdChange,
};
use cetcd_client::Reply;
use cetcd_core::base::shell::quote;

use super::{History, print_coverage, when_ready};
use crate::{
    client::Client,
    exit::Misuse,
    key_text::printed_word,
    output::{Format, inform, print, say, terminal},
};

pub fn run(client: &Client, history: &History, format: Format) -> Result<()> {
    if history.values {
        return Err(Misuse("--values needs a key, --prefix, --namespace or --change ID".to_owned()).into());
    }
    let mut request = DescribeEtcdChangesRequest {
        instance_id: history.id.clone(),
        from: history.from.clone(),
        to: history.to.clone(),
        min_deletions: None,
        open: history.open.clone(),
        timeline: history.timeline.clone(),
        limit: history.limit.map(u64::from),
        after: history.after.clone(),
    };
    let reply = first_page(client, &mut request)?;
    if format == Format::Table && reply.changes.is_empty() {
        say!("No changes were found.")?;
    } else {
        let rows = reply.changes.iter().map(|change| row(change, format)).collect();
        print(format, reply.json(), &["id", "time", "by", "change"], rows)?;
    }
    if reply.hidden_count > 0 {
        inform!("Routine writes hidden: {}. --prefix '' lists every write.", reply.hidden_count);
    }
    for changes in reply.changes.chunk_by(|a, b| a.timeline == b.timeline).skip(1) {
        let EtcdChange { id, timeline, time, .. } = &changes[0];
        if time.is_some() {
            inform!("The changes from {id} down are in the timeline {timeline}.");
        }
    }
    if !reply.changes.is_empty() {
        let id = quote(&history.id);
        crate::confirm::tell(&format!(
            "--change ID shows the differences, and `cetcd undo {id} --change ID` reverts them."
        ));
    }
    if let Some(folded) = reply.changes.iter().find(|change| change.change_count > 1) {
        inform!(
            "To list the changes on a line that has several, run: cetcd history {} --open {}",
            quote(&history.id),
            folded.id
        );
    }
    if let Some(next) = &reply.next {
        inform!("For older changes, add --after {}", quote(next));
    }
    print_coverage(&reply.coverage);
    Ok(())
}

/// The first page that has changes, or the last page.
pub fn first_page(
    client: &Client,
    request: &mut DescribeEtcdChangesRequest,
) -> Result<Reply<DescribeEtcdChangesResponse>> {
    loop {
        let reply =
            when_ready(|| client.call(&*request), |reply| (reply.coverage.indexing, reply.coverage.progress.clone()))?;
        if !reply.changes.is_empty() || reply.next.is_none() {
            return Ok(reply);
        }
        request.after.clone_from(&reply.next);
    }
}

/// Behind cetcd or Kubernetes, the etcd user is always the same, so the person or the tool says more.
pub fn author(change: &EtcdChange) -> String {
    let callers: Vec<String> = change.callers.iter().flatten().map(|name| printed_word(name.as_bytes())).collect();
    let authors = [&callers, &change.tools].into_iter().find(|names| !names.is_empty()).unwrap_or(&change.users);
    if authors.is_empty() { "-".to_owned() } else { authors.join(",") }
}

fn row(change: &EtcdChange, format: Format) -> Vec<String> {
    let time = terminal::time(change.time.as_deref().unwrap_or_default(), format);
    let cells = [change.id.clone(), time, author(change), change.summary.clone()];
    cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).into()
}
