//! `cetcd undo ID` without a change: lists the recent ones.

use anyhow::{Result, ensure};
use cetcd_api::{actions::DescribeEtcdChangesRequest, structures::EtcdChange};
use cetcd_text::command;

use super::Undo;
use crate::{
    Global,
    client::Client,
    commands::history::list::{author, first_non_empty_page},
    confirm::{choice, print_wrapped},
    duration::relative,
    output::inform,
};

const MAX_LISTED_CHANGES: u64 = 10;

/// Returns the arguments with the change that a person chose. Fails with a usage error if nobody can be asked.
pub fn prompt_for_missing_change(global: &Global, undo: &Undo) -> Result<Undo> {
    let ui = &global.ui;
    let Err(misuse) = undo.check() else { return Ok(undo.clone()) };
    if !undo.lacks_keys_and_target() {
        return Err(misuse);
    }

    let found = Client::open(global).and_then(|client| recent_changes(&client, &undo.id));
    if !choice::can_prompt(global) {
        // The command line is invalid whether or not the changes can be listed.
        if let Ok(changes) = found {
            let rows = changes.iter().map(|change| [vec![change.id.clone()], row(change)].concat());
            choice::list(ui, &["id", "when", "by", "change"], rows.collect());
        }
        return Err(misuse);
    }

    let changes = found?;
    let chosen = choice::ask(ui, "Which change?", &["when", "by", "change"], changes.iter().map(row).collect())?;
    Ok(undo.with_change(&changes[chosen]))
}

fn recent_changes(client: &Client, id: &str) -> Result<Vec<EtcdChange>> {
    let ui = client.ui();
    let mut request =
        DescribeEtcdChangesRequest { instance_id: id.into(), limit: Some(MAX_LISTED_CHANGES), ..Default::default() };
    let (page, _) = first_non_empty_page(client, &mut request)?;
    for warning in &page.coverage.warnings {
        print_wrapped(ui, &format!("warning: {warning}"));
    }

    ensure!(
        !page.changes.is_empty(),
        "no recent change of {id} was found. For backups, run `{}`",
        command!("restore", id)
    );
    if page.next.is_some() {
        inform!(ui, "These are the newest changes. `{}` lists more.", command!("history", id));
    }
    Ok(page.changes.clone())
}

/// The row of a change. Only the archive records times, so the revision stands in for a missing one.
fn row(change: &EtcdChange) -> Vec<String> {
    let when = change.time.as_deref().map_or_else(|| format!("revision {}", change.last_revision), relative);
    vec![when, author(change), change.summary.clone()]
}
