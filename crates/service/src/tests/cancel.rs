//! Tests the cancellation of tasks.

use cetcd_api::{
    Code,
    actions::{
        CancelEtcdTask, CancelEtcdTaskRequest, ModifyEtcdAttribute, ModifyEtcdAttributeRequest, ResizeEtcdInstance,
        ResizeEtcdInstanceRequest, RestoreEtcdSnapshot, RestoreEtcdSnapshotRequest, UpgradeEtcdInstance,
        UpgradeEtcdInstanceRequest,
    },
};
use cetcd_core::{
    desired::{
        instance::{ClusterSpec, MonitorSettings, Spec},
        task::{TaskKind, TaskState},
    },
    recorded::status::{FailedUpgrade, RestoreState, Restoring, UpgradeState},
};

use super::*;

/// The ID of the only open task that changes the instance.
fn open_task(bench: &Bench, id: &InstanceId) -> String {
    let tasks = bench.service.view.tasks_of_instance(id);
    let open: Vec<_> =
        tasks.iter().filter(|task| task.state == TaskState::Process && task.kind.changes_instance()).collect();
    assert_eq!(open.len(), 1);
    open[0].id.clone()
}

async fn cancel(bench: &Bench, task_id: &str) -> Result<String, Error> {
    let request = CancelEtcdTaskRequest { task_id: task_id.to_owned() };
    Ok(bench.ask::<CancelEtcdTask>(request).await?.task_id)
}

#[tokio::test]
async fn a_change_that_is_cancelled_leads_back_by_a_task_of_its_own() {
    let (bench, id) = settled().await;
    let resize = ResizeEtcdInstanceRequest { instance_id: id.to_string(), size: 5 };
    bench.ask::<ResizeEtcdInstance>(resize).await.unwrap();
    let name = ModifyEtcdAttributeRequest {
        instance_id: id.to_string(),
        name: Some("renamed meanwhile".to_owned()),
        ..Default::default()
    };
    bench.ask::<ModifyEtcdAttribute>(name).await.unwrap();
    let task = open_task(&bench, &id);
    let back = cancel(&bench, &task).await.unwrap();
    let instance = bench.instance(&id).await;
    assert_eq!(
        (instance.spec.cluster.size, instance.spec.meta.name.as_str(), instance.generation),
        (3, "renamed meanwhile", 3)
    );
    assert_eq!(open_task(&bench, &id), back);
    assert_eq!(bench.service.view.task(&task).unwrap().state, TaskState::Failed);
    refusal(cancel(&bench, &task).await, Code::OperationDenied);
    refusal(cancel(&bench, &back).await, Code::OperationDenied);
    refusal(cancel(&bench, "no-such-task").await, Code::ResourceNotFound);
}

#[tokio::test]
async fn the_disk_size_can_go_back_only_until_a_claim_has_grown() {
    use cetcd_api::actions::{ModifyEtcdSettings, ModifyEtcdSettingsRequest};
    for volume_gb in [20, 40] {
        let (bench, id) = settled().await;
        let ask = |size| {
            let request =
                ModifyEtcdSettingsRequest { instance_id: id.to_string(), disk_size: Some(size), ..Default::default() };
            bench.ask::<ModifyEtcdSettings>(request)
        };
        ask(40).await.unwrap();
        let mut status = running(3);
        status.objects.volume_gb = Some(volume_gb);
        bench.set_status(&id, &status).await;
        cancel(&bench, &open_task(&bench, &id)).await.unwrap();
        assert_eq!(bench.instance(&id).await.spec.cluster.disk_size_gb, volume_gb);
        assert!(refusal(ask(19).await, Code::OperationDenied).contains(&format!("{volume_gb} GB")));
    }
}

#[tokio::test]
async fn a_creation_and_an_upgrade_that_has_begun_are_not_cancelled() {
    let bench = Bench::new().await;
    let id = bench.made().await;
    let text = refusal(cancel(&bench, &open_task(&bench, &id)).await, Code::OperationDenied);
    assert!(text.contains("DeleteEtcdInstance"), "{text}");

    let (bench, id) = settled().await;
    let older = bench.instance(&id).await;
    let older = Instance {
        spec: Spec {
            cluster: ClusterSpec { version: EtcdVersion::new(3, 4, 23), ..older.spec.cluster.clone() },
            ..older.spec.clone()
        },
        ..older
    };
    bench.write(Txn::new().then(records::put_instance(&older))).await;
    let request = UpgradeEtcdInstanceRequest {
        instance_id: id.to_string(),
        etcd_version: "v3.5.16".to_owned(),
        ..Default::default()
    };
    bench.ask::<UpgradeEtcdInstance>(request).await.unwrap();
    // Members run the new version already.
    refusal(cancel(&bench, &open_task(&bench, &id)).await, Code::OperationDenied);
}

/// Requests etcd's authentication with a password, and returns the task.
async fn enable_auth(bench: &Bench, id: &InstanceId, password: &str) -> String {
    let request = ModifyEtcdAttributeRequest {
        instance_id: id.to_string(),
        enable_auth: Some(true),
        password: Some(password.to_owned()),
        ..Default::default()
    };
    bench.ask::<ModifyEtcdAttribute>(request).await.unwrap();
    open_task(bench, id)
}

#[tokio::test]
async fn a_password_that_the_cluster_refuses_is_reverted_however_many_were_tried() {
    let (bench, id) = settled().await;
    for password in ["wrong-wrong", "wrong-again"] {
        let task = enable_auth(&bench, &id, password).await;
        let mut task = Task::clone(&bench.service.view.task(&task).unwrap());
        task.advance(0, at(3));
        task.set_step_failure("root's password is another", at(3));
        bench.write(Txn::new().then(records::put_task(&task))).await;
    }
    cancel(&bench, &open_task(&bench, &id)).await.unwrap();
    assert!(!bench.instance(&id).await.spec.cluster.auth.is_managed());
}

#[tokio::test]
async fn authentication_that_was_changed_already_is_not_called_reverted() {
    let (bench, id) = settled().await;
    let task = enable_auth(&bench, &id, "hunter2-hunter2").await;
    let auth_settled_for = bench.instance(&id).await.generation;
    bench.set_status(&id, &Status { auth_settled_for, ..running(3) }).await;
    let text = refusal(cancel(&bench, &task).await, Code::OperationDenied);
    assert!(text.contains("DisableEtcdAuth"), "{text}");
}

#[tokio::test]
async fn an_upgrade_that_follows_one_that_was_abandoned_goes_back_to_what_runs() {
    let (bench, id) = settled().await;
    let mut instance = bench.instance(&id).await;
    let runs = EtcdVersion::new(3, 4, 23);
    (instance.spec.cluster.version, instance.spec.requests.upgrades) = (EtcdVersion::new(3, 5, 16), 1);
    bench.write(Txn::new().then(records::put_instance(&instance))).await;
    let failed = FailedUpgrade {
        upgrade: 1,
        version: instance.spec.cluster.version.clone(),
        back_to: Some(runs.clone()),
        reason: "".into(),
        at: at(1),
        is_healed: false,
    };
    let mut status = running(3);
    for member in &mut status.members {
        member.run.version = runs.clone();
    }
    bench.set_status(&id, &Status { upgrade: UpgradeState::Abandoned(failed), ..status }).await;
    let request = UpgradeEtcdInstanceRequest {
        instance_id: id.to_string(),
        etcd_version: "v3.5.16".to_owned(),
        ..Default::default()
    };
    bench.ask::<UpgradeEtcdInstance>(request).await.unwrap();
    cancel(&bench, &open_task(&bench, &id)).await.unwrap();
    assert_eq!(bench.instance(&id).await.spec.cluster.version, runs);
}

#[tokio::test]
async fn a_prometheus_that_watched_an_instance_and_is_gone_does_not_come_back_with_a_change_that_is_cancelled() {
    let (bench, id) = settled().await;
    let mut instance = bench.instance(&id).await;
    instance.spec.cluster.monitor = Some(MonitorSettings { prometheus: Some("prom-a1b2c3d4".to_owned()) });
    let before = instance.spec.clone();
    (instance.spec.cluster.monitor, instance.generation) = (None, 2);
    let task =
        Task::start("moved".to_owned(), TaskKind::ModifyConfiguration, &instance, at(2)).with_previous_spec(&before);
    bench.write(Txn::new().then(records::put_instance(&instance)).then(records::put_task(&task))).await;
    cancel(&bench, &task.id).await.unwrap();
    assert_eq!(bench.instance(&id).await.spec.cluster.monitor, None);
}

#[tokio::test]
async fn restore_can_be_cancelled_until_it_is_committed() {
    let (bench, id) = settled().await;
    let status = Status { cluster_id: Some(7), ..running(3) };
    bench.set_status(&id, &status).await;
    super::snapshots::taken(&bench, &id, "s").await;
    let (instance_id, snapshot_name) = (id.to_string(), "s".to_owned());
    let request = RestoreEtcdSnapshotRequest { instance_id, snapshot_name: Some(snapshot_name), ..Default::default() };
    bench.ask::<RestoreEtcdSnapshot>(request).await.unwrap();
    let (task, restore) = (open_task(&bench, &id), bench.instance(&id).await.spec.requests.restore.unwrap());
    let begun = |committed| {
        let restoring = Restoring { id: restore.id.clone(), committed, ..Restoring::default() };
        Status { restore: RestoreState::UnderWay(restoring), ..status.clone() }
    };

    bench.set_status(&id, &begun(true)).await;
    refusal(cancel(&bench, &task).await, Code::OperationDenied);
    assert_eq!(open_task(&bench, &id), task);

    bench.set_status(&id, &begun(false)).await;
    let back = cancel(&bench, &task).await.unwrap();
    assert_eq!(open_task(&bench, &id), back);
    assert_eq!(bench.instance(&id).await.spec.requests.restore, None);
}
