//! Actions that inspect members, the steps of a task and the audit log. All are extensions.

use crate::structures::{EtcdAuditDropped, EtcdAuditRecord, EtcdMemberState, EtcdRestoreStep, EtcdTaskStep};

action! {
    /// Returns the live status that each member of an instance reports.
    reads DescribeEtcdMembers in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdMembersRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DescribeEtcdMembersResponse {
            /// The members, sorted by member number.
            "Members" members: Option<Vec<EtcdMemberState>>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Members":[{"Name":"etcd-abcd1234-etcd-0","Zone":"ap-guangzhou-1","Status":"Running","Endpoint":"https://127.74.1.1:2379","Role":"Leader","Version":"v3.5.16","RaftTerm":2,"RaftIndex":1042,"Lag":0,"Revision":1001,"DatabaseSize":20480,"DatabaseInUse":16384,"DataLost":false}],"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Returns the steps of a task.
    reads DescribeEtcdTaskSteps in "etcd" {
        access: Read on Each,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdTaskStepsRequest {
            /// ID of the task.
            "TaskID" task_id: String => length(1, 64), example("4fee3bfe-7670-4014-82d4-31507e3a93f4");
        }
        response: DescribeEtcdTaskStepsResponse {
            /// The steps, in execution order.
            "Steps" steps: Option<Vec<EtcdTaskStep>>;
            /// If this task is a failed restore or recovery, the restore that the instance needs now. Otherwise null.
            "Restore" restore: Option<EtcdRestoreStep>;
        }
        example_request: r#"{"TaskID":"4fee3bfe-7670-4014-82d4-31507e3a93f4"}"#,
        example_response: r#"{"Response":{"Steps":[{"Step":"resize_etcd","LifeState":"running","StartAt":"2022-03-29T11:30:17Z","EndAt":null,"FailedMsg":""}],"Restore":null,"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Returns the audit log of the caller's account, newest first. The log records every request that attempted a
    /// change or a read of a secret. It covers all regions, and each record is authorized in its own region.
    reads DescribeEtcdAuditLog in "etcd" {
        access: Read on Each,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, InvalidParameterValue],
        request: DescribeEtcdAuditLogRequest {
            /// Returns only requests about this instance.
            "InstanceId" instance_id: Option<String> => length(0, 64), example("etcd-abcd1234");
            /// Returns only requests made by this user. Specify the User, UserName, Actor, ActorId or ActorName of
            /// its records, or a Caller from history.
            "User" user: Option<String> => length(0, 1024), example("100000000011");
            /// Returns only requests about an instance whose present name contains this text, in any case.
            "InstanceName" instance_name: Option<String> => length(0, 60), example("orders");
            /// Returns only requests whose action contains this text, in any case.
            "ActionName" action_name: Option<String> => length(0, 64), example("DeleteEtcdKey");
            /// Returns only requests that name a key or prefix which contains this text, or a prefix that covers it.
            /// Withheld records never match.
            "KeyContains" key_contains: Option<String> => length(0, 1024), key_name(), example("/config/a");
            /// Leaves out reads, dry runs and sign-ins. Refused changes are included. Default: false.
            "OnlyChanges" only_changes: Option<bool> => example("false");
            /// Returns only requests made before this time (RFC 3339). To get the next page, pass the Next value of the
            /// previous response.
            "Before" before: Option<String> => length(0, 128), example("2022-03-29T11:30:17.5Z");
            /// Maximum number of records to return, 1 to 100. Default: 50.
            "Limit" limit: Option<u64> => range(1, 100), example("50");
        }
        response: DescribeEtcdAuditLogResponse {
            /// The records.
            "Records" records: Option<Vec<EtcdAuditRecord>>;
            /// Value to pass as Before to get the next page. Null if there are no older records.
            "Next" next: Option<String> => example("2022-03-29T11:30:17.5Z");
            /// The account's records that are no longer in the log, by reason. The filters do not apply to this list.
            "Dropped" dropped: Option<Vec<EtcdAuditDropped>>;
        }
        example_request: r#"{"Limit":10}"#,
        example_response: r#"{"Response":{"Records":[{"Time":"2022-03-29T11:30:17.5Z","Action":"DeleteEtcdInstance","Outcome":"OK","Message":null,"User":"100000000001","SecretId":"AKIDexample","Region":"ap-guangzhou","SourceIp":"127.0.0.1","Decided":null,"Parameters":"{\"InstanceId\":\"etcd-abcd1234\"}","Milliseconds":3,"Request":"51abd77d-f503-41e7-ab28-010083e02a78","UserName":"root","InstanceId":"etcd-abcd1234","DryRun":false,"Actor":null,"ActorId":null,"Truncated":false,"Withheld":false,"ActorName":null,"InstanceName":"orders","KeyName":null,"KeyIsPrefix":null}],"Next":null,"Dropped":[],"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}
