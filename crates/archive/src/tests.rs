//! Tests of reading, merging and expiring an archive's segments.

#![allow(clippy::unwrap_used)]

mod between_listings;
mod storage;

use std::{ops::RangeInclusive, sync::Arc};

use cetcd_backup::{About, BackupKey, Contents, Manifest, ObjectStore, Repository, SnapshotId, store::LocalStore};
use cetcd_core::{Entropy, EtcdVersion, InstanceId, base::clock::SystemClock, recorded::lineage::derived};
use jiff::Timestamp;

use crate::{
    Archive, Base, Catalog, ConfigFileKey, Entry, Error, Mark, Point, Result, Segment, Storage, Timeline,
    VerificationResults,
    archive::put,
    catalog::{Object, SHIPPED_SUFFIX_LETTER, timeline_folder},
    plan::{self, Chore},
    record::{ArchiveRecord, Current},
    segment::entry_digest,
};

const VERSION: EtcdVersion = EtcdVersion::new(3, 6, 5);

struct Zeros;

impl Entropy for Zeros {
    fn fill(&self, bytes: &mut [u8]) {
        bytes.fill(0);
    }
}

/// In these tests, entry N is written at second N.
fn time(index: u64) -> Timestamp {
    Timestamp::from_second(index.try_into().unwrap()).unwrap()
}

fn entry(index: u64, term: u64) -> Entry {
    Entry { index, term, kind: 0, data: format!("value\n{index}").into_bytes() }
}

pub(crate) struct Fixture {
    pub dir: tempfile::TempDir,
    pub archive: Archive,
}

impl Fixture {
    pub async fn with_segment(range: RangeInclusive<u64>) -> Self {
        Self::with(&[range]).await
    }

    pub async fn with(ranges: &[RangeInclusive<u64>]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let objects: Arc<dyn ObjectStore> = Arc::new(LocalStore::new(dir.path()));
        let repository = Repository::new(Arc::clone(&objects), Arc::new(SystemClock), Arc::new(Zeros));
        let storage = Storage {
            name: "test".to_owned(),
            unfenced: Arc::clone(&objects),
            objects,
            repository,
            is_foreign: false,
            until: None,
        };
        let id = InstanceId::parse("etcd-abcd1234").unwrap();
        let fixture = Self { dir, archive: Archive::new(id, BackupKey::generate(&Zeros), storage, Vec::new()) };
        for range in ranges {
            fixture.ship(range.clone(), 1).await;
        }
        fixture
    }

    async fn ship(&self, range: RangeInclusive<u64>, term: u64) -> String {
        self.ship_at(range.clone(), term, time(*range.end())).await
    }

    /// Each entry adds a revision.
    async fn ship_at(&self, range: RangeInclusive<u64>, term: u64, time: Timestamp) -> String {
        let (first, index, archive) = (*range.start(), *range.end(), &self.archive);
        let revision = index.cast_signed();
        let segment = Segment {
            version: VERSION,
            first,
            entries: range.map(|index| entry(index, term)).collect(),
            marks: vec![Mark { time, index, min_revision: revision, max_revision: revision }],
            previous: Some(entry_digest(&entry(first - 1, term))),
        };
        let end = Point { time, index, revision };
        let (name, bytes) = segment
            .seal(&archive.key(), &timeline_folder(&archive.instance, "1-a"), end, SHIPPED_SUFFIX_LETTER)
            .unwrap();
        put(archive.storages[0].objects.as_ref(), &name, bytes).await.unwrap();
        name
    }

    async fn timeline(&self, bases: &[u64]) -> Timeline {
        let mut timeline = self.archive.catalog().await.unwrap().timelines.remove(0);
        timeline.bases = bases.iter().map(|index| self.base(*index)).collect();
        for segment in &mut timeline.segments {
            segment.object.modified_at = segment.to;
        }
        timeline
    }

    fn base(&self, index: u64) -> Base {
        let about = About {
            id: SnapshotId::parse("base").unwrap(),
            name: String::new(),
            instance: self.archive.instance.clone(),
            account: String::new(),
            region: String::new(),
            cluster_id: 1,
            etcd_version: VERSION,
            labels: [].into(),
        };
        let (time, contents) = (time(index), Contents::default());
        let manifest = Manifest {
            format: 1,
            about,
            contents,
            compressed_bytes: 0,
            stored_bytes: 0,
            started_at: time,
            finished_at: time,
        };
        let object = Object { name: format!("base-{index}"), modified_at: time, ..Object::default() };
        Base { index, revision: 1, time, manifest, objects: [object.clone(), object] }
    }

    async fn read(&self, timeline: &Timeline, range: RangeInclusive<u64>) -> Result<()> {
        let (mut reader, mut entries) = (self.archive.read(timeline, *range.start(), *range.end()), Vec::new());
        while let Some(segment) = reader.next().await? {
            entries.extend(segment.entries);
        }
        assert_eq!(entries, range.map(|index| entry(index, 1)).collect::<Vec<_>>());
        Ok(())
    }
}

#[tokio::test]
async fn overlapping_segments_give_each_entry_once_even_during_a_merge() {
    let fixture = Fixture::with(&[1..=10, 4..=6, 8..=20, 21..=30]).await;
    let before = fixture.timeline(&[]).await;
    fixture.read(&before, 3..=25).await.unwrap();
    fixture.archive.merge(&before, &mut VerificationResults::default()).await.unwrap();
    assert_eq!(fixture.timeline(&[]).await.segments.len(), 1);
    fixture.read(&before, 1..=30).await.unwrap();
    for (second, index) in [(5, None), (9, Some(6)), (20, Some(20)), (99, Some(30))] {
        assert_eq!(fixture.archive.mark_at(&before, time(second)).await.unwrap().map(|mark| mark.index), index);
    }
}

#[tokio::test]
async fn a_gap_ends_a_span_until_the_next_base() {
    let fixture = Fixture::with(&[1..=10, 21..=30, 31..=40]).await;
    let timeline = fixture.timeline(&[2, 8, 25]).await;
    let spans: Vec<_> = timeline.spans().iter().map(|span| (span.from.index, span.to.index)).collect();
    assert_eq!(spans, [(2, 10), (25, 40)]);
    let bases = [1, 7, 10, 22, 40].map(|index| timeline.base_for(index).map(|base| base.index));
    assert_eq!(bases, [None, Some(2), Some(8), None, Some(25)]);
    assert!(matches!(fixture.read(&timeline, 3..=30).await, Err(Error::Missing { index: 11, .. })));
}

#[tokio::test]
async fn only_a_later_base_can_be_ahead_of_the_log() {
    let fixture = Fixture::with(&[1..=10, 21..=30]).await;
    let cases: [(&[u64], _); 5] =
        [(&[2, 31], Some(31)), (&[2, 30], None), (&[2, 25], None), (&[31], None), (&[31, 31], None)];

    for (bases, ahead) in cases {
        let timeline = fixture.timeline(bases).await;
        assert_eq!(timeline.base_ahead_of_log().map(|base| base.index), ahead, "{bases:?}");
    }
}

#[tokio::test]
async fn conflicting_segments_are_reported_and_both_survive_a_merge() {
    let fixture = Fixture::with(&[1..=10, 11..=20]).await;
    fixture.ship(16..=25, 2).await;
    let mut findings = VerificationResults::default();
    fixture.archive.merge(&fixture.timeline(&[]).await, &mut findings).await.unwrap();
    assert_eq!(findings.forks.iter().map(|(id, point)| (id.as_str(), point.index)).collect::<Vec<_>>(), [("1-a", 10)]);
    let timeline = fixture.timeline(&[]).await;
    fixture.read(&timeline, 1..=14).await.unwrap();
    assert!(matches!(fixture.read(&timeline, 1..=18).await, Err(Error::Conflict { index: 15, .. })));
}

#[tokio::test]
async fn any_changed_byte_or_name_is_damage() {
    let fixture = Fixture::with(&[]).await;
    let (name, key) = (fixture.ship(1..=3, 1).await, fixture.archive.key());
    let path = fixture.dir.path().join(&name);
    let bytes = std::fs::read(&path).unwrap();
    assert!(Segment::open(&key, &name.replace("1-a", "2-a"), bytes.clone()).is_err());
    for position in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[position] ^= 1;
        assert!(Segment::open(&key, &name, changed).is_err());
        assert!(Segment::open(&key, &name, bytes[..position].to_vec()).is_err());
    }
    std::fs::write(&path, &bytes[1..]).unwrap();
    assert!(fixture.archive.verify().await.unwrap().damaged.contains(&name));
}

const DAY: u64 = 86_400;

/// The record of a service that writes `timeline`, and saw it end at `horizon` one retention period ago.
fn aged(timeline: &Timeline, horizon: u64) -> (ArchiveRecord, Catalog) {
    let catalog = Catalog { timelines: vec![timeline.clone()], ..Catalog::default() };
    let current = Current {
        timeline: "1-a".to_owned(),
        since: time(0),
        cluster_id: 1,
        recovered_at: None,
        start: None,
        branch: None,
    };
    let owned = ["1-a".to_owned()].into();
    let mut record = ArchiveRecord { retention_days: 1, current: Some(current), owned, ..ArchiveRecord::default() };
    record.window.record_reached_index("1-a", horizon, DAY);
    record.window.advance(DAY);
    record.record_listing(&catalog, Point::default(), time(0));
    record.record_ages(&catalog);
    (record, catalog)
}

fn deleted(record: &ArchiveRecord, catalog: &Catalog, now: u64) -> Vec<Object> {
    let objects = |chore| if let Chore::Delete { objects, .. } = chore { objects } else { Vec::new() };
    plan::plan_chores(record, catalog, 0, time(now)).into_iter().flat_map(objects).collect()
}

#[tokio::test]
async fn retention_keeps_every_moment_of_the_window_restorable() {
    let fixture = Fixture::with(&[1..=10, 11..=20, 21..=30, 41..=50, 51..=60]).await;
    let full = fixture.timeline(&[2, 15, 28, 45, 55]).await;
    for horizon in 0..=60 {
        let (record, catalog) = aged(&full, horizon);
        let (expired, mut left) = (deleted(&record, &catalog, 0), full.clone());
        left.bases.retain(|base| !expired.contains(&base.objects[0]));
        left.segments.retain(|segment| !expired.contains(&segment.object));
        assert!((horizon..=60).all(|index| left.base_for(index) == full.base_for(index)), "{horizon}");
        assert!(left.bases.iter().filter(|base| base.index < horizon).count() <= 1, "{horizon}");
    }
}

#[tokio::test]
async fn nothing_expires_in_favour_of_an_unreadable_base() {
    let fixture = Fixture::with(&[1..=10, 11..=20]).await;
    let (record, catalog) = aged(&fixture.timeline(&[2, 15]).await, 18);
    let chores = plan::plan_chores(&record, &catalog, 0, time(0));
    assert!(matches!(chores[0], Chore::Delete { .. }));
    fixture.archive.run_chore(&chores[0], &mut VerificationResults::default()).await.unwrap();
    assert_eq!(fixture.timeline(&[]).await.segments.len(), 2);
}

#[tokio::test]
async fn only_running_time_expires_an_ended_timeline() {
    let (mut record, catalog) = aged(&Fixture::with(&[1..=10, 11..=20]).await.timeline(&[2, 15]).await, 0);
    record.end_timeline();
    record.window.advance(DAY - 1);
    assert_eq!(deleted(&record, &catalog, 365 * DAY), []);
    record.window.advance(1);
    assert_eq!(deleted(&record, &catalog, 0).len(), 6);
}

fn gaps(record: &ArchiveRecord) -> Vec<(u64, u64)> {
    record.gaps().iter().map(|gap| (gap.from.index, gap.to.index)).collect()
}

#[tokio::test]
async fn lost_tail_and_mismatch_are_gaps() {
    let fixture = Fixture::with(&[1..=10, 11..=20]).await;
    let (whole, mut catalog) = aged(&fixture.timeline(&[2]).await, 0);
    let mut record = whole.clone();
    record.record_mismatch("1-a", Point { index: 7, ..Point::default() });
    assert_eq!((gaps(&whole), gaps(&record), record.open_span()), (vec![], vec![(7, 20)], None));
    catalog.timelines[0].breaks = record.breaks["1-a"].clone();
    catalog.timelines[0].bases.push(fixture.base(15));
    record.record_listing(&catalog, Point { index: 20, ..Point::default() }, time(0));
    assert_eq!((gaps(&record), record.open_span().is_some()), (vec![(7, 15)], true));

    let (mut record, mut catalog) = aged(&fixture.timeline(&[2]).await, 0);
    record.end_timeline();
    catalog.timelines[0].segments.pop();
    record.record_listing(&catalog, Point::default(), time(0));
    assert_eq!(gaps(&record), [(10, 20)]);
}

#[tokio::test]
async fn skipped_entries_stay_a_gap_until_and_after_the_next_base() {
    let fixture = Fixture::with_segment(1..=10).await;
    for bases in [&[2][..], &[2, 30]] {
        let (mut record, _) = aged(&fixture.timeline(bases).await, 0);
        assert_eq!(record.gaps(), []);
        record.shipped.resumed_at = 31;
        assert_eq!(gaps(&record), [(10, 30)]);
    }
}

#[test]
fn a_base_follows_an_alarm_once_it_can_be_later() {
    for (minor, disarmed_at, revision, expected) in [
        (5, None, 8, false),
        (5, Some(20), 8, false),
        (5, Some(21), 7, true),
        (4, Some(21), 7, false),
        (4, Some(21), 8, true),
    ] {
        let mut record = ArchiveRecord::default();
        record.scan.base =
            Some((Point { index: 20, revision: 7, ..Point::default() }, cetcd_core::EtcdVersion::new(3, minor, 30)));
        record.shipped.disarmed_at = disarmed_at;
        record.shipped.stored.revision = revision;
        assert_eq!(crate::plan::alarm_cleared_since_base(&record), expected, "3.{minor} {disarmed_at:?} {revision}");
    }
}

#[tokio::test]
async fn timeline_without_a_base_keeps_its_branch_after_it_ends() {
    let fixture = Fixture::with_segment(1..=10).await;
    let (listed, catalog) = aged(&fixture.timeline(&[]).await, 0);
    let branch = Some(derived::branch_from_derived_id(2, "1-0-0-1"));
    let current = Current { branch: branch.clone(), ..listed.current.unwrap() };
    for listings_before_end in [&[&catalog][..], &[&Catalog::default()], &[]] {
        let mut record = ArchiveRecord { current: Some(current.clone()), ..ArchiveRecord::default() };
        for listing in listings_before_end {
            record.record_listing(listing, Point::default(), time(0));
        }
        record.end_timeline();
        // A segment that is still being uploaded is missing from the first listing of the bucket.
        record.record_listing(&Catalog::default(), Point::default(), time(0));
        for _ in 0..3 {
            record = serde_json::from_str(&serde_json::to_string(&record).unwrap()).unwrap();
            record.record_listing(&catalog, Point::default(), time(0));
            let timeline = record.summary().timelines.remove(0);
            assert_eq!((timeline.cluster_id, &timeline.branch), (Some(1), &branch));
        }
    }
}

#[tokio::test]
async fn marks_of_a_wrong_clock_resolve_no_other_time() {
    const NOW: u64 = 10 * DAY;
    for wrong in [NOW - DAY, NOW + 8 * 3600] {
        let fixture = Fixture::with(&[]).await;
        for (index, second) in [(1, NOW), (2, NOW + 1), (3, wrong), (4, wrong + 1), (5, NOW + 4), (6, NOW + 5)] {
            fixture.ship_at(index..=index, 1, time(second)).await;
        }
        for _ in ["shipped", "merged"] {
            let timeline = fixture.archive.catalog().await.unwrap().timelines.remove(0);
            for (second, index) in [(0, 1), (1, 2), (3, 2), (4, 5), (5, 6)] {
                let reading = fixture.archive.clock_reading_at(&timeline, time(NOW + second)).await.unwrap().unwrap();
                assert_eq!((reading.mark.index, reading.repeated_at), (index, None), "{wrong} {second}");
            }
            assert_eq!(timeline.furthest_point().time, time(NOW + 5));
            fixture.archive.merge(&timeline, &mut VerificationResults::default()).await.unwrap();
        }
    }
}

#[tokio::test]
async fn time_that_the_clock_showed_twice_is_ambiguous() {
    let fixture = Fixture::with(&[]).await;
    for (index, second) in [(1, 100), (2, 110), (3, 120), (4, 105), (5, 115), (6, 300)] {
        fixture.ship_at(index..=index, 1, time(second)).await;
    }
    let timeline = fixture.archive.catalog().await.unwrap().timelines.remove(0);
    for (second, is_ambiguous) in [(101, false), (106, true), (111, true), (116, true), (300, false)] {
        let reading = fixture.archive.clock_reading_at(&timeline, time(second)).await.unwrap().unwrap();
        assert_eq!(reading.repeated_at.is_some(), is_ambiguous, "{second}");
    }
}

#[test]
fn sealed_files_are_repeatable_and_need_their_key() {
    let key = ConfigFileKey::derived_from(b"one");
    let sealed = key.seal("file", b"secret").unwrap();
    assert_eq!(key.seal("file", b"secret").unwrap(), sealed);
    assert_eq!(ConfigFileKey::from_hex(&key.to_hex()).unwrap().open("file", sealed.clone()).unwrap(), b"secret");
    assert!(ConfigFileKey::derived_from(b"other").open("file", sealed).is_err());
}

#[test]
fn a_slow_listing_does_not_report_a_dropped_location() {
    let place = |name: &str| crate::record::Place { name: name.to_owned(), bucket: None };
    let catalog = Catalog { unlisted: vec![("old".to_owned(), "no route".to_owned())], ..Catalog::default() };

    let mut record = ArchiveRecord { locations: vec![place("new"), place("old")], ..ArchiveRecord::default() };
    record.record_listing(&catalog, Point::default(), Timestamp::UNIX_EPOCH);
    assert_eq!(record.scan.unlisted.as_deref(), Some("old: no route"));

    record.locations.pop();
    record.record_listing(&catalog, Point::default(), Timestamp::UNIX_EPOCH);
    assert_eq!(record.scan.unlisted, None);
}
