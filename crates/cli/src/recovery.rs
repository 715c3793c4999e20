//! Prints the service's report of the data that can be restored. Commands never compute this themselves.

use anyhow::Result;
use cetcd_api::{
    actions::{DescribeEtcdHealthRequest, DescribeEtcdRecoveryRequest, DescribeEtcdRecoveryResponse},
    structures::EtcdRecoveryPoint,
};
use cetcd_client::Reply;
use cetcd_core::report::suggestion::RestoreStep;

use super::{
    client::Client,
    duration::ago,
    external::is_external,
    output::{Ui, inform, one_line},
    steps,
};

/// Requests the report of restorable data. With `refresh`, the service reads the backup storage.
pub fn fetch_report(client: &Client, id: &str, refresh: bool) -> Result<Reply<DescribeEtcdRecoveryResponse>> {
    client.call(&DescribeEtcdRecoveryRequest { instance_id: id.into(), refresh: refresh.then_some(true) })
}

/// The restore of the newest data, as far as the records show. `None` if there is none, or if the caller may not ask.
pub fn suggested_restore(client: &Client, id: &str) -> Option<RestoreStep> {
    fetch_report(client, id, false).ok()?.restore.as_ref().map(steps::read_restore)
}

/// Names restorable data, with its age.
pub fn describe_point(point: &EtcdRecoveryPoint) -> String {
    let (age, revision) = (ago(&point.time), point.revision);
    if point.snapshot_name.is_empty() {
        format!("the archive at revision {revision} ({age})")
    } else {
        format!("the snapshot {} (revision {revision}, taken {age})", one_line(&point.snapshot_name))
    }
}

/// The summary and the omissions, one on each line.
pub fn summary_with_omissions(recovery: &DescribeEtcdRecoveryResponse) -> String {
    let omissions = recovery.omissions.iter().map(|omission| format!("\n  {}", one_line(&omission.message)));
    omissions.fold(one_line(&recovery.summary), |text, line| text + &line)
}

/// Reports which data `--at latest` would restore. Prints nothing if the lookup fails, as when a policy denies it.
pub fn preview_latest(client: &Client, id: &str) {
    let ui = client.ui();
    let Ok(recovery) = fetch_report(client, id, true) else { return };
    if let Some(latest) = &recovery.latest {
        let subject = if recovery.state == "serving" { "newest backup" } else { "latest data" };
        inform!(ui, "{id}: the {subject} is {}", describe_point(latest));
        warn_about_lost_history(client, id);
    }
    // If the restore needs `--accept-loss`, its refusal lists the omissions instead.
    if !recovery.needs_accept_loss {
        print_warnings(ui, &recovery.omissions.iter().map(|omission| omission.message.clone()).collect::<Vec<_>>());
    }
}

/// Prints the warnings of a restore.
pub fn print_warnings(ui: &Ui, warnings: &[String]) {
    for warning in warnings {
        inform!(ui, "warning: {}", one_line(warning));
    }
}

/// Warns if the newest snapshot may be from after a loss. The instance may be gone, or a policy may refuse the lookup.
pub fn warn_about_lost_history(client: &Client, id: &str) {
    // For a hosted cluster, the service chooses the data from before the loss.
    if client.instance(id).is_ok_and(|instance| !is_external(&instance)) {
        return;
    }
    let Ok(health) = client.call(&DescribeEtcdHealthRequest { instance_id: id.into() }) else { return };
    let failing = health.conditions.iter().flatten().filter(|one| !one.holds);
    for loss in failing.filter(|one| matches!(one.kind.as_str(), "HistoryKept" | "HistoryConfirmed")) {
        inform!(client.ui(), "warning: that snapshot may lack the data of earlier ones: {}", one_line(&loss.reason));
    }
}
