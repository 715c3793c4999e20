//! Compares the backups that cetcd offers for a restore with the writes that really happened.

use std::collections::BTreeMap;

use cetcd_archive::{Catalog, Mark, times};
use cetcd_core::recorded::backup::{Origin, Snapshot};
use cetcd_rules::backups::restorable::{Cluster, Restorable, RestorePoint, Sources, State};
use jiff::SignedDuration;

use super::{
    Bug,
    host::Host,
    world::{ObjectBody, World, WriteId},
};

/// Returns what a service offers for a restore, just after it has tried to list the archive.
pub fn offered_backups(world: &World, host: &Host, bug: Bug) -> Restorable {
    let mut archive = host.record.summary();
    if bug == Bug::OverlooksGaps {
        for timeline in &mut archive.timelines {
            let end = archive.spans.iter().rfind(|span| span.timeline == timeline.id);
            timeline.reached = end.map_or_default(|span| span.to);
        }
    }
    let snapshots: Vec<&Snapshot> = world.snapshots.iter().map(|(snapshot, _)| snapshot).collect();
    let cluster = Cluster::from_records(Some(&host.instance), &host.status).with_ancestry(world.decisions.clone());
    let mut found = Restorable::from_sources(&Sources {
        snapshots: &snapshots,
        unlisted: &[],
        archive: &archive,
        cluster: &cluster,
    });
    if bug == Bug::ChoosesByTime {
        let ends = found
            .ranges
            .iter()
            .map(|range| RestorePoint::Archive { timeline: range.timeline.clone(), point: range.to });
        found.newest = found.snapshots.iter().cloned().chain(ends).max_by_key(RestorePoint::time);
    }
    found
}

/// The data that a choice restores, or `None` if the restore fails because an object is damaged.
pub fn restored_data(world: &World, catalog: &Catalog, choice: &RestorePoint) -> Result<Option<WriteId>, String> {
    match choice {
        RestorePoint::Snapshot { name, .. } => {
            Ok(world.snapshots.iter().find(|(snapshot, _)| snapshot.name == *name).map(|(_, data)| *data))
        }
        RestorePoint::Archive { timeline, point } => {
            let listed =
                catalog.timeline(timeline).ok_or_else(|| format!("timeline {timeline} is offered, but is gone"))?;
            world.replay(listed, point.index)
        }
    }
}

/// Invariant 28: both ends of every offered range restore, and have the revision that is shown.
pub fn check_offered_ranges(world: &World, catalog: &Catalog, found: &Restorable) -> Result<(), String> {
    for range in &found.ranges {
        for point in [range.from, range.to] {
            let choice = RestorePoint::Archive { timeline: range.timeline.clone(), point };
            if restored_data(world, catalog, &choice)?.is_some_and(|data| world.writes[data].revision != point.revision)
            {
                return Err(format!("{choice:?} restores another revision"));
            }
        }
    }
    Ok(())
}

/// Invariant 28: looking up a time between `mark` and `next`, which a correct clock wrote, gives an index between the
/// two marks, or the time is reported as ambiguous.
/// Returns whether the archive has both marks.
pub fn check_time_lookup(
    world: &World,
    catalog: &Catalog,
    timeline: &str,
    [mark, next]: [Mark; 2],
) -> Result<bool, String> {
    let Some(timeline) = catalog.timeline(timeline) else { return Ok(false) };
    let marks_of = |segment: &cetcd_archive::SegmentInfo| match &world.objects[&segment.object.name].body {
        ObjectBody::Segment { marks, .. } => marks.clone(),
        _ => Vec::new(),
    };
    if !timeline.segments.iter().map(marks_of).any(|marks| marks.contains(&mark) && marks.contains(&next)) {
        return Ok(false);
    }
    let wanted = next.time - SignedDuration::from_millis(1);
    let marks: Vec<Mark> = times::segments_around_time(&timeline.segments, wanted).flat_map(marks_of).collect();
    match times::find_mark_at_time(&timeline.segments, &marks, wanted) {
        Some(reading) if reading.repeated_at.is_some() || (mark.index..=next.index).contains(&reading.mark.index) => {
            Ok(true)
        }
        other => Err(format!("the time {wanted} had index {}, but gives {other:?}", mark.index)),
    }
}

/// The stored writes whose loss the owner has not accepted.
pub fn required_writes(world: &World, given_up: &BTreeMap<usize, WriteId>) -> impl Iterator<Item = WriteId> {
    let snapshots = world.snapshots.iter().filter(|(one, _)| !matches!(one.origin, Origin::BeforeRestore { .. }));
    let stored = world.newest_archived_writes().chain(snapshots.map(|(_, data)| *data));
    stored.filter(move |data| is_required_write(world, given_up, *data))
}

fn is_required_write(world: &World, given_up: &BTreeMap<usize, WriteId>, data: WriteId) -> bool {
    given_up.get(&world.writes[data].history).is_none_or(|newest| data > *newest)
}

/// Invariant 29: after a loss, "latest" has every write that is known to be stored, or it is refused.
///
/// `given_up` has, for each history, the newest write whose loss a person has accepted.
pub fn check_latest_choice(
    world: &World,
    host: &Host,
    found: &Restorable,
    chosen: Option<WriteId>,
    given_up: &BTreeMap<usize, WriteId>,
) -> Result<(), String> {
    let Some(chosen) = chosen.filter(|_| found.state != State::Serving && !found.needs_acceptance()) else {
        return Ok(());
    };
    let reported = host.reported.filter(|data| is_required_write(world, given_up, *data));
    let stored = required_writes(world, given_up).chain(reported);
    // A cluster that still serves after a rollback gets a safety backup.
    let is_served = |data: WriteId| {
        host.cluster.is_some_and(|cluster| data >= host.reverted_at && world.includes_write(cluster.data, data))
    };
    let mut others = stored.filter(|data| !is_served(*data));
    match others.find(|data| !world.includes_write(chosen, *data)) {
        Some(data) => {
            Err(format!("\"latest\" is {:?}, which lacks the stored write {:?}", found.latest(), world.writes[data]))
        }
        None => Ok(()),
    }
}
