//! Instances that a custom resource describes: its requests, and the refusal of those that it would undo.

use std::{sync::Arc, time::Instant};

use cetcd_api::{Code, Error, Input};
use cetcd_core::{Instance, instance::Spec, owner::Owner, task::TaskKind};
use serde_json::Value;

use super::{Service, expiry::as_root};
use crate::{Context, Dispatch, Gateway, accounts::ROOT_ACCOUNT, audit::Record};

/// Stands before the name of a resource where other requests have a SecretId, also in the audit log. No key pair has a slash.
const RESOURCE: &str = "EtcdInstance/";

/// The owner of an instance that this request creates.
pub(super) fn owner(context: &Context) -> Option<Owner> {
    context.secret_id.strip_prefix(RESOURCE).map(|name| Owner { name: name.to_owned(), released: false })
}

/// Refuses a change of what a resource describes, unless that resource asks for it.
pub(super) fn require_owner(context: &Context, current: &Spec, wanted: &Spec) -> Result<(), Error> {
    let Some(name) = current.owner_against(wanted).filter(|_| owner(context) != current.owner) else { return Ok(()) };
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

impl Gateway<Service> {
    /// The instance that the resource `namespace/name` made.
    pub async fn owned_by(&self, name: &str) -> Result<Option<Arc<Instance>>, Error> {
        self.catch_up().await?;
        Ok(self
            .service()
            .view
            .instances_where(|one| one.spec.owner.as_ref().is_some_and(|owner| owner.name == name))
            .pop())
    }

    /// Calls an action for that resource, in the first account. Answers what stands under `Response`; nothing for a dry run
    /// that would succeed.
    pub async fn call_for(&self, name: &str, region: &str, action: &str, parameters: &Value) -> Result<Value, Error> {
        let action = cetcd_api::find(action).ok_or_else(Error::internal)?;
        let own = Context::of_service(ROOT_ACCOUNT, region, self.inner.clock.now());
        let (context, started) = (Context { secret_id: format!("{RESOURCE}{name}").into(), ..own }, Instant::now());
        let body = parameters.to_string();
        let outcome = self.service().dispatch(&context, action, Input::Json(body.as_bytes()), || Ok(())).await;
        let answer = match outcome.result {
            Err(error) if error.code() == Code::DryRunOperation => return Ok(Value::Null),
            answer => answer?,
        };
        if action.changes {
            self.audit(&Record::new(&context, action.name, outcome.parameters, None, started.elapsed()));
        }
        serde_json::from_slice::<Value>(&answer)
            .map(|mut answer| answer["Response"].take())
            .map_err(|_| Error::internal())
    }

    /// Leaves an instance to other callers than its resource, or gives it back.
    pub async fn release(&self, instance: &Instance, released: bool) -> Result<(), Error> {
        let owner = instance.spec.owner.clone().map(|owner| Owner { released, ..owner });
        if owner == instance.spec.owner {
            return Ok(());
        }
        let change = |instance: &mut Instance| {
            instance.spec.owner.clone_from(&owner);
            Ok(())
        };
        self.service()
            .converge(
                &as_root(instance, self.inner.clock.now()),
                instance.id.as_str(),
                TaskKind::ModifyAttribute,
                change,
            )
            .await
    }
}
