//! Tests of restore requests.

use cetcd_api::{
    actions::{
        DescribeEtcdDeletedInstances, DescribeEtcdDeletedInstancesRequest, DescribeEtcdHealth,
        DescribeEtcdHealthRequest, RestoreEtcdSnapshot, RestoreEtcdSnapshotRequest, ScanEtcdBackups,
        ScanEtcdBackupsRequest,
    },
    structures::EtcdRestoreTarget,
};
use cetcd_core::{
    desired::instance::Spec,
    recorded::{
        backup::{Outline, Snapshot, SnapshotState},
        recovery::{QuorumLoss, QuorumState},
    },
    report::reason::LostVoter,
};

use super::{snapshots::taken, *};

/// A running instance with the snapshot `s`.
pub async fn backed_up() -> (Bench, InstanceId, Snapshot) {
    let (bench, id) = settled().await;
    bench.set_status(&id, &Status { cluster_id: Some(7), ..running(3) }).await;
    let snapshot = taken(&bench, &id, "s").await;
    (bench, id, snapshot)
}

/// A deleted instance. `change` edits the outline that its snapshot has; without it the snapshot has none.
async fn deleted(change: Option<fn(&mut Outline)>) -> (Bench, InstanceId) {
    let (bench, id, snapshot) = backed_up().await;
    let mut outline = Outline::from_spec(&bench.instance(&id).await.spec);
    let outline = change.map(|change| {
        change(&mut outline);
        Box::new(outline)
    });
    let shared_with = [stranger().account.to_string()].into();
    let txn = Txn::new().then(records::put_snapshot(&Snapshot { outline, shared_with, ..snapshot }));
    bench.write(txn.delete(records::instance_key(&id)).delete(records::status_key(&id))).await;
    (bench, id)
}

fn request(id: &InstanceId, new_instance: Option<EtcdRestoreTarget>) -> RestoreEtcdSnapshotRequest {
    let (instance_id, snapshot_name) = (id.to_string(), "s".to_owned());
    RestoreEtcdSnapshotRequest { instance_id, snapshot_name: Some(snapshot_name), new_instance, ..Default::default() }
}

async fn restored(bench: &Bench, caller: &Context, id: &InstanceId, target: EtcdRestoreTarget) -> Spec {
    let target = EtcdRestoreTarget { name: "new".to_owned(), ..target };
    let answer = bench.ask_as::<RestoreEtcdSnapshot>(caller, request(id, Some(target))).await.unwrap();
    bench.instance(&InstanceId::parse(&answer.instance_id).unwrap()).await.spec
}

fn assert_defaults(spec: &Spec) {
    let vpc = &networks().0[0];
    let subnets: Vec<String> = vpc.subnets.iter().map(|subnet| subnet.id.clone()).collect();
    assert_eq!(
        (&spec.cluster.vpc_id, &spec.cluster.subnet_ids, &spec.cluster.service_subnet_id),
        (&vpc.id, &subnets, &subnets[0])
    );
}

fn small_and_plain(outline: &mut Outline) {
    outline.name = "orders".to_owned();
    (outline.size, outline.disk_size_gb) = (1, 77);
    outline.security = Security { https: false, client_cert_auth: false };
}

#[tokio::test]
async fn an_unknown_original_gives_the_defaults_of_create() {
    let (bench, id) = deleted(None).await;
    let spec = restored(&bench, &context(), &id, EtcdRestoreTarget::default()).await;
    assert_defaults(&spec);
    assert_eq!((spec.cluster.size, spec.cluster.version), (3, EtcdVersion::new(3, 5, 16)));
}

#[tokio::test]
async fn a_deleted_original_is_inherited_by_its_owner_only() {
    let (bench, id) = deleted(Some(small_and_plain)).await;
    let own = restored(&bench, &context(), &id, EtcdRestoreTarget::default()).await;
    assert_eq!((own.cluster.size, own.cluster.disk_size_gb, own.cluster.security.https), (1, 77, false));
    let shared = restored(&bench, &stranger(), &id, EtcdRestoreTarget::default()).await;
    assert_eq!((shared.cluster.size, shared.cluster.security.https), (3, true));
}

#[tokio::test]
async fn a_network_that_no_longer_exists_is_not_inherited() {
    let (bench, id) = deleted(Some(|outline| {
        outline.vpc_id = "vpc-removed0".to_owned();
        outline.service_subnet_id = "subnet-removed0".to_owned();
        outline.subnet_ids = vec!["subnet-removed0".to_owned()];
    }))
    .await;
    assert_defaults(&restored(&bench, &context(), &id, EtcdRestoreTarget::default()).await);
}

#[tokio::test]
async fn a_vpc_implies_its_subnets_and_a_subnet_its_vpc() {
    let (bench, id, _) = backed_up().await;
    let other = &networks().0[1];
    let (caller, subnet) = (context(), other.subnets[0].id.clone());
    let region = other.region.clone();
    for target in [
        EtcdRestoreTarget { vpc_id: Some(other.id.clone()), region: region.clone(), ..Default::default() },
        EtcdRestoreTarget { subnet_ids: Some(vec![subnet.clone()]), region, ..Default::default() },
    ] {
        let spec = restored(&bench, &caller, &id, target).await;
        assert_eq!(
            (&spec.cluster.vpc_id, &spec.cluster.subnet_ids[0], &spec.cluster.service_subnet_id),
            (&other.id, &subnet, &subnet)
        );
    }
}

#[tokio::test]
async fn deleted_instances_are_listed_for_their_owner_only() {
    let (bench, id) = deleted(Some(small_and_plain)).await;
    let list = async |caller: Context| {
        let request = DescribeEtcdDeletedInstancesRequest::default();
        bench.ask_as::<DescribeEtcdDeletedInstances>(&caller, request).await.unwrap().instances
    };
    let own = list(context()).await;
    assert_eq!((own.len(), own[0].instance_id.as_str(), own[0].name.as_deref()), (1, id.as_str(), Some("orders")));
    assert!(list(stranger()).await.is_empty() && list(elsewhere()).await.is_empty());
}

/// Member 0 and 1 have no data. Member 2 has none either, unless it is `unresponsive`.
pub fn without_quorum(unresponsive: Vec<u32>) -> Status {
    let loss = QuorumLoss {
        since: at(5),
        joined_at: None,
        listed: false,
        voters: 3,
        lost: (0..3).filter(|ordinal| !unresponsive.contains(ordinal)).map(LostVoter::Member).collect(),
        unresponsive,
        survivors: Vec::new(),
        misplaced: Vec::new(),
        strangers: 0,
    };
    Status { cluster_id: Some(7), quorum: QuorumState::Lost(loss), ..running(3) }
}

#[tokio::test]
async fn data_is_lost_only_if_no_member_may_have_any() {
    let (bench, id, _) = backed_up().await;
    for (status, is_lost) in [(running(3), false), (without_quorum(vec![2]), false), (without_quorum(vec![]), true)] {
        bench.set_status(&id, &status).await;
        let request = DescribeEtcdHealthRequest { instance_id: id.to_string() };
        assert_eq!(bench.ask::<DescribeEtcdHealth>(request).await.unwrap().data_lost, is_lost);
    }
}

#[tokio::test]
async fn a_scan_registers_snapshots_that_are_newer_than_the_store() {
    let (mut bench, id, known) = backed_up().await;
    let (unfinished, deleting) = (taken(&bench, &id, "unfinished").await, taken(&bench, &id, "deleting").await);
    let running = Snapshot { state: SnapshotState::Running, contents: None, ..unfinished.clone() };
    let going = Snapshot { deleting: true, ..deleting.clone() };
    bench.write(Txn::new().then(records::put_snapshot(&running)).then(records::put_snapshot(&going))).await;
    let later = |name: &str| Snapshot {
        name: name.to_owned(),
        object: format!("snap-{name}"),
        started_at: Some(at(60)),
        ..known.clone()
    };
    let snapshots = vec![unfinished.clone(), deleting, later("new"), later("s")];
    bench.service.storage = Arc::new(super::Storage { snapshots, ..Default::default() });
    let before = bench.everything().await;
    let request = ScanEtcdBackupsRequest { instance_id: id.to_string(), list_only: Some(true) };
    let listed = bench.ask::<ScanEtcdBackups>(request).await.unwrap();
    assert_eq!((listed.newest.as_deref(), listed.registered.len()), (Some("s"), 0));
    assert_eq!(bench.everything().await, before);
    let scan = async || {
        let request = ScanEtcdBackupsRequest { instance_id: id.to_string(), list_only: None };
        bench.ask::<ScanEtcdBackups>(request).await.unwrap().registered
    };
    assert_eq!(scan().await, ["unfinished", "new", "s"]);
    assert_eq!(scan().await, [""; 0]);
    let good = bench.service.view.snapshots_of(&id).into_iter().filter(|snapshot| snapshot.is_good());
    assert_eq!(good.map(|snapshot| snapshot.name.clone()).collect::<Vec<_>>(), ["new", "s", "unfinished"]);
    assert!(!bench.service.view.task(&unfinished.task.unwrap()).unwrap().is_open());
}

async fn warnings(bench: &Bench, caller: &Context, id: &InstanceId) -> String {
    let target = EtcdRestoreTarget { name: "new".to_owned(), ..Default::default() };
    let answer = bench.ask_as::<RestoreEtcdSnapshot>(caller, request(id, Some(target))).await.unwrap();
    answer.warnings.join("\n").replace(&answer.instance_id, "NEW")
}

#[tokio::test]
async fn settings_in_an_earlier_releases_outline_are_unknown() {
    let (bench, id) = deleted(Some(|outline| outline.extras = None)).await;
    assert!(warnings(&bench, &context(), &id).await.contains("those settings are unknown"));
    assert_eq!(warnings(&bench, &stranger(), &id).await, "", "another account learns nothing");
}

#[tokio::test]
async fn copy_of_a_live_instance_lists_only_what_it_lacks() {
    let (bench, id, _) = backed_up().await;
    assert_eq!(warnings(&bench, &context(), &id).await, "");
    let mut instance = bench.instance(&id).await;
    (instance.spec.meta.deletion_protection, instance.spec.meta.auto_patch) = (true, true);
    bench.write(Txn::new().then(records::put_instance(&instance))).await;
    assert_eq!(
        warnings(&bench, &context(), &id).await,
        "Not carried over: deletion protection. After the restore, run `cetcd protect NEW`."
    );
}
