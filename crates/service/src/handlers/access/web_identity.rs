//! Exchanges an identity provider's token for a role.

use std::sync::Arc;

use cetcd_api::{
    Code, Error, Text,
    actions::{
        AssumeRoleWithWebIdentity, AssumeRoleWithWebIdentityRequest, AssumeRoleWithWebIdentityResponse,
        ListWebIdentityRoles, ListWebIdentityRolesRequest, ListWebIdentityRolesResponse,
    },
    refusal,
    structures::WebIdentityRole,
};
use cetcd_identity::LoginClaims;
use cetcd_oidc::Claims;

use super::{
    sts::{TIME_FORMAT, malformed_arn, no_such_role, session_too_long},
    to_api_error,
};
use crate::accounts::{
    grant::Grant,
    people::Person,
    roles::{self, RoleRef},
    session::Role,
    users,
};
use crate::{Context, Handler, Service};

/// A verified token.
struct VerifiedToken {
    provider: String,
    claims: Claims,
}

impl VerifiedToken {
    fn login(&self) -> LoginClaims<'_> {
        let Claims { issuer, subject, audiences, profile, .. } = &self.claims;
        LoginClaims {
            provider: &self.provider,
            issuer,
            subject,
            audiences,
            groups: profile.groups.as_deref(),
            email: profile.email.as_deref(),
            domain: profile.domain.as_deref(),
        }
    }

    fn login_id(&self) -> String {
        format!("{}/{}", self.provider, self.claims.subject)
    }

    /// Logs the claims for the administrator. `Debug` escapes the provider's texts.
    fn log_refusal(&self, role: Option<&str>) {
        let Claims { subject, profile, present, .. } = &self.claims;
        tracing::warn!(
            provider = self.provider,
            ?role,
            ?subject,
            name = ?profile.name,
            groups = ?profile.groups,
            verified_email = ?profile.email,
            domain = ?profile.domain,
            claims = ?present,
            "refused a sign-in: no trust policy allows these claims"
        );
    }
}

impl Handler<ListWebIdentityRoles> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: ListWebIdentityRolesRequest,
    ) -> Result<ListWebIdentityRolesResponse, Error> {
        let provider = match request.provider_id {
            Some(provider) => provider,
            None => self.logins.provider_of(&request.web_identity_token).map_err(token_verification_error)?,
        };
        let holder = self.verify_identity_token(context, provider, request.web_identity_token).await?;

        let mut offered = Vec::new();
        let mut is_signed_out = false;
        for account in users::list_accounts(self.account_store()).await.map_err(to_api_error)? {
            let sign_out = self.accounts.last_sign_out(&account.account, &holder.login_id());
            if sign_out.is_some_and(|sign_out| sign_out.refuses_token(holder.claims.issued_at)) {
                is_signed_out = true;
            } else if account.enabled {
                let mut all = roles::list(self.account_store(), &account.account).await.map_err(to_api_error)?;
                all.retain(|role| role.trusts_login(&holder.login(), &context.condition_facts()));
                offered.extend(all.into_iter().map(|role| WebIdentityRole {
                    role_arn: format!("qcs::cam::uin/{}:roleName/{}", account.account, role.name),
                    role_name: role.name,
                    account_id: account.account.clone(),
                    account_name: account.name.clone(),
                    description: role.description,
                }));
            }
        }
        offered.sort_by(|one, other| one.role_arn.cmp(&other.role_arn));

        if offered.is_empty() {
            if is_signed_out {
                return Err(signed_out_error());
            }
            holder.log_refusal(None);
        }
        Ok(ListWebIdentityRolesResponse {
            login_name: holder.claims.profile.name,
            provider_id: holder.provider,
            subject: holder.claims.subject,
            roles: offered,
        })
    }
}

impl Handler<AssumeRoleWithWebIdentity> for Service {
    /// The token alone identifies the caller, even if the request is signed.
    async fn handle(
        &self,
        context: &Context,
        request: AssumeRoleWithWebIdentityRequest,
    ) -> Result<AssumeRoleWithWebIdentityResponse, Error> {
        let arn = &request.role_arn;
        let (account, which) = RoleRef::from_arn(arn).ok_or_else(|| malformed_arn(arn))?;
        let holder = self.verify_identity_token(context, request.provider_id, request.web_identity_token).await?;
        let issued_at = holder.claims.issued_at;

        let found = self.find_role(account, &which).await?;
        let Some(role) = found.filter(|role| role.trusts_login(&holder.login(), &context.condition_facts())) else {
            holder.log_refusal(Some(arn));
            return Err(no_such_role(arn));
        };
        let login = holder.login_id();
        let sign_out = self.accounts.last_sign_out(account, &login);
        if sign_out.is_some_and(|sign_out| sign_out.refuses_token(issued_at)) {
            return Err(signed_out_error());
        }

        let wanted = request.duration_seconds.and_then(|seconds| u64::try_from(seconds).ok());
        let seconds = wanted.unwrap_or(role.session_seconds);
        if seconds > role.session_seconds {
            return Err(session_too_long(seconds, role.session_seconds));
        }

        let Claims { subject, issuer, .. } = &holder.claims;
        tracing::info!(role = arn, subject, issuer, "assuming a role with an OIDC token");
        let login_name = holder.claims.profile.name.clone();
        let note = |person: &mut Person| person.note_sign_in(login_name.as_deref(), issued_at, context.now);
        self.update_person(account, &login, note).await;

        let role = Role {
            account: account.to_owned(),
            id: role.id,
            grant: Some(Grant::for_login(&holder.login(), &role.trust, context)),
            login: Some(login),
            login_name,
            last_sign_out: sign_out.map(|sign_out| sign_out.id),
        };
        let anonymous = Context { secret_id: "".into(), ..context.clone() };
        let (credentials, expires) =
            self.issue_session(&anonymous, request.role_session_name, Some(role), None, seconds);
        Ok(AssumeRoleWithWebIdentityResponse {
            expired_time: u64::try_from(expires.as_second()).unwrap_or_default(),
            expiration: expires.strftime(TIME_FORMAT).to_string(),
            credentials,
        })
    }
}

impl Service {
    async fn verify_identity_token(
        &self,
        context: &Context,
        provider: String,
        token: String,
    ) -> Result<VerifiedToken, Error> {
        let logins = Arc::clone(&self.logins);
        let now = context.now;
        let verify = move || logins.verify(&provider, &token, now).map(|claims| VerifiedToken { provider, claims });
        cetcd_driver::spawn_blocking(verify).await.map_err(|_| Error::internal())?.map_err(token_verification_error)
    }
}

fn signed_out_error() -> Error {
    refusal!(
        AuthFailureTokenFailure,
        "An administrator signed this identity out, and the token's issue time (`iat`) is not later than that. Sign in at the identity provider again.",
        "管理员已强制该身份退出登录，而此令牌的签发时间（`iat`）不晚于退出时间。请在身份提供商处重新登录。"
    )
}

/// The error for a token that cannot be verified.
fn token_verification_error(error: cetcd_oidc::Error) -> Error {
    use cetcd_oidc::Error as Failed;
    let (code, zh) = match &error {
        Failed::UnknownProvider(name) => (
            Code::InvalidParameterValue,
            format!("身份提供商 `{name}` 未配置，请使用服务配置 `identity.providers` 中的名称"),
        ),
        Failed::Unreachable { url, .. } => {
            tracing::warn!(%error, "cannot verify an OIDC token");
            (Code::ResourceUnavailable, format!("无法从 {url} 读取身份提供商的配置或密钥，请稍后重试"))
        }
        Failed::Refused(reason) | Failed::Exchange(reason) => {
            (Code::AuthFailureTokenFailure, format!("身份提供商的 token 被拒绝：{reason}"))
        }
    };
    let text = error.to_string();
    let mut letters = text.chars();
    let first = letters.next().map_or_default(|first| first.to_uppercase().to_string());
    Error::new(code, Text::new(format!("{first}{}.", letters.as_str()), format!("{zh}。")))
}
