//! Roles: what others may do for a while.

use anyhow::{Result, bail};
use cetcd_api::actions::{
    AssumeRoleRequest, AttachRolePolicyRequest, CreateRoleRequest, DeleteRoleRequest, DescribeRoleListRequest,
    DetachRolePolicyRequest, GetCallerIdentityRequest, ListAttachedRolePoliciesRequest, UpdateAssumeRolePolicyRequest,
};
use cetcd_core::shell::quote;
use clap::Subcommand;
use serde_json::{Value, json};

use super::{policy, remaining};
use crate::{
    client::{Client, unless_refused},
    output::{Format, cells, inform, print, print_data, say, set_outcome},
};

/// The largest page of ListAttachedRolePolicies. A role cannot have more policies.
const PAGE: u64 = 200;

/// Roles.
#[derive(Debug, Subcommand)]
pub enum Roles {
    /// Create a role, or change who may assume an existing role. Sessions that it no longer trusts stop working
    Write {
        /// Name of the role
        name: String,
        /// Numeric ID of an account whose users may assume the role, or ACCOUNT:USER for a single user (repeatable)
        #[arg(long, value_name = "ACCOUNT[:USER]", required_unless_present = "login")]
        trust: Vec<String>,
        /// Identity provider and subject that may assume the role, such as `github=repo:me/app:*` (repeatable)
        #[arg(long, value_name = "PROVIDER=SUBJECT")]
        login: Vec<String>,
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
        role: String,
    },
    /// Detach a policy from a role, with immediate effect on its sessions
    Detach {
        /// Name of the policy
        policy: String,
        /// Name of the role
        role: String,
    },
    /// Delete a role and invalidate its temporary credentials
    Delete {
        /// Name of the role
        name: String,
    },
    /// Assume a role and print its temporary credentials as environment variables
    Assume {
        /// ARN of the role, as shown by `cetcd access role list`
        arn: String,
        /// Session name to record in the audit log
        #[arg(long, default_value = "cetcd")]
        session: String,
        /// Lifetime of the credentials, such as 30m or 12h
        #[arg(long, value_name = "DURATION", value_parser = crate::duration::seconds)]
        duration: Option<u64>,
    },
}

/// Runs one of them.
pub fn run(client: &Client, command: &Roles, format: Format) -> Result<()> {
    match command {
        Roles::Write { name, trust, login, policy } => {
            let policies = policy.iter().map(|name| policy::id(client, name)).collect::<Result<Vec<_>>>()?;
            let policy_document = trusting(client, trust, login)?.to_string();
            let is_there = client.list(&DescribeRoleListRequest::default())?.iter().any(|role| role.role_name == *name);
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
            inform!("{} role {name}.", if is_there { "Updated" } else { "Created" });
            let attached = if is_there { attached(client, name)? } else { Some(policy.clone()) };
            report_policies(name, policy, attached.as_deref());
            outcome["Policies"] = json!(attached);
            set_outcome(outcome);
            Ok(())
        }
        Roles::List => {
            policy::warn_of_problems(client, "Role", None)?;
            list(client, format)
        }
        Roles::Attach { policy, role } => attach(client, policy::id(client, policy)?, role),
        Roles::Detach { policy, role } => {
            let (policy_id, detach_role_name) = (Some(policy::id(client, policy)?), Some(role.clone()));
            client.call(&DetachRolePolicyRequest { policy_id, detach_role_name, ..Default::default() }).map(drop)
        }
        Roles::Delete { name } => {
            let answer = client.call(&DeleteRoleRequest { role_name: Some(name.clone()), role_id: None })?;
            inform!("Deleted role {name}.");
            remaining::report(name, answer.remaining_access.as_deref(), answer.remaining_access_count);
            Ok(())
        }
        Roles::Assume { arn, session, duration } => {
            let answer = client.call(&AssumeRoleRequest {
                role_arn: arn.clone(),
                role_session_name: session.clone(),
                duration_seconds: *duration,
                policy: None,
            })?;
            let made = &answer.credentials;
            if format != Format::Table {
                return print_data(format, answer.json());
            }
            say!(
                "TENCENTCLOUD_SECRET_ID={}\nTENCENTCLOUD_SECRET_KEY={}\nTENCENTCLOUD_TOKEN={}",
                made.tmp_secret_id,
                made.tmp_secret_key,
                made.token
            )?;
            inform!("These credentials expire at {}.", answer.expiration);
            Ok(())
        }
    }
}

fn list(client: &Client, format: Format) -> Result<()> {
    let (mut data, mut rows) = (Vec::new(), Vec::new());
    for role in client.list(&DescribeRoleListRequest::default())? {
        let policies = attached(client, &role.role_name)?;
        let mut item = role.json().clone();
        item["Policies"] = json!(policies);
        data.push(item);
        let mut row = Vec::from(cells!(role; role_name, role_arn, add_time));
        row.push(policies.map_or_else(|| "unknown".to_owned(), |names| names.join(" ")));
        rows.push(row);
    }
    print(format, &data.into(), &["name", "arn", "created", "policies"], rows)
}

fn attach(client: &Client, policy_id: u64, role: &str) -> Result<()> {
    let (policy_id, attach_role_name) = (Some(policy_id), Some(role.to_owned()));
    client.call(&AttachRolePolicyRequest { policy_id, attach_role_name, ..Default::default() }).map(drop)
}

/// The names of a role's policies, or `None` if the server refuses to list them.
fn attached(client: &Client, role: &str) -> Result<Option<Vec<String>>> {
    let request =
        ListAttachedRolePoliciesRequest { page: 1, rp: PAGE, role_name: Some(role.into()), ..Default::default() };
    let answer = unless_refused(client.call(&request))?;
    Ok(answer.map(|answer| answer.list.iter().flatten().map(|one| one.policy_name.clone()).collect()))
}

/// Prints a role's policies, with a warning for each one that was kept although `--policy` names others.
fn report_policies(role: &str, named: &[String], attached: Option<&[String]>) {
    let Some(attached) = attached else {
        return inform!("warning: the role keeps its earlier policies, and the server refused to list them.");
    };
    inform!("Policies: {}", if attached.is_empty() { "none".to_owned() } else { attached.join(", ") });
    for kept in attached.iter().filter(|policy| !named.is_empty() && !named.contains(policy)) {
        inform!(
            "warning: {kept} is still attached. Remove it with `cetcd access role detach {} {}`.",
            quote(kept),
            quote(role)
        );
    }
}

/// The document of a role that trusts these accounts and users, and these logins elsewhere.
fn trusting(client: &Client, trust: &[String], logins: &[String]) -> Result<Value> {
    let mut statements = Vec::new();
    if !trust.is_empty() {
        let principal = |named: &String| match named.split_once(':') {
            Some((account, user)) => format!("qcs::cam::uin/{account}:uin/{user}"),
            None => format!("qcs::cam::uin/{named}:root"),
        };
        let principals: Vec<String> = trust.iter().map(principal).collect();
        statements
            .push(json!({ "effect": "allow", "action": "name/sts:AssumeRole", "principal": { "qcs": principals } }));
    }
    for login in logins {
        let Some((provider, subject)) = login.split_once('=') else {
            bail!("--login must have the form PROVIDER=SUBJECT, such as github=repo:me/app:ref:refs/heads/main");
        };
        let account = client.call(&GetCallerIdentityRequest {})?.account_id.clone();
        statements.push(json!({
            "effect": "allow",
            "action": "name/sts:AssumeRoleWithWebIdentity",
            "principal": { "federated": format!("qcs::cam::uin/{account}:oidc-provider/{provider}") },
            "condition": { "string_like": { "oidc:sub": subject } },
        }));
    }
    Ok(json!({ "version": "2.0", "statement": statements }))
}
