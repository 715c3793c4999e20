//! `cetcd apply` and `cetcd diff`: instances as a file describes them. An instance is found by its name, and never deleted.

mod plan;

use std::{io, path::PathBuf, process::ExitCode, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use cetcd_api::{
    Action, Input, Record,
    actions::{
        CreateEtcdInstance, DescribeEtcdChargeRequest, DescribeEtcdConfigurationRequest,
        DescribeEtcdConfigurationResponse, DisableEtcdInstanceDeletionProtection, EnableEtcdInstanceDeletionProtection,
        ModifyEtcdAttribute, ModifyEtcdConfiguration, ModifyEtcdSettings, ResizeEtcdInstance, UpgradeEtcdInstance,
    },
    decode,
    structures::Etcd,
};
use cetcd_client::{Document, Reply};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use self::plan::{AT_CREATION, Difference, NAME, Plan, Update, VERSION, at, compare, split};
use super::{
    Exit,
    change::{Wait, change},
    client::Client,
    create, names,
    output::{Format, inform, print, text},
};

/// Names the file.
#[derive(Debug, clap::Args)]
pub struct Apply {
    /// YAML or JSON file, or `-` for standard input. Each document describes one instance, using the fields of
    /// CreateEtcdInstance and ModifyEtcdSettings
    #[arg(long, short)]
    file: PathBuf,
    /// Seconds to wait for each change. The change continues after a timeout
    #[arg(long, default_value_t = 600)]
    timeout: u64,
}

/// One document, checked against the service.
struct Checked {
    document: Value,
    /// The parameters of its creation, where there is no such instance.
    creation: Option<Document<CreateEtcdInstance>>,
    plan: Plan,
}

/// Prints what `apply` would change.
pub fn diff(client: &Client, apply: &Apply, format: Format) -> Result<ExitCode> {
    let all = checked(client, apply, format)?;
    Ok(if all.iter().all(|one| one.plan.differences.is_empty()) { ExitCode::SUCCESS } else { Exit::Differs.into() })
}

/// Checks every document, then makes the changes one after another.
pub fn apply(client: &Client, apply: &Apply, format: Format) -> Result<()> {
    for Checked { document, creation, mut plan } in checked(client, apply, format)? {
        if let Some(creation) = creation {
            let id = client.call(&creation)?.instance_id.clone();
            create::watch(client, &id, Duration::from_secs(apply.timeout))?;
            plan = compare(&split(&document).1.into(), &in_force(client, &client.instance(&id)?)?)?;
        }
        for (update, parameters) in &plan.requests {
            send(client, *update, parameters, Some(&Wait::at_most(apply.timeout)))?;
        }
    }
    Ok(())
}

/// Makes a change and waits. Without `wait`, only checks the change.
fn send(client: &Client, update: Update, parameters: &Map<String, Value>, wait: Option<&Wait>) -> Result<()> {
    fn typed<A: Action>(client: &Client, parameters: &Map<String, Value>, wait: Option<&Wait>) -> Result<()> {
        let request = Document::<A>::new(parameters.clone());
        match wait {
            Some(wait) => change(client, &text(&parameters[names::INSTANCE_ID]), &request, wait),
            None => client.check(&request),
        }
    }
    let send = match update {
        Update::Attribute => typed::<ModifyEtcdAttribute>,
        Update::Configuration => typed::<ModifyEtcdConfiguration>,
        Update::Protect => typed::<EnableEtcdInstanceDeletionProtection>,
        Update::Resize => typed::<ResizeEtcdInstance>,
        Update::Settings => typed::<ModifyEtcdSettings>,
        Update::Unprotect => typed::<DisableEtcdInstanceDeletionProtection>,
        Update::Upgrade => typed::<UpgradeEtcdInstance>,
    };
    send(client, parameters, wait)
}

fn checked(client: &Client, apply: &Apply, format: Format) -> Result<Vec<Checked>> {
    let documents = read(apply).with_context(|| format!("cannot use {}", apply.file.display()))?;
    let instances = names::instances(client)?;
    let (mut all, mut data, mut rows) = (Vec::new(), Vec::new(), Vec::new());
    for document in documents {
        let name = text(&document[NAME]);
        let one =
            check(client, document, &instances).with_context(|| format!("nothing was changed: cannot apply {name}"))?;
        let differences = &one.plan.differences;
        rows.extend(differences.iter().map(|it| vec![name.clone(), it.field.clone(), text(&it.from), text(&it.to)]));
        data.push(json!({ "Name": name, "New": one.creation.is_some(), "Differences": differences }));
        all.push(one);
    }
    if rows.is_empty() && format == Format::Table {
        inform!("No differences.");
    } else {
        print(format, &Value::Array(data), &["instance", "field", "from", "to"], rows)?;
    }
    Ok(all)
}

fn read(apply: &Apply) -> Result<Vec<Value>> {
    let source = if apply.file.as_os_str() == "-" {
        io::read_to_string(io::stdin())?
    } else {
        std::fs::read_to_string(&apply.file)?
    };
    let mut all: Vec<Value> = Vec::new();
    for document in serde_yaml::Deserializer::from_str(source.trim_start_matches('\u{feff}')) {
        let document = Value::deserialize(document)?;
        if document.is_null() {
            continue;
        }
        ensure!(document[NAME].is_string(), "document {} has no `Name`", all.len() + 1);
        ensure!(
            all.iter().all(|other| other[NAME] != document[NAME]),
            "two documents have the same Name, {}",
            document[NAME]
        );
        all.push(document);
    }
    ensure!(!all.is_empty(), "the file describes no instance. A minimal document is `Name: orders`");
    Ok(all)
}

fn check(client: &Client, document: Value, instances: &[Reply<Etcd>]) -> Result<Checked> {
    let (creation, settings) = split(&document);
    let creation = create::completed(client, Document::new(creation))?;
    // A misspelt field is an error, also where nothing would be sent.
    let mut settings = Document::<ModifyEtcdSettings>::new(settings);
    settings.set(|f| f.instance_id, "etcd-abcd1234");
    decodes(&settings)?;
    decodes(&creation)?;
    match instances.iter().filter(|instance| document[NAME] == instance.name).collect::<Vec<_>>()[..] {
        [] => {
            client.check(&creation)?;
            let new = Difference { field: NAME.to_owned(), from: Value::Null, to: document[NAME].clone() };
            Ok(Checked {
                document,
                creation: Some(creation),
                plan: Plan { differences: vec![new], requests: Vec::new() },
            })
        }
        [instance] => {
            let (id, in_force) = (&instance.instance_id, in_force(client, instance)?);
            ensure!(
                in_force[DescribeEtcdConfigurationResponse::FIELD.applied.name] == true,
                "another change is in progress. Wait for it with `cetcd wait {id} --for task`"
            );
            for (path, command) in AT_CREATION.iter().filter(|(path, _)| at(&document, path).is_some()) {
                inform!(
                    "{id}: {} applies only when an instance is created. Change it with `{command}`.",
                    path.join("/")
                );
            }
            let plan = compare(&document, &in_force)?;
            plan.requests.iter().try_for_each(|(update, parameters)| send(client, *update, parameters, None))?;
            Ok(Checked { document, creation: None, plan })
        }
        _ => bail!("several instances have that name. Rename one with `cetcd modify ID --name NAME`"),
    }
}

fn decodes<A: Action>(parameters: &Document<A>) -> Result<()> {
    decode::<A>(Input::Json(&serde_json::to_vec(parameters)?))?;
    Ok(())
}

/// All that is compared, in one object.
fn in_force(client: &Client, instance: &Reply<Etcd>) -> Result<Value> {
    let id = &instance.instance_id;
    let configuration = client.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() })?;
    let charge = client.call(&DescribeEtcdChargeRequest { instance_id: id.into() })?;
    let version = json!({ VERSION: instance.version });
    let parts = [
        instance.json(),
        configuration.json(),
        configuration.json_of(|f| f.security_settings),
        charge.json(),
        &version,
    ];
    Ok(parts.into_iter().filter_map(Value::as_object).flat_map(Clone::clone).collect())
}
