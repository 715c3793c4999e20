//! Opens WAL archives, which share the keys and locations of backups.

use std::{collections::BTreeMap, sync::Arc};

use cetcd_archive::{
    Archive, Lineage, Point, Storage,
    archiver::{Destination, head_object_name},
    base_point, record,
};
use cetcd_backup::{
    About, BackupKey, Location, SnapshotId,
    store::{Credentials, GrantScope, ReadOnlyStore, UploadGrant, UploadOptions},
};
use cetcd_core::{Instance, InstanceId, recorded::backup::Origin};

use super::{OUTLINE_LABEL, StoredBackups, from_etcd_error, places::OpenedLocation};
use crate::{BackupError, Cause, Source, pace, rebuild::BUILD_LABEL};

impl From<cetcd_archive::Error> for BackupError {
    fn from(error: cetcd_archive::Error) -> Self {
        let (reason, cause) = (
            error.to_string(),
            match error {
                cetcd_archive::Error::Storage(error) => return error.into(),
                cetcd_archive::Error::Missing { .. } => Cause::Missing,
                cetcd_archive::Error::Damaged { .. } | cetcd_archive::Error::Conflict { .. } => Cause::Damaged,
                cetcd_archive::Error::Unavailable(_) => Cause::Passing,
            },
        );
        Self { reason, cause }
    }
}

fn to_archive_storage(
    OpenedLocation { name, mut objects, mut unfenced, repository, is_foreign }: OpenedLocation,
) -> Storage {
    if is_foreign {
        objects = ReadOnlyStore::wrap_skipping_deletions(objects, format!("{name} belongs to another service"));
        unfenced = objects.clone();
    }
    Storage { name, objects, unfenced, repository, is_foreign, until: None }
}

impl StoredBackups {
    /// Pauses the archives' merges for a few seconds, because a person is waiting for history or an undo.
    pub fn pause_merges(&self) {
        self.archives.precedence.pause_merges();
    }

    /// Opens an instance's archive, which may be empty. Returns `None` if the instance has no backup key, or if the
    /// archive is being deleted.
    pub async fn archive(&self, id: &InstanceId) -> Result<Option<Archive>, BackupError> {
        let record = self.archive_record(id).await?;
        if record.is_discarded {
            return Ok(None);
        }
        let current = self.open_write_location(record.locations.first().and_then(|place| place.bucket.as_deref()))?;
        let Some(key) = self.find_backup_key(id, &current).await? else { return Ok(None) };
        Ok(Some(self.open_archive(id, key, record).await?.with_shared_state(Arc::clone(&self.archives))))
    }

    /// Opens an archive without its key, which may be gone. Its objects can only be listed and deleted.
    pub async fn keyless_archive(&self, id: &InstanceId) -> Result<Archive, BackupError> {
        let mut record = self.archive_record(id).await?;
        record.locations.retain(|place| !self.is_read_only(&place.name));
        self.archives.drop_manifests(id);
        self.open_archive(id, BackupKey::generate(self.dependencies.entropy.as_ref()), record).await
    }

    pub(crate) async fn archive_record(&self, id: &InstanceId) -> Result<record::ArchiveRecord, BackupError> {
        Ok(record::get(self.dependencies.store.as_ref(), id).await?.map_or_default(|found| found.value))
    }

    async fn open_archive(
        &self,
        id: &InstanceId,
        key: BackupKey,
        record: record::ArchiveRecord,
    ) -> Result<Archive, BackupError> {
        let current = self.open_write_location(record.locations.first().and_then(|place| place.bucket.as_deref()))?;
        let (known, _) = self.known_locations().await?;
        let mut earlier = Vec::new();
        for place in record.locations.iter().filter(|place| place.name != current.name) {
            let Some(way) =
                self.open_with_each_credential(&place.name, place.bucket.as_deref(), &known)?.into_iter().next()
            else {
                continue;
            };
            let until = record.left_at.get(&place.name).copied().filter(|_| way.is_foreign);
            earlier.push(Storage { until, ..to_archive_storage(way) });
        }
        let archive =
            Archive::new(id.clone(), key, to_archive_storage(current), earlier).with_handovers(record.handovers);
        Ok(archive
            .with_damaged_objects(record.damaged)
            .with_unreadable_objects(record.unreadable.names)
            .with_span_breaks(record.breaks))
    }

    /// Creates the instance's backup key if necessary, and keeps it and the location's credentials for later reads.
    pub async fn prepare_archive(&self, id: &InstanceId, bucket: Option<&str>) -> Result<(), BackupError> {
        self.get_or_create_backup_key(id, &self.open_write_location(bucket)?).await?;
        self.remember_configured_location().await
    }

    /// Whether pods can upload to the configured kind of storage.
    pub fn can_grant_uploads(&self) -> bool {
        self.dependencies.location.supports_upload_grants(self.dependencies.pod_credentials.is_some())
    }

    /// Returns the access to storage for an instance's archivers.
    pub async fn archive_destination(
        &self,
        id: &InstanceId,
        in_pods: bool,
        bucket: Option<&str>,
        timeline: &str,
    ) -> Result<Destination, BackupError> {
        let (location, options) = (self.location_for(bucket)?, self.dependencies.uploads.clone());
        if in_pods {
            let grant = self
                .sign_upload_grant(
                    &location,
                    &options,
                    &cetcd_archive::archive_prefix(id),
                    &head_object_name(id, timeline),
                )
                .await?;
            return Ok(Destination::Grant(Box::new(grant)));
        }
        let (credentials, directory) = (self.archiver_credentials(false), self.dependencies.credentials.directory());
        let credentials = credentials.map(|given| {
            let token = given.session_token.as_ref().map(|token| token.as_str().to_owned());
            (given.access_key_id.clone(), given.secret_access_key.as_str().to_owned(), token)
        });
        let credentials_dir = directory.map(ToOwned::to_owned);
        Ok(Destination::Storage { url: location.to_string(), credentials, credentials_dir, options })
    }

    /// The credentials that [`archive_destination`](Self::archive_destination) is made from.
    pub fn archiver_credentials(&self, in_pods: bool) -> Option<Credentials> {
        let of_pods = self.dependencies.pod_credentials.as_ref().filter(|_| in_pods);
        of_pods.unwrap_or(&self.dependencies.credentials).current()
    }

    pub(super) async fn sign_upload_grant(
        &self,
        location: &Location,
        options: &UploadOptions,
        prefix: &str,
        readable: &str,
    ) -> cetcd_backup::Result<UploadGrant> {
        let scope = GrantScope { prefix, readable, shares_credentials: self.dependencies.pod_credentials.is_some() };
        let (credentials, now) = (self.archiver_credentials(true), self.dependencies.clock.now());
        UploadGrant::sign(location, credentials.as_ref(), options, scope, now).await
    }

    /// Streams a base into an archive, throttled like any snapshot.
    pub async fn take_base(
        &self,
        archive: &Archive,
        timeline: &str,
        instance: &Instance,
        from: &Source,
        lineage: Option<Lineage>,
    ) -> Result<Point, BackupError> {
        let mut about = About {
            id: SnapshotId::generate(self.dependencies.entropy.as_ref()),
            name: "base".to_owned(),
            instance: instance.id.clone(),
            account: instance.account.clone(),
            region: instance.region.clone(),
            cluster_id: from.cluster_id,
            etcd_version: from.version.clone(),
            labels: BTreeMap::from([(
                OUTLINE_LABEL.to_owned(),
                serde_json::to_string(&from.outline).unwrap_or_default(),
            )]),
        }
        .with_branch(from.branch.as_ref());
        let build = &instance.spec.cluster.version;
        if *build != from.version && build.is_same_release(&from.version) {
            about.labels.insert(BUILD_LABEL.to_owned(), build.to_string());
        }
        lineage.inspect(|lineage| lineage.add_label_to(&mut about));
        let (reader, origin) = (self.dependencies.reader.as_ref(), Origin::Manual);
        let throttle = pace::initial(&origin);
        let stream =
            reader.snapshot(&from.target, None).await.map_err(from_etcd_error)?.with_rate_limit(throttle.clone());
        let manifest = tokio::select! {
            stored = archive.put_base(timeline, about, stream) => stored?,
            never = pace::adjust_to_client_writes(reader, &from.target, &origin, &throttle) => match never {},
        };
        Ok(base_point(timeline, &manifest))
    }
}
