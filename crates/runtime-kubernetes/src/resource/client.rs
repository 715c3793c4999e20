//! Sends the Kubernetes requests that custom resources need. Reads never use the cache.

use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::{
    Api,
    api::{DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions, WatchEvent, WatchParams},
    core::NamespaceResourceScope,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::{
    cache::{Cache, CachedResource, Key, uid_and_version},
    schema::{Kind, Resource, Spec},
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of concurrent requests, apart from lists and watches.
const MAX_CONCURRENT_REQUESTS: usize = 64;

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
    pub(super) fn is_conflict(&self) -> bool {
        self.code == Some(409)
    }

    /// Whether a permission or an admission policy refused the request.
    pub(super) fn is_refusal(&self) -> bool {
        matches!(self.code, Some(400 | 403 | 422))
    }
}

/// A built-in kind that lives in a namespace.
pub trait BuiltinKind:
    kube::Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + std::fmt::Debug
    + Serialize
    + DeserializeOwned
{
}

impl BuiltinKind for k8s_openapi::api::core::v1::Event {}
impl BuiltinKind for k8s_openapi::api::core::v1::PersistentVolumeClaim {}
impl BuiltinKind for k8s_openapi::api::core::v1::Secret {}
impl BuiltinKind for k8s_openapi::api::core::v1::Service {}

pub struct Client {
    kube: kube::Client,
    slots: Semaphore,
    /// Updated with the custom resources that the API server returns in its responses.
    pub cache: Cache,
}

impl Client {
    pub fn new(kube: kube::Client) -> Self {
        Self { kube, slots: Semaphore::new(MAX_CONCURRENT_REQUESTS), cache: Cache::default() }
    }

    pub fn custom_resource_api(&self, kind: Kind, namespace: Option<&str>) -> Api<DynamicObject> {
        match namespace {
            Some(namespace) => Api::namespaced_with(self.kube.clone(), namespace, &kind.resource()),
            None => Api::all_with(self.kube.clone(), &kind.resource()),
        }
    }

    /// Reads a resource as the API server has it now.
    pub async fn read(&self, key: &Key) -> Result<Option<DynamicObject>, RequestError> {
        let (namespace, name) = key.path.split_once('/').unwrap_or_default();
        let api = self.custom_resource_api(key.kind, Some(namespace));
        let found = self.send_request(format!("read {key}"), api.get(name)).await.map(Some);
        found.or_else(|error| if error.code == Some(404) { Ok(None) } else { Err(error) })
    }

    /// Whether the API server still has the version of the resource in `seen`. Corrects the cache if it does not.
    pub async fn is_current(&self, seen: &CachedResource) -> Result<bool, RequestError> {
        let current = self.read(&seen.key).await?;
        let is_same = uid_and_version(current.as_ref()) == uid_and_version(seen.object.as_deref());
        if !is_same {
            self.cache.replace_outdated(seen, current);
        }
        Ok(is_same)
    }

    /// Whether a kind can be watched in all namespaces.
    pub async fn may_watch_all_namespaces(&self, kind: Kind) -> bool {
        let (api, nothing) =
            (self.custom_resource_api(kind, None), WatchParams::default().fields("metadata.name=-").timeout(1));
        // A refusal arrives as the first item. An accepted watch ends without any.
        let first = async { api.watch(&nothing, "0").await?.boxed().next().await.transpose() };
        self.send_request(format!("watch each {kind:?}"), first)
            .await
            .is_ok_and(|event| !matches!(event, Some(WatchEvent::Error(_))))
    }

    /// Merges `metadata` into the resource's. Fails if the resource has been recreated with another UID.
    pub async fn patch_metadata<S: Spec>(
        &self,
        resource: &Resource<S>,
        mut metadata: Value,
    ) -> Result<(), RequestError> {
        metadata["uid"] = resource.uid().into();
        let (api, patch) =
            (self.custom_resource_api(S::KIND, Some(resource.namespace())), json!({ "metadata": metadata }));
        let doing = format!("change {:?} {}", S::KIND, resource.key());
        let written =
            self.send_request(doing, api.patch(resource.name(), &PatchParams::default(), &Patch::Merge(patch))).await?;
        self.cache.apply_write_response(S::KIND, written);
        Ok(())
    }

    /// Merges `status` into the resource's. Fails if the resource has been recreated with another UID.
    ///
    /// If this installation does not serve the resource's namespace, the resource must also be unchanged since it was
    /// read, because another installation may have written its status.
    pub async fn patch_status<S: Spec>(
        &self,
        resource: &Resource<S>,
        status: &S::Status,
        is_served: bool,
    ) -> Result<(), RequestError> {
        let api = self.custom_resource_api(S::KIND, Some(resource.namespace()));
        let mut metadata = json!({ "uid": resource.uid() });
        if !is_served {
            metadata["resourceVersion"] = json!(resource.metadata.resource_version);
        }
        let patch = Patch::Merge(json!({ "metadata": metadata, "status": status }));
        let doing = format!("write the status of {:?} {}", S::KIND, resource.key());
        let written =
            self.send_request(doing, api.patch_status(resource.name(), &PatchParams::default(), &patch)).await?;
        self.cache.apply_write_response(S::KIND, written);
        Ok(())
    }

    pub async fn get<K: BuiltinKind>(&self, namespace: &str, name: &str) -> Result<Option<K>, RequestError> {
        let api = Api::<K>::namespaced(self.kube.clone(), namespace);
        self.send_request(format!("read {} {namespace}/{name}", K::kind(&())), api.get_opt(name)).await
    }

    /// Fails with a conflict if the object exists.
    pub async fn create<K: BuiltinKind>(&self, namespace: &str, object: &K) -> Result<(), RequestError> {
        let api = Api::<K>::namespaced(self.kube.clone(), namespace);
        self.send_request(describe_operation("create", namespace, object), api.create(&PostParams::default(), object))
            .await
            .map(drop)
    }

    /// Merges the fields that `object` sets into the object of that name.
    pub async fn merge<K: BuiltinKind>(&self, namespace: &str, object: &K) -> Result<(), RequestError> {
        let (api, name) = (Api::<K>::namespaced(self.kube.clone(), namespace), object.meta().name.clone());
        let (name, how, patch) = (name.unwrap_or_default(), PatchParams::default(), Patch::Merge(object));
        self.send_request(describe_operation("change", namespace, object), api.patch(&name, &how, &patch))
            .await
            .map(drop)
    }

    /// Replaces the entries of a Secret that `data` names, unless the Secret has changed. A null removes one.
    pub async fn patch_secret(&self, namespace: &str, secret: &Secret, data: Value) -> Result<(), RequestError> {
        let api = Api::<Secret>::namespaced(self.kube.clone(), namespace);
        let name = secret.metadata.name.clone().unwrap_or_default();
        let patch =
            Patch::Merge(json!({ "metadata": { "resourceVersion": secret.metadata.resource_version }, "data": data }));
        let doing = describe_operation("change", namespace, secret);
        self.send_request(doing, api.patch(&name, &PatchParams::default(), &patch)).await.map(drop)
    }

    /// Deletes the object, unless it has been recreated with another UID.
    pub async fn delete<K: BuiltinKind>(&self, namespace: &str, object: &K) -> Result<(), RequestError> {
        let api = Api::<K>::namespaced(self.kube.clone(), namespace);
        let name = object.meta().name.clone().unwrap_or_default();
        let only_this = DeleteParams::default()
            .preconditions(Preconditions { uid: object.meta().uid.clone(), resource_version: None });
        self.send_request(describe_operation("delete", namespace, object), api.delete(&name, &only_this))
            .await
            .map(drop)
    }

    /// Merges `annotations` into the object's, unless it has been recreated with another UID. A null removes one.
    pub async fn annotate<K: BuiltinKind>(
        &self,
        namespace: &str,
        object: &K,
        annotations: Value,
    ) -> Result<(), RequestError> {
        let api = Api::<K>::namespaced(self.kube.clone(), namespace);
        let name = object.meta().name.clone().unwrap_or_default();
        let patch = Patch::Merge(json!({ "metadata": { "uid": object.meta().uid, "annotations": annotations } }));
        self.send_request(
            describe_operation("annotate", namespace, object),
            api.patch(&name, &PatchParams::default(), &patch),
        )
        .await
        .map(drop)
    }

    pub async fn is_namespace_terminating(&self, namespace: &str) -> Result<bool, RequestError> {
        let api = Api::<Namespace>::all(self.kube.clone());
        let found = self.send_request(format!("read Namespace {namespace}"), api.get(namespace)).await?;
        Ok(found.metadata.deletion_timestamp.is_some())
    }

    async fn send_request<T>(
        &self,
        doing: String,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, RequestError> {
        let _slot = self.slots.acquire().await;
        let (reason, code) = match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(kube::Error::Api(status))) => (status.message, Some(status.code)),
            Ok(Err(error)) => (format!("the API server is unreachable: {error}"), None),
            Err(_) => (format!("the API server did not respond within {} s", REQUEST_TIMEOUT.as_secs()), None),
        };
        Err(RequestError { doing, reason, code })
    }
}

fn describe_operation<K: BuiltinKind>(verb: &str, namespace: &str, object: &K) -> String {
    format!("{verb} {} {namespace}/{}", K::kind(&()), object.meta().name.as_deref().unwrap_or_default())
}
