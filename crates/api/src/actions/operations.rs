//! What an operator does by hand. None is of the published document.

action! {
    /// Stops all healing and changing of an instance, so that a person can work on it. Clients are served, and observations and
    /// backups continue. A step that has begun is completed: the pause is in force once the condition Managed says so.
    changes PauseEtcdInstance in "etcd" {
        access: Write on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: PauseEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Why, for the next person; at most 256 characters.
            "Note" note: Option<String> => length(0, 256), example("a disk is replaced");
        }
        response: PauseEtcdInstanceResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Ends the pause of an instance: it is healed and changed again.
    changes ResumeEtcdInstance in "etcd" {
        access: Write on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: ResumeEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: ResumeEtcdInstanceResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Restarts members one after another, the leader last. A member that serves is restarted only while all others do.
    changes RestartEtcdMembers in "etcd" {
        access: Write on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: RestartEtcdMembersRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Only this member, by its name or its number; all unless given.
            "Member" member: Option<String> => length(1, 64), example("etcd-abcd1234-etcd-0");
        }
        response: RestartEtcdMembersResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Transfers leadership to another member. Clients of the endpoint wait for a moment, and lose no request.
    changes MoveEtcdLeader in "etcd" {
        access: Write on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: MoveEtcdLeaderRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The member that is to lead, by its name or its number; any other unless given.
            "Member" member: Option<String> => length(1, 64), example("etcd-abcd1234-etcd-0");
        }
        response: MoveEtcdLeaderResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Defragments members one after another, the leader last. Each answers no client meanwhile.
    changes DefragmentEtcdMembers in "etcd" {
        access: Write on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: DefragmentEtcdMembersRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Only this member, by its name or its number; all unless given.
            "Member" member: Option<String> => length(1, 64), example("etcd-abcd1234-etcd-0");
        }
        response: DefragmentEtcdMembersResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Drops the history of keys before the current revision. Earlier revisions can no longer be read or watched from.
    changes CompactEtcdHistory in "etcd" {
        access: Destroy on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: CompactEtcdHistoryRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: CompactEtcdHistoryResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Reads the log of a member, also of one that has ended. It may name keys and users of the cluster.
    reads DescribeEtcdMemberLog in "etcd" {
        access: Secret on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound, ResourceUnavailable],
        request: DescribeEtcdMemberLogRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The member, by its name or its number.
            "Member" member: String => length(1, 64), example("0");
            /// Where to continue: what the page before answered as Next. The last lines unless given.
            "From" from: Option<u64> => example("20480");
            /// Lines a page, 1 to 1000; 100 unless given.
            "Limit" limit: Option<u64> => range(1, 1000), example("100");
        }
        response: DescribeEtcdMemberLogResponse {
            /// The lines, the oldest first.
            "Lines" lines: Vec<String> => example("[\"ready to serve client requests\"]");
            /// Where the lines after these begin.
            "Next" next: u64 => example("20480");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Member":"0"}"#,
        example_response: r#"{"Response":{"Lines":["ready to serve client requests"],"Next":20480,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
