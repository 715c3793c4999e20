//! Everything that expires and needs a person. A test compares `docs/reference/expiry.md` with this table.

use jiff::{SignedDuration, Timestamp};

use crate::{report::condition::ConditionKind, security::certificates::Validity};

/// Something that expires, and its warning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expiring {
    /// Its description in the reference.
    pub subject: &'static str,
    /// The condition that fails before the expiry. Its advice has the next step.
    pub condition: ConditionKind,
    /// The longest time between the warning and the expiry.
    pub notice: SignedDuration,
}

macro_rules! table {
    ($($name:ident: $subject:literal, $condition:ident, $days:literal days;)+) => {
        impl Expiring {
            $(
                #[doc = $subject]
                pub const $name: Self = Self {
                    subject: $subject,
                    condition: ConditionKind::$condition,
                    notice: SignedDuration::from_hours(24 * $days),
                };
            )+

            /// Every row.
            pub const ALL: &[Self] = &[$(Self::$name),+];
        }
    };
}

table! {
    DOWNLOAD: "A downloaded `root` certificate", ClientCertificatesValid, 30 days;
    ISSUED: "An issued client certificate", ClientCertificatesValid, 30 days;
    USER_CA: "Your own client CA", ClientCaValid, 30 days;
    API_CA: "Clients' copies of the API's own CA", ApiCertificateValid, 30 days;
    API_CERTIFICATE: "The API's certificate in `tls.cert`", ApiCertificateValid, 30 days;
    STORE_CERTIFICATE: "The certificates and CAs of a metadata store in etcd", StoreCertificatesValid, 30 days;
    BACKUP_TOKEN: "A token for backup storage", BackupCredentialsValid, 30 days;
    UNDATED_BACKUP_TOKEN: "A token for backup storage that states no start", BackupCredentialsValid, 14 days;
    ATTACHED_SERVER: "An attached cluster's server certificates", CertificatesFresh, 30 days;
    ATTACHED_CLIENT: "cetcd's certificate and CA for an attached cluster", ClientCertificatesValid, 30 days;
    PREPAID_PERIOD: "A prepaid period that does not renew itself", LeaseRuns, 7 days;
}

impl Expiring {
    /// Returns when the warning begins: at the notice, or in the last quarter of a shorter lifetime. Automatic renewal
    /// usually happens at two thirds, so it causes no warning.
    pub fn warning_start(self, validity: Validity) -> Timestamp {
        let notice = self.notice.min(validity.until.duration_since(validity.from) / 4);
        validity.until.saturating_sub(notice).unwrap_or(validity.from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reference_lists_every_warning_with_its_notice() {
        let page = include_str!("../../../../../docs/reference/expiry.md");
        for Expiring { subject, condition, notice } in Expiring::ALL {
            let row = format!("| {subject} | `{}`, {} days before |", condition.as_str(), notice.as_hours() / 24);
            assert!(page.contains(&row), "missing: {row}");
        }
        assert_eq!(page.matches(" days before |").count(), Expiring::ALL.len());
    }
}
