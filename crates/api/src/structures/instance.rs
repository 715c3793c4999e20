//! Instances as callers see them.

structure! {
    /// An etcd instance.
    out Etcd {
        /// ID of the instance: `etcd-` followed by eight lowercase letters or digits.
        "InstanceId" instance_id: String => example("etcd-ctq51lvf");
        /// Name of the instance.
        "Name" name: String => example("test");
        /// Description of the instance.
        "Description" description: Option<String> => example("");
        /// ID of the VPC that the instance is in.
        "VpcId" vpc_id: String => example("vpc-35lahm68");
        /// Version of etcd.
        "Version" version: String => example("v3.5.0");
        /// Status of the instance.
        "Status" status: String => values(&[
            "creating", "running", "updating", "resizing", "upgrading", "restoring", "abnormal", "isolated",
            "hibernated", "deleting"
        ]), example("running");
        /// Members of the cluster.
        "Members" members: Option<Vec<EtcdMember>>;
        /// Address that clients connect to.
        "Endpoint" endpoint: Option<String> => example("https://10.0.1.127:1234");
        /// Whether deletion protection is on.
        "DeletionProtection" deletion_protection: Option<bool> => example("true");
    }
}

structure! {
    /// A member of a cluster.
    out EtcdMember {
        /// Name of the member: the instance ID, `-etcd-` and the member number.
        "Name" name: String => example("etcd-6app8i2u-etcd-0");
        /// The etcd version that the member is running.
        "Version" version: String => example("v3.4.13.tke.2");
        /// Availability zone of the member.
        "Zone" zone: String => example("ap-chongqing-1");
        /// Status of the member.
        "Status" status: String => values(&["Pending", "Running", "Learner", "Unhealthy", "Stopped", "Unknown"]),
            example("Running");
    }
}

structure! {
    /// The TLS credentials that a client needs to connect.
    out EtcdCredential {
        /// CA certificate of the instance, in PEM format.
        "CACert" ca_cert: Option<String> => multiline(), example("-----BEGIN CERTIFICATE-----\n");
        /// Client certificate, in PEM format.
        "Cert" cert: Option<String> => multiline(), example("-----BEGIN CERTIFICATE-----\n");
        /// Private key of the client certificate, in PEM format.
        "Key" key: Option<String> => multiline(), sensitive(), example("-----BEGIN PRIVATE KEY-----\n");
    }
}

structure! {
    /// A client certificate issued for an application.
    out EtcdCertificate {
        /// Serial number of the certificate, in hexadecimal.
        "SerialNumber" serial_number: String => example("4f1d02c8a5b34e7f9a1c6d2e8b70f35a91c4de12");
        /// The etcd user that the certificate identifies. Empty if it identifies no user.
        "CommonName" common_name: String => example("app");
        /// When the certificate was issued.
        "IssuedAt" issued_at: String => example("2026-12-23T10:54:12Z");
        /// When the certificate expires.
        "ExpiresAt" expires_at: String => example("2027-12-23T10:54:12Z");
        /// State of the certificate: `valid`, `revoking` (some members still accept it), `revoked`, `expired` or
        /// `withdrawn` (the members no longer trust its CA).
        "State" state: String => example("valid");
        /// Name of the API user or role session that requested the certificate. Null if an earlier release issued it.
        "IssuedBy" issued_by: Option<String> => example("ci");
    }
}

structure! {
    /// A gRPC method that a member serves.
    out RPCMethod {
        /// Name of the method.
        "Name" name: String => example("Alarm");
    }
}
