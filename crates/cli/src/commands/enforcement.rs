//! The choices that the service asks for before it hands out limited access that etcd would not enforce. A person at a
//! terminal is asked, and a script must pass a flag.

use anyhow::{Context, Result};
use cetcd_api::{
    actions::{DescribeEtcdCertificatesRequest, DescribeEtcdClientsRequest, DescribeEtcdUsersRequest},
    structures::{EtcdTextSpan, EtcdUser},
    values::ClientAuth,
};
use cetcd_core::{report::condition::ConditionKind, security::users::ROOT};
use cetcd_text::command;
use secrecy::ExposeSecret;

use super::data_loss::failing_condition;
use crate::{
    change::{PriorTasks, Wait, await_tasks},
    client::{Client, Error},
    client_needs, confirm,
    declaration::Rare,
    output::{inform, one_line},
    password::{ROOT_PASSWORD_VARIABLE, Source, prompt_for_password},
};

/// The maximum number of names in one line of the list of clients.
const MAX_LISTED_NAMES: usize = 10;

/// The flags that `auth grant` and `credentials issue` share.
#[derive(Debug, clap::Args)]
pub struct Enforcement {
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
    /// How long to wait until authentication is on
    #[arg(long, default_value = "10m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    timeout: u64,
}

/// The values of those flags' parameters. It has no `Debug`, because of the password.
#[derive(Clone, Default)]
pub struct Choices {
    pub enable_auth: Option<bool>,
    pub enable_auth_later: Option<bool>,
    pub accept_bypass: Option<bool>,
    pub root_password: Option<String>,
}

/// Whether the service has refused a request, and names `parameter` as a way out.
fn asks_for(outcome: &Result<()>, parameter: &str) -> bool {
    let Some(Error::Refused { spans, .. }) = outcome.as_ref().err().and_then(|error| error.downcast_ref()) else {
        return false;
    };
    spans.iter().any(|span| span.kind == EtcdTextSpan::PARAMETER && span.value == parameter)
}

impl Enforcement {
    /// Returns choices with which the service accepts the request for the user `name`. `check` makes a dry run of it.
    pub fn choose(
        &self,
        client: &Client,
        id: &str,
        name: &str,
        check: impl Fn(Choices) -> Result<()>,
    ) -> Result<Choices> {
        let ui = client.ui();
        let is_interactive = confirm::is_interactive(client);
        let mut choices = Choices {
            enable_auth_later: self.enable_auth_later.then_some(true),
            accept_bypass: self.accept_bypass.then_some(true),
            ..Choices::default()
        };
        let mut outcome = check(choices.clone());
        let needs_auth = asks_for(&outcome, "EnableAuthLater");
        let needs_consent = is_interactive && asks_for(&outcome, "AcceptBypass");
        if !((self.enable_auth && outcome.is_ok()) || needs_auth || needs_consent) {
            return outcome.map(|()| choices);
        }

        let listed =
            client.call_all_pages(&DescribeEtcdUsersRequest { instance_id: id.into(), ..Default::default() })?;
        if !listed.auth_enabled && (self.enable_auth || needs_auth) {
            report_lockouts(client, id, name, listed.users.as_deref().unwrap_or_default())?;
            let is_agreed =
                || is_interactive && confirm::ask_yes_no_with_account(client, "Turn on authentication? [y/N]");
            if !(self.enable_auth || is_agreed()) {
                return outcome.map(|()| choices);
            }
            choices.enable_auth = Some(true);
            choices.root_password =
                self.password.read_without_prompt(ui)?.map(|given| given.expose_secret().to_owned());
        }
        if let Some(bypass) = listed.permission_bypass.as_ref().filter(|_| needs_consent) {
            let warning = format!(
                "warning: etcd {} has a known bug that lets {name} bypass its permissions. It is fixed in {}. {}",
                bypass.version, bypass.fixed_version, bypass.advice
            );
            confirm::print_wrapped(ui, &one_line(&warning));
            choices.accept_bypass = confirm::ask_yes_no_with_account(client, "Accept the risk? [y/N]").then_some(true);
        }

        outcome = check(choices.clone());
        if choices.root_password.is_none() && asks_for(&outcome, "RootPassword") {
            let typed =
                if is_interactive { prompt_for_password("Password of the etcd user root: ", || Ok(()))? } else { None };
            let typed = typed.with_context(|| {
                format!("cetcd does not know the password of root. Set {ROOT_PASSWORD_VARIABLE}, or use --password-stdin. Nothing was changed")
            })?;
            choices.root_password = Some(typed.expose_secret().to_owned());
            outcome = check(choices.clone());
        }
        outcome.map(|()| choices)
    }

    /// Sends the request, and waits until authentication is on if it was chosen. After a failure, the response is
    /// dropped, so that nobody has a certificate with full access.
    pub fn send<T>(&self, client: &Client, id: &str, choices: &Choices, call: impl FnOnce() -> Result<T>) -> Result<T> {
        if choices.enable_auth.is_none() {
            return call();
        }
        let before = PriorTasks::fetch(client, id)?;
        let response = call()?;
        await_tasks(client, id, &Wait::at_most(self.timeout), &before)?;
        warn_about_open_watches(client, id);
        if choices.root_password.is_none() {
            inform!(
                client.ui(),
                "root keeps its password, or has a random one. To choose one, run `{}`.",
                command!("auth password", id)
            );
        }
        Ok(response)
    }
}

/// Reports whom authentication could lock out.
fn report_lockouts(client: &Client, id: &str, name: &str, users: &[EtcdUser]) -> Result<()> {
    let has_certificates = client_needs::fetch_client_auth(client, id)? == ClientAuth::Certificate;
    let lockouts = if has_certificates {
        describe_lockouts(client, id, name, users)
    } else {
        format!("Authentication is off for {id}. Turning it on locks out every client without a user and a password.")
    };
    let connected = describe_connected_clients(client, id, has_certificates);
    confirm::print_wrapped(client.ui(), &format!("{lockouts}\n{connected}"));
    Ok(())
}

/// Describes the clients that authentication would refuse. A list that cannot be read is reported as unknown.
fn describe_lockouts(client: &Client, id: &str, name: &str, users: &[EtcdUser]) -> String {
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

/// Warns if a finished task that narrows access has left connections open. The change has succeeded, so a failed lookup
/// is not an error.
pub fn warn_about_open_watches(client: &Client, id: &str) {
    if let Ok(Some(open)) = failing_condition(client, id, ConditionKind::OldConnectionsClosed) {
        inform!(client.ui(), "warning: open watches remain: {}", one_line(&open.reason));
    }
}
