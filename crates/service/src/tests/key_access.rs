//! The owner's choice of access to the keys of an attached cluster, and the policies that open keys for reading.

use cetcd_api::{Action, actions::DescribeEtcdKeys};
use cetcd_core::recorded::migration::Stage;
use cetcd_identity::KEY_READER_PRESET_NAME;
use serde_json::json;

use super::{
    authorize::with,
    effects::preset,
    external::{attached, send},
    migration::migrating,
    *,
};

#[tokio::test]
async fn choice_holds_during_a_migration_and_ends_with_it() {
    let (mut bench, id) = migrating(Stage::Ready).await;
    bench.service.key_access = None;
    let access = || bench.service.key_access_to(&context(), id.as_str());
    send(&bench, &id, "ModifyEtcdKeyAccess", json!({ "AllowKeys": "read" })).await.unwrap();
    assert_eq!(access(), KeyAccess::Read);

    let mut instance = bench.instance(&id).await;
    instance.spec.requests.migration = None;
    bench.write(Txn::new().then(records::put_instance(&instance))).await;
    assert_eq!(access(), KeyAccess::Write, "the root user's access to a hosted instance");
}

fn reader() -> Context {
    user_with(&preset(KEY_READER_PRESET_NAME))
}

fn user_with(document: &str) -> Context {
    Context { user: "100000000011".into(), ..with(DescribeEtcdKeys::INFO, &[("test", document)]) }
}

#[tokio::test]
async fn only_a_named_action_opens_a_hosted_instance_for_reading() {
    let (mut bench, id) = settled().await;
    let allow = |action: &str, id: &str| json!({ "effect": "allow", "action": action, "resource": format!("qcs::cetcd:::instance/{id}") });
    let deny = |action: &str| json!({ "effect": "deny", "action": action, "resource": "*" });
    let named = allow("cetcd:DescribeEtcdKeys", id.as_str());

    bench.service.key_access = None;
    assert_eq!(bench.service.key_access_to(&reader(), id.as_str()), KeyAccess::Read);
    for (statements, expected) in [
        (json!([named]), KeyAccess::Read),
        (json!([allow("name/cetcd:DescribeEtcdKeys", "*")]), KeyAccess::Read),
        (json!([allow("cetcd:DescribeEtcdKey*", id.as_str())]), KeyAccess::Off),
        (
            json!([allow("cetcd:DescribeEtcdKey*", "*"), allow("cetcd:DescribeEtcdKeys", "etcd-abcd1234")]),
            KeyAccess::Off,
        ),
        (json!([named, deny("cetcd:DescribeEtcdK*")]), KeyAccess::Off),
        (json!([named, deny("cetcd:DescribeEtcdCredentials")]), KeyAccess::Off),
    ] {
        let user = user_with(&json!({ "version": "2.0", "statement": statements }).to_string());
        assert_eq!(bench.service.key_access_to(&user, id.as_str()), expected, "{statements}");
    }

    bench.service.key_access = Some(KeyAccess::Off);
    assert_eq!(bench.service.key_access_to(&reader(), id.as_str()), KeyAccess::Off);
}

#[tokio::test]
async fn preset_does_not_open_an_attached_or_migrating_cluster() {
    for (mut bench, id) in [attached().await, migrating(Stage::Ready).await] {
        bench.service.key_access = None;
        assert_eq!(bench.service.key_access_to(&reader(), id.as_str()), KeyAccess::Off);
    }
}

#[test]
fn preset_for_readers_allows_no_change_and_no_credentials() {
    let allows = |policy: &str, action: &str| preset(policy).contains(&format!("\"cetcd:{action}\""));
    let is_added =
        |action: &&str| allows(KEY_READER_PRESET_NAME, action) && !allows("QcloudCetcdReadOnlyAccess", action);

    let added: Vec<&str> = cetcd_api::actions().iter().map(|action| action.name).filter(is_added).collect();
    let expected =
        ["BusyKeys", "Changes", "History", "Keys", "Keyspace", "Leases", "SlowRequests", "SnapshotDiff", "Undo"];
    assert_eq!(added, expected.map(|subject| format!("DescribeEtcd{subject}")));
}
