//! Turns the IDs of changes into the keys and the revisions that an undo reverts.

use std::collections::{BTreeMap, HashSet};

use cetcd_api::{Error, Text};
use cetcd_history::{
    MAX_WRITE_BYTES,
    rows::{Action, ChangeFilter, ChangeId, Write, folded_rows},
};
use cetcd_undo::Span;

use super::{
    super::rows::{named::ChangeLookup, summary::summarize_row},
    ReadyOrProgress, UndoTarget, context, notes,
};

/// The most neighbours that a preview names, and the most changes whose neighbours are looked up.
const MAX_NEIGHBOURS: usize = 5;

/// A chosen change amid the writes around it.
struct ChangeWithNeighbours {
    first: Write,
    last: Write,
    around: Vec<Write>,
}

pub(super) async fn resolve_change_ids(
    lookup: &ChangeLookup<'_>,
    ids: &[ChangeId],
    revision: u64,
) -> Result<ReadyOrProgress<UndoTarget>, Error> {
    let mut spans = Vec::new();
    let mut notes = Vec::new();
    let mut included = HashSet::new();
    let mut surrounded = Vec::new();
    let mut room = MAX_WRITE_BYTES;

    for (number, id) in ids.iter().enumerate() {
        if ids[..number].contains(id) {
            continue;
        }
        let range = match Box::pin(lookup.read_range(id, room)).await? {
            Ok(range) => range,
            Err(progress) => return Ok(Err(progress)),
        };
        let selected = id.select(&range.writes);
        let Some((&first, &last)) = selected.first().zip(selected.last()) else { continue };

        room = room.saturating_sub(selected.iter().map(|write| write.estimated_bytes()).sum());
        included.extend(selected.iter().map(|write| write.revision));
        spans.extend(Span::from_change(&range.id, &range.writes));
        notes.push(notes::change_start(id, first));
        if matches!(id.only, ChangeFilter::Burst { .. }) {
            notes.extend(context::burst_notes(lookup.instance, id, &range.writes));
        }

        if number < MAX_NEIGHBOURS
            && let Some(around) = Box::pin(lookup.surrounding_writes(&range.id, &range)).await
        {
            surrounded.push(ChangeWithNeighbours { first: first.clone(), last: last.clone(), around });
        }
    }

    notes.extend(not_included_notes(lookup, &surrounded, &included));
    Ok(Ok(UndoTarget { source: lookup.source.clone(), revision, notes, spans: spans.into() }))
}

/// Names the bursts of which only a part was chosen, and the nearest other changes.
fn not_included_notes(
    lookup: &ChangeLookup<'_>,
    chosen: &[ChangeWithNeighbours],
    included: &HashSet<u64>,
) -> Vec<Text> {
    let mut wholes = BTreeMap::new();
    let mut neighbours = BTreeMap::new();
    for ChangeWithNeighbours { first, last, around } in chosen {
        for line in folded_rows(around, u64::MAX).into_iter().filter(|line| line.is_neighbour(first, last)) {
            if line.id.select(around).iter().all(|write| included.contains(&write.revision)) {
                continue;
            }

            // Do not mention an earlier change that only created keys, because it is unlikely to be part of the
            // accident.
            let is_setup = line.id.last < first.revision && line.count(Action::Create) == line.writes.len();
            if line.is_burst() && line.writes.iter().any(|write| included.contains(&write.revision)) {
                wholes.insert(line.id.first, context::whole_burst_note(lookup.instance, lookup.source, &line));
            } else if !is_setup {
                let distance = line.id.first.abs_diff(first.revision);
                neighbours
                    .insert(line.id.first, (distance, notes::neighbour_not_included(&line.id, summarize_row(&line))));
            }
        }
    }

    let mut neighbours: Vec<_> = neighbours.into_values().collect();
    neighbours.sort_by_key(|(distance, _)| *distance);
    let more = neighbours.len().saturating_sub(MAX_NEIGHBOURS);

    let mut sentences: Vec<Text> = wholes.into_values().collect();
    sentences.extend(neighbours.into_iter().take(MAX_NEIGHBOURS).map(|(_, note)| note));
    sentences.extend((more > 0).then(|| notes::more_neighbours(lookup.instance, more)));
    sentences
}
