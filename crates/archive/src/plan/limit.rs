//! Chooses the moments that an archive drops to stay within its size limit.

use crate::{Base, Catalog, Timeline, record::ArchiveRecord};

/// The new start of an archive.
#[derive(Debug, Clone)]
pub struct SizeLimitCut<'a> {
    /// The first timeline that stays.
    pub timeline: &'a Timeline,
    /// Its first base that stays.
    pub base: &'a Base,
    /// The earlier timelines.
    pub dropped: Vec<&'a Timeline>,
    /// The bases that must be read and found intact before `dropped` is deleted.
    pub verify: Vec<(&'a Timeline, &'a Base)>,
}

/// Chooses the base at which the archive will start: the earliest one with which it fits its size limit, or else the
/// newest one. Returns `None` if that cut would free no more space.
///
/// Only this service's timelines are considered, and not those that may have writes which the newest timeline lacks. No
/// timeline is dropped before the current one has a base: after a rollback, any of the others may have the newest data.
pub fn plan_size_limit_cut<'a>(record: &ArchiveRecord, catalog: &'a Catalog) -> Option<SizeLimitCut<'a>> {
    let limit = record.max_bytes()?;
    let counts = |timeline: &&Timeline| record.may_drop(&timeline.id) && !record.is_dropped(&timeline.id);
    let timelines: Vec<&Timeline> = catalog.timelines.iter().filter(counts).collect();
    let bytes = |timeline: &Timeline| timeline.objects().map(|object| object.bytes).sum::<u64>();
    let total: u64 = timelines.iter().copied().map(bytes).sum();
    if total <= limit {
        return None;
    }
    let current = timelines.iter().copied().find(|timeline| record.is_current(&timeline.id));
    let newest = current.and_then(|timeline| Some((timeline, timeline.bases.last()?)));
    let candidates = if newest.is_some() { timelines.len() } else { 1 };
    let (mut chosen, mut earlier) = (None, 0);
    'search: for (position, timeline) in timelines.iter().copied().enumerate().take(candidates) {
        let mut ends: Vec<(u64, u64)> = timeline.segments.iter().map(|segment| (segment.last, segment.bytes)).collect();
        ends.sort_unstable();
        let (mut ends, mut freed) = (ends.into_iter().peekable(), earlier);
        for base in &timeline.bases {
            while let Some((_, bytes)) = ends.next_if(|(last, _)| *last < base.index) {
                freed += bytes;
            }
            chosen = Some((position, base, freed));
            if total - freed <= limit {
                break 'search;
            }
            freed += base.objects.iter().map(|object| object.bytes).sum::<u64>();
        }
        earlier += bytes(timeline);
    }
    let (position, base, _) = chosen.filter(|(_, _, freed)| *freed > 0)?;
    let (timeline, dropped) = (timelines[position], timelines[..position].to_vec());
    // The same cut can be due again, because a lagging archiver adds segments before it. After a failed deletion it is
    // not repeated, because that deletion has its own retries.
    let is_due =
        record.cleanup_error.is_empty() || !dropped.is_empty() || record.floors.get(&timeline.id) < Some(&base.index);
    let needed = [Some((timeline, base)), newest.filter(|(current, _)| current.id != timeline.id)];
    let verify = needed.into_iter().flatten().filter(|_| !dropped.is_empty()).collect();
    (is_due && !dropped.iter().any(|one| record.is_current(&one.id))).then_some(SizeLimitCut {
        timeline,
        base,
        dropped,
        verify,
    })
}
