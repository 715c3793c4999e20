//! Carries out the real planner's steps on the model of the storage, as the controller's keeper does on real storage.

use std::collections::{BTreeMap, BTreeSet};

use cetcd_archive::{
    Catalog, Object, Point, SegmentInfo, Timeline, VerificationResults,
    plan::{self, Chore, ExecutorState, Inputs, Rebuilds, Step, UpkeepOutcome},
    record::{ArchiveRecord, Current, Place, TimelineStart},
    times,
};
use cetcd_backup::{About, Contents, Manifest, SnapshotId};
use cetcd_core::recorded::backup::timeline;
use jiff::SignedDuration;

use super::{
    Bug, EventCounts, ROUND_DURATION, count_event,
    host::Host,
    world::{ObjectBody, StoredObject, World, Write, WriteId},
};
use crate::fakes::VERSIONS;

/// The same limit as in the controller.
const MAX_STEPS_PER_ROUND: usize = 12;

/// Why a round of the keeper ended early.
pub enum EarlyStop {
    /// A request failed, or the service crashed.
    Interrupted,
    Violation(String),
}

pub struct Keeper<'a> {
    pub host: &'a mut Host,
    pub world: &'a mut World,
    pub counts: &'a mut EventCounts,
    pub bug: Bug,
    /// The chance of a crash before each change, per mille.
    pub crashes: u64,
    /// The timelines that another host is writing.
    pub foreign: Vec<String>,
}

impl Keeper<'_> {
    /// Runs steps until the planner decides to wait.
    pub fn run(&mut self) -> Result<(), String> {
        match self.run_steps() {
            Err(EarlyStop::Violation(violation)) => Err(violation),
            Ok(()) | Err(EarlyStop::Interrupted) => Ok(()),
        }
    }

    fn run_steps(&mut self) -> Result<(), EarlyStop> {
        self.host.uptime += ROUND_DURATION.unsigned_abs();
        self.host.memory.resume_after_pause();
        let place = Place { name: "bucket".to_owned(), bucket: None };
        for _ in 0..MAX_STEPS_PER_ROUND {
            match self.next_step(&place) {
                Step::Wait | Step::BackOff => return Ok(()),
                Step::Postpone => {
                    count_event(self.counts, "postponed");
                    return Ok(());
                }
                Step::Forget => {
                    (self.host.record, self.host.memory) = (ArchiveRecord::default(), ExecutorState::default());
                    return Ok(());
                }
                Step::Enable { days, max_mib } => {
                    let Host { record, memory, uptime, .. } = &mut *self.host;
                    memory.record_settings_changed(record.retention_days, days, *uptime);
                    (record.retention_days, record.max_mib, record.is_discarded) = (days, max_mib, false);
                }
                Step::StartTimeline { forked } => self.start_timeline(&place, forked)?,
                Step::List => {
                    let before = self.host.record.clone();
                    self.list()?;
                    self.host.memory.record_listing(&before);
                }
                Step::TakeBase => self.take_base()?,
                Step::Upkeep => self.finish_upkeep(Self::upkeep)?,
                Step::Delete => self.finish_upkeep(Self::discard)?,
                step @ Step::AddBranch => return Err(EarlyStop::Violation(format!("unexpected {step:?}"))),
            }
        }
        Err(EarlyStop::Violation("the planner does not come to rest".to_owned()))
    }

    fn next_step(&mut self, place: &Place) -> Step {
        let (now, host) = (self.host.now(self.world), &mut *self.host);
        host.memory.begin_step(&host.record, host.uptime);
        let instance = (!host.is_deleted).then_some(&host.instance);
        let place = plan::is_archived(&host.instance).then_some(place);
        let (status, record, memory) = (&host.status, &host.record, &host.memory);
        let inputs = Inputs { instance, status, record, incarnation: host.incarnation, place, memory, now };
        if let Some(last) =
            host.stepped_at.replace(now).filter(|last| *last != now && plan::is_retention_clock_running(&inputs))
        {
            let elapsed = if self.bug == Bug::AgesByWallClock { now.duration_since(last) } else { ROUND_DURATION };
            host.aged += elapsed.as_secs().try_into().unwrap_or(0);
        }
        plan::next_step(
            &inputs,
            || if self.bug == Bug::IgnoresRebuilds { Rebuilds::default() } else { host.rebuilds() },
        )
    }

    /// Called before each change of the storage or the store.
    fn maybe_crash(&mut self) -> Result<(), EarlyStop> {
        if self.world.rng.chance(self.crashes) {
            count_event(self.counts, "crash");
            self.host.restart_service();
            return Err(EarlyStop::Interrupted);
        }
        Ok(())
    }

    pub fn list(&mut self) -> Result<Catalog, EarlyStop> {
        let (now, record) = (self.host.now(self.world), &mut self.host.record);
        let listed = self.world.list(record).or((self.bug == Bug::TakesUnlistedForEmpty).then(Catalog::default));
        match &listed {
            Some(catalog) => {
                let before = record.shipped.clone();
                record.record_listing(catalog, before.stored, now);
                record.record_sizes(catalog, &before);
            }
            None => record.scan.failure = Some("the storage is down".to_owned()),
        }
        listed.ok_or(EarlyStop::Interrupted)
    }

    fn start_timeline(&mut self, place: &Place, forked: Option<String>) -> Result<(), EarlyStop> {
        let catalog = self.world.list(&self.host.record).ok_or(EarlyStop::Interrupted)?;
        let bases = catalog.timelines.iter().filter_map(|timeline| timeline.bases.last());
        let mut known = self.host.branches(self.world);
        known.extend(bases.filter_map(|base| base.manifest.about.branch()));
        let cluster_id = self.host.status.cluster_id.unwrap_or_default();
        let current = Current {
            timeline: timeline::format_id(
                plan::next_timeline_number(&self.host.record, &catalog),
                plan::needs_watch(&self.host.instance),
                &self.world.unique_name(),
            ),
            since: self.host.now(self.world),
            cluster_id,
            recovered_at: None,
            start: None,
            branch: plan::branch_for_new_timeline(&self.host.instance, &self.host.status, &known),
        };
        self.maybe_crash()?;
        count_event(self.counts, "timeline");
        let incarnation = self.host.incarnation;
        let start =
            TimelineStart { current, place: place.clone(), incarnation, forked, catalog: &catalog, bumped_from: None };
        plan::start_timeline(&mut self.host.record, start, &self.host.status, &[]);
        self.host.memory.record_timeline_started(self.host.uptime);
        if self.bug == Bug::OwnsEveryTimeline {
            self.host.record.owned.extend(catalog.timelines.iter().map(|timeline| timeline.id.clone()));
        }
        Ok(())
    }

    fn folder(&self, timeline: &str) -> String {
        format!("{}{timeline}/", cetcd_archive::archive_prefix(&self.host.instance.id))
    }

    fn take_base(&mut self) -> Result<(), EarlyStop> {
        let Host { record, status, memory, uptime, cluster, .. } = &mut *self.host;
        let Some(current) = plan::timeline_for_base(record, status).cloned() else {
            memory.record_base_step_finished();
            return Ok(());
        };
        let source = cluster.filter(|_| !self.world.is_storage_down);
        memory.record_base_transfer(record, source.is_none(), *uptime, *uptime);
        let cluster = source.ok_or(EarlyStop::Interrupted)?;

        let (Write { index, revision, .. }, time) = (self.world.writes[cluster.data], self.host.now(self.world));
        let (name, folder) = (self.world.unique_name(), self.folder(&current.timeline));
        let mut about = About {
            id: SnapshotId::parse(&name).ok_or_else(|| EarlyStop::Violation(format!("{name} is no snapshot ID")))?,
            name: "base".to_owned(),
            instance: self.host.instance.id.clone(),
            account: String::new(),
            region: String::new(),
            cluster_id: cluster.id,
            etcd_version: VERSIONS[1].clone(),
            labels: BTreeMap::new(),
        }
        .with_branch(current.branch.as_ref());
        self.host.record.lineage().inspect(|lineage| lineage.add_label_to(&mut about));
        // The model of an attached cluster has only revisions, and the real Raft index is ahead of those.
        let lead = if timeline::is_fed_by_watch(&current.timeline) { 1000 } else { 0 };
        let contents = Contents { revision, consistent_index: index + lead, ..Contents::default() };
        let manifest = Manifest {
            format: 1,
            about,
            contents,
            compressed_bytes: 0,
            stored_bytes: 0,
            started_at: time,
            finished_at: time,
        };
        self.world.put(format!("{folder}bases/data/{name}"), ObjectBody::Base(cluster.data));
        self.maybe_crash()?;
        self.world.put(format!("{folder}bases/manifests/{name}"), ObjectBody::Manifest(Box::new(manifest)));
        self.maybe_crash()?;
        count_event(self.counts, "base");
        if let Some(current) = &mut self.host.record.current {
            current.start.get_or_insert(Point { time, index, revision });
        }
        self.host.memory.record_base_step_finished();
        Ok(())
    }

    /// Runs an upkeep or a deletion, and reports its outcome to the planner unless the service has crashed.
    fn finish_upkeep(&mut self, work: fn(&mut Self) -> Result<UpkeepOutcome, EarlyStop>) -> Result<(), EarlyStop> {
        count_event(self.counts, "upkeep");
        let before = self.host.record.clone();
        let finished = work(self);

        let outcome = finished.as_ref().ok().copied().or(self.world.is_storage_down.then_some(UpkeepOutcome::Failed));
        if let Some(outcome) = outcome {
            self.host.memory.record_upkeep_finished(&before, outcome, self.host.uptime);
        }
        finished.map(drop)
    }

    fn discard(&mut self) -> Result<UpkeepOutcome, EarlyStop> {
        let catalog = self.list()?;
        let (chores, in_use) = plan::plan_deletion(&self.host.record, &catalog, self.host.incarnation);
        for chore in chores {
            if let Chore::Delete { objects, .. } = chore {
                self.delete(&objects)?;
            }
        }
        Ok(if in_use.is_none() { UpkeepOutcome::Empty } else { UpkeepOutcome::Failed })
    }

    fn upkeep(&mut self) -> Result<UpkeepOutcome, EarlyStop> {
        let (catalog, mut findings) = (self.list()?, VerificationResults::default());
        let (now, host) = (self.host.now(self.world), &mut *self.host);
        host.record.window.advance(std::mem::take(&mut host.aged));
        host.record.record_ages(&catalog);
        let may_cut = plan::may_enforce_size_limit(&host.instance, &host.status);
        if may_cut && let Some(cut) = plan::plan_size_limit_cut(&host.record, &catalog) {
            let mut needed = cut.verify.iter().map(|(_, base)| &base.objects[1].name);
            if let Some(data) = needed.find(|data| self.world.objects[*data].is_damaged) {
                findings.damaged.insert(data.clone());
            } else {
                self.maybe_crash()?;
                count_event(self.counts, "cut");
                self.host.record.record_cut(&cut);
            }
        }
        let is_routine = self.host.memory.is_scheduled_upkeep(self.host.uptime);
        let settled = is_routine.then(|| plan::without_newest_segments(&self.host.record, &catalog, now));
        let chores = if may_cut && self.host.record.is_yielding(now) {
            plan::plan_yield(&self.host.record, &catalog, self.host.incarnation)
        } else {
            plan::plan_chores(&self.host.record, settled.as_ref().unwrap_or(&catalog), self.host.incarnation, now)
        };
        for chore in chores {
            match chore {
                Chore::Merge(timeline) => {
                    self.run_checked_chore(timeline, |keeper| keeper.merge_segments(timeline, &mut findings))?;
                }
                Chore::Delete { verify: Some((_, base)), .. }
                    if self.bug != Bug::TrimsWithoutVerifying
                        && self.world.objects[&base.objects[1].name].is_damaged =>
                {
                    findings.damaged.insert(base.objects[1].name.clone());
                }
                Chore::Delete { timeline, objects, .. } => {
                    count_event(self.counts, "expiry");
                    self.run_checked_chore(timeline, |keeper| keeper.delete(&objects))?;
                }
            }
        }
        self.maybe_crash()?;
        let record = &mut self.host.record;
        record.forget_expired(&catalog);
        record.record_findings(&findings);
        Ok(if plan::is_empty(record, &catalog) { UpkeepOutcome::Empty } else { UpkeepOutcome::Done })
    }

    /// Runs a chore, and checks that it deleted no data that must be kept, even if the chore was interrupted.
    fn run_checked_chore(
        &mut self,
        timeline: &Timeline,
        chore: impl FnOnce(&mut Self) -> Result<(), EarlyStop>,
    ) -> Result<(), EarlyStop> {
        let id = &timeline.id;
        if self.foreign.contains(id) {
            return Err(EarlyStop::Violation(format!("a service changes timeline {id}, which another one is writing")));
        }
        let before = self.world.recoverable_writes(id);
        let result = chore(self);
        let gone: BTreeSet<WriteId> = &before - &self.world.recoverable_writes(id);
        let retention = SignedDuration::from_hours(24) * self.host.record.retention_days.cast_signed();
        let is_current = self.host.record.current.as_ref().is_some_and(|current| current.timeline == *id);
        // A size limit may delete data within the retention period, but only if another copy has that write or a later
        // one.
        let is_cut = self.host.record.floors.contains_key(id)
            && self.host.record.owned.iter().any(|own| self.world.recoverable_writes(own).last() >= gone.last());
        // An archive may yield even its newest data to a snapshot, if the cluster has that write or a later one.
        let is_served = self.host.cluster.is_some_and(|cluster| Some(&cluster.data) >= gone.last());
        if is_served && self.host.record.is_yielding(self.host.now(self.world)) {
            return result;
        }
        match gone.last().map(|data| (data, self.world.now.duration_since(self.world.writes[*data].at))) {
            Some((data, age)) if age < retention && !is_cut => {
                Err(EarlyStop::Violation(format!("the write {data} of timeline {id} expires at the age of {age:#}")))
            }
            Some((data, _)) if is_current && before.last() == Some(data) => {
                Err(EarlyStop::Violation(format!("the newest data of the current timeline {id} expires")))
            }
            _ => result,
        }
    }

    fn delete(&mut self, objects: &[Object]) -> Result<(), EarlyStop> {
        for object in objects {
            self.maybe_crash()?;
            self.world.objects.remove(&object.name);
        }
        Ok(())
    }

    fn merge_segments(&mut self, timeline: &Timeline, findings: &mut VerificationResults) -> Result<(), EarlyStop> {
        let mut groups: Vec<(Point, Vec<&SegmentInfo>)> = Vec::new();
        for segment in timeline.segments.iter().filter(|segment| !segment.is_merged) {
            // The chore before may have deleted it.
            let Some(stored) = self.world.objects.get(&segment.object.name) else { continue };
            if stored.is_damaged {
                findings.damaged.insert(segment.object.name.clone());
                continue;
            }
            match groups
                .last_mut()
                .filter(|(end, _)| segment.first <= end.index + 1 && times::can_merge_after(*end, segment))
            {
                Some((end, parts)) => {
                    end.advance(segment.end());
                    parts.push(segment);
                }
                None => groups.push((segment.end(), vec![segment])),
            }
        }
        for (end, parts) in groups {
            let (mut all_entries, mut all_marks) = (BTreeSet::new(), Vec::new());
            for part in &parts {
                if let StoredObject { body: ObjectBody::Segment { entries, marks }, .. } =
                    &self.world.objects[&part.object.name]
                {
                    all_entries.extend(entries);
                    all_marks.extend(marks);
                }
            }
            let from = parts.iter().map(|part| part.from).fold(end.time, jiff::Timestamp::min);
            let (folder, suffix) = (self.folder(&timeline.id), format!("m{}", self.world.unique_name()));
            let name = SegmentInfo::object_name(&folder, parts[0].first, from, end, &VERSIONS[1], &suffix);
            self.maybe_crash()?;
            self.world.put(name, ObjectBody::Segment { entries: all_entries.into_iter().collect(), marks: all_marks });
            self.delete(&parts.iter().map(|part| part.object.clone()).collect::<Vec<_>>())?;
        }
        Ok(())
    }
}
