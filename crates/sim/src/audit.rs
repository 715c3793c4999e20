//! The auditor. It checks every committed change of the store against the previous records and the simulated host.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use cetcd_core::{
    Instance, InstanceId, Status, Task,
    desired::{
        policy::Policy,
        task::{StepState, TaskKind, TaskState},
    },
    recorded::{
        backup::{Snapshot, SnapshotState},
        migration::Stage,
        recovery::QuorumLoss,
    },
    report::reason::Fact,
};
use cetcd_store::{
    Entry,
    events::MAX_RECONCILER_EVENTS,
    passwords::RootPasswords,
    records::{
        self, ADDRESSES_PREFIX, EVENTS_PREFIX, INSTANCES_PREFIX, POLICIES_PREFIX, SNAPSHOTS_PREFIX, STATUS_PREFIX,
        TASKS_PREFIX,
    },
};

use crate::{host::Host, sim::sealer, trace::Trace};

/// The records as they were last committed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Audit {
    pub instances: BTreeMap<InstanceId, Instance>,
    pub status: BTreeMap<InstanceId, Status>,
    pub tasks: BTreeMap<String, Task>,
    /// The instance that has reserved each address.
    pub addresses: BTreeMap<SocketAddr, InstanceId>,
    /// By instance and name.
    pub snapshots: BTreeMap<(InstanceId, String), Snapshot>,
    /// By key.
    pub policies: BTreeMap<String, Policy>,
    /// Policies and secrets: keys only.
    pub others: BTreeMap<String, InstanceId>,
    /// The passwords that each root user was given.
    pub passwords: BTreeMap<InstanceId, RootPasswords>,
    /// Keys of events.
    pub events: BTreeMap<InstanceId, BTreeSet<String>>,
    /// Snapshots that an older copy of the store lists and that were removed since.
    pub lost: BTreeSet<String>,
    /// For a new instance, the last write that its source had acknowledged when the restore began.
    pub above: BTreeMap<InstanceId, u64>,
    /// Counts the changes of each desired state. A change wakes the instance's reconciler.
    pub wanted: BTreeMap<InstanceId, u64>,
    pub violations: Vec<String>,
}

impl Audit {
    /// Records and checks the values that a transaction left under the keys that it touched.
    pub fn commit(&mut self, changes: Vec<(String, Option<Entry>)>, host: &Host, trace: &mut Trace, now: i64) {
        let mut gone = Vec::new();
        let mut touched = Vec::new();
        for (key, entry) in changes {
            if let Some(id) = key.strip_prefix(INSTANCES_PREFIX).and_then(InstanceId::parse) {
                match entry {
                    Some(entry) => self.put_instance(&entry),
                    None => gone.extend(self.instances.remove(&id)),
                }
                touched.push(id);
            } else if let Some(id) = key.strip_prefix(STATUS_PREFIX).and_then(InstanceId::parse) {
                match entry {
                    Some(entry) => self.put_status(&id, &entry, host, trace, now),
                    None => drop(self.status.remove(&id)),
                }
                touched.push(id);
            } else if key.starts_with(TASKS_PREFIX) {
                match entry {
                    Some(entry) => self.put_task(key, &entry, trace, now),
                    None => drop(self.tasks.remove(&key)),
                }
            } else if let Some(address) = key.strip_prefix(ADDRESSES_PREFIX).and_then(|text| text.parse().ok()) {
                match entry {
                    Some(entry) => self.put_address(address, &entry),
                    None => drop(self.addresses.remove(&address)),
                }
            } else if key.starts_with(SNAPSHOTS_PREFIX) {
                self.change_snapshot(&key, entry.as_ref(), host);
            } else if let Some((id, _)) = key.strip_prefix(EVENTS_PREFIX).and_then(|rest| rest.split_once('/')) {
                let Some(id) = InstanceId::parse(id) else { continue };
                let of_it = self.events.entry(id.clone()).or_default();
                if entry.is_some() {
                    of_it.insert(key)
                } else {
                    of_it.remove(&key)
                };
                touched.push(id);
            } else if let Some(id) = owning_instance(&key) {
                if let Some(entry) = entry.as_ref().filter(|_| key == records::root_passwords_key(&id)) {
                    let passwords = records::open_root_passwords(&sealer(), &id, entry).unwrap_or_default();
                    self.passwords.insert(id.clone(), passwords);
                }
                match entry
                    .as_ref()
                    .filter(|_| key.starts_with(POLICIES_PREFIX))
                    .and_then(|entry| self.decode_record(entry))
                {
                    Some(policy) => drop(self.policies.insert(key.clone(), policy)),
                    None => drop(self.policies.remove(&key)),
                }
                match entry {
                    Some(_) => drop(self.others.insert(key, id.clone())),
                    None => drop(self.others.remove(&key)),
                }
                touched.push(id);
            }
        }
        for instance in gone {
            trace.add(now, format_args!("{} is forgotten", instance.id));
            self.check_deleted_instance(&instance, host);
        }
        for id in touched {
            self.check_instance_records(&id);
        }
    }

    fn record_violation(&mut self, what: String) {
        self.violations.push(what);
    }

    fn decode_record<T: records::Decode>(&mut self, entry: &Entry) -> Option<T> {
        match records::decode(entry) {
            Ok(record) => Some(record.value),
            Err(error) => {
                self.record_violation(format!("{} cannot be read: {error}", entry.key));
                None
            }
        }
    }

    fn put_instance(&mut self, entry: &Entry) {
        let Some(next): Option<Instance> = self.decode_record(entry) else { return };
        *self.wanted.entry(next.id.clone()).or_default() += 1;
        if let Some(before) = self.instances.insert(next.id.clone(), next.clone()) {
            if next.generation < before.generation {
                self.record_violation(format!("the generation of {} goes back", next.id));
            }
            if before.spec.requests.deleting && !next.spec.requests.deleting {
                self.record_violation(format!("the deletion of {} is taken back", next.id));
            }
        }
    }

    fn put_status(&mut self, id: &InstanceId, entry: &Entry, host: &Host, trace: &mut Trace, now: i64) {
        let Some(next): Option<Status> = self.decode_record(entry) else { return };
        let phase = next.phase.as_str();
        trace.add(now, format_args!("{id} {phase} at {} of {:?}", next.observed_generation, next.cluster_id));
        let Some(before) = self.status.insert(id.clone(), next.clone()) else { return };
        if let (None, Some(recovery)) = (before.quorum.recovery(), next.quorum.recovery()) {
            self.check_recovery(id, &before, recovery.from.ordinal, host, now);
        }
        if before.recovered != next.recovered {
            self.check_revisions_after_recovery(id, &next, host);
        }
        let is_bumped = before.quorum.recovery().is_some() && next.cluster_before_bump() == before.cluster_id;
        let source =
            self.instances.get(id).and_then(|instance| instance.spec.requests.restore.as_ref()).map(|r| &r.source);
        if let (None, Some(_), Some(source)) = (before.restore.in_progress(), next.restore.in_progress(), source)
            && let Some(cluster) = host.clusters.get(source)
        {
            self.above.insert(id.clone(), cluster.acknowledged);
        }
        let kept = |what: &str, kept: bool| (!kept).then(|| format!("{what} of {id} was changed after it was set"));
        let members = before.members.iter().all(|m| {
            next.member(m.ordinal).is_none_or(|n| (n.client, n.peer, &n.subnet_id) == (m.client, m.peer, &m.subnet_id))
        });
        // Kubernetes gives a recreated Service a new address.
        let may_move = host.kubernetes.is_some();
        let is_aborted = next.migration.as_ref().is_some_and(|progress| progress.stage == Stage::Aborted);
        self.violations.extend(
            [
                // A restore creates a new cluster.
                kept(
                    "the cluster ID",
                    before.cluster_id.is_none()
                        || is_bumped
                        || before.cluster_id == next.cluster_id
                        || next.restore.in_progress().is_some_and(|begun| begun.committed),
                ),
                kept(
                    "the token",
                    is_aborted
                        || is_bumped
                        || before.cluster_token.is_empty()
                        || before.cluster_token == next.cluster_token
                        || next.restore.in_progress().is_some_and(|begun| begun.committed),
                ),
                kept(
                    "the commit of a restore",
                    before
                        .restore
                        .in_progress()
                        .zip(next.restore.in_progress())
                        .is_none_or(|(before, next)| before.id != next.id || !before.committed || next.committed),
                ),
                kept(
                    "the endpoint's address",
                    is_aborted || may_move || before.endpoint.is_none() || before.endpoint == next.endpoint,
                ),
                kept(
                    "the time of monitoring",
                    before.monitored_at.is_none() || before.monitored_at == next.monitored_at,
                ),
                kept("a member's record", may_move || members),
                kept("the observed generation", before.observed_generation <= next.observed_generation),
            ]
            .into_iter()
            .flatten(),
        );
    }

    /// Checks the start of a forced recovery. No member may be serving, and the best survivor must be chosen. An
    /// automatic recovery also requires that no quorum could come back.
    fn check_recovery(&mut self, id: &InstanceId, status: &Status, ordinal: u32, host: &Host, now: i64) {
        let seen = host.faulted.get(id) <= host.last_observed.get(id);
        let asked = self.instances.get(id).is_some_and(|i| i.spec.requests.recovery_asked > status.observed_generation);
        if seen && host.served_when_observed.contains(id) {
            self.record_violation(format!("{id} goes on by force though it serves"));
        }
        // If only one member ever voted, it has all the data, so it may continue without the members that were added by
        // hand.
        let is_free = status.quorum.loss().is_some_and(QuorumLoss::is_only_real_voter_alive);
        if !asked && !is_free && host.could_regain_quorum(id) {
            self.record_violation(format!(
                "{id} goes on by force though nobody asked for it and a quorum could come back"
            ));
        }
        if let Some(better) = host.better_survivor(id, ordinal, now) {
            self.record_violation(format!("{id} goes on with member {ordinal}, though member {better} holds more"));
        }
    }

    /// Checks the end of a forced recovery. If it uses a revision again, it must report that. A bump replaces the cluster,
    /// and the new one has dropped nothing.
    fn check_revisions_after_recovery(&mut self, id: &InstanceId, status: &Status, host: &Host) {
        let Some((recovered, cluster)) = status.recovered.as_ref().zip(host.clusters.get(id)) else { return };
        if let Some(seen) = cluster.dropped
            && !recovered.bump.facts().contains(&Fact::WatchesMustRestart)
        {
            self.record_violation(format!("{id} uses the revisions up to {seen} again, and does not say so"));
        }
    }

    fn put_task(&mut self, key: String, entry: &Entry, trace: &mut Trace, now: i64) {
        let Some(next): Option<Task> = self.decode_record(entry) else { return };
        let words: Vec<&str> = next.steps.iter().map(|step| step.state.as_str()).collect();
        let (kind, state) = (next.kind.as_str(), next.state.as_str());
        trace.add(now, format_args!("{} {kind} {state}: {}", next.instance, words.join(" ")));
        let all_passed = next.steps.iter().all(|step| step.state == StepState::Success);
        if (next.state == TaskState::Done) != all_passed {
            self.record_violation(format!("{kind} of {} is {state} with steps {}", next.instance, words.join(" ")));
        }
        if next.steps.iter().any(|step| (step.state == StepState::Failed) == step.failure.is_empty())
            && next.state == TaskState::Process
        {
            self.record_violation(format!(
                "{kind} of {} has a failure without a word, or a word without one",
                next.instance
            ));
        }
        let creation_of_none = next.kind == TaskKind::CreateInstance
            && next.state == TaskState::Done
            && self.tasks.get(&key).is_some_and(|before| before.state == TaskState::Process)
            && self.status.get(&next.instance).is_none_or(|s| s.observed_generation < next.generation);
        if creation_of_none {
            self.record_violation(format!(
                "the creation of {} is done before the instance has converged",
                next.instance
            ));
        }
        let Some(before) = self.tasks.insert(key, next.clone()) else { return };
        if before.state != TaskState::Process && before.state != next.state {
            self.record_violation(format!("{kind} of {} was {} and is {state}", next.instance, before.state.as_str()));
        }
        let rank = |state| match state {
            StepState::Pending => 0,
            StepState::Running | StepState::Failed => 1,
            StepState::Success => 2,
        };
        if before.steps.iter().zip(&next.steps).any(|(old, new)| rank(old.state) > rank(new.state)) {
            self.record_violation(format!("a step of {kind} of {} goes back", next.instance));
        }
    }

    /// Checks a change of a snapshot's record. A snapshot that is listed must be stored completely.
    fn change_snapshot(&mut self, key: &str, entry: Option<&Entry>, host: &Host) {
        let Some((id, name)) = key.strip_prefix(SNAPSHOTS_PREFIX).and_then(|rest| rest.split_once('/')) else { return };
        let Some(id) = InstanceId::parse(id) else { return };
        let place = (id.clone(), name.to_owned());
        let Some(entry) = entry else {
            self.snapshots.remove(&place);
            return;
        };
        let Some(next): Option<Snapshot> = self.decode_record(entry) else { return };
        let stored = host.stored.get(&(id.clone(), next.object.clone())).and_then(|stored| stored.contents.as_ref());
        // A snapshot that is being deleted is not listed.
        let is_lost = next.deleting || self.lost.contains(&next.object);
        if next.state == SnapshotState::Done && next.contents.as_ref() != stored && !is_lost {
            self.record_violation(format!("the snapshot {name} of {id} is listed and not there"));
        }
        let running = |s: &Snapshot| {
            s.instance == id && s.name != name && s.state == SnapshotState::Running && s.is_independent()
        };
        if next.state == SnapshotState::Running
            && next.is_independent()
            && let Some(other) = self.snapshots.values().find(|other| running(other))
        {
            let other = other.name.clone();
            self.record_violation(format!("the snapshots {name} and {other} of {id} are taken at once"));
        }
        let newest = || {
            let good = self.snapshots.values().filter(|snapshot| snapshot.instance == id && snapshot.is_good());
            good.max_by_key(|snapshot| snapshot.sort_key())
        };
        let is_retained = host.backups_observe && next.expires_at.is_none();
        if is_retained && next.deleting && newest().is_some_and(|newest| newest.name == name) {
            self.record_violation(format!(
                "the newest good snapshot of {id}, {name}, is given up though nobody asked for that"
            ));
        }
        if is_retained {
            self.violations.extend(crate::storage::deletion_violation(self, host, &next));
        }
        self.snapshots.insert(place, next);
    }

    fn put_address(&mut self, address: SocketAddr, entry: &Entry) {
        let Some(id) = std::str::from_utf8(&entry.value).ok().and_then(InstanceId::parse) else {
            self.record_violation(format!("{address} is held by nobody who has a name"));
            return;
        };
        if let Some(other) = self.addresses.insert(address, id.clone())
            && other != id
        {
            self.record_violation(format!("{id} takes {address} from {other}"));
        }
    }

    /// Checks the invariants among the records of one instance, after every transaction.
    fn check_instance_records(&mut self, id: &InstanceId) {
        let Some(instance) = self.instances.get(id) else {
            let has_events = self.events.get(id).is_some_and(|events| !events.is_empty());
            if self.status.contains_key(id) || has_events || self.others.values().any(|owner| owner == id) {
                self.record_violation(format!("something is recorded of {id}, which is not there"));
            }
            return;
        };
        let Some(status) = self.status.get(id) else { return };
        let mut found = Vec::new();
        if self.events.get(id).is_some_and(|events| events.len() as u64 > MAX_RECONCILER_EVENTS + 1) {
            found.push(format!("more events of {id} are kept than there may be"));
        }
        if status.observed_generation > instance.generation {
            found.push(format!("{id} has converged on a generation that nobody asked for"));
        }
        let addresses = status.members.iter().flat_map(|m| [m.client, m.peer]).chain(status.endpoint);
        let addresses = addresses.chain(status.public.as_ref().map(|public| public.listen));
        found.extend(
            addresses
                .filter(|address| self.addresses.get(address) != Some(id))
                .map(|address| format!("{id} uses {address}, which it does not hold")),
        );
        let changes = |task: &&Task| task.instance == *id && task.is_open() && task.kind.changes_instance();
        let open = self.tasks.values().filter(changes).count();
        if open > 1 {
            found.push(format!("{id} has {open} tasks under way"));
        }
        self.violations.extend(found);
    }

    /// Checks what a deleted instance has left behind. Its tasks may stay.
    fn check_deleted_instance(&mut self, instance: &Instance, host: &Host) {
        let id = &instance.id;
        let mut found = Vec::new();
        let is_released = host.released.contains(id);
        if !instance.spec.requests.deleting && !is_released {
            found.push(format!("{id} is forgotten although nobody deleted it"));
        }
        let must_remain = is_released || instance.spec.requests.releasing || !instance.spec.hosting.is_hosted();
        if must_remain && !host.members_of(id).any(|(_, member)| member.has_data()) {
            found.push(format!("{id} was released or detached, and its owner has no data left"));
        }
        if host.has_members_or_route(id) && !must_remain {
            found.push(format!("{id} is forgotten while something of it is left on the machine"));
        }
        if self.status.contains_key(id) || self.others.values().any(|owner| owner == id) {
            found.push(format!("{id} is forgotten while records of it are left"));
        }
        found.extend(
            self.addresses
                .iter()
                .filter(|(_, owner)| *owner == id && !is_released)
                .map(|(address, _)| format!("{id} is forgotten and still holds {address}")),
        );
        let tasks = self.tasks.values().filter(|task| task.instance == *id);
        found.extend(
            tasks
                .filter(|task| match task.kind {
                    TaskKind::DeleteInstance | TaskKind::ReleaseInstance => task.state != TaskState::Done,
                    _ => task.state == TaskState::Process,
                })
                .map(|task| format!("{id} is forgotten and its {} is {}", task.kind.as_str(), task.state.as_str())),
        );
        self.violations.extend(found);
    }
}

/// The instance of a policy or a secret.
fn owning_instance(key: &str) -> Option<InstanceId> {
    let rest = key.strip_prefix(POLICIES_PREFIX).or_else(|| key.strip_prefix("/secrets/"))?;
    InstanceId::parse(rest.split_once('/')?.0)
}
