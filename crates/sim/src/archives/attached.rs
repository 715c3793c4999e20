//! Weeks of an attached cluster whose archive a watch feeds: compactions, restores of the source, failovers and a migration.
//!
//! The watcher's choice of where to resume is the real one too. Besides the checks of the parent module:
//!
//! - Every revision that is missing within a timeline lies in a reported gap.
//! - While a loss is not accepted, nothing expires that was within the retention when it was noticed.
//! - A migration leaves the earlier moments restorable.

use std::collections::BTreeSet;

use cetcd_archive::{
    Mark, Point, VerificationResults, is_fed_by_watch,
    plan::{self, CompactionRemainder, ResumeAction},
    record::Shipped,
};
use cetcd_core::{
    InstanceId,
    desired::{external::Attachment, instance::Hosting},
};
use cetcd_rules::backups::restorable::Restorable;
use jiff::{SignedDuration, Timestamp};

use super::{
    Bug, DAYS_WITH_FAULTS, EventCounts, ROUND_DURATION, ROUNDS_PER_DAY, checks, count_event,
    host::{Archiver, Cluster, Host},
    keeper::Keeper,
    world::{ObjectBody, World, Write, WriteId},
};

const RETENTION_DAYS: u32 = 2;
const RETENTION: SignedDuration = SignedDuration::from_hours(24 * RETENTION_DAYS as i64);

/// Runs the scenario of `seed`. The error names the seed, the first violation and the events before it.
pub fn run(seed: u64, bug: Bug, counts: &mut EventCounts) -> Result<(), String> {
    let mut world = World::new(seed);
    let id = InstanceId::parse("etcd-attached").ok_or("the instance ID is malformed")?;
    let mut host = Host::new(&mut world, id, RETENTION_DAYS);
    world.writes[0].index = 1;
    host.status.members.clear();
    host.instance.spec.hosting = Hosting::External(Box::new(Attachment {
        endpoints: Vec::new(),
        cluster_id: host.status.cluster_id.unwrap_or_default(),
        auth_enabled: false,
        user: None,
        client_certificate: None,
        ca: None,
        restore_tests: None,
    }));
    let mut scenario = Scenario {
        world,
        host,
        bug,
        counts,
        compacted: 0,
        last: None,
        stranded: Archiver::default(),
        held_since: None,
        events: Vec::new(),
    };
    let outcome = scenario.play(seed.is_multiple_of(2));
    let recent = scenario.events[scenario.events.len().saturating_sub(12)..].join(", ");
    outcome.map_err(|violation| format!("attached archives seed {seed}: {violation}; after {recent}"))
}

struct Scenario<'a> {
    world: World,
    /// In this model, the index of each write is its revision.
    host: Host,
    bug: Bug,
    counts: &'a mut EventCounts,
    /// The revision at which the cluster was compacted.
    compacted: u64,
    /// The write at the watcher's cursor, if the watcher knows it.
    last: Option<WriteId>,
    /// The spool of a replica that no longer leads.
    stranded: Archiver,
    /// When the current loss was noticed. `None` once the loss is accepted.
    held_since: Option<Timestamp>,
    events: Vec<&'static str>,
}

impl Scenario<'_> {
    fn play(&mut self, migrates: bool) -> Result<(), String> {
        for _ in 0..DAYS_WITH_FAULTS * ROUNDS_PER_DAY {
            self.inject_faults();
            self.pass_round(true)?;
        }
        (self.world.is_storage_down, self.host.skew) = (false, SignedDuration::ZERO);
        self.record_event("calm");
        for _ in 0..ROUNDS_PER_DAY {
            self.accept_loss();
            self.pass_round(false)?;
        }
        if migrates {
            self.migrate()?;
        }
        let began = self.world.now;
        for _ in 0..(RETENTION_DAYS + 4) * ROUNDS_PER_DAY {
            self.pass_round(false)?;
        }
        if let Some(old) = self.world.newest_archived_writes().find(|data| self.world.writes[*data].at < began) {
            return Err(format!("the write {old} does not expire"));
        }
        let (found, served) =
            (self.check_restorable()?, self.cluster().map(|cluster| self.world.writes[cluster.data].index));
        let end = found.ranges.last().map(|range| range.to.index);
        if end == served.ok() { Ok(()) } else { Err(format!("the archive has not recovered: {found:?}")) }
    }

    fn record_event(&mut self, event: &'static str) {
        count_event(self.counts, event);
        self.events.push(event);
    }

    fn draw_event(&mut self, per_mille: u64, event: &'static str) -> bool {
        let happens = self.world.rng.chance(per_mille);
        if happens {
            self.record_event(event);
        }
        happens
    }

    fn cluster(&self) -> Result<Cluster, String> {
        self.host.cluster.ok_or_else(|| "the cluster is gone".to_owned())
    }

    fn inject_faults(&mut self) {
        if self.world.rng.chance(500) {
            (self.world.is_storage_down, self.host.skew) = (false, SignedDuration::ZERO);
        }
        self.world.is_storage_down |= self.draw_event(40, "storage outage");
        if self.draw_event(30, "wrong clock") {
            self.host.skew =
                SignedDuration::from_hours(self.world.rng.pick(&[-8760, -24, 24, 8760]).unwrap_or_default());
        }
        let names: Vec<String> = self.world.objects.keys().cloned().collect();
        if let Some(name) = self.world.rng.pick(&names) {
            if self.draw_event(30, "lost object") {
                self.world.objects.remove(&name);
            } else if !name.contains("/manifests/") && self.draw_event(15, "damaged object") {
                self.world.objects.entry(name).and_modify(|stored| stored.is_damaged = true);
            }
        }
        let Some(cluster) = self.host.cluster else { return };
        let revision = self.world.writes[cluster.data].index;
        if self.world.rng.chance(300) {
            self.compacted = self.compacted.max(revision.saturating_sub(self.world.rng.below(4)));
        }
        if self.draw_event(25, "source restored") {
            self.restore_source(cluster);
        }
        if self.host.status.has_lost_history() && self.world.rng.chance(40) {
            self.accept_loss();
        }
        if self.stranded.spool.is_empty() && self.draw_event(60, "failover") {
            self.stranded = std::mem::take(&mut self.host.archiver);
            self.stop_service();
        }
    }

    /// The owner wipes the cluster or rolls it back. Clients may write past the old revision before cetcd checks it.
    fn restore_source(&mut self, cluster: Cluster) {
        let back = self.world.rng.pick(&[1, 2, 5, usize::MAX]).unwrap_or(1);
        let mut data = self.world.ancestry(cluster.data).nth(back).unwrap_or(0);
        let history = self.world.writes.len();
        self.compacted = 0;
        for _ in 0..self.world.rng.below(8) {
            let Write { index, revision, .. } = self.world.writes[data];
            let write =
                Write { parent: Some(data), history, index: index + 1, revision: revision + 1, at: self.world.now };
            data = self.world.write(write);
        }
        self.host.cluster = Some(Cluster { history, data, ..cluster });
        (self.host.archiver.report.is_watching, self.host.record.shipped.is_watching) = (false, false);
    }

    fn accept_loss(&mut self) {
        if self.held_since.take().is_some() {
            self.record_event("loss accepted");
            self.host.instance.spec.requests.rebuilds_accepted += 1;
            let before = self.host.status.clone();
            self.host.status.history =
                before.history.before_observation(&before.history, &self.host.instance, &[], self.world.now);
            self.host.status.conditions.clear();
            self.host.record_fork(&mut self.world, &before);
        }
    }

    fn stop_service(&mut self) {
        self.host.restart_service();
        (self.host.archiver.report.is_watching, self.host.record.shipped.is_watching) = (false, false);
    }

    fn keeper(&mut self, crashes: u64) -> Keeper<'_> {
        let (counts, foreign) = (&mut *self.counts, Vec::new());
        Keeper { host: &mut self.host, world: &mut self.world, counts, bug: self.bug, crashes, foreign }
    }

    fn pass_round(&mut self, has_faults: bool) -> Result<(), String> {
        self.world.now += ROUND_DURATION;
        let is_busy = !has_faults || self.world.rng.chance(850);
        let marks: Vec<Mark> =
            self.host.serve(&mut self.world, is_busy, false).into_iter().map(|(mark, _)| mark).collect();
        if has_faults && self.draw_event(100, "service down") {
            self.stop_service();
            return Ok(());
        }
        if !self.world.is_storage_down {
            for (name, body, _) in std::mem::take(&mut self.stranded.spool) {
                self.world.put(name, body);
            }
        }
        // The keeper may run before the watcher has reconnected.
        if has_faults && self.world.rng.chance(500) {
            self.host.record.shipped.is_watching |= self.bug == Bug::TakesBaseUnwatched;
            self.run_keeper(has_faults)?;
        }
        for _ in 0..2 {
            self.watch(&marks)?;
            self.reconcile();
            self.run_keeper(has_faults)?;
        }
        if !self.world.is_storage_down && (!has_faults || self.world.rng.chance(30)) {
            let damaged = self.world.objects.iter().filter(|(_, stored)| stored.is_damaged);
            let damaged = damaged.map(|(name, _)| name.clone()).collect();
            self.host.record.record_findings(&VerificationResults { damaged, ..VerificationResults::default() });
        }
        self.check_restorable().map(drop)
    }

    /// Simulates one round of the watcher and the supervisor.
    fn watch(&mut self, marks: &[Mark]) -> Result<(), String> {
        let current = self.host.record.current.as_ref().filter(|_| self.host.record.is_watched());
        if let Some(timeline) = current.map(|current| current.timeline.clone())
            && (self.host.archiver.report.timeline == timeline || self.start_watcher(timeline))
        {
            let is_own = self.host.record.is_on_current_branch(&self.host.status);
            let report = &self.host.archiver.report;
            if report.is_watching {
                self.host.spool_segment(&mut self.world, marks.to_vec());
            } else if is_own && !report.diverged {
                self.resume_watch(&marks[marks.len() - 1..])?;
            }
            if self.host.archiver.report.is_watching {
                let newest = self.host.archiver.spool.last();
                let has_entry =
                    matches!(newest, Some((_, ObjectBody::Segment { entries, .. }, _)) if !entries.is_empty());
                self.last = if has_entry { Some(self.cluster()?.data) } else { self.last };
            }
            self.host.upload(&mut self.world);
        }
        self.host.supervise();
        Ok(())
    }

    /// Starts a watcher at the end of the timeline in storage. Returns false if that cannot be listed.
    fn start_watcher(&mut self, timeline: String) -> bool {
        let Some(catalog) = self.world.list(&self.host.record) else { return false };
        let segments = catalog.timeline(&timeline).map_or_default(|listed| listed.segments.as_slice());
        let cursor =
            segments.iter().map(cetcd_archive::SegmentInfo::end).max_by_key(|end| end.index).unwrap_or_default();
        self.last =
            segments.iter().map(|info| &self.world.objects[&info.object.name]).find_map(|stored| match &stored.body {
                ObjectBody::Segment { entries, .. } if !stored.is_damaged => {
                    entries.last().copied().filter(|data| self.world.writes[*data].index == cursor.index)
                }
                _ => None,
            });
        let mut report = Shipped { timeline, is_watching: false, ..self.host.record.shipped.clone() };
        report.stored.advance(cursor);
        for (name, body, _) in std::mem::take(&mut self.host.archiver.spool) {
            self.world.put(name, body);
        }
        self.host.archiver = Archiver { report, cursor, ..Archiver::default() };
        true
    }

    fn resume_watch(&mut self, marks: &[Mark]) -> Result<(), String> {
        let (cluster, last, revision) = (self.cluster()?, self.host.archiver.cursor.index, marks[0].index);
        let remains = |at: u64| match at.max(1).cmp(&self.compacted) {
            std::cmp::Ordering::Less => CompactionRemainder::Nothing,
            std::cmp::Ordering::Equal if at > 1 => CompactionRemainder::Puts,
            _ => CompactionRemainder::All,
        };
        let is_anchored = revision > last + 1 && remains(revision) == CompactionRemainder::All;
        let decision = plan::decide_watch_resume(last, self.last.is_some(), remains(last), revision);
        let own = self.world.ancestry(cluster.data).find(|data| self.world.writes[*data].index == last);
        let differs = self.last.is_some_and(|known| Some(known) != own) && self.bug != Bug::ResumesUncompared;
        if decision == ResumeAction::Replaced || (decision == ResumeAction::Compare && differs) {
            self.record_event("watch finds another history");
            self.host.archiver.report.diverged = true;
            return Ok(());
        }
        if self.last.is_none() || decision == ResumeAction::Skip {
            // Stands in for the reconciler's comparison of fingerprints, which the watcher waits for. That has its own
            // simulation.
            let timeline = &self.host.archiver.report.timeline;
            let stored =
                self.world.recoverable_writes(timeline).into_iter().chain(self.entries_of(timeline)).chain(self.last);
            if stored.into_iter().any(|data| !self.world.includes_write(cluster.data, data)) {
                self.host.archiver.report.diverged = true;
                return Ok(());
            }
        }
        if decision == ResumeAction::Skip {
            if last > 0 {
                self.record_event("watch skips");
            }
            self.host.archiver.cursor = Point { index: revision - u64::from(is_anchored), ..marks[0].point() };
            (self.host.archiver.report.resumed_at, self.last) = (revision + 1, None);
        }
        self.host.archiver.report.is_watching = true;
        self.host.spool_segment(&mut self.world, marks.to_vec());
        Ok(())
    }

    /// The writes in a timeline's segments, stored or not.
    fn entries_of(&self, timeline: &str) -> Vec<WriteId> {
        let stored = self.world.objects.iter().map(|(name, stored)| (name, &stored.body));
        let spooled = self.host.archiver.spool.iter().chain(&self.stranded.spool).map(|(name, body, _)| (name, body));
        let own = stored.chain(spooled).filter(|(name, _)| name.split('/').nth(2) == Some(timeline));
        own.flat_map(|(_, body)| match body {
            ObjectBody::Segment { entries, .. } => entries.clone(),
            ObjectBody::Base(data) => vec![*data],
            ObjectBody::Manifest(_) => Vec::new(),
        })
        .collect()
    }

    /// Reports lost history if the watcher has found that the cluster's history was replaced.
    fn reconcile(&mut self) {
        if self.host.record.unreported_lost_revision(&self.host.instance, &self.host.status).is_some() {
            self.host.report_lost_history(&mut self.world);
            self.held_since.get_or_insert(self.world.now);
        }
    }

    fn restorable_writes(&self) -> BTreeSet<WriteId> {
        let timelines: BTreeSet<&str> = self.world.objects.keys().filter_map(|name| name.split('/').nth(2)).collect();
        timelines.into_iter().flat_map(|timeline| self.world.recoverable_writes(timeline)).collect()
    }

    fn run_keeper(&mut self, has_faults: bool) -> Result<(), String> {
        let held = self.held_since.map(|since| (since, self.restorable_writes()));
        self.keeper(if has_faults { 15 } else { 0 }).run()?;
        let Some((since, before)) = held else { return Ok(()) };
        let gone = &before - &self.restorable_writes();
        match gone.into_iter().find(|data| since.duration_since(self.world.writes[*data].at) < RETENTION) {
            Some(data) => Err(format!("the write {data} expires although a loss is not accepted")),
            None => Ok(()),
        }
    }

    /// Computes what can be restored, and checks the result.
    fn check_restorable(&mut self) -> Result<Restorable, String> {
        let recorded = self.host.record.clone();
        let catalog = self.keeper(0).list().ok();
        let found = checks::offered_backups(&self.world, &self.host, self.bug);
        self.host.record = recorded;
        let Some(catalog) = catalog else { return Ok(found) };
        checks::check_offered_ranges(&self.world, &catalog, &found)?;
        for timeline in catalog.timelines.iter().filter(|timeline| is_fed_by_watch(&timeline.id)) {
            let writes: BTreeSet<WriteId> = self.entries_of(&timeline.id).into_iter().collect();
            if writes.last().is_some_and(|newest| writes.iter().any(|data| !self.world.includes_write(*newest, *data)))
            {
                return Err(format!("timeline {} mixes two histories", timeline.id));
            }
            let spans = || found.ranges.iter().chain(&found.gaps).filter(|span| span.timeline == timeline.id);
            let (first, end) =
                (spans().map(|span| span.from.index).min(), timeline.segments.iter().map(|one| one.last).max());
            let is_reported = |index: &u64| spans().any(|span| span.contains(*index));
            if let Some(index) = first.zip(end).and_then(|(first, end)| (first..=end).find(|index| !is_reported(index)))
            {
                return Err(format!("revision {index} of timeline {} is neither offered nor a gap", timeline.id));
            }
        }
        Ok(found)
    }

    fn migrate(&mut self) -> Result<(), String> {
        self.record_event("migration");
        let before = self.check_restorable()?.ranges.pop().ok_or("nothing is restorable before the migration")?;
        self.host.instance.spec.hosting = Hosting::Process;
        self.host.status.members = vec![Host::member_record(&self.host.instance.spec)];
        self.run_keeper(false)?;
        self.pass_round(false)?;
        let found = self.check_restorable()?;
        let is_kept =
            found.ranges.iter().any(|range| range.timeline == before.timeline && range.contains(before.to.index));
        let has_moved_on = found.ranges.last().is_some_and(|range| !is_fed_by_watch(&range.timeline));
        if is_kept && has_moved_on { Ok(()) } else { Err(format!("after the migration, the archive has {found:?}")) }
    }
}
