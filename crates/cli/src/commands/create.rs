//! `cetcd create`: creates an instance, and shows the progress of each step.

mod client_auth;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use cetcd_api::{
    actions::{CreateEtcdInstance, DescribeEtcdCreatingProgressRequest, DescribeEtcdSubnetsRequest},
    structures::TaskStepInfo,
    values::StepState,
};
use cetcd_client::{Document, Reply};
use cetcd_text::command;
use ipnet::IpNet;
use secrecy::{ExposeSecret, SecretString};
use serde_json::Map;

use crate::{
    Global,
    address::Addresses,
    ca_files::CaFiles,
    client::Client,
    client_needs,
    declaration::{Common, Examples, Parameters, Rare},
    options::OptionFlags,
    output::{Format, Ui, cell, inform, items, say},
    progress::{self, Progress},
    titles, version,
    waiting::{Poll, WaitLimit, poll_until},
};

/// Create an instance (an etcd cluster) and wait until it runs
#[derive(Debug, Clone, clap::Args)]
#[command(add = Common(3))]
#[command(add = Examples(&[
    ("Three members, for clients on this host", "create shop"),
    ("Open to a network", "create shop --allow 10.0.0.0/8"),
    ("One member, for a program that takes only a password", "create dev --size 1 --client-auth password"),
]))]
pub struct Create {
    /// Name of the instance
    #[arg(value_parser = crate::arguments::parse_trimmed)]
    name: String,
    /// Number of members: 1, 3, 5, 7 or 9 [default: 3]
    #[arg(long)]
    size: Option<u64>,
    /// etcd version, such as v3.5.16, or 3.5 for its newest installed patch [default: the newest installed version, or else the server's default download]
    #[arg(long, add = Parameters(&["EtcdVersion"]))]
    version: Option<String>,
    /// ID of the VPC [default: the first VPC]
    #[arg(long, add = Rare, add = Parameters(&["VpcId"]))]
    vpc: Option<String>,
    /// Subnet for the members (repeatable) [default: all subnets of the VPC, which spreads the members across its
    /// zones]
    #[arg(long = "subnet", add = Rare, add = Parameters(&["ServiceSubnetId", "SubnetIds"]))]
    subnets: Vec<String>,
    /// Subnet for the client endpoint [default: the first member subnet]
    #[arg(long, add = Rare, add = Parameters(&["ServiceSubnetId"]))]
    service_subnet: Option<String>,
    /// Network that may connect from other machines, such as 10.0.0.0/8 (repeatable) [default: the server only]
    #[arg(long, value_name = "CIDR", value_delimiter = ',', add = Parameters(&["AllowedNetworks"]))]
    allow: Vec<IpNet>,
    #[command(flatten)]
    clients: client_auth::Flags,
    /// Description of the instance
    #[arg(long)]
    description: Option<String>,
    /// Disk size per member in GB
    #[arg(long)]
    disk_size: Option<u64>,
    /// On Kubernetes: storage class of the members' volumes [default: that of the subnet or VPC]
    #[arg(long, value_name = "NAME", add = Rare)]
    storage_class: Option<String>,
    /// On Kubernetes: tolerations, nodeSelector, affinity, priorityClassName, imagePullSecrets, labels and annotations
    /// of the pods, as a JSON object
    #[arg(long, value_name = "JSON", add = Rare, add = Parameters(&["PodSettings"]))]
    pod_settings: Option<String>,
    /// On Kubernetes: annotations of the Services that clients connect to, as a JSON object
    #[arg(long, value_name = "JSON", add = Rare)]
    service_annotations: Option<String>,
    /// Turn on deletion protection
    #[arg(long)]
    protect: bool,
    #[command(flatten)]
    archive: super::archive::ArchiveFlags,
    #[command(flatten)]
    client_ca: CaFiles,
    #[command(flatten)]
    options: OptionFlags,
    /// Additional CreateEtcdInstance parameters as JSON, such as '{"AdvancedSettings":{…}}'
    #[arg(long, value_name = "JSON", add = Rare)]
    json: Option<String>,
    /// Return as soon as the request is accepted
    #[arg(long, add = Rare)]
    no_wait: bool,
    /// How long to wait, such as 90s or 1h
    #[arg(long, default_value = "5m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    timeout: u64,
}

const DEFAULT_SIZE: u64 = cetcd_core::desired::instance::DEFAULT_SIZE as u64;

pub fn run(global: &Global, create: &Create) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let create = create.clone();
    let (parameters, generated) = build_request(client, &create)?;
    let name = parameters.get(|f| f.name).as_str().unwrap_or_default();
    crate::confirm::check_name_reuse(client, name, None, || client.check_with_dry_run(&parameters))?;
    let began = Instant::now();
    let answer = client.call(&parameters)?;
    let id = &answer.instance_id;
    crate::names::use_name_if_unique(client, id, &create.name);
    // Print the password before the wait, which can fail although the instance exists.
    if let Some(password) = generated {
        inform!(ui, "The etcd user root has this password. Save it, because cetcd does not show it again:");
        inform!(ui, "  {}", password.expose_secret());
    }
    if !create.no_wait {
        await_creation(client, id, Duration::from_secs(create.timeout))?;
        inform!(ui, "{} is running after {:.1} s", ui.name_of(id), began.elapsed().as_secs_f64());
        super::archive::await_start_of_new_instance(client, id, Duration::from_secs(create.timeout));
    }
    match ui.format {
        Format::Table => say!(ui, "{id}")?,
        Format::Json | Format::Yaml | Format::Name => ui.print_data(answer.json())?,
    }
    if create.no_wait {
        inform!(ui, "Next: {}", ui.command(command!("wait", id; "--for" = "running")));
        return Ok(());
    }
    // The instance exists, so a failed lookup must not make a script create it again.
    let addresses = client.instance(id).and_then(|instance| Addresses::fetch(client, &instance));
    match addresses.and_then(|addresses| Ok((addresses, client_needs::fetch_client_auth(client, id)?))) {
        Ok((addresses, auth)) => {
            create.clients.warn_if_key_access_denied(client, id);
            inform!(ui, "\n{}", client_auth::connection_instructions(ui, id, auth, &addresses));
        }
        Err(error) => inform!(ui, "warning: cannot look up the endpoint of {}: {error:#}", ui.name_of(id)),
    }
    Ok(())
}

/// Builds the request. Also returns root's password, if it was generated.
fn build_request(client: &Client, create: &Create) -> Result<(Document<CreateEtcdInstance>, Option<SecretString>)> {
    let ui = client.ui();
    let given = create.json.as_deref().map(crate::parameters::read).transpose().context("cannot use --json")?;
    let mut parameters = Document::<CreateEtcdInstance>::new(Map::new());
    parameters.set_default(|f| f.name, create.name.clone());
    parameters.set_default(|f| f.vpc_id, create.vpc.clone());
    parameters.set_default(|f| f.service_subnet_id, create.service_subnet.clone());
    parameters.set_default(|f| f.subnet_ids, Some(create.subnets.clone()).filter(|all| !all.is_empty()));
    parameters.set_default(|f| f.etcd_version, create.version.clone());
    parameters.set_default(|f| f.size, create.size);
    if let Some(description) = &create.description {
        parameters.set(|f| f.description, description.clone());
    }
    if let Some(size) = create.disk_size {
        parameters.set(|f| f.disk_size, size);
    }
    if !create.allow.is_empty() {
        parameters.set(|f| f.allowed_networks, create.allow.iter().map(ToString::to_string).collect::<Vec<_>>());
    }
    if let Some(ca) = create.client_ca.read()? {
        parameters.set(|f| f.client_ca, serde_json::to_value(ca)?);
    }
    if let Some(class) = &create.storage_class {
        parameters.set(|f| f.storage_class, class.clone());
    }
    if let Some(settings) = &create.pod_settings {
        parameters.set(|f| f.pod_settings, settings.clone());
    }
    if let Some(annotations) = &create.service_annotations {
        parameters.set(|f| f.service_annotations, annotations.clone());
    }
    if create.protect {
        parameters.set(|f| f.deletion_protection, true);
    }
    if let Some(is_on) = create.archive.choice() {
        parameters.set(|f| f.archive, is_on);
    }
    if let Some(options) = create.options.parameter_if_given() {
        parameters.set(|f| f.options, serde_json::to_value(options)?);
    }
    let generated = create.clients.apply(ui, &mut parameters)?;
    let mut all = cetcd_client::parameters(&parameters)?;
    for (name, value) in given.into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        if all.get(&name).is_some_and(|typed| *typed != value) {
            bail!("--json and another argument give `{name}` different values. Remove one of them");
        }
        all.insert(name, value);
    }
    create.clients.apply_transport(&mut all)?;
    crate::options::warn(ui, &all.clone().into(), true);
    Ok((fill_in_defaults(client, Document::new(all))?, generated))
}

/// Fills in the required parameters of CreateEtcdInstance that were left out, with defaults from the service.
pub fn fill_in_defaults(
    client: &Client,
    mut parameters: Document<CreateEtcdInstance>,
) -> Result<Document<CreateEtcdInstance>> {
    let mut listed = None;
    let mut subnets = || {
        let answer = match listed.take() {
            Some(answer) => answer,
            None => client.call(&DescribeEtcdSubnetsRequest {})?,
        };
        anyhow::Ok(listed.insert(answer).items(|f| f.subnets))
    };
    if parameters.get(|f| f.size).is_null() {
        parameters.set(|f| f.size, DEFAULT_SIZE);
    }
    if let Some(text) = parameters.get(|f| f.etcd_version).as_str() {
        let version = version::resolve_minor(client, text)?;
        parameters.set(|f| f.etcd_version, version);
    }
    if parameters.get(|f| f.vpc_id).is_null() {
        let (all, given) = (subnets()?, items(parameters.get(|f| f.subnet_ids)));
        let first = all.iter().find(|subnet| given.iter().any(|id| *id == subnet.subnet_id)).or(all.first());
        let first = first.context("the service has no VPC in this region. Add one to its `networks` setting")?;
        parameters.set(|f| f.vpc_id, first.vpc_id.clone());
    }
    if parameters.get(|f| f.subnet_ids).is_null() {
        let of_vpc = subnets()?.into_iter().filter(|subnet| *parameters.get(|f| f.vpc_id) == subnet.vpc_id);
        let ids: Vec<String> = of_vpc.map(|subnet| subnet.subnet_id.clone()).collect();
        parameters.set(|f| f.subnet_ids, ids);
    }
    if parameters.get(|f| f.service_subnet_id).is_null() {
        let first = parameters.get(|f| f.subnet_ids)[0].clone();
        parameters.set(|f| f.service_subnet_id, first);
    }
    if parameters.get(|f| f.etcd_version).is_null() {
        // A caller who names the subnets needs no permission to list them.
        let all = subnets().unwrap_or_default();
        let subnet = all.iter().find(|subnet| *parameters.get(|f| f.vpc_id) == subnet.vpc_id);
        let default = subnet.and_then(|subnet| subnet.default_version.clone());
        parameters.set(|f| f.etcd_version, default.map_or_else(|| newest_installed_version(client), Ok)?);
    }
    Ok(parameters)
}

fn newest_installed_version(client: &Client) -> Result<String> {
    let offered = version::available_versions(client)?;
    let newest = offered.iter().find(|(_, is_installed)| *is_installed).or(offered.first());
    newest.map(|(version, _)| version.clone()).context(
        "the service has no etcd version. On its host, run `cetcd versions import BUNDLE` or put the binaries in \
         `etcd.versions_dir`",
    )
}

/// Shows the steps of a creation until all have succeeded.
pub fn await_creation(client: &Client, id: &str, limit: Duration) -> Result<()> {
    let ui = client.ui();
    match ui.name_of(id) {
        name if name == id => inform!(ui, "Creating {id}"),
        name => inform!(ui, "Creating {name} ({id})"),
    }
    let mut logged = Vec::new();
    poll_until(client, WaitLimit::new(limit), |progress| {
        let steps = client.call(&DescribeEtcdCreatingProgressRequest { instance_id: id.into() })?.items(|f| f.steps);
        show_steps(ui, &steps, progress, &mut logged);
        if !steps.is_empty() && steps.iter().all(|step| step.life_state == StepState::Success) {
            return Ok(Poll::Done(()));
        }

        // A failed step is retried for as long as its task is open.
        if steps.iter().any(|step| step.life_state == StepState::Failed)
            && let Some(task) = crate::change::tasks(client, id)?.first().filter(|task| task.life_state == "failed")
        {
            bail!("cannot create {}. {}", ui.name_of(id), crate::change::describe_task_error(client, task)?);
        }

        let stuck = steps.iter().find(|step| step.life_state != StepState::Success);
        let (step, why) = stuck.map_or_else(Default::default, |s| (titles::step_title(&s.step), cell!(s.failed_msg)));
        let why = if why.is_empty() { why } else { format!(" ({why})") };
        Ok(Poll::Pending(format!(
            "{id} is still being created after {} s. Current step: {step}{why}. See `cetcd tasks` and the service's log",
            limit.as_secs()
        )))
    })
}

/// Shows the current step at a terminal. A log gets a line for each change of a step, unless it is `logged` already.
fn show_steps(ui: &Ui, steps: &[Reply<TaskStepInfo>], progress: &mut Progress, logged: &mut Vec<String>) {
    for (index, step) in steps.iter().enumerate() {
        let (name, state) = (titles::step_title(&step.step), titles::life_state_label(&cell!(step.life_state)));
        let why = crate::output::one_line(&cell!(step.failed_msg));
        let line = if why.is_empty() { format!("{name:37} {state}") } else { format!("{name:37} {state}: {why}") };
        if progress::can_update_in_place() {
            if step.life_state != StepState::Success {
                progress.report_problem(&why);
                return progress.show(&format!("{name} (step {} of {})", index + 1, steps.len()));
            }
        } else if state != "pending" && !logged.contains(&line) {
            inform!(ui, "  {line}");
            logged.push(line);
        }
    }
}
