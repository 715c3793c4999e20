//! `cetcd login`, `whoami` and `console`: sign in to a service, show the current identity, and open the web console.

mod browser;
mod provider;

use std::{
    io::{self, IsTerminal},
    path::PathBuf,
};

use anyhow::{Context as _, Result, ensure};
use cetcd_api::actions::{CreateSignInCodeRequest, DescribeEtcdQuotaRequest, GetCallerIdentityRequest};
use console::Term;
use serde_json::json;

use crate::{
    Global, address, caller,
    client::{Client, DEFAULT_REGION, Error},
    context::{self, Context, non_empty_env_var},
    declaration::{Common, Examples, Works},
    output::{Format, Ui, cells, inform, say, target::Reach},
};

/// Sign in to a server and make it the default for later commands
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Without --browser or --token-file, a key pair is read from TENCENTCLOUD_SECRET_ID and TENCENTCLOUD_SECRET_KEY, or from a prompt."
)]
#[command(add = Common(2), add = Works(Reach::Contexts))]
#[command(add = Examples(&[
    ("Sign in with a key pair", "login https://cetcd.example.com:8379"),
    ("Sign in through your identity provider", "login https://cetcd.example.com:8379 --browser"),
]))]
pub struct Login {
    /// URL of the API. Without a scheme, HTTPS is used except on loopback [default: the URL that commands use now]
    url: Option<String>,
    /// Name of the context to save [default: the host and port of the URL]
    #[arg(long)]
    name: Option<String>,
    /// Use single sign-on. The browser may be on another machine, so this also works over SSH
    #[arg(long, conflicts_with_all = ["token_file", "role", "provider"])]
    browser: bool,
    /// Only print the link for --browser
    #[arg(long, requires = "browser", conflicts_with = "token_file")]
    no_open: bool,
    /// File with a token (JWT) from an identity provider, or `-` for standard input
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Name or ARN of the role to assume with the token [default: the only role that trusts it]
    #[arg(long, requires = "token_file")]
    role: Option<String>,
    /// Name of the token's provider in the server's settings [default: found by the token's issuer]
    #[arg(long, value_name = "NAME", requires = "token_file")]
    provider: Option<String>,
}

/// Show the server, account and user that commands use
#[derive(Debug, clap::Args)]
pub struct Whoami {}

/// Open the web console with a link that signs you in
#[derive(Debug, clap::Args)]
#[command(add = Common(6))]
#[command(add = Examples(&[("Print the link instead of opening a browser", "console --no-open")]))]
pub struct Console {
    /// Only print the link
    #[arg(long)]
    no_open: bool,
}

/// Gets credentials, tests them against a server, and saves both as the default context.
pub fn login(global: &Global, login: &Login) -> Result<()> {
    let ui = &global.ui;
    ensure!(!global.dry_run, "`--dry-run` applies only to changes made through the API");
    let endpoint = login.url.as_deref().map_or_else(|| context::endpoint(global), |url| Ok(with_scheme(url)))?;
    let mut name = endpoint.split('/').nth(2).unwrap_or(&endpoint).to_owned();
    let mut context = Context { endpoint: endpoint.clone(), region: DEFAULT_REGION.to_owned(), ..Context::default() };

    // Temporary credentials are renewed often, so a renewal reuses the selected context's settings.
    let is_renewal = login.url.is_none() && (login.browser || login.token_file.is_some());
    if is_renewal && let Some((selected, saved)) = context::selected(global)? {
        context.region = saved.region;
        context.ca_file = saved.ca_file;
        // Replace the context only if it is temporary, because a long-term key pair may have no other copy.
        if saved.token.is_some() {
            name = selected;
        }
    }
    let name = login.name.as_deref().unwrap_or(&name);
    context.region = global.region.clone().unwrap_or(context.region);
    context.ca_file = global.ca_file.as_ref().map(std::path::absolute).transpose()?.or(context.ca_file);

    let mut context = with_credentials(global, login, name, context)?;
    let client = Client::from_context(&context, global)?;
    let identity = client.call(&GetCallerIdentityRequest {})?;
    check_region(&client)?;
    context.caller = Some(caller::describe(&identity));
    context::save_as_default(name, context)?;

    let account = &identity.account_id;
    let region = client.chosen_region().map_or_default(|region| format!(", region {region}"));
    inform!(ui, "Signed in to {endpoint} (account {account}{region}). The default context is {name}.");
    if let Some(expiration) = &identity.expiration {
        let expiration = ui.format_time(expiration);
        inform!(ui, "You are {}. The session expires at {expiration}.", caller::name(&identity));
    }
    if global.selects_service() {
        inform!(
            ui,
            "CETCD_ENDPOINT and CETCD_DATA_DIR override the default context. Unset them, or pass --context {name}."
        );
    }
    ui.set_outcome(json!({ "Name": name, "Endpoint": endpoint, "Region": client.region() }));
    Ok(())
}

/// Adds credentials to a context that has none.
fn with_credentials(global: &Global, login: &Login, name: &str, context: Context) -> Result<Context> {
    let ui = &global.ui;
    if !login.browser && login.token_file.is_none() {
        let (secret_id, secret_key, token) =
            match non_empty_env_var("TENCENTCLOUD_SECRET_ID").zip(non_empty_env_var("TENCENTCLOUD_SECRET_KEY")) {
                Some((id, key)) => (id, key, non_empty_env_var("TENCENTCLOUD_TOKEN")),
                None => prompt_for_key_pair(ui, &context.endpoint).map(|(id, key)| (id, key, None))?,
            };
        return Ok(Context { secret_id, secret_key, token, ..context });
    }

    context::require_no_long_term_key(name)?;
    let unsigned = Client::from_context(&context, global)?;
    let given = match &login.token_file {
        Some(file) => {
            provider::sign_in_with_token(unsigned.api(), file, login.provider.as_deref(), login.role.as_deref())
        }
        None => provider::sign_in_with_browser(ui, unsigned.api(), !login.no_open),
    }?;
    Ok(Context {
        secret_id: given.tmp_secret_id,
        secret_key: given.tmp_secret_key,
        token: Some(given.token),
        ..context
    })
}

/// Adds a missing scheme. The default is HTTPS except on loopback, the only place where a server accepts plain HTTP.
fn with_scheme(url: &str) -> String {
    let url = url.trim().trim_end_matches('/');
    match (url.contains("://"), address::is_loopback(&format!("http://{url}"))) {
        (true, _) => url.to_owned(),
        (false, true) => format!("http://{url}"),
        (false, false) => format!("https://{url}"),
    }
}

/// Asks for a key pair. The secret key is not echoed.
fn prompt_for_key_pair(ui: &Ui, endpoint: &str) -> Result<(String, String)> {
    let terminal = Term::stderr();
    ensure!(
        io::stdin().is_terminal() && terminal.is_term(),
        "no key pair was given. Set TENCENTCLOUD_SECRET_ID and TENCENTCLOUD_SECRET_KEY, or run the command in a terminal. For single sign-on, add --browser"
    );
    inform!(ui, "Enter a key pair for {endpoint}. The first one is in credentials.env in the server's data directory.");
    inform!(ui, "For single sign-on, run this command with --browser instead.");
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
pub fn whoami(global: &Global, _: &Whoami) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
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
    let region = if ui.is_terminal() { client.chosen_region().unwrap_or_default() } else { client.region() };
    let row = [client.endpoint(), region, &account, &user, &name, kind, client.secret_id()];
    if let Some(expiration) =
        identity.expiration.as_ref().filter(|_| identity.login.is_some() && ui.format == Format::Table)
    {
        let expiration = ui.format_time(expiration);
        inform!(ui, "You are {}. The session expires at {expiration}.", caller::name(&identity));
    }
    let headings = ["endpoint", "region", "account", "user", "user name", "type", "secret id"];
    ui.print(&data, &headings, vec![row.map(str::to_owned).into()])
}

/// Returns a link that signs the caller in. The code is in the fragment, which browsers send to no server or proxy.
fn sign_in_link(global: &Global, url: &str) -> Result<String> {
    let client = Client::open(global)?;
    let reply = client.api().call(&CreateSignInCodeRequest {})?;
    Ok(format!("{url}#sign-in={}&region={}", reply.sign_in_code, client.region()))
}

/// Prints a link to the console, and opens it if a person is at a desktop.
pub fn console(global: &Global, console: &Console) -> Result<()> {
    let ui = &global.ui;
    let url = browser::console_url(&context::endpoint(global)?);
    let link = sign_in_link(global, &url);
    if let Err(error) = &link {
        inform!(ui, "Cannot create a sign-in link: {error:#}");
    }
    let link = link.ok();
    if ui.format != Format::Table {
        return ui.print_data(&json!({ "Url": url, "SignInUrl": link }));
    }
    let url = link.as_ref().unwrap_or(&url);
    say!(ui, "{url}")?;
    if link.is_some() {
        inform!(ui, "This link signs you in. It works once and expires in a minute.");
    } else {
        inform!(
            ui,
            "Sign in with a key pair or single sign-on. The first key pair is in credentials.env in the server's data directory."
        );
    }
    if !console.no_open {
        browser::open(ui, url);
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
