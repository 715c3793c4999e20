//! `cetcd ctl`: runs the etcdctl of an instance's etcd version, with the instance's endpoint and credentials.

mod cluster;

use std::{ffi::OsString, io, path::Path, process::Command};

use anyhow::{Context, Result};
use cetcd_api::{structures::Etcd, values::ClientAuth};
use cetcd_client::Reply;
use cetcd_core::EtcdVersion;
use cetcd_etcd::versions::Installer;
use cetcd_text::command;
use secrecy::ExposeSecret;

use super::{auth, credentials};
use crate::{
    Global,
    address::{Addresses, Choice},
    client::Client,
    context::non_empty_env_var,
    declaration::{Examples, InstanceName, Rare},
    exit,
    ignored::{Always, Ignores, ONE_FORMAT, refuse},
    output::inform,
    password,
};
use cetcd_server::serve::versions;

/// etcdctl refuses to run if one of these is set together with its flag.
pub const CONNECTION_VARIABLES: [&str; 4] = ["ETCDCTL_ENDPOINTS", "ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"];
/// The variable of etcdctl's `--user`.
pub const USER_VARIABLE: &str = "ETCDCTL_USER";
/// The variable of etcdctl's `--password`.
pub const PASSWORD_VARIABLE: &str = "ETCDCTL_PASSWORD";

/// Run the matching etcdctl against an instance: cetcd ctl orders -- get --prefix /
#[derive(Debug, clap::Args)]
#[command(add = Examples(&[("Everything after -- goes to etcdctl", "ctl shop -- member list")]))]
#[command(add = Ignores(vec![
    refuse(&["dry_run"], Always, "etcdctl has no dry run, and would make the change"),
    ONE_FORMAT,
]))]
pub struct Ctl {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Address of the instance to connect to [default: the one that this machine can reach]
    #[arg(long, value_enum, add = Rare)]
    address: Option<Choice>,
    /// Arguments to pass to etcdctl
    #[arg(last = true, required = true)]
    arguments: Vec<OsString>,
}

/// Runs etcdctl and exits with its code. The credentials are kept in a private directory until etcdctl exits.
pub fn run(global: &Global, ctl: &Ctl) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let instance = connectable_instance(client, &ctl.id)?;
    let version: EtcdVersion = instance.version.parse()?;
    // Any API user can run this command, including one who cannot read the service's data directory.
    let is_operator = global.context_name().is_none() && std::fs::read_dir(global.data_dir()).is_ok();
    let settings = if is_operator { global.settings(None)? } else { global.settings_from(None)? };
    let binaries = versions(&settings)?.binaries(&version);
    let etcdctl = binaries.and_then(|binaries| binaries.etcdctl);
    let etcdctl = etcdctl.with_context(|| {
        format!(
            "etcdctl {version} is not installed on this machine. Create a bundle on a connected machine with \
             `{}` and install it with `{}`, or set CETCD_ETCD_VERSIONS_DIR to a directory that has it. \
             `cetcd kv` reads and writes keys without etcdctl",
            command!("versions export", "BUNDLE", version),
            cetcd_etcd::import_command()
        )
    })?;
    let endpoint = Addresses::fetch(client, &instance)?.for_connecting(ui, ctl.address)?;
    let (endpoint, arguments) = cluster::expand_cluster_flag(client, &instance, endpoint, &ctl.arguments);
    let dir = tempfile::Builder::new()
        .prefix("cetcd-ctl-")
        .tempdir()
        .context("cannot create a private temporary directory")?;
    let connection = credentials::write_temporary(client, &ctl.id, endpoint, dir.path())?;
    let mut command = Command::new(&etcdctl);
    for variable in CONNECTION_VARIABLES {
        command.env_remove(variable);
    }
    if !version.at_least(3, 4) {
        // etcdctl before 3.4 uses the v2 API by default. Later versions warn about this variable.
        command.env("ETCDCTL_API", "3");
    }
    let hint = if connection.auth == ClientAuth::Password { log_in(&mut command, &arguments)? } else { None };

    command.args(connection.etcdctl_flags()).args(arguments);
    let status = command.status().map_err(|error| spawn_error(&etcdctl, error))?;
    if let Some(hint) = hint.filter(|_| !status.success()) {
        inform!(ui, "{hint}");
    }
    ui.note_printed_by_child();
    // Without an exit code, a signal killed etcdctl. Report 130, as a shell does for SIGINT (128 + 2).
    exit::with_code(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(130))
}

/// Makes etcdctl log in as root, unless the caller has named a user. Returns a hint for the case that etcdctl fails.
///
/// A missing password is no error, because some commands need none.
fn log_in(command: &mut Command, arguments: &[OsString]) -> Result<Option<String>> {
    let is_given = |flag: &str, name: &str| {
        let mut words = arguments.iter().take_while(|word| *word != "--").filter_map(|word| word.to_str());
        non_empty_env_var(name).is_some() || words.any(|word| word.split('=').next() == Some(flag))
    };
    if is_given("--user", USER_VARIABLE) {
        return Ok(None);
    }
    if is_given("--password", PASSWORD_VARIABLE) {
        command.env(USER_VARIABLE, "root");
        return Ok(None);
    }

    let Some(password) = password::current_root_password()? else {
        return Ok(Some(format!(
            "This instance needs a password. Set {} to root's password.",
            auth::ROOT_PASSWORD_VARIABLE
        )));
    };
    command.env(USER_VARIABLE, format!("root:{}", password.expose_secret()));
    Ok(non_empty_env_var(auth::ROOT_PASSWORD_VARIABLE)
        .map(|_| format!("The user was root, with the password in {}.", auth::ROOT_PASSWORD_VARIABLE)))
}

/// The kernel reports a missing dynamic loader as if the program itself were missing.
fn spawn_error(program: &Path, error: io::Error) -> anyhow::Error {
    let path = program.display();
    if error.kind() == io::ErrorKind::NotFound && program.is_file() {
        return anyhow::anyhow!(
            "cannot run {path}: it needs a dynamic loader that this system lacks. Install an official etcd release, \
             which is statically linked. `cetcd kv` reads and writes keys without etcdctl"
        );
    }
    anyhow::Error::new(error).context(format!("cannot run {path}"))
}

/// Returns the instance. Fails if it is hibernated or attached, because there is then no endpoint or no credentials to
/// connect with.
pub fn connectable_instance(client: &Client, id: &str) -> Result<Reply<Etcd>> {
    require_connectable(id, client.instance(id)?)
}

/// Like [`connectable_instance`], for an instance that was looked up already. `id` is its name in the error.
pub fn require_connectable(id: &str, instance: Reply<Etcd>) -> Result<Reply<Etcd>> {
    anyhow::ensure!(
        instance.status != "hibernated",
        "{id} is hibernated. Wake it first: `{}`",
        command!("wake", instance.instance_id)
    );
    anyhow::ensure!(
        !crate::external::is_external(&instance),
        "{id} is an external cluster, and cetcd does not hand out its credentials. Run etcdctl with your \
         own. `cetcd kv` can list, get, put and delete its keys after `{}`",
        command!("settings", instance.instance_id; "--allow-keys" = "write")
    );
    Ok(instance)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_loader_is_not_reported_as_a_missing_program() {
        let message = |program: &Path| format!("{:#}", spawn_error(program, io::ErrorKind::NotFound.into()));
        assert!(message(&std::env::current_exe().unwrap()).contains("dynamic loader"));
        assert!(message(Path::new("/absent/etcdctl")).ends_with("not found"));
    }
}
