//! The notices about the things that production still lacks.

use std::path::Path;

use anyhow::Result;
use cetcd_core::{
    Instance,
    desired::production::{Gap, lacks_archive},
};
use cetcd_server::{production::setup, settings::Settings, state};
use cetcd_store::records;

use super::Found;

pub(super) const REMOTE_CHECK: &str = "remote backups";
const REMOTE_BACKUPS: &str = "store backups on another machine: set `backup.url` to a remote bucket or a network mount, then run `cetcd snapshot move`";
const ALERT_RECEIVER: &str =
    "give alerts a receiver: set `alerts.webhooks` or `alerts.alertmanager`, then run `cetcd doctor --test-alert`";

/// Returns a notice for each gap, or one passed check.
pub(super) async fn checks(settings: &Settings, dir: &Path) -> Vec<(&'static str, Result<Found>)> {
    // The `store` check reports a store that does not open.
    let instances = instances(dir).await.unwrap_or_default();
    let gaps = setup(settings).gaps(&instances);
    if gaps.is_empty() {
        let seen = "remote backups, the archive and a receiver for alerts are configured";
        return vec![("production", Ok(Found::Well(seen.to_owned())))];
    }

    let notice = |gap| {
        let (name, advice) = match gap {
            Gap::RemoteBackups => (REMOTE_CHECK, REMOTE_BACKUPS.to_owned()),
            Gap::Archive => ("archive", archive_advice(settings, &instances)),
            Gap::AlertReceiver => ("alerts", ALERT_RECEIVER.to_owned()),
        };
        (name, Ok(Found::Notice(format!("for production, {advice}"))))
    };
    gaps.into_iter().map(notice).collect()
}

async fn instances(dir: &Path) -> Result<Vec<Instance>> {
    let state = state::open_present(dir).await?;
    let stored = state.store.range(records::INSTANCES).await?;
    stored.entries.iter().map(|entry| Ok(records::decode::<Instance>(entry)?.value)).collect()
}

fn archive_advice(settings: &Settings, instances: &[Instance]) -> String {
    let mut steps = Vec::new();
    if !settings.backup.archive {
        steps.push("set `backup.archive = true` for new instances".to_owned());
    }

    let lacking: Vec<&Instance> = instances.iter().filter(|instance| lacks_archive(instance)).collect();
    if let Some(first) = lacking.first() {
        steps.push(format!("run `cetcd archive enable {}` (instances without it: {})", first.id, lacking.len()));
    }
    format!("turn on the archive, without which history and undo end at the last compaction: {}", steps.join(", and "))
}
