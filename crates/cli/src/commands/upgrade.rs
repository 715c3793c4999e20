//! `cetcd upgrade` and `cetcd downgrade`: change the etcd version of an instance.

use anyhow::{Result, ensure};
use cetcd_api::actions::{DescribeEtcdConfigurationRequest, DowngradeEtcdInstanceRequest, UpgradeEtcdInstanceRequest};
use cetcd_core::{EtcdVersion, base::upgrade::recommended_prior_patch};
use cetcd_text::command;

use crate::{
    Global,
    change::{PriorTasks, Wait, await_tasks, request_and_wait},
    client::Client,
    confirm,
    declaration::{Common, Examples, InstanceName, Parameters, Rare},
    output::{Ui, inform},
    version,
};

/// Upgrade etcd one member at a time and wait until it is done
#[derive(Debug, clap::Args)]
#[command(add = Common(10))]
#[command(add = Examples(&[
    ("Upgrade to the newest installed version that can follow", "upgrade shop"),
    ("Upgrade to etcd 3.6", "upgrade shop 3.6"),
]))]
pub struct Upgrade {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Version to upgrade to, such as v3.5.30 or 3.5. Must be in the same or the next minor version [default: the newest such
    /// version that is installed. A script must name a new minor version]
    #[arg(add = Parameters(&["EtcdVersion"]))]
    version: Option<String>,
    /// The same as VERSION, as `create` takes it
    #[arg(long = "version", value_name = "VERSION", conflicts_with = "version", hide = true)]
    version_flag: Option<String>,
    /// Let an upgrade to 3.6 delete the v2 data that a migration brought
    #[arg(long, add = Rare)]
    discard_v2_data: bool,
    #[command(flatten)]
    wait: Wait,
}

/// Go back to an earlier etcd version one member at a time, without losing a write
#[derive(Debug, clap::Args)]
#[command(add = Examples(&[("Go back from 3.6", "downgrade shop v3.5.26")]))]
pub struct Downgrade {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Version to go back to: an earlier patch release, v3.5.26 or later from 3.6, or v3.6.11 or later from 3.7
    #[arg(value_parser = crate::arguments::parse_trimmed, add = Parameters(&["EtcdVersion"]))]
    version: String,
    #[command(flatten)]
    wait: Wait,
}

pub fn upgrade(global: &Global, upgrade: &Upgrade) -> Result<()> {
    let client = &Client::open(global)?;
    // A caller may be allowed to upgrade an instance that it cannot list.
    let instance = client.instance(&upgrade.id).ok();
    let is_external = instance.as_deref().is_some_and(crate::external::is_external);
    let typed = upgrade.version.as_ref().or(upgrade.version_flag.as_ref());
    let version = match typed {
        Some(text) => Some(version::resolve_minor(client, text)?),
        // The service refuses this, so no upgrade is announced.
        None if is_external => instance.as_ref().map(|instance| instance.version.clone()),
        None => propose_upgrade(client, &upgrade.id)?,
    };
    let Some(version) = version else { return Ok(()) };
    let hosted = instance.filter(|_| !is_external);
    if let Some(instance) = &hosted {
        warn_about_upgrade(&global.ui, &upgrade.id, &instance.version, &version);
    }
    let request = UpgradeEtcdInstanceRequest {
        instance_id: upgrade.id.clone(),
        etcd_version: version,
        discard_v2_data: upgrade.discard_v2_data.then_some(true),
    };
    if let Some(instance) = hosted.filter(|_| typed.is_none()) {
        confirm_new_minor(client, &instance.version, &request)?;
    }
    request_and_wait(client, &upgrade.id, &request, &upgrade.wait)
}

/// Fails if the upgrade leads to another minor version, unless a person agrees to that.
fn confirm_new_minor(client: &Client, from: &str, request: &UpgradeEtcdInstanceRequest) -> Result<()> {
    let from: EtcdVersion = from.parse().map_err(anyhow::Error::msg)?;
    let to: EtcdVersion = request.etcd_version.parse().map_err(anyhow::Error::msg)?;
    if from.minor == to.minor {
        return Ok(());
    }

    client.check_with_dry_run(request)?;
    confirm::print_wrapped(
        client.ui(),
        &format!(
            "This is a new minor version of etcd, so check that your clients support it. To stay on 3.{}, name a \
         patch release from `cetcd versions` instead.",
            from.minor
        ),
    );

    let command = command!("upgrade", request.instance_id, to);
    confirm::require_person(client, &format!("To upgrade to {to}, run `{command}`"))?;

    let question = format!("Upgrade to {to}? [y/N]");
    ensure!(client.is_dry_run() || confirm::ask_yes_no_with_account(client, &question), "nothing was changed");
    Ok(())
}

pub fn downgrade(global: &Global, Downgrade { id, version, wait }: &Downgrade) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let before = PriorTasks::fetch(client, id)?;
    let request = DowngradeEtcdInstanceRequest {
        instance_id: id.clone(),
        etcd_version: version::resolve_minor(client, version)?,
    };
    let reply = client.call(&request).inspect_err(|error| {
        if let Some(cetcd_client::Error::DryRun { warnings }) = error.downcast_ref() {
            crate::recovery::print_warnings(ui, warnings);
        }
    })?;
    crate::recovery::print_warnings(ui, &reply.warnings);
    await_tasks(client, id, wait, &before)
}

/// Prints the risks of an upgrade that the service accepts.
pub fn warn_about_upgrade(ui: &Ui, name: &str, from: &str, to: &str) {
    let (Ok(from), Ok(to)) = (from.parse::<EtcdVersion>(), to.parse::<EtcdVersion>()) else { return };
    if (from.minor, to.minor) == (4, 5) {
        inform!(ui, "warning: {}.", cetcd_core::report::reason::Fact::PasswordsMustNotChange.english());
    }
    if let Some(patch) = recommended_prior_patch(&from, &to) {
        confirm::print_wrapped(
            ui,
            &format!(
                "warning: {name} runs {from}, and etcd recommends {patch} or later before an upgrade to {to}. cetcd does \
             not require it."
            ),
        );
    }
}

/// Announces the upgrade that the service proposes. Returns it only if it needs no download.
fn propose_upgrade(client: &Client, id: &str) -> Result<Option<String>> {
    let ui = client.ui();
    let present = client.instance(id)?.version.clone();
    let offered = version::available_versions(client)?;
    let configuration = client.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() })?;
    let Some(version) = configuration.default_upgrade_version.clone() else {
        inform!(ui, "{id} runs {present}. No upgrade is available.");
        return Ok(None);
    };

    if !offered.contains(&(version.clone(), true)) {
        inform!(
            ui,
            "No installed version is a valid upgrade from {present}. To download and use {version}, run `{}`.",
            command!("upgrade", id, version)
        );
        return Ok(None);
    }

    inform!(ui, "{id} runs {present}, and can be upgraded to {version}.");
    Ok(Some(version))
}
