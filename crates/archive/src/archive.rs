//! Access to one instance's archive in storage.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use cetcd_backup::{About, BackupKey, Manifest, ObjectStore, Progress, Repository, SnapshotId};
use cetcd_cluster::SnapshotStream;
use cetcd_core::InstanceId;
use futures::TryStreamExt;
use jiff::Timestamp;

use crate::{
    ArchiveKey, Base, Catalog, Error, Mark, Point, Reader, Result, Segment, SegmentInfo, Timeline, blocking,
    catalog::{Object, folder, prefix},
    seal::MAX_BYTES,
};

/// An opened location.
#[derive(Clone)]
pub struct Storage {
    /// The location's name.
    pub name: String,
    /// Its objects. A superseded service cannot change them.
    pub objects: Arc<dyn ObjectStore>,
    /// The same objects without that check, which costs a listing.
    pub unfenced: Arc<dyn ObjectStore>,
    /// A repository on `objects`.
    pub repository: Repository,
}

/// One instance's archive.
#[derive(Clone)]
pub struct Archive {
    pub(crate) instance: InstanceId,
    pub(crate) backup_key: BackupKey,
    /// The current location comes first.
    pub(crate) storages: Arc<[Storage]>,
    pub(crate) damaged: Arc<BTreeSet<String>>,
    live: Option<(String, Point)>,
}

pub(crate) async fn put(objects: &dyn ObjectStore, name: &str, bytes: Vec<u8>) -> cetcd_backup::Result<()> {
    let mut object = objects.create(name).await?;
    object.write(bytes.into()).await?;
    object.finish().await
}

impl Archive {
    /// An archive that is written to `current` and may have parts in `earlier` locations.
    pub fn new(instance: InstanceId, backup_key: BackupKey, current: Storage, earlier: Vec<Storage>) -> Self {
        let storages = [current].into_iter().chain(earlier).collect();
        Self { instance, backup_key, storages, damaged: Arc::default(), live: None }
    }

    /// Treats these objects as gaps.
    #[must_use]
    pub fn without(self, damaged: BTreeSet<String>) -> Self {
        Self { damaged: Arc::new(damaged), ..self }
    }

    /// Adds the running archiver's last observation to catalogs.
    #[must_use]
    pub fn observed(self, timeline: String, point: Point) -> Self {
        Self { live: Some((timeline, point)), ..self }
    }

    /// The key that an archiver needs.
    pub fn key(&self) -> ArchiveKey {
        ArchiveKey::of(&self.backup_key)
    }

    /// Lists the archive and reads the manifests of its bases. Listings are billed, so do not poll this.
    pub async fn catalog(&self) -> Result<Catalog> {
        let prefix = prefix(&self.instance);
        let mut catalog = self.list(&prefix).await?;
        // A listing that overlaps a merge can miss both the merged segment and its parts.
        let has_hole = |timeline: &Timeline| {
            let reach = |end: u64, next: &SegmentInfo| (next.first <= end + 1).then_some(end.max(next.last));
            timeline
                .segments
                .first()
                .is_some_and(|first| timeline.segments.iter().try_fold(first.last, reach).is_none())
        };
        if catalog.timelines.iter().any(has_hole) {
            catalog = self.list(&prefix).await?;
        }
        for timeline in &mut catalog.timelines {
            self.read_bases(timeline).await?;
            timeline.live = self.live.as_ref().filter(|(id, _)| *id == timeline.id).map(|(_, point)| *point);
        }
        catalog.timelines.sort_by_key(|timeline| (timeline.number(), timeline.bases.first().map(|base| base.time)));
        Ok(catalog)
    }

    /// Lists the objects under a prefix. Those of bases are left in [`Timeline::others`].
    pub(crate) async fn list(&self, under: &str) -> Result<Catalog> {
        let (mut catalog, mut objects) = (Catalog::default(), Vec::new());
        for (storage, place) in self.storages.iter().enumerate() {
            match place.objects.list(under).await {
                Ok(listed) => {
                    catalog.locations.extend((!listed.is_empty()).then(|| place.name.clone()));
                    for info in listed {
                        objects.push(Object {
                            storage,
                            name: info.name,
                            bytes: info.bytes,
                            modified_at: info.modified_at,
                        });
                    }
                }
                Err(error) if storage == 0 => return Err(error.into()),
                Err(error) => catalog.unlisted.push((place.name.clone(), error.to_string())),
            }
        }
        // Two locations have the same object if it was copied, or if they name the same storage.
        objects.sort_by(|a, b| a.name.cmp(&b.name));
        objects.dedup_by(|a, b| a.name == b.name);
        let mut timelines = BTreeMap::<String, Timeline>::new();
        for object in objects {
            let Some(id) = object.name.split('/').nth(2) else { continue };
            let timeline = timelines.entry(id.to_owned()).or_default();
            if let Some(segment) = SegmentInfo::parse(&object).filter(|_| !self.damaged.contains(&object.name)) {
                timeline.segments.push(segment);
            } else {
                timeline.others.push(object);
            }
        }
        catalog.timelines = timelines.into_iter().map(|(id, timeline)| Timeline { id, ..timeline }).collect();
        Ok(catalog)
    }

    /// Lists a timeline's segments again, after a merge removed one.
    pub(crate) async fn segments(&self, timeline: &str) -> Result<Vec<SegmentInfo>> {
        let mut listed = self.list(&folder(&self.instance, timeline)).await?;
        Ok(listed.timelines.pop().unwrap_or_default().segments)
    }

    pub(crate) fn bases(&self, storage: usize, timeline: &str) -> Repository {
        self.storages[storage].repository.under(&format!("{}bases/", folder(&self.instance, timeline)))
    }

    async fn read_bases(&self, timeline: &mut Timeline) -> Result<()> {
        for object in timeline.others.clone() {
            let Some((parent, name)) = object.name.rsplit_once("/manifests/") else { continue };
            let data_name = format!("{parent}/data/{name}");
            let data = timeline.others.iter().find(|data| data.name == data_name && !self.damaged.contains(&data_name));
            let (Some(id), Some(data)) = (SnapshotId::parse(name), data.cloned()) else { continue };
            let repository = self.bases(object.storage, &timeline.id);
            let manifest = match repository.manifest(&self.backup_key, &self.instance, &id).await {
                Ok(manifest) if manifest.stored_bytes == data.bytes => manifest,
                Ok(_) | Err(cetcd_backup::Error::NoSnapshot { .. } | cetcd_backup::Error::Damaged { .. }) => continue,
                Err(error) => return Err(error.into()),
            };
            let objects = [object, data];
            timeline.others.retain(|other| !objects.contains(other));
            let (index, revision) = (manifest.contents.consistent_index, manifest.contents.revision);
            timeline.bases.push(Base { index, revision, time: manifest.finished_at, manifest, objects });
        }
        timeline.bases.sort_by_key(|base| (base.index, base.time));
        Ok(())
    }

    /// Stores a snapshot as a base of a timeline.
    pub async fn put_base(&self, timeline: &str, about: About, source: SnapshotStream) -> Result<Manifest> {
        Ok(self.bases(0, timeline).create(&self.backup_key, about, source, &Progress::default()).await?)
    }

    /// Writes a base as a plain snapshot. `into` must not exist.
    pub async fn extract_base(&self, timeline: &Timeline, base: &Base, into: &Path, progress: &Progress) -> Result<()> {
        let repository = self.bases(base.objects[1].storage, &timeline.id);
        repository.extract(&self.backup_key, &self.instance, &base.manifest.about.id, into, progress).await?;
        Ok(())
    }

    /// Reads the entries `first..=last`.
    pub fn read(&self, timeline: &Timeline, first: u64, last: u64) -> Reader {
        Reader::new(self.clone(), timeline, first, last)
    }

    /// Returns the last observation at or before `time`.
    pub async fn mark_at(&self, timeline: &Timeline, time: Timestamp) -> Result<Option<Mark>> {
        match self.find_mark(&timeline.segments, time).await {
            Err(error) if error.is_not_found() => self.find_mark(&self.segments(&timeline.id).await?, time).await,
            found => found,
        }
    }

    async fn find_mark(&self, segments: &[SegmentInfo], time: Timestamp) -> Result<Option<Mark>> {
        let mut candidates: Vec<&SegmentInfo> = segments.iter().filter(|segment| segment.from <= time).collect();
        candidates.sort_by_key(|segment| (segment.last, segment.to));
        let mut best: Option<Mark> = None;
        while let Some(info) = candidates.pop() {
            if best.is_some_and(|best| (best.index, best.time) >= (info.last, info.to)) {
                break;
            }
            let marks = self.segment(&info.object).await?.marks;
            best = marks
                .into_iter()
                .filter(|mark| mark.time <= time)
                .chain(best)
                .max_by_key(|mark| (mark.index, mark.time));
        }
        Ok(best)
    }

    pub(crate) async fn segment(&self, object: &Object) -> Result<Segment> {
        let (key, name, bytes) = (self.key(), object.name.clone(), self.get(object).await?);
        blocking(move || Segment::open(&key, &name, bytes)).await
    }

    async fn get(&self, object: &Object) -> Result<Vec<u8>> {
        let mut parts = self.storages[object.storage].objects.read(&object.name, 0).await?;
        let mut bytes = Vec::new();
        while let Some(part) = parts.try_next().await? {
            bytes.extend_from_slice(&part);
            if bytes.len() > MAX_BYTES {
                return Err(Error::damaged(&object.name, "it is larger than 128 MiB"));
            }
        }
        Ok(bytes)
    }
}
