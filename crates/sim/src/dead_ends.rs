//! Checks that no state is a dead end. Disasters strike at a random step of a task of any kind. The user then does only
//! what the status suggests. The real handlers must accept each suggestion, and the instance must end up healthy or
//! deleted.
//!
//! In every fourth scenario, the task is a restore in place whose safety backup fails or hangs.

pub mod harmless;

use std::collections::BTreeMap;

use cetcd_api::Error;
use cetcd_core::{
    InstanceId, Task,
    desired::{instance::Security, operation::OperationKind},
    recorded::{backup::Snapshot, status::Phase},
    report::{condition::ConditionKind, suggestion::RestoreData},
};
use cetcd_rules::{
    diagnosis::{
        next_step::NextStep,
        situation::{RestoreOutlook, Situation},
    },
    plan::restore::awaits_backup,
};
use futures::executor::block_on;

use crate::{
    Change, CreateParams, PlantedFlaw, Scheduler, Sim,
    jobs::{RESTART_TIMEOUT_MS, SlowCallKind},
    safety_backup::SafetyBackupChecker,
    sim::State,
};

/// The time between two checks of the status, in milliseconds.
const CHECK_INTERVAL_MS: i64 = 30_000;
/// The instance must be healthy or deleted after this many checks.
const MAX_CHECKS: u32 = 30;
/// Failing backup storage is repaired after this many checks.
const CHECKS_WITHOUT_STORAGE: u32 = 2;
/// A bound for steps during which no time passes.
const MAX_STEPS: u32 = 200_000;
/// The number of the password that root is given with etcdctl.
const MANUAL_PASSWORD_NUMBER: u64 = 1;
const SNAPSHOT_NAME: &str = "known-good";

/// A bug that is planted to show that a property catches it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlantedBug {
    /// The advice is that of the product.
    None,
    /// A forced recovery is suggested although no member survives. The handler refuses it.
    RecoverWithoutSurvivor,
    /// A forced recovery is suggested although nothing shows that data is gone.
    RecoverWithoutEvidence,
    /// A paused instance suggests nothing. It never becomes healthy.
    SilentAboutPause,
    /// The advice is right, and the world has this flaw.
    World(PlantedFlaw),
}

/// How often each suggestion was followed, and each disaster struck a restore that waited for its safety backup.
#[derive(Debug, Default)]
pub struct Counts(pub BTreeMap<&'static str, u64>);

/// Runs the scenario of `seed`. The error names the seed, its events and the first violation.
pub fn run(seed: u64, mistake: PlantedBug, counts: &mut Counts) -> Result<(), String> {
    let flaw = if let PlantedBug::World(flaw) = mistake { flaw } else { PlantedFlaw::None };
    let mut scenario =
        Scenario::begin(seed, flaw).map_err(|violation| format!("dead-ends seed {seed}: {violation}"))?;
    let begun = if seed % 4 == 3 {
        scenario.start_blocked_restore().map(|()| DISASTERS_DURING_RESTORE)
    } else {
        scenario.start_task().map(|()| DISASTERS_DURING_TASK)
    };
    let outcome = begun
        .and_then(|disasters| scenario.inject_disasters(disasters, counts))
        .and_then(|()| scenario.follow_advice(mistake, counts));
    outcome.map_err(|violation| format!("dead-ends seed {seed}: {violation}; after {:?}", scenario.story))
}

#[derive(Debug, Clone, Copy)]
enum Disaster {
    LoseAllData,
    LoseQuorum,
    TurnAuthOn,
    DeleteSnapshots,
    Cancel,
    Pause,
    Protect,
    Restore,
    Recover,
    RestoreWithoutBackup,
    KillOne,
    KillQuorum,
    CrashControlPlane,
}

/// The disasters to draw from. Those that are listed twice are more likely.
const DISASTERS_DURING_TASK: &[Disaster] = {
    use Disaster::{Cancel, DeleteSnapshots, LoseAllData, LoseQuorum, Pause, Protect, Recover, Restore, TurnAuthOn};
    &[
        LoseAllData,
        LoseAllData,
        LoseQuorum,
        LoseQuorum,
        TurnAuthOn,
        TurnAuthOn,
        DeleteSnapshots,
        Cancel,
        Pause,
        Protect,
        Restore,
        Recover,
    ]
};

/// The disasters to draw from while the backup storage accepts no snapshot.
const DISASTERS_DURING_RESTORE: &[Disaster] = {
    use Disaster::{
        Cancel, CrashControlPlane, KillOne, KillQuorum, LoseAllData, LoseQuorum, Restore, RestoreWithoutBackup,
    };
    &[
        KillOne,
        KillQuorum,
        LoseQuorum,
        LoseQuorum,
        LoseAllData,
        Cancel,
        Cancel,
        Restore,
        RestoreWithoutBackup,
        CrashControlPlane,
    ]
};

struct Scenario {
    sim: Sim,
    schedule: Scheduler,
    wanted: CreateParams,
    /// The instance that the snapshot was taken from.
    source: InstanceId,
    /// The instance under test: the source, or a new one that is restored from it.
    id: InstanceId,
    story: Vec<String>,
    safety_backups: SafetyBackupChecker,
}

impl Scenario {
    /// A world with one running instance that has a snapshot.
    fn begin(seed: u64, flaw: PlantedFlaw) -> Result<Self, String> {
        let sim = Sim::new(seed, flaw, false);
        let wanted = {
            let mut state = sim.state();
            let size = state.rng.pick(&[1, 3, 3, 5]).unwrap_or(3);
            let security = Security { https: true, client_cert_auth: state.rng.chance(400) };
            CreateParams { id: None, size, old: false, security, password: false, backup_seconds: 3600 }
        };
        let id = block_on(sim.client().create(&wanted)).map_err(|error| error.to_string())?;
        let schedule = Scheduler::new(&sim).with_backup_controllers();
        let mut scenario = Self {
            sim,
            schedule,
            wanted,
            source: id.clone(),
            id,
            story: Vec::new(),
            safety_backups: SafetyBackupChecker::default(),
        };
        scenario.run_until(|scenario| scenario.schedule.has_converged())?;
        block_on(scenario.sim.client().create_snapshot(&scenario.id, SNAPSHOT_NAME))
            .map_err(|error| error.to_string())?;
        scenario.run_until(|scenario| scenario.schedule.has_converged())?;
        Ok(scenario)
    }

    /// Interrupts the task. The handlers may refuse any of these requests.
    fn inject_disasters(&mut self, disasters: &[Disaster], counts: &mut Counts) -> Result<(), String> {
        let times = self.sim.state().rng.between(1, 4);
        for _ in 0..times {
            let (steps, disaster) = {
                let mut state = self.sim.state();
                let most = state.rng.pick(&[1, 100, 400, 1500]).unwrap_or(1);
                (state.rng.below(most), state.rng.pick(disasters).unwrap_or(Disaster::LoseAllData))
            };
            for _ in 0..steps {
                self.step()?;
            }
            self.story.push(format!("{steps} steps, {disaster:?}"));
            let is_waiting = self.sim.state().awaits_safety_backup(&self.id);
            let has_all_data = self.sim.state().host.members_of(&self.id).all(|(_, member)| member.has_data());
            let outcome = self.inject_disaster(disaster);
            self.story.extend(outcome.as_ref().err().map(|error| format!("refused: {error}")));
            let name = match disaster {
                _ if !is_waiting || outcome.is_err() => continue,
                Disaster::KillOne | Disaster::KillQuorum if has_all_data => {
                    self.await_restarts().map(|()| "killed before backup")?
                }
                Disaster::LoseQuorum | Disaster::LoseAllData => "lost before backup",
                Disaster::Cancel => "cancelled before backup",
                _ => continue,
            };
            *counts.0.entry(name).or_default() += 1;
        }
        Ok(())
    }

    /// Requests a restore in place whose safety backup fails or never finishes.
    fn start_blocked_restore(&mut self) -> Result<(), String> {
        self.run_until(|scenario| {
            scenario.sim.good_snapshot_names(&scenario.id).iter().any(|name| name == SNAPSHOT_NAME)
        })?;
        let is_full = self.sim.state().rng.chance(500);
        {
            let host = &mut self.sim.state().host;
            (host.storage.is_full, host.slow.hanging) = (is_full, (!is_full).then_some(SlowCallKind::Snapshot));
        }
        let storage = if is_full { "full" } else { "hanging" };
        self.story.push(format!("a restore of {} members with {storage} storage", self.wanted.size));
        self.request_change(&Change::Restore(SNAPSHOT_NAME.to_owned())).map_err(|error| error.to_string())
    }

    /// Dead members must be restarted although the restore is waiting.
    fn await_restarts(&mut self) -> Result<(), String> {
        let deadline = self.sim.state().now + RESTART_TIMEOUT_MS;
        let are_back = |scenario: &Self| {
            let state = scenario.sim.state();
            !state.awaits_safety_backup(&scenario.id)
                || state.host.members_of(&scenario.id).all(|(_, member)| member.is_running())
        };
        self.run_until(|scenario| are_back(scenario) || scenario.sim.state().now >= deadline)?;
        if are_back(self) { Ok(()) } else { Err("a member stays dead while the restore waits".to_owned()) }
    }

    fn start_task(&mut self) -> Result<(), String> {
        let size = if self.wanted.size == 3 { 5 } else { 3 };
        let changes = [
            Some(Change::Resize(size)),
            Some(Change::Resize(1)),
            Some(Change::Upgrade),
            Some(Change::Configure(2, size)),
            Some(Change::Move(vec![1, 2])),
            Some(Change::Auth { enabled: Some(true), password: Some(MANUAL_PASSWORD_NUMBER + 1) }),
            Some(Change::Rotate(5)),
            Some(Change::Internet(true)),
            Some(Change::Operate(OperationKind::RestartMembers, None)),
            Some(Change::Restore(SNAPSHOT_NAME.to_owned())),
            None,
        ];
        let change = self.sim.state().rng.pick(&changes).flatten();
        let Some(change) = change else {
            self.story.push("a restore into a new instance".to_owned());
            let client = self.sim.client();
            let new = block_on(client.restore_to_new(&self.source, SNAPSHOT_NAME, &self.wanted));
            self.id = new.map_err(|error| error.to_string())?;
            return Ok(());
        };
        let outcome = self.request_change(&change);
        self.story.push(format!("{change:?} of {} members: {outcome:?}", self.wanted.size));
        Ok(())
    }

    fn inject_disaster(&mut self, disaster: Disaster) -> Result<(), Error> {
        let (sim, id) = (&self.sim, &self.id);
        // Before the cluster ID is recorded, a founding member that lost its data looks like one that never had any.
        let members: Vec<u32> = {
            let state = sim.state();
            state
                .host
                .members_of(id)
                .map(|(ordinal, _)| ordinal)
                .filter(|_| state.has_recorded_cluster_id(id))
                .collect()
        };
        let majority = || members.iter().copied().take(members.len() / 2 + 1);
        match disaster {
            Disaster::LoseAllData => members.iter().for_each(|ordinal| sim.lose_data(id, *ordinal)),
            Disaster::LoseQuorum => majority().for_each(|ordinal| sim.lose_data(id, ordinal)),
            Disaster::KillOne => {
                let victim = sim.state().rng.pick(&members).unwrap_or_default();
                sim.kill_member(id, victim);
            }
            Disaster::KillQuorum => majority().for_each(|ordinal| sim.kill_member(id, ordinal)),
            Disaster::CrashControlPlane => self.schedule.crash(),
            Disaster::TurnAuthOn => sim.turn_auth_on(id, &format!("password-{MANUAL_PASSWORD_NUMBER}")),
            Disaster::DeleteSnapshots => {
                let delete = |name: &String| block_on(sim.client().delete_snapshot(&self.source, name));
                sim.good_snapshot_names(&self.source).iter().try_for_each(delete)?;
            }
            Disaster::Cancel => block_on(sim.client().cancel_open_task(id)).map(drop)?,
            Disaster::Pause => self.request_change(&Change::Pause(true))?,
            Disaster::Protect => self.request_change(&Change::Protect(true))?,
            Disaster::Restore => self.request_change(&Change::Restore(SNAPSHOT_NAME.to_owned()))?,
            Disaster::RestoreWithoutBackup => block_on(sim.client().restore_without_backup(id, SNAPSHOT_NAME))?,
            Disaster::Recover => self.request_change(&Change::Recover)?,
        }
        Ok(())
    }

    fn follow_advice(&mut self, mistake: PlantedBug, counts: &mut Counts) -> Result<(), String> {
        for look in 0..MAX_CHECKS {
            if look == CHECKS_WITHOUT_STORAGE {
                let host = &mut self.sim.state().host;
                (host.storage.is_full, host.slow.hanging) = (false, None);
            }
            let next_look = self.sim.state().now + CHECK_INTERVAL_MS;
            self.run_until(|scenario| scenario.sim.state().now >= next_look)?;
            let suggested = self.sim.state().next_step(&self.id);
            let step = match (suggested, mistake) {
                (None, _) if self.sim.state().is_healthy_or_gone(&self.id) => return Ok(()),
                (None, _) | (Some(NextStep::Resume), PlantedBug::SilentAboutPause) => continue,
                (Some(NextStep::Restore(restore)), PlantedBug::RecoverWithoutSurvivor) if !restore.skips_backup() => {
                    NextStep::Recover
                }
                (Some(step), _) => step,
            };
            let command = step.command(&self.id);
            let name = self
                .run_suggested_step(&step)
                .map_err(|error| format!("the suggested `{command}` is refused: {error}"))?;
            *counts.0.entry(name).or_default() += 1;
            self.story.push(command);
        }
        let state = self.sim.state();
        let activity = state.audit.status.get(&self.id).map(|status| &status.activity);
        Err(format!("the instance is neither healthy nor deleted: {activity:?}"))
    }

    /// Sends the request behind the command, and returns the name of the step.
    fn run_suggested_step(&self, step: &NextStep) -> Result<&'static str, Error> {
        let password = Change::Auth { enabled: None, password: Some(MANUAL_PASSWORD_NUMBER) };
        let newest = self.sim.state().restorable_snapshots(&self.id).last().map_or_default(|one| one.name.clone());
        let (name, outcome) = match step {
            NextStep::Renew => ("renew", self.request_change(&Change::Renew)),
            NextStep::Resume => ("resume", self.request_change(&Change::Pause(false))),
            NextStep::SupplyPassword => ("password", self.request_change(&password)),
            NextStep::Cancel { .. } | NextStep::CancelRestore { .. } | NextStep::CancelHibernation { .. } => {
                ("cancel", block_on(self.sim.client().cancel_open_task(&self.id)).map(drop))
            }
            NextStep::Recover | NextStep::RecoverBeforeRestore | NextStep::RecoverSalvage => {
                ("recover", self.request_change(&Change::Recover))
            }
            // Every snapshot in these scenarios can be restored in place.
            NextStep::Restore(restore) if restore.creates_instance() => ("restore", Err(Error::internal())),
            NextStep::Restore(restore) if !restore.skips_backup() => {
                ("restore", self.request_change(&Change::Restore(newest)))
            }
            NextStep::Restore(restore) => {
                let name = if let RestoreData::Snapshot(name) = &restore.data { name } else { &newest };
                ("skip-backup", block_on(self.sim.client().restore_without_backup(&self.id, name)))
            }
            // No disk is rolled back in these scenarios, so a reported loss is a false alarm.
            NextStep::RestoreLostWrites(_) | NextStep::CopyLostWrites(_) | NextStep::AcceptLoss => {
                ("accept-loss", Err(Error::internal()))
            }
            NextStep::Unprotect => ("unprotect", self.request_change(&Change::Protect(false))),
            NextStep::Delete => ("delete", block_on(self.sim.client().delete(&self.id))),
            // If waiting does not help, the scenario ends as a dead end.
            _ => ("wait", Ok(())),
        };
        outcome.map(|()| name)
    }

    /// Requests a change. The controller does not run meanwhile, so the handler sees the state that the suggestion was
    /// computed for.
    fn request_change(&self, change: &Change) -> Result<(), Error> {
        block_on(self.sim.client().change(&self.id, change)).map(drop)
    }

    fn step(&mut self) -> Result<(), String> {
        self.schedule.step();
        self.safety_backups.check(&self.sim.state(), &self.id)
    }

    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) -> Result<(), String> {
        for _ in 0..MAX_STEPS {
            self.step()?;
            if let Some(violation) = self.sim.violations().into_iter().next() {
                return Err(violation);
            }
            if is_done(self) {
                return Ok(());
            }
        }
        Err(format!("the control plane never rests: {:?}", self.schedule.busy_reason()))
    }
}

impl State {
    fn awaits_safety_backup(&self, id: &InstanceId) -> bool {
        let records = self.audit.instances.get(id).zip(self.audit.status.get(id));
        records.is_some_and(|(instance, status)| awaits_backup(instance, status))
    }

    fn open_task(&self, id: &InstanceId) -> Option<&Task> {
        self.audit.tasks.values().find(|task| task.instance == *id && task.is_open() && task.kind.changes_instance())
    }

    /// The snapshots that can be restored in place, oldest first.
    fn restorable_snapshots(&self, id: &InstanceId) -> Vec<&Snapshot> {
        let Some(instance) = self.audit.instances.get(id) else { return Vec::new() };
        let version = &instance.spec.cluster.version;
        let usable = self.audit.snapshots.values().filter(|one| one.instance == *id && one.is_restorable_with(version));
        let mut usable: Vec<&Snapshot> = usable.collect();
        usable.sort_by(|a, b| a.sort_key().cmp(&b.sort_key()));
        usable
    }

    fn next_step(&self, id: &InstanceId) -> Option<NextStep> {
        let (instance, status) = (self.audit.instances.get(id)?, self.audit.status.get(id)?);
        let names: Vec<&str> = self.restorable_snapshots(id).into_iter().map(|one| one.name.as_str()).collect();
        Situation {
            instance,
            status,
            task: self.open_task(id),
            snapshots: &names,
            outlook: RestoreOutlook::default(),
            now: self.clock(),
        }
        .next_step()
    }

    fn is_healthy_or_gone(&self, id: &InstanceId) -> bool {
        let Some(instance) = self.audit.instances.get(id) else { return true };
        let Some(status) = self.audit.status.get(id) else { return false };
        let serving =
            status.members.iter().filter(|member| self.host.cluster_served_by(id, member.ordinal, self.now).is_some());
        status.phase == Phase::Running
            && status.observed_generation == instance.generation
            && status.conditions.iter().all(|condition| condition.holds || condition.kind != ConditionKind::Reconciled)
            && serving.count() == usize::from(instance.spec.cluster.size)
            && self.open_task(id).is_none()
    }
}
