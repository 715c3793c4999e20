//! Actions that change an instance's attributes, configuration and deletion protection.

use crate::format::Format;
use crate::structures::{
    ChargePrepaidConfig, EtcdAutoCompactionSettings, EtcdMonitorSettings, EtcdOption, EtcdResources,
    EtcdSecuritySettings, InstanceConfig,
};
use crate::values::{AutoUpgrade, ChargeType, ClientAuth};

action! {
    /// Changes the attributes of an instance. Omitted parameters are not changed.
    changes ModifyEtcdAttribute in "etcd" {
        access: Write on Instance("InstanceId"),
        states: SETTINGS
            and [External, Migrating, Finishing] if LabelsOnly
            and [Busy, Waking, Restoring] if ResolvesTask
            and [Hibernating, Hibernated] if HibernationOpen,
        effects: [SETS_ROOT_PASSWORD by ["Password"], SCHEDULES_BACKUP_DELETION by ["EnableDeleteCos"]],
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound, UnsupportedOperation],
        request: ModifyEtcdAttributeRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => aliases(&["InstancedId"]), example("etcd-1234abcd");
            /// New name, 1 to 60 characters, no control characters. White space around it is removed.
            "Name" name: Option<String> => length(1, 60), example("test");
            /// New description, at most 256 characters; newlines and tabs are allowed.
            "Description" description: Option<String> => length(0, 256), multiline(), example("example");
            /// Password of the etcd user root: 1 to 72 characters, at most 72 bytes, no control characters. If
            /// authentication is off, the password is stored and takes effect when authentication is turned on.
            "Password" password: Option<String> => length(1, 72), sensitive(), example("123");
            /// `true` turns on etcd authentication and requires a Password from this or an earlier request. `false`
            /// leaves authentication off, and is refused if it is on. To turn it off, call DisableEtcdAuth.
            "EnableAuth" enable_auth: Option<bool> => example("false");
            /// Whether to delete the backups when the instance is deleted. By default they are kept.
            "EnableDeleteCos" enable_delete_cos: Option<bool> => example("false");
            /// IDs of 1 to 9 subnets to place the members in.
            "SubnetIds" subnet_ids: Option<Vec<String>> => items(1, 9), length(1, 64),
                example("[\"subnet-roxjj71s\"]");
        }
        response: ModifyEtcdAttributeResponse {}
        example_request: r#"{"InstanceId":"etcd-1234abcd","Name":"test","Description":"example"}"#,
        example_response: r#"{"Response":{"RequestId":"abcdefg"}}"#,
    }
}

action! {
    /// Turns off etcd authentication. Any client that can connect (with a certificate, if the instance requires one)
    /// can then read and write every key. Users and roles are kept.
    changes DisableEtcdAuth in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: CHANGE,
        effects: [GIVES_DATA_ACCESS],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: DisableEtcdAuthRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DisableEtcdAuthResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Changes the configuration of an instance. Omitted parameters are not changed.
    changes ModifyEtcdConfiguration in "etcd" {
        access: Write on Instance("InstanceId"),
        states: SETTINGS and [Deleting] if RecordsOnly and [Busy, Waking] if ResolvesTask,
        effects: [
            SCHEDULES_EXPIRY by ["ChargeType", "PrepaidConfig"],
            SETS_GRAFANA_PASSWORD by ["MonitorSettings.PrometheusCreationParam"],
            CREATES_PROMETHEUS by ["MonitorSettings.PrometheusCreationParam"],
            USES_PROMETHEUS by ["MonitorSettings.ExistedPrometheusInstanceId"],
            EXPOSES_METRICS by ["MonitorSettings"],
            SHORTENS_HISTORY by ["AutoCompactionSettings"],
            RESIZES by ["InstanceConfig.Size"],
        ],
        errors: [
            InternalErrorDbRecordNotFound, InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound,
            ResourceUnavailable, ResourceUnavailablePrometheusStatusError, UnsupportedOperation,
        ],
        request: ModifyEtcdConfigurationRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Settings for automatic history compaction.
            "AutoCompactionSettings" auto_compaction_settings: Option<EtcdAutoCompactionSettings>;
            /// Monitoring settings.
            "MonitorSettings" monitor_settings: Option<EtcdMonitorSettings>;
            /// Billing mode: PREPAID or POSTPAID_BY_HOUR.
            "ChargeType" charge_type: Option<ChargeType> => example("PREPAID");
            /// CPU and memory per member, and the number of members.
            "InstanceConfig" instance_config: Option<InstanceConfig>;
            /// Prepaid billing settings. CreateEtcdInstance calls this parameter ChargePrepaid. Time that is already
            /// paid for is kept, and a new period applies from the next renewal.
            "PrepaidConfig" prepaid_config: Option<ChargePrepaidConfig>;
            /// Requests and limits per member, in place of InstanceConfig. Replaces all current ones, so an empty object
            /// removes them. This parameter is a cetcd extension.
            "Resources" resources: Option<EtcdResources>;
        }
        response: ModifyEtcdConfigurationResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","AutoCompactionSettings":{"AutoCompactionRetention":"2h","AutoCompactionMode":"periodic"},"MonitorSettings":{"ExistedPrometheusInstanceId":"prom-abcd1234"}}"#,
        example_response: r#"{"Response":{"RequestId":"abcdefg"}}"#,
    }
}

action! {
    /// Changes the disk size, the names in the server certificate, and etcd's limits and timeouts. Omitted parameters
    /// are not changed. If a change requires it, the members get a rolling restart.
    changes ModifyEtcdSettings in "etcd" {
        access: Write on Instance("InstanceId"),
        states: SETTINGS and [Busy] if ResolvesTask,
        effects: [ENABLES_UPGRADES by ["AutoUpgrade"]],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, InvalidParameterParam, OperationDenied, ResourceNotFound],
        request: ModifyEtcdSettingsRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Disk size per member in GB, 1 to 32000. It cannot be reduced. The database quota is half the disk size,
            /// up to 8 GiB or the option `quota-backend-bytes`.
            "DiskSize" disk_size: Option<u64> => range(1, 32_000), example("50");
            /// Additional domain names for the server certificate, comma-separated. Replaces the current list. An empty
            /// string clears it.
            "CustomDomains" custom_domains: Option<String> => format(Format::Domains), example("*.abc.com");
            /// Additional IP addresses for the server certificate, comma-separated. Replaces the current list. An empty
            /// string clears it.
            "CustomIPs" custom_ips: Option<String> => format(Format::IpAddresses), example("127.0.0.1");
            /// Maximum size of an etcd request in bytes, 1024 to 10485760 (10 MiB).
            "MaxRequestBytes" max_request_bytes: Option<u64> => range(1024, 10_485_760), example("1572864");
            /// Maximum number of operations in a transaction, 1 to 10000.
            "MaxTxnOps" max_txn_ops: Option<u64> => range(1, 10_000), example("128");
            /// Number of log entries between Raft snapshots, 1000 to 100000.
            "SnapshotCount" snapshot_count: Option<u64> => range(1000, 100_000), example("10000");
            /// Interval between leader heartbeats in milliseconds, 10 to 10000.
            "HeartbeatInterval" heartbeat_interval: Option<u64> => range(10, 10_000), example("100");
            /// Time in milliseconds without a heartbeat before the members elect a new leader. Must be at least five
            /// times HeartbeatInterval and at most 50000.
            "ElectionTimeout" election_timeout: Option<u64> => range(50, 50_000), example("1000");
            /// Whether leases longer than five minutes keep their remaining TTL across restarts and leader changes. On by default.
            /// Takes effect from etcd 3.4.31 and 3.5.13.
            "LeaseCheckpoints" lease_checkpoints: Option<bool> => example("true");
            /// Daily window for maintenance that may briefly affect clients, such as `02:00-05:00 Asia/Shanghai`. The
            /// time zone defaults to UTC. An empty string selects the server's default window.
            "MaintenanceWindow" maintenance_window: Option<String> => length(0, 64), example("02:00-05:00");
            /// Automatic upgrades. `patch` upgrades the instance to the newest installed patch release of its minor
            /// version, during its maintenance window and after a restore test. `off` upgrades only on request.
            "AutoUpgrade" auto_upgrade: Option<AutoUpgrade> => example("patch");
            /// On Kubernetes: settings for the instance's pods, as a JSON object of at most 16384 bytes. The keys are
            /// `tolerations`, `nodeSelector`, `affinity`, `priorityClassName`, `imagePullSecrets`, `labels` and
            /// `annotations`, in Kubernetes' form and with at most 32 entries each. Replaces the current settings. An
            /// empty string clears them. The VPC must allow them with the setting `instance_pod_settings`.
            "PodSettings" pod_settings: Option<String> => length(0, 16_384), multiline(), example("{}");
            /// On Kubernetes: the storage class of the members' volumes, at most 253 characters. Once a trial volume of
            /// that class works, the members are replaced one at a time. An empty string selects the class of the subnet
            /// or VPC, and moves the members that were given a class of the instance's own.
            "StorageClass" storage_class: Option<String> => length(0, 253), example("ssd");
            /// On Kubernetes: annotations of the Services that clients connect to, as a JSON object of at most 32 strings
            /// and 16384 bytes. Replaces the current ones. An empty string clears them. The VPC must allow each key with
            /// the setting `instance_service_annotations`.
            "ServiceAnnotations" service_annotations: Option<String> => length(0, 16_384), multiline(), example("{}");
            /// Options of etcd to set or remove, at most 32, such as `tls-min-version`. The others stay as they are. A
            /// name that is not supported is refused with the list of those that are.
            "Options" options: Option<Vec<EtcdOption>> => items(0, 32);
        }
        response: ModifyEtcdSettingsResponse {
            /// Warnings about options in the request that are risky or have no effect. Null if there are none.
            "Warnings" warnings: Option<Vec<String>>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","DiskSize":50}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns the configuration that the members are running with. During a change, returns the configuration of the
    /// members that have not been updated yet.
    reads DescribeEtcdConfiguration in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS except [External],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdConfigurationRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DescribeEtcdConfigurationResponse {
            /// Whether all requested changes have been rolled out. For CPU and memory limits, see `LimitsEnforced`.
            "Applied" applied: bool => example("true");
            /// Disk size per member in GB.
            "DiskSize" disk_size: u64 => example("20");
            /// Database quota in bytes. etcd rejects writes when the database exceeds it.
            "QuotaBytes" quota_bytes: u64 => example("8589934592");
            /// Additional domain names in the server certificate, comma-separated.
            "CustomDomains" custom_domains: String => example("*.abc.com");
            /// Additional IP addresses in the server certificate, comma-separated.
            "CustomIPs" custom_ips: String => example("127.0.0.1");
            /// Maximum size of an etcd request in bytes.
            "MaxRequestBytes" max_request_bytes: u64 => example("1572864");
            /// Maximum number of operations in a transaction.
            "MaxTxnOps" max_txn_ops: u64 => example("128");
            /// Number of log entries between Raft snapshots.
            "SnapshotCount" snapshot_count: u64 => example("10000");
            /// Interval between leader heartbeats in milliseconds.
            "HeartbeatInterval" heartbeat_interval: u64 => example("100");
            /// Time in milliseconds without a heartbeat before the members elect a new leader.
            "ElectionTimeout" election_timeout: u64 => example("1000");
            /// Whether long leases keep their remaining TTL across restarts and leader changes.
            "LeaseCheckpoints" lease_checkpoints: Option<bool> => example("true");
            /// Settings for automatic history compaction. Null if it is off.
            "AutoCompactionSettings" auto_compaction_settings: Option<EtcdAutoCompactionSettings>;
            /// Whether cetcd compacts the history that exceeds its budget. AutoCompactionSettings is then null.
            "HistoryBudget" history_budget: Option<bool> => example("true");
            /// TLS and client certificate settings.
            "SecuritySettings" security_settings: Option<EtcdSecuritySettings>;
            /// The credentials that a client needs. Turning authentication on or off changes it between `password` and
            /// `none`.
            "ClientAuth" client_auth: Option<ClientAuth> => example("certificate");
            /// CPU limit per member in cores, rounded up. Null if no limit is set.
            "Cpu" cpu: Option<u64> => example("2");
            /// Memory limit per member in GiB, rounded up. Null if no limit is set.
            "Mem" mem: Option<u64> => example("4");
            /// The exact requests and limits per member. Null if none is set.
            "Resources" resources: Option<EtcdResources>;
            /// The desired number of members.
            "Size" size: u64 => example("3");
            /// IDs of the subnets to place the members in.
            "SubnetIds" subnet_ids: Vec<String> => example("[\"subnet-abcd1234\"]");
            /// ID of the subnet of the client endpoint.
            "ServiceSubnetId" service_subnet_id: String => example("subnet-abcd1234");
            /// Maintenance window of the instance. Empty if it uses the server's default window.
            "MaintenanceWindow" maintenance_window: String => example("02:00-05:00");
            /// Automatic upgrades: `off` or `patch`.
            "AutoUpgrade" auto_upgrade: AutoUpgrade => example("off");
            /// The instance's own pod settings as a JSON object. Null if it has none.
            "PodSettings" pod_settings: Option<String> => example("{}");
            /// The instance's own storage class. Null if it has none.
            "StorageClass" storage_class: Option<String> => example("ssd");
            /// The instance's own annotations of its Services as a JSON object. Null if it has none.
            "ServiceAnnotations" service_annotations: Option<String> => example("{}");
            /// The options of etcd that are set, sorted by name.
            "Options" options: Option<Vec<EtcdOption>>;
            /// After a downgrade: the newest patch release that automatic upgrades skip. Null if they skip none.
            "SkippedPatch" skipped_patch: Option<String> => example("v3.5.30");
            /// The versions that the instance can be upgraded to in one step, newest first.
            "UpgradeVersions" upgrade_versions: Option<Vec<String>> => example("[\"v3.5.30\"]");
            /// The upgrade to propose: the newest of UpgradeVersions that is installed, or the newest if none is installed.
            /// Null if there is no upgrade.
            "DefaultUpgradeVersion" default_upgrade_version: Option<String> => example("v3.5.30");
            /// The versions that the instance can be downgraded to in one step, newest first.
            "DowngradeVersions" downgrade_versions: Option<Vec<String>> => example("[\"v3.5.16\"]");
            /// Whether the CPU and memory limits are enforced. Null if the instance has none of its own and no member lacks the server's.
            "LimitsEnforced" limits_enforced: Option<bool> => example("true");
            /// Warnings about options and limits that are set and have no effect. Null if there are none.
            "Warnings" warnings: Option<Vec<String>>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Applied":true,"DiskSize":20,"QuotaBytes":8589934592,"CustomDomains":"","CustomIPs":"","MaxRequestBytes":1572864,"MaxTxnOps":128,"SnapshotCount":10000,"HeartbeatInterval":100,"ElectionTimeout":1000,"LeaseCheckpoints":true,"SecuritySettings":{"Https":true,"ClientCertAuth":true},"Size":3,"SubnetIds":["subnet-abcd1234"],"ServiceSubnetId":"subnet-abcd1234","MaintenanceWindow":"","AutoUpgrade":"off","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Turns on deletion protection. The instance cannot be deleted while protection is on.
    changes EnableEtcdInstanceDeletionProtection in "etcd" {
        access: Write on Instance("InstanceId"),
        states: RECORDS except [Releasing, Deleting],
        aliases: ["EnableETCDInstanceDeletionProtection"],
        errors: [ResourceNotFound, UnsupportedOperation],
        request: EnableEtcdInstanceDeletionProtectionRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-xxxxxxxx");
        }
        response: EnableEtcdInstanceDeletionProtectionResponse {}
        example_request: r#"{"InstanceId":"etcd-xxxx"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a90"}}"#,
    }
}

action! {
    /// Turns off deletion protection.
    changes DisableEtcdInstanceDeletionProtection in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: RECORDS,
        aliases: ["DisableETCDInstanceDeletionProtection"],
        errors: [ResourceNotFound, UnsupportedOperation],
        request: DisableEtcdInstanceDeletionProtectionRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-xxxxxxxx");
        }
        response: DisableEtcdInstanceDeletionProtectionResponse {}
        example_request: r#"{"InstanceId":"etcd-xxxx"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Extends the prepaid period of an instance. The months are added to the end of the current period, or counted
    /// from now if it has expired. cetcd records the renewal but collects no payment.
    changes RenewEtcdInstance in "etcd" {
        access: Write on Instance("InstanceId"),
        states: RECORDS except [External, Migrating, Finishing],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: RenewEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Number of months to add, 1 to 36.
            "Period" period: i64 => range(1, 36), example("1");
        }
        response: RenewEtcdInstanceResponse {
            /// End of the extended period, RFC 3339 in UTC.
            "ExpiresAt" expires_at: String => example("2027-01-24T10:00:00Z");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Period":1}"#,
        example_response: r#"{"Response":{"ExpiresAt":"2027-01-24T10:00:00Z","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns the billing mode of an instance and the end of its prepaid period.
    reads DescribeEtcdCharge in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS except [External],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdChargeRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DescribeEtcdChargeResponse {
            /// Billing mode: PREPAID or POSTPAID_BY_HOUR.
            "ChargeType" charge_type: String => example("PREPAID");
            /// Length of the prepaid period in months. Null for hourly billing.
            "Period" period: Option<i64> => example("1");
            /// Renewal mode. Null for hourly billing.
            "RenewFlag" renew_flag: Option<String> => example("NOTIFY_AND_AUTO_RENEW");
            /// When the prepaid period expires or renews automatically, RFC 3339 in UTC. Null for hourly billing.
            "ExpiresAt" expires_at: Option<String> => example("2027-01-24T10:00:00Z");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"ChargeType":"PREPAID","Period":1,"RenewFlag":"NOTIFY_AND_AUTO_RENEW","ExpiresAt":"2027-01-24T10:00:00Z","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
