//! The sealed peer credentials of a migration.

use std::{collections::BTreeMap, fmt};

use cetcd_core::{
    InstanceId,
    effects::member::{JwtKey, KeyPair},
};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{Op, Result, Store, records, seal::Sealer};

/// The owner's credentials for the source's peer network. They are deleted when the migration ends.
#[derive(Clone, Serialize, Deserialize)]
pub struct PeerCredentials {
    /// The CAs of the source's peer certificates, in PEM.
    pub ca: String,
    /// How hosted members get a certificate that the source trusts.
    pub identity: PeerIdentity,
    /// The hosted members' key for JWT tokens. It is copied to their certificates, where it outlasts the migration.
    #[serde(default)]
    pub jwt: Option<JwtKey>,
}

/// The origin of the peer certificates that hosted members present during a migration.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PeerIdentity {
    /// The source's peer CA issues them.
    Authority {
        /// The CA, followed by its issuers, and its key.
        signer: KeyPair,
        /// The certificates that a member sends after its own.
        chain: String,
    },
    /// All members present this certificate.
    Certificate(KeyPair),
    /// The source uses plain HTTP, and asks for none.
    Plain,
}

impl fmt::Debug for PeerCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PeerCredentials(redacted)")
    }
}

/// The part of an instance's certificates that exists only during a migration.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SourceTrust {
    /// The source's peer CAs, which members trust beside their own.
    pub ca: String,
    /// The certificates that members present instead of their own, by ordinal. Empty once the source is removed.
    pub members: BTreeMap<u32, SourcePair>,
}

/// The peer certificates of one hosted member that the source trusts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourcePair {
    /// See [`MemberCertificates::peer`](cetcd_core::effects::member::MemberCertificates::peer).
    pub peer: KeyPair,
    /// See [`MemberCertificates::peer_client`](cetcd_core::effects::member::MemberCertificates::peer_client).
    pub peer_client: String,
}

/// The key of an instance's peer credentials.
pub fn key(id: &InstanceId) -> String {
    format!("{}migration", records::secrets_prefix(id))
}

/// Seals and writes the credentials.
pub fn put(sealer: &Sealer, id: &InstanceId, credentials: &PeerCredentials) -> Op {
    records::put_secret(sealer, &key(id), &Zeroizing::new(records::encode(credentials)))
}

/// Reads the credentials of an instance.
pub async fn get(store: &dyn Store, sealer: &Sealer, id: &InstanceId) -> Result<Option<PeerCredentials>> {
    let key = key(id);
    let open = |entry| records::unseal(sealer, &key, &entry, "read the peer credentials of a migration");
    store.get(&key).await?.map(open).transpose()
}
