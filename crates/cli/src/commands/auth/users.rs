//! `cetcd auth user` and `cetcd auth role`: the users and roles of a cluster.

use std::{fmt, str::FromStr};

use anyhow::{Context, Result};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::{
    actions::{
        DeleteEtcdRoleRequest, DeleteEtcdUserRequest, DescribeEtcdRolesRequest, DescribeEtcdUsersRequest,
        SetEtcdRoleRequest, SetEtcdUserRequest,
    },
    structures::{EtcdPermission, EtcdRole},
    values::ClientAuth,
};
use cetcd_text::command;
use clap::Subcommand;
use secrecy::ExposeSecret;

use crate::{
    auth_warning::warn_if_off,
    client::Client,
    client_needs,
    declaration::{Examples, InstanceName, Parameters},
    key_text::{Escaped, escape_key_as_word},
    open_connections,
    output::{inform, one_line},
    password::{new_from_stdin, prompt_for_password},
};

/// Users of a cluster.
#[derive(Debug, Subcommand)]
pub enum Users {
    /// List etcd users and their roles
    List {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
    },
    /// Create or update an etcd user. Omitted options are not changed
    #[command(add = Examples(&[("A user with that role", "auth user set shop ann --role viewer")]))]
    Set {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Name of the user
        name: String,
        /// Role to grant (repeatable). Replaces the user's current roles
        #[arg(long = "role", value_name = "ROLE")]
        roles: Vec<String>,
        /// Revoke all roles from the user
        #[arg(long, conflicts_with = "roles")]
        no_roles: bool,
        /// Prompt for the user's password. Clients with the old one are locked out at once
        #[arg(long)]
        password: bool,
        /// Read the user's password from standard input
        #[arg(long, conflicts_with = "password")]
        password_stdin: bool,
        /// Create the user although its name has valid certificates, which then get its access
        #[arg(long)]
        keep_certificates: bool,
    },
    /// Revoke the certificates of an etcd user, and delete it
    Delete {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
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
        #[arg(add = InstanceName)]
        id: String,
    },
    /// Create an etcd role or replace its permissions
    #[command(add = Examples(&[("A role that may read a folder", "auth role set shop viewer --prefix read=/config/")]))]
    Set {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Name of the role
        #[arg(add = Parameters(&["RoleName"]))]
        name: String,
        /// Grant access to all keys with a prefix: read=/app/, write=/app/ or readwrite=/app/ (repeatable)
        #[arg(long = "prefix", value_name = "TYPE=PREFIX")]
        prefixes: Vec<Grant>,
        /// Grant access to a single key, such as read=/app/config (repeatable)
        #[arg(long = "key", value_name = "TYPE=KEY")]
        keys: Vec<Grant>,
        #[command(flatten)]
        escaped: Escaped,
    },
    /// Delete an etcd role and revoke it from its users
    Delete {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Name of the role
        #[arg(add = Parameters(&["RoleName"]))]
        name: String,
    },
}

/// A permission on the command line, such as `readwrite=/app/`.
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
    fn to_permission(&self, scope: &str, escaped: Escaped) -> Result<EtcdPermission> {
        permission(&self.kind, &self.key, scope, escaped)
    }
}

/// The permission for a key as it was typed.
pub(super) fn permission(kind: &str, key: &str, scope: &str, escaped: Escaped) -> Result<EtcdPermission> {
    let (key, encoding) = match String::from_utf8(escaped.decode_key(key.as_bytes())?) {
        Ok(text) if !text.contains(char::is_control) => (text, None),
        Ok(text) => (STANDARD.encode(text), Some("base64".to_owned())),
        Err(binary) => (STANDARD.encode(binary.as_bytes()), Some("base64".to_owned())),
    };
    Ok(EtcdPermission { kind: kind.to_owned(), key, scope: Some(scope.to_owned()), range_end: None, encoding })
}

/// Displays a permission on one line.
pub(super) struct PermissionDisplay<'a>(pub &'a EtcdPermission);

impl fmt::Display for PermissionDisplay<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let EtcdPermission { kind, key, scope, range_end, encoding } = self.0;
        let printed = |key: &str| {
            let binary = STANDARD.decode(key).ok().filter(|_| encoding.as_deref() == Some("base64"));
            // A final `*` marks a prefix.
            escape_key_as_word(binary.as_deref().unwrap_or(key.as_bytes())).replace('*', r"\x2a")
        };
        write!(f, "{kind} {}", printed(key))?;
        match scope.as_deref() {
            Some("prefix") => write!(f, "*"),
            Some("onward") => write!(f, " and all later keys"),
            Some("range") => write!(f, " up to {}", printed(range_end.as_deref().unwrap_or_default())),
            _ => Ok(()),
        }
    }
}

pub fn run(client: &Client, command: &Users) -> Result<()> {
    let ui = client.ui();
    match command {
        Users::List { id } => {
            let users = client.list(&DescribeEtcdUsersRequest { instance_id: id.into(), ..Default::default() })?;
            ui.print_all(&users, ["name", "roles"], |user| [user.name.clone(), user.roles.join(", ")])
        }
        Users::Set { id, name, roles, no_roles, password, password_stdin, keep_certificates } => {
            let request = SetEtcdUserRequest {
                instance_id: id.into(),
                name: name.clone(),
                password: None,
                roles: (*no_roles || !roles.is_empty()).then(|| roles.clone()),
                keep_certificates: keep_certificates.then_some(true),
                ..Default::default()
            };
            if *password || *password_stdin {
                announce_lockout(client, id, name);
            }
            let password = match (password_stdin, password) {
                (true, _) => Some(new_from_stdin(ui)?),
                (_, true) => {
                    let typed =
                        prompt_for_password(&format!("Password for {name}: "), || client.check_with_dry_run(&request))?;
                    Some(typed.context("no password was entered. In a script, use --password-stdin")?)
                }
                _ => None,
            };
            let exposed = password.as_ref().map(|password| password.expose_secret().to_owned());
            let answer = client.call(&SetEtcdUserRequest { password: exposed, ..request })?;
            open_connections::report(ui, id, answer.open_connections);
            warn_if_off(client, id, "this user");
            if password.is_none() {
                explain_login(client, id, name);
            }
            Ok(())
        }
        Users::Delete { id, name } => {
            let answer = client.call(&DeleteEtcdUserRequest { instance_id: id.into(), name: name.clone() })?;
            open_connections::report(ui, id, answer.open_connections);
            if let Some(count) = answer.revoked_count.filter(|count| *count > 0) {
                inform!(ui, "Deleted {}, and revoked its certificates: {count}.", one_line(name));
            }
            if answer.certificates.as_ref().is_some_and(|accepted| !accepted.is_empty()) {
                inform!(
                    ui,
                    "warning: some members still accept them. Check with `{}`.",
                    command!("credentials list", id)
                );
            }
            Ok(())
        }
    }
}

/// Says that a new password locks out the user's clients, and how to avoid that. It runs before the password is read,
/// so that a person can still stop.
fn announce_lockout(client: &Client, id: &str, name: &str) {
    let ui = client.ui();
    let request = DescribeEtcdUsersRequest { instance_id: id.into(), ..Default::default() };
    let Ok(listed) = client.call_all_pages(&request) else {
        return inform!(ui, "If {} exists, a new password locks out its clients at once.", one_line(name));
    };
    let users = listed.users.as_deref().unwrap_or_default();
    // The server refuses a change of root.
    let Some(user) = users.iter().find(|user| user.name == name && name != "root" && listed.auth_enabled) else {
        return;
    };

    let mut candidates = (2..=users.len() + 2).map(|number| format!("{name}-{number}"));
    let next = candidates.find(|next| users.iter().all(|user| user.name != *next)).unwrap_or_default();
    let add = command!("auth user set", id, next).options("--role", &user.roles).flag("--password");
    inform!(
        ui,
        "warning: a new password locks out the clients that log in as {} with the old one, at once. To change it without \
         an outage, do this instead:",
        one_line(name)
    );
    inform!(ui, "  1. {}", ui.command(add));
    inform!(ui, "  2. Switch the clients to the user {}.", one_line(&next));
    inform!(ui, "  3. {}", ui.command(command!("auth user delete", id, name)));
}

/// Explains how a user without a new password logs in. The change has succeeded, so a failed lookup is not an error.
fn explain_login(client: &Client, id: &str, name: &str) {
    let ui = client.ui();
    let Ok(auth) = client_needs::fetch_client_auth(client, id) else { return };

    if auth == ClientAuth::Certificate {
        inform!(
            ui,
            "{name} can log in with a client certificate and no password. Issue one with `{}`.",
            command!("credentials issue", id; "--user" = name)
        );
    } else {
        inform!(
            ui,
            "A new user needs a password to log in. Set one with `{}`.",
            command!("auth user set", id, name; "--password")
        );
    }
}

pub fn run_roles(client: &Client, command: &Roles) -> Result<()> {
    match command {
        Roles::List { id } => {
            let roles = client.list(&DescribeEtcdRolesRequest { instance_id: id.into(), ..Default::default() })?;
            let allowed = |role: &EtcdRole| match role.name.as_str() {
                "root" => "everything".to_owned(),
                _ => {
                    role.permissions.iter().map(|one| PermissionDisplay(one).to_string()).collect::<Vec<_>>().join(", ")
                }
            };
            client.ui().print_all(&roles, ["name", "allows"], |role| [role.name.clone(), allowed(role)])
        }
        Roles::Set { id, name, prefixes, keys, escaped } => {
            let prefixes = prefixes.iter().map(|grant| grant.to_permission("prefix", *escaped));
            let permissions =
                prefixes.chain(keys.iter().map(|grant| grant.to_permission("key", *escaped))).collect::<Result<_>>()?;
            let answer = client.call(&SetEtcdRoleRequest {
                instance_id: id.into(),
                name: name.clone(),
                permissions,
                ..Default::default()
            })?;
            open_connections::report(client.ui(), id, answer.open_connections);
            warn_if_off(client, id, "any client");
            Ok(())
        }
        Roles::Delete { id, name } => {
            let answer = client.call(&DeleteEtcdRoleRequest { instance_id: id.into(), name: name.clone() })?;
            open_connections::report(client.ui(), id, answer.open_connections);
            Ok(())
        }
    }
}
