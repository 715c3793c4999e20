//! Requests to the storage, denied deletions and the size limit.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
};

use async_trait::async_trait;
use bytes::Bytes;
use cetcd_backup::{
    ObjectStore, Repository,
    store::{ObjectInfo, ObjectWriter},
};
use cetcd_core::base::clock::SystemClock;
use futures::stream::BoxStream;
use jiff::Timestamp;

use super::{Fixture, Zeros, aged, deleted};
use crate::{
    Catalog, Storage, Timeline, VerificationResults, plan,
    record::{ArchiveRecord, Current, Place, TimelineStart},
};

type Result<T> = cetcd_backup::Result<T>;

/// Counts reads, and can deny deletions.
struct Watched {
    objects: Arc<dyn ObjectStore>,
    reads: AtomicUsize,
    denies: AtomicBool,
}

#[async_trait]
impl ObjectStore for Watched {
    async fn create(&self, name: &str) -> Result<Box<dyn ObjectWriter>> {
        self.objects.create(name).await
    }

    async fn read(&self, name: &str, offset: u64) -> Result<BoxStream<'static, Result<Bytes>>> {
        self.reads.fetch_add(1, SeqCst);
        self.objects.read(name, offset).await
    }

    async fn stat(&self, name: &str) -> Result<ObjectInfo> {
        self.objects.stat(name).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ObjectInfo>> {
        self.objects.list(prefix).await
    }

    async fn delete(&self, name: &str) -> Result<()> {
        if self.denies.load(SeqCst) {
            return Err(cetcd_backup::Error::Refused { doing: "remove".to_owned(), reason: "denied".to_owned() });
        }
        self.objects.delete(name).await
    }

    async fn remove_unfinished_writes(&self, prefix: &str, before: Timestamp) -> Result<usize> {
        self.objects.remove_unfinished_writes(prefix, before).await
    }
}

fn watch(fixture: &mut Fixture) -> Arc<Watched> {
    let objects = Arc::clone(&fixture.archive.storages[0].objects);
    let watched = Arc::new(Watched { objects, reads: AtomicUsize::new(0), denies: AtomicBool::new(false) });
    let objects: Arc<dyn ObjectStore> = watched.clone();
    let repository = Repository::new(Arc::clone(&objects), Arc::new(SystemClock), Arc::new(Zeros));
    fixture.archive.storages = [Storage {
        name: "test".to_owned(),
        unfenced: Arc::clone(&objects),
        objects,
        repository,
        is_foreign: false,
        until: None,
    }]
    .into();
    watched
}

#[tokio::test]
async fn manifests_are_read_again_only_if_they_changed() {
    let mut fixture = Fixture::with_segment(1001..=1010).await;
    let (watched, timeline) = (watch(&mut fixture), fixture.timeline(&[1000]).await);
    fixture.archive.add_synthetic_history(&timeline, 1..21).await.unwrap();
    let list = async || {
        let bases = fixture.archive.catalog().await.unwrap().timelines.remove(0).bases;
        (bases.len(), watched.reads.swap(0, SeqCst), bases)
    };
    let (count, reads, bases) = list().await;
    assert_eq!((count, reads), (20, 20));
    assert_eq!(list().await, (20, 1, bases.clone()));
    std::fs::write(fixture.dir.path().join(&bases[3].objects[0].name), "damaged").unwrap();
    assert_eq!(list().await.0, 19);
}

#[tokio::test]
async fn many_segments_are_read_in_order_and_a_search_reads_few() {
    let mut fixture = Fixture::with_segment(1..=400).await;
    fixture.archive.split_log(&fixture.timeline(&[0]).await, 200).await.unwrap();
    let (watched, timeline) = (watch(&mut fixture), fixture.timeline(&[]).await);
    assert_eq!(timeline.segments.len(), 200);
    fixture.archive.read(&timeline, 1, 400).next().await.unwrap();
    assert!(watched.reads.load(SeqCst) <= 5);
    fixture.read(&timeline, 1..=400).await.unwrap();
}

#[tokio::test]
async fn merge_skips_the_storage_of_another_service() {
    let mut fixture = Fixture::with(&[1..=10, 11..=20]).await;
    let storage = fixture.archive.storages[0].clone();
    let objects =
        cetcd_backup::store::ReadOnlyStore::wrap_skipping_deletions(Arc::clone(&storage.objects), String::new());
    fixture.archive.storages = [Storage { objects, is_foreign: true, ..storage }].into();

    fixture.archive.merge(&fixture.timeline(&[]).await, &mut VerificationResults::default()).await.unwrap();
    assert_eq!(fixture.timeline(&[]).await.segments.len(), 2);
}

#[tokio::test]
async fn denied_deletion_leaves_one_merged_copy() {
    let mut fixture = Fixture::with(&[1..=10, 11..=20]).await;
    let watched = watch(&mut fixture);
    let merge = async || {
        let result = fixture.archive.merge(&fixture.timeline(&[]).await, &mut VerificationResults::default()).await;
        let segments = fixture.timeline(&[]).await.segments;
        (result.is_ok(), segments.iter().filter(|segment| segment.is_merged).count(), segments.len())
    };
    watched.denies.store(true, SeqCst);
    assert_eq!(merge().await, (false, 1, 3));
    fixture.ship(21..=30, 1).await;
    assert_eq!(merge().await, (false, 1, 4));
    watched.denies.store(false, SeqCst);
    assert_eq!(merge().await, (true, 2, 2));
    fixture.read(&fixture.timeline(&[]).await, 1..=30).await.unwrap();
}

#[tokio::test]
async fn parts_are_merged_again_if_their_copy_is_damaged_or_differs() {
    let mut fixture = Fixture::with(&[1..=10, 11..=20]).await;
    let (watched, mut findings) = (watch(&mut fixture), VerificationResults::default());
    watched.denies.store(true, SeqCst);
    fixture.archive.merge(&fixture.timeline(&[]).await, &mut findings).await.unwrap_err();
    watched.denies.store(false, SeqCst);
    let timeline = fixture.timeline(&[]).await;
    let merged = &timeline.segments.iter().find(|segment| segment.is_merged).unwrap().object.name;
    std::fs::write(fixture.dir.path().join(merged), "damaged").unwrap();
    fixture.archive.merge(&timeline, &mut findings).await.unwrap();
    assert!(findings.damaged.contains(merged));
    fixture.read(&fixture.timeline(&[]).await, 1..=20).await.unwrap();

    fixture.ship(11..=20, 2).await;
    fixture.archive.merge(&fixture.timeline(&[]).await, &mut findings).await.unwrap();
    assert_eq!(fixture.timeline(&[]).await.segments.len(), 3);
}

/// An ended timeline and the current one. Each has 3 bases and 3 segments of 1 MiB each.
async fn two_timelines() -> (ArchiveRecord, Catalog) {
    let mut timeline = Fixture::with(&[2..=10, 11..=20, 21..=30]).await.timeline(&[1, 11, 21]).await;
    timeline.segments.iter_mut().for_each(|segment| (segment.bytes, segment.object.bytes) = (1 << 20, 1 << 20));
    timeline.bases.iter_mut().for_each(|base| base.objects[1].bytes = 1 << 20);
    let (mut record, mut catalog) = aged(&timeline, 0);
    catalog.timelines.insert(0, Timeline { id: "0-a".to_owned(), ..timeline });
    record.owned.insert("0-a".to_owned());
    record.record_listing(&catalog, crate::Point::default(), Timestamp::UNIX_EPOCH);
    (record, catalog)
}

#[tokio::test]
async fn limit_gives_up_the_oldest_moments_and_never_the_newest_base() {
    let (whole, catalog) = two_timelines().await;
    for (limit, start, left) in [
        (12, None, 12),
        (11, Some(("0-a", 11)), 10),
        (7, Some(("1-a", 1)), 6),
        (4, Some(("1-a", 11)), 4),
        (1, Some(("1-a", 21)), 2),
    ] {
        let mut record = ArchiveRecord { max_mib: Some(limit), ..whole.clone() };
        let cut = plan::plan_size_limit_cut(&record, &catalog);
        assert_eq!(cut.as_ref().map(|cut| (cut.timeline.id.as_str(), cut.base.index)), start, "{limit}");
        cut.inspect(|cut| record.record_cut(cut));
        let freed: u64 = deleted(&record, &catalog, 0).iter().map(|object| object.bytes).sum();
        assert_eq!((12 - (freed >> 20), record.is_shortened()), (left, start.is_some()), "{limit}");
    }
}

#[tokio::test]
async fn log_is_not_merged_while_the_limit_awaits_a_base() {
    let (whole, catalog) = two_timelines().await;
    for (limit, expected) in [(100, &["0-a", "1-a"][..]), (4, &["0-a"])] {
        let mut record = ArchiveRecord { max_mib: Some(limit), ..whole.clone() };
        record.record_sizes(&catalog, &whole.shipped);

        let merged = plan::plan_chores(&record, &catalog, 0, Timestamp::UNIX_EPOCH).into_iter().filter_map(|chore| {
            if let plan::Chore::Merge(timeline) = chore { Some(timeline.id.as_str()) } else { None }
        });
        assert_eq!(merged.collect::<Vec<_>>(), expected, "{limit}");
    }
}

#[tokio::test]
async fn limit_spares_foreign_and_rival_timelines() {
    let (whole, catalog) = two_timelines().await;
    let limited = ArchiveRecord { max_mib: Some(6), ..whole };
    let (mut foreign, mut rival) = (limited.clone(), limited);
    foreign.owned.remove("0-a");
    rival.timelines[0].is_rival = true;
    assert!(
        plan::plan_size_limit_cut(&foreign, &catalog).is_none()
            && plan::plan_size_limit_cut(&rival, &catalog).is_none()
    );
}

#[tokio::test]
async fn limit_spares_a_timeline_that_was_restored_in_part() {
    let (whole, mut catalog) = two_timelines().await;
    let mut record = ArchiveRecord { max_mib: Some(6), partly_restored: Some("1-a".to_owned()), ..whole };
    let start = |record: &mut ArchiveRecord, timeline: &str, cluster_id, catalog: &Catalog| {
        let current = Current { timeline: timeline.to_owned(), cluster_id, ..record.current.clone().unwrap() };
        let place = Place { name: String::new(), bucket: None };
        record.start_timeline(TimelineStart {
            current,
            place,
            incarnation: 0,
            forked: None,
            catalog,
            bumped_from: None,
        });
    };
    let mut unrestored = record.clone();
    start(&mut unrestored, "2-a", 1, &catalog);
    assert!(unrestored.spared.is_empty() && unrestored.partly_restored.is_some());

    start(&mut record, "2-a", 2, &catalog);
    catalog.timelines.push(Timeline { id: "2-a".to_owned(), ..catalog.timelines[1].clone() });
    let dropped = plan::plan_size_limit_cut(&record, &catalog).unwrap().dropped;
    assert_eq!(dropped.iter().map(|one| one.id.as_str()).collect::<Vec<_>>(), ["0-a"]);
}

#[tokio::test]
async fn upload_during_a_listing_is_counted_once() {
    let (mut record, catalog) = two_timelines().await;
    record.shipped.stored.index = 20;
    record.shipped.uploaded.insert(0, 2 << 20);
    record.record_sizes(&catalog, &record.shipped.clone());
    for (uploaded, stored) in [(2, 12), (3, 12), (5, 14)] {
        record.shipped.uploaded.insert(0, uploaded << 20);
        assert_eq!(record.stored_bytes(), stored << 20);
    }
}

#[test]
fn log_outgrows_its_base_at_256_mib_or_the_size_of_the_base() {
    for (base, logged, expected) in [(1, 255, false), (1, 256, true), (900, 899, false), (900, 900, true)] {
        let mut record = ArchiveRecord { at_base: (base << 20, [(0, 7 << 20)].into()), ..ArchiveRecord::default() };
        record.shipped.logged = [(0, 8 << 20), (1, (logged - 1) << 20)].into();
        assert_eq!(record.is_log_larger_than_base(), expected, "{logged} MiB after {base} MiB");
    }
}
