//! Maintains the connection Secret and the Service of an `EtcdInstance`. Both are in the resource's namespace and are
//! deleted with it.

use std::{collections::BTreeMap, time::Duration};

use cetcd_api::{actions::DescribeEtcdCredentialsRequest, structures::EtcdCredential};
use cetcd_core::{Instance, InstanceId};
use k8s_openapi::{
    ByteString,
    api::core::v1::{Secret, Service, ServicePort, ServiceSpec},
    apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference},
};
use serde_json::json;
use tokio::time::Instant;

use super::{
    Error,
    annotations::{self, Annotations},
    client::BuiltinKind,
    client_auth,
    instance::Reconciler,
    schema::{EtcdInstance, Kind},
};
use crate::{manifests::CLIENT_PORT, object::string_map};

/// Annotation: the name of the resource that an object was created for. A restore from a backup drops owner references.
pub const RESOURCE_ANNOTATION: &str = "cetcd.io/resource";
/// How often an object that was up to date is read again.
pub const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct ConnectionChecks {
    /// The annotations that the resource asked for in the last round.
    annotations: Annotations,
    /// When the Secret was last found up to date, and its data.
    secret: Option<(Instant, BTreeMap<String, String>)>,
    /// While the Secret is not needed yet: when its name was last checked for a conflict.
    unneeded: Option<Instant>,
    /// When the Service was last found up to date.
    service: Option<Instant>,
}

/// The text under `key` in a Secret.
pub fn secret_value<'a>(secret: &'a Secret, key: &str) -> Option<&'a str> {
    str::from_utf8(&secret.data.as_ref()?.get(key)?.0).ok()
}

/// The instance that a connection Secret points at.
pub fn instance_id_from_secret(secret: &Secret) -> Option<InstanceId> {
    let host = cetcd_core::base::url::host(secret_value(secret, "endpoint")?);
    InstanceId::parse(host.split_once('.')?.0)
}

fn refers_to(owner: &OwnerReference, resource: &EtcdInstance) -> bool {
    let kind = Kind::EtcdInstance.resource();
    owner.api_version == kind.api_version && owner.kind == kind.kind && owner.name == resource.name()
}

/// Whether cetcd created the object for a resource of this name.
fn is_created_for_resource(metadata: &ObjectMeta, resource: &EtcdInstance) -> bool {
    metadata.owner_references.iter().flatten().any(|owner| refers_to(owner, resource))
        || metadata
            .annotations
            .as_ref()
            .and_then(|all| all.get(RESOURCE_ANNOTATION))
            .is_some_and(|name| name == resource.name())
}

/// The host name of the instance's own Service, without the cluster domain.
fn service_host(instance: &Instance) -> String {
    let namespace = instance.spec.hosting.kubernetes().map_or("", |on| on.namespace.as_str());
    format!("{}.{namespace}.svc", instance.id)
}

fn url(instance: &Instance, host: &str) -> String {
    let scheme = if instance.spec.cluster.security.https { "https" } else { "http" };
    format!("{scheme}://{host}:{CLIENT_PORT}")
}

/// The URL that the connection Secrets have.
pub fn endpoint(instance: &Instance) -> String {
    url(instance, &service_host(instance))
}

impl Reconciler<'_> {
    /// The CAs and root's certificate. `None` without TLS, and until they are issued.
    pub async fn root_credential(self, instance: &Instance) -> Result<Option<EtcdCredential>, Error> {
        // The Secrets are updated at every renewal, so this read must not cause or clear an expiry warning.
        let request = DescribeEtcdCredentialsRequest {
            instance_id: instance.id.to_string(),
            temporary: Some(true),
            ..Default::default()
        };
        Ok(self.query_api(&request).await?.credentials.into_iter().flatten().next())
    }

    fn secret_name(self) -> String {
        format!("{}-connection", self.resource.name())
    }

    /// The ID of the instance that an existing connection Secret points at.
    pub async fn instance_in_secret(self) -> Result<Option<String>, Error> {
        let secret = self.round.client.get::<Secret>(self.resource.namespace(), &self.secret_name()).await?;
        Ok(secret.as_ref().and_then(instance_id_from_secret).map(|id| id.to_string()))
    }

    /// Keeps the Secret current, including during a rotation. Pods wait for the Secret, so it is not created before the
    /// instance has served.
    pub async fn ensure_connection_secret(
        self,
        instance: &Instance,
        has_served: bool,
        memory: &mut ConnectionChecks,
    ) -> Result<(), Error> {
        let annotations = &self.resource.spec.connection_secret.annotations;
        if memory.annotations != *annotations {
            *memory = ConnectionChecks { annotations: annotations.clone(), ..ConnectionChecks::default() };
        }
        if !has_served && memory.unneeded.is_some_and(|at| at.elapsed() < RECHECK_INTERVAL) {
            return Ok(());
        }
        let pair = self.root_credential(instance).await?;
        let is_complete = pair.is_some() || !instance.spec.cluster.security.https;
        let data = self.secret_data(instance, pair);
        if memory.secret.as_ref().is_some_and(|(at, written)| at.elapsed() < RECHECK_INTERVAL && *written == data) {
            return Ok(());
        }
        let name = self.secret_name();
        let found = self.round.client.get::<Secret>(self.resource.namespace(), &name).await?;
        // A restored Secret of an earlier release has neither an owner nor the annotation.
        let is_foreign = |found: &Secret| {
            !is_created_for_resource(&found.metadata, self.resource)
                && instance_id_from_secret(found).as_ref() != Some(&instance.id)
        };
        if found.as_ref().is_some_and(is_foreign) {
            return Err(Error::Foreign { kind: "Secret", name });
        }
        if !has_served || !is_complete {
            self.annotate_secret(found).await?;
            memory.unneeded = Some(Instant::now());
            return Ok(());
        }
        let is_same = |found: &Secret| data.iter().all(|(key, value)| secret_value(found, key) == Some(value));
        let bytes = data.iter().map(|(key, value)| (key.clone(), ByteString(value.clone().into_bytes())));
        let mut wanted = Secret { data: Some(bytes.collect()), ..Default::default() };
        if found.is_none() {
            // An admission policy may require the annotations from the start.
            let first = annotations::patch(&Annotations::new(), annotations)?;
            wanted.metadata.annotations = first.into_iter().map(|(key, value)| Some((key, value?))).collect();
        }
        self.create_or_update(name, wanted, found.clone(), is_same).await?;
        self.annotate_secret(found).await?;
        memory.secret = Some((Instant::now(), data));
        Ok(())
    }

    fn secret_data(self, instance: &Instance, files: Option<EtcdCredential>) -> BTreeMap<String, String> {
        let mut data = string_map([("endpoint", &endpoint(instance))]);
        let Some(files) = files else { return data };

        data.insert("ca.crt".to_owned(), files.ca_cert.unwrap_or_default());
        if instance.spec.cluster.security.client_cert_auth || !client_auth::needs_no_certificate(&self.resource.spec) {
            data.insert("tls.crt".to_owned(), files.cert.unwrap_or_default());
            data.insert("tls.key".to_owned(), files.key.unwrap_or_default());
        }
        data
    }

    /// Updates the Secret's annotations in a separate request, so that a refused annotation cannot delay a renewed
    /// certificate.
    async fn annotate_secret(self, secret: Option<Secret>) -> Result<(), Error> {
        let present = secret.as_ref().and_then(|secret| secret.metadata.annotations.clone()).unwrap_or_default();
        let patch = annotations::patch(&present, &self.resource.spec.connection_secret.annotations)?;
        let Some(secret) = secret.filter(|_| !patch.is_empty()) else { return Ok(()) };

        let outcome = self.round.client.annotate(self.resource.namespace(), &secret, json!(patch)).await;
        outcome.map_err(|error| Error::from(error).with_advice("Check `spec.connectionSecret.annotations`."))
    }

    /// Maintains a DNS alias of the instance's Service, and returns its URL. A selector cannot reach pods in another
    /// namespace.
    pub async fn ensure_alias_service(
        self,
        instance: &Instance,
        memory: &mut ConnectionChecks,
    ) -> Result<String, Error> {
        let (name, namespace) = (self.resource.name(), self.resource.namespace());
        if memory.service.is_none_or(|at| at.elapsed() >= RECHECK_INTERVAL) {
            let found = self.round.client.get::<Service>(namespace, name).await?;
            if found.as_ref().is_some_and(|found| !is_created_for_resource(&found.metadata, self.resource)) {
                return Err(Error::Foreign { kind: "Service", name: name.to_owned() });
            }
            let target = format!("{}.{}", service_host(instance), self.round.kubernetes.0.options.cluster_domain);
            let port = ServicePort { name: Some("client".to_owned()), port: CLIENT_PORT.into(), ..Default::default() };
            let spec = ServiceSpec {
                type_: Some("ExternalName".to_owned()),
                external_name: Some(target.clone()),
                ports: Some(vec![port]),
                ..Default::default()
            };
            let is_same =
                |found: &Service| found.spec.as_ref().is_some_and(|spec| spec.external_name.as_ref() == Some(&target));
            self.create_or_update(name.to_owned(), Service { spec: Some(spec), ..Default::default() }, found, is_same)
                .await?;
            memory.service = Some(Instant::now());
        }
        Ok(url(instance, &format!("{name}.{namespace}.svc")))
    }

    /// Creates or updates an object. Either request fails if the object has changed since `found` was read, so an
    /// object that somebody else creates in between is never overwritten.
    async fn create_or_update<K: BuiltinKind>(
        self,
        name: String,
        mut wanted: K,
        found: Option<K>,
        is_same: impl Fn(&K) -> bool,
    ) -> Result<(), Error> {
        let Self { round, resource } = self;
        let mut owners = found.as_ref().and_then(|found| found.meta().owner_references.clone()).unwrap_or_default();
        if owners.iter().any(|owner| owner.uid == resource.uid()) && found.as_ref().is_some_and(is_same) {
            return Ok(());
        }
        let kind = Kind::EtcdInstance.resource();
        owners.retain(|owner| !refers_to(owner, resource));
        owners.push(OwnerReference {
            api_version: kind.api_version,
            kind: kind.kind,
            name: resource.name().to_owned(),
            uid: resource.uid().to_owned(),
            ..Default::default()
        });
        let mut annotations = wanted.meta().annotations.clone().unwrap_or_default();
        annotations.insert(RESOURCE_ANNOTATION.to_owned(), resource.name().to_owned());
        *wanted.meta_mut() = ObjectMeta {
            name: Some(name),
            annotations: Some(annotations),
            owner_references: Some(owners),
            resource_version: found.as_ref().and_then(|found| found.meta().resource_version.clone()),
            ..Default::default()
        };
        match found {
            Some(_) => Ok(round.client.merge(resource.namespace(), &wanted).await?),
            None => Ok(round.client.create(resource.namespace(), &wanted).await?),
        }
    }
}
