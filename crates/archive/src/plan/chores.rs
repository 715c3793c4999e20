//! Chooses the objects to merge and to delete.

use jiff::{SignedDuration, Timestamp};

use crate::{Base, Catalog, Object, SegmentInfo, Timeline, record::ArchiveRecord};

/// Another service may still be writing a timeline for this long after its last object, in seconds.
const IN_USE_GRACE_SECONDS: u64 = 600;
/// The history index reads a segment within this time.
const MAX_INDEXING_DELAY: SignedDuration = SignedDuration::from_secs(90);
/// The content of a base is at most this much older than its objects.
const MAX_BASE_UPLOAD_TIME: SignedDuration = SignedDuration::from_hours(24);

/// Work on the objects of one timeline.
#[derive(Debug, Clone)]
pub enum Chore<'a> {
    /// Delete objects, in this order.
    Delete {
        /// The timeline.
        timeline: &'a Timeline,
        /// A base that must be read and found intact first, because it replaces earlier ones. It is in another timeline
        /// if all of this one is deleted.
        verify: Option<(&'a Timeline, &'a Base)>,
        /// The objects.
        objects: Vec<Object>,
    },
    /// Replace the archivers' small segments with large ones.
    Merge(&'a Timeline),
}

fn is_own(record: &ArchiveRecord, timeline: &Timeline, incarnation: u64) -> bool {
    record.incarnation == incarnation && record.owned.contains(&timeline.id)
}

/// Plans the hourly merges and deletions. [`ArchiveRecord::record_ages`] must have been called on `record` with
/// `catalog`.
///
/// A service trims and merges only its own timelines. It deletes another service's timeline only when all of it has
/// expired.
pub fn plan_chores<'a>(
    record: &ArchiveRecord,
    catalog: &'a Catalog,
    incarnation: u64,
    now: Timestamp,
) -> Vec<Chore<'a>> {
    let (mut chores, retention) = (Vec::new(), record.retention_seconds());
    // The base that allowed the size limit to drop a timeline may be lost or damaged before the deletion finishes.
    let is_kept = |one: &&Timeline| record.owned.contains(&one.id) && !record.is_dropped(&one.id);
    let kept_base = catalog.timelines.iter().rev().filter(is_kept).find_map(|one| Some((one, one.bases.last()?)));

    for timeline in &catalog.timelines {
        let (is_own, is_unused) =
            (is_own(record, timeline, incarnation), record.window.is_unused_for(&timeline.id, retention));
        let (has_expired, verify) = match record.timelines.iter().find(|summary| summary.id == timeline.id) {
            Some(summary) => {
                let is_old =
                    record.window.expired_through_index(&timeline.id, retention) >= Some(summary.reached.index);
                let may_go = (is_own || is_unused) && (is_old || kept_base.is_some());
                (may_go && record.has_expired(summary), kept_base.filter(|_| !is_old))
            }
            // The timeline has only leftovers, such as an incomplete base.
            None => (is_unused && !record.is_current(&timeline.id), None),
        };
        if has_expired {
            chores.push(delete_whole_timeline(timeline, verify));
        } else if is_own {
            let cutoff = now.checked_sub(SignedDuration::from_secs(retention.cast_signed())).unwrap_or(Timestamp::MIN);
            let horizon = record
                .window
                .expired_through_index(&timeline.id, retention)
                .max(record.floors.get(&timeline.id).copied());
            let trimmed = |horizon| {
                plan_trim(timeline, horizon, cutoff).or_else(|| plan_trim_unreadable(timeline, horizon, cutoff))
            };
            chores.extend(horizon.and_then(trimmed));

            // A cut keeps the whole segment that reaches its base. Merged, that could be all of the log before it.
            let awaits_base = record.is_current(&timeline.id) && record.needs_base_for_size_limit();
            let has_small_segments = timeline.segments.iter().any(|segment| !segment.is_merged);
            chores.extend((has_small_segments && !awaits_base).then_some(Chore::Merge(timeline)));
        }
    }
    // A merge needs space, and deletions free some.
    chores.sort_by_key(|chore| matches!(chore, Chore::Merge(_)));
    chores
}

/// Plans the deletion of all moments that the size limit could drop, and of the newest ones too. Their timelines stay
/// in the record as gaps, so "latest" does not pass over their writes silently.
pub fn plan_yield<'a>(record: &ArchiveRecord, catalog: &'a Catalog, incarnation: u64) -> Vec<Chore<'a>> {
    let may_go = |timeline: &&Timeline| is_own(record, timeline, incarnation) && record.may_drop(&timeline.id);
    let delete_moments = |timeline: &'a Timeline| {
        let bases = timeline.bases.iter().flat_map(|base| &base.objects);
        let segments = timeline.segments.iter().map(|segment| &segment.object);
        Chore::Delete { timeline, verify: None, objects: bases.chain(segments).cloned().collect() }
    };
    catalog.timelines.iter().filter(may_go).map(delete_moments).collect()
}

/// Keeps the newest base at or before `horizon`, and everything after it. A gap does not matter, because a missing object
/// may come back.
fn plan_trim(timeline: &Timeline, horizon: u64, cutoff: Timestamp) -> Option<Chore<'_>> {
    let (kept, earlier) =
        timeline.bases[..timeline.bases.partition_point(|base| base.index <= horizon)].split_last()?;
    let bases = earlier.iter().flat_map(|base| &base.objects);
    let segments = timeline.segments.iter().filter(|segment| segment.last < kept.index).map(|segment| &segment.object);
    // Leftovers have no position in the log, so they must be old by both the storage's clock and ours.
    let others = timeline.others.iter().filter(|other| other.modified_at < cutoff.min(kept.objects[1].modified_at));
    let is_replaced = |object: &&Object| match SegmentInfo::parse(object) {
        Some(segment) => segment.last < kept.index,
        None => object.modified_at < cutoff.min(kept.time),
    };
    let unreadable: Vec<&Object> = timeline.unreadable.iter().filter(is_replaced).collect();

    let verify = (!earlier.is_empty() || !unreadable.is_empty()).then_some((timeline, kept));
    let objects: Vec<Object> = bases.chain(segments).chain(others).chain(unreadable).cloned().collect();
    (!objects.is_empty()).then_some(Chore::Delete { timeline, verify, objects })
}

/// Expires objects while the start of the retention period is unreadable, as under a transition rule. The archive would
/// otherwise grow without limit.
///
/// An unreadable base has no known index, so times show which one precedes `horizon`. That base and all later objects stay,
/// because the owner can make them readable again.
fn plan_trim_unreadable(timeline: &Timeline, horizon: u64, cutoff: Timestamp) -> Option<Chore<'_>> {
    if timeline.unreadable.is_empty() || timeline.base_for(horizon).is_some() {
        return None;
    }
    let newest = timeline.bases.last().filter(|base| base.index > horizon)?;
    let expired = timeline.objects().filter_map(SegmentInfo::parse).filter(|segment| segment.last <= horizon);
    let start = expired.max_by_key(|segment| segment.last)?.object.modified_at.min(cutoff);

    let bases = timeline.unreadable.iter().filter(|object| SegmentInfo::parse(object).is_none());
    let kept = bases.map(|base| base.modified_at).filter(|written| *written < start).max()?;
    let before = kept.checked_sub(MAX_BASE_UPLOAD_TIME).ok()?;

    let is_needed = |object: &Object| match SegmentInfo::parse(object) {
        Some(segment) => segment.last > horizon,
        None => timeline.bases.iter().any(|base| base.index > horizon && base.objects.contains(object)),
    };
    let objects: Vec<Object> =
        timeline.objects().filter(|one| one.modified_at < before && !is_needed(one)).cloned().collect();
    (!objects.is_empty()).then_some(Chore::Delete { timeline, verify: Some((timeline, newest)), objects })
}

/// Hides the current timeline's newest segments from a merge. The history index would otherwise download a whole merged
/// segment for its last few entries.
pub fn without_newest_segments(record: &ArchiveRecord, catalog: &Catalog, now: Timestamp) -> Catalog {
    let mut catalog = catalog.clone();
    if let Some(timeline) = catalog.timelines.iter_mut().find(|timeline| record.is_current(&timeline.id)) {
        let is_new = |one: &&SegmentInfo| !one.is_merged && now.duration_since(one.to).abs() < MAX_INDEXING_DELAY;
        let count = timeline.segments.iter().rev().take_while(is_new).count();
        timeline.segments.truncate(timeline.segments.len() - count);
    }
    catalog
}

fn delete_whole_timeline<'a>(timeline: &'a Timeline, verify: Option<(&'a Timeline, &'a Base)>) -> Chore<'a> {
    Chore::Delete { timeline, verify, objects: timeline.objects().cloned().collect() }
}

/// Plans the deletion of an archive that its owner has discarded. Also returns a timeline that must stay for now, if
/// any, because another service may be writing it.
pub fn plan_deletion<'a>(
    record: &ArchiveRecord,
    catalog: &'a Catalog,
    incarnation: u64,
) -> (Vec<Chore<'a>>, Option<&'a Timeline>) {
    let may_go = |timeline: &&Timeline| {
        is_own(record, timeline, incarnation) || record.window.is_unused_for(&timeline.id, IN_USE_GRACE_SECONDS)
    };
    (
        catalog.timelines.iter().filter(may_go).map(|timeline| delete_whole_timeline(timeline, None)).collect(),
        catalog.timelines.iter().find(|one| !may_go(one)),
    )
}
