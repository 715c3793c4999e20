//! The codes in the links that `cetcd console` prints, and the end of a session.
//!
//! A code is its creator's SecretId and an expiry time, sealed. The code itself is not stored. Its first use is
//! recorded, so that no replica accepts it again.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use cetcd_api::{
    Action, Error,
    actions::{
        CreateSignInCode, CreateSignInCodeRequest, CreateSignInCodeResponse, EndCallerSession, EndCallerSessionRequest,
        EndCallerSessionResponse, GetFederationToken, RedeemSignInCode, RedeemSignInCodeRequest,
        RedeemSignInCodeResponse,
    },
    refusal,
};
use cetcd_store::{Compare, Txn};
use jiff::SignedDuration;
use sha2::{Digest, Sha256};

use super::sts::require_long_term_key;
use crate::{
    Context, Credentials as _, Handler, Service, accounts::ended, changes::commit::store_error,
    handlers::lookup::format_api_time,
};

const SEALING_CONTEXT: &str = "auth/sign-in-code";
const USED_PREFIX: &str = "control/used-sign-in-codes/";
const CODE_LIFETIME_SECS: i64 = 60;
const SESSION_LIFETIME_SECS: u64 = 12 * 3600;
/// How long a used code is remembered. This exceeds a code's lifetime, because the clocks of replicas may differ.
const USED_CODE_TTL: Duration = Duration::from_mins(15);

impl Handler<CreateSignInCode> for Service {
    async fn handle(
        &self,
        context: &Context,
        _request: CreateSignInCodeRequest,
    ) -> Result<CreateSignInCodeResponse, Error> {
        require_long_term_key(context)?;
        context.require_admitted(GetFederationToken::INFO)?;
        let expires = context.now + SignedDuration::from_secs(CODE_LIFETIME_SECS);
        let payload = [expires.as_second().to_be_bytes().as_slice(), context.secret_id.as_bytes()].concat();
        let sign_in_code = URL_SAFE_NO_PAD.encode(self.sealer.seal(SEALING_CONTEXT, &payload));
        Ok(CreateSignInCodeResponse { sign_in_code, expiration: format_api_time(expires) })
    }
}

impl Handler<RedeemSignInCode> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: RedeemSignInCodeRequest,
    ) -> Result<RedeemSignInCodeResponse, Error> {
        let sealed = URL_SAFE_NO_PAD.decode(&request.sign_in_code).map_err(|_| invalid_code_error())?;
        let payload = self.sealer.open(SEALING_CONTEXT, &sealed).map_err(|_| invalid_code_error())?;
        let (expires, issuer) = payload.split_first_chunk::<8>().ok_or_else(invalid_code_error)?;
        // The upper bound keeps a clock that was set back from prolonging a code.
        let remaining = i64::from_be_bytes(*expires).saturating_sub(context.now.as_second());
        if !(1..=2 * CODE_LIFETIME_SECS).contains(&remaining) {
            return Err(invalid_code_error());
        }
        let issuer = self.accounts.find(&String::from_utf8_lossy(issuer));
        let issuer = issuer.filter(|pair| pair.enabled).ok_or_else(invalid_code_error)?;
        if !self.claim_sign_in_code(&sealed).await.map_err(|error| store_error("record a sign-in", &error))? {
            return Err(invalid_code_error());
        }
        let creator = Context { secret_id: issuer.secret_id.clone(), ..context.clone() };
        let (credentials, expires) =
            self.issue_session(&creator, "console".to_owned(), None, None, SESSION_LIFETIME_SECS);
        Ok(RedeemSignInCodeResponse { credentials, expiration: format_api_time(expires) })
    }
}

impl Handler<EndCallerSession> for Service {
    async fn handle(
        &self,
        context: &Context,
        _request: EndCallerSessionRequest,
    ) -> Result<EndCallerSessionResponse, Error> {
        let Some(session) = context.access.session() else {
            return Err(refusal!(
                OperationDenied,
                "A long-term key pair has no session to end. To stop it from working, disable it with UpdateAccessKey.",
                "长期密钥没有可结束的会话。如需使其失效，请通过 UpdateAccessKey 将其禁用。"
            ));
        };
        let outcome = ended::end(self.account_store(), session, context.now).await;
        if !self.refresh_accounts_after(outcome).await? {
            return Err(refusal!(
                LimitExceeded,
                "Too many sessions of this caller were ended recently. To end all of them, disable the key pair that requested them, or run `cetcd access user sign-out` for a person from an identity provider.",
                "该调用者近期结束的会话过多。如需结束其全部会话，请禁用申请这些会话的密钥；对于来自身份提供商的人员，请执行 `cetcd access user sign-out`。"
            ));
        }
        Ok(EndCallerSessionResponse {})
    }
}

impl Service {
    async fn claim_sign_in_code(&self, code: &[u8]) -> cetcd_store::Result<bool> {
        let key = format!("{USED_PREFIX}{}", hex::encode(Sha256::digest(code)));
        let lease = self.account_store().grant(USED_CODE_TTL).await?;
        let txn = Txn::new().when(Compare::absent(&key)).put_with_lease(&key, "", lease);
        Ok(self.account_store().txn(txn).await?.succeeded)
    }
}

fn invalid_code_error() -> Error {
    refusal!(
        AuthFailureTokenFailure,
        "This sign-in link has expired, was already used or is incomplete. Run `cetcd console` to get a new one.",
        "此登录链接已过期、已被使用或不完整。请执行 `cetcd console` 获取新链接。"
    )
}
