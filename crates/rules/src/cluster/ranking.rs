//! Orders the members from best to worst. The same order chooses a new leader, the members to keep, and the member for
//! a large read.
//!
//! Each use applies its own constraints first, such as the subnets that must be filled.

use cetcd_core::{
    Status,
    observed::{Observed, Serving},
};

use crate::cluster::{divergence::Differences, sickness};

/// A member's place in the order. The best member has the lowest rank.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Rank {
    /// Whether another member has writes that this one lacks.
    pub lacks_writes: bool,
    /// Its recorded problems.
    pub soundness: MemberCondition,
}

/// The recorded problems of a member, from none to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum MemberCondition {
    /// Nothing is recorded against it.
    #[default]
    Sound,
    /// Its disk is slow, but not far slower than those of a majority.
    Slow,
    /// It is recorded as a sick member.
    Sick,
}

/// A member that a snapshot, a base or a hash could be read from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadSource {
    /// Its ID in the cluster.
    pub id: u64,
    /// Whether it leads.
    pub leads: bool,
    /// Whether it has applied much less of the log than another member.
    pub lags: bool,
}

/// Ranks the members of one cluster.
#[derive(Debug)]
pub struct Ranking<'a> {
    status: &'a Status,
    differences: Differences,
}

impl<'a> Ranking<'a> {
    /// The ranking by the record and an observation.
    pub fn from_observation(status: &'a Status, observed: &Observed) -> Self {
        Self { status, differences: Differences::from_observation(status, observed) }
    }

    /// The ranking by the record alone.
    pub fn from_status(status: &'a Status) -> Self {
        Self::from_observation(status, &Observed::default())
    }

    /// The rank of the hosted or attached member with this ordinal.
    pub fn rank(&self, ordinal: u32) -> Rank {
        let identity = self.status.member(ordinal).and_then(|record| record.identity);
        let lacks_writes = identity.is_some_and(|known| self.differences.is_behind(known.member_id));

        let soundness = if !sickness::has_no_findings(self.status, ordinal) {
            MemberCondition::Sick
        } else if self.status.sickness.slow_disks.iter().any(|disk| disk.ordinal == ordinal) {
            MemberCondition::Slow
        } else {
            MemberCondition::Sound
        };
        Rank { lacks_writes, soundness }
    }

    /// The key that sorts the best source first. Among equals, the leader is last, because a large read slows a member down.
    pub fn source_sort_key(&self, source: ReadSource) -> impl Ord + use<> {
        let rank = self.ordinal_of(source.id).map_or_default(|ordinal| self.rank(ordinal));
        (rank.lacks_writes, source.lags, rank.soundness, source.leads)
    }

    fn ordinal_of(&self, id: u64) -> Option<u32> {
        let mut hosted = self.status.members.iter();
        let hosted = hosted.find(|record| record.identity.is_some_and(|known| known.member_id == id));
        let attached = self.status.external_members().iter().find(|member| member.id == id);
        hosted.map(|record| record.ordinal).or(attached.map(|member| member.ordinal))
    }
}

impl From<&Serving> for ReadSource {
    /// A member that has just served a linearizable read does not lag.
    fn from(serving: &Serving) -> Self {
        Self { id: serving.member_id, leads: serving.leader, lags: false }
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::recorded::{
        divergence::Difference,
        membership::Identity,
        sickness::{Ailment, Sick},
    };

    use super::*;
    use crate::{plan::tests::healing::well, testing::at};

    #[test]
    fn source_has_all_writes_then_is_current_then_sound_then_a_follower() {
        let (_, mut status, _) = well(5);
        for record in &mut status.members {
            let cluster_id = status.cluster_id.expect("a cluster");
            record.identity = Some(Identity { cluster_id, member_id: record.ordinal.into(), learner: false });
        }
        status.differences = vec![Difference { behind: 0, ahead: 4 }];
        let ailment = Ailment::SlowDisk { ordinal: 2, millis: 200, peer_millis: 5, directory: None };
        status.sickness.findings = vec![Sick::new(ailment, at(0))];

        let ranking = Ranking::from_status(&status);
        let mut ids = [0, 1, 2, 3, 4];
        ids.sort_by_key(|&id| ranking.source_sort_key(ReadSource { id, leads: id == 3, lags: id == 1 }));
        assert_eq!(ids, [4, 3, 2, 1, 0]);
    }
}
