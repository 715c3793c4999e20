//! `cetcd auth`: etcd's own authentication. A password is never an argument, because every user of the machine can read
//! arguments.

mod grant;
pub mod status;
mod users;

use anyhow::{Context, Result};
use cetcd_api::{
    actions::{DisableEtcdAuthRequest, ModifyEtcdAttributeRequest},
    values::ClientAuth,
};
use cetcd_core::report::{condition::ConditionKind, suggestion::Suggestion};
use cetcd_text::command;
use clap::Subcommand;
use secrecy::{ExposeSecret, SecretString};

pub use crate::password::ROOT_PASSWORD_VARIABLE;
use crate::{
    Global,
    change::{Wait, change_if_needed, request_and_wait},
    client::Client,
    client_needs,
    commands::{data_loss::failing_condition, enforcement::warn_about_open_watches},
    confirm,
    declaration::{Examples, InstanceName},
    output::inform,
    password::{Source, current_root_password, existing_from_stdin, prompt_for_password},
    steps,
};

/// Manage etcd authentication, users and roles
#[derive(Debug, Subcommand)]
pub enum Auth {
    /// Give an application access to some prefixes: create its role, its user, and its certificate or password
    #[command(add = Examples(&[
        ("A certificate that may only use the keys in /app/", "auth grant shop app --write-prefix /app/ --out app-tls"),
    ]))]
    Grant(grant::Grant),
    /// Turn on etcd authentication, so that only root and the users you create have access
    Enable {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        #[command(flatten)]
        password: Source,
        #[command(flatten)]
        wait: Wait,
    },
    /// Turn off etcd authentication but keep users and roles
    Disable {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        #[command(flatten)]
        wait: Wait,
    },
    /// Set the password of root. If authentication is off, it takes effect when authentication is turned on
    Password {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        #[command(flatten)]
        password: Source,
        #[command(flatten)]
        wait: Wait,
    },
    /// Show whether etcd authentication is on
    Status {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
    },
    /// Manage etcd users
    #[command(subcommand)]
    User(users::Users),
    /// Manage etcd roles and their permissions
    #[command(subcommand)]
    Role(users::Roles),
}

pub fn run(global: &Global, auth: &Auth) -> Result<()> {
    let client = &Client::open(global)?;
    match auth {
        Auth::Enable { id, password, wait } => enable(client, id, password, wait),
        Auth::Disable { id, wait } => disable(client, id, wait),
        Auth::Password { id, password, wait } => set_password(client, id, password, wait),
        Auth::Status { id } => status::run(client, id),
        Auth::Grant(wanted) => grant::run(client, wanted),
        Auth::User(command) => users::run(client, command),
        Auth::Role(command) => users::run_roles(client, command),
    }
}

fn password_request(id: &str, password: Option<&SecretString>) -> ModifyEtcdAttributeRequest {
    let password = password.map(|password| password.expose_secret().to_owned());
    ModifyEtcdAttributeRequest { instance_id: id.into(), password, ..Default::default() }
}

fn enable(client: &Client, id: &str, source: &Source, wait: &Wait) -> Result<()> {
    let ui = client.ui();
    let password = read_root_password(
        client,
        id,
        source,
        "Password of the etcd user root (leave empty to use the previous one): ",
    )?;
    let request = ModifyEtcdAttributeRequest { enable_auth: Some(true), ..password_request(id, password.as_ref()) };
    let has_certificates = client_needs::fetch_client_auth(client, id)? == ClientAuth::Certificate;
    request_and_wait(client, id, &request, wait)?;

    if !wait.no_wait {
        inform!(ui, "{}", status::describe(true));
        warn_about_open_watches(client, id);
    }
    if has_certificates {
        inform!(
            ui,
            "Clients of etcd's JSON gateway, such as Patroni, now need a certificate without a user name. \
             Issue one with `{}`.",
            command!("credentials issue", id)
        );
    } else {
        inform!(ui, "Clients now need a user and a password.");
    }
    Ok(())
}

fn disable(client: &Client, id: &str, wait: &Wait) -> Result<()> {
    request_and_wait(client, id, &DisableEtcdAuthRequest { instance_id: id.into() }, wait)?;
    if !wait.no_wait {
        inform!(client.ui(), "{}", status::describe(false));
    }
    Ok(())
}

/// Changes root's password. A shell or a container often has the current password in `CETCD_ROOT_PASSWORD`, for other
/// commands. In that case, a person at a terminal is asked for the new one.
fn set_password(client: &Client, id: &str, source: &Source, wait: &Wait) -> Result<()> {
    const PROMPT: &str = "New password for root: ";

    let ui = client.ui();
    if awaits_root_password(client, id) {
        return supply_password(client, id, source, wait);
    }
    if status::is_enabled(client, id) == Some(true) {
        inform!(
            ui,
            "A new password locks out the clients that log in as root with the old one, at once. To avoid an \
             outage, first give each of them its own user with `{}`.",
            command!("auth grant", id, "NAME"; "--write-prefix" = "PREFIX", "--out" = "DIR")
        );
    }
    let is_inherited = !source.password_stdin && source.read_without_prompt(ui)?.is_some();
    let password = read_root_password(client, id, source, PROMPT)?;
    let password = password
        .with_context(|| format!("no password was given. Set {ROOT_PASSWORD_VARIABLE}, or use --password-stdin"))?;

    if change_if_needed(client, id, &password_request(id, Some(&password)), wait)? {
        warn_about_open_watches(client, id);
        if is_inherited {
            inform!(ui, "The new password of root is the value of {ROOT_PASSWORD_VARIABLE}.");
        }
        return Ok(());
    }

    if is_inherited && confirm::is_interactive(client) {
        inform!(ui, "{ROOT_PASSWORD_VARIABLE} has the present password of root.");
        let typed = prompt_for_password(PROMPT, || Ok(()))?.context("no password was entered. Nothing was changed")?;
        if change_if_needed(client, id, &password_request(id, Some(&typed)), wait)? {
            warn_about_open_watches(client, id);
            inform!(ui, "{ROOT_PASSWORD_VARIABLE} still has the old password. Update it wherever it is set.");
            return Ok(());
        }
    } else if is_inherited {
        inform!(
            ui,
            "warning: nothing was changed, because {ROOT_PASSWORD_VARIABLE} has the present password of root. To set another, use \
             --password-stdin."
        );
        return Ok(());
    }
    inform!(ui, "Nothing was changed, because root has this password already.");
    Ok(())
}

/// Whether cetcd cannot log in. False if the caller may not read the instance's health.
fn awaits_root_password(client: &Client, id: &str) -> bool {
    let Ok(Some(failing)) = failing_condition(client, id, ConditionKind::Reconciled) else { return false };
    failing.next_step.as_ref().and_then(steps::read) == Some(Suggestion::SetPassword)
}

/// Gives cetcd the password that root already has. Somebody else has set it, so the rules for new ones do not apply.
fn supply_password(client: &Client, id: &str, source: &Source, wait: &Wait) -> Result<()> {
    let password = if source.password_stdin { Some(existing_from_stdin()?.into()) } else { current_root_password()? };
    let password = password.with_context(|| {
        format!("cetcd needs the password that root has now. Set {ROOT_PASSWORD_VARIABLE}, or use --password-stdin")
    })?;

    change_if_needed(client, id, &password_request(id, Some(&password)), wait)?;
    warn_about_open_watches(client, id);
    inform!(client.ui(), "cetcd has stored the password of root.");
    Ok(())
}

/// Returns root's password, or `None` if none was given.
fn read_root_password(client: &Client, id: &str, source: &Source, prompt: &str) -> Result<Option<SecretString>> {
    let trial =
        ModifyEtcdAttributeRequest { instance_id: id.into(), password: Some("trial".to_owned()), ..Default::default() };
    source.read_without_prompt(client.ui())?.map_or_else(
        || prompt_for_password(prompt, || client.check_with_dry_run(&trial)),
        |password| Ok(Some(password)),
    )
}
