//! Turns the data of a stopped or quarantined member into an ordinary snapshot.

use std::{collections::BTreeMap, path::Path};

use cetcd_backup::{About, jobs::JobFolder};
use cetcd_core::{
    EtcdVersion, Instance, InstanceId,
    recorded::{
        backup::{Outline, Replay, Snapshot},
        lineage::Branch,
    },
};
use cetcd_store::kept_data::LateSnapshot;
use tokio::io::AsyncWriteExt;

use super::{ORIGIN_LABEL, OUTLINE_LABEL, StoredBackups, manifest_contents, object_id, write_error};
use crate::{BackupError, Cause, QuarantinedMember, StoppedMember, TakenSnapshot, rebuild::read_database_blocking};

impl StoredBackups {
    pub(super) async fn store_member_database(
        &self,
        instance: &Instance,
        snapshot: &Snapshot,
        from: &StoppedMember<'_>,
    ) -> Result<TakenSnapshot, BackupError> {
        let place = self.open_write_location(snapshot.bucket.as_deref())?;
        let key = self.get_or_create_backup_key(&instance.id, &place).await?;
        self.remember_configured_location().await?;
        let folder = JobFolder::create_for_instance(&self.restores_dir(), &instance.id)?;
        let file = folder.path().join("db");
        copy_member_database(&instance.id, from, &file).await?;
        let about = describe(instance, snapshot, from.cluster_id, &from.version, &from.branch)?;
        let manifest = place.repository.store_database(&key, about, &file, snapshot.requested_at).await?;
        Ok(TakenSnapshot { contents: manifest_contents(&manifest), location: place.name.clone(), earlier_start: None })
    }

    pub(super) async fn store_quarantined_copy(
        &self,
        instance: &Instance,
        from: &QuarantinedMember<'_>,
    ) -> Result<TakenSnapshot, BackupError> {
        let LateSnapshot { snapshot, cluster_id, version, branch, .. } = from.late;
        let place = self.open_write_location(snapshot.bucket.as_deref())?;
        let key = self.get_or_create_backup_key(&instance.id, &place).await?;
        let about = describe(instance, snapshot, *cluster_id, version, branch)?;

        let manifest = if let Ok(earlier) = place.repository.manifest(&key, &instance.id, &about.id).await {
            earlier
        } else {
            self.remember_configured_location().await?;
            let folder = JobFolder::create_for_instance(&self.restores_dir(), &instance.id)?;
            let file = folder.path().join("db");
            replay_quarantined_copy(&instance.id, from, &file).await?;
            place.repository.store_database(&key, about, &file, snapshot.requested_at).await?
        };
        Ok(TakenSnapshot { contents: manifest_contents(&manifest), location: place.name.clone(), earlier_start: None })
    }
}

fn describe(
    instance: &Instance,
    snapshot: &Snapshot,
    cluster_id: u64,
    version: &EtcdVersion,
    branch: &Branch,
) -> Result<About, BackupError> {
    let about = About {
        id: object_id(snapshot)?,
        name: snapshot.name.clone(),
        instance: instance.id.clone(),
        account: snapshot.account.clone(),
        region: snapshot.region.clone(),
        cluster_id,
        etcd_version: version.clone(),
        labels: BTreeMap::from([
            (ORIGIN_LABEL.to_owned(), serde_json::to_string(&snapshot.origin).unwrap_or_default()),
            (OUTLINE_LABEL.to_owned(), serde_json::to_string(&Outline::from_spec(&instance.spec)).unwrap_or_default()),
        ]),
    };
    Ok(about.with_branch(Some(branch)))
}

fn passing(error: &impl ToString) -> BackupError {
    BackupError { reason: error.to_string(), cause: Cause::Passing }
}

/// Writes the database of a quarantined copy to `into`, with every entry of its WAL applied.
async fn replay_quarantined_copy(
    id: &InstanceId,
    from: &QuarantinedMember<'_>,
    into: &Path,
) -> Result<(), BackupError> {
    let exported = from.members.export_quarantined(id, &from.late.copy, into).await.map_err(|error| passing(&error))?;
    let mut bytes = exported.database_bytes;
    if exported.entries > 0 {
        let job = Replay {
            instance: id.clone(),
            version: from.late.version.clone(),
            database_bytes: exported.database_bytes,
            entries: exported.entries,
            expected: 0..=i64::MAX,
            checks: Vec::new(),
            until_revision: None,
            shrink_above: u64::MAX,
        };
        bytes = from.software.replay(into, &job).await.map_err(|error| passing(&error))?.bytes;
    }

    // A replay numbers its entries anew, and the index orders the snapshot among the other backups.
    let file = into.to_owned();
    read_database_blocking(move || cetcd_etcd::export::finish(&file, bytes, exported.last_index)).await
}

async fn copy_member_database(id: &InstanceId, from: &StoppedMember<'_>, into: &Path) -> Result<(), BackupError> {
    let unwritable = |error: std::io::Error| write_error(into, &error);
    let mut file =
        tokio::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(into).await.map_err(unwritable)?;
    let (mut offset, mut first_change) = (0, None);
    loop {
        let part = from.members.read_database(id, from.ordinal, offset).await.map_err(|error| passing(&error))?;
        if *first_change.get_or_insert(part.changed_at) != part.changed_at {
            return Err(passing(&format!("the database of member {} changed while it was copied", from.ordinal)));
        }
        if part.bytes.is_empty() {
            return file.flush().await.map_err(unwritable);
        }
        file.write_all(&part.bytes).await.map_err(unwritable)?;
        offset += part.bytes.len() as u64;
    }
}
