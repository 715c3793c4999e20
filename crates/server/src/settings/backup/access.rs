//! The credentials of the backup storage, and the options of uploads to it.

use std::{io, path::Path};

use anyhow::{Context, Result, ensure};
use cetcd_backup::{
    Location,
    store::{CredentialSource, Credentials, UploadOptions},
};
use secrecy::{ExposeSecret, SecretString};
use toml::{Table, Value};

use super::Backup;
use crate::settings::spelling::normalize;

const ENCRYPTIONS: [&str; 3] = ["AES256", "aws:kms", "aws:kms:dsse"];
/// The longest ARN of a KMS key.
const MAX_KMS_KEY_ID_LEN: usize = 2048;

impl Backup {
    /// The credentials that are written directly in the settings.
    fn inline_credentials(&self) -> Option<Credentials> {
        let exposed = |secret: &SecretString| secret.expose_secret().to_owned().into();
        Some(Credentials {
            access_key_id: self.access_key_id.clone()?,
            secret_access_key: exposed(self.secret_access_key.as_ref()?),
            session_token: self.session_token.as_ref().map(exposed),
        })
    }

    /// The service's credentials. Those written directly in the settings are used until `credentials_dir` or
    /// `credentials_file` supplies any.
    pub fn credentials(&self) -> Result<CredentialSource> {
        let given = self.inline_credentials();
        if let Some(directory) = &self.credentials_dir {
            if given.is_none() {
                Credentials::read(directory).context("cannot use `backup.credentials_dir`")?;
            }
            return Ok(CredentialSource::from_directory(given, &std::path::absolute(directory)?));
        }
        let (Some(file), url) = (self.credentials_file.clone(), self.url.clone()) else {
            return Ok(CredentialSource::fixed(given));
        };
        let read = move || read_credentials_file(&file, url.as_deref());
        if given.is_none() {
            read().context("cannot use `backup.credentials_file`")?;
        }
        Ok(CredentialSource::from_reader_fn(given, read))
    }

    /// The credentials for archivers in pods, if the owner has supplied any.
    pub fn pod_credentials(&self) -> Option<CredentialSource> {
        self.pod_credentials_dir.as_deref().map(|directory| CredentialSource::from_directory(None, directory))
    }

    /// How to upload to `url`.
    pub fn upload_options(&self) -> UploadOptions {
        UploadOptions {
            pods_use_proxy: self.pod_proxy,
            encryption: self.encryption().map(str::to_owned),
            kms_key_id: Some(self.kms_key_id.clone()).filter(|id| !id.is_empty()),
            omits_checksum: !self.checksum,
        }
    }

    fn encryption(&self) -> Option<&'static str> {
        ENCRYPTIONS.into_iter().find(|kind| kind.eq_ignore_ascii_case(&self.server_side_encryption))
    }

    /// Checks the options of uploads.
    pub(in crate::settings) fn check_upload_options(&self) -> Result<()> {
        let (encryption, key) = (&self.server_side_encryption, &self.kms_key_id);
        ensure!(
            encryption.is_empty() || self.encryption().is_some(),
            "`backup.server_side_encryption` must be AES256, aws:kms or aws:kms:dsse (got {encryption:?})"
        );
        ensure!(
            key.is_empty() || self.encryption().is_some_and(|kind| kind.starts_with("aws:kms")),
            "`backup.kms_key_id` needs `backup.server_side_encryption = \"aws:kms\"`"
        );
        ensure!(
            key.len() <= MAX_KMS_KEY_ID_LEN && key.bytes().all(|byte| byte.is_ascii_graphic()),
            "`backup.kms_key_id` must have at most {MAX_KMS_KEY_ID_LEN} ASCII characters and no spaces"
        );
        // Opening the storage reports an invalid URL.
        let Ok(location) = self.url.as_deref().map(Location::parse).transpose() else { return Ok(()) };
        ensure!(
            encryption.is_empty() || location.as_ref().is_some_and(Location::takes_upload_options),
            "`backup.server_side_encryption` needs an s3:// location in `backup.url`"
        );
        ensure!(
            self.pod_credentials_dir.is_none()
                || location.is_some_and(|location| location.supports_upload_grants(true)),
            "`backup.pod_credentials_dir` needs an s3://, cos:// or azblob:// location in `backup.url`"
        );
        Ok(())
    }
}

/// Reads the credentials in a settings file, unless the file has meanwhile been pointed at another storage than `url`.
fn read_credentials_file(file: &Path, url: Option<&str>) -> io::Result<Option<Credentials>> {
    let failed = |reason: &str| io::Error::other(format!("{}: {reason}", file.display()));
    if !file.is_file() {
        return Err(failed("it is missing, inaccessible or not a regular file"));
    }
    // The parser's messages may quote a secret.
    let text = cetcd_text::read_toml(file).map_err(io::Error::other)?;
    let mut table: Table = text.parse().map_err(|_| failed("it is not valid TOML"))?;
    let mut section = table.remove("backup").ok_or_else(|| failed("it has no `[backup]` table"))?;
    let backup = normalize(&["backup"], &mut section).ok().and_then(|()| section.try_into::<Backup>().ok());
    let backup = backup.ok_or_else(|| failed("a setting in `[backup]` is invalid"))?;
    if backup.url.is_some() && backup.url.as_deref() != url {
        return Err(failed("it has another `backup.url`, which takes effect at the next start"));
    }
    let missing = || failed("it must have both `backup.access_key_id` and `backup.secret_access_key`");
    backup.inline_credentials().ok_or_else(missing).map(Some)
}

/// Makes a settings file that has credentials the default of `backup.credentials_file`.
pub(in crate::settings) fn set_default_credentials_file(file: &Path, settings: &mut Table) {
    let Some(backup) = settings.get_mut("backup").and_then(Value::as_table_mut) else { return };
    let Ok(file) = std::path::absolute(file) else { return };
    let is_stable = crate::settings::start::is_stable_file(&file);
    if let Some(path) = file.to_str().filter(|_| is_stable && backup.contains_key("secret_access_key")) {
        backup.entry("credentials_file").or_insert_with(|| path.into());
    }
}

/// Lets credentials in environment variables override the `credentials_dir` and `credentials_file` of a settings file
/// or of the recorded settings. `variables` has the names of the variables that are set, in lower case and without the
/// prefix.
pub(in crate::settings) fn prefer_env_credentials(variables: &[String], settings: &mut Table) {
    let Some(backup) = settings.get_mut("backup").and_then(Value::as_table_mut) else { return };
    let is_set = |key: &str| variables.contains(&format!("backup_{key}"));
    let has_keys = ["access_key_id", "secret_access_key"].into_iter().any(is_set);
    if has_keys && !is_set("credentials_dir") {
        backup.remove("credentials_dir");
    }
    if (has_keys || is_set("session_token")) && !is_set("credentials_file") {
        backup.remove("credentials_file");
    }
}
