//! The owner's choice of access to the keys of an attached cluster.

use cetcd_core::recorded::migration::Stage;
use serde_json::json;

use super::{external::send, migration::migrating, *};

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
