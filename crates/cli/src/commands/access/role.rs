//! `cetcd access role`: roles, which grant temporary access to those who assume them.

use std::io::IsTerminal;

use anyhow::Result;
use cetcd_api::actions::{
    AssumeRoleRequest, AttachRolePolicyRequest, CreateRoleRequest, DeleteRoleRequest, DescribeRoleListRequest,
    DetachRolePolicyRequest, ListAttachedRolePoliciesRequest, UpdateAssumeRolePolicyRequest,
};
use cetcd_api::structures::Credentials;
use cetcd_core::base::shell::quote;
use cetcd_text::command;
use clap::Subcommand;
use serde_json::json;

use super::{
    denies, policy, remaining,
    trust::{self, Trusted},
};
use crate::{
    Global,
    client::{Client, unless_refused},
    confirm, context,
    declaration::Parameters,
    output::{Format, Ui, cells, inform, say},
};

/// The largest page of ListAttachedRolePolicies. A role cannot have more policies.
const MAX_PAGE_SIZE: u64 = 200;

/// Roles.
#[derive(Debug, Subcommand)]
pub enum Roles {
    /// Create a role, or change who may assume an existing role. Sessions that it no longer trusts stop working
    Write {
        /// Name of the role
        #[arg(add = Parameters(&["RoleName"]))]
        name: String,
        #[command(flatten)]
        trusted: Box<Trusted>,
        /// Name of a policy to attach (repeatable). Policies that are already attached stay attached
        #[arg(long, value_name = "NAME")]
        policy: Vec<String>,
    },
    /// List roles and their policies
    List,
    /// Attach a policy to a role
    Attach {
        /// Name of the policy
        policy: String,
        /// Name of the role
        #[arg(add = Parameters(&["RoleName"]))]
        role: String,
    },
    /// Detach a policy from a role, with immediate effect on its sessions
    Detach {
        /// Name of the policy
        policy: String,
        /// Name of the role
        #[arg(add = Parameters(&["RoleName"]))]
        role: String,
    },
    /// Delete a role and invalidate its temporary credentials
    Delete {
        /// Name of the role
        #[arg(add = Parameters(&["RoleName"]))]
        name: String,
    },
    /// Assume a role and print its temporary credentials as environment variables
    Assume {
        /// ARN of the role, as shown by `cetcd access role list`
        #[arg(add = Parameters(&["RoleArn"]))]
        arn: String,
        /// Session name to record in the audit log
        #[arg(long, default_value = "cetcd", add = Parameters(&["RoleSessionName"]))]
        session: String,
        /// Lifetime of the credentials, such as 30m or 12h
        #[arg(long, value_name = "DURATION", value_parser = crate::duration::seconds)]
        #[arg(add = Parameters(&["DurationSeconds"]))]
        duration: Option<u64>,
        /// Print `export` commands for `eval`, as on a terminal
        #[arg(long)]
        export: bool,
    },
}

pub fn run(client: &Client, command: &Roles, global: &Global) -> Result<()> {
    let ui = &global.ui;
    match command {
        Roles::Write { name, trusted, policy } => {
            let policies = policy.iter().map(|name| policy::id_by_name(client, name)).collect::<Result<Vec<_>>>()?;
            let all = client.list(&DescribeRoleListRequest::default())?;
            let existing = all.iter().find(|role| role.role_name == *name).map(|role| role.policy_document.as_str());
            let is_there = existing.is_some();
            let policy_document = trusted.policy(client, existing)?;
            trust::report_removed(ui, existing.unwrap_or_default(), &policy_document);

            let mut outcome = if is_there {
                let role_name = Some(name.clone());
                client
                    .call(&UpdateAssumeRolePolicyRequest { role_name, role_id: None, policy_document })?
                    .json()
                    .clone()
            } else {
                let request = CreateRoleRequest { role_name: name.clone(), policy_document, ..Default::default() };
                client.call(&request)?.json().clone()
            };
            for id in policies {
                attach(client, id, name)?;
            }
            inform!(ui, "{} role {name}.", if is_there { "Updated" } else { "Created" });
            let attached = if is_there { attached_policy_names(client, name)? } else { Some(policy.clone()) };
            report_policies(ui, name, policy, attached.as_deref());
            outcome["Policies"] = json!(attached);
            ui.set_outcome(outcome);
            Ok(())
        }
        Roles::List => {
            policy::warn_of_problems(client, "Role", None)?;
            list(client)
        }
        Roles::Attach { policy, role } => attach(client, policy::id_by_name(client, policy)?, role),
        Roles::Detach { policy, role } => {
            let id = policy::id_by_name(client, policy)?;
            denies::warn_of_policy_removal(client, id)?;
            client
                .call(&DetachRolePolicyRequest {
                    policy_id: Some(id),
                    detach_role_name: Some(role.clone()),
                    ..Default::default()
                })
                .map(drop)
        }
        Roles::Delete { name } => {
            let answer = client.call(&DeleteRoleRequest { role_name: Some(name.clone()), role_id: None })?;
            inform!(ui, "Deleted role {name}.");
            remaining::report(ui, name, answer.remaining_access.as_deref(), answer.remaining_access_count);
            Ok(())
        }
        Roles::Assume { arn, session, duration, export } => {
            let answer = client.call(&AssumeRoleRequest {
                role_arn: arn.clone(),
                role_session_name: session.clone(),
                duration_seconds: *duration,
                policy: None,
            })?;
            if ui.format != Format::Table {
                return ui.print_data(answer.json());
            }
            // A person pastes the lines into a shell. A program parses them as NAME=VALUE.
            let is_pasted = std::io::stdout().is_terminal() && confirm::should_prompt(false);
            print_variables(global, &answer.credentials, *export || is_pasted)?;
            inform!(ui, "These credentials expire at {}.", answer.expiration);
            Ok(())
        }
    }
}

fn list(client: &Client) -> Result<()> {
    let (mut data, mut rows) = (Vec::new(), Vec::new());
    for role in client.list(&DescribeRoleListRequest::default())? {
        let policies = attached_policy_names(client, &role.role_name)?;
        let mut item = role.json().clone();
        item["Policies"] = json!(policies);
        data.push(item);
        let mut row = Vec::from(cells!(role; role_name, role_arn, add_time));
        row.push(policies.map_or_else(|| "unknown".to_owned(), |names| names.join(" ")));
        rows.push(row);
    }
    client.ui().print(&data.into(), &["name", "arn", "created", "policies"], rows)
}

fn attach(client: &Client, policy_id: u64, role: &str) -> Result<()> {
    let (policy_id, attach_role_name) = (Some(policy_id), Some(role.to_owned()));
    client.call(&AttachRolePolicyRequest { policy_id, attach_role_name, ..Default::default() }).map(drop)
}

/// The names of a role's policies, or `None` if the server refuses to list them.
fn attached_policy_names(client: &Client, role: &str) -> Result<Option<Vec<String>>> {
    let request = ListAttachedRolePoliciesRequest {
        page: 1,
        rp: MAX_PAGE_SIZE,
        role_name: Some(role.into()),
        ..Default::default()
    };
    let answer = unless_refused(client.call(&request))?;
    Ok(answer.map(|answer| answer.list.iter().flatten().map(|one| one.policy_name.clone()).collect()))
}

/// Prints a role's policies, with a warning for each one that was kept although `--policy` names others.
fn report_policies(ui: &Ui, role: &str, named: &[String], attached: Option<&[String]>) {
    let Some(attached) = attached else {
        return inform!(ui, "warning: the role keeps its earlier policies, and the server refused to list them.");
    };
    inform!(ui, "Policies: {}", if attached.is_empty() { "none".to_owned() } else { attached.join(", ") });
    for kept in attached.iter().filter(|policy| !named.is_empty() && !named.contains(policy)) {
        inform!(
            ui,
            "warning: {kept} is still attached. Remove it with `{}`.",
            command!("access role detach", kept, role)
        );
    }
}

/// Prints the variables that make later commands use `credentials`.
fn print_variables(global: &Global, credentials: &Credentials, as_commands: bool) -> Result<()> {
    let ui = &global.ui;
    let mut variables = vec![
        ("TENCENTCLOUD_SECRET_ID", credentials.tmp_secret_id.clone()),
        ("TENCENTCLOUD_SECRET_KEY", credentials.tmp_secret_key.clone()),
        ("TENCENTCLOUD_TOKEN", credentials.token.clone()),
    ];
    variables.extend(context::override_variables(global)?);

    if as_commands {
        return variables.iter().try_for_each(|(name, value)| say!(ui, "export {name}={}", quote(value)));
    }
    inform!(ui, "These variables take effect only if all of them are exported. For `eval` or `source`, add --export.");
    variables.iter().try_for_each(|(name, value)| say!(ui, "{name}={value}"))
}
