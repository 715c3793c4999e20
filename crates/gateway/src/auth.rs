//! Authentication: verifies a request's signature and finds the key pair that made it.

use std::sync::Arc;

use cetcd_api::{Code, Error, Product, Text, refusal, text};
use cetcd_service::{Credentials, KeyPair};
use cetcd_signature::{Error as SignatureError, HostCandidates, KeyCache, check_time, tc3, v1};
use http::HeaderMap;
use http::header::{AUTHORIZATION, HOST};
use http::request::Parts;
use jiff::Timestamp;
use secrecy::ExposeSecret;

use crate::common::{CommonParameters, header};

struct HeaderValues<'a>(&'a HeaderMap);

impl tc3::Headers for HeaderValues<'_> {
    fn value(&self, name: &str) -> Option<&[u8]> {
        self.0.get(name).map(http::HeaderValue::as_bytes)
    }
}

/// The host that the client may have signed: the Host header, or `:authority` in HTTP/2.
pub(crate) fn raw_host(parts: &Parts) -> &str {
    match header(parts, HOST) {
        "" => parts.uri.authority().map_or_default(http::uri::Authority::as_str),
        host => host,
    }
}

/// The actions whose requests may be unsigned, because they sign the caller in.
const LOGIN_ACTIONS: [&str; 5] = [
    "AssumeRoleWithWebIdentity",
    "CreateDeviceSignIn",
    "ListWebIdentityRoles",
    "RedeemDeviceSignIn",
    "RedeemSignInCode",
];

/// Whether a request is a login, which is accepted without a signature.
pub(crate) fn is_login(parts: &Parts, common: &CommonParameters<'_>) -> bool {
    LOGIN_ACTIONS.contains(&&*common.action) && header(parts, AUTHORIZATION).trim().eq_ignore_ascii_case("SKIP")
}

/// Checks the signature of a request, with its format, timestamp, scope, key and token. `now` is in Unix seconds.
pub(crate) fn authenticate(
    parts: &Parts,
    body: &[u8],
    common: &CommonParameters<'_>,
    service_domains: &[String],
    credentials: &dyn Credentials,
    keys: &KeyCache,
    now: i64,
) -> Result<Arc<KeyPair>, Error> {
    let host = raw_host(parts);
    let hosts = HostCandidates::new(host, service_domains).with_path(parts.uri.path());
    let unproven = |error| match error {
        SignatureError::Mismatch if hosts.is_unknown_name() => Error::wrong_signature_for_host(host),
        error => to_api_error(error),
    };
    let pair = if let Some(v1) = &common.v1 {
        check_time(common.timestamp, now).map_err(to_api_error)?;
        let pair = find_key_pair(credentials, &v1.secret_id, &common.token)?;
        v1::verify(parts.method.as_str(), &hosts, &v1.pairs, pair.secret_key.expose_secret()).map_err(unproven)?;
        pair
    } else {
        let authorization = tc3::parse_authorization(header(parts, AUTHORIZATION)).map_err(to_api_error)?;
        check_time(common.timestamp, now).map_err(to_api_error)?;
        authorization
            .check_scope(common.timestamp, &hosts, common.product().unwrap_or(Product::Cetcd).name())
            .map_err(to_api_error)?;
        let pair = find_key_pair(credentials, authorization.secret_id, &common.token)?;
        let request = tc3::Request {
            method: parts.method.as_str(),
            query: parts.uri.query().unwrap_or_default(),
            headers: HeaderValues(&parts.headers),
            hosts,
            body,
            timestamp: common.timestamp,
        };
        tc3::verify_signature(&request, &authorization, pair.secret_key.expose_secret(), keys).map_err(unproven)?;
        pair
    };
    if pair.session.as_ref().is_some_and(|session| session.expires.as_second() <= now) {
        return Err(refusal!(
            AuthFailureTokenFailure,
            "The temporary credentials have expired. Sign in again, or request new ones with GetFederationToken or AssumeRole.",
            "临时密钥已过期。请重新登录，或通过 GetFederationToken 或 AssumeRole 重新获取。"
        ));
    }
    let instant = || Timestamp::from_second(now).unwrap_or(Timestamp::MAX);
    if pair.session.as_ref().is_some_and(|session| !credentials.is_trusted(session, instant())) {
        return Err(refusal!(
            AuthFailureTokenFailure,
            "The temporary credentials are no longer valid, because their session was signed out or the role's trust policy no longer allows it. Sign in again, or ask the role's owner for access.",
            "该会话已退出登录，或角色的信任策略已不再允许该会话，临时密钥已失效。请重新登录，或向角色的所有者申请权限。"
        ));
    }
    if pair.session.is_none() && !common.token.is_empty() {
        return Err(refusal!(
            AuthFailureTokenFailure,
            "This SecretId belongs to a long-term key pair. Send the request without a `Token`.",
            "该 SecretId 是长期密钥，请求中请勿携带 `Token`。"
        ));
    }
    // Checked after the signature, so that only the key's holder learns that it is disabled.
    if !pair.enabled {
        return Err(refusal!(
            AuthFailureSecretIdNotFound,
            "The SecretId is disabled. Enable it, or use another key.",
            "该 SecretId 已被禁用，请启用后重试或使用其他密钥。"
        ));
    }
    Ok(pair)
}

/// Finds the key pair with this SecretId: a stored one, or the temporary one that belongs to the token.
fn find_key_pair(credentials: &dyn Credentials, secret_id: &str, token: &str) -> Result<Arc<KeyPair>, Error> {
    match credentials.find(secret_id) {
        Some(pair) => Ok(pair),
        None if !secret_id.is_empty() && secret_id.bytes().all(|byte| byte.is_ascii_digit()) => Err(refusal!(
            AuthFailureInvalidSecretId,
            "The SecretId is a number, like a user or account ID. Use the SecretId of a key pair, which starts with `AKID`.",
            "该 SecretId 是纯数字，可能是用户或账号 ID。请使用密钥的 SecretId，它以 `AKID` 开头。"
        )),
        None if token.is_empty() => Err(Error::secret_id_not_found()),
        None => {
            credentials.find_temporary(secret_id, token).ok_or_else(|| Error::from_code(Code::AuthFailureTokenFailure))
        }
    }
}

/// The public code and text of a signature error.
fn to_api_error(error: SignatureError) -> Error {
    let nonconforming = |problem: Text| {
        Error::invalid_authorization(text!(
            [problem],
            "The request `Authorization` header does not conform to tencentcloud standards: {problem}",
            "请求头部的 `Authorization` 不符合标准：{problem}"
        ))
    };
    match error {
        SignatureError::Unsigned => nonconforming(text!(
            "`SKIP` leaves the request unsigned, and unsigned requests are not accepted.",
            "`SKIP` 表示请求未签名，不接受未签名的请求。"
        )),
        SignatureError::MalformedAuthorization { part } => {
            nonconforming(text!("`{part}` is missing or not valid.", "`{part}` 缺失或不正确。"))
        }
        SignatureError::ScopeService { .. } => Error::wrong_scope_service(),
        SignatureError::ScopeDate { .. } => nonconforming(text!(
            "`Date` in Credential is not the UTC date of `X-TC-Timestamp`.",
            "Credential 中的 `Date` 与 `X-TC-Timestamp` 的 UTC 日期不一致。"
        )),
        SignatureError::Expired { now } => Error::signature_expired(now),
        SignatureError::Mismatch => Error::wrong_signature(),
    }
}
