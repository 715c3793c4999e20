//! Instances that a custom resource describes: its requests, and the refusal of those that it would undo.

use std::sync::Arc;

use cetcd_api::{Code, Error};
use cetcd_core::{Instance, instance::Spec, owner::Owner, task::TaskKind};
use jiff::Timestamp;

use crate::{Context, Service, accounts::ROOT_ACCOUNT};

/// Stands before the name of a resource where other requests have a SecretId, also in the audit log. No key pair has a slash.
const RESOURCE: &str = "EtcdInstance/";

/// The owner of an instance that this request creates.
pub(crate) fn owner(context: &Context) -> Option<Owner> {
    context.secret_id.strip_prefix(RESOURCE).map(|name| Owner { name: name.to_owned(), released: false })
}

/// Refuses a change of what a resource describes, unless that resource asks for it.
pub(crate) fn require_owner(context: &Context, current: &Spec, wanted: &Spec) -> Result<(), Error> {
    let Some(name) = current.owner_against(wanted).filter(|_| owner(context) != current.meta.owner) else {
        return Ok(());
    };
    Err(Error::new(
        Code::OperationDenied,
        format!(
            "The Kubernetes resource EtcdInstance `{name}` manages the size, version, subnets and storage of this instance. Change or delete that resource instead."
        ),
        format!(
            "该实例的规模、版本、子网和存储由 Kubernetes 资源 EtcdInstance `{name}` 管理，请改为修改或删除该资源。"
        ),
    ))
}

impl Service {
    /// The instance that the resource `namespace/name` created.
    pub fn owned_by(&self, name: &str) -> Option<Arc<Instance>> {
        self.view.instances_where(|one| one.spec.meta.owner.as_ref().is_some_and(|owner| owner.name == name)).pop()
    }

    /// The context of a request that this resource makes, in the first account.
    pub fn as_resource(&self, name: &str, region: &str, now: Timestamp) -> Context {
        Context { secret_id: format!("{RESOURCE}{name}").into(), ..self.as_root(ROOT_ACCOUNT, region, now) }
    }

    /// Lets other callers change an instance that a resource describes, or gives it back to the resource.
    pub async fn release(&self, instance: &Instance, released: bool, now: Timestamp) -> Result<(), Error> {
        let owner = instance.spec.meta.owner.clone().map(|owner| Owner { released, ..owner });
        if owner == instance.spec.meta.owner {
            return Ok(());
        }
        let change = |instance: &mut Instance| {
            instance.spec.meta.owner.clone_from(&owner);
            Ok(())
        };
        let context = self.as_root(&instance.account, &instance.region, now);
        self.converge(&context, instance.id.as_str(), TaskKind::ModifyAttribute, change).await
    }
}
