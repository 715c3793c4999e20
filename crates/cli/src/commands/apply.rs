//! `cetcd apply` and `cetcd diff`: create or update instances from a manifest. Instances are matched by name, and are
//! never deleted.

mod manifest;
mod matching;
mod meaning;
mod networks;
mod plan;
mod scalar;
mod unapplied;

use std::{
    collections::{HashMap, hash_map::Entry},
    io,
    path::PathBuf,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_api::{
    Action, Code, Record,
    actions::{
        CreateEtcdInstance, CreateEtcdInstanceRequest, DescribeEtcdChargeRequest, DescribeEtcdConfigurationRequest,
        DescribeEtcdConfigurationResponse, DescribeEtcdQuotaRequest, DescribeEtcdSubnetsRequest, DisableEtcdArchive,
        DisableEtcdInstanceDeletionProtection, DisableEtcdInternet, EnableEtcdArchive,
        EnableEtcdInstanceDeletionProtection, EnableEtcdInternet, ModifyEtcdAttribute, ModifyEtcdConfiguration,
        ModifyEtcdSettings, ResizeEtcdInstance, UpgradeEtcdInstance,
    },
    structures::Etcd,
};
use cetcd_client::{Document, Reply};
use cetcd_core::{InstanceId, desired::external::VPC_ID};
use cetcd_text::command;
pub use cetcd_text::yaml as syntax;
use serde::Serialize;
use serde_json::{Map, Value};

pub use self::manifest::fits_file_limits;
use self::{
    manifest::DesiredInstance,
    plan::{ARCHIVE_FIELD, Difference, NAME_FIELD, Plan, Update, VERSION_FIELD, compare, split_creation_and_settings},
    unapplied::{Comparison, Unapplied},
};
use super::{archive, create};
use crate::{
    Exit, Global,
    change::{Wait, request_and_wait},
    client::{Client, Error, unless_refused},
    commands::upgrade::warn_about_upgrade,
    declaration::{Examples, Rare, Refusals},
    exit, names,
    output::{Format, Ui, excerpt, inform, text},
};

const CREATE_FIELDS: <CreateEtcdInstanceRequest as Record>::Fields = CreateEtcdInstanceRequest::FIELD;

/// Names the file.
#[derive(Debug, clap::Args)]
pub struct Input {
    /// YAML or JSON file, or `-` for standard input. Each document describes one instance or a list of them, using
    /// the fields of CreateEtcdInstance and ModifyEtcdSettings. The output of `cetcd get -o yaml` is accepted too
    #[arg(long, short)]
    file: PathBuf,
    /// Also change AllowedNetworks of existing instances, which can open or close their public endpoints. Without it,
    /// apply exits with code 6 if an instance stays open to more networks than the file allows
    #[arg(long)]
    update_networks: bool,
    /// How long to wait for each change. The change continues after a timeout
    #[arg(long, default_value = "10m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    timeout: u64,
}

/// Show what `apply` would change
#[derive(Debug, clap::Args)]
#[command(add = Refusals::WithParameters)]
pub struct Diff {
    #[command(flatten)]
    file: Input,
}

/// Create or update instances from a YAML or JSON file
#[derive(Debug, clap::Args)]
#[command(add = Examples(&[("Create or update the instances in a file", "apply -f instances.yaml")]))]
#[command(add = Refusals::WithParameters)]
pub struct Apply {
    #[command(flatten)]
    file: Input,
}

/// One document, checked against the service.
struct CheckedDocument {
    document: Value,
    target: Target,
    plan: Plan,
}

enum Target {
    Existing(String),
    New(Document<CreateEtcdInstance>),
}

/// The differences of one instance, for programs.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Compared<'a> {
    name: String,
    new: bool,
    differences: &'a [Difference],
    #[serde(flatten)]
    unapplied: &'a Unapplied,
}

/// Prints what `apply` would change.
pub fn diff(global: &Global, Diff { file: apply }: &Diff) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let (all, over_quota) = check_manifest(client, apply)?;
    print_differences(ui, &all)?;
    if let Some(error) = over_quota {
        inform!(ui, "warning: `cetcd apply` would refuse this file: {error}");
    }
    let differs = all.iter().any(|one| !one.plan.differences.is_empty() || one.plan.unapplied.has_differences());
    exit::with_code(if differs { Exit::Differs } else { Exit::Done })
}

/// Checks every document, then makes the changes one after another.
pub fn apply(global: &Global, Apply { file: apply }: &Apply) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let (all, over_quota) = check_manifest(client, apply)?;
    over_quota.map_or(Ok(()), Err).context("nothing was changed")?;
    print_differences(ui, &all)?;
    let mut still_differs =
        all.iter().any(|one| !one.plan.left_open.is_empty() || one.plan.unapplied.has_differences());
    let wait = Wait::at_most(apply.timeout);
    let run = |plan: &Plan| {
        plan.requests.iter().try_for_each(|(update, request)| send_update(client, *update, request, Some(&wait)))
    };
    for CheckedDocument { document, target, plan } in all {
        let name = text(&document["Name"]);
        let id = match target {
            Target::New(creation) => {
                let id = client.call(&creation)?.instance_id.clone();
                names::use_name_if_unique(client, &id, &name);
                create::await_creation(client, &id, Duration::from_secs(apply.timeout))?;
                let (mut found, current) = (Unapplied::default(), current_settings(client, &client.instance(&id)?)?);
                Comparison { client, id: &id, name: &id, found: &mut found }
                    .compare_dependent_fields(&document, &current)?;
                found.warn(ui, &name);
                still_differs |= found.has_differences();
                id
            }
            Target::Existing(id) => {
                names::use_name_if_unique(client, &id, &name);
                run(&plan)?;
                if plan.requests.iter().all(|(update, _)| *update != Update::Upgrade) {
                    continue;
                }
                id
            }
        };
        // Compare again: CreateEtcdInstance does not take these settings, and an upgrade can reveal a setting that the
        // old version ignored.
        run(&compare(
            &split_creation_and_settings(&document).1.into(),
            &current_settings(client, &client.instance(&id)?)?,
        )?)?;
    }
    exit::with_code(if still_differs { Exit::Differs } else { Exit::Done })
}

/// Makes a change and waits. Without `wait`, only checks the change.
fn send_update(client: &Client, update: Update, parameters: &Map<String, Value>, wait: Option<&Wait>) -> Result<()> {
    fn send_typed<A: Action>(client: &Client, parameters: &Map<String, Value>, wait: Option<&Wait>) -> Result<()> {
        let request = Document::<A>::new(parameters.clone());
        match wait {
            Some(wait) => request_and_wait(client, &text(&parameters[names::INSTANCE_ID]), &request, wait),
            None => client.check_with_dry_run(&request),
        }
    }
    let send = match update {
        Update::ArchiveOff => send_typed::<DisableEtcdArchive>,
        Update::ArchiveOn => send_typed::<EnableEtcdArchive>,
        Update::Attribute => send_typed::<ModifyEtcdAttribute>,
        Update::Close => send_typed::<DisableEtcdInternet>,
        Update::Open => send_typed::<EnableEtcdInternet>,
        Update::Configuration => send_typed::<ModifyEtcdConfiguration>,
        Update::Protect => send_typed::<EnableEtcdInstanceDeletionProtection>,
        Update::Resize => send_typed::<ResizeEtcdInstance>,
        Update::Settings => send_typed::<ModifyEtcdSettings>,
        Update::Unprotect => send_typed::<DisableEtcdInstanceDeletionProtection>,
        Update::Upgrade => send_typed::<UpgradeEtcdInstance>,
    };
    send(client, parameters, wait)?;

    // No task shows the progress of the archive.
    let id = text(&parameters[names::INSTANCE_ID]);
    match (update, wait.map(|wait| Duration::from_secs(wait.timeout))) {
        (Update::ArchiveOff, Some(timeout)) => archive::await_stop(client, &id, timeout),
        (Update::ArchiveOn, Some(timeout)) => archive::await_archiving(client, &id, timeout),
        _ => Ok(()),
    }
}

fn print_differences(ui: &Ui, all: &[CheckedDocument]) -> Result<()> {
    let (mut data, mut rows) = (Vec::new(), Vec::new());
    for CheckedDocument { document, target, plan: Plan { differences, unapplied, .. } } in all {
        let name = text(&document[NAME_FIELD]);
        rows.extend(differences.iter().map(|it| vec![name.clone(), it.field.clone(), text(&it.from), text(&it.to)]));
        if let Some(version) = differences.iter().find(|it| it.field == VERSION_FIELD) {
            warn_about_upgrade(ui, &name, &text(&version.from), &text(&version.to));
        }
        data.push(Compared { name, new: matches!(target, Target::New(_)), differences, unapplied });
    }
    let has_table = !rows.is_empty() || ui.format != Format::Table;
    if has_table {
        ui.print(&serde_json::to_value(data)?, &["instance", "field", "from", "to"], rows)?;
    }
    for CheckedDocument { document, plan, .. } in all {
        crate::recovery::print_warnings(ui, plan.network_warning.as_slice());
        plan.unapplied.warn(ui, &text(&document[NAME_FIELD]));
    }
    if has_table {
        return Ok(());
    }
    if all.iter().any(|one| one.plan.unapplied.has_differences()) {
        inform!(ui, "`cetcd apply` has nothing to change.");
    } else {
        let is_partial = all.iter().any(|one| one.plan.unapplied.is_partial());
        inform!(ui, "No differences{}.", if is_partial { " in the other fields" } else { "" });
    }
    Ok(())
}

/// Checks the whole file without changing anything. Also returns the error if the new instances exceed the quota.
fn check_manifest(client: &Client, apply: &Input) -> Result<(Vec<CheckedDocument>, Option<anyhow::Error>)> {
    let ui = client.ui();
    let (source, file) = if apply.file.as_os_str() == "-" {
        (cetcd_text::read_from(io::stdin(), "standard input", syntax::MAX_BYTES)?, "standard input".to_owned())
    } else {
        (cetcd_text::read(&apply.file, syntax::MAX_BYTES)?, apply.file.display().to_string())
    };
    let unusable = || format!("nothing was changed: cannot use {file}");
    let mut documents = manifest::read(&source).with_context(unusable)?;
    if documents.is_empty() {
        inform!(ui, "warning: {file} describes no instance.");
    }
    let instances = names::instances(client)?;
    let existing: Vec<&Etcd> = instances.iter().map(|instance| &**instance).collect();
    let found = matching::match_to_instances(&documents, &existing).with_context(unusable)?;
    correct_network_ids(client, &mut documents)?;
    let folded = |name: &str| name.to_lowercase().replace(scalar::is_blank, "");
    let by_folded_name: HashMap<_, _> = existing.iter().map(|one| (folded(&one.name), &one.name)).collect();
    let mut uses = HashMap::<&str, usize>::new();
    for one in &existing {
        *uses.entry(&one.name).or_default() += 1;
    }
    let (mut all, mut creations) = (Vec::new(), HashMap::new());
    for (mut desired, found) in documents.into_iter().zip(&found) {
        complete_version(client, &mut desired.document, found.map(|index| existing[index]))?;
        let DesiredInstance { name, line, .. } = &desired;
        let checked = if let Some(index) = found {
            let Etcd { name, instance_id, .. } = existing[*index];
            let is_clear = uses[name.as_str()] == 1 && !name.starts_with('-') && InstanceId::parse(name).is_none();
            let name = if is_clear { name } else { instance_id };
            check_existing(client, &desired, &instances[*index], name, apply.update_networks)
        } else if desired.document[CREATE_FIELDS.vpc_id.name] == VPC_ID {
            bail!(
                "nothing was changed: {name} (line {line}) is an external cluster, which `apply` cannot create. Run \
                 `cetcd attach` first, or remove it from the file"
            )
        } else {
            if let Some(similar) = by_folded_name.get(&folded(name)) {
                inform!(
                    ui,
                    "warning: {name} is a new instance. Its name differs from {similar} only in letter case or spaces."
                );
            }
            check_new(client, &desired, &mut creations)
        };
        let (target, plan) =
            checked.with_context(|| format!("nothing was changed: cannot apply {name} (line {line})"))?;
        all.push(CheckedDocument { document: desired.document, target, plan });
    }
    let new = found.iter().filter(|found| found.is_none()).count();
    Ok((all, exceeded_quota(client, instances.len(), new)?))
}

/// Resolves a minor version to the patch that the instance runs, if it is on that minor version, or else to the newest.
fn complete_version(client: &Client, document: &mut Value, instance: Option<&Etcd>) -> Result<()> {
    if let Some(Value::String(wanted)) = document.get_mut(VERSION_FIELD) {
        *wanted = match instance.filter(|instance| crate::version::is_minor_of(wanted, &instance.version)) {
            Some(instance) => instance.version.clone(),
            None => crate::version::resolve_minor(client, wanted)?,
        };
    }
    Ok(())
}

/// Gives IDs of VPCs and subnets the letter case that they have in the service's settings.
fn correct_network_ids(client: &Client, documents: &mut [DesiredInstance]) -> Result<()> {
    let fields = documents.iter_mut().filter_map(|desired| desired.document.as_object_mut()).flatten();
    let names = [CREATE_FIELDS.vpc_id.name, CREATE_FIELDS.service_subnet_id.name, CREATE_FIELDS.subnet_ids.name];
    let ids = fields.filter(|(name, _)| names.contains(&name.as_str())).flat_map(|(_, value)| match value {
        Value::Array(ids) => ids.as_mut_slice(),
        id => std::slice::from_mut(id),
    });
    let ids: Vec<_> = ids.filter(|id| text(id).contains(char::is_uppercase)).collect();
    if ids.is_empty() {
        return Ok(());
    }
    let Some(offered) = unless_refused(client.call(&DescribeEtcdSubnetsRequest {}))? else { return Ok(()) };
    let known: Vec<_> = offered.subnets.iter().flatten().flat_map(|one| [&one.vpc_id, &one.subnet_id]).collect();
    for id in ids {
        let written = text(id);
        if let Some(correct) = known.iter().find(|known| known.eq_ignore_ascii_case(&written))
            && !known.contains(&&written)
        {
            *id = correct.as_str().into();
        }
    }
    Ok(())
}

/// Returns an error to report if the new instances together exceed the quota. A dry run checks only one creation at a
/// time.
fn exceeded_quota(client: &Client, existing: usize, new: usize) -> Result<Option<anyhow::Error>> {
    if new < 2 {
        return Ok(None);
    }
    let quota = unless_refused(client.call(&DescribeEtcdQuotaRequest {}))?;
    Ok(quota.filter(|quota| (existing + new) as u64 > quota.quota_limit).map(|quota| {
        let message = format!(
            "the file adds {new} instances to the existing {existing}, but the quota in {} is {}. Delete instances, or \
             ask the server's operator to raise `limits.instances_per_region`",
            client.region(),
            quota.quota_limit
        );
        let code = Code::LimitExceededQuotaEtcdLimit.as_str().to_owned();
        Error::Refused {
            code,
            message,
            steps: Vec::new(),
            spans: Vec::new(),
            request_id: quota.request_id().to_owned(),
        }
        .into()
    }))
}

/// Checks the document of a new instance. `accepted` caches the validated parameters, without name and description, so
/// that each distinct configuration costs only one set of requests.
fn check_new(
    client: &Client,
    desired: &DesiredInstance,
    accepted: &mut HashMap<String, Map<String, Value>>,
) -> Result<(Target, Plan)> {
    let mut shared = desired.document.as_object().cloned().unwrap_or_default();
    let own: Vec<_> = [NAME_FIELD, CREATE_FIELDS.description.name]
        .iter()
        .filter_map(|field| shared.shift_remove_entry(*field))
        .collect();
    // An even number of members means that the document was exported during a resize.
    if let Some(members) = desired.members.filter(|members| members % 2 == 1) {
        shared.entry(CREATE_FIELDS.size.name).or_insert(members.into());
    }
    let shared = Value::Object(shared);
    let mut parameters = match accepted.entry(shared.to_string()) {
        Entry::Occupied(known) => known.get().clone(),
        Entry::Vacant(unknown) => {
            let mut creation = create::fill_in_defaults(client, Document::new(split_creation_and_settings(&shared).0))?;
            creation.set(|f| f.name, desired.name.clone());
            client.check_with_dry_run(&creation)?;
            check_new_settings(client, &shared)?;
            crate::options::warn(client.ui(), &shared, true);
            unknown.insert(cetcd_client::parameters(&creation)?).clone()
        }
    };
    parameters.extend(own);
    let new =
        Difference { field: NAME_FIELD.to_owned(), from: Value::Null, to: desired.name.clone().into(), skipped: false };
    Ok((Target::New(Document::new(parameters)), Plan { differences: vec![new], ..Plan::default() }))
}

/// Checks the settings that will be sent after the creation.
fn check_new_settings(client: &Client, document: &Value) -> Result<()> {
    let settings = manifest::settings_request(document)?;
    manifest::check_election_timeout(&settings)?;
    if settings.maintenance_window.as_ref().is_none_or(|window| !window.contains(' ')) {
        return Ok(());
    }
    // Only the service knows its time zones. It validates the window before it looks for the instance.
    client.check_with_dry_run(&settings).or_else(|error| match error.downcast_ref() {
        Some(Error::Refused { code, .. }) if !code.starts_with(Code::InvalidParameter.as_str()) => Ok(()),
        _ => Err(error),
    })
}

/// `name` identifies the instance in suggested commands.
fn check_existing(
    client: &Client,
    desired: &DesiredInstance,
    instance: &Reply<Etcd>,
    name: &str,
    updates_networks: bool,
) -> Result<(Target, Plan)> {
    let ui = client.ui();
    let (id, document) = (&instance.instance_id, &desired.document);
    if crate::external::is_external(instance) {
        inform!(ui, "{}: skipped, because it is an external cluster.", excerpt(name));
        let mut plan = Plan::default();
        Comparison { client, id, name, found: &mut plan.unapplied }.compare_attached(document, instance)?;
        return Ok((Target::Existing(id.clone()), plan));
    }
    let mut in_force = current_settings(client, instance)?;
    ensure!(
        in_force[DescribeEtcdConfigurationResponse::FIELD.applied.name] == true,
        "another change is in progress. Wait for it with `{}`",
        command!("wait", id; "--for" = "task")
    );

    let mut unapplied = Unapplied::default();
    if let Some(wanted) = document[ARCHIVE_FIELD].as_bool() {
        let is_archived = Comparison { client, id, name, found: &mut unapplied }.is_archived()?;
        in_force[ARCHIVE_FIELD] = is_archived.unwrap_or(wanted).into();
    }

    let mut plan = Plan { unapplied, ..compare(document, &in_force)? };
    networks::compare(client, id, name, desired, updates_networks, &mut plan)?;
    Comparison { client, id, name, found: &mut plan.unapplied }.compare_hosted(desired, &in_force)?;
    if plan.differences.iter().any(|one| one.field == plan::OPTIONS_FIELD) {
        crate::options::warn(ui, document, in_force["Https"] != false);
    }
    plan.requests.iter().try_for_each(|(update, parameters)| send_update(client, *update, parameters, None))?;
    Ok((Target::Existing(id.clone()), plan))
}

/// Returns the instance's current values of all compared fields, in one object.
fn current_settings(client: &Client, instance: &Reply<Etcd>) -> Result<Value> {
    let id = &instance.instance_id;
    let configuration = client.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() })?;
    let charge = client.call(&DescribeEtcdChargeRequest { instance_id: id.into() })?;
    let version = Value::from_iter([(VERSION_FIELD, instance.version.as_str())]);
    let parts = [
        instance.json(),
        configuration.json(),
        configuration.json_of(|f| f.security_settings),
        charge.json(),
        &version,
    ];
    Ok(parts.into_iter().filter_map(Value::as_object).flat_map(Clone::clone).collect())
}
