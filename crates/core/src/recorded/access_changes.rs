//! The changes of etcd's users and roles that cetcd has made. A restore that takes the backup's users reads them, so
//! that it revives no access that was ended. See `docs/design/identity.md#ended-access-after-a-restore`.
//!
//! Each user and role has the state that cetcd last gave it, and the places in the cluster's history at which it last
//! lost access, gained some, and got a password. A backup that is not known to be past a loss of access is limited to
//! that state. A later backup is left alone, because its owner may have given the access back with etcdctl.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::lineage::Branch;
use crate::security::users::{ROOT, StoredPermission, UserTable, merge_permissions};

/// The number of restores after which backups are known to have the earlier changes.
const MAX_SETTLED_BRANCHES: usize = 16;

/// The record of one instance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AccessChanges {
    /// The number of the last change.
    count: u64,
    users: BTreeMap<String, Subject<String>>,
    roles: BTreeMap<String, Subject<StoredPermission>>,
    /// The branches that restores began, each with the last change that was in effect from its start.
    settled: Vec<(String, u64)>,
    /// Whether a loss of access was dropped for the size limit.
    pub is_incomplete: bool,
}

/// A user with its roles, or a role with its permissions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Subject<T> {
    /// `None` if it was deleted.
    state: Option<Vec<T>>,
    narrowed: Option<Stamp>,
    widened: Option<Stamp>,
    password: Option<Stamp>,
    /// Its last deletion, which a later one of the same name does not undo.
    deleted: Option<Stamp>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Stamp {
    number: u64,
    /// `None` until etcd has confirmed the change.
    at: Option<Place>,
}

/// A place in a cluster's history.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    branch: String,
    branch_number: u64,
    revision: i64,
    index: u64,
}

impl Place {
    /// `index` is the Raft index, or 0 if that is unknown. Changes of users move only the index.
    pub fn new(branch: Option<&Branch>, revision: i64, index: u64) -> Self {
        let branch_number = branch.map_or(0, |branch| branch.number);
        Self { branch: branch.map_or_default(|branch| branch.id.clone()), branch_number, revision, index }
    }

    fn is_at_or_after(&self, other: &Self) -> bool {
        let is_same_branch = !self.branch.is_empty() && self.branch == other.branch;
        is_same_branch && (self.revision, self.index) >= (other.revision, other.index)
    }
}

/// The data that a restore installs.
#[derive(Debug, Clone)]
pub struct RestoredData {
    /// Where it ends.
    pub end: Place,
    /// If the replaced cluster was rolled back: the last revision that it may share with its earlier history. A change
    /// that was made before the rollback was noticed has the earlier branch's ID, but is not in that branch's backups.
    pub shared_revision: Option<i64>,
}

/// One role of a user, or one permission of a role.
pub trait Right: Clone + PartialEq {
    /// Whether it allows everything that `other` allows.
    fn includes(&self, other: &Self) -> bool;
}

impl Right for String {
    fn includes(&self, other: &Self) -> bool {
        self == other
    }
}

impl Right for StoredPermission {
    fn includes(&self, other: &Self) -> bool {
        self.covers(other)
    }
}

/// Whether `held` allows everything that `wanted` allows.
pub fn includes_all<T: Right>(held: &[T], wanted: &[T]) -> bool {
    wanted.iter().all(|one| held.iter().any(|own| own.includes(one)))
}

/// A change of one user or role. `None` means that it does not exist.
#[derive(Debug, Clone)]
pub struct Transition<T> {
    /// Its name.
    pub name: String,
    /// Its roles or permissions in the cluster.
    pub before: Option<Vec<T>>,
    /// Those after the change.
    pub after: Option<Vec<T>>,
    /// Whether it gets another password.
    pub sets_password: bool,
}

fn exceeds<T: Right>(one: Option<&[T]>, other: Option<&[T]>) -> bool {
    one.is_some_and(|one| other.is_none_or(|other| !includes_all(other, one)))
}

impl<T: Right> Transition<T> {
    /// Whether it takes away something that the cluster allows now.
    pub fn narrows(&self) -> bool {
        exceeds(self.before.as_deref(), self.after.as_deref())
    }

    fn record(&self, all: &mut BTreeMap<String, Subject<T>>, number: u64) {
        let known = all.get(&self.name);
        // A cluster that was rolled back may lack a user or a permission that its backups have.
        let was_wider = known.is_some_and(|known| exceeds(known.state.as_deref(), self.after.as_deref()));
        let narrows = self.narrows() || was_wider || (self.after.is_none() && known.is_none());
        let widens = exceeds(self.after.as_deref(), self.before.as_deref());
        let replaces_password = self.sets_password && (self.before.is_some() || known.is_some());
        if self.name == ROOT || !(narrows || widens || replaces_password || known.is_some()) {
            return;
        }

        let new = Subject { state: None, narrowed: None, widened: None, password: None, deleted: None };
        let subject = all.entry(self.name.clone()).or_insert(new);
        subject.state.clone_from(&self.after);
        let deletes = narrows && self.after.is_none();
        for (happens, stamp) in [narrows, widens, replaces_password, deletes].into_iter().zip(subject.stamps_mut()) {
            if happens {
                *stamp = Some(Stamp { number, at: None });
            }
        }
    }
}

/// The transitions of one request.
#[derive(Debug, Clone, Default)]
pub struct AccessChange {
    /// Those of users.
    pub users: Vec<Transition<String>>,
    /// Those of roles.
    pub roles: Vec<Transition<StoredPermission>>,
}

impl<T> Subject<T> {
    fn stamps_mut(&mut self) -> [&mut Option<Stamp>; 4] {
        [&mut self.narrowed, &mut self.widened, &mut self.password, &mut self.deleted]
    }

    /// The least valuable subject sorts first.
    fn value(&self) -> (bool, u64) {
        let stamps = [&self.narrowed, &self.widened, &self.password].into_iter().flatten();
        (self.narrowed.is_some(), stamps.map(|stamp| stamp.number).max().unwrap_or(0))
    }
}

/// The users or the roles whose changes a backup lacks.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Missing {
    /// Those that were deleted.
    pub deleted: Vec<String>,
    /// Those that were deleted and created again.
    pub recreated: Vec<String>,
    /// Those that lost some access.
    pub narrowed: Vec<String>,
    /// Those that were created or got more access.
    pub widened: Vec<String>,
    /// Those that got another password.
    pub passwords: Vec<String>,
}

/// Where the users of a cluster come from after a restore in place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UsersAfterRestore {
    /// From the replaced cluster.
    Kept,
    /// From the backup, without the access that was taken away since.
    Limited,
    /// From the backup, as the owner asked.
    OfBackup,
}

impl AccessChanges {
    /// Records a change before it is sent. Returns whether there was anything to record.
    pub fn begin(&mut self, change: &AccessChange) -> bool {
        let before = self.clone();
        for user in &change.users {
            user.record(&mut self.users, before.count + 1);
        }
        for role in &change.roles {
            role.record(&mut self.roles, before.count + 1);
        }

        let has_changed = *self != before;
        self.count += u64::from(has_changed);
        has_changed
    }

    /// The number of the last change.
    pub fn last_number(&self) -> u64 {
        self.count
    }

    /// Records that the cluster has the change `number` from `place` on.
    pub fn confirm(&mut self, number: u64, place: &Place) {
        let users = self.users.values_mut().flat_map(Subject::stamps_mut);
        let stamps = users.chain(self.roles.values_mut().flat_map(Subject::stamps_mut));
        for stamp in stamps.flatten().filter(|stamp| stamp.number == number) {
            stamp.at = Some(place.clone());
        }
    }

    /// Forgets the oldest user or role, preferably one that never lost access. Returns false if there is none.
    pub fn drop_oldest(&mut self) -> bool {
        let users = self.users.iter().map(|(name, one)| (one.value(), true, name));
        let roles = self.roles.iter().map(|(name, one)| (one.value(), false, name));
        let Some(((was_narrowed, _), is_user, name)) = users.chain(roles).min() else { return false };

        let name = name.clone();
        if is_user {
            self.users.remove(&name);
        } else {
            self.roles.remove(&name);
        }
        self.is_incomplete |= was_narrowed;
        true
    }

    /// Whether cetcd has created, changed or deleted a user of this name.
    pub fn knows_user(&self, name: &str) -> bool {
        self.users.contains_key(name)
    }

    /// Whether cetcd has deleted the user `name`, and has not created it again.
    pub fn has_deleted(&self, name: &str) -> bool {
        self.users.get(name).is_some_and(|user| user.state.is_none() && user.deleted.is_some())
    }

    /// The permissions that cetcd last gave the user `name` through the role of that name.
    pub fn granted(&self, name: &str) -> &[StoredPermission] {
        let roles = self.users.get(name).and_then(|user| user.state.as_ref());
        let role = self.roles.get(name).filter(|_| roles.is_some_and(|roles| roles.iter().any(|role| role == name)));
        role.and_then(|role| role.state.as_deref()).unwrap_or_default()
    }

    /// Whether `data` is known to have the change.
    fn is_in(&self, data: &RestoredData, stamp: &Stamp) -> bool {
        let is_certain = |place: &&Place| data.shared_revision.is_none_or(|shared| place.revision < shared);
        let is_settled = |(branch, through): &(String, u64)| *branch == data.end.branch && stamp.number <= *through;
        stamp.at.as_ref().filter(is_certain).is_some_and(|place| data.end.is_at_or_after(place))
            || self.settled.iter().any(is_settled)
    }

    fn lacks_narrowing<T>(&self, data: &RestoredData, subject: &Subject<T>) -> bool {
        subject.narrowed.as_ref().is_some_and(|stamp| !self.is_in(data, stamp))
    }

    fn is_recreated_after<T>(&self, data: &RestoredData, subject: &Subject<T>) -> bool {
        subject.state.is_some() && subject.deleted.as_ref().is_some_and(|stamp| !self.is_in(data, stamp))
    }

    /// Whether `data` is from before a grant or a new password. Data of a later branch usually has it. This decides
    /// only what is reported, so it takes the recorded place as it is.
    fn precedes(&self, data: &RestoredData, stamp: Option<&Stamp>) -> bool {
        let is_before = |place: &Place| {
            if place.branch == data.end.branch {
                !data.end.is_at_or_after(place)
            } else {
                data.end.branch_number <= place.branch_number
            }
        };
        stamp.is_some_and(|stamp| !self.is_in(data, stamp) && stamp.at.as_ref().is_none_or(is_before))
    }

    /// Whether `data` may have access that was taken away.
    pub fn may_revive_access(&self, data: &RestoredData) -> bool {
        self.users.values().any(|user| self.lacks_narrowing(data, user))
            || self.roles.values().any(|role| self.lacks_narrowing(data, role))
    }

    /// The users and roles of `data`, without the access that was taken away since. A user that was deleted and created
    /// again stays for its new certificates, but gets an empty hash, because its password belongs to the deleted one.
    pub fn limit(&self, data: &RestoredData, restored: &UserTable) -> UserTable {
        let mut limited = restored.clone();
        for (name, user) in self.users.iter().filter(|(_, user)| self.lacks_narrowing(data, user)) {
            match (&user.state, limited.users.get_mut(name)) {
                (Some(kept), Some(stored)) => {
                    stored.roles.retain(|role| kept.contains(role));
                    if let Some(hash) = stored.password.as_mut().filter(|_| self.is_recreated_after(data, user)) {
                        hash.0.clear();
                    }
                }
                _ => drop(limited.users.remove(name)),
            }
        }

        for (name, role) in self.roles.iter().filter(|(_, role)| self.lacks_narrowing(data, role)) {
            match (&role.state, limited.roles.get_mut(name)) {
                (Some(kept), Some(stored)) if includes_all(kept, stored) => {}
                (Some(kept), Some(stored)) => {
                    let common = stored.iter().flat_map(|one| kept.iter().filter_map(|own| one.intersection(own)));
                    *stored = merge_permissions(common);
                }
                _ => drop(limited.roles.remove(name)),
            }
        }
        limited
    }

    /// The changes that `data` lacks: those of users, and those of roles.
    pub fn missing_from(&self, data: &RestoredData) -> [Missing; 2] {
        let mut users = self.missing_among(data, &self.users);
        users.narrowed.retain(|name| !users.recreated.contains(name));
        users.passwords.retain(|name| !users.recreated.contains(name));
        [users, self.missing_among(data, &self.roles)]
    }

    fn missing_among<T>(&self, data: &RestoredData, all: &BTreeMap<String, Subject<T>>) -> Missing {
        let names = |is_meant: &dyn Fn(&Subject<T>) -> bool| {
            all.iter().filter(|(_, one)| is_meant(one)).map(|(name, _)| name.clone()).collect()
        };
        Missing {
            deleted: names(&|one| one.state.is_none() && self.lacks_narrowing(data, one)),
            recreated: names(&|one| self.is_recreated_after(data, one)),
            narrowed: names(&|one| one.state.is_some() && self.lacks_narrowing(data, one)),
            widened: names(&|one| one.state.is_some() && self.precedes(data, one.widened.as_ref())),
            passwords: names(&|one| one.state.is_some() && self.precedes(data, one.password.as_ref())),
        }
    }

    /// Records that a restore of `data` has begun `branch`, and forgets the changes that it has undone.
    pub fn settle(&mut self, data: &RestoredData, branch: &Branch, users: UsersAfterRestore) {
        let before = self.clone();
        let forget_undone = |[narrowed, widened, password, deleted]: [&mut Option<Stamp>; 4]| {
            for stamp in [narrowed, deleted] {
                stamp.take_if(|stamp| users == UsersAfterRestore::OfBackup && !before.is_in(data, stamp));
            }
            for stamp in [widened, password] {
                stamp.take_if(|stamp| users != UsersAfterRestore::Kept && before.precedes(data, Some(stamp)));
            }
        };
        self.users.values_mut().map(Subject::stamps_mut).for_each(forget_undone);
        self.roles.values_mut().map(Subject::stamps_mut).for_each(forget_undone);

        self.settled.push((branch.id.clone(), self.count));
        self.settled.drain(..self.settled.len().saturating_sub(MAX_SETTLED_BRANCHES));
    }
}
