//! The entrance for `EtcdInstance` resources. Their requests need no signature, and are audited like any other.

use std::{sync::Arc, time::Instant};

use cetcd_api::{Code, Error, Input};
use cetcd_core::Instance;
use cetcd_service::{Dispatch, Service, audit::Caller};
use serde_json::Value;

use crate::Gateway;

impl Gateway<Service> {
    /// The instance that the resource `namespace/name` created, also if another replica accepted it.
    pub async fn owned_by(&self, name: &str) -> Result<Option<Arc<Instance>>, Error> {
        self.catch_up().await?;
        Ok(self.service().owned_by(name))
    }

    /// Calls an action for that resource. Returns the content of `Response`, or null for a dry run that would succeed.
    pub async fn call_for(&self, name: &str, region: &str, action: &str, parameters: &Value) -> Result<Value, Error> {
        let action = cetcd_api::find(action).ok_or_else(Error::internal)?;
        let (context, started) = (self.service().as_resource(name, region, self.inner.clock.now()), Instant::now());
        let body = parameters.to_string();
        let outcome = self.service().dispatch(&context, action, Input::Json(body.as_bytes()), || Ok(())).await;
        if action.changes && outcome.result.is_ok() {
            self.audit(&context, Caller::of(&context, &*self.inner.credentials), action, &outcome, started).await;
        }
        let answer = match outcome.result {
            Err(error) if error.code() == Code::DryRunOperation => return Ok(Value::Null),
            answer => answer?,
        };
        serde_json::from_slice::<Value>(&answer)
            .map(|mut answer| answer["Response"].take())
            .map_err(|_| Error::internal())
    }

    /// See [`Service::release`].
    pub async fn release(&self, instance: &Instance, released: bool) -> Result<(), Error> {
        self.service().release(instance, released, self.inner.clock.now()).await
    }
}
