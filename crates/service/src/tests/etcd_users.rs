//! Users and roles of a cluster.

use cetcd_api::{
    actions::{
        DeleteEtcdRole, DeleteEtcdRoleRequest, DeleteEtcdUser, DeleteEtcdUserRequest, DescribeEtcdRoles,
        DescribeEtcdRolesRequest, DescribeEtcdUsers, DescribeEtcdUsersRequest, SetEtcdRole, SetEtcdRoleRequest,
        SetEtcdUser, SetEtcdUserRequest,
    },
    structures::EtcdPermission,
};
use cetcd_cluster::users::Change;

use super::*;

fn user(id: &InstanceId, name: &str, roles: &[&str]) -> SetEtcdUserRequest {
    let roles = Some(roles.iter().map(|role| (*role).to_owned()).collect());
    SetEtcdUserRequest { instance_id: id.to_string(), name: name.to_owned(), roles, ..Default::default() }
}

fn role(id: &InstanceId, name: &str, keys: &[&str]) -> SetEtcdRoleRequest {
    let permission = |key: &&str| EtcdPermission {
        kind: "read".to_owned(),
        key: (*key).to_owned(),
        scope: Some("prefix".to_owned()),
        range_end: None,
        encoding: None,
    };
    SetEtcdRoleRequest {
        instance_id: id.to_string(),
        name: name.to_owned(),
        permissions: keys.iter().map(permission).collect(),
        ..Default::default()
    }
}

#[tokio::test]
async fn users_come_with_their_roles_and_roles_with_what_they_allow() {
    let (bench, id) = settled().await;
    *bench.clusters.auth.lock().unwrap() = Some(true);
    let request = DescribeEtcdUsersRequest { instance_id: id.to_string(), ..Default::default() };
    let answer = bench.ask::<DescribeEtcdUsers>(request).await.unwrap();
    assert_eq!((answer.total_count, answer.auth_enabled), (1, true));
    assert_eq!(answer.users.unwrap()[0].roles, ["app"]);
    let request = DescribeEtcdRolesRequest { instance_id: id.to_string(), ..Default::default() };
    let roles = bench.ask::<DescribeEtcdRoles>(request).await.unwrap().roles.unwrap();
    assert_eq!((roles[0].permissions[0].key.as_str(), roles[0].permissions[0].kind.as_str()), ("/app/", "read"));
}

#[tokio::test]
async fn a_new_user_without_a_password_has_one_that_is_shown_to_no_one() {
    let (bench, id) = settled().await;
    for _ in 0..2 {
        bench.ask::<SetEtcdUser>(user(&id, "app", &["app"])).await.unwrap();
    }
    let changed = bench.clusters.changed.lock().unwrap();
    let [Change::SetUser(first), Change::SetUser(second)] = &changed[..] else { panic!("{changed:?}") };
    assert!(first.password.is_none() && first.unknown_password.len() == 32);
    assert_ne!(*first.unknown_password, *second.unknown_password);
}

#[tokio::test]
async fn root_stays_as_it_is() {
    let (bench, id) = settled().await;
    let (instance_id, name) = (id.to_string(), "root".to_owned());
    refusal(bench.ask::<SetEtcdUser>(user(&id, "root", &[])).await, Code::OperationDenied);
    refusal(bench.ask::<SetEtcdRole>(role(&id, "root", &["/"])).await, Code::OperationDenied);
    let request = DeleteEtcdUserRequest { instance_id: instance_id.clone(), name: name.clone() };
    refusal(bench.ask::<DeleteEtcdUser>(request).await, Code::OperationDenied);
    refusal(bench.ask::<DeleteEtcdRole>(DeleteEtcdRoleRequest { instance_id, name }).await, Code::OperationDenied);
    assert!(bench.clusters.changed.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_role_that_does_not_exist_and_keys_that_are_named_twice_are_refused() {
    let (bench, id) = settled().await;
    let error = refusal(bench.ask::<SetEtcdUser>(user(&id, "app", &["none"])).await, Code::ResourceNotFound);
    assert!(error.contains("`none`"), "{error}");
    let error = refusal(bench.ask::<SetEtcdRole>(role(&id, "app", &["/a", "/a"])).await, Code::InvalidParameterValue);
    assert!(error.contains("Permissions.1"), "{error}");
}

#[tokio::test]
async fn only_a_change_that_narrows_access_marks_the_instance() {
    let (bench, id) = settled().await;
    let instance = || bench.service.view.instance(&id).unwrap().value;
    let generation = instance().generation;
    assert_eq!(bench.ask::<SetEtcdUser>(user(&id, "app", &["app"])).await.unwrap().open_connections, None);
    assert!(instance().spec.meta.narrowing.is_empty());

    let request = DeleteEtcdRoleRequest { instance_id: id.to_string(), name: "app".to_owned() };
    let open = bench.ask::<DeleteEtcdRole>(request).await.unwrap().open_connections;
    assert_eq!(open, Some(cetcd_api::values::OpenConnections::Closing));
    let mark = instance().spec.meta.narrowing;
    assert_eq!((mark.number, mark.is_unconfirmed, instance().generation), (2, false, generation));
}

#[tokio::test]
async fn create_only_refuses_a_name_that_exists() {
    let (bench, id) = settled().await;
    let new_user = |name: &str| SetEtcdUserRequest { create_only: Some(true), ..user(&id, name, &[]) };
    let new_role = |name: &str| SetEtcdRoleRequest { create_only: Some(true), ..role(&id, name, &[]) };

    refusal(bench.ask::<SetEtcdUser>(new_user("app")).await, Code::FailedOperationResourceExistAlready);
    refusal(bench.ask::<SetEtcdRole>(new_role("app")).await, Code::FailedOperationResourceExistAlready);
    assert!(bench.clusters.changed.lock().unwrap().is_empty());

    bench.ask::<SetEtcdUser>(new_user("other")).await.unwrap();
    bench.ask::<SetEtcdRole>(new_role("other")).await.unwrap();
}

#[tokio::test]
async fn an_edit_is_refused_unless_its_subject_is_as_expected() {
    let (bench, id) = settled().await;
    let edit_user = |name: &str, seen: &[&str]| SetEtcdUserRequest {
        expected_roles: user(&id, name, seen).roles,
        ..user(&id, name, &[])
    };
    let edit_role = |name: &str, seen: &[&str]| SetEtcdRoleRequest {
        expected_permissions: Some(role(&id, name, seen).permissions),
        ..role(&id, name, &[])
    };

    refusal(bench.ask::<SetEtcdUser>(edit_user("app", &[])).await, Code::ResourceInUse);
    refusal(bench.ask::<SetEtcdUser>(edit_user("gone", &[])).await, Code::ResourceNotFound);
    refusal(bench.ask::<SetEtcdRole>(edit_role("app", &["/app/", "/revoked/"])).await, Code::ResourceInUse);
    refusal(bench.ask::<SetEtcdRole>(edit_role("gone", &[])).await, Code::ResourceNotFound);
    assert!(bench.clusters.changed.lock().unwrap().is_empty());

    bench.ask::<SetEtcdUser>(edit_user("app", &["app"])).await.unwrap();
    bench.ask::<SetEtcdRole>(edit_role("app", &["/app/"])).await.unwrap();
}
