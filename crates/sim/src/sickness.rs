//! Scenarios with slow disks, failed and one-way links, flapping members, refused connections and an overloading client.
//!
//! Samples go missing, the control plane crashes, and the owner pauses or shrinks the instance, or chooses a leader. The checks are the
//! rules in `docs/design/diagnosis.md#sick-members`, and that each fault is reported, relieved and finally resolved.

mod faults;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
};

use cetcd_controller::World;
use cetcd_core::{
    InstanceId,
    desired::{instance::Security, operation::OperationKind},
    recorded::sickness::{Sick, Sickness, Topic},
    report::event::EventKind,
};
use cetcd_store::events;
use futures::executor::block_on;

use self::faults::{Fault, MetricsRound, SimVitals};
use crate::{Change, CreateParams, PlantedFlaw, Scheduler, Sim, host::ProcessState, sim::State};

const SECOND: i64 = 1000;
const MINUTE: i64 = 60 * SECOND;
const METRICS_INTERVAL_MS: i64 = 10 * SECOND;

/// A fault must be reported and relieved within this time.
const REMEDY_TIMEOUT_MS: i64 = 100 * SECOND;

/// How often each combination of a fault and its circumstances ran.
pub type Counts = BTreeMap<String, u64>;

/// The circumstances during the fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Circumstance {
    Plain,
    /// The control plane crashes every minute or two.
    Crashes,
    /// No metrics can be read for five minutes, after the fault was found.
    Blackout,
    /// The fault lasts only 15 seconds.
    Brief,
    /// The fault ends after 45 seconds, when it is found and no restart is due yet.
    Short,
    Paused,
    /// The owner gives the leadership back to the sick member.
    OwnerInsists,
}

const CIRCUMSTANCES: [Circumstance; 7] = [
    Circumstance::Plain,
    Circumstance::Crashes,
    Circumstance::Blackout,
    Circumstance::Brief,
    Circumstance::Short,
    Circumstance::Paused,
    Circumstance::OwnerInsists,
];

/// Runs the scenario of `seed`. The error names the seed and the first violation.
pub fn run(seed: u64, counts: &mut Counts) -> Result<(), String> {
    let setting = CIRCUMSTANCES[usize::try_from(seed / 12 % 7).unwrap_or_default()];
    let mut scenario = Scenario::begin(seed, setting).map_err(|error| format!("sickness seed {seed}: {error}"))?;

    let leader = scenario.leader().unwrap_or_default();
    let follower = (leader + 1) % scenario.size;
    let fault = match seed % 12 {
        0 => Fault::Noise,
        1 => Fault::SharedDisk,
        2 => Fault::SlowMajority,
        3 => Fault::SlowDisk(leader),
        4 => Fault::SlowDisk(follower),
        5 => Fault::SlowAsLeader,
        6 => Fault::Link(leader, follower),
        7 if scenario.sim.state().rng.chance(500) => Fault::OneWay(leader, follower),
        7 => Fault::OneWay(follower, leader),
        8 => Fault::Flapping(follower),
        9 => Fault::Refusing(follower),
        10 => Fault::Client(follower),
        _ => {
            *counts.entry("Shrink".to_owned()).or_default() += 1;
            return scenario.run_shrink().map_err(|violation| format!("sickness seed {seed}, a shrink: {violation}"));
        }
    };
    let kind = format!("{fault:?}");
    *counts.entry(kind.split('(').next().unwrap_or_default().to_owned()).or_default() += 1;

    scenario.play(fault).map_err(|violation| format!("sickness seed {seed}, {fault:?} and {setting:?}: {violation}"))
}

struct Scenario {
    sim: Sim,
    schedule: Scheduler,
    id: InstanceId,
    size: u32,
    setting: Circumstance,
    metrics: Arc<SimVitals>,
    round: MetricsRound,
    next_round: i64,
    /// The fault of this scenario, also after it has ended.
    cause: Option<Fault>,
    /// Whether the next transfer is the owner's.
    is_requested: bool,
    /// The times of the automatic transfers.
    transfers: Vec<i64>,
    /// The start of each member's process.
    started: BTreeMap<u32, i64>,
    restarts: u32,
    /// When the fault was last present.
    present_at: i64,
    /// Whether a member that is cut off also uses much CPU.
    is_busy: bool,
}

impl Scenario {
    fn begin(seed: u64, setting: Circumstance) -> Result<Self, String> {
        let sim = Sim::new(seed, PlantedFlaw::None, false);
        let size = sim.state().rng.pick(&[3, 3, 5]).unwrap_or(3);
        let wanted = CreateParams {
            id: None,
            size,
            old: false,
            security: Security::default(),
            password: false,
            backup_seconds: 3600,
        };
        let id = block_on(sim.client().create(&wanted)).map_err(|error| error.to_string())?;

        let metrics = Arc::new(SimVitals::default());
        let world = World { vitals: Some(Arc::clone(&metrics) as _), ..sim.world() };

        let mut scenario = Self {
            schedule: Scheduler::with_world(&sim, world),
            sim,
            id,
            size: size.into(),
            setting,
            metrics,
            round: MetricsRound { number: 0, fault: None, leader: None, is_readable: true },
            next_round: 0,
            cause: None,
            is_requested: false,
            transfers: Vec::new(),
            started: BTreeMap::new(),
            restarts: 0,
            present_at: 0,
            is_busy: seed / 96 % 2 == 1,
        };
        scenario.settle()?;
        let offset = scenario.sim.state().rng.below(20_000).cast_signed();
        scenario.wait(offset)?;
        Ok(scenario)
    }

    fn play(&mut self, fault: Fault) -> Result<(), String> {
        if self.setting == Circumstance::Paused {
            self.request(&Change::Pause(true))?;
        }
        (self.cause, self.round.fault) = (Some(fault), Some(fault));

        if self.setting == Circumstance::Brief {
            self.wait(15 * SECOND)?;
        } else if self.setting == Circumstance::Short {
            self.wait(45 * SECOND)?;
        } else {
            self.wait(REMEDY_TIMEOUT_MS)?;
            self.check_remedies(fault)?;
            self.run_during_fault(fault)?;
        }

        self.round.fault = None;
        if self.setting == Circumstance::Paused {
            self.wait(4 * MINUTE)?;
            self.request(&Change::Pause(false))?;
        }
        self.wait(MINUTE)?;
        self.settle()?;
        self.check_events()
    }

    /// Removes two members while one has a slow disk.
    fn run_shrink(&mut self) -> Result<(), String> {
        let slow = self.sim.state().rng.below(self.size.into());
        let slow = u32::try_from(slow).unwrap_or_default();
        self.round.fault = Some(Fault::SlowDisk(slow));
        self.wait(REMEDY_TIMEOUT_MS)?;

        let size = u8::try_from(self.size - 2).unwrap_or_default();
        self.request(&Change::Resize(size))?;
        if self.setting == Circumstance::Crashes {
            let pause = self.sim.state().rng.below(3000).cast_signed();
            self.wait(pause)?;
            self.schedule.crash();
        }
        self.wait(2 * MINUTE)?;

        let members = self.sim.state().audit.status[&self.id].members.clone();
        let subnets: BTreeSet<&str> = members.iter().map(|record| record.subnet_id.as_str()).collect();
        ensure(members.len() == usize::from(size) && subnets.len() == members.len(), "the members are not spread")?;

        // Of five members, the third is alone in its subnet.
        let is_needed = (self.size, slow) == (5, 2);
        ensure(members.iter().any(|record| record.ordinal == slow) == is_needed, "a sound member was removed instead")?;
        self.round.fault = None;
        self.settle()
    }

    /// Lets the fault last, in the scenario's circumstances.
    fn run_during_fault(&mut self, fault: Fault) -> Result<(), String> {
        match (self.setting, fault) {
            (Circumstance::Crashes, _) => (0..3).try_for_each(|_| {
                self.schedule.crash();
                let pause = self.sim.state().rng.between(5_000, 120_000).cast_signed();
                self.wait(pause)
            }),
            (Circumstance::Blackout, _) => {
                self.round.is_readable = false;
                self.wait(METRICS_INTERVAL_MS + 3 * SECOND)?;
                let before = self.finding_topics();
                self.wait(5 * MINUTE)?;
                self.round.is_readable = true;
                ensure(self.finding_topics() == before, "missing samples changed the findings")
            }
            (Circumstance::OwnerInsists, Fault::SlowDisk(ordinal)) => {
                self.is_requested = true;
                self.request(&Change::Operate(OperationKind::MoveLeader, Some(ordinal)))?;
                self.wait(5 * MINUTE)?;
                ensure(self.leader() == Some(ordinal), "the owner's choice of a leader was undone")
            }
            (Circumstance::Plain, Fault::SlowAsLeader) => {
                self.wait(25 * MINUTE)?;
                ensure(self.transfers.len() <= 4, "the leadership circles")
            }
            _ => self.wait(2 * MINUTE),
        }
    }

    fn allows_remedies(&self) -> bool {
        !matches!(self.setting, Circumstance::Brief | Circumstance::Paused)
    }

    fn check_remedies(&self, fault: Fault) -> Result<(), String> {
        let culprits = fault.culprits(self.size);
        ensure(
            culprits.is_empty() || fault == Fault::SlowAsLeader || !self.finding_topics().is_empty(),
            "the fault is not reported",
        )?;
        let sickness = self.sickness();
        let is_shared = fault == Fault::SharedDisk;
        ensure(!is_shared || sickness.slow_disks.len() == self.size as usize, "the shared disk is not reported")?;

        let leader = self.leader().filter(|leader| fault == Fault::SlowDisk(*leader));
        let has_command = |leader| sickness.finding(Topic::Disk(leader)).is_some_and(|sick| sick.held_back.is_some());
        ensure(leader.is_none_or(has_command), "a transfer is held back without a command")?;

        if !self.allows_remedies() || culprits.is_empty() || fault == Fault::SlowAsLeader {
            return Ok(());
        }

        ensure(self.leader().is_some_and(|leader| !culprits.contains(&leader)), "a sick member still leads")?;
        if let [ordinal] = culprits[..] {
            let client = self.client_address(ordinal);
            let state = self.sim.state();
            let route = &state.host.routes[&self.id];
            let gets_clients = route.backends.contains(&client) && !route.avoided.contains(&client);
            return ensure(!gets_clients, "a sick member still gets new clients");
        }
        let state = self.sim.state();
        ensure(
            culprits.iter().all(|one| state.host.cluster_served_by(&self.id, *one, state.now).is_some()),
            "a member stays cut off",
        )
    }

    /// Checks the rules that hold at every moment. `former` is the leader before the last step.
    fn check_invariants(&mut self, former: Option<u32>) -> Result<(), String> {
        let Some(fault) = self.cause else { return Ok(()) };
        let culprits = fault.culprits(self.size);
        let may_act = self.allows_remedies() && !culprits.is_empty();

        let mut named = self.finding_topics().into_iter().flat_map(Topic::members);
        ensure(named.all(|one| culprits.contains(&one)), "a finding names a sound member")?;
        ensure(
            self.setting != Circumstance::Brief || self.finding_topics().is_empty(),
            "a brief fault became a finding",
        )?;
        if matches!(fault, Fault::Client(_)) {
            let findings = self.sickness().findings;
            let is_overload =
                |sick: &Sick| matches!(sick.ailment.topic(), Topic::Stability(_)) && !sick.ailment.is_flapping();
            ensure(findings.iter().all(is_overload), "an overload is taken for another fault")?;
        }

        if let Some(to) = self.leader().filter(|to| former.is_some_and(|former| former != *to))
            && !std::mem::take(&mut self.is_requested)
        {
            ensure(may_act, "the leadership was moved without a reason or at the wrong time")?;
            ensure(fault == Fault::SlowAsLeader || !culprits.contains(&to), "a sick member got the leadership")?;
            ensure(
                self.finding_topics().iter().all(|topic| !topic.members().contains(&to)),
                "the new leader has a finding",
            )?;

            let now = self.sim.state().now;
            let backoff = (2 * MINUTE) << self.transfers.len().saturating_sub(1);
            ensure(
                self.transfers.last().is_none_or(|last| now - last > backoff - SECOND),
                "transfers do not back off",
            )?;
            self.transfers.push(now);
        }

        self.check_processes(fault, may_act)?;
        self.check_route(fault, may_act)
    }

    fn check_processes(&mut self, fault: Fault, may_act: bool) -> Result<(), String> {
        let state = self.sim.state();
        let cluster = &state.host.clusters[&self.id];
        ensure(cluster.removed.is_empty() && cluster.peers.len() == self.size as usize, "a member was replaced")?;

        for (ordinal, member) in state.host.members_of(&self.id) {
            let ProcessState::Running { since, .. } = member.process else { continue };
            if self.started.insert(ordinal, since).is_some_and(|before| before != since) {
                self.restarts += 1;
                let is_slow = fault == Fault::SlowAsLeader || fault == Fault::SlowDisk(ordinal);
                ensure(may_act && is_slow && self.restarts == 1, "a member was restarted in vain")?;
                ensure(
                    since - self.present_at <= METRICS_INTERVAL_MS + 3 * SECOND,
                    "a member was restarted after the fault",
                )?;
            }
        }
        Ok(())
    }

    fn check_route(&self, fault: Fault, may_act: bool) -> Result<(), String> {
        let clients: Vec<SocketAddr> = (0..self.size).map(|ordinal| self.client_address(ordinal)).collect();
        let state = self.sim.state();
        let route = &state.host.routes[&self.id];
        ensure(route.backends.iter().any(|client| !route.avoided.contains(client)), "the endpoint has no member")?;
        let is_overloaded = matches!(fault, Fault::Client(_));
        ensure(
            may_act || is_overloaded || (route.avoided.is_empty() && route.parting.is_empty()),
            "a member is avoided without a reason",
        )?;

        // The connections to a member are closed if it is neither a backend nor parting.
        let is_cut = |client: &&SocketAddr| !route.backends.contains(client) && !route.parting.contains(client);
        let fails_requests = matches!(fault, Fault::Flapping(_) | Fault::Link(..) | Fault::OneWay(..));
        let is_restarted = self.restarts > 0 || state.host.members_of(&self.id).any(|(_, member)| !member.is_running());
        let client = &clients[fault.culprits(self.size).first().copied().unwrap_or_default() as usize];
        ensure(!is_overloaded || !is_cut(&client), "the overloading client is handed to another member")?;
        ensure(
            fails_requests || is_restarted || !clients.iter().any(|client| is_cut(&client)),
            "slowness cut a connection",
        )
    }

    /// Checks that each transfer has an event with evidence, unless a crash lost it, and that a recurring fault causes
    /// few events.
    fn check_events(&self) -> Result<(), String> {
        let all =
            block_on(events::read(self.sim.world().store.as_ref(), &self.id)).map_err(|error| error.to_string())?;
        let of = |kind| all.instance.iter().filter(move |event| event.kind == kind);

        let explained = of(EventKind::LeaderMoved).filter(|event| !event.reason.is_empty()).count() as u64;
        ensure(explained + self.schedule.crashes() >= self.transfers.len() as u64, "a transfer has no event")?;
        ensure(
            of(EventKind::MemberDown).count() as u64 <= 4 * (1 + self.schedule.crashes()),
            "repeated events do not fold",
        )?;

        let periods: Vec<_> = of(EventKind::HighLatency).collect();
        let is_slow = matches!(self.cause, Some(Fault::SharedDisk | Fault::SlowMajority | Fault::SlowDisk(_)));
        let is_one = matches!(periods[..], [period] if period.since.is_some() && !period.reason.is_empty());
        ensure(
            !is_slow || self.setting == Circumstance::Brief || is_one,
            "high latency is not one event with a start and an end",
        )
    }

    fn request(&mut self, change: &Change) -> Result<(), String> {
        block_on(self.sim.client().change(&self.id, change)).map(drop).map_err(|error| error.to_string())
    }

    /// Waits until the instance is as desired, and nothing is recorded against its members.
    fn settle(&mut self) -> Result<(), String> {
        let deadline = self.sim.state().now + 5 * MINUTE;
        loop {
            self.wait(SECOND)?;
            let unsettled = self.sim.state().unsettled_reason(&self.id);
            let sickness = self.sickness();
            if unsettled.is_none()
                && sickness.findings.is_empty()
                && sickness.slow_disks.is_empty()
                && sickness.slow_period.is_none()
            {
                return Ok(());
            }
            ensure(
                self.sim.state().now < deadline,
                &format!("the instance does not settle: {unsettled:?}, {sickness:?}"),
            )?;
        }
    }

    fn wait(&mut self, millis: i64) -> Result<(), String> {
        let until = self.sim.state().now + millis;
        while self.sim.state().now < until {
            let leader = self.leader();
            self.round.leader = leader;
            self.apply_fault();
            self.schedule.step();

            if let Some(violation) = self.sim.violations().into_iter().next() {
                return Err(violation);
            }
            self.check_invariants(leader)?;
        }
        Ok(())
    }

    fn apply_fault(&mut self) {
        let mut guard = self.sim.state();
        let state = &mut *guard;
        let now = state.now;

        let cut = self.round.fault.and_then(|fault| fault.cut_off_member(self.round.leader, now));
        let inspection = self.round.fault.map(|fault| fault.inspection(self.size as usize - 1, self.is_busy));
        if self.round.fault.is_some() {
            self.present_at = now;
        }

        let mut has_changed = false;
        for (ordinal, member) in state.host.members_of_mut(&self.id) {
            let until = if cut == Some(ordinal) { i64::MAX } else { 0 };
            has_changed |= std::mem::replace(&mut member.cut_until, until) != until;
            // The measurement follows the failed health check, by which time the fault may be over.
            if cut == Some(ordinal) {
                member.inspection.clone_from(&inspection);
            }
        }
        if has_changed {
            state.host.invalidate_observation(&self.id);
            state.host.quiet_until = 0;
        }

        if now >= self.next_round {
            self.next_round = now + METRICS_INTERVAL_MS;
            self.round.number += 1;
            self.metrics.collect(state, &self.id, self.round);
        }
    }

    fn leader(&self) -> Option<u32> {
        leader(&self.sim.state(), &self.id)
    }

    fn client_address(&self, ordinal: u32) -> SocketAddr {
        self.sim.state().audit.status[&self.id].members[ordinal as usize].client
    }

    fn sickness(&self) -> Sickness {
        self.sim.state().audit.status.get(&self.id).map_or_default(|status| Sickness::clone(&status.sickness))
    }

    fn finding_topics(&self) -> Vec<Topic> {
        let state = self.sim.state();
        state.audit.status[&self.id].sickness.findings.iter().map(|sick| sick.ailment.topic()).collect()
    }
}

fn leader(state: &State, id: &InstanceId) -> Option<u32> {
    let leader = state.host.clusters.get(id)?.leader?;
    state
        .host
        .members_of(id)
        .find(|(_, member)| member.data.is_some_and(|data| data.id == leader))
        .map(|(ordinal, _)| ordinal)
}

fn ensure(holds: bool, violation: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(violation.to_owned()) }
}
