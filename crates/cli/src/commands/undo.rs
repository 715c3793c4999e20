//! `cetcd undo`: puts keys back as they were.

mod arguments;
mod choose;
pub mod offer;
mod preview;

use std::{
    collections::HashSet,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use cetcd_api::{
    Code,
    actions::{DescribeEtcdUndoRequest, UndoEtcdKeysRequest},
    structures::{EtcdKeyUndo, EtcdUndoSummary},
};
use serde::Serialize;

pub use self::arguments::Undo;
use self::preview::{Preview, format_change, is_routine_skip, print_commands};
use super::history::{call_until_ready, suggest_prefix};
use crate::{
    Global,
    basis::{self, Replaced},
    client::{Client, is_refusal},
    confirm::{ask_yes_no_with_account, is_interactive},
    output::{Format, Ui, inform, say},
    progress::Progress,
};

/// The time that Kubernetes' controllers get to remove an object again.
const CONTROLLER_SETTLE_TIME: Duration = Duration::from_secs(5);
/// The maximum number of extra rounds for objects that a deletion removed before it stopped.
const MAX_EXTRA_ROUNDS: usize = 5;
/// How many keys are read from the preview of each extra round, to report those that are left out.
const MAX_LISTED_KEYS: usize = 1000;

/// How many times objects are written again after Kubernetes has removed them.
const MAX_REWRITES: usize = 2;

/// The JSON output.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Report<'a> {
    revision: u64,
    timeline: Option<&'a str>,
    preview_revision: u64,
    changes: &'a [EtcdKeyUndo],
    total_count: u64,
    done_count: u64,
    deleted_count: u64,
    skipped: &'a [EtcdKeyUndo],
    summary: &'a EtcdUndoSummary,
    /// The objects that were removed or changed again.
    removed: &'a [EtcdKeyUndo],
}

#[derive(Default)]
struct Outcome {
    done: u64,
    /// The keys among `done` that were deleted.
    deleted: u64,
    skipped: Vec<EtcdKeyUndo>,
    removed: Vec<EtcdKeyUndo>,
    /// The totals of the last preview, if the undo was repeated.
    last: Option<EtcdUndoSummary>,
    /// Whether an object with a deletion timestamp was removed after the preview, and cannot be put back.
    is_too_late: bool,
}

/// Previews the difference, asks a person, and applies it.
pub fn run(global: &Global, undo: &Undo) -> Result<()> {
    let ui = &global.ui;
    let undo = &choose::prompt_for_missing_change(global, undo)?;
    let client = &Client::open(global)?;
    let request = undo.preview_request(client)?;
    let key = request.key.clone();
    let preview = Preview::read(client, request, undo.show)
        .inspect_err(|_| suggest_prefix(ui, key.as_deref().filter(|key| key.ends_with('/'))))?;
    preview.print(ui, undo)?;
    suggest_prefix(ui, key.as_deref().filter(|_| preview.summary.matched_count == 0));
    let (request, total) = (&preview.request, preview.change_count());
    // The commands name a revision, because a relative time or the latest deletion would select something else later.
    let command = ui.command(request.to_command_line());
    let pinned = ui.command(request.to_command_line().option("--preview-revision", request.preview_revision));
    let mut outcome = Outcome::default();
    if total > 0 && preview.summary.lacks_room {
        inform!(ui, "When there is room, apply this preview with: {pinned}");
    } else if total > 0 && client.is_dry_run() {
        inform!(ui, "Nothing was changed. To apply this preview, run: {pinned}");
    }
    if total > 0 && !client.is_dry_run() {
        client.check_with_dry_run(request)?;
        ensure!(!is_interactive(client) || ask_yes_no_with_account(client, &preview.question()), "nothing was changed");
        inform!(ui, "If this is interrupted, continue with: {pinned}");
        outcome = apply(client, &preview).map_err(|error| explain_failure(client, &preview, error, &pinned))?;
    }
    // After a deletion was stopped, further rounds put back whatever is still missing.
    let is_complete = outcome.done >= total || preview.summary.stops_deletion;
    let is_stopping = preview.summary.stops_deletion && !client.is_dry_run();
    if is_stopping || outcome.done > 0 && preview.summary.needs_check {
        verify_objects_stay(client, &preview, &mut outcome)
            .context("the undo was applied, but the check that the objects stayed failed")?;
    }
    let EtcdUndoSummary { remaining_count, remaining, commands, .. } =
        outcome.last.unwrap_or_else(|| preview.summary.clone());
    let summary = EtcdUndoSummary { remaining_count, remaining, commands, ..preview.summary.clone() };
    if ui.format == Format::Table {
        let unexpected = outcome.skipped.iter().filter(|change| preview.is_unexpected_skip(change));
        unexpected.chain(&outcome.removed).try_for_each(|change| say!(ui, "{}", format_change(change)))?;
    } else {
        let report = Report {
            revision: request.revision,
            timeline: request.timeline.as_deref(),
            preview_revision: request.preview_revision,
            changes: &preview.shown,
            total_count: total + preview.skipped_count(),
            done_count: outcome.done,
            deleted_count: outcome.deleted,
            skipped: &outcome.skipped,
            summary: &summary,
            removed: &outcome.removed,
        };
        undo.display.print_data(ui, serde_json::to_value(report)?)?;
    }
    print_commands(ui, &summary);
    if client.is_dry_run() {
        // Checks that the user may also apply it, and that there is room.
        return client.call(request).map(drop);
    }
    ensure!(!preview.is_refused(), "nothing was changed, because that would do harm. The notes above give the reasons");
    let changed = outcome.removed.iter().filter(|change| is_changed_again(change)).count();
    ensure!(
        changed == 0,
        "another program changed {changed} of the objects again. If it is Argo CD, Flux or an operator, revert the change in \
         its source, or suspend it and run: {command}"
    );
    ensure!(
        is_complete && !outcome.is_too_late,
        "some previewed keys were skipped. To preview them again, run: {command} --dry-run"
    );
    ensure!(
        outcome.removed.is_empty(),
        "Kubernetes removed {} of the objects again. If the target lies within their deletion, choose an earlier one. Otherwise \
         restart kube-controller-manager, stop any other program that deletes them, and run: {command}",
        outcome.removed.len()
    );
    ensure!(
        remaining_count == 0,
        "the undo is incomplete for {}{}. {}",
        summary.remaining.join(", "),
        if remaining_count > summary.remaining.len() as u64 { " and more" } else { "" },
        if summary.commands.iter().any(|one| one.required) {
            "Run the commands above"
        } else {
            "The notes above give the reasons"
        }
    );
    Ok(())
}

/// `pinned` continues the undo, which is right only on the history of its preview.
fn explain_failure(client: &Client, preview: &Preview, error: anyhow::Error, pinned: &str) -> anyhow::Error {
    let checked = preview.basis.clone().check(client, &preview.request.instance_id);
    let error = checked.err().filter(anyhow::Error::is::<Replaced>).unwrap_or_else(|| basis::explain_refusal(error));
    if error.is::<Replaced>() {
        error.context("the undo failed, and any of its changes may be lost")
    } else {
        error.context(format!("the undo is incomplete. To continue, run `{pinned}`"))
    }
}

fn is_changed_again(change: &EtcdKeyUndo) -> bool {
    change.skip_reason.as_deref() == Some("changed-again")
}

/// Sends every batch.
fn send_batches(client: &Client, mut request: UndoEtcdKeysRequest, mut show: impl FnMut(u64)) -> Result<Outcome> {
    let mut outcome = Outcome::default();
    loop {
        let batch = call_until_ready(client, &request, |batch| (batch.preparing, batch.progress.clone()))?;
        outcome.done += batch.done_count;
        outcome.deleted += batch.deleted_count;
        outcome.skipped.extend_from_slice(&batch.skipped);
        request.after.clone_from(&batch.next);
        if request.after.is_none() {
            return Ok(outcome);
        }
        show(outcome.done);
    }
}

fn apply(client: &Client, preview: &Preview) -> Result<Outcome> {
    let ui = client.ui();
    let (request, total, mut progress) = (preview.request.clone(), preview.change_count(), Progress::new(ui));
    let outcome = send_batches(client, request.clone(), |done| progress.show(&format!("{done} of {total} keys")))?;
    match preview.basis.clone().confirm(client, &request.instance_id) {
        // An undo does not need the permission to read keys.
        Err(error) if is_refusal(&error, Code::AuthFailureUnauthorizedOperation) => {}
        confirmed => confirmed?,
    }

    inform!(ui, "{}", describe_result(&outcome, total, preview.deletion_count()));
    if outcome.done > 0 {
        let reverse = request.reverse.is_none().then_some(request.preview_revision);
        inform!(
            ui,
            "To reverse this, run: {}",
            ui.command(UndoEtcdKeysRequest { reverse, ..request }.to_command_line())
        );
    }
    Ok(outcome)
}

/// Says how many keys were written and how many were deleted. `deletions` of the `total` planned keys are deletions.
fn describe_result(outcome: &Outcome, total: u64, deletions: u64) -> String {
    let deleted = outcome.deleted;
    let written = outcome.done.saturating_sub(deleted);
    match (total - deletions, deletions) {
        (writes, 0) => format!("Put back {written} of {writes} keys."),
        (0, _) => format!("Deleted {deleted} of {deletions} keys."),
        (writes, _) => format!("Put back {written} of {writes} keys, and deleted {deleted} of {deletions}."),
    }
}

/// Waits for Kubernetes' controllers, and restores any objects that the interrupted deletion removed meanwhile. Then
/// finds the objects that were removed or changed again.
fn verify_objects_stay(client: &Client, first: &Preview, outcome: &mut Outcome) -> Result<()> {
    let ui = client.ui();
    let mut applied = vec![first.request.clone()];
    let unpinned = DescribeEtcdUndoRequest {
        preview_revision: None,
        only_deleted: if first.request.change_ids.is_some() { first.request.only_deleted } else { Some(true) },
        ..preview::to_preview_request(&first.request)?
    };
    loop {
        await_controllers(ui);
        if !first.summary.stops_deletion || first.request.reverse.is_some() {
            break;
        }
        let again = Preview::read(client, unpinned.clone(), MAX_LISTED_KEYS)?;
        let is_left_out = |key: &str| {
            again.shown.iter().any(|now| now.key == key && now.skip_reason.is_some() && !is_routine_skip(now))
        };
        let has_missed = |one: &EtcdKeyUndo| one.operation == "update" && one.skip_reason.as_deref() == Some("changed");
        outcome.is_too_late |= outcome.skipped.iter().any(|one| has_missed(one) && is_left_out(&one.key));
        // With other options, the second preview says nothing about the keys that the first left out.
        if again.request.to_command_line() == first.request.to_command_line() || again.summary.remaining_count > 0 {
            outcome.last = Some(again.summary.clone());
        }
        let is_known = |change: &EtcdKeyUndo| again.shown.iter().any(|now| now.key == change.key);
        outcome.skipped.retain(|change| change.skip_reason.as_deref() != Some("changed") && !is_known(change));
        outcome.skipped.extend(again.shown.iter().filter(|change| change.skip_reason.is_some()).cloned());
        if again.change_count() == 0 {
            break;
        }
        ensure!(
            applied.len() <= MAX_EXTRA_ROUNDS,
            "objects are still being deleted. Wait a minute, and run: {}",
            ui.command(first.request.to_command_line())
        );
        inform!(ui, "The deletion removed {} more before it stopped.", again.change_count());
        let more = apply(client, &again)?;
        outcome.done += more.done;
        outcome.deleted += more.deleted;
        applied.push(again.request);
    }
    let mut rewrites = 0;
    loop {
        outcome.removed = find_reverted_objects(client, &applied, &outcome.skipped)?;
        if outcome.removed.is_empty() {
            inform!(
                ui,
                "After {} seconds, the objects that were put back are still there.",
                CONTROLLER_SETTLE_TIME.as_secs()
            );
            return Ok(());
        }
        if rewrites == MAX_REWRITES || outcome.removed.iter().any(is_changed_again) {
            return Ok(());
        }
        // Soon after a deletion, the garbage collector may still have the objects in its queue.
        inform!(ui, "Kubernetes removed {} again. Writing them once more.", outcome.removed.len());
        applied.iter().try_for_each(|request| send_batches(client, request.clone(), drop).map(drop))?;
        await_controllers(ui);
        rewrites += 1;
    }
}

fn await_controllers(ui: &Ui) {
    let (began, mut progress) = (Instant::now(), Progress::new(ui));
    progress.show("Checking that the objects stay");
    while let Some(left) = CONTROLLER_SETTLE_TIME.checked_sub(began.elapsed()) {
        std::thread::park_timeout(left);
    }
}

/// Returns the objects of the applied requests that were removed or changed again. Skipped objects are left out.
fn find_reverted_objects(
    client: &Client,
    applied: &[UndoEtcdKeysRequest],
    skipped: &[EtcdKeyUndo],
) -> Result<Vec<EtcdKeyUndo>> {
    let (mut known, mut removed): (HashSet<String>, _) =
        (skipped.iter().map(|change| change.key.clone()).collect(), Vec::new());
    for request in applied {
        let mut check = DescribeEtcdUndoRequest { check: Some(true), ..preview::to_preview_request(request)? };
        loop {
            let page = call_until_ready(client, &check, |page| (page.preparing, page.progress.clone()))?;
            removed.extend(page.changes.iter().filter(|change| known.insert(change.key.clone())).cloned());
            check.after.clone_from(&page.next);
            if check.after.is_none() {
                break;
            }
        }
    }
    Ok(removed)
}
