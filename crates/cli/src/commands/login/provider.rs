//! Gets temporary credentials through an identity provider: in a browser, or with a token file.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Result, bail, ensure};
use cetcd_api::{
    Code,
    actions::{
        AssumeRoleWithWebIdentityRequest, CreateDeviceSignInRequest, ListWebIdentityRolesRequest,
        RedeemDeviceSignInRequest,
    },
    structures::{Credentials, WebIdentityRole},
};
use cetcd_client::{Client, Error};
use cetcd_text::limits;

use super::browser;
use crate::output::{Ui, inform, one_line};

/// Shows a link and a code, and waits until a person approves the code in the console.
pub fn sign_in_with_browser(ui: &Ui, api: &Client, may_open: bool) -> Result<Credentials> {
    let started = api.call(&CreateDeviceSignInRequest {})?;
    let code = &started.user_code;
    let link = format!("{}device?code={code}", browser::console_url(api.endpoint()));
    inform!(ui, "Open this link in a browser on any machine, and check that it shows the code {code}:\n\n  {link}\n");
    inform!(ui, "Waiting for your approval. The code expires in {} minutes.", started.expires_in / 60);
    if may_open {
        browser::open(ui, &link);
    }

    let request = RedeemDeviceSignInRequest { device_code: started.device_code.clone() };
    let deadline = Instant::now() + Duration::from_secs(started.expires_in.min(3600));
    let mut interval = Duration::from_secs(started.interval.clamp(1, 60));
    while Instant::now() < deadline {
        std::thread::park_timeout(interval);
        match api.call(&request).map(|reply| reply.credentials.clone()) {
            Ok(Some(credentials)) => return Ok(credentials),
            Ok(None) => {}
            Err(error) if is_transient(&error) => {
                interval += Duration::from_secs(5);
                inform!(ui, "warning: retrying in {} seconds: {error}", interval.as_secs());
            }
            Err(error) => return Err(error.into()),
        }
    }
    bail!("the code expired before it was approved. Run the command again")
}

fn is_transient(error: &Error) -> bool {
    match error {
        Error::Refused { code, .. } => code.starts_with(Code::RequestLimitExceeded.as_str()),
        other => other.is_unanswered(),
    }
}

/// Exchanges the token in `file` for the credentials of `role`, or of the only role that trusts it.
pub fn sign_in_with_token(
    api: &Client,
    file: &Path,
    provider: Option<&str>,
    role: Option<&str>,
) -> Result<Credentials> {
    let token = read_token(file)?;
    let offer = api.call(&ListWebIdentityRolesRequest {
        provider_id: provider.map(str::to_owned),
        web_identity_token: token.clone(),
    })?;
    ensure!(
        !offer.roles.is_empty(),
        "no role trusts {} of the provider {}. An administrator can find the token's claims in the server's log",
        one_line(offer.login_name.as_deref().unwrap_or(&offer.subject)),
        offer.provider_id
    );

    let assumed = api.call(&AssumeRoleWithWebIdentityRequest {
        provider_id: offer.provider_id.clone(),
        web_identity_token: token,
        role_arn: choose_role(&offer.roles, role)?,
        role_session_name: "cli".to_owned(),
        duration_seconds: None,
    })?;
    Ok(assumed.credentials.clone())
}

/// Checks the form first, so that another secret in a wrong file is not sent to the server.
fn read_token(file: &Path) -> Result<String> {
    let text = if file.as_os_str() == "-" {
        cetcd_text::read_from(std::io::stdin(), "standard input", limits::TOKEN)?
    } else {
        cetcd_text::read(file, limits::TOKEN)?
    };

    let token = cetcd_text::trim(&text);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    ensure!(
        token.split('.').count() == 3 && token.bytes().all(is_allowed),
        "--token-file {} must contain only a JWT: three base64url parts on one line, joined by dots",
        file.display()
    );
    Ok(token.to_owned())
}

/// Returns the ARN of the role to assume.
fn choose_role(roles: &[WebIdentityRole], wanted: Option<&str>) -> Result<String> {
    if let Some(arn) = wanted.filter(|wanted| wanted.starts_with("qcs::")) {
        return Ok(arn.to_owned());
    }

    let mut matching = roles.iter().filter(|role| wanted.is_none_or(|name| role.role_name == name));
    let problem = match (matching.next(), matching.next()) {
        (Some(only), None) => return Ok(only.role_arn.clone()),
        (Some(_), Some(_)) => "several roles trust this token".to_owned(),
        (None, _) => format!("no role named {} trusts this token", wanted.unwrap_or_default()),
    };
    let arns: Vec<String> = roles.iter().map(|role| one_line(&role.role_arn)).collect();
    bail!("{problem}. Choose one with --role:\n  {}", arns.join("\n  "))
}
