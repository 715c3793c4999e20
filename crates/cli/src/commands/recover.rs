//! `cetcd recover` restarts a cluster that has lost its quorum. `cetcd protect` sets deletion protection.

use anyhow::{Result, bail};
use cetcd_api::{
    actions::{
        DescribeEtcdHealthRequest, DisableEtcdInstanceDeletionProtectionRequest,
        EnableEtcdInstanceDeletionProtectionRequest, RecoverEtcdInstanceRequest,
    },
    structures::EtcdSurvivor,
};
use cetcd_text::command;

use crate::{
    Global,
    change::{Wait, request_and_wait},
    client::Client,
    declaration::{Common, Examples, InstanceName, Rare},
    output::{Ui, cells, inform, one_line},
};

/// Show how to recover from quorum loss. With --yes, do it
#[derive(Debug, clap::Args)]
#[command(add = Common(15))]
#[command(add = Examples(&[
    ("Show what a recovery would keep", "recover shop"),
    ("Run it", "recover shop --yes"),
]))]
pub struct Recover {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Continue with the surviving member even if the archive is newer or cannot be read
    #[arg(long, add = Rare)]
    skip_archive: bool,
    /// Recover even if a fault of the host, such as a taken port, keeps members with their data from starting
    #[arg(long, add = Rare)]
    accept_loss: bool,
    #[command(flatten)]
    wait: Wait,
}

/// Turn deletion protection on or off
#[derive(Debug, clap::Args)]
pub struct Protect {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Turn deletion protection off
    #[arg(long)]
    off: bool,
}

/// Reports which member's data would be kept. With `--yes`, also carries out the recovery.
pub fn recover(global: &Global, recover: &Recover) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let request = |dry_run| RecoverEtcdInstanceRequest {
        instance_id: recover.id.clone(),
        dry_run,
        skip_archive: recover.skip_archive.then_some(true),
        accept_loss: recover.accept_loss.then_some(true),
    };
    let report = client.call(&request(Some(true)))?;
    let survivors = report.items(|f| f.survivors);
    let rows = survivors.iter().map(|one| cells!(one; member, revision, complete_until, chosen).into()).collect();
    ui.print(report.json(), &["survivor", "revision", "complete until", "chosen"], rows)?;
    if !report.recoverable {
        bail!("cannot recover {}: {}", recover.id, report.reason);
    }
    inform!(ui, "{}", report.reason);
    if let Some(kept) = survivors.iter().find(|survivor| survivor.chosen) {
        inform!(ui, "\n{}", describe_consequences(ui, kept));
    }
    if !global.yes || global.dry_run {
        let command = command!("recover", recover.id)
            .flag_if("--skip-archive", recover.skip_archive)
            .flag_if("--accept-loss", recover.accept_loss)
            .flag("--yes");
        inform!(ui, "Nothing was changed. To recover, run `{command}`.");
        return Ok(());
    }
    request_and_wait(client, &recover.id, &request(None), &recover.wait)?;
    if !recover.wait.no_wait {
        print_outcome(client, &recover.id);
    }
    Ok(())
}

/// Prints what the recovery kept, and whether clients must restart. Prints nothing if a policy denies the lookup.
fn print_outcome(client: &Client, id: &str) {
    let Ok(health) = client.call(&DescribeEtcdHealthRequest { instance_id: id.into() }) else { return };
    if let Some(quorum) = health.conditions.iter().flatten().find(|condition| condition.kind == "Quorum") {
        let reason = client.ui().localize_times(&quorum.reason, quorum.reason_spans.as_deref());
        inform!(client.ui(), "{}", one_line(&reason));
    }
}

/// States which member a recovery keeps and which writes it may lose.
fn describe_consequences(ui: &Ui, kept: &EtcdSurvivor) -> String {
    let EtcdSurvivor { member, revision, complete_until, .. } = kept;
    let at_risk = match complete_until {
        Some(time) => format!("Writes acknowledged after {}", ui.format_precise_time(time)),
        None => "The most recent writes".to_owned(),
    };
    format!(
        "{member} will be kept. The cluster restarts from its data at revision {revision}, and all other members are \
         replaced.\n{at_risk} may be lost."
    )
}

pub fn protect(global: &Global, protect: &Protect) -> Result<()> {
    let client = &Client::open(global)?;
    let instance_id = protect.id.clone();
    if protect.off {
        client.call(&DisableEtcdInstanceDeletionProtectionRequest { instance_id })?;
    } else {
        client.call(&EnableEtcdInstanceDeletionProtectionRequest { instance_id })?;
    }
    inform!(global.ui, "Deletion protection of {} is {}.", protect.id, if protect.off { "off" } else { "on" });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_names_the_kept_member_and_the_writes_at_risk() {
        let kept = EtcdSurvivor { member: "etcd-0".to_owned(), revision: 11, ..Default::default() };
        let known = describe_consequences(
            &Ui::default(),
            &EtcdSurvivor { complete_until: Some("12:01:19".to_owned()), ..kept.clone() },
        );
        assert!(
            known.starts_with("etcd-0 will be kept. The cluster restarts from its data at revision 11,"),
            "{known}"
        );
        assert!(known.ends_with("Writes acknowledged after 12:01:19 may be lost."), "{known}");
        let unknown = describe_consequences(&Ui::default(), &kept);
        assert!(unknown.ends_with("The most recent writes may be lost."), "{unknown}");
    }
}
