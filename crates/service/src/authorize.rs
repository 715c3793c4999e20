//! Decides whether a caller is authorized for a request. No other code does.
//!
//! Every action declares its [`Target`]. After a request is decoded and before its handler runs, [`authorize_request`]
//! decides on the resource that it names. If it names none, as with a list or a task, the handler checks each resource
//! with [`Context::is_allowed_on`] or [`Context::require_permission`], which use the same policies.
//!
//! An action also declares its [`Effect`]s. Effects that apply to every request for the action are checked here,
//! together with the action. The others depend on stored state, so the code that writes the change calls
//! [`Context::require_effect`].

use std::sync::Arc;

use cetcd_api::{ActionInfo, Code, Effect, Error, Target, Text};
use cetcd_core::PrometheusId;
use cetcd_identity::{
    Decision, DecisionReason, Facts, NamedPolicy, Request, Resource, decide, decide_by_name, decide_for_any_resource,
    is_allowed_unless_denied, reads_keys,
};
use jiff::Timestamp;
use secrecy::SecretString;
use serde_json::Value;

use crate::accounts::roles::{RoleInfo, RoleRef};
use crate::accounts::{Credentials, KeyPair, Refusal, Rights, Session};
use crate::handlers::data::key_access::how_to_allow_reading;
use crate::{Context, Parameters};

/// The caller's permissions for one action.
#[derive(Debug, Clone)]
pub struct Access(Option<LimitedAccess>);

#[derive(Debug, Clone)]
struct LimitedAccess {
    action: &'static ActionInfo,
    /// The user's policies. `None` for the root user, who may do everything.
    policies: Option<Arc<[Arc<NamedPolicy>]>>,
    /// The session of a temporary key pair, which may limit the permissions further.
    session: Option<Arc<Session>>,
}

impl Access {
    /// The root user's unlimited access.
    pub const ROOT: Self = Self(None);

    /// The access that `policies` give a caller of `action`.
    pub fn from_policies(action: &'static ActionInfo, policies: Vec<Arc<NamedPolicy>>) -> Self {
        Self(Some(LimitedAccess { action, policies: Some(policies.into()), session: None }))
    }

    /// The access of a caller of `action` whose user has `rights`.
    pub fn from_rights(
        action: &'static ActionInfo,
        rights: Rights,
        session: Option<&Arc<Session>>,
    ) -> Result<Self, Refusal> {
        let policies = match rights {
            Rights::Root if session.is_none() => return Ok(Self::ROOT),
            Rights::Root => None,
            Rights::Policies(policies) => Some(policies.into()),
            Rights::Refused(refusal) => return Err(refusal),
        };
        Ok(Self(Some(LimitedAccess { action, policies, session: session.cloned() })))
    }

    /// The same caller's access after its user's rights have changed to `rights`.
    fn with_rights(&self, rights: Rights) -> Result<Self, Refusal> {
        match (&self.0, rights) {
            (Some(limited), rights) => Self::from_rights(limited.action, rights, limited.session.as_ref()),
            (None, Rights::Refused(refusal)) => Err(refusal),
            // No policy applies to the root user.
            (None, _) => Ok(Self::ROOT),
        }
    }

    /// Whether the caller is the root user with a long-term key pair.
    pub(crate) const fn is_root(&self) -> bool {
        self.0.is_none()
    }

    /// The caller's session, if its key pair is temporary.
    pub(crate) fn session(&self) -> Option<&Arc<Session>> {
        self.0.as_ref()?.session.as_ref()
    }
}

impl LimitedAccess {
    /// Applies `decide` to the user's policies and to the session's. Both must allow the request.
    fn evaluate(&self, decide: impl Fn(&[Arc<NamedPolicy>]) -> Decision) -> Decision {
        let mut decision = Decision::Allowed(DecisionReason::Root);
        for policies in self.policy_sets() {
            decision = decide(policies);
            if !decision.is_allowed() {
                break;
            }
        }
        decision
    }

    /// The user's policies, then the session's.
    fn policy_sets(&self) -> impl Iterator<Item = &[Arc<NamedPolicy>]> {
        let session = self.session.as_ref().and_then(|session| session.policy.as_ref()).map(std::slice::from_ref);
        self.policies.as_deref().into_iter().chain(session)
    }
}

/// A permission that an effect requires and the caller lacks.
struct MissingPermission {
    effect: &'static Effect,
    permission: &'static str,
    because: DecisionReason,
}

impl MissingPermission {
    fn refusal(&self, action: &ActionInfo, resource: &Resource) -> Error {
        let (service, name, permission) = (action.product.name(), action.name, self.permission);
        let Text { en, zh } = self.effect.text;
        Error::new(
            refusal_code(action),
            Text::new(
                format!(
                    "This `{service}:{name}` request {en}. You are not authorized to perform `{service}:{permission}` on `{resource}`: {}.",
                    self.because.english()
                ),
                format!(
                    "此 `{service}:{name}` 请求{zh}。你没有权限执行 `{service}:{permission}`，资源 `{resource}`：{}。",
                    self.because.chinese()
                ),
            ),
        )
    }
}

impl Context {
    /// The same caller with the rights that it has `now`, or `None` if its key pair is no longer valid.
    pub fn with_current_rights(&self, credentials: &dyn Credentials, now: Timestamp) -> Option<Self> {
        let session = self.access.session();
        if session.is_some_and(|session| session.expires <= now || !credentials.is_trusted(session, now)) {
            return None;
        }
        // A role that was assumed with an OIDC token has no long-term key pair behind it.
        let secret_id = session.map_or(Some(&self.secret_id), |session| session.issuer.as_ref());
        if let Some(secret_id) = secret_id {
            credentials.find(secret_id).filter(|pair| pair.enabled)?;
        }
        // A role's session has the role's rights, and not those of the user who assumed it.
        let pair = KeyPair {
            secret_id: Arc::clone(&self.secret_id),
            secret_key: SecretString::default(),
            account: Arc::clone(&self.account),
            user: Arc::clone(&self.user),
            enabled: true,
            session: session.cloned(),
        };
        let access = self.access.with_rights(credentials.rights(&pair, self.source_ip)).ok()?;
        Some(Context { access, now, ..self.clone() })
    }

    /// The instance `id` as policies name it, for the request's account and region.
    pub fn instance_resource(&self, id: &str) -> Resource {
        Resource::instance(&self.region, &self.account, id)
    }

    /// The Prometheus `id` as policies name it.
    pub(crate) fn prometheus_resource(&self, id: &str) -> Resource {
        Resource::prometheus(&self.region, &self.account, id)
    }

    /// A role of `account` as policies name it. A policy for everything in the action's service applies to it too.
    pub(crate) fn role_resource(&self, account: &str, which: &RoleRef, found: Option<&RoleInfo>) -> Resource {
        let role = which.resource(account, found);
        match &self.access.0 {
            Some(limited) => {
                role.with_alias(Resource::everything(limited.action.product.name(), &self.region, &self.account))
            }
            None => role,
        }
    }

    /// The decision about the request's action on `resource`.
    pub(crate) fn decide_for_resource(&self, resource: &Resource) -> Decision {
        let Some(limited) = &self.access.0 else { return Decision::Allowed(DecisionReason::Root) };
        limited.evaluate(|policies| decide(policies, &self.policy_request(limited.action), resource))
    }

    /// Whether the caller may perform the request's action on `resource`.
    pub fn is_allowed_on(&self, resource: &Resource) -> bool {
        self.require_permission(resource).is_ok()
    }

    /// Requires permission for the request's action on `resource`. The error explains the decision.
    pub(crate) fn require_permission(&self, resource: &Resource) -> Result<(), Error> {
        let Some(limited) = &self.access.0 else { return Ok(()) };
        self.require_action(limited.action, resource)
    }

    /// Requires permission for `action` on `resource`.
    pub(crate) fn require_action(&self, action: &'static ActionInfo, resource: &Resource) -> Result<(), Error> {
        let Some(limited) = &self.access.0 else { return Ok(()) };
        match limited.evaluate(|policies| decide(policies, &self.policy_request(action), resource)) {
            Decision::Allowed(_) => Ok(()),
            Decision::Denied(because) => Err(refusal(action, Some(resource), &because)),
        }
    }

    /// Whether the caller may call `action` on `resource`, including the action's unconditional effects.
    pub(crate) fn may_call(&self, action: &'static ActionInfo, resource: &Resource) -> bool {
        let caller = self.with_action(action);
        caller.is_allowed_on(resource) && caller.missing_unconditional_permission(resource).is_none()
    }

    /// Whether the caller may call `action` on `resource`, and a policy of its user or role names the action without a
    /// wildcard. A session policy does not count, because the caller writes it.
    pub(crate) fn may_call_by_name(&self, action: &'static ActionInfo, resource: &Resource) -> bool {
        let attached = self.access.0.as_ref().and_then(|limited| limited.policies.as_deref());
        let decision = decide_by_name(attached.unwrap_or_default(), &self.policy_request(action), resource);
        decision.is_allowed() && self.may_call(action, resource)
    }

    /// The caller without the limits of its session policy, if that policy names `action` on `resource` without a wildcard.
    pub(crate) fn delegator_of(&self, action: &'static ActionInfo, resource: &Resource) -> Option<Self> {
        let limited = self.access.0.as_ref()?;
        let policy = limited.session.as_ref()?.policy.as_ref()?;
        let decision = decide_by_name(std::slice::from_ref(policy), &self.policy_request(action), resource);
        let access = Access(Some(LimitedAccess { session: None, ..limited.clone() }));
        decision.is_allowed().then(|| Self { access, ..self.clone() })
    }

    /// Requires that a request for `action`, which names no resource, would reach its handler.
    pub(crate) fn require_admitted(&self, action: &'static ActionInfo) -> Result<(), Error> {
        authorize_request(&self.with_action(action), &())
    }

    /// Whether a policy allows the request's action on any resource.
    pub(crate) fn is_allowed_on_any_resource(&self) -> bool {
        let Some(limited) = &self.access.0 else { return true };
        limited
            .evaluate(|policies| decide_for_any_resource(policies, &self.policy_request(limited.action)))
            .is_allowed()
    }

    /// The same caller, as if the request were for `action`.
    pub(crate) fn with_action(&self, action: &'static ActionInfo) -> Self {
        Self {
            access: Access(self.access.0.clone().map(|limited| LimitedAccess { action, ..limited })),
            ..self.clone()
        }
    }

    /// Requires the permissions that `effect` needs on `resource`. The request's action must declare the effect.
    pub(crate) fn require_effect(&self, effect: &'static Effect, resource: &Resource) -> Result<(), Error> {
        let Some(limited) = &self.access.0 else { return Ok(()) };
        self.missing_permission(effect, resource)
            .map_or(Ok(()), |lacking| Err(lacking.refusal(limited.action, resource)))
    }

    /// The first permission that the caller lacks for `effect` on `resource`.
    fn missing_permission(&self, effect: &'static Effect, resource: &Resource) -> Option<MissingPermission> {
        let limited = self.access.0.as_ref()?;
        effect.needs.iter().chain(effect.blocked_by).find_map(|&permission| {
            let asked = Request { action: permission, ..self.policy_request(limited.action) };
            let needs_allow = effect.needs.contains(&permission);
            limited.policy_sets().find_map(|policies| match decide(policies, &asked, resource) {
                Decision::Denied(because) if needs_allow || because != DecisionReason::Nothing => {
                    Some(MissingPermission { effect, permission, because })
                }
                Decision::Denied(_) | Decision::Allowed(_) => None,
            })
        })
    }

    /// The first permission that the caller lacks for the action's unconditional effects.
    fn missing_unconditional_permission(&self, resource: &Resource) -> Option<MissingPermission> {
        let effects = self.access.0.as_ref()?.action.effects.iter();
        effects.filter(|one| one.parameters.is_empty()).find_map(|one| self.missing_permission(one.effect, resource))
    }

    /// Decides on a request that names the resource `id`. Also returns that resource, if the request is about a single
    /// one.
    pub(crate) fn decide_for_id(&self, id: Option<&str>) -> (Option<Resource>, Decision) {
        let Some(limited) = &self.access.0 else { return (None, Decision::Allowed(DecisionReason::Root)) };
        let action = limited.action;
        let asked = self.policy_request(action);
        let resource = match (action.target, id) {
            (Target::Caller, _) if is_allowed_unless_denied(action) => {
                let resource = Resource::everything(action.product.name(), &self.region, &self.account);
                let decision = limited.evaluate(|policies| match decide(policies, &asked, &resource) {
                    Decision::Denied(DecisionReason::Nothing) => Decision::Allowed(DecisionReason::Everyone),
                    decision => decision,
                });
                return (None, decision);
            }
            (Target::Caller, _) => return (None, Decision::Allowed(DecisionReason::Everyone)),
            (Target::Each, None) => {
                return (None, limited.evaluate(|policies| decide_for_any_resource(policies, &asked)));
            }
            (Target::Prometheus(_), id) => self.prometheus_resource(id.unwrap_or_default()),
            (Target::Each, Some(id)) if PrometheusId::parse(id).is_some() => self.prometheus_resource(id),
            (Target::Instance(_) | Target::Each, id) => self.instance_resource(id.unwrap_or_default()),
            (Target::NewInstance, _) => self.instance_resource("*"),
            (Target::Role(_), Some(role)) => {
                let (account, which) = RoleRef::from_arn_or_name(role, &self.account);
                self.role_resource(account, &which, None)
            }
            (Target::Account | Target::Role(_), _) => {
                Resource::everything(action.product.name(), &self.region, &self.account)
            }
        };
        let decision = limited.evaluate(|policies| decide(policies, &asked, &resource));
        let lacking = self.missing_unconditional_permission(&resource).filter(|_| decision.is_allowed());
        (Some(resource), lacking.map_or(decision, |lacking| Decision::Denied(lacking.because)))
    }

    /// Decides on a request with these parameters, one of which may name the resource.
    fn decide_for_parameters(&self, parameters: &Value) -> (Option<Resource>, Decision) {
        let named = match self.access.0.as_ref().map(|limited| limited.action.target) {
            Some(Target::Instance(parameter) | Target::Prometheus(parameter)) => parameters[parameter].as_str(),
            Some(Target::Role(parameter)) => return self.decide_for_role(parameters[parameter].as_str()),
            _ => None,
        };
        self.decide_for_id(named)
    }

    /// Decides on a request that names a role. A policy may refer to the role by name and the request by ID, or the
    /// reverse, so the request is admitted if it might be allowed. The handler makes the final decision.
    fn decide_for_role(&self, named: Option<&str>) -> (Option<Resource>, Decision) {
        match (self.decide_for_id(named), &self.access.0) {
            ((resource, Decision::Denied(DecisionReason::Nothing)), Some(limited)) => (
                resource,
                limited.evaluate(|policies| decide_for_any_resource(policies, &self.policy_request(limited.action))),
            ),
            (decided, _) => decided,
        }
    }

    /// The statement that allowed a request. `None` for the root user, whom nothing limits, and for a denied request.
    pub(crate) fn allowed_by(&self, parameters: &Value, failure: Option<&Error>) -> Option<String> {
        let action = self.access.0.as_ref()?.action;
        // A handler can deny a request that was admitted, for example because of a parameter's effect.
        if failure.is_some_and(|error| error.code() == refusal_code(action)) {
            return None;
        }
        match self.decide_for_parameters(parameters).1 {
            Decision::Allowed(because) => Some(because.english()),
            Decision::Denied(_) => None,
        }
    }

    /// The facts that policy conditions are evaluated against.
    pub(crate) fn condition_facts(&self) -> Facts<'_> {
        Facts { ip: self.source_ip, now: self.now, region: &self.region }
    }

    fn policy_request(&self, action: &'static ActionInfo) -> Request<'_> {
        Request { service: action.product.name(), action: action.name, facts: self.condition_facts() }
    }
}

/// Decides whether a decoded request may reach its handler.
pub(crate) fn authorize_request(context: &Context, request: &dyn Parameters) -> Result<(), Error> {
    let Some(LimitedAccess { action, .. }) = &context.access.0 else { return Ok(()) };
    let parameters = request.to_json();
    match context.decide_for_parameters(&parameters) {
        (_, Decision::Allowed(_)) => Ok(()),
        (None, Decision::Denied(because)) => Err(refusal(action, None, &because)),
        (Some(resource), Decision::Denied(because)) => {
            // Report a missing permission for an effect only if the action itself is allowed.
            let lacking =
                context.missing_unconditional_permission(&resource).filter(|_| context.is_allowed_on(&resource));
            Err(match lacking {
                Some(lacking) => lacking.refusal(action, &resource),
                None => refusal(action, Some(&resource), &because),
            })
        }
    }
}

fn refusal_code(action: &ActionInfo) -> Code {
    let cam = Code::UnauthorizedOperationCamNoAuth;
    if action.error_codes.contains(&cam) { cam } else { Code::AuthFailureUnauthorizedOperation }
}

fn refusal(action: &ActionInfo, resource: Option<&Resource>, because: &DecisionReason) -> Error {
    let code = refusal_code(action);
    let (service, name) = (action.product.name(), action.name);
    let on = |word: &str| resource.map_or_default(|resource| format!("{word}`{resource}`"));
    let unopened = resource.filter(|_| *because == DecisionReason::Nothing && reads_keys(action));
    let advice = unopened.and_then(Resource::instance_id).and_then(how_to_allow_reading);
    let Text { en: advice, zh: chinese_advice } = advice.unwrap_or_default();
    Error::new(
        code,
        Text::new(
            format!(
                "You are not authorized to perform `{service}:{name}`{}: {}.{advice}",
                on(" on "),
                because.english()
            ),
            format!("你没有权限执行 `{service}:{name}`{}：{}。{chinese_advice}", on("，资源 "), because.chinese()),
        ),
    )
}
