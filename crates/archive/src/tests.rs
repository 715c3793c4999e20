#![allow(clippy::unwrap_used)]

use std::{ops::RangeInclusive, sync::Arc};

use cetcd_backup::{About, BackupKey, Contents, Manifest, ObjectStore, Repository, SnapshotId, store::LocalStore};
use cetcd_core::{Entropy, EtcdVersion, InstanceId, clock::SystemClock};
use jiff::Timestamp;

use crate::{
    Archive, Base, Entry, Error, FileKey, Findings, Mark, Point, Result, Segment, Storage, Timeline,
    archive::put,
    catalog::{Object, SHIPPED, folder},
    record::ArchiveRecord,
    segment::digest,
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

struct Fixture {
    dir: tempfile::TempDir,
    archive: Archive,
}

impl Fixture {
    async fn with(ranges: &[RangeInclusive<u64>]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let objects: Arc<dyn ObjectStore> = Arc::new(LocalStore::new(dir.path()));
        let repository = Repository::new(Arc::clone(&objects), Arc::new(SystemClock), Arc::new(Zeros));
        let storage = Storage { name: "test".to_owned(), unfenced: Arc::clone(&objects), objects, repository };
        let id = InstanceId::parse("etcd-abcd1234").unwrap();
        let fixture = Self { dir, archive: Archive::new(id, BackupKey::draw(&Zeros), storage, Vec::new()) };
        for range in ranges {
            fixture.ship(range.clone(), 1).await;
        }
        fixture
    }

    async fn ship(&self, range: RangeInclusive<u64>, term: u64) -> String {
        let (first, index, archive) = (*range.start(), *range.end(), &self.archive);
        let segment = Segment {
            version: VERSION,
            first,
            entries: range.map(|index| entry(index, term)).collect(),
            marks: vec![Mark { time: time(index), index, min_revision: 1, max_revision: 1 }],
            previous: Some(digest(&entry(first - 1, term))),
        };
        let end = Point { time: time(index), index, revision: 1 };
        let (name, bytes) = segment.seal(&archive.key(), &folder(&archive.instance, "1-a"), end, SHIPPED).unwrap();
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
    fixture.archive.merge(&before, &mut Findings::default()).await.unwrap();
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
async fn conflicting_segments_are_reported_and_both_survive_a_merge() {
    let fixture = Fixture::with(&[1..=10, 11..=20]).await;
    fixture.ship(16..=25, 2).await;
    let mut findings = Findings::default();
    fixture.archive.merge(&fixture.timeline(&[]).await, &mut findings).await.unwrap();
    assert!(findings.forked.contains("1-a"));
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

#[tokio::test]
async fn retention_keeps_every_moment_of_the_window_restorable() {
    let fixture = Fixture::with(&[1..=10, 11..=20, 21..=30, 41..=50, 51..=60]).await;
    let full = fixture.timeline(&[2, 15, 28, 45, 55]).await;
    for cutoff in 0..=61 {
        let (_, expired) = full.expired(time(cutoff));
        let mut left = full.clone();
        left.bases.retain(|base| !expired.contains(&&base.objects[0]));
        left.segments.retain(|segment| !expired.contains(&&segment.object));
        assert!((cutoff..=60).all(|index| left.base_for(index) == full.base_for(index)), "{cutoff}");
        assert!(left.bases.iter().filter(|base| base.index < cutoff).count() <= 1, "{cutoff}");
        assert_eq!(left.segments.is_empty(), cutoff == 61);
    }
}

#[tokio::test]
async fn nothing_expires_in_favour_of_an_unreadable_base() {
    let fixture = Fixture::with(&[1..=10, 11..=20]).await;
    fixture.archive.expire(&fixture.timeline(&[2, 15]).await, time(18), &mut Findings::default()).await.unwrap();
    assert_eq!(fixture.timeline(&[]).await.segments.len(), 2);
}

#[test]
fn the_window_moves_on_only_after_archiving_has_stopped() {
    let day = |number: u64| time(number * 86_400);
    let mut record = ArchiveRecord { retention_days: 7, ..ArchiveRecord::default() };
    assert_eq!(record.cutoff(day(10), day(30)), day(3));
    record.ended_at = Some(day(30));
    assert_eq!([30, 38].map(|now| record.cutoff(day(10), day(now))), [day(3), day(11)]);
}

#[test]
fn sealed_files_are_repeatable_and_need_their_key() {
    let key = FileKey::derived_from(b"one");
    let sealed = key.seal("file", b"secret").unwrap();
    assert_eq!(key.seal("file", b"secret").unwrap(), sealed);
    assert_eq!(FileKey::from_hex(&key.to_hex()).unwrap().open("file", sealed.clone()).unwrap(), b"secret");
    assert!(FileKey::derived_from(b"other").open("file", sealed).is_err());
}
