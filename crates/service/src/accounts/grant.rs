//! The facts on which a role was assumed. The session's token carries them, so that each request can be checked against the
//! role's current trust policy.

use std::net::IpAddr;

use cetcd_identity::{Facts, Login, Trust};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Context;

/// Who assumed a role, and from where.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    principal: Principal,
    ip: IpAddr,
    region: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum Principal {
    User { account: String, user: String },
    Login { provider: String, issuer: String, subject: String, audiences: Vec<String> },
}

impl Grant {
    /// The grant to the user who signed the request.
    pub(crate) fn to_caller(context: &Context) -> Self {
        Self::new(Principal::User { account: context.account.to_string(), user: context.user.to_string() }, context)
    }

    /// The grant to the holder of an OIDC token.
    pub(crate) fn to_login(login: &Login<'_>, context: &Context) -> Self {
        let principal = Principal::Login {
            provider: login.provider.to_owned(),
            issuer: login.issuer.to_owned(),
            subject: login.subject.to_owned(),
            audiences: login.audiences.to_vec(),
        };
        Self::new(principal, context)
    }

    fn new(principal: Principal, context: &Context) -> Self {
        Self { principal, ip: context.source_ip, region: context.region.to_string() }
    }

    /// Whether the trust policy `trust` would allow the same request for the role at `now`. The address and the region are
    /// those of that request, because the session may be used elsewhere.
    pub(super) fn is_allowed_by(&self, trust: &str, now: Timestamp) -> bool {
        let facts = Facts { ip: self.ip, now, region: &self.region };
        Trust::parse(trust).is_ok_and(|trust| match &self.principal {
            Principal::User { account, user } => trust.trusts(account, user, &facts),
            Principal::Login { provider, issuer, subject, audiences } => {
                trust.trusts_login(&Login { provider, issuer, subject, audiences }, &facts)
            }
        })
    }
}
