//! `cetcd prometheus`: the Prometheus of instances.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use cetcd_prometheus::assets::{Asset, DASHBOARDS, RULES};
use clap::Subcommand;
use serde_json::{Value, json};

use super::{
    Global,
    change::{Wait, change},
    client::{Client, Error},
    output::{Format, inform, print, print_data, say, text},
};

/// Prometheus instances.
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
    Attach {
        /// Name or ID of the instance
        id: String,
        /// ID of the Prometheus instance
        #[arg(required_unless_present = "new", conflicts_with = "new")]
        prometheus: Option<String>,
        /// Create a new Prometheus instance in this subnet
        #[arg(long, value_name = "SUBNET")]
        new: Option<String>,
        /// Data retention of the new Prometheus instance, in days
        #[arg(long, default_value_t = 15)]
        retention: u32,
        /// Grafana user name for the new Prometheus instance, if the server runs Grafana
        #[arg(long, default_value = "admin")]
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
    Dashboards {
        /// Directory to write to
        #[arg(long, value_name = "DIR")]
        write: PathBuf,
    },
}

/// Between two looks: under the service's limit of 20 requests a second.
const POLL_EVERY: Duration = Duration::from_millis(200);

/// How long a deletion may take.
const GONE_WITHIN: Duration = Duration::from_secs(60);

/// Runs one of them. Files are written without asking the service: they are in this binary.
pub fn run(global: &Global, command: &Prometheus) -> Result<()> {
    if let Prometheus::Dashboards { write } = command {
        return dashboards(write);
    }
    let client = &Client::open(global)?;
    match command {
        Prometheus::List => list(client, global.output),
        Prometheus::Get { id } => get(client, id, global.output),
        Prometheus::Attach { id, prometheus: Some(prometheus), wait, .. } => {
            configure(client, id, &json!({ "ExistedPrometheusInstanceId": prometheus }), wait)
        }
        Prometheus::Attach { id, prometheus: None, new, retention, grafana_user, grafana_password_env, wait } => {
            let password = std::env::var(grafana_password_env).ok().filter(|text| !text.is_empty());
            let password = password.with_context(|| {
                format!("set {grafana_password_env} to the password of the Grafana user {grafana_user}")
            })?;
            let wanted = json!({
                "SubnetId": new,
                "DataRetention": retention,
                "GrafanaUserName": grafana_user,
                "GrafanaPassword": password,
            });
            configure(client, id, &json!({ "PrometheusCreationParam": wanted }), wait)
        }
        Prometheus::Detach { id, wait } => configure(client, id, &json!({ "ExistedPrometheusInstanceId": "" }), wait),
        Prometheus::Delete { id } => delete(client, id),
        Prometheus::Dashboards { .. } => Ok(()),
    }
}

fn configure(client: &Client, id: &str, settings: &Value, wait: &Wait) -> Result<()> {
    let parameters = json!({ "InstanceId": id, "MonitorSettings": settings });
    change(client, "ModifyEtcdConfiguration", id, &parameters, wait)
}

fn list(client: &Client, format: Format) -> Result<()> {
    let answer = client.call("DescribeEtcdPrometheus", &json!({}))?;
    let rows = answer["Prometheus"].as_array().into_iter().flatten().map(|one| {
        let watched = one["Watched"].as_array().into_iter().flatten();
        let watched: Vec<String> = watched.map(|watched| text(&watched["InstanceId"])).collect();
        let fields = ["PrometheusId", "Status", "Url", "DataRetention"].map(|field| text(&one[field]));
        fields.into_iter().chain([watched.join(", ")]).collect()
    });
    let rows = rows.collect();
    print(format, &answer["Prometheus"], &["id", "status", "url", "days kept", "watches"], rows)
}

fn get(client: &Client, id: &str, format: Format) -> Result<()> {
    let answer = client.call("DescribeEtcdPrometheus", &json!({ "PrometheusIds": [id] }))?;
    let Some(mut found) = answer["Prometheus"].get(0).cloned() else {
        return Err(Error::Refused {
            code: "ResourceNotFound".to_owned(),
            message: format!("Prometheus instance {id} does not exist. List them with `cetcd prometheus list`"),
            request_id: text(&answer["RequestId"]),
        }
        .into());
    };
    if found["External"] == false && !found["Url"].is_null() {
        let access = client.call("DescribeEtcdPrometheusAccess", &json!({ "PrometheusId": id }))?;
        for field in ["User", "Password", "GrafanaUserName"] {
            found[field] = access[field].clone();
        }
    }
    if format != Format::Table {
        return print_data(format, &found);
    }
    let fields = ["PrometheusId", "Status", "Reason", "Url", "User", "Password", "GrafanaUrl", "GrafanaUserName"];
    for field in fields.into_iter().chain(["SubnetId", "DataRetention"]) {
        say!("{field:20}{}", text(&found[field]))?;
    }
    say!("")?;
    let rows = found["Watched"].as_array().into_iter().flatten();
    let rows = rows.map(|one| ["InstanceId", "Members", "Read", "Reason"].map(|field| text(&one[field])).to_vec());
    print(format, &found, &["watches", "members", "read", "reason"], rows.collect())
}

fn delete(client: &Client, id: &str) -> Result<()> {
    client.call("DeleteEtcdPrometheus", &json!({ "PrometheusId": id }))?;
    let began = Instant::now();
    loop {
        let answer = client.call("DescribeEtcdPrometheus", &json!({ "PrometheusIds": [id] }))?;
        if answer["Prometheus"].as_array().is_none_or(Vec::is_empty) {
            inform!("Deleted {id} in {:.1} s", began.elapsed().as_secs_f64());
            return Ok(());
        }
        if began.elapsed() > GONE_WITHIN {
            bail!("{id} is still being deleted after {} s", GONE_WITHIN.as_secs());
        }
        std::thread::park_timeout(POLL_EVERY);
    }
}

fn dashboards(folder: &Path) -> Result<()> {
    std::fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    for Asset { name, text } in DASHBOARDS.iter().chain(RULES) {
        let path = folder.join(name);
        std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        say!("{}", path.display())?;
    }
    Ok(())
}
