//! `cetcd list`, `get` and `delete`.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use anyhow::{Result, bail};
use serde_json::{Value, json};

use super::{
    client::{Client, Error},
    follow::repeat,
    names::instances,
    output::{Format, inform, print, print_streamed, say, text},
    status::print_health,
};

/// Lists instances.
#[derive(Debug, clap::Args)]
pub struct List {
    /// Show only instances in this VPC
    #[arg(long)]
    vpc: Option<String>,
    /// Print the list again whenever it changes
    #[arg(long, short)]
    watch: bool,
}

/// Shows an instance.
#[derive(Debug, clap::Args)]
pub struct Get {
    /// Name or ID of the instance
    id: String,
}

/// Deletes an instance.
#[derive(Debug, clap::Args)]
pub struct Delete {
    /// Name or ID of the instance
    id: String,
    /// Turn off deletion protection first
    #[arg(long)]
    unprotect: bool,
    /// Return as soon as the request is accepted
    #[arg(long)]
    no_wait: bool,
    /// Seconds to wait before timing out
    #[arg(long, default_value_t = 120)]
    timeout: u64,
}

/// Between two looks: under the service's limit of 20 requests a second.
const POLL_EVERY: Duration = Duration::from_millis(150);

/// Prints every instance.
pub fn list(client: &Client, list: &List, format: Format) -> Result<()> {
    let of_vpc = |vpc| json!({ "Filters": [{ "Name": "vpc-id", "Values": [vpc] }] });
    let mut printed = None;
    repeat(list.watch, || {
        let all = instances(client, &list.vpc.as_ref().map_or(json!({}), of_vpc))?;
        // The JSON is what DescribeEtcdInstances answers; health is a column of the table.
        let now = (all, if format == Format::Table { health(client)? } else { BTreeMap::new() });
        if printed.as_ref() == Some(&now) {
            return Ok(());
        }
        let (all, health) = printed.insert(now);
        if list.watch && format != Format::Table {
            print_streamed(format, &json!(all), "")
        } else {
            print_list(all, health, format)
        }
    })
}

fn print_list(all: &[Value], health: &BTreeMap<String, String>, format: Format) -> Result<()> {
    let rows = all
        .iter()
        .map(|i| {
            let members = i["Members"].as_array().map_or(0, Vec::len);
            let running = i["Members"].as_array().map_or(0, |m| m.iter().filter(|m| m["Status"] == "Running").count());
            vec![
                text(&i["InstanceId"]),
                text(&i["Name"]),
                text(&i["Status"]),
                text(&i["Version"]),
                format!("{running}/{members}"),
                health.get(&text(&i["InstanceId"])).cloned().unwrap_or_else(|| "unknown".to_owned()),
                text(&i["Endpoint"]),
            ]
        })
        .collect();
    print(format, &json!(all), &["id", "name", "status", "version", "members", "health", "endpoint"], rows)
}

/// What is wrong with each instance, by ID; one that was not observed yet is left out.
fn health(client: &Client) -> Result<BTreeMap<String, String>> {
    let answer = client.call("DescribeEtcdHealthSummary", &json!({}))?;
    let word = |summary: &Value| match text(&summary["Trouble"]) {
        trouble if !trouble.is_empty() => Some(trouble),
        _ => (summary["Healthy"] == true).then(|| "healthy".to_owned()),
    };
    let all = answer["Instances"].as_array().into_iter().flatten();
    Ok(all.filter_map(|summary| Some((text(&summary["InstanceId"]), word(summary)?))).collect())
}

/// Prints one instance with its members.
pub fn get(client: &Client, get: &Get, format: Format) -> Result<()> {
    let mut instance = client.instance(&get.id)?;
    let health = client.call("DescribeEtcdHealth", &json!({ "InstanceId": get.id }))?;
    instance["Health"] = ["Healthy", "Conditions", "Activity"]
        .into_iter()
        .map(|field| (field.to_owned(), health[field].clone()))
        .collect();
    let internet = client.call("DescribeEtcdInternet", &json!({ "InstanceId": get.id }))?;
    instance["Internet"] = ["Enabled", "Open", "Endpoint", "AllowedNetworks", "Reason"]
        .into_iter()
        .map(|field| (field.to_owned(), internet[field].clone()))
        .collect();
    if format == Format::Table {
        for field in
            ["InstanceId", "Name", "Description", "Status", "Version", "VpcId", "Endpoint", "DeletionProtection"]
        {
            say!("{field:20}{}", text(&instance[field]))?;
        }
        if internet["Enabled"] == true {
            let networks: Vec<String> =
                internet["AllowedNetworks"].as_array().into_iter().flatten().map(text).collect();
            let open = if internet["Open"] == true { "from" } else { "not open yet; will accept clients from" };
            say!("{:20}{} {open} {}", "Internet", text(&internet["Endpoint"]), networks.join(", "))?;
        }
        say!("")?;
    }
    let members = instance["Members"].as_array().cloned().unwrap_or_default();
    let rows = members.iter().map(|m| ["Name", "Status", "Version", "Zone"].map(|f| text(&m[f])).to_vec()).collect();
    print(format, &instance, &["member", "status", "version", "zone"], rows)?;
    if format == Format::Table {
        print_health(&health, &instance["Members"])?;
    }
    Ok(())
}

/// Deletes an instance and waits until nothing of it is left.
pub fn delete(client: &Client, delete: &Delete) -> Result<()> {
    let parameters = json!({ "InstanceId": delete.id });
    if delete.unprotect {
        client.call("DisableEtcdInstanceDeletionProtection", &parameters)?;
    }
    client.call("DeleteEtcdInstance", &parameters)?;
    if delete.no_wait {
        return Ok(());
    }
    let began = Instant::now();
    loop {
        match client.instance(&delete.id) {
            Ok(_) => {}
            Err(error) => match error.downcast_ref::<Error>() {
                Some(Error::Refused { code, .. }) if code == "ResourceNotFound" => break,
                _ => return Err(error),
            },
        }
        if began.elapsed() > Duration::from_secs(delete.timeout) {
            bail!(
                "{} is still being deleted after {} s. Follow the deletion with `cetcd tasks`",
                delete.id,
                delete.timeout
            );
        }
        std::thread::park_timeout(POLL_EVERY);
    }
    inform!("Deleted {} in {:.1} s", delete.id, began.elapsed().as_secs_f64());
    report_backups_left(client, &delete.id);
    Ok(())
}

/// Lists the snapshots that should have been deleted with the instance and were not.
fn report_backups_left(client: &Client, id: &str) {
    let wanted = json!({ "InstanceId": id, "Filters": [{ "Name": "state", "Values": ["deleting"] }] });
    // The request is refused if no snapshot is left, or if the caller may not list them.
    let left = client.list("DescribeEtcdBackups", &wanted, "Backups", 100).unwrap_or_default();
    for backup in &left {
        let [id, name, cause] = [&json!(id), &backup["Name"], &backup["StorageMsg"]].map(text);
        inform!("warning: snapshot {name} of {id} is still in the storage, and its deletion will be retried: {cause}");
    }
}
