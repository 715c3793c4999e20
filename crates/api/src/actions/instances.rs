//! Actions that create, list, resize, upgrade, downgrade, recover and delete instances, and report their health.

use crate::structures::{
    ChargePrepaidConfig, Etcd, EtcdActivity, EtcdAdvancedSettings, EtcdAlarm, EtcdCaInput, EtcdCondition,
    EtcdHealthSummary, EtcdOption, EtcdOwner, EtcdSharedHost, EtcdSurvivor, EtcdTextSpan, Filter,
};
use crate::values::{ChargeType, ClientAuth};

action! {
    /// Creates an etcd instance and returns its ID immediately. Call DescribeEtcdCreatingProgress to follow the
    /// progress.
    changes CreateEtcdInstance in "etcd" {
        access: Write on NewInstance,
        effects: [
            CHOOSES_CA by ["ClientCa"],
            SETS_ROOT_PASSWORD by ["RootPassword"],
            OPENS_PUBLIC_ADDRESS by ["AllowedNetworks"],
            STARTS_ARCHIVE by ["Archive"],
            OMITS_ARCHIVE by ["Archive"],
            SETS_GRAFANA_PASSWORD by ["AdvancedSettings.MonitorSettings.PrometheusCreationParam"],
            CREATES_PROMETHEUS by ["AdvancedSettings.MonitorSettings.PrometheusCreationParam"],
            USES_PROMETHEUS by ["AdvancedSettings.MonitorSettings.ExistedPrometheusInstanceId"],
        ],
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterParam, LimitExceededQuotaEtcdLimit, OperationDenied,
            ResourceInsufficient, ResourceNotFound, ResourceUnavailable, UnsupportedOperation,
        ],
        request: CreateEtcdInstanceRequest {
            /// Name of the instance, 1 to 60 characters, no control characters. White space around it is removed.
            "Name" name: String => length(1, 60), example("etcd-cluster-1");
            /// ID of the VPC to create the instance in.
            "VpcId" vpc_id: String => length(1, 64), example("vpc-abcd1234");
            /// ID of the subnet for the client endpoint.
            "ServiceSubnetId" service_subnet_id: String => length(1, 64), example("subnet-abcd1234");
            /// IDs of 1 to 9 subnets to spread the members across.
            "SubnetIds" subnet_ids: Vec<String> => items(1, 9), length(1, 64), example("[\"subnet-abcd1234\"]");
            /// etcd version, at most 32 characters. Must be listed by DescribeEtcdAvailableVersions.
            "EtcdVersion" etcd_version: String => length(1, 32), example("v3.4.9");
            /// Number of members: 1, 3, 5, 7 or 9.
            "Size" size: u64 => one_of(&[1, 3, 5, 7, 9]), example("3");
            /// Description, at most 256 characters; newlines and tabs are allowed.
            "Description" description: Option<String> => length(0, 256), multiline(), example("examplecluster");
            /// Settings for security, compaction, monitoring, backups and additional names in the server certificate.
            "AdvancedSettings" advanced_settings: Option<EtcdAdvancedSettings>;
            /// Billing mode: PREPAID or POSTPAID_BY_HOUR.
            "ChargeType" charge_type: Option<ChargeType> => example("PREPAID");
            /// Prepaid billing settings.
            "ChargePrepaid" charge_prepaid: Option<ChargePrepaidConfig>;
            /// Disk size per member in GB, 1 to 32000.
            "DiskSize" disk_size: Option<u64> => range(1, 32_000), example("50");
            /// Whether deletion protection is on.
            "DeletionProtection" deletion_protection: Option<bool> => example("true");
            /// Opens a public endpoint to these networks, as EnableEtcdInternet does: at most 32 CIDR blocks or single
            /// addresses. Needs permission for EnableEtcdInternet on all instances, and client certificates or `ClientAuth`.
            /// This parameter is a cetcd extension.
            "AllowedNetworks" allowed_networks: Option<Vec<String>> => items(0, 32), length(1, 64),
                example("[\"10.0.0.0/8\"]");
            /// Your own CA, to issue the client and server certificates. By default, cetcd generates one. Needs `Https`
            /// and permission for DescribeEtcdCredentials on all instances. This parameter is a cetcd extension.
            "ClientCa" client_ca: Option<EtcdCaInput>;
            /// On Kubernetes: settings for the instance's pods, in the form that ModifyEtcdSettings takes. This parameter
            /// is a cetcd extension.
            "PodSettings" pod_settings: Option<String> => length(0, 16_384), multiline(), example("{}");
            /// On Kubernetes: the storage class of the members' volumes, at most 253 characters. If omitted or
            /// empty, the class of the subnet or VPC is used. This parameter is a cetcd extension.
            "StorageClass" storage_class: Option<String> => length(0, 253), example("ssd");
            /// On Kubernetes: annotations of the Services that clients connect to, in the form that ModifyEtcdSettings
            /// takes. This parameter is a cetcd extension.
            "ServiceAnnotations" service_annotations: Option<String> => length(0, 16_384), multiline(), example("{}");
            /// Whether to turn on the WAL archive, which keeps every write restorable for 7 days. Default: true if the
            /// archive can work, unless the server's setting `backup.archive` is off. This parameter is a cetcd extension.
            "Archive" archive: Option<bool> => example("true");
            /// Options of etcd, at most 32, as in ModifyEtcdSettings. This parameter is a cetcd extension.
            "Options" options: Option<Vec<EtcdOption>> => items(0, 32);
            /// The credentials that clients need. With `password`, no client is served before authentication is on. With
            /// `none`, a public endpoint needs the server's setting `internet.anonymous`, and admits only private
            /// networks. By default, `SecuritySettings` decides. This parameter is a cetcd extension.
            "ClientAuth" client_auth: Option<ClientAuth> => example("password");
            /// With `ClientAuth` set to `password`: the password of the etcd user root, at most 72 bytes. Needs permission
            /// for DescribeEtcdCredentials on all instances. This parameter is a cetcd extension.
            "RootPassword" root_password: Option<String> => length(1, 72), sensitive(), example("123");
        }
        response: CreateEtcdInstanceResponse {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        example_request: r#"{"Name":"etcd-cluster-1","Description":"examplecluster","VpcId":"vpc-abcd1234","ServiceSubnetId":"subnet-abcd1234","SubnetIds":["subnet-abcd1234"],"EtcdVersion":"v3.4.9","Size":3,"AdvancedSettings":{"MonitorSettings":{"ExistedPrometheusInstanceId":"prom-abcd1234"},"BackupSettings":{"BackupInterval":300,"MaxBackupCount":5}},"DeletionProtection":true}"#,
        example_response: r#"{"Response":{"InstanceId":"etcd-abcd1234","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Lists the instances of the caller's account in the region. Select instances by ID or by filter, but not both.
    reads DescribeEtcdInstances in "cloud-native-etcd" {
        access: Read on Each,
        errors: [InternalError, InternalErrorUnexpectedInternal, InvalidParameter, UnauthorizedOperationCamNoAuth],
        request: DescribeEtcdInstancesRequest {
            /// IDs of at most 100 instances. Cannot be combined with Filters.
            "InstanceIds" instance_ids: Option<Vec<String>> => items(0, 100), example("[\"etcd-abcd1234\"]");
            /// At most 10 filters. Filter names: vpc-id, instance-id. Cannot be combined with InstanceIds.
            "Filters" filters: Option<Vec<Filter>> => items(0, 10), filter_names(&["vpc-id", "instance-id"]);
            /// Number of instances to skip. Default: 0.
            "Offset" offset: Option<u64> => example("0");
            /// Maximum number of instances to return, up to 50. If omitted or 0, the limit is 20.
            "Limit" limit: Option<u64> => range(0, 50), example("0");
        }
        response: DescribeEtcdInstancesResponse {
            /// The instances on this page.
            "Etcds" etcds: Option<Vec<Etcd>>;
            /// Total number of matching instances.
            "TotalCount" total_count: u64 => example("10");
        }
        example_request: r#"{"InstanceIds":["etcd-abcd1234"]}"#,
        example_response: r#"{"Response":{"Etcds":[{"InstanceId":"etcd-abcd1234","Name":"etcd-cluster-1","Description":"examplecluster","VpcId":"vpc-abcd1234","Version":"v3.4.9","Status":"running","Members":[{"Name":"etcd-abcd1234-etcd-0","Version":"v3.4.9","Zone":"ap-guangzhou-1","Status":"Running"}],"Endpoint":"https://10.0.1.127:2379","DeletionProtection":true}],"TotalCount":1,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Changes the number of members of an instance.
    changes ResizeEtcdInstance in "etcd" {
        access: Write on Instance("InstanceId"),
        states: CHANGE,
        aliases: ["ResizeEtcInstance"],
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound, UnsupportedOperation],
        request: ResizeEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// New number of members: 1, 3, 5, 7 or 9.
            "Size" size: u64 => one_of(&[1, 3, 5, 7, 9]), example("5");
        }
        response: ResizeEtcdInstanceResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","Size":5}"#,
        example_response: r#"{"Response":{"RequestId":"abcdefg"}}"#,
    }
}

action! {
    /// Upgrades an instance to a newer etcd release in the same or the next minor version. To go back, call
    /// DowngradeEtcdInstance.
    changes UpgradeEtcdInstance in "etcd" {
        access: Write on Instance("InstanceId"),
        states: CHANGE except [Recovering] and [Recovering] if Unchanged,
        aliases: ["UpgradeEtcInstance"],
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterParam, OperationDenied, ResourceNotFound,
            UnsupportedOperation,
        ],
        request: UpgradeEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Version to upgrade to, at most 32 characters. Must be listed by DescribeEtcdAvailableVersions.
            "EtcdVersion" etcd_version: String => aliases(&["EtcVersion", "EtdVersion"]), length(1, 32),
                example("v3.5.2");
            /// Whether an upgrade to 3.6 may delete the v2 data that a migration brought. Default: false. This parameter
            /// is a cetcd extension.
            "DiscardV2Data" discard_v2_data: Option<bool> => example("false");
        }
        response: UpgradeEtcdInstanceResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","EtcdVersion":"v3.5.2"}"#,
        example_response: r#"{"Response":{"RequestId":"abcdefg"}}"#,
    }
}

action! {
    /// Downgrades an instance while it serves: to an earlier patch release, from 3.6 to 3.5.26 or later, or from 3.7 to
    /// 3.6.11 or later. It takes a snapshot and restarts one member at a time. Automatic upgrades then skip the patch
    /// releases that are installed now. The task has the type `downgrade_instance`, and can be cancelled at any time.
    changes DowngradeEtcdInstance in "etcd" {
        access: Write on Instance("InstanceId"),
        states: CHANGE except [Recovering] and [Recovering] if Unchanged,
        effects: [CHANGES_VERSION],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, InvalidParameterParam, OperationDenied, ResourceNotFound],
        request: DowngradeEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Version to go back to, at most 32 characters. Must be listed by DescribeEtcdAvailableVersions.
            "EtcdVersion" etcd_version: String => length(1, 32), example("v3.5.30");
        }
        response: DowngradeEtcdInstanceResponse {
            /// The effects on backups and on automatic upgrades.
            "Warnings" warnings: Vec<String>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","EtcdVersion":"v3.5.30"}"#,
        example_response: r#"{"Response":{"Warnings":[],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Deletes an instance with its members. First a verified snapshot gets every acknowledged write. If none is possible,
    /// one member's data is quarantined, and the last step of the task says so. Both expire after the server's
    /// `recovery.quarantine_days`. Earlier backups are kept. With EnableDeleteCos, nothing is kept. The request is refused
    /// while deletion protection is on, unless it has OverrideProtection. A dry run says what would be kept.
    changes DeleteEtcdInstance in "etcd" {
        access: Destroy on Instance("InstanceId"),
        // Before the finish of a migration, this could cost the source its quorum or split the cluster in two.
        states: RECORDS except [Migrating, Releasing],
        effects: [
            DELETES_BACKUPS by ["InstanceId"], TAKES_SNAPSHOT by ["FinalSnapshotName"],
            OVERRIDES_PROTECTION by ["OverrideProtection"],
        ],
        extension: true,
        errors: [
            FailedOperationResourceExistAlready, InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound,
            ResourceUnavailable,
        ],
        request: DeleteEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Whether to give up the data that no backup has: nothing new is kept. It also ends the wait of an earlier
            /// request for its snapshot. An instance whose migration cannot finish needs this, because the source
            /// can lose its quorum. Default: false.
            "DiscardData" discard_data: Option<bool> => example("false");
            /// Like DiscardData, but it has no effect on an instance that is hibernated or finishing a migration.
            "SkipBackup" skip_backup: Option<bool> => example("false");
            /// Takes a snapshot with this new name that does not expire, and only then accepts the deletion. While it is
            /// in progress, the request fails with `ResourceUnavailable`: repeat it with the same name. Later writes get
            /// a further snapshot, which does not expire either. If one of them fails, the instance keeps running.
            "FinalSnapshotName" final_snapshot_name: Option<String> => length(1, 128), example("final");
            /// Deletes the instance although deletion protection is on. The protection stays on if the deletion is refused
            /// or withdrawn. Default: false.
            "OverrideProtection" override_protection: Option<bool> => example("false");
        }
        response: DeleteEtcdInstanceResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns the health conditions of an instance, with the time each one last changed and advice for those that are
    /// failing.
    reads DescribeEtcdHealth in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdHealthRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DescribeEtcdHealthResponse {
            /// True if no problem affects clients or needs an operator. Informational conditions and `InstanceStable` are
            /// ignored. False for a hibernated instance.
            "Healthy" healthy: bool => example("true");
            /// The health in one word. `degraded` means that a member is down and the cluster serves. `planned` means that
            /// members are stopped on purpose, as in a hibernation or a rolling restart.
            "State" state: Option<String> =>
                values(&["healthy", "planned", "degraded", "needs_attention", "not_serving", "data_lost", "unknown"]),
                example("healthy");
            /// The health conditions.
            "Conditions" conditions: Option<Vec<EtcdCondition>>;
            /// The state of each of etcd's alarms.
            "Alarms" alarms: Option<Vec<EtcdAlarm>>;
            /// Type of the failing condition to deal with first. Null if none fails, apart from a version notice.
            "MainCondition" main_condition: Option<String> => example("Quorum");
            /// One line about known issues of the etcd version that leave the instance healthy. If it is set, the failing
            /// condition `VersionSupported` has the details and is not a problem.
            "VersionNotice" version_notice: Option<String> =>
                example("etcd v3.6.18 has a rare bug that is fixed in v3.7.0. No action is needed.");
            /// False if the version has only rare bugs that no patch of its minor version fixes. Null without a VersionNotice.
            "VersionNeedsAction" version_needs_action: Option<bool> => example("false");
            /// What cetcd is doing or waiting for, if that takes more than a moment. Null if the instance is in its
            /// desired state.
            "Activity" activity: Option<EtcdActivity>;
            /// Since when the status is out of date because no controller observes the instance, RFC 3339 in UTC. Null if
            /// the status is current.
            "StaleSince" stale_since: Option<String> => example("2026-11-23T10:00:00Z");
            /// Whether every member is confirmed to have lost its data, so that only a restore brings the instance back.
            "DataLost" data_lost: bool => example("false");
            /// The hosts or Kubernetes nodes that run more than one member. Such members fail together, whatever their
            /// zones are.
            "SharedHosts" shared_hosts: Option<Vec<EtcdSharedHost>>;
            /// The Kubernetes namespace and resource that the instance belongs to. Null if it belongs to none.
            "Owner" owner: Option<EtcdOwner>;
            /// `hibernating`, `hibernated` or `waking`. Null for any other instance.
            "Hibernation" hibernation: Option<String> => values(&["hibernating", "hibernated", "waking"]),
                example("hibernated");
            /// Name of the final backup of a hibernated instance. Null if it was skipped or is no longer usable.
            "FinalBackup" final_backup: Option<String> => example("before-hibernation-2");
            /// Whether the final backup has every write. False if clients wrote while it was taken. Null without one.
            "FinalBackupComplete" final_backup_complete: Option<bool> => example("true");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Healthy":true,"State":"healthy","Conditions":[{"Type":"MembersHealthy","Holds":true,"Reason":"","Since":"2026-11-23T10:00:00Z","Advice":"","NextStep":null,"CausedBy":null,"Title":null}],"Alarms":[{"Name":"NOSPACE","State":"clear"},{"Name":"CORRUPT","State":"clear"}],"MainCondition":null,"VersionNotice":null,"VersionNeedsAction":null,"Activity":null,"StaleSince":null,"DataLost":false,"SharedHosts":[],"Owner":null,"Hibernation":null,"FinalBackup":null,"FinalBackupComplete":null,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns a short health summary for several instances, with the most serious problem of each.
    reads DescribeEtcdHealthSummary in "etcd" {
        access: Read on Each,
        extension: true,
        errors: [InternalErrorUnexpectedInternal],
        request: DescribeEtcdHealthSummaryRequest {
            /// IDs of at most 100 instances. Default: all instances in the region.
            "InstanceIds" instance_ids: Option<Vec<String>> => items(0, 100), example("[\"etcd-abcd1234\"]");
        }
        response: DescribeEtcdHealthSummaryResponse {
            /// The instances, oldest first.
            "Instances" instances: Option<Vec<EtcdHealthSummary>>;
            /// The things that the server or these instances still lack for production: `remote_backups`, `archive` and
            /// `alert_receiver`. Only the server's first account gets this list.
            "ProductionGaps" production_gaps: Option<Vec<String>> => example("[\"alert_receiver\"]");
        }
        example_request: r#"{"InstanceIds":["etcd-abcd1234"]}"#,
        example_response: r#"{"Response":{"Instances":[{"InstanceId":"etcd-abcd1234","Healthy":false,"State":"degraded","Severity":"warning","Trouble":"1 of 3 members is down","Reason":"member 2 has exited","NextCommand":"cetcd logs etcd-abcd1234","NextStep":{"Kind":"logs","TaskId":null,"Restore":null,"Phrase":"","Remark":""},"LastBackupAt":"2026-11-23T10:00:00Z","DatabaseSize":20480,"StaleSince":null,"PublicEndpoint":null,"Hibernation":null,"Owner":null}],"ProductionGaps":["alert_receiver"],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Recovers an instance that has lost quorum by restarting the cluster from the surviving member with the newest
    /// data. Writes acknowledged after that member's CompleteUntil time may be lost. The data of all other members is
    /// quarantined. If the instance's archive has newer writes than that member, the archive is restored in place instead.
    changes RecoverEtcdInstance in "etcd" {
        access: Destroy on Instance("InstanceId"),
        // Before the finish of a migration, this could cost the source its quorum or split the cluster in two.
        states: OPERATION and [Finishing, Expired, Busy, Waking, Halted]
            and [Releasing, Deleting, Paused, Restoring, Hibernating] if Preview
            and [Restoring] if RestoreChecked
            and [Hibernating, Hibernated] if HibernationOpen,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: RecoverEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Returns the recovery plan without changing anything.
            "DryRun" dry_run: Option<bool> => example("true");
            /// Recovers from the surviving member even if the archive is newer or cannot be read.
            "SkipArchive" skip_archive: Option<bool> => example("false");
            /// Recovers even if a fault of the host, such as a taken port or a full disk, keeps members with their data
            /// from starting. Set it only if that fault cannot be removed, because their writes may be lost.
            "AcceptLoss" accept_loss: Option<bool> => example("false");
        }
        response: RecoverEtcdInstanceResponse {
            /// Whether the instance has lost quorum and has a surviving member or a salvaged database to recover from.
            "Recoverable" recoverable: bool => example("true");
            /// Describes the failure, the data that recovery would keep and the writes that may be lost. If recovery is
            /// not possible, explains why.
            "Reason" reason: String => example("writes have failed since 2026-11-23T10:00:07Z, with 1 of 3 voting members reachable");
            /// The sentences and the times in the description of the failure.
            "ReasonSpans" reason_spans: Option<Vec<EtcdTextSpan>>;
            /// The surviving members.
            "Survivors" survivors: Option<Vec<EtcdSurvivor>>;
            /// Set if the recovery restores the archive, which has the writes up to this time. No survivor is chosen then.
            "ArchiveUntil" archive_until: Option<String> => example("2026-11-23T10:00:06Z");
            /// Whether a recovery is refused without AcceptLoss, because a fault of the host keeps members from starting.
            "NeedsAcceptLoss" needs_accept_loss: Option<bool> => example("false");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","DryRun":true}"#,
        example_response: r#"{"Response":{"Recoverable":true,"Reason":"writes have failed since 2026-11-23T10:00:07Z, with 1 of 3 voting members reachable","Survivors":[{"Member":"etcd-abcd1234-etcd-0","LogIndex":1042,"Revision":980,"CompleteUntil":"2026-11-23T10:00:00Z","Chosen":true}],"ArchiveUntil":null,"NeedsAcceptLoss":false,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
