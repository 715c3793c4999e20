//! The `[backup]` settings: the storage for backups, and the WAL archive.

mod access;

use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use cetcd_backup::Location;
use cetcd_core::recorded::backup::is_bucket_name;
use cetcd_service::AllowedBuckets;
use secrecy::SecretString;
use serde::Deserialize;

pub(super) use self::access::{prefer_env_credentials, set_default_credentials_file};
use super::load::{list, secret};

/// Backups.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Backup {
    /// The backup storage, in the syntax of `cetcd_backup::Location`: `file:///folder`, `s3://…`, `cos://…` or
    /// `azblob://…`. The default is the folder `backups` in the data directory.
    pub url: Option<String>,
    /// The access key ID, such as `AKIA…` or `AKID…`. For `s3://`, the default is the environment's credentials.
    /// `cos://` requires it. For `azblob://`, it is the storage account's name.
    pub access_key_id: Option<String>,
    /// The secret key. For `azblob://`, an account key or a SAS token.
    #[serde(deserialize_with = "secret")]
    pub secret_access_key: Option<SecretString>,
    /// The session token of temporary credentials.
    #[serde(deserialize_with = "secret")]
    pub session_token: Option<SecretString>,
    /// A directory with the credentials, one value in each file. It is read again while the service runs.
    pub credentials_dir: Option<PathBuf>,
    /// A settings file whose `[backup]` table is read again for the credentials.
    pub credentials_file: Option<PathBuf>,
    /// A directory like `credentials_dir`, with credentials that are given to the archivers in pods.
    pub pod_credentials_dir: Option<PathBuf>,
    /// The server-side encryption that uploads to S3 request. Empty for none.
    pub server_side_encryption: String,
    /// The KMS key of that encryption. Empty for the default key.
    pub kms_key_id: String,
    /// Whether uploads to S3 have a checksum.
    pub checksum: bool,
    /// Whether archivers in pods get the service's proxy variables.
    pub pod_proxy: bool,
    /// The buckets that accounts may name in `CosBucketName`, each as `ACCOUNT=BUCKET`.
    #[serde(deserialize_with = "list")]
    pub allowed_buckets: Vec<String>,
    /// A name for this machine, which replaces the automatic detection of a copied data directory. Empty for none.
    pub machine: String,
    /// Whether new instances get a WAL archive.
    pub archive: bool,
    /// The time between two archive segments of a busy instance.
    pub archive_interval_ms: u64,
    /// The most disk space that an archiver uses while storage is unavailable.
    pub archive_spool_mib: u64,
    /// The longest time between two restore tests of an archive.
    pub archive_test_seconds: u64,
}

impl Default for Backup {
    fn default() -> Self {
        Self {
            url: None,
            access_key_id: None,
            secret_access_key: None,
            session_token: None,
            credentials_dir: None,
            credentials_file: None,
            pod_credentials_dir: None,
            server_side_encryption: String::new(),
            kms_key_id: String::new(),
            checksum: true,
            pod_proxy: false,
            allowed_buckets: Vec::new(),
            machine: String::new(),
            archive: true,
            archive_interval_ms: 750,
            archive_spool_mib: 256,
            archive_test_seconds: 86_400,
        }
    }
}

impl Backup {
    /// Checks the length of the machine's name.
    pub(super) fn check_machine(&self) -> Result<()> {
        let bytes = self.machine.len();
        ensure!(bytes <= 255, "`backup.machine` must have at most 255 bytes (got {bytes})");
        Ok(())
    }

    /// Checks the ranges of the archive's settings.
    pub(super) fn check_archive(&self) -> Result<()> {
        let (interval, spool) = (self.archive_interval_ms, self.archive_spool_mib);
        ensure!(
            (100..=60_000).contains(&interval),
            "`backup.archive_interval_ms` must be 100 to 60000 (got {interval})"
        );
        ensure!((1..=65_536).contains(&spool), "`backup.archive_spool_mib` must be 1 to 65536 (got {spool})");
        let test = self.archive_test_seconds;
        ensure!((1..=2_592_000).contains(&test), "`backup.archive_test_seconds` must be 1 to 2592000 (got {test})");
        Ok(())
    }

    /// Reads `allowed_buckets`. `ACCOUNT=` alone gives the account an empty list.
    pub fn buckets(&self) -> Result<AllowedBuckets> {
        let default = match self.url.as_deref().map(Location::parse) {
            Some(Ok(Location::Bucket(bucket))) => Some(bucket.name),
            // Opening the storage reports an invalid URL.
            _ => None,
        };
        let mut allowed = AllowedBuckets { default, ..AllowedBuckets::default() };
        for entry in &self.allowed_buckets {
            let parts = entry.split_once('=').map(|(account, bucket)| (account.trim(), bucket.trim()));
            let Some((account, bucket)) =
                parts.filter(|(account, bucket)| is_account_id(account) && is_bucket_pattern(bucket))
            else {
                bail!(
                    "each entry of `backup.allowed_buckets` must have the form ACCOUNT=BUCKET, such as \
                     100000000002=team-backups or 100000000002=team-* (got {entry:?})"
                );
            };
            let buckets = allowed.by_account.entry(account.to_owned()).or_default();
            buckets.extend((!bucket.is_empty()).then(|| bucket.to_owned()));
        }
        Ok(allowed)
    }
}

fn is_account_id(text: &str) -> bool {
    text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Accepts an empty string, a bucket name, or a prefix of a bucket name followed by `*`.
fn is_bucket_pattern(text: &str) -> bool {
    match text.strip_suffix('*') {
        Some(prefix) => is_bucket_name(prefix) || is_bucket_name(&format!("{prefix}aaa")),
        None => text.is_empty() || is_bucket_name(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn buckets(entries: &[&str]) -> Result<AllowedBuckets> {
        let allowed_buckets = entries.iter().map(|entry| (*entry).to_owned()).collect();
        Backup { url: Some("s3://backups/cetcd".to_owned()), allowed_buckets, ..Backup::default() }.buckets()
    }

    #[test]
    fn entries_allow_buckets_by_account() {
        let allowed = buckets(&["100000000002=exact", "100000000002 = t*", "100000000001="]).unwrap();
        assert!(["exact", "team", "backups"].iter().all(|bucket| allowed.allows("100000000002", bucket)));
        assert!(!allowed.allows("100000000002", "other") && !allowed.allows("100000000001", "other"));
    }

    #[test]
    fn malformed_entries_are_refused() {
        for entry in ["bucket", "team=bucket", "100000000002=My Bucket", "100000000002=*-team", "=bucket"] {
            assert!(buckets(&[entry]).unwrap_err().to_string().contains("ACCOUNT=BUCKET"), "{entry}");
        }
    }
}
