//! Tries the uploads of a WAL archive, and finds the cause of a refusal by trying other options.

use std::{sync::Arc, time::Duration};

use cetcd_archive::{RefusalCause, UploadRefusal, UploadTrial};
use cetcd_backup::{
    Error, Location, ObjectStore,
    store::{self, GrantUploader, UploadOptions},
};
use tokio::time::timeout;

use super::StoredBackups;
use crate::BackupError;

/// The folder for test objects. It is beside the archives, so that the same bucket policy applies.
const TEST_OBJECT_PREFIX: &str = "archive/probe/";
const TEST_OBJECT_CONTENT: &[u8] = b"cetcd archive probe; safe to delete\n";
/// The timeout for one upload, for the search for a cause, and for the deletion.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq)]
enum Uploader {
    /// The service, which stores the bases, or an archiver on its host.
    Service,
    Pod,
}

impl StoredBackups {
    /// Uploads a small object in each way that an archive in `bucket` would, and deletes it. Storage that does not
    /// respond counts as no refusal, because the archiver waits for it.
    pub async fn try_archive_uploads(&self, in_pods: bool, bucket: Option<&str>) -> Result<UploadTrial, UploadRefusal> {
        let mut trial = UploadTrial::default();
        let location = self.location_for(bucket);
        let Ok(location @ Location::Bucket(_)) = location else { return Ok(trial) };
        for uploader in [Uploader::Service].into_iter().chain(in_pods.then_some(Uploader::Pod)) {
            // An immutable bucket would refuse to overwrite the object of an earlier trial.
            let name = format!("{TEST_OBJECT_PREFIX}upload-{}", self.dependencies.entropy.lowercase_alphanumeric(8));
            let outcome = self.try_upload_as(uploader, &location, &name).await;
            if outcome == Ok(false) {
                break;
            }

            if let Ok(objects) = self.open_for_trial(bucket) {
                let deleted = timeout(STEP_TIMEOUT, objects.delete(&name)).await;
                trial.is_deletion_denied |= matches!(deleted, Ok(Err(Error::Refused { .. })));
            }
            outcome?;
        }
        Ok(trial)
    }

    /// Opens the storage that new backups for `bucket` go to, without its fence. Use it only for test objects.
    pub fn open_for_trial(&self, bucket: Option<&str>) -> Result<Arc<dyn ObjectStore>, BackupError> {
        let credentials = self.dependencies.credentials.current();
        Ok(store::open_with_options(
            &self.location_for(bucket)?,
            credentials.as_ref(),
            &self.dependencies.uploads,
            None,
        )?)
    }

    /// Tries one upload. Returns false if the storage did not respond, and an error if it refused.
    async fn try_upload_as(&self, uploader: Uploader, location: &Location, name: &str) -> Result<bool, UploadRefusal> {
        let configured = &self.dependencies.uploads;
        let response = match timeout(STEP_TIMEOUT, self.upload_test_object(uploader, location, name, configured)).await
        {
            Ok(Err(Error::Refused { reason, .. })) => reason,
            Ok(Err(Error::Full { reason, .. })) => {
                return Err(UploadRefusal { response: reason, cause: RefusalCause::Unknown });
            }
            other => return Ok(matches!(other, Ok(Ok(())))),
        };
        let search = async {
            for other in alternative_options(configured).into_iter().filter(|_| location.takes_upload_options()) {
                if self.upload_test_object(uploader, location, name, &other).await.is_ok() {
                    return RefusalCause::Settings(changed_setting_lines(configured, &other));
                }
            }
            match uploader {
                Uploader::Service => RefusalCause::Unknown,
                Uploader::Pod if self.dependencies.pod_credentials.is_some() => RefusalCause::PodCredentials,
                Uploader::Pod => RefusalCause::NoFormUploads,
            }
        };
        Err(UploadRefusal { response, cause: timeout(STEP_TIMEOUT, search).await.unwrap_or(RefusalCause::Unknown) })
    }

    async fn upload_test_object(
        &self,
        uploader: Uploader,
        location: &Location,
        name: &str,
        options: &UploadOptions,
    ) -> Result<(), Error> {
        if uploader == Uploader::Pod {
            let grant = self.sign_upload_grant(location, options, TEST_OBJECT_PREFIX, name).await?;
            return GrantUploader::new(grant)?.put(name, TEST_OBJECT_CONTENT).await;
        }
        let objects =
            store::open_with_options(location, self.dependencies.credentials.current().as_ref(), options, None)?;
        let mut object = (self.dependencies.fence)(objects).create(name).await?;
        object.write(TEST_OBJECT_CONTENT.into()).await?;
        object.finish().await
    }
}

/// The other options to try, those with the fewest changes first.
fn alternative_options(configured: &UploadOptions) -> Vec<UploadOptions> {
    let encrypted = |kind: Option<&str>| UploadOptions {
        encryption: kind.map(str::to_owned),
        kms_key_id: None,
        ..configured.clone()
    };
    let mut all = Vec::new();
    for one in [configured.clone(), encrypted(Some("AES256")), encrypted(Some("aws:kms")), encrypted(None)] {
        for omits_checksum in [configured.omits_checksum, !configured.omits_checksum] {
            let one = UploadOptions { omits_checksum, ..one.clone() };
            if one != *configured && !all.contains(&one) {
                all.push(one);
            }
        }
    }
    all.sort_by_key(|one| changed_setting_lines(configured, one).len());
    all
}

/// Returns the lines of settings that change `configured` into `wanted`.
fn changed_setting_lines(configured: &UploadOptions, wanted: &UploadOptions) -> Vec<String> {
    let lines = |options: &UploadOptions| {
        [
            format!("backup.server_side_encryption = {:?}", options.encryption.as_deref().unwrap_or_default()),
            format!("backup.kms_key_id = {:?}", options.kms_key_id.as_deref().unwrap_or_default()),
            format!("backup.checksum = {}", !options.omits_checksum),
        ]
    };
    let present = lines(configured);
    lines(wanted).into_iter().filter(|line| !present.contains(line)).collect()
}
