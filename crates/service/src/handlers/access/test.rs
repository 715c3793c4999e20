//! TestUserAccess: decides on a request without making it.

use std::net::IpAddr;

use cetcd_api::{
    ActionInfo, Error, Target,
    actions::{TestUserAccess, TestUserAccessRequest, TestUserAccessResponse},
    refusal, text,
};
use cetcd_core::{InstanceId, PrometheusId};
use cetcd_identity::{CREDENTIAL_ACTIONS, KEY_ACTIONS, KnownInstance, Resource};

use super::{permissions::needed_key_access, to_api_error};
use crate::accounts::{
    Rights, policies, review,
    roles::{self, RoleInfo, RoleRef},
};
use crate::{Access, Context, Handler, KeyAccess, Service};

impl Handler<TestUserAccess> for Service {
    async fn handle(&self, context: &Context, request: TestUserAccessRequest) -> Result<TestUserAccessResponse, Error> {
        let action = cetcd_api::find(&request.action_name).ok_or_else(|| {
            Error::wrong_value(&request.action_name, "ActionName").with_expected(text!(
                "an action name, such as DescribeEtcdInstances",
                "接口名称，如 DescribeEtcdInstances"
            ))
        })?;
        let source_ip = match request.source_ip.as_deref().filter(|ip| !ip.is_empty()) {
            Some(ip) => ip.parse().map_err(|_| {
                Error::wrong_value(ip, "SourceIp")
                    .with_expected(text!("an IP address, such as 10.0.0.5", "IP 地址，如 10.0.0.5"))
            })?,
            None => context.source_ip,
        };
        let (user, rights) = self.tested_user_and_rights(context, &request, source_ip).await?;
        let access = match Access::from_rights(action, rights, None) {
            Ok(access) => access,
            Err(refusal) => {
                let reason = Error::from(refusal).message(context.language).to_owned();
                return Ok(TestUserAccessResponse { allowed: false, reason, resource: "*".to_owned(), bypasses: None });
            }
        };
        let region = request.resource_region.filter(|region| !region.is_empty());
        if let Some(region) = region.as_ref().filter(|region| !self.regions.contains(region)) {
            return Err(Error::wrong_value(region, "ResourceRegion").with_expected_one_of(self.regions.as_slice()));
        }
        let named = request.resource_id.as_deref().filter(|id| !id.is_empty());
        let (id, home) = self.resolve_resource_id(context, action.target, named, region.as_deref())?;
        let asking = Context {
            user: user.into(),
            access,
            region: region.or(home).map_or_else(|| context.region.clone(), Into::into),
            source_ip,
            ..context.clone()
        };
        let (resource, decision) = if let (Target::Role(_), Some(role)) = (action.target, named) {
            let (account, which) = RoleRef::from_arn_or_name(role, &context.account);
            let found = self.find_role(account, &which).await?;
            let is_visible = |role: &RoleInfo| {
                account == &*context.account || role.trusts(&asking.account, &asking.user, &asking.condition_facts())
            };
            let resource = asking.role_resource(account, &which, found.filter(is_visible).as_ref());
            let decision = asking.decide_for_resource(&resource);
            (Some(resource), decision)
        } else {
            asking.decide_for_id(id.as_deref())
        };
        let refusal =
            id.as_deref().filter(|_| decision.is_allowed()).and_then(|id| self.handler_refusal(&asking, action, id));
        let reason = refusal.as_ref().map_or_else(
            || context.language.select(decision.reason().text()),
            |refusal| refusal.message(context.language).to_owned(),
        );
        let is_denied_on_keys = !decision.is_allowed() && KEY_ACTIONS.contains(&action.name);
        let hosted =
            resource.as_ref().filter(|_| is_denied_on_keys && !self.is_attached_cluster(&asking, id.as_deref()));
        Ok(TestUserAccessResponse {
            bypasses: hosted
                .map(|resource| allowed_credential_actions(&asking, resource))
                .filter(|actions| !actions.is_empty()),
            allowed: decision.is_allowed() && refusal.is_none(),
            reason,
            resource: resource.map_or_else(|| "*".to_owned(), |resource| resource.to_string()),
        })
    }
}

/// The actions that give the caller credentials for the instance.
fn allowed_credential_actions(caller: &Context, instance: &Resource) -> Vec<String> {
    let is_allowed = |name: &&str| cetcd_api::find(name).is_some_and(|action| caller.may_call(action, instance));
    CREDENTIAL_ACTIONS.into_iter().filter(is_allowed).map(str::to_owned).collect()
}

impl Service {
    /// The refusal that the action's handler gives a request that the policies admit. If `id` is `*`, the keys of every
    /// instance in the region must be open to the caller.
    fn handler_refusal(&self, caller: &Context, action: &'static ActionInfo, id: &str) -> Option<Error> {
        let refusal = |id: &str| self.require_handler_admits(caller, action, id).err();
        if !matches!(action.target, Target::Instance(_)) {
            return None;
        }
        let needed = needed_key_access(action);
        // Without a setting, access to keys depends on the instance. With one, it is the limit for all of them.
        if id != "*" || needed == KeyAccess::Off || self.key_access.is_some_and(|ceiling| ceiling < needed) {
            return refusal(id);
        }
        let all = self.view.instances_where(|one| one.account == *caller.account && one.region == *caller.region);
        all.iter().find_map(|instance| refusal(instance.id.as_str()))
    }

    /// The user or the role that the request is about, as the `user` of a context, and its rights.
    async fn tested_user_and_rights(
        &self,
        context: &Context,
        request: &TestUserAccessRequest,
        source_ip: IpAddr,
    ) -> Result<(String, Rights), Error> {
        match (request.target_uin, request.target_role.as_deref()) {
            (Some(_), Some(_)) => Err(Error::mutually_exclusive("TargetUin", "TargetRole")),
            (None, None) => Err(Error::missing_parameter("TargetUin")),
            (Some(uin), None) => {
                let user = uin.to_string();
                // This read fails if the user does not exist, which the cached rights would not show.
                policies::attached_to_user(self.account_store(), &context.account, &user)
                    .await
                    .map_err(to_api_error)?;
                let rights = self.accounts.rights_of_user(&context.account, &user, source_ip);
                Ok((user, rights))
            }
            (None, Some(named)) => {
                let (account, which) = RoleRef::from_arn_or_name(named, &context.account);
                if account != &*context.account {
                    return Err(Error::wrong_value(named, "TargetRole")
                        .with_expected(text!("a role of your own account", "本账号的角色")));
                }
                let role = roles::get(self.account_store(), account, &which).await.map_err(to_api_error)?;
                Ok((format!("{}:test", role.id), self.accounts.rights_of_role(account, role.id, source_ip)))
            }
        }
    }

    /// Whether `id` is an attached cluster of the caller's account. cetcd issues no credentials for such a cluster.
    fn is_attached_cluster(&self, context: &Context, id: Option<&str>) -> bool {
        let found = id.and_then(InstanceId::parse).and_then(|id| self.view.instance(&id));
        found.is_some_and(|found| found.value.account == *context.account && !found.value.spec.hosting.is_hosted())
    }

    /// Returns the ID of the etcd or Prometheus instance that is `named`, and its region if it exists. An unknown ID is
    /// kept, so that a policy can be tested with any ID. An unknown name is an error, because no policy could match it.
    fn resolve_resource_id(
        &self,
        context: &Context,
        target: Target,
        named: Option<&str>,
        region: Option<&str>,
    ) -> Result<(Option<String>, Option<String>), Error> {
        let (id, home) = match (target, named) {
            (Target::Instance(_) | Target::Prometheus(_), None) => ("*".to_owned(), None),
            (Target::Prometheus(_) | Target::Each, Some(id)) if PrometheusId::parse(id).is_some() => {
                let mut all = self.view.prometheus_instances().into_iter();
                let found = all.find(|one| one.id.as_str() == id && one.account == *context.account);
                (id.to_owned(), found.map(|one| one.region.clone()))
            }
            (Target::Prometheus(_), Some(other)) => {
                return Err(Error::wrong_value(other, "ResourceId").with_expected(text!(
                    "the ID of a Prometheus instance, such as prom-abcd1234",
                    "Prometheus 实例 ID，如 prom-abcd1234"
                )));
            }
            (Target::Instance(_) | Target::Each, Some(named)) => {
                match self.find_by_id_or_name(&context.account, region.unwrap_or(&context.region), named)? {
                    Some(instance) => (instance.id, Some(instance.region)),
                    None if InstanceId::parse(named).is_some() => (named.to_owned(), None),
                    None => return Err(Error::instance_not_found(named)),
                }
            }
            _ => return Ok((None, None)),
        };
        Ok((Some(id), home))
    }

    /// Finds an instance by its ID, or by its name in `region`. An empty region means all regions. A deleted instance
    /// counts while it has backups, but an existing one with the same name takes precedence.
    fn find_by_id_or_name(&self, account: &str, region: &str, named: &str) -> Result<Option<KnownInstance>, Error> {
        let existing = self.view.instances_where(|instance| instance.account == account);
        let existing: Vec<_> = existing.iter().map(|instance| review::to_known_instance(instance)).collect();
        let deleted = self.view.deleted_ids_with_backups().into_iter().filter_map(|id| {
            let snapshots = self.view.snapshots_of(&id);
            let region = match self.view.kept_archive(&id).filter(|kept| kept.account == account) {
                Some(kept) => kept.region.clone(),
                None => snapshots.iter().find(|snapshot| snapshot.account == account)?.region.clone(),
            };
            let name = self.view.last_outline(&id).map_or_default(|outline| outline.name);
            Some(KnownInstance { id: id.into(), name, region })
        });
        let deleted: Vec<_> = deleted.collect();
        if let Some(instance) = existing.iter().chain(&deleted).find(|instance| instance.id == named) {
            return Ok(Some(instance.clone()));
        }
        for mut found in [existing, deleted] {
            found.retain(|instance| instance.name == named && (region.is_empty() || instance.region == region));
            if found.len() > 1 {
                let ids = found.iter().map(|instance| instance.id.as_str()).collect::<Vec<_>>().join(", ");
                return Err(refusal!(
                    InvalidParameterValue,
                    "Several instances are named `{named}`. Use one of their IDs: {ids}.",
                    "有多个实例名为 `{named}`，请改用其中一个实例的 ID：{ids}。"
                ));
            }
            if let Some(instance) = found.pop() {
                return Ok(Some(instance));
            }
        }
        Ok(None)
    }
}
