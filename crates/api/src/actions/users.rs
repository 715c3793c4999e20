//! CAM actions for sub-users and their key pairs, and STS actions for the caller's identity and temporary key pairs.

use crate::structures::{AccessKey, AccessKeyDetail, Credentials, RemainingAccess, SecretIdLastUsed, SubAccountInfo};

action! {
    /// Creates a sub-user. The user has no permissions until a policy is attached to it.
    changes AddUser in "user" {
        product: Cam,
        access: Write on Account,
        effects: [CREATES_KEY_PAIR by ["UseApi"]],
        errors: [LimitExceeded, ResourceInUse],
        request: AddUserRequest {
            /// Name of the user, 1 to 64 characters. Must be unique in the account.
            "Name" name: String => length(1, 64), example("ci");
            /// A note about the user, at most 256 characters.
            "Remark" remark: Option<String> => length(0, 256), example("deploys");
            /// Must be 0. The console does not support password sign-in and uses key pairs instead.
            "ConsoleLogin" console_login: Option<u64> => one_of(&[0]), example("0");
            /// Must be 0, because users have no password.
            "NeedResetPassword" need_reset_password: Option<u64> => one_of(&[0]), example("0");
            /// Set to 1 to also create a key pair for the user.
            "UseApi" use_api: Option<u64> => one_of(&[0, 1]), example("1");
        }
        response: AddUserResponse {
            /// Numeric ID of the user.
            "Uin" uin: u64 => example("100000000011");
            /// Name of the user.
            "Name" name: String => example("ci");
            /// SecretId of the new key pair. Null if no key pair was created.
            "SecretId" secret_id: Option<String> => example("AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE");
            /// SecretKey of the new key pair. It is returned only this once.
            "SecretKey" secret_key: Option<String> => sensitive(), example("Gu5t9xGARNpq86cd98joQYCN3EXAMPLE");
            /// Same value as Uin.
            "Uid" uid: u64 => example("100000000011");
        }
        example_request: r#"{"Name":"ci","UseApi":1}"#,
        example_response: r#"{"Response":{"Uin":100000000011,"Name":"ci","SecretId":"AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE","SecretKey":"Gu5t9xGARNpq86cd98joQYCN3EXAMPLE","Uid":100000000011,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Deletes a sub-user and its key pairs. The key pairs stop working immediately. Client certificates and snapshot
    /// shares that the user granted keep working, and the response lists them.
    changes DeleteUser in "user" {
        product: Cam,
        access: Destroy on Account,
        errors: [ResourceInUse, ResourceNotFound],
        request: DeleteUserRequest {
            /// Name of the user.
            "Name" name: String => length(1, 64), example("ci");
            /// Set to 1 to delete a user that still has key pairs. Otherwise such a request is refused.
            "Force" force: Option<u64> => one_of(&[0, 1]), example("1");
        }
        response: DeleteUserResponse {
            /// Client certificates and snapshot shares that the user granted and that still work, at most 200. Null if
            /// they could not be read. This field is a cetcd extension.
            "RemainingAccess" remaining_access: Option<Vec<RemainingAccess>>;
            /// Number of such certificates and shares, including those that are not listed because of the limit or the
            /// caller's permissions. This field is a cetcd extension.
            "RemainingAccessCount" remaining_access_count: Option<u64> => example("0");
        }
        example_request: r#"{"Name":"ci","Force":1}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns a sub-user.
    reads GetUser in "user" {
        product: Cam,
        access: Read on Account,
        errors: [ResourceNotFound],
        request: GetUserRequest {
            /// Name of the user.
            "Name" name: String => length(1, 64), example("ci");
        }
        response: GetUserResponse {
            /// Numeric ID of the user.
            "Uin" uin: u64 => example("100000000011");
            /// Name of the user.
            "Name" name: String => example("ci");
            /// Same value as Uin.
            "Uid" uid: u64 => example("100000000011");
            /// A note about the user.
            "Remark" remark: String => example("");
            /// Always 0. The console does not support password sign-in and uses key pairs instead.
            "ConsoleLogin" console_login: u64 => example("0");
        }
        example_request: r#"{"Name":"ci"}"#,
        example_response: r#"{"Response":{"Uin":100000000011,"Name":"ci","Uid":100000000011,"Remark":"","ConsoleLogin":0,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Changes the note about a sub-user.
    changes UpdateUser in "user" {
        product: Cam,
        access: Write on Account,
        errors: [ResourceInUse, ResourceNotFound],
        request: UpdateUserRequest {
            /// Name of the user.
            "Name" name: String => length(1, 64), example("ci");
            /// A note about the user, at most 256 characters. If omitted, the note is not changed.
            "Remark" remark: Option<String> => length(0, 256), example("deploys");
            /// Must be 0. The console does not support password sign-in and uses key pairs instead.
            "ConsoleLogin" console_login: Option<u64> => one_of(&[0]), example("0");
            /// Must be 0, because users have no password.
            "NeedResetPassword" need_reset_password: Option<u64> => one_of(&[0]), example("0");
        }
        response: UpdateUserResponse {}
        example_request: r#"{"Name":"ci","Remark":"deploys"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Lists the sub-users in the account, oldest first.
    reads ListUsers in "user" {
        product: Cam,
        access: Read on Account,
        errors: [],
        request: ListUsersRequest {}
        response: ListUsersResponse {
            /// The users.
            "Data" data: Option<Vec<SubAccountInfo>>;
        }
        example_request: "{}",
        example_response: r#"{"Response":{"Data":[{"Uin":100000000011,"Name":"ci","Uid":100000000011,"Remark":"","ConsoleLogin":0,"CreateTime":"2026-12-24 10:00:00"}],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Creates a key pair. A user can have at most two.
    changes CreateAccessKey in "key" {
        product: Cam,
        access: Secret on Account,
        errors: [LimitExceeded, OperationDenied, ResourceInUse, ResourceNotFound],
        request: CreateAccessKeyRequest {
            /// Numeric ID of the user. Default: the caller.
            "TargetUin" target_uin: Option<u64> => example("100000000011");
        }
        response: CreateAccessKeyResponse {
            /// The key pair.
            "AccessKey" access_key: AccessKeyDetail;
        }
        example_request: r#"{"TargetUin":100000000011}"#,
        example_response: r#"{"Response":{"AccessKey":{"AccessKeyId":"AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE","SecretAccessKey":"Gu5t9xGARNpq86cd98joQYCN3EXAMPLE","Status":"Active","CreateTime":"2026-12-24 10:00:00"},"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Deletes a key pair. It stops working immediately. The root user's only enabled key pair cannot be deleted.
    changes DeleteAccessKey in "key" {
        product: Cam,
        access: Destroy on Account,
        errors: [OperationDenied, ResourceInUse, ResourceNotFound],
        request: DeleteAccessKeyRequest {
            /// SecretId of the key pair.
            "AccessKeyId" access_key_id: String => length(1, 64), example("AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE");
            /// Numeric ID of the user that owns the key pair. Default: the caller.
            "TargetUin" target_uin: Option<u64> => example("100000000011");
        }
        response: DeleteAccessKeyResponse {}
        example_request: r#"{"AccessKeyId":"AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE","TargetUin":100000000011}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Enables or disables a key pair. The root user's only enabled key pair cannot be disabled.
    changes UpdateAccessKey in "key" {
        product: Cam,
        access: Write on Account,
        errors: [OperationDenied, ResourceInUse, ResourceNotFound],
        request: UpdateAccessKeyRequest {
            /// SecretId of the key pair.
            "AccessKeyId" access_key_id: String => length(1, 64), example("AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE");
            /// Active or Inactive.
            "Status" status: String => values(&["Active", "Inactive"]), example("Inactive");
            /// Numeric ID of the user that owns the key pair. Default: the caller.
            "TargetUin" target_uin: Option<u64> => example("100000000011");
        }
        response: UpdateAccessKeyResponse {}
        example_request: r#"{"AccessKeyId":"AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE","Status":"Inactive","TargetUin":100000000011}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Lists the key pairs of a user, without their secret keys.
    reads ListAccessKeys in "key" {
        product: Cam,
        access: Read on Account,
        errors: [ResourceNotFound],
        request: ListAccessKeysRequest {
            /// Numeric ID of the user. Default: the caller.
            "TargetUin" target_uin: Option<u64> => example("100000000011");
        }
        response: ListAccessKeysResponse {
            /// The key pairs.
            "AccessKeys" access_keys: Option<Vec<AccessKey>>;
        }
        example_request: r#"{"TargetUin":100000000011}"#,
        example_response: r#"{"Response":{"AccessKeys":[{"AccessKeyId":"AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE","Status":"Active","CreateTime":"2026-12-24 10:00:00"}],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns the day on which each key pair was last used. Use it to find unused key pairs to delete.
    reads GetSecurityLastUsed in "key" {
        product: Cam,
        access: Read on Account,
        errors: [ResourceNotFound],
        request: GetSecurityLastUsedRequest {
            /// SecretIds of at most 10 key pairs.
            "SecretIdList" secret_id_list: Vec<String> => items(1, 10), length(1, 64),
                example("[\"AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE\"]");
        }
        response: GetSecurityLastUsedResponse {
            /// One row per key pair, in the order of the request.
            "SecretIdLastUsedRows" secret_id_last_used_rows: Option<Vec<SecretIdLastUsed>>;
        }
        example_request: r#"{"SecretIdList":["AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE"]}"#,
        example_response: r#"{"Response":{"SecretIdLastUsedRows":[{"SecretId":"AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE","LastUsedDate":"2026-12-24","LastSecretUsedDate":1798106400}],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns the identity that signed the request. No permission is required.
    reads GetCallerIdentity in "identity" {
        product: Sts,
        access: Read on Caller,
        errors: [],
        request: GetCallerIdentityRequest {}
        response: GetCallerIdentityResponse {
            /// ARN of the caller.
            "Arn" arn: String => example("qcs::cam:100000000001:uin/100000000011");
            /// Numeric ID of the account.
            "AccountId" account_id: String => example("100000000001");
            /// Numeric ID of the user.
            "UserId" user_id: String => example("100000000011");
            /// Numeric ID of the user that owns the key pair.
            "PrincipalId" principal_id: String => example("100000000011");
            /// Type of the caller: CAMUser, or CAMRole for an assumed role.
            "Type" kind: String => example("CAMUser");
            /// Name of the caller: `root`, the name of a sub-user, or `role/NAME:session` for a role. Null if it is unknown.
            /// This field is a cetcd extension.
            "UserName" user_name: Option<String> => example("ci");
            /// `PROVIDER/SUBJECT` of a caller from an identity provider, or else null. This field is a cetcd extension.
            "Login" login: Option<String> => example("company/8f14e45f");
            /// Readable name of that caller, if the provider sent one. This field is a cetcd extension.
            "LoginName" login_name: Option<String> => example("alice@example.com");
            /// Name of the assumed role, if any. This field is a cetcd extension.
            "RoleName" role_name: Option<String> => example("developers");
            /// When temporary credentials expire, as text in UTC. This field is a cetcd extension.
            "Expiration" expiration: Option<String> => example("2026-12-24T10:00:00Z");
        }
        example_request: "{}",
        example_response: r#"{"Response":{"Arn":"qcs::cam:100000000001:uin/100000000011","AccountId":"100000000001","UserId":"100000000011","PrincipalId":"100000000011","Type":"CAMUser","UserName":"ci","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Issues temporary credentials for the caller. They allow only what both the caller's permissions and the given
    /// policy allow. They stop working when they expire or when the key pair that requested them stops working. No
    /// permission is required, but an explicit deny applies. The request cannot be signed with temporary credentials.
    changes GetFederationToken in "identity" {
        product: Sts,
        access: Secret on Caller,
        errors: [InvalidParameterValue, OperationDenied],
        request: GetFederationTokenRequest {
            /// Session name to record in the audit log, 1 to 128 characters.
            "Name" name: String => length(1, 128), example("build");
            /// A policy document that limits the permissions of the credentials, at most 2048 bytes. It may be
            /// URL-encoded.
            "Policy" policy: String => length(1, 6144), multiline(), example("{\"version\":\"2.0\",\"statement\":[]}");
            /// Lifetime of the credentials in seconds: at most 7200 for the root user and 129600 for other users.
            /// Default: 1800.
            "DurationSeconds" duration_seconds: Option<u64> => range(1, 129_600), example("1800");
        }
        response: GetFederationTokenResponse {
            /// The temporary key pair and its token.
            "Credentials" credentials: Credentials;
            /// When the credentials expire, as a Unix timestamp in seconds.
            "ExpiredTime" expired_time: u64 => example("1798106400");
            /// When the credentials expire, as text in UTC.
            "Expiration" expiration: String => example("2026-12-24T10:00:00Z");
        }
        example_request: r#"{"Name":"build","Policy":"{\"version\":\"2.0\",\"statement\":[{\"effect\":\"allow\",\"action\":\"cetcd:Describe*\",\"resource\":\"*\"}]}"}"#,
        example_response: r#"{"Response":{"Credentials":{"Token":"3f9c","TmpSecretId":"AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE","TmpSecretKey":"Gu5t9xGARNpq86cd98joQYCN3EXAMPLE"},"ExpiredTime":1798106400,"Expiration":"2026-12-24T10:00:00Z","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
