//! The custom resource `EtcdInstance`. It is translated to requests of the API, and what the API answers is its status: it has
//! no logic of its own about clusters.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use cetcd_core::{EtcdVersion, Instance};
use serde_json::{Value, json};

use crate::{
    Kubernetes,
    object::{Kind, Object, items, text},
};

const FINALIZER: &str = "cetcd.io/instance";
/// Between two lists of the resources.
const EVERY: Duration = Duration::from_secs(2);
/// A connection Secret is written at least in every so many rounds, should it have been deleted.
const SECRET_ROUNDS: u64 = 30;

/// The service, as a resource asks it. `owner` is the resource's `namespace/name`; errors are texts for its status.
#[async_trait]
pub trait Api: Send + Sync {
    /// The instance that the resource made.
    async fn find(&self, owner: &str) -> Result<Option<Arc<Instance>>, String>;

    /// Calls an action, and answers what stands under `Response`.
    async fn call(&self, owner: &str, action: &str, parameters: Value) -> Result<Value, String>;

    /// Leaves the instance to other callers, or takes it back.
    async fn release(&self, instance: &Instance, released: bool) -> Result<(), String>;
}

/// One resource, and the service.
struct Resource<'a> {
    kubernetes: &'a Kubernetes,
    api: &'a dyn Api,
    object: Object,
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
                let (owner, written) =
                    (format!("{namespace}/{}", object.name()), secrets.entry(object.uid().to_owned()).or_default());
                failures.extend(Resource { kubernetes, api, object, owner }.reconcile(written).await.err());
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
fn next_request(spec: &Value, instance: &Instance) -> Option<(&'static str, Value)> {
    let has = &instance.spec;
    let is_version = text(&spec["version"]).parse::<EtcdVersion>().is_ok_and(|version| version == has.cluster.version);
    let fields = [
        ("subnetIds", spec["subnetIds"] == json!(has.cluster.subnet_ids), "ModifyEtcdAttribute", "SubnetIds"),
        ("diskSizeGB", spec["diskSizeGB"] == has.cluster.disk_size_gb, "ModifyEtcdSettings", "DiskSize"),
        ("size", spec["size"] == has.cluster.size, "ResizeEtcdInstance", "Size"),
        ("version", is_version, "UpgradeEtcdInstance", "EtcdVersion"),
    ];
    let (field, _, action, parameter) =
        fields.into_iter().find(|(field, is_same, ..)| !is_same && !spec[field].is_null())?;
    Some((action, json!({ "InstanceId": instance.id, parameter: spec[field] })))
}

impl Resource<'_> {
    async fn call(&self, action: &str, parameters: Value) -> Result<Value, String> {
        self.api.call(&self.owner, action, parameters).await
    }

    async fn patch(&self, subresource: Option<&str>, fields: Value) -> Result<(), String> {
        self.kubernetes
            .0
            .cluster
            .patch(&self.object, subresource, fields)
            .await
            .map(drop)
            .map_err(|error| error.to_string())
    }

    async fn set_finalizer(&self, is_wanted: bool) -> Result<(), String> {
        let (metadata, ours) = (&self.object.json["metadata"], json!(FINALIZER));
        let present = items(&metadata["finalizers"]);
        if present.contains(&ours) == is_wanted {
            return Ok(());
        }
        let all: Vec<_> = present.iter().filter(|name| **name != ours).chain(is_wanted.then_some(&ours)).collect();
        self.patch(None, json!({ "metadata": { "finalizers": all, "resourceVersion": metadata["resourceVersion"] } }))
            .await
    }

    /// `written` is what its connection Secret was last given.
    async fn reconcile(&self, written: &mut Value) -> Result<(), String> {
        let (spec, instance) = (&self.object.json["spec"], self.api.find(&self.owner).await?);
        if self.object.is_terminating() && (instance.is_none() || spec["deletionPolicy"] != "Delete") {
            if let Some(instance) = instance {
                self.api.release(&instance, true).await?;
            }
            return self.set_finalizer(false).await;
        }
        self.set_finalizer(true).await?;
        let Some(instance) = instance else {
            let refusal = self.create().await.err();
            return self.report(json!({ "phase": "creating" }), &[], refusal).await;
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
        let mut status = json!({ "instanceId": instance.id, "phase": shown["Status"], "endpoint": text(&shown["Endpoint"]), "version": shown["Version"] });
        let mut refusal = None;
        let is_idle = ["running", "abnormal"].contains(&text(&shown["Status"]));
        if let Some((action, parameters)) =
            request.filter(|_| !instance.spec.requests.deleting && (is_idle || self.object.is_terminating()))
        {
            refusal = self.change(action, parameters).await.err();
            if refusal.is_none() {
                status["phase"] = json!("updating");
            }
        } else if is_idle && text(&shown["Version"]) != instance.spec.cluster.version.to_string() {
            refusal = Some(format!(
                "the upgrade to {} failed; see `cetcd tasks` for the reason",
                instance.spec.cluster.version
            ));
        }
        if is_idle {
            refusal = refusal.or(self.connect(&instance, about, written).await.err());
        }
        self.report(status, items(&health["Conditions"]), refusal).await
    }

    /// A dry run comes first: what is refused in every round would fill the audit log.
    async fn change(&self, action: &str, parameters: Value) -> Result<(), String> {
        let mut checked = parameters.clone();
        checked["DryRun"] = json!(true);
        self.call(action, checked).await?;
        self.call(action, parameters).await.map(drop)
    }

    async fn create(&self) -> Result<(), String> {
        let (spec, namespace) = (&self.object.json["spec"], self.object.namespace());
        // An empty cluster must not take the place of one that a store from an older copy has forgotten.
        if let Some(id) = self.object.json["status"]["instanceId"].as_str() {
            return Err(format!(
                "instance {id} no longer exists in the service; delete this resource and apply it again to create a new instance"
            ));
        }
        let mut vpcs = self
            .kubernetes
            .0
            .options
            .networks
            .0
            .iter()
            .filter(|vpc| vpc.on_kubernetes().is_some_and(|on| on.namespace == namespace));
        let vpc = vpcs.find(|vpc| spec["vpcId"].is_null() || spec["vpcId"] == vpc.id);
        let vpc = vpc.ok_or_else(|| format!("`vpcId` does not match any network of the namespace {namespace}"))?;
        let subnets = spec
            .get("subnetIds")
            .cloned()
            .unwrap_or_else(|| vpc.subnets.iter().map(|subnet| subnet.id.as_str()).collect());
        let parameters = json!({
            "Name": self.object.name(), "VpcId": vpc.id, "ServiceSubnetId": subnets[0], "SubnetIds": subnets,
            "EtcdVersion": spec["version"], "Size": spec["size"], "DiskSize": spec["diskSizeGB"],
        });
        self.change("CreateEtcdInstance", parameters).await
    }

    /// Keeps the Secret with all that a client needs, also over a rotation.
    async fn connect(&self, instance: &Instance, about: Value, written: &mut Value) -> Result<(), String> {
        let (object, answer) = (&self.object, self.call("DescribeEtcdCredentials", about).await?);
        let (pair, endpoint) =
            (&answer["Credentials"][0], format!("https://{}.{}.svc:2379", instance.id, object.namespace()));
        let data =
            json!({ "endpoint": endpoint, "ca.crt": pair["CACert"], "tls.crt": pair["Cert"], "tls.key": pair["Key"] });
        if *written == data {
            return Ok(());
        }
        let (cluster, name) = (&self.kubernetes.0.cluster, format!("{}-connection", object.name()));
        let owner = json!({ "apiVersion": object.json["apiVersion"], "kind": "EtcdInstance", "name": object.name(), "uid": object.uid() });
        let present = cluster.get(Kind::Secret, object.namespace(), &name).await.map_err(|error| error.to_string())?;
        if present.is_some_and(|secret| secret.json["metadata"]["ownerReferences"][0]["kind"] != owner["kind"]) {
            return Err(format!("the Secret {name} has another owner and was not changed"));
        }
        let metadata = json!({ "name": name, "namespace": object.namespace(), "ownerReferences": [owner] });
        cluster
            .apply(&Object::new(Kind::Secret, metadata, json!({ "stringData": data })))
            .await
            .map_err(|error| error.to_string())?;
        *written = data;
        Ok(())
    }

    /// Writes the status: `Ready`, and the conditions of the instance.
    async fn report(&self, mut status: Value, conditions: &[Value], refusal: Option<String>) -> Result<(), String> {
        let (before, generation) = (&self.object.json["status"], &self.object.json["metadata"]["generation"]);
        let now = json!(format!("{:.0}", self.kubernetes.0.clock.now()));
        let condition = |kind: &str, holds: bool, reason: &str, message: &str| {
            let holds = if holds { "True" } else { "False" };
            let same =
                items(&before["conditions"]).iter().find(|known| known["type"] == kind && known["status"] == holds);
            let since = same.map_or(&now, |known| &known["lastTransitionTime"]);
            json!({ "type": kind, "status": holds, "reason": reason, "message": message, "lastTransitionTime": since, "observedGeneration": generation })
        };
        let trouble = conditions
            .iter()
            .filter(|one| one["Holds"] == false)
            .map(|one| text(&one["Reason"]))
            .collect::<Vec<_>>()
            .join("; ");
        let ready = match (&refusal, text(&status["phase"])) {
            (Some(refusal), _) => condition("Ready", false, "Refused", refusal),
            (None, "running") => condition("Ready", true, "Running", ""),
            (None, "abnormal" | "isolated") => condition("Ready", false, "Degraded", &trouble),
            (None, _) => condition("Ready", false, "Progressing", &trouble),
        };
        let mirrored = conditions
            .iter()
            .map(|one| condition(text(&one["Type"]), one["Holds"] == true, "Observed", text(&one["Reason"])));
        (status["conditions"], status["observedGeneration"]) =
            (std::iter::once(ready).chain(mirrored).collect(), generation.clone());
        if status == *before { Ok(()) } else { self.patch(Some("status"), json!({ "status": status })).await }
    }
}
