//! Decides what survives of the data that a restore in place replaces: its last writes, and its users.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use cetcd_core::{
    Status,
    base::quorum::quorum,
    desired::instance::Restore,
    effects::user_step::{Plain, UserStep},
    observed::stored_data::StoredData,
    recorded::status::{LateWrites, Restoring},
    security::users::{ROOT, StoredUser, UserTable},
};

/// Whether the present users outlive the restore. After a loss they may be missing or outdated, so the backup's count.
pub fn keeps_users(status: &Status, wanted: &Restore, begun: &Restoring) -> bool {
    let is_stopped_as_planned =
        status.hibernation.is_some() || status.members.iter().any(|record| record.planned_stop.is_some());
    let is_intact = (begun.preparation.has_served || is_stopped_as_planned) && !status.has_lost_history();
    !wanted.restores_users && wanted.recovery.is_none() && is_intact
}

/// The users of the copy that has seen the most changes of them.
pub fn newest_users(copies: &[(u32, StoredData)]) -> Option<&UserTable> {
    copies.iter().map(|(_, data)| &data.users).max_by_key(|users| users.revision)
}

/// Finds writes that exist only in the stopped members' data.
///
/// `copies` has the data that could be read, of a cluster with `size` members. Some backup has all writes up to the
/// revision `backed_up`.
pub fn late_writes(copies: &[(u32, StoredData)], size: usize, backed_up: i64) -> Option<LateWrites> {
    // Every acknowledged write is in the longest log of any majority.
    let longest = copies.iter().max_by_key(|(_, data)| (data.log_end, data.revision));
    let Some((ordinal, data)) = longest.filter(|_| copies.len() >= quorum(size)) else {
        return Some(LateWrites::Unknown);
    };
    (data.revision > backed_up || data.has_unapplied_writes).then_some(LateWrites::In { ordinal: *ordinal })
}

/// The ways in which a restored cluster can be given passwords.
pub struct PasswordSources<'a> {
    /// Whether etcd accepts a hash in place of a password.
    pub takes_hashes: bool,
    /// Root's password, if cetcd stores it.
    pub root: Option<&'a str>,
    /// Draws a password that nobody knows.
    pub random: &'a dyn Fn() -> String,
}

/// The changes that give a restored cluster the users of the replaced one.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct UserPlan {
    /// The changes, in order.
    pub steps: Vec<UserStep>,
    /// The users whose password stops working.
    pub lost_passwords: Vec<String>,
}

/// Plans the changes from `restored` to `kept`. After an interruption, plan again from the cluster's users.
///
/// Authentication is never turned off. If only `restored` has it on, its root stays, because cetcd must still log in.
pub fn plan_users(restored: &UserTable, kept: &UserTable, passwords: &PasswordSources<'_>) -> UserPlan {
    let mut plan = UserPlan::default();
    // etcd refuses to delete the user and the role root while authentication is on.
    let is_fixed = |name: &str| name == ROOT && restored.auth_enabled;
    let extra_users = restored.users.keys().filter(|name| !kept.users.contains_key(*name) && !is_fixed(name));
    plan.steps.extend(extra_users.cloned().map(UserStep::DeleteUser));

    // A changed role is created again, because a grant does not always replace the permission for the same range.
    // The permissions of the role root have no effect. From 3.6 on, etcd does not list them, so they cannot be revoked.
    let is_same = |name: &String, from: &UserTable, to: &UserTable| {
        to.roles.get(name).is_some_and(|permissions| name == ROOT || from.roles.get(name) == Some(permissions))
    };
    let differing = restored.roles.iter().filter(|(name, _)| !is_same(name, restored, kept));
    let deleted_roles: BTreeSet<&String> = differing.map(|(name, _)| name).filter(|name| !is_fixed(name)).collect();
    plan.steps.extend(deleted_roles.iter().map(|name| UserStep::DeleteRole((*name).clone())));
    for (name, permissions) in kept.roles.iter().filter(|(name, _)| !is_same(name, kept, restored)) {
        let permissions = if name == ROOT { Vec::new() } else { permissions.clone() };
        plan.steps.push(UserStep::SetRole { name: name.clone(), permissions });
    }

    for (name, wanted) in kept.users.iter().filter(|(name, _)| kept.auth_enabled || !is_fixed(name)) {
        let present = restored.users.get(name);
        let has_password = present.is_some_and(|present| present.password == wanted.password);
        // Creating a user makes etcd hash a password, which takes far longer than any other change.
        let has_other_hash = passwords.takes_hashes && present.is_some_and(|present| present.password.is_some());
        let hash = wanted.password.as_ref().filter(|_| has_other_hash);
        match present {
            _ if has_password => {}
            _ if let Some(hash) = hash => plan.steps.push(UserStep::SetHash { name: name.clone(), hash: hash.clone() }),
            Some(present) if is_fixed(name) => plan.change_root_password(present, wanted, passwords),
            _ => plan.create_user(name, present.is_some(), wanted, passwords),
        }

        let is_known = |role: &&String| *role == ROOT || kept.roles.contains_key(*role);
        let roles: Vec<String> = wanted.roles.iter().filter(is_known).cloned().collect();
        let has_roles = present.is_some_and(|present| present.roles == roles);
        if (!has_password && hash.is_none()) || !has_roles || roles.iter().any(|role| deleted_roles.contains(role)) {
            plan.steps.push(UserStep::SetRoles { name: name.clone(), roles });
        }
    }

    if kept.auth_enabled && !restored.auth_enabled {
        plan.steps.push(UserStep::EnableAuth);
    }
    plan
}

impl UserPlan {
    /// Divides the steps into stages that must run in order. The sequences of one stage may run at the same time.
    pub fn stages(&self) -> Vec<Vec<&[UserStep]>> {
        // Root's changes can end cetcd's login, so they run alone.
        let stage = |step: &UserStep| match step {
            _ if step.name() == ROOT => 0,
            UserStep::DeleteRole(_) => 1,
            UserStep::SetRole { .. } => 2,
            _ => 3,
        };
        let stages = self.steps.chunk_by(|a, b| stage(a) == stage(b));
        stages.map(|steps| steps.chunk_by(|a, b| a.name() == b.name()).collect()).collect()
    }

    /// Creates the user, in place of any that has its name. Whether a user has a password is fixed at its creation.
    fn create_user(&mut self, name: &str, exists: bool, wanted: &StoredUser, passwords: &PasswordSources<'_>) {
        if exists {
            self.steps.push(UserStep::DeleteUser(name.to_owned()));
        }
        let hash = wanted.password.as_ref().filter(|_| passwords.takes_hashes);
        let password = wanted.password.as_ref().map(|_| match hash {
            Some(_) => Plain((passwords.random)()),
            None => self.password_without_hash(name, passwords),
        });
        self.steps.push(UserStep::AddUser { name: name.to_owned(), password });
        self.steps.extend(hash.map(|hash| UserStep::SetHash { name: name.to_owned(), hash: hash.clone() }));
    }

    /// Changes the password of a root that cannot be deleted.
    fn change_root_password(&mut self, present: &StoredUser, wanted: &StoredUser, passwords: &PasswordSources<'_>) {
        let name = ROOT.to_owned();
        let step = match &wanted.password {
            _ if present.password.is_none() => return self.lost_passwords.push(name),
            Some(_) => UserStep::SetPassword { name, password: self.password_without_hash(ROOT, passwords) },
            None => UserStep::SetPassword { name, password: Plain((passwords.random)()) },
        };
        self.steps.push(step);
    }

    /// The password for a user whose hash etcd does not accept.
    fn password_without_hash(&mut self, name: &str, passwords: &PasswordSources<'_>) -> Plain {
        if let Some(known) = passwords.root.filter(|_| name == ROOT) {
            return Plain(known.to_owned());
        }
        self.lost_passwords.push(name.to_owned());
        Plain((passwords.random)())
    }
}
