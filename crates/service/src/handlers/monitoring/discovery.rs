//! HTTP service discovery, from which a Prometheus learns its targets.

use std::sync::Arc;

use async_trait::async_trait;
use cetcd_core::{
    InstanceId, PrometheusId,
    recorded::prometheus::{desired_prometheus, is_scraped_via_proxy},
};
use cetcd_store::{Store, metrics_proxy, records, seal::Sealer, view::View};
use serde_json::{Value, json};
use subtle::ConstantTimeEq;

/// Lists the members that a Prometheus should scrape.
#[async_trait]
pub trait Discovery: Send + Sync + 'static {
    /// The targets of an instance, in Prometheus' format. `None` if the token does not belong to that Prometheus.
    async fn targets(&self, prometheus: &str, instance: &str, token: &str) -> Option<Value>;
}

/// Finds the targets in the store.
pub struct StoredTargets {
    /// The store, which has the tokens.
    pub store: Arc<dyn Store>,
    /// Unseals the tokens.
    pub sealer: Sealer,
    /// The view, which has the instances.
    pub view: Arc<View>,
}

#[async_trait]
impl Discovery for StoredTargets {
    async fn targets(&self, prometheus: &str, instance: &str, token: &str) -> Option<Value> {
        let id = PrometheusId::parse(prometheus)?;
        let secrets = records::prometheus_secrets(self.store.as_ref(), &self.sealer, &id).await;
        let secrets = secrets.inspect_err(|error| tracing::warn!(prometheus = %id, %error, "cannot read the service discovery token of a Prometheus instance")).ok()??;
        if !bool::from(secrets.token.as_bytes().ct_eq(token.as_bytes())) {
            return None;
        }
        // Return an empty list for an instance that this Prometheus does not scrape. After an error, Prometheus would
        // keep its old targets.
        Some(Value::Array(self.member_target_groups(&id, instance).await.unwrap_or_default()))
    }
}

impl StoredTargets {
    async fn member_target_groups(&self, id: &PrometheusId, instance: &str) -> Option<Vec<Value>> {
        let instance = self.view.instance(&InstanceId::parse(instance)?)?.value;
        if desired_prometheus(&instance) != Some(id.as_str()) || instance.spec.requests.is_leaving() {
            return None;
        }
        // A Prometheus that cetcd runs must belong to the instance's account and region.
        let record = self.view.prometheus_instances().into_iter().find(|record| record.id == *id);
        let is_owners = |record: &cetcd_core::recorded::prometheus::Prometheus| {
            (&record.account, &record.region) == (&instance.account, &instance.region)
        };
        if record.is_some_and(|record| !is_owners(&record)) {
            return None;
        }
        let status = self.view.status(&instance.id).filter(|status| !status.is_expected_down())?;
        let proxy = if is_scraped_via_proxy(&instance) {
            let record = metrics_proxy::read(self.store.as_ref(), &self.sealer).await;
            let record =
                record.inspect_err(|error| tracing::warn!(%error, "cannot read the address of the metrics proxy"));
            Some(record.ok()??.value.listen)
        } else {
            None
        };
        let group = |member: &cetcd_core::recorded::status::MemberRecord| {
            let mut labels = json!({ "instance": instance.id, "member": instance.id.member_name(member.ordinal) });
            if proxy.is_some() {
                labels["__metrics_path__"] = json!(format!("/{}/{}/metrics", instance.id, member.ordinal));
            }
            let mut direct = member.client;
            if instance.spec.hosting.kubernetes().is_some() {
                direct.set_port(cetcd_core::effects::member::METRICS_PORT);
            }
            json!({ "targets": [proxy.unwrap_or(direct).to_string()], "labels": labels })
        };
        Some(status.members.iter().map(group).collect())
    }
}
