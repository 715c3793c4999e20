//! `cetcd auth`: etcd's own authentication. A password is never an argument, which everybody on the machine can read.

mod grant;
pub mod status;
mod users;

use std::io::IsTerminal;

use anyhow::{Context, Result, bail};
use cetcd_api::actions::{DisableEtcdAuthRequest, ModifyEtcdAttributeRequest};
use cetcd_core::base::shell::quote;
use clap::Subcommand;
use console::Term;
use secrecy::{ExposeSecret, SecretString};

use super::{
    change::{Wait, change},
    client::Client,
    output::{Format, inform},
    password::{new_from_stdin, new_from_variable},
};

/// Where the password is read from before anybody is asked.
pub const VARIABLE: &str = "CETCD_ROOT_PASSWORD";

/// etcd's own authentication.
#[derive(Debug, Subcommand)]
pub enum Auth {
    /// Give an application access to some prefixes: create its role, its user and its certificate
    Grant(grant::Grant),
    /// Turn on etcd authentication, so that only root and the users you create have access
    Enable {
        /// Name or ID of the instance
        id: String,
        #[command(flatten)]
        password: Source,
        #[command(flatten)]
        wait: Wait,
    },
    /// Turn off etcd authentication but keep users and roles
    Disable {
        /// Name or ID of the instance
        id: String,
        #[command(flatten)]
        wait: Wait,
    },
    /// Set the password of root. If authentication is off, it takes effect when authentication is turned on
    Password {
        /// Name or ID of the instance
        id: String,
        #[command(flatten)]
        password: Source,
        #[command(flatten)]
        wait: Wait,
    },
    /// Show whether etcd authentication is on
    Status {
        /// Name or ID of the instance
        id: String,
    },
    /// Manage etcd users
    #[command(subcommand)]
    User(users::Users),
    /// Manage etcd roles and their permissions
    #[command(subcommand)]
    Role(users::Roles),
}

/// Where the password comes from: CETCD_ROOT_PASSWORD, standard input, or the terminal.
#[derive(Debug, clap::Args)]
pub struct Source {
    /// Read the root password from standard input instead of CETCD_ROOT_PASSWORD or a prompt
    #[arg(long)]
    password_stdin: bool,
}

/// Changes it and waits.
pub fn run(client: &Client, auth: &Auth, format: Format) -> Result<()> {
    let (id, wait, password) = match auth {
        Auth::Enable { id, password, wait } => {
            (id, wait, read(client, id, password, "Password for root (leave empty to use the previous one): ")?)
        }
        Auth::Disable { id, wait } => {
            return change(client, id, &DisableEtcdAuthRequest { instance_id: id.into() }, wait);
        }
        Auth::Password { id, password, wait } => {
            let password = read(client, id, password, "New password for root: ")?;
            let missing = || format!("no password was given. Set {VARIABLE}, or use --password-stdin");
            (id, wait, Some(password.with_context(missing)?))
        }
        Auth::Status { id } => return status::run(client, id, format),
        Auth::Grant(wanted) => return grant::run(client, wanted, format),
        Auth::User(command) => return users::run(client, command, format),
        Auth::Role(command) => return users::run_roles(client, command, format),
    };
    let enables = matches!(auth, Auth::Enable { .. });
    let request = ModifyEtcdAttributeRequest {
        instance_id: id.into(),
        enable_auth: enables.then_some(true),
        password: password.map(|password| password.expose_secret().to_owned()),
        ..Default::default()
    };
    change(client, id, &request, wait)?;
    if enables {
        inform!(
            "Clients of etcd's JSON gateway, such as Patroni, now need a certificate without a user name. Issue one \
             with `cetcd credentials issue {}`.",
            quote(id)
        );
    }
    Ok(())
}

impl Source {
    /// The password from standard input or the variable.
    fn given(&self) -> Result<Option<SecretString>> {
        if self.password_stdin { new_from_stdin().map(Some) } else { Ok(new_from_variable(VARIABLE)?.map(Into::into)) }
    }
}

/// Returns root's password, or `None` if none was given.
fn read(client: &Client, id: &str, source: &Source, prompt: &str) -> Result<Option<SecretString>> {
    let trial =
        ModifyEtcdAttributeRequest { instance_id: id.into(), password: Some("trial".to_owned()), ..Default::default() };
    source.given()?.map_or_else(|| from_terminal(prompt, || client.check(&trial)), |password| Ok(Some(password)))
}

/// Asks twice for a password, once `check` has accepted the command. Returns `None` without a terminal or an answer.
fn from_terminal(prompt: &str, check: impl FnOnce() -> Result<()>) -> Result<Option<SecretString>> {
    let terminal = Term::stderr();
    if !(std::io::stdin().is_terminal() && terminal.is_term()) {
        return Ok(None);
    }
    check()?;
    let ask = |prompt: &str| -> Result<String> {
        terminal.write_str(prompt)?;
        terminal.read_secure_line().context("cannot read the password from the terminal")
    };
    let password = ask(prompt)?;
    if password.is_empty() {
        return Ok(None);
    }
    if ask("Repeat the password: ")? != password {
        bail!("the passwords do not match. Nothing was changed");
    }
    Ok(Some(password.into()))
}
