//! Migrating an attached cluster to hosted members. All actions are extensions.

use crate::structures::{EtcdCaInput, EtcdMigrationMember, EtcdPeerCredentials};

action! {
    /// Starts to migrate an attached cluster, the source, to members that cetcd hosts. A preflight check runs first, and
    /// nothing is changed if it fails. The hosted members then join the source as learners, and as many are promoted as
    /// leaves the source the voting majority. Both sides serve the same data until FinishEtcdMigration or
    /// AbortEtcdMigration. The source needs etcd 3.4 or later.
    changes StartEtcdMigration in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: NONE and [External],
        effects: [GIVES_DATA_ACCESS, CHOOSES_CA by ["ClientCa"], OPENS_PUBLIC_ADDRESS by ["PeerAddress"]],
        extension: true,
        errors: [
            FailedOperation, InternalErrorUnexpectedInternal, InvalidParameterParam, InvalidParameterValue,
            OperationDenied, ResourceInsufficient, ResourceNotFound, UnsupportedOperation,
        ],
        request: StartEtcdMigrationRequest {
            /// ID of the attached instance. The hosted instance keeps it.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The credentials for the source's peer network. Required unless PlainPeers is true.
            "PeerCredentials" peer_credentials: Option<EtcdPeerCredentials>;
            /// Whether to join a source whose members use plain HTTP between them. Peer traffic is then neither encrypted
            /// nor authenticated until the finish. Needs PeerAddress. Not available on Kubernetes. Default: false.
            "PlainPeers" plain_peers: Option<bool> => example("false");
            /// With PlainPeers: the addresses or networks that the source connects from, besides those in its peer URLs.
            "PeerAllowedCidrs" peer_allowed_cidrs: Option<Vec<String>> => items(0, 32), length(1, 64), example("[\"10.42.0.0/16\"]");
            /// The private key with which the source signs JWT tokens, in PEM. Tokens are then valid on both sides. The
            /// hosted members keep it. Default: a new key if the source uses JWT.
            "JwtKey" jwt_key: Option<String> => length(0, 65536), multiline(), sensitive(), example("-----BEGIN PRIVATE KEY-----\n");
            /// The URLs at which the source's members serve metrics, if their client ports do not. Default: ports 2381 and
            /// 2382 of members whose client port is 2379.
            "MetricsUrls" metrics_urls: Option<Vec<String>> => items(0, 16), length(1, 300), example("[\"http://192.0.2.1:2381\"]");
            /// The source's `--quota-backend-bytes`. Required if its metrics cannot be read or show no quota.
            "SourceQuotaBytes" source_quota_bytes: Option<u64> => range(1, 1_099_511_627_776), example("2147483648");
            /// Whether the hosted member that would wait as a learner joins only during the finish. Default: true if the
            /// source's client ports serve no metrics, as with k3s and RKE2, which promote every learner.
            "NoWaitingLearner" no_waiting_learner: Option<bool> => example("false");
            /// An IP address of the cetcd server that the source's members can connect to. Each hosted member listens
            /// there on one of `internet.ports` until the migration ends. Required for members that run as processes,
            /// unless the source is on loopback. Not used on Kubernetes.
            "PeerAddress" peer_address: Option<String> => length(0, 64), example("192.0.2.10");
            /// The source's `--max-request-bytes`, which cannot be read from it. etcd's default is 1572864.
            "MaxRequestBytes" max_request_bytes: u64 => range(1024, 1_073_741_824), example("1572864");
            /// The source's `--max-txn-ops`, which cannot be read from it. etcd's default is 128.
            "MaxTxnOps" max_txn_ops: u64 => range(1, 1_000_000), example("128");
            /// The source's `--heartbeat-interval` in milliseconds. Default: 100.
            "HeartbeatInterval" heartbeat_interval: Option<u64> => range(10, 10_000), example("100");
            /// The source's `--election-timeout` in milliseconds. Default: 1000.
            "ElectionTimeout" election_timeout: Option<u64> => range(50, 50_000), example("1000");
            /// Number of hosted members after the migration. Default: 3.
            "Size" size: Option<u64> => one_of(&[1, 3, 5, 7, 9]), example("3");
            /// ID of the VPC of the hosted members. Default: the first VPC of the region.
            "VpcId" vpc_id: Option<String> => length(1, 64), example("vpc-abcd1234");
            /// Subnets of the hosted members. The endpoint is in the first. Default: all subnets of the VPC.
            "SubnetIds" subnet_ids: Option<Vec<String>> => items(0, 9), length(1, 64), example("[\"subnet-abcd1234\"]");
            /// etcd version of the hosted members, in the source's minor version. Default: the source's own version if
            /// authentication is on and that version is offered. Otherwise the newest that is installed, or else the newest that is offered.
            "EtcdVersion" etcd_version: Option<String> => length(1, 32), example("v3.5.16");
            /// Disk size of each hosted member in GB. Half of it, up to 8 GiB, is the backend quota, which must be at
            /// least the source's. Default: 20.
            "DiskSize" disk_size: Option<u64> => range(1, 32_000), example("20");
            /// Options of etcd for the hosted members. Only `quota-backend-bytes` is accepted, for a source whose quota
            /// exceeds 8 GiB. Set others after the migration.
            "Options" options: Option<Vec<crate::structures::EtcdOption>> => items(0, 32);
            /// The CA for the client and server certificates of the hosted members. With the source's client CA, clients
            /// keep their certificates. Default: a new CA.
            "ClientCa" client_ca: Option<EtcdCaInput>;
            /// Whether to run only the preflight check and return its warnings. Default: false.
            "CheckOnly" check_only: Option<bool> => preview(), example("false");
        }
        response: StartEtcdMigrationResponse {
            /// etcd version of the hosted members.
            "EtcdVersion" etcd_version: String => example("v3.5.16");
            /// The risks that the preflight check found, in the language of the request.
            "Warnings" warnings: Vec<String> => example("[\"The source has one member.\"]");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","PeerCredentials":{"Ca":"-----BEGIN CERTIFICATE-----","Key":"-----BEGIN PRIVATE KEY-----"},"PeerAddress":"192.0.2.10","MaxRequestBytes":1572864,"MaxTxnOps":128}"#,
        example_response: r#"{"Response":{"EtcdVersion":"v3.5.16","Warnings":["The source has one member."],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Removes the source's members from the cluster, which makes the instance an ordinary hosted one. Clients that still
    /// use the source's endpoints lose their connection. This cannot be undone or aborted.
    changes FinishEtcdMigration in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: CHANGE except [Hosted, Deleting] and [Migrating, Finishing]
            and [Hosted, External] if Unchanged
            and [Busy] if ResolvesTask,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: FinishEtcdMigrationRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Whether to finish although the migration is not ready, such as when a member of the source is lost.
            /// Default: false.
            "Force" force: Option<bool> => example("false");
            /// Whether to finish although the source has v2 data, which hosted members do not serve. Default: false.
            "DiscardV2Data" discard_v2_data: Option<bool> => example("false");
            /// Whether to refuse if the source has open watch or lease streams, or if they cannot be counted. Default: true,
            /// unless `Force` is true.
            "RefuseIfClients" refuse_if_clients: Option<bool> => example("true");
        }
        response: FinishEtcdMigrationResponse {
            /// The clients that were still connected to the source, in the language of the request.
            "Warnings" warnings: Option<Vec<String>> => example("[\"Clients are still connected.\"]");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Warnings":[],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Removes the hosted members from the cluster and deletes them, with the instance's endpoint and certificates. The
    /// source keeps every write, and the instance is external again. Clients that use the hosted endpoint lose their
    /// connection. This is refused after FinishEtcdMigration, unless it is forced and the finish cannot continue.
    changes AbortEtcdMigration in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: CHANGE except [Hosted, Deleting] and [Migrating]
            and [Finishing] if SourceLostData
            and [Hosted, External] if Unchanged
            and [Busy] if ResolvesTask,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: AbortEtcdMigrationRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Whether to delete the hosted members even if the source has lost data or is unreachable. An unreachable source
            /// lists them until you remove them. If the source is lost, its data is then only in the backups.
            /// Default: false.
            "Force" force: Option<bool> => example("false");
        }
        response: AbortEtcdMigrationResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Returns the state of an instance's open or latest migration.
    reads DescribeEtcdMigration in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdMigrationRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Whether to read the source's metrics and return Warnings. Default: false.
            "CountClients" count_clients: Option<bool> => example("false");
        }
        response: DescribeEtcdMigrationResponse {
            /// The state. `ready` means that both sides are healthy and the migration can be finished. A member that goes
            /// down leads back to `joining`.
            "State" state: String =>
                values(&["none", "joining", "ready", "finishing", "finished", "aborting", "aborted"]), example("ready");
            /// The reason why an open migration is waiting. Empty if it is not.
            "Reason" reason: String => example("The source's member node-0 is down.");
            /// True if Reason describes a pause. It can then end with a user's note, which must not be formatted.
            "ReasonIsPause" reason_is_pause: Option<bool> => example("false");
            /// The members of both sides.
            "Members" members: Vec<EtcdMigrationMember>;
            /// The steps that the owner can or must take now, in the language of the request.
            "NextSteps" next_steps: Vec<String> => example("[\"Move the clients.\"]");
            /// With CountClients: one entry for each member of the source that has clients or cannot be checked.
            "Warnings" warnings: Option<Vec<String>> => example("[\"Clients are still connected.\"]");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"State":"none","Reason":"","Members":[],"NextSteps":[],"Warnings":[],"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
