//! Checks that the advice loses no write. A fault that destroys nothing strikes one member, a majority or all of them.
//! The user does whatever the status suggests, and only then is the fault removed.

use cetcd_core::{InstanceId, recorded::planned_stop::HostStop};
use cetcd_rules::diagnosis::next_step::NextStep;

use super::{CHECK_INTERVAL_MS, Counts, PlantedBug, Scenario};
use crate::{Change, PlantedFlaw, Scheduler, host::Obstacle, sim::State};

/// The most checks of the status during a fault. That outlasts every grace period of the diagnosis.
const MAX_CHECKS_DURING_FAULT: u64 = 12;

/// The last words of a member that exits before it opens its data, for a reason that no rule knows.
const UNKNOWN_ERROR: &str = "fatal error: unheard of";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    TakenPort,
    WrongPermission,
    FileLimit,
    FullDisk,
    /// The log is on the full disk too, and has no error.
    SilentFullDisk,
    MissingBinary,
    UnknownCrash,
    UnknownFailedStart,
    CutOff,
}

impl Fault {
    const ALL: [Self; 9] = [
        Self::TakenPort,
        Self::WrongPermission,
        Self::FileLimit,
        Self::FullDisk,
        Self::SilentFullDisk,
        Self::MissingBinary,
        Self::UnknownCrash,
        Self::UnknownFailedStart,
        Self::CutOff,
    ];

    /// The log of a member that exits because of this fault.
    fn obstacle(self) -> Option<Obstacle> {
        let log = match self {
            Self::TakenPort => "panic: listen tcp 127.0.0.1:2380: bind: address already in use",
            Self::WrongPermission => "starting an etcd server\npanic: open member/snap/db: permission denied",
            Self::FileLimit => "starting an etcd server\npanic: open member/wal: too many open files",
            Self::FullDisk => "starting an etcd server\npanic: failed to commit tx: no space left on device",
            Self::SilentFullDisk => "",
            Self::UnknownCrash => UNKNOWN_ERROR,
            Self::MissingBinary | Self::UnknownFailedStart | Self::CutOff => return None,
        };
        Some(Obstacle { log })
    }

    /// Whether the status must name it as a fault of the host.
    fn is_recognizable(self) -> bool {
        !matches!(self, Self::UnknownCrash | Self::UnknownFailedStart | Self::CutOff)
    }
}

/// Runs the scenario of `seed`. The error names the seed, its events and the first violation.
pub fn run(seed: u64, mistake: PlantedBug, counts: &mut Counts) -> Result<(), String> {
    let mut scenario =
        Scenario::begin(seed, PlantedFlaw::None).map_err(|violation| format!("advice seed {seed}: {violation}"))?;
    let outcome = scenario.survive_harmless_fault(mistake, counts);
    outcome.map_err(|violation| format!("advice seed {seed}: {violation}; after {:?}", scenario.story))
}

impl Scenario {
    fn survive_harmless_fault(&mut self, mistake: PlantedBug, counts: &mut Counts) -> Result<(), String> {
        if self.sim.state().rng.chance(500) {
            self.sim.enable_automatic_recovery();
            self.schedule = Scheduler::new(&self.sim).with_backup_controllers();
            self.story.push("automatic recovery".to_owned());
        }
        // The snapshot must lack some of the writes.
        self.wait_for_next_check()?;
        let cluster = self.sim.state().host.clusters.get(&self.id).map(|cluster| cluster.id);

        let fault = self.sim.state().rng.pick(&Fault::ALL).unwrap_or(Fault::TakenPort);
        self.inject_fault(fault);
        let checks = 1 + self.sim.state().rng.below(MAX_CHECKS_DURING_FAULT);
        for _ in 0..checks {
            self.wait_for_next_check()?;
            self.follow_one_step(fault, mistake, counts)?;
            if self.sim.state().rng.chance(100) {
                self.schedule.crash();
            }
        }

        self.remove_faults();
        self.follow_advice(PlantedBug::None, counts)?;

        // A restore and the revision bump of a recovery make another cluster.
        let state = self.sim.state();
        let kept = state.host.clusters.get(&self.id).filter(|now| Some(now.id) == cluster && now.dropped.is_none());
        if kept.is_none() || !state.audit.instances.contains_key(&self.id) {
            return Err("acknowledged writes may be lost, because the cluster was replaced".to_owned());
        }
        Ok(())
    }

    fn wait_for_next_check(&mut self) -> Result<(), String> {
        let due = self.sim.state().now + CHECK_INTERVAL_MS;
        self.run_until(|scenario| scenario.sim.state().now >= due)
    }

    fn inject_fault(&mut self, fault: Fault) {
        let size = usize::from(self.wanted.size);
        let count = self.sim.state().rng.pick(&[1, size / 2 + 1, size]).unwrap_or(size);
        let mut victims: Vec<u32> = self.sim.state().host.members_of(&self.id).map(|(ordinal, _)| ordinal).collect();
        while victims.len() > count {
            let spared = self.sim.state().rng.pick(&victims);
            victims.retain(|ordinal| Some(*ordinal) != spared);
        }
        let reboots = self.sim.state().rng.chance(500);
        self.story.push(format!("{fault:?} on {victims:?} of {size} members, reboot: {reboots}"));

        self.sim.state().strike(&self.id, &victims, fault);
        if reboots {
            self.schedule.crash();
            self.sim.state().stop_host(HostStop::Reboot);
        } else if fault != Fault::CutOff {
            for ordinal in victims {
                self.sim.kill_member(&self.id, ordinal);
            }
        }
    }

    fn follow_one_step(&mut self, fault: Fault, mistake: PlantedBug, counts: &mut Counts) -> Result<(), String> {
        let suggested = self.sim.state().next_step(&self.id);
        if fault.is_recognizable() {
            if !matches!(suggested, Some(NextStep::RemoveHostFault(_))) {
                return Err(format!("the fault of the host is not the main cause: {suggested:?}"));
            }
            if self.request_change(&Change::Recover).is_ok() {
                return Err("a recovery is accepted although the cause is on the host".to_owned());
            }
        }

        let step = match suggested {
            Some(NextStep::FindCause) if mistake == PlantedBug::RecoverWithoutEvidence => NextStep::Recover,
            Some(step) => step,
            None => return Ok(()),
        };
        let command = step.command(&self.id);
        self.run_suggested_step(&step).map_err(|error| format!("the suggested `{command}` is refused: {error}"))?;
        if step.loss().is_some() {
            return Err(format!("the suggested `{command}` can lose data, although none is gone"));
        }

        let name = match step {
            NextStep::RemoveHostFault(_) => "remove the fault",
            NextStep::FindCause => "find the cause",
            _ => "wait",
        };
        *counts.0.entry(name).or_default() += 1;
        self.story.push(command);
        Ok(())
    }

    fn remove_faults(&mut self) {
        self.story.push("the fault is removed".to_owned());
        let mut state = self.sim.state();
        state.flaw = PlantedFlaw::None;
        state.host.unwritable.clear();
        for (_, member) in state.host.members_of_mut(&self.id) {
            member.obstacle = None;
            member.disk_full = false;
            member.cut_until = 0;
        }
        state.host.quiet_until = 0;
    }
}

impl State {
    fn strike(&mut self, id: &InstanceId, victims: &[u32], fault: Fault) {
        if fault == Fault::MissingBinary {
            self.host.installed.clear();
            self.flaw = PlantedFlaw::NoVersions;
        }
        if fault == Fault::UnknownFailedStart {
            self.host.unwritable.extend(victims.iter().map(|ordinal| (id.clone(), *ordinal)));
        }
        for (_, member) in self.host.members_of_mut(id).filter(|(ordinal, _)| victims.contains(ordinal)) {
            member.obstacle = fault.obstacle();
            member.disk_full = matches!(fault, Fault::FullDisk | Fault::SilentFullDisk);
            if fault == Fault::CutOff {
                member.cut_until = self.now + 3_600_000;
            }
        }
        self.host.invalidate_observation(id);
        self.host.quiet_until = 0;
    }
}
