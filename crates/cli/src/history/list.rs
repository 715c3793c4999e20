//! `cetcd history` without a key: the list of changes.

use anyhow::Result;
use cetcd_api::{actions::DescribeEtcdChangesRequest, structures::EtcdChange};
use cetcd_core::base::shell::quote;

use super::{History, print_coverage, when_ready};
use crate::{
    client::Client,
    exit::Misuse,
    key_text::printed_word,
    output::{Format, inform, print, say},
};

pub fn run(client: &Client, history: &History, format: Format) -> Result<()> {
    if history.values {
        return Err(Misuse("--values needs a key, --prefix, --namespace or --change ID").into());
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
    let reply = loop {
        let reply =
            when_ready(|| client.call(&request), |reply| (reply.coverage.indexing, reply.coverage.progress.clone()))?;
        if !reply.changes.is_empty() || reply.next.is_none() {
            break reply;
        }
        request.after.clone_from(&reply.next);
    };
    if format == Format::Table && reply.changes.is_empty() {
        say!("No changes were found.")?;
    } else {
        print(format, reply.json(), &["id", "time", "by", "change"], reply.changes.iter().map(row).collect())?;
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
        inform!("--change ID shows the differences, and `cetcd undo {} --change ID` reverts them.", quote(&history.id));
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

/// Behind cetcd or Kubernetes, the etcd user is always the same, so the person or the tool says more.
fn row(change: &EtcdChange) -> Vec<String> {
    let callers: Vec<String> = change.callers.iter().flatten().map(|name| printed_word(name.as_bytes())).collect();
    let authors = [&callers, &change.tools].into_iter().find(|names| !names.is_empty()).unwrap_or(&change.users);
    let cells = [change.id.clone(), change.time.clone().unwrap_or_default(), authors.join(","), change.summary.clone()];
    cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell }).into()
}
