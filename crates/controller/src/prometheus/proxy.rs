//! Manages the service's metrics proxy, which runs for as long as any member is scraped through it.

use std::collections::BTreeSet;

use cetcd_core::{recorded::prometheus::is_scraped_via_proxy, report::reason::Holder, security::certificates::Leaf};
use cetcd_prometheus::{Error as PrometheusError, Proxy};
use cetcd_store::{
    Compare, Txn,
    metrics_proxy::{self, MetricsProxy},
    records::{UnknownFields, address_key},
};

use super::{PrometheusOutcome, PrometheusWorld};
use crate::{Names, Request, Result, error::require_committed};

/// The name of the proxy's CA, and the owner of its address reservation.
const PROXY_NAME: &str = "metrics-proxy";

/// Creates, renews or removes the proxy's record, and makes the proxy match it.
pub(super) async fn reconcile(world: &PrometheusWorld) -> Result<PrometheusOutcome> {
    let record = metrics_proxy::read(world.store.as_ref(), &world.sealer).await?;
    let (record, revision) = record.map_or((None, 0), |record| (Some(record.value), record.revision));
    if !is_needed(world) {
        world.watchers.ensure_proxy(None).await?;
        if let Some(record) = record {
            let txn = Txn::new().delete(metrics_proxy::KEY).delete(address_key(&record.listen));
            commit_if_unchanged(world, revision, txn).await?;
        }
        return Ok(PrometheusOutcome::Settled);
    }
    let Some(record) = record else {
        let made = new_proxy_record(world)?;
        return save_record(world, revision, None, &made).await;
    };
    let renewed = with_renewed_certificates(world, &record)?;
    if renewed != record {
        return save_record(world, revision, Some(&record), &renewed).await;
    }
    let server = record.server.clone();
    let wanted = Proxy { listen: record.listen, ca: record.authority.cert.clone(), server };
    match world.watchers.ensure_proxy(Some(&wanted)).await {
        Err(PrometheusError::AddressInUse { address }) => {
            tracing::warn!(%address, "another process listens on the metrics proxy's address; moving the proxy to another address");
            let moved = MetricsProxy { listen: world.watchers.free_proxy_address()?, ..record.clone() };
            save_record(world, revision, Some(&record), &moved).await
        }
        done => Ok(done.map(|()| PrometheusOutcome::Settled)?),
    }
}

fn is_needed(world: &PrometheusWorld) -> bool {
    let watched =
        world.known_prometheus_ids().into_iter().flat_map(|prometheus| world.view.instances_scraped_by(&prometheus));
    watched.into_iter().any(|(instance, _)| is_scraped_via_proxy(&instance))
}

fn new_proxy_record(world: &PrometheusWorld) -> Result<MetricsProxy> {
    let (now, listen) = (world.clock.now(), world.watchers.free_proxy_address()?);
    let authority = world.issuer.create_ca(PROXY_NAME, now)?;
    let server = world.issuer.issue_leaf(&authority, &server_certificate_request(listen), None, now)?;
    Ok(MetricsProxy { authority, server, listen, unknown: UnknownFields::new() })
}

/// Renews the certificates that are due. The keys are kept, so that certificates issued earlier stay valid.
fn with_renewed_certificates(world: &PrometheusWorld, record: &MetricsProxy) -> Result<MetricsProxy> {
    let mut next = record.clone();
    let now = world.clock.now();
    let mut limit = world.issuer.parse_certificate(&record.authority.cert)?.validity;
    if limit.is_due_for_renewal(now) {
        next.authority = world.issuer.extend_ca(&record.authority, now)?;
        limit = world.issuer.parse_certificate(&next.authority.cert)?.validity;
    }
    let (facts, request) =
        (world.issuer.parse_certificate(&record.server.cert)?, server_certificate_request(record.listen));
    let named = facts.names == request.names;
    let leaf = Leaf { holder: request.holder, validity: facts.validity, limit: limit.until, named };
    if leaf.needs_reissue(now) {
        let request = Request { keep_until: facts.validity.expiry_to_keep(now), ..request };
        next.server = world.issuer.issue_leaf(&next.authority, &request, Some(&record.server.key), now)?;
    }
    Ok(next)
}

fn server_certificate_request(listen: std::net::SocketAddr) -> Request {
    let names = Names { ips: BTreeSet::from([listen.ip()]), ..Names::default() };
    Request { holder: Holder::Server(0), common_name: None, names, keep_until: None }
}

/// Writes the record, and moves the address reservation if the address has changed.
async fn save_record(
    world: &PrometheusWorld,
    revision: u64,
    before: Option<&MetricsProxy>,
    next: &MetricsProxy,
) -> Result<PrometheusOutcome> {
    let mut txn = Txn::new().then(metrics_proxy::put(&world.sealer, next));
    if before.is_none_or(|before| before.listen != next.listen) {
        let key = address_key(&next.listen);
        txn = txn.create(key, PROXY_NAME.as_bytes().to_vec());
        if let Some(before) = before {
            txn = txn.delete(address_key(&before.listen));
        }
    }
    commit_if_unchanged(world, revision, txn).await?;
    Ok(PrometheusOutcome::Acted)
}

async fn commit_if_unchanged(world: &PrometheusWorld, revision: u64, txn: Txn) -> Result<()> {
    let txn = txn.when(Compare::mod_revision(metrics_proxy::KEY, revision));
    require_committed(world.store.txn(txn).await?.succeeded, "the record of the metrics proxy")
}
