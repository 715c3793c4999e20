//! `cetcd auth grant`: a role, a user, and a certificate or a password for one application.

use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};
use cetcd_api::{
    Code,
    actions::{
        DescribeEtcdCertificatesRequest, DescribeEtcdClientsRequest, DescribeEtcdRolesRequest,
        DescribeEtcdUsersRequest, DescribeEtcdUsersResponse, IssueEtcdCertificateRequest, ModifyEtcdAttributeRequest,
        SetEtcdRoleRequest, SetEtcdUserRequest,
    },
    structures::{EtcdPermission, EtcdPermissionBypass, EtcdUser},
    values::ClientAuth,
};
use cetcd_core::{Entropy, base::shell::quote};
use cetcd_server::system::SystemEntropy;
use secrecy::{ExposeSecret, SecretString};
use serde::Serialize;

use super::{
    ROOT_PASSWORD_VARIABLE, Source, prompt_for_password,
    users::{PermissionDisplay, permission},
    warn_about_open_watches,
};
use crate::{
    address::Choice,
    auth_warning::print_auth_off_warning,
    change::{Wait, request_and_wait},
    client::{Client, is_refusal},
    client_needs::{self, Connection},
    commands::credentials::{self, CredentialsDir, describe_foreign_certificate, describe_other_users_login},
    confirm,
    declaration::{CalledElsewhere, InstanceName, Parameters, Rare},
    key_text::Escaped,
    output::{Format, Ui, inform, one_line},
};

const ROOT: &str = "root";
const READ: &str = "read";
const READ_WRITE: &str = "readwrite";
const PREFIX: &str = "prefix";
/// The maximum number of names in one line of the list of clients.
const MAX_LISTED_NAMES: usize = 10;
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
    #[arg(add = Parameters(&["CommonName"]))]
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
    /// Turn on authentication if it is off [default: ask at a terminal, otherwise refuse]
    #[arg(long)]
    enable_auth: bool,
    /// Leave authentication off for now. The application has full access until you run `cetcd auth enable`
    #[arg(long, conflicts_with = "enable_auth")]
    enable_auth_later: bool,
    /// Continue although the instance's etcd version has a known bug that lets users bypass their permissions
    #[arg(long)]
    accept_bypass: bool,
    #[command(flatten)]
    password: Source,
    /// Validity of the certificate, such as 90 or 90d. Rounded up to whole days
    #[arg(long, default_value_t = 365, value_parser = crate::duration::days)]
    days: u64,
    /// Address of the instance to use in the etcdctl command [default: the one that this machine can reach]
    #[arg(long, value_enum, add = Rare)]
    address: Option<Choice>,
    /// Give the files to the user that a container runs as, which needs root. With :GID alone, that group can read them
    #[arg(long, value_name = "UID[:GID]", value_parser = crate::commands::credentials::Owner::parse)]
    owner: Option<crate::commands::credentials::Owner>,
    /// How long to wait until authentication is on
    #[arg(long, default_value = "10m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    timeout: u64,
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

/// Checks every step, then makes the changes. The certificate is issued last, so that a failure cannot leave one behind
/// that has full access.
pub fn run(client: &Client, grant: &Grant) -> Result<()> {
    let ui = client.ui();
    let Grant { id, user: name, .. } = grant;
    let wanted = grant.permissions(ui)?;
    let has_certificates = client_needs::fetch_client_auth(client, id)? == ClientAuth::Certificate;
    let issue = has_certificates.then(|| IssueEtcdCertificateRequest {
        instance_id: id.into(),
        common_name: Some(name.clone()),
        days: grant.days,
    });
    let foreign = if let Some(issue) = &issue {
        client.check_with_dry_run(issue)?;
        describe_foreign_certificate(client, id, Some(name), &grant.out)?
    } else {
        describe_other_users_login(name, &grant.out)?
    };
    if let Some(foreign) = foreign {
        bail!("{foreign}. Choose another directory, or remove those files. Nothing was changed");
    }

    let listed = client.call_all_pages(&DescribeEtcdUsersRequest { instance_id: id.into(), ..Default::default() })?;
    let users = listed.users.as_deref().unwrap_or_default();
    let existing = client.list(&DescribeEtcdRolesRequest { instance_id: id.into(), ..Default::default() })?;
    let before = existing.iter().find(|role| role.name == *name).map(|role| role.permissions.clone());
    let permissions = merge_permissions(before.clone().unwrap_or_default(), wanted);
    let role = SetEtcdRoleRequest { instance_id: id.into(), name: name.clone(), permissions, ..Default::default() };
    client.check_with_dry_run(&role)?;
    if before.as_ref() != Some(&role.permissions) {
        require_unshared_role(id, name, users)?;
    }
    let mut roles = users.iter().find(|user| user.name == *name).map_or_default(|user| user.roles.clone());
    roles.retain(|role| role != name);
    let other_roles = roles.clone();
    roles.push(name.clone());
    let user = SetEtcdUserRequest { instance_id: id.into(), name: name.clone(), ..Default::default() };
    client.check_with_dry_run(&user)?;
    let enabling = require_enforcement(client, grant, &listed, has_certificates)?;
    let prepare = || CredentialsDir::prepare(client, id, grant.address, &grant.out, grant.owner);
    let place = (!client.is_dry_run()).then(prepare).transpose()?;
    let allowed =
        role.permissions.iter().map(|one| one_line(&PermissionDisplay(one).to_string())).collect::<Vec<_>>().join(", ");
    let Some(place) = place else {
        inform!(ui, "Dry run: {name} would get {allowed}. Nothing was changed.");
        return Ok(());
    };

    let is_new = users.iter().all(|user| user.name != *name);
    let login = (!has_certificates).then(|| save_login(client, grant, &place, is_new)).transpose()?;
    let password = login.as_ref().and_then(|(_, password)| password.as_ref());
    let password = password.map(|password| password.expose_secret().to_owned());

    let unfinished = || format!("{name} has no new credentials yet. It is safe to run this command again");
    client.call(&role).with_context(unfinished)?;
    client.call(&SetEtcdUserRequest { roles: Some(roles.clone()), password, ..user }).with_context(unfinished)?;
    if let Some(request) = &enabling {
        request_and_wait(client, id, request, &Wait::at_most(grant.timeout)).with_context(unfinished)?;
        warn_about_open_watches(client, id);
    }
    let issued = issue.map(|issue| client.call(&issue)).transpose().with_context(unfinished)?;
    let saved = match login {
        Some((saved, _)) => saved,
        None => place.save(ui, issued.as_ref().map(|issued| &issued.credential))?,
    };

    let auth_enabled = listed.auth_enabled || enabling.is_some();
    match &issued {
        Some(issued) => inform!(
            ui,
            "The role {name} allows: {allowed}. The certificate expires at {}.",
            ui.format_time(&issued.expires_at)
        ),
        None if is_new => {
            inform!(ui, "The role {name} allows: {allowed}. The file `password` has the user's password.");
        }
        None => inform!(
            ui,
            "The role {name} allows: {allowed}. The user keeps its password. To change that, run `cetcd auth user set \
             {} {} --password`.",
            quote(id),
            quote(name)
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
    let granted = Granted {
        user: name,
        roles: &roles,
        permissions: &role.permissions,
        auth_enabled,
        serial_number: issued.as_ref().map(|issued| issued.serial_number.as_str()),
        expires_at: issued.as_ref().map(|issued| issued.expires_at.as_str()),
        endpoint: &saved.endpoint,
        files: saved.needed_files(),
    };
    ui.print_data(&serde_json::to_value(granted)?)
}

/// Saves the files of a user with a password, and returns the password that a new user must get.
///
/// The files are written first, so that a failure cannot lose the password. A running application keeps working: an
/// existing user keeps its password, and a new user gets the password that is saved in the directory, if there is one.
fn save_login(
    client: &Client,
    grant: &Grant,
    place: &CredentialsDir,
    is_new: bool,
) -> Result<(Connection, Option<SecretString>)> {
    let has_tls = client.instance(&grant.id)?.endpoint.as_ref().is_some_and(|url| url.starts_with("https:"));
    let fetched = has_tls.then(|| credentials::fetch(client, &grant.id, true)).transpose()?;
    let ca = fetched.as_ref().and_then(|reply| reply.credentials.as_ref()?.first()?.ca_cert.as_deref());

    let generate = || SystemEntropy.alphanumeric(PASSWORD_LENGTH).into();
    let password = if is_new { Some(place.saved_password()?.unwrap_or_else(generate)) } else { None };
    Ok((place.save_login(&grant.user, password.as_ref(), ca)?, password))
}

/// Adds the prefixes to a role's permissions. No permission becomes narrower.
fn merge_permissions(mut all: Vec<EtcdPermission>, wanted: Vec<EtcdPermission>) -> Vec<EtcdPermission> {
    let is_binary = |one: &EtcdPermission| one.encoding.as_deref() == Some("base64");
    for new in wanted {
        let is_same = |known: &&mut EtcdPermission| {
            known.key == new.key && known.scope == new.scope && is_binary(known) == is_binary(&new)
        };
        match all.iter_mut().find(is_same) {
            Some(known) if known.kind == new.kind => {}
            Some(known) => READ_WRITE.clone_into(&mut known.kind),
            None => all.push(new),
        }
    }
    all
}

/// Fails if other users have the role, because they would get the new permissions too.
fn require_unshared_role(id: &str, name: &String, users: &[EtcdUser]) -> Result<()> {
    let others = users.iter().filter(|user| user.name != *name && user.roles.contains(name));
    let others: Vec<String> = others.map(|user| user.name.clone()).collect();
    ensure!(
        others.is_empty(),
        "the role {name} also belongs to {}, who would get this access too. Choose another name, or change the role \
         with `cetcd auth role set {} {}`. Nothing was changed",
        abbreviated_list(&others),
        quote(id),
        quote(name)
    );
    Ok(())
}

/// Refuses a grant whose limits etcd would not enforce, unless the user has chosen that. Returns the checked request that
/// turns on authentication, if that is wanted.
fn require_enforcement(
    client: &Client,
    grant: &Grant,
    listed: &DescribeEtcdUsersResponse,
    has_certificates: bool,
) -> Result<Option<ModifyEtcdAttributeRequest>> {
    let Grant { id, user: name, .. } = grant;
    let users = listed.users.as_deref().unwrap_or_default();
    let is_limited = !users.iter().any(|user| user.name == *name && user.roles.iter().any(|role| role == ROOT));
    let enabling =
        if listed.auth_enabled { None } else { prepare_enable_auth(client, grant, users, has_certificates)? };
    if !is_limited {
        return Ok(enabling);
    }

    let bypass = listed.permission_bypass.as_ref().filter(|_| !grant.accept_bypass);
    if !listed.auth_enabled && enabling.is_none() && !grant.enable_auth_later {
        bail!(
            "authentication is off for {id}, so {name} could read, write and delete every key. Nothing was changed. Add \
             --enable-auth to turn it on, or --enable-auth-later if you will run `cetcd auth enable {}` once every \
             client has its user{}",
            quote(id),
            bypass.map_or_default(|bypass| format!(". Also, {}", describe_bypass(name, bypass)))
        );
    }
    if let Some(bypass) = bypass {
        let risk = describe_bypass(name, bypass);
        ensure!(confirm::is_interactive(client), "nothing was changed: {risk}");
        confirm::print_wrapped(client.ui(), &format!("warning: {risk}."));
        ensure!(confirm::ask_yes_no_with_account(client, "Accept the risk? [y/N]"), "nothing was changed");
    }
    Ok(enabling)
}

fn describe_bypass(
    name: &str,
    EtcdPermissionBypass { version, fixed_version, advice }: &EtcdPermissionBypass,
) -> String {
    one_line(&format!(
        "etcd {version} has a known bug that lets {name} bypass its permissions. It is fixed in {fixed_version}. {advice} \
         To accept the risk instead, add --accept-bypass"
    ))
}

/// Reports who could be locked out. Returns the checked request that turns on authentication, if that is wanted.
fn prepare_enable_auth(
    client: &Client,
    grant: &Grant,
    users: &[EtcdUser],
    has_certificates: bool,
) -> Result<Option<ModifyEtcdAttributeRequest>> {
    let ui = client.ui();
    let id = &grant.id;
    let lockouts = if has_certificates {
        describe_lockouts(client, grant, users)
    } else {
        format!("Authentication is off for {id}. Turning it on locks out every client without a user and a password.")
    };
    confirm::print_wrapped(ui, &format!("{lockouts}\n{}", describe_connected_clients(client, id, has_certificates)));
    let is_asked = !grant.enable_auth && !grant.enable_auth_later && confirm::is_interactive(client);
    if !grant.enable_auth && !is_asked {
        return Ok(None);
    }
    let with = |password: Option<&str>| ModifyEtcdAttributeRequest {
        instance_id: id.into(),
        enable_auth: Some(true),
        password: password.map(str::to_owned),
        ..Default::default()
    };
    let mut request = with(grant.password.read_without_prompt(ui)?.as_ref().map(ExposeSecret::expose_secret));
    let lacks_password = match client.check_with_dry_run(&request) {
        Err(error) if request.password.is_none() && is_refusal(&error, Code::OperationDenied) => true,
        checked => checked.map(|()| false)?,
    };
    if lacks_password {
        request = with(Some(&SystemEntropy.alphanumeric(PASSWORD_LENGTH)));
        client.check_with_dry_run(&request)?;
    }
    if is_asked && !confirm::ask_yes_no_with_account(client, "Turn on authentication? [y/N]") {
        return Ok(None);
    }
    if lacks_password && users.iter().any(|user| user.name == ROOT) {
        // Somebody else created root, and may rely on its password.
        let typed = if client.is_dry_run() {
            None
        } else {
            prompt_for_password("Password of the etcd user root: ", || Ok(()))?
        };
        let typed = typed.with_context(|| {
            format!(
                "cetcd does not know the password of root. Set {ROOT_PASSWORD_VARIABLE}, or use --password-stdin. Nothing was changed"
            )
        })?;
        request = with(Some(typed.expose_secret()));
        client.check_with_dry_run(&request)?;
    } else if lacks_password {
        let login = if has_certificates { ", and signs in with its certificate" } else { "" };
        inform!(ui, "root gets a random password{login}. To choose one, run `cetcd auth password {}`.", quote(id));
    }
    Ok(Some(request))
}

/// Describes the clients that authentication would refuse. A list that cannot be read is reported as unknown.
fn describe_lockouts(client: &Client, Grant { id, user: name, .. }: &Grant, users: &[EtcdUser]) -> String {
    let has_access = |user: &str| {
        user == ROOT || user == name || users.iter().any(|known| known.name == user && !known.roles.is_empty())
    };
    let mut lines = vec![format!("Authentication is off for {id}. Turning it on can lock out:")];
    match client.call(&DescribeEtcdCertificatesRequest { instance_id: id.into() }) {
        Ok(issued) => {
            let valid = issued.certificates.iter().flatten().filter(|one| one.state == "valid");
            let refused = valid.filter(|one| !has_access(&one.common_name)).map(|one| match one.common_name.as_str() {
                "" => format!("{} (no user)", one.serial_number),
                user => format!("{} ({user})", one.serial_number),
            });
            let refused: Vec<String> = refused.collect();
            if !refused.is_empty() {
                lines.push(format!(
                    "- clients of these certificates, which name no user with a role: {}",
                    abbreviated_list(&refused)
                ));
            }
            if issued.client_ca.as_ref().is_some_and(|ca| ca.source == "user") {
                lines.push(
                    "- clients of certificates that you issued from your own CA, which cetcd cannot list".to_owned(),
                );
            }
        }
        Err(_) => lines.push("- clients of issued certificates, which could not be listed".to_owned()),
    }
    lines.push(
        "- clients of the JSON gateway, such as Patroni, unless they have a password and a certificate without a user"
            .to_owned(),
    );
    lines.push("Other clients are limited to their users' roles. The root certificate keeps full access.".to_owned());
    lines.join("\n")
}

/// Names the clients that are connected to the endpoint.
fn describe_connected_clients(client: &Client, id: &str, has_certificates: bool) -> String {
    let request = DescribeEtcdClientsRequest { instance_id: id.into(), sort_by: None, limit: Some(1000) };
    let Some(found) = client.call(&request).ok().filter(|found| found.missing_proxies.is_empty()) else {
        return "The connected clients could not be listed.".to_owned();
    };

    let connected = found.clients.iter().filter(|one| one.connections > 0);
    let addresses: Vec<String> = connected.filter_map(|one| one.address.clone()).collect();
    if addresses.is_empty() {
        return "No client is connected to the endpoint now.".to_owned();
    }
    let remark = if has_certificates { ", with unknown certificates" } else { "" };
    format!("Connected now{remark}: {}.", abbreviated_list(&addresses))
}

fn abbreviated_list(names: &[String]) -> String {
    let first = one_line(&names[..names.len().min(MAX_LISTED_NAMES)].join(", "));
    if names.len() > MAX_LISTED_NAMES { format!("{first} and {} more", names.len() - MAX_LISTED_NAMES) } else { first }
}
