//! `cetcd create`: one request, then the five steps as they happen.

use std::{
    io::IsTerminal,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use serde_json::{Map, Value, json};

use super::{
    client::Client,
    output::{Format, inform, items, print_data, say, text},
    titles,
};

/// Makes an instance.
#[derive(Debug, clap::Args)]
pub struct Create {
    /// Name of the instance
    name: String,
    /// Number of members: 1, 3, 5, 7 or 9
    #[arg(long, default_value_t = DEFAULT_SIZE)]
    size: u64,
    /// etcd version, such as v3.5.16 [default: the newest installed version]
    #[arg(long)]
    version: Option<String>,
    /// ID of the VPC [default: the first VPC]
    #[arg(long)]
    vpc: Option<String>,
    /// Subnet for the members (repeatable) [default: all subnets of the VPC, which spreads the members across its
    /// zones]
    #[arg(long = "subnet")]
    subnets: Vec<String>,
    /// Subnet for the client endpoint [default: the first member subnet]
    #[arg(long)]
    service_subnet: Option<String>,
    /// Description of the instance
    #[arg(long)]
    description: Option<String>,
    /// Disk size per member in GB
    #[arg(long)]
    disk_size: Option<u64>,
    /// Turn on deletion protection
    #[arg(long)]
    protect: bool,
    /// Additional CreateEtcdInstance parameters as JSON, such as '{"AdvancedSettings":{…}}'
    #[arg(long, value_name = "JSON")]
    json: Option<String>,
    /// Return as soon as the request is accepted
    #[arg(long)]
    no_wait: bool,
    /// Seconds to wait before timing out
    #[arg(long, default_value_t = 300)]
    timeout: u64,
}

const DEFAULT_SIZE: u64 = cetcd_core::instance::DEFAULT_SIZE as u64;

/// Between two looks at the progress: under the service's limit of 20 requests a second.
const POLL_EVERY: Duration = Duration::from_millis(150);

/// Makes the instance and waits.
pub fn run(client: &Client, create: Create, format: Format) -> Result<()> {
    let parameters = parameters(client, &create)?;
    let began = Instant::now();
    let answer = client.call("CreateEtcdInstance", &parameters)?;
    let id = text(&answer["InstanceId"]);
    if !create.no_wait {
        watch(client, &id, Duration::from_secs(create.timeout))?;
        inform!("{id} is running after {:.1} s", began.elapsed().as_secs_f64());
    }
    match format {
        Format::Table => say!("{id}")?,
        Format::Json | Format::Yaml | Format::Name => print_data(format, &answer)?,
    }
    Ok(())
}

fn parameters(client: &Client, create: &Create) -> Result<Value> {
    let mut parameters = Map::new();
    if let Some(json) = &create.json {
        let more: Value = serde_json::from_str(json).context("--json is not valid JSON")?;
        let Value::Object(more) = more else { bail!("--json must be a JSON object") };
        parameters.extend(more);
    }
    let named = [
        ("Name", json!(create.name)),
        ("VpcId", json!(create.vpc)),
        ("ServiceSubnetId", json!(create.service_subnet)),
        ("SubnetIds", json!(Some(&create.subnets).filter(|all| !all.is_empty()))),
        ("EtcdVersion", json!(create.version)),
        ("Size", json!(create.size)),
    ];
    for (name, value) in named.into_iter().filter(|(_, value)| !value.is_null()) {
        parameters.entry(name).or_insert(value);
    }
    if let Some(description) = &create.description {
        parameters.insert("Description".to_owned(), json!(description));
    }
    if let Some(size) = create.disk_size {
        parameters.insert("DiskSize".to_owned(), json!(size));
    }
    if create.protect {
        parameters.insert("DeletionProtection".to_owned(), json!(true));
    }
    completed(client, parameters.into())
}

/// Parameters of CreateEtcdInstance, with what the service has in the place of what is required and left out.
pub fn completed(client: &Client, mut parameters: Value) -> Result<Value> {
    let mut fill = |name: &str, default: &dyn Fn(&Value) -> Result<Value>| {
        if parameters[name].is_null() {
            parameters[name] = default(&parameters)?;
        }
        anyhow::Ok(())
    };
    let subnets = || anyhow::Ok(items(&client.call("DescribeEtcdSubnets", &json!({}))?["Subnets"]).to_vec());
    fill("Size", &|_| Ok(DEFAULT_SIZE.into()))?;
    fill("EtcdVersion", &|_| Ok(newest_installed(client)?.into()))?;
    fill("VpcId", &|given| {
        let all = subnets()?;
        let first = all.iter().find(|subnet| items(&given["SubnetIds"]).contains(&subnet["SubnetId"])).or(all.first());
        Ok(first.context("the service has no VPC in this region. Add one to its `networks` setting")?["VpcId"].clone())
    })?;
    fill("SubnetIds", &|given| {
        Ok(subnets()?
            .iter()
            .filter(|subnet| subnet["VpcId"] == given["VpcId"])
            .map(|subnet| subnet["SubnetId"].clone())
            .collect())
    })?;
    fill("ServiceSubnetId", &|given| Ok(given["SubnetIds"][0].clone()))?;
    Ok(parameters)
}

/// The versions on offer, the newest first, each with whether it is installed: a download may take long.
pub fn offered_versions(client: &Client) -> Result<Vec<(String, bool)>> {
    let answer = client.call("DescribeEtcdAvailableVersions", &json!({}))?;
    let versions = answer["Versions"].as_array().cloned().unwrap_or_default();
    Ok(versions.iter().map(|version| (text(&version["Version"]), version["Remark"] == "installed")).collect())
}

fn newest_installed(client: &Client) -> Result<String> {
    let offered = offered_versions(client)?;
    let newest = offered.iter().find(|(_, is_installed)| *is_installed).or(offered.first());
    newest.map(|(version, _)| version.clone()).context(
        "the service has no etcd version. On its host, run `cetcd versions import BUNDLE` or put the binaries in \
         `etcd.versions_dir`",
    )
}

/// Shows the steps of a creation until all are passed.
pub fn watch(client: &Client, id: &str, limit: Duration) -> Result<()> {
    let mut display = Display::new(id);
    let began = Instant::now();
    loop {
        let answer = client.call("DescribeEtcdCreatingProgress", &json!({ "InstanceId": id }))?;
        let steps = answer["Steps"].as_array().cloned().unwrap_or_default();
        display.show(&steps);
        if !steps.is_empty() && steps.iter().all(|step| step["LifeState"] == "success") {
            display.finish();
            return Ok(());
        }
        // A failed step is retried for as long as its task is open.
        if steps.iter().any(|step| step["LifeState"] == "failed")
            && let Some(task) = super::change::tasks(client, id)?.first().filter(|task| task["LifeState"] == "failed")
        {
            display.finish();
            bail!("cannot create {id}. {}", super::change::trouble(client, task)?);
        }
        if began.elapsed() > limit {
            display.finish();
            let stuck = steps.iter().find(|step| step["LifeState"] != "success");
            let (step, why) = stuck.map_or_else(Default::default, |s| (titles::of_step(s), text(&s["FailedMsg"])));
            let why = if why.is_empty() { why } else { format!(" ({why})") };
            bail!(
                "{id} is still being created after {} s. Current step: {step}{why}. See `cetcd tasks` and the service's log",
                limit.as_secs()
            );
        }
        std::thread::park_timeout(POLL_EVERY);
    }
}

/// A line a step: live on a terminal, a line at each change elsewhere.
struct Display {
    lines: Vec<(String, ProgressBar)>,
    all: Option<MultiProgress>,
    said: Vec<String>,
}

impl Display {
    fn new(id: &str) -> Self {
        inform!("Creating {id}");
        let all = std::io::stderr().is_terminal().then(MultiProgress::new);
        Self { lines: Vec::new(), all, said: Vec::new() }
    }

    fn show(&mut self, steps: &[Value]) {
        for step in steps {
            let (name, state) = (titles::of_step(step), titles::of_state(step));
            let why = text(&step["FailedMsg"]);
            let line = if why.is_empty() { format!("{name:37} {state}") } else { format!("{name:37} {state}: {why}") };
            match &self.all {
                Some(all) => {
                    if !self.lines.iter().any(|(known, _)| *known == name) {
                        let bar = all.add(ProgressBar::new_spinner());
                        bar.set_style(
                            ProgressStyle::with_template("  {spinner} {msg}")
                                .unwrap_or_else(|_| ProgressStyle::default_spinner()),
                        );
                        bar.enable_steady_tick(Duration::from_millis(100));
                        self.lines.push((name.clone(), bar));
                    }
                    let Some((_, bar)) = self.lines.iter().find(|(known, _)| *known == name) else { continue };
                    if step["LifeState"] == "success" { bar.finish_with_message(line) } else { bar.set_message(line) }
                }
                None if state != "pending" && !self.said.contains(&line) => {
                    inform!("  {line}");
                    self.said.push(line);
                }
                None => {}
            }
        }
    }

    fn finish(&mut self) {
        for (_, bar) in &self.lines {
            bar.finish();
        }
    }
}
