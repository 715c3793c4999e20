//! Carries out the planner's steps for one archive: timelines, bases, merging and retention.

use std::{sync::Arc, time::Duration};

use cetcd_archive::{
    Catalog, VerificationResults,
    plan::{self, Chore, ExecutorState, Inputs, Step, UpkeepOutcome},
    record::{self, ArchiveRecord, Current, Place, TimelineStart},
};
use cetcd_backup_storage::{Backups, Source};
use cetcd_core::{
    Backoff, Instance, InstanceId, Status,
    recorded::backup::{Outline, bucket_for_requests, timeline},
};
use cetcd_driver::{NextRun, Task};
use cetcd_store::{Txn, kept_archive, kept_data, migrate, records, remains};
use tokio::time::Instant;

use super::{
    Archives, Dependencies, POLL_INTERVAL, lock, quota_guard::until_quota_is_near, spot_checks::SpotChecks,
    unavailable, wakes::Wake, watched_voters,
};
use crate::{Error, Result, backups::source};

/// How much running time accumulates in memory before it is added to the stored retention clock. Each save is a write
/// to the store.
const RETENTION_CLOCK_SAVE_INTERVAL: Duration = Duration::from_mins(10);
/// The most time that one step can add to the retention clock, in case the monotonic clock jumps too.
const MAX_COUNTED_STEP_TIME: Duration = Duration::from_mins(2);
/// A bound on the steps of one pass. The planner needs fewer before it waits, unless the record keeps changing.
const MAX_STEPS_PER_PASS: usize = 12;

pub(super) struct ArchiveMaintainer {
    archives: Arc<Archives>,
    id: InstanceId,
    memory: ExecutorState,
    spot_checks: SpotChecks,
    /// The start of the clock that `memory` uses.
    started_at: Instant,
    /// Why the last base failed. It is reported for as long as a base is needed.
    base_error: Option<String>,
    /// The ID of the backup folder at the last step.
    folder_id: Option<String>,
    stepped_at: Instant,
    /// The running time that has not yet been added to the retention clock.
    aged: Duration,
}

/// The records that a step was decided from.
struct StepRecords {
    instance: Option<Arc<Instance>>,
    status: Arc<Status>,
    record: ArchiveRecord,
    incarnation: u64,
    place: Option<Place>,
}

impl Task for ArchiveMaintainer {
    async fn step(&mut self) -> NextRun {
        let (next, error) = match Box::pin(self.run_planned_steps()).await {
            Ok(NextRun::Done) => return NextRun::Done,
            Ok(next) => (next, self.base_error.clone().unwrap_or_default()),
            Err(error) => {
                tracing::warn!(instance = %self.id, %error, "cannot maintain the WAL archive; retrying");
                (NextRun::Retry(Backoff::seconds(1, 60)), error.to_string())
            }
        };
        // The store logs its own failures.
        let saved = self.archives.update_record(&self.id, &|record| record.error.clone_from(&error)).await;
        if saved.is_ok() { next } else { NextRun::Retry(Backoff::seconds(1, 60)) }
    }
}

impl ArchiveMaintainer {
    pub fn new(archives: Arc<Archives>, id: InstanceId) -> Self {
        let (now, memory) = (Instant::now(), ExecutorState::default());
        Self {
            archives,
            id,
            memory,
            spot_checks: SpotChecks::default(),
            started_at: now,
            base_error: None,
            folder_id: None,
            stepped_at: now,
            aged: Duration::ZERO,
        }
    }

    fn uptime(&self) -> Duration {
        self.started_at.elapsed()
    }

    async fn read_step_records(&self) -> Result<StepRecords> {
        let (Dependencies { view, backups, store, .. }, id) = (&self.archives.parts, &self.id);
        let instance = view.instance(id).map(|found| found.value);
        let mut place = None;
        if let Some(instance) = instance.as_deref().filter(|instance| plan::is_archived(instance)) {
            let bucket = bucket_for_requests(instance, &view.policies_of(id));
            place = Some(Place { name: backups.write_location_name(bucket.as_deref())?, bucket });
        }
        let record = self.archives.read_record(id).await?.unwrap_or_default();
        let incarnation = migrate::incarnation(store.as_ref()).await?;
        Ok(StepRecords { instance, status: view.status(id).unwrap_or_default(), record, incarnation, place })
    }

    async fn run_planned_steps(&mut self) -> Result<NextRun> {
        self.memory.resume_after_pause();
        if self.archives.parts.backups.known_folder().is_some_and(|folder| folder.was_replaced(&mut self.folder_id)) {
            self.memory.record_folder_replaced(self.uptime());
        }
        if Box::pin(self.spot_checks.run(&self.archives, &self.id)).await {
            self.memory.invalidate_listing();
        }
        for _ in 0..MAX_STEPS_PER_PASS {
            let seen = self.read_step_records().await?;
            let step = self.decide(&seen);
            if step == Step::Wait {
                self.base_error = None;
            }
            if self.aged >= RETENTION_CLOCK_SAVE_INTERVAL {
                self.advance_retention_clock(None).await?;
            }
            match step {
                Step::Wait | Step::Postpone => break,
                Step::BackOff => return Ok(NextRun::Retry(Backoff::seconds(2, 600))),
                Step::Forget => return self.delete_archive_records().await.map(|()| NextRun::Done),
                Step::Enable { days, max_mib } => {
                    let change = |record: &mut ArchiveRecord| {
                        (record.retention_days, record.max_mib, record.is_discarded) = (days, max_mib, false);
                        record.squeezed_to = None;
                    };
                    self.archives.update_record(&self.id, &change).await?;
                    self.memory.record_settings_changed(seen.record.retention_days, days, self.uptime());
                }
                Step::StartTimeline { forked } => {
                    self.start_timeline(&seen, forked).await?;
                    self.memory.record_timeline_started(self.uptime());
                    self.archives.wake(Wake::Supervisor(self.id.clone()));
                }
                Step::AddBranch => self.add_branch(&seen).await?,
                Step::List => {
                    self.refresh_catalog().await?;
                    self.memory.record_listing(&seen.record);
                }
                Step::TakeBase => {
                    let former_error = self.base_error.clone();
                    match self.take_base().await {
                        // The next attempt shows whether anything else is wrong.
                        Err(_) if self.was_base_interrupted() => self.base_error = former_error,
                        taken => taken?,
                    }
                    self.memory.record_base_step_finished();
                    if seen.record.current.as_ref().is_some_and(|current| current.start.is_none()) {
                        self.archives.wake(Wake::Supervisor(self.id.clone()));
                    }
                }
                Step::Upkeep | Step::Delete => self.clean_up_or_delete(&seen).await?,
            }
        }
        Ok(NextRun::After(POLL_INTERVAL))
    }

    fn was_base_interrupted(&self) -> bool {
        plan::interrupts_base(&self.archives.parts.view.status(&self.id).unwrap_or_default())
    }

    async fn refresh_catalog(&mut self) -> Result<()> {
        let listed = self.archives.list(&self.id, true).await;
        if matches!(&listed, Err(Error::Archive(error)) if error.is_unreadable_object()) {
            self.spot_checks.request_full_search();
        }

        let (record, catalog) = listed?;
        self.spot_checks.resample_from_listing(&catalog, &record);
        Ok(())
    }

    fn decide(&mut self, seen: &StepRecords) -> Step {
        let StepRecords { instance, status, record, incarnation, place } = seen;
        self.memory.begin_step(record, self.uptime());
        let (instance, place, now) = (instance.as_deref(), place.as_ref(), self.archives.parts.world.clock.now());
        let inputs = Inputs { instance, status, record, incarnation: *incarnation, place, memory: &self.memory, now };
        let elapsed = std::mem::replace(&mut self.stepped_at, Instant::now()).elapsed();
        if plan::is_retention_clock_running(&inputs) {
            self.aged += elapsed.min(MAX_COUNTED_STEP_TIME);
        }
        plan::next_step(&inputs, || self.archives.rebuilds(&self.id))
    }

    /// Advances the retention clock, and uses it to record the ages of the objects in `catalog`. Returns the updated
    /// record.
    async fn advance_retention_clock(&mut self, catalog: Option<&Catalog>) -> Result<ArchiveRecord> {
        // Reset the time before the write: if the write's outcome is unknown, the time must not count twice.
        let seconds = std::mem::take(&mut self.aged).as_secs();
        let change = |record: &mut ArchiveRecord| {
            record.window.advance(seconds);
            if let Some(catalog) = catalog {
                record.record_ages(catalog);
            }
        };
        self.archives.update_record(&self.id, &change).await?;
        Ok(self.archives.read_record(&self.id).await?.unwrap_or_default())
    }

    async fn delete_archive_records(&self) -> Result<()> {
        let (Dependencies { world, backups, .. }, id) = (&self.archives.parts, &self.id);
        let (store, kept) = (world.store.as_ref(), kept_archive::key(id));
        let mut txn = Txn::new().delete(record::key(id));
        if store.get(&kept).await?.is_some() {
            txn = txn.delete(kept);
            if records::snapshots(store, id).await?.is_empty() && store.get(&kept_data::key(id)).await?.is_none() {
                backups.remove_backup_key(id).await?;
                txn = remains::forget(txn, id);
            }
        }
        store.txn(txn).await?;
        lock(&self.archives.records).remove(id);
        Ok(())
    }

    async fn start_timeline(&self, seen: &StepRecords, forked: Option<String>) -> Result<()> {
        let (Dependencies { world, backups, .. }, id) = (&self.archives.parts, &self.id);
        let (Some(instance), Some(place), Some(cluster_id)) = (&seen.instance, &seen.place, seen.status.cluster_id)
        else {
            return Ok(());
        };
        backups.prepare_archive(id, place.bucket.as_deref()).await?;
        let mut catalog = Catalog::default();
        // The archive is opened from its record, so a bucket that the record does not name yet cannot be listed.
        if seen.record.locations.first().map_or(place.bucket.is_none(), |last| last.bucket == place.bucket) {
            catalog = self.archives.require_archive(id).await?.catalog().await?;
        }
        let listed = catalog.timelines.iter().filter_map(|timeline| timeline.bases.last()?.manifest.about.branch());
        let mut known = cetcd_backup_storage::ancestry::known_branches(world.store.as_ref(), id).await?;
        known.extend(listed);
        let current = Current {
            timeline: timeline::format_id(
                plan::next_timeline_number(&seen.record, &catalog),
                plan::needs_watch(instance),
                &world.entropy.lowercase_alphanumeric(6),
            ),
            since: world.clock.now(),
            cluster_id,
            recovered_at: seen.status.recovered.as_ref().map(|recovered| recovered.at),
            start: None,
            branch: plan::branch_for_new_timeline(instance, &seen.status, &known),
        };
        tracing::info!(instance = %id, timeline = current.timeline, "starting a timeline of the WAL archive");
        let start = TimelineStart {
            current,
            place: place.clone(),
            incarnation: seen.incarnation,
            forked,
            catalog: &catalog,
            bumped_from: seen.status.cluster_before_bump(),
        };
        let names = seen.record.locations.iter().map(|place| place.name.clone());
        let foreign: Vec<String> = names.filter(|name| backups.is_read_only(name)).collect();
        let change = |record: &mut ArchiveRecord| {
            self.archives.add_reports(id, record);
            plan::start_timeline(record, start.clone(), &seen.status, &foreign);
        };
        self.archives.update_record(id, &change).await
    }

    async fn add_branch(&self, StepRecords { status, record, .. }: &StepRecords) -> Result<()> {
        let Some(current) = &record.current else { return Ok(()) };
        let change = |record: &mut ArchiveRecord| {
            if let Some(own) = record.current.as_mut().filter(|own| own.timeline == current.timeline) {
                own.branch = status.branch();
            }
        };
        self.archives.update_record(&self.id, &change).await
    }

    async fn take_base(&mut self) -> Result<()> {
        let (Dependencies { world, backups, .. }, id) = (&self.archives.parts, &self.id);
        let _slot = world.slots.acquire_slot_and_backend(id).await;
        // The wait for the slot can be long.
        let StepRecords { instance, status, record, .. } = self.read_step_records().await?;
        let current = plan::timeline_for_base(&record, &status);
        let (Some(instance), Some(current)) = (instance, current) else { return Ok(()) };
        if !status.differences.is_empty() {
            return Err(unavailable("the members have different data"));
        }
        let source = if record.is_watched() {
            // The voter has just served a linearizable read, so its snapshot is not from before the watch.
            let (target, member) = watched_voters(world, &instance, &status).await.map_err(unavailable)?.swap_remove(0);
            let version = member.version.parse().unwrap_or_else(|_| status.version(&instance.spec).clone());
            let (cluster_id, database_bytes, outline) =
                (member.cluster_id, member.database_bytes, Outline::from_spec(&instance.spec));
            Source { target, login: None, branch: None, cluster_id, version, database_bytes, outline }
        } else {
            source::choose_snapshot_source(world, &instance, &status).await.map_err(unavailable)?
        };
        let (source, archive) =
            (Source { branch: current.branch.clone(), ..source }, self.archives.require_archive(id).await?);
        // A lifecycle rule that removed a base may have removed the stored key too.
        backups.prepare_archive(id, record.locations.first().and_then(|place| place.bucket.as_deref())).await?;
        let began = self.uptime();
        // Without a base, no later write could be restored.
        let may_give_way = record.open_span().is_some() && instance.spec.hosting.is_hosted();
        let quota = status.members.iter().map(|member| member.run.quota_bytes).min().filter(|_| may_give_way);
        let taken = tokio::select! {
            taken = backups.take_base(&archive, &current.timeline, &instance, &source, record.lineage()) => Some(taken),
            () = until_quota_is_near(world, &source, quota) => None,
        };
        self.memory.record_base_transfer(
            &record,
            taken.as_ref().is_none_or(std::result::Result::is_err),
            began,
            self.uptime(),
        );
        let Some(taken) = taken else {
            tracing::info!(instance = %id, "postponed a base of the archive, because the database would have reached its quota meanwhile");
            return Ok(());
        };
        let taken = taken.map_err(Error::from);
        self.base_error = taken.as_ref().err().map(ToString::to_string);
        let (base, logged) = (taken?, &record.shipped.logged);
        let change = |record: &mut ArchiveRecord| {
            record.at_base = (source.database_bytes, logged.clone());
            if let Some(own) = record.current.as_mut().filter(|own| own.timeline == current.timeline) {
                own.start.get_or_insert(base);
            }
            if std::mem::replace(&mut record.data_repairs, status.data_repairs) != status.data_repairs {
                record.unchecked_bases.insert((current.timeline.clone(), base.index));
            }
        };
        self.archives.update_record(id, &change).await
    }

    /// Merges and expires objects, or deletes them all. A failure is recorded, and does not hold up the next base.
    async fn clean_up_or_delete(&mut self, seen: &StepRecords) -> Result<()> {
        let (mut findings, is_discarded) = (VerificationResults::default(), seen.record.is_discarded);
        let cleaned = if is_discarded {
            self.delete_objects(seen).await
        } else {
            self.merge_and_expire(seen, &mut findings).await
        };
        let outcome = match &cleaned {
            Ok(true) => UpkeepOutcome::Empty,
            Ok(false) => UpkeepOutcome::Done,
            Err(Error::Archive(cetcd_archive::Error::Storage(cetcd_backup::Error::Refused { .. }))) => {
                UpkeepOutcome::Refused
            }
            Err(_) => UpkeepOutcome::Failed,
        };
        self.memory.record_upkeep_finished(&seen.record, outcome, self.uptime());
        if matches!(&cleaned, Err(Error::Archive(cetcd_archive::Error::Storage(error))) if error.is_cold()) {
            self.spot_checks.request_full_search();
        }

        let error = cleaned.err().map_or_default(|error| error.to_string());
        let change = |record: &mut ArchiveRecord| {
            record.record_findings(&findings);
            record.cleanup_error.clone_from(&error);
        };
        self.archives.update_record(&self.id, &change).await
    }

    /// Deletes the archive's objects. Returns `true` if none is left.
    async fn delete_objects(&mut self, seen: &StepRecords) -> Result<bool> {
        let archive = self.archives.parts.backups.keyless_archive(&self.id).await?;
        let catalog = archive.catalog().await?;
        let (chores, in_use) =
            plan::plan_deletion(&self.advance_retention_clock(Some(&catalog)).await?, &catalog, seen.incarnation);
        for chore in &chores {
            archive.run_chore(chore, &mut VerificationResults::default()).await?;
        }
        if let Some(timeline) = in_use {
            return Err(unavailable(format!("another service may still be writing timeline {}", timeline.id)));
        }
        catalog.unlisted.first().map_or(Ok(true), |(location, error)| Err(unavailable(format!("{location}: {error}"))))
    }

    /// Returns whether the archive was found empty.
    async fn merge_and_expire(&mut self, seen: &StepRecords, findings: &mut VerificationResults) -> Result<bool> {
        let (archives, id) = (Arc::clone(&self.archives), self.id.clone());
        let (archive, (_, mut catalog)) = (archives.require_archive(&id).await?, archives.list(&id, true).await?);
        let (mut record, now) = (self.advance_retention_clock(Some(&catalog)).await?, archives.parts.world.clock.now());
        let may_cut =
            seen.instance.as_deref().is_some_and(|instance| plan::may_enforce_size_limit(instance, &seen.status));
        if may_cut && let Some(cut) = plan::plan_size_limit_cut(&record, &catalog) {
            let mut is_safe = true;
            for (timeline, base) in &cut.verify {
                is_safe &= archive.verify_base(timeline, base, findings).await?;
            }
            if is_safe {
                archives.update_record(&id, &|record| record.record_cut(&cut)).await?;
                record.record_cut(&cut);
            }
        }
        let (mut outcome, mut has_deleted) = (Ok(()), false);
        let settled = self
            .memory
            .is_scheduled_upkeep(self.uptime())
            .then(|| plan::without_newest_segments(&record, &catalog, now));
        let chores = if may_cut && record.is_yielding(now) {
            plan::plan_yield(&record, &catalog, seen.incarnation)
        } else {
            plan::plan_chores(&record, settled.as_ref().unwrap_or(&catalog), seen.incarnation, now)
        };
        for chore in chores {
            outcome = archive.run_chore(&chore, findings).await;
            if outcome.is_err() {
                break;
            }
            if let Chore::Delete { timeline, verify, .. } = chore {
                has_deleted |= verify.is_none_or(|(kept, _)| kept.id != timeline.id);
            }
        }
        // List again, or a deleted timeline would show as a gap until the next cleanup.
        if has_deleted {
            (record, catalog) = archives.list(&id, true).await?;
        }
        if let Err(error) = archive.abort_abandoned_uploads(now).await {
            tracing::warn!(instance = %id, %error, "cannot abort the archive's unfinished uploads");
        }
        archives.check_versions(&id, &mut record).await;
        archives.update_record(&id, &|record| record.forget_expired(&catalog)).await?;
        record.forget_expired(&catalog);
        outcome?;
        Ok(plan::is_empty(&record, &catalog))
    }
}
