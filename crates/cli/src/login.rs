//! `cetcd login`, `whoami` and `console`.

use std::{
    io::{self, IsTerminal},
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use cetcd_api::actions::{CreateSignInCodeRequest, DescribeEtcdQuotaRequest, GetCallerIdentityRequest};
use console::Term;
use serde_json::json;

use super::{
    Global, address,
    client::{Client, DEFAULT_REGION, Error},
    context::{self, Context, variable},
    output::{Format, cells, inform, print, print_data, say, set_outcome},
};

/// Signs in to a server.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The key pair is read from TENCENTCLOUD_SECRET_ID and TENCENTCLOUD_SECRET_KEY, or from a prompt."
)]
pub struct Login {
    /// URL of the API. Without a scheme, HTTPS is used except on loopback [default: the URL that commands use now]
    url: Option<String>,
    /// Name of the context to save [default: the host and port of the URL]
    #[arg(long)]
    name: Option<String>,
}

/// Opens the web console.
#[derive(Debug, clap::Args)]
pub struct Console {
    /// Only print the link
    #[arg(long)]
    no_open: bool,
}

/// Tests a key pair against a server, and saves both as the default context.
pub fn login(global: &Global, login: &Login) -> Result<()> {
    ensure!(!global.dry_run, "`--dry-run` applies only to changes made through the API");
    let endpoint = login.url.as_deref().map_or_else(|| context::endpoint(global), |url| Ok(with_scheme(url)))?;
    let (secret_id, secret_key, token) =
        match variable("TENCENTCLOUD_SECRET_ID").zip(variable("TENCENTCLOUD_SECRET_KEY")) {
            Some((id, key)) => (id, key, variable("TENCENTCLOUD_TOKEN")),
            None => prompt(&endpoint).map(|(id, key)| (id, key, None))?,
        };
    let context = Context {
        endpoint: endpoint.clone(),
        region: global.region.clone().unwrap_or_else(|| DEFAULT_REGION.to_owned()),
        ca_file: global.ca_file.as_ref().map(std::path::absolute).transpose()?,
        secret_id,
        secret_key,
        token,
    };
    let client = Client::of(&context, global)?;
    let account = client.call(&GetCallerIdentityRequest {})?.account_id.clone();
    check_region(&client)?;
    let name = login.name.as_deref().unwrap_or_else(|| endpoint.split('/').nth(2).unwrap_or(&endpoint));
    context::save_as_default(name, context)?;
    let region = client.chosen_region().map(|region| format!(", region {region}")).unwrap_or_default();
    inform!("Signed in to {endpoint} (account {account}{region}). The default context is {name}.");
    if global.names_a_service() {
        inform!(
            "CETCD_ENDPOINT and CETCD_DATA_DIR override the default context. Unset them, or pass --context {name}."
        );
    }
    set_outcome(json!({ "Name": name, "Endpoint": endpoint, "Region": client.region() }));
    Ok(())
}

/// A server accepts plain HTTP only on loopback.
fn with_scheme(url: &str) -> String {
    let url = url.trim().trim_end_matches('/');
    match (url.contains("://"), address::is_loopback(url)) {
        (true, _) => url.to_owned(),
        (false, true) => format!("http://{url}"),
        (false, false) => format!("https://{url}"),
    }
}

/// Asks for a key pair. The secret key is not echoed.
fn prompt(endpoint: &str) -> Result<(String, String)> {
    let terminal = Term::stderr();
    ensure!(
        io::stdin().is_terminal() && terminal.is_term(),
        "no key pair was given. Set TENCENTCLOUD_SECRET_ID and TENCENTCLOUD_SECRET_KEY, or run the command in a terminal"
    );
    inform!("Enter a key pair for {endpoint}. The first one is in credentials.env in the server's data directory.");
    terminal.write_str("SecretId: ")?;
    let mut id = String::new();
    io::stdin().read_line(&mut id).context("cannot read the SecretId from the terminal")?;
    terminal.write_str("SecretKey: ")?;
    let key = terminal.read_secure_line().context("cannot read the SecretKey from the terminal")?;
    let (id, key) = (id.trim(), key.trim());
    ensure!(!id.is_empty() && !key.is_empty(), "both a SecretId and a SecretKey are required. Nothing was saved");
    Ok((id.to_owned(), key.to_owned()))
}

/// GetCallerIdentity ignores the region, so a wrong one would only fail the next command. The server checks the region
/// before the caller's policies, which may well deny this request.
fn check_region(client: &Client) -> Result<()> {
    match client.call(&DescribeEtcdQuotaRequest {}) {
        Err(error) if matches!(error.downcast_ref(), Some(Error::Refused { code, .. }) if code == "UnsupportedRegion") => {
            Err(error.context(format!("the server has no region {}. Choose one with --region", client.region())))
        }
        _ => Ok(()),
    }
}

/// Prints the server and the identity that commands use.
pub fn whoami(client: &Client, format: Format) -> Result<()> {
    let identity = client.call(&GetCallerIdentityRequest {})?;
    let mut data = identity.json().clone();
    data["Endpoint"] = client.endpoint().into();
    data["Region"] = client.region().into();
    data["SecretId"] = client.secret_id().into();
    let [account, user, name, kind] = cells!(identity; account_id, user_id, user_name, kind);
    let kind = match kind.as_str() {
        "CAMRole" => "role",
        _ if user.contains(':') => "temporary",
        _ if user == account => "root",
        _ => "sub-user",
    };
    let row = [client.endpoint(), client.region(), &account, &user, &name, kind, client.secret_id()];
    let headings = ["endpoint", "region", "account", "user", "user name", "type", "secret id"];
    print(format, &data, &headings, vec![row.map(str::to_owned).into()])
}

/// Returns a link that signs the caller in. The code is in the fragment, which browsers send to no server or proxy.
fn sign_in_link(global: &Global, url: &str) -> Result<String> {
    let client = Client::open(global)?;
    let reply = client.api().call(&CreateSignInCodeRequest {})?;
    Ok(format!("{url}#sign-in={}&region={}", reply.sign_in_code, client.region()))
}

/// Prints a link to the console, and opens it if a person is at a desktop.
pub fn console(global: &Global, console: &Console) -> Result<()> {
    // A server that listens on all addresses records the wildcard, which browsers refuse.
    let url = context::endpoint(global)?.replace("//0.0.0.0:", "//localhost:").replace("//[::]:", "//localhost:") + "/";
    let link = sign_in_link(global, &url);
    if let Err(error) = &link {
        inform!("Cannot create a sign-in link: {error:#}");
    }
    let link = link.ok();
    if global.output != Format::Table {
        return print_data(global.output, &json!({ "Url": url, "SignInUrl": link }));
    }
    let url = link.as_ref().unwrap_or(&url);
    say!("{url}")?;
    if link.is_some() {
        inform!("This link signs you in. It works once and expires in a minute.");
    } else {
        inform!("Sign in with a key pair. The first one is in credentials.env in the server's data directory.");
    }
    let is_mac = cfg!(target_os = "macos");
    let has_desktop = is_mac || variable("DISPLAY").or_else(|| variable("WAYLAND_DISPLAY")).is_some();
    // Under sudo, the browser would run as root.
    if !console.no_open && has_desktop && io::stdout().is_terminal() && !rustix::process::geteuid().is_root() {
        let opener = if is_mac { "open" } else { "xdg-open" };
        // The opener may run for as long as the browser does, so it is not waited for.
        let started =
            Command::new(opener).arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        if let Err(error) = started {
            inform!("Cannot run {opener}: {error}. Open the URL in a browser.");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_without_a_scheme_is_https_except_on_loopback() {
        let urls = ["a.example:8379", "localhost:8379/", "[::1]:8379", "http://a.example"].map(with_scheme);
        assert_eq!(urls, ["https://a.example:8379", "http://localhost:8379", "http://[::1]:8379", "http://a.example"]);
    }
}
