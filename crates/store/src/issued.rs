//! Records of the client certificates that were issued at the owner's request.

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
const MAX_EARLIER_DOWNLOADS: usize = 16;

/// The record of an issued certificate. Its private key was returned once and is not stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuedCertificate {
    /// Its serial number, in lower-case hexadecimal digits.
    pub serial: String,
    /// The etcd user that it authenticates as, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub common_name: Option<String>,
    /// When it was issued.
    pub issued_at: Timestamp,
    /// When it expires.
    pub until: Timestamp,
    /// The key identifier of the issuing CA, in lower-case hexadecimal digits. It survives a renewal of the CA.
    pub authority: String,
    /// The sequence number of its revocation within the instance. Absent if it was not revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocation: Option<u64>,
    /// Who requested it. Absent for the `root` certificate, and in records of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issued_by: Option<Grantor>,
    /// Its relation to its etcd user.
    #[serde(default, skip_serializing_if = "Holding::is_plain")]
    pub holding: Holding,
}

/// The facts that tie a certificate to an etcd user.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Holding {
    /// The user for whom it was issued, if it names none.
    pub unnamed_user: Option<String>,
    /// Whether it was issued before a user of its name existed.
    pub precedes_user: bool,
    /// Whether its user was deleted. A later user of that name is another one.
    pub has_lost_user: bool,
    /// Whether another certificate was issued in its place.
    pub is_replaced: bool,
}

impl Holding {
    fn is_plain(&self) -> bool {
        *self == Self::default()
    }
}

impl InstanceCertificates {
    /// The downloaded `root` certificates that may still be in use, oldest first.
    pub fn downloads(&self) -> impl Iterator<Item = &IssuedCertificate> {
        self.earlier_downloads.iter().chain(&self.downloaded)
    }

    /// Records a download. Forgets the downloads that it replaces, and those whose CA is not among `authorities`. Returns
    /// whether anything changed.
    pub fn record_download(&mut self, new: &IssuedCertificate, authorities: &BTreeSet<String>, now: Timestamp) -> bool {
        let remains = |old: &&IssuedCertificate| {
            old.serial != new.serial
                && authorities.contains(&old.authority)
                && !expiry::download_replaces(new.validity(), old.validity(), now)
        };
        let earlier: Vec<_> = self.downloads().filter(remains).take(MAX_EARLIER_DOWNLOADS).cloned().collect();
        let has_changed = earlier != self.earlier_downloads || self.downloaded.as_ref() != Some(new);

        self.earlier_downloads = earlier;
        self.downloaded = Some(new.clone());
        has_changed
    }
}

impl IssuedCertificate {
    /// The etcd user for whom it was issued, unless that user was deleted.
    pub fn holder(&self) -> Option<&str> {
        let name = self.common_name.as_deref().or(self.holding.unnamed_user.as_deref());
        name.filter(|_| !self.holding.has_lost_user)
    }

    /// Whether two thirds of its lifetime have passed.
    pub fn is_old(&self, now: Timestamp) -> bool {
        self.until.duration_since(now) <= self.until.duration_since(self.issued_at) / 3
    }

    fn validity(&self) -> Validity {
        Validity { from: self.issued_at, until: self.until }
    }

    /// The facts that its expiry warning depends on, if it was issued on request.
    pub fn as_client(&self) -> ClientCertificate {
        let needs_no_warning = self.revocation.is_some() || self.holding.has_lost_user || self.holding.is_replaced;
        ClientCertificate {
            serial: self.serial.clone(),
            validity: self.validity(),
            origin: Origin::Requested { user: self.common_name.clone(), revoked: needs_no_warning },
        }
    }
}

/// The prefix of an instance's records. They are deleted with its other secrets.
pub fn prefix(id: &InstanceId) -> String {
    format!("{}issued/", records::secrets_prefix(id))
}

fn key(id: &InstanceId, serial: &str) -> String {
    format!("{}{serial}", prefix(id))
}

/// An operation that seals and writes a record.
pub fn put(sealer: &Sealer, id: &InstanceId, issued: &IssuedCertificate) -> Op {
    let plain = Zeroizing::new(records::encode(issued));
    records::put_secret(sealer, &key(id, &issued.serial), &plain)
}

/// An operation that deletes a record.
pub fn delete(id: &InstanceId, serial: &str) -> Op {
    Op::delete(key(id, serial))
}

/// Reads and unseals all records of an instance, in no particular order.
pub async fn all(store: &dyn Store, sealer: &Sealer, id: &InstanceId) -> Result<Vec<IssuedCertificate>> {
    let open = |entry: &Entry| records::unseal(sealer, &entry.key, entry, "read the issued client certificates");
    store.range(&prefix(id)).await?.entries.iter().map(open).collect()
}
