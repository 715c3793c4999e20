//! `cetcd credentials`: how to be let in, and replacing that.

mod owner;

use std::{
    io::IsTerminal,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use cetcd_api::{
    Code,
    actions::{
        DescribeEtcdCertificatesRequest, DescribeEtcdCredentialsRequest, DescribeEtcdCredentialsResponse,
        IssueEtcdCertificateRequest, RevokeEtcdCertificateRequest, RotateEtcdCredentialsRequest,
    },
    structures::{EtcdCertificate, EtcdCredential},
};
use cetcd_client::Reply;
use cetcd_core::base::shell::quote;
use cetcd_host::files::{private_dir, write_private};

pub use self::owner::Owner;
use super::{
    address::{Addresses, Choice, is_loopback},
    ca_files::CaFiles,
    change::{Wait, change},
    client::{Client, Error},
    confirm,
    output::{self, Format, cell, cells, inform, print_data, print_items, say},
};

/// Shows an instance's credentials, or writes them to files.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct Credentials {
    #[command(subcommand)]
    command: Option<Command>,
    /// Name or ID of the instance
    #[arg(required = true)]
    id: Option<String>,
    /// Write ca.crt, client.crt, client.key and endpoint (the address) to this directory, with mode 0600
    #[arg(long, value_name = "DIR")]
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
    #[arg(long, value_enum, requires = "write")]
    address: Option<Choice>,
    /// Give the files to the user that a container runs as, which needs root. With :GID alone, that group can read them
    #[arg(long, value_name = "UID[:GID]", requires = "write", value_parser = Owner::parse)]
    owner: Option<Owner>,
}

impl Shown {
    /// A key on a screen ends up in scrollback and recordings. Pipes, files and the formats for scripts always get it.
    fn hides_key(&self, format: Format) -> bool {
        !self.show_key && format == Format::Table && std::io::stdout().is_terminal()
    }
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Replace the CA and all its certificates, one member at a time. The old credentials stay valid during an overlap
    /// period
    Rotate(Rotate),
    /// Issue a client certificate for an application. The private key is available only this once
    Issue(Issue),
    /// Revoke a client certificate. All clients are disconnected and must reconnect. Fails if the revocation has not
    /// taken effect within five seconds
    Revoke {
        /// Name or ID of the instance
        id: String,
        /// Serial number of the certificate, as shown by `cetcd credentials list`
        #[arg(value_name = "SERIAL")]
        serial: String,
    },
    /// Show whose CA issues the client certificates, its fingerprint and its expiry date
    Ca {
        /// Name or ID of the instance
        id: String,
    },
    /// List the client certificates issued for applications
    List {
        /// Name or ID of the instance
        id: String,
    },
}

/// Issues a certificate.
#[derive(Debug, clap::Args)]
struct Issue {
    /// Name or ID of the instance
    id: String,
    /// The etcd user that the certificate identifies. Omit it for clients of the JSON gateway, such as Patroni
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Validity, such as 90 or 90d. Rounded up to whole days
    #[arg(long, default_value_t = 365, value_parser = crate::duration::days)]
    days: u64,
    /// Write ca.crt, client.crt, client.key and endpoint (the address) to this directory, with mode 0600
    #[arg(long, value_name = "DIR")]
    write: Option<PathBuf>,
    #[command(flatten)]
    shown: Shown,
}

/// Replaces an instance's credentials.
#[derive(Debug, clap::Args)]
struct Rotate {
    /// Name or ID of the instance
    id: String,
    /// How long the old credentials stay valid [default: the server's setting, normally one day]
    #[arg(long, value_name = "DURATION", value_parser = crate::duration::seconds, conflicts_with = "end_overlap")]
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

const FILES: [&str; 3] = ["ca.crt", "client.crt", "client.key"];
const ADDRESS_FILE: &str = "endpoint";

/// Files of a client of an instance.
pub struct ClientFiles {
    /// URL of the instance's endpoint.
    pub endpoint: String,
    /// CA, certificate and key; `None` where https is off.
    pub files: Option<[PathBuf; 3]>,
}

impl ClientFiles {
    /// The flags of etcdctl.
    pub fn etcdctl_flags(&self) -> Vec<String> {
        let mut flags = vec![format!("--endpoints={}", self.endpoint)];
        if let Some([ca, cert, key]) = &self.files {
            flags.push(format!("--cacert={}", ca.display()));
            flags.push(format!("--cert={}", cert.display()));
            flags.push(format!("--key={}", key.display()));
        }
        flags
    }

    /// The etcdctl command with these flags, quoted for a shell.
    fn etcdctl_command(&self) -> String {
        let flags: Vec<_> = self.etcdctl_flags().iter().map(|flag| quote(flag)).collect();
        format!("etcdctl {}", flags.join(" "))
    }
}

/// Prints the credentials, or writes them and prints the line to paste.
pub fn run(client: &Client, show: &Credentials, format: Format) -> Result<()> {
    match &show.command {
        Some(Command::Rotate(rotate)) => return self::rotate(client, rotate),
        Some(Command::Issue(issue)) => return self::issue(client, issue, format),
        Some(Command::Revoke { id, serial }) => return revoke(client, id, serial, format),
        Some(Command::Ca { id }) => return show_ca(client, id, format),
        Some(Command::List { id }) => return list(client, id, format),
        None => {}
    }
    let id = show.id.as_deref().unwrap_or_default();
    let Some(dir) = &show.write else {
        if show.shown.hides_key(format) {
            return print_without_key(client, id);
        }
        let answer = fetch(client, id, false)?;
        if format == Format::Table {
            return answer.credentials.iter().flatten().try_for_each(print_texts);
        }
        return print_data(format, answer.json_of(|f| f.credentials));
    };
    let place = Place::prepare(client, id, show.shown.address, dir)?.owned_by(show.shown.owner)?;
    confirm_replacing(client, id, Some("root"), dir)?;
    let files = write(client, id, place.here.clone(), dir, false)?;
    if let Some(info) =
        files.files.as_ref().and_then(|[_, cert, _]| cetcd_pki::first_to_expire(&std::fs::read(cert).ok()?))
    {
        let expiry = info.not_after;
        super::confirm::tell(&format!(
            "The client certificate expires at {expiry:.0}. Run this command again before then."
        ));
    }
    place.finish(&files)
}

/// Prints the two certificates, the endpoint and the ways to get the private key.
fn print_without_key(client: &Client, id: &str) -> Result<()> {
    // Certificates without their key renew no client, so this must not clear an expiry warning.
    let answer = fetch(client, id, true)?;
    let credential = answer.credentials.iter().flatten().next();
    if let Some([ca, certificate, _]) = credential.map(pem_texts) {
        output::write(format_args!("{ca}{certificate}"))?;
    }
    let addresses = Addresses::of(client, &*client.instance(id)?)?;
    if let Some(endpoint) = addresses.reachable() {
        inform!("Endpoint: {endpoint}");
    }
    if let Some(public) = addresses.public().filter(|public| Some(*public) != addresses.reachable()) {
        inform!("Public endpoint: {public}");
    }
    if credential.is_some() {
        inform!("The private key is hidden. Add --write DIR to save all three files, or --show-key to print the key.");
    } else {
        inform!("{id} has no TLS credentials.");
    }
    Ok(())
}

/// The three PEM texts.
fn print_texts(credential: &EtcdCredential) -> Result<()> {
    pem_texts(credential).iter().try_for_each(|pem| output::write(format_args!("{pem}")))
}

/// The CA, the certificate and its key.
pub fn pem_texts(credential: &EtcdCredential) -> [&str; 3] {
    [&credential.ca_cert, &credential.cert, &credential.key].map(|pem| pem.as_deref().unwrap_or_default())
}

fn issue(client: &Client, issue: &Issue, format: Format) -> Result<()> {
    let request = IssueEtcdCertificateRequest {
        instance_id: issue.id.clone(),
        common_name: issue.user.clone(),
        days: issue.days,
    };
    // The key is given out once: whatever may fail comes before.
    ensure!(
        issue.write.is_some() || !issue.shown.hides_key(format),
        "the private key is available only once, and is not printed on a terminal by default. Add --write DIR to save \
         it, or --show-key to print it. No certificate was issued"
    );
    let place =
        issue.write.as_deref().map(|dir| Place::prepare(client, &issue.id, issue.shown.address, dir)).transpose()?;
    let place = place.map(|place| place.owned_by(issue.shown.owner)).transpose()?;
    if let Some(dir) = issue.write.as_deref().filter(|_| !client.is_dry_run()) {
        confirm_replacing(client, &issue.id, issue.user.as_deref().filter(|user| !user.is_empty()), dir)?;
    }
    let answer = client.call(&request)?;
    let credential = &answer.credential;
    inform!("The client certificate expires at {}. Issue a new one before then.", answer.expires_at);
    super::auth_warning::warn_if_off(client, &issue.id, "this certificate");
    match place {
        Some(place) => place.finish(&place.save(credential)?),
        None if format == Format::Table => print_texts(credential),
        None => print_data(format, answer.json()),
    }
}

fn revoke(client: &Client, id: &str, serial: &str, format: Format) -> Result<()> {
    let answer = client.call(&RevokeEtcdCertificateRequest { instance_id: id.into(), serial_number: serial.into() })?;
    if format != Format::Table {
        print_data(format, answer.json())?;
    }
    ensure!(
        answer.state == "revoked",
        "the revocation is saved, but members of {id} may still accept the certificate. cetcd keeps trying. Check \
         `cetcd status {}`, then run this command again to confirm the revocation",
        quote(id)
    );
    if format != Format::Table {
        return Ok(());
    }
    if answer.connections_end_by.is_none() {
        return say!(
            "{serial} is revoked for new connections. This instance's endpoint cannot close existing ones, so they \
             stay open until the members restart."
        );
    }
    say!("{serial} is revoked. Existing connections will be closed by {}.", cell!(answer.connections_end_by))?;
    inform!("Direct connections to a member, which bypass the endpoint, stay open until that member restarts.");
    Ok(())
}

fn list(client: &Client, id: &str, format: Format) -> Result<()> {
    let answer = client.call(&DescribeEtcdCertificatesRequest { instance_id: id.into() })?;
    let headings = ["serial number", "user", "issued", "ends", "state", "issued by"];
    let row =
        |one: &Reply<EtcdCertificate>| cells!(one; serial_number, common_name, issued_at, expires_at, state, issued_by);
    print_items(format, &answer, |f| f.certificates, headings, row)
}

fn show_ca(client: &Client, id: &str, format: Format) -> Result<()> {
    let answer = client.call(&DescribeEtcdCertificatesRequest { instance_id: id.into() })?;
    let ca = answer.client_ca.as_ref().with_context(|| {
        format!("{id} has no client CA to show: it does not use TLS, is still being created, or the server is too old")
    })?;
    if format != Format::Table {
        return print_data(format, answer.json_of(|f| f.client_ca));
    }
    say!("Source:       {}", if ca.source == "user" { "your own CA" } else { "generated by cetcd" })?;
    say!("Subject:      {}", output::one_line(&ca.subject))?;
    say!("Fingerprint:  {}", ca.fingerprint)?;
    say!("Expires:      {}", ca.expires_at)
}

fn rotate(client: &Client, rotate: &Rotate) -> Result<()> {
    let request = RotateEtcdCredentialsRequest {
        instance_id: rotate.id.clone(),
        overlap_seconds: rotate.overlap,
        end_overlap: Some(rotate.end_overlap),
        client_ca: rotate.client_ca.read()?,
        generated_ca: rotate.generated_ca.then_some(true),
    };
    change(client, &rotate.id, &request, &rotate.wait)?;
    if request.client_ca.is_some() || rotate.generated_ca {
        inform!(
            "If the CA has another key or subject than before, give new credentials to your clients before the overlap \
             period ends. After a renewal of the same CA, their certificates stay valid."
        );
    } else if !rotate.end_overlap && rotate.overlap != Some(0) {
        inform!(
            "Give the new credentials to your clients, and restart any client that reads them only at startup. The \
             old credentials work until the overlap period ends."
        );
    }
    Ok(())
}

/// Writes the credentials of `id` into `dir`. `temporary` files do not count as a download for the expiry warning.
pub fn write(client: &Client, id: &str, endpoint: String, dir: &Path, temporary: bool) -> Result<ClientFiles> {
    let answer = fetch(client, id, temporary)?;
    let Some(credential) = answer.credentials.iter().flatten().next() else {
        return Ok(ClientFiles { endpoint, files: None });
    };
    Ok(ClientFiles { endpoint, files: Some(put(credential, &folder(dir)?)?) })
}

/// Downloads the credentials. See [`write()`] for `temporary`.
pub fn fetch(client: &Client, id: &str, temporary: bool) -> Result<Reply<DescribeEtcdCredentialsResponse>> {
    let request = DescribeEtcdCredentialsRequest { instance_id: id.into(), ..Default::default() };
    let call = |temporary| client.call(&DescribeEtcdCredentialsRequest { temporary, ..request.clone() });
    call(temporary.then_some(true)).or_else(|error| match error.downcast_ref() {
        // A server of an earlier release does not know `Temporary`.
        Some(Error::Refused { code, .. }) if temporary && code == Code::UnknownParameter.as_str() => call(None),
        _ => Err(error),
    })
}

/// A directory for credentials, and the addresses to use them with.
pub struct Place {
    dir: PathBuf,
    /// The address for this machine.
    here: String,
    /// The address for a copy of the directory.
    elsewhere: String,
    addresses: Addresses,
    owner: Option<Owner>,
}

impl Place {
    /// Finds the addresses, creates the directory, and checks that the files can be written.
    pub fn prepare(client: &Client, id: &str, choice: Option<Choice>, dir: &Path) -> Result<Self> {
        let addresses = Addresses::of(client, &*client.instance(id)?)?;
        let here = addresses.for_credentials(choice)?;
        let elsewhere = addresses.public().filter(|_| choice.is_none()).unwrap_or(&here).to_owned();
        let dir = folder(dir)?;
        tempfile::NamedTempFile::new_in(&dir)
            .map_err(|error| std::io::Error::from(error.kind()))
            .with_context(|| format!("nothing was changed: cannot write to {}", dir.display()))?;
        for path in FILES.iter().chain(&[ADDRESS_FILE]).map(|name| dir.join(name)) {
            ensure!(!path.is_dir(), "nothing was changed: {} is a directory", path.display());
        }
        Ok(Self { dir, here, elsewhere, addresses, owner: None })
    }

    /// Checks that the directory and its files can be given to `owner` once they are written.
    pub fn owned_by(self, owner: Option<Owner>) -> Result<Self> {
        let Some(wanted) = owner else { return Ok(self) };
        for entry in std::fs::read_dir(&self.dir)? {
            let name = entry?.file_name();
            ensure!(
                FILES.iter().chain(&[ADDRESS_FILE]).any(|own| name == *own),
                "nothing was changed: --owner also changes {}, which has other files. Use a directory of its own",
                self.dir.display()
            );
        }

        let trial = tempfile::NamedTempFile::new_in(&self.dir)?;
        let advice =
            "nothing was changed: cannot use --owner. Run the command as root, or name one of your groups as :GID";
        wanted.give(trial.path()).context(advice)?;
        Ok(Self { owner, ..self })
    }

    /// Writes the three files of a credential.
    pub fn save(&self, credential: &EtcdCredential) -> Result<ClientFiles> {
        Ok(ClientFiles { endpoint: self.here.clone(), files: Some(put(credential, &self.dir)?) })
    }

    /// Writes the file `endpoint`, which is the last one, and gives all to their owner.
    pub fn save_address(&self) -> Result<()> {
        let path = self.dir.join(ADDRESS_FILE);
        write_private(&path, format!("{}\n", self.elsewhere).as_bytes())
            .with_context(|| format!("cannot write {}", path.display()))?;

        let Some(owner) = self.owner else { return Ok(()) };
        let files = FILES.iter().map(|name| self.dir.join(name)).filter(|file| file.exists());
        for path in files.chain([path, self.dir.clone()]) {
            owner.give(&path).with_context(|| format!("cannot change the owner of {}", path.display()))?;
        }
        Ok(())
    }

    /// Saves the address. Prints the command for this machine on stdout, and the one for a copy on stderr.
    pub fn finish(&self, saved: &ClientFiles) -> Result<()> {
        self.save_address()?;
        say!("{}", saved.etcdctl_command())?;
        let copy = ClientFiles {
            endpoint: self.elsewhere.clone(),
            files: saved.files.as_ref().map(|_| FILES.map(PathBuf::from)),
        };
        inform!("If you copy the directory elsewhere, run this inside the copy:\n  {}", copy.etcdctl_command());
        if self.addresses.public().is_none() && is_loopback(&self.elsewhere) {
            let command = self.addresses.command_to_open();
            let advice = format!("For other machines, first run `{command}`, which prints the address to use.");
            super::confirm::tell(&super::wording::with_names(&advice));
        }
        Ok(())
    }
}

/// Describes the certificate in `dir`, if it still has its key and belongs to another user or another instance.
pub fn foreign_certificate(client: &Client, id: &str, user: Option<&str>, dir: &Path) -> Result<Option<String>> {
    let [_, certificate, key] = FILES.map(|name| dir.join(name));
    let found = cetcd_text::read_pem(&certificate).ok().and_then(|pem| cetcd_pki::inspect(&pem).ok());
    let Some(found) = found.filter(|_| key.exists()) else { return Ok(None) };
    // A generated CA is named after its instance.
    let is_elsewhere =
        found.issuer.starts_with("CN=etcd-") && !found.issuer.contains(&client.instance(id)?.instance_id);
    let owner = found.common_name.as_deref().filter(|name| !name.is_empty());
    Ok((is_elsewhere || owner != user).then(|| {
        let owner = owner.map_or_else(|| "a client".to_owned(), |name| format!("the user {}", output::one_line(name)));
        let instance = if is_elsewhere { " of another instance" } else { "" };
        format!("{} has the certificate and the key of {owner}{instance}", dir.display())
    }))
}

/// Warns before another client's files are replaced, and asks a person.
fn confirm_replacing(client: &Client, id: &str, user: Option<&str>, dir: &Path) -> Result<()> {
    if let Some(foreign) = foreign_certificate(client, id, user, dir)? {
        inform!("warning: {foreign}. This command replaces them.");
        ensure!(!confirm::is_interactive(client) || confirm::agrees("Replace them? [y/N]"), "nothing was changed");
    }
    Ok(())
}

fn folder(dir: &Path) -> Result<PathBuf> {
    private_dir(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    Ok(std::fs::canonicalize(dir)?)
}

/// Writes one credential: the CA, the certificate and its key.
fn put(credential: &EtcdCredential, dir: &Path) -> Result<[PathBuf; 3]> {
    let paths = FILES.map(|name| dir.join(name));
    for (path, pem) in paths.iter().zip(pem_texts(credential)) {
        write_private(path, pem.as_bytes()).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(paths)
}
