//! The handlers for etcd's users and roles. They are the cluster's data, so changes go straight to a member and bypass
//! the controller.

use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Error, Text,
    actions::{
        DeleteEtcdRole, DeleteEtcdRoleRequest, DeleteEtcdRoleResponse, DeleteEtcdUser, DeleteEtcdUserRequest,
        DeleteEtcdUserResponse, DescribeEtcdRoles, DescribeEtcdRolesRequest, DescribeEtcdRolesResponse,
        DescribeEtcdUsers, DescribeEtcdUsersRequest, DescribeEtcdUsersResponse, SetEtcdRole, SetEtcdRoleRequest,
        SetEtcdRoleResponse, SetEtcdUser, SetEtcdUserRequest, SetEtcdUserResponse,
    },
    refusal,
    structures::{EtcdPermission, EtcdRole, EtcdUser},
    text,
    values::OpenConnections,
};
use cetcd_cluster::{
    browse::KeyRange,
    users::{Access, Change, DesiredUser, Permission, Role},
};
use cetcd_core::{Instance, report::suggestion::Suggestion, security::users::ROOT};
use cetcd_rules::cluster::divergence::may_lose_password_changes;

use super::{
    clusters::{requested_page, unresponsive_error},
    user_conditions::{Condition, parse_expected_permissions},
};
use crate::{
    Context, Handler, Service, accounts::people::Password, changes::ownership::require_undeclared, steps::SuggestionExt,
};

impl Handler<DescribeEtcdUsers> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdUsersRequest,
    ) -> Result<DescribeEtcdUsersResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let through = self.member_targets(&instance).await?;
        let part = requested_page(request.offset, request.limit);
        let reader = &self.clusters.reader;
        let listing = async {
            if let Some(name) = &request.name {
                let roles = reader.user_roles(&through, name).await?;
                let found = Vec::from_iter(roles.map(|roles| EtcdUser { name: name.clone(), roles }));
                return Ok((found.len(), found));
            }
            let page = reader.users(&through, part).await?;
            Ok((
                page.total,
                page.items.into_iter().map(|user| EtcdUser { name: user.name, roles: user.roles }).collect(),
            ))
        };
        let ((total, users), auth_enabled) = tokio::try_join!(listing, reader.auth_enabled(&through))
            .map_err(|reason| unresponsive_error(&instance.id, &reason))?;

        let was_deleted = match &request.name {
            Some(name) => Some(self.access_changes(&instance.id).await?.value.has_deleted(name)),
            None => None,
        };
        Ok(DescribeEtcdUsersResponse {
            users: Some(users),
            total_count: total as u64,
            was_deleted,
            auth_enabled,
            permission_bypass: self.permission_bypass(context, &instance),
        })
    }
}

impl Handler<DescribeEtcdRoles> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdRolesRequest,
    ) -> Result<DescribeEtcdRolesResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let part = requested_page(request.offset, request.limit);
        let roles = self.clusters.reader.roles(&self.member_targets(&instance).await?, part).await;
        let roles = roles.map_err(|reason| unresponsive_error(&instance.id, &reason))?;
        let shown = |role: Role| EtcdRole {
            name: role.name,
            permissions: role.permissions.iter().map(to_api_permission).collect(),
        };
        Ok(DescribeEtcdRolesResponse {
            roles: Some(roles.items.into_iter().map(shown).collect()),
            total_count: roles.total as u64,
        })
    }
}

impl Handler<SetEtcdUser> for Service {
    async fn handle(&self, context: &Context, request: SetEtcdUserRequest) -> Result<SetEtcdUserResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        if request.name == ROOT {
            return Err(refusal!(
                OperationDenied,
                "The etcd user `root` cannot be changed with this action. It always has only the role `root`. To change its password, use ModifyEtcdAttribute.",
                "不能通过此接口修改 etcd 用户 `root`，它始终只拥有角色 `root`。如需修改其密码，请使用 ModifyEtcdAttribute。"
            )
            .with_suggested_action(Suggestion::SetPassword, "ModifyEtcdAttribute"));
        }
        let condition = Condition::parse(request.create_only, request.expected_roles, "ExpectedRoles")?;
        let _alone = self.lock_users(&instance.id).await;
        if let Some(condition) = &condition {
            self.require_user_state(&instance, &request.name, condition).await?;
        }

        require_undeclared(context, &instance, &request.name)?;
        if request.keep_certificates != Some(true) {
            self.require_no_inherited_certificates(context, &instance, &request.name).await?;
        }

        let user = self.desired_user(request.name, request.password, request.roles);
        self.require_safe_password(&instance, &user).await?;
        let open_connections = self.set_user(context, &instance, user).await?;
        Ok(SetEtcdUserResponse { open_connections })
    }
}

impl Handler<SetEtcdRole> for Service {
    async fn handle(&self, context: &Context, request: SetEtcdRoleRequest) -> Result<SetEtcdRoleResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        refuse_root(&request.name)?;
        require_undeclared(context, &instance, &request.name)?;
        let mut permissions: Vec<Permission> = Vec::new();
        for (number, permission) in request.permissions.iter().enumerate() {
            let place = format!("Permissions.{number}");
            let wanted = parse_permission(&place, permission)?;
            if permissions.iter().any(|other| other.has_same_range(&wanted)) {
                return Err(invalid_parameter(
                    &place,
                    text!(
                        "an earlier permission covers exactly the same keys. Merge the two",
                        "与前面的某项权限范围完全相同，请将两者合并"
                    ),
                ));
            }
            permissions.push(wanted);
        }

        let expected = request.expected_permissions.as_deref().map(parse_expected_permissions).transpose()?;
        let condition = Condition::parse(request.create_only, expected, "ExpectedPermissions")?;
        let _alone = self.lock_users(&instance.id).await;
        if let Some(condition) = &condition {
            self.require_role_state(&instance, &request.name, condition).await?;
        }

        let open_connections =
            self.change_users(context, &instance, Change::SetRole(Role { name: request.name, permissions })).await?;
        Ok(SetEtcdRoleResponse { open_connections })
    }
}

impl Handler<DeleteEtcdUser> for Service {
    async fn handle(&self, context: &Context, request: DeleteEtcdUserRequest) -> Result<DeleteEtcdUserResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        refuse_root(&request.name)?;
        require_undeclared(context, &instance, &request.name)?;
        let _alone = self.lock_users(&instance.id).await;
        let revoked_count = Some(self.end_certificates_of_user(context, &instance, &request.name).await?);
        let open_connections = self.change_users(context, &instance, Change::DeleteUser(request.name.clone())).await?;
        self.forget_declaration(context, &instance, &request.name).await?;
        self.forget_password(context, &Password { instance: instance.id.clone(), user: request.name.clone() }).await;
        // The user is gone, so a failure to list its certificates must not fail the request.
        let certificates = self.accepted_user_certificates(context, &instance.id, &request.name).await.ok();
        Ok(DeleteEtcdUserResponse { certificates, revoked_count, open_connections })
    }
}

impl Handler<DeleteEtcdRole> for Service {
    async fn handle(&self, context: &Context, request: DeleteEtcdRoleRequest) -> Result<DeleteEtcdRoleResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        refuse_root(&request.name)?;
        require_undeclared(context, &instance, &request.name)?;
        let _alone = self.lock_users(&instance.id).await;
        let open_connections = self.change_users(context, &instance, Change::DeleteRole(request.name)).await?;
        Ok(DeleteEtcdRoleResponse { open_connections })
    }
}

impl Service {
    pub(super) fn desired_user(
        &self,
        name: String,
        password: Option<String>,
        roles: Option<Vec<String>>,
    ) -> DesiredUser {
        let unknown_password = self.entropy.alphanumeric(32).into();
        DesiredUser { name, password: password.map(Into::into), unknown_password, roles }
    }

    /// Creates or changes the user, and records who knows its password.
    pub(super) async fn set_user(
        &self,
        context: &Context,
        instance: &Instance,
        user: DesiredUser,
    ) -> Result<Option<OpenConnections>, Error> {
        // A change that times out may still have been made, so the password is recorded first.
        let password =
            user.password.as_ref().map(|_| Password { instance: instance.id.clone(), user: user.name.clone() });
        if let Some(password) = &password {
            self.note_password(context, password).await;
        }
        let open_connections = self.change_users(context, instance, Change::SetUser(user)).await?;
        if let Some(password) = &password {
            self.forget_password(context, password).await;
        }
        Ok(open_connections)
    }

    /// Refuses a change that some members would store as an empty password. A new user always gets a password.
    pub(super) async fn require_safe_password(&self, instance: &Instance, user: &DesiredUser) -> Result<(), Error> {
        let id = &instance.id;
        if !self.view.status(id).is_some_and(|status| may_lose_password_changes(instance, &status)) {
            return Ok(());
        }
        if user.password.is_none() && self.roles_of_user(instance, &user.name).await?.is_some() {
            return Ok(());
        }
        Err(refusal!(
            OperationDenied,
            "The instance `{id}` is between etcd 3.4 and 3.5, and a member that runs 3.4 would store an empty password. Add users and change passwords after the upgrade has finished.",
            "实例 `{id}` 正处于 etcd 3.4 与 3.5 之间，运行 3.4 的成员会保存空密码。请在升级完成后再添加用户或修改密码。"
        ))
    }
}

/// Refuses a change of `root`. Without it, nobody could manage the other users, and cetcd could not operate the
/// cluster.
pub(super) fn refuse_root(name: &str) -> Result<(), Error> {
    if name != ROOT {
        return Ok(());
    }
    Err(refusal!(
        OperationDenied,
        "The etcd user `root` and the role `root` cannot be changed or deleted, because cetcd uses them to manage the cluster.",
        "etcd 用户 `root` 和角色 `root` 由 cetcd 用于管理集群，不能修改或删除。"
    ))
}

pub(crate) fn invalid_parameter(place: &str, problem: Text) -> Error {
    refusal!(InvalidParameterValue, [problem], "`{place}`: {problem}.", "`{place}`：{problem}。")
}

/// Converts a permission to its form in the API.
pub(super) fn to_api_permission(permission: &Permission) -> EtcdPermission {
    let Permission { access, from, to } = permission;
    let begins = KeyRange::page(from.clone(), None, 0);
    let (scope, key, end): (_, &[u8], &[u8]) = match to.as_slice() {
        [] => ("key", from, &[]),
        [0] if from.as_slice() == [0] => ("prefix", &[], &[]),
        [0] => ("onward", from, &[]),
        to if *to == *begins.to => ("prefix", from, &[]),
        to => ("range", from, to),
    };
    // A request cannot contain control characters, so the caller could not send such a text back.
    let is_plain = |bytes: &[u8]| std::str::from_utf8(bytes).is_ok_and(|text| !text.contains(char::is_control));
    let is_text = is_plain(key) && is_plain(end);
    let text = |bytes: &[u8]| {
        if is_text { String::from_utf8_lossy(bytes).into_owned() } else { BASE64_STANDARD.encode(bytes) }
    };
    EtcdPermission {
        kind: match access {
            Access::Read => "read",
            Access::Write => "write",
            Access::ReadWrite => "readwrite",
        }
        .to_owned(),
        key: text(key),
        scope: Some(scope.to_owned()),
        range_end: (scope == "range").then(|| text(end)),
        encoding: Some(if is_text { "utf-8" } else { "base64" }.to_owned()),
    }
}

/// Converts a permission from its form in the API.
pub(super) fn parse_permission(place: &str, permission: &EtcdPermission) -> Result<Permission, Error> {
    let bytes = |text: &str| match permission.encoding.as_deref() {
        Some("base64") => BASE64_STANDARD.decode(text).map_err(|_| {
            invalid_parameter(
                place,
                text!(
                    "`Key` and `RangeEnd` must be valid base64 if `Encoding` is base64",
                    "`Encoding` 为 base64 时，`Key` 和 `RangeEnd` 必须是有效的 base64 编码"
                ),
            )
        }),
        _ => Ok(text.as_bytes().to_vec()),
    };
    let key = bytes(&permission.key)?;
    let scope = permission.scope.as_deref().filter(|scope| !scope.is_empty()).unwrap_or("key");
    let end = permission.range_end.as_deref().filter(|end| !end.is_empty());
    if end.is_some() != (scope == "range") {
        return Err(invalid_parameter(
            place,
            text!(
                "`RangeEnd` is required if `Scope` is range, and is not allowed otherwise",
                "`Scope` 为 range 时必须设置 `RangeEnd`，其他情况下不能设置"
            ),
        ));
    }
    if scope == "key" && key.is_empty() {
        return Err(invalid_parameter(
            place,
            text!(
                "`Key` is empty. To cover all keys, set `Scope` to prefix",
                "`Key` 为空；如需表示全部键，请将 `Scope` 设为 prefix"
            ),
        ));
    }
    let (from, to) = match scope {
        "key" => (key, Vec::new()),
        "prefix" => {
            let range = KeyRange::page(key, None, 0);
            (range.from, range.to)
        }
        _ => (if key.is_empty() { vec![0] } else { key }, end.map(bytes).transpose()?.unwrap_or_else(|| vec![0])),
    };
    if scope == "range" && to <= from {
        return Err(invalid_parameter(
            place,
            text!("`RangeEnd` must sort after `Key`", "`RangeEnd` 必须位于 `Key` 之后"),
        ));
    }
    let access = match permission.kind.as_str() {
        "read" => Access::Read,
        "write" => Access::Write,
        _ => Access::ReadWrite,
    };
    Ok(Permission { access, from, to })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn permission(from: &[u8], to: &[u8]) -> Permission {
        Permission { access: Access::Read, from: from.to_vec(), to: to.to_vec() }
    }

    #[test]
    fn what_is_shown_of_a_permission_can_be_sent_back() {
        for (from, to, scope, key) in [
            (&b"/a"[..], &b""[..], "key", "/a"),
            (b"/a", b"/b", "prefix", "/a"),
            (b"\0", b"\0", "prefix", ""),
            (b"/a", b"\0", "onward", "/a"),
            (b"/a", b"/c", "range", "/a"),
            (b"\xff", b"", "key", "/w=="),
            (b"\0", b"/m", "range", "AA=="),
            (b"/a\xff", b"/b", "prefix", "L2H/"),
        ] {
            let known = permission(from, to);
            let shown = to_api_permission(&known);
            assert_eq!((shown.scope.as_deref(), shown.key.as_str()), (Some(scope), key));
            assert_eq!(parse_permission("Permissions.0", &shown).unwrap(), known);
        }
    }

    #[test]
    fn a_permission_that_means_no_keys_is_refused_with_what_to_do() {
        let refused = |key: &str, scope: &str, end: Option<&str>| {
            let permission = EtcdPermission {
                kind: "read".to_owned(),
                key: key.to_owned(),
                scope: Some(scope.to_owned()),
                range_end: end.map(str::to_owned),
                encoding: None,
            };
            parse_permission("Permissions.3", &permission).unwrap_err().to_string()
        };
        assert!(refused("", "key", None).contains("all keys"));
        assert!(refused("/b", "range", Some("/a")).contains("must sort after"));
        assert!(refused("/a", "range", None).contains("`Permissions.3`"));
        assert!(refused("/a", "prefix", Some("/b")).contains("Scope"));
    }
}
