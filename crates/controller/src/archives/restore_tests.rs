//! The daily restore test of each archive: at a random moment, the live cluster hashes its keys. That moment is then
//! rebuilt from the archive and compared. The log is also compared with the base that follows a repair of members.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cetcd_archive::{
    plan::needs_watch,
    record::{self, ArchiveRecord},
};
use cetcd_backup_storage::{Cause, StoredBackups};
use cetcd_cluster::KvHash;
use cetcd_core::{
    Instance, InstanceId, Status, desired::instance::Moment, observed::Serving, recorded::backup::RestoreTestReport,
};
use cetcd_driver::{NextRun, Task};
use cetcd_runtime::Software;
use cetcd_store::view::View;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::{test_size::TestSize, unavailable, watched_voters};
use crate::{Result, World, backups::source};

/// The longest delay of a test that is overdue or could not run.
const SOON: Duration = Duration::from_mins(20);
const EVERY: Duration = Duration::from_secs(30);
/// The pauses, in seconds, before each check whether the sampled moment is in storage.
const UPLOAD_PAUSES: [u64; 4] = [2, 5, 20, 60];

/// Tests one archive at a time. Run it only on the leader.
#[derive(Clone)]
pub struct ArchiveTests {
    world: World,
    view: Arc<View>,
    backups: Arc<StoredBackups>,
    interval: Duration,
    due: BTreeMap<InstanceId, Instant>,
}

/// How an archive was checked.
enum Checked {
    Tested,
    ReadBack,
}

struct Sample {
    cluster_id: u64,
    time: Timestamp,
    index: u64,
    revision: i64,
    /// Absent if the cluster was not asked to hash its keys.
    hash: Option<KvHash>,
    database_bytes: u64,
    /// Whether another follower has other keys at that revision. The sample then proves nothing about the archive.
    is_disputed: bool,
}

impl Task for ArchiveTests {
    async fn step(&mut self) -> NextRun {
        let archived = self.view.instances_where(|instance| instance.spec.meta.archive_days.is_some());
        let earlier = std::mem::take(&mut self.due);
        for instance in archived {
            if let Err(error) = Box::pin(self.check_base(&instance)).await {
                tracing::info!(instance = %instance.id, "postponed comparing the archive with repaired members: {error}");
            }
            let mut due = earlier.get(&instance.id).copied();
            if due.take_if(|due| *due <= Instant::now()).is_some() {
                match Box::pin(self.test(&instance)).await {
                    Ok(Checked::Tested) => {}
                    // The test stays overdue, but the whole archive must not be read again every few minutes.
                    Ok(Checked::ReadBack) => due = Some(Instant::now() + self.interval),
                    Err(error) => Box::pin(self.postpone(&instance.id, error.to_string())).await,
                }
            }
            let due = match due {
                Some(due) => due,
                None => self.schedule(&instance.id).await,
            };
            self.due.insert(instance.id.clone(), due);
        }
        NextRun::After(EVERY.min(self.interval))
    }
}

impl ArchiveTests {
    /// Tests each archive once in `interval`.
    pub fn new(world: World, view: Arc<View>, backups: Arc<StoredBackups>, interval: Duration) -> Self {
        Self { world, view, backups, interval, due: BTreeMap::new() }
    }

    fn software_of(&self, instance: &Instance) -> Result<Arc<dyn Software>> {
        self.world
            .software_for_instance(instance)
            .ok_or_else(|| unavailable("this control plane lacks the instance's runtime"))
    }

    /// Whether a temporary member with the instance's data and its replayed log would exceed a limit that members share.
    /// Fails if the replay up to `index` would not start from the newest base, because only that log was measured.
    async fn lacks_memory(
        &self,
        instance: &Instance,
        software: &dyn Software,
        database_bytes: u64,
        index: Option<u64>,
    ) -> Result<bool> {
        let stored = record::get(self.world.store.as_ref(), &instance.id).await?;
        let mut archive = stored.map_or_default(|found| found.value);
        // The store lacks the archivers' newest reports, and with them the size of the log.
        if let Some(cached) = self.world.archive.as_ref().and_then(|archives| archives.cached_record(instance)) {
            archive.shipped = cached.shipped;
        }
        if archive.scan.base.as_ref().zip(index).is_some_and(|((base, _), index)| base.index > index) {
            return Err(unavailable("a base was taken after the cluster was sampled"));
        }

        let snapshots = self.view.snapshots_of(&instance.id);
        let newest = snapshots.iter().filter(|one| one.is_stored()).max_by_key(|one| one.sort_key());
        let contents = newest.and_then(|one| one.contents.as_ref());
        let snapshot = contents.map_or_default(|it| TestSize { bytes: it.bytes, revisions: it.keys });

        let size = snapshot.grown_to(database_bytes).with_replay(&archive);
        Ok(software.memory_shortage(size.bytes, size.revisions).await.is_some())
    }

    /// Records an attempt without a result, so that the status reports a test that is overdue.
    async fn postpone(&self, id: &InstanceId, error: String) {
        tracing::info!(instance = %id, "postponed the restore test of the archive: {error}");
        let (interval, now) = (self.interval, self.world.clock.now());
        let is_expected_down = self.view.status(id).is_none_or(|status| status.is_expected_down());

        let change = |record: &mut ArchiveRecord| {
            if is_expected_down {
                record.postponed_test = None;
            } else {
                record.postpone_test(&error, interval, now);
            }
        };
        if let Err(error) = record::update(self.world.store.as_ref(), id, change).await {
            tracing::warn!(instance = %id, %error, "cannot record that the archive's restore test was postponed");
        }
    }

    /// Reads the archive back instead of testing it. That is no restore test, so none is recorded.
    async fn read_back(&self, id: &InstanceId) -> Result<()> {
        let archive = self.backups.archive(id).await?.ok_or_else(|| unavailable("the archive has not started"))?;
        let findings = archive.verify().await?;
        let now = self.world.clock.now();
        let change = |record: &mut ArchiveRecord| {
            record.record_findings(&findings);
            record.skip_test_for_memory(now);
        };
        record::update(self.world.store.as_ref(), id, change).await?;
        tracing::info!(instance = %id, "only read the archive back, because its restore test would not fit into memory");
        Ok(())
    }

    /// A random instant in the second half of the time that is left of the interval.
    async fn schedule(&self, id: &InstanceId) -> Instant {
        let recorded = record::get(self.world.store.as_ref(), id).await.ok().flatten();
        let passed = recorded.and_then(|record| record.value.test).filter(|test| test.passed);
        let age = passed.map_or(Duration::MAX, |test| self.world.clock.now().duration_since(test.at).unsigned_abs());
        let half = self.interval.saturating_sub(age).max(SOON.min(self.interval)) / 2;
        let mut random = [0; 2];
        self.world.entropy.fill(&mut random);
        Instant::now() + half + half * u32::from(u16::from_le_bytes(random)) / u32::from(u16::MAX)
    }

    /// Compares the log with a base that followed a repair, once the archiver has reached that base.
    async fn check_base(&self, instance: &Instance) -> Result<()> {
        let store = self.world.store.as_ref();
        // Spares the store a read for each instance that never had a repair.
        if self.view.status(&instance.id).is_none_or(|status| status.data_repairs.is_none()) {
            return Ok(());
        }
        let record = record::get(store, &instance.id).await?.map_or_default(|found| found.value);
        let Some(base) = record.unchecked_bases.first() else { return Ok(()) };
        let is_current = record.current.as_ref().is_some_and(|current| current.timeline == base.0);
        let (world, software) = (&self.world, self.software_of(instance)?);
        if self.lacks_memory(instance, software.as_ref(), 0, None).await? {
            return Err(unavailable("it would not fit into the memory limit"));
        }
        let slot = world.slots.try_acquire_restore_test_slot(&instance.id);
        let mut slot = slot.ok_or_else(|| unavailable("other backup work is running"))?;
        let checked = tokio::select! {
            checked = self.backups.check_base_after_repair(instance, &base.0, base.1, software.as_ref()) => checked,
            () = slot.wait_until_preempted() => return Err(unavailable("it was interrupted for other work")),
        };
        match checked {
            Err(error) if matches!(error.cause, Cause::Passing | Cause::Denied) => return Err(error.into()),
            Err(error) => {
                tracing::warn!(instance = %instance.id, %error, "cannot compare the archive with repaired members");
            }
            Ok(false) if is_current => return Ok(()),
            Ok(_) => {}
        }
        record::update(store, &instance.id, |record| record.unchecked_bases.retain(|other| other != base)).await?;
        Ok(())
    }

    /// Runs the restore test and records its result. An error means that the test produced no result.
    async fn test(&self, instance: &Instance) -> Result<Checked> {
        let (world, software) = (&self.world, self.software_of(instance)?);
        let take_slot = || {
            world
                .slots
                .try_acquire_restore_test_slot(&instance.id)
                .ok_or_else(|| unavailable("other backup work is running"))
        };
        let sampling = take_slot()?;
        let sample = self.sample(instance).await?;
        // An idle archiver uploads once a minute, and a backup in that time must not end the test.
        drop(sampling);
        let moment = self.await_upload(&instance.id, &sample).await?;
        let (mut slot, started) = (take_slot()?, Instant::now());
        if !sample.is_disputed
            && self.lacks_memory(instance, software.as_ref(), sample.database_bytes, Some(moment.index)).await?
        {
            return tokio::select! {
                read = self.read_back(&instance.id) => read.map(|()| Checked::ReadBack),
                () = slot.wait_until_preempted() => Err(unavailable("it was interrupted for other work")),
            };
        }

        let test = async {
            if sample.is_disputed {
                let (id, revision) = (&instance.id, sample.revision);
                return Ok(Some(format!(
                    "the members have different keys at revision {revision}; compare them with \
                     `cetcd ctl {id} -- endpoint hashkv --cluster`"
                )));
            }
            match self
                .backups
                .test_restore_of_moment(instance, &moment, (sample.revision, sample.hash), software.as_ref())
                .await
            {
                Err(error) if error.cause == Cause::Passing => Err(error),
                result => Ok(result.err().map(|error| format!("the moment {}: {error}", moment.time))),
            }
        };
        let failure = tokio::select! {
            result = test => result?,
            () = slot.wait_until_preempted() => return Err(unavailable("it was interrupted for other work")),
        };
        if let Some(reason) = &failure {
            tracing::error!(instance = %instance.id, %reason, "the archive failed its restore test");
        }
        let report = RestoreTestReport {
            at: self.world.clock.now(),
            passed: failure.is_none(),
            message: failure.unwrap_or_default(),
            millis: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
        };
        let change = |record: &mut ArchiveRecord| {
            record.test = Some(report.clone());
            record.postponed_test = None;
        };
        record::update(world.store.as_ref(), &instance.id, change).await?;
        Ok(Checked::Tested)
    }

    async fn sample(&self, instance: &Instance) -> Result<Sample> {
        let status = self.view.status(&instance.id).ok_or_else(|| unavailable("the instance has no status"))?;
        // During an upgrade, for example, members may hash differently.
        if status.observed_generation != instance.generation {
            return Err(unavailable("the instance is being changed"));
        }
        if !status.differences.is_empty() {
            return Err(unavailable("the members have different data"));
        }
        if needs_watch(instance) {
            return self.sample_watched(instance, &status).await;
        }
        let (reader, (target, member)) =
            (&self.world.reader, source::choose_member(&self.world, instance, &status).await?);
        let hash = reader.hash_kv(&target, member.revision).await?;
        let index = reader.status(&target).await?.raft_index;
        let (time, mut is_disputed) = (self.world.clock.now(), false);
        for other in self.world.clusters().targets.resolve(instance, &status.members).await? {
            let Ok(said) = reader.status(&other).await else { continue };
            if said.member_id != member.member_id
                && said.leader_id.is_some_and(|leader| leader != said.member_id)
                && let Ok(second) = reader.hash_kv(&other, member.revision).await
            {
                is_disputed = second.compact_revision == hash.compact_revision && second.hash != hash.hash;
                break;
            }
        }
        Ok(Sample {
            cluster_id: member.cluster_id,
            time,
            index,
            revision: hash.revision,
            hash: Some(hash),
            database_bytes: member.database_bytes,
            is_disputed,
        })
    }

    async fn sample_watched(&self, instance: &Instance, status: &Status) -> Result<Sample> {
        let (reader, voters) =
            (&self.world.reader, watched_voters(&self.world, instance, status).await.map_err(unavailable)?);
        let (target, member) = &voters[0];
        let unhashed = Sample {
            cluster_id: member.cluster_id,
            time: self.world.clock.now(),
            index: member.revision.unsigned_abs(),
            revision: member.revision,
            hash: None,
            database_bytes: member.database_bytes,
            is_disputed: false,
        };
        // Hashing reads the member's whole database, and this cluster's owner has not asked for that.
        if instance.spec.meta.is_archive_unrequested {
            return Ok(unhashed);
        }

        let (hash, time) = (reader.hash_kv(target, member.revision).await?, self.world.clock.now());
        let is_peer =
            |other: &Serving| !other.leader && other.member_id != member.member_id && other.version == member.version;
        let second = match voters.iter().find(|(_, other)| is_peer(other)) {
            Some((other, _)) => reader.hash_kv(other, member.revision).await.ok(),
            None => None,
        };
        let is_disputed = second.is_some_and(|it| it.compact_revision == hash.compact_revision && it.hash != hash.hash);
        Ok(Sample { time, hash: Some(hash), is_disputed, ..unhashed })
    }

    async fn await_upload(&self, id: &InstanceId, sample: &Sample) -> Result<Moment> {
        let Sample { cluster_id, time, index, .. } = *sample;
        let archive = self.backups.archive(id).await?.ok_or_else(|| unavailable("the archive has not started"))?;
        for seconds in UPLOAD_PAUSES {
            sleep(Duration::from_secs(seconds)).await;
            let catalog = archive.catalog().await?;
            let timeline = catalog.timelines.last().ok_or_else(|| unavailable("the archive has not started"))?;
            let base = timeline.bases.first().filter(|base| base.index <= index && base.revision <= sample.revision);
            if base.is_none_or(|base| base.manifest.about.cluster_id != cluster_id) {
                return Err(unavailable("a new timeline is starting"));
            }
            if timeline.spans().iter().any(|span| span.contains(index)) {
                return Ok(Moment { timeline: timeline.id.clone(), time, index, revision: None });
            }
        }
        Err(unavailable(format!("the archive has not reached index {index}")))
    }
}
