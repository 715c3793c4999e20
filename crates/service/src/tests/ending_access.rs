//! Sessions end with their role's trust, and deletions list the access that remains.

use cetcd_api::actions::{
    AddUser, AddUserRequest, CreateRole, CreateRoleRequest, DeleteUser, DeleteUserRequest, DeleteUserResponse,
    IssueEtcdCertificate, IssueEtcdCertificateRequest, ShareEtcdSnapshot, ShareEtcdSnapshotRequest,
    UpdateAssumeRolePolicy, UpdateAssumeRolePolicyRequest,
};
use cetcd_identity::{NamedPolicy, Policy};
use cetcd_store::issued;
use serde_json::{Value, json};

use super::*;
use crate::{
    Credentials as _,
    accounts::{Session, grant::Grant, session::Role},
};

fn trust(account: &str, condition: &Value) -> String {
    let principal = json!({ "qcs": format!("qcs::cam::uin/{account}:root") });
    let mut statement = json!({ "effect": "allow", "action": "name/sts:AssumeRole", "principal": principal });
    if !condition.is_null() {
        statement["condition"] = condition.clone();
    }
    json!({ "version": "2.0", "statement": [statement] }).to_string()
}

/// Creates a role with sessions of at most 7200 seconds, and returns a session that ends at `at(7200)`.
async fn session(bench: &Bench, policy_document: String, grant: Option<Grant>) -> Session {
    let request = CreateRoleRequest { role_name: "deployer".to_owned(), policy_document, ..Default::default() };
    let id = bench.ask::<CreateRole>(request).await.unwrap().role_id.parse().unwrap();
    let role =
        Some(Role { account: ACCOUNT.to_owned(), id, grant, login: None, login_name: None, last_sign_out: None });
    Session {
        secret_id: "AKIDbuild".into(),
        name: "build".to_owned(),
        issuer: None,
        role,
        policy: None,
        expires: at(7200),
    }
}

async fn set_trust(bench: &Bench, second: i64, policy_document: String) {
    let role_name = Some("deployer".to_owned());
    let request = UpdateAssumeRolePolicyRequest { policy_document, role_name, role_id: None };
    bench.ask_as::<UpdateAssumeRolePolicy>(&context_at(second), request).await.unwrap();
}

#[tokio::test]
async fn a_session_lasts_only_while_the_trust_conditions_hold() {
    let bench = Bench::new().await;
    let until = json!({ "date_less_than": { "qcs:current_time": at(100).to_string() } });
    let session = session(&bench, trust(ACCOUNT, &until), Some(Grant::for_caller(&context()))).await;
    let is_trusted = |second| bench.service.accounts.is_trusted(&session, at(second));
    assert!(is_trusted(99) && !is_trusted(100));
    for (network, expected) in [("127.0.0.0/8", true), ("10.0.0.0/8", false)] {
        set_trust(&bench, 1, trust(ACCOUNT, &json!({ "ip_equal": { "qcs:ip": network } }))).await;
        assert_eq!(is_trusted(100), expected, "{network}");
    }
}

#[tokio::test]
async fn a_session_of_an_earlier_release_ends_with_any_trust_change() {
    let bench = Bench::new().await;
    let before = session(&bench, trust(ACCOUNT, &Value::Null), None).await;
    assert!(bench.service.accounts.is_trusted(&before, at(1)));
    set_trust(&bench, 10, trust("100000000002", &Value::Null)).await;
    assert!(!bench.service.accounts.is_trusted(&before, at(11)));
    let after = Session { expires: at(7210), ..before };
    assert!(bench.service.accounts.is_trusted(&after, at(11)));
}

async fn user(bench: &Bench, name: &str) -> Context {
    let made = bench.ask::<AddUser>(AddUserRequest { name: name.to_owned(), ..Default::default() }).await.unwrap();
    Context { user: made.uin.to_string().into(), ..context() }
}

async fn issue(bench: &Bench, caller: &Context, id: &InstanceId, days: u64) -> String {
    let request = IssueEtcdCertificateRequest { instance_id: id.to_string(), days, ..Default::default() };
    bench.ask_as::<IssueEtcdCertificate>(caller, request).await.unwrap().serial_number
}

async fn delete(bench: &Bench, caller: &Context, name: &str) -> DeleteUserResponse {
    bench.ask_as::<DeleteUser>(caller, DeleteUserRequest { name: name.to_owned(), force: Some(1) }).await.unwrap()
}

#[tokio::test]
async fn deletion_lists_own_and_unattributed_certificates_in_every_region() {
    let bench = Bench::new().await;
    let (id, _) = certificates::certified(&bench).await;
    let ann = user(&bench, "ann").await;
    let own = issue(&bench, &ann, &id, 30).await;
    let _expired = issue(&bench, &ann, &id, 1).await;
    let _of_root = issue(&bench, &context(), &id, 30).await;
    let old = issue(&bench, &context(), &id, 30).await;
    let mut record =
        bench.service.issued_client_certificates(&id).await.unwrap().into_iter().find(|one| one.serial == old).unwrap();
    record.issued_by = None;
    bench.write(Txn::new().then(issued::put(&bench.sealer, &id, &record))).await;

    let answer = delete(&bench, &Context { now: at(2 * 24 * 3600), ..elsewhere() }, "ann").await;
    let listed = answer.remaining_access.unwrap();
    let listed: Vec<_> = listed.iter().map(|one| (&one.name, one.granted_by.as_deref(), &*one.region)).collect();
    assert_eq!(listed, [(&own, Some("ann"), REGION), (&old, None, REGION)]);
}

#[tokio::test]
async fn deletion_only_counts_access_that_the_caller_may_not_see() {
    let bench = Bench::new().await;
    let (id, _) = certificates::certified(&bench).await;
    issue(&bench, &user(&bench, "ann").await, &id, 30).await;
    let only_users = r#"{"version":"2.0","statement":{"effect":"allow","action":"cam:*","resource":"*"}}"#;
    let policy = Arc::new(NamedPolicy::new("users", Policy::parse(only_users).ok()));
    let answer =
        delete(&bench, &Context { access: Access::from_policies(DeleteUser::INFO, vec![policy]), ..context() }, "ann")
            .await;
    assert_eq!((answer.remaining_access, answer.remaining_access_count), (Some(Vec::new()), Some(1)));
}

#[tokio::test]
async fn a_share_belongs_to_the_user_who_added_the_account() {
    let bench = Bench::new().await;
    let id = snapshots::made(&bench).await;
    snapshots::taken(&bench, &id, "s").await;
    for (name, accounts) in [("ann", ["2", "3"]), ("bob", ["3", "4"])] {
        let (instance_id, account_ids) = (id.to_string(), accounts.map(str::to_owned).to_vec());
        let request = ShareEtcdSnapshotRequest { instance_id, snapshot_name: "s".to_owned(), account_ids };
        bench.ask_as::<ShareEtcdSnapshot>(&user(&bench, name).await, request).await.unwrap();
    }
    for (name, account) in [("ann", "3"), ("bob", "4")] {
        let listed = delete(&bench, &context(), name).await.remaining_access.unwrap();
        let listed: Vec<_> = listed.iter().map(|one| (&*one.kind, &*one.name, &*one.grantee)).collect();
        assert_eq!(listed, [("snapshot-share", "s", account)]);
    }
}
