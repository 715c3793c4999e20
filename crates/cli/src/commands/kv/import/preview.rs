//! Decides what an import does with each key, and prints that. No requests.

use anyhow::Result;
use serde::Serialize;

use super::{
    super::{directory, source::Pair, spool::SpooledKey},
    Import, request_bytes,
};
use crate::{
    key_text::{escape_key, escape_key_as_word},
    output::{Ui, inform, one_line, say},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Create,
    Update,
    Delete,
    Unchanged,
    /// Without its lease, a lock or a registration would never expire.
    HadLease,
    /// A client may hold the key as a lock.
    HasLease,
    /// A client wrote the key after the preview.
    Changed,
    /// The source lacks the key, and `--prune` was not given.
    Surplus,
    /// The source lacks the key, but a client holds it.
    SurplusWithLease,
    /// A directory could not have the key, so its absence says nothing.
    SurplusWithoutPath,
}

impl Verdict {
    /// The verdict on a key of the source.
    pub fn decide(stored: &SpooledKey, current: Option<&Pair>, drops_leases: bool) -> Self {
        match current {
            Some(current) if current.value == stored.value => Self::Unchanged,
            Some(current) if current.lease.is_some() => Self::HasLease,
            _ if stored.had_lease && !drops_leases => Self::HadLease,
            Some(_) => Self::Update,
            None => Self::Create,
        }
    }

    /// The verdict on a key below `prefix` that the source lacks.
    pub fn decide_surplus(current: &Pair, prefix: &[u8], prunes: bool) -> Self {
        let path = current.key.strip_prefix(prefix).unwrap_or_default();
        if current.lease.is_some() {
            Self::SurplusWithLease
        } else if directory::path_problem(path).is_some() {
            Self::SurplusWithoutPath
        } else if prunes {
            Self::Delete
        } else {
            Self::Surplus
        }
    }

    pub fn is_write(self) -> bool {
        matches!(self, Self::Create | Self::Update)
    }

    fn is_surplus(self) -> bool {
        matches!(self, Self::Delete | Self::Surplus | Self::SurplusWithLease | Self::SurplusWithoutPath)
    }

    /// The name of the operation. For a key that is left alone, also the reason as a code and as text.
    fn operation_and_skip_reason(self) -> (&'static str, Option<(&'static str, &'static str)>) {
        let held = Some(("has-lease", "a client holds it with a lease"));
        match self {
            Self::Create => ("create", None),
            Self::Update => ("update", None),
            Self::Delete => ("delete", None),
            Self::Unchanged => ("keep", None),
            Self::HadLease => ("skip", Some(("had-lease", "it had a lease; --drop-leases writes it without one"))),
            Self::HasLease => ("skip", held),
            Self::Changed => ("skip", Some(("changed", "it changed after the preview"))),
            Self::Surplus => ("keep", Some(("surplus", "the source lacks it; --prune deletes it"))),
            Self::SurplusWithLease => ("keep", held),
            Self::SurplusWithoutPath => ("keep", Some(("no-path", "no file can have this name"))),
        }
    }
}

/// The outcome of comparing the source with the cluster.
#[derive(Default)]
pub struct Preview {
    pub create: usize,
    pub update: usize,
    pub delete: usize,
    pub unchanged: usize,
    pub skip: usize,
    /// The keys that the source lacks, and that are not deleted.
    pub kept: usize,
    /// Whether a key differs from the source, and is skipped because a client holds it.
    has_held_difference: bool,
    /// The first keys of the source, and then the first surplus keys.
    pub shown: Vec<KeyVerdict>,
    /// The size of all writes.
    pub bytes: u64,
    /// The size and the key of the largest change.
    pub largest: (u64, Vec<u8>),
    /// The sizes of the longest key and of the longest value to send.
    pub longest: (usize, usize),
}

impl Preview {
    /// The value of `stored` is empty for a surplus key.
    pub fn add(&mut self, stored: &SpooledKey, current: Option<&Pair>, verdict: Verdict, import: &Import) {
        let SpooledKey { key, value, .. } = stored;
        match verdict {
            Verdict::Create => self.create += 1,
            Verdict::Update => self.update += 1,
            Verdict::Delete => self.delete += 1,
            Verdict::Unchanged => self.unchanged += 1,
            Verdict::HadLease | Verdict::HasLease | Verdict::Changed => self.skip += 1,
            Verdict::Surplus | Verdict::SurplusWithLease | Verdict::SurplusWithoutPath => self.kept += 1,
        }
        self.has_held_difference |= verdict == Verdict::HasLease;

        let is_change = verdict.is_write() || verdict == Verdict::Delete;
        let bytes = request_bytes(key, value);
        if verdict.is_write() {
            self.bytes += bytes;
        }
        if is_change {
            self.longest = (self.longest.0.max(key.len()), self.longest.1.max(value.len()));
        }
        if is_change && bytes > self.largest.0 {
            self.largest = (bytes, key.clone());
        }

        // Many writes must not hide the deletions, and neither must many keys that are kept.
        let place = match verdict {
            Verdict::Delete => self.delete,
            _ if verdict.is_surplus() => self.kept,
            _ => self.create + self.update + self.skip,
        };
        if verdict != Verdict::Unchanged && place <= import.show {
            let old = current.map(|pair| pair.value.as_slice());
            let new = verdict.is_write().then_some(value.as_slice());
            let difference = (is_change && import.shows_values).then(|| import.display.changed_lines(old, new));
            self.shown.push(KeyVerdict { key: key.clone(), verdict, difference });
        }
    }

    /// The number of keys to write or delete.
    pub fn change_count(&self) -> usize {
        self.create + self.update + self.delete
    }

    pub fn has_difference(&self) -> bool {
        self.change_count() > 0 || self.has_held_difference
    }

    pub fn print_totals(&self, ui: &Ui, prunes: bool) {
        let Self { create, update, delete, unchanged, skip, kept, .. } = *self;
        let listed = self.change_count() + skip + kept;
        if self.shown.len() < listed {
            inform!(ui, "Showing {} of {listed} keys. Use --show for more.", self.shown.len());
        }

        let deletions = if prunes { format!("{delete} to delete, ") } else { String::new() };
        let surplus = if kept > 0 { format!(", {kept} surplus kept") } else { String::new() };
        inform!(
            ui,
            "{create} to create, {update} to update, {deletions}{unchanged} unchanged, {skip} skipped{surplus}."
        );
    }
}

/// A key in the output.
pub struct KeyVerdict {
    key: Vec<u8>,
    verdict: Verdict,
    /// The lines of its value that change.
    difference: Option<Vec<String>>,
}

impl KeyVerdict {
    /// A key that a client wrote after the preview.
    pub fn changed(key: Vec<u8>) -> Self {
        Self { key, verdict: Verdict::Changed, difference: None }
    }

    /// The lines of a value are indented, so that they cannot imitate a key.
    pub fn print(&self, ui: &Ui) -> Result<()> {
        let (operation, reason) = self.verdict.operation_and_skip_reason();
        let reason = reason.map_or_default(|(_, words)| format!("  ({words})"));
        say!(ui, "{operation:6}  {}{reason}", escape_key_as_word(&self.key))?;
        self.difference.iter().flatten().try_for_each(|line| say!(ui, "  {}", one_line(line)))
    }

    pub fn to_change(&self) -> Change {
        let (operation, reason) = self.verdict.operation_and_skip_reason();
        Change {
            key: escape_key(&self.key),
            operation,
            skip_reason: reason.map(|(code, _)| code),
            difference: self.difference.clone(),
        }
    }
}

/// A key for programs.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Change {
    key: String,
    operation: &'static str,
    skip_reason: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    difference: Option<Vec<String>>,
}
