//! `cetcd accept-loss`, and the warning about restored data that has authentication off.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use cetcd_api::{
    actions::{AcceptEtcdDataLossRequest, DescribeEtcdHealthRequest},
    structures::EtcdCondition,
};
use cetcd_core::{base::shell::quote, report::condition::ConditionKind};

use super::{
    change::Wait,
    client::{Client, unless_refused},
    output::{inform, one_line},
};

const POLL_EVERY: Duration = Duration::from_millis(200);

/// Accepts that a hosted cluster has lost writes.
#[derive(Debug, clap::Args)]
pub struct AcceptLoss {
    /// Name or ID of the instance
    id: String,
    #[command(flatten)]
    wait: Wait,
}

/// Accepts the loss, and waits until the condition has cleared.
pub fn accept(client: &Client, AcceptLoss { id, wait }: &AcceptLoss) -> Result<()> {
    let reply = client.call(&AcceptEtcdDataLossRequest { instance_id: id.into() })?;
    let Some(loss) = &reply.accepted else {
        inform!("{id} reports no lost data, so nothing was changed.");
        return Ok(());
    };
    let began = Instant::now();
    while !wait.no_wait && failing(client, id, ConditionKind::HistoryKept)?.is_some() {
        ensure!(
            began.elapsed() < Duration::from_secs(wait.timeout),
            "the request was accepted but has not taken effect yet. See `cetcd status {}` for the reason",
            quote(id)
        );
        std::thread::park_timeout(POLL_EVERY);
    }
    inform!("Accepted the loss: {}.\nRetention may now delete the backups from before it.", one_line(loss));
    Ok(())
}

/// Warns if a finished restore has turned authentication off. A failed lookup does not fail the restore.
pub fn warn_about_lost_auth(client: &Client, id: &str) {
    if let Ok(Some(lost)) = failing(client, id, ConditionKind::AuthKept) {
        inform!("warning: {id}: {}. {}", one_line(&lost.reason), one_line(&lost.advice));
    }
}

/// Returns `None` if the condition holds, or if a policy refuses the lookup.
fn failing(client: &Client, id: &str, kind: ConditionKind) -> Result<Option<EtcdCondition>> {
    let health = unless_refused(client.call(&DescribeEtcdHealthRequest { instance_id: id.into() }))?;
    let mut conditions = health.iter().flat_map(|health| health.conditions.iter().flatten());
    Ok(conditions.find(|one| one.kind == kind.as_str() && !one.holds).cloned())
}
