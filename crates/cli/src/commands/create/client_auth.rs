//! The flags of `cetcd create` that say how clients authenticate.

use std::path::Path;

use anyhow::{Result, ensure};
use cetcd_api::{
    Code,
    actions::{CreateEtcdInstance, DescribeEtcdKeysRequest},
    values::ClientAuth,
};
use cetcd_client::Document;
use cetcd_core::Entropy;
use cetcd_server::system::SystemEntropy;
use cetcd_text::command;
use secrecy::{ExposeSecret, SecretString};
use serde_json::{Map, Value, json};

use crate::{
    address::Addresses,
    client::{Client, Error},
    client_needs::{self, Connection},
    commands::{auth, credentials},
    output::{Ui, inform},
    password,
};

/// 32 letters and digits are about 190 bits, and need no quoting anywhere.
const PASSWORD_LENGTH: usize = 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Choice {
    /// A client certificate
    Certificate,
    /// A user name and a password
    Password,
    /// Nothing: every client that can connect has full access
    None,
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct Flags {
    /// What clients need to connect. Whether they need a certificate cannot be changed later, but a password can be added
    /// with `cetcd auth enable` [default: certificate]
    #[arg(long, value_enum, value_name = "KIND")]
    client_auth: Option<Choice>,
    /// Serve plain HTTP. Data and passwords then cross the network unencrypted. This cannot be changed later
    #[arg(long, requires = "client_auth")]
    no_tls: bool,
    /// With --client-auth password: read root's password from standard input [default: CETCD_ROOT_PASSWORD, or else a
    /// generated one, which is printed]
    #[arg(long, requires = "client_auth")]
    password_stdin: bool,
}

/// The last lines of `create`.
pub(super) fn connection_instructions(ui: &Ui, id: &str, auth: ClientAuth, addresses: &Addresses) -> String {
    let endpoint = addresses.public().or(addresses.reachable());
    let Some((endpoint, sentence)) = endpoint.zip(client_needs::auth_explanation(auth)) else {
        return addresses.creation_summary(ui);
    };

    let files = endpoint.starts_with("https:").then(|| credentials::TLS_FILES.map(|name| Path::new("tls").join(name)));
    let mut lines = vec![addresses.summary(), sentence.to_owned()];
    if files.is_some() {
        lines.push(format!(
            "Clients need the CA certificate: {}",
            ui.command(command!("credentials", id; "--write" = "tls"))
        ));
    }
    let connection = Connection { auth, endpoint: endpoint.to_owned(), files, login: None };
    lines.push(format!("Next: {} put hello world", connection.etcdctl_command()));
    lines.join("\n")
}

impl Flags {
    /// Adds the choice to a request. Returns root's password if it was generated.
    pub fn apply(&self, ui: &Ui, parameters: &mut Document<CreateEtcdInstance>) -> Result<Option<SecretString>> {
        let Some(choice) = self.client_auth else { return Ok(None) };
        ensure!(
            !self.no_tls || choice != Choice::Certificate,
            "client certificates need TLS. Use --no-tls with --client-auth password or none"
        );
        ensure!(!self.password_stdin || choice == Choice::Password, "--password-stdin needs --client-auth password");

        let on_wire = match choice {
            Choice::Certificate => ClientAuth::Certificate,
            Choice::Password => ClientAuth::Password,
            Choice::None => ClientAuth::None,
        };
        parameters.set(|f| f.client_auth, on_wire.as_str());
        if choice != Choice::Password {
            return Ok(None);
        }

        let given = if self.password_stdin {
            Some(password::new_from_stdin(ui)?)
        } else {
            password::new_from_variable(auth::ROOT_PASSWORD_VARIABLE)?.map(SecretString::from)
        };
        let is_generated = given.is_none();
        let password = given.unwrap_or_else(|| SystemEntropy.alphanumeric(PASSWORD_LENGTH).into());
        parameters.set(|f| f.root_password, password.expose_secret());
        Ok(is_generated.then_some(password))
    }

    /// Adds `--no-tls` to the complete parameters, whose `AdvancedSettings` may come from `--json`.
    pub fn apply_transport(&self, parameters: &mut Map<String, Value>) -> Result<()> {
        if !self.no_tls {
            return Ok(());
        }

        let conflict = "--json and --no-tls give `AdvancedSettings` different values. Remove one of them";
        let mut settings = parameters;
        for name in ["AdvancedSettings", "SecuritySettings"] {
            let inner = settings.entry(name).or_insert_with(|| json!({})).as_object_mut();
            settings = inner.ok_or_else(|| anyhow::anyhow!(conflict))?;
        }
        ensure!(settings.insert("Https".to_owned(), false.into()) != Some(true.into()), conflict);
        Ok(())
    }

    /// Warns if the caller cannot use keys, history and undo on an instance that needs a password, and names the
    /// setting.
    pub fn warn_if_key_access_denied(&self, client: &Client, id: &str) {
        if self.client_auth != Some(Choice::Password) {
            return;
        }

        let request = DescribeEtcdKeysRequest { instance_id: id.into(), limit: Some(1), ..Default::default() };
        let Err(error) = client.call(&request) else { return };
        if matches!(error.downcast_ref(), Some(Error::Refused { code, .. }) if code == Code::UnauthorizedOperation.as_str())
        {
            inform!(
                client.ui(),
                "warning: you cannot use history, undo or the key browser for {id}. The server's operator can allow that with \
                 `console.keys = \"write\"`."
            );
        }
    }
}
