//! Reads and prints the preview of an undo.

use anyhow::{Context, Result};
use cetcd_api::{
    actions::{DescribeEtcdUndoRequest, UndoEtcdKeysRequest},
    structures::{EtcdKeyUndo, EtcdUndoGroup, EtcdUndoSummary},
};

use super::Undo;
use crate::{
    basis::Basis,
    client::Client,
    commands::history::call_until_ready,
    confirm::print_wrapped,
    output::{Format, Ui, inform, one_line, say},
};

/// The reasons for skipping a key that are expected in a successful undo.
const EXPECTED_SKIP_REASONS: [&str; 5] = ["lease-gone", "live-lease", "lock", "excluded", "re-created"];
/// These reasons are expected too, unless the undo selected no other keys.
const ROUTINE_SKIP_REASONS: [&str; 2] = ["stale-state", "internal"];

pub(super) struct Preview {
    /// The request that applies the undo.
    pub request: UndoEtcdKeysRequest,
    /// The first keys of the preview.
    pub shown: Vec<EtcdKeyUndo>,
    pub summary: EtcdUndoSummary,
    /// The history that the preview has read.
    pub basis: Basis,
}

/// Converts between the preview's and the undo's request, which have the same names for the parameters that they share.
fn convert_request<T: serde::de::DeserializeOwned>(request: &impl serde::Serialize) -> Result<T> {
    Ok(serde_json::from_value(serde_json::to_value(request)?)?)
}

/// The request that previews `request` again.
pub(super) fn to_preview_request(request: &UndoEtcdKeysRequest) -> Result<DescribeEtcdUndoRequest> {
    convert_request(request)
}

/// The request that applies a preview.
pub(super) fn to_apply_request(request: &DescribeEtcdUndoRequest) -> Result<UndoEtcdKeysRequest> {
    convert_request(request)
}

impl Preview {
    /// Reads the totals, and the first `show` keys.
    pub fn read(client: &Client, mut request: DescribeEtcdUndoRequest, show: usize) -> Result<Self> {
        let (mut shown, mut summary) = (Vec::new(), None);
        let mut basis = Basis::default();
        loop {
            let page = call_until_ready(client, &request, |page| (page.preparing, page.progress.clone()))?;
            basis.observe(page.branch.as_deref(), page.preview_revision);
            shown.extend(page.changes.iter().take(show - shown.len()).cloned());
            let totals = summary.take().or_else(|| page.summary.clone()).context("the preview has no totals")?;
            (request.time, request.revision, request.preview_revision) =
                (None, Some(page.revision), Some(page.preview_revision));
            request.timeline.clone_from(&page.timeline);
            request.snapshot_name = totals.snapshot_name.clone().or(request.snapshot_name);
            if page.next.is_none() || shown.len() == show {
                request.after = None;
                let request = UndoEtcdKeysRequest { based_on: basis.parameter(true), ..to_apply_request(&request)? };
                return Ok(Self { request, shown, summary: totals, basis });
            }
            (request.after, summary) = (page.next.clone(), Some(totals));
        }
    }

    fn count(&self, is_counted: impl Fn(&EtcdUndoGroup) -> bool) -> u64 {
        self.summary.groups.iter().filter(|group| is_counted(group)).map(|group| group.count).sum()
    }

    /// The number of keys to change.
    pub fn change_count(&self) -> u64 {
        self.count(|group| group.skip_reason.is_none())
    }

    /// The number of keys to delete.
    pub fn deletion_count(&self) -> u64 {
        self.count(|group| group.skip_reason.is_none() && group.operation == "delete")
    }

    /// The confirmation, which names any deletions.
    pub fn question(&self) -> String {
        match self.deletion_count() {
            0 => "Make these changes? [y/N]".to_owned(),
            1 => "This deletes 1 key. Make these changes? [y/N]".to_owned(),
            count => format!("This deletes {count} keys. Make these changes? [y/N]"),
        }
    }

    pub fn skipped_count(&self) -> u64 {
        self.count(|group| group.skip_reason.is_some())
    }

    /// Whether all keys that differ are left out, and some of them because they would do harm.
    pub fn is_refused(&self) -> bool {
        let has_others = self.summary.matched_count > self.skipped_count();
        let is_harm = |reason: &str| {
            !(EXPECTED_SKIP_REASONS.contains(&reason) || (has_others && ROUTINE_SKIP_REASONS.contains(&reason)))
        };
        self.request.change_ids.as_ref().is_none_or(|_| self.request.reverse.is_some())
            && self.change_count() == 0
            && self.count(|group| group.skip_reason.as_deref().is_some_and(is_harm)) > 0
    }

    /// Whether a skipped key is worth a line after the undo.
    pub fn is_unexpected_skip(&self, change: &EtcdKeyUndo) -> bool {
        !is_routine_skip(change)
            && !self.shown.iter().any(|shown| (&shown.key, &shown.skip_reason) == (&change.key, &change.skip_reason))
    }

    fn why_nothing_changes(&self) -> &'static str {
        if self.skipped_count() + self.summary.left_alone_count + self.summary.remaining_count > 0 {
            "every key that needs a change is left out, for the reasons below"
        } else if self.summary.matched_count == 0 {
            "there is no key to compare"
        } else {
            "the keys already have their earlier content"
        }
    }

    pub fn print(&self, ui: &Ui, undo: &Undo) -> Result<()> {
        if self.change_count() == 0 {
            inform!(ui, "This undo would change nothing: {}.", self.why_nothing_changes());
        }
        for change in self.shown.iter().filter(|_| ui.format == Format::Table) {
            say!(ui, "{}", format_change(change))?;
            if undo.values {
                undo.display.print(ui, change.current.as_ref(), change.wanted.as_ref())?;
            }
        }
        let (summary, all) = (&self.summary, self.change_count() + self.skipped_count());
        if all > self.shown.len() as u64 {
            inform!(ui, "Showing {} of {all} keys. Use --show for more.", self.shown.len());
        }
        let kinds = || summary.groups.iter().filter_map(|group| Some((one_line(group.kind.as_ref()?), group)));
        let width = kinds().map(|(kind, _)| kind.len()).max().unwrap_or(0);
        for (kind, group) in kinds() {
            let outcome = group
                .skip_reason
                .as_ref()
                .map_or_else(|| format!("to {}", group.operation), |reason| format!("left out ({reason})"));
            inform!(ui, "  {kind:width$}  {:>5} {outcome}", group.count);
        }
        if let Some((name, time)) = summary.snapshot_name.as_ref().zip(summary.snapshot_time.as_ref()) {
            inform!(ui, "The snapshot {} was taken {} ({time}).", one_line(name), crate::duration::ago(time));
        }
        for note in &summary.notes {
            print_wrapped(ui, &one_line(note));
        }
        let [create, update, delete] = ["create", "update", "delete"]
            .map(|name| self.count(|group| group.skip_reason.is_none() && group.operation == name));
        let goal = match (self.request.reverse, &self.request.change_ids) {
            (Some(_), _) => "reverse the undo".to_owned(),
            (None, Some(ids)) => format!("revert {}", one_line(&ids.join(", "))),
            (None, None) => format!("return to revision {}", self.request.revision),
        };
        inform!(ui, "To {goal}: {create} to create, {update} to update, {delete} to delete.");
        Ok(())
    }
}

/// Prints each command on a line of its own, so that it is not wrapped.
pub(super) fn print_commands(ui: &Ui, summary: &EtcdUndoSummary) {
    for commands in summary.commands.chunk_by(|a, b| a.purpose == b.purpose) {
        print_wrapped(ui, &one_line(&commands[0].purpose));
        for one in commands {
            inform!(ui, "  {}", one_line(&ui.command(&one.command)));
        }
    }
}

/// Whether a key is left out only because Kubernetes maintains it.
pub(super) fn is_routine_skip(change: &EtcdKeyUndo) -> bool {
    change.skip_reason.as_deref().is_some_and(|reason| ROUTINE_SKIP_REASONS.contains(&reason) || reason == "re-created")
}

pub(super) fn format_change(change: &EtcdKeyUndo) -> String {
    let Some(reason) = change.skip_reason.as_deref() else { return format!("{:6}  {}", change.operation, change.key) };
    let (word, reason) = match reason {
        "changed" => ("skip", "it changed after the preview"),
        "lease-gone" => ("skip", "its lease is gone"),
        "live-lease" => ("skip", "it has a live lease"),
        "too-large" => ("skip", "it exceeds etcd's max-request-bytes"),
        "removed" => ("lost", "Kubernetes removed it again"),
        "changed-again" => ("lost", "another program changed it again"),
        other => ("skip", other),
    };
    format!("{word:6}  {}  ({reason})", change.key)
}
