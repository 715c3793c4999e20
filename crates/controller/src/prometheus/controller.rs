//! The controller of one Prometheus. It observes, records the status, and applies the desired state.

use std::{collections::BTreeSet, net::SocketAddr};

use cetcd_core::{
    PrometheusId,
    recorded::prometheus::{Prometheus, PrometheusPhase, PrometheusStatus, Scraped},
    report::reason::{Fact, Reason},
};
use cetcd_prometheus::{DesiredPrometheus, ManagedSettings, Observation};
use cetcd_store::{
    Compare, Txn,
    records::{self, ADDRESSES_PREFIX, PrometheusSecrets, Record},
};
use jiff::Timestamp;

use super::{PrometheusWorld, jobs::scrape_jobs};
use crate::{Result, error::require_committed};

/// The length of a generated token or password, which gives 165 bits.
const SECRET_LENGTH: usize = 32;

/// The outcome of a reconciliation, which decides when the next one runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrometheusOutcome {
    /// Something was done: observe again at once.
    Acted,
    /// The controller is waiting for something.
    Waiting,
    /// The Prometheus is in its desired state.
    Settled,
    /// The Prometheus no longer exists.
    Gone,
}

/// Manages one Prometheus, whether cetcd runs it or it runs elsewhere. Its state in memory can be lost without harm.
pub struct PrometheusController {
    world: PrometheusWorld,
    id: PrometheusId,
    /// The error of the last attempt to set it up.
    failure: Option<String>,
}

impl PrometheusController {
    /// A controller of the Prometheus `id`.
    pub fn new(world: PrometheusWorld, id: PrometheusId) -> Self {
        Self { world, id, failure: None }
    }

    /// The ID of the Prometheus.
    pub fn id(&self) -> &PrometheusId {
        &self.id
    }

    /// Observes the Prometheus, records its status, and applies the desired state.
    pub async fn reconcile(&mut self) -> Result<PrometheusOutcome> {
        let store = self.world.store.as_ref();
        let record: Option<Record<Prometheus>> = records::get(store, &records::prometheus_key(&self.id)).await?;
        let status: Option<Record<PrometheusStatus>> =
            records::get(store, &records::prometheus_status_key(&self.id)).await?;
        if record.is_none() && !self.world.watchers.external_ids().contains(&self.id) {
            return self.delete_records(status.as_ref(), None).await;
        }
        if let Some(record) = record.as_ref().filter(|record| record.value.deleting) {
            self.world.watchers.remove(&self.id).await?;
            return self.delete_records(status.as_ref(), Some(record)).await;
        }
        let now = self.world.clock.now();
        let status = status.unwrap_or_else(|| Record { value: PrometheusStatus::new(now), revision: 0 });
        let Some(secrets) = records::prometheus_secrets(store, &self.world.sealer, &self.id).await? else {
            return self.generate_secrets(record.as_ref()).await;
        };
        let ours = match &record {
            None => None,
            Some(record) => match managed_settings(&record.value, &status.value, &secrets) {
                Some(ours) => Some(ours),
                None => return self.reserve_addresses(record, &status).await,
            },
        };
        let observation = self.world.watchers.observe(&self.id, ours.as_ref()).await;
        let mut next = next_status(&status.value, &observation, self.failure.as_deref(), ours.is_some(), now);
        next.grafana_problem = self.grafana_problem(ours.as_ref()).await;
        if next != status.value || status.revision == 0 {
            let txn = Txn::new().replace_prometheus_status(&self.id, &next, status.revision);
            let txn = match &record {
                Some(record) => txn.if_prometheus_at(&self.id, record.revision),
                None => txn,
            };
            require_committed(store.txn(txn).await?.succeeded, "the status of a Prometheus instance")?;
        }
        let jobs = scrape_jobs(&self.world, &self.id, record.as_ref().map(|record| &record.value)).await?;
        let named: BTreeSet<_> = jobs.iter().map(|job| job.instance.clone()).collect();
        let wanted = DesiredPrometheus { id: self.id.clone(), token: secrets.token.clone(), jobs, ours };
        match self.world.watchers.ensure(&wanted).await {
            Ok(changed) => {
                self.failure = None;
                // The next observation records the effect of a change.
                if changed || named != observation.jobs {
                    return Ok(PrometheusOutcome::Acted);
                }
                let whole = next.serves() && next.attached.values().all(Scraped::are_all_up);
                Ok(if whole { PrometheusOutcome::Settled } else { PrometheusOutcome::Waiting })
            }
            Err(error) => {
                if self.failure.is_none() {
                    tracing::warn!(prometheus = %self.id, %error, "cannot set up Prometheus; retrying");
                }
                self.failure = Some(error.to_string());
                Ok(PrometheusOutcome::Waiting)
            }
        }
    }

    /// Returns the problem with Grafana, if any. It does not affect the Prometheus's phase, because instances are
    /// scraped without Grafana.
    async fn grafana_problem(&self, ours: Option<&ManagedSettings>) -> Option<Reason> {
        let problem = self.world.watchers.grafana_problem(&self.id, ours?.grafana).await?;
        let is_stopped = !matches!(problem, Fact::GrafanaNotReady { .. });
        let failure = self.failure.clone().filter(|_| is_stopped);
        Some(failure.map_or(problem, |error| Fact::GrafanaCannotStart { error }).into())
    }

    /// Removes all records of the Prometheus and frees its addresses. Its processes must have stopped.
    async fn delete_records(
        &self,
        status: Option<&Record<PrometheusStatus>>,
        record: Option<&Record<Prometheus>>,
    ) -> Result<PrometheusOutcome> {
        let key = records::prometheus_key(&self.id);
        let mut txn = Txn::new()
            .remove(key, record.map_or(0, |record| record.revision))
            .delete(records::prometheus_status_key(&self.id))
            .delete(records::prometheus_secrets_key(&self.id));
        let addresses = status.into_iter().flat_map(|status| [status.value.address, status.value.grafana]);
        for address in addresses.flatten() {
            txn = txn.delete(records::address_key(&address));
        }
        require_committed(self.world.store.txn(txn).await?.succeeded, "a Prometheus instance")?;
        if record.is_some() {
            tracing::info!(prometheus = %self.id, "removed");
        }
        Ok(PrometheusOutcome::Gone)
    }

    /// Generates and stores secrets. An external Prometheus gets only a token. A Prometheus that cetcd runs needs this
    /// only if its secrets were lost.
    async fn generate_secrets(&self, record: Option<&Record<Prometheus>>) -> Result<PrometheusOutcome> {
        let draw = || self.world.entropy.lowercase_alphanumeric(SECRET_LENGTH);
        let password = if record.is_some() { draw() } else { String::new() };
        let grafana_password = if record.is_some() { draw() } else { String::new() };
        let secrets = PrometheusSecrets { password, token: draw(), grafana_password };
        let key = records::prometheus_secrets_key(&self.id);
        let txn = Txn::new()
            .when(Compare::absent(key))
            .if_prometheus_at(&self.id, record.map_or(0, |record| record.revision))
            .then(records::put_prometheus_secrets(&self.world.sealer, &self.id, &secrets));
        require_committed(self.world.store.txn(txn).await?.succeeded, "the secrets of a Prometheus instance")?;
        Ok(PrometheusOutcome::Acted)
    }

    /// Reserves the addresses. If something else takes one first, the next reconciliation retries.
    async fn reserve_addresses(
        &self,
        record: &Record<Prometheus>,
        status: &Record<PrometheusStatus>,
    ) -> Result<PrometheusOutcome> {
        let store = self.world.store.as_ref();
        let range = store.range(ADDRESSES_PREFIX).await?;
        let taken: BTreeSet<SocketAddr> =
            range.entries.iter().filter_map(|entry| entry.key.strip_prefix(ADDRESSES_PREFIX)?.parse().ok()).collect();
        let place = self.world.endpoints.find_address(&record.value.subnet_id, &taken).await?;
        let [address, grafana] = self.world.watchers.addresses(place);
        let grafana_problem = self.world.watchers.grafana_problem(&self.id, grafana).await.map(Reason::from);
        let next = PrometheusStatus {
            address: Some(address),
            grafana: Some(grafana),
            grafana_problem,
            ..status.value.clone()
        };
        let mut txn = Txn::new().if_prometheus_at(&self.id, record.revision).replace_prometheus_status(
            &self.id,
            &next,
            status.revision,
        );
        for address in [address, grafana] {
            let key = records::address_key(&address);
            txn = txn.create(key, self.id.as_str().as_bytes().to_vec());
        }
        require_committed(store.txn(txn).await?.succeeded, "an address of a Prometheus instance")?;
        Ok(PrometheusOutcome::Acted)
    }
}

fn managed_settings(
    record: &Prometheus,
    status: &PrometheusStatus,
    secrets: &PrometheusSecrets,
) -> Option<ManagedSettings> {
    Some(ManagedSettings {
        listen: status.address?,
        password: secrets.password.clone(),
        retention_days: record.retention_days,
        grafana: status.grafana?,
        grafana_user: record.grafana_user.clone(),
        grafana_password: secrets.grafana_password.clone(),
    })
}

/// Derives the status from an observation. While a Prometheus is down, its targets keep their last known state.
fn next_status(
    before: &PrometheusStatus,
    observation: &Observation,
    failure: Option<&str>,
    ours: bool,
    now: Timestamp,
) -> PrometheusStatus {
    let phase = match &observation.problem {
        None => PrometheusPhase::Running,
        Some(_) if ours && before.phase == PrometheusPhase::Creating => PrometheusPhase::Creating,
        Some(_) => PrometheusPhase::Abnormal,
    };
    let problem = observation.problem.as_deref().map(|problem| failure.unwrap_or(problem));
    let scraped = |instance| {
        let before = before.attached.get(instance);
        if observation.problem.is_some()
            && let Some(before) = before
        {
            return before.clone();
        }
        let targets = observation.targets.get(instance).map_or(&[][..], Vec::as_slice);
        let (members, up, problem) = Observation::summarize_targets(targets);
        let reason = match members {
            0 if ours => Fact::PrometheusKnowsNoMembers.into(),
            0 => Fact::PrometheusLacksJobs.into(),
            _ => Reason::quoting(&problem),
        };
        let same = before.filter(|before| (before.members, before.up) == (members, up));
        Scraped { members, up, reason, since: same.map_or(now, |before| before.since) }
    };
    PrometheusStatus {
        phase,
        reason: problem.map_or_default(Reason::quoting),
        since: if before.phase == phase { before.since } else { now },
        address: before.address,
        grafana: before.grafana,
        grafana_problem: before.grafana_problem.clone(),
        attached: observation.jobs.iter().map(|instance| (instance.clone(), scraped(instance))).collect(),
    }
}
