//! The requests to Kubernetes that custom resources need. Nothing here is cached.

use std::{sync::Arc, time::Duration};

use futures::StreamExt;
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api,
    api::{DynamicObject, ListParams, Patch, PatchParams, PostParams},
    core::NamespaceResourceScope,
    runtime::watcher::{self, Event},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::sync::Notify;

use super::schema::{Kind, Resource, Spec};

const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause before a failed watch is retried. cetcd may have no permission for it.
const WATCH_RETRY: Duration = Duration::from_secs(60);

/// A request to the Kubernetes API server failed.
#[derive(Debug, thiserror::Error)]
#[error("cannot {doing}: {reason}")]
pub struct RequestError {
    doing: String,
    reason: String,
    /// The HTTP status, if there was a response.
    code: Option<u16>,
}

impl RequestError {
    pub(super) fn is_forbidden(&self) -> bool {
        self.code == Some(403)
    }

    pub(super) fn is_not_found(&self) -> bool {
        self.code == Some(404)
    }

    pub(super) fn is_conflict(&self) -> bool {
        self.code == Some(409)
    }
}

/// A built-in kind that lives in a namespace.
pub trait Builtin:
    kube::Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + std::fmt::Debug
    + Serialize
    + DeserializeOwned
{
}

impl Builtin for k8s_openapi::api::core::v1::Event {}
impl Builtin for k8s_openapi::api::core::v1::Secret {}
impl Builtin for k8s_openapi::api::core::v1::Service {}

#[derive(Clone)]
pub struct Client(kube::Client);

impl Client {
    pub fn new(client: kube::Client) -> Self {
        Self(client)
    }

    fn custom(&self, kind: Kind, namespace: Option<&str>) -> Api<DynamicObject> {
        match namespace {
            Some(namespace) => Api::namespaced_with(self.0.clone(), namespace, &kind.resource()),
            None => Api::all_with(self.0.clone(), &kind.resource()),
        }
    }

    /// Lists in all namespaces if `namespace` is `None`.
    pub async fn list(&self, kind: Kind, namespace: Option<&str>) -> Result<Vec<DynamicObject>, RequestError> {
        let doing = format!("list each {kind:?} in {}", namespace.unwrap_or("the cluster"));
        Ok(ask(doing, self.custom(kind, namespace).list(&ListParams::default())).await?.items)
    }

    /// Notifies whenever an `EtcdInstance` is deleted. Never returns.
    pub async fn notify_of_deletions(self, deleted: Arc<Notify>) {
        let mut events = watcher::watcher(self.custom(Kind::EtcdInstance, None), watcher::Config::default()).boxed();
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Delete(_)) => deleted.notify_one(),
                Ok(_) => {}
                // The next round notices the deletion anyway, and reports what it cannot list.
                Err(_) => tokio::time::sleep(WATCH_RETRY).await,
            }
        }
    }

    /// Merges `metadata` into that of this very resource.
    pub async fn patch_metadata<S: Spec>(
        &self,
        resource: &Resource<S>,
        mut metadata: Value,
    ) -> Result<(), RequestError> {
        metadata["uid"] = resource.uid().into();
        let (api, patch) = (self.custom(S::KIND, Some(resource.namespace())), json!({ "metadata": metadata }));
        let doing = format!("change {:?} {}", S::KIND, resource.key());
        ask(doing, api.patch(resource.name(), &PatchParams::default(), &Patch::Merge(patch))).await.map(drop)
    }

    /// Merges `status` into that of this very resource. One that is not served must be unchanged since it was read,
    /// because another installation may have written its status.
    pub async fn patch_status<S: Spec>(
        &self,
        resource: &Resource<S>,
        status: &S::Status,
        is_served: bool,
    ) -> Result<(), RequestError> {
        let api = self.custom(S::KIND, Some(resource.namespace()));
        let mut metadata = json!({ "uid": resource.uid() });
        if !is_served {
            metadata["resourceVersion"] = json!(resource.metadata.resource_version);
        }
        let patch = Patch::Merge(json!({ "metadata": metadata, "status": status }));
        let doing = format!("write the status of {:?} {}", S::KIND, resource.key());
        ask(doing, api.patch_status(resource.name(), &PatchParams::default(), &patch)).await.map(drop)
    }

    pub async fn get<K: Builtin>(&self, namespace: &str, name: &str) -> Result<Option<K>, RequestError> {
        let api = Api::<K>::namespaced(self.0.clone(), namespace);
        ask(format!("read {} {namespace}/{name}", K::kind(&())), api.get_opt(name)).await
    }

    /// Fails with a conflict if the object exists.
    pub async fn create<K: Builtin>(&self, namespace: &str, object: &K) -> Result<(), RequestError> {
        let api = Api::<K>::namespaced(self.0.clone(), namespace);
        ask(doing("create", namespace, object), api.create(&PostParams::default(), object)).await.map(drop)
    }

    /// Merges the fields that `object` sets into the object of that name.
    pub async fn merge<K: Builtin>(&self, namespace: &str, object: &K) -> Result<(), RequestError> {
        let (api, name) = (Api::<K>::namespaced(self.0.clone(), namespace), object.meta().name.clone());
        let (name, how, patch) = (name.unwrap_or_default(), PatchParams::default(), Patch::Merge(object));
        ask(doing("change", namespace, object), api.patch(&name, &how, &patch)).await.map(drop)
    }

    pub async fn is_terminating(&self, namespace: &str) -> Result<bool, RequestError> {
        let api = Api::<Namespace>::all(self.0.clone());
        let found = ask(format!("read Namespace {namespace}"), api.get(namespace)).await?;
        Ok(found.metadata.deletion_timestamp.is_some())
    }
}

fn doing<K: Builtin>(verb: &str, namespace: &str, object: &K) -> String {
    format!("{verb} {} {namespace}/{}", K::kind(&()), object.meta().name.as_deref().unwrap_or_default())
}

async fn ask<T>(doing: String, request: impl Future<Output = kube::Result<T>>) -> Result<T, RequestError> {
    let (reason, code) = match tokio::time::timeout(TIMEOUT, request).await {
        Ok(Ok(response)) => return Ok(response),
        Ok(Err(kube::Error::Api(status))) => (status.message, Some(status.code)),
        Ok(Err(error)) => (format!("the API server is unreachable: {error}"), None),
        Err(_) => (format!("the API server did not respond within {} s", TIMEOUT.as_secs()), None),
    };
    Err(RequestError { doing, reason, code })
}
