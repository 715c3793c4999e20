//! Simulates retention and expiry with a clock that jumps both ways.

use cetcd_core::{
    base::running_time::{Now, RunningTime},
    desired::policy::Policy,
    recorded::backup::{
        Snapshot,
        testing::{policy, stored_snapshot, with_position},
    },
};
use jiff::SignedDuration;
use proptest::prelude::*;

use super::plan::{Next, Observation, next_step};
use crate::testing::at;

const DAY: i64 = 24 * 3600;
const WEEK: i64 = 7 * DAY;
const START: i64 = 1000 * DAY;

#[derive(Debug, Clone, Copy)]
enum Step {
    Run(i64),
    SetClock(i64),
    /// A scheduled snapshot with this many keys.
    Take(u64),
    /// A deletion with its final snapshot. `true` stores the expiry as 0.8.0 does, without a running time.
    Delete(bool),
}

#[derive(Default)]
struct Service {
    clock_error: i64,
    running: i64,
    is_deleted: bool,
    snapshots: Vec<Snapshot>,
    /// For each snapshot that was ever taken: the running time before which it must not go.
    promised: Vec<i64>,
}

impl Service {
    fn now(&self) -> Now {
        Now { clock: at(START + self.running + self.clock_error), running: RunningTime(self.running.unsigned_abs()) }
    }

    fn new_snapshot(&mut self, policy: &str, kept_for: i64) -> Snapshot {
        let number = i64::try_from(self.promised.len()).expect("a few snapshots");
        self.promised.push(self.running + kept_for);
        let stored = with_position(stored_snapshot(policy, self.now().clock.as_second()), 1, number + 1);
        Snapshot { name: number.to_string(), object: number.to_string(), ..stored }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Run(seconds) => self.running += seconds,
            Step::SetClock(error) => self.clock_error = error,
            Step::Take(_) | Step::Delete(_) if self.is_deleted => {}
            Step::Take(keys) => {
                if self.snapshots.last().and_then(|last| last.live_keys).is_some_and(|before| before > 2 * keys) {
                    *self.promised.last_mut().expect("that snapshot") += WEEK;
                }
                let taken = self.new_snapshot("p", 0);
                self.snapshots.push(Snapshot { live_keys: Some(keys), ..taken });
            }
            Step::Delete(is_earlier_release) => {
                let expiry = self.now().expiry_after(SignedDuration::from_secs(WEEK));
                let last = self.new_snapshot("final", WEEK).with_expiry(Some(expiry));
                self.snapshots
                    .push(Snapshot { running_expiry: expiry.running.filter(|_| !is_earlier_release), ..last });
                self.is_deleted = true;
            }
        }
    }

    /// Carries out the planner's steps, and checks each deletion.
    fn settle(&mut self) {
        let policies = [Policy { test_every: 0, last_slot: Some(at(100 * START)), ..policy("p", 3600, 2) }];
        while let Some(newest) = self.snapshots.last().cloned() {
            let observation = Observation {
                instance: &newest.instance,
                born: at(0),
                ready: !self.is_deleted,
                hibernating: true,
                holds_retention: false,
                unconfirmed: &[],
                has_kept_archive: false,
                running_time: self.now().running,
                final_retention: SignedDuration::from_secs(WEEK),
                policies: &policies,
                snapshots: &self.snapshots,
                before_change: "",
            };
            match next_step(&observation, self.now().clock) {
                Next::Collect { name } | Next::Expire { name } => {
                    let promised = self.promised[name.parse::<usize>().expect("a number")];
                    assert!(self.running >= promised, "{name} goes early");
                    assert!(name != newest.name || self.snapshots.len() == 1, "the newest goes before older ones");
                    self.snapshots.retain(|one| one.name != name);
                }
                Next::RecordKeyDrop { name } => self.named(&name).precedes_key_drop = true,
                Next::RecordRunningExpiry { name, until } => self.named(&name).running_expiry = Some(until),
                _ => return,
            }
        }
    }

    fn named(&mut self, name: &str) -> &mut Snapshot {
        self.snapshots.iter_mut().find(|one| one.name == name).expect("the planner names a snapshot")
    }
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..3 * DAY).prop_map(Step::Run),
        4 => (-400 * DAY..400 * DAY).prop_map(Step::SetClock),
        6 => (0..50_u64).prop_map(Step::Take),
        1 => any::<bool>().prop_map(Step::Delete),
    ]
}

proptest! {
    #[test]
    fn wrong_clock_deletes_nothing_early_and_keeps_nothing_for_ever(steps in prop::collection::vec(any_step(), 1..40)) {
        let mut service = Service::default();
        for step in steps.into_iter().chain([Step::SetClock(0), Step::Run(500 * DAY)]) {
            service.take(step);
            service.settle();
        }

        let is_due = if service.is_deleted { service.promised.len() == 1 } else { service.promised.len() > 3 };
        prop_assert!(!is_due || service.snapshots.len() < service.promised.len());
    }
}
