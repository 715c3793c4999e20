//! Builds the scrape jobs of a Prometheus, with their client certificates.

use cetcd_core::{
    Instance, PrometheusId,
    effects::member::KeyPair,
    recorded::prometheus::{Prometheus, is_scraped_via_proxy},
    report::reason::Holder,
    security::certificates::Leaf,
};
use cetcd_prometheus::{Job, JobTls};
use cetcd_store::{
    Txn,
    metrics_proxy::{self, MetricsProxy},
    records::{self, PrometheusClient},
};

use super::PrometheusWorld;
use crate::{Names, Request, Result};

/// Returns a job for each instance that `id` should scrape and that can already be scraped.
pub(super) async fn scrape_jobs(
    world: &PrometheusWorld,
    id: &PrometheusId,
    owner: Option<&Prometheus>,
) -> Result<Vec<Job>> {
    let mut jobs = Vec::new();
    let proxy = metrics_proxy::read(world.store.as_ref(), &world.sealer).await?.map(|record| record.value);
    for (instance, status) in world.view.instances_scraped_by(id) {
        // No Prometheus gets another account's certificates, whatever is recorded.
        if owner.is_some_and(|owner| (&owner.account, &owner.region) != (&instance.account, &instance.region)) {
            continue;
        }
        if status.as_ref().is_some_and(|status| status.is_expected_down()) {
            continue;
        }
        jobs.extend(scrape_job(world, &instance, proxy.as_ref()).await?);
    }
    Ok(jobs)
}

/// Returns `None` while the job needs the metrics proxy or certificates that do not exist yet.
async fn scrape_job(world: &PrometheusWorld, instance: &Instance, proxy: Option<&MetricsProxy>) -> Result<Option<Job>> {
    let id = instance.id.clone();
    if !is_scraped_via_proxy(instance) {
        return Ok(Some(Job { instance: id, tls: None }));
    }

    let Some(proxy) = proxy else { return Ok(None) };
    let client = ensure_client_certificate(world, instance, &proxy.authority).await?;
    let tls = client.map(|client| JobTls { ca: proxy.authority.cert.clone(), client });
    Ok(tls.map(|tls| Job { instance: id, tls: Some(tls) }))
}

/// Returns the job's client certificate. The stored one is replaced if another CA issued it or its renewal is due.
async fn ensure_client_certificate(
    world: &PrometheusWorld,
    instance: &Instance,
    authority: &KeyPair,
) -> Result<Option<KeyPair>> {
    let store = world.store.as_ref();
    let present = records::prometheus_client(store, &world.sealer, &instance.id).await?;
    let now = world.clock.now();
    let mut keep_until = None;
    if let Some(present) = present {
        let limit = world.issuer.parse_certificate(&authority.cert)?.validity.until;
        let validity = world.issuer.parse_certificate(&present.pair.cert)?.validity;
        let leaf = Leaf { holder: Holder::Client, validity, limit, named: present.issued_by == authority.cert };
        if !leaf.needs_reissue(now) {
            return Ok(Some(present.pair));
        }
        keep_until = validity.expiry_to_keep(now);
    }
    let request = Request {
        holder: Holder::Client,
        common_name: Some(instance.id.to_string()),
        names: Names::default(),
        keep_until,
    };
    let pair = world.issuer.issue_leaf(authority, &request, None, now)?;
    let made = PrometheusClient { issued_by: authority.cert.clone(), pair };
    // The instance must still exist: a secret written after its deletion would never be removed.
    let txn = Txn::new().if_instance_exists(&instance.id).then(records::put_prometheus_client(
        &world.sealer,
        &instance.id,
        &made,
    ));
    Ok(store.txn(txn).await?.succeeded.then_some(made.pair))
}
