//! Checks whether every instance is in its desired state, and describes any difference.

use cetcd_core::{
    InstanceId, Task,
    base::{quorum::quorum, window::Window},
    desired::task::{TaskKind, TaskState},
    effects::member::Start,
    recorded::status::{Lack, Phase},
    report::{condition::ConditionKind, reason::Fact},
};
use cetcd_rules::cluster::slots::assign_slots;

use crate::{
    Fault, Sim,
    cluster::{Cluster, ListedMember},
    host::Member,
    scenario::{REASON_OUTDATED_MEMBERS, REASON_ROTATING_CA, REASON_WRONGLY_RUNNING},
    sim::State,
};

impl Sim {
    /// Whether every instance is in its desired state.
    pub fn is_settled(&self) -> bool {
        let state = self.state();
        state.audit.instances.keys().all(|id| state.unsettled_reason(id).is_none())
    }
}

impl State {
    /// Whether the instance depends on a snapshot that is gone: it is new, or an earlier restore had replaced its data.
    pub fn is_halted_without_data(&self, id: &InstanceId) -> bool {
        let records = self.audit.instances.get(id).zip(self.audit.status.get(id));
        let halt = records.and_then(|(instance, status)| status.current_halt(instance));
        halt.is_some_and(|halt| halt.lacks == Lack::Data)
    }

    /// Describes how the instance differs from its desired state. `None` if it does not, or if only a person can help.
    pub fn unsettled_reason(&self, id: &InstanceId) -> Option<String> {
        let instance = self.audit.instances.get(id)?;
        if self.outdated.contains(id) {
            return None;
        }
        if instance.spec.requests.is_being_deleted() {
            return Some("is not gone".to_owned());
        }
        let Some(status) = self.audit.status.get(id) else { return Some("has no status".to_owned()) };
        let served: Vec<u32> = status
            .members
            .iter()
            .map(|m| m.ordinal)
            .filter(|o| self.host.cluster_served_by(id, *o, self.now).is_some())
            .collect();
        let has_survivor = self.host.members_of(id).any(|(_, member)| {
            let voter =
                |data: crate::host::DataDirectory| self.host.clusters.get(id).is_some_and(|c| c.has_voter(data.id));
            member.has_data() && member.data.is_some_and(voter)
        });
        // A member with damaged files may be the only one that the others can reach, so a person has to decide.
        let spoilt = self.host.are_all_peer_urls_wrong(id)
            && self.host.members_of(id).any(|(_, member)| member.has_damaged_files);
        // A member that is listed as a voter may have no vote if its promotion was never confirmed.
        let is_doubted = |peer: &ListedMember| (peer.flag_cleared || !peer.learner) && self.may_lack_vote(id, peer.id);
        let doubted = self.host.clusters.get(id).is_some_and(|cluster| cluster.peers.iter().any(is_doubted));
        let recovers =
            (self.automatic_recovery && has_survivor && !spoilt && !doubted) || self.lacks_only_unstarted_voters(id);
        if self.is_beyond_repair(id) && !recovers {
            // An instance with too few surviving voters waits for a person, but its status must not look healthy.
            return (status.phase == Phase::Running).then(|| REASON_WRONGLY_RUNNING.to_owned());
        }
        if self.has_too_few_intact_voters(id) {
            return None;
        }
        let slots = assign_slots(instance, status);
        if !slots.missing.is_empty()
            || !slots.surplus.is_empty()
            || served.len() < usize::from(instance.spec.cluster.size)
        {
            return Some(format!("is served by members {served:?} only, of {:?}", status.members));
        }
        let voters = self.host.clusters.get(id).map_or(0, Cluster::voters);
        if voters != usize::from(instance.spec.cluster.size) {
            return Some(format!("has {voters} voters"));
        }
        let is_right = |listed: &ListedMember| status.members.iter().any(|record| listed.urls == [record.peer]);
        if !self.host.clusters.get(id).is_some_and(|cluster| cluster.peers.iter().all(is_right)) {
            return Some("lists members that are elsewhere, or none of its own".to_owned());
        }
        if self.host.clusters.get(id).is_some_and(|cluster| !cluster.alarms.is_empty()) {
            return Some("has no space left".to_owned());
        }
        if let Some(how) = self.auth_mismatch(id) {
            return Some(how);
        }
        if status.rotation.trust % 2 == 1 && status.rotation.overlap_since.is_none() {
            return Some(REASON_ROTATING_CA.to_owned());
        }
        let line = status.run_config(&instance.spec).config_line();
        let former = |(_, member): &(u32, &Member)| member.launch.as_ref().is_none_or(|launch| launch.line != line);
        if let Some((ordinal, _)) = self.host.members_of(id).find(former) {
            return Some(format!("has member {ordinal} with another configuration"));
        }
        // An instance whose refresh cannot finish without a person blocks the refresh of the others.
        let waits = self.audit.status.iter().any(|(other, status)| {
            other != id && status.refreshing && status.phase != Phase::Running && self.unsettled_reason(other).is_none()
        });
        let is_open = Window::default().contains(self.clock());
        if is_open && !waits && self.host.members_of(id).any(|(_, member)| member.is_outdated(self.host.release)) {
            return Some(REASON_OUTDATED_MEMBERS.to_owned());
        }
        let route = self.host.routes.get(id);
        let backends = self.expected_backends(&status.members);
        if route.is_none_or(|route| route.backends != backends) || !self.host.endpoint_runs {
            return Some(format!("has the route {route:?}"));
        }
        if status.phase != Phase::Running || status.observed_generation != instance.generation {
            return Some(format!("is {} at generation {}", status.phase.as_str(), status.observed_generation));
        }
        if status.cluster_id != self.host.serving_cluster(id, self.now) {
            return Some("has another cluster ID than its cluster".to_owned());
        }
        // These conditions may keep failing. Fragmentation and outdated members wait for the maintenance window.
        // Quarantined data waits for a person.
        let waits = [
            ConditionKind::Fragmentation,
            ConditionKind::QuotaLeft,
            ConditionKind::QuarantineSettled,
            ConditionKind::MembersRefreshed,
            // A single member behind a plain Service is restarted only on request.
            ConditionKind::OldConnectionsClosed,
        ];
        let well = status.conditions.iter().all(|condition| condition.holds || waits.contains(&condition.kind));
        if !well {
            return Some(format!("has the conditions {:?}", status.conditions));
        }
        let of_it = |task: &&Task| task.instance == *id;
        let made = [TaskKind::CreateInstance, TaskKind::RestoreRemoteSnapshot, TaskKind::FinishMigration];
        if !self.audit.tasks.values().filter(of_it).any(|task| made.contains(&task.kind)) {
            return Some("has no task of its creation".to_owned());
        }
        // Some tasks may fail. A storm can keep a member from serving with a new version, or a snapshot from being
        // stored. Users also cancel tasks, replace stuck ones, and delete snapshots that are to be restored.
        let may_fail = |task: &Task| {
            let mut facts = task.steps.iter().flat_map(|step| step.failure.facts());
            let is_replaced = |fact: &Fact| {
                matches!(
                    fact,
                    Fact::OvertakenByPassword
                        | Fact::OvertakenByRestore
                        | Fact::OvertakenByAnotherRestore
                        | Fact::WithdrawnForRecovery
                        | Fact::RestoreLeftNoData { .. }
                        | Fact::CreationAwaitsBinaries { .. }
                )
            };
            match task.kind {
                TaskKind::UpgradeInstance | TaskKind::DowngradeInstance | TaskKind::CreateSnapshot => true,
                _ if facts.clone().any(is_replaced) => true,
                TaskKind::RestoreRemoteSnapshot => facts.any(|fact| {
                    matches!(fact, Fact::RestoreRefused { .. } | Fact::SafetyBackupImpossible | Fact::Cancelled)
                }),
                _ => facts.any(|fact| matches!(fact, Fact::Cancelled | Fact::NoRoomToDefragment { .. })),
            }
        };
        let abandoned = |task: &&Task| task.state == TaskState::Failed && may_fail(task);
        let mut all = self.audit.tasks.values().filter(of_it);
        let open = all.find(|task| task.state != TaskState::Done && !abandoned(task));
        open.map(|task| format!("has the task {task:?}"))
    }

    fn auth_mismatch(&self, id: &InstanceId) -> Option<String> {
        let (wanted, cluster) = (self.audit.instances.get(id)?.spec.cluster.auth, self.host.clusters.get(id)?);
        // After a request has turned authentication off, cetcd leaves later manual changes alone.
        let by_hand = self.faults.count_of(Fault::AuthTurned) > 0;
        if (wanted.enabled == Some(true) && !cluster.auth)
            || (wanted.enabled.is_none() && wanted.off_asked > 0 && cluster.auth && !by_hand)
        {
            return Some(format!("has auth {}", if cluster.auth { "on" } else { "off" }));
        }
        let generation = wanted.password_generation;
        let right = self.audit.passwords.get(id).and_then(|given| given.password_of_generation(generation));
        let matters = cluster.auth && generation > 0;
        (matters && (right.is_none() || cluster.root_password.as_deref() != right))
            .then(|| format!("has the password {:?}", cluster.root_password))
    }

    /// Whether a person has to decide about the instance's data, as far as can be seen now.
    pub fn needs_manual_decision(&self, id: &InstanceId) -> bool {
        self.has_too_few_intact_voters(id) || self.is_beyond_repair(id)
    }

    /// Whether too few intact voters are left to continue, or to determine which data is right.
    fn has_too_few_intact_voters(&self, id: &InstanceId) -> bool {
        let Some(cluster) = self.host.clusters.get(id) else { return false };
        let sound = |(_, member): &(u32, &Member)| {
            !member.has_damaged_files && !member.differs && member.data.is_some_and(|data| cluster.has_voter(data.id))
        };
        let spoilt = self.host.members_of(id).any(|(_, member)| member.has_damaged_files || member.differs);
        // If a person removed the other members, the last one cannot be compared with any.
        let is_alone = cluster.corrupt && cluster.peers.len() == 1 && self.host.members_of(id).count() > 1;
        is_alone
            || (spoilt || cluster.corrupt) && self.host.members_of(id).filter(sound).count() < quorum(cluster.voters())
    }

    /// Whether the only voter that ever started has its data, and a person added the others.
    fn lacks_only_unstarted_voters(&self, id: &InstanceId) -> bool {
        let Some(cluster) = self.host.clusters.get(id) else { return false };
        let mut started = cluster.peers.iter().filter(|peer| !peer.learner && peer.started);
        let (Some(only), None) = (started.next(), started.next()) else { return false };
        self.host
            .members_of(id)
            .any(|(_, member)| member.has_data() && member.data.is_some_and(|data| data.id == only.id))
    }

    /// Whether too few voters have their data for a quorum, or none can reach another.
    fn is_beyond_repair(&self, id: &InstanceId) -> bool {
        if self.host.are_all_peer_urls_wrong(id) && !self.host.has_quorum(id, self.now) {
            return true;
        }
        let Some(cluster) = self.host.clusters.get(id) else {
            // The founders lost their data before the cluster formed.
            return self.host.members_of(id).any(|(_, member)| member.is_lost());
        };
        // A member whose data directory was removed keeps voting until it exits, so replacements can join in time. That
        // does not help a single member if no replacement is planned.
        let alone = cluster.peers.len() == 1 && self.audit.status.get(id).is_some_and(|s| s.members.len() == 1);
        let sound = |(_, member): &(u32, &Member)| {
            let holds = if alone { member.has_data() } else { member.data.is_some() };
            // A founder that has just been started is about to create its data.
            let founds = member.is_running() && member.launch.as_ref().is_some_and(|l| l.start == Start::New);
            let about_to = member.data.is_none() && founds;
            about_to || (holds && member.data.is_some_and(|data| cluster.has_voter(data.id)))
        };
        self.host.members_of(id).filter(sound).count() < quorum(cluster.voters())
    }

    /// Describes what is left after everything was deleted, if anything is.
    pub fn leftovers(&self) -> Option<String> {
        let (host, audit) = (&self.host, &self.audit);
        let left = [
            ("members", host.members.keys().filter(|(id, _)| !self.outdated.contains(id)).count()),
            ("routes", host.routes.keys().filter(|id| !self.outdated.contains(*id)).count()),
            ("statuses", audit.status.len()),
            ("policies and secrets", audit.others.len()),
            ("addresses", audit.addresses.len()),
            ("tasks under way", audit.tasks.values().filter(|t| t.state == TaskState::Process).count()),
        ];
        left.iter().find(|(_, count)| *count > 0).map(|(what, count)| format!("{count} {what} are left"))
    }
}
