//! `cetcd credentials`: prints, saves, issues and rotates the credentials of an instance's clients.

mod owner;
mod place;
mod replace;

use std::{
    io::IsTerminal,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use cetcd_api::{
    actions::{
        DescribeEtcdCertificatesRequest, DescribeEtcdCredentialsRequest, DescribeEtcdCredentialsResponse,
        IssueEtcdCertificateRequest, RevokeEtcdCertificateRequest, RotateEtcdCredentialsRequest,
    },
    structures::{EtcdCertificate, EtcdCredential},
    values::ClientAuth,
};
use cetcd_client::Reply;
use cetcd_text::command;

pub use self::{
    owner::Owner,
    place::{CredentialsDir, TLS_FILES, confirm_replacing, describe_foreign_certificate, describe_other_users_login},
};
use crate::{
    Global,
    address::{Addresses, Choice},
    ca_files::CaFiles,
    change::{Wait, request_and_wait},
    client::Client,
    client_needs::{self, Connection},
    commands::enforcement::{Choices, Enforcement},
    confirm,
    declaration::{CalledElsewhere, Common, Examples, InstanceName, Parameters, Rare},
    ignored::{Ignores, WRITES_FILES, With, Without, warn},
    output::{self, Format, Ui, cell, cells, inform, say},
};

/// Show, save, issue or rotate the TLS credentials of an instance
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(add = Common(4))]
#[command(add = Examples(&[
    ("Save the certificates for a program, and print the endpoint", "credentials shop --write tls"),
]))]
#[command(add = Ignores(vec![
    WRITES_FILES.only(With("write")),
    warn(&["address"], Without("write"), "it applies only with --write"),
]))]
pub struct Credentials {
    #[command(subcommand)]
    command: Option<Command>,
    /// Name or ID of the instance
    #[arg(required = true, add = InstanceName)]
    id: Option<String>,
    /// Write ca.crt, client.crt, client.key and endpoint (the address) to this directory. New files get mode 0600, and
    /// replaced ones keep their owner and readers
    #[arg(long, value_name = "DIR")]
    #[arg(add = CalledElsewhere(&["out", "to"]))]
    write: Option<PathBuf>,
    #[command(flatten)]
    shown: Shown,
}

/// Options for what is printed.
#[derive(Debug, clap::Args)]
struct Shown {
    /// Print the private key even if the output is a terminal
    #[arg(long, conflicts_with = "write")]
    show_key: bool,
    /// Address of the instance to use in the etcdctl command [default: the one that this machine can reach]
    #[arg(long, value_enum, requires = "write", add = Rare)]
    address: Option<Choice>,
    /// Give the files to the user that a container runs as, which needs root. With :GID alone, that group can read them
    #[arg(long, value_name = "UID[:GID]", requires = "write", value_parser = Owner::parse)]
    owner: Option<Owner>,
    /// Replace the certificate and the key of another user or instance in the directory of --write
    #[arg(long, requires = "write", add = Rare)]
    replace: bool,
}

impl Shown {
    /// A key on a screen ends up in scrollback and recordings. Pipes, files and the formats for scripts always get it.
    fn hides_key(&self, ui: &Ui) -> bool {
        !self.show_key && ui.format == Format::Table && std::io::stdout().is_terminal()
    }
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Replace the CA and all its certificates, one member at a time. The old credentials stay valid during an overlap
    /// period
    #[command(add = Examples(&[
        ("Replace the CA, and accept the old certificates for a week", "credentials rotate shop --overlap 7d"),
    ]))]
    Rotate(Rotate),
    /// Issue a client certificate for an application. The private key is available only this once
    #[command(add = Examples(&[
        ("A certificate for the etcd user app", "credentials issue shop --user app --days 90 --write tls"),
    ]))]
    Issue(Issue),
    /// Revoke a client certificate. All clients are disconnected and must reconnect. Fails if the revocation has not
    /// taken effect within five seconds
    Revoke {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Serial number of the certificate, as shown by `cetcd credentials list`
        #[arg(value_name = "SERIAL", add = Parameters(&["SerialNumber"]))]
        serial: String,
    },
    /// Show whose CA issues the client certificates, its fingerprint and its expiry date
    Ca {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
    },
    /// List the client certificates issued for applications
    List {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
    },
}

/// Issues a certificate.
#[derive(Debug, clap::Args)]
struct Issue {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// The etcd user that the certificate identifies. Omit it for clients of the JSON gateway, such as Patroni
    #[arg(long, value_name = "NAME", add = Parameters(&["CommonName"]))]
    user: Option<String>,
    /// Validity, such as 90 or 90d. Rounded up to whole days
    #[arg(long, default_value_t = 365, value_parser = crate::duration::days)]
    days: u64,
    /// Write ca.crt, client.crt, client.key and endpoint (the address) to this directory. New files get mode 0600, and
    /// replaced ones keep their owner and readers
    #[arg(long, value_name = "DIR")]
    #[arg(add = CalledElsewhere(&["out", "to"]))]
    write: Option<PathBuf>,
    #[command(flatten)]
    enforcement: Enforcement,
    #[command(flatten)]
    shown: Shown,
}

/// Replaces an instance's credentials.
#[derive(Debug, clap::Args)]
struct Rotate {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// How long the old credentials stay valid [default: the server's setting, normally one day]
    #[arg(long, value_name = "DURATION", value_parser = crate::duration::seconds, conflicts_with = "end_overlap")]
    #[arg(add = Parameters(&["OverlapSeconds"]))]
    overlap: Option<u64>,
    /// End the overlap period of the last rotation now, instead of starting a new rotation
    #[arg(long, conflicts_with = "client_ca")]
    end_overlap: bool,
    #[command(flatten)]
    client_ca: CaFiles,
    /// Move from your own CA to one that cetcd generates
    #[arg(long, conflicts_with_all = ["client_ca", "end_overlap"])]
    generated_ca: bool,
    #[command(flatten)]
    wait: Wait,
}

/// Prints the credentials, or writes them and prints the line to paste.
pub fn run(global: &Global, show: &Credentials) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    match &show.command {
        Some(Command::Rotate(rotate)) => return self::rotate(client, rotate),
        Some(Command::Issue(issue)) => return self::issue(client, issue),
        Some(Command::Revoke { id, serial }) => return revoke(client, id, serial),
        Some(Command::Ca { id }) => return show_ca(client, id),
        Some(Command::List { id }) => return list(client, id),
        None => {}
    }
    let id = show.id.as_deref().unwrap_or_default();
    let Some(dir) = &show.write else {
        if show.shown.hides_key(ui) {
            return print_without_key(client, id);
        }
        let answer = fetch(client, id, false)?;
        if ui.format == Format::Table {
            if let Some(sentence) = client_needs::auth_explanation(client_needs::fetch_client_auth(client, id)?) {
                confirm::print_wrapped(ui, sentence);
            }
            return answer.credentials.iter().flatten().try_for_each(|credential| print_pem(ui, credential));
        }
        return ui.print_data(answer.json_of(|f| f.credentials));
    };
    let place = CredentialsDir::prepare(client, id, show.shown.address, dir, show.shown.owner)?;
    if !show.shown.replace {
        confirm_replacing(client, id, Some("root"), dir)?;
    }
    let answer = fetch(client, id, false)?;
    let credential = answer.credentials.iter().flatten().next();
    let saved = place.save(ui, credential)?;

    let certificate = credential.filter(|_| saved.auth == ClientAuth::Certificate).and_then(|it| it.cert.as_ref());
    if let Some(info) = certificate.and_then(|pem| cetcd_pki::first_to_expire(pem.as_bytes())) {
        let expiry = ui.format_time(&format!("{:.0}", info.not_after));
        confirm::print_wrapped(
            ui,
            &format!("The client certificate expires at {expiry}. Run this command again before then."),
        );
    }
    place.finish(ui, &saved)
}

/// Prints the certificates that a client needs, the endpoint, and how to get the rest.
fn print_without_key(client: &Client, id: &str) -> Result<()> {
    let ui = client.ui();
    // Certificates without their key cannot renew a client's credentials, so this download must not clear an expiry
    // warning.
    let answer = fetch(client, id, true)?;
    let credential = answer.credentials.iter().flatten().next();
    let auth = client_needs::fetch_client_auth(client, id)?;
    if let Some([ca, certificate, _]) = credential.map(pem_texts) {
        let certificate = if auth == ClientAuth::Certificate { certificate } else { "" };
        ui.write(format_args!("{ca}{certificate}"))?;
    }
    let addresses = Addresses::fetch(client, &*client.instance(id)?)?;
    if let Some(endpoint) = addresses.reachable() {
        inform!(ui, "Endpoint: {endpoint}");
    }
    if let Some(public) = addresses.public().filter(|public| Some(*public) != addresses.reachable()) {
        inform!(ui, "Public endpoint: {public}");
    }
    if let Some(sentence) = client_needs::auth_explanation(auth) {
        confirm::print_wrapped(ui, sentence);
        inform!(
            ui,
            "Add --write DIR to save {}.",
            if credential.is_some() { "the CA and the address" } else { "the address" }
        );
    } else if credential.is_some() {
        inform!(
            ui,
            "The private key is hidden. Add --write DIR to save all three files, or --show-key to print the key."
        );
    } else {
        inform!(ui, "{id} has no TLS credentials.");
    }
    Ok(())
}

/// Prints the CA, the certificate and its key as PEM.
fn print_pem(ui: &Ui, credential: &EtcdCredential) -> Result<()> {
    pem_texts(credential).iter().try_for_each(|pem| ui.write(format_args!("{pem}")))
}

/// The CA, the certificate and its key.
pub fn pem_texts(credential: &EtcdCredential) -> [&str; 3] {
    [&credential.ca_cert, &credential.cert, &credential.key].map(|pem| pem.as_deref().unwrap_or_default())
}

fn issue(client: &Client, issue: &Issue) -> Result<()> {
    let ui = client.ui();
    let request =
        |Choices { enable_auth, enable_auth_later, accept_bypass, root_password }| IssueEtcdCertificateRequest {
            instance_id: issue.id.clone(),
            common_name: issue.user.clone(),
            days: issue.days,
            enable_auth,
            enable_auth_later,
            accept_bypass,
            root_password,
            ..Default::default()
        };
    // The private key is returned only once, so do everything that can fail before the request.
    ensure!(
        issue.write.is_some() || !issue.shown.hides_key(ui),
        "the private key is available only once, and is not printed on a terminal by default. Add --write DIR to save \
         it, or --show-key to print it. No certificate was issued"
    );
    let user = issue.user.as_deref().unwrap_or_default();
    let choices =
        issue.enforcement.choose(client, &issue.id, user, |choices| client.check_with_dry_run(&request(choices)))?;
    let prepare = |dir| CredentialsDir::prepare(client, &issue.id, issue.shown.address, dir, issue.shown.owner);
    let place = issue.write.as_deref().map(prepare).transpose()?;
    if let Some(dir) = issue.write.as_deref().filter(|_| !client.is_dry_run() && !issue.shown.replace) {
        confirm_replacing(client, &issue.id, issue.user.as_deref().filter(|user| !user.is_empty()), dir)?;
    }
    let answer = issue.enforcement.send(client, &issue.id, &choices, || client.call(&request(choices.clone())))?;
    let credential = &answer.credential;
    let expiry = ui.format_time(&answer.expires_at);
    inform!(ui, "The client certificate expires at {expiry}. Issue a new one before then.");
    crate::auth_warning::warn_if_off(client, &issue.id, "this certificate");
    match place {
        Some(place) => place.finish(ui, &place.save(ui, Some(credential))?),
        None if ui.format == Format::Table => print_pem(ui, credential),
        None => ui.print_data(answer.json()),
    }
}

fn revoke(client: &Client, id: &str, serial: &str) -> Result<()> {
    let ui = client.ui();
    let answer = client.call(&RevokeEtcdCertificateRequest { instance_id: id.into(), serial_number: serial.into() })?;
    if ui.format != Format::Table {
        ui.print_data(answer.json())?;
    }
    ensure!(
        answer.state == "revoked",
        "the revocation is saved, but members of {id} may still accept the certificate. cetcd keeps trying. \
         Check `{}`, then run this command again to confirm the revocation",
        command!("status", id)
    );
    if answer.connections_end_by.is_none() {
        crate::open_connections::report(ui, id, answer.open_connections);
    }
    if ui.format != Format::Table {
        return Ok(());
    }
    if answer.connections_end_by.is_none() {
        return say!(ui, "{serial} is revoked for new connections.");
    }
    say!(ui, "{serial} is revoked. Existing connections will be closed by {}.", cell!(answer.connections_end_by))?;
    inform!(ui, "Direct connections to a member, which bypass the endpoint, stay open until that member restarts.");
    Ok(())
}

fn list(client: &Client, id: &str) -> Result<()> {
    let answer = client.call(&DescribeEtcdCertificatesRequest { instance_id: id.into() })?;
    let headings = ["serial number", "user", "issued", "ends", "state", "issued by"];
    let row =
        |one: &Reply<EtcdCertificate>| cells!(one; serial_number, common_name, issued_at, expires_at, state, issued_by);
    client.ui().print_items(&answer, |f| f.certificates, headings, row)
}

fn show_ca(client: &Client, id: &str) -> Result<()> {
    let ui = client.ui();
    let answer = client.call(&DescribeEtcdCertificatesRequest { instance_id: id.into() })?;
    let ca = answer
        .client_ca
        .as_ref()
        .with_context(|| format!("{id} has no client CA to show: it does not use TLS, or is still being created"))?;
    if ui.format != Format::Table {
        return ui.print_data(answer.json_of(|f| f.client_ca));
    }
    say!(ui, "Source:       {}", if ca.source == "user" { "your own CA" } else { "generated by cetcd" })?;
    say!(ui, "Subject:      {}", output::one_line(&ca.subject))?;
    say!(ui, "Fingerprint:  {}", ca.fingerprint)?;
    say!(ui, "Expires:      {}", ui.format_time(&ca.expires_at))
}

fn rotate(client: &Client, rotate: &Rotate) -> Result<()> {
    let ui = client.ui();
    let request = RotateEtcdCredentialsRequest {
        instance_id: rotate.id.clone(),
        overlap_seconds: rotate.overlap,
        end_overlap: Some(rotate.end_overlap),
        client_ca: rotate.client_ca.read()?,
        generated_ca: rotate.generated_ca.then_some(true),
    };
    request_and_wait(client, &rotate.id, &request, &rotate.wait)?;
    if request.client_ca.is_some() || rotate.generated_ca {
        inform!(
            ui,
            "If the CA has another key or subject than before, give new credentials to your clients before the overlap \
             period ends. After a renewal of the same CA, their certificates stay valid."
        );
    } else if !rotate.end_overlap && rotate.overlap != Some(0) {
        inform!(
            ui,
            "Give the new credentials to your clients, and restart any client that reads them only at startup. The \
             old credentials work until the overlap period ends."
        );
    }
    Ok(())
}

/// Writes the credentials of `id` into `dir` for a command or a shell. That renews no application's certificate, so it
/// does not clear an expiry warning.
pub fn write_temporary(client: &Client, id: &str, endpoint: String, dir: &Path) -> Result<Connection> {
    let answer = fetch(client, id, true)?;
    let credential = answer.credentials.iter().flatten().next();
    let files = credential
        .map(|credential| place::write_credential(client.ui(), credential, &place::create_private_dir(dir)?, None))
        .transpose()?;
    Ok(Connection { auth: client_needs::fetch_client_auth(client, id)?, endpoint, files, login: None })
}

/// Downloads the credentials. A `temporary` download does not count for the expiry warning.
pub fn fetch(client: &Client, id: &str, temporary: bool) -> Result<Reply<DescribeEtcdCredentialsResponse>> {
    let temporary = temporary.then_some(true);
    client.call(&DescribeEtcdCredentialsRequest { instance_id: id.into(), temporary, ..Default::default() })
}
