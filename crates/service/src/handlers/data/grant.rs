//! GrantEtcdAccess: a role, a user, and a certificate or a password for one application.

use cetcd_api::{
    Effect, Error,
    actions::{GrantEtcdAccess, GrantEtcdAccessRequest, GrantEtcdAccessResponse},
    refusal,
    structures::EtcdPermission,
};
use cetcd_cluster::users::{Change, Permission, Role};
use cetcd_core::{
    Instance,
    recorded::access_changes::includes_all,
    security::users::{ROOT, StoredPermission, merge_permissions},
};

use super::{
    clusters::unresponsive_error,
    enforcement::{Choices, name_list},
    etcd_users::{parse_permission, refuse_root, to_api_permission},
    user_changes::to_stored,
};
use crate::{
    Context, Handler, Service,
    changes::ownership::require_undeclared,
    dry_run,
    handlers::{credentials::certificates::NewCertificate, instances::client_auth::check_password},
};

/// The most permissions that SetEtcdRole accepts, and so the most with which a role can still be edited.
const MAX_PERMISSIONS: usize = 100;

/// An application's user and role, as the cluster has them and as a grant wants them.
pub(super) struct Grant {
    name: String,
    /// `None` if the user does not exist.
    pub roles_before: Option<Vec<String>>,
    /// `None` if the role does not exist.
    pub permissions_before: Option<Vec<StoredPermission>>,
    roles: Vec<String>,
    permissions: Vec<StoredPermission>,
}

impl Grant {
    pub fn changes_role(&self) -> bool {
        self.permissions_before.as_ref() != Some(&self.permissions)
    }

    pub fn changes_user(&self) -> bool {
        self.roles_before
            .as_ref()
            .is_none_or(|before| !includes_all(before, &self.roles) || before.len() != self.roles.len())
    }

    /// Whether the user gets more than it has, and than cetcd has `granted` before. A restore can have lost a grant.
    fn widens(&self, granted: &[StoredPermission]) -> bool {
        let has_role = self.roles_before.iter().flatten().any(|role| *role == self.name);
        let present = self.permissions_before.iter().flatten().filter(|_| has_role);
        let held: Vec<StoredPermission> = present.chain(granted).cloned().collect();
        !includes_all(&held, &self.permissions)
    }
}

impl Handler<GrantEtcdAccess> for Service {
    /// Checks every step before the first change. The certificate is issued last, so that a failure leaves none behind.
    async fn handle(
        &self,
        context: &Context,
        request: GrantEtcdAccessRequest,
    ) -> Result<GrantEtcdAccessResponse, Error> {
        let choices = Choices {
            enables_auth: request.enable_auth == Some(true),
            leaves_auth_off: request.enable_auth_later == Some(true),
            accepts_bypass: request.accept_bypass == Some(true),
            root_password: request.root_password.clone(),
        };
        choices.check(context, &request.instance_id)?;
        if request.days.is_some() {
            context.require_effect(Effect::ISSUES_CERTIFICATE, &context.instance_resource(&request.instance_id))?;
        }
        let instance = self.visible_instance(context, &request.instance_id)?;
        let name = &request.name;
        refuse_root(name)?;
        require_undeclared(context, &instance, name)?;
        request.initial_password.as_deref().map_or(Ok(()), |password| check_password(password, "InitialPassword"))?;

        let _alone = self.lock_users(&instance.id).await;
        let certificate = request.days.map(|days| NewCertificate::for_user(name, days));
        if let Some(certificate) = &certificate {
            dry_run::require_accepted(self.issue_certificate(context, &request.instance_id, certificate)).await?;
        }
        let grant = self.plan_grant(&instance, &request).await?;
        let created = grant.roles_before.is_none();
        let user = self.desired_user(
            name.clone(),
            request.initial_password.clone().filter(|_| created),
            Some(grant.roles.clone()),
        );
        self.require_safe_password(&instance, &user).await?;
        self.require_own_role(&instance, &grant).await?;
        if created && request.keep_certificates != Some(true) {
            self.require_no_valid_certificates(context, &instance.id, name).await?;
        }
        let is_auth_on = self.auth_is_on(&instance).await;
        if self.is_new_limited_access(&instance, &grant, certificate.is_some()).await? {
            self.require_enforcement(context, &instance, name, is_auth_on, &choices)?;
        }
        let enabling = self.prepare_enabling_auth(context, &instance, &choices).await?;

        let permissions: Vec<Permission> = grant.permissions.iter().map(Permission::from).collect();
        let mut response = GrantEtcdAccessResponse {
            created,
            roles: grant.roles.clone(),
            permissions: permissions.iter().map(to_api_permission).collect(),
            auth_enabled: is_auth_on == Some(true) || enabling.is_some(),
            ..Default::default()
        };
        if dry_run::is_active() {
            return Ok(response);
        }

        let role = Change::SetRole(Role { name: name.clone(), permissions });
        let after_role = self.change_users(context, &instance, role).await?;
        let after_user = self.set_user(context, &instance, user).await?;
        response.open_connections = after_role.or(after_user);
        self.enable_auth(context, enabling).await?;
        if let Some(certificate) = &certificate {
            let issued = self.issue_certificate(context, &request.instance_id, certificate).await?;
            response.credential = Some(issued.credential);
            response.serial_number = Some(issued.serial_number);
            response.expires_at = Some(issued.expires_at);
        }
        Ok(response)
    }
}

impl Service {
    /// Reads the user and the role, and works out their next state.
    pub(super) async fn plan_grant(
        &self,
        instance: &Instance,
        request: &GrantEtcdAccessRequest,
    ) -> Result<Grant, Error> {
        let name = request.name.clone();
        let wanted = parse_permissions(&request.permissions)?;
        let (roles_before, permissions_before) =
            tokio::try_join!(self.roles_of_user(instance, &name), self.permissions_of_role(instance, &name))?;
        let permissions_before = permissions_before.map(|all| merge_permissions(to_stored(&all)));

        let keeps_others = request.exclusive != Some(true);
        let kept = permissions_before.iter().flatten().filter(|_| keeps_others).cloned();
        let permissions = merge_permissions(kept.chain(wanted));
        let others = roles_before.iter().flatten().filter(|role| keeps_others && **role != name);
        let roles = others.chain([&name]).cloned().collect();
        if permissions.len() > MAX_PERMISSIONS {
            return Err(refusal!(
                OperationDenied,
                "The role would have more than {MAX_PERMISSIONS} permissions. Use fewer, shorter prefixes.",
                "该角色的权限将超过 {MAX_PERMISSIONS} 项，请改用更少、更短的前缀。"
            ));
        }
        Ok(Grant { name, roles_before, permissions_before, roles, permissions })
    }

    /// Whether the grant gives a limited user wider permissions or its first certificate.
    async fn is_new_limited_access(
        &self,
        instance: &Instance,
        grant: &Grant,
        has_certificate: bool,
    ) -> Result<bool, Error> {
        if grant.roles.iter().any(|role| role == ROOT) {
            return Ok(false);
        }
        let changes = self.access_changes(&instance.id).await?.value;
        Ok(grant.widens(changes.granted(&grant.name))
            || (has_certificate && self.certificates_of_user(&instance.id, &grant.name).await?.is_empty()))
    }

    /// Refuses to change a role that other users have, because their access would change too.
    async fn require_own_role(&self, instance: &Instance, grant: &Grant) -> Result<(), Error> {
        if grant.permissions_before.is_none() || !grant.changes_role() {
            return Ok(());
        }
        let id = &instance.id;
        let holders = self.users_with_role(&self.member_targets(instance).await?, &grant.name).await;
        let holders = holders.map_err(|reason| unresponsive_error(id, &reason))?;
        let others: Vec<String> =
            holders.into_iter().map(|user| user.name).filter(|name| *name != grant.name).collect();
        if others.is_empty() {
            return Ok(());
        }

        let name = name_list(&[&grant.name]);
        let others = name_list(&others);
        Err(refusal!(
            ResourceInUse,
            "The role {name} also belongs to {others}, whose access would change too. Choose another name, or change the role itself. Nothing was changed.",
            "角色 {name} 还属于 {others}，这些用户的权限也会随之改变。请更换名称，或直接修改该角色。未做任何修改。"
        ))
    }
}

fn parse_permissions(given: &[EtcdPermission]) -> Result<Vec<StoredPermission>, Error> {
    let parse = |(number, one)| parse_permission(&format!("Permissions.{number}"), one);
    Ok(to_stored(&given.iter().enumerate().map(parse).collect::<Result<Vec<_>, _>>()?))
}
