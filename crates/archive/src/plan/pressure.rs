//! Decides whether the archive of a deleted instance may give way on a full disk. See
//! `docs/design/archive.md#a-full-disk`.

use cetcd_core::recorded::{
    backup::{Origin, Snapshot},
    lineage::ancestry::Ancestry,
};

use super::Rebuilds;
use crate::record::ArchiveRecord;

/// The final snapshot that replaces the archive in the folder `location`, if the archive may be deleted. That snapshot
/// must be read back first.
pub fn replacing_snapshot<'a>(
    record: &ArchiveRecord,
    location: &str,
    ancestry: &Ancestry,
    rebuilds: &'a Rebuilds,
) -> Option<&'a Snapshot> {
    let snapshots = || rebuilds.snapshots.iter().map(AsRef::as_ref);
    let is_in_folder = !record.locations.is_empty() && record.locations.iter().all(|place| place.name == location);
    let has_ended = record.current.is_none() && !record.is_discarded && record.scan.failure.is_none();
    let has_lost_data =
        ancestry.last_loss.is_some() || ancestry.unsaved.as_ref().is_some_and(|data| data.stored_as.is_none());
    let precedes_key_drop = record.precedes_key_drop || snapshots().any(|one: &Snapshot| one.precedes_key_drop);
    let is_droppable = record.timelines.iter().all(|timeline| record.may_drop(&timeline.id));
    if !is_in_folder || !has_ended || !is_droppable || has_lost_data || precedes_key_drop || rebuilds.is_any_running() {
        return None;
    }

    let last = snapshots().filter(|one| one.origin == Origin::BeforeDeletion).max_by_key(|one| one.sort_key())?;
    let contents = last.contents.as_ref().filter(|_| last.is_usable())?;
    let branch = last.branch()?;
    let has_every_write = record.timelines.iter().all(|timeline| {
        let is_earlier = timeline.branch.as_ref().is_some_and(|own| own.number < branch.number);
        is_earlier || timeline.reached.revision <= contents.revision.max(1)
    });
    has_every_write.then_some(last)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cetcd_core::recorded::{
        backup::testing::{stored_snapshot, with_position},
        deletion::UnsavedData,
    };

    use super::*;
    use crate::record::Place;

    fn gives_way(edit: impl FnOnce(&mut ArchiveRecord, &mut Ancestry, &mut Snapshot)) -> bool {
        let mut record = ArchiveRecord {
            locations: vec![Place { name: "folder".to_owned(), bucket: None }],
            ..ArchiveRecord::default()
        };
        let mut ancestry = Ancestry::default();
        let mut last = Snapshot { origin: Origin::BeforeDeletion, ..with_position(stored_snapshot("p", 1), 1, 5) };
        edit(&mut record, &mut ancestry, &mut last);

        let rebuilds = Rebuilds { snapshots: vec![Arc::new(last)], ..Rebuilds::default() };
        replacing_snapshot(&record, "folder", &ancestry, &rebuilds).is_some()
    }

    #[test]
    fn archive_gives_way_only_to_a_complete_final_snapshot() {
        assert!(gives_way(|_, _, _| {}));
        assert!(!gives_way(|record, _, _| record.precedes_key_drop = true));
        assert!(!gives_way(|record, _, _| record.locations[0].name = "other".to_owned()));
        assert!(!gives_way(|_, ancestry, _| ancestry.unsaved = Some(UnsavedData::default())));
        assert!(!gives_way(|_, _, last| last.origin = Origin::Manual));
        assert!(!gives_way(|_, _, last| last.deleting = true));
    }
}
