//! `cetcd auth grant`: a role, a user, and a certificate or a password for one application.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use cetcd_api::{
    actions::{DescribeEtcdUsersRequest, GrantEtcdAccessRequest},
    structures::EtcdPermission,
    values::ClientAuth,
};
use cetcd_core::Entropy;
use cetcd_server::system::SystemEntropy;
use cetcd_text::command;
use secrecy::{ExposeSecret, SecretString};
use serde::Serialize;

use super::users::{PermissionDisplay, permission};
use crate::{
    address::Choice,
    auth_warning::print_auth_off_warning,
    client::Client,
    client_needs::{self, Connection},
    commands::credentials::{self, CredentialsDir, describe_foreign_certificate, describe_other_users_login},
    commands::enforcement::{Choices, Enforcement},
    declaration::{CalledElsewhere, InstanceName, Parameters, Rare},
    key_text::Escaped,
    output::{Format, Ui, inform, one_line},
};

const READ: &str = "read";
const READ_WRITE: &str = "readwrite";
const PREFIX: &str = "prefix";
const PASSWORD_LENGTH: usize = 32;

/// Gives an application access to some prefixes.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("prefixes").required(true).multiple(true))]
pub struct Grant {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Name of the etcd user and of its role. If they exist, they keep their other roles and permissions
    #[arg(value_parser = crate::arguments::parse_trimmed)]
    #[arg(add = Parameters(&["CommonName", "Name"]))]
    user: String,
    /// Allow reading the keys with this prefix (repeatable)
    #[arg(long, value_name = "PREFIX", group = "prefixes", value_parser = parse_prefix)]
    read_prefix: Vec<String>,
    /// Allow reading, writing and deleting the keys with this prefix (repeatable)
    #[arg(long, value_name = "PREFIX", group = "prefixes", value_parser = parse_prefix)]
    write_prefix: Vec<String>,
    #[command(flatten)]
    escaped: Escaped,
    /// Write ca.crt, client.crt, client.key and endpoint (the address) to this directory. Without client certificates,
    /// the files user and password replace the client's two. New files get mode 0600
    #[arg(long, value_name = "DIR")]
    #[arg(add = CalledElsewhere(&["write", "to"]))]
    out: PathBuf,
    #[command(flatten)]
    enforcement: Enforcement,
    /// Create the user although its name has valid certificates, which then get its access
    #[arg(long)]
    keep_certificates: bool,
    /// Validity of the certificate, such as 90 or 90d. Rounded up to whole days
    #[arg(long, default_value_t = 365, value_parser = crate::duration::days)]
    days: u64,
    /// Address of the instance to use in the etcdctl command [default: the one that this machine can reach]
    #[arg(long, value_enum, add = Rare)]
    address: Option<Choice>,
    /// Give the files to the user that a container runs as, which needs root. With :GID alone, that group can read them
    #[arg(long, value_name = "UID[:GID]", value_parser = crate::commands::credentials::Owner::parse)]
    owner: Option<crate::commands::credentials::Owner>,
}

/// The result, for programs.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Granted<'a> {
    user: &'a str,
    roles: &'a [String],
    permissions: &'a [EtcdPermission],
    auth_enabled: bool,
    serial_number: Option<&'a str>,
    expires_at: Option<&'a str>,
    endpoint: &'a str,
    files: Vec<&'a PathBuf>,
}

/// Parses a key prefix. An empty one is refused, because an unset shell variable must not grant every key.
fn parse_prefix(text: &str) -> Result<String, &'static str> {
    if text.is_empty() {
        return Err("an empty prefix covers every key. To allow that, use `cetcd auth role set`");
    }
    // `auth role list` marks a prefix with a final star.
    if text.ends_with('*') {
        return Err(
            r"a prefix needs no final *, and etcd has no wildcards. For a real star, write \x2a and add --escaped",
        );
    }
    Ok(text.to_owned())
}

impl Grant {
    fn permissions(&self, ui: &Ui) -> Result<Vec<EtcdPermission>> {
        let read = self.read_prefix.iter().map(|key| (READ, key));
        let all = read.chain(self.write_prefix.iter().map(|key| (READ_WRITE, key)));
        all.map(|(kind, key)| {
            if key.contains(",/") {
                inform!(ui, "warning: {} is one prefix. For several, repeat the flag.", one_line(key));
            }
            permission(kind, key, PREFIX, self.escaped)
        })
        .collect()
    }
}

/// Checks the directory and the request, and then sends it.
pub fn run(client: &Client, grant: &Grant) -> Result<()> {
    let ui = client.ui();
    let Grant { id, user: name, .. } = grant;
    let permissions = grant.permissions(ui)?;
    let has_certificates = client_needs::fetch_client_auth(client, id)? == ClientAuth::Certificate;
    let foreign = if has_certificates {
        describe_foreign_certificate(client, id, Some(name), &grant.out)?
    } else {
        describe_other_users_login(name, &grant.out)?
    };
    if let Some(foreign) = foreign {
        bail!("{foreign}. Choose another directory, or remove those files. Nothing was changed");
    }

    let request = |Choices { enable_auth, enable_auth_later, accept_bypass, root_password }| GrantEtcdAccessRequest {
        instance_id: id.into(),
        name: name.clone(),
        permissions: permissions.clone(),
        days: has_certificates.then_some(grant.days),
        keep_certificates: grant.keep_certificates.then_some(true),
        enable_auth,
        enable_auth_later,
        accept_bypass,
        root_password,
        ..Default::default()
    };
    let choices = grant.enforcement.choose(client, id, name, |choices| client.check_with_dry_run(&request(choices)))?;
    if client.is_dry_run() {
        inform!(ui, "Dry run: {name} would get {}. Nothing was changed.", describe(&permissions));
        return Ok(());
    }

    let place = CredentialsDir::prepare(client, id, grant.address, &grant.out, grant.owner)?;
    let (login, password) = (!has_certificates).then(|| save_login(client, grant, &place)).transpose()?.unzip();
    let initial_password = password.flatten().map(|password| password.expose_secret().to_owned());
    let request = GrantEtcdAccessRequest { initial_password, ..request(choices.clone()) };
    let granted = grant.enforcement.send(client, id, &choices, || client.call(&request));
    let granted =
        granted.with_context(|| format!("{name} has no new credentials yet. It is safe to run this command again"))?;
    let saved = match login {
        Some(saved) => saved,
        None => place.save(ui, granted.credential.as_ref())?,
    };

    let allowed = describe(&granted.permissions);
    let auth_enabled = granted.auth_enabled;
    let other_roles: Vec<&str> = granted.roles.iter().filter(|role| *role != name).map(String::as_str).collect();
    match &granted.expires_at {
        Some(expires_at) => {
            inform!(
                ui,
                "The role {name} allows: {allowed}. The certificate expires at {}.",
                ui.format_time(expires_at)
            );
        }
        None if granted.created => {
            inform!(ui, "The role {name} allows: {allowed}. The file `password` has the user's password.");
        }
        None => inform!(
            ui,
            "The role {name} allows: {allowed}. The user keeps its password. To change that, run `{}`.",
            command!("auth user set", id, name; "--password")
        ),
    }
    if !other_roles.is_empty() {
        inform!(ui, "warning: the user {name} also keeps the roles {}.", one_line(&other_roles.join(", ")));
    }
    if !auth_enabled {
        print_auth_off_warning(ui, id, if has_certificates { "this certificate" } else { "any client" });
    }
    if ui.format == Format::Table {
        return place.finish(ui, &saved);
    }
    place.save_address()?;
    let result = Granted {
        user: name,
        roles: &granted.roles,
        permissions: &granted.permissions,
        auth_enabled,
        serial_number: granted.serial_number.as_deref(),
        expires_at: granted.expires_at.as_deref(),
        endpoint: &saved.endpoint,
        files: saved.needed_files(),
    };
    ui.print_data(&serde_json::to_value(result)?)
}

fn describe(permissions: &[EtcdPermission]) -> String {
    permissions.iter().map(|one| one_line(&PermissionDisplay(one).to_string())).collect::<Vec<_>>().join(", ")
}

/// Saves the files of a user with a password, and returns the password that a new user must get.
///
/// The files are written first, so that a failure cannot lose the password. A running application keeps working: an
/// existing user keeps its password, and a user that a restore has lost gets the password that is saved in the directory.
/// The password of a user that was deleted is never used again.
fn save_login(client: &Client, grant: &Grant, place: &CredentialsDir) -> Result<(Connection, Option<SecretString>)> {
    let name = Some(grant.user.clone());
    let found = client.call(&DescribeEtcdUsersRequest { instance_id: grant.id.clone(), name, ..Default::default() })?;
    let is_new = found.total_count == 0;
    let has_tls = client.instance(&grant.id)?.endpoint.as_ref().is_some_and(|url| url.starts_with("https:"));
    let fetched = has_tls.then(|| credentials::fetch(client, &grant.id, true)).transpose()?;
    let ca = fetched.as_ref().and_then(|reply| reply.credentials.as_ref()?.first()?.ca_cert.as_deref());

    let generate = || SystemEntropy.alphanumeric(PASSWORD_LENGTH).into();
    let saved = if is_new && found.was_deleted != Some(true) { place.saved_password()? } else { None };
    if saved.is_some() {
        inform!(client.ui(), "The user gets the password that is already saved in {}.", grant.out.display());
    }
    let password = is_new.then(|| saved.unwrap_or_else(generate));
    Ok((place.save_login(&grant.user, password.as_ref(), ca)?, password))
}
