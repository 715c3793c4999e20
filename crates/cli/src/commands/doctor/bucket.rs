//! Tries the requests of a large backup on each bucket in use, and checks its versioning and lifecycle rules.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, bail};
use cetcd_archive::{RefusalCause, UploadRefusal};
use cetcd_backup::{
    ObjectStore,
    store::{BucketRules, ColdRule, VersionRetention, run_storage_trial},
};
use cetcd_backup_storage::StoredBackups;
use cetcd_core::{
    Instance,
    desired::policy::Policy,
    recorded::backup::{bucket_for_requests, buckets_in_use},
};
use cetcd_store::{Store, records};

const VERSIONING_ADVICE: &str = "see \"Versioned buckets\" in docs/reference/backups.md";

/// The findings that do not stop backups.
#[derive(Default)]
pub(super) struct Findings {
    pub warnings: Vec<String>,
    /// Optional permissions that are missing.
    pub notes: Vec<String>,
}

/// How instances use a bucket.
#[derive(Default)]
struct Usage {
    has_archivers: bool,
    has_pods: bool,
}

impl Findings {
    /// Checks the configured bucket and those that instances use.
    pub async fn check_all(&mut self, backups: &StoredBackups, store: &dyn Store) -> Result<()> {
        let records = cetcd_archive::record::all(store).await?;
        let archived: BTreeSet<Option<String>> =
            records.iter().filter_map(|(_, record)| Some(record.locations.first()?.bucket.clone())).collect();
        let in_use = usage_by_bucket(store).await?;

        for (bucket, usage) in &in_use {
            let bucket = bucket.as_deref();
            self.try_requests(backups.open_for_trial(bucket)?.as_ref(), bucket).await?;
            if usage.has_archivers
                && let Err(refusal) = backups.try_archive_uploads(usage.has_pods, bucket).await
            {
                bail!("{} {}", describe_bucket(bucket), explain_upload_refusal(refusal));
            }
        }

        for bucket in &archived | &in_use.into_keys().collect::<BTreeSet<_>>() {
            let objects = backups.open_for_trial(bucket.as_deref())?;
            self.check_rules(objects.as_ref(), bucket.as_deref(), archived.contains(&bucket)).await;
        }
        Ok(())
    }

    /// Checks the bucket of a service that has no store yet.
    pub async fn check_without_store(&mut self, objects: &dyn ObjectStore) -> Result<()> {
        self.try_requests(objects, None).await?;
        self.check_rules(objects, None, false).await;
        Ok(())
    }

    async fn try_requests(&mut self, objects: &dyn ObjectStore, bucket: Option<&str>) -> Result<()> {
        let name = describe_bucket(bucket);
        let token = format!("doctor-{}", rand::random::<u64>());
        let tried = run_storage_trial(objects, &token, jiff::Timestamp::now()).await;
        let tried = tried.with_context(|| format!("{name} failed the test of a snapshot above 8 MiB"))?;

        self.warnings.extend(tried.deletion.map(|error| {
            format!(
                "backups to {name} work, but it did not delete a test object ({}). Expired backups stay until it allows \
                 that; see \"Buckets that deny deletion\" in docs/reference/backups.md",
                storage_response_text(error)
            )
        }));
        self.notes.extend(tried.cleanup.map(|error| {
            format!("cetcd cannot clean up interrupted uploads in {name} ({})", storage_response_text(error))
        }));
        Ok(())
    }

    async fn check_rules(&mut self, objects: &dyn ObjectStore, bucket: Option<&str>, has_archives: bool) {
        // The probes report a storage that does not respond.
        let Ok(Some(rules)) = objects.bucket_rules().await else { return };
        let BucketRules { versions, expires_archives, expires_backups, cold, not_understood } = rules;
        let name = describe_bucket(bucket);
        let warnings = &mut self.warnings;

        match versions {
            VersionRetention::NotSeen | VersionRetention::KeptFor(_) => {}
            VersionRetention::KeptForever => warnings.push(format!(
                "{name} has versioning, and no lifecycle rule expires noncurrent versions. It keeps every merged segment and \
                 deleted backup forever. Add a rule with a minimum age; {VERSIONING_ADVICE}"
            )),
            // The next warning has the reason.
            VersionRetention::Unknown(_) if not_understood.is_some() => {}
            VersionRetention::Unknown(reason) => warnings.push(format!(
                "{name} has versioning, and its lifecycle rules cannot be read ({reason}). Allow \
                 s3:GetLifecycleConfiguration, and check that a rule expires noncurrent versions; {VERSIONING_ADVICE}"
            )),
        }
        warnings.extend(not_understood.map(|reason| {
            format!(
                "cetcd does not understand the lifecycle rules of {name} ({reason}). Check that none deletes backups"
            )
        }));
        warnings.extend(expires_backups.map(|rule| {
            format!(
                "the lifecycle rule {rule:?} of {name} deletes snapshots or copies of the store, even the last one. \
                 Exclude the backups from it, because cetcd removes the expired ones itself"
            )
        }));
        warnings.extend(expires_archives.filter(|_| has_archives).map(|rule| {
            format!("the lifecycle rule {rule:?} of {name} deletes current objects of WAL archives; exclude `archive/` from it")
        }));
        for ColdRule { id, class, days } in cold {
            let when = days.map_or_default(|days| format!(" after {days} days"));
            warnings.push(format!(
                "the lifecycle rule {id:?} of {name} transitions backups to {class}{when}, and cetcd cannot read them \
                 there. Exclude the backups from the rule, or use a class with instant access, such as STANDARD_IA"
            ));
        }
    }
}

async fn usage_by_bucket(store: &dyn Store) -> Result<BTreeMap<Option<String>, Usage>> {
    let mut all = BTreeMap::from([(None, Usage::default())]);
    for entry in &store.range(records::INSTANCES_PREFIX).await?.entries {
        let instance = records::decode::<Instance>(entry)?.value;
        if instance.spec.requests.deleting {
            continue;
        }

        let policies = records::policies(store, &instance.id).await?;
        let policies: Vec<Policy> = policies.into_iter().map(|record| record.value).collect();
        for bucket in buckets_in_use(&instance, &policies) {
            all.entry(bucket).or_default();
        }
        if instance.spec.meta.archive_days.is_some() {
            let usage = all.entry(bucket_for_requests(&instance, &policies)).or_default();
            usage.has_archivers = true;
            usage.has_pods |= instance.spec.hosting.kubernetes().is_some();
        }
    }
    Ok(all)
}

fn describe_bucket(bucket: Option<&str>) -> String {
    bucket.map_or("the bucket of `backup.url`".to_owned(), |name| format!("the bucket {name}"))
}

/// Returns the storage's response without the advice to check the credentials.
fn storage_response_text(error: cetcd_backup::Error) -> String {
    match error {
        cetcd_backup::Error::Refused { reason, .. } => reason,
        other => other.to_string(),
    }
}

fn explain_upload_refusal(UploadRefusal { response, cause }: UploadRefusal) -> String {
    let remedy = match cause {
        RefusalCause::Settings(settings) => format!("The upload succeeds with `{}`", settings.join("` and `")),
        RefusalCause::NoFormUploads => "Pods need POST uploads, or the setting `backup.pod_credentials_dir`".to_owned(),
        RefusalCause::PodCredentials => "Check the credentials in `backup.pod_credentials_dir`".to_owned(),
        RefusalCause::Unknown => "Allow writes below `archive/`".to_owned(),
    };
    format!("refused a trial upload of a WAL archive ({response}). {remedy}")
}
