//! `cetcd auth user` and `cetcd auth role`: the users and roles of a cluster.

use std::{fmt, str::FromStr};

use anyhow::{Context, Result};
use clap::Subcommand;
use secrecy::ExposeSecret;
use serde_json::{Map, Value, json};

use super::{from_stdin, from_terminal};
use crate::{
    client::Client,
    output::{Format, inform, print, text},
};

/// The most users or roles that one answer has.
const PAGE: usize = 100;

/// Users of a cluster.
#[derive(Debug, Subcommand)]
pub enum Users {
    /// List etcd users and their roles
    List {
        /// Name or ID of the instance
        id: String,
    },
    /// Create or update an etcd user. Omitted options are not changed
    Set {
        /// Name or ID of the instance
        id: String,
        /// Name of the user
        name: String,
        /// Role to grant (repeatable). Replaces the user's current roles
        #[arg(long = "role", value_name = "ROLE")]
        roles: Vec<String>,
        /// Revoke all roles from the user
        #[arg(long, conflicts_with = "roles")]
        no_roles: bool,
        /// Prompt for the user's password
        #[arg(long)]
        password: bool,
        /// Read the user's password from standard input
        #[arg(long, conflicts_with = "password")]
        password_stdin: bool,
    },
    /// Delete an etcd user
    Delete {
        /// Name or ID of the instance
        id: String,
        /// Name of the user
        name: String,
    },
}

/// Roles of a cluster.
#[derive(Debug, Subcommand)]
pub enum Roles {
    /// List etcd roles and their permissions
    List {
        /// Name or ID of the instance
        id: String,
    },
    /// Create an etcd role or replace its permissions
    Set {
        /// Name or ID of the instance
        id: String,
        /// Name of the role
        name: String,
        /// Grant access to all keys with a prefix: read=/app/, write=/app/ or readwrite=/app/ (repeatable)
        #[arg(long = "prefix", value_name = "TYPE=PREFIX")]
        prefixes: Vec<Grant>,
        /// Grant access to a single key, such as read=/app/config (repeatable)
        #[arg(long = "key", value_name = "TYPE=KEY")]
        keys: Vec<Grant>,
    },
    /// Delete an etcd role and revoke it from its users
    Delete {
        /// Name or ID of the instance
        id: String,
        /// Name of the role
        name: String,
    },
}

/// `readwrite=/app/`.
#[derive(Debug, Clone)]
pub struct Grant {
    kind: String,
    key: String,
}

impl FromStr for Grant {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let grant = text.split_once('=').filter(|(kind, _)| ["read", "write", "readwrite"].contains(kind));
        let (kind, key) = grant.ok_or("a permission must start with read=, write= or readwrite=")?;
        Ok(Self { kind: kind.to_owned(), key: key.to_owned() })
    }
}

impl Grant {
    fn with(&self, scope: &str) -> Value {
        json!({ "Type": self.kind, "Key": self.key, "Scope": scope })
    }
}

/// A permission in a line.
struct Shown<'a>(&'a Value);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [kind, key, end] = ["Type", "Key", "RangeEnd"].map(|field| text(&self.0[field]));
        write!(f, "{kind} {key}")?;
        match self.0["Scope"].as_str() {
            Some("prefix") => write!(f, "*"),
            Some("onward") => write!(f, " and all later keys"),
            Some("range") => write!(f, " up to {end}"),
            _ => Ok(()),
        }
    }
}

/// Runs a command about users.
pub fn run(client: &Client, command: &Users, format: Format) -> Result<()> {
    match command {
        Users::List { id } => {
            let users = listed(client, "DescribeEtcdUsers", "Users", id)?;
            let row = |user: &Value| vec![text(&user["Name"]), joined(&user["Roles"], text)];
            let rows = users.iter().map(row).collect();
            print(format, &Value::Array(users.clone()), &["name", "roles"], rows)
        }
        Users::Set { id, name, roles, no_roles, password, password_stdin } => {
            let mut wanted = Map::from_iter([("InstanceId".to_owned(), json!(id)), ("Name".to_owned(), json!(name))]);
            if *no_roles || !roles.is_empty() {
                wanted.insert("Roles".to_owned(), json!(roles));
            }
            let password = match (password_stdin, password) {
                (true, _) => Some(from_stdin()?),
                (_, true) => {
                    Some(from_terminal(&format!("Password for {name}: "))?.context("no password was entered")?)
                }
                _ => None,
            };
            if let Some(password) = &password {
                wanted.insert("Password".to_owned(), password.expose_secret().into());
            }
            client.call("SetEtcdUser", &Value::Object(wanted))?;
            if password.is_none() {
                inform!(
                    "{name} can log in with a client certificate and no password. Issue one with `cetcd credentials \
                     issue {id} --user {name}`."
                );
            }
            Ok(())
        }
        Users::Delete { id, name } => {
            client.call("DeleteEtcdUser", &json!({ "InstanceId": id, "Name": name })).map(drop)
        }
    }
}

/// Runs a command about roles.
pub fn run_roles(client: &Client, command: &Roles, format: Format) -> Result<()> {
    match command {
        Roles::List { id } => {
            let roles = listed(client, "DescribeEtcdRoles", "Roles", id)?;
            let allowed = |role: &Value| match text(&role["Name"]).as_str() {
                "root" => "everything".to_owned(),
                _ => joined(&role["Permissions"], |permission| Shown(permission).to_string()),
            };
            let rows = roles.iter().map(|role| vec![text(&role["Name"]), allowed(role)]).collect();
            print(format, &Value::Array(roles.clone()), &["name", "allows"], rows)
        }
        Roles::Set { id, name, prefixes, keys } => {
            let prefixes = prefixes.iter().map(|grant| grant.with("prefix"));
            let permissions: Vec<Value> = prefixes.chain(keys.iter().map(|grant| grant.with("key"))).collect();
            let wanted = json!({ "InstanceId": id, "Name": name, "Permissions": permissions });
            client.call("SetEtcdRole", &wanted).map(drop)
        }
        Roles::Delete { id, name } => {
            client.call("DeleteEtcdRole", &json!({ "InstanceId": id, "Name": name })).map(drop)
        }
    }
}

fn joined(list: &Value, shown: impl Fn(&Value) -> String) -> String {
    list.as_array().into_iter().flatten().map(shown).collect::<Vec<_>>().join(", ")
}

/// All that an action lists of an instance, from every page.
fn listed(client: &Client, action: &str, field: &str, id: &str) -> Result<Vec<Value>> {
    client.list(action, &json!({ "InstanceId": id }), field, PAGE)
}
