//! HibernateEtcdInstance and WakeEtcdInstance, and other requests during a hibernation.

use cetcd_core::{
    desired::task::TaskKind,
    recorded::{
        backup::{Contents, Origin},
        hibernation::{Hibernation, Stage},
    },
};
use serde_json::{Value, json};

use super::*;

const HIBERNATE: &str = "HibernateEtcdInstance";
const WAKE: &str = "WakeEtcdInstance";

async fn ask(bench: &Bench, id: &InstanceId, action: &str, more: Value) -> Result<Value, Error> {
    authorize::call_with(bench, &context(), cetcd_api::find(action).unwrap(), id, &more).await
}

fn open_task(bench: &Bench, id: &InstanceId) -> Arc<Task> {
    bench.service.open_change_task(id).unwrap()
}

/// The status of an instance whose members stopped at revision 7.
fn asleep() -> Status {
    Status {
        phase: Phase::Updating,
        observed_generation: 2,
        cluster_id: Some(1),
        hibernation: Some(Hibernation { stage: Stage::Asleep, since: at(2) }),
        final_backup: Some("final".to_owned()),
        final_revision: Some(7),
        conditions: vec![Condition::new(ConditionKind::HibernatedDataPresent, true, "", at(2))],
        ..running(3)
    }
}

async fn hibernated() -> (Bench, InstanceId) {
    let (bench, id) = settled().await;
    ask(&bench, &id, HIBERNATE, json!({})).await.unwrap();
    let mut task = Task::clone(&open_task(&bench, &id));
    task.advance(task.steps.len(), at(2));
    bench.write(Txn::new().then(records::put_task(&task)).then(records::put_status(&id, &asleep()))).await;
    (bench, id)
}

async fn store_final_backup(bench: &Bench, id: &InstanceId, revision: i64) {
    let (name, object) = ("final".to_owned(), "snap-final".to_owned());
    let mut snapshot = Snapshot::new_pending(&bench.instance(id).await, name, Origin::BeforeHibernation, at(1), object);
    let (version, sha256) = (EtcdVersion::new(3, 5, 16), String::new());
    snapshot.succeed(
        Contents { version, cluster_id: 1, revision, keys: 1, bytes: 1, stored_bytes: 1, position: None, sha256 },
        at(1),
    );
    bench.write(Txn::new().then(records::put_snapshot(&snapshot))).await;
}

#[tokio::test]
async fn repeated_requests_change_nothing() {
    let (bench, id) = hibernated().await;
    let before = bench.everything().await;
    for skip_backup in [false, true] {
        ask(&bench, &id, HIBERNATE, json!({ "SkipBackup": skip_backup })).await.unwrap();
    }
    assert_eq!(bench.everything().await, before);
    ask(&bench, &id, WAKE, json!({})).await.unwrap();
    let before = bench.everything().await;
    ask(&bench, &id, WAKE, json!({})).await.unwrap();
    assert_eq!(bench.everything().await, before);
}

#[tokio::test]
async fn each_request_replaces_the_other_and_cancel_reverses_it() {
    let (bench, id) = settled().await;
    ask(&bench, &id, HIBERNATE, json!({})).await.unwrap();
    assert_eq!(open_task(&bench, &id).steps.len(), 2);
    ask(&bench, &id, HIBERNATE, json!({ "SkipBackup": true })).await.unwrap();
    assert_eq!(open_task(&bench, &id).steps.len(), 1, "there is no backup step");
    ask(&bench, &id, WAKE, json!({})).await.unwrap();
    for kind in [TaskKind::HibernateInstance, TaskKind::WakeInstance] {
        ask(&bench, &id, "CancelEtcdTask", json!({ "TaskID": open_task(&bench, &id).id })).await.unwrap();
        assert_eq!(open_task(&bench, &id).kind, kind);
        let request = bench.instance(&id).await.spec.cluster.hibernate;
        assert_eq!(request.map(|request| request.skip_backup), (kind == TaskKind::HibernateInstance).then_some(true));
    }
}

#[tokio::test]
async fn unhealthy_or_busy_instance_does_not_hibernate() {
    let (bench, id) = settled().await;
    bench.set_status(&id, &Status { conditions: Vec::new(), ..running(3) }).await;
    let text = refusal(ask(&bench, &id, HIBERNATE, json!({})).await, Code::OperationDenied);
    assert!(text.contains("is not healthy"), "{text}");
    ask(&bench, &id, "RestartEtcdMembers", json!({})).await.unwrap();
    let text = refusal(ask(&bench, &id, HIBERNATE, json!({})).await, Code::OperationDenied);
    assert!(text.contains("restart_members"), "{text}");
}

#[tokio::test]
async fn changes_and_data_reads_are_refused_with_the_wake_command() {
    let (bench, id) = hibernated().await;
    for (action, more) in [
        ("ResizeEtcdInstance", json!({ "Size": 5 })),
        ("RestartEtcdMembers", json!({})),
        ("RotateEtcdCredentials", json!({})),
        ("RecoverEtcdInstance", json!({ "DryRun": false })),
        ("CreateEtcdSnapshot", json!({})),
        ("DescribeEtcdUsers", json!({})),
    ] {
        let text = refusal(ask(&bench, &id, action, more).await, Code::OperationDenied);
        assert!(text.contains(&format!("cetcd wake {id}")), "{action}: {text}");
    }
    ask(&bench, &id, "EnableEtcdInstanceDeletionProtection", json!({})).await.unwrap();
}

#[tokio::test]
async fn hibernated_instance_is_neither_healthy_nor_failing() {
    let (bench, id) = hibernated().await;
    let health =
        bench.ask::<actions::DescribeEtcdHealth>(actions::DescribeEtcdHealthRequest { instance_id: id.to_string() });
    let health = health.await.unwrap();
    assert_eq!((health.healthy, health.hibernation.as_deref()), (false, Some("hibernated")));
    let conditions = health.conditions.unwrap();
    assert!(conditions.iter().all(|one| one.holds && one.kind != "BackupsRecent"), "{conditions:?}");
}

#[tokio::test]
async fn only_discard_data_skips_the_check_of_the_final_backup() {
    let (bench, id) = hibernated().await;
    store_final_backup(&bench, &id, 7).await;
    ask(&bench, &id, "DeleteEtcdInstance", json!({ "SkipBackup": true })).await.unwrap();
    assert!(bench.instance(&id).await.spec.requests.pending_deletion().is_some());

    ask(&bench, &id, "DeleteEtcdInstance", json!({ "DiscardData": true })).await.unwrap();
    let requests = bench.instance(&id).await.spec.requests;
    assert!(requests.deleting && requests.deletion.is_none());
    assert_eq!(open_task(&bench, &id).kind, TaskKind::DeleteInstance);
}

#[tokio::test]
async fn expiry_wakes_the_instance_for_its_last_backup() {
    let (mut bench, id) = hibernated().await;
    let (since, keep) = (context().now, jiff::SignedDuration::from_hours(24));
    bench.service.charging.keep = keep;
    let isolated_running_since = Some(cetcd_core::base::running_time::RunningTime(0));
    bench.set_status(&id, &Status { isolated_since: Some(since), isolated_running_since, ..asleep() }).await;
    bench.service.process_expired_instances(since + keep / 2).await;
    assert!(bench.service.open_change_task(&id).is_none());
    bench.service.process_expired_instances(since + keep).await;
    assert_eq!(open_task(&bench, &id).kind, TaskKind::WakeInstance);
}
