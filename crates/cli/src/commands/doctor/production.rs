//! Reports what the installation still lacks for production use.

use std::path::Path;

use anyhow::Result;
use cetcd_core::{
    Instance,
    desired::production::{ProductionGap, lacks_archive},
};
use cetcd_server::{production::inspect_setup, settings::Settings, state};
use cetcd_store::records;
use cetcd_text::command;

use super::CheckOutcome;

pub(super) const REMOTE_BACKUPS_CHECK: &str = "remote backups";
const REMOTE_BACKUPS_ADVICE: &str = "store backups on another machine: set `backup.url` to a remote bucket or a network mount, then run `cetcd snapshot move`";
const ALERT_RECEIVER_ADVICE: &str =
    "give alerts a receiver: set `alerts.webhooks` or `alerts.alertmanager`, then run `cetcd doctor --test-alert`";

/// Returns a notice for each shortcoming, or one passed check.
pub(super) async fn checks(settings: &Settings, dir: &Path) -> Vec<(&'static str, Result<CheckOutcome>)> {
    // The `store` check reports a store that does not open.
    let instances = instances(dir).await.unwrap_or_default();
    let gaps = inspect_setup(settings).gaps(&instances);
    let mut checks = Vec::from_iter(
        anonymous_access_notice(settings, &instances).map(|text| ("open instances", Ok(CheckOutcome::Notice(text)))),
    );
    if gaps.is_empty() {
        let seen = "remote backups, the archive and a receiver for alerts are configured";
        checks.push(("production", Ok(CheckOutcome::Well(seen.to_owned()))));
    }

    let notice = |gap| {
        let (name, advice) = match gap {
            ProductionGap::RemoteBackups if settings.backup.url.is_some() => {
                (REMOTE_BACKUPS_CHECK, format!("{REMOTE_BACKUPS_ADVICE}. The present `backup.url` is on this machine"))
            }
            ProductionGap::RemoteBackups => (REMOTE_BACKUPS_CHECK, REMOTE_BACKUPS_ADVICE.to_owned()),
            ProductionGap::Archive => ("archive", archive_advice(settings, &instances)),
            ProductionGap::AlertReceiver => ("alerts", ALERT_RECEIVER_ADVICE.to_owned()),
        };
        (name, Ok(CheckOutcome::Notice(format!("for production, {advice}"))))
    };
    checks.extend(gaps.into_iter().map(notice));
    checks
}

/// Names an instance that other machines can use without credentials.
fn anonymous_access_notice(settings: &Settings, instances: &[Instance]) -> Option<String> {
    let is_open = |one: &&Instance| one.spec.cluster.auth.is_anonymous && one.spec.cluster.internet.is_some();
    let open: Vec<&Instance> = instances.iter().filter(is_open).collect();
    let first = open.first().filter(|_| settings.internet.anonymous)?;

    let networks: Vec<String> = first.spec.cluster.internet.as_ref()?.allowed.iter().map(ToString::to_string).collect();
    Some(format!(
        "{0} is open to every client in {1}, without credentials (instances like it: {2}). To require a password, run \
         `{3}`",
        first.id,
        networks.join(", "),
        open.len(),
        command!("auth enable", first.id)
    ))
}

async fn instances(dir: &Path) -> Result<Vec<Instance>> {
    let state = state::open_existing(dir).await?;
    let stored = state.store.range(records::INSTANCES_PREFIX).await?;
    stored.entries.iter().map(|entry| Ok(records::decode::<Instance>(entry)?.value)).collect()
}

fn archive_advice(settings: &Settings, instances: &[Instance]) -> String {
    let mut steps = Vec::new();
    if !settings.backup.archive {
        steps.push("set `backup.archive = true` for new instances".to_owned());
    }

    let lacking: Vec<&Instance> = instances.iter().filter(|instance| lacks_archive(instance)).collect();
    if let Some(first) = lacking.first() {
        steps.push(format!("run `{}` (instances without it: {})", command!("archive enable", first.id), lacking.len()));
    }
    format!("turn on the archive, without which history and undo end at the last compaction: {}", steps.join(", and "))
}
