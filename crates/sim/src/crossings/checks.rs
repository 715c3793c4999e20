//! Judges a crossing by the owner's data.

use std::collections::{BTreeMap, BTreeSet};

use cetcd_api::{Code, Error};
use cetcd_core::{
    InstanceId, Task,
    desired::task::{TaskKind, TaskState},
};

use super::{
    Operation,
    model::Write,
    scenario::{SNAPSHOT, Scenario},
};
use crate::{fakes::VERSIONS, sim::State};

impl State {
    /// Whether the result that a finished task promises is there.
    fn has_result(&self, task: &Task) -> bool {
        let id = &task.instance;
        let Some((instance, status)) = self.records(id) else { return task.kind == TaskKind::DeleteInstance };
        let mut members = self.host.members_of(id).map(|(_, member)| member);
        let is_open = self.host.routes.contains_key(id);

        match task.kind {
            TaskKind::RestoreRemoteSnapshot => {
                let restored = status.restored.as_ref().map(|restored| &restored.id);
                is_open && restored == instance.spec.requests.restore.as_ref().map(|restore| &restore.id)
            }
            TaskKind::UpgradeInstance => {
                members.all(|member| member.launch.as_ref().is_some_and(|launch| launch.version == VERSIONS[2]))
            }
            TaskKind::HibernateInstance => !is_open && members.all(|member| !member.is_running()),
            TaskKind::WakeInstance | TaskKind::RecoverInstance => is_open && self.host.could_regain_quorum(id),
            TaskKind::RotateCredentials => status.rotation.begun == instance.spec.requests.credentials.rotations,
            TaskKind::FinishMigration => !self.host.has_source(id),
            TaskKind::DeleteInstance => false,
            _ => true,
        }
    }

    /// Whether a stored snapshot or a quarantined copy has `write`.
    fn has_copy_of(&mut self, id: &InstanceId, write: Write) -> bool {
        let snapshots = self.audit.snapshots.values().filter(|one| one.instance == *id && one.is_good());
        let stored = snapshots.filter_map(|snapshot| snapshot.contents.as_ref()).map(Write::last_in);
        let quarantined = self.host.quarantined.get(id).into_iter().flat_map(BTreeMap::values);

        let copies: Vec<Write> =
            stored.chain(quarantined.map(|data| Write { cluster: data.cluster, number: data.index })).collect();
        copies.into_iter().any(|copy| self.owner().includes(copy, write))
    }
}

impl Scenario {
    /// Call this after every step of the schedule.
    pub fn check_step(&mut self) -> Result<(), String> {
        self.follow_restore()?;
        let mut state = self.sim.state();
        for task in state.audit.tasks.values().filter(|task| task.state == TaskState::Done) {
            if !self.checked_tasks.contains(&task.id) && !state.has_result(task) {
                return Err(format!("{} succeeds without its result", task.kind.as_str()));
            }
            self.checked_tasks.insert(task.id.clone());
        }

        let wrongly_served = state.owner().wrongly_served.first().cloned();
        drop(state);
        wrongly_served.or_else(|| self.sim.violations().into_iter().next()).map_or(Ok(()), Err)
    }

    /// A restore in place gives up the later writes when it has finished.
    fn follow_restore(&mut self) -> Result<(), String> {
        let mut state = self.sim.state();
        let Some((instance, status)) = state.records(&self.id) else { return Ok(()) };
        let is_deleted = instance.spec.requests.is_being_deleted();
        // A recovery's bump is recorded like a restore, with the token of its cluster.
        let restored = status.restored.as_ref().filter(|restored| !restored.id.starts_with(self.id.as_str()));
        let Some(restored) = restored.filter(|restored| self.finished_restore.as_ref() != Some(&restored.id)) else {
            return Ok(());
        };
        self.finished_restore = Some(restored.id.clone());

        let cluster = state.host.clusters[&self.id].id;
        let snapshot = state.audit.snapshots.get(&(self.id.clone(), SNAPSHOT.to_owned()));
        let wanted = snapshot.and_then(|snapshot| snapshot.contents.as_ref()).map(Write::last_in);
        let origin = state.owner().origin(cluster).filter(|origin| Some(*origin) == wanted);
        let origin = origin.ok_or("a restore finishes with other data than its snapshot has")?;

        let given_up = state.owner().promised.insert(self.id.clone(), origin);
        self.replaced_write = given_up.filter(|_| is_deleted);
        Ok(())
    }

    pub fn promised_write(&self) -> Result<Write, String> {
        let promised = self.sim.state().owner().promised.get(&self.id).copied();
        promised.ok_or_else(|| "no client has written".to_owned())
    }

    /// The records that only a request adds.
    pub fn requested_state(&self) -> BTreeSet<String> {
        let audit = &self.sim.state().audit;
        let instances = audit.instances.values().map(|instance| {
            let spec = &instance.spec;
            format!("{} {:?} {:?} {:?}", instance.id, spec.meta, spec.cluster, spec.requests.restore)
        });
        instances.chain(audit.tasks.keys().cloned()).collect()
    }

    /// An open task is no reason to refuse a restore, a recovery or a deletion.
    pub fn check_refusal(&self, operation: Operation, error: &Error) -> Result<(), String> {
        let state = self.sim.state();
        let text = error.to_string();
        let is_gone = error.code() == Code::ResourceNotFound;
        let is_deleted = state.audit.instances.get(&self.id).is_none_or(|one| one.spec.requests.is_being_deleted());
        // The task of a hibernation may end while the request is on its way.
        let is_hibernated = state.is_dormant(&self.id) && !state.audit.tasks.values().any(Task::is_open);

        let is_justified = match operation {
            Operation::Restore | Operation::RestoreWithoutBackup => is_deleted || is_hibernated,
            Operation::Recover => is_deleted || is_hibernated || text.contains("cannot be recovered by force"),
            // The backups lack writes that stopped members have, or the instance has no backup of its own yet.
            Operation::Copy => text.contains("AcceptLoss") && !text.contains("no snapshot can be taken"),
            Operation::Delete => is_gone,
            _ => true,
        };
        if is_justified { Ok(()) } else { Err(format!("{} is refused: {text}", operation.name())) }
    }

    pub fn member_ids(&self) -> Vec<u64> {
        let state = self.sim.state();
        state.host.members_of(&self.id).filter_map(|(_, member)| Some(member.data?.id)).collect()
    }

    /// Checks that the operations which keep the cluster have kept its members.
    pub fn check_members_kept(&self, before: &[u64]) -> Result<(), String> {
        let changes_members = |operation: &Operation| {
            operation.replaces_data() || matches!(operation, Operation::Delete | Operation::FinishMigration)
        };
        let is_planned = !self.accepted.iter().any(changes_members) && !self.sim.state().owner().has_lost_quorum;
        if is_planned && self.storm.is_none() && self.member_ids() != before {
            return Err("a planned operation replaces a member".to_owned());
        }
        Ok(())
    }

    /// Gets the data back as its owner would, and returns the name of the ending.
    pub fn check_ending(&mut self) -> Result<&'static str, String> {
        self.check_copies()?;
        let is_deleted = !self.sim.state().audit.instances.contains_key(&self.id);
        let ending = if is_deleted { self.restore_deleted()? } else { self.serve_again()? };

        let half_finished = self.sim.state().owner().half_finished.first().cloned();
        half_finished.map_or(Ok(ending), Err)
    }

    fn serve_again(&mut self) -> Result<&'static str, String> {
        let is_hibernated = self.sim.state().is_dormant(&self.id);
        if is_hibernated {
            self.begin(Operation::Wake)?;
            self.settle()?;
        }

        self.await_write(&self.id.clone())?;
        Ok(if is_hibernated { "hibernated" } else { "serving" })
    }

    /// Lets a client write, which checks the cluster's data and users.
    fn await_write(&mut self, id: &InstanceId) -> Result<Write, String> {
        let written = |state: &mut State| state.owner().promised.get(id).copied();
        let before = written(&mut self.sim.state());
        self.until(&format!("{id} serves"), |state, _| written(state) != before)?;
        written(&mut self.sim.state()).ok_or_else(|| format!("{id} has no write"))
    }

    /// A copy has the writes from before its request, unless its source has given them up or its task has failed.
    fn check_copies(&mut self) -> Result<(), String> {
        let may_lack_writes =
            self.accepted.iter().any(|operation| operation.replaces_data()) || self.sim.state().owner().has_lost_quorum;
        for (copy, promised) in std::mem::take(&mut self.copies) {
            if self.sim.state().is_halted_without_data(&copy) {
                continue;
            }
            let data = self.await_write(&copy)?;
            if !may_lack_writes && !self.sim.state().owner().includes(data, promised) {
                return Err(format!("a copy of the latest data lacks the write {}", promised.number));
            }
        }
        Ok(())
    }

    /// The quarantine has only replaced data, with its last write. "Latest" is the safety backup, which has the users.
    pub fn check_abandoned_restore(&mut self) -> Result<(), String> {
        let promised = self.promised_write()?;
        let mut state = self.sim.state();
        let mut quarantined = state.host.quarantined.get(&self.id).into_iter().flat_map(BTreeMap::values);
        if quarantined.any(|data| data.cluster != promised.cluster) {
            return Err("the deletion keeps half-restored data".to_owned());
        }
        if !state.has_copy_of(&self.id, promised) {
            return Err(format!("the deletion leaves no copy of the write {}", promised.number));
        }
        drop(state);
        self.restore_latest().map(drop)
    }

    /// Runs the restore that `cetcd delete` prints, and returns the first write of the new instance.
    fn restore_latest(&mut self) -> Result<Write, String> {
        self.copy()?.map_err(|error| format!("the restore of the deleted instance is refused: {error}"))?;
        let (copy, _) = self.copies.pop().ok_or("there is no copy")?;
        self.await_write(&copy)
    }

    fn restore_deleted(&mut self) -> Result<&'static str, String> {
        let promised = self.promised_write()?;
        let mut state = self.sim.state();
        let has_lost_quorum = state.owner().has_lost_quorum;
        // The members that lost their data may have been the only ones with the replaced writes.
        let replaced = self.replaced_write.filter(|_| !has_lost_quorum);
        let lost = replaced.into_iter().chain([promised]).find(|write| !state.has_copy_of(&self.id, *write));
        let is_kept =
            lost.map_or(Ok(()), |write| Err(format!("the deletion leaves no copy of the write {}", write.number)));
        let has_quarantine = state.host.quarantined.get(&self.id).is_some_and(|copies| !copies.is_empty());
        drop(state);

        // "Latest" does not know quarantined data, which is all that a deletion can keep of members that cannot serve.
        if has_quarantine && (has_lost_quorum || self.storm.is_some()) {
            return is_kept.map(|()| "quarantined");
        }
        let data = self.restore_latest()?;
        if !self.sim.state().owner().includes(data, promised) {
            return Err(format!("the restore of the deleted instance lacks the write {}", promised.number));
        }
        is_kept.map(|()| "restored")
    }
}
