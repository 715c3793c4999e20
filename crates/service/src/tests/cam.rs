//! Tests of CAM and STS: users, keys, policies, and their effect on the next request.

use cetcd_api::actions::{
    AddUser, AddUserRequest, AddUserResponse, AddUserToGroup, AddUserToGroupRequest, AssumeRole, AssumeRoleRequest,
    AttachGroupPolicy, AttachGroupPolicyRequest, AttachRolePolicy, AttachRolePolicyRequest, AttachUserPolicy,
    AttachUserPolicyRequest, CreateAccessKey, CreateAccessKeyRequest, CreateGroup, CreateGroupRequest, CreatePolicy,
    CreatePolicyRequest, CreateRole, CreateRoleRequest, DeleteGroup, DeleteGroupRequest, DeletePolicy,
    DeletePolicyRequest, DeleteRole, DeleteRoleRequest, DeleteUser, DeleteUserRequest, DetachUserPolicy,
    DetachUserPolicyRequest, GetCallerIdentity, GetCallerIdentityRequest, GetGroup, GetGroupRequest, GetPolicy,
    GetPolicyRequest, ListAccessKeys, ListAccessKeysRequest, ListAttachedUserPolicies, ListAttachedUserPoliciesRequest,
    ListEntitiesForPolicy, ListEntitiesForPolicyRequest, ListGroupsForUser, ListGroupsForUserRequest, ListPolicies,
    ListPoliciesRequest, ListUsers, ListUsersRequest, RemoveUserFromGroup, RemoveUserFromGroupRequest, TestUserAccess,
    TestUserAccessRequest, UpdateAccessKey, UpdateAccessKeyRequest, UpdateAssumeRolePolicy,
    UpdateAssumeRolePolicyRequest, UpdatePolicy, UpdatePolicyRequest,
};
use cetcd_api::structures::{Credentials, GroupIdOfUidInfo};

use cetcd_identity::{NamedPolicy, Policy};

use super::*;
use crate::{Credentials as _, KeyPair, Rights};

const READER: u64 = 102;

async fn user(bench: &Bench, name: &str) -> AddUserResponse {
    let request = AddUserRequest { name: name.to_owned(), use_api: Some(1), ..Default::default() };
    bench.ask::<AddUser>(request).await.unwrap()
}

fn document(effect: &str, action: &str) -> String {
    format!(r#"{{"version":"2.0","statement":[{{"effect":"{effect}","action":"{action}","resource":"*"}}]}}"#)
}

async fn policy(bench: &Bench, name: &str, document: String) -> Result<u64, Error> {
    let request = CreatePolicyRequest { policy_name: name.to_owned(), policy_document: document, ..Default::default() };
    bench.ask::<CreatePolicy>(request).await.map(|answer| answer.policy_id)
}

async fn attach(bench: &Bench, policy_id: u64, attach_uin: u64) {
    bench.ask::<AttachUserPolicy>(AttachUserPolicyRequest { policy_id, attach_uin }).await.unwrap();
}

/// Whether the user may call the action on every instance, and why.
async fn may(bench: &Bench, uin: u64, action: &str) -> (bool, String) {
    let request = TestUserAccessRequest {
        target_uin: Some(uin),
        action_name: action.to_owned(),
        resource_id: Some("etcd-abcd1234".to_owned()),
        ..Default::default()
    };
    let answer = bench.ask::<TestUserAccess>(request).await.unwrap();
    (answer.allowed, answer.reason)
}

#[tokio::test]
async fn a_user_may_nothing_then_what_its_policies_allow_then_nothing_again() {
    let bench = Bench::new().await;
    let ci = user(&bench, "ci").await;
    let pair = bench.service.accounts.find(ci.secret_id.as_ref().unwrap()).unwrap();
    assert!(pair.enabled && pair.user.parse() == Ok(ci.uin));
    assert!(
        matches!(bench.service.accounts.rights(&pair, context().source_ip), Rights::Policies(none) if none.is_empty())
    );
    assert_eq!(may(&bench, ci.uin, "DescribeEtcdHealth").await, (false, "no policy allows it".to_owned()));

    attach(&bench, READER, ci.uin).await;
    let no_health = policy(&bench, "no health", document("deny", "cetcd:DescribeEtcdHealth")).await.unwrap();
    assert!(may(&bench, ci.uin, "DescribeEtcdHealth").await.0 && !may(&bench, ci.uin, "ResizeEtcdInstance").await.0);
    attach(&bench, no_health, ci.uin).await;
    let decided = (false, "the request matches statement 1 of the policy `no health`".to_owned());
    assert_eq!(may(&bench, ci.uin, "DescribeEtcdHealth").await, decided);

    let request = UpdatePolicyRequest {
        policy_id: Some(no_health),
        policy_document: Some(document("allow", "cetcd:ResizeEtcdInstance")),
        ..Default::default()
    };
    bench.ask::<UpdatePolicy>(request).await.unwrap();
    assert!(may(&bench, ci.uin, "DescribeEtcdHealth").await.0 && may(&bench, ci.uin, "ResizeEtcdInstance").await.0);
    bench.ask::<DeletePolicy>(DeletePolicyRequest { policy_id: vec![no_health] }).await.unwrap();
    assert!(!may(&bench, ci.uin, "ResizeEtcdInstance").await.0);
    let request = DetachUserPolicyRequest { policy_id: READER, detach_uin: ci.uin };
    bench.ask::<DetachUserPolicy>(request).await.unwrap();
    assert!(!may(&bench, ci.uin, "DescribeEtcdHealth").await.0);

    let delete = |force| DeleteUserRequest { name: "ci".to_owned(), force };
    assert!(refusal(bench.ask::<DeleteUser>(delete(None)).await, Code::ResourceInUse).contains("key pairs"));
    bench.ask::<DeleteUser>(delete(Some(1))).await.unwrap();
    assert!(bench.service.accounts.find(&pair.secret_id).is_none());
    assert_eq!(bench.ask::<ListUsers>(ListUsersRequest {}).await.unwrap().data, Some(vec![]));
}

#[tokio::test]
async fn policies_are_listed_with_whom_they_are_attached_to() {
    let bench = Bench::new().await;
    let ci = user(&bench, "ci").await;
    let own = policy(&bench, "resize", document("allow", "cetcd:ResizeEtcdInstance")).await.unwrap();
    attach(&bench, own, ci.uin).await;
    attach(&bench, own, ci.uin).await;
    let local = ListPoliciesRequest { scope: Some("Local".to_owned()), ..Default::default() };
    let listed = bench.ask::<ListPolicies>(local).await.unwrap().list.unwrap();
    assert_eq!((listed.len(), listed[0].policy_id, listed[0].attachments, listed[0].kind), (1, own, 1, 1));
    let all = bench.ask::<ListPolicies>(ListPoliciesRequest::default()).await.unwrap();
    assert_eq!(all.total_num, 6);
    let request = ListEntitiesForPolicyRequest { policy_id: own, ..Default::default() };
    let users = bench.ask::<ListEntitiesForPolicy>(request).await.unwrap().list.unwrap();
    assert_eq!((users.len(), users[0].name.as_str(), users[0].uin), (1, "ci", ci.uin));
    let request = ListAttachedUserPoliciesRequest { target_uin: ci.uin, ..Default::default() };
    let attached = bench.ask::<ListAttachedUserPolicies>(request).await.unwrap();
    assert_eq!((attached.total_num, attached.list.unwrap()[0].policy_name.as_str()), (1, "resize"));
    let shown = bench.ask::<GetPolicy>(GetPolicyRequest { policy_id: own }).await.unwrap();
    assert_eq!(shown.policy_document, document("allow", "cetcd:ResizeEtcdInstance"));
}

#[tokio::test]
async fn what_cannot_be_is_refused_with_what_to_do() {
    let bench = Bench::new().await;
    let ci = user(&bench, "ci").await;
    let bad = document("allow", "cetcd:DeleteEtcdInstence");
    assert!(refusal(policy(&bench, "p", bad).await, Code::InvalidParameterValue).contains("cetcd api actions"));
    let good = || document("allow", "*");
    policy(&bench, "p", good()).await.unwrap();
    assert!(refusal(policy(&bench, "p", good()).await, Code::ResourceInUse).contains("choose another name"));
    assert!(refusal(policy(&bench, "AdministratorAccess", good()).await, Code::ResourceInUse).contains("already"));
    let again = AddUserRequest { name: "ci".to_owned(), ..Default::default() };
    assert!(refusal(bench.ask::<AddUser>(again).await, Code::ResourceInUse).contains("`ci`"));
    let preset = DeletePolicyRequest { policy_id: vec![READER] };
    assert!(refusal(bench.ask::<DeletePolicy>(preset).await, Code::OperationDenied).contains("preset"));
    let unknown = AttachUserPolicyRequest { policy_id: READER, attach_uin: 7 };
    refusal(bench.ask::<AttachUserPolicy>(unknown).await, Code::ResourceNotFound);
    let nothing = AttachUserPolicyRequest { policy_id: 7, attach_uin: ci.uin };
    refusal(bench.ask::<AttachUserPolicy>(nothing).await, Code::ResourceNotFound);
    let third = || bench.ask::<CreateAccessKey>(CreateAccessKeyRequest { target_uin: Some(ci.uin) });
    third().await.unwrap();
    assert!(refusal(third().await, Code::LimitExceeded).contains("two key pairs"));
}

#[tokio::test]
async fn another_account_sees_and_changes_no_users_keys_or_policies() {
    let bench = Bench::new().await;
    let ci = user(&bench, "ci").await;
    let own = policy(&bench, "p", document("allow", "*")).await.unwrap();
    let before = bench.everything().await;
    let other = stranger();
    assert_eq!(bench.ask_as::<ListUsers>(&other, ListUsersRequest {}).await.unwrap().data, Some(vec![]));
    refusal(bench.ask_as::<GetPolicy>(&other, GetPolicyRequest { policy_id: own }).await, Code::ResourceNotFound);
    let keys = ListAccessKeysRequest { target_uin: Some(ci.uin) };
    refusal(bench.ask_as::<ListAccessKeys>(&other, keys).await, Code::ResourceNotFound);
    let disable = UpdateAccessKeyRequest {
        access_key_id: ci.secret_id.unwrap(),
        status: "Inactive".to_owned(),
        target_uin: Some(ci.uin),
    };
    refusal(bench.ask_as::<UpdateAccessKey>(&other, disable).await, Code::ResourceNotFound);
    let attach = AttachUserPolicyRequest { policy_id: READER, attach_uin: ci.uin };
    refusal(bench.ask_as::<AttachUserPolicy>(&other, attach).await, Code::ResourceNotFound);
    assert_eq!(bench.everything().await, before);
}

#[tokio::test]
async fn a_user_who_manages_users_makes_no_key_for_the_root_user() {
    let bench = Bench::new().await;
    let document = r#"{"version":"2.0","statement":{"effect":"allow","action":"cam:*","resource":"*"}}"#;
    let named = Arc::new(NamedPolicy::new("manager", Policy::parse(document).ok()));
    let access = Access::from_policies(CreateAccessKey::INFO, vec![named]);
    let manager = Context { user: "100000000011".into(), access, ..context() };
    let of_root = || CreateAccessKeyRequest { target_uin: ACCOUNT.parse().ok() };
    refusal(bench.ask_as::<CreateAccessKey>(&manager, of_root()).await, Code::OperationDenied);
    bench.ask::<CreateAccessKey>(of_root()).await.unwrap();
}

fn trusting(principal: &str) -> String {
    format!(
        r#"{{"version":"2.0","statement":[{{"effect":"allow","action":"name/sts:AssumeRole","principal":{{"qcs":"{principal}"}}}}]}}"#
    )
}

/// A temporary key pair of the role `deployer`, as requests are checked against it.
async fn taken_on(bench: &Bench, context: &Context, policy: Option<String>) -> Result<Arc<KeyPair>, Error> {
    let request = AssumeRoleRequest {
        role_arn: format!("qcs::cam::uin/{ACCOUNT}:roleName/deployer"),
        role_session_name: "build".to_owned(),
        policy,
        ..Default::default()
    };
    let Credentials { token, tmp_secret_id, .. } = bench.ask_as::<AssumeRole>(context, request).await?.credentials;
    Ok(bench.service.accounts.find_temporary(&tmp_secret_id, &token).unwrap())
}

#[tokio::test]
async fn a_role_is_taken_on_by_whom_it_trusts_and_may_do_what_its_policies_say() {
    let bench = Bench::new().await;
    let root = keys::list_keys(bench.store.as_ref()).await.unwrap().remove(0).secret_id;
    let as_root = Context { secret_id: root.as_str().into(), ..context() };
    let other = Context { secret_id: root.as_str().into(), ..stranger() };
    let request = CreateRoleRequest {
        role_name: "deployer".to_owned(),
        policy_document: trusting("qcs::cam::uin/100000000001:root"),
        ..Default::default()
    };
    bench.ask::<CreateRole>(request).await.unwrap();
    let names = |pair: &KeyPair| match bench.service.accounts.rights(pair, context().source_ip) {
        Rights::Policies(policies) => policies.iter().map(|policy| policy.name().to_owned()).collect::<Vec<_>>(),
        rights => panic!("{rights:?}"),
    };
    let pair = taken_on(&bench, &as_root, None).await.unwrap();
    assert!(names(&pair).is_empty() && *pair.account == *ACCOUNT && pair.user.ends_with(":build"));
    let (attach_role_name, policy_id) = (Some("deployer".to_owned()), Some(READER));
    let attach = AttachRolePolicyRequest { policy_id, attach_role_name, ..Default::default() };
    bench.ask::<AttachRolePolicy>(attach).await.unwrap();
    assert_eq!(names(&pair), ["QcloudCetcdReadOnlyAccess"]);

    let refused = taken_on(&bench, &other, None).await;
    assert!(refusal(refused, Code::ResourceNotFound).contains("trust policy does not allow the caller"));
    let change = UpdateAssumeRolePolicyRequest {
        policy_document: trusting("qcs::cam::uin/100000000002:root"),
        role_name: Some("deployer".to_owned()),
        ..Default::default()
    };
    bench.ask::<UpdateAssumeRolePolicy>(change).await.unwrap();
    refusal(taken_on(&bench, &as_root, None).await, Code::ResourceNotFound);
    // The other account's user acts in the role's account.
    let pair = taken_on(&bench, &other, Some(document("allow", "cetcd:*"))).await.unwrap();
    assert_eq!((&*pair.account, names(&pair).len()), (ACCOUNT, 1));

    let access = Access::from_rights(
        DeleteUser::INFO,
        bench.service.accounts.rights(&pair, context().source_ip),
        pair.session.as_ref(),
    )
    .unwrap();
    let session = Context { access, secret_id: Arc::clone(&pair.secret_id), user: Arc::clone(&pair.user), ..context() };
    let answer = bench.ask_as::<GetCallerIdentity>(&session, GetCallerIdentityRequest {}).await.unwrap();
    assert_eq!((answer.kind.as_str(), answer.user_id.as_str()), ("CAMRole", &*pair.user));
    refusal(taken_on(&bench, &session, None).await, Code::OperationDenied);
    refusal(
        bench.ask_as::<CreateAccessKey>(&session, CreateAccessKeyRequest { target_uin: ACCOUNT.parse().ok() }).await,
        Code::OperationDenied,
    );

    let delete = DeleteRoleRequest { role_name: Some("deployer".to_owned()), ..Default::default() };
    bench.ask::<DeleteRole>(delete).await.unwrap();
    assert_eq!(names(&pair), [""; 0]);
}

#[tokio::test]
async fn every_caller_learns_its_identity() {
    let bench = Bench::new().await;
    let context = Context { user: "100000000011".into(), ..context() };
    let answer = bench.ask_as::<GetCallerIdentity>(&context, GetCallerIdentityRequest {}).await.unwrap();
    assert_eq!(answer.arn, "qcs::cam:100000000001:uin/100000000011");
    assert_eq!((answer.account_id.as_str(), answer.user_id.as_str()), (ACCOUNT, "100000000011"));
}

#[tokio::test]
async fn what_is_attached_to_a_group_holds_for_everyone_in_it() {
    let bench = Bench::new().await;
    let ci = user(&bench, "ci").await;
    let request = CreateGroupRequest { group_name: "readers".to_owned(), ..Default::default() };
    let group = bench.ask::<CreateGroup>(request.clone()).await.unwrap().group_id;
    refusal(bench.ask::<CreateGroup>(request).await, Code::ResourceInUse);
    let attached = AttachGroupPolicyRequest { policy_id: READER, attach_group_id: group };
    bench.ask::<AttachGroupPolicy>(attached).await.unwrap();
    assert!(!may(&bench, ci.uin, "DescribeEtcdHealth").await.0);

    let pair = |group| vec![GroupIdOfUidInfo { group_id: group, uid: None, uin: Some(ci.uin) }];
    refusal(bench.ask::<AddUserToGroup>(AddUserToGroupRequest { info: pair(7) }).await, Code::ResourceNotFound);
    for _ in 0..2 {
        bench.ask::<AddUserToGroup>(AddUserToGroupRequest { info: pair(group) }).await.unwrap();
    }
    assert!(may(&bench, ci.uin, "DescribeEtcdHealth").await.0);
    let shown = bench.ask::<GetGroup>(GetGroupRequest { group_id: group }).await.unwrap();
    assert_eq!((shown.group_num, shown.user_info.unwrap()[0].name.as_str()), (1, "ci"));
    let request = ListGroupsForUserRequest { sub_uin: Some(ci.uin), ..Default::default() };
    assert_eq!(bench.ask::<ListGroupsForUser>(request).await.unwrap().total_num, 1);
    let request = ListEntitiesForPolicyRequest { policy_id: READER, ..Default::default() };
    let entities = bench.ask::<ListEntitiesForPolicy>(request).await.unwrap().list.unwrap();
    assert_eq!((entities.len(), entities[0].name.as_str(), entities[0].related_type), (1, "readers", 2));

    bench.ask::<RemoveUserFromGroup>(RemoveUserFromGroupRequest { info: pair(group) }).await.unwrap();
    assert!(!may(&bench, ci.uin, "DescribeEtcdHealth").await.0);
    bench.ask::<AddUserToGroup>(AddUserToGroupRequest { info: pair(group) }).await.unwrap();
    bench.ask::<DeleteGroup>(DeleteGroupRequest { group_id: group }).await.unwrap();
    assert!(!may(&bench, ci.uin, "DescribeEtcdHealth").await.0);
    refusal(bench.ask::<GetGroup>(GetGroupRequest { group_id: group }).await, Code::ResourceNotFound);
}
