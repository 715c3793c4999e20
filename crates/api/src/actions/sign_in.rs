//! Signing in to the console with a link, and signing out.

use crate::structures::Credentials;

action! {
    /// Issues a code that signs the caller in to the console. The code works once and expires after a minute. The caller
    /// needs a long-term key pair, and must not be denied `sts:GetFederationToken`.
    changes CreateSignInCode in "identity" {
        product: Sts,
        access: Secret on Caller,
        extension: true,
        errors: [OperationDenied],
        request: CreateSignInCodeRequest {}
        response: CreateSignInCodeResponse {
            /// The code to pass to RedeemSignInCode.
            "SignInCode" sign_in_code: String => sensitive(), example("3f9c");
            /// When the code expires, as text in UTC.
            "Expiration" expiration: String => example("2026-12-24T10:00:00Z");
        }
        example_request: "{}",
        example_response: r#"{"Response":{"SignInCode":"3f9c","Expiration":"2026-12-24T10:00:00Z","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Exchanges a sign-in code for temporary credentials. They last 12 hours and have the permissions of the user who
    /// created the code. The request is not signed: clients send `Authorization: SKIP`.
    changes RedeemSignInCode in "identity" {
        product: Sts,
        access: Secret on Caller,
        extension: true,
        errors: [AuthFailureTokenFailure],
        request: RedeemSignInCodeRequest {
            /// A code from CreateSignInCode, at most 1024 characters.
            "SignInCode" sign_in_code: String => length(1, 1024), sensitive(), example("3f9c");
        }
        response: RedeemSignInCodeResponse {
            /// The temporary key pair and its token.
            "Credentials" credentials: Credentials;
            /// When the credentials expire, as text in UTC.
            "Expiration" expiration: String => example("2026-12-24T10:00:00Z");
        }
        example_request: r#"{"SignInCode":"3f9c"}"#,
        example_response: r#"{"Response":{"Credentials":{"Token":"3f9c","TmpSecretId":"AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE","TmpSecretKey":"Gu5t9xGARNpq86cd98joQYCN3EXAMPLE"},"Expiration":"2026-12-24T10:00:00Z","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Ends the session of the temporary key pair that signs this request. Later requests with that key pair are refused.
    /// Other sessions of the same user continue. It needs no permission, and is refused for a long-term key pair.
    changes EndCallerSession in "identity" {
        product: Sts,
        access: Write on Caller,
        extension: true,
        errors: [LimitExceeded, OperationDenied],
        request: EndCallerSessionRequest {}
        response: EndCallerSessionResponse {}
        example_request: "{}",
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
