//! A store that was lost and is recovered from an older copy, by the planner of `cetcd store recover`.

use std::collections::{BTreeMap, BTreeSet};

use cetcd_core::{InstanceId, Status, recorded::backup::Snapshot};
use cetcd_store::{
    Entry, Op, Store, Txn,
    records::{self, SNAPSHOTS_PREFIX},
};
use futures::FutureExt;

use crate::{Fault, Sim, audit::Audit, services, sim::State};

/// Returns all entries of the store.
fn store_entries(sim: &Sim) -> Vec<Entry> {
    let range = sim.store().range("").now_or_never().and_then(Result::ok);
    range.map_or_default(|range| range.entries)
}

impl Sim {
    /// Takes a copy of the store, replacing the previous copy.
    pub(crate) fn copy_store(&self) {
        let copy = store_entries(self);
        self.state().copy = copy;
    }

    /// Replaces the store with its last copy. No control plane may be running.
    pub(crate) fn restore_store_from_copy(&self) {
        let copy = std::mem::take(&mut self.state().copy);
        if copy.is_empty() {
            return;
        }
        let now = self.state().clock();
        let Some(copy) = services::recover_from(&copy, now) else {
            return self.state().host.violations.push("the store cannot be recovered from its copy".to_owned());
        };
        let old: BTreeMap<&str, &Entry> = copy.iter().map(|entry| (entry.key.as_str(), entry)).collect();
        let was = store_entries(self);
        let gone = was.iter().filter(|entry| !old.contains_key(entry.key.as_str()));
        let gone = gone.map(|entry| Op::Delete { key: entry.key.clone() });
        let back = copy.iter().map(|entry| Op::put(entry.key.clone(), entry.value.clone()));
        for txn in Txn::batches(gone.chain(back)) {
            let done = self.store().txn(txn).now_or_never().is_some_and(|outcome| outcome.is_ok());
            if !done {
                self.state().host.violations.push("the copy of the store cannot be put back".to_owned());
            }
        }
        let back: Vec<_> = store_entries(self).into_iter().map(|entry| (entry.key.clone(), Some(entry))).collect();
        let mut state = self.state();
        let State { audit, host, trace, now, .. } = &mut *state;
        let before = std::mem::take(audit);
        audit.violations.clone_from(&before.violations);
        let listed = back.iter().filter_map(|(_, entry): &(String, Option<Entry>)| {
            let entry = entry.as_ref().filter(|entry| entry.key.starts_with(SNAPSHOTS_PREFIX))?;
            records::decode::<Snapshot>(entry).ok().map(|record| record.value)
        });
        let is_lost = |snapshot: &Snapshot| {
            let stored = host.stored.get(&(snapshot.instance.clone(), snapshot.object.clone()));
            stored.is_none_or(|stored| stored.contents.is_none())
        };
        audit.lost = listed.filter(is_lost).map(|snapshot| snapshot.object).collect();
        audit.commit(back, host, trace, *now);
        let mut outdated = changed_instances(&before, audit);
        // These members may have certificates and CAs that the older store does not know.
        let secret = |entry: &Entry| {
            entry.key.strip_prefix("/secrets/")?.split_once('/').and_then(|(id, _)| InstanceId::parse(id))
        };
        let other = |entry: &&Entry| old.get(entry.key.as_str()).is_none_or(|known| known.value != entry.value);
        outdated.extend(was.iter().filter(other).filter_map(secret));
        state.record_fault(
            Fault::StoreOlder,
            format_args!("the store is put back as an older copy; {outdated:?} changed since"),
        );
        for id in &outdated {
            state.host.invalidate_observation(id);
            let has_data = state.host.members_of(id).any(|(_, member)| member.has_data());
            let was_deleted =
                before.instances.get(id).is_none_or(|instance| instance.spec.requests.deleting && !has_data);
            if was_deleted && !state.host.released.contains(id) {
                // The data of a deleted instance is not needed.
                state.host.clusters.remove(id);
                state.host.formed.remove(id);
            }
        }
        // The copy has no record of the cluster, so it cannot know which members had joined.
        let State { audit, host, .. } = &mut *state;
        let is_unknown = |id: &InstanceId| audit.status.get(id).is_none_or(|status| status.cluster_id.is_none());
        for ((id, _), member) in &mut host.members {
            member.joined &= !(outdated.contains(id) && is_unknown(id));
        }
        // Without a route no client wrote, so nothing was acknowledged. A restored cluster is an exception, because it
        // starts with revisions.
        let members = &host.members;
        let is_restored =
            |id: &InstanceId| members.iter().any(|((of, _), member)| of == id && member.restored.is_some());
        let is_unused = |id: &InstanceId| is_unknown(id) && !host.routes.contains_key(id) && !is_restored(id);
        for (_, cluster) in host.clusters.iter_mut().filter(|(id, _)| is_unused(id)) {
            cluster.acknowledged = 0;
            cluster.history.clear();
        }
        state.outdated.extend(outdated);
    }
}

/// The instances whose members changed after the copy was taken. A person has to decide what to do with them.
fn changed_instances(before: &Audit, after: &Audit) -> BTreeSet<InstanceId> {
    let members = |audit: &Audit, id: &InstanceId| {
        let of = |status: &Status| -> Vec<_> {
            status.members.iter().map(|m| (m.ordinal, m.peer, m.identity.map(|identity| identity.member_id))).collect()
        };
        let status = audit.status.get(id);
        let instance = audit.instances.get(id).map(|instance| instance.spec.requests.deleting);
        (instance, status.map(|status| (status.cluster_id, of(status))))
    };
    let all: BTreeSet<&InstanceId> = before.instances.keys().chain(after.instances.keys()).collect();
    all.into_iter().filter(|id| members(before, id) != members(after, id)).cloned().collect()
}
