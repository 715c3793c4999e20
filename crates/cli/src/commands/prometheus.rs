//! `cetcd prometheus`: manages the Prometheus servers that monitor instances.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use cetcd_api::{
    Record,
    actions::{
        DeleteEtcdPrometheusRequest, DescribeEtcdPrometheusAccessRequest, DescribeEtcdPrometheusAccessResponse,
        DescribeEtcdPrometheusRequest, ModifyEtcdConfigurationRequest,
    },
    structures::{EtcdMonitorSettings, EtcdPrometheus, PrometheusCreationParam},
};
use cetcd_host::files;
use cetcd_prometheus::assets::{Asset, DASHBOARDS, RULES};
use clap::Subcommand;

use crate::{
    Global,
    change::{Wait, request_and_wait},
    client::{Client, not_found},
    declaration::{InstanceName, Parameters},
    ignored::{Ignores, WRITES_FILES, Without, warn},
    output::{Format, Ui, cells, inform, pick, say, text},
    waiting::{Poll, WaitLimit, poll_until},
};

/// Manage the Prometheus instances that monitor etcd
#[derive(Debug, Subcommand)]
pub enum Prometheus {
    /// List the Prometheus instances available in the region
    List,
    /// Show a Prometheus instance and its login credentials
    Get {
        /// ID of the Prometheus instance
        id: String,
    },
    /// Monitor an etcd instance with an existing or a new Prometheus instance
    #[command(add = Ignores(vec![
        warn(
            &["retention", "grafana_user", "grafana_password_env"],
            Without("new"),
            "it applies only to a Prometheus that --new creates",
        ),
    ]))]
    Attach {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// ID of the Prometheus instance
        #[arg(required_unless_present = "new", conflicts_with = "new")]
        prometheus: Option<String>,
        /// Create a new Prometheus instance in this subnet
        #[arg(long, value_name = "SUBNET", add = Parameters(&["PrometheusCreationParam"]))]
        new: Option<String>,
        /// Data retention of the new Prometheus instance, in days
        #[arg(long, default_value_t = 15, value_name = "DAYS", value_parser = crate::duration::days)]
        #[arg(add = Parameters(&["DataRetention"]))]
        retention: u64,
        /// Grafana user name for the new Prometheus instance, if the server runs Grafana
        #[arg(long, default_value = "admin", add = Parameters(&["GrafanaUserName"]))]
        grafana_user: String,
        /// Environment variable that contains the Grafana password
        #[arg(long, value_name = "NAME", default_value = "CETCD_GRAFANA_PASSWORD")]
        grafana_password_env: String,
        #[command(flatten)]
        wait: Wait,
    },
    /// Stop monitoring an etcd instance with Prometheus
    Detach {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        #[command(flatten)]
        wait: Wait,
    },
    /// Delete a Prometheus instance and its data, and wait until it is gone
    Delete {
        /// ID of the Prometheus instance
        id: String,
    },
    /// Export the Grafana dashboards and Prometheus rules for use in your own installation
    #[command(add = Ignores(vec![WRITES_FILES]))]
    Dashboards {
        /// Directory to write to
        #[arg(long, value_name = "DIR")]
        write: PathBuf,
    },
}

/// How long a deletion may take.
const DELETION_TIMEOUT: Duration = Duration::from_mins(1);

/// Runs a subcommand. `dashboards` needs no service, because its files are built into this binary.
pub fn run(global: &Global, command: &Prometheus) -> Result<()> {
    if let Prometheus::Dashboards { write } = command {
        return write_dashboards(&global.ui, write);
    }
    let client = &Client::open(global)?;
    match command {
        Prometheus::List => list(client),
        Prometheus::Get { id } => get(client, id),
        Prometheus::Attach { id, prometheus: Some(prometheus), wait, .. } => {
            configure(client, id, settings_for_existing(prometheus), wait)
        }
        Prometheus::Attach { id, prometheus: None, new, retention, grafana_user, grafana_password_env, wait } => {
            let password = crate::password::new_from_variable(grafana_password_env)?;
            let password = password.with_context(|| {
                format!("set {grafana_password_env} to the password of the Grafana user {grafana_user}")
            })?;
            let new = PrometheusCreationParam {
                subnet_id: new.clone().unwrap_or_default(),
                data_retention: i64::try_from(*retention).unwrap_or(i64::MAX),
                grafana_user_name: grafana_user.clone(),
                grafana_password: password,
            };
            let settings = EtcdMonitorSettings { prometheus_creation_param: Some(new), ..Default::default() };
            configure(client, id, settings, wait)?;
            report_missing_grafana(client);
            Ok(())
        }
        Prometheus::Detach { id, wait } => configure(client, id, settings_for_existing(""), wait),
        Prometheus::Delete { id } => delete(client, id),
        Prometheus::Dashboards { .. } => Ok(()),
    }
}

/// Tells the user if the Grafana login that they had to supply is unused.
fn report_missing_grafana(client: &Client) {
    // The change has succeeded, so a failed lookup must not fail the command.
    let Ok(answer) = client.call(&DescribeEtcdPrometheusRequest::default()) else { return };
    if let Some(one) = answer.prometheus.iter().flatten().find(|one| !one.external && !one.grafana_reason.is_empty()) {
        inform!(client.ui(), "{}", one.grafana_reason);
    }
}

/// The settings that select an existing Prometheus instance. An empty ID detaches the current one.
fn settings_for_existing(prometheus: &str) -> EtcdMonitorSettings {
    EtcdMonitorSettings { existed_prometheus_instance_id: Some(prometheus.to_owned()), ..Default::default() }
}

fn configure(client: &Client, id: &str, settings: EtcdMonitorSettings, wait: &Wait) -> Result<()> {
    request_and_wait(
        client,
        id,
        &ModifyEtcdConfigurationRequest {
            instance_id: id.into(),
            monitor_settings: Some(settings),
            ..Default::default()
        },
        wait,
    )
}

fn list(client: &Client) -> Result<()> {
    let answer = client.call(&DescribeEtcdPrometheusRequest::default())?;
    client.ui().print_items(
        &answer,
        |f| f.prometheus,
        ["id", "status", "url", "days kept", "watches"],
        |one| {
            let [id, status, url, days] = cells!(one; prometheus_id, status, url, data_retention);
            let watched: Vec<&str> = one.watched.iter().flatten().map(|watched| watched.instance_id.as_str()).collect();
            [id, status, url, days, watched.join(", ")]
        },
    )
}

fn get(client: &Client, id: &str) -> Result<()> {
    let ui = client.ui();
    let answer = client.call(&DescribeEtcdPrometheusRequest { prometheus_ids: Some(vec![id.into()]) })?;
    let Some(found) = answer.items(|f| f.prometheus).into_iter().next() else {
        let message = format!("Prometheus instance {id} does not exist. List them with `cetcd prometheus list`");
        return Err(not_found(message, answer.request_id()));
    };
    let mut data = found.json().clone();
    if !found.external && found.url.is_some() {
        let access = client.call(&DescribeEtcdPrometheusAccessRequest { prometheus_id: id.into() })?;
        for (name, value) in pick!(access; user, password, grafana_user_name) {
            data[name] = value;
        }
    }
    if ui.format != Format::Table {
        return ui.print_data(&data);
    }
    let (own, login) = (EtcdPrometheus::FIELD, DescribeEtcdPrometheusAccessResponse::FIELD);
    for name in [
        own.prometheus_id.name,
        own.status.name,
        own.reason.name,
        own.url.name,
        login.user.name,
        login.password.name,
        own.grafana_url.name,
        own.grafana_reason.name,
        login.grafana_user_name.name,
        own.subnet_id.name,
        own.data_retention.name,
    ] {
        say!(ui, "{name:20}{}", text(&data[name]))?;
    }
    say!(ui, "")?;
    let headings = ["watches", "members", "read", "reason"];
    ui.print_items(&found, |f| f.watched, headings, |one| cells!(one; instance_id, members, read, reason))
}

fn delete(client: &Client, id: &str) -> Result<()> {
    client.call(&DeleteEtcdPrometheusRequest { prometheus_id: id.into() })?;
    let began = Instant::now();
    poll_until(client, WaitLimit::new(DELETION_TIMEOUT), |_| {
        let answer = client.call(&DescribeEtcdPrometheusRequest { prometheus_ids: Some(vec![id.into()]) })?;
        if answer.prometheus.as_ref().is_none_or(Vec::is_empty) {
            return Ok(Poll::Done(()));
        }
        Ok(Poll::Pending(format!("{id} is still being deleted after {} s", DELETION_TIMEOUT.as_secs())))
    })?;

    inform!(client.ui(), "Deleted {id} in {:.1} s", began.elapsed().as_secs_f64());
    Ok(())
}

/// Fails if `folder` has a file of the asset's name that is not an earlier export of it.
fn require_replaceable(folder: &Path, asset: &Asset) -> Result<()> {
    const MAX_ASSET_BYTES: u64 = 4 << 20;

    let path = folder.join(asset.name);
    let is_own =
        || cetcd_text::read(&path, MAX_ASSET_BYTES).is_ok_and(|text| text.is_empty() || asset.is_version(&text));
    ensure!(
        !path.exists() || is_own(),
        "nothing was written, because {} is not one of cetcd's files. Move it, or give --write another directory",
        path.display()
    );
    Ok(())
}

fn write_dashboards(ui: &Ui, folder: &Path) -> Result<()> {
    DASHBOARDS.iter().chain(RULES).try_for_each(|asset| require_replaceable(folder, asset))?;
    files::create_dir(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    for Asset { name, text } in DASHBOARDS.iter().chain(RULES) {
        let path = folder.join(name);
        let write = || {
            std::fs::write(&path, text)?;
            std::fs::File::open(&path)?.sync_all()?;
            files::sync_parent_dir(&path)
        };
        write().with_context(|| format!("cannot write {}", path.display()))?;
        say!(ui, "{}", path.display())?;
    }
    Ok(())
}
