//! External clusters: the requests that apply to them, and the checks before one is attached.

use cetcd_api::{Class, Target};
use cetcd_core::{
    desired::{
        external::{Attachment, VPC_ID},
        instance::{Hosting, Spec},
        task::TaskKind,
    },
    recorded::external::{ExternalMember, ExternalStatus},
};
use serde_json::{Value, json};

use super::{authorize::call_with, effects::leaves, *};

const URL: &str = "http://192.0.2.1:2379";

pub(super) fn attachment() -> Attachment {
    Attachment {
        endpoints: vec![URL.to_owned()],
        cluster_id: 1,
        auth_enabled: false,
        user: None,
        client_certificate: None,
        ca: None,
        restore_tests: None,
    }
}

/// An attached cluster of one healthy member.
pub(super) async fn attached() -> (Bench, InstanceId) {
    let (bench, url) = (Bench::new().await, URL.to_owned());
    let mut spec = Spec { hosting: Hosting::External(Box::new(attachment())), ..Spec::new(EtcdVersion::new(3, 5, 21)) };
    (spec.cluster.vpc_id, spec.cluster.size) = (VPC_ID.to_owned(), 3);
    let id = InstanceId::parse("etcd-abcd1234").unwrap();
    let (account, region) = (ACCOUNT.to_owned(), REGION.to_owned());
    let instance = Instance { id: id.clone(), account, region, created_at: at(0), generation: 1, spec };
    let member = ExternalMember {
        ordinal: 0,
        id: 1,
        name: "control-plane".to_owned(),
        learner: false,
        url: Some(url.clone()),
        phase: Some(MemberPhase::Running),
        version: None,
    };
    let external = Some(ExternalStatus { members: vec![member], serving: vec![url] });
    bench.write(Txn::new().then(records::put_instance(&instance))).await;
    bench.set_status(&id, &Status { observed_generation: 1, cluster_id: Some(1), external, ..Status::default() }).await;
    (bench, id)
}

pub(super) async fn send(bench: &Bench, id: &InstanceId, action: &str, parameters: Value) -> Result<Value, Error> {
    call_with(bench, &context(), cetcd_api::find(action).unwrap(), id, &parameters).await
}

/// The changing actions that are not refused outright. Add one only if it cannot change an external cluster, or if it is the
/// owner's request for, or consent to, one specific change.
const ACCEPTED_CHANGES: &str = "AbortEtcdMigration FinishEtcdMigration StartEtcdMigration \
    DeleteEtcdArchive DeleteEtcdBackups DisableEtcdArchive EnableEtcdArchive VerifyEtcdArchive \
    CompactEtcdHistory CreateEtcdSilence CreateEtcdSnapshot CreateEtcdSnapshotPolicy \
    DefragmentEtcdMembers DeleteEtcdInstance DeleteEtcdKey DeleteEtcdSilence DeleteEtcdSnapshot DeleteEtcdSnapshotPolicy \
    DisableEtcdInstanceDeletionProtection DisarmEtcdAlarm EnableEtcdInstanceDeletionProtection ModifyEtcdAttachment \
    ModifyEtcdAttribute ModifyEtcdSnapshotPolicy ModifyEtcdSnapshotRetention RestoreEtcdSnapshot RevokeEtcdLease \
    ModifyEtcdMaintenance \
    ModifyEtcdKeyAccess RecordEtcdKeyImport ScanEtcdBackups SetEtcdKey ShareEtcdSnapshot UndoEtcdKeys VerifyEtcdSnapshot";

#[tokio::test]
async fn every_other_change_in_the_registry_is_refused() {
    let (bench, id) = attached().await;
    let (before, mut refused) = (bench.everything().await, 0);
    for info in cetcd_api::actions().iter().filter(|info| info.changes && matches!(info.target, Target::Instance(_))) {
        if ACCEPTED_CHANGES.split_whitespace().any(|name| name == info.name) {
            continue;
        }
        let message = refusal(send(&bench, &id, info.name, json!({})).await, Code::UnsupportedOperation);
        assert!(message.contains("external, not self-healing") && message.contains(info.name), "{message}");
        refused += 1;
    }
    assert!(refused > 15, "only {refused} actions were tried");
    assert_eq!(bench.everything().await, before);
    assert!(bench.clusters.changed.lock().unwrap().is_empty());
}

/// The refusal is based on the instance that a request names, so these need a review of their own.
#[test]
fn only_reviewed_changes_reach_an_instance_without_naming_it() {
    let indirect = cetcd_api::actions().iter().filter(|info| {
        let has_id = leaves(info.request).iter().any(|(path, _)| path == "InstanceId");
        let is_unnamed = info.target == Target::Each || (has_id && !matches!(info.target, Target::Instance(_)));
        info.changes && info.class != Class::Read && is_unnamed
    });
    assert_eq!(indirect.map(|info| info.name).collect::<Vec<_>>(), ["CancelEtcdTask"]);
}

#[tokio::test]
async fn parameters_that_would_change_the_cluster_are_refused() {
    let (bench, id) = attached().await;
    let plain = json!({ "Name": "renamed", "Password": null, "EnableAuth": false, "SubnetIds": null });
    for (name, value) in
        [("Password", json!("new")), ("EnableAuth", json!(true)), ("SubnetIds", json!(["subnet-abcd1234"]))]
    {
        let mut request = plain.clone();
        request[name] = value;
        let message = refusal(send(&bench, &id, "ModifyEtcdAttribute", request).await, Code::UnsupportedOperation);
        assert!(message.contains(name), "{message}");
    }
    let in_place = send(&bench, &id, "RestoreEtcdSnapshot", json!({ "NewInstance": null })).await;
    assert!(refusal(in_place, Code::UnsupportedOperation).contains("--new"));
    send(&bench, &id, "ModifyEtcdAttribute", plain).await.unwrap();
    assert_eq!(bench.instance(&id).await.spec.meta.name, "renamed");
}

#[tokio::test]
async fn internal_callers_cannot_change_the_desired_state_either() {
    let (bench, id) = attached().await;
    let resize = |instance: &mut Instance| {
        instance.spec.cluster.size = 5;
        Ok(())
    };
    let changed = bench.service.change_desired_state(&context(), id.as_str(), TaskKind::ResizeInstance, resize).await;
    refusal(changed, Code::UnsupportedOperation);
}

#[tokio::test]
async fn requests_never_reach_a_cluster_that_was_attached_earlier() {
    let (bench, id) = attached().await;
    let mut instance = bench.instance(&id).await;
    assert_eq!(bench.service.member_targets(&instance).await.unwrap().len(), 1);
    let Hosting::External(attachment) = &mut instance.spec.hosting else { panic!("the instance is hosted") };
    attachment.cluster_id = 2;
    assert!(bench.service.member_targets(&instance).await.unwrap().is_empty());
}

#[tokio::test]
async fn requests_ask_a_sick_member_last() {
    use cetcd_core::recorded::sickness::{Ailment, Sick};

    let (bench, id) = attached().await;
    let mut status = Status::clone(&bench.service.view.status(&id).unwrap());
    let external = status.external.as_mut().unwrap();
    let url = "http://192.0.2.2:2379".to_owned();
    let sound = ExternalMember { ordinal: 1, id: 2, url: Some(url.clone()), ..external.members[0].clone() };
    external.members.push(sound);
    external.serving.push(url);
    let ailment = Ailment::SlowDisk { ordinal: 0, millis: 200, peer_millis: 5, directory: None };
    status.sickness.findings = vec![Sick::new(ailment, at(0))];
    bench.set_status(&id, &status).await;

    let targets = bench.service.member_targets(&bench.instance(&id).await).await.unwrap();
    assert!(targets[0].address().to_string().contains("192.0.2.2"));
}

#[tokio::test]
async fn requested_operations_get_a_task() {
    for (action, parameters, kind) in [
        ("DefragmentEtcdMembers", json!({ "Member": "0" }), "defragment_members"),
        ("CompactEtcdHistory", json!({}), "compact_history"),
        ("DisarmEtcdAlarm", json!({ "Alarm": "CORRUPT" }), "disarm_alarm"),
    ] {
        let (bench, id) = attached().await;
        send(&bench, &id, action, parameters).await.unwrap();
        assert_eq!(bench.task(&id).type_name(), kind);
    }
}

#[tokio::test]
async fn consent_to_the_upkeep_needs_no_task_and_names_obstacles() {
    let (bench, id) = attached().await;
    let modify = |consent: Value, window: Value| {
        send(&bench, &id, "ModifyEtcdMaintenance", json!({ "AutoDefrag": consent, "MaintenanceWindow": window }))
    };
    assert!(!bench.instance(&id).await.spec.meta.auto_defrag);

    refusal(modify(json!(true), json!("at night")).await, Code::InvalidParameterParam);
    assert!(!bench.instance(&id).await.spec.meta.auto_defrag);

    let warnings = modify(json!(true), Value::Null).await.unwrap()["Response"]["Warnings"].to_string();
    assert!(warnings.contains("three voting members") && warnings.contains("no usable snapshot"), "{warnings}");

    modify(Value::Null, json!("01:00-02:00")).await.unwrap();
    let described = send(&bench, &id, "DescribeEtcdAttachment", json!({})).await.unwrap();
    assert_eq!(described["Response"]["AutoDefrag"], true);
    assert_eq!(described["Response"]["MaintenanceWindow"], "01:00-02:00");

    modify(json!(false), Value::Null).await.unwrap();
    let instance = bench.instance(&id).await;
    assert!(!instance.spec.meta.auto_defrag && instance.spec.meta.window.is_some());
    assert_eq!(instance.generation, 1);
}

#[tokio::test]
async fn actions_for_external_clusters_refuse_a_hosted_instance() {
    let (bench, id) = settled().await;
    for action in [
        "DescribeEtcdAttachment",
        "DisarmEtcdAlarm",
        "ModifyEtcdAttachment",
        "ModifyEtcdKeyAccess",
        "ModifyEtcdMaintenance",
    ] {
        refusal(send(&bench, &id, action, json!({})).await, Code::UnsupportedOperation);
    }
}

#[tokio::test]
async fn invalid_or_forbidden_attach_stores_nothing() {
    let (bench, id) = attached().await;
    let (before, tls) = (bench.everything().await, ["https://192.0.2.1:2379"]);
    let plain = json!({ "Endpoints": ["http://192.0.2.1:2379"], "CaCert": null, "User": null, "Password": null });
    for (mut parameters, cause) in [
        (json!({ "Endpoints": ["192.0.2.1:2379"] }), "must start with http"),
        (json!({ "Endpoints": ["http://root:hunter2@192.0.2.1:2379"] }), "must not contain a user"),
        (json!({ "Endpoints": [tls[0], "http://192.0.2.2:2379"] }), "all http or all https"),
        (json!({ "Endpoints": tls }), "`CaCert` is required"),
        (json!({ "Endpoints": tls, "CaCert": "text" }), "no PEM certificate"),
        (json!({ "CaCert": "text" }), "plain http"),
        (json!({ "Key": "hunter2" }), "`Cert` and `Key`"),
        (json!({ "Password": "hunter2" }), "`User` and `Password`"),
    ] {
        for (name, value) in plain.as_object().unwrap() {
            parameters.as_object_mut().unwrap().entry(name).or_insert_with(|| value.clone());
        }
        let message = refusal(send(&bench, &id, "AttachEtcdCluster", parameters).await, Code::InvalidParameterValue);
        assert!(message.contains(cause) && !message.contains("hunter2"), "{message}");
    }
    for action in ["AttachEtcdCluster", "ModifyEtcdAttachment"] {
        let message = refusal(send(&bench, &id, action, plain.clone()).await, Code::OperationDenied);
        assert!(message.contains("external.allowed_networks"), "{message}");
    }
    assert_eq!(bench.everything().await, before);
}
