//! Lists and changes a cluster's users and roles.
//!
//! They are the cluster's own data, like its keys. cetcd depends only on the user root.

use std::fmt;

use cetcd_core::{observed::divergence::UserCopy, security::users::StoredPermission};
use etcd_client::{PermissionType, RoleRevokePermissionOptions};
use futures::{StreamExt, TryStreamExt, stream};
use zeroize::Zeroizing;

use crate::{
    Error, Result,
    answers::{Failure, FailureKind},
    messages::{self, GetRole, GetUser, ListRoles, ListUsers},
    session::{Session, WRITE_TIMEOUT},
};

/// The number of users, roles or leases that are read concurrently.
const MAX_CONCURRENT_READS: usize = 8;

/// A user of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// Its name.
    pub name: String,
    /// The names of its roles.
    pub roles: Vec<String>,
}

/// A role, and what it allows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Role {
    /// Its name.
    pub name: String,
    /// Its permissions, one per key range. When read from a cluster, they are sorted by first key.
    pub permissions: Vec<Permission>,
}

/// A role's access to a range of keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permission {
    /// The allowed operations.
    pub access: Access,
    /// The first key.
    pub from: Vec<u8>,
    /// The end of the range, exclusive. Empty means only the first key, and a single zero byte means the end of all
    /// keys.
    pub to: Vec<u8>,
}

impl Permission {
    /// Whether both permissions cover the same range. etcd keeps only one permission per range.
    pub fn has_same_range(&self, other: &Self) -> bool {
        self.from == other.from && self.to == other.to
    }
}

impl From<&StoredPermission> for Permission {
    fn from(stored: &StoredPermission) -> Self {
        let access = match (stored.reads, stored.writes) {
            (true, true) => Access::ReadWrite,
            (false, true) => Access::Write,
            (_, false) => Access::Read,
        };
        Self { access, from: stored.from.clone(), to: stored.to.clone() }
    }
}

impl From<&Permission> for StoredPermission {
    fn from(Permission { access, from, to }: &Permission) -> Self {
        Self { from: from.clone(), to: to.clone(), reads: *access != Access::Write, writes: *access != Access::Read }
    }
}

/// The operations that a permission allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Reading and watching.
    Read,
    /// Writing and deleting.
    Write,
    /// Both.
    ReadWrite,
}

impl Access {
    /// Returns `None` for an unknown permission type.
    fn from_permission_type(number: i32) -> Option<Self> {
        [Self::Read, Self::Write, Self::ReadWrite].into_iter().find(|access| access.permission_type() as i32 == number)
    }

    fn permission_type(self) -> PermissionType {
        match self {
            Self::Read => PermissionType::Read,
            Self::Write => PermissionType::Write,
            Self::ReadWrite => PermissionType::Readwrite,
        }
    }
}

/// The desired state of a user.
#[derive(Clone)]
pub struct DesiredUser {
    /// Its name.
    pub name: String,
    /// The new password, or `None` to keep the current one.
    pub password: Option<Zeroizing<String>>,
    /// The password for a new user if `password` is `None`. It is never shown, so only a certificate can authenticate
    /// the user. etcd 3.3 has no users without a password.
    pub unknown_password: Zeroizing<String>,
    /// The exact roles that the user should have, or `None` to keep the current ones.
    pub roles: Option<Vec<String>>,
}

impl fmt::Debug for DesiredUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "WantedUser({}, roles {:?}, redacted)", self.name, self.roles)
    }
}

/// A change of users or roles. It succeeds if the cluster is already in the desired state.
#[derive(Debug, Clone)]
pub enum Change {
    /// Creates or updates the user.
    SetUser(DesiredUser),
    /// Deletes the user of that name.
    DeleteUser(String),
    /// Creates the role, or replaces its permissions.
    SetRole(Role),
    /// Deletes the role of that name, and revokes it from its users.
    DeleteRole(String),
    /// A dry run: only checks that these roles exist.
    Check(Vec<String>),
}

/// One page of a sorted list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page<T> {
    /// The items on this page.
    pub items: Vec<T>,
    /// The number of items in the whole list.
    pub total: usize,
}

/// Selects a page of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PageRequest {
    /// The number of items to skip.
    pub offset: usize,
    /// The maximum number of items.
    pub limit: usize,
}

impl PageRequest {
    /// The whole list.
    pub const ALL: Self = Self { offset: 0, limit: usize::MAX };

    fn select_page(self, mut names: Vec<String>) -> (Vec<String>, usize) {
        names.sort();
        let total = names.len();
        (names.into_iter().skip(self.offset).take(self.limit).collect(), total)
    }
}

/// Converts etcd's "no such user" and "no such role" errors to `None`.
fn none_if_not_found<T>(answer: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match answer {
        Ok(found) => Ok(Some(found)),
        Err(failure) if matches!(failure.kind, FailureKind::NoSuchUser | FailureKind::NoSuchRole) => Ok(None),
        Err(failure) => Err(failure),
    }
}

impl Session {
    pub async fn users(&self, part: PageRequest) -> Result<Page<User>> {
        let (names, total) = part.select_page(self.user_names().await?);
        let read = |name: String| async move {
            let roles = self.roles_of(&name).await?;
            Ok::<_, Error>(roles.map(|roles| User { name, roles }))
        };
        Ok(Page { items: read_concurrently(names, read).await?, total })
    }

    pub async fn roles(&self, part: PageRequest) -> Result<Page<Role>> {
        let (names, total) = part.select_page(self.role_names().await?);
        let read = |name: String| async move {
            let permissions = self.permissions_of(&name).await?;
            Ok::<_, Error>(permissions.map(|permissions| Role { name, permissions }))
        };
        Ok(Page { items: read_concurrently(names, read).await?, total })
    }

    pub async fn user_names(&self) -> Result<Vec<String>> {
        Ok(self.call_large(ListUsers {}).await?.names)
    }

    pub async fn user_copy(&self, name: &str) -> Result<UserCopy> {
        Ok(UserCopy { roles: self.roles_of(name).await?, has_empty_password: self.check_password(name, "").await? })
    }

    async fn role_names(&self) -> Result<Vec<String>> {
        Ok(self.call_large(ListRoles {}).await?.names)
    }

    /// Returns `None` if the user does not exist.
    pub async fn roles_of(&self, user: &str) -> Result<Option<Vec<String>>> {
        Ok(none_if_not_found(self.call_large(GetUser { name: user.to_owned() }).await)?.map(|roles| roles.names))
    }

    /// Returns `None` if the role does not exist.
    pub async fn permissions_of(&self, role: &str) -> Result<Option<Vec<Permission>>> {
        let Some(role) = none_if_not_found(self.call_large(GetRole { name: role.to_owned() }).await)? else {
            return Ok(None);
        };
        let read = |permission: messages::Permission| {
            Some(Permission {
                access: Access::from_permission_type(permission.kind)?,
                from: permission.key,
                to: permission.range_end,
            })
        };
        let mut permissions: Vec<_> = role.permissions.into_iter().filter_map(read).collect();
        permissions.sort_by(|one, other| (&one.from, &one.to).cmp(&(&other.from, &other.to)));
        Ok(Some(permissions))
    }

    pub async fn require_roles(&self, roles: &[String]) -> Result<()> {
        let known = self.role_names().await?;
        let unknown = roles.iter().find(|role| !known.contains(role));
        unknown.map_or(Ok(()), |role| Err(Error::NoSuchRole { name: role.clone() }))
    }

    pub async fn set_user(&self, wanted: &DesiredUser) -> Result<()> {
        let name = wanted.name.as_str();
        self.require_roles(wanted.roles.as_deref().unwrap_or_default()).await?;
        let present = self.roles_of(name).await?;
        if present.is_none() {
            let password = wanted.password.as_ref().unwrap_or(&wanted.unknown_password);
            let add = || async { self.client.auth_client().user_add(name, password.as_str(), None).await };
            match self.call(WRITE_TIMEOUT, add).await {
                Ok(_) => {}
                // An earlier attempt succeeded, but its response was lost.
                Err(failure) if failure.kind == FailureKind::UserTaken => self.set_password(wanted).await?,
                Err(failure) => return Err(failure.into()),
            }
        } else {
            self.set_password(wanted).await?;
        }
        let Some(roles) = &wanted.roles else { return Ok(()) };
        self.replace_roles(name, &present.unwrap_or_default(), roles).await
    }

    /// Changes the user's roles from `present` to `roles`.
    pub async fn replace_roles(&self, name: &str, present: &[String], roles: &[String]) -> Result<()> {
        for role in roles.iter().filter(|role| !present.contains(role)) {
            let grant = || async { self.client.auth_client().user_grant_role(name, role.as_str()).await };
            self.call(WRITE_TIMEOUT, grant).await?;
        }
        for role in present.iter().filter(|role| !roles.contains(role)) {
            let revoke = || async { self.client.auth_client().user_revoke_role(name, role.as_str()).await };
            self.call(WRITE_TIMEOUT, revoke).await?;
        }
        Ok(())
    }

    async fn set_password(&self, wanted: &DesiredUser) -> Result<()> {
        let Some(password) = &wanted.password else { return Ok(()) };
        self.change_password(&wanted.name, password).await
    }

    pub async fn change_password(&self, name: &str, password: &str) -> Result<()> {
        let change = || async { self.client.auth_client().user_change_password(name, password).await };
        Ok(self.call(WRITE_TIMEOUT, change).await.map(|_| ())?)
    }

    pub async fn delete_user(&self, name: &str) -> Result<()> {
        let delete = || async { self.client.auth_client().user_delete(name).await };
        Ok(none_if_not_found(self.call(WRITE_TIMEOUT, delete).await).map(|_| ())?)
    }

    pub async fn delete_role(&self, name: &str) -> Result<()> {
        let delete = || async { self.client.auth_client().role_delete(name).await };
        Ok(none_if_not_found(self.call(WRITE_TIMEOUT, delete).await).map(|_| ())?)
    }

    pub async fn set_role(&self, wanted: &Role) -> Result<()> {
        let name = wanted.name.as_str();
        let mut present = self.permissions_of(name).await?;
        if present.is_none() {
            let add = || async { self.client.auth_client().role_add(name).await };
            match self.call(WRITE_TIMEOUT, add).await {
                Ok(_) => {}
                // An earlier attempt succeeded, but its response was lost.
                Err(failure) if failure.kind == FailureKind::RoleTaken => present = self.permissions_of(name).await?,
                Err(failure) => return Err(failure.into()),
            }
        }
        let present = present.unwrap_or_default();
        // A grant replaces an existing permission for the same keys.
        for permission in wanted.permissions.iter().filter(|permission| !present.contains(permission)) {
            let Permission { access, from, to } = permission;
            let grant = || async {
                let permission =
                    etcd_client::Permission::new(access.permission_type(), from.clone()).with_range_end(to.clone());
                self.client.auth_client().role_grant_permission(name, permission).await
            };
            self.call(WRITE_TIMEOUT, grant).await?;
        }
        let is_wanted = |one: &Permission| wanted.permissions.iter().any(|wanted| wanted.has_same_range(one));
        for Permission { from, to, .. } in present.iter().filter(|permission| !is_wanted(permission)) {
            let revoke = || async {
                let options = RoleRevokePermissionOptions::new().with_range_end(to.clone());
                self.client.auth_client().role_revoke_permission(name, from.clone(), Some(options)).await
            };
            self.call(WRITE_TIMEOUT, revoke).await?;
        }
        Ok(())
    }
}

/// Reads the named items concurrently and returns them in order. Items that were deleted meanwhile are omitted.
pub(crate) async fn read_concurrently<Name, T, Answer>(
    names: Vec<Name>,
    read: impl Fn(Name) -> Answer,
) -> Result<Vec<T>>
where
    Answer: Future<Output = Result<Option<T>>>,
{
    let read = stream::iter(names).map(read).buffered(MAX_CONCURRENT_READS);
    read.try_filter_map(|found| std::future::ready(Ok(found))).try_collect().await
}
