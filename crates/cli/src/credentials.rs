//! `cetcd credentials`: how to be let in, and replacing that.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use cetcd_host::files::{private_dir, write_private};
use serde_json::{Value, json};

use super::{
    change::{Wait, change},
    client::Client,
    output::{self, Format, inform, print, print_data, say, text},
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
    /// Write ca.crt, client.crt and client.key to this directory, with mode 0600
    #[arg(long, value_name = "DIR")]
    write: Option<PathBuf>,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Replace the CA and all its certificates, one member at a time. The old credentials stay valid during an overlap
    /// period
    Rotate(Rotate),
    /// Issue a client certificate for an application. The private key is available only this once
    Issue(Issue),
    /// Revoke a client certificate. All clients are disconnected and must reconnect
    Revoke {
        /// Name or ID of the instance
        id: String,
        /// Serial number of the certificate, as shown by `cetcd credentials list`
        #[arg(value_name = "SERIAL")]
        serial: String,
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
    /// Validity in days
    #[arg(long, default_value_t = 365)]
    days: u64,
    /// Write ca.crt, client.crt and client.key to this directory, with mode 0600
    #[arg(long, value_name = "DIR")]
    write: Option<PathBuf>,
}

/// Replaces an instance's credentials.
#[derive(Debug, clap::Args)]
struct Rotate {
    /// Name or ID of the instance
    id: String,
    /// How long the old credentials stay valid [default: the server's setting, normally one day]
    #[arg(long, value_name = "SECONDS", conflicts_with = "end_overlap")]
    overlap: Option<u64>,
    /// End the overlap period of the last rotation now, instead of starting a new rotation
    #[arg(long)]
    end_overlap: bool,
    #[command(flatten)]
    wait: Wait,
}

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
}

/// Prints the credentials, or writes them and prints the line to paste.
pub fn run(client: &Client, show: &Credentials, format: Format) -> Result<()> {
    match &show.command {
        Some(Command::Rotate(rotate)) => return self::rotate(client, rotate),
        Some(Command::Issue(issue)) => return self::issue(client, issue, format),
        Some(Command::Revoke { id, serial }) => return revoke(client, id, serial, format),
        Some(Command::List { id }) => return list(client, id, format),
        None => {}
    }
    let id = show.id.as_deref().unwrap_or_default();
    let Some(dir) = &show.write else {
        let answer = client.call("DescribeEtcdCredentials", &json!({ "InstanceId": id }))?;
        if format == Format::Table {
            return answer["Credentials"].as_array().into_iter().flatten().try_for_each(print_texts);
        }
        return print_data(format, &answer["Credentials"]);
    };
    let files = write(client, id, dir, false)?;
    if let Some(info) =
        files.files.as_ref().and_then(|[_, cert, _]| cetcd_pki::first_to_expire(&std::fs::read(cert).ok()?))
    {
        inform!("The client certificate expires at {:.0}. Run this command again before then.", info.not_after);
    }
    say!("etcdctl {}", files.etcdctl_flags().join(" "))?;
    Ok(())
}

/// The three PEM texts.
fn print_texts(credential: &Value) -> Result<()> {
    ["CACert", "Cert", "Key"].iter().try_for_each(|field| output::write(format_args!("{}", text(&credential[field]))))
}

fn issue(client: &Client, issue: &Issue, format: Format) -> Result<()> {
    let mut parameters = json!({ "InstanceId": issue.id, "Days": issue.days });
    if let Some(user) = &issue.user {
        parameters["CommonName"] = json!(user);
    }
    // The key is given out once: whatever may fail comes before.
    let place =
        issue.write.as_deref().map(|dir| anyhow::Ok((endpoint(client, &issue.id)?, folder(dir)?))).transpose()?;
    let answer = client.call("IssueEtcdCertificate", &parameters)?;
    let credential = &answer["Credential"];
    inform!("The client certificate expires at {}. Issue a new one before then.", text(&answer["ExpiresAt"]));
    match place {
        Some((endpoint, dir)) => {
            let files = ClientFiles { endpoint, files: Some(put(credential, &dir)?) };
            say!("etcdctl {}", files.etcdctl_flags().join(" "))
        }
        None if format == Format::Table => print_texts(credential),
        None => print_data(format, &answer),
    }
}

fn revoke(client: &Client, id: &str, serial: &str, format: Format) -> Result<()> {
    let answer = client.call("RevokeEtcdCertificate", &json!({ "InstanceId": id, "SerialNumber": serial }))?;
    if format != Format::Table {
        return print_data(format, &answer);
    }
    if text(&answer["State"]) != "revoked" {
        return say!(
            "Some members of {id} still accept the certificate. Run `cetcd credentials list {id}` to see when \
             {serial} is revoked."
        );
    }
    say!("{serial} is revoked. Existing connections will be closed by {}.", text(&answer["ConnectionsEndBy"]))?;
    inform!("Direct connections to a member, which bypass the endpoint, stay open until that member restarts.");
    Ok(())
}

fn list(client: &Client, id: &str, format: Format) -> Result<()> {
    let answer = client.call("DescribeEtcdCertificates", &json!({ "InstanceId": id }))?;
    let all = &answer["Certificates"];
    let fields = ["SerialNumber", "CommonName", "IssuedAt", "ExpiresAt", "State"];
    let row = |one: &Value| fields.map(|field| text(&one[field])).to_vec();
    let rows = all.as_array().into_iter().flatten().map(row).collect();
    print(format, all, &["serial number", "user", "issued", "ends", "state"], rows)
}

fn rotate(client: &Client, rotate: &Rotate) -> Result<()> {
    let mut parameters = json!({ "InstanceId": rotate.id, "EndOverlap": rotate.end_overlap });
    if let Some(seconds) = rotate.overlap {
        parameters["OverlapSeconds"] = json!(seconds);
    }
    change(client, "RotateEtcdCredentials", &rotate.id, &parameters, &rotate.wait)?;
    if !rotate.end_overlap && rotate.overlap != Some(0) {
        inform!(
            "Give the new credentials to your clients, and restart any client that reads them only at startup. The \
             old credentials work until the overlap period ends."
        );
    }
    Ok(())
}

/// Writes the credentials of `id` into `dir`. `temporary` files do not count as a download for the expiry warning.
pub fn write(client: &Client, id: &str, dir: &Path, temporary: bool) -> Result<ClientFiles> {
    let endpoint = endpoint(client, id)?;
    let parameters =
        if temporary { json!({ "InstanceId": id, "Temporary": true }) } else { json!({ "InstanceId": id }) };
    let answer = client.call("DescribeEtcdCredentials", &parameters)?;
    let Some(credential) = answer["Credentials"].get(0) else {
        return Ok(ClientFiles { endpoint, files: None });
    };
    Ok(ClientFiles { endpoint, files: Some(put(credential, &folder(dir)?)?) })
}

fn endpoint(client: &Client, id: &str) -> Result<String> {
    let endpoint = text(&client.instance(id)?["Endpoint"]);
    if endpoint.is_empty() {
        bail!("{id} has no endpoint yet. Check its status with `cetcd get {id}`");
    }
    Ok(endpoint)
}

fn folder(dir: &Path) -> Result<PathBuf> {
    private_dir(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    Ok(std::fs::canonicalize(dir)?)
}

/// Writes one credential: the CA, the certificate and its key.
fn put(credential: &Value, dir: &Path) -> Result<[PathBuf; 3]> {
    let files = [("CACert", "ca.crt"), ("Cert", "client.crt"), ("Key", "client.key")];
    for (field, name) in files {
        let path = dir.join(name);
        write_private(&path, text(&credential[field]).as_bytes())
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(files.map(|(_, name)| dir.join(name)))
}
