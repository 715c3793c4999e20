//! The inputs of a planner decision, and the queries that most rules share.

use cetcd_core::{
    Instance, Status,
    base::quorum::quorum,
    desired::{
        instance::RunConfig,
        operation::{Operation, OperationKind, Pause},
    },
    effects::action::Action,
    observed::{Observed, ObservedMember, Peer},
    recorded::{membership::Identity, status::MemberRecord},
    report::reason::{Fact, Reason},
};
use jiff::Timestamp;

use crate::cluster::{
    health::why_down,
    membership,
    policies::Policies,
    ranking::Ranking,
    starts::{FailedStarts, LastExit},
};

/// The inputs of a decision.
#[derive(Debug, Clone, Copy)]
pub struct Inputs<'a> {
    /// The desired state.
    pub instance: &'a Instance,
    /// The recorded status.
    pub status: &'a Status,
    /// The latest observation.
    pub observed: &'a Observed,
    /// The service-wide settings for automatic actions.
    pub policies: &'a Policies,
    /// Members that could not be started.
    pub failed_starts: &'a FailedStarts,
    /// Whether members that an earlier release started may be restarted now. That happens in the maintenance window,
    /// for a limited number of instances at a time.
    pub may_refresh: bool,
    /// The time.
    pub now: Timestamp,
}

impl<'a> Inputs<'a> {
    /// The recorded cluster ID, or 0 before there is one. No rule that uses it runs before then.
    pub(crate) fn cluster_id(&self) -> u64 {
        self.status.cluster_id.unwrap_or_default()
    }

    /// Whether the maintenance window is open.
    pub fn in_maintenance_window(&self) -> bool {
        self.policies.in_maintenance_window(&self.instance.spec, self.now)
    }

    /// The active pause. Only the owner can end it.
    pub fn pause(&self) -> Option<&'a Pause> {
        self.instance.spec.meta.pause.as_ref()
    }

    /// Whether this operation was requested for the member and is still pending.
    pub(crate) fn is_requested(&self, kind: OperationKind, ordinal: u32) -> bool {
        let operation = Operation::in_progress(self.instance, self.status);
        operation.is_some_and(|operation| operation.kind == kind && operation.is_pending_for(self.status, ordinal))
    }

    /// When the prepaid period expired, if clients are refused for that reason.
    pub fn isolated_since(&self) -> Option<Timestamp> {
        let lease = self.instance.spec.meta.charge.paid_period(self.instance.created_at, self.now)?;
        (self.policies.isolate_expired && lease.ends <= self.now).then_some(lease.ends)
    }

    /// Whether the members' disk is nearly full.
    pub fn is_disk_low(&self) -> bool {
        self.observed.quarantine.room.is_some_and(|room| self.policies.low_disk.is_low(room))
    }

    /// The recorded members, each with its observation. A member that was never started has none.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&'a MemberRecord, Option<&'a ObservedMember>)> + use<'a> {
        let observed = self.observed;
        self.status.members.iter().map(move |record| (record, observed.member(record.ordinal)))
    }

    /// The recorded members that have an observation.
    pub(crate) fn observed_members(&self) -> impl Iterator<Item = (&'a MemberRecord, &'a ObservedMember)> + use<'a> {
        self.members().filter_map(|(record, member)| Some((record, member?)))
    }

    /// The desired configuration of every member.
    pub(crate) fn run_config(&self) -> RunConfig {
        self.status.run_config(&self.instance.spec)
    }

    /// The member's entry in the cluster's member list.
    pub(crate) fn peer(&self, record: &MemberRecord) -> Option<&'a Peer> {
        membership::member_list_entry(self.status, self.observed, record)
    }

    /// The cluster and member IDs of the member's data, if they are known.
    pub(crate) fn identity(&self, record: &MemberRecord) -> Option<Identity> {
        membership::identity(self.status, self.observed, record)
    }

    /// The number of voters in the member list, or 0 if the list is unknown.
    pub(crate) fn voters(&self) -> usize {
        self.observed.membership.as_ref().map_or(0, |peers| peers.iter().filter(|peer| !peer.learner).count())
    }

    /// The recorded members that serve as voters of this cluster, by ordinal. A member whose promotion is unconfirmed
    /// is left out, because it may not count towards the quorum.
    pub(crate) fn serving_voters(&self) -> Vec<(&'a MemberRecord, &'a ObservedMember)> {
        let cluster_id = self.cluster_id();
        let votes = |record: &MemberRecord| !membership::may_be_learner(record, cluster_id);
        self.observed_members().filter(|(record, member)| serves(member, cluster_id) && votes(record)).collect()
    }

    /// The [serving](Self::serving_voters) members whose pods are not terminating. Only they count when another member
    /// is to stop.
    pub(crate) fn non_terminating_voters(&self) -> Vec<(&'a MemberRecord, &'a ObservedMember)> {
        self.serving_voters().into_iter().filter(|(_, member)| !member.is_terminating()).collect()
    }

    /// Whether the member's certificates and binaries are there.
    pub(crate) fn can_start(&self, record: &MemberRecord) -> bool {
        self.observed.credentials && self.has_binaries(record)
    }

    /// Whether the member's version of etcd is installed.
    pub(crate) fn has_binaries(&self, record: &MemberRecord) -> bool {
        let is_wanted = record.run.version == *self.status.version(&self.instance.spec);
        let is_missing = self.observed.missing_versions.contains(&record.run.version);
        (self.observed.installed || !is_wanted) && !is_missing
    }

    /// The member that is being defragmented, with or without a job.
    pub(crate) fn defragmenting_member(&self) -> Option<u32> {
        let recorded = self.status.defragmenting.filter(|running| running.may_still_run(self.observed, self.now));
        self.observed.defragmenting_member().or(recorded.map(|running| running.ordinal))
    }

    /// When the member last exited or failed to start, and how many times in a row.
    pub(crate) fn last_exit(&self, record: &MemberRecord, member: &ObservedMember) -> Option<LastExit> {
        self.failed_starts.last_exit(record, member)
    }

    /// Whether the cluster keeps its quorum if one more serving voter stops. Also true for a single member, which
    /// cannot be changed without an interruption.
    pub(crate) fn can_spare_voter(&self) -> bool {
        let serving = self.non_terminating_voters().len();
        (self.voters() == 1 && serving == 1) || serving > quorum(self.voters())
    }

    /// The order of the members from best to worst.
    pub(crate) fn ranking(&self) -> Ranking<'a> {
        Ranking::from_observation(self.status, self.observed)
    }

    /// Returns the action that transfers the leadership from `ordinal` to the best other serving member. Members that
    /// `fit` accepts are preferred.
    pub(crate) fn leadership_transfer(&self, ordinal: u32, fit: impl Fn(&MemberRecord) -> bool) -> Option<Action> {
        let ranking = self.ranking();
        let others = self.non_terminating_voters().into_iter().filter(|(record, _)| record.ordinal != ordinal);
        let (record, member) = others.min_by_key(|(record, _)| (!fit(record), ranking.rank(record.ordinal)))?;
        Some(Action::MoveLeader { from: ordinal, to: record.ordinal, id: member.serving()?.member_id })
    }

    /// Why those members do not serve.
    pub(crate) fn why_down(&self, ordinals: &[u32]) -> Reason {
        let why = |ordinal: &u32| match self.observed.member(*ordinal) {
            Some(member) => why_down(self.status, member, self.cluster_id()),
            None => Fact::NoProcess { ordinal: *ordinal }.into(),
        };
        ordinals.iter().flat_map(|ordinal| why(ordinal).into_facts()).collect()
    }
}

/// Whether a member serves its clients as a voter, even if it refuses cetcd's login. A step that sends it a request, or
/// that stops another member, needs [`serves`].
pub fn serves_clients(member: &ObservedMember, cluster_id: u64) -> bool {
    serves(member, cluster_id) || member.is_refusing_voter()
}

/// Whether a member serves as a voter of the cluster `cluster_id`.
pub fn serves(member: &ObservedMember, cluster_id: u64) -> bool {
    member.serving().is_some_and(|s| s.cluster_id == cluster_id && !s.learner)
}
