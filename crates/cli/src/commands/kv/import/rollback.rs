//! Builds the commands that undo an import, and no other client's write. No I/O.

use super::send::Outcome;

/// An undo keeps a list of all its writes in memory, and refuses a change with many more keys than this.
const MAX_UNDO_KEYS: usize = 150_000;
/// This many transactions have fewer keys than that.
const REVISIONS_PER_UNDO: usize = 1000;
/// The most changes that one undo takes.
const MAX_UNDO_CHANGES: usize = 100;

/// `undo` is the start of a command, such as `cetcd undo shop`. There is one command, unless the import is very large
/// or could not be recorded.
pub fn commands(undo: &str, outcome: &Outcome) -> Vec<String> {
    let mut revisions = outcome.revisions.clone();
    revisions.sort_unstable();
    let is_large = outcome.done > MAX_UNDO_KEYS;
    let parts: Vec<&[u64]> = revisions.chunks(if is_large { REVISIONS_PER_UNDO } else { usize::MAX }).collect();

    let id = if outcome.is_uncertain { outcome.open_id.as_ref() } else { outcome.recorded.as_ref().map(|(_, id)| id) };
    let changes: Vec<Vec<String>> = match id.filter(|_| outcome.is_recorded()) {
        Some(id) => split_id(id, &parts).unwrap_or_else(|| vec![id.clone()]).into_iter().map(|id| vec![id]).collect(),
        None => parts.iter().map(|part| consecutive_runs(part)).collect(),
    };

    let of_one_undo = changes.iter().flat_map(|ids| ids.chunks(MAX_UNDO_CHANGES));
    of_one_undo.map(|ids| format!("{undo} --change {}", ids.join(" --change "))).collect()
}

/// Cuts the range of an import's ID where each further part begins. Returns `None` for a single revision.
fn split_id(id: &str, parts: &[&[u64]]) -> Option<Vec<String>> {
    let (name, range) = id.split_once('@')?;
    let (first, last) = range.split_once('-')?;

    let mut ids = Vec::new();
    let mut start: u64 = first.parse().ok()?;
    for part in parts.iter().skip(1) {
        ids.push(format!("{name}@{start}-{}", part[0] - 1));
        start = part[0];
    }
    ids.push(format!("{name}@{start}-{last}"));
    Some(ids)
}

/// IDs that need no record: every revision in their ranges is the import's own.
fn consecutive_runs(revisions: &[u64]) -> Vec<String> {
    let runs = revisions.chunk_by(|earlier, later| earlier + 1 == *later);
    runs.map(|run| format!("_all@{}-{}", run[0], run[run.len() - 1])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(revisions: impl IntoIterator<Item = u64>, id: &str) -> Outcome {
        Outcome { revisions: revisions.into_iter().collect(), recorded: Some((1, id.to_owned())), ..Outcome::default() }
    }

    #[test]
    fn recorded_import_is_one_change() {
        assert_eq!(commands("undo", &outcome([9, 5], "_all:import.7@5-12")), ["undo --change _all:import.7@5-12"]);
        assert_eq!(commands("undo", &outcome([], "_all:import.7@5")), ["undo --change _all:import.7@5"]);
        assert_eq!(commands("undo", &Outcome::default()), [""; 0]);
    }

    #[test]
    fn import_without_a_response_has_no_last_revision() {
        let open_id = Some("_all:import.7@4-end".to_owned());
        let lost = Outcome { is_uncertain: true, open_id, ..outcome([5], "_all:import.7@5") };
        assert_eq!(commands("undo", &lost), ["undo --change _all:import.7@4-end"]);
    }

    #[test]
    fn unrecorded_import_leaves_out_the_revisions_of_others() {
        let unrecorded = Outcome { has_unrecorded: true, ..outcome([9, 5, 6], "_all:import.7@5") };
        assert_eq!(commands("undo", &unrecorded), ["undo --change _all@5-6 --change _all@9-9"]);
    }

    #[test]
    fn record_that_lost_the_first_parts_is_not_used() {
        let evicted = Outcome { done: 3, ..outcome([5, 6, 9], "_all:import.7@9") };
        assert_eq!(commands("undo", &evicted), ["undo --change _all@5-6 --change _all@9-9"]);
    }

    #[test]
    fn very_large_import_is_undone_in_parts() {
        let recorded = Some((192_000, "_all:import.7@2-1501".to_owned()));
        let large = Outcome { done: 192_000, revisions: (2..1502).collect(), recorded, ..Outcome::default() };
        let expected = ["undo --change _all:import.7@2-1001", "undo --change _all:import.7@1002-1501"];
        assert_eq!(commands("undo", &large), expected);
    }
}
