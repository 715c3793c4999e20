//! `cetcd attach` and `cetcd disarm`, and how other commands mark an external cluster.

use std::{path::PathBuf, time::Duration};

use anyhow::{Context, Result, ensure};
use cetcd_api::{
    actions::{AttachEtcdClusterRequest, DisarmEtcdAlarmRequest, ModifyEtcdAttachmentRequest},
    values::AlarmType,
};
use cetcd_core::desired::external::{FIRST_SNAPSHOT, LABEL};
use cetcd_text::command;

use crate::{
    Global,
    change::{Wait, request_and_wait},
    client::Client,
    context::non_empty_env_var,
    declaration::{Common, Examples, InstanceName, Rare},
    ignored::{Ignores, Without, warn},
    key_access::{self, Access},
    output::{Format, Ui, inform, one_line, say},
    password,
    waiting::{Poll, WaitLimit, poll_until},
};

/// Monitor and back up an etcd cluster that runs elsewhere
#[derive(Debug, clap::Args)]
#[command(add = Examples(&[
    ("A cluster without TLS", "attach prod --endpoints http://10.0.0.5:2379"),
    (
        "A cluster that needs a client certificate",
        "attach prod --endpoints https://10.0.0.5:2379 \\\n    --cacert ca.crt --cert client.crt --key client.key",
    ),
]))]
#[command(add = Ignores(vec![warn(&["accept_new_cluster"], Without("update"), "it applies only with --update")]))]
#[command(add = Common(3))]
pub struct Attach {
    /// Name of the new instance. With --update, the name or ID of an attached one
    #[arg(value_parser = crate::arguments::parse_trimmed)]
    name: String,
    /// Client URLs of the cluster, separated by commas. One for each member is best [default: ETCDCTL_ENDPOINTS]
    #[arg(long, value_name = "URL")]
    endpoints: Vec<String>,
    /// PEM file with the CA of the members' certificates [default: ETCDCTL_CACERT]
    #[arg(long = "cacert", value_name = "FILE")]
    ca_cert: Option<PathBuf>,
    /// PEM file with the client certificate [default: ETCDCTL_CERT]
    #[arg(long, value_name = "FILE")]
    cert: Option<PathBuf>,
    /// PEM file with the key of the client certificate [default: ETCDCTL_KEY]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// An etcd user with the role root [default: ETCDCTL_USER]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Read the user's password from standard input [default: ETCDCTL_PASSWORD]
    #[arg(long)]
    password_stdin: bool,
    /// Allow cetcd's users to read the cluster's keys, or also to change them, as history, undo and kv need [default: as
    /// the server setting console.keys allows, otherwise off]
    #[arg(long, value_enum, ignore_case = true, value_name = "ACCESS")]
    allow_keys: Option<Access>,
    /// Description of the instance
    #[arg(long, conflicts_with = "update")]
    description: Option<String>,
    #[command(flatten)]
    archive: super::archive::ArchiveFlags,
    /// Replace all credentials of an attached cluster, and its endpoints if any are given
    #[arg(long, conflicts_with_all = ["archive", "no_archive"])]
    update: bool,
    /// Accept a different cluster ID or a lower revision, such as after the cluster was rebuilt or restored
    #[arg(long, requires = "update", add = Rare)]
    accept_new_cluster: bool,
}

impl Attach {
    /// Whether a flag describes the connection to the cluster.
    fn has_connection_flag(&self) -> bool {
        let has_file = [&self.ca_cert, &self.cert, &self.key].iter().any(|file| file.is_some());
        has_file || !self.endpoints.is_empty() || self.user.is_some() || self.password_stdin || self.accept_new_cluster
    }
}

/// Disarm a NOSPACE or CORRUPT alarm of an attached cluster
#[derive(Debug, clap::Args)]
pub struct Disarm {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// The alarm to disarm
    #[arg(value_enum, ignore_case = true)]
    alarm: Alarm,
    #[command(flatten)]
    wait: Wait,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Alarm {
    /// A member has exhausted its backend quota
    #[value(name = "NOSPACE")]
    NoSpace,
    /// Members hold different data
    #[value(name = "CORRUPT")]
    Corrupt,
}

/// How long the command waits for the first health check, so that the next command finds the members.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_BASE_TIMEOUT: Duration = Duration::from_mins(10);

/// Attaches the cluster, or replaces its credentials.
pub fn attach(global: &Global, attach: &Attach) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    if let Some(access) = attach.allow_keys.filter(|_| attach.update) {
        if !attach.has_connection_flag() {
            return key_access::set(client, &attach.name, access);
        }
        client.check_with_dry_run(&access.request(&attach.name))?;
    }
    let ca_cert = pem_from_flag_or_env(attach.ca_cert.as_ref(), "ETCDCTL_CACERT")?;
    let (cert, key) = (
        pem_from_flag_or_env(attach.cert.as_ref(), "ETCDCTL_CERT")?,
        pem_from_flag_or_env(attach.key.as_ref(), "ETCDCTL_KEY")?,
    );
    let given = if attach.endpoints.is_empty() {
        non_empty_env_var("ETCDCTL_ENDPOINTS")
    } else {
        Some(attach.endpoints.join(","))
    };
    let endpoints = endpoint_urls(&given.unwrap_or_default(), ca_cert.is_some() || cert.is_some());
    let (user, password) = user_and_password(attach)?.unzip();
    if attach.update {
        let ends_upkeep = attach.accept_new_cluster && crate::auto_defrag::is_on(client, &attach.name);
        let reply = client.call(&ModifyEtcdAttachmentRequest {
            instance_id: attach.name.clone(),
            endpoints: Some(endpoints).filter(|all| !all.is_empty()),
            ca_cert,
            cert,
            key,
            user,
            password,
            accept_new_cluster: Some(attach.accept_new_cluster),
        })?;
        warn_about_endpoints(ui, reply.failed_endpoints.as_deref());
        inform!(ui, "Checked and replaced the credentials of {}.", attach.name);
        if attach.accept_new_cluster {
            super::data_loss::warn_about_watches(ui);
        }
        if ends_upkeep {
            inform!(
                ui,
                "Automatic defragmentation is off. `{}` allows it again.",
                command!("settings", attach.name; "--auto-defrag" = "on")
            );
        }
        match attach.allow_keys {
            Some(access) => key_access::set(client, &attach.name, access)?,
            None if attach.accept_new_cluster => key_access::report(client, &attach.name),
            None => {}
        }
        return Ok(());
    }
    ensure!(!endpoints.is_empty(), "the cluster's client URLs are missing. Pass --endpoints, or set ETCDCTL_ENDPOINTS");
    let (name, description) = (attach.name.clone(), attach.description.clone());
    let (allow_keys, archive) = (attach.allow_keys.map(Access::to_api_value), attach.archive.choice());
    let request = AttachEtcdClusterRequest {
        name,
        allow_keys,
        description,
        endpoints,
        ca_cert,
        cert,
        key,
        user,
        password,
        archive,
    };
    crate::confirm::check_name_reuse(client, &attach.name, None, || client.check_with_dry_run(&request))?;
    let reply = client.call(&request)?;
    warn_about_endpoints(ui, reply.failed_endpoints.as_deref());
    for warning in reply.warnings.iter().flatten() {
        inform!(ui, "warning: {}", one_line(warning));
    }
    let id = &reply.instance_id;
    // The instance exists, so a failed lookup must not make a script attach the cluster again.
    let _ = poll_until(client, WaitLimit::new(FIRST_CHECK_TIMEOUT), |_| {
        let is_unchecked = client.instance(id)?.status == "creating";
        Ok(if is_unchecked { Poll::Pending(String::new()) } else { Poll::Done(()) })
    });
    if ui.format == Format::Table {
        say!(ui, "{id}")?;
    }
    if allow_keys.is_some() {
        key_access::report(client, id);
    }
    inform!(
        ui,
        "Attached {id} ({LABEL}). cetcd monitors it and backs it up every hour, and changes it only on request.\n{}",
        await_first_snapshot(client, id)
    );
    super::archive::await_start_of_new_instance(client, id, FIRST_BASE_TIMEOUT);
    inform!(ui, "Next: {}", ui.command(command!("status", id)));
    Ok(())
}

fn warn_about_endpoints(ui: &Ui, failed: Option<&[String]>) {
    for endpoint in failed.unwrap_or_default() {
        inform!(ui, "warning: an endpoint failed its health check: {}", one_line(endpoint));
    }
}

/// Waits a while for the first snapshot, and describes its state.
fn await_first_snapshot(client: &Client, id: &str) -> String {
    let list = command!("snapshot list", id);
    let described = poll_until(client, WaitLimit::new(FIRST_CHECK_TIMEOUT), |_| {
        let snapshot = crate::backups::get_by_name(client, id, FIRST_SNAPSHOT)?;
        Ok(match (snapshot.revision, &snapshot.failed_msg) {
            (Some(revision), _) => Poll::Done(format!("Took the snapshot `{FIRST_SNAPSHOT}` at revision {revision}.")),
            (None, failure) if failure.is_empty() => Poll::Pending(String::new()),
            (None, failure) => Poll::Done(format!("warning: the first snapshot failed: {failure}. See `{list}`.")),
        })
    });
    described.unwrap_or_else(|_| format!("The first snapshot was requested. Follow it with `{list}`."))
}

/// Disarms the alarm and waits.
pub fn disarm(global: &Global, disarm: &Disarm) -> Result<()> {
    let client = &Client::open(global)?;
    let alarm = match disarm.alarm {
        Alarm::NoSpace => AlarmType::NoSpace,
        Alarm::Corrupt => AlarmType::Corrupt,
    };
    request_and_wait(
        client,
        &disarm.id,
        &DisarmEtcdAlarmRequest { instance_id: disarm.id.clone(), alarm },
        &disarm.wait,
    )
}

fn pem_from_flag_or_env(flag: Option<&PathBuf>, name: &str) -> Result<Option<String>> {
    if let Some(path) = flag {
        return Ok(Some(cetcd_text::read_pem(path)?));
    }
    let read = |path: String| cetcd_text::read_pem(path.as_ref()).with_context(|| format!("cannot use {name}"));
    non_empty_env_var(name).map(read).transpose()
}

/// As in etcdctl, an endpoint without a scheme uses TLS if certificates were given.
fn endpoint_urls(list: &str, is_tls: bool) -> Vec<String> {
    let scheme = if is_tls { "https" } else { "http" };
    cetcd_text::split_list(list)
        .map(|url| if url.contains("://") { url.to_owned() } else { format!("{scheme}://{url}") })
        .collect()
}

/// As in etcdctl, the user may be given as `NAME:PASSWORD` if there is no other password.
fn user_and_password(attach: &Attach) -> Result<Option<(String, String)>> {
    let given = |name| anyhow::Ok(password::from_variable(name)?.filter(|value| !value.is_empty()));
    let Some(user) = attach.user.clone().or(given("ETCDCTL_USER")?) else {
        ensure!(!attach.password_stdin, "--password-stdin needs --user or ETCDCTL_USER");
        return Ok(None);
    };
    let password =
        if attach.password_stdin { Some(password::existing_from_stdin()?) } else { given("ETCDCTL_PASSWORD")? };
    if let Some(password) = password {
        return Ok(Some((user, password)));
    }
    let (user, password) = user
        .split_once(':')
        .context("the user's password is missing. Pass it with --password-stdin, or set ETCDCTL_PASSWORD")?;
    Ok(Some((user.to_owned(), password.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_without_a_scheme_follows_the_certificates() {
        assert_eq!(endpoint_urls("a:2379, http://b:2379,", false), ["http://a:2379", "http://b:2379"]);
        assert_eq!(endpoint_urls("[fd00::1]:2379", true), ["https://[fd00::1]:2379"]);
    }
}
