//! `cetcd accept-loss`, and the warning about restored data that has authentication off.

use anyhow::Result;
use cetcd_api::{
    actions::{AcceptEtcdDataLossRequest, DescribeEtcdHealthRequest},
    structures::EtcdCondition,
};
use cetcd_core::report::condition::ConditionKind;

use crate::{
    Global,
    change::{Wait, not_in_effect_message},
    client::{Client, unless_refused},
    declaration::InstanceName,
    output::{Ui, inform, one_line},
    waiting::{Poll, WaitLimit, poll_until},
};

/// Continue with a cluster that has lost data, such as after a rollback of its host
#[derive(Debug, clap::Args)]
pub struct AcceptLoss {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    #[command(flatten)]
    wait: Wait,
}

/// Accepts the loss, and waits until the condition has cleared.
pub fn accept(global: &Global, AcceptLoss { id, wait }: &AcceptLoss) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let reply = client.call(&AcceptEtcdDataLossRequest { instance_id: id.into() })?;
    let Some(loss) = &reply.accepted else {
        inform!(ui, "{id} reports no lost data, so nothing was changed.");
        return Ok(());
    };
    if !wait.no_wait {
        poll_until(client, WaitLimit::from_secs(wait.timeout), |_| {
            let is_pending = failing_condition(client, id, ConditionKind::HistoryKept)?.is_some();
            Ok(if is_pending { Poll::Pending(not_in_effect_message(id)) } else { Poll::Done(()) })
        })?;
    }
    inform!(ui, "Accepted the loss: {}.\nRetention may now delete the backups from before it.", one_line(loss));
    warn_about_watches(ui);
    Ok(())
}

/// A cluster that went back uses its lost revisions again, and etcd sends a watch nothing below its last revision.
pub(super) fn warn_about_watches(ui: &Ui) {
    inform!(ui, "Restart the clients that watch keys. Their watches can miss new writes without an error.");
}

/// Warns if a finished restore has turned authentication off. A failed lookup does not fail the restore.
pub fn warn_about_lost_auth(client: &Client, id: &str) {
    if let Ok(Some(lost)) = failing_condition(client, id, ConditionKind::AuthKept) {
        inform!(client.ui(), "warning: {id}: {}. {}", one_line(&lost.reason), one_line(&lost.advice));
    }
}

/// Returns the condition if it fails. Returns `None` if it passes, or if a policy refuses the lookup.
pub(super) fn failing_condition(client: &Client, id: &str, kind: ConditionKind) -> Result<Option<EtcdCondition>> {
    let health = unless_refused(client.call(&DescribeEtcdHealthRequest { instance_id: id.into() }))?;
    let mut conditions = health.iter().flat_map(|health| health.conditions.iter().flatten());
    Ok(conditions.find(|one| one.kind == kind.as_str() && !one.holds).cloned())
}
