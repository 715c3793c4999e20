//! Adds the new parts of an archive to its index.

use std::{
    fs::{DirBuilder, File},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cetcd_archive::{Archive, Catalog, Timeline, plan::needs_watch};
use cetcd_backup::Progress;
use cetcd_cluster::{ClusterReader, Target, browse::FoundKey};
use cetcd_controller::{
    archives::watched_voters,
    backups::{Rebuild, UnusableBases},
};
use cetcd_core::{InstanceId, backup::Moment, status::MemberPhase};
use cetcd_etcd::keyspace::Control;
use cetcd_history::{Attribution, Effects, KeyValue, Mark, Part, Point};
use cetcd_service::Indexing;
use tokio::task::spawn_blocking;

use crate::{Error, Histories, Result};

/// A watch that starts further back delays the member's writes, so the archive is replayed instead.
const MAX_WATCHED_REVISIONS: u64 = 10_000;
/// The pauses, in milliseconds, while the archiver ships the latest writes.
const SHIPPING_PAUSES: [u64; 3] = [800, 800, 1600];
/// Segments are indexed in batches of about this size.
const BATCH_BYTES: usize = 4 << 20;

/// An archive and its content at one time.
pub(crate) struct Listing {
    archive: Archive,
    catalog: Catalog,
    /// Without it, each part would try all the unusable bases before it.
    unusable: UnusableBases,
    /// Oldest first.
    pub parts: Vec<Part>,
}

impl Listing {
    pub fn timeline(&self, part: &Part) -> Result<&Timeline> {
        self.catalog.timeline(&part.timeline).ok_or(Error::NoTimeline)
    }
}

/// Stops a blocking scan if the future that waits for it is dropped.
pub(crate) struct CancelOnDrop(pub Arc<Control>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// Cuts each unbroken span of the log at its bases.
fn parts(timeline: &Timeline) -> Vec<Part> {
    let mut parts: Vec<Part> = Vec::new();
    for span in timeline.spans() {
        let bases = timeline.bases.iter().filter(|base| (span.from.index..=span.to.index).contains(&base.index));
        // A snapshot has the state of its start. Writes during its upload keep their own times.
        let points = bases.map(|base| (base.manifest.started_at, base.index, base.revision)).chain([(
            span.to.time,
            span.to.index,
            span.to.revision,
        )]);
        let points: Vec<Point> =
            points.map(|(time, index, revision)| Point { time, index, revision: revision.unsigned_abs() }).collect();
        for (from, to) in points.iter().zip(&points[1..]) {
            // The index knows a part by its first revision, so a part without changes joins the next.
            let idle = parts.pop_if(|last| last.from.revision == from.revision);
            parts.push(Part {
                timeline: timeline.id.clone(),
                from: Point { time: idle.map_or(from.time, |idle| idle.from.time), ..*from },
                to: Point { revision: to.revision.max(from.revision), ..*to },
            });
        }
    }
    parts
}

impl Histories {
    pub(crate) async fn listing(&self, id: &InstanceId) -> Result<Option<Listing>> {
        let Some(archive) = self.sources.backups.archive(id).await? else { return Ok(None) };
        let catalog = archive.catalog().await?;
        let parts = catalog.timelines.iter().flat_map(parts).collect();
        Ok(Some(Listing { archive, catalog, unusable: UnusableBases::default(), parts }))
    }

    /// Returns a member that responds, and its revision.
    async fn live(&self, id: &InstanceId) -> Option<(Target, u64)> {
        let (instance, status) = (self.sources.view.instance(id)?.value, self.sources.view.status(id)?);
        if needs_watch(&instance) {
            let (target, member) = watched_voters(&self.sources.world, &instance, &status).await.ok()?.swap_remove(0);
            return Some((target, member.revision.unsigned_abs()));
        }
        let mut members = status.members.clone();
        members.retain(|member| member.phase == MemberPhase::Running);
        for target in self.sources.world.clusters().targets.resolve(&instance, &members).await.ok()? {
            if let Ok(status) = self.sources.client.status(&target).await {
                return Some((target, status.revision.unsigned_abs()));
            }
        }
        None
    }

    pub(crate) async fn catch_up(&self, id: &InstanceId) -> Result<Indexing> {
        let live = self.live(id).await;
        let revision = live.as_ref().map_or(0, |(_, revision)| *revision);
        let mut pauses = SHIPPING_PAUSES.into_iter();
        let (listing, is_behind) = loop {
            let Some(listing) = self.listing(id).await? else {
                // A deleted archive must not stay readable through its index.
                return self.remove(id).await.map(|()| Indexing::Done);
            };
            let is_behind = listing.parts.last().is_some_and(|last| last.to.revision < revision);
            match pauses.next() {
                Some(pause) if is_behind => tokio::time::sleep(Duration::from_millis(pause)).await,
                _ => break (listing, is_behind),
            }
        };
        let parts = listing.parts.clone();
        self.with_index(id, move |index| index.follow(&parts)).await?;
        // The newest changes are the most wanted, and a damaged part does not hide the others.
        let mut outcome = Ok(if is_behind { Indexing::Behind } else { Indexing::Done });
        for part in listing.parts.iter().rev() {
            let is_current = listing.parts.last().is_some_and(|last| last.timeline == part.timeline);
            if let Some((target, _)) = live.as_ref().filter(|_| is_current)
                && let Err(error) = Box::pin(self.index_by_watch(id, &listing, part, target, revision)).await
            {
                tracing::debug!(instance = %id, "replaying the archive instead of watching: {error}");
            }
            if let Err(error) = Box::pin(self.index_by_replay(id, &listing, part)).await {
                outcome = outcome.and(Err(error));
            }
        }
        outcome
    }

    async fn pending(&self, id: &InstanceId, part: &Part) -> Result<Option<Point>> {
        let part = part.clone();
        Ok(self.with_index(id, move |index| index.pending(&part)).await?)
    }

    pub(crate) fn work_dir(&self) -> Result<PathBuf> {
        let dir = self.sources.work_dir.clone();
        DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
        Ok(dir)
    }

    async fn index_by_watch(
        &self,
        id: &InstanceId,
        listing: &Listing,
        part: &Part,
        target: &Target,
        revision: u64,
    ) -> Result<()> {
        let Some(from) = self.pending(id, part).await? else { return Ok(()) };
        if revision > from.revision + MAX_WATCHED_REVISIONS {
            return Err(Error::TooFarBehind);
        }
        let events = self.sources.client.events(target, &(from.revision + 1..=part.to.revision)).await?;
        let (events, dir) = (events.ok_or(Error::NotWatchable)?, self.work_dir()?);
        let effects = spawn_blocking(move || {
            let mut effects = Effects::new(&dir)?;
            for revision in events.chunk_by(|a, b| a.0.mod_revision == b.0.mod_revision) {
                for ((new, previous), sub) in revision.iter().zip(0..) {
                    effects.add(sub, borrowed(new), previous.as_ref().map(borrowed))?;
                }
            }
            Ok::<_, Error>(effects)
        });
        self.attribute(id, listing, part, Attribution::new(effects.await??, from, part.to.revision, true)).await
    }

    /// If the replay disagrees with the cluster, the changes before that are still indexed.
    async fn index_by_replay(&self, id: &InstanceId, listing: &Listing, part: &Part) -> Result<()> {
        let result = Box::pin(self.index_all_by_replay(id, listing, part)).await;
        if let Err(Error::Mismatch(verified, _)) = &result
            && verified.index > part.from.index
        {
            let to = Point { time: verified.time, index: verified.index, revision: verified.revision.unsigned_abs() };
            Box::pin(self.index_all_by_replay(id, listing, &Part { to, ..part.clone() })).await?;
        }
        result
    }

    async fn index_all_by_replay(&self, id: &InstanceId, listing: &Listing, part: &Part) -> Result<()> {
        let Some(from) = self.pending(id, part).await? else { return Ok(()) };
        let read = move |file: &File, dir: &Path, control: &Control| {
            let mut effects = Effects::new(dir)?;
            effects.add_database(file, from.revision, control).map(|()| effects)
        };
        let effects = self.replay(id, listing, part, read).await?;
        self.attribute(id, listing, part, Attribution::new(effects, from, part.to.revision, false)).await
    }

    /// Rebuilds a database with every revision of `part`. `read` gets it, and a folder for temporary files.
    pub(crate) async fn replay<T: Send + 'static>(
        &self,
        id: &InstanceId,
        listing: &Listing,
        part: &Part,
        read: impl FnOnce(&File, &Path, &Control) -> cetcd_history::Result<T> + Send + 'static,
    ) -> Result<T> {
        let _turn = self.replays.acquire().await;
        let sources = &self.sources;
        let software = match sources.view.instance(id) {
            Some(instance) => sources.world.software_of(&instance.value).ok_or(Error::NoRuntime)?,
            None => Arc::clone(&sources.world.software),
        };
        let dir = self.work_dir()?;
        let temporary = tempfile::tempdir_in(&dir)?;
        let path = temporary.path().join("history.db");
        let moment =
            Moment { timeline: part.timeline.clone(), time: part.to.time, index: part.to.index, revision: None };
        let rebuild = Rebuild {
            archive: &listing.archive,
            timeline: listing.timeline(part)?,
            instance: id,
            software: software.as_ref(),
            moment: &moment,
            history_from: Some(part.from.index),
            shrink_above: u64::MAX,
            unusable: &listing.unusable,
            compacted_at: None,
        };
        if let Some(mismatch) = Box::pin(rebuild.run(&path, &Progress::default())).await? {
            return Err(Error::Mismatch(mismatch.verified, mismatch.into()));
        }
        let (file, control) = (File::open(&path)?, Arc::new(Control::default()));
        let _cancel = CancelOnDrop(Arc::clone(&control));
        drop(temporary);
        Ok(spawn_blocking(move || read(&file, &dir, &control)).await??)
    }

    async fn attribute(
        &self,
        id: &InstanceId,
        listing: &Listing,
        part: &Part,
        mut attribution: Attribution,
    ) -> Result<()> {
        let mut reader = listing.archive.read(listing.timeline(part)?, attribution.progress().index + 1, part.to.index);
        let mut has_more = true;
        while has_more {
            let (mut entries, mut marks, mut bytes) = (Vec::new(), Vec::new(), 0);
            while bytes < BATCH_BYTES {
                let Some(segment) = reader.next().await? else {
                    let Point { time, index, revision } = part.to;
                    marks.push(Mark { time, index, min_revision: revision, max_revision: u64::MAX });
                    has_more = false;
                    break;
                };
                bytes += segment.entries.iter().map(|entry| 100 + entry.data.len()).sum::<usize>();
                entries.extend(segment.entries);
                marks.extend(segment.marks.iter().map(|mark| Mark {
                    time: mark.time,
                    index: mark.index,
                    min_revision: mark.min_revision.unsigned_abs(),
                    max_revision: mark.max_revision.unsigned_abs(),
                }));
            }
            let part = part.clone();
            let batch = self.with_index(id, move |index| {
                let mut appender = index.appender(&part)?;
                attribution.add(&entries, &marks, &mut appender)?;
                appender.commit(attribution.progress()).map(|()| attribution)
            });
            attribution = batch.await?;
        }
        Ok(())
    }
}

fn borrowed(found: &FoundKey) -> KeyValue<'_> {
    let FoundKey { version, create_revision, mod_revision, lease, .. } = *found;
    KeyValue { key: &found.key, value: &found.value, version, create_revision, mod_revision, lease }
}
