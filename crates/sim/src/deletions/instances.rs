//! Scenarios in which an instance is deleted under a writer, while members, the storage and the control plane fail.
//!
//! The properties:
//!
//! - The deletion finishes.
//! - A stored snapshot or a quarantined copy has every acknowledged write.
//! - Without a fault, a snapshot has them, also if clients bypass the endpoint.
//! - "Latest" has every acknowledged write that is left, or is refused, also after the quarantine has expired.
//! - Once the storage has room, quarantined data becomes a snapshot.
//! - A clock that jumps either way removes nothing.
//! - All that the deletion kept is removed when it expires, except for a snapshot that outlasts older backups.

use cetcd_controller::tend_kept_data;
use cetcd_core::{
    InstanceId,
    desired::instance::Security,
    recorded::backup::{Origin, timeline::ArchiveSummary},
};
use cetcd_rules::backups::restorable::{self, Cluster, Restorable, Sources};
use futures::executor::block_on;

use super::Counts;
use crate::{Change, CreateParams, FailureMode, FailureRates, PlantedFlaw, Scheduler, Sim, sim::State};

const TIMEOUT_MS: i64 = 600_000;
/// The circumstances of a deletion. Consecutive seeds cover all of them for one member and for three.
const CASES: [&str; 9] = [
    "deletion",
    "deletion with bypassing clients",
    "deletion while hibernated",
    "deletion while hibernated without a backup",
    "deletion while members are down",
    "deletion with full storage",
    "deletion after the quorum is lost",
    "deletion with failing effects",
    "deletion with failing effects and full storage",
];

/// Runs the scenario of `seed`, and returns the first violation.
pub fn run(seed: u64, flaw: PlantedFlaw, counts: &mut Counts) -> Result<(), String> {
    let case = CASES[usize::try_from(seed / 2).unwrap_or_default() % CASES.len()];
    let mut scenario = Scenario::begin(seed, flaw)?;
    scenario.prepare(case)?;
    scenario.delete(case)?;

    let kept = scenario.check_kept_data(case)?;
    for name in [case, kept] {
        *counts.entry(name.to_owned()).or_default() += 1;
    }
    scenario.check_latest()?;
    scenario.check_wrong_clock(seed)?;
    if !(seed / 18).is_multiple_of(3) {
        scenario.check_late_snapshot(case)?;
    }
    scenario.check_expiry()?;
    scenario.check_latest()
}

impl State {
    /// The last write that a whole snapshot in storage has, and the last that a quarantined copy has.
    fn kept_writes(&self, id: &InstanceId) -> (Option<u64>, Option<u64>) {
        let cluster_id = self.host.clusters.get(id).map(|cluster| cluster.id);
        let stored = self.host.stored.iter().filter(|((owner, _), _)| owner == id);
        let contents = stored.filter_map(|(_, stored)| stored.contents.as_ref());
        let saved = contents.filter(|all| Some(all.cluster_id) == cluster_id).map(|all| all.revision.unsigned_abs());

        let copies = self.host.quarantined.get(id).into_iter().flatten().map(|(_, data)| data);
        (saved.max(), copies.filter(|data| Some(data.cluster) == cluster_id).map(|data| data.index).max())
    }

    /// Checks that a deletion which keeps the data removes a member only after its writes are kept elsewhere.
    pub(crate) fn check_deletion_keeps(&mut self, id: &InstanceId, ordinal: u32) {
        let instance = self.audit.instances.get(id).filter(|one| one.spec.deletion_keeping_data().is_some());
        let cluster = self.host.clusters.get(id).filter(|_| instance.is_some() && !self.outdated.contains(id));
        let own = self.host.members.get(&(id.clone(), ordinal)).and_then(|member| member.data);
        let Some((cluster, data)) = cluster.zip(own).filter(|(cluster, data)| cluster.id == data.cluster) else {
            return;
        };

        // No client has reached the cluster of an unfinished restore, so it has acknowledged nothing.
        let restore = self.audit.status.get(id).and_then(|status| status.restore.in_progress());
        let replaced = restore.filter(|begun| !begun.is_reversible()).and_then(|begun| begun.replaced.cluster_id);
        if replaced.is_some_and(|replaced| replaced != cluster.id) {
            return;
        }

        let (saved, quarantined) = self.kept_writes(id);
        let is_lost = data.index.min(cluster.acknowledged) > saved.max(quarantined).unwrap_or(0);
        self.host.blame_controller_if(id, is_lost, &format!("the deletion of {id} loses an acknowledged write"));
    }
}

struct Scenario {
    sim: Sim,
    schedule: Scheduler,
    id: InstanceId,
    size: u8,
    /// The last acknowledged write that the deletion has kept.
    kept: u64,
}

impl Scenario {
    fn begin(seed: u64, flaw: PlantedFlaw) -> Result<Self, String> {
        let size = if seed % 2 == 1 { 3 } else { 1 };
        let sim = Sim::new(seed, flaw, false);
        let security = Security::default();
        let wanted = CreateParams { id: None, size, old: false, security, password: false, backup_seconds: 3600 };
        let id = block_on(sim.client().create(&wanted)).map_err(|error| error.to_string())?;

        let schedule = Scheduler::new(&sim).with_backup_controllers();
        let mut scenario = Self { sim, schedule, id, size, kept: 0 };
        scenario.converge()?;
        if seed / 54 % 2 == 1 {
            // The policy leaves an older backup.
            scenario.sim.pass_hours(1);
            scenario.run_until("a snapshot is stored", |scenario| {
                scenario.sim.state().audit.snapshots.values().any(cetcd_core::recorded::backup::Snapshot::is_verified)
            })?;
        }
        Ok(scenario)
    }

    fn converge(&mut self) -> Result<(), String> {
        self.schedule.require_fresh_observation();
        self.run_until("the instance has converged", |scenario| scenario.schedule.has_converged())
    }

    fn prepare(&mut self, case: &str) -> Result<(), String> {
        if case.contains("hibernated") {
            let change = Change::Hibernate { skip_backup: case.contains("without a backup") };
            self.schedule.crash();
            block_on(self.sim.client().change(&self.id, &change)).map_err(|error| error.to_string())?;
            self.converge()?;
        }
        if case.contains("quorum is lost") {
            (1..u32::from(self.size)).for_each(|ordinal| self.sim.lose_data(&self.id, ordinal));
            self.sim.damage_member_files(&self.id, 0);
        }

        let mut state = self.sim.state();
        state.host.storage.is_full = case.contains("full storage");
        state.host.clients_bypass_endpoint = case.contains("bypassing");
        if case.contains("members are down") {
            let now = state.now;
            (0..u32::from(self.size)).for_each(|ordinal| state.host.stop_process(&self.id, ordinal, now));
            state.host.invalidate_observation(&self.id);
        }
        Ok(())
    }

    fn delete(&mut self, case: &str) -> Result<(), String> {
        self.schedule.crash();
        block_on(self.sim.client().delete(&self.id)).map_err(|error| error.to_string())?;
        if case.contains("failing effects") {
            self.sim.set_failure_mode(FailureMode::Random(FailureRates { fail: 15, crash: 3, conflict: 10 }));
        }

        let outcome = self.run_until("it is deleted", |scenario| scenario.sim.state().audit.instances.is_empty());
        self.sim.set_failure_mode(FailureMode::Calm);
        outcome
    }

    /// Returns the kind of copy that has every acknowledged write.
    fn check_kept_data(&mut self, case: &str) -> Result<&'static str, String> {
        let state = self.sim.state();
        let acknowledged = state.host.clusters.get(&self.id).map(|cluster| cluster.acknowledged);
        let (saved, quarantined) = state.kept_writes(&self.id);
        let is_faulty = ["full storage", "failing effects", "quorum is lost"].iter().any(|fault| case.contains(fault));
        // The members that lost their data may have had the last write alone.
        let needed = if case.contains("quorum is lost") { Some(0) } else { acknowledged };

        self.kept = saved.max(quarantined).min(acknowledged).unwrap_or(0);
        if saved >= acknowledged {
            Ok("kept in a snapshot")
        } else if is_faulty && quarantined >= needed {
            Ok("kept in quarantine")
        } else {
            Err(format!("{case}: write {acknowledged:?} is lost; saved {saved:?}, quarantined {quarantined:?}"))
        }
    }

    fn tend_kept_data(&self) -> Result<(), String> {
        block_on(tend_kept_data(&self.sim.world(), &self.id)).map_err(|error| error.to_string())
    }

    fn restorable(&self) -> Result<Restorable, String> {
        let ancestry = block_on(cetcd_store::ancestry::get(self.sim.world().store.as_ref(), &self.id));
        let cluster =
            Cluster::new(restorable::State::Deleted).with_ancestry(ancestry.map_err(|error| error.to_string())?);
        let state = self.sim.state();
        let snapshots: Vec<_> = state.audit.snapshots.values().collect();
        let archive = ArchiveSummary::default();
        Ok(Restorable::from_sources(&Sources {
            snapshots: &snapshots,
            unlisted: &[],
            archive: &archive,
            cluster: &cluster,
        }))
    }

    fn check_latest(&self) -> Result<(), String> {
        let found = self.restorable()?;
        match found.latest().map(|latest| latest.revision().unsigned_abs()) {
            Some(revision) if revision < self.kept && !found.needs_acceptance() => {
                Err(format!("\"latest\" has write {revision} of {}, and is not refused", self.kept))
            }
            _ => Ok(()),
        }
    }

    fn check_wrong_clock(&mut self, seed: u64) -> Result<(), String> {
        let before = self.sim.state().kept_writes(&self.id);
        let was_full = std::mem::replace(&mut self.sim.state().host.storage.is_full, true);
        let hours = [720, -720][usize::from(seed % 4 < 2)];
        for shift in [hours, -2 * hours, hours] {
            self.sim.shift_clock_hours(shift);
            self.schedule.crash();
            // With full storage, this fails unless it has nothing to store.
            self.tend_kept_data().unwrap_or_default();
            let end = self.sim.state().now + 2000;
            self.run_until("two seconds have passed", |scenario| scenario.sim.state().now >= end)?;
        }

        self.sim.state().host.storage.is_full = was_full;
        if self.sim.state().kept_writes(&self.id) == before {
            Ok(())
        } else {
            Err("a wrong clock removes data".to_owned())
        }
    }

    fn check_late_snapshot(&mut self, case: &str) -> Result<(), String> {
        self.sim.state().host.storage.is_full = false;
        // The first step stores the snapshot, and the second removes the copy.
        self.tend_kept_data()?;
        self.tend_kept_data()?;

        let (saved, quarantined) = self.sim.state().kept_writes(&self.id);
        if saved.max(quarantined).unwrap_or(0) < self.kept {
            return Err("quarantined data is removed although no snapshot has it".to_owned());
        }
        // After a failed read, the deletion does not know what the copy has.
        let is_known = !case.contains("failing effects") && !case.contains("quorum is lost");
        if is_known && (saved.unwrap_or(0) < self.kept || self.restorable()?.needs_acceptance()) {
            return Err(format!("{case}: the quarantined data does not become \"latest\""));
        }
        self.check_latest()
    }

    fn check_expiry(&mut self) -> Result<(), String> {
        self.sim.pass_hours(1);
        self.tend_kept_data()?;
        self.run_until("the kept data has expired", |scenario| {
            let state = scenario.sim.state();
            let (last, older): (Vec<_>, Vec<_>) =
                state.audit.snapshots.values().partition(|one| one.origin == Origin::BeforeDeletion);
            last.len() <= usize::from(!older.is_empty()) && state.kept_writes(&scenario.id).1.is_none()
        })
    }

    fn run_until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), String> {
        let deadline = self.sim.state().now + TIMEOUT_MS;
        loop {
            self.schedule.step();
            if let Some(violation) = self.sim.violations().into_iter().next() {
                return Err(violation);
            }
            if is_done(self) {
                return Ok(());
            }
            if self.sim.state().now > deadline {
                return Err(format!("timed out waiting until {what}: {:?}", self.schedule.busy_reason()));
            }
        }
    }
}
