//! Reported segments, spot checks and unreadable objects.

use super::{DAY, Fixture, aged, deleted, time};
use crate::{Object, Point, SpotCheckResult, SpotCheckSample, Uploads, plan, record::Shipped};

fn shipped(index: u64) -> Shipped {
    Shipped { timeline: "1-a".to_owned(), stored: Point { index, ..Point::default() }, ..Shipped::default() }
}

fn uploads(names: &[&String]) -> Uploads {
    let mut uploads = Uploads::default();
    for name in names {
        uploads.record_upload(name, 1);
    }
    uploads
}

#[tokio::test]
async fn reports_extend_a_listing_only_without_a_gap() {
    let fixture = Fixture::with(&[]).await;
    let first = fixture.ship(1..=5, 1).await;
    let listed = fixture.archive.catalog().await.unwrap();
    let second = fixture.ship(6..=10, 1).await;
    let third = fixture.ship(11..=15, 1).await;

    let extended = listed.with_reported_uploads(&uploads(&[&first, &second, &third]), &shipped(15)).unwrap();
    assert_eq!(extended.timelines[0].segments.len(), 3);
    fixture.read(&extended.timelines[0], 1..=15).await.unwrap();

    assert!(listed.with_reported_uploads(&uploads(&[&third]), &shipped(15)).is_none());
    assert!(listed.with_reported_uploads(&uploads(&[&second]), &shipped(15)).is_none());

    let much_later = fixture.ship(16..=100, 1).await;
    assert_eq!(uploads(&[&third, &much_later]), uploads(&[&much_later]));
}

#[tokio::test]
async fn spot_check_notices_a_deleted_segment_that_was_never_listed() {
    let fixture = Fixture::with_segment(1..=5).await;
    let (mut record, catalog) = aged(&fixture.timeline(&[]).await, 0);
    let mut sample = SpotCheckSample::from_catalog(&catalog, &record);
    let name = fixture.ship(6..=10, 1).await;
    record.shipped = Shipped { recent: uploads(&[&name]), ..shipped(10) };
    sample.choose(0, &record);

    assert_eq!(fixture.archive.spot_check(&sample.choose(1, &record)).await.unwrap(), SpotCheckResult::Nothing);
    std::fs::remove_file(fixture.dir.path().join(name)).unwrap();
    assert_eq!(fixture.archive.spot_check(&sample.choose(2, &record)).await.unwrap(), SpotCheckResult::Deletion);
}

#[tokio::test]
async fn routine_merge_leaves_the_newest_segments() {
    let fixture = Fixture::with(&[1..=10, 11..=100, 101..=150]).await;
    let (record, catalog) = aged(&fixture.timeline(&[0]).await, 0);
    let left = |now| plan::without_newest_segments(&record, &catalog, time(now)).timelines[0].segments.len();
    assert_eq!([150, 200, 300].map(left), [1, 2, 3]);
}

#[tokio::test]
async fn unreadable_end_is_a_gap_and_not_the_latest_moment() {
    let fixture = Fixture::with_segment(1..=10).await;
    let last = fixture.ship(11..=20, 1).await;
    let mut timeline = fixture.timeline(&[2]).await;
    timeline.mark_unreadable(&[last].into());

    let gaps = aged(&timeline, 0).0.gaps();
    assert_eq!((gaps[0].from.index, gaps[0].to.index), (10, 20));
}

#[tokio::test]
async fn cold_objects_expire_but_those_of_the_window_stay() {
    // Each day has one entry and a base. Only those of the last day are readable.
    let fixture = Fixture::with(&[]).await;
    for day in 1..=8 {
        fixture.ship_at(day..=day, 1, time(day * DAY)).await;
    }
    let mut timeline = fixture.timeline(&[8]).await;
    let base = |day: u64| Object { name: format!("cold-{day}"), modified_at: time(day * DAY), ..Object::default() };
    timeline.unreadable = timeline.segments.drain(..7).map(|one| one.object).chain((1..=7).map(base)).collect();

    let (record, catalog) = aged(&timeline, 5);
    let times: Vec<_> = deleted(&record, &catalog, 1000 * DAY).iter().map(|object| object.modified_at).collect();
    assert_eq!(times, [1, 2, 1, 2].map(|day| time(day * DAY)));

    timeline.bases.clear();
    let (record, catalog) = aged(&timeline, 5);
    assert_eq!(deleted(&record, &catalog, 1000 * DAY), []);
}
