//! Certificates that the owner of an instance had issued for programs.

use cetcd_core::{
    InstanceId,
    certificates::Validity,
    expiry::{ClientCertificate, Origin},
    grantor::Grantor,
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{Entry, Op, Result, Store, records, seal::Sealer};

/// What is known of one. Its key was given out once and is kept nowhere.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuedCertificate {
    /// Its serial number, in lower-case hexadecimal digits.
    pub serial: String,
    /// The user of etcd that it stands for; none where absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub common_name: Option<String>,
    /// When it was issued.
    pub issued_at: Timestamp,
    /// Valid until.
    pub until: Timestamp,
    /// The identifier of the key of the CA that issued it, in lower-case hexadecimal digits: a CA that is renewed keeps it.
    pub authority: String,
    /// Which of the instance's revocations was its; absent where it was not revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocation: Option<u64>,
    /// Who requested it. Absent for the `root` certificate, and in records of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issued_by: Option<Grantor>,
}

impl IssuedCertificate {
    /// The facts that its expiry warning depends on, if it was issued on request.
    pub fn as_client(&self) -> ClientCertificate {
        ClientCertificate {
            serial: self.serial.clone(),
            validity: Validity { from: self.issued_at, until: self.until },
            origin: Origin::Requested { user: self.common_name.clone(), revoked: self.revocation.is_some() },
        }
    }
}

/// Prefix of those of an instance, which go with its other secrets.
pub fn prefix(id: &InstanceId) -> String {
    format!("{}issued/", records::secrets_prefix(id))
}

fn key(id: &InstanceId, serial: &str) -> String {
    format!("{}{serial}", prefix(id))
}

/// An operation that seals and writes one.
pub fn put(sealer: &Sealer, id: &InstanceId, issued: &IssuedCertificate) -> Op {
    let plain = Zeroizing::new(records::encode(issued));
    records::put_secret(sealer, &key(id, &issued.serial), &plain)
}

/// An operation that forgets one.
pub fn forget(id: &InstanceId, serial: &str) -> Op {
    Op::delete(key(id, serial))
}

/// Reads and opens all of an instance, in no order that means anything.
pub async fn all(store: &dyn Store, sealer: &Sealer, id: &InstanceId) -> Result<Vec<IssuedCertificate>> {
    let open = |entry: &Entry| records::unseal(sealer, &entry.key, entry, "read the issued client certificates");
    store.range(&prefix(id)).await?.entries.iter().map(open).collect()
}
