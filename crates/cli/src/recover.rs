//! `cetcd recover`: going on without a quorum; and `cetcd protect`.

use anyhow::{Result, bail};
use serde_json::{Value, json};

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
        bail!("cannot recover {}: {}", recover.id, text(&report["Reason"]));
    }
    inform!("{}", text(&report["Reason"]));
    if let Some(kept) = survivors.iter().find(|survivor| survivor["Chosen"] == true) {
        inform!("\n{}", consequences(kept));
    }
    if !global.yes {
        inform!("Nothing was changed. To recover, run `cetcd recover {} --yes`.", recover.id);
        return Ok(());
    }
    change(client, "RecoverEtcdInstance", &recover.id, &json!({ "InstanceId": recover.id }), &recover.wait)
}

/// States which member a recovery keeps and which writes it may lose.
fn consequences(kept: &Value) -> String {
    let [member, revision] = ["Member", "Revision"].map(|field| text(&kept[field]));
    let at_risk = match kept["CompleteUntil"].as_str() {
        Some(time) => format!("Writes acknowledged after {time}"),
        None => "The most recent writes".to_owned(),
    };
    format!(
        "{member} will be kept. The cluster restarts from its data at revision {revision}, and all other members are \
         replaced.\n{at_risk} may be lost."
    )
}

/// Turns the protection on or off.
pub fn protect(client: &Client, protect: &Protect) -> Result<()> {
    let action =
        if protect.off { "DisableEtcdInstanceDeletionProtection" } else { "EnableEtcdInstanceDeletionProtection" };
    client.call(action, &json!({ "InstanceId": protect.id }))?;
    inform!("Deletion protection of {} is {}.", protect.id, if protect.off { "off" } else { "on" });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_names_the_kept_member_and_the_writes_at_risk() {
        let known = consequences(&json!({ "Member": "etcd-0", "Revision": 11, "CompleteUntil": "12:01:19" }));
        assert!(
            known.starts_with("etcd-0 will be kept. The cluster restarts from its data at revision 11,"),
            "{known}"
        );
        assert!(known.ends_with("Writes acknowledged after 12:01:19 may be lost."), "{known}");
        let unknown = consequences(&json!({ "Member": "etcd-0", "Revision": 11 }));
        assert!(unknown.ends_with("The most recent writes may be lost."), "{unknown}");
    }
}
