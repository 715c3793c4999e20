//! Chooses the objects to merge and to delete.

use jiff::{SignedDuration, Timestamp};

use crate::{Base, Catalog, Object, Timeline, record::ArchiveRecord};

/// Another service may still be writing a timeline for this long after its last object, in seconds.
const IN_USE_FOR: u64 = 600;

/// Work on the objects of one timeline.
#[derive(Debug, Clone)]
pub enum Chore<'a> {
    /// Delete objects, in this order.
    Delete {
        /// The timeline.
        timeline: &'a Timeline,
        /// A base that must be read and found intact first, because it replaces earlier ones.
        verify: Option<&'a Base>,
        /// The objects.
        objects: Vec<Object>,
    },
    /// Replace the archivers' small segments with large ones.
    Merge(&'a Timeline),
}

fn is_own(record: &ArchiveRecord, timeline: &Timeline, incarnation: u64) -> bool {
    record.incarnation == incarnation && record.owned.contains(&timeline.id)
}

/// The hourly work. `record` must have been given `catalog` with [`ArchiveRecord::note_ages`].
///
/// A service trims and merges only its own timelines. It deletes another one only when all of it has expired.
pub fn chores<'a>(record: &ArchiveRecord, catalog: &'a Catalog, incarnation: u64, now: Timestamp) -> Vec<Chore<'a>> {
    let (mut chores, retention) = (Vec::new(), record.retention());
    for timeline in &catalog.timelines {
        let (is_own, is_unused) =
            (is_own(record, timeline, incarnation), record.window.is_unused_for(&timeline.id, retention));
        let has_expired = match record.timelines.iter().find(|summary| summary.id == timeline.id) {
            Some(summary) => record.has_expired(summary) && (is_own || is_unused),
            // It has only leftovers, such as half a base.
            None => is_unused && !record.is_current(&timeline.id),
        };
        if has_expired {
            chores.push(everything(timeline));
        } else if is_own {
            let cutoff = now.checked_sub(SignedDuration::from_secs(retention.cast_signed())).unwrap_or(Timestamp::MIN);
            let horizon = record.window.horizon(&timeline.id, retention).max(record.floors.get(&timeline.id).copied());
            chores.extend(horizon.and_then(|horizon| trim(timeline, horizon, cutoff)));
            chores.extend(timeline.segments.iter().any(|segment| !segment.is_merged).then_some(Chore::Merge(timeline)));
        }
    }
    // A merge needs space, and deletions free some.
    chores.sort_by_key(|chore| matches!(chore, Chore::Merge(_)));
    chores
}

/// Keeps the newest base at or before `horizon`, and everything after it. A gap does not matter, because a missing object
/// may come back.
fn trim(timeline: &Timeline, horizon: u64, cutoff: Timestamp) -> Option<Chore<'_>> {
    let (kept, earlier) =
        timeline.bases[..timeline.bases.partition_point(|base| base.index <= horizon)].split_last()?;
    let bases = earlier.iter().flat_map(|base| &base.objects);
    let segments = timeline.segments.iter().filter(|segment| segment.last < kept.index).map(|segment| &segment.object);
    // Leftovers have no position, so the storage's clock and ours must both call them old.
    let others = timeline.others.iter().filter(|other| other.modified_at < cutoff.min(kept.objects[1].modified_at));
    let objects: Vec<Object> = bases.chain(segments).chain(others).cloned().collect();
    (!objects.is_empty()).then(|| Chore::Delete { timeline, verify: (!earlier.is_empty()).then_some(kept), objects })
}

fn everything(timeline: &Timeline) -> Chore<'_> {
    Chore::Delete { timeline, verify: None, objects: timeline.objects().cloned().collect() }
}

/// Deletes a discarded archive. Also returns a timeline that stays for now, because another service may be writing it.
pub fn deletion<'a>(
    record: &ArchiveRecord,
    catalog: &'a Catalog,
    incarnation: u64,
) -> (Vec<Chore<'a>>, Option<&'a Timeline>) {
    let may_go = |timeline: &&Timeline| {
        is_own(record, timeline, incarnation) || record.window.is_unused_for(&timeline.id, IN_USE_FOR)
    };
    (
        catalog.timelines.iter().filter(may_go).map(everything).collect(),
        catalog.timelines.iter().find(|one| !may_go(one)),
    )
}
