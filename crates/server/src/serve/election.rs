//! Leader election among replicas. Each one campaigns, leads for a term if it wins, and campaigns again.

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use cetcd_core::desired::network::RuntimeKind;
use cetcd_store::{
    Error, Store,
    election::{Candidate, LEASE_TTL},
    view::View,
};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{SharedDependencies, leader::Leader};
use crate::{
    copies::Copies,
    settings::Settings,
    state::shared::{self, SharedStore},
};

/// The pause between two campaigns, and between two renewals of the lease.
const CAMPAIGN_AND_RENEW_INTERVAL: Duration = Duration::from_millis(250);

/// This process as a candidate, named after its machine or pod.
pub(super) fn candidate(store: &Arc<dyn Store>) -> Arc<Candidate> {
    let name = format!("{} pid {}", cetcd_host::host_name(), std::process::id());
    let began = Instant::now();
    Candidate::new(Arc::clone(store), name, move || began.elapsed())
}

/// Whether a leader runs members as processes of its own data directory.
pub(super) fn has_local_members(settings: &Settings, view: &View) -> bool {
    let any_there = || !view.instances_where(|instance| instance.spec.hosting.is_process()).is_empty();
    settings.runtime.agent.is_none() && (settings.networks.uses(RuntimeKind::Process) || any_there())
}

/// Whether this control plane can reach all members.
pub(super) async fn may_lead(base: &SharedDependencies) -> Result<bool> {
    let may_lead =
        !has_local_members(&base.settings, &base.view) || shared::try_claim_host(&base.store, &base.dir).await?;
    if !may_lead {
        tracing::warn!(
            "this replica serves the API but cannot become the control plane leader, because the etcd members are \
             processes of another replica. If the data directory of that replica is lost, delete the key {} in the \
             store. To let any replica lead, set `runtime.agent` or run all instances on Kubernetes",
            shared::MEMBER_HOST_KEY
        );
    }
    Ok(may_lead)
}

pub(super) struct Election {
    pub candidate: Arc<Candidate>,
    pub may_lead: bool,
    pub store: SharedStore,
    pub copies: Arc<Copies>,
}

impl Election {
    /// Campaigns and leads until `stop`. Cancels `stop` itself if the store was migrated away.
    pub async fn run(self, leader: Leader, stop: CancellationToken) {
        // A replica that may not lead polls the store too, so that it notices a migration.
        let campaign = || async {
            if self.may_lead { self.candidate.campaign().await } else { self.candidate.revision().await.map(|_| None) }
        };
        let mut following_since: Option<Instant> = None;
        let mut has_followed = false;
        while let Some(mut outcome) = stop.run_until_cancelled(campaign()).await {
            // A cloned store contains the leader's key too, but only until its lease expires. So this replica counts as
            // having followed a real leader only after twice the lease's TTL.
            following_since = matches!(outcome, Ok(None)).then(|| following_since.unwrap_or_else(Instant::now));
            has_followed |= following_since.is_some_and(|since| since.elapsed() > LEASE_TTL * 2);
            if matches!(outcome, Ok(Some(_)))
                && let Err(error) = self.copies.begin_term(has_followed).await
            {
                let _ = timeout(LEASE_TTL, self.candidate.resign()).await;
                outcome = Err(error);
            }

            match outcome {
                Ok(Some(epoch)) => {
                    tracing::info!(%epoch, "this control plane is now the leader");
                    let end = stop.child_token();
                    tokio::join!(
                        leader.lead(&end),
                        end.run_until_cancelled(self.renew_lease_until_lost(&end)),
                        Arc::clone(&self.copies).run_store_copying(end.clone()),
                        self.store.run_compaction(Arc::clone(&self.candidate) as _, end.clone()),
                    );
                    tracing::info!(%epoch, "this control plane is no longer the leader");
                    // If this fails, the lease expires by itself.
                    let _ = timeout(LEASE_TTL, self.candidate.resign()).await;
                }
                Err(error @ Error::Migration(_)) => {
                    tracing::error!("{error}");
                    stop.cancel();
                }
                // The store logs its own failures.
                Ok(None) | Err(_) => {}
            }
            sleep(CAMPAIGN_AND_RENEW_INTERVAL).await;
        }
    }

    async fn renew_lease_until_lost(&self, end: &CancellationToken) {
        while !matches!(timeout(LEASE_TTL, self.candidate.renew()).await, Ok(Err(Error::NotLeader))) {
            sleep(CAMPAIGN_AND_RENEW_INTERVAL).await;
        }
        end.cancel();
    }
}
