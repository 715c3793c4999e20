//! What can be changed about an instance: attributes, configuration, deletion protection.

use crate::format::Format;
use crate::structures::{
    ChargePrepaidConfig, EtcdAutoCompactionSettings, EtcdMonitorSettings, EtcdSecuritySettings, InstanceConfig,
};
use crate::values::{AutoUpgrade, ChargeType};

action! {
    /// Changes attributes of an instance. What is left out stays as it is.
    changes ModifyEtcdAttribute in "etcd" {
        access: Write on Instance("InstanceId"),
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound, UnsupportedOperation],
        request: ModifyEtcdAttributeRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => aliases(&["InstancedId"]), example("etcd-1234abcd");
            /// New name, 1 to 60 characters, no control characters.
            "Name" name: Option<String> => length(1, 60), example("test");
            /// New description, at most 256 characters; newlines and tabs are allowed.
            "Description" description: Option<String> => length(0, 256), multiline(), example("example");
            /// Password of etcd's user root, 1 to 72 characters that take at most 72 bytes, no control characters.
            /// While authentication is off it is kept for when it is turned on.
            "Password" password: Option<String> => length(1, 72), sensitive(), example("123");
            /// `true` turns etcd's authentication on, which takes a Password, now or before. `false` leaves it off, and is
            /// refused where it is on: DisableEtcdAuth turns it off.
            "EnableAuth" enable_auth: Option<bool> => example("false");
            /// Whether deleting the instance deletes its backups too; they are kept unless this was set.
            "EnableDeleteCos" enable_delete_cos: Option<bool> => example("false");
            /// IDs of the subnets that the members are to be in, 1 to 9.
            "SubnetIds" subnet_ids: Option<Vec<String>> => items(1, 9), length(1, 64),
                example("[\"subnet-roxjj71s\"]");
        }
        response: ModifyEtcdAttributeResponse {}
        example_request: r#"{"InstanceId":"etcd-1234abcd","Name":"test","Description":"example"}"#,
        example_response: r#"{"Response":{"RequestId":"abcdefg"}}"#,
    }
}

action! {
    /// Turns etcd's authentication off: every client that reaches the instance, with its certificate where it asks for one, reads and
    /// writes everything. Users and roles stay.
    changes DisableEtcdAuth in "etcd" {
        access: Secret on Instance("InstanceId"),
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
    /// Changes the configuration of an instance. What is left out stays as it is.
    changes ModifyEtcdConfiguration in "etcd" {
        access: Write on Instance("InstanceId"),
        errors: [
            InternalErrorDbRecordNotFound, InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound,
            ResourceUnavailable, ResourceUnavailablePrometheusStatusError, UnsupportedOperation,
        ],
        request: ModifyEtcdConfigurationRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// How etcd compacts its history by itself.
            "AutoCompactionSettings" auto_compaction_settings: Option<EtcdAutoCompactionSettings>;
            /// How the instance is monitored.
            "MonitorSettings" monitor_settings: Option<EtcdMonitorSettings>;
            /// How the instance is billed: PREPAID or POSTPAID_BY_HOUR.
            "ChargeType" charge_type: Option<ChargeType> => example("PREPAID");
            /// Size of the machines and number of members.
            "InstanceConfig" instance_config: Option<InstanceConfig>;
            /// Settings of a prepaid instance (ChargePrepaid in CreateEtcdInstance).
            "PrepaidConfig" prepaid_config: Option<ChargePrepaidConfig>;
        }
        response: ModifyEtcdConfigurationResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","AutoCompactionSettings":{"AutoCompactionRetention":"2h","AutoCompactionMode":"periodic"},"MonitorSettings":{"ExistedPrometheusInstanceId":"prom-abcd1234"}}"#,
        example_response: r#"{"Response":{"RequestId":"abcdefg"}}"#,
    }
}

action! {
    /// Changes storage, names of the server certificate, and etcd's own limits and times. What is left out stays as it is.
    /// Members are restarted one after another where that takes it.
    changes ModifyEtcdSettings in "etcd" {
        access: Write on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, InvalidParameterParam, OperationDenied, ResourceNotFound],
        request: ModifyEtcdSettingsRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Storage of each member in GB, 1 to 32000. It never shrinks. A database takes half of it, at most 8 GiB.
            "DiskSize" disk_size: Option<u64> => range(1, 32_000), example("50");
            /// Further domain names of the server certificate, separated by commas, in place of those before; empty for none.
            "CustomDomains" custom_domains: Option<String> => format(Format::Domains), example("*.abc.com");
            /// Further IP addresses of the server certificate, separated by commas, in place of those before; empty for none.
            "CustomIPs" custom_ips: Option<String> => format(Format::IpAddresses), example("127.0.0.1");
            /// The largest request that etcd takes, in bytes, 1024 to 10485760 (10 MiB).
            "MaxRequestBytes" max_request_bytes: Option<u64> => range(1024, 10_485_760), example("1572864");
            /// How many operations a transaction may have, 1 to 10000.
            "MaxTxnOps" max_txn_ops: Option<u64> => range(1, 10_000), example("128");
            /// After how many entries of its log a member makes a raft snapshot, 1000 to 100000.
            "SnapshotCount" snapshot_count: Option<u64> => range(1000, 100_000), example("10000");
            /// Between two heartbeats of the leader, in milliseconds, 10 to 10000.
            "HeartbeatInterval" heartbeat_interval: Option<u64> => range(10, 10_000), example("100");
            /// After how long without a heartbeat members elect another leader, in milliseconds: five times
            /// HeartbeatInterval to 50000.
            "ElectionTimeout" election_timeout: Option<u64> => range(50, 50_000), example("1000");
            /// The time of each day at which upkeep may disturb a little, such as `02:00-05:00 Asia/Shanghai`; in UTC unless a
            /// time zone follows. Empty for the service's window.
            "MaintenanceWindow" maintenance_window: Option<String> => length(0, 64), example("02:00-05:00");
            /// `patch`: the instance is upgraded to the newest installed patch of its minor version, in its maintenance window
            /// and after a restore test. `off`: only on request.
            "AutoUpgrade" auto_upgrade: Option<AutoUpgrade> => example("patch");
        }
        response: ModifyEtcdSettingsResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","DiskSize":50}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Tells what the members of an instance run with. While a change goes on: those that it has not come to yet.
    reads DescribeEtcdConfiguration in "etcd" {
        access: Read on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdConfigurationRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DescribeEtcdConfigurationResponse {
            /// Whether all that was asked for is in force.
            "Applied" applied: bool => example("true");
            /// Storage of each member in GB.
            "DiskSize" disk_size: u64 => example("20");
            /// How large a database may be, in bytes, before etcd takes no more writes.
            "QuotaBytes" quota_bytes: u64 => example("8589934592");
            /// Further domain names of the server certificate, separated by commas.
            "CustomDomains" custom_domains: String => example("*.abc.com");
            /// Further IP addresses of the server certificate, separated by commas.
            "CustomIPs" custom_ips: String => example("127.0.0.1");
            /// The largest request that etcd takes, in bytes.
            "MaxRequestBytes" max_request_bytes: u64 => example("1572864");
            /// How many operations a transaction may have.
            "MaxTxnOps" max_txn_ops: u64 => example("128");
            /// After how many entries of its log a member makes a raft snapshot.
            "SnapshotCount" snapshot_count: u64 => example("10000");
            /// Between two heartbeats of the leader, in milliseconds.
            "HeartbeatInterval" heartbeat_interval: u64 => example("100");
            /// After how long without a heartbeat members elect another leader, in milliseconds.
            "ElectionTimeout" election_timeout: u64 => example("1000");
            /// How etcd compacts its history by itself; absent where it does not.
            "AutoCompactionSettings" auto_compaction_settings: Option<EtcdAutoCompactionSettings>;
            /// How clients reach the members.
            "SecuritySettings" security_settings: Option<EtcdSecuritySettings>;
            /// The desired number of members.
            "Size" size: u64 => example("3");
            /// The subnets that members are to be in.
            "SubnetIds" subnet_ids: Vec<String> => example("[\"subnet-abcd1234\"]");
            /// The subnet of the endpoint.
            "ServiceSubnetId" service_subnet_id: String => example("subnet-abcd1234");
            /// Its own maintenance window; empty where it has the service's.
            "MaintenanceWindow" maintenance_window: String => example("02:00-05:00");
            /// Whether it is upgraded without a request: `off` or `patch`.
            "AutoUpgrade" auto_upgrade: AutoUpgrade => example("off");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Applied":true,"DiskSize":20,"QuotaBytes":8589934592,"CustomDomains":"","CustomIPs":"","MaxRequestBytes":1572864,"MaxTxnOps":128,"SnapshotCount":10000,"HeartbeatInterval":100,"ElectionTimeout":1000,"SecuritySettings":{"Https":true,"ClientCertAuth":true},"Size":3,"SubnetIds":["subnet-abcd1234"],"ServiceSubnetId":"subnet-abcd1234","MaintenanceWindow":"","AutoUpgrade":"off","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Turns deletion protection on: the instance cannot be deleted until it is off again.
    changes EnableEtcdInstanceDeletionProtection in "etcd" {
        access: Write on Instance("InstanceId"),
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
    /// Turns deletion protection off.
    changes DisableEtcdInstanceDeletionProtection in "etcd" {
        access: Destroy on Instance("InstanceId"),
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
    /// Pays for a prepaid instance for more months: from the end of its period, or from now where that is past. Nothing is
    /// charged; the service keeps count.
    changes RenewEtcdInstance in "etcd" {
        access: Write on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: RenewEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// How many months, 1 to 36.
            "Period" period: i64 => range(1, 36), example("1");
        }
        response: RenewEtcdInstanceResponse {
            /// Until when it is paid for, RFC 3339 in UTC.
            "ExpiresAt" expires_at: String => example("2027-01-24T10:00:00Z");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Period":1}"#,
        example_response: r#"{"Response":{"ExpiresAt":"2027-01-24T10:00:00Z","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Tells how an instance is paid for, and when a prepaid period ends.
    reads DescribeEtcdCharge in "etcd" {
        access: Read on Instance("InstanceId"),
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdChargeRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DescribeEtcdChargeResponse {
            /// PREPAID or POSTPAID_BY_HOUR.
            "ChargeType" charge_type: String => example("PREPAID");
            /// Months of a period; null where it is paid by the hour.
            "Period" period: Option<i64> => example("1");
            /// How a period is renewed; null where it is paid by the hour.
            "RenewFlag" renew_flag: Option<String> => example("NOTIFY_AND_AUTO_RENEW");
            /// When the period ends or renews itself, RFC 3339 in UTC; null where it is paid by the hour.
            "ExpiresAt" expires_at: Option<String> => example("2027-01-24T10:00:00Z");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"ChargeType":"PREPAID","Period":1,"RenewFlag":"NOTIFY_AND_AUTO_RENEW","ExpiresAt":"2027-01-24T10:00:00Z","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
