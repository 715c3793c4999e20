//! Turns the IDs of changes into the keys and the revisions that an undo reverts.

use std::collections::BTreeMap;

use cetcd_api::Error;
use cetcd_history::{
    MAX_WRITE_BYTES,
    rows::{Action, ChangeId, Write, rows},
};
use cetcd_undo::Span;

use super::{
    super::rows::{named::Lookup, summary::summary},
    Chosen, Ready, notes,
};

/// The most neighbours that a preview names, and the most changes whose neighbours are looked up.
const MAX_NEIGHBOURS: usize = 5;

pub(super) async fn choose(lookup: &Lookup<'_>, ids: &[ChangeId], revision: u64) -> Result<Ready<Chosen>, Error> {
    let (mut spans, mut notes, mut neighbours, mut room) = (Vec::new(), Vec::new(), BTreeMap::new(), MAX_WRITE_BYTES);
    for (number, id) in ids.iter().enumerate().filter(|(number, id)| !ids[..*number].contains(id)).collect::<Vec<_>>() {
        let range = match Box::pin(lookup.range(id, room)).await? {
            Ok(range) => range,
            Err(progress) => return Ok(Err(progress)),
        };
        for ((before, after), writes) in id.spans(&range.writes) {
            let mut span = Span::new(before, after, writes.iter().find_map(|write| Some(write.name()?.root.clone())));
            for write in writes {
                room = room.saturating_sub(write.weight());
                span.add(write.key.clone(), write.action == Action::Delete);
            }
            spans.push(span);
        }
        let is_own = |write: &&Write| id.contains(write);
        let Some((first, last)) = range.writes.iter().find(is_own).zip(range.writes.iter().rfind(is_own)) else {
            continue;
        };
        notes.push(notes::change(id, first));
        let around = if number < MAX_NEIGHBOURS { Box::pin(lookup.around(id, &range)).await } else { None };
        for row in rows(&around.unwrap_or_default()) {
            let is_included = |write: &Write| ids.iter().any(|id| id.contains(write));
            let has_more = row.writes.iter().any(|write| row.id.contains(write) && !is_included(write));
            // Creations before a change are hardly part of an accident.
            let is_setup = row.id.last < id.first && row.count(Action::Create) == row.writes.len();
            if has_more && !is_setup && row.is_neighbour(first, last) {
                neighbours.insert(row.id.first, (row.id.first.abs_diff(id.first), row.id.clone(), summary(&row)));
            }
        }
    }
    let mut neighbours: Vec<_> = neighbours.into_values().collect();
    neighbours.sort_by_key(|(distance, ..)| *distance);
    let more = neighbours.len().saturating_sub(MAX_NEIGHBOURS);
    notes.extend(neighbours.into_iter().take(MAX_NEIGHBOURS).map(|(_, id, summary)| notes::neighbour(&id, summary)));
    notes.extend((more > 0).then(|| notes::more_neighbours(lookup.instance, more)));
    Ok(Ok(Chosen { source: lookup.source.clone(), revision, notes, spans: spans.into() }))
}
