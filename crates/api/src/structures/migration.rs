//! The migration of an attached cluster.

structure! {
    /// The credentials with which hosted members join the peer network of the source. All fields are PEM, and are redacted
    /// in logs. They are deleted when the migration ends. This structure is a cetcd extension.
    in EtcdPeerCredentials {
        /// The CA of the source's peer certificates (its `--peer-trusted-ca-file`).
        "Ca" ca: String => length(1, 65536), multiline(), sensitive(), example("-----BEGIN CERTIFICATE-----\n");
        /// A peer certificate from that CA for PeerAddress, valid for server and client authentication. If it is left
        /// out, cetcd issues the certificates with the CA's key.
        "Certificate" certificate: Option<String> => length(0, 65536), multiline(), sensitive(),
            example("-----BEGIN CERTIFICATE-----\n");
        /// The unencrypted private key of Certificate, or of the CA if there is no Certificate.
        "Key" key: String => length(1, 65536), multiline(), sensitive(), example("-----BEGIN PRIVATE KEY-----\n");
    }
}

structure! {
    /// A member of either side of a migration. This structure is a cetcd extension.
    out EtcdMigrationMember {
        /// Name of the member.
        "Name" name: String => example("node-0");
        /// Who runs the member.
        "Side" side: String => values(&["source", "hosted"]), example("source");
        /// ID of the member in the cluster, in hexadecimal. Empty if it has not joined.
        "MemberId" member_id: String => example("8e9e05c52164694d");
        /// Its part in the cluster.
        "Role" role: String => values(&["voter", "learner", "pending", "removed"]), example("voter");
        /// The URL at which its peers reach it.
        "PeerUrl" peer_url: String => example("https://192.0.2.1:2380");
    }
}
