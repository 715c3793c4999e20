//! Tests which fields an `EtcdInstance` resource owns, and which snapshots it may use.

use cetcd_api::{
    actions::{
        AssignEtcdInstance, AssignEtcdInstanceRequest, DeleteEtcdSnapshotPolicy, DeleteEtcdSnapshotPolicyRequest,
        DescribeEtcdRecovery, DescribeEtcdRecoveryRequest, ModifyEtcdSettings, ModifyEtcdSettingsRequest,
        RestoreEtcdSnapshot, RestoreEtcdSnapshotRequest,
    },
    structures::EtcdRestoreTarget,
};
use cetcd_core::{
    desired::{
        instance::BackupSettings,
        owner::{Field, OwnRestore, Owner, Restores},
        policy::{DEFAULT_POLICY, Policy},
    },
    recorded::backup::Outline,
};

use super::{restore::backed_up, *};

fn resource(name: &str) -> Context {
    Context { secret_id: format!("EtcdInstance/{name}").into(), ..context() }
}

async fn own(bench: &Bench, id: &InstanceId, fields: &[Field], released: bool) {
    let owner = Owner {
        name: "shop/orders".to_owned(),
        released,
        fields: fields.iter().copied().collect(),
        ..Owner::default()
    };
    bench.service.set_owner(&bench.instance(id).await, owner, at(0)).await.unwrap();
}

#[tokio::test]
async fn only_the_resource_changes_an_owned_field() {
    let (bench, id) = settled().await;
    let window = |text: &str| ModifyEtcdSettingsRequest {
        instance_id: id.to_string(),
        maintenance_window: Some(text.to_owned()),
        ..Default::default()
    };
    own(&bench, &id, &[], false).await;
    bench.ask::<ModifyEtcdSettings>(window("01:00-02:00")).await.unwrap();

    own(&bench, &id, &[Field::MaintenanceWindow], false).await;
    let message = refusal(bench.ask::<ModifyEtcdSettings>(window("02:00-03:00")).await, Code::OperationDenied);
    assert!(message.contains("shop/orders") && message.contains("spec.maintenanceWindow"), "{message}");
    bench.ask_as::<ModifyEtcdSettings>(&resource("shop/orders"), window("02:00-03:00")).await.unwrap();

    own(&bench, &id, &[Field::MaintenanceWindow], true).await;
    bench.ask::<ModifyEtcdSettings>(window("03:00-04:00")).await.unwrap();
}

#[tokio::test]
async fn an_owned_backup_policy_cannot_be_deleted() {
    let (bench, id) = settled().await;
    let policy = Policy::new(DEFAULT_POLICY.to_owned(), BackupSettings::default(), at(0));
    bench.write(Txn::new().then(records::put_policy(&id, &policy))).await;
    own(&bench, &id, &[Field::BackupInterval], false).await;
    let request = DeleteEtcdSnapshotPolicyRequest { instance_id: id.to_string(), snapshot_policy_name: policy.name };
    let message = refusal(bench.ask::<DeleteEtcdSnapshotPolicy>(request).await, Code::OperationDenied);
    assert!(message.contains("spec.backup.intervalSeconds"), "{message}");
}

#[tokio::test]
async fn a_resource_sees_only_the_backups_of_its_namespace() {
    let (bench, id, _) = backed_up().await;
    own(&bench, &id, &[], false).await;
    let request = || DescribeEtcdRecoveryRequest { instance_id: id.to_string(), refresh: None };
    refusal(bench.ask_as::<DescribeEtcdRecovery>(&resource("blog/copy"), request()).await, Code::ResourceNotFound);
    assert!(bench.ask_as::<DescribeEtcdRecovery>(&resource("shop/copy"), request()).await.unwrap().newest.is_some());
}

#[tokio::test]
async fn restores_are_counted_with_their_request_and_outlive_the_resource() {
    let (bench, id, _) = backed_up().await;
    own(&bench, &id, &[], false).await;
    let request = || RestoreEtcdSnapshotRequest {
        instance_id: id.to_string(),
        snapshot_name: Some("s".to_owned()),
        ..Default::default()
    };
    let stale = bench.instance(&id).await;
    bench.ask_as::<RestoreEtcdSnapshot>(&resource("shop/orders"), request()).await.unwrap();
    let own = bench.instance(&id).await.spec.requests.restore.map(|restore| OwnRestore { number: 1, id: restore.id });
    bench.ask::<RestoreEtcdSnapshot>(request()).await.unwrap();

    let released = Owner { released: true, ..stale.spec.meta.owner.clone().unwrap() };
    bench.service.set_owner(&stale, released, at(0)).await.unwrap();
    assert_eq!(bench.instance(&id).await.spec.meta.owner.unwrap().restores, Restores { count: 2, own, origin: None });
}

#[tokio::test]
async fn a_resource_restores_only_snapshots_of_its_namespace() {
    let (bench, id, snapshot) = backed_up().await;
    let request = || RestoreEtcdSnapshotRequest {
        instance_id: id.to_string(),
        snapshot_name: Some("s".to_owned()),
        new_instance: Some(EtcdRestoreTarget { name: "copy".to_owned(), ..Default::default() }),
        ..Default::default()
    };
    let (neighbour, stranger) = (resource("shop/copy"), resource("blog/copy"));
    refusal(bench.ask_as::<RestoreEtcdSnapshot>(&neighbour, request()).await, Code::ResourceNotFound);

    own(&bench, &id, &[], false).await;
    let outline = Some(Box::new(Outline::from_spec(&bench.instance(&id).await.spec)));
    for is_deleted in [false, true] {
        if is_deleted {
            let txn =
                Txn::new().then(records::put_snapshot(&Snapshot { outline: outline.clone(), ..snapshot.clone() }));
            bench.write(txn.delete(records::instance_key(&id)).delete(records::status_key(&id))).await;
        }
        refusal(bench.ask_as::<RestoreEtcdSnapshot>(&stranger, request()).await, Code::ResourceNotFound);
        assert_eq!(bench.service.snapshots_in_namespace("blog", &id), []);
        assert_ne!(bench.service.snapshots_in_namespace("shop", &id), []);
        let copy = bench.ask_as::<RestoreEtcdSnapshot>(&neighbour, request()).await.unwrap().instance_id;
        let copy = bench.instance(&InstanceId::parse(&copy).unwrap()).await;
        assert_eq!(copy.spec.meta.owner.unwrap().name, "shop/copy");
    }
}

fn assignment(id: &InstanceId, namespace: Option<&str>) -> AssignEtcdInstanceRequest {
    AssignEtcdInstanceRequest { instance_id: id.to_string(), namespace: namespace.map(str::to_owned) }
}

#[tokio::test]
async fn only_pods_can_be_assigned_to_a_valid_namespace() {
    let (bench, id) = settled().await;
    for name in ["Shop", "shop/orders", "shop.eu", "-shop", "商店"] {
        refusal(bench.ask::<AssignEtcdInstance>(assignment(&id, Some(name))).await, Code::InvalidParameterParam);
    }
    let message = refusal(bench.ask::<AssignEtcdInstance>(assignment(&id, Some("shop"))).await, Code::OperationDenied);
    assert!(message.contains("pods"), "{message}");
}

#[tokio::test]
async fn a_takeover_fails_if_the_owner_changed_meanwhile() {
    let (bench, id) = settled().await;
    bench.service.set_owner(&bench.instance(&id).await, Owner::assigned_to("shop"), at(0)).await.unwrap();
    let seen = bench.instance(&id).await;
    let second = || Owner { name: "shop/second".to_owned(), ..Owner::default() };

    own(&bench, &id, &[], true).await;
    refusal(bench.service.set_owner(&seen, second(), at(0)).await, Code::ResourceNotFound);

    bench.ask::<AssignEtcdInstance>(assignment(&id, None)).await.unwrap();
    refusal(bench.service.set_owner(&seen, second(), at(0)).await, Code::ResourceNotFound);
    assert_eq!(bench.instance(&id).await.spec.meta.owner, None);
}
