//! Actions for external clusters, which cetcd monitors and backs up but does not run.

use crate::values::{AlarmType, AllowKeys};

action! {
    /// Attaches an etcd cluster that runs elsewhere, as an instance that is external and not self-healing. cetcd monitors
    /// it and backs it up, and changes it only on request or as ModifyEtcdMaintenance allows.
    /// The request fails, and stores nothing, unless cetcd can connect
    /// and the credentials allow a snapshot. DescribeEtcdInstances shows the instance with the VpcId `(external)`.
    /// DeleteEtcdInstance detaches the cluster and leaves it running.
    changes AttachEtcdCluster in "etcd" {
        access: Write on NewInstance,
        effects: [OPENS_KEYS by ["AllowKeys"], STARTS_ARCHIVE by ["Archive"], OMITS_ARCHIVE by ["Archive"]],
        extension: true,
        errors: [
            FailedOperation,
            InternalErrorUnexpectedInternal,
            InvalidParameterValue,
            LimitExceededQuotaEtcdLimit,
            OperationDenied,
            UnsupportedOperation,
        ],
        request: AttachEtcdClusterRequest {
            /// Name of the instance, 1 to 60 characters. White space around it is removed.
            "Name" name: String => length(1, 60), example("kubeadm");
            /// Access to the cluster's keys, as in ModifyEtcdKeyAccess. `read` and `write` need the permission for that
            /// action. Default: as the server setting `console.keys` allows, or none if that is unset.
            "AllowKeys" allow_keys: Option<AllowKeys> => example("read");
            /// Description of the instance.
            "Description" description: Option<String> => length(0, 256), multiline(), example("the control plane of prod");
            /// Client URLs of the cluster, 1 to 16, all with http or all with https. One URL for each member is best. A
            /// single member or a load balancer also works.
            "Endpoints" endpoints: Vec<String> => items(1, 16), length(1, 300), example("[\"https://192.0.2.1:2379\"]");
            /// CA certificates that the members' certificates are verified against, in PEM. Required for https.
            "CaCert" ca_cert: Option<String> => length(0, 65536), multiline(), sensitive(),
                example("-----BEGIN CERTIFICATE-----");
            /// Client certificate, in PEM.
            "Cert" cert: Option<String> => length(0, 65536), multiline(), sensitive(),
                example("-----BEGIN CERTIFICATE-----");
            /// Private key of the client certificate, in PEM and not encrypted.
            "Key" key: Option<String> => length(0, 65536), multiline(), sensitive(), example("(PEM)");
            /// An etcd user with the role root.
            "User" user: Option<String> => length(0, 256), example("root");
            /// Password of that user.
            "Password" password: Option<String> => length(0, 1024), sensitive(), example("correct horse");
            /// Whether to archive every write for 7 days, as EnableEtcdArchive does. Requires etcd 3.4 or later.
            /// Default: true if the archive can work, unless the server's setting `backup.archive` is off.
            "Archive" archive: Option<bool> => example("true");
        }
        response: AttachEtcdClusterResponse {
            /// ID of the new instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The endpoints that were stored although they failed the health check, each with its error.
            "FailedEndpoints" failed_endpoints: Option<Vec<String>> => example("[\"https://192.0.2.2:2379: Connection refused\"]");
            /// Warnings in the language of the request, such as that another instance has the same cluster.
            "Warnings" warnings: Option<Vec<String>>;
        }
        example_request: r#"{"Name":"legacy","Endpoints":["https://192.0.2.1:2379"],"CaCert":"-----BEGIN CERTIFICATE-----","User":"root","Password":"correct horse"}"#,
        example_response: r#"{"Response":{"InstanceId":"etcd-abcd1234","FailedEndpoints":[],"Warnings":[],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Replaces the credentials of an external cluster, and optionally its endpoints. Give all credentials, including those
    /// that stay the same. They are checked as in AttachEtcdCluster, and a failed check changes nothing.
    changes ModifyEtcdAttachment in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: RECORDS except [Hosted, Deleting, Busy] and [Hosted] if MigrationOpen and [Busy] if SameCluster,
        extension: true,
        errors: [FailedOperation, InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceNotFound, UnsupportedOperation],
        request: ModifyEtcdAttachmentRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Client URLs of the cluster, at most 16. Default: the current ones.
            "Endpoints" endpoints: Option<Vec<String>> => items(0, 16), length(1, 300), example("[\"https://192.0.2.1:2379\"]");
            /// CA certificates that the members' certificates are verified against, in PEM. Required for https.
            "CaCert" ca_cert: Option<String> => length(0, 65536), multiline(), sensitive(),
                example("-----BEGIN CERTIFICATE-----");
            /// Client certificate, in PEM.
            "Cert" cert: Option<String> => length(0, 65536), multiline(), sensitive(),
                example("-----BEGIN CERTIFICATE-----");
            /// Private key of the client certificate, in PEM and not encrypted.
            "Key" key: Option<String> => length(0, 65536), multiline(), sensitive(), example("(PEM)");
            /// An etcd user with the role root.
            "User" user: Option<String> => length(0, 256), example("root");
            /// Password of that user.
            "Password" password: Option<String> => length(0, 1024), sensitive(), example("correct horse");
            /// Whether to accept a different cluster ID or a lower revision, such as after the cluster was rebuilt or restored.
            /// Retention then replaces the earlier cluster's scheduled snapshots with the new one's, and access that
            /// ModifyEtcdKeyAccess allowed is turned off. So is `AutoDefrag`. Default: false.
            "AcceptNewCluster" accept_new_cluster: Option<bool> => example("false");
        }
        response: ModifyEtcdAttachmentResponse {
            /// The endpoints that were stored although they failed the health check, each with its error.
            "FailedEndpoints" failed_endpoints: Option<Vec<String>> => example("[\"https://192.0.2.2:2379: Connection refused\"]");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","User":"root","Password":"correct horse"}"#,
        example_response: r#"{"Response":{"FailedEndpoints":[],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns how cetcd connects to an external cluster. The response has no keys or passwords.
    reads DescribeEtcdAttachment in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS except [Hosted] and [Hosted] if MigrationOpen,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdAttachmentRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DescribeEtcdAttachmentResponse {
            /// The client URLs that were given.
            "Endpoints" endpoints: Vec<String> => example("[\"https://192.0.2.1:2379\"]");
            /// ID of the cluster, in hexadecimal.
            "ClusterId" cluster_id: String => example("cdf818194e3a8c32");
            /// The etcd user that cetcd logs in as. Null if it uses no password.
            "User" user: Option<String> => example("root");
            /// When the client certificate expires, RFC 3339 in UTC. Null if there is none.
            "CertExpiresAt" cert_expires_at: Option<String> => example("2027-11-23T10:00:00Z");
            /// When the first CA certificate expires, RFC 3339 in UTC. Null for plain HTTP.
            "CaExpiresAt" ca_expires_at: Option<String> => example("2036-11-23T10:00:00Z");
            /// The access to keys that the owner chose. Null if the owner made no choice.
            "AllowKeys" allow_keys: Option<AllowKeys> => example("read");
            /// The access to keys that is in effect for the caller, given the server's settings. Policies apply too.
            "KeyAccess" key_access: Option<AllowKeys> => example("read");
            /// Whether the owner allows automatic defragmentation. See ModifyEtcdMaintenance.
            "AutoDefrag" auto_defrag: Option<bool> => example("false");
            /// Maintenance window of the instance. Empty if it uses the server's default window.
            "MaintenanceWindow" maintenance_window: Option<String> => example("02:00-05:00");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Endpoints":["http://192.0.2.1:2379"],"ClusterId":"cdf818194e3a8c32","User":"root","CertExpiresAt":null,"CaExpiresAt":null,"AllowKeys":"read","KeyAccess":"read","AutoDefrag":false,"MaintenanceWindow":"","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Disarms an alarm of an external cluster. Fix its cause first: disarming CORRUPT lets members with different data
    /// serve clients again. For a hosted instance, cetcd disarms alarms automatically.
    changes DisarmEtcdAlarm in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: NONE and [External],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: DisarmEtcdAlarmRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The alarm to disarm.
            "Alarm" alarm: AlarmType => example("NOSPACE");
        }
        response: DisarmEtcdAlarmResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","Alarm":"NOSPACE"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
