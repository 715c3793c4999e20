//! `cetcd access policy`: access policies and the users that they are attached to.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use cetcd_api::actions::{
    AttachUserPolicyRequest, CreatePolicyRequest, DeletePolicyRequest, DetachUserPolicyRequest, GetPolicyRequest,
    ListPoliciesRequest, ListPolicyProblemsRequest, UpdatePolicyRequest,
};
use cetcd_text::{command, limits};
use clap::Subcommand;

use super::{denies, uin_by_name};
use crate::{
    client::{Client, unless_refused},
    declaration::Parameters,
    output::{Format, Ui, cells, inform, one_line, say},
};

/// The largest document that the API accepts, in bytes.
const MAX_DOCUMENT_BYTES: usize = 6144;

/// Policies.
#[derive(Debug, Subcommand)]
pub enum Policies {
    /// Create a policy, or update the policy with this name
    Write {
        /// Name of the policy
        #[arg(add = Parameters(&["PolicyName"]))]
        name: String,
        /// File with the policy document, or `-` for standard input
        file: PathBuf,
    },
    /// List preset and custom policies
    List,
    /// Show a policy document
    Show {
        /// Name of the policy
        #[arg(add = Parameters(&["PolicyName"]))]
        name: String,
    },
    /// List stored policies and trust policies that are invalid. Fails if there are any
    Check,
    /// Delete a policy, with immediate effect wherever it is attached
    Delete {
        /// Name of the policy
        #[arg(add = Parameters(&["PolicyName"]))]
        name: String,
    },
    /// Attach a policy to a user, effective from the user's next request
    Attach {
        /// Name of the policy
        policy: String,
        /// Name of the user
        user: String,
    },
    /// Detach a policy from a user
    Detach {
        /// Name of the policy
        policy: String,
        /// Name of the user
        user: String,
    },
}

pub fn run(client: &Client, command: &Policies) -> Result<()> {
    let ui = client.ui();
    match command {
        Policies::Write { name, file } => write(client, name, file),
        Policies::List => {
            let all = client.list(&ListPoliciesRequest::default())?;
            warn_of_problems(client, "Policy", None)?;
            ui.print_all(
                &all,
                ["name", "users", "changed", "description"],
                |policy| cells!(policy; policy_name, attachments, update_time, description),
            )
        }
        Policies::Show { name } => {
            let answer = client.call(&GetPolicyRequest { policy_id: id_by_name(client, name)? })?;
            warn_of_problems(client, "Policy", Some(name))?;
            show(ui, &answer.policy_document)
        }
        Policies::Check => check(client),
        Policies::Delete { name } => {
            let policy_id = id_by_name(client, name)?;
            denies::warn_of_policy_removal(client, policy_id)?;
            client.call(&DeletePolicyRequest { policy_id: vec![policy_id] })?;
            inform!(ui, "Deleted policy {name}.");
            Ok(())
        }
        Policies::Attach { policy, user } => {
            let request = AttachUserPolicyRequest {
                policy_id: id_by_name(client, policy)?,
                attach_uin: uin_by_name(client, user)?,
            };
            client.call(&request).map(drop)
        }
        Policies::Detach { policy, user } => {
            let request = DetachUserPolicyRequest {
                policy_id: id_by_name(client, policy)?,
                detach_uin: uin_by_name(client, user)?,
            };
            denies::warn_of_policy_removal(client, request.policy_id)?;
            client.call(&request).map(drop)
        }
    }
}

/// Prints a policy document in a form that `write` accepts. Warns for YAML, which `write` cannot read.
fn show(ui: &Ui, document: &str) -> Result<()> {
    if ui.format == Format::Table {
        return say!(ui, "{document}");
    }
    let data: serde_json::Value = serde_json::from_str(document)?;
    match ui.format {
        Format::Json if format!("{data:#}").len() > MAX_DOCUMENT_BYTES => return say!(ui, "{data}"),
        Format::Yaml => inform!(ui, "`cetcd access policy write` reads only JSON. To edit this policy, use -o json."),
        _ => {}
    }
    ui.print_data(&data)
}

fn check(client: &Client) -> Result<()> {
    let ui = client.ui();
    let all = client.call(&ListPolicyProblemsRequest {})?.items(|f| f.problems);
    if all.is_empty() && ui.format == Format::Table {
        return say!(ui, "All policies and trust policies are valid.");
    }
    ui.print_all(&all, ["kind", "name", "problem"], |problem| cells!(problem; kind, name, message))?;
    if !all.is_empty() {
        bail!(
            "the listed documents are invalid and may not do what their authors intended. Correct them with \
             `cetcd access policy write` or `cetcd access role write --document`"
        );
    }
    Ok(())
}

/// Warns of the invalid documents of a `kind` (Policy or Role), or of the one with this `name`.
pub fn warn_of_problems(client: &Client, kind: &str, name: Option<&str>) -> Result<()> {
    let Some(answer) = unless_refused(client.call(&ListPolicyProblemsRequest {}))? else { return Ok(()) };
    for problem in answer.problems.iter().filter(|one| one.kind == kind && name.is_none_or(|name| one.name == name)) {
        inform!(
            client.ui(),
            "warning: {} {} is invalid: {}",
            kind.to_lowercase(),
            one_line(&problem.name),
            problem.message
        );
    }
    Ok(())
}

/// Reads a document from a file, or from standard input for `-`.
pub fn read(file: &Path) -> Result<String> {
    let mut document = if file.as_os_str() == "-" {
        cetcd_text::read_from(std::io::stdin(), "standard input", limits::POLICY)?
    } else {
        cetcd_text::read(file, limits::POLICY)?
    };
    // `show` adds a newline, also to a document that is at the limit.
    if document.len() > MAX_DOCUMENT_BYTES && document.ends_with('\n') {
        document.pop();
    }
    Ok(document)
}

fn write(client: &Client, name: &str, file: &Path) -> Result<()> {
    let ui = client.ui();
    let document = read(file)?;
    let checked = client.call(&cetcd_api::actions::CheckPolicyRequest { policy_document: document.clone() });
    if checked.is_ok_and(|checked| checked.gives_root_certificate) {
        inform!(ui, "This policy gives the certificate of etcd's root, which can read, write and delete every key.");
    }
    if let Some(present) = find_id_by_name(client, name)? {
        denies::warn_of_policy_update(client, present, &document)?;
        client.call(&UpdatePolicyRequest {
            policy_id: Some(present),
            policy_document: Some(document.clone()),
            ..Default::default()
        })?;
        inform!(ui, "Updated policy {name}. The change applies immediately wherever the policy is attached.");
    } else {
        client.call(&CreatePolicyRequest {
            policy_name: name.into(),
            policy_document: document.clone(),
            description: None,
        })?;
        inform!(
            ui,
            "Created policy {name}. Attach it to a user with `{}`.",
            command!("access policy attach", name, "USER")
        );
    }
    denies::warn_of_bypass(ui, &document);
    Ok(())
}

/// The ID of the policy with this name.
pub fn id_by_name(client: &Client, name: &str) -> Result<u64> {
    let Some(id) = find_id_by_name(client, name)? else {
        bail!("policy {name} does not exist. List the policies with `cetcd access policy list`");
    };
    Ok(id)
}

fn find_id_by_name(client: &Client, name: &str) -> Result<Option<u64>> {
    let all = client.list(&ListPoliciesRequest::default())?;
    // A custom policy keeps its name if a later release adds a preset of that name. Presets have the lowest IDs.
    Ok(all.iter().filter(|policy| policy.policy_name == name).map(|policy| policy.policy_id).max())
}
