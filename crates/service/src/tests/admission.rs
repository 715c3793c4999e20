//! Requests that meet an open task, and the commands that the status suggests.

use cetcd_api::actions::{
    DescribeEtcdHealth, DescribeEtcdHealthRequest, DescribeEtcdHealthSummary, DescribeEtcdHealthSummaryRequest,
    DescribeEtcdTaskSteps, DescribeEtcdTaskStepsRequest, ModifyEtcdAttribute, ModifyEtcdAttributeRequest,
    ModifyEtcdSettings, ModifyEtcdSettingsRequest, RecoverEtcdInstance, RecoverEtcdInstanceRequest, ResizeEtcdInstance,
    ResizeEtcdInstanceRequest, RestoreEtcdSnapshot, RestoreEtcdSnapshotRequest, RotateEtcdCredentials,
    RotateEtcdCredentialsRequest,
};
use cetcd_core::{
    desired::task::TaskKind,
    recorded::{
        recovery::{QuorumLoss, QuorumState, Survivor},
        status::{Halt, Lack, RestoreState, Restored, Restoring},
    },
    report::{
        condition::{self, ConditionKind},
        reason::Fact,
    },
};

use super::{
    restore::{backed_up, without_quorum},
    *,
};

async fn restore(bench: &Bench, id: &InstanceId) -> Result<(), Error> {
    let request = RestoreEtcdSnapshotRequest {
        instance_id: id.to_string(),
        snapshot_name: Some("s".to_owned()),
        ..Default::default()
    };
    bench.ask::<RestoreEtcdSnapshot>(request).await.map(drop)
}

async fn resize(bench: &Bench, id: &InstanceId) -> Result<(), Error> {
    bench.ask::<ResizeEtcdInstance>(ResizeEtcdInstanceRequest { instance_id: id.to_string(), size: 5 }).await.map(drop)
}

async fn enable_auth(bench: &Bench, id: &InstanceId) -> Result<(), Error> {
    let (enable_auth, password) = (Some(true), Some("by-hand".to_owned()));
    let request =
        ModifyEtcdAttributeRequest { instance_id: id.to_string(), enable_auth, password, ..Default::default() };
    bench.ask::<ModifyEtcdAttribute>(request).await.map(drop)
}

/// Restores, and returns the reason with which the open task ended.
async fn restore_instead(bench: &Bench, id: &InstanceId) -> Fact {
    let open = bench.service.open_change_task(id).unwrap();
    restore(bench, id).await.unwrap();
    assert_eq!(bench.service.open_change_task(id).unwrap().kind, TaskKind::RestoreRemoteSnapshot);
    let ended = bench.service.view.task(&open.id).unwrap();
    assert!(!ended.is_open());
    ended.steps[0].failure.facts()[0].clone()
}

fn failing(mut status: Status, kind: ConditionKind, fact: Fact) -> Status {
    condition::set(&mut status.conditions, kind, false, fact, at(5));
    status
}

async fn next_command(bench: &Bench, id: &InstanceId) -> String {
    let request = DescribeEtcdHealthSummaryRequest { instance_ids: Some(vec![id.to_string()]) };
    bench.ask::<DescribeEtcdHealthSummary>(request).await.unwrap().instances.unwrap().remove(0).next_command
}

#[tokio::test]
async fn restore_ends_a_resize_and_keeps_its_size() {
    let (bench, id, _) = backed_up().await;
    resize(&bench, &id).await.unwrap();
    assert_eq!(restore_instead(&bench, &id).await, Fact::OvertakenByRestore);
    assert_eq!(bench.instance(&id).await.spec.cluster.size, 5);
    assert_eq!(restore_instead(&bench, &id).await, Fact::OvertakenByAnotherRestore);
}

#[tokio::test]
async fn restore_ends_a_rotation_and_keeps_its_request() {
    let (bench, id, _) = backed_up().await;
    let request = RotateEtcdCredentialsRequest { instance_id: id.to_string(), ..Default::default() };
    bench.ask::<RotateEtcdCredentials>(request).await.unwrap();
    assert_eq!(restore_instead(&bench, &id).await, Fact::OvertakenByRestore);
    assert_eq!(bench.instance(&id).await.spec.requests.credentials.rotations, 1);
}

#[tokio::test]
async fn restore_withdraws_a_resize_that_cannot_place_members() {
    let (bench, id, _) = backed_up().await;
    let size = bench.instance(&id).await.spec.cluster.size;
    resize(&bench, &id).await.unwrap();
    let mut task = Task::clone(&bench.service.open_change_task(&id).unwrap());
    task.set_step_failure("the subnet has no free address left", at(9));
    bench.write(Txn::new().then(records::put_task(&task))).await;
    assert_eq!(restore_instead(&bench, &id).await, Fact::WithdrawnForRecovery);
    assert_eq!(bench.instance(&id).await.spec.cluster.size, size);
}

#[tokio::test]
async fn restore_withdraws_a_configuration_change() {
    let (bench, id, _) = backed_up().await;
    let request = ModifyEtcdSettingsRequest { instance_id: id.to_string(), disk_size: Some(40), ..Default::default() };
    bench.ask::<ModifyEtcdSettings>(request).await.unwrap();
    assert_eq!(restore_instead(&bench, &id).await, Fact::WithdrawnForRecovery);
    assert_eq!(bench.instance(&id).await.spec.cluster.disk_size_gb, 40, "a volume cannot shrink");
}

#[tokio::test]
async fn recovery_does_not_interrupt_a_restore_that_replaces_data() {
    let (bench, id, _) = backed_up().await;
    restore(&bench, &id).await.unwrap();
    let wanted = bench.instance(&id).await.spec.requests.restore.unwrap();
    let committed = RestoreState::UnderWay(Restoring { id: wanted.id, committed: true, ..Restoring::default() });
    bench.set_status(&id, &Status { cluster_id: Some(7), restore: committed, ..running(3) }).await;
    let request =
        RecoverEtcdInstanceRequest { instance_id: id.to_string(), dry_run: Some(false), ..Default::default() };
    let text = refusal(bench.ask::<RecoverEtcdInstance>(request).await, Code::OperationDenied);
    assert!(text.contains(&format!("cetcd snapshot restore {id} --at latest --replace")), "{text}");
}

#[tokio::test]
async fn pause_is_refused_from_the_commit_until_the_endpoint_reopens() {
    let (bench, id, _) = backed_up().await;
    restore(&bench, &id).await.unwrap();
    let wanted = bench.instance(&id).await.spec.requests.restore.unwrap().id;
    let begun = |committed| Status {
        restore: RestoreState::UnderWay(Restoring { id: wanted.clone(), committed, ..Restoring::default() }),
        ..running(3)
    };
    let checked = Status {
        restored: Some(Restored { id: wanted.clone(), at: at(1), left_behind: Vec::new(), is_recovery: false }),
        ..running(3)
    };
    let closed = failing(checked.clone(), ConditionKind::EndpointServing, Fact::EndpointClosed);
    let send = |action: &'static str| external::send(&bench, &id, action, serde_json::json!({}));
    for (status, is_accepted) in [(begun(false), true), (begun(true), false), (closed, false), (checked, true)] {
        bench.set_status(&id, &status).await;
        assert_eq!(send("PauseEtcdInstance").await.is_ok(), is_accepted, "{status:?}");
        send("ResumeEtcdInstance").await.unwrap();
    }
}

#[tokio::test]
async fn password_with_enable_auth_joins_a_task_that_awaits_it() {
    for is_restore in [false, true] {
        let (bench, id, _) = backed_up().await;
        if is_restore { restore(&bench, &id).await } else { resize(&bench, &id).await }.unwrap();
        let open = bench.service.open_change_task(&id).unwrap();
        refusal(enable_auth(&bench, &id).await, Code::OperationDenied);
        bench.set_status(&id, &failing(running(3), ConditionKind::Reconciled, Fact::AwaitsRootPassword)).await;
        assert_eq!(next_command(&bench, &id).await, format!("cetcd auth password {id}"));
        enable_auth(&bench, &id).await.unwrap();
        let instance = bench.instance(&id).await;
        assert_eq!((instance.generation, instance.spec.cluster.auth.enabled), (open.generation, Some(true)));
        assert_eq!(bench.service.open_change_task(&id).unwrap().id, open.id);
    }
}

#[tokio::test]
async fn enable_auth_joins_a_task_if_auth_is_on_already() {
    let (bench, id) = settled().await;
    resize(&bench, &id).await.unwrap();
    *bench.clusters.auth.lock().unwrap() = Some(true);
    enable_auth(&bench, &id).await.unwrap();
    assert_eq!(bench.service.open_change_task(&id).unwrap().kind, TaskKind::ResizeInstance);
}

#[tokio::test]
async fn without_survivor_status_suggests_restore_or_delete() {
    let lost = failing(without_quorum(vec![]), ConditionKind::Quorum, Fact::AllDataMissing);
    let (bench, id) = settled().await;
    bench.set_status(&id, &lost).await;
    assert_eq!(next_command(&bench, &id).await, format!("cetcd delete {id}"));

    let (bench, id, _) = backed_up().await;
    bench.set_status(&id, &lost).await;
    let command = format!("cetcd snapshot restore {id} --at latest --replace");
    assert_eq!(next_command(&bench, &id).await, command);
    let health = bench.ask::<DescribeEtcdHealth>(DescribeEtcdHealthRequest { instance_id: id.to_string() }).await;
    let quorum = health.unwrap().conditions.unwrap().into_iter().find(|one| one.kind == "Quorum").unwrap();
    assert!(quorum.advice.contains(&command) && !quorum.advice.contains("cetcd recover"), "{}", quorum.advice);
}

#[tokio::test]
async fn failed_restore_names_the_restore_that_is_needed_now() {
    let (bench, id, _) = backed_up().await;
    restore(&bench, &id).await.unwrap();
    let mut task = cetcd_core::Task::clone(&bench.service.open_change_task(&id).unwrap());
    task.state = cetcd_core::desired::task::TaskState::Failed;
    let txn = cetcd_store::Txn::new().then(cetcd_store::records::put_task(&task));
    assert!(bench.service.commit(txn).await.unwrap());
    let reason = Fact::RestoreLeftNoData { error: "it is damaged".to_owned(), id: id.to_string() }.into();
    let halt = Some(Halt { generation: task.generation, lacks: Lack::Data, reason });
    bench.set_status(&id, &Status { halt, ..running(3) }).await;
    let steps = bench.ask::<DescribeEtcdTaskSteps>(DescribeEtcdTaskStepsRequest { task_id: task.id }).await;
    let latest = cetcd_api::structures::EtcdRestoreStep { in_place: true, ..Default::default() };
    assert_eq!(steps.unwrap().restore, Some(latest));
}

#[tokio::test]
async fn slow_cluster_with_a_leader_is_not_told_to_recover() {
    for (voters, reachable, led, command) in [(1, 1, true, "slow"), (3, 2, true, "slow"), (3, 1, false, "logs")] {
        let mut status = failing(without_quorum(vec![]), ConditionKind::Quorum, Fact::LastWritesMayBeMissing);
        let survivors = (0..reachable).map(|ordinal| Survivor { ordinal, led, ..Survivor::default() }).collect();
        let loss = status.quorum.loss().expect("the fixture has lost quorum").clone();
        status.quorum = QuorumState::Lost(QuorumLoss { voters, survivors, lost: Vec::new(), ..loss });
        let (bench, id) = settled().await;
        bench.set_status(&id, &status).await;
        assert_eq!(next_command(&bench, &id).await, format!("cetcd {command} {id}"));
    }
}

#[tokio::test]
async fn halted_instance_accepts_a_restore_but_no_change() {
    let (bench, id, _) = backed_up().await;
    let reason = Fact::RestoreLeftNoData { error: "it is damaged".to_owned(), id: id.to_string() }.into();
    let halt = Some(Halt { generation: 1, lacks: Lack::Data, reason });
    bench.set_status(&id, &Status { halt, ..running(3) }).await;
    assert!(refusal(resize(&bench, &id).await, Code::OperationDenied).contains("--at latest --replace"));
    restore(&bench, &id).await.unwrap();
}
