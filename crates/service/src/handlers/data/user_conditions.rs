//! The optional conditions of SetEtcdUser and SetEtcdRole.
//!
//! etcd has no transactions for users and roles. A lock makes the check and the change one step among this service's
//! requests, but a change with `etcdctl` can still come between them.

use cetcd_api::{Error, Text, refusal, structures::EtcdPermission};
use cetcd_cluster::users::Permission;
use cetcd_core::{Instance, InstanceId};
use tokio::sync::OwnedMutexGuard;

use super::{
    clusters::unresponsive_error,
    etcd_users::{parse_permission, to_api_permission},
};
use crate::Service;

/// The state that a request expects of a user's roles or a role's permissions.
pub(super) enum Condition<T> {
    Absent,
    Has(Vec<T>),
}

impl<T: PartialEq> Condition<T> {
    /// Returns `None` for an unconditional request. `parameter` is the name of `expected`.
    pub fn parse(create_only: Option<bool>, expected: Option<Vec<T>>, parameter: &str) -> Result<Option<Self>, Error> {
        match (create_only == Some(true), expected) {
            (true, Some(_)) => Err(Error::mutually_exclusive("CreateOnly", parameter)),
            (true, None) => Ok(Some(Self::Absent)),
            (false, expected) => Ok(expected.map(Self::Has)),
        }
    }

    /// `present` is `None` if the user or role does not exist.
    fn check(&self, present: Option<&[T]>, noun: Text<&str>, name: &str) -> Result<(), Error> {
        match (self, present) {
            (Self::Absent, None) => Ok(()),
            (Self::Absent, Some(_)) => Err(refusal!(
                FailedOperationResourceExistAlready,
                [noun],
                "The etcd {noun} `{name}` already exists. Choose another name, or edit that {noun}.",
                "etcd {noun} `{name}` 已存在。请更换名称，或编辑该{noun}。"
            )),
            (Self::Has(_), None) => Err(refusal!(
                ResourceNotFound,
                [noun],
                "The etcd {noun} `{name}` no longer exists, so nothing was changed.",
                "etcd {noun} `{name}` 已不存在，因此未做任何修改。"
            )),
            (Self::Has(expected), Some(present)) if has_same_items(expected, present) => Ok(()),
            (Self::Has(_), Some(_)) => Err(refusal!(
                ResourceInUse,
                [noun],
                "The etcd {noun} `{name}` was modified after you read it, so nothing was changed. Check its current state, then try again.",
                "etcd {noun} `{name}` 在读取之后被修改过，因此未做任何修改。请查看其当前状态后重试。"
            )),
        }
    }
}

fn has_same_items<T: PartialEq>(one: &[T], other: &[T]) -> bool {
    one.iter().all(|item| other.contains(item)) && other.iter().all(|item| one.contains(item))
}

pub(super) fn parse_expected_permissions(given: &[EtcdPermission]) -> Result<Vec<Permission>, Error> {
    let numbered = given.iter().enumerate();
    numbered.map(|(number, one)| parse_permission(&format!("ExpectedPermissions.{number}"), one)).collect()
}

/// The permission as it is after a caller has read it and sent it back. etcd can store one range in several ways.
fn normalized(permission: &Permission) -> Permission {
    parse_permission("", &to_api_permission(permission)).unwrap_or_else(|_| permission.clone())
}

impl Service {
    /// Waits for the earlier changes of the instance's users and roles. They have a queue of their own, because such a
    /// change takes the instance's lock to record a narrowing.
    pub(crate) async fn lock_users(&self, id: &InstanceId) -> OwnedMutexGuard<()> {
        self.queues.lock_instance(&format!("{id}/users")).await
    }

    /// `None` if the user does not exist.
    pub(crate) async fn roles_of_user(&self, instance: &Instance, name: &str) -> Result<Option<Vec<String>>, Error> {
        let roles = self.clusters.reader.user_roles(&self.member_targets(instance).await?, name).await;
        roles.map_err(|reason| unresponsive_error(&instance.id, &reason))
    }

    /// `None` if the role does not exist.
    pub(super) async fn permissions_of_role(
        &self,
        instance: &Instance,
        name: &str,
    ) -> Result<Option<Vec<Permission>>, Error> {
        let permissions = self.clusters.reader.role_permissions(&self.member_targets(instance).await?, name).await;
        permissions.map_err(|reason| unresponsive_error(&instance.id, &reason))
    }

    pub(super) async fn require_user_state(
        &self,
        instance: &Instance,
        name: &str,
        condition: &Condition<String>,
    ) -> Result<(), Error> {
        condition.check(self.roles_of_user(instance, name).await?.as_deref(), Text::new("user", "用户"), name)
    }

    pub(super) async fn require_role_state(
        &self,
        instance: &Instance,
        name: &str,
        condition: &Condition<Permission>,
    ) -> Result<(), Error> {
        let present = self.permissions_of_role(instance, name).await?;
        let present: Option<Vec<Permission>> = present.map(|all| all.iter().map(normalized).collect());
        condition.check(present.as_deref(), Text::new("role", "角色"), name)
    }
}
