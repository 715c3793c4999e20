//! Connects the service to Kubernetes.

use std::sync::Arc;

use anyhow::{Context, Result};
use async_trait::async_trait;
use cetcd_api::actions::GrantEtcdAccessRequest;
use cetcd_controller::World;
use cetcd_core::{
    Instance, InstanceId,
    desired::{
        network::Vpc,
        owner::Owner,
        policy::{DEFAULT_POLICY, Policy},
    },
    effects::member::KeyPair,
    recorded::backup::{Outline, Snapshot},
};
use cetcd_gateway::Gateway;
use cetcd_pki::{AGENT_CA_LIFETIME, Authority};
use cetcd_runtime_kubernetes::{Kubernetes, Options, resource};
use cetcd_service::Service;
use cetcd_store::{Compare, Txn, records};
use jiff::Timestamp;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::SharedDependencies;

/// The store key of the sealed CA for all agents in pods.
const AGENT_CA_KEY: &str = "control/agents";
/// The length of a declared user's password.
const PASSWORD_CHARS: usize = 32;

/// Adds the Kubernetes runtime to `world` if any network uses it. Also returns the runtime if custom resources are
/// served.
pub(super) async fn open(
    base: &SharedDependencies,
    world: World,
    stop: &CancellationToken,
) -> Result<(World, Option<Kubernetes>)> {
    let settings = base.settings.kubernetes.clone();
    let options = Options {
        namespaces: base.networks.0.iter().filter_map(Vpc::on_kubernetes).map(|on| on.namespace).collect(),
        resource_namespaces: settings.resource_namespaces.into_iter().collect(),
        cluster_domain: settings.cluster_domain,
        networks: base.settings.networks.clone(),
        kubeconfig: settings.kubeconfig,
        agent_image: settings.agent_image,
        images: base.images.clone(),
        control_namespace: settings.control_namespace,
        metrics_namespace: settings.metrics_namespace,
        labelled_clients: settings.labelled_clients,
        pod_settings: settings.pod_settings,
        pod_user: settings.pod_user,
        access_mode: settings.access_mode,
        drain_taints: settings.drain_taints.into_iter().collect(),
        job_storage: settings.job_storage,
        job_storage_class: settings.job_storage_class,
    };
    if options.namespaces.is_empty() {
        return Ok((world, None));
    }
    let kubernetes = Kubernetes::open(
        options,
        load_agent_ca(base).await?,
        Arc::clone(&world.leadership),
        Arc::clone(&base.clock),
        stop,
    )
    .await?;
    let resources = settings.custom_resources.then(|| kubernetes.clone());
    Ok((World { orchestrator: Some(Arc::new(kubernetes)), ..world }, resources))
}

/// Loads the agents' CA, which the first control plane creates. Each start extends it under the same key, so it never
/// expires.
async fn load_agent_ca(SharedDependencies { store, sealer, clock, .. }: &SharedDependencies) -> Result<Authority> {
    if store.get(AGENT_CA_KEY).await?.is_none() {
        let new = Authority::create("cetcd agents", clock.now(), AGENT_CA_LIFETIME)?;
        let pair = KeyPair { cert: new.cert_pem().to_owned(), key: new.key_pem().to_string() };
        store
            .txn(Txn::new().when(Compare::absent(AGENT_CA_KEY)).then(records::put_secret(
                sealer,
                AGENT_CA_KEY,
                &records::encode(&pair),
            )))
            .await?;
    }
    let stored = store.get(AGENT_CA_KEY).await?.context("the CA for agents is missing from the store")?;
    let pair: KeyPair = serde_json::from_slice(&sealer.open(AGENT_CA_KEY, &stored.value)?)?;
    Ok(Authority::from_pem(&pair.cert, &pair.key)?.with_extended_validity(clock.now(), AGENT_CA_LIFETIME)?)
}

/// Reconciles instances with their custom resources, until `stop` is cancelled.
pub(super) async fn reconcile_custom_resources(
    kubernetes: Kubernetes,
    gateway: Gateway<Service>,
    region: String,
    stop: CancellationToken,
) {
    resource::run(kubernetes, Arc::new(InProcessApi { gateway, region }), stop).await;
}

struct InProcessApi {
    gateway: Gateway<Service>,
    region: String,
}

#[async_trait]
impl resource::Api for InProcessApi {
    async fn instances(&self) -> Result<Vec<Arc<Instance>>, resource::Error> {
        self.gateway.owned_instances().await.map_err(Into::into)
    }

    fn deleted_instances(&self) -> Vec<(InstanceId, String)> {
        self.gateway.service().deleted_owned_instances()
    }

    async fn call(&self, owner: &str, action: &str, parameters: Value) -> Result<Value, resource::Error> {
        self.gateway.call_as_resource(owner, &self.region, action, &parameters).await.map_err(Into::into)
    }

    async fn set_owner(&self, instance: &Instance, owner: Owner) -> Result<(), resource::Error> {
        self.gateway.set_owner(instance, owner).await.map_err(Into::into)
    }

    async fn is_root_password(&self, instance: &Instance, password: &str) -> Result<bool, resource::Error> {
        self.gateway.service().is_root_password(instance, password).await.map_err(Into::into)
    }

    async fn compare_with_grant(
        &self,
        instance: &Instance,
        grant: &GrantEtcdAccessRequest,
    ) -> Result<(bool, bool), resource::Error> {
        self.gateway.service().compare_with_grant(instance, grant).await.map_err(Into::into)
    }

    async fn is_user_password(&self, instance: &Instance, name: &str, password: &str) -> Result<bool, resource::Error> {
        self.gateway.service().is_user_password(instance, name, password).await.map_err(Into::into)
    }

    async fn set_declared(&self, id: &InstanceId, name: &str, is_declared: bool) -> Result<(), resource::Error> {
        self.gateway.service().set_declared(id, name, is_declared).await.map_err(Into::into)
    }

    async fn needs_renewal(
        &self,
        id: &InstanceId,
        name: &str,
        serial: &str,
        now: Timestamp,
    ) -> Result<bool, resource::Error> {
        self.gateway.service().needs_renewal(id, name, serial, now).await.map_err(Into::into)
    }

    async fn accepted_serials(
        &self,
        id: &InstanceId,
        name: &str,
        now: Timestamp,
    ) -> Result<Vec<String>, resource::Error> {
        self.gateway.service().accepted_serials(id, name, now).await.map_err(Into::into)
    }

    fn random_password(&self) -> String {
        self.gateway.service().entropy.alphanumeric(PASSWORD_CHARS)
    }

    fn progress(&self, instance: &Instance, now: Timestamp) -> resource::Progress {
        let service = self.gateway.service();
        resource::Progress {
            status: service.view.status(&instance.id).unwrap_or_default(),
            task: service.open_change_task(&instance.id),
            next_step: service.next_step(instance, now),
        }
    }

    fn inherited_settings(&self, id: &InstanceId) -> Option<Outline> {
        self.gateway.service().view.last_outline(id)
    }

    fn can_archive(&self) -> bool {
        self.gateway.service().can_archive(true)
    }

    fn default_policy(&self, id: &InstanceId) -> Option<Arc<Policy>> {
        self.gateway.service().view.policies_of(id).into_iter().find(|policy| policy.name == DEFAULT_POLICY)
    }

    fn snapshots(&self, namespace: &str, id: &InstanceId) -> Vec<Arc<Snapshot>> {
        self.gateway.service().snapshots_in_namespace(namespace, id)
    }
}
