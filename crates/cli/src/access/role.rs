//! Roles: what others may do for a while.

use anyhow::{Result, bail};
use clap::Subcommand;
use serde_json::{Value, json};

use super::{listed, policy};
use crate::{
    client::Client,
    output::{Format, inform, print, print_data, say, text},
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
            let document = trusting(client, trust, login)?.to_string();
            let is_there =
                listed(client, "DescribeRoleList", "List")?.iter().any(|role| role["RoleName"] == name.as_str());
            let action = if is_there { "UpdateAssumeRolePolicy" } else { "CreateRole" };
            client.call(action, &json!({ "RoleName": name, "PolicyDocument": document }))?;
            for id in policies {
                client.call("AttachRolePolicy", &json!({ "PolicyId": id, "AttachRoleName": name }))?;
            }
            inform!("{} role {name}.", if is_there { "Updated" } else { "Created" });
            Ok(())
        }
        Roles::List => {
            let all = Value::Array(listed(client, "DescribeRoleList", "List")?);
            let rows = all.as_array().into_iter().flatten();
            let rows = rows.map(|role| ["RoleName", "RoleArn", "AddTime"].map(|field| text(&role[field])).to_vec());
            let rows = rows.collect();
            print(format, &all, &["name", "arn", "created"], rows)
        }
        Roles::Delete { name } => {
            client.call("DeleteRole", &json!({ "RoleName": name }))?;
            inform!("Deleted role {name}.");
            Ok(())
        }
        Roles::Assume { arn, session, duration } => {
            let wanted = json!({ "RoleArn": arn, "RoleSessionName": session, "DurationSeconds": duration });
            let answer = client.call("AssumeRole", &wanted)?;
            let made = &answer["Credentials"];
            if format != Format::Table {
                return print_data(format, &answer);
            }
            say!(
                "TENCENTCLOUD_SECRET_ID={}\nTENCENTCLOUD_SECRET_KEY={}\nTENCENTCLOUD_TOKEN={}",
                text(&made["TmpSecretId"]),
                text(&made["TmpSecretKey"]),
                text(&made["Token"])
            )?;
            inform!("These credentials expire at {}.", text(&answer["Expiration"]));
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
        let account = text(&client.call("GetCallerIdentity", &json!({}))?["AccountId"]);
        statements.push(json!({
            "effect": "allow",
            "action": "name/sts:AssumeRoleWithWebIdentity",
            "principal": { "federated": format!("qcs::cam::uin/{account}:oidc-provider/{provider}") },
            "condition": { "string_like": { "oidc:sub": subject } },
        }));
    }
    Ok(json!({ "version": "2.0", "statement": statements }))
}
