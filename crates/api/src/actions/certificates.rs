//! Actions for the client certificates of programs that use an instance.

use crate::{
    structures::{EtcdCa, EtcdCertificate, EtcdCredential},
    values::OpenConnections,
};

action! {
    /// Issues a client certificate for an application. The certificate can identify an etcd user or no user. Clients of
    /// etcd's JSON gateway need one without a user when authentication is on. RevokeEtcdCertificate revokes one
    /// certificate, and RotateEtcdCredentials invalidates all of them. The first certificate of a user with limited
    /// access is refused if etcd would not enforce the limits. A later one is never refused for that.
    changes IssueEtcdCertificate in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: RECORDS except [External, Deleting],
        effects: [GIVES_DATA_ACCESS, ENABLES_AUTH by ["EnableAuth"], SETS_ROOT_PASSWORD by ["RootPassword"]],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceNotFound, ResourceUnavailable],
        request: IssueEtcdCertificateRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The etcd user that the certificate identifies, at most 64 characters. Default: no user.
            "CommonName" common_name: Option<String> => length(0, 64), example("app");
            /// Validity in days, 1 to 3650. The certificate never outlives its CA.
            "Days" days: u64 => range(1, 3650), example("365");
            /// Leaves the name out of the certificate, as clients of the JSON gateway need. It is still revoked when the
            /// user in CommonName is deleted. Default: false.
            "OmitName" omit_name: Option<bool> => example("false");
            /// Serial number of a certificate of the same user that this one replaces. That one stays valid, but its
            /// expiry is not warned of.
            "Replaces" replaces: Option<String> => length(1, 64), example("4f1d02c8a5b34e7f9a1c6d2e8b70f35a91c4de12");
            /// Turns on etcd authentication if it is off. A task does that after the response. Default: false.
            "EnableAuth" enable_auth: Option<bool> => example("false");
            /// Continues although authentication is off, so that the user has full access until it is turned on.
            /// Default: false.
            "EnableAuthLater" enable_auth_later: Option<bool> => example("false");
            /// Continues although the instance's etcd version lets users bypass their permissions. Default: false.
            "AcceptBypass" accept_bypass: Option<bool> => example("false");
            /// With EnableAuth: the password of root, 1 to 72 characters. Default: the stored one, or a random one if
            /// root does not exist.
            "RootPassword" root_password: Option<String> => length(1, 72), sensitive(), example("123");
        }
        response: IssueEtcdCertificateResponse {
            /// The certificate, its private key, and the CA certificates for verifying the members. The private key is
            /// not stored and is returned only this once.
            "Credential" credential: EtcdCredential;
            /// Serial number of the certificate, in hexadecimal.
            "SerialNumber" serial_number: String => example("4f1d02c8a5b34e7f9a1c6d2e8b70f35a91c4de12");
            /// When the certificate expires.
            "ExpiresAt" expires_at: String => example("2027-12-23T10:54:12Z");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","CommonName":"app","Days":365}"#,
        example_response: r#"{"Response":{"Credential":{"CACert":"-----BEGIN CERTIFICATE-----\n...","Cert":"-----BEGIN CERTIFICATE-----\n...","Key":"-----BEGIN PRIVATE KEY-----\n..."},"ExpiresAt":"2027-12-23T10:54:12Z","RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2","SerialNumber":"4f1d02c8a5b34e7f9a1c6d2e8b70f35a91c4de12"}}"#,
    }
}

action! {
    /// Lists the certificates issued by IssueEtcdCertificate, including recently expired ones, and describes the
    /// instance's client CA.
    reads DescribeEtcdCertificates in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS except [External],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdCertificatesRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: DescribeEtcdCertificatesResponse {
            /// The certificates, newest first.
            "Certificates" certificates: Option<Vec<EtcdCertificate>>;
            /// The CA that issues client certificates. Null without TLS, and early in the instance's creation.
            "ClientCa" client_ca: Option<EtcdCa>;
            /// The `ChainFingerprint` of the CA that you last supplied, even if the rotation to it has not finished. Null
            /// if cetcd is to generate the CA.
            "RequestedCaFingerprint" requested_ca_fingerprint: Option<String> =>
                example("60303ae22b998861bce3b28f33eec1be758a213c86c93c076dbe9f558c11c752");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Certificates":[{"CommonName":"app","ExpiresAt":"2027-12-23T10:54:12Z","IssuedAt":"2026-12-23T10:54:12Z","SerialNumber":"4f1d02c8a5b34e7f9a1c6d2e8b70f35a91c4de12","State":"valid"}],"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Revokes a certificate issued by IssueEtcdCertificate. Members reject it once its state is `revoked`. The
    /// endpoint cannot see which certificate a connection uses, so it closes all existing connections within seconds,
    /// and clients reconnect. Direct connections to a member stay open until that member restarts. Revocation also
    /// works while the instance is paused.
    changes RevokeEtcdCertificate in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: RECORDS except [External, Releasing, Deleting] and [Releasing, Deleting] if Unchanged,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: RevokeEtcdCertificateRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Serial number of the certificate, in hexadecimal.
            "SerialNumber" serial_number: String => length(1, 64), example("4f1d02c8a5b34e7f9a1c6d2e8b70f35a91c4de12");
        }
        response: RevokeEtcdCertificateResponse {
            /// `revoked`, or `revoking` if some members still accept the certificate. Call DescribeEtcdCertificates to
            /// see when revocation is complete.
            "State" state: String => example("revoked");
            /// Time by which the endpoint will have closed all connections that were opened before the revocation.
            /// Null until members refuse the certificate, and if the endpoint cannot close connections, such as a plain
            /// Kubernetes Service.
            "ConnectionsEndBy" connections_end_by: Option<String> => example("2026-12-23T10:54:22Z");
            /// How those connections end. Null if none remain behind a plain Kubernetes Service.
            "OpenConnections" open_connections: Option<OpenConnections> => example("closing");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","SerialNumber":"4f1d02c8a5b34e7f9a1c6d2e8b70f35a91c4de12"}"#,
        example_response: r#"{"Response":{"ConnectionsEndBy":"2026-12-23T10:54:22Z","RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2","State":"revoked"}}"#,
    }
}
