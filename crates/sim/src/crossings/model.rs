//! The owner's view of the data: the writes that clients were promised, and the users who may log in.
//!
//! With this model, clients write only through an open endpoint, and snapshots and restored data have etcd's users.

use std::collections::BTreeMap;

use cetcd_core::{InstanceId, recorded::backup::Contents, security::users::StoredUser};

use crate::{cluster::Cluster, sim::State};

/// The data of a cluster up to one of its writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Write {
    pub cluster: u64,
    pub number: u64,
}

impl Write {
    pub fn last_in(snapshot: &Contents) -> Self {
        Self { cluster: snapshot.cluster_id, number: snapshot.revision.unsigned_abs() }
    }
}

/// The users and the authentication of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Access {
    pub auth: bool,
    root_password: Option<String>,
    users: BTreeMap<String, StoredUser>,
}

impl Access {
    pub fn of(cluster: &Cluster) -> Self {
        Self { auth: cluster.auth, root_password: cluster.root_password.clone(), users: cluster.users.clone() }
    }
}

/// The facts that the checks of a crossing need.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnerModel {
    /// The users in each snapshot.
    snapshots: BTreeMap<Write, Access>,
    /// The snapshot that each restored cluster was made from.
    origins: BTreeMap<u64, Write>,
    /// The last write that each instance must have.
    pub promised: BTreeMap<InstanceId, Write>,
    /// The access that every cluster must have when it serves clients.
    pub access: Option<Access>,
    /// Whether a majority has lost its data. A restore then takes the users of its backup.
    pub has_lost_quorum: bool,
    /// The actions that the reconcilers have performed, in order.
    pub steps: Vec<String>,
    /// Clusters that served the wrong data or the wrong users.
    pub wrongly_served: Vec<String>,
    /// The snapshots that were taken of a half-finished restore.
    pub half_finished: Vec<String>,
}

impl OwnerModel {
    /// Whether `data` includes `write`, in its own cluster or in one that it was restored from.
    pub fn includes(&self, data: Write, write: Write) -> bool {
        let mut history = std::iter::successors(Some(data), |data| self.origin(data.cluster));
        history.any(|data| data.cluster == write.cluster && data.number >= write.number)
    }

    pub fn origin(&self, cluster: u64) -> Option<Write> {
        self.origins.get(&cluster).copied()
    }

    pub fn record_staging(&mut self, cluster: u64, snapshot: Write) {
        self.origins.insert(cluster, snapshot);
    }

    /// Gives a restored cluster the users of its snapshot.
    pub fn restore_access(&self, cluster: &mut Cluster) {
        let Some(access) = self.origin(cluster.id).and_then(|origin| self.snapshots.get(&origin)) else { return };
        cluster.auth = access.auth;
        cluster.root_password.clone_from(&access.root_password);
        cluster.users.clone_from(&access.users);
    }

    /// Records a write that `cluster` has just acknowledged to a client, and checks what that client has seen.
    pub fn record_write(&mut self, id: &InstanceId, cluster: &Cluster) {
        let write = Write { cluster: cluster.id, number: cluster.acknowledged };
        if let Some(earlier) = self.promised.insert(id.clone(), write)
            && !self.includes(write, earlier)
        {
            self.wrongly_served.push(format!("{id} serves without its write {}", earlier.number));
        }

        let Some(wanted) = &self.access else { return };
        if wanted.users != cluster.users && !self.has_lost_quorum {
            self.wrongly_served.push(format!("{id} serves with the users {:?}", cluster.users.keys()));
        }
        if wanted.auth && !cluster.auth {
            self.wrongly_served.push(format!("{id} serves without authentication"));
        }
    }

    /// The service does not watch authentication that was turned on with etcdctl, and cannot ask a lost cluster. A copy of
    /// an earlier backup is then as open as that backup.
    pub fn forget_auth_after_loss(&mut self) {
        if let Some(access) = self.access.as_mut().filter(|_| self.has_lost_quorum) {
            access.auth = false;
        }
    }

    /// Records the action in a reconciler's summary, which has the form `rule: Action { .. }, since reason`.
    pub fn record_step(&mut self, summary: &str) {
        let action = summary.split_once(": ").map_or("", |(_, rest)| rest);
        let name: String = action.chars().take_while(char::is_ascii_alphanumeric).collect();
        if name.starts_with(char::is_uppercase) {
            self.steps.push(name);
        }
    }
}

impl State {
    /// Records the users in a snapshot that is taken now.
    pub(crate) fn record_snapshot(&mut self, id: &InstanceId, data: Write) {
        let restore = self.audit.status.get(id).and_then(|status| status.restore.in_progress());
        let is_half_finished =
            restore.is_some_and(|begun| !begun.is_reversible() && begun.replaced.cluster_id != Some(data.cluster));
        let Some((model, cluster)) = self.host.owner.as_mut().zip(self.host.clusters.get(id)) else { return };

        model.snapshots.insert(data, Access::of(cluster));
        if is_half_finished {
            model.half_finished.push(format!("a snapshot of {id} has the data of a half-finished restore"));
        }
    }
}
