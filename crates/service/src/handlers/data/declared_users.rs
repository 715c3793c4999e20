//! The reads and the record that a custom resource needs to keep its etcd users as it declares them. It makes every
//! change of a user through an action.

use cetcd_api::{Error, actions::GrantEtcdAccessRequest};
use cetcd_cluster::Login;
use cetcd_core::{Instance, InstanceId};
use cetcd_store::{Txn, records};

use super::clusters::unresponsive_error;
use crate::{
    Context, Service,
    changes::{commit::store_error, ownership::calling_resource},
};

impl Service {
    /// Whether a user or a role has the grant's name, and whether the grant would change either.
    pub async fn compare_with_grant(
        &self,
        instance: &Instance,
        request: &GrantEtcdAccessRequest,
    ) -> Result<(bool, bool), Error> {
        let grant = self.plan_grant(instance, request).await?;
        let exists = grant.roles_before.is_some() || grant.permissions_before.is_some();
        Ok((exists, grant.changes_role() || grant.changes_user()))
    }

    /// Whether the user can log in with this password.
    pub async fn is_user_password(&self, instance: &Instance, name: &str, password: &str) -> Result<bool, Error> {
        let login = Login { user: name.to_owned(), password: password.to_owned().into() };
        let verdict = self.clusters.reader.check_password(&self.member_targets(instance).await?, &login).await;
        Ok(verdict.map_err(|reason| unresponsive_error(&instance.id, &reason))? == Some(true))
    }

    /// Records whether the instance's resource manages the user and the role `name`.
    pub async fn set_declared(&self, id: &InstanceId, name: &str, is_declared: bool) -> Result<(), Error> {
        self.retry_on_conflict(id.as_str(), || async {
            let _alone = self.queues.lock_instance(id.as_str()).await;
            let found = records::get::<Instance>(self.store.as_ref(), &records::instance_key(id)).await;
            let found = found.map_err(|error| store_error("read an instance", &error))?;
            let mut record = found.ok_or_else(|| Error::instance_not_found(id.as_str()))?;

            let declared = &mut record.value.spec.meta.declared_users;
            let has_changed = if is_declared { declared.insert(name.to_owned()) } else { declared.remove(name) };
            let txn = Txn::new().replace_instance(&record.value, record.revision);
            Ok((!has_changed || self.commit(txn).await?).then_some(()))
        })
        .await
    }

    /// Forgets a declared user that somebody else has deleted, so that a resource leaves a later one of that name alone.
    pub(super) async fn forget_declaration(
        &self,
        context: &Context,
        instance: &Instance,
        name: &str,
    ) -> Result<(), Error> {
        if calling_resource(context).is_some() || !instance.spec.meta.declared_users.contains(name) {
            return Ok(());
        }
        self.set_declared(&instance.id, name, false).await
    }
}
