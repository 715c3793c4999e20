//! Users, keys and policies as CAM shows them.

structure! {
    /// A sub-user.
    out SubAccountInfo {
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
        /// Creation time in UTC.
        "CreateTime" create_time: String => example("2026-12-24 10:00:00");
    }
}

structure! {
    /// A key pair, without its secret key.
    out AccessKey {
        /// SecretId of the key pair.
        "AccessKeyId" access_key_id: String => example("AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE");
        /// Active or Inactive.
        "Status" status: String => example("Active");
        /// Creation time in UTC.
        "CreateTime" create_time: String => example("2026-12-24 10:00:00");
    }
}

structure! {
    /// The last use of a key pair.
    out SecretIdLastUsed {
        /// SecretId of the key pair.
        "SecretId" secret_id: String => example("AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE");
        /// Day of the last use, in UTC. Empty if the key pair has never been used.
        "LastUsedDate" last_used_date: String => example("2026-12-24");
        /// Time of the first use on that day, as a Unix timestamp in seconds. 0 if the key pair has never been used.
        "LastSecretUsedDate" last_secret_used_date: u64 => example("1798106400");
    }
}

structure! {
    /// A newly created key pair.
    out AccessKeyDetail {
        /// SecretId of the key pair.
        "AccessKeyId" access_key_id: String => example("AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE");
        /// SecretKey of the key pair. It is returned only this once.
        "SecretAccessKey" secret_access_key: String => sensitive(), example("Gu5t9xGARNpq86cd98joQYCN3EXAMPLE");
        /// Always Active.
        "Status" status: String => example("Active");
        /// Creation time in UTC.
        "CreateTime" create_time: String => example("2026-12-24 10:00:00");
    }
}

structure! {
    /// Temporary credentials.
    out Credentials {
        /// Session token. Send it as `X-TC-Token` with every request that these credentials sign.
        "Token" token: String => sensitive(), example("3f9c");
        /// The temporary SecretId.
        "TmpSecretId" tmp_secret_id: String => example("AKIDz8krbsJ5yKBZQpn74WFkmLPx3EXAMPLE");
        /// The temporary SecretKey.
        "TmpSecretKey" tmp_secret_key: String => sensitive(), example("Gu5t9xGARNpq86cd98joQYCN3EXAMPLE");
    }
}

structure! {
    /// Summary of an access policy.
    out StrategyInfo {
        /// ID of the policy.
        "PolicyId" policy_id: u64 => example("17698703");
        /// Name of the policy.
        "PolicyName" policy_name: String => example("one-instance");
        /// Creation time in UTC. Empty for a preset policy.
        "AddTime" add_time: String => example("2026-12-24 10:00:00");
        /// 1 for a custom policy, 2 for a preset policy.
        "Type" kind: u64 => example("1");
        /// Description of the policy.
        "Description" description: String => example("");
        /// Always 2, which means that the policy was created from a policy document.
        "CreateMode" create_mode: u64 => example("2");
        /// Number of users that the policy is attached to.
        "Attachments" attachments: u64 => example("1");
        /// Time of the last update in UTC. Empty for a preset policy.
        "UpdateTime" update_time: String => example("2026-12-24 10:00:00");
    }
}

structure! {
    /// A problem in a stored policy or trust policy. This structure is a cetcd extension.
    out PolicyProblem {
        /// Policy for an access policy, Role for the trust policy of a role.
        "Kind" kind: String => example("Policy");
        /// Name of the policy or role.
        "Name" name: String => example("one-instance");
        /// The problem and its correction, in the language of the request.
        "Message" message: String => example("`statement[0].condition.ip_equals` in the policy document is empty.");
    }
}

structure! {
    /// A policy attached to a user or group.
    out AttachPolicyInfo {
        /// ID of the policy.
        "PolicyId" policy_id: u64 => example("17698703");
        /// Name of the policy.
        "PolicyName" policy_name: String => example("one-instance");
        /// When the policy was attached, in UTC.
        "AddTime" add_time: String => example("2026-12-24 10:00:00");
        /// Always 2, which means that the policy was created from a policy document.
        "CreateMode" create_mode: u64 => example("2");
        /// User for a custom policy, QCS for a preset policy.
        "PolicyType" policy_type: String => example("User");
        /// Description of the policy.
        "Remark" remark: String => example("");
    }
}

structure! {
    /// A user, group or role that a policy is attached to.
    out AttachEntityOfPolicy {
        /// Numeric ID of the user, group or role.
        "Id" id: String => example("100000000011");
        /// Name of the user, group or role.
        "Name" name: String => example("ci");
        /// Numeric ID of the user. 0 for a group or role.
        "Uin" uin: u64 => example("100000000011");
        /// 1 for a user, 2 for a group, 3 for a role.
        "RelatedType" related_type: u64 => example("1");
        /// When the policy was attached, in UTC.
        "AttachmentTime" attachment_time: String => example("2026-12-24 10:00:00");
    }
}

structure! {
    /// A role.
    out RoleInfo {
        /// ID of the role.
        "RoleId" role_id: String => example("4611686018427397919");
        /// Name of the role.
        "RoleName" role_name: String => example("deployer");
        /// The trust policy, which specifies who may assume the role, exactly as it was submitted.
        "PolicyDocument" policy_document: String => example("{\"version\":\"2.0\",\"statement\":[]}");
        /// Description of the role.
        "Description" description: String => example("");
        /// Creation time in UTC.
        "AddTime" add_time: String => example("2026-12-24 10:00:00");
        /// When the trust policy was last changed, in UTC.
        "UpdateTime" update_time: String => example("2026-12-24 10:00:00");
        /// Always 0. The console does not support password sign-in and uses key pairs instead.
        "ConsoleLogin" console_login: u64 => example("0");
        /// Always `user`, which means that the account created the role.
        "RoleType" role_type: String => example("user");
        /// Maximum duration of a role session in seconds.
        "SessionDuration" session_duration: u64 => example("7200");
        /// ARN of the role, to pass to AssumeRole.
        "RoleArn" role_arn: String => example("qcs::cam::uin/100000000001:roleName/deployer");
    }
}

structure! {
    /// A policy attached to a role.
    out AttachedPolicyOfRole {
        /// ID of the policy.
        "PolicyId" policy_id: u64 => example("17698703");
        /// Name of the policy.
        "PolicyName" policy_name: String => example("one-instance");
        /// When the policy was attached, in UTC.
        "AddTime" add_time: String => example("2026-12-24 10:00:00");
        /// User for a custom policy, QCS for a preset policy.
        "PolicyType" policy_type: String => example("User");
        /// Always 2, which means that the policy was created from a policy document.
        "CreateMode" create_mode: u64 => example("2");
        /// Description of the policy.
        "Description" description: String => example("");
    }
}

structure! {
    /// A group.
    out GroupInfo {
        /// ID of the group.
        "GroupId" group_id: u64 => example("33394");
        /// Name of the group.
        "GroupName" group_name: String => example("oncall");
        /// Creation time in UTC.
        "CreateTime" create_time: String => example("2026-12-24 10:00:00");
        /// A note about the group.
        "Remark" remark: String => example("");
    }
}

structure! {
    /// A user in a group.
    out GroupMemberInfo {
        /// Same value as Uin.
        "Uid" uid: u64 => example("100000000011");
        /// Numeric ID of the user.
        "Uin" uin: u64 => example("100000000011");
        /// Name of the user.
        "Name" name: String => example("ci");
        /// Creation time in UTC.
        "CreateTime" create_time: String => example("2026-12-24 10:00:00");
        /// A note about the user.
        "Remark" remark: String => example("");
    }
}

structure! {
    /// A user and a group.
    in GroupIdOfUidInfo {
        /// ID of the group.
        "GroupId" group_id: u64 => example("33394");
        /// Numeric ID of the user. Specify either Uid or Uin.
        "Uid" uid: Option<u64> => example("100000000011");
        /// Numeric ID of the user.
        "Uin" uin: Option<u64> => example("100000000011");
    }
}

structure! {
    /// A client certificate or snapshot share that still works after the deletion of the user or role that granted it.
    /// This structure is a cetcd extension.
    out RemainingAccess {
        /// Kind of access: `certificate`, `snapshot-share`, or `ca` for a supplied CA, whose key can issue more certificates.
        /// Also `root-certificate`, `key-pair`, `etcd-password`, and `open-instance` for an instance that needs no
        /// credentials. A key pair has no region or instance.
        "Type" kind: String => example("certificate");
        /// Region of the instance.
        "Region" region: String => example("ap-guangzhou");
        /// ID of the instance.
        "InstanceId" instance_id: String => example("etcd-abcd1234");
        /// Serial number of the certificate, name of the snapshot, SecretId of the key pair, or `ChainFingerprint` of the CA.
        /// Empty for the other kinds.
        "Name" name: String => example("4f1d02c8a5b34e7f9a1c6d2e8b70f35a91c4de12");
        /// The etcd user of the certificate or password, if any, the account that the snapshot is shared with, or the
        /// sub-user that owns the key pair.
        "Grantee" grantee: String => example("app");
        /// Name of the user or role session that granted the access. Null if an earlier release did not record it, so
        /// the access may or may not come from the deleted user or role.
        "GrantedBy" granted_by: Option<String> => example("ci");
        /// When the access ends by itself, RFC 3339 in UTC. Null if it does not.
        "EndsAt" ends_at: Option<String> => example("2027-03-29T11:30:17Z");
        /// How to end the access of a `root-certificate` or a `ca`. Null for the other kinds.
        "Rotation" rotation: Option<RequiredRotation>;
    }
}

structure! {
    /// The calls of RotateEtcdCredentials after which an instance no longer trusts a CA. This structure is a cetcd
    /// extension.
    out RequiredRotation {
        /// Whether the overlap period of an earlier rotation must be ended first, with `EndOverlap`.
        "EndOverlap" end_overlap: bool => example("false");
        /// Whether the CA must be replaced, with `OverlapSeconds` 0. That also ends every downloaded `root` certificate.
        "Replace" replace: bool => example("true");
        /// Whether the instance uses your own CA, so that replacing it needs `ClientCa` or `GeneratedCa`.
        "UserCa" user_ca: bool => example("false");
        /// The etcd users of the issued certificates that these calls end, sorted. An empty name stands for certificates
        /// without a user.
        "CutOff" cut_off: Vec<String>;
    }
}

structure! {
    /// A role that trusts the holder of an identity provider's token. This structure is a cetcd extension.
    out WebIdentityRole {
        /// ARN of the role.
        "RoleArn" role_arn: String => example("qcs::cam::uin/100000000001:roleName/developers");
        /// Name of the role.
        "RoleName" role_name: String => example("developers");
        /// Numeric ID of the role's account.
        "AccountId" account_id: String => example("100000000001");
        /// Name of that account. May be empty.
        "AccountName" account_name: String => example("shop");
        /// Description of the role.
        "Description" description: String => example("");
    }
}
