//! Models the files that a restore reads, and checks that it drops no acknowledged write that only they have.

use std::collections::BTreeMap;

use cetcd_core::{
    InstanceId,
    base::log_end::LogEnd,
    effects::user_step::UserStep,
    observed::stored_data::StoredData,
    security::users::{Bcrypt, ROOT, StoredUser, UserTable},
};

use crate::{Sim, cluster::Cluster, host::DataDirectory, sim::State};

/// The facts about past backups and clusters that the check needs, by cluster ID.
#[derive(Debug, Clone, Default)]
pub(crate) struct ReplacedModel {
    /// The last write that any snapshot has had.
    pub backed_up: BTreeMap<u64, u64>,
    /// The clusters that a restore has replaced, as they were then.
    pub clusters: BTreeMap<u64, Cluster>,
}

impl Cluster {
    /// Roles are not modelled, and a password is its own hash.
    fn user_table(&self) -> UserTable {
        let root =
            |password: &String| StoredUser { password: Some(Bcrypt(password.clone())), roles: vec![ROOT.into()] };
        let mut users = self.users.clone();
        users.extend(self.root_password.iter().map(|password| (ROOT.to_owned(), root(password))));
        UserTable { auth_enabled: self.auth, users, ..UserTable::default() }
    }

    pub(crate) fn apply_user_step(&mut self, step: &UserStep) {
        match step {
            UserStep::DeleteUser(name) if name != ROOT => {
                self.users.remove(name);
            }
            UserStep::AddUser { name, .. } if name != ROOT => {
                self.users.insert(name.clone(), StoredUser::default());
            }
            UserStep::SetRoles { name, roles } if name != ROOT => {
                self.users.entry(name.clone()).and_modify(|user| user.roles.clone_from(roles));
            }
            UserStep::DeleteUser(_) => self.root_password = None,
            UserStep::AddUser { password, .. } => self.root_password = password.clone().map(|password| password.0),
            UserStep::SetPassword { password, .. } => self.root_password = Some(password.0.clone()),
            UserStep::SetHash { hash, .. } => self.root_password = Some(hash.0.clone()),
            UserStep::EnableAuth => self.auth = true,
            UserStep::DeleteRole(_) | UserStep::SetRole { .. } | UserStep::SetRoles { .. } => {}
        }
    }
}

impl State {
    fn present_or_replaced_cluster(&self, instance: &InstanceId, id: u64) -> Option<&Cluster> {
        let present = self.host.clusters.get(instance).filter(|cluster| cluster.id == id);
        present.or_else(|| self.host.replaced.clusters.get(&id))
    }

    fn data_on_disk(&self, instance: &InstanceId, ordinal: u32) -> Option<DataDirectory> {
        self.host.members.get(&(instance.clone(), ordinal)).filter(|member| member.has_data())?.data
    }

    /// Reads a member's files. The last write is only in the WAL, as in a member that was killed.
    pub fn stored_data(&self, instance: &InstanceId, ordinal: u32) -> Option<StoredData> {
        let data = self.data_on_disk(instance, ordinal)?;
        Some(StoredData {
            cluster_id: data.cluster,
            log_end: LogEnd { term: 0, index: data.index },
            revision: data.index.saturating_sub(1).cast_signed(),
            has_unapplied_writes: true,
            users: self.present_or_replaced_cluster(instance, data.cluster)?.user_table(),
        })
    }

    /// Checks that a backup, the quarantine or another member has the acknowledged writes of data that is being swapped
    /// out, and will be deleted after the next backup.
    pub fn check_replaced_writes(&mut self, instance: &InstanceId, ordinal: u32, token: &str) {
        let Some(goes) = self.data_on_disk(instance, ordinal) else { return };
        let Some(cluster) = self.present_or_replaced_cluster(instance, goes.cluster) else { return };
        // No client has written to an earlier attempt of the same restore.
        let made_by = self.host.members[&(instance.clone(), ordinal)].restored.as_deref();
        if made_by.is_some_and(|made_by| made_by.split('.').next() == token.split('.').next()) {
            return;
        }

        let others = self.host.members_of(instance).filter(|(other, _)| *other != ordinal).filter_map(|(_, m)| m.data);
        let quarantined = self.host.quarantined.get(instance).into_iter().flat_map(BTreeMap::values).copied();
        let left = others.chain(quarantined).filter(|data| data.cluster == goes.cluster).map(|data| data.index);
        let most = left.chain(self.host.replaced.backed_up.get(&goes.cluster).copied()).max().unwrap_or_default();
        let is_only_copy = goes.index.min(cluster.acknowledged) > most;
        let what = format!("a restore drops the only copy of a write with {}", instance.member_name(ordinal));
        self.host.blame_controller_if(instance, is_only_copy, &what);
    }
}

impl Sim {
    /// The last write of each of the instance's quarantined copies.
    pub fn quarantined_writes(&self, instance: &InstanceId) -> Vec<u64> {
        let state = self.state();
        state.host.quarantined.get(instance).into_iter().flat_map(BTreeMap::values).map(|data| data.index).collect()
    }

    /// The last write that the cluster `id` acknowledged, if a restore has replaced it.
    pub fn last_replaced_write(&self, id: u64) -> Option<u64> {
        self.state().host.replaced.clusters.get(&id).map(|cluster| cluster.acknowledged)
    }

    /// Whether a client without credentials could write through the instance's endpoint now.
    pub fn is_open_to_all(&self, instance: &InstanceId) -> bool {
        let state = self.state();
        state.host.routes.contains_key(instance) && state.host.clusters.get(instance).is_some_and(|one| !one.auth)
    }
}
