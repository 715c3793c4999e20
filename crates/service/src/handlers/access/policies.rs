//! The handlers for policies and their attachment to users.

use std::collections::HashMap;

use cetcd_api::{
    Error,
    actions::{
        AttachUserPolicy, AttachUserPolicyRequest, AttachUserPolicyResponse, CreatePolicy, CreatePolicyRequest,
        CreatePolicyResponse, DeletePolicy, DeletePolicyRequest, DeletePolicyResponse, DetachUserPolicy,
        DetachUserPolicyRequest, DetachUserPolicyResponse, GetPolicy, GetPolicyRequest, GetPolicyResponse,
        ListAttachedUserPolicies, ListAttachedUserPoliciesRequest, ListAttachedUserPoliciesResponse,
        ListEntitiesForPolicy, ListEntitiesForPolicyRequest, ListEntitiesForPolicyResponse, ListPolicies,
        ListPoliciesRequest, ListPoliciesResponse, UpdatePolicy, UpdatePolicyRequest, UpdatePolicyResponse,
    },
    structures::{AttachEntityOfPolicy, AttachPolicyInfo, StrategyInfo},
    text,
};

use jiff::Timestamp;

use super::{format_cam_time, paginate, parse_uin, to_api_error};
use crate::accounts::{
    groups,
    policies::{self, PolicyChange, PolicyInfo},
    review::Kind,
    roles, users,
};
use crate::{Context, Handler, Service};

/// CAM's `CreateMode` for a policy that was written as a document, and not assembled in a console.
pub(super) const CREATE_MODE: u64 = 2;

/// CAM's codes for the kinds of entities that a policy can be attached to.
const ENTITY_TYPE_USER: u64 = 1;
const ENTITY_TYPE_GROUP: u64 = 2;
const ENTITY_TYPE_ROLE: u64 = 3;

/// CAM's code for the type of a policy: custom or preset.
fn policy_type_code(policy: &PolicyInfo) -> u64 {
    if policy.written.is_some() { 1 } else { 2 }
}

/// When the policy was created and last changed. A preset has no real times.
fn created_and_updated_times(policy: &PolicyInfo) -> [String; 2] {
    policy.written.map_or_default(|(made, changed)| [format_cam_time(made), format_cam_time(changed)])
}

impl Handler<CreatePolicy> for Service {
    async fn handle(&self, context: &Context, request: CreatePolicyRequest) -> Result<CreatePolicyResponse, Error> {
        let (name, description) = (&request.policy_name, request.description.unwrap_or_default());
        let document = &request.policy_document;
        self.require_valid_policy(context, Kind::Policy, document).await?;
        let made = policies::create(
            self.account_store(),
            self.entropy.as_ref(),
            &context.account,
            name,
            &description,
            document,
            context.now,
        )
        .await;
        Ok(CreatePolicyResponse { policy_id: self.refresh_accounts_after(made).await? })
    }
}

impl Handler<UpdatePolicy> for Service {
    async fn handle(&self, context: &Context, request: UpdatePolicyRequest) -> Result<UpdatePolicyResponse, Error> {
        let (id, name) = match (request.policy_id, request.policy_name) {
            (Some(id), name) => (id, name),
            (None, name) => (self.resolve_policy_id(context, None, name).await?, None),
        };
        if let Some(document) = &request.policy_document {
            self.require_valid_policy(context, Kind::Policy, document).await?;
        }
        let change = PolicyChange { name, description: request.description, document: request.policy_document };
        self.refresh_accounts_after(
            policies::update(self.account_store(), &context.account, id, &change, context.now).await,
        )
        .await?;
        Ok(UpdatePolicyResponse { policy_id: id })
    }
}

impl Handler<DeletePolicy> for Service {
    async fn handle(&self, context: &Context, request: DeletePolicyRequest) -> Result<DeletePolicyResponse, Error> {
        let deleted = policies::delete(self.account_store(), &context.account, &request.policy_id).await;
        self.refresh_accounts_after(deleted).await?;
        Ok(DeletePolicyResponse {})
    }
}

impl Handler<GetPolicy> for Service {
    async fn handle(&self, context: &Context, request: GetPolicyRequest) -> Result<GetPolicyResponse, Error> {
        let policy =
            policies::get(self.account_store(), &context.account, request.policy_id).await.map_err(to_api_error)?;
        let policy = policy.in_language(context.language);
        let ([add_time, update_time], kind) = (created_and_updated_times(&policy), policy_type_code(&policy));
        Ok(GetPolicyResponse {
            policy_name: policy.name,
            description: policy.description,
            kind,
            add_time,
            update_time,
            policy_document: policy.document,
        })
    }
}

impl Handler<ListPolicies> for Service {
    async fn handle(&self, context: &Context, request: ListPoliciesRequest) -> Result<ListPoliciesResponse, Error> {
        let mut all = policies::list(self.account_store(), &context.account).await.map_err(to_api_error)?;
        let keyword = request.keyword.unwrap_or_default();
        all.retain(|policy| {
            policy.name.contains(&keyword)
                && match request.scope.as_deref() {
                    Some("QCS") => policy.written.is_none(),
                    Some("Local") => policy.written.is_some(),
                    _ => true,
                }
        });
        let mut attachments: HashMap<u64, u64> = HashMap::new();
        for user in users::list_users(self.account_store(), &context.account).await.map_err(to_api_error)? {
            user.policies.iter().for_each(|(id, _)| *attachments.entry(*id).or_default() += 1);
        }
        let (total_num, page) = paginate(all, request.page, request.rp);
        let shown = |policy: PolicyInfo| {
            let policy = policy.in_language(context.language);
            let ([add_time, update_time], kind) = (created_and_updated_times(&policy), policy_type_code(&policy));
            StrategyInfo {
                policy_id: policy.id,
                policy_name: policy.name,
                add_time,
                kind,
                description: policy.description,
                create_mode: CREATE_MODE,
                attachments: attachments.get(&policy.id).copied().unwrap_or_default(),
                update_time,
            }
        };
        Ok(ListPoliciesResponse { total_num, list: Some(page.into_iter().map(shown).collect()) })
    }
}

impl Handler<AttachUserPolicy> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: AttachUserPolicyRequest,
    ) -> Result<AttachUserPolicyResponse, Error> {
        let (account, user) = (&context.account, request.attach_uin.to_string());
        let attached = policies::attach(self.account_store(), account, &user, request.policy_id, context.now).await;
        self.refresh_accounts_after(attached).await?;
        Ok(AttachUserPolicyResponse {})
    }
}

impl Handler<DetachUserPolicy> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DetachUserPolicyRequest,
    ) -> Result<DetachUserPolicyResponse, Error> {
        let user = request.detach_uin.to_string();
        let detached = policies::detach(self.account_store(), &context.account, &user, request.policy_id).await;
        self.refresh_accounts_after(detached).await?;
        Ok(DetachUserPolicyResponse {})
    }
}

impl Handler<ListAttachedUserPolicies> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: ListAttachedUserPoliciesRequest,
    ) -> Result<ListAttachedUserPoliciesResponse, Error> {
        let user = request.target_uin.to_string();
        let all =
            policies::attached_to_user(self.account_store(), &context.account, &user).await.map_err(to_api_error)?;
        let (total_num, page) = paginate(all, request.page, request.rp);
        Ok(ListAttachedUserPoliciesResponse {
            total_num,
            list: Some(page.into_iter().map(to_api_attached_policy).collect()),
        })
    }
}

impl Handler<ListEntitiesForPolicy> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: ListEntitiesForPolicyRequest,
    ) -> Result<ListEntitiesForPolicyResponse, Error> {
        let (store, account, id) = (self.account_store(), &context.account, request.policy_id);
        let users = policies::users_with_policy(store, account, id).await.map_err(to_api_error)?;
        let users = users.into_iter().map(|(user, at)| to_api_entity(ENTITY_TYPE_USER, user.user, user.name, at));
        let roles = roles::with_policy(store, account, id).await.map_err(to_api_error)?;
        let roles =
            roles.into_iter().map(|(role, at)| to_api_entity(ENTITY_TYPE_ROLE, role.id.to_string(), role.name, at));
        let groups = groups::with_policy(store, account, id).await.map_err(to_api_error)?;
        let groups = groups
            .into_iter()
            .map(|(group, at)| to_api_entity(ENTITY_TYPE_GROUP, group.id.to_string(), group.name, at));
        let kind = match request.entity_filter.as_deref() {
            Some("User") => Some(ENTITY_TYPE_USER),
            Some("Group") => Some(ENTITY_TYPE_GROUP),
            Some("Role") => Some(ENTITY_TYPE_ROLE),
            _ => None,
        };
        let all = users.chain(groups).chain(roles);
        let all = all.filter(|entity| kind.is_none_or(|kind| entity.related_type == kind)).collect();
        let (total_num, page) = paginate(all, request.page, request.rp);
        Ok(ListEntitiesForPolicyResponse { total_num, list: Some(page) })
    }
}

fn to_api_entity(related_type: u64, id: String, name: String, at: Timestamp) -> AttachEntityOfPolicy {
    let uin = if related_type == ENTITY_TYPE_USER { parse_uin(&id) } else { 0 };
    AttachEntityOfPolicy { id, name, uin, related_type, attachment_time: format_cam_time(at) }
}

/// Describes a policy of a user or group, with the time of its attachment.
pub(super) fn to_api_attached_policy((policy, at): (PolicyInfo, Timestamp)) -> AttachPolicyInfo {
    AttachPolicyInfo {
        policy_id: policy.id,
        add_time: format_cam_time(at),
        create_mode: CREATE_MODE,
        policy_type: policy.kind().to_owned(),
        policy_name: policy.name,
        remark: policy.description,
    }
}

impl Service {
    /// The policy that a request names by its ID or by its name.
    pub(super) async fn resolve_policy_id(
        &self,
        context: &Context,
        id: Option<u64>,
        name: Option<String>,
    ) -> Result<u64, Error> {
        match (id, name.filter(|name| !name.is_empty())) {
            (Some(id), _) => Ok(id),
            (None, Some(name)) => {
                let all = policies::list(self.account_store(), &context.account).await.map_err(to_api_error)?;
                // A custom policy keeps its name if a later release adds a preset of that name. Presets come first.
                let found = all.into_iter().rfind(|policy| policy.name == name);
                found.map(|policy| policy.id).ok_or_else(|| {
                    Error::wrong_value(&name, "PolicyName")
                        .with_expected(text!("the name of an existing policy", "已有策略的名称"))
                })
            }
            (None, None) => Err(Error::missing_parameter("PolicyId")),
        }
    }
}
