//! The requests of a migration, and those that it suspends.

use cetcd_api::Target;
use cetcd_core::{
    desired::{
        instance::Hosting,
        migration::{Goal, Migration, options::Options},
    },
    recorded::migration::Stage,
};
use cetcd_rules::record::migration;
use serde_json::json;

use super::{
    external::{attached, send},
    *,
};

/// An instance whose migration is at `stage`, without an open task.
pub(super) async fn migrating(stage: Stage) -> (Bench, InstanceId) {
    let (bench, id) = attached().await;
    let mut instance = bench.instance(&id).await;
    let source = instance.spec.hosting.external().unwrap().clone();
    instance.spec.hosting = Hosting::Process;
    instance.spec.requests.migration = Some(Box::new(Migration {
        generation: 1,
        source,
        goal: Goal::Join,
        peer_address: None,
        options: Options::default(),
    }));
    let mut status = migration::initial_status(&instance, &bench.service.view.status(&id).unwrap()).unwrap();
    let progress = status.migration.as_mut().unwrap();
    (progress.stage, progress.reached) = (stage, vec![2]);
    bench.write(Txn::new().then(records::put_instance(&instance)).then(records::put_status(&id, &status))).await;
    (bench, id)
}

async fn state(bench: &Bench, id: &InstanceId) -> serde_json::Value {
    send(bench, id, "DescribeEtcdMigration", json!({})).await.unwrap()["Response"]["State"].clone()
}

/// Add an action only if it cannot affect the source's members.
const ACCEPTED_CHANGES: &str = "AbortEtcdMigration CreateEtcdSilence CreateEtcdSnapshot CreateEtcdSnapshotPolicy \
    DeleteEtcdKey DeleteEtcdSilence DeleteEtcdSnapshot DeleteEtcdSnapshotPolicy DisableEtcdInstanceDeletionProtection \
    DisableEtcdInternet EnableEtcdInstanceDeletionProtection EnableEtcdInternet FinishEtcdMigration \
    IssueEtcdCertificate ModifyEtcdAttachment ModifyEtcdAttribute ModifyEtcdSnapshotPolicy ModifyEtcdSnapshotRetention \
    PauseEtcdInstance RestoreEtcdSnapshot ResumeEtcdInstance RevokeEtcdCertificate RevokeEtcdLease ScanEtcdBackups \
    ModifyEtcdMaintenance \
    ModifyEtcdKeyAccess RecordEtcdKeyImport SetEtcdKey ShareEtcdSnapshot UndoEtcdKeys VerifyEtcdSnapshot";

#[tokio::test]
async fn open_migration_refuses_every_other_change() {
    let (bench, id) = migrating(Stage::Ready).await;
    let before = bench.everything().await;
    let changes = cetcd_api::actions().iter().filter(|info| info.changes && matches!(info.target, Target::Instance(_)));
    let mut requests: Vec<_> = changes
        // It is refused for every instance that exists.
        .filter(|info| info.name != "DeleteEtcdBackups")
        .filter(|info| ACCEPTED_CHANGES.split_whitespace().all(|name| name != info.name))
        .map(|info| (info.name, json!({})))
        .collect();
    requests.push(("RestoreEtcdSnapshot", json!({ "NewInstance": null })));
    requests.push(("ModifyEtcdAttribute", json!({ "EnableAuth": true })));
    assert!(requests.len() > 15);
    for (action, parameters) in requests {
        let message = refusal(send(&bench, &id, action, parameters).await, Code::OperationDenied);
        assert!(message.contains("is being migrated"), "{action}: {message}");
    }
    assert_eq!(bench.everything().await, before);
}

#[tokio::test]
async fn finish_needs_readiness_or_force_and_rules_out_abort() {
    let (bench, id) = migrating(Stage::Joining).await;
    let message = refusal(send(&bench, &id, "FinishEtcdMigration", json!({})).await, Code::OperationDenied);
    assert!(message.contains("not ready"), "{message}");
    send(&bench, &id, "FinishEtcdMigration", json!({ "Force": true })).await.unwrap();
    assert_eq!(state(&bench, &id).await, "finishing");

    let before = bench.everything().await;
    send(&bench, &id, "FinishEtcdMigration", json!({})).await.unwrap();
    for force in [false, true] {
        refusal(send(&bench, &id, "AbortEtcdMigration", json!({ "Force": force })).await, Code::OperationDenied);
    }
    assert_eq!(bench.everything().await, before);
}

#[tokio::test]
async fn forced_finish_needs_a_member_that_the_source_has_reached() {
    let (bench, id) = migrating(Stage::Joining).await;
    let mut status = Status::clone(&bench.service.view.status(&id).unwrap());
    status.migration.as_mut().unwrap().reached.clear();
    bench.write(Txn::new().then(records::put_status(&id, &status))).await;
    let answer = send(&bench, &id, "FinishEtcdMigration", json!({ "Force": true })).await;
    assert!(refusal(answer, Code::OperationDenied).contains("has not connected"));
    send(&bench, &id, "AbortEtcdMigration", json!({})).await.unwrap();
}

#[tokio::test]
async fn forced_abort_replaces_an_abort_that_is_waiting() {
    let (bench, id) = migrating(Stage::Ready).await;
    assert_eq!(state(&bench, &id).await, "ready");
    for (force, goal) in [(false, Goal::Abort), (true, Goal::Abandon), (false, Goal::Abandon)] {
        send(&bench, &id, "AbortEtcdMigration", json!({ "Force": force })).await.unwrap();
        assert_eq!(bench.instance(&id).await.spec.requests.migration.unwrap().goal, goal);
    }
    assert_eq!(bench.service.view.tasks_of_instance(&id).iter().filter(|task| task.is_open()).count(), 1);
    assert_eq!(state(&bench, &id).await, "aborting");
}

#[tokio::test]
async fn deletion_protection_refuses_only_a_forced_abort() {
    let (bench, id) = migrating(Stage::Ready).await;
    send(&bench, &id, "EnableEtcdInstanceDeletionProtection", json!({})).await.unwrap();
    let answer = send(&bench, &id, "AbortEtcdMigration", json!({ "Force": true })).await;
    assert!(refusal(answer, Code::OperationDenied).contains("protected from deletion"));
    send(&bench, &id, "AbortEtcdMigration", json!({})).await.unwrap();
    assert_eq!(bench.instance(&id).await.spec.requests.migration.unwrap().goal, Goal::Abort);
}

#[tokio::test]
async fn invalid_start_changes_nothing() {
    let (bench, id) = attached().await;
    let before = bench.everything().await;
    for (parameters, code, cause) in [
        (json!({ "PeerAddress": "192.0.2.10:2380" }), Code::InvalidParameterValue, "without a port"),
        (json!({ "PeerAddress": "0.0.0.0" }), Code::InvalidParameterValue, "unicast"),
        (json!({ "PeerAddress": null }), Code::InvalidParameterValue, "no PEM certificate"),
        (json!({ "HeartbeatInterval": 500 }), Code::InvalidParameterParam, "ElectionTimeout"),
        (json!({ "VpcId": "vpc-00000000" }), Code::ResourceNotFound, "vpc-00000000"),
    ] {
        let message = refusal(send(&bench, &id, "StartEtcdMigration", parameters).await, code);
        assert!(message.contains(cause), "{message}");
    }
    for action in ["FinishEtcdMigration", "AbortEtcdMigration"] {
        let message = refusal(send(&bench, &id, action, json!({})).await, Code::OperationDenied);
        assert!(message.contains("no open migration"), "{message}");
    }
    assert_eq!(state(&bench, &id).await, "none");
    assert_eq!(bench.everything().await, before);
}

#[tokio::test]
async fn start_needs_a_public_port_for_each_member() {
    let (mut bench, id) = attached().await;
    for (ports, of_account) in [(2, 0), (10, 2)] {
        bench.service.limits.public_ports = ports;
        bench.service.limits.public_ports_per_account = Some(of_account);
        let message = refusal(send(&bench, &id, "StartEtcdMigration", json!({})).await, Code::ResourceInsufficient);
        assert!(message.contains("needed: 3, available to this account: 2"), "{message}");
    }
    let answer = send(&bench, &id, "StartEtcdMigration", json!({ "Size": 1 })).await;
    assert!(refusal(answer, Code::InvalidParameterValue).contains("no PEM certificate"));
}

#[tokio::test]
async fn ports_of_a_migration_are_not_offered_again() {
    let (mut bench, id) = migrating(Stage::Ready).await;
    bench.service.limits.public_ports = 3;
    let mut instance = bench.instance(&id).await;
    instance.spec.requests.migration.as_mut().unwrap().peer_address = Some([192, 0, 2, 10].into());
    bench.write(Txn::new().then(records::put_instance(&instance))).await;
    let answer = send(&bench, &id, "EnableEtcdInternet", json!({})).await;
    assert!(refusal(answer, Code::ResourceInsufficient).contains("All 3 public ports"));
}
