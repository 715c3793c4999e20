//! The custom resource `EtcdInstance`. It is translated to requests of the API, and what the API answers is its status: it has
//! no logic of its own about clusters.

pub(crate) mod schema;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use cetcd_core::{EtcdVersion, Instance};
use k8s_openapi::{
    api::core::v1::Secret,
    apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, OwnerReference, Time},
};
use serde_json::{Value, json};

use self::schema::{DeletionPolicy, EtcdInstance, GROUP, KIND, Spec, Status, VERSION};
use crate::{
    Kubernetes,
    object::{Kind, Object, texts},
};

const FINALIZER: &str = "cetcd.io/instance";
/// Between two lists of the resources.
const EVERY: Duration = Duration::from_secs(2);
/// A connection Secret is written at least in every so many rounds, should it have been deleted.
const SECRET_ROUNDS: u64 = 30;

/// Why a resource is not as it describes. The text goes into its status.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The service refused a request.
    #[error(transparent)]
    Api(#[from] cetcd_api::Error),
    /// A request to Kubernetes failed.
    #[error(transparent)]
    Kubernetes(#[from] cetcd_runtime::Error),
    /// The resource's status names an instance that the service does not know.
    #[error(
        "instance {0} no longer exists in the service; delete this resource and apply it again to create a new instance"
    )]
    InstanceGone(String),
    /// The namespace has no such network.
    #[error("`vpcId` does not match any network of the namespace {0}")]
    NoNetwork(String),
    /// Something else has the name of the connection Secret.
    #[error("the Secret {0} has another owner and was not changed")]
    ForeignSecret(String),
    /// The members went back to their former version.
    #[error("the upgrade to {0} failed; see `cetcd tasks` for the reason")]
    UpgradeFailed(EtcdVersion),
}

/// The service, as a resource asks it. `owner` is the resource's `namespace/name`.
#[async_trait]
pub trait Api: Send + Sync {
    /// The instance that the resource made.
    async fn find(&self, owner: &str) -> Result<Option<Arc<Instance>>, Error>;

    /// Calls an action, and answers what stands under `Response`.
    async fn call(&self, owner: &str, action: &str, parameters: Value) -> Result<Value, Error>;

    /// Leaves the instance to other callers, or takes it back.
    async fn release(&self, instance: &Instance, released: bool) -> Result<(), Error>;
}

/// One resource, and the service.
struct Resource<'a> {
    kubernetes: &'a Kubernetes,
    api: &'a dyn Api,
    object: &'a Object,
    typed: &'a EtcdInstance,
    owner: String,
}

/// Keeps instances as the resources in the namespaces of instances describe them. Never returns.
pub async fn run(kubernetes: &Kubernetes, api: &dyn Api) {
    let (mut secrets, mut said) = (BTreeMap::new(), Vec::new());
    for round in 0.. {
        if round % SECRET_ROUNDS == 0 {
            secrets.clear();
        }
        let mut failures = Vec::new();
        for namespace in &kubernetes.0.options.namespaces {
            let listed = kubernetes.0.cluster.list(Kind::EtcdInstance, namespace, "").await;
            for object in listed.map_err(|error| failures.push(error.to_string())).unwrap_or_default() {
                let Object::EtcdInstance(typed) = &object else { continue };
                let (owner, written) =
                    (format!("{namespace}/{}", object.name()), secrets.entry(object.uid().to_owned()).or_default());
                let resource = Resource { kubernetes, api, object: &object, typed, owner };
                failures.extend(resource.reconcile(written).await.err().map(|error| error.to_string()));
            }
        }
        for failure in failures.iter().filter(|failure| !said.contains(*failure)) {
            tracing::warn!("{failure}");
        }
        said = failures;
        tokio::time::sleep(EVERY).await;
    }
}

/// The next request that brings an instance to what `spec` describes.
fn next_request(spec: &Spec, instance: &Instance) -> Option<(&'static str, Value)> {
    let has = &instance.spec.cluster;
    let (action, parameter, value) = if let Some(ids) = spec.subnet_ids.as_ref().filter(|ids| **ids != has.subnet_ids) {
        ("ModifyEtcdAttribute", "SubnetIds", json!(ids))
    } else if let Some(size) = spec.disk_size_gb.filter(|size| *size != i64::from(has.disk_size_gb)) {
        ("ModifyEtcdSettings", "DiskSize", json!(size))
    } else if let Some(size) = spec.size.filter(|size| *size != i64::from(has.size)) {
        ("ResizeEtcdInstance", "Size", json!(size))
    } else if !spec.version.parse::<EtcdVersion>().is_ok_and(|version| version == has.version) {
        ("UpgradeEtcdInstance", "EtcdVersion", json!(spec.version))
    } else {
        return None;
    };
    Some((action, json!({ "InstanceId": instance.id, parameter: value })))
}

/// The text of a field in a response; empty if there is none.
fn text(field: &Value) -> &str {
    field.as_str().unwrap_or_default()
}

impl Resource<'_> {
    async fn call(&self, action: &str, parameters: Value) -> Result<Value, Error> {
        self.api.call(&self.owner, action, parameters).await
    }

    async fn set_finalizer(&self, is_wanted: bool) -> Result<(), Error> {
        let mut finalizers = self.typed.metadata.finalizers.clone().unwrap_or_default();
        if finalizers.iter().any(|name| name == FINALIZER) == is_wanted {
            return Ok(());
        }
        finalizers.retain(|name| name != FINALIZER);
        finalizers.extend(is_wanted.then(|| FINALIZER.to_owned()));
        let resource_version = self.typed.metadata.resource_version.clone();
        let metadata = ObjectMeta { finalizers: Some(finalizers), resource_version, ..Default::default() };
        Ok(self.kubernetes.0.cluster.patch_metadata(self.object, metadata).await?)
    }

    /// `written` is what its connection Secret was last given.
    async fn reconcile(&self, written: &mut BTreeMap<String, String>) -> Result<(), Error> {
        let (spec, instance) = (&self.typed.spec, self.api.find(&self.owner).await?);
        if self.object.is_terminating() && (instance.is_none() || spec.deletion_policy == DeletionPolicy::Retain) {
            if let Some(instance) = instance {
                self.api.release(&instance, true).await?;
            }
            return self.set_finalizer(false).await;
        }
        self.set_finalizer(true).await?;
        let Some(instance) = instance else {
            let refusal = self.create().await.err();
            return self.report(Status { phase: "creating".to_owned(), ..Status::default() }, &[], refusal).await;
        };
        self.api.release(&instance, false).await?;
        let about = json!({ "InstanceId": instance.id });
        let request = if self.object.is_terminating() {
            Some(("DeleteEtcdInstance", about.clone()))
        } else {
            next_request(spec, &instance)
        };
        let listed = self.call("DescribeEtcdInstances", json!({ "InstanceIds": [instance.id] })).await?;
        let (shown, health) = (&listed["Etcds"][0], self.call("DescribeEtcdHealth", about.clone()).await?);
        let mut status = Status {
            instance_id: Some(instance.id.to_string()),
            phase: text(&shown["Status"]).to_owned(),
            endpoint: Some(text(&shown["Endpoint"]).to_owned()),
            version: shown["Version"].as_str().map(str::to_owned),
            ..Status::default()
        };
        let mut refusal = None;
        let is_idle = ["running", "abnormal"].contains(&text(&shown["Status"]));
        if let Some((action, parameters)) =
            request.filter(|_| !instance.spec.requests.deleting && (is_idle || self.object.is_terminating()))
        {
            refusal = self.change(action, parameters).await.err();
            if refusal.is_none() {
                "updating".clone_into(&mut status.phase);
            }
        } else if is_idle && text(&shown["Version"]) != instance.spec.cluster.version.to_string() {
            refusal = Some(Error::UpgradeFailed(instance.spec.cluster.version.clone()));
        }
        if is_idle {
            refusal = refusal.or(self.connect(&instance, about, written).await.err());
        }
        self.report(status, health["Conditions"].as_array().map_or(&[], Vec::as_slice), refusal).await
    }

    /// A dry run comes first: what is refused in every round would fill the audit log.
    async fn change(&self, action: &str, parameters: Value) -> Result<(), Error> {
        let mut checked = parameters.clone();
        checked["DryRun"] = json!(true);
        self.call(action, checked).await?;
        self.call(action, parameters).await.map(drop)
    }

    async fn create(&self) -> Result<(), Error> {
        let (spec, namespace) = (&self.typed.spec, self.object.namespace());
        // An empty cluster must not take the place of one that a store from an older copy has forgotten.
        if let Some(id) = &self.typed.status.instance_id {
            return Err(Error::InstanceGone(id.clone()));
        }
        let mut vpcs = self
            .kubernetes
            .0
            .options
            .networks
            .0
            .iter()
            .filter(|vpc| vpc.on_kubernetes().is_some_and(|on| on.namespace == namespace));
        let vpc = vpcs.find(|vpc| spec.vpc_id.as_ref().is_none_or(|id| *id == vpc.id));
        let vpc = vpc.ok_or_else(|| Error::NoNetwork(namespace.to_owned()))?;
        let subnets =
            spec.subnet_ids.clone().unwrap_or_else(|| vpc.subnets.iter().map(|subnet| subnet.id.clone()).collect());
        let parameters = json!({
            "Name": self.object.name(), "VpcId": vpc.id, "ServiceSubnetId": subnets.first(), "SubnetIds": subnets,
            "EtcdVersion": spec.version, "Size": spec.size, "DiskSize": spec.disk_size_gb,
        });
        self.change("CreateEtcdInstance", parameters).await
    }

    /// Keeps the Secret with all that a client needs, also over a rotation.
    async fn connect(
        &self,
        instance: &Instance,
        about: Value,
        written: &mut BTreeMap<String, String>,
    ) -> Result<(), Error> {
        let (object, answer) = (&self.object, self.call("DescribeEtcdCredentials", about).await?);
        let (pair, endpoint) =
            (&answer["Credentials"][0], format!("https://{}.{}.svc:2379", instance.id, object.namespace()));
        let data = texts([
            ("endpoint", &endpoint),
            ("ca.crt", text(&pair["CACert"])),
            ("tls.crt", text(&pair["Cert"])),
            ("tls.key", text(&pair["Key"])),
        ]);
        if *written == data {
            return Ok(());
        }
        let (cluster, name) = (&self.kubernetes.0.cluster, format!("{}-connection", object.name()));
        let is_ours = |secret: &Object| {
            secret.metadata().owner_references.iter().flatten().next().is_some_and(|owner| owner.kind == KIND)
        };
        if cluster.get(Kind::Secret, object.namespace(), &name).await?.is_some_and(|secret| !is_ours(&secret)) {
            return Err(Error::ForeignSecret(name));
        }
        let owner = OwnerReference {
            api_version: format!("{GROUP}/{VERSION}"),
            kind: KIND.to_owned(),
            name: object.name().to_owned(),
            uid: object.uid().to_owned(),
            ..Default::default()
        };
        let metadata = ObjectMeta {
            name: Some(name),
            namespace: Some(object.namespace().to_owned()),
            owner_references: Some(vec![owner]),
            ..Default::default()
        };
        cluster.apply(&Secret { metadata, string_data: Some(data.clone()), ..Default::default() }.into()).await?;
        *written = data;
        Ok(())
    }

    /// Writes the status: `Ready`, and the conditions of the instance.
    async fn report(&self, mut status: Status, conditions: &[Value], refusal: Option<Error>) -> Result<(), Error> {
        let (before, generation) = (&self.typed.status, self.typed.metadata.generation);
        let now = Time(self.kubernetes.0.clock.now());
        let condition = |kind: &str, holds: bool, reason: &str, message: &str| {
            let holds = if holds { "True" } else { "False" };
            let same = before.conditions.iter().find(|known| known.type_ == kind && known.status == holds);
            Condition {
                type_: kind.to_owned(),
                status: holds.to_owned(),
                reason: reason.to_owned(),
                message: message.to_owned(),
                last_transition_time: same.map_or(&now, |known| &known.last_transition_time).clone(),
                observed_generation: generation,
            }
        };
        let trouble = conditions
            .iter()
            .filter(|one| one["Holds"] == false)
            .map(|one| text(&one["Reason"]))
            .collect::<Vec<_>>()
            .join("; ");
        let ready = match (&refusal, status.phase.as_str()) {
            (Some(refusal), _) => condition("Ready", false, "Refused", &refusal.to_string()),
            (None, "running") => condition("Ready", true, "Running", ""),
            (None, "abnormal" | "isolated") => condition("Ready", false, "Degraded", &trouble),
            (None, _) => condition("Ready", false, "Progressing", &trouble),
        };
        let mirrored = conditions
            .iter()
            .map(|one| condition(text(&one["Type"]), one["Holds"] == true, "Observed", text(&one["Reason"])));
        status.conditions = std::iter::once(ready).chain(mirrored).collect();
        status.observed_generation = generation;
        if status != *before {
            self.kubernetes.0.cluster.patch(self.object, Some("status"), json!({ "status": status })).await?;
        }
        Ok(())
    }
}
