//! Weeks of an archived instance, with crashes, restores, rollbacks, lost objects, wrong clocks and a second writer.
//!
//! The planner, the record's changes, the catalog, snapshot retention and [`Restorable`] are the real ones. They work on a
//! model of the storage, and are checked against every write that ever happened:
//!
//! - Invariant 28: an offered moment restores, to the data of that moment.
//! - Invariant 29: after a loss, "latest" has the newest stored data that the owner did not roll back, or is refused.
//!   Nothing expires early, except that a size limit gives up the oldest data.
//! - Invariant 30: no service changes a timeline that another one is writing.
//! - Once the faults end, the archive is complete again, and old objects expire.
//!
//! [`attached`] does the same for an archive that a watch feeds. [`rebuilds`] checks the moments that restores are reading.
//! [`script`] plays explicit steps instead of random ones.

pub mod ageing;
pub mod attached;
mod checks;
mod host;
mod images;
mod keeper;
pub mod rebuilds;
pub mod script;
mod world;

use std::collections::{BTreeMap, BTreeSet};

use cetcd_archive::{Catalog, Mark, VerificationResults, plan};
use cetcd_core::{
    InstanceId,
    desired::{instance::BackupSettings, policy::Policy},
    recorded::{
        backup::{Origin, Snapshot},
        lineage::ancestry::{Decision, Kept, Source},
    },
};
use cetcd_rules::backups::{
    restorable::{Restorable, RestorePoint},
    retention,
};
use jiff::SignedDuration;

use self::{
    host::Host,
    keeper::Keeper,
    world::{ObjectBody, World, WriteId},
};

const ROUND_DURATION: SignedDuration = SignedDuration::from_hours(4);
const ROUNDS_PER_DAY: u32 = 6;
/// The days with faults.
const DAYS_WITH_FAULTS: u32 = 21;
const POLICY_NAME: &str = "default";

/// How often each event happened, by name.
pub type EventCounts = BTreeMap<&'static str, u64>;

fn count_event(counts: &mut EventCounts, event: &'static str) {
    *counts.entry(event).or_default() += 1;
}

/// A planted bug, which the scenarios must catch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// No bug.
    None,
    /// Retention counts the host's wall clock.
    AgesByWallClock,
    /// Earlier bases are deleted without reading the one that replaces them.
    TrimsWithoutVerifying,
    /// A service merges and trims the timelines of other services.
    OwnsEveryTimeline,
    /// "Latest" is the copy with the latest time.
    ChoosesByTime,
    /// The entries after a gap are ignored.
    OverlooksGaps,
    /// An archive that cannot be listed counts as empty.
    TakesUnlistedForEmpty,
    /// A restore is not recorded with the backups.
    ForgetsRestores,
    /// A snapshot does not record that its cluster had been rolled back.
    ForgetsLaterBranch,
    /// A watch continues without comparing the last archived revision.
    ResumesUncompared,
    /// A base of an attached cluster is taken while no watch runs.
    TakesBaseUnwatched,
    /// Upkeep runs while a moment is being rebuilt.
    IgnoresRebuilds,
}

/// Runs the scenario of `seed`. The error names the seed, the first violation and the events before it.
pub fn run(seed: u64, bug: Bug, counts: &mut EventCounts) -> Result<(), String> {
    let mut world = World::new(seed);
    let days = world.rng.pick(&[1, 2, 4]).unwrap_or(1);
    let mut scenario = Scenario::new(world, days, bug, counts)?;
    scenario.host.instance.spec.meta.archive_max_mib = (seed % 4 == 3).then_some(4 + seed % 13);
    scenario.store_copy = scenario.host.clone();
    scenario.has_early_snapshots = seed % 8 == 4;

    let outcome = scenario.play();
    let recent = scenario.events.iter().rev().take(24).rev().map(|(round, event)| format!("{round}: {event}"));
    let (round, recent) = (scenario.round, recent.collect::<Vec<_>>().join(", "));
    let records = scenario.host.describe_lineage(&scenario.world);
    outcome
        .map_err(|violation| format!("archives seed {seed}, round {round}: {violation}; after {recent}\n  {records}"))
}

/// The owner's last restore or accepted loss.
#[derive(Clone, Copy, Default)]
struct OwnerDecision {
    /// The history that continues after the decision.
    history: usize,
    /// The data that the owner chose.
    data: WriteId,
    /// The number of writes before the decision.
    writes: usize,
    /// Whether the host was reverted since.
    is_reverted: bool,
}

struct Scenario<'a> {
    world: World,
    /// The host that the owner uses.
    host: Host,
    /// The state of `host` when the store was last copied.
    store_copy: Host,
    /// The disk images of `host`.
    images: Vec<Host>,
    /// A former host that is presumed lost but is still running.
    other: Option<Host>,
    policy: Policy,
    days: u32,
    bug: Bug,
    counts: &'a mut EventCounts,
    /// For each history, the newest write whose loss the owner has accepted.
    given_up: BTreeMap<usize, WriteId>,
    decided: OwnerDecision,
    /// The last incarnation of the store that restored a lost cluster.
    rebuilt_by: u64,
    /// Whether a rollback has happened that cetcd is documented not to notice. Nothing is promised after it.
    is_beyond_limits: bool,
    /// Whether clients write, and a snapshot is taken, between a rollback and its report.
    has_early_snapshots: bool,
    /// Consecutive marks that were made with a correct clock, and their timeline.
    marks: Vec<(String, [Mark; 2])>,
    events: Vec<(u32, &'static str)>,
    round: u32,
}

impl<'a> Scenario<'a> {
    fn new(mut world: World, days: u32, bug: Bug, counts: &'a mut EventCounts) -> Result<Self, String> {
        let id = InstanceId::parse("etcd-archived").ok_or("the instance ID is malformed")?;
        let host = Host::new(&mut world, id, days);
        let settings = BackupSettings { max_count: 2, ..BackupSettings::default() };
        Ok(Self {
            policy: Policy::new(POLICY_NAME.to_owned(), settings, world.now),
            store_copy: host.clone(),
            images: Vec::new(),
            world,
            host,
            other: None,
            days,
            bug,
            counts,
            given_up: BTreeMap::new(),
            decided: OwnerDecision::default(),
            rebuilt_by: 0,
            is_beyond_limits: false,
            has_early_snapshots: false,
            marks: Vec::new(),
            events: Vec::new(),
            round: 0,
        })
    }

    fn play(&mut self) -> Result<(), String> {
        for _ in 0..DAYS_WITH_FAULTS * ROUNDS_PER_DAY {
            self.inject_faults()?;
            if self.is_beyond_limits {
                return Ok(());
            }
            self.pass_round(true)?;
        }
        self.stop_faults_and_check_recovery()
    }

    fn record_event(&mut self, event: &'static str) {
        count_event(self.counts, event);
        self.events.push((self.round, event));
    }

    /// Draws whether an event happens in this round, and notes it.
    fn draw_event(&mut self, per_mille: u64, event: &'static str) -> bool {
        let happens = self.world.rng.chance(per_mille);
        if happens {
            self.record_event(event);
        }
        happens
    }

    fn random_clock_skew(&mut self) -> SignedDuration {
        let hours = self.world.rng.pick(&[-8760, -24, -8, 8, 24, 8760]).unwrap_or_default();
        SignedDuration::from_hours(hours) + SignedDuration::from_millis(self.world.rng.between(1, 240).cast_signed())
    }

    fn inject_faults(&mut self) -> Result<(), String> {
        if self.world.rng.chance(500) {
            (self.world.is_storage_down, self.world.skew) = (false, SignedDuration::ZERO);
            self.host.skew = SignedDuration::ZERO;
        }
        self.world.is_storage_down |= self.draw_event(30, "storage outage");
        if self.draw_event(40, "wrong clock") {
            self.host.skew = self.random_clock_skew();
        }
        if self.draw_event(10, "wrong clock in storage") {
            self.world.skew = self.random_clock_skew();
        }
        self.inject_object_faults();
        let is_enabled = plan::is_archived(&self.host.instance);
        if self.draw_event(if is_enabled { 5 } else { 120 }, if is_enabled { "disable" } else { "enable" }) {
            self.host.instance.spec.meta.archive_days = (!is_enabled).then_some(self.days);
        }
        if self.other.is_some() && self.draw_event(60, "second writer ends") {
            self.other = None;
        }
        if self.host.cluster.is_none() {
            return Ok(());
        }
        if self.draw_event(15, "lost volumes") {
            self.host.lose_cluster(&self.world);
            self.host.archiver.spool.clear();
        } else if self.other.is_none() && self.draw_event(15, "lost host") {
            let old = self.replace_host();
            self.other = self.draw_event(500, "second writer").then_some(old);
        } else if self.other.is_none() && !self.world.is_storage_down && self.world.rng.chance(40) {
            self.roll_back()?;
        } else if self.host.status.has_lost_history() && self.draw_event(300, "rollback accepted") {
            self.accept_rollback();
            // The next timeline starts at once, so no running time passes.
            self.host.stepped_at = None;
            self.keeper(0).run()?;
        } else if (!is_enabled || self.host.record.matches_current_cluster(&self.host.status))
            && self.world.rng.chance(200)
        {
            // A real timeline starts within a second of a restore, so no image falls between the two.
            self.store_copy = self.host.clone();
            if self.images.is_empty() || self.world.rng.chance(300) {
                self.images.push(self.host.clone());
            }
        }
        Ok(())
    }

    fn inject_object_faults(&mut self) {
        let names: Vec<String> = self.world.objects.keys().cloned().collect();
        let is_recent =
            |name: &&String| self.world.now.duration_since(self.world.objects[*name].modified_at) <= ROUND_DURATION * 2;
        let recent: Vec<String> = names.iter().filter(is_recent).cloned().collect();
        let among = if self.world.rng.chance(500) { recent } else { names };
        let Some(name) = self.world.rng.pick(&among) else { return };
        if self.draw_event(60, "lost object") {
            self.world.lost.extend(self.world.objects.remove_entry(&name));
        } else if !name.contains("/manifests/") && self.draw_event(25, "damaged object") {
            self.world.objects.entry(name).and_modify(|stored| stored.is_damaged = true);
        } else if !self.world.lost.is_empty() && self.draw_event(40, "objects return") {
            self.world.objects.append(&mut self.world.lost);
        }
    }

    /// The owner recovers the store from its last copy on a new host. Returns the old host, which may only have been
    /// unreachable.
    fn replace_host(&mut self) -> Host {
        let mut new =
            Host { archiver: host::Archiver::default(), skew: SignedDuration::ZERO, ..self.store_copy.clone() };
        self.images.clear();
        new.incarnation = self.host.incarnation + 1;
        new.restart_service();
        new.lose_cluster(&self.world);
        std::mem::replace(&mut self.host, new)
    }

    fn keeper(&mut self, crashes: u64) -> Keeper<'_> {
        let foreign = timelines_written_by(self.other.as_ref());
        Keeper { host: &mut self.host, world: &mut self.world, counts: self.counts, bug: self.bug, crashes, foreign }
    }

    fn pass_round(&mut self, has_faults: bool) -> Result<(), String> {
        self.round += 1;
        self.world.now += ROUND_DURATION;
        let (is_busy, purges) = (self.world.rng.chance(850), has_faults && self.draw_event(8, "purged entries"));
        let marks = self.host.serve(&mut self.world, is_busy, purges);
        if let ([(first, _), (second, _), ..], true) = (&marks[..], self.host.skew.is_zero()) {
            self.marks.push((self.host.archiver.report.timeline.clone(), [*first, *second]));
        }
        self.run_other_host(true)?;
        if has_faults && self.draw_event(50, "service down") {
            self.host.restart_service();
            return Ok(());
        }
        let may_yield = has_faults && self.host.record.max_mib.is_some() && self.host.cluster.is_some();
        if may_yield && self.draw_event(15, "snapshot needs the archive's space") {
            self.host.record.asked_to_yield_at = Some(self.host.now(&self.world));
        }
        self.run_service(if has_faults { 15 } else { 0 })?;
        if self.world.rng.chance(200) {
            self.back_up()?;
        }
        if !self.world.is_storage_down && self.world.rng.chance(30) {
            self.record_damaged_objects();
        }
        self.excuse_undetectable_conflicts();
        let (catalog, found) = self.check_restorable()?;
        let is_lost = self.host.cluster.is_none() || self.host.status.has_lost_history();
        if self.world.rng.chance(if is_lost { 300 } else { 12 * u64::from(has_faults) }) {
            self.restore(&catalog, &found, is_lost)?;
        }
        Ok(())
    }

    /// Lets the host that is presumed lost serve and archive, if it is still running.
    fn run_other_host(&mut self, is_busy: bool) -> Result<(), String> {
        let Some(other) = &mut self.other else { return Ok(()) };
        other.serve(&mut self.world, is_busy, false);
        other.supervise();

        // A host that was booted from an image lists the original's timeline as current until it starts a new one.
        // The original's retention may still delete that timeline.
        let has_own_timeline = self.host.record.incarnation == self.host.incarnation;
        let foreign = timelines_written_by(has_own_timeline.then_some(&self.host));
        Keeper { host: other, world: &mut self.world, counts: self.counts, bug: self.bug, crashes: 0, foreign }.run()
    }

    /// Runs the supervisor, the keeper and the controller once. `crashes` is the keeper's chance of a crash.
    fn run_service(&mut self, crashes: u64) -> Result<(), String> {
        // A new service's first timeline inherits what the old host has stored until then, also in this round.
        if self.host.record.incarnation != self.host.incarnation {
            self.excuse_undetectable_conflicts();
        }

        self.host.supervise();
        self.keeper(crashes).run()?;
        self.host.observe(&mut self.world);
        if self.host.cluster.is_some() && self.host.status.has_lost_history() && !self.decided.is_reverted {
            return Err("a loss is reported without a rollback".to_owned());
        }
        Ok(())
    }

    /// Treats the stored writes of the other histories as given up if the owner's history has no intact base. Only its
    /// bases record what it knew of the other histories, so without a base no conflict can be detected.
    fn excuse_undetectable_conflicts(&mut self) {
        let own = self.decided.history;
        let is_own = |stored: &world::StoredObject| matches!(stored.body, ObjectBody::Base(data) if self.world.writes[data].history == own);
        let bases = self
            .world
            .objects
            .iter()
            .filter(|(name, stored)| is_own(stored) && self.world.intact_base(name, stored).is_some());
        if bases.count() == 0 {
            for (history, newest) in &mut self.given_up {
                *newest = self.world.ever_stored.get(history).copied().unwrap_or_default().max(*newest);
            }
        }
    }

    fn back_up(&mut self) -> Result<(), String> {
        self.host.take_snapshot(&mut self.world, Origin::Policy { policy: POLICY_NAME.to_owned() });
        let Some(cluster) = self.host.cluster.filter(|_| !self.host.status.has_lost_history()) else { return Ok(()) };
        let newest = |world: &World| {
            let own = world.snapshots.iter().filter(|(_, data)| world.writes[*data].history == cluster.history);
            own.map(|(_, data)| *data).max()
        };
        let before = newest(&self.world);
        let all: Vec<Snapshot> = self.world.snapshots.iter().map(|(snapshot, _)| snapshot.clone()).collect();
        let surplus = retention::surplus(std::slice::from_ref(&self.policy), &all);
        self.world.snapshots.retain(|(snapshot, _)| surplus.iter().all(|one| one.name != snapshot.name));
        if newest(&self.world) == before { Ok(()) } else { Err("retention deletes the newest snapshot".to_owned()) }
    }

    fn record_damaged_objects(&mut self) {
        let damaged = self.world.objects.iter().filter(|(_, stored)| stored.is_damaged);
        self.host.record.record_findings(&VerificationResults {
            damaged: damaged.map(|(name, _)| name.clone()).collect(),
            ..VerificationResults::default()
        });
    }

    /// Computes what can be restored, and checks the result. Like a dry run, it records nothing.
    fn check_restorable(&mut self) -> Result<(Catalog, Restorable), String> {
        let recorded = self.host.record.clone();
        let catalog = self.keeper(0).list().ok();
        let found = checks::offered_backups(&self.world, &self.host, self.bug);
        self.host.record = recorded;
        if let Some(catalog) = catalog.as_ref().filter(|_| !self.world.is_storage_down) {
            checks::check_offered_ranges(&self.world, catalog, &found)?;
            let recent = &self.marks[self.marks.len().saturating_sub(12)..];
            if let Some((timeline, marks)) = self.world.rng.pick(recent)
                && checks::check_time_lookup(&self.world, catalog, &timeline, marks)?
            {
                count_event(self.counts, "time looked up");
            }
        }
        let catalog = catalog.unwrap_or_default();
        // A live cluster has the latest data itself.
        let latest = found.latest().filter(|_| !found.needs_acceptance() && !found.is_live);
        let chosen = latest.map(|latest| checks::restored_data(&self.world, &catalog, latest)).transpose()?.flatten();
        let decided = self.decided;
        let is_rejected = |data: WriteId| data < decided.writes && !self.world.includes_write(decided.data, data);
        let has_source = self.world.writes[decided.data].parent.is_some();
        if found.state.is_down() && !found.is_after_fall && chosen.is_some_and(is_rejected) && has_source {
            return Err(format!("\"latest\" is {latest:?}, which the owner had rolled back"));
        }
        checks::check_latest_choice(&self.world, &self.host, &found, chosen, &self.given_up)?;
        Ok((catalog, found))
    }

    /// After a loss, the owner restores the latest data. Otherwise, they go back to any copy.
    fn restore(&mut self, catalog: &Catalog, found: &Restorable, is_lost: bool) -> Result<(), String> {
        if self.world.is_storage_down {
            return Ok(());
        }
        let starts = found
            .ranges
            .iter()
            .map(|range| RestorePoint::Archive { timeline: range.timeline.clone(), point: range.from });
        let any = self.world.rng.pick(&found.snapshots.iter().cloned().chain(starts).collect::<Vec<_>>());
        let choice = if is_lost { found.latest().cloned() } else { any };
        let data = choice.as_ref().map(|choice| checks::restored_data(&self.world, catalog, choice)).transpose()?;
        if data == Some(None) {
            self.record_event("restore finds damage");
            self.record_damaged_objects();
            return Ok(());
        }
        self.record_event(match (is_lost, found.needs_acceptance()) {
            (true, true) => "loss accepted",
            (true, false) => "latest restored",
            (false, _) => "restore in place",
        });
        self.replace_cluster(choice, data.flatten());
        Ok(())
    }

    /// Replaces the cluster with one that has the `data` of `choice`, or with an empty one.
    fn replace_cluster(&mut self, choice: Option<RestorePoint>, data: Option<WriteId>) {
        drop(self.keeper(0).list());
        self.host.take_snapshot(&mut self.world, Origin::BeforeRestore { restore: String::new() });
        let was_serving = self.host.cluster.is_some();
        if !was_serving || choice.is_none() {
            self.rebuilt_by = self.host.incarnation;
        }
        self.host.start_cluster(&mut self.world, data);
        self.commit_to_current_cluster();
        if let Some(source) =
            choice.and_then(|choice| self.restore_source_for(&choice)).filter(|_| self.bug != Bug::ForgetsRestores)
        {
            let branch = self.host.status.branch().unwrap_or_default();
            let (incarnation, kept) = (self.host.incarnation, Kept::Source(Source { was_serving, ..source }.into()));
            self.world.decisions.add(Decision { incarnation, branch, kept });
        }
        self.host.observe(&mut self.world);
    }

    /// Records that the owner continues with the cluster's data, and gives up all other writes.
    fn commit_to_current_cluster(&mut self) {
        let Some(cluster) = self.host.cluster else { return };
        let running = self.other.as_ref().and_then(|other| other.cluster).map(|cluster| cluster.history);
        for history in self.world.writes.iter().map(|write| write.history).collect::<BTreeSet<_>>() {
            let stored = self.world.ever_stored.get(&history).copied().unwrap_or_default();
            self.given_up.insert(history, if Some(history) == running { stored } else { WriteId::MAX });
        }
        self.given_up.remove(&cluster.history);
        self.decided = OwnerDecision {
            history: cluster.history,
            data: cluster.data,
            writes: self.world.writes.len(),
            is_reverted: false,
        };
    }

    fn restore_source_for(&self, choice: &RestorePoint) -> Option<Source> {
        match choice {
            RestorePoint::Snapshot { name, .. } => {
                Source::from_snapshot(&self.world.snapshots.iter().find(|(one, _)| one.name == *name)?.0, None)
            }
            RestorePoint::Archive { timeline, point } => Some(Source {
                branch: self.host.record.timelines.iter().find(|one| one.id == *timeline)?.branch.clone(),
                revision: point.revision,
                index: point.index,
                moment: choice.moment(),
                ..Source::default()
            }),
        }
    }

    /// Ends the faults, and checks that the archive recovers and expires.
    fn stop_faults_and_check_recovery(&mut self) -> Result<(), String> {
        (self.world.is_storage_down, self.world.skew, self.other) = (false, SignedDuration::ZERO, None);
        (self.host.skew, self.host.instance.spec.meta.archive_days) = (SignedDuration::ZERO, Some(self.days));
        self.record_event("calm");
        while self.host.cluster.is_none() || self.host.status.has_lost_history() {
            self.pass_round(false)?;
        }
        let began = self.world.now;
        for _ in 0..(self.days + 4) * ROUNDS_PER_DAY {
            self.record_damaged_objects();
            self.pass_round(false)?;
        }
        let is_old = |data: &WriteId| self.world.writes[*data].at < began;
        let holds_old_data =
            |body: &ObjectBody| matches!(body, ObjectBody::Segment { entries, .. } if entries.iter().any(is_old));
        let mut intact = self.world.objects.iter().filter(|(_, stored)| !stored.is_damaged);
        if let Some((name, _)) = intact.find(|(_, stored)| holds_old_data(&stored.body)) {
            return Err(format!("{name} does not expire"));
        }
        let served = self.host.cluster.map(|cluster| cluster.data);
        self.host.lose_cluster(&self.world);
        let (catalog, found) = self.check_restorable()?;
        let latest = found.latest().filter(|_| !found.needs_acceptance());
        let data = latest.map(|latest| checks::restored_data(&self.world, &catalog, latest)).transpose()?.flatten();
        if data == served { Ok(()) } else { Err(format!("the archive has not recovered: {found:?}")) }
    }
}

/// The timeline that a host's archiver is adding to.
fn timelines_written_by(host: Option<&Host>) -> Vec<String> {
    let host = host.filter(|host| host.cluster.is_some() && host.record.matches_current_cluster(&host.status));
    host.and_then(|host| host.record.current.as_ref()).map(|current| current.timeline.clone()).into_iter().collect()
}
