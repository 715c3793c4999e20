//! `cetcd recover`: going on without a quorum; and `cetcd protect`.

use anyhow::{Result, bail};
use serde_json::json;

use super::{
    Global,
    change::{Wait, change},
    client::Client,
    output::{inform, print, text},
};

/// Lets a cluster that has lost its quorum for good continue with the best of its survivors.
#[derive(Debug, clap::Args)]
pub struct Recover {
    /// Name or ID of the instance
    id: String,
    #[command(flatten)]
    wait: Wait,
}

/// Keeps an instance from being deleted.
#[derive(Debug, clap::Args)]
pub struct Protect {
    /// Name or ID of the instance
    id: String,
    /// Turn deletion protection off
    #[arg(long)]
    off: bool,
}

/// Says what would be kept, and does it where that was asked for.
pub fn recover(client: &Client, recover: &Recover, global: &Global) -> Result<()> {
    let report = client.call("RecoverEtcdInstance", &json!({ "InstanceId": recover.id, "DryRun": true }))?;
    let fields = ["Member", "Revision", "CompleteUntil", "Chosen"];
    let survivors = report["Survivors"].as_array().cloned().unwrap_or_default();
    let rows = survivors.iter().map(|survivor| fields.map(|field| text(&survivor[field])).to_vec()).collect();
    print(global.output, &report, &["survivor", "revision", "complete until", "chosen"], rows)?;
    if report["Recoverable"] != true {
        bail!("{} cannot be recovered so: {}", recover.id, text(&report["Reason"]));
    }
    if !global.yes {
        inform!(
            "{}\nwhat was written after that time is lost; `cetcd recover {} --yes` does it",
            text(&report["Reason"]),
            recover.id
        );
        return Ok(());
    }
    change(client, "RecoverEtcdInstance", &recover.id, &json!({ "InstanceId": recover.id }), &recover.wait)
}

/// Turns the protection on or off.
pub fn protect(client: &Client, protect: &Protect) -> Result<()> {
    let action =
        if protect.off { "DisableEtcdInstanceDeletionProtection" } else { "EnableEtcdInstanceDeletionProtection" };
    client.call(action, &json!({ "InstanceId": protect.id }))?;
    inform!("{} {} be deleted", protect.id, if protect.off { "can" } else { "cannot" });
    Ok(())
}
