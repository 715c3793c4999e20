//! Undos of Kubernetes objects, which are stored as JSON here.

use cetcd_kube_storage::{
    name::Pattern,
    undo::{Caution, Remedy, Subject},
};
use serde_json::{Value, json};

use super::*;

const SHOP: &str = "/registry/namespaces/shop";
const WEB: &str = "/registry/deployments/shop/web";
const SETTINGS: &str = "/registry/configmaps/shop/settings";
const POD: &str = "/registry/pods/shop/debug";
const NODE: &str = "/registry/minions/worker";

fn cluster() -> InMemoryCluster {
    let etcd = InMemoryCluster::default();
    create(&etcd, "/registry/namespaces/kube-system", "Namespace", json!({}));
    create(&etcd, SHOP, "Namespace", json!({}));
    etcd
}

fn create(etcd: &InMemoryCluster, key: &str, kind: &str, mut object: Value) -> u64 {
    object["apiVersion"] = "v1".into();
    object["kind"] = kind.into();
    object["metadata"]["uid"] = etcd.revision().to_string().into();
    object.sort_all_objects();
    etcd.put(key, object.to_string(), 0)
}

fn get(etcd: &InMemoryCluster, key: &str) -> Value {
    etcd.keys_at_revision(0)
        .get(key.as_bytes())
        .map_or(Value::Null, |found| serde_json::from_slice(&found.value).unwrap())
}

/// Sets the field at a path such as `spec.image`.
fn set(etcd: &InMemoryCluster, key: &str, path: &str, value: impl Into<Value>) -> u64 {
    let mut object = get(etcd, key);
    *path.split('.').fold(&mut object, |parent, field| &mut parent[field]) = value.into();
    etcd.put(key, object.to_string(), 0)
}

fn mark(etcd: &InMemoryCluster, key: &str) -> u64 {
    set(etcd, key, "metadata.deletionTimestamp", "2027-01-01T00:00:00Z")
}

fn has_caution(summary: &Summary, caution: Caution) -> bool {
    summary.cautions.iter().any(|(own, _)| *own == caution)
}

fn checked(rig: &UndoHarness, etcd: &InMemoryCluster, plan: &Plan) -> Vec<Option<Skip>> {
    rig.runtime.block_on(find_reverted_steps(etcd, &[], &plan.page(None, false).unwrap().steps)).unwrap()
}

fn shop_at(revision: u64) -> Request {
    let mut request = returning_to(revision);
    request.selection = Selection::Objects(Subject::Namespace("shop".to_owned()), DEFAULT_ROOT.to_vec());
    request.options.only_deleted = true;
    request
}

#[test]
fn a_nodes_taint_is_reverted_with_its_current_status() {
    let etcd = cluster();
    let rig = UndoHarness::new().unwrap();
    let target = create(&etcd, NODE, "Node", json!({"spec": {}, "status": "ready"}));
    let request = reverting(&etcd, &[set(&etcd, NODE, "spec.taints", json!([{"key": "oops"}]))]);
    assert_eq!(left_out(&undo(&etcd, &returning_to(target))), [format!("{NODE} stale-state")]);

    let plan = rig.plan(&etcd, &request).unwrap();
    set(&etcd, NODE, "status", "down");
    let tainted = get(&etcd, NODE);
    assert!(rig.apply(&etcd, &plan).unwrap().is_complete());
    assert_eq!(get(&etcd, NODE)["spec"], json!({}));
    assert_eq!(get(&etcd, NODE)["status"], "down");

    rig.undo(&etcd, &Request { reverse: Some(plan.summary.preview), ..request }).unwrap();
    assert_eq!(get(&etcd, NODE), tainted);
}

#[test]
fn a_deleted_node_gets_a_command_and_no_write() {
    let etcd = cluster();
    let spec =
        json!({"podCIDRs": ["10.1.0.0/24"], "taints": [{"key": "gpu"}, {"key": "node.kubernetes.io/not-ready"}]});
    create(&etcd, NODE, "Node", json!({"metadata": {"labels": {"pool": "a"}}, "spec": spec, "status": "stale"}));
    let deletion = etcd.delete(NODE);
    let command = || {
        let revision = etcd.revision();
        let summary = revert(&etcd, &[deletion]).summary;
        assert_eq!(summary.remaining.names, [NODE]);
        assert_eq!(etcd.revision(), revision);
        let [Remedy::Register(command) | Remedy::Relabel(command)] = &summary.remedies[..] else {
            panic!("{summary:?}")
        };
        ["create", "patch", "pool", "gpu", "10.1.", "not-ready", "stale"]
            .into_iter()
            .filter(|word| command.contains(word))
            .collect::<Vec<_>>()
    };

    assert_eq!(command(), ["create", "pool", "gpu", "10.1."]);
    create(&etcd, "/registry/minions/other", "Node", json!({"spec": spec}));
    assert_eq!(command(), ["create", "pool", "gpu"]);
    create(&etcd, NODE, "Node", json!({}));
    assert_eq!(command(), ["patch", "pool", "gpu"]);

    set(&etcd, NODE, "metadata.labels.pool", "a");
    set(&etcd, NODE, "spec.taints", json!([{"key": "gpu"}]));
    assert!(revert(&etcd, &[deletion]).is_complete());
}

#[test]
fn only_a_pods_metadata_is_written() {
    let etcd = cluster();
    let created = create(&etcd, POD, "Pod", json!({"spec": {"containers": [{"image": "good"}]}}));
    let before = get(&etcd, POD);
    let remedy = |revision| {
        let mut summary = revert(&etcd, &[revision]).summary;
        assert_eq!(summary.remaining.names, [POD]);
        summary.remedies.pop().unwrap()
    };

    assert!(revert(&etcd, &[set(&etcd, POD, "metadata.labels.app", "web")]).is_complete());
    assert_eq!(get(&etcd, POD), before);

    assert!(matches!(remedy(created), Remedy::Delete { .. }));
    let edit = set(&etcd, POD, "spec.containers", json!([{"image": "bad"}]));
    assert!(matches!(remedy(edit), Remedy::Patch(command) if command.contains("good")));
    let marked = mark(&etcd, POD);
    assert_eq!(remedy(marked), Remedy::Show(POD.into()));
    etcd.delete(POD);
    assert_eq!(remedy(marked), Remedy::Show(POD.into()));
}

#[test]
fn hand_written_endpoints_are_reverted_without_their_service() {
    let etcd = cluster();
    let key = "/registry/services/endpoints/shop/db";
    create(&etcd, key, "Endpoints", json!({"subsets": "right"}));

    assert!(revert(&etcd, &[set(&etcd, key, "subsets", "wrong")]).is_complete());
    assert_eq!(get(&etcd, key)["subsets"], "right");
}

#[test]
fn an_autoscalers_replicas_are_kept_unless_the_change_set_them() {
    let etcd = cluster();
    let rig = UndoHarness::new().unwrap();
    create(&etcd, WEB, "Deployment", json!({"spec": {"image": "good", "replicas": 1}}));
    let edit = set(&etcd, WEB, "spec.image", "bad");
    set(&etcd, WEB, "spec.replicas", 5);

    let plan = rig.plan(&etcd, &reverting(&etcd, &[edit])).unwrap();
    assert!(has_caution(&plan.summary, Caution::KeepsControlled));
    assert!(rig.apply(&etcd, &plan).unwrap().is_complete());
    assert_eq!(get(&etcd, WEB)["spec"], json!({"image": "good", "replicas": 5}));

    let scaled = set(&etcd, WEB, "spec.replicas", 6);
    set(&etcd, WEB, "spec.replicas", 7);
    assert_eq!(checked(&rig, &etcd, &plan), [None]);
    assert_eq!(revert(&etcd, &[edit]).outcomes, []);
    assert_eq!(left_out(&revert(&etcd, &[scaled])), [format!("{WEB} changed-since")]);

    set(&etcd, WEB, "spec.image", "theirs");
    assert_eq!(checked(&rig, &etcd, &plan), [Some(Skip::ChangedAgain)]);
    assert_eq!(left_out(&revert(&etcd, &[edit])), [format!("{WEB} changed-since")]);
    assert_eq!(left_out(&rig.apply(&etcd, &plan).unwrap()), [format!("{WEB} changed")]);
}

#[test]
fn an_unknown_form_is_treated_like_an_encrypted_value() {
    for form in ["k8s:enc:aescbc:v1:key:", "k8s\x01", "\x1f\x08\0", "apiVersion: apps/v1\n", "azhzAA"] {
        let etcd = cluster();
        let rig = UndoHarness::new().unwrap();
        etcd.put(WEB, format!("{form}good"), 0);
        let edit = etcd.put(WEB, format!("{form}marked"), 0);
        assert_eq!(left_out(&revert(&etcd, &[edit])), [format!("{WEB} opaque")], "{form:?}");

        let request = reverting(&etcd, &[etcd.delete(WEB)]);
        for request in [&request, &shop_at(edit)] {
            let plan = rig.plan(&etcd, request).unwrap();
            assert!(plan.summary.needs_check && has_caution(&plan.summary, Caution::MarkUnknown), "{form:?}");
            assert_eq!(checked(&rig, &etcd, &plan), [Some(Skip::Removed)]);
        }

        create(&etcd, "/registry/deployments/shop/readable", "Deployment", json!({}));
        assert_eq!(left_out(&undo(&etcd, &request)), [format!("{WEB} encryption")], "{form:?}");
    }
}

#[test]
fn stray_values_among_objects_are_repaired_as_plain_keys() {
    let etcd = cluster();
    create(&etcd, WEB, "Deployment", json!({}));
    let before = contents(&etcd);

    assert!(revert(&etcd, &[etcd.put(WEB, "oops", 0), etcd.put(SETTINGS, "oops", 0)]).is_complete());
    assert_eq!(contents(&etcd), before);
}

#[test]
fn another_programs_registry_has_plain_keys() {
    let etcd = InMemoryCluster::default();
    etcd.put(POD, "good", 0);

    assert!(revert(&etcd, &[etcd.put(POD, "bad", 0)]).is_complete());
    assert_eq!(contents(&etcd), [format!("{POD}=good")]);
}

#[test]
fn a_namespace_returns_in_order_and_without_its_pods() {
    let etcd = cluster();
    create(&etcd, WEB, "Deployment", json!({}));
    let target = create(&etcd, SETTINGS, "ConfigMap", json!({}));
    let before = contents(&etcd);
    create(&etcd, POD, "Pod", json!({}));
    let change = reverting(&etcd, &[mark(&etcd, SHOP), etcd.delete(POD)]);
    etcd.delete(WEB);
    etcd.delete(SETTINGS);
    let terminating = etcd.clone();
    etcd.delete(SHOP);

    for request in [change, shop_at(target)] {
        for (etcd, is_running) in [(terminating.clone(), true), (etcd.clone(), false)] {
            let known = etcd.events().len();
            let report = undo(&etcd, &request);

            assert!(report.is_complete());
            assert_eq!(report.summary.stops_deletion, is_running);
            assert_eq!(contents(&etcd), before);
            let written: Vec<_> = etcd.events().into_iter().skip(known).map(|(_, new, _)| new.key).collect();
            assert_eq!(written, [SHOP, SETTINGS, WEB].map(str::as_bytes));
        }
    }
}

#[test]
fn an_owner_returns_with_its_dependents_unless_they_are_excluded() {
    let etcd = cluster();
    create(&etcd, WEB, "Deployment", json!({}));
    let owner = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": get(&etcd, WEB)["metadata"]["uid"]});
    create(&etcd, SETTINGS, "ConfigMap", json!({"metadata": {"ownerReferences": [owner]}}));
    let before = contents(&etcd);
    create(&etcd, "/registry/configmaps/shop/unrelated", "ConfigMap", json!({}));
    let request = reverting(&etcd, &[etcd.delete(WEB)]);
    etcd.delete_prefix("/registry/configmaps/");
    let excluding = |kind| {
        let mut request = request.clone();
        request.options.exclude.extend(Pattern::parse(kind));
        UndoHarness::new().unwrap().undo(&etcd.clone(), &request)
    };

    assert!(matches!(excluding("confgmaps"), Err(Error::UnknownKind(_))));
    assert_eq!(left_out(&excluding("cm").unwrap()), [format!("{SETTINGS} excluded")]);
    assert!(undo(&etcd, &request).is_complete());
    assert_eq!(contents(&etcd), before);
}

#[test]
fn a_mark_is_removed_unless_it_predates_the_target() {
    let etcd = cluster();
    create(&etcd, SETTINGS, "ConfigMap", json!({"data": "old"}));
    let marked = mark(&etcd, SETTINGS);
    assert_eq!(undo(&etcd, &shop_at(marked)).summary.remaining.names, [SETTINGS]);
    set(&etcd, SETTINGS, "data", "theirs");

    let report = revert(&etcd, &[marked]);

    assert!(report.is_complete() && report.summary.stops_deletion);
    assert_eq!(report.summary.edited.names, [SETTINGS]);
    assert_eq!(get(&etcd, SETTINGS)["data"], "theirs");
    assert!(get(&etcd, SETTINGS)["metadata"]["deletionTimestamp"].is_null());
}

#[test]
fn an_object_that_was_created_again_is_not_overwritten() {
    let etcd = cluster();
    create(&etcd, WEB, "Deployment", json!({"spec": "old"}));
    let edit = set(&etcd, WEB, "spec", "bad");
    let deletion = etcd.delete(WEB);
    create(&etcd, WEB, "Deployment", json!({"spec": "bad"}));
    assert_eq!(left_out(&revert(&etcd, &[edit])), [format!("{WEB} changed-since")]);
    assert!(revert(&etcd, &[deletion]).is_complete(), "it has the same content");

    set(&etcd, WEB, "spec", "theirs");
    let report = revert(&etcd, &[deletion]);
    assert!(!report.is_complete());
    assert_eq!(left_out(&report), [format!("{WEB} conflict")]);
}

#[test]
fn a_service_returns_with_its_hand_written_slice_only() {
    let etcd = cluster();
    let service = "/registry/services/specs/shop/db";
    let slice = "/registry/endpointslices/shop/db";
    create(&etcd, service, "Service", json!({}));
    create(&etcd, slice, "EndpointSlice", json!({}));
    let before = contents(&etcd);
    create(&etcd, SETTINGS, "ConfigMap", json!({}));
    let [deletion, ..] = [service, slice, SETTINGS].map(|key| etcd.delete(key));

    assert!(revert(&etcd, &[deletion]).is_complete());
    assert_eq!(contents(&etcd), before);
}

#[test]
fn a_dependent_returns_without_the_mark_between_two_changes() {
    let etcd = cluster();
    create(&etcd, SETTINGS, "ConfigMap", json!({}));
    let before = contents(&etcd);
    let first = mark(&etcd, SHOP);
    mark(&etcd, SETTINGS);

    assert!(revert(&etcd, &[first, etcd.delete(SETTINGS)]).is_complete());
    assert_eq!(contents(&etcd), before);
}

#[test]
fn deleted_cluster_objects_are_mentioned_unless_they_are_routine() {
    let etcd = cluster();
    let keys = ["/registry/clusterroles/reader", "/registry/namespaces/other", "/registry/ipaddresses/10.0.0.1", NODE];
    let [.., target] = keys.map(|key| create(&etcd, key, "Thing", json!({})));
    etcd.commit(keys.map(|key| (key.as_bytes().to_vec(), None)));

    let named = Sample { count: 1, names: vec!["clusterroles/reader".to_owned()] };
    assert_eq!(undo(&etcd, &shop_at(target)).summary.cautions, [(Caution::NotIncluded, named)]);
}

#[test]
fn a_rescued_claim_keeps_its_later_size() {
    let etcd = cluster();
    let claim = "/registry/persistentvolumeclaims/shop/data";
    let target = create(&etcd, claim, "PersistentVolumeClaim", json!({"spec": {"resources": "small"}}));
    set(&etcd, claim, "spec.resources", "large");
    let resized = get(&etcd, claim);
    mark(&etcd, claim);

    assert_eq!(undo(&etcd, &returning_to(target)).summary.edited.names, [claim]);
    assert_eq!(get(&etcd, claim), resized);
}

#[test]
fn a_reversal_keeps_an_object_that_was_edited_and_its_namespace() {
    let etcd = cluster();
    let rig = UndoHarness::new().unwrap();
    create(&etcd, WEB, "Deployment", json!({"spec": {"image": "old"}}));
    let request = shop_at(create(&etcd, SETTINGS, "ConfigMap", json!({"data": {"mode": "old"}})));
    for key in [WEB, SETTINGS, SHOP] {
        etcd.delete(key);
    }
    let preview = rig.undo(&etcd, &request).unwrap().summary.preview;
    set(&etcd, WEB, "status", "ready");
    set(&etcd, SETTINGS, "data.mode", "edited");

    let report = rig.undo(&etcd, &Request { reverse: Some(preview), ..request }).unwrap();
    assert!(left_out(&report).contains(&format!("{SETTINGS} changed")));
    assert_eq!(get(&etcd, SETTINGS)["data"]["mode"], "edited");
    assert_eq!([WEB, SHOP].map(|key| get(&etcd, key).is_null()), [true, false]);
}
