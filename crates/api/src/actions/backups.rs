//! Backup actions that extend the published API: details, deletion, retention, restore tests and restores.

use crate::structures::{
    EtcdBackup, EtcdBackupPolicy, EtcdDeletedInstance, EtcdPointInTime, EtcdRestoreTarget, EtcdRestoreTransfer, Filter,
};

action! {
    /// Lists the backups of an instance in full detail, newest first, and its backup policies. Also works for a deleted
    /// instance that still has backups.
    reads DescribeEtcdBackups in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, InvalidParameterValue, ResourceNotFound],
        request: DescribeEtcdBackupsRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// At most 10 filters. Filter names: name, state, policy.
            "Filters" filters: Option<Vec<Filter>> => items(0, 10), filter_names(&["name", "state", "policy"]);
            /// Number of backups to skip. Default: 0.
            "Offset" offset: Option<u64> => example("0");
            /// Maximum number of backups to return, up to 100. If omitted or 0, the limit is 20.
            "Limit" limit: Option<u64> => range(0, 100), example("20");
        }
        response: DescribeEtcdBackupsResponse {
            /// The backups on this page.
            "Backups" backups: Vec<EtcdBackup>;
            /// Total number of backups that match the filters.
            "TotalCount" total_count: u64 => example("1");
            /// The backup policies of the instance.
            "Policies" policies: Vec<EtcdBackupPolicy>;
            /// Download progress of the snapshot that is being restored to this instance. Null if no download is in
            /// progress.
            "Restoring" restoring: Option<EtcdRestoreTransfer>;
            /// What the owner has to know about a restore that finished in the last week: users that came back, passwords
            /// that must be set again, and writes that only the quarantine has.
            "RestoreNotes" restore_notes: Vec<String>;
            /// Why the storage for the instance's new backups failed its last probe; empty if it passed.
            "StorageMsg" storage_msg: String => example("");
            /// Whether deleting the instance also deletes its backups (EnableDeleteCos). Null for a deleted instance.
            "DeletedWithInstance" deleted_with_instance: Option<bool> => example("false");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Backups":[{"Name":"test","State":"done","Origin":"manual","Policy":null,"Version":"v3.5.16","Revision":4711,"Keys":1200,"Size":1048576,"StoredSize":204800,"Sha256":"","TransferredBytes":null,"ExpectedBytes":null,"RequestedAt":"2026-11-23T10:00:00Z","StartedAt":"2026-11-23T10:00:00Z","EndedAt":"2026-11-23T10:00:02Z","SharedWith":[],"Attempts":1,"FailedMsg":"","ProofState":"passed","ProvedAt":"2026-11-23T10:00:09Z","ProofMillis":4200,"ProofMsg":"","Location":"s3://backups/cetcd","StorageMsg":"","ProofBlockedMsg":"","FromArchive":false,"Adopted":false,"LiveKeys":800,"KeptFor":null,"KeptUntil":null}],"TotalCount":1,"Policies":[],"Restoring":null,"RestoreNotes":[],"StorageMsg":"","DeletedWithInstance":false,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Deletes everything that is left of a deleted instance: its snapshots, its WAL archive and its quarantined data. They
    /// are removed in the background, and DescribeEtcdDeletedInstances lists the instance until then.
    changes DeleteEtcdBackups in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: RECORDS,
        effects: [DELETES_ALL_BACKUPS by ["InstanceId"]],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: DeleteEtcdBackupsRequest {
            /// ID that the instance had.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DeleteEtcdBackupsResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Lists the deleted instances that still have backups, a WAL archive or quarantined data, sorted by ID.
    reads DescribeEtcdDeletedInstances in "etcd" {
        access: Read on Each,
        extension: true,
        errors: [InternalErrorUnexpectedInternal],
        request: DescribeEtcdDeletedInstancesRequest {
            /// Number of instances to skip. The default is 0.
            "Offset" offset: Option<u64> => example("0");
            /// Number of instances to return, at most 100. The default, also for 0, is 20.
            "Limit" limit: Option<u64> => range(0, 100), example("20");
        }
        response: DescribeEtcdDeletedInstancesResponse {
            /// The instances on this page.
            "Instances" instances: Vec<EtcdDeletedInstance>;
            /// Number of instances on all pages.
            "TotalCount" total_count: u64 => example("1");
        }
        example_request: r#"{"Limit":20}"#,
        example_response: r#"{"Response":{"Instances":[{"InstanceId":"etcd-abcd1234","Name":"orders","LastBackupAt":"2026-11-23T10:00:00Z","Restore":{"SnapshotName":null,"Timeline":null,"Index":null,"AcceptLoss":false,"InPlace":false,"SkipBackup":false,"NewName":null},"KeptUntil":"2026-11-30T10:00:00Z","QuarantinedIn":null,"QuarantineMsg":"","DeletedAt":"2026-11-23T10:00:05Z"}],"TotalCount":1,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Lists an instance's backup storage and registers the complete snapshots that the service does not know. Such
    /// snapshots exist after the store was recovered from a copy. Nothing is deleted.
    changes ScanEtcdBackups in "etcd" {
        access: Write on Instance("InstanceId"),
        states: RECORDS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceInUse, ResourceNotFound, ResourceUnavailable],
        request: ScanEtcdBackupsRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// If true, storage is only listed and nothing is registered. Unlike DryRun, this returns a response.
            "ListOnly" list_only: Option<bool> => preview(), example("false");
        }
        response: ScanEtcdBackupsResponse {
            /// Name of the newest good snapshot in storage, if it is newer than every good one that was registered before
            /// this request. Otherwise null.
            "Newest" newest: Option<String> => example("test");
            /// Names of the snapshots that this request registered.
            "Registered" registered: Vec<String> => example("[\"test\"]");
            /// The error for each bucket that could not be listed. If no bucket can be listed, the request fails.
            "Unreadable" unreadable: Vec<String> => example("[]");
            /// The end of the archive, if the instance is not serving and the archive is newer than every good snapshot.
            "ArchiveUntil" archive_until: Option<String> => example("2026-11-29T20:15:00Z");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Newest":"test","Registered":["test"],"Unreadable":[],"ArchiveUntil":null,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Sets which other accounts may create new instances from a snapshot. Those accounts need the instance ID, the
    /// snapshot name and the region. They cannot see anything else about the instance, so they must specify the network
    /// and size of the new instance themselves. The list replaces the previous one, and an empty list stops sharing.
    /// Restores that have already started continue.
    changes ShareEtcdSnapshot in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: RECORDS,
        effects: [SHARES_DATA by ["AccountIds"]],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: ShareEtcdSnapshotRequest {
            /// ID of the instance that the snapshot was taken from.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the snapshot, 1 to 128 characters.
            "SnapshotName" snapshot_name: String => length(1, 128), example("test");
            /// IDs of all accounts that may use the snapshot, at most 20.
            "AccountIds" account_ids: Vec<String> => items(0, 20), length(1, 64), example("[\"100000000002\"]");
        }
        response: ShareEtcdSnapshotResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","SnapshotName":"test","AccountIds":["100000000002"]}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Deletes a snapshot, even if its instance has been deleted. The stored data is removed shortly after the call
    /// returns.
    changes DeleteEtcdSnapshot in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: RECORDS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: DeleteEtcdSnapshotRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the snapshot, 1 to 128 characters.
            "SnapshotName" snapshot_name: String => length(1, 128), example("test");
            /// Delete only the record and leave any objects in the storage. Use it if the storage is gone for good.
            "RecordOnly" record_only: Option<bool> => example("false");
        }
        response: DeleteEtcdSnapshotResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","SnapshotName":"test"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Deletes a backup policy. Its snapshots are kept until you delete them.
    changes DeleteEtcdSnapshotPolicy in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: RECORDS except [Deleting],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: DeleteEtcdSnapshotPolicyRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the policy, 1 to 128 characters.
            "SnapshotPolicyName" snapshot_policy_name: String => length(1, 128), example("test");
        }
        response: DeleteEtcdSnapshotPolicyResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","SnapshotPolicyName":"test"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Counts the snapshots that retention would delete if a policy kept other numbers of them. Omitted parameters have
    /// the policy's current value.
    reads DescribeEtcdRetentionChange in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdRetentionChangeRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the policy, 1 to 128 characters.
            "SnapshotPolicyName" snapshot_policy_name: String => length(1, 128), example("test");
            /// Number of newest snapshots to keep, 0 to 1000. 0 stands for the current number.
            "MaxBackupCount" max_backup_count: Option<u64> => range(0, 1000), example("3");
            /// Number of hourly snapshots to keep, 0 to 1000.
            "KeepHourly" keep_hourly: Option<u64> => range(0, 1000), example("24");
            /// Number of daily snapshots to keep, 0 to 1000.
            "KeepDaily" keep_daily: Option<u64> => range(0, 1000), example("7");
            /// Number of weekly snapshots to keep, 0 to 1000.
            "KeepWeekly" keep_weekly: Option<u64> => range(0, 1000), example("4");
        }
        response: DescribeEtcdRetentionChangeResponse {
            /// Number of existing snapshots that the policy keeps now, and would no longer keep.
            "DeletedCount" deleted_count: u64 => example("21");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","SnapshotPolicyName":"test","MaxBackupCount":3}"#,
        example_response: r#"{"Response":{"DeletedCount":21,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Changes which snapshots a policy keeps in addition to the newest MaxBackupCount, and how often it runs a restore
    /// test. Omitted parameters are not changed.
    changes ModifyEtcdSnapshotRetention in "etcd" {
        access: Write on Instance("InstanceId"),
        states: RECORDS except [Deleting],
        effects: [SHORTENS_RETENTION by ["KeepHourly", "KeepDaily", "KeepWeekly"]],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: ModifyEtcdSnapshotRetentionRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the policy, 1 to 128 characters.
            "SnapshotPolicyName" snapshot_policy_name: String => length(1, 128), example("test");
            /// Number of hourly snapshots to keep (the newest of each hour), 0 to 1000.
            "KeepHourly" keep_hourly: Option<u64> => range(0, 1000), example("24");
            /// Number of daily snapshots to keep (the newest of each UTC day), 0 to 1000.
            "KeepDaily" keep_daily: Option<u64> => range(0, 1000), example("7");
            /// Number of weekly snapshots to keep (the newest of each week, starting on Monday in UTC), 0 to 1000.
            "KeepWeekly" keep_weekly: Option<u64> => range(0, 1000), example("4");
            /// Runs a restore test on every Nth snapshot, 0 to 1000. 1 tests every snapshot, and 0 turns the tests off.
            "ProveEvery" prove_every: Option<u64> => range(0, 1000), example("1");
        }
        response: ModifyEtcdSnapshotRetentionResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","SnapshotPolicyName":"test","KeepDaily":7}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Restores a snapshot in place or into a new instance. An in-place restore first backs up the current data, then
    /// quarantines it. Clients can connect once the restored data has been verified. Credentials do not change. If the
    /// etcd version supports it, the revision is raised far above the previous one so that watchers notice the restore.
    changes RestoreEtcdSnapshot in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: OPERATION and [Busy, Waking, Restoring, Halted]
            and [External, Migrating, Finishing, Releasing, Deleting, Expired, Paused, Hibernating, Hibernated] if NewInstance
            and [Hibernating, Hibernated] if HibernationOpen
            and [Finishing] if FinishUnderWay,
        effects: [
            COPIES_DATA by ["NewInstance"], CREATES_INSTANCE by ["NewInstance"], CHOOSES_CA by ["NewInstance.ClientCa"],
            READS_KEY_NAMES by ["PointInTime.BeforeDeleteOf"], TAKES_SNAPSHOT by ["Latest", "PointInTime.Latest"],
            STARTS_ARCHIVE by ["NewInstance.Archive"], OMITS_ARCHIVE by ["NewInstance.Archive"],
        ],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterParam, LimitExceededQuotaEtcdLimit, OperationDenied,
            ResourceInUse, ResourceNotFound, ResourceUnavailable,
        ],
        request: RestoreEtcdSnapshotRequest {
            /// ID of the instance that the snapshot was taken from.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the snapshot, 1 to 128 characters. Required unless PointInTime or Latest is set.
            "SnapshotName" snapshot_name: Option<String> => length(1, 128), example("test");
            /// A moment in the instance's archive to restore instead. The restore first builds a snapshot of that moment.
            /// After a restore in place, that is kept until you delete it.
            "PointInTime" point_in_time: Option<EtcdPointInTime>;
            /// Restores the newest data. While the instance serves and has lost nothing, that is its current data: a new
            /// instance gets it from a new snapshot unless a backup has it, and a restore in place is refused. Otherwise
            /// it is the backup that DescribeEtcdRecovery returns as Newest.
            "Latest" latest: Option<bool> => example("false");
            /// With Latest or PointInTime.Latest: restores although newer data may exist that cannot be used, for example
            /// behind a gap in the archive. Without it, such a request is refused.
            "AcceptLoss" accept_loss: Option<bool> => example("false");
            /// The new instance to create from the snapshot. If omitted, the snapshot is restored in place, which only
            /// the owner of the instance may do.
            "NewInstance" new_instance: Option<EtcdRestoreTarget>;
            /// Skips the backup of the current data before an in-place restore, for example because that data is
            /// unreadable.
            "SkipBackup" skip_backup: Option<bool> => example("false");
            /// Replaces etcd's users, roles and passwords with those in the backup. Without it, a restore in place keeps
            /// the present ones if the cluster serves and has lost no data, and otherwise takes the backup's without the
            /// access that cetcd has taken away since. A new instance always has the backup's.
            "RestoreUsers" restore_users: Option<bool> => example("false");
            /// The password that the etcd user root had when the snapshot was taken, 1 to 72 characters. Only with
            /// `NewInstance`. cetcd needs it if the instance takes no client certificates, authentication was on, and
            /// the original instance is deleted or does not have the password stored. If only the original
            /// instance had authentication on, cetcd turns it on with this password.
            "RootPassword" root_password: Option<String> => length(1, 72), sensitive(), example("123");
        }
        response: RestoreEtcdSnapshotResponse {
            /// ID of the instance being restored: the original instance or the new one.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the snapshot that is restored.
            "SnapshotName" snapshot_name: String => example("test");
            /// Whether that snapshot is taken for this restore. For a new instance, it expires a week after that has a
            /// verified backup.
            "TakesSnapshot" takes_snapshot: bool => example("false");
            /// If the archive is restored: when the archiver observed that state.
            "RestoredTime" restored_time: Option<String> => example("2026-11-29T20:14:59.8Z");
            /// The data and the settings that the restore leaves out.
            "Warnings" warnings: Vec<String>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","SnapshotName":"test"}"#,
        example_response: r#"{"Response":{"InstanceId":"etcd-abcd1234","SnapshotName":"test","TakesSnapshot":false,"RestoredTime":null,"Warnings":[],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Starts a restore test of a snapshot. Shortly after the call returns, the whole snapshot is read, restored into a
    /// temporary etcd member and verified.
    changes VerifyEtcdSnapshot in "etcd" {
        access: Write on Instance("InstanceId"),
        states: RECORDS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: VerifyEtcdSnapshotRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Name of the snapshot, 1 to 128 characters.
            "SnapshotName" snapshot_name: String => length(1, 128), example("test");
        }
        response: VerifyEtcdSnapshotResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","SnapshotName":"test"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
