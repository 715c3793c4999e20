//! Crosses the long operations: during each step of one, the owner requests another.
//!
//! The owner has taken a snapshot, and has since written keys, turned authentication on, deleted the etcd user
//! `dismissed` and added `hired`. The second request is refused, or waits, or both operations end right:
//!
//! - Every acknowledged write is served, or a restore of "latest" brings it back after a deletion. Only a finished
//!   restore in place and a quorum loss give writes up.
//! - No snapshot has the data of a half-finished restore.
//! - No cluster serves `dismissed`, or serves without authentication.
//! - A task that succeeds has its result, and every task ends.
//! - A planned operation replaces no member.
//! - A refusal changes nothing. No restore, recovery or deletion is refused because of an open task.
//!
//! A [`Case`] names its step by the reconciler's action, so it keeps its meaning when the random draws change.

mod checks;
pub(crate) mod model;
mod scenario;

use std::{collections::BTreeMap, fmt, str::FromStr};

use self::scenario::Scenario;
use crate::{FailureMode, FailureRates, Rng};

/// How often each ending was reached.
pub type Counts = BTreeMap<&'static str, u64>;

/// The step right after the first request, before the reconciler has acted on it.
const ACCEPTED: &str = "Accepted";

/// A long operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Restores the owner's snapshot in place.
    Restore,
    /// The same, without a safety backup.
    RestoreWithoutBackup,
    /// Restores "latest" into a new instance.
    Copy,
    /// Two of three members lose their data, and the owner asks for a forced recovery.
    Recover,
    /// Deletes the instance, and keeps its data.
    Delete,
    /// Finishes a migration that is ready.
    FinishMigration,
    /// Upgrades etcd.
    Upgrade,
    /// Hibernates the instance.
    Hibernate,
    /// Wakes the instance.
    Wake,
    /// Rotates the CA.
    Rotate,
    /// Takes a snapshot.
    BackUp,
}

impl Operation {
    /// Every operation.
    pub const ALL: [Self; 11] = [
        Self::Restore,
        Self::RestoreWithoutBackup,
        Self::Copy,
        Self::Recover,
        Self::Delete,
        Self::FinishMigration,
        Self::Upgrade,
        Self::Hibernate,
        Self::Wake,
        Self::Rotate,
        Self::BackUp,
    ];

    /// Its name in the text of a case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Restore => "restore",
            Self::RestoreWithoutBackup => "restore-without-backup",
            Self::Copy => "copy",
            Self::Recover => "recover",
            Self::Delete => "delete",
            Self::FinishMigration => "finish-migration",
            Self::Upgrade => "upgrade",
            Self::Hibernate => "hibernate",
            Self::Wake => "wake",
            Self::Rotate => "rotate",
            Self::BackUp => "back-up",
        }
    }

    /// The sizes of the clusters on which the operation can begin. A single member has no survivor to recover from.
    pub fn sizes(self) -> &'static [u8] {
        if self == Self::Recover { &[3] } else { &[1, 3] }
    }

    fn replaces_data(self) -> bool {
        matches!(self, Self::Restore | Self::RestoreWithoutBackup)
    }
}

/// One cell of the table. Its text is `SIZE FIRST STEP SECOND`, as in `3 restore LatchRestored delete`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Case {
    /// The number of members.
    pub size: u8,
    /// The operation that is under way.
    pub first: Operation,
    /// The reconciler's action that the second request follows. `RollMember#2` is the second action of that name.
    pub step: String,
    /// The operation that is requested then.
    pub second: Operation,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {} {}", self.size, self.first.name(), self.step, self.second.name())
    }
}

impl FromStr for Case {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let operation = |name: &str| {
            let found = Operation::ALL.into_iter().find(|operation| operation.name() == name);
            found.ok_or_else(|| format!("`{name}` is not one of {}", Operation::ALL.map(Operation::name).join(", ")))
        };
        let words: Vec<&str> = text.split_whitespace().collect();
        let [size @ ("1" | "3"), first, step, second] = words[..] else {
            return Err(format!("`{text}` is not like `3 restore LatchRestored delete`, with 1 or 3 members"));
        };

        let size = if size == "1" { 1 } else { 3 };
        Ok(Self { size, first: operation(first)?, step: step.to_owned(), second: operation(second)? })
    }
}

impl Case {
    /// Runs the case without injected failures. Also returns the trace.
    pub fn run(&self, counts: &mut Counts) -> (Result<(), String>, Vec<String>) {
        match Scenario::prepare(0, self.size, self.first, true) {
            Ok(prepared) => {
                let mut scenario = prepared.fork(scripted());
                let outcome = scenario.cross(self, counts).map_err(|violation| self.describe_failure(&violation));
                (outcome, scenario.sim.trace_lines())
            }
            Err(violation) => (Err(self.describe_failure(&violation)), Vec::new()),
        }
    }

    fn describe_failure(&self, violation: &str) -> String {
        format!("cetcd-sim --crossing '{self}': {violation}")
    }
}

/// In this mode, a reconciliation is never interrupted, and no effect fails.
fn scripted() -> FailureMode {
    FailureMode::Script(BTreeMap::new())
}

/// Deletes an instance during a restore that cannot finish, and runs the restore that `cetcd delete` prints.
pub fn delete_during_stuck_restore(size: u8) -> Result<(), String> {
    Scenario::prepare(0, size, Operation::Restore, false)?.delete_during_stuck_restore()
}

/// Requests each operation during each step of `first`. Returns the failures.
pub fn walk(size: u8, first: Operation, counts: &mut Counts) -> Vec<String> {
    let begun = Scenario::prepare(0, size, first, false)
        .and_then(|prepared| Ok((prepared.fork(scripted()).list_steps(first)?, prepared)));
    let (steps, prepared) = match begun {
        Ok(begun) => begun,
        Err(violation) => return vec![format!("{} alone on {size} members: {violation}", first.name())],
    };

    let mut failures = Vec::new();
    for step in steps {
        for second in Operation::ALL {
            let case = Case { size, first, step: step.clone(), second };
            let outcome = prepared.fork(scripted()).cross(&case, counts);
            failures.extend(outcome.err().map(|violation| case.describe_failure(&violation)));
        }
    }
    failures
}

/// Runs one random cell. Its tasks interleave at every effect, and with every other seed, effects fail and the control
/// plane crashes after the second request.
pub fn run(seed: u64, counts: &mut Counts) -> Result<(), String> {
    let mut rng = Rng::new(seed);
    let first = rng.pick(&Operation::ALL).unwrap_or(Operation::Restore);
    let second = rng.pick(&Operation::ALL).unwrap_or(Operation::Delete);
    let size = rng.pick(first.sizes()).unwrap_or(3);
    let alone = |violation| format!("crossing seed {seed}: {} alone on {size} members: {violation}", first.name());

    let prepared = Scenario::prepare(seed, size, first, false).map_err(alone)?;
    let steps = prepared.fork(FailureMode::Calm).list_steps(first).map_err(alone)?;
    let case = Case { size, first, step: rng.pick(&steps).unwrap_or_default(), second };

    let mut scenario = prepared.fork(FailureMode::Calm);
    scenario.storm = (seed % 2 == 1).then_some(FailureRates { fail: 4, crash: 2, conflict: 4 });
    let outcome = scenario.cross(&case, counts);
    outcome.map_err(|violation| format!("crossing seed {seed}, like {}", case.describe_failure(&violation)))
}
