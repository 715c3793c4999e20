//! Certificates that the owner of an instance had issued for programs.

use std::collections::BTreeSet;

use cetcd_core::{
    InstanceId,
    security::{
        certificates::Validity,
        expiry::{self, ClientCertificate, Origin},
        grantor::Grantor,
    },
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{
    Entry, Op, Result, Store,
    records::{self, InstanceCertificates},
    seal::Sealer,
};

/// The most downloads that are recorded before the last one.
const MOST_EARLIER_DOWNLOADS: usize = 16;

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

impl InstanceCertificates {
    /// The downloaded `root` certificates that may still be in use, oldest first.
    pub fn downloads(&self) -> impl Iterator<Item = &IssuedCertificate> {
        self.earlier_downloads.iter().chain(&self.downloaded)
    }

    /// Records a download. Forgets the downloads that it replaces, and those whose CA is not among `authorities`. Returns
    /// whether anything changed.
    pub fn note_download(&mut self, new: &IssuedCertificate, authorities: &BTreeSet<String>, now: Timestamp) -> bool {
        let remains = |old: &&IssuedCertificate| {
            old.serial != new.serial
                && authorities.contains(&old.authority)
                && !expiry::download_replaces(new.validity(), old.validity(), now)
        };
        let earlier: Vec<_> = self.downloads().filter(remains).take(MOST_EARLIER_DOWNLOADS).cloned().collect();
        let has_changed = earlier != self.earlier_downloads || self.downloaded.as_ref() != Some(new);

        self.earlier_downloads = earlier;
        self.downloaded = Some(new.clone());
        has_changed
    }
}

impl IssuedCertificate {
    fn validity(&self) -> Validity {
        Validity { from: self.issued_at, until: self.until }
    }

    /// The facts that its expiry warning depends on, if it was issued on request.
    pub fn as_client(&self) -> ClientCertificate {
        ClientCertificate {
            serial: self.serial.clone(),
            validity: self.validity(),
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
