//! Temporary key pairs, which have a part of their user's permissions, or those of a role.
//!
//! They are not stored. The token that a client sends with each request contains the whole session, sealed for its
//! SecretId. A session ends when it expires, when its holder ends it, or when its user, its role or the key pair that
//! requested it is gone. A role's session also ends when the role no longer trusts whoever assumed it.

use std::borrow::Cow;
use std::sync::Arc;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use cetcd_api::structures::Credentials;
use cetcd_core::Entropy;
use cetcd_identity::{NamedPolicy, Policy};
use cetcd_store::seal::Sealer;
use jiff::Timestamp;
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::KeyPair;
use super::grant::Grant;
use super::keys;

/// The session of a temporary key pair.
#[derive(Debug)]
pub struct Session {
    /// The SecretId of its own key pair.
    pub secret_id: Arc<str>,
    /// The session name, which the caller chose.
    pub name: String,
    /// The SecretId of the key pair that requested it. `None` if it was requested with an OIDC token.
    pub issuer: Option<Arc<str>>,
    /// The assumed role. `None` if the session has the user's own permissions.
    pub role: Option<Role>,
    /// The session policy, if one was given. It limits the permissions.
    pub policy: Option<Arc<NamedPolicy>>,
    /// When it expires.
    pub expires: Timestamp,
}

/// A role, as a token names it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Role {
    /// The account that it belongs to.
    pub account: String,
    /// Its ID.
    pub id: u64,
    /// Who assumed the role, and from where. Absent in tokens of earlier releases.
    #[serde(default)]
    pub grant: Option<Grant>,
    /// `PROVIDER/SUBJECT` of the OIDC token that assumed it, for the audit log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<String>,
    /// The readable name in that token, such as an email address. It may change and need not be unique.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_name: Option<String>,
    /// The ID of that login's last sign-out before the session began. Another sign-out ends the session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_sign_out: Option<u64>,
}

/// The key by which per-user limits count a caller. For a role's session, `user` is not enough: it consists only of the
/// role and a session name that the caller chose, and all people in the console share that name.
pub(crate) fn limit_key<'a>(user: &'a str, session: Option<&Session>) -> Cow<'a, str> {
    let Some(Session { role: Some(role), issuer, .. }) = session else { return user.into() };
    match &role.login {
        Some(login) => format!("oidc/{login}").into(),
        None => format!("{}/{user}", issuer.as_deref().unwrap_or_default()).into(),
    }
}

/// The parameters of a new temporary key pair.
#[derive(Debug, Clone)]
pub struct SessionParams {
    /// The session name, which the caller chose.
    pub name: String,
    /// The role to assume. `None` for the user's own permissions.
    pub role: Option<Role>,
    /// The session policy, as JSON. It limits the permissions.
    pub policy: Option<String>,
    /// When it expires.
    pub expires: Timestamp,
}

/// A new temporary key pair.
#[derive(Debug)]
pub struct NewSession {
    /// The public half.
    pub secret_id: String,
    /// The secret half.
    pub secret_key: SecretString,
    /// The token that must accompany every request signed with this key pair.
    pub token: SecretString,
}

impl From<NewSession> for Credentials {
    fn from(new: NewSession) -> Self {
        Self {
            token: new.token.expose_secret().to_owned(),
            tmp_secret_id: new.secret_id,
            tmp_secret_key: new.secret_key.expose_secret().to_owned(),
        }
    }
}

/// The content of a token.
#[derive(Serialize, Deserialize)]
struct Content<'a> {
    secret_key: Cow<'a, str>,
    issuer: Option<String>,
    name: String,
    role: Option<Role>,
    policy: Option<String>,
    expires: Timestamp,
}

/// The context that a token is sealed with, which makes it useless with another SecretId.
fn sealing_context(secret_id: &str) -> String {
    format!("auth/sessions/{secret_id}")
}

/// Issues a temporary key pair for the owner of the key pair `issuer`. Without an issuer, `wanted` must name a role.
pub fn issue(sealer: &Sealer, entropy: &dyn Entropy, issuer: Option<&str>, wanted: SessionParams) -> NewSession {
    let SessionParams { name, role, policy, expires } = wanted;
    let (secret_id, secret_key) = keys::random_id_and_secret(entropy);
    let content = Content {
        secret_key: secret_key.expose_secret().into(),
        issuer: issuer.map(str::to_owned),
        name,
        role,
        policy,
        expires,
    };
    let content = serde_json::to_vec(&content).map(Zeroizing::new).expect("texts and a time are JSON");
    let token = URL_SAFE_NO_PAD.encode(sealer.seal(&sealing_context(&secret_id), &content));
    NewSession { secret_id, secret_key, token: token.into() }
}

/// Opens a token and returns its temporary key pair. `find` looks up the key pair that requested it.
pub(super) fn open_token(
    sealer: &Sealer,
    secret_id: &str,
    token: &str,
    find: impl FnOnce(&str) -> Option<Arc<KeyPair>>,
) -> Option<KeyPair> {
    let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
    let content = sealer.open(&sealing_context(secret_id), &bytes).ok()?;
    let Content { secret_key, issuer, name, role, policy, expires } = serde_json::from_slice(&content).ok()?;
    let issuer = match issuer {
        Some(issuer) => Some(find(&issuer)?),
        None => None,
    };
    let policy =
        policy.map(|policy| Arc::new(NamedPolicy::new(format!("session {name}"), Policy::parse(&policy).ok())));
    let (account, user) = match (&role, &issuer) {
        (Some(role), _) => (role.account.as_str().into(), format!("{}:{name}", role.id).into()),
        (None, Some(issuer)) => (Arc::clone(&issuer.account), Arc::clone(&issuer.user)),
        (None, None) => return None,
    };
    let enabled = issuer.as_ref().is_none_or(|issuer| issuer.enabled);
    let issuer = issuer.map(|issuer| Arc::clone(&issuer.secret_id));
    Some(KeyPair {
        secret_id: secret_id.into(),
        secret_key: SecretString::from(secret_key.into_owned()),
        account,
        user,
        enabled,
        session: Some(Arc::new(Session { secret_id: secret_id.into(), name, issuer, role, policy, expires })),
    })
}
