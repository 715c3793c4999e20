//! The table of causes. Each cause outranks those below it. As the only exception, the advice to delete the instance
//! also outranks an isolation or a pause.
//!
//! `docs/causes.md` is generated from this table, and `docs/adding-a-cause.md` shows how to extend it.

mod find;
#[cfg(test)]
mod tests;

use cetcd_core::{
    desired::migration::Migration,
    recorded::{host_fault::HostCause, lineage::detection::Fall, status::Lack},
    report::{
        condition::{
            ConditionKind::{
                self, ClusterAccessible, HistoryKept, MembersConnected, MembersHealthy, MembersObserved, Quorum,
                Reconciled,
            },
            Trait,
        },
        reason::Reason,
        suggestion::Loss,
    },
};

use self::Scope::{Any, Otherwise, Outage};
pub use self::find::{awaits_password, has_stranded_member};
use super::{
    assess::Evidence,
    checks::{migration, objects, planned_stop, transition},
    situation::Situation,
};
use crate::cluster::planned::PlannedOutages;

/// Declares [`Cause`] and [`CAUSES`]. Each cause has its evidence, its description, a summary of its advice, and its entry.
macro_rules! causes {
    ($($name:ident $({ $($field:ident: $type:ty),+ })?: $summary:literal => $advice:literal, $entry:expr;)+) => {
        /// Why an instance needs its owner, with the evidence.
        #[derive(Debug, Clone, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the description of a cause also covers its fields")]
        pub enum Cause {
            $(#[doc = $summary] $name $({ $($field: $type),+ })?,)+
        }

        /// Every cause, from the highest precedence to the lowest.
        pub const CAUSES: &[CauseEntry] = &[
            $(CauseEntry { name: stringify!($name), summary: $summary, advice: $advice, ..$entry },)+
        ];
    };
}

causes! {
    Isolated:
        "The prepaid period has expired, and clients are refused."
        => "`cetcd renew`",
        CauseEntry::new(Any, is_quorum_condition)
            .found_by(|it| it.status.isolated_since.map(|_| Cause::Isolated));

    Paused:
        "The instance is paused."
        => "`cetcd resume`",
        CauseEntry::new(Any, is_quorum_condition)
            .found_by(|it| it.instance.spec.meta.pause.as_ref().map(|_| Cause::Paused));

    Migrating:
        "A migration is open. The source may be serving where cetcd cannot see it."
        => "`cetcd migrate status`",
        CauseEntry::new(Any, |kind| is_cluster_wide_condition(kind) || kind.has(Trait::Vital) || kind.has(Trait::CoversSource))
            .found_by(|it| Migration::while_source_remains(it.instance, it.status).map(|_| Cause::Migrating))
            .reported_by(migration::why_failing);

    Halted { lacks: Lack }:
        "A creation or a restore has failed, and there is no cluster to fall back on."
        => "`cetcd snapshot restore`, or `cetcd delete` if that cannot help",
        CauseEntry::new(Any, is_cluster_wide_condition)
            .found_by(|it| it.status.current_halt(it.instance).map(|halt| Cause::Halted { lacks: halt.lacks }))
            .may_lose(&[Loss::Restore, Loss::Deletion]);

    PasswordUnknown:
        "The cluster rejects cetcd's login as root. Members that exit are still restarted, and other repairs wait."
        => "`cetcd auth password`",
        CauseEntry::new(Any, is_cluster_wide_condition)
            .found_by(|it| awaits_password(it.status).then_some(Cause::PasswordUnknown));

    VoterPodRefused { ordinal: u32 }:
        "Quorum is lost, and Kubernetes refuses a member's pod or claim. No recovery or restore could start that member."
        => "`cetcd events`, with the advice to change the quota or policy",
        CauseEntry::new(Any, is_cluster_wide_condition)
            .found_by(find::refused_voter);

    OutOfMemory { ordinal: u32, open_task: Option<String> }:
        "A member was killed at its memory limit. A recovery or a restore would keep that limit."
        => "`cetcd settings`, or first `cetcd cancel` if a change is open",
        CauseEntry::new(Any, |kind| kind.has(Trait::Serving))
            .found_by(find::out_of_memory);

    OnlyMemberEvicted:
        "The only member was evicted from a cordoned node."
        => "None of its own. The next cause that applies decides.",
        CauseEntry::new(Any, |kind| matches!(kind, MembersHealthy | MembersObserved | Quorum))
            .reported_by(|evidence, _| objects::eviction_outage_reason(&evidence.inputs));

    OlderCluster:
        "The members have the data of a cluster that a restore has replaced."
        => "`cetcd snapshot restore`, if there is a backup",
        CauseEntry::new(Outage, is_cluster_wide_condition)
            .found_by(find::older_cluster)
            .may_lose(&[Loss::Restore]);

    OtherCluster:
        "The members have the data of another cluster, which may be in no backup."
        => "`cetcd logs`, with the advice to save a snapshot from a member",
        CauseEntry::new(Outage, is_quorum_condition)
            .found_by(find::other_cluster);

    Interrupted:
        "A leader is being elected, or members are returning from a planned stop or a defragmentation."
        => "None is needed. `cetcd logs` shows the progress.",
        CauseEntry::new(Outage, |kind| kind.has(Trait::Serving) || kind == MembersObserved)
            .found_by(find::interrupted)
            .reported_by(planned_stop::reason);

    InTransition:
        "The instance is being created or its data is being replaced, and nothing has failed."
        => "None is needed. `cetcd logs` shows the progress.",
        CauseEntry::new(Any, |kind| kind.has(Trait::Serving))
            .reported_by(transition::reason);

    HostFault { cause: HostCause }:
        "Quorum is lost, and a voter with data cannot start because of its host: a taken port, a permission, a limit, a full or failing disk, or a missing binary."
        => "`cetcd logs`, with the advice to remove that cause",
        CauseEntry::new(Outage, is_cluster_wide_condition)
            .found_by(find::host_fault);

    DatabaseIntact { ordinal: u32, is_saved: bool }:
        "A member cannot start, and its intact database has the newest data."
        => "`cetcd status` until the database is saved, then `cetcd recover`",
        CauseEntry::new(Outage, is_quorum_condition)
            .found_by(find::intact_database)
            .may_lose(&[Loss::Recovery]);

    Recovering:
        "A forced recovery was requested or is running."
        => "`cetcd tasks`",
        CauseEntry::new(Outage, is_quorum_condition)
            .found_by(find::recovering);

    DisksStalled:
        "A majority runs with its data, but members are waiting for their disks. A recovery is not needed."
        => "`cetcd logs`, with the advice to check the disks",
        CauseEntry::new(Outage, |kind| matches!(kind, MembersHealthy | Quorum))
            .found_by(find::disks_stalled);

    SlowCluster:
        "Health checks time out, but a majority of the voters reports a leader or is only short of CPU. A recovery is not needed."
        => "`cetcd slow`",
        CauseEntry::new(Outage, is_quorum_condition)
            .found_by(find::slow_cluster);

    MajorityLost:
        "Too many voters have lost or damaged data for a quorum to form, and a member with undamaged files survives."
        => "`cetcd recover`",
        CauseEntry::new(Outage, is_quorum_condition)
            .found_by(find::majority_lost)
            .may_lose(&[Loss::Recovery]);

    MajorityDown:
        "A majority is down and a member with undamaged files survives, but nothing shows that the majority's data is gone."
        => "`cetcd logs`. The advice also says when a recovery is right.",
        CauseEntry::new(Outage, is_quorum_condition)
            .found_by(find::majority_down);

    DataLost:
        "No member has data that a cluster can start from, or a forced recovery failed over a minute ago."
        => "`cetcd snapshot restore`, or `cetcd delete` if there is no backup",
        // The general advice for an earlier rollback would offer only to accept that loss.
        CauseEntry::new(Outage, |kind| is_cluster_wide_condition(kind) || kind == HistoryKept)
            .found_by(find::data_lost)
            .may_lose(&[Loss::Restore, Loss::Deletion]);

    MembersStayDown:
        "Too many voters have lost or damaged data for a quorum to form, and no survivor has undamaged files. The outage has lasted a minute, no member is busy, and cetcd can inspect all members and their files."
        => "`cetcd snapshot restore`, or `cetcd delete` if there is no backup",
        CauseEntry::new(Outage, is_cluster_wide_condition)
            .found_by(find::members_stay_down)
            .may_lose(&[Loss::Restore, Loss::Deletion]);

    NodeCordoned { ordinal: u32, node: String }:
        "No member is reachable, and one waits for its cordoned node."
        => "`cetcd status`, with the advice to uncordon the node",
        CauseEntry::new(Outage, |kind| is_cluster_wide_condition(kind) || kind == MembersObserved)
            .found_by(find::node_cordoned);

    MembersUnreachable:
        "No member is reachable, but some may still have their data."
        => "`cetcd logs`",
        CauseEntry::new(Outage, is_quorum_condition)
            .found_by(find::members_unreachable);

    TaskFailing { task: String }:
        "A change is failing and can be cancelled."
        => "`cetcd cancel`. If only a backup fails, the advice also names `--skip-backup`.",
        CauseEntry::new(Otherwise, |kind| kind == Reconciled)
            .found_by(find::failing_task);

    PodRefused { ordinal: u32 }:
        "Kubernetes refuses a member's pod or claim."
        => "`cetcd events`, with the advice to change the quota or policy",
        CauseEntry::new(Otherwise, is_cluster_wide_condition)
            .found_by(find::refused_pod);

    Restoring:
        "A restore is running."
        => "`cetcd tasks`",
        CauseEntry::new(Otherwise, is_quorum_condition)
            .found_by(|it| it.is_restoring().then_some(Cause::Restoring));

    WritesLost { fall: Fall }:
        "The cluster serves, but has lost writes."
        => "`cetcd snapshot restore`, or `cetcd accept-loss` if no backup has the writes",
        CauseEntry::new(Otherwise, |kind| kind == HistoryKept)
            .found_by(find::writes_lost)
            .may_lose(&[Loss::Restore, Loss::Acceptance]);

    AttachedWritesLost { fall: Fall }:
        "An attached cluster has lost writes."
        => "`cetcd snapshot restore` into a new instance",
        CauseEntry::new(Otherwise, |kind| kind == HistoryKept)
            .found_by(find::attached_writes_lost)
            .may_lose(&[Loss::Restore]);

    Inaccessible:
        "An attached cluster cannot be reached."
        => "`cetcd status`. The advice also names the restore for a cluster that is lost for good.",
        CauseEntry::new(Otherwise, |kind| kind == ClusterAccessible)
            .found_by(find::inaccessible)
            .may_lose(&[Loss::Restore]);

    AnonymousRefused:
        "The public address is closed, because its clients would need no credentials."
        => "`cetcd auth enable`",
        CauseEntry::new(Otherwise, |kind| kind == ConditionKind::PublicAddressServing)
            .found_by(find::anonymous_refused);

    MemberBlocked { cause: HostCause }:
        "A member cannot start because of its host."
        => "`cetcd logs`, with the advice to remove that cause",
        CauseEntry::new(Otherwise, |kind| kind == MembersHealthy)
            .found_by(find::blocked_member);

    NetworkFault:
        "Members cannot reach each other, or one keeps missing its peers' messages. No other member is down."
        => "`cetcd events`, with the advice to check the network",
        CauseEntry::new(Otherwise, |kind| matches!(kind, MembersHealthy | MembersConnected))
            .found_by(find::network_fault);

    SlowMember:
        "A member misses health checks without evidence about the network, and no other member is down."
        => "`cetcd slow`",
        CauseEntry::new(Otherwise, |kind| matches!(kind, MembersHealthy | MembersConnected))
            .found_by(find::slow_member);

    MemberRestarting:
        "A member is in a planned stop or is being defragmented, and the others serve."
        => "None is needed. `cetcd logs` shows the progress.",
        CauseEntry::new(Otherwise, |kind| matches!(kind, MembersHealthy | Quorum))
            .found_by(|it| it.status.fails_transiently(MembersHealthy).then_some(Cause::MemberRestarting));
}

fn is_quorum_condition(kind: ConditionKind) -> bool {
    kind == Quorum
}

/// The conditions that fail if the cluster as a whole cannot run.
fn is_cluster_wide_condition(kind: ConditionKind) -> bool {
    kind.has(Trait::Serving) || kind == Reconciled
}

impl Cause {
    /// Whether the commands for other causes are refused or have no effect until this one is removed.
    pub(super) fn blocks_other_steps(&self) -> bool {
        matches!(self, Self::Isolated | Self::Paused)
    }
}

/// The states in which a cause is looked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// In every state.
    Any,
    /// While the quorum is lost, unless a restore no longer needs the old cluster.
    Outage,
    /// In all other states.
    Otherwise,
}

/// One row of [`CAUSES`].
#[derive(Debug, Clone, Copy)]
pub struct CauseEntry {
    /// The name of the [`Cause`].
    pub name: &'static str,
    /// When it applies.
    pub summary: &'static str,
    /// A summary of its advice.
    pub advice: &'static str,
    /// The states in which it is looked for.
    pub scope: Scope,
    /// Whether it explains a failing condition of this kind. Other conditions, such as a full disk, keep their own advice.
    pub explains: fn(ConditionKind) -> bool,
    /// The only ways in which its advice may lose data.
    pub losses: &'static [Loss],
    find: fn(&Situation<'_>) -> Option<Cause>,
    reason: fn(&Evidence<'_>, ConditionKind) -> Option<Reason>,
}

impl CauseEntry {
    const fn new(scope: Scope, explains: fn(ConditionKind) -> bool) -> Self {
        Self { name: "", summary: "", advice: "", scope, explains, losses: &[], find: |_| None, reason: |_, _| None }
    }

    /// Sets the function that recognizes the cause in the stored records.
    const fn found_by(self, find: fn(&Situation<'_>) -> Option<Cause>) -> Self {
        Self { find, ..self }
    }

    /// Sets the function that returns the cause's reason. The conditions that the cause explains store that reason
    /// instead of their symptoms.
    const fn reported_by(self, reason: fn(&Evidence<'_>, ConditionKind) -> Option<Reason>) -> Self {
        Self { reason, ..self }
    }

    const fn may_lose(self, losses: &'static [Loss]) -> Self {
        Self { losses, ..self }
    }

    /// Returns the cause if it applies.
    pub(super) fn find(&self, situation: &Situation<'_>) -> Option<Cause> {
        let is_in_scope = match self.scope {
            Any => true,
            Outage => situation.is_outage(),
            Otherwise => !situation.is_outage(),
        };
        if is_in_scope { (self.find)(situation) } else { None }
    }

    /// Returns the reason to store for a failing condition, if this cause explains it.
    pub(super) fn reason_for(&self, evidence: &Evidence<'_>, kind: ConditionKind) -> Option<Reason> {
        if (self.explains)(kind) { (self.reason)(evidence, kind) } else { None }
    }
}
