//! Moves a WAL archive from earlier locations to the configured one.

use std::{collections::BTreeSet, time::Duration};

use cetcd_archive::{
    plan::is_archived,
    record::{self, ArchiveRecord},
};
use cetcd_backup::{Location, store};
use cetcd_core::{Instance, InstanceId, Status};
use cetcd_store::records;
use futures::{StreamExt, TryStreamExt};

use super::{
    StoredBackups,
    places::{Place, in_bucket},
};
use crate::backups::{BackupError, Cause, rebuild::refused};

const COPIES_AT_ONCE: usize = 16;
/// A merge can replace the listed objects, and an archiver takes a moment to follow its new timeline. The copy is complete
/// when a listing after this pause has nothing new.
const PAUSE: Duration = Duration::from_secs(3);
const MOST_PASSES: usize = 10;

impl StoredBackups {
    /// Copies an archive to the configured location, compares every copy, and only then drops the earlier locations from
    /// its record. `also` is a further location to copy from. Returns the locations that had objects. Nothing is deleted.
    pub async fn relocate_archive(&self, id: &InstanceId, also: Option<&Location>) -> Result<Vec<String>, BackupError> {
        let archive = self.archive_record(id).await?;
        let Some(bucket) =
            archive.locations.first().filter(|_| !archive.is_discarded).map(|place| place.bucket.clone())
        else {
            return Ok(Vec::new());
        };
        let target = self.place(bucket.as_deref())?;
        let mut earlier = archive.locations.clone();
        if let Some(also) = also {
            let name = self.name_of(&in_bucket(also, bucket.as_deref())?);
            if earlier.iter().all(|place| place.name != name) {
                earlier.push(record::Place { name, bucket: bucket.clone() });
            }
        }
        earlier.retain(|place| place.name != target.name);
        if earlier.is_empty() {
            return Ok(Vec::new());
        }
        self.remember_configured().await?;
        let mut sources = Vec::new();
        for place in &earlier {
            if self.copy_archive(id, place, &target).await? {
                sources.push(place.name.clone());
            }
        }
        let current = record::Place { name: target.name, bucket };
        let switch = |archive: &mut ArchiveRecord| {
            archive.locations.retain(|place| !earlier.contains(place));
            if archive.locations.is_empty() {
                archive.locations.push(current.clone());
            }
            archive.scan.unlisted = None;
        };
        record::update(self.dependencies.store.as_ref(), id, switch).await?;
        Ok(sources)
    }

    /// Returns whether `from` had any object.
    async fn copy_archive(&self, id: &InstanceId, from: &record::Place, target: &Place) -> Result<bool, BackupError> {
        let prefix = cetcd_archive::prefix(id);
        let source = self.readable_place(from, &prefix).await?;
        let (mut copied, mut was_left) = (BTreeSet::new(), false);
        for _ in 0..MOST_PASSES {
            let has_left = self.has_left(id, &source).await?;
            let mut names: Vec<String> =
                source.objects.list(&prefix).await?.into_iter().map(|info| info.name).collect();
            // Only running archivers read the object `head`, and they write it again.
            names.retain(|name| !copied.contains(name) && !name.ends_with("/head"));
            if names.is_empty() && has_left && was_left {
                return Ok(!copied.is_empty());
            }
            if copied.is_empty() && !names.is_empty() {
                self.keep_key_beside(id, &self.known_key(id, &source).await?, target).await?;
            }
            // A base is listed only once its data is there.
            let (manifests, others): (Vec<_>, Vec<_>) =
                names.into_iter().partition(|name| name.contains("/manifests/"));
            for names in [others, manifests] {
                copied.extend(copy_all(&source, target, names).await?);
            }
            was_left = has_left;
            tokio::time::sleep(PAUSE).await;
        }
        Err(refused(format!(
            "the archiver still writes to {}. Start the service with the new `backup.url`, and wait until \
             `cetcd archive status {id}` shows a new timeline",
            source.name
        )))
    }

    /// Opens a location with the first credentials that it accepts.
    async fn readable_place(&self, place: &record::Place, prefix: &str) -> Result<Place, BackupError> {
        let mut failure = refused(format!("cannot open {}", place.name));
        for way in self.ways_to(&place.name, place.bucket.as_deref(), &self.known().await?.0)? {
            match way.objects.list(&format!("{prefix}probe/")).await {
                Ok(_) => return Ok(way),
                Err(error) => {
                    failure = BackupError { reason: format!("{}: {error}", place.name), cause: Cause::Denied }
                }
            }
        }
        Err(failure)
    }

    /// Whether no archiver of this service is meant to write to `source` any more.
    async fn has_left(&self, id: &InstanceId, source: &Place) -> Result<bool, BackupError> {
        let (store, archive) = (self.dependencies.store.as_ref(), self.archive_record(id).await?);
        let Some(current) = archive.current.as_ref().filter(|_| !source.is_foreign) else { return Ok(true) };
        let instance = records::get::<Instance>(store, &records::instance_key(id)).await?;
        let status = records::get::<Status>(store, &records::status_key(id)).await?;
        let is_asleep = instance.is_some_and(|found| is_archived(&found.value))
            && status.is_some_and(|found| found.value.is_asleep());
        // An archiver gets its new destination once the new timeline has a base.
        let has_moved_on =
            current.start.is_some() && archive.locations.first().is_some_and(|place| place.name != source.name);
        Ok(has_moved_on || (is_asleep && archive.shipped.spool_bytes == 0))
    }
}

/// Returns the names that were copied. An object that a merge or retention has removed meanwhile is left to the next pass.
async fn copy_all(source: &Place, target: &Place, names: Vec<String>) -> Result<Vec<String>, BackupError> {
    let copy = |(position, name): (usize, String)| async move {
        // The fence costs a listing, so only the first copy is checked by it.
        let objects = if position == 0 { &target.objects } else { &target.unfenced };
        match store::copy(source.objects.as_ref(), objects.as_ref(), &name).await {
            Ok(()) => Ok(Some(name)),
            Err(cetcd_backup::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    };
    let mut names = names.into_iter().enumerate();
    let first = if let Some(first) = names.next() { copy(first).await? } else { None };
    let rest: Vec<_> = futures::stream::iter(names).map(copy).buffer_unordered(COPIES_AT_ONCE).try_collect().await?;
    Ok(first.into_iter().chain(rest.into_iter().flatten()).collect())
}
