//! The handlers for roles and their policies.

use cetcd_api::{
    Error,
    actions::{
        AttachRolePolicy, AttachRolePolicyRequest, AttachRolePolicyResponse, CreateRole, CreateRoleRequest,
        CreateRoleResponse, DeleteRole, DeleteRoleRequest, DeleteRoleResponse, DescribeRoleList,
        DescribeRoleListRequest, DescribeRoleListResponse, DetachRolePolicy, DetachRolePolicyRequest,
        DetachRolePolicyResponse, GetRole, GetRoleRequest, GetRoleResponse, ListAttachedRolePolicies,
        ListAttachedRolePoliciesRequest, ListAttachedRolePoliciesResponse, UpdateAssumeRolePolicy,
        UpdateAssumeRolePolicyRequest, UpdateAssumeRolePolicyResponse,
    },
    structures::{AttachedPolicyOfRole, RoleInfo},
    text,
};

use super::{format_cam_time, paginate, policies::CREATE_MODE, to_api_error};
use crate::accounts::{
    policies::PolicyInfo,
    review::Kind,
    roles::{self, NewRole, RoleRef},
};
use crate::{Context, Handler, Service};

/// The default of a role's longest session, in seconds.
const DEFAULT_MAX_SESSION_SECS: u64 = 7200;

impl Handler<CreateRole> for Service {
    async fn handle(&self, context: &Context, request: CreateRoleRequest) -> Result<CreateRoleResponse, Error> {
        context.require_permission(&context.role_resource(
            &context.account,
            &RoleRef::Name(request.role_name.clone()),
            None,
        ))?;
        self.require_valid_policy(context, Kind::Role, &request.policy_document).await?;
        let new = NewRole {
            name: &request.role_name,
            description: request.description.as_deref().unwrap_or_default(),
            trust: &request.policy_document,
            session_seconds: request
                .session_duration
                .filter(|seconds| *seconds > 0)
                .unwrap_or(DEFAULT_MAX_SESSION_SECS),
        };
        let id = self
            .refresh_accounts_after(
                roles::create(self.account_store(), self.entropy.as_ref(), &context.account, &new, context.now).await,
            )
            .await?;
        Ok(CreateRoleResponse { role_id: id.to_string() })
    }
}

impl Handler<DeleteRole> for Service {
    async fn handle(&self, context: &Context, request: DeleteRoleRequest) -> Result<DeleteRoleResponse, Error> {
        let name = request.role_name.clone();
        let role = parse_role_ref("RoleId", request.role_id, request.role_name)?;
        self.require_role_permission(context, &role).await?;
        let id =
            self.refresh_accounts_after(roles::delete(self.account_store(), &context.account, &role).await).await?;
        let login = crate::accounts::people::role_login(id);
        let name = name.map_or_else(|| login.clone(), |name| format!("role/{name}"));
        let remaining =
            self.remaining_access_of_deleted(context, &login, &name, |grantor| grantor.role == Some(id)).await;
        let (remaining_access, remaining_access_count) = remaining.map(|found| (found.listed, found.count)).unzip();
        Ok(DeleteRoleResponse { remaining_access, remaining_access_count })
    }
}

impl Handler<GetRole> for Service {
    async fn handle(&self, context: &Context, request: GetRoleRequest) -> Result<GetRoleResponse, Error> {
        let role = parse_role_ref("RoleId", request.role_id, request.role_name)?;
        self.require_role_permission(context, &role).await?;
        let role = roles::get(self.account_store(), &context.account, &role).await.map_err(to_api_error)?;
        Ok(GetRoleResponse { role_info: to_api_role(context, role) })
    }
}

impl Handler<DescribeRoleList> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeRoleListRequest,
    ) -> Result<DescribeRoleListResponse, Error> {
        let mut all = roles::list(self.account_store(), &context.account).await.map_err(to_api_error)?;
        all.retain(|role| {
            context.is_allowed_on(&context.role_resource(&context.account, &RoleRef::Id(role.id), Some(role)))
        });
        let (total_num, page) = paginate(all, Some(request.page), Some(request.rp));
        let list = page.into_iter().map(|role| to_api_role(context, role)).collect();
        Ok(DescribeRoleListResponse { list: Some(list), total_num })
    }
}

impl Handler<UpdateAssumeRolePolicy> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: UpdateAssumeRolePolicyRequest,
    ) -> Result<UpdateAssumeRolePolicyResponse, Error> {
        let role = parse_role_ref("RoleId", request.role_id, request.role_name)?;
        self.require_role_permission(context, &role).await?;
        self.require_valid_policy(context, Kind::Role, &request.policy_document).await?;
        let (account, document) = (&context.account, &request.policy_document);
        self.refresh_accounts_after(
            roles::set_trust(self.account_store(), account, &role, document, context.now).await,
        )
        .await?;
        Ok(UpdateAssumeRolePolicyResponse {})
    }
}

impl Handler<AttachRolePolicy> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: AttachRolePolicyRequest,
    ) -> Result<AttachRolePolicyResponse, Error> {
        let role = parse_role_ref("AttachRoleId", request.attach_role_id, request.attach_role_name)?;
        self.require_role_permission(context, &role).await?;
        let policy = self.resolve_policy_id(context, request.policy_id, request.policy_name).await?;
        self.refresh_accounts_after(
            roles::attach(self.account_store(), &context.account, &role, policy, context.now).await,
        )
        .await?;
        Ok(AttachRolePolicyResponse {})
    }
}

impl Handler<DetachRolePolicy> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DetachRolePolicyRequest,
    ) -> Result<DetachRolePolicyResponse, Error> {
        let role = parse_role_ref("DetachRoleId", request.detach_role_id, request.detach_role_name)?;
        self.require_role_permission(context, &role).await?;
        let policy = self.resolve_policy_id(context, request.policy_id, request.policy_name).await?;
        self.refresh_accounts_after(roles::detach(self.account_store(), &context.account, &role, policy).await).await?;
        Ok(DetachRolePolicyResponse {})
    }
}

impl Handler<ListAttachedRolePolicies> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: ListAttachedRolePoliciesRequest,
    ) -> Result<ListAttachedRolePoliciesResponse, Error> {
        let role = parse_role_ref("RoleId", request.role_id, request.role_name)?;
        self.require_role_permission(context, &role).await?;
        let mut attached =
            roles::attached_policies(self.account_store(), &context.account, &role).await.map_err(to_api_error)?;
        let (kind, keyword) = (request.policy_type.as_deref(), request.keyword.unwrap_or_default());
        attached.retain(|(policy, _)| policy.name.contains(&keyword) && kind.is_none_or(|kind| kind == policy.kind()));
        let (total_num, page) = paginate(attached, Some(request.page), Some(request.rp));
        let shown = |(policy, at): (PolicyInfo, _)| AttachedPolicyOfRole {
            policy_id: policy.id,
            add_time: format_cam_time(at),
            policy_type: policy.kind().to_owned(),
            create_mode: CREATE_MODE,
            policy_name: policy.name,
            description: policy.description,
        };
        Ok(ListAttachedRolePoliciesResponse { list: Some(page.into_iter().map(shown).collect()), total_num })
    }
}

impl Service {
    /// Requires permission for the request's action on a role of the caller's account, whether or not the role exists.
    async fn require_role_permission(&self, context: &Context, role: &RoleRef) -> Result<(), Error> {
        if context.access.is_root() {
            return Ok(());
        }
        let found = self.find_role(&context.account, role).await?;
        context.require_permission(&context.role_resource(&context.account, role, found.as_ref()))
    }

    pub(super) async fn find_role(&self, account: &str, role: &RoleRef) -> Result<Option<roles::RoleInfo>, Error> {
        match roles::get(self.account_store(), account, role).await {
            Err(crate::Error::NoSuchRole { .. }) => Ok(None),
            found => found.map(Some).map_err(to_api_error),
        }
    }
}

/// The role that a request names by its ID or by its name. `parameter` is the name of the ID's parameter.
fn parse_role_ref(parameter: &str, id: Option<String>, name: Option<String>) -> Result<RoleRef, Error> {
    match (id.filter(|id| !id.is_empty()), name.filter(|name| !name.is_empty())) {
        (Some(id), _) => id.parse().map(RoleRef::Id).map_err(|_| {
            Error::wrong_value(&id, parameter).with_expected(text!("a numeric role ID", "数字形式的角色 ID"))
        }),
        (None, Some(name)) => Ok(RoleRef::Name(name)),
        (None, None) => Err(Error::missing_parameter(parameter)),
    }
}

fn to_api_role(context: &Context, role: roles::RoleInfo) -> RoleInfo {
    RoleInfo {
        role_id: role.id.to_string(),
        role_arn: format!("qcs::cam::uin/{}:roleName/{}", context.account, role.name),
        role_name: role.name,
        policy_document: role.trust,
        description: role.description,
        add_time: format_cam_time(role.created_at),
        update_time: format_cam_time(role.updated_at),
        console_login: 0,
        role_type: "user".to_owned(),
        session_duration: role.session_seconds,
    }
}
