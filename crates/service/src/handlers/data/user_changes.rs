//! Sends one change of a user or a role to etcd. Records it for later restores, and has the open connections closed if
//! it takes access away.

use cetcd_api::{Error, refusal, values::OpenConnections};
use cetcd_cluster::{
    Login, Target,
    users::{Change, DesiredUser, PageRequest, Permission, User},
};
use cetcd_core::{
    Instance, InstanceId,
    recorded::access_changes::{AccessChange, AccessChanges, Place, Transition},
    report::suggestion::Suggestion,
    security::users::StoredPermission,
};
use cetcd_store::{access_changes, records::Record};

use super::{
    clusters::{unconfirmed_write_error, unresponsive_error},
    narrowing::open_connections,
};
use crate::{Context, Service, changes::commit::store_error, dry_run, steps::SuggestionExt};

/// How long a response waits for a member to report its position.
const POSITION_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1);

type ClusterResult<T> = Result<T, cetcd_cluster::Error>;

pub(super) fn to_stored(permissions: &[Permission]) -> Vec<StoredPermission> {
    permissions.iter().map(StoredPermission::from).collect()
}

impl Service {
    /// Applies the change. If it narrows access, returns how the open connections end.
    pub(super) async fn change_users(
        &self,
        context: &Context,
        instance: &Instance,
        change: Change,
    ) -> Result<Option<OpenConnections>, Error> {
        let id = &instance.id;
        let through = self.member_targets(instance).await?;
        // A request that is refused must not be recorded, or disconnect anybody.
        let roles = if let Change::SetUser(user) = &change { user.roles.clone() } else { None };
        self.send_change(id, &through, &Change::Check(roles.unwrap_or_default())).await?;
        if dry_run::is_active() {
            return Ok(None);
        }

        let assessed = self.assess(&through, &change).await;
        let (access, affects_clients) = assessed.map_err(|reason| unresponsive_error(id, &reason))?;
        let disconnects = affects_clients && self.auth_is_on(instance).await != Some(false);

        // A change that times out may still have been made, so it is recorded first. A store that refuses the record
        // must not keep the access open.
        let recorded = self.edit_access_changes(id, |all| all.begin(&access)).await;
        let sending = self.send_change(id, &through, &change);
        if disconnects {
            self.with_narrowing(context, id, sending).await?;
        } else {
            sending.await?;
        }

        let narrows = access.users.iter().any(Transition::narrows) || access.roles.iter().any(Transition::narrows);
        match recorded {
            Ok(Some(number)) => self.confirm_change(id, &through, number).await,
            Err(_) if narrows => return Err(unrecorded_error()),
            Ok(None) | Err(_) => {}
        }
        Ok(disconnects.then(|| open_connections(instance)))
    }

    /// Describes the change, and says whether a client may lose access by it.
    async fn assess(&self, through: &[Target], change: &Change) -> ClusterResult<(AccessChange, bool)> {
        let reader = &self.clusters.reader;
        let mut access = AccessChange::default();
        let (name, after) = match change {
            Change::SetUser(user) => return Ok(of_user(self.user_transition(through, user).await?)),
            Change::DeleteUser(name) => {
                let before = reader.user_roles(through, name).await?;
                return Ok(of_user(Transition { name: name.clone(), before, after: None, sets_password: false }));
            }
            Change::Check(_) => return Ok((access, false)),
            Change::SetRole(role) => (&role.name, Some(to_stored(&role.permissions))),
            Change::DeleteRole(name) => (name, None),
        };

        let before = reader.role_permissions(through, name).await?.as_deref().map(to_stored);
        let role = Transition { name: name.clone(), before, after, sets_password: false };
        let holders = if role.narrows() { self.users_with_role(through, name).await? } else { Vec::new() };
        let has_holders = !holders.is_empty();
        for User { name: user, roles } in holders.into_iter().filter(|_| role.after.is_none()) {
            let after = roles.iter().filter(|role| *role != name).cloned().collect();
            access.users.push(Transition { name: user, before: Some(roles), after: Some(after), sets_password: false });
        }
        access.roles.push(role);
        Ok((access, has_holders))
    }

    pub(super) async fn users_with_role(&self, through: &[Target], role: &String) -> ClusterResult<Vec<User>> {
        let mut users = self.clusters.reader.users(through, PageRequest::ALL).await?.items;
        users.retain(|user| user.roles.contains(role));
        Ok(users)
    }

    async fn user_transition(&self, through: &[Target], user: &DesiredUser) -> ClusterResult<Transition<String>> {
        let reader = &self.clusters.reader;
        let before = reader.user_roles(through, &user.name).await?;
        let after = user.roles.clone().or_else(|| before.clone()).unwrap_or_default();

        // A script may set the same password at every run. The check fails for a user that has no password.
        let mut sets_password = user.password.is_some();
        if let Some(password) = user.password.clone().filter(|_| before.is_some()) {
            let verdict = reader.check_password(through, &Login { user: user.name.clone(), password }).await;
            sets_password = !matches!(verdict, Ok(Some(true)));
        }
        Ok(Transition { name: user.name.clone(), before, after: Some(after), sets_password })
    }

    pub(crate) async fn access_changes(&self, id: &InstanceId) -> Result<Record<AccessChanges>, Error> {
        let record = access_changes::get(self.store.as_ref(), &self.sealer, id).await;
        record.map_err(|error| store_error("read the changes of etcd's users", &error))
    }

    /// Stores the record if `edit` returns true, and then returns the number of its last change.
    async fn edit_access_changes(
        &self,
        id: &InstanceId,
        edit: impl Fn(&mut AccessChanges) -> bool + Send + Sync,
    ) -> Result<Option<u64>, Error> {
        self.retry_on_conflict(id.as_str(), || async {
            let mut record = self.access_changes(id).await?;
            if !edit(&mut record.value) {
                return Ok(Some(None));
            }
            let number = record.value.last_number();
            Ok(self.commit(access_changes::replace(&self.sealer, id, record)).await?.then_some(Some(number)))
        })
        .await
    }

    /// Records from where on the cluster's history has the change. Without that, every backup counts as lacking it,
    /// which is safe.
    async fn confirm_change(&self, id: &InstanceId, through: &[Target], number: u64) {
        // Any member may have made the change, and the others may lag.
        let statuses = futures::future::join_all(
            through.iter().map(|target| self.with_timeout(POSITION_TIMEOUT, self.clusters.reader.status(target))),
        );
        let ends: Option<Vec<_>> =
            statuses.await.into_iter().map(|status| status?.ok().map(|own| (own.revision, own.raft_index))).collect();
        let Some((revision, index)) = ends.into_iter().flatten().max() else { return };

        let branch = self.view.status(id).and_then(|status| status.branch());
        let place = Place::new(branch.as_ref(), revision, index);
        let confirm = |all: &mut AccessChanges| {
            all.confirm(number, &place);
            true
        };
        if let Err(error) = self.edit_access_changes(id, confirm).await {
            tracing::warn!(instance = %id, %error, "cannot record the position of a change of etcd's users");
        }
    }

    async fn send_change(&self, id: &InstanceId, through: &[Target], change: &Change) -> Result<(), Error> {
        match self.writer.change_users(through, change).await {
            Ok(()) => Ok(()),
            Err(cetcd_cluster::Error::NoSuchRole { name }) => Err(refusal!(
                ResourceNotFound,
                "The etcd role `{name}` does not exist. Create it with SetEtcdRole.",
                "etcd 角色 `{name}` 不存在，请通过 SetEtcdRole 创建。"
            )
            .with_suggested_action(Suggestion::SetRole, "SetEtcdRole")),
            Err(error) => Err(unconfirmed_write_error(id, &error)),
        }
    }
}

fn of_user(user: Transition<String>) -> (AccessChange, bool) {
    let affects_clients = user.narrows() || (user.sets_password && user.before.is_some());
    (AccessChange { users: vec![user], roles: Vec::new() }, affects_clients)
}

fn unrecorded_error() -> Error {
    refusal!(
        ResourceUnavailable,
        "The change was applied, but the metadata store could not record it. If you restore an earlier backup after a loss of data, repeat this change.",
        "变更已生效，但元数据存储未能记录该变更。若在数据丢失后恢复更早的备份，请重新执行此变更。"
    )
}
