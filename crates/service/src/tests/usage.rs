//! Tests the usage and cost of instances, and the handling of expired ones.

use cetcd_api::actions::{DescribeEtcdUsage, DescribeEtcdUsageRequest, ModifyEtcdSettings, ModifyEtcdSettingsRequest};
use cetcd_core::base::running_time::RunningTime;
use cetcd_core::recorded::{
    backup::{Contents, Snapshot, SnapshotState},
    usage::{Amounts, usage_by_day},
};
use cetcd_store::usage::{MeteredInstance, ops_to_add_usage};
use jiff::SignedDuration;

use super::*;

const DAY: i64 = 24 * 3600;

fn usage(from: &str, to: &str) -> DescribeEtcdUsageRequest {
    DescribeEtcdUsageRequest { from: Some(from.to_owned()), to: Some(to.to_owned()), ..Default::default() }
}

async fn used(bench: &Bench, id: &InstanceId, account: &str) {
    let held = Amounts { members: 3, disk_gb: 60, ..Amounts::default() };
    let (from, until) = ("2023-11-30T12:00:00Z".parse().unwrap(), "2023-12-01T06:00:00Z".parse().unwrap());
    let holder = MeteredInstance { account: account.to_owned(), region: REGION.to_owned(), name: "orders".to_owned() };
    let writes =
        ops_to_add_usage(bench.store.as_ref(), id, &holder, &usage_by_day(held, from, until), until).await.unwrap();
    bench.write(writes.into_iter().fold(Txn::new(), Txn::then)).await;
}

#[tokio::test]
async fn usage_is_reported_by_day_and_instance_with_its_sum_and_cost() {
    let mut bench = Bench::new().await;
    bench.service.charging.prices.currency = "CNY".to_owned();
    bench.service.charging.prices.member = 0.5;
    let id = bench.made().await;
    used(&bench, &id, ACCOUNT).await;
    used(&bench, &InstanceId::parse("etcd-0thers00").unwrap(), "100000000002").await;
    let answer = bench.ask::<DescribeEtcdUsage>(usage("2023-11-01", "2023-12-31")).await.unwrap();
    let rows = answer.usage.unwrap();
    let found: Vec<_> = rows.iter().map(|row| (row.date.as_str(), row.member_hours, row.cost)).collect();
    assert_eq!(found, [("2023-11-30", 36.0, Some(18.0)), ("2023-12-01", 18.0, Some(9.0))]);
    assert_eq!((answer.total.disk_hours, answer.total.cost, answer.total_count), (1080.0, Some(27.0), 2));
    let one_day = bench.ask::<DescribeEtcdUsage>(usage("2023-12-01", "2023-12-01")).await.unwrap();
    assert_eq!(one_day.total.cost, Some(9.0));
}

#[tokio::test]
async fn a_time_that_ends_before_it_begins_or_is_too_long_is_refused() {
    let bench = Bench::new().await;
    for (from, to) in [("2023-12-02", "2023-12-01"), ("2021-01-01", "2023-01-01"), ("yesterday!", "2023-12-01")] {
        refusal(bench.ask::<DescribeEtcdUsage>(usage(from, to)).await, Code::InvalidParameterValue);
    }
}

/// An expired instance that has refused clients since the returned time.
async fn isolated() -> (Bench, InstanceId, Timestamp) {
    let (mut bench, id) = settled().await;
    bench.service.charging.keep = SignedDuration::from_hours(24);
    let since = context().now;
    bench.set_status(&id, &isolated_status(since, RunningTime(0))).await;
    (bench, id, since)
}

fn isolated_status(since: Timestamp, running_since: RunningTime) -> Status {
    let isolated_running_since = Some(running_since);
    Status { isolated_since: Some(since), isolated_running_since, cluster_id: Some(1), ..running(3) }
}

fn later(since: Timestamp, seconds: i64) -> Timestamp {
    since + SignedDuration::from_secs(seconds)
}

#[tokio::test]
async fn an_instance_that_is_not_paid_for_is_deleted_late_and_only_after_a_last_backup() {
    let (bench, id, since) = isolated().await;
    let is_deleted = || bench.service.view.instance(&id).unwrap().value.spec.requests.deleting;
    bench.service.process_expired_instances(later(since, 2 * DAY)).await;
    let asked: Vec<_> = bench.service.view.snapshots_of(&id);
    assert_eq!((asked.len(), asked[0].state, is_deleted()), (1, SnapshotState::Pending, false));
    bench.service.process_expired_instances(later(since, 2 * DAY)).await;
    assert_eq!((bench.service.view.snapshots_of(&id).len(), is_deleted()), (1, false), "it waits for the one");

    let mut last = Snapshot::clone(&asked[0]);
    last.begin_attempt(later(since, 60));
    let contents = Contents {
        version: EtcdVersion::new(3, 5, 16),
        cluster_id: 1,
        revision: 1,
        keys: 1,
        bytes: 1,
        stored_bytes: 1,
        sha256: String::new(),
        position: None,
    };
    last.succeed(contents, later(since, 61));
    bench.write(Txn::new().then(records::put_snapshot(&last))).await;
    bench.service.process_expired_instances(later(since, DAY - 1)).await;
    assert!(!is_deleted(), "its time is not over");
    bench.set_status(&id, &isolated_status(since, bench.service.clock.running_time())).await;
    bench.service.process_expired_instances(later(since, 30 * DAY)).await;
    assert!(!is_deleted(), "only the clock says that its time is over");
    bench.set_status(&id, &isolated_status(since, RunningTime(0))).await;
    bench.service.process_expired_instances(later(since, DAY)).await;
    assert!(is_deleted());
}

#[tokio::test]
async fn expired_instance_outlives_a_damaged_last_backup_and_gets_another() {
    let (mut bench, id, since) = isolated().await;
    let now = later(since, 2 * DAY);
    bench.service.process_expired_instances(now).await;
    let mut last = Snapshot::clone(&bench.service.view.snapshots_of(&id)[0]);
    last.state = SnapshotState::Done;
    bench.write(Txn::new().then(records::put_snapshot(&last))).await;
    bench.service.storage = Arc::new(Storage { damaged: vec![last.name.clone()], ..Storage::default() });
    bench.service.process_expired_instances(now).await;
    assert!(!bench.instance(&id).await.spec.requests.deleting);

    last.record_damage("it is damaged".to_owned(), now);
    bench.write(Txn::new().then(records::put_snapshot(&last))).await;
    bench.service.process_expired_instances(now).await;
    assert!(!bench.instance(&id).await.spec.requests.deleting);
    assert!(bench.service.view.snapshots_of(&id).iter().any(|one| one.is_unfinished()));
}

#[tokio::test]
async fn nothing_is_changed_of_an_instance_that_is_not_paid_for() {
    let (bench, id, _) = isolated().await;
    let larger = ModifyEtcdSettingsRequest { instance_id: id.to_string(), disk_size: Some(40), ..Default::default() };
    let refused = refusal(bench.ask::<ModifyEtcdSettings>(larger).await, Code::OperationDenied);
    assert!(refused.contains("RenewEtcdInstance"), "{refused}");
}

#[tokio::test]
async fn expired_instance_is_left_alone_while_paused() {
    let (bench, id, since) = isolated().await;
    let mut instance = bench.instance(&id).await;
    instance.spec.meta.pause = Some(cetcd_core::desired::operation::Pause { since, note: String::new() });
    bench.write(Txn::new().then(records::put_instance(&instance))).await;
    let before = bench.everything().await;
    bench.service.process_expired_instances(later(since, 2 * DAY)).await;
    assert_eq!(bench.everything().await, before);
}
