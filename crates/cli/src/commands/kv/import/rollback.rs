//! Selects the changes that undo an import, and no other client's write. No I/O.

use cetcd_api::limits::MAX_UNDO_CHANGES;
use cetcd_history::rows::ChangeId;

use super::send::Outcome;

/// An undo keeps a list of all its writes in memory, and refuses a change with many more keys than this.
const MAX_UNDO_KEYS: usize = 150_000;
/// This many transactions have fewer keys than that.
const REVISIONS_PER_UNDO: usize = 1000;

/// The changes of each undo. There is one undo, unless the import is very large or could not be recorded.
pub fn change_ids(outcome: &Outcome) -> Vec<Vec<ChangeId>> {
    let mut revisions = outcome.revisions.clone();
    revisions.sort_unstable();
    let is_large = outcome.done > MAX_UNDO_KEYS;
    let parts: Vec<&[u64]> = revisions.chunks(if is_large { REVISIONS_PER_UNDO } else { usize::MAX }).collect();

    let recorded = outcome.recorded.as_ref().and_then(|(_, id)| ChangeId::parse(id));
    let id = if outcome.is_uncertain { outcome.open_id.clone() } else { recorded };
    let changes: Vec<Vec<ChangeId>> = match id.filter(|_| outcome.is_recorded()) {
        Some(id) => split(&id, &parts).map(|id| vec![id]).collect(),
        None => parts.iter().map(|part| consecutive_runs(part)).collect(),
    };

    changes.iter().flat_map(|ids| ids.chunks(MAX_UNDO_CHANGES)).map(<[_]>::to_vec).collect()
}

/// Cuts the range of an import's ID where each further part begins.
fn split(id: &ChangeId, parts: &[&[u64]]) -> impl Iterator<Item = ChangeId> {
    let cuts = parts.iter().skip(1).map(|part| part[0]);
    let firsts = [id.first].into_iter().chain(cuts.clone());
    let lasts = cuts.map(|cut| cut - 1).chain([id.last]);
    firsts.zip(lasts).map(|(first, last)| ChangeId { first, last, ..id.clone() })
}

/// IDs that need no record: every revision in their ranges is the import's own.
fn consecutive_runs(revisions: &[u64]) -> Vec<ChangeId> {
    let runs = revisions.chunk_by(|earlier, later| earlier + 1 == *later);
    runs.map(|run| ChangeId::for_revisions(run[0], run[run.len() - 1])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(outcome: &Outcome) -> Vec<String> {
        let joined = |ids: &Vec<ChangeId>| ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
        change_ids(outcome).iter().map(joined).collect()
    }

    fn outcome(revisions: impl IntoIterator<Item = u64>, id: &str) -> Outcome {
        Outcome { revisions: revisions.into_iter().collect(), recorded: Some((1, id.to_owned())), ..Outcome::default() }
    }

    #[test]
    fn recorded_import_is_one_change() {
        assert_eq!(commands(&outcome([9, 5], "_all:import.7@5-12")), ["_all:import.7@5-12"]);
        assert_eq!(commands(&outcome([], "_all:import.7@5")), ["_all:import.7@5"]);
        assert_eq!(commands(&Outcome::default()), [""; 0]);
    }

    #[test]
    fn import_without_a_response_has_no_last_revision() {
        let open_id = Some(ChangeId::for_open_import(7, 4));
        let lost = Outcome { is_uncertain: true, open_id, ..outcome([5], "_all:import.7@5") };
        assert_eq!(commands(&lost), ["_all:import.7@4-end"]);
    }

    #[test]
    fn unrecorded_import_leaves_out_the_revisions_of_others() {
        let unrecorded = Outcome { has_unrecorded: true, ..outcome([9, 5, 6], "_all:import.7@5") };
        assert_eq!(commands(&unrecorded), ["_all@5-6 _all@9"]);
    }

    #[test]
    fn record_that_lost_the_first_parts_is_not_used() {
        let evicted = Outcome { done: 3, ..outcome([5, 6, 9], "_all:import.7@9") };
        assert_eq!(commands(&evicted), ["_all@5-6 _all@9"]);
    }

    #[test]
    fn very_large_import_is_undone_in_parts() {
        let recorded = Some((192_000, "_all:import.7@2-1501".to_owned()));
        let large = Outcome { done: 192_000, revisions: (2..1502).collect(), recorded, ..Outcome::default() };
        let expected = ["_all:import.7@2-1001", "_all:import.7@1002-1501"];
        assert_eq!(commands(&large), expected);
    }
}
