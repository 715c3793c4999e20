//! The content of a record, and the limits on its size.

use std::{sync::Arc, time::Duration};

use cetcd_api::{
    Action, ActionInfo, Code, Language, Product, Target,
    actions::{DescribeEtcdCredentials, RedeemSignInCode},
    values::KeyCommand,
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{INTERRUPTED_MESSAGE, OK, UNKNOWN, notice::Notice};
use crate::{Context, Credentials, KeyPair, Outcome, accounts::Session};

/// The most bytes of parameters in the record of a successful request.
const MAX_PARAMETER_BYTES: usize = 16 << 10;
/// The same for a part of an import of keys, which names about 500 keys.
const MAX_IMPORT_PARAMETER_BYTES: usize = 64 << 10;
/// The size limit for the parameters of a refused request. Such a request needs no permission and may contain anything.
const MAX_REFUSED_PARAMETER_BYTES: usize = 1 << 10;
/// The most characters of an error message or of an actor's name.
const MAX_TEXT_CHARS: usize = 512;

/// One line of the audit log. `time` must stay the first field and `notice` the last: readers find them without parsing.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Record {
    pub(crate) time: Timestamp,
    pub(crate) request_id: String,
    pub(crate) account: String,
    pub(crate) user: String,
    /// The name at the time of the request. The user may be renamed or deleted later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) user_name: Option<String>,
    pub(crate) secret_id: String,
    /// The name that the caller chose for its temporary key pair.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) session: Option<String>,
    /// Who assumed the role: `ACCOUNT/NAME` or `oidc/PROVIDER/SUBJECT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) actor: Option<String>,
    /// The actor's numeric ID, if it is a user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) actor_id: Option<String>,
    /// The readable name that the identity provider gave the actor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) actor_name: Option<String>,
    pub(crate) action: String,
    pub(crate) region: String,
    pub(crate) source_ip: String,
    /// The statement that allowed the request, if policies limit the caller. A refusal names it in the message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) decided: Option<String>,
    /// Secrets are redacted. Null if the parameters could not be decoded.
    pub(crate) parameters: Option<Value>,
    /// Whether the parameters were shortened.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) truncated: bool,
    /// The ID of the instance that the request created, which is not among its parameters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) created_instance: Option<String>,
    /// The instance of the task that the request named. It is looked up when the record is read.
    #[serde(skip)]
    pub(crate) task_instance: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) dry_run: bool,
    /// `OK`, `Unknown`, or the error code.
    pub(crate) outcome: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) message: Option<String>,
    /// The message in Chinese.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) message_zh: Option<String>,
    pub(crate) milliseconds: u64,
    /// Present only in the log's records about itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) notice: Option<Notice>,
}

/// The names of a request's caller. Look them up before the request runs, because it may delete its own user or key
/// pair.
#[derive(Debug, Clone)]
pub struct Caller {
    name: Option<String>,
    actor: Option<Actor>,
}

/// The user or OIDC identity that assumed a role.
#[derive(Debug, Clone)]
struct Actor {
    name: String,
    id: Option<String>,
    readable: Option<String>,
}

impl Caller {
    /// Looks up the caller of a request.
    pub fn from_context(context: &Context, credentials: &dyn Credentials) -> Self {
        let actor = context.access.session().and_then(|session| Actor::from_session(session, credentials));
        Self { name: credentials.user_name(&context.account, &context.user), actor }
    }
}

/// The caller's name as the history shows it. For a role's session, this is the person who assumed the role.
pub(crate) fn caller_display_name(context: &Context, credentials: &dyn Credentials) -> String {
    let Caller { name, actor } = Caller::from_context(context, credentials);
    match actor {
        Some(actor) => actor_display_name(&context.account, &actor.name, actor.readable.as_deref()),
        None => name.unwrap_or_else(|| context.user.to_string()),
    }
}

/// An actor's name as it is shown to people in `account`. A name from an identity provider keeps the provider as a
/// prefix unless it is an email address, so that a name such as `root` cannot be mistaken for a user of the account.
pub(super) fn actor_display_name(account: &str, actor: &str, readable: Option<&str>) -> String {
    let (origin, rest) = actor.split_once('/').unwrap_or_default();
    match readable {
        Some(address) if address.contains('@') => address.to_owned(),
        Some(name) => format!("{}/{name}", rest.split('/').next().unwrap_or_default()),
        None if origin == account => rest.to_owned(),
        None => actor.to_owned(),
    }
}

impl Actor {
    fn from_session(session: &Session, credentials: &dyn Credentials) -> Option<Self> {
        let role = session.role.as_ref()?;
        if let Some(login) = &role.login {
            let readable = role.login_name.as_deref().map(|name| truncate_with_ellipsis(name, MAX_TEXT_CHARS));
            return Some(Self {
                name: truncate_with_ellipsis(&format!("oidc/{login}"), MAX_TEXT_CHARS),
                id: None,
                readable,
            });
        }
        let pair = credentials.find(session.issuer.as_deref()?)?;
        Some(Self::user(&pair.account, &pair.user, credentials.user_name(&pair.account, &pair.user).as_deref()))
    }

    fn user(account: &str, user: &str, name: Option<&str>) -> Self {
        Self { name: format!("{account}/{}", name.unwrap_or(user)), id: Some(user.to_owned()), readable: None }
    }

    /// The actor of the role session that `response` grants.
    fn from_granted_session(response: &Value, credentials: &dyn Credentials) -> Option<Self> {
        Self::from_session(granted_key_pair(response, credentials)?.session.as_ref()?, credentials)
    }
}

impl Record {
    /// The record of a request whose outcome is not known, without its parameters.
    pub fn for_attempt(context: &Context, caller: Caller, action: &ActionInfo) -> Self {
        let actor_name = caller.actor.as_ref().and_then(|actor| actor.readable.clone());
        let (actor, actor_id) = caller.actor.map_or((None, None), |actor| (Some(actor.name), actor.id));
        Self {
            time: context.now,
            request_id: context.request_id.to_string(),
            account: context.account.to_string(),
            user: context.user.to_string(),
            user_name: caller.name,
            secret_id: context.secret_id.to_string(),
            session: context.access.session().map(|session| session.name.clone()),
            actor,
            actor_id,
            actor_name,
            action: action.name.to_owned(),
            region: context.region.to_string(),
            source_ip: context.source_ip.to_string(),
            outcome: UNKNOWN.to_owned(),
            message: Some(INTERRUPTED_MESSAGE.to_owned()),
            ..Self::default()
        }
    }

    /// The records of a finished request: one for the caller's account, and one for the account of a role that it assumed.
    ///
    /// A refused request is never recorded in another account, and so an unsigned one is not recorded at all. Otherwise a
    /// stranger could use up that account's budget.
    pub fn for_request(
        context: &Context,
        caller: Caller,
        action: &ActionInfo,
        outcome: &Outcome,
        duration: Duration,
        credentials: &dyn Credentials,
    ) -> Vec<Self> {
        let (parameters, failure) = (outcome.parameters.as_ref(), outcome.result.as_ref().err());
        let role_owner =
            parameters.filter(|_| action.product == Product::Sts && failure.is_none()).and_then(role_owner);
        let is_copy = parameters.is_some_and(|parameters| parameters["NewInstance"].is_object());
        let is_creation = action.target == Target::NewInstance || is_copy;
        let is_sign_in = action.name == RedeemSignInCode::INFO.name;
        let body = outcome.result.as_ref().ok().filter(|_| is_creation || is_sign_in || role_owner.is_some());
        let body: Value = body.and_then(|body| serde_json::from_slice(body).ok()).unwrap_or_default();
        let actor = caller
            .actor
            .filter(|_| role_owner.is_none())
            .or_else(|| Actor::from_granted_session(&body["Response"], credentials));
        let mut own = Self {
            decided: parameters.and_then(|parameters| context.allowed_by(parameters, failure)),
            created_instance: body["Response"]["InstanceId"].as_str().map(str::to_owned),
            dry_run: outcome.is_dry_run,
            outcome: failure.map_or(OK, |error| error.code().as_str()).to_owned(),
            message: failure.map(|error| truncate_with_ellipsis(error.message(Language::En), MAX_TEXT_CHARS)),
            message_zh: failure.map(|error| truncate_with_ellipsis(error.message(Language::Zh), MAX_TEXT_CHARS)),
            milliseconds: u64::try_from(duration.as_millis()).unwrap_or(u64::MAX),
            ..Self::for_attempt(context, Caller { actor, name: caller.name }, action)
        };
        // A sign-in request has no signature to identify its caller, so record the user who received the key pair.
        if is_sign_in && let Some(pair) = granted_key_pair(&body["Response"], credentials) {
            own.user_name = credentials.user_name(&pair.account, &pair.user);
            (own.account, own.user) = (pair.account.to_string(), pair.user.to_string());
            own.secret_id = pair.secret_id.to_string();
        }
        if let Some(parameters) = parameters {
            own.set_parameters(parameters);
        }
        let for_owner = role_owner.filter(|owner| *owner != own.account).map(|owner| {
            // Qualify the name with its account, or a name such as `root` could be mistaken for a user of the role's
            // account.
            let user_name =
                (!own.account.is_empty()).then(|| Actor::user(&own.account, &own.user, own.user_name.as_deref()).name);
            Self { account: owner.to_owned(), user_name, decided: None, ..own.clone() }
        });
        Some(own).filter(|own| !own.account.is_empty()).into_iter().chain(for_owner).collect()
    }

    /// Sets the parameters, shortened to the limit for the record's outcome. Each text and list is shortened separately,
    /// so that padding one parameter does not hide the others.
    pub(super) fn set_parameters(&mut self, parameters: &Value) {
        let is_import = parameters["ImportId"].is_u64();
        let limit = match (self.has_effect(), is_import) {
            (false, _) => MAX_REFUSED_PARAMETER_BYTES,
            (true, false) => MAX_PARAMETER_BYTES,
            (true, true) => MAX_IMPORT_PARAMETER_BYTES,
        };
        let fits = |value: &Value| value.to_string().len() <= limit;
        self.truncated = !fits(parameters);
        self.parameters = Some(if self.truncated {
            let mut attempts = [(4096, 64), (1024, 32), (256, 16), (64, 4), (24, 1)].into_iter();
            let fitting = attempts
                .find_map(|(characters, items)| Some(truncate_json(parameters, characters, items)).filter(fits));
            // The instance decides who may see the record.
            let instance = || parameters["InstanceId"].as_str().map(|id| truncate_with_ellipsis(id, 24));
            fitting.unwrap_or_else(|| serde_json::json!({ "InstanceId": instance() }))
        } else {
            parameters.clone()
        });
    }

    /// The record as JSON.
    pub(super) fn to_json_line(&self) -> String {
        serde_json::to_string(self).expect("a record has only string keys")
    }

    /// The ID of the instance that the request named or created, or of the one whose task it named.
    pub(crate) fn instance(&self) -> Option<&str> {
        self.parameter("InstanceId").or(self.created_instance.as_deref()).or(self.task_instance.as_deref())
    }

    /// The value of a text parameter.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.as_ref()?.get(name)?.as_str()
    }

    /// Records of earlier releases lack `dry_run`, but their outcome or parameters show a dry run that succeeded.
    pub(crate) fn is_dry_run(&self) -> bool {
        let request = cetcd_api::find(&self.action).zip(self.parameters.as_ref());
        let is_preview = request.is_some_and(|(action, parameters)| action.is_preview(parameters));

        self.dry_run || self.outcome == Code::DryRunOperation.as_str() || is_preview
    }

    /// Whether the request asked for a change, and was not a dry run or a sign-in. Every command on the host counts.
    pub(super) fn is_change(&self) -> bool {
        let action = cetcd_api::find(&self.action);
        let changes = action.is_none_or(|action| action.changes && action.product != Product::Sts);
        (changes && !self.is_dry_run()) || self.is_direct_write()
    }

    /// Whether root's credentials were requested for a change that bypasses the API.
    fn is_direct_write(&self) -> bool {
        let writes = [KeyCommand::Put, KeyCommand::Import, KeyCommand::Prune, KeyCommand::Delete];
        let parameters = self.parameters.as_ref().filter(|_| self.action == DescribeEtcdCredentials::INFO.name);
        parameters.is_some_and(|given| {
            writes.iter().any(|command| given["Purpose"] == command.as_str()) && given["PurposePreview"] != true
        })
    }

    /// Whether the request succeeded or may have, and was not a dry run.
    pub(crate) fn has_effect(&self) -> bool {
        [OK, UNKNOWN].contains(&self.outcome.as_str()) && !self.is_dry_run()
    }
}

/// The temporary key pair in a response.
fn granted_key_pair(response: &Value, credentials: &dyn Credentials) -> Option<Arc<KeyPair>> {
    let given = &response["Credentials"];
    credentials.find_temporary(given["TmpSecretId"].as_str()?, given["Token"].as_str()?)
}

/// The account of the role that a request asks for.
fn role_owner(parameters: &Value) -> Option<&str> {
    parameters["RoleArn"].as_str()?.strip_prefix("qcs::cam::uin/")?.split(':').next()
}

/// The first `characters` of `text`, followed by `…` if there are more.
pub(crate) fn truncate_with_ellipsis(text: &str, characters: usize) -> String {
    text.char_indices().nth(characters).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

fn truncate_json(value: &Value, characters: usize, items: usize) -> Value {
    let prune = |value| truncate_json(value, characters, items);
    match value {
        Value::String(text) => truncate_with_ellipsis(text, characters).into(),
        Value::Array(list) => list.iter().take(items).map(prune).collect(),
        Value::Object(fields) => {
            let given = fields.iter().filter(|(_, value)| !value.is_null());
            Value::Object(given.map(|(name, value)| (name.clone(), prune(value))).collect())
        }
        other => other.clone(),
    }
}
