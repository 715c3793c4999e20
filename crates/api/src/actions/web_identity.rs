//! People and jobs from an identity provider: their roles, signing in on the command line, and signing out.

use crate::structures::{Credentials, RemainingAccess, WebIdentityRole};

action! {
    /// Lists the roles, in all accounts, that trust the holder of an identity provider's token. If there are none, the
    /// server logs the token's claims. The request is not signed: clients send `Authorization: SKIP`.
    reads ListWebIdentityRoles in "identity" {
        product: Sts,
        access: Read on Caller,
        extension: true,
        errors: [AuthFailureTokenFailure, InvalidParameterValue, ResourceUnavailable],
        request: ListWebIdentityRolesRequest {
            /// Name of the identity provider in the server setting `identity.providers`. Default: the token's issuer.
            "ProviderId" provider_id: Option<String> => length(1, 64), example("company");
            /// A JWT from the provider, at most 16384 characters.
            "WebIdentityToken" web_identity_token: String => length(1, 16_384), sensitive(), example("eyJhbGciOiJSUzI1NiJ9.e30.c2ln");
        }
        response: ListWebIdentityRolesResponse {
            /// Name of the identity provider.
            "ProviderId" provider_id: String => example("company");
            /// Subject of the token.
            "Subject" subject: String => example("8f14e45f");
            /// Readable name in the token. Null if it has none.
            "LoginName" login_name: Option<String> => example("alice@example.com");
            /// The roles that AssumeRoleWithWebIdentity would grant, sorted by account and name.
            "Roles" roles: Vec<WebIdentityRole>;
        }
        example_request: r#"{"ProviderId":"company","WebIdentityToken":"eyJhbGciOiJSUzI1NiJ9.e30.c2ln"}"#,
        example_response: r#"{"Response":{"ProviderId":"company","Subject":"8f14e45f","LoginName":"alice@example.com","Roles":[],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Starts a sign-in that a person approves in a browser, as in RFC 8628. The server must have single sign-on. The
    /// request is not signed: clients send `Authorization: SKIP`.
    changes CreateDeviceSignIn in "identity" {
        product: Sts,
        access: Secret on Caller,
        extension: true,
        errors: [LimitExceeded, OperationDenied, ResourceInUse],
        request: CreateDeviceSignInRequest {}
        response: CreateDeviceSignInResponse {
            /// The secret to pass to RedeemDeviceSignIn.
            "DeviceCode" device_code: String => sensitive(), example("3f9c");
            /// The code that the person confirms on the console's page `/device`.
            "UserCode" user_code: String => example("BCDF-GHJK");
            /// Seconds until both codes expire.
            "ExpiresIn" expires_in: u64 => example("600");
            /// Seconds to wait between calls of RedeemDeviceSignIn.
            "Interval" interval: u64 => example("2");
        }
        example_request: "{}",
        example_response: r#"{"Response":{"DeviceCode":"3f9c","UserCode":"BCDF-GHJK","ExpiresIn":600,"Interval":2,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns a sign-in that waits for approval. The caller must have signed in through an identity provider.
    reads DescribeDeviceSignIn in "identity" {
        product: Sts,
        access: Read on Caller,
        extension: true,
        errors: [OperationDenied, ResourceNotFound],
        request: DescribeDeviceSignInRequest {
            /// The code that the device shows, at most 32 characters. Case, spaces and dashes are ignored.
            "UserCode" user_code: String => length(1, 32), example("BCDF-GHJK");
        }
        response: DescribeDeviceSignInResponse {
            /// The code as the device shows it.
            "UserCode" user_code: String => example("BCDF-GHJK");
            /// The address from which the sign-in was started.
            "SourceIp" source_ip: String => example("192.0.2.7");
            /// When the sign-in was started, as text in UTC.
            "CreatedAt" created_at: String => example("2026-12-24T10:00:00Z");
        }
        example_request: r#"{"UserCode":"BCDF-GHJK"}"#,
        example_response: r#"{"Response":{"UserCode":"BCDF-GHJK","SourceIp":"192.0.2.7","CreatedAt":"2026-12-24T10:00:00Z","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Approves or denies a sign-in. An approved device gets the caller's identity and role until the caller's own session
    /// expires. The caller must have signed in through an identity provider.
    changes ApproveDeviceSignIn in "identity" {
        product: Sts,
        access: Secret on Caller,
        extension: true,
        errors: [OperationDenied, ResourceNotFound],
        request: ApproveDeviceSignInRequest {
            /// The code that the device shows, at most 32 characters. Case, spaces and dashes are ignored.
            "UserCode" user_code: String => length(1, 32), example("BCDF-GHJK");
            /// True to approve the sign-in, or false to deny it.
            "Approve" approve: bool => example("true");
        }
        response: ApproveDeviceSignInResponse {}
        example_request: r#"{"UserCode":"BCDF-GHJK","Approve":true}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns the temporary credentials of an approved sign-in, once. Fails if the sign-in was denied or has expired. The
    /// request is not signed: clients send `Authorization: SKIP`.
    changes RedeemDeviceSignIn in "identity" {
        product: Sts,
        access: Secret on Caller,
        extension: true,
        errors: [AuthFailureTokenFailure, OperationDenied],
        request: RedeemDeviceSignInRequest {
            /// The secret from CreateDeviceSignIn, at most 128 characters.
            "DeviceCode" device_code: String => length(1, 128), sensitive(), example("3f9c");
        }
        response: RedeemDeviceSignInResponse {
            /// The temporary key pair and its token. Null while the sign-in waits for approval.
            "Credentials" credentials: Option<Credentials>;
        }
        example_request: r#"{"DeviceCode":"3f9c"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Ends all sessions that a person or job from an identity provider has in this account, and refuses the tokens that
    /// the provider has issued to them so far. The response lists their other credentials, which keep working.
    changes SignOutWebIdentity in "role" {
        product: Cam,
        access: Write on Account,
        extension: true,
        errors: [InvalidParameterValue, ResourceInUse, ResourceNotFound],
        request: SignOutWebIdentityRequest {
            /// A readable name, a subject, or `oidc/PROVIDER/SUBJECT` as in the audit log. At most 1024 characters.
            "Name" name: String => length(1, 1024), example("alice@example.com");
        }
        response: SignOutWebIdentityResponse {
            /// The identity that was signed out, as `PROVIDER/SUBJECT`.
            "Login" login: String => example("company/8f14e45f");
            /// Its most recent readable name. Null if none is known.
            "LoginName" login_name: Option<String> => example("alice@example.com");
            /// Whether the account has a record of a sign-in by this identity.
            "Known" known: bool => example("true");
            /// Certificates, key pairs, passwords and shares that still work, at most 200. Null if they could not be read.
            "RemainingAccess" remaining_access: Option<Vec<RemainingAccess>>;
            /// Number of such entries, including those that are not listed because of the limit or the caller's permissions.
            "RemainingAccessCount" remaining_access_count: Option<u64> => example("0");
        }
        example_request: r#"{"Name":"alice@example.com"}"#,
        example_response: r#"{"Response":{"Login":"company/8f14e45f","Known":true,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
