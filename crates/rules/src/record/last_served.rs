//! Tracks when each member was last seen to serve.
//!
//! A member that served a linearizable read has every write that was acknowledged before that read. It knows that those
//! are committed only while its process runs, because etcd persists the commit index only with the next entry or at a
//! graceful stop. So the time is discarded when the process exits.
//!
//! The time is kept in memory, and stored once the member no longer serves. Storing it at each observation would cost a
//! write every two seconds. A restart of the control plane loses the unstored times, and the stored ones remain true.

use std::collections::BTreeMap;

use cetcd_core::{
    observed::{Observed, ObservedMember, Process},
    recorded::status::MemberRecord,
};
use jiff::Timestamp;

/// The time of each member's last successful health check, by ordinal.
#[derive(Debug, Default)]
pub struct LastServed(BTreeMap<u32, Timestamp>);

impl LastServed {
    /// Takes in an observation that began at `began`.
    pub fn add_observation(&mut self, observed: &Observed, began: Timestamp) {
        for member in &observed.members {
            // A member that lost its data is replaced by an empty one with the same ordinal.
            if !runs_with_data(member) {
                self.0.remove(&member.ordinal);
            } else if serves(member) {
                self.0.insert(member.ordinal, began);
            }
        }
    }

    /// Updates `record`, if the change is worth a write to the store.
    pub fn update_record(&self, record: &mut MemberRecord, member: &ObservedMember) {
        if !runs_with_data(member) {
            record.served_at = None;
        } else if !serves(member) || record.served_at.is_none() {
            record.served_at = record.served_at.max(self.0.get(&record.ordinal).copied());
        }
    }
}

fn runs_with_data(member: &ObservedMember) -> bool {
    !member.data.is_absent() && member.process == Process::Running
}

fn serves(member: &ObservedMember) -> bool {
    member.is_refusing_voter() || member.serving().is_some_and(|serving| !serving.learner)
}

#[cfg(test)]
mod tests {
    use cetcd_core::{
        base::presence::Presence,
        observed::{Health, Serving},
    };

    use super::*;
    use crate::testing::{self, at};

    fn member(data: bool, serves: bool) -> ObservedMember {
        let serving = Serving {
            cluster_id: 1,
            member_id: 1,
            leader: false,
            learner: false,
            version: String::new(),
            database_bytes: 0,
            database_bytes_in_use: 0,
            revision: 1,
            downgrade: cetcd_core::recorded::downgrade::DowngradeReadiness::default(),
        };
        ObservedMember {
            process: Process::Running,
            footprint: true,
            data: Presence::from_bool(data),
            health: if serves { Health::Serving(serving) } else { Health::NotAsked },
            ..ObservedMember::absent(0)
        }
    }

    /// The recorded time after each of `observations`, which are a second apart.
    fn recorded(observations: &[ObservedMember]) -> Vec<Option<i64>> {
        let (mut served, mut on_record) = (LastServed::default(), testing::member(0));
        let mut found = Vec::new();
        for (second, observation) in (1..).zip(observations) {
            served.add_observation(&Observed { members: vec![observation.clone()], ..Observed::default() }, at(second));
            served.update_record(&mut on_record, observation);
            found.push(on_record.served_at.map(Timestamp::as_second));
        }
        found
    }

    #[test]
    fn the_last_time_is_written_once_a_member_serves_no_longer() {
        let observations = [member(true, true), member(true, true), member(true, true), member(true, false)];
        assert_eq!(recorded(&observations), [Some(1), Some(1), Some(1), Some(3)]);
    }

    #[test]
    fn one_whose_process_ended_vouches_for_nothing_though_it_comes_back() {
        let ended = ObservedMember { process: Process::Exited { at: at(9), quick_exits: 0 }, ..member(true, false) };
        let observations = [member(true, true), member(true, true), ended, member(true, false)];
        assert_eq!(recorded(&observations), [Some(1), Some(1), None, None]);
    }

    #[test]
    fn one_that_lost_its_data_vouches_for_nothing() {
        let observations = [member(true, true), member(false, false), member(true, false)];
        assert_eq!(recorded(&observations), [Some(1), None, None]);
    }
}
