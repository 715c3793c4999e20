//! CAM actions that manage policies, attach them to users, and test their effect.

use crate::structures::{AttachEntityOfPolicy, AttachPolicyInfo, PolicyProblem, StrategyInfo};

action! {
    /// Creates an access policy. A document with an unknown element, or with a part that can never match, is rejected.
    /// The error explains what to change.
    changes CreatePolicy in "policy" {
        product: Cam,
        access: Write on Account,
        errors: [InvalidParameterValue, LimitExceeded, ResourceInUse],
        request: CreatePolicyRequest {
            /// Name of the policy, 1 to 128 characters. Must be unique in the account.
            "PolicyName" policy_name: String => length(1, 128), example("one-instance");
            /// The policy document as JSON, at most 6144 bytes.
            "PolicyDocument" policy_document: String => length(1, 6144), multiline(), example("{\"version\":\"2.0\",\"statement\":[]}");
            /// Description of the policy, at most 300 characters.
            "Description" description: Option<String> => length(0, 300), example("");
        }
        response: CreatePolicyResponse {
            /// ID of the policy.
            "PolicyId" policy_id: u64 => example("17698703");
        }
        example_request: r#"{"PolicyName":"one-instance","PolicyDocument":"{\"version\":\"2.0\",\"statement\":[{\"effect\":\"allow\",\"action\":\"cetcd:*\",\"resource\":\"qcs::cetcd:::instance/etcd-abcd1234\"}]}"}"#,
        example_response: r#"{"Response":{"PolicyId":17698703,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Deletes access policies. They immediately stop applying to all users, groups and roles that they are attached
    /// to.
    changes DeletePolicy in "policy" {
        product: Cam,
        access: Destroy on Account,
        errors: [OperationDenied, ResourceNotFound],
        request: DeletePolicyRequest {
            /// IDs of 1 to 100 policies.
            "PolicyId" policy_id: Vec<u64> => items(1, 100), example("[17698703]");
        }
        response: DeletePolicyResponse {}
        example_request: r#"{"PolicyId":[17698703]}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Updates an access policy. The change applies immediately wherever the policy is attached. Omitted parameters are
    /// not changed.
    changes UpdatePolicy in "policy" {
        product: Cam,
        access: Write on Account,
        errors: [InvalidParameterValue, OperationDenied, ResourceInUse, ResourceNotFound],
        request: UpdatePolicyRequest {
            /// ID of the policy. If omitted, PolicyName identifies the policy.
            "PolicyId" policy_id: Option<u64> => example("17698703");
            /// New name of the policy. If PolicyId is omitted, this is the current name of the policy to update.
            "PolicyName" policy_name: Option<String> => length(1, 128), example("one-instance");
            /// Description of the policy, at most 300 characters.
            "Description" description: Option<String> => length(0, 300), example("");
            /// The policy document as JSON, at most 6144 bytes.
            "PolicyDocument" policy_document: Option<String> => length(1, 6144), multiline(), example("{\"version\":\"2.0\",\"statement\":[]}");
        }
        response: UpdatePolicyResponse {
            /// ID of the policy.
            "PolicyId" policy_id: u64 => example("17698703");
        }
        example_request: r#"{"PolicyId":17698703,"Description":"for CI"}"#,
        example_response: r#"{"Response":{"PolicyId":17698703,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns an access policy with its document.
    reads GetPolicy in "policy" {
        product: Cam,
        access: Read on Account,
        errors: [ResourceNotFound],
        request: GetPolicyRequest {
            /// ID of the policy.
            "PolicyId" policy_id: u64 => example("17698703");
        }
        response: GetPolicyResponse {
            /// Name of the policy.
            "PolicyName" policy_name: String => example("one-instance");
            /// Description of the policy.
            "Description" description: String => example("");
            /// 1 for a custom policy, 2 for a preset policy.
            "Type" kind: u64 => example("1");
            /// Creation time in UTC. Empty for a preset policy.
            "AddTime" add_time: String => example("2026-12-24 10:00:00");
            /// Time of the last update in UTC. Empty for a preset policy.
            "UpdateTime" update_time: String => example("2026-12-24 10:00:00");
            /// The policy document, exactly as it was submitted.
            "PolicyDocument" policy_document: String => example("{\"version\":\"2.0\",\"statement\":[]}");
        }
        example_request: r#"{"PolicyId":17698703}"#,
        example_response: r#"{"Response":{"PolicyName":"one-instance","Description":"","Type":1,"AddTime":"2026-12-24 10:00:00","UpdateTime":"2026-12-24 10:00:00","PolicyDocument":"{\"version\":\"2.0\",\"statement\":[]}","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Lists the preset policies and the account's custom policies.
    reads ListPolicies in "policy" {
        product: Cam,
        access: Read on Account,
        errors: [],
        request: ListPoliciesRequest {
            /// Number of policies per page, 1 to 200. Default: 20.
            "Rp" rp: Option<u64> => range(1, 200), example("20");
            /// Page number, starting at 1.
            "Page" page: Option<u64> => range(1, 200), example("1");
            /// Which policies to list: All, QCS (preset policies only) or Local (custom policies only).
            "Scope" scope: Option<String> => values(&["All", "QCS", "Local"]), example("All");
            /// Returns only policies whose name contains this text.
            "Keyword" keyword: Option<String> => length(0, 128), example("instance");
        }
        response: ListPoliciesResponse {
            /// Total number of results across all pages.
            "TotalNum" total_num: u64 => example("1");
            /// The policies on this page.
            "List" list: Option<Vec<StrategyInfo>>;
        }
        example_request: r#"{"Scope":"Local"}"#,
        example_response: r#"{"Response":{"TotalNum":1,"List":[{"PolicyId":17698703,"PolicyName":"one-instance","AddTime":"2026-12-24 10:00:00","Type":1,"Description":"","CreateMode":2,"Attachments":1,"UpdateTime":"2026-12-24 10:00:00"}],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Attaches a policy to a sub-user. The policy applies from the user's next request.
    changes AttachUserPolicy in "policy" {
        product: Cam,
        access: Write on Account,
        errors: [LimitExceeded, OperationDenied, ResourceInUse, ResourceNotFound],
        request: AttachUserPolicyRequest {
            /// ID of the policy.
            "PolicyId" policy_id: u64 => example("17698703");
            /// Numeric ID of the user.
            "AttachUin" attach_uin: u64 => example("100000000011");
        }
        response: AttachUserPolicyResponse {}
        example_request: r#"{"PolicyId":17698703,"AttachUin":100000000011}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Detaches a policy from a sub-user. The change applies from the user's next request.
    changes DetachUserPolicy in "policy" {
        product: Cam,
        access: Write on Account,
        errors: [OperationDenied, ResourceInUse, ResourceNotFound],
        request: DetachUserPolicyRequest {
            /// ID of the policy.
            "PolicyId" policy_id: u64 => example("17698703");
            /// Numeric ID of the user.
            "DetachUin" detach_uin: u64 => example("100000000011");
        }
        response: DetachUserPolicyResponse {}
        example_request: r#"{"PolicyId":17698703,"DetachUin":100000000011}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Lists the policies attached to a sub-user.
    reads ListAttachedUserPolicies in "policy" {
        product: Cam,
        access: Read on Account,
        errors: [OperationDenied, ResourceNotFound],
        request: ListAttachedUserPoliciesRequest {
            /// Numeric ID of the user.
            "TargetUin" target_uin: u64 => example("100000000011");
            /// Page number, starting at 1.
            "Page" page: Option<u64> => range(1, 200), example("1");
            /// Number of policies per page, 1 to 200. Default: 20.
            "Rp" rp: Option<u64> => range(1, 200), example("20");
        }
        response: ListAttachedUserPoliciesResponse {
            /// Total number of results across all pages.
            "TotalNum" total_num: u64 => example("1");
            /// The policies on this page.
            "List" list: Option<Vec<AttachPolicyInfo>>;
        }
        example_request: r#"{"TargetUin":100000000011}"#,
        example_response: r#"{"Response":{"TotalNum":1,"List":[{"PolicyId":17698703,"PolicyName":"one-instance","AddTime":"2026-12-24 10:00:00","CreateMode":2,"PolicyType":"User","Remark":""}],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Lists the users, groups and roles that a policy is attached to.
    reads ListEntitiesForPolicy in "policy" {
        product: Cam,
        access: Read on Account,
        errors: [ResourceNotFound],
        request: ListEntitiesForPolicyRequest {
            /// ID of the policy.
            "PolicyId" policy_id: u64 => example("17698703");
            /// Page number, starting at 1.
            "Page" page: Option<u64> => range(1, 200), example("1");
            /// Number of results per page, 1 to 200. Default: 20.
            "Rp" rp: Option<u64> => range(1, 200), example("20");
            /// Which type of entity to list: All, User, Group or Role.
            "EntityFilter" entity_filter: Option<String> => values(&["All", "User", "Group", "Role"]), example("All");
        }
        response: ListEntitiesForPolicyResponse {
            /// Total number of results across all pages.
            "TotalNum" total_num: u64 => example("1");
            /// The users, groups and roles on this page.
            "List" list: Option<Vec<AttachEntityOfPolicy>>;
        }
        example_request: r#"{"PolicyId":17698703}"#,
        example_response: r#"{"Response":{"TotalNum":1,"List":[{"Id":"100000000011","Name":"ci","Uin":100000000011,"RelatedType":1,"AttachmentTime":"2026-12-24 10:00:00"}],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Says what a policy document would give, without storing it. No permission is required.
    reads CheckPolicy in "policy" {
        product: Cam,
        access: Read on Caller,
        extension: true,
        errors: [InvalidParameterValue],
        request: CheckPolicyRequest {
            /// The policy document as JSON, at most 6144 bytes.
            "PolicyDocument" policy_document: String => length(1, 6144), multiline(),
                example(r#"{"version":"2.0","statement":[{"effect":"allow","action":"cetcd:*","resource":"*"}]}"#);
        }
        response: CheckPolicyResponse {
            /// Whether its holder can get a certificate of the etcd user root for some instance, and with it every key.
            "GivesRootCertificate" gives_root_certificate: bool => example("true");
        }
        example_request: r#"{"PolicyDocument":"{\"version\":\"2.0\",\"statement\":[{\"effect\":\"allow\",\"action\":\"cetcd:*\",\"resource\":\"*\"}]}"}"#,
        example_response: r#"{"Response":{"GivesRootCertificate":true,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Lists the account's stored policies and trust policies that would be rejected if they were saved again, for
    /// example because a deny can never match. They still apply as written.
    reads ListPolicyProblems in "policy" {
        product: Cam,
        access: Read on Account,
        extension: true,
        errors: [],
        request: ListPolicyProblemsRequest {}
        response: ListPolicyProblemsResponse {
            /// The first problem of each invalid document.
            "Problems" problems: Vec<PolicyProblem>;
        }
        example_request: "{}",
        example_response: r#"{"Response":{"Problems":[],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Checks whether a sub-user or a role is allowed to call an action, and returns the policy statement that decides it.
    /// For an action on keys, the server's and the instance's limits on access to keys apply too. The action is not run.
    reads TestUserAccess in "policy" {
        product: Cam,
        access: Read on Account,
        extension: true,
        errors: [InvalidParameterValue, ResourceNotFound],
        request: TestUserAccessRequest {
            /// Numeric ID of the user. Required unless TargetRole is given.
            "TargetUin" target_uin: Option<u64> => example("100000000011");
            /// Name or ARN of a role in this account, at most 256 characters. Cannot be combined with TargetUin.
            "TargetRole" target_role: Option<String> => length(1, 256), example("developers");
            /// The action, such as DeleteEtcdInstance.
            "ActionName" action_name: String => length(1, 64), example("DeleteEtcdInstance");
            /// Name or ID of the etcd instance, ID of the Prometheus instance, or name or ARN of the role. Default: all
            /// resources.
            "ResourceId" resource_id: Option<String> => length(0, 256), example("etcd-abcd1234");
            /// Region to test in. Default: the region of the instance, or else the region of this request.
            "ResourceRegion" resource_region: Option<String> => length(0, 64), example("ap-guangzhou");
            /// Source IP address to test with. Default: the source address of this request.
            "SourceIp" source_ip: Option<String> => length(0, 64), example("192.0.2.7");
        }
        response: TestUserAccessResponse {
            /// Whether the action is allowed.
            "Allowed" allowed: bool => example("false");
            /// Why the action is allowed or denied, in the language of the request.
            "Reason" reason: String => example("no policy allows it");
            /// The resource name as it is written in policies.
            "Resource" resource: String => example("qcs::cetcd:ap-guangzhou:uin/100000000001:instance/etcd-abcd1234");
            /// If an action on etcd keys is denied, the allowed actions that return credentials for etcd itself, where no
            /// policy applies. Otherwise null.
            "Bypasses" bypasses: Option<Vec<String>>;
        }
        example_request: r#"{"TargetUin":100000000011,"ActionName":"DeleteEtcdInstance","ResourceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Allowed":false,"Reason":"no policy allows it","Resource":"qcs::cetcd:ap-guangzhou:uin/100000000001:instance/etcd-abcd1234","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
