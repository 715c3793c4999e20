//! Tracks members' exits and failed starts, which determine the backoff before the next start.

use std::collections::BTreeMap;

use cetcd_core::{
    Status,
    desired::instance::RunConfig,
    effects::action::Action,
    observed::{Observed, ObservedMember, Process},
    recorded::status::MemberRecord,
};
use jiff::Timestamp;

/// A member's last exit or failed start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastExit {
    /// The time of the exit or failure.
    pub at: Timestamp,
    /// The number of consecutive quick exits or failed starts.
    pub times: u32,
}

impl LastExit {
    /// The last exit of a process. Its quick exits do not count if `run` differs from `started_with`, so a change of
    /// the version or a setting resets the backoff.
    pub fn from_process(process: Process, run: &RunConfig, started_with: Option<&str>) -> Option<Self> {
        let Process::Exited { at, quick_exits } = process else { return None };
        let is_other = started_with.is_some_and(|line| !run.is_described_by(line));
        Some(Self { at, times: if is_other { 0 } else { quick_exits } })
    }
}

/// The members whose last start failed before a process existed, which no observation can show.
///
/// This is kept only in memory. A restart of the control plane costs one more attempt for each member.
#[derive(Debug, Clone, Default)]
pub struct FailedStarts(BTreeMap<u32, FailedStart>);

#[derive(Debug, Clone)]
struct FailedStart {
    end: LastExit,
    /// The configuration of the failed start. The backoff is reset when it changes.
    line: Option<String>,
}

fn run_config_line(status: &Status, ordinal: u32) -> Option<String> {
    status.member(ordinal).map(|record| record.run.config_line())
}

impl FailedStarts {
    /// Records the result of an action. If a start of several members fails, all count as failed until the next
    /// observation shows which ones run.
    pub fn record_result(&mut self, action: &Action, succeeded: bool, status: &Status, now: Timestamp) {
        let ordinals = match action {
            Action::Bootstrap { ordinals } | Action::RestartMembers { ordinals } => ordinals.as_slice(),
            Action::JoinMember { ordinal } | Action::ForceNewCluster { ordinal } => std::slice::from_ref(ordinal),
            _ => return,
        };
        for ordinal in ordinals {
            if succeeded {
                self.0.remove(ordinal);
            } else {
                let times = self.0.get(ordinal).map_or(0, |failed| failed.end.times).saturating_add(1);
                self.0.insert(
                    *ordinal,
                    FailedStart { end: LastExit { at: now, times }, line: run_config_line(status, *ordinal) },
                );
            }
        }
    }

    /// Forgets the members that run, and those whose configuration has changed.
    pub fn forget_resolved(&mut self, status: &Status, observed: &Observed) {
        self.0.retain(|ordinal, failed| {
            let runs = observed.member(*ordinal).is_none_or(|member| member.process == Process::Running);
            !runs && failed.line == run_config_line(status, *ordinal)
        });
    }

    /// Whether the member's last start failed.
    pub fn has_failed(&self, ordinal: u32) -> bool {
        self.0.contains_key(&ordinal)
    }

    /// Whether any member is waiting for a retry.
    pub fn has_pending_retry(&self) -> bool {
        !self.0.is_empty()
    }

    /// The member's last exit or failed start. `None` if it runs or was never started.
    pub fn last_exit(&self, record: &MemberRecord, member: &ObservedMember) -> Option<LastExit> {
        let ended = LastExit::from_process(member.process, &record.run, member.started_with.as_deref());
        let failed =
            self.0.get(&record.ordinal).filter(|_| member.process != Process::Running).map(|failed| failed.end);
        match (ended, failed) {
            (Some(ended), Some(failed)) if ended.at <= failed.at => {
                Some(LastExit { at: failed.at, times: failed.times.max(ended.times) })
            }
            (Some(ended), _) => Some(ended),
            (None, failed) => failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{self, at};

    fn restart(failed: &mut FailedStarts, succeeded: bool, second: i64) {
        failed.record_result(&Action::RestartMembers { ordinals: vec![0] }, succeeded, &testing::status(1), at(second));
    }

    /// When the only member last exited, and how many times in a row.
    fn last(failed: &FailedStarts, process: Process) -> Option<(i64, u32)> {
        let end = failed.last_exit(&testing::member(0), &testing::observed_member(0, process))?;
        Some((end.at.as_second(), end.times))
    }

    #[test]
    fn starts_that_fail_one_after_the_other_count_like_ends() {
        let mut failed = FailedStarts::default();
        (1..=3).for_each(|second| restart(&mut failed, false, second));
        assert_eq!(last(&failed, Process::Absent), Some((3, 3)));
        assert_eq!(last(&failed, Process::Exited { at: at(2), quick_exits: 5 }), Some((3, 5)));
    }

    #[test]
    fn a_later_end_of_the_process_counts_as_it_was_observed() {
        let mut failed = FailedStarts::default();
        restart(&mut failed, false, 1);
        assert_eq!(last(&failed, Process::Exited { at: at(9), quick_exits: 0 }), Some((9, 0)));
    }

    #[test]
    fn a_start_that_succeeded_ends_the_count() {
        let mut failed = FailedStarts::default();
        restart(&mut failed, false, 1);
        restart(&mut failed, true, 2);
        assert!(!failed.has_pending_retry() && last(&failed, Process::Absent).is_none());
    }

    #[test]
    fn a_member_that_runs_or_is_started_with_something_else_is_forgotten() {
        let (status, mut changed) = (testing::status(1), testing::status(1));
        changed.members[0].run.quota_bytes += 1;
        for (status, process) in [(&status, Process::Running), (&changed, Process::Absent)] {
            let mut failed = FailedStarts::default();
            restart(&mut failed, false, 1);
            let members = vec![testing::observed_member(0, process)];
            failed.forget_resolved(status, &Observed { members, ..Observed::default() });
            assert!(!failed.has_pending_retry());
        }
    }

    #[test]
    fn quick_ends_count_only_for_what_the_process_was_started_with() {
        let (run, ended) = (testing::member(0).run, Process::Exited { at: at(1), quick_exits: 5 });
        for same in [None, Some(run.config_line()), Some(run.forced_config_line())] {
            assert_eq!(LastExit::from_process(ended, &run, same.as_deref()), Some(LastExit { at: at(1), times: 5 }));
        }
        assert_eq!(
            LastExit::from_process(ended, &run, Some("the version before")),
            Some(LastExit { at: at(1), times: 0 })
        );
    }
}
