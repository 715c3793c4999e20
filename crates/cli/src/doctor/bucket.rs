//! Checks the versioning and the lifecycle rules of the backup buckets.

use std::collections::BTreeSet;

use anyhow::Result;
use cetcd_backup::store::{BucketRules, Versions};
use cetcd_controller::backups::StoredBackups;
use cetcd_store::Store;

const ADVICE: &str = "see \"Versioned buckets\" in docs/reference/backups.md";

/// Returns the warnings for the configured bucket and for those that archives are written to.
pub(super) async fn warnings(backups: &StoredBackups, store: &dyn Store) -> Result<Vec<String>> {
    let records = cetcd_archive::record::all(store).await?;
    let archived: BTreeSet<Option<&str>> =
        records.iter().filter_map(|(_, record)| Some(record.locations.first()?.bucket.as_deref())).collect();
    let mut warnings = Vec::new();
    for bucket in &archived | &BTreeSet::from([None]) {
        let name = bucket.map_or("the bucket of `backup.url`".to_owned(), |name| format!("the bucket {name}"));
        // The probes report a storage that does not respond.
        let Ok(Some(BucketRules { versions, expires_archives })) = backups.bucket_rules(bucket).await else { continue };
        match versions {
            Versions::NotSeen | Versions::KeptFor(_) => {}
            Versions::KeptForever => warnings.push(format!(
                "{name} has versioning, and no lifecycle rule expires noncurrent versions. It keeps every merged segment and \
                 deleted backup forever. Add a rule with a minimum age; {ADVICE}"
            )),
            Versions::Unknown(reason) => warnings.push(format!(
                "{name} has versioning, and its lifecycle rules cannot be read ({reason}). Allow \
                 s3:GetLifecycleConfiguration, and check that a rule expires noncurrent versions; {ADVICE}"
            )),
        }
        warnings.extend(expires_archives.filter(|_| archived.contains(&bucket)).map(|rule| {
            format!("the lifecycle rule {rule:?} of {name} deletes current objects of WAL archives; exclude `archive/` from it")
        }));
    }
    Ok(warnings)
}
