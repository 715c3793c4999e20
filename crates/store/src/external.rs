//! The sealed credentials of external clusters.

use std::fmt;

use cetcd_core::{InstanceId, effects::member::KeyPair};
use serde::{Deserialize, Serialize};

use crate::{Op, Result, Store, records, seal::Sealer};

/// The secrets with which cetcd connects to an external cluster.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ExternalSecrets {
    /// The CAs of the members' server certificates, in PEM. `None` for plain HTTP.
    pub ca: Option<String>,
    /// The client certificate.
    pub client: Option<KeyPair>,
    /// The etcd user and its password.
    pub login: Option<(String, String)>,
}

impl fmt::Debug for ExternalSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ExternalSecrets(redacted)")
    }
}

/// The key of an instance's secrets for an external cluster.
pub fn key(id: &InstanceId) -> String {
    format!("{}external", records::secrets_prefix(id))
}

/// Seals and writes the secrets. They are deleted with the instance's other secrets.
pub fn put(sealer: &Sealer, id: &InstanceId, secrets: &ExternalSecrets) -> Op {
    records::put_secret(sealer, &key(id), &zeroize::Zeroizing::new(records::encode(secrets)))
}

/// Reads the secrets of an instance.
pub async fn get(store: &dyn Store, sealer: &Sealer, id: &InstanceId) -> Result<Option<ExternalSecrets>> {
    let key = key(id);
    let open = |entry| records::unseal(sealer, &key, &entry, "read the credentials of an external cluster");
    store.get(&key).await?.map(open).transpose()
}
