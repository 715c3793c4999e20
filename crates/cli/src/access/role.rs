//! Roles: what others may do for a while.

use anyhow::{Result, bail};
use cetcd_api::actions::{
    AssumeRoleRequest, AttachRolePolicyRequest, CreateRoleRequest, DeleteRoleRequest, DescribeRoleListRequest,
    GetCallerIdentityRequest, UpdateAssumeRolePolicyRequest,
};
use clap::Subcommand;
use serde_json::{Value, json};

use super::policy;
use crate::{
    client::Client,
    output::{Format, cells, inform, print_all, print_data, say},
};

/// Roles.
#[derive(Debug, Subcommand)]
pub enum Roles {
    /// Create a role, or change who may assume an existing role
    Write {
        /// Name of the role
        name: String,
        /// Numeric ID of an account whose users may assume the role, or ACCOUNT:USER for a single user (repeatable)
        #[arg(long, value_name = "ACCOUNT[:USER]", required_unless_present = "login")]
        trust: Vec<String>,
        /// Identity provider and subject that may assume the role, such as `github=repo:me/app:*` (repeatable)
        #[arg(long, value_name = "PROVIDER=SUBJECT")]
        login: Vec<String>,
        /// Name of a policy to attach (repeatable)
        #[arg(long, value_name = "NAME")]
        policy: Vec<String>,
    },
    /// List roles
    List,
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
        /// Lifetime of the credentials in seconds
        #[arg(long, value_name = "SECONDS")]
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
            if is_there {
                client.call(&UpdateAssumeRolePolicyRequest {
                    role_name: Some(name.clone()),
                    role_id: None,
                    policy_document,
                })?;
            } else {
                client.call(&CreateRoleRequest { role_name: name.clone(), policy_document, ..Default::default() })?;
            }
            for id in policies {
                client.call(&AttachRolePolicyRequest {
                    policy_id: Some(id),
                    attach_role_name: Some(name.clone()),
                    ..Default::default()
                })?;
            }
            inform!("{} role {name}.", if is_there { "Updated" } else { "Created" });
            Ok(())
        }
        Roles::List => {
            policy::warn_of_problems(client, "Role", None)?;
            let all = client.list(&DescribeRoleListRequest::default())?;
            print_all(format, &all, ["name", "arn", "created"], |role| cells!(role; role_name, role_arn, add_time))
        }
        Roles::Delete { name } => {
            client.call(&DeleteRoleRequest { role_name: Some(name.clone()), role_id: None })?;
            inform!("Deleted role {name}.");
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
