//! Snapshots and the policies that take them.

use crate::structures::{EtcdBackupSettings, EtcdPointInTime, EtcdSnapshot, EtcdSnapshotPolicy};

action! {
    /// Takes a snapshot of an instance, or builds one from a moment of its archive.
    changes CreateEtcdSnapshot in "etcd" {
        access: Write on Instance("InstanceId"),
        states: MEMBERS except [Releasing, Deleting, Waking, Hibernating] and [Waking, Hibernating, Hibernated] if FromArchive,
        effects: [READS_KEY_NAMES by ["PointInTime.BeforeDeleteOf"]],
        errors: [
            FailedOperationResourceExistAlready, InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound,
            ResourceUnavailable, UnsupportedOperation,
        ],
        request: CreateEtcdSnapshotRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => aliases(&["InstancedId"]), example("etcd-abcd1345");
            /// Name of the snapshot, 1 to 128 characters.
            "SnapshotName" snapshot_name: String => length(1, 128), example("test");
            /// Name of the etcd user that takes the snapshot if authentication is on.
            "User" user: Option<String> => length(0, 64), example("test");
            /// Password of that user.
            "Password" password: Option<String> => length(0, 128), sensitive(), example("123");
            /// A moment in the instance's archive to build the snapshot from. The cluster is not contacted, so User must
            /// not be set. This parameter is a cetcd extension.
            "PointInTime" point_in_time: Option<EtcdPointInTime>;
            /// With PointInTime.Latest: builds the snapshot although newer data may exist that cannot be used. This
            /// parameter is a cetcd extension.
            "AcceptLoss" accept_loss: Option<bool> => example("false");
        }
        response: CreateEtcdSnapshotResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1345","SnapshotName":"test","User":"test","Password":"123"}"#,
        example_response: r#"{"Response":{"RequestId":"13b59a2d-dd68-48ab-845e-8cba577eca6d"}}"#,
    }
}

action! {
    /// Lists the snapshots of an instance.
    reads DescribeEtcdSnapshots in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS,
        errors: [InternalErrorUnexpectedInternal, InvalidParameterParam, ResourceNotFound, UnsupportedOperation],
        request: DescribeEtcdSnapshotsRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DescribeEtcdSnapshotsResponse {
            /// The snapshots.
            "Snapshots" snapshots: Option<Vec<EtcdSnapshot>>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"13b59a2d-dd68-48ab-845e-8cba577eca6d","Snapshots":[{"Name":"test","Size":1024}]}}"#,
    }
}

action! {
    /// Creates a backup policy, which takes snapshots of an instance on a schedule.
    changes CreateEtcdSnapshotPolicy in "etcd" {
        access: Write on Instance("InstanceId"),
        states: RECORDS except [Deleting],
        effects: [ADOPTS_BACKUPS by ["SnapshotPolicyName"]],
        errors: [
            FailedOperationResourceExistAlready, InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound,
            UnsupportedOperation,
        ],
        request: CreateEtcdSnapshotPolicyRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the policy, 1 to 128 characters.
            "SnapshotPolicyName" snapshot_policy_name: String => length(1, 128), example("test");
            /// Backup schedule and retention.
            "BackupSettings" backup_settings: Option<EtcdBackupSettings>;
            /// The time at which the policy runs, if BackupInterval is a number of whole days: `02:30` in UTC, or
            /// `02:30 Asia/Shanghai`. By default, the first run is within an hour. This parameter is a cetcd extension.
            "TimeOfDay" time_of_day: Option<String> => length(0, 80), example("");
        }
        response: CreateEtcdSnapshotPolicyResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","SnapshotPolicyName":"test","BackupSettings":{"BackupInterval":3600,"MaxBackupCount":24}}"#,
        example_response: r#"{"Response":{"RequestId":"13b59a2d-dd68-48ab-845e-8cba577eca6d"}}"#,
    }
}

action! {
    /// Lists the backup policies of an instance.
    reads DescribeEtcdSnapshotPolicies in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS,
        errors: [
            InternalErrorDbRecordNotFound, InternalErrorUnexpectedInternal, InvalidParameterParam, ResourceNotFound,
            UnsupportedOperation,
        ],
        request: DescribeEtcdSnapshotPoliciesRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DescribeEtcdSnapshotPoliciesResponse {
            /// The policies.
            "SnapshotPolicies" snapshot_policies: Option<Vec<EtcdSnapshotPolicy>>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"13b59a2d-dd68-48ab-845e-8cba577eca6d","SnapshotPolicies":[{"Name":"test","BackupSettings":{"BackupInterval":3600,"MaxBackupCount":24}}]}}"#,
    }
}

action! {
    /// Changes a backup policy.
    changes ModifyEtcdSnapshotPolicy in "etcd" {
        access: Write on Instance("InstanceId"),
        states: RECORDS except [Deleting],
        effects: [SHORTENS_RETENTION by ["BackupSettings.MaxBackupCount", "BackupSettings.BackupInterval"]],
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound, UnsupportedOperation],
        request: ModifyEtcdSnapshotPolicyRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the policy, 1 to 128 characters.
            "SnapshotPolicyName" snapshot_policy_name: String => length(1, 128), example("test");
            /// Backup schedule and retention.
            "BackupSettings" backup_settings: EtcdBackupSettings;
            /// The time at which the policy runs, if BackupInterval is a number of whole days: `02:30` in UTC, or
            /// `02:30 Asia/Shanghai`. An empty value removes it. This parameter is a cetcd extension.
            "TimeOfDay" time_of_day: Option<String> => length(0, 80), example("");
        }
        response: ModifyEtcdSnapshotPolicyResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","SnapshotPolicyName":"test","BackupSettings":{"BackupInterval":3600,"MaxBackupCount":24}}"#,
        example_response: r#"{"Response":{"RequestId":"13b59a2d-dd68-48ab-845e-8cba577eca6d"}}"#,
    }
}
