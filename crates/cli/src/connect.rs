//! Builds the client of a command from the global options.

use anyhow::{Context, Result};
use cetcd_api::actions::GetCallerIdentityRequest;
use cetcd_client::Key;
use secrecy::SecretString;

use super::{
    Global,
    client::{Client, RequestHooks},
    confirm, context, names, selection,
};

impl Client {
    /// A client of the service that the global options select.
    pub fn open(global: &Global) -> Result<Self> {
        let context = context::Context::resolve(global)?;
        selection::add_variables(global, &context);
        Self::from_context(&context, global)
    }

    /// A client of the service of `context`.
    pub fn from_context(context: &context::Context, global: &Global) -> Result<Self> {
        let key = Key {
            secret_id: context.secret_id.clone(),
            secret_key: context.secret_key.as_str().into(),
            token: context.token.as_deref().map(SecretString::from),
        };
        let open = |ca: Option<&[u8]>| cetcd_client::Client::new(&context.endpoint, ca, key, &context.region);
        let mut api = if let Some(path) = &context.ca_file {
            let pem = cetcd_text::read_pem(path)?;
            open(Some(pem.as_bytes())).with_context(|| format!("cannot use {} as --ca-file", path.display()))?
        } else {
            open(None)?
        };
        api.language.clone_from(&global.language);
        api.dry_run = global.dry_run;
        Ok(Self::new(
            api,
            global.ui.clone(),
            global.yes,
            RequestHooks { resolve: names::resolve, confirm: confirm::prompt_if_needed },
        ))
    }
}

/// Checks that the service of `context` accepts its key pair.
pub fn test_credentials(context: &context::Context, global: &Global) -> Result<()> {
    Client::from_context(context, global)?.call(&GetCallerIdentityRequest {}).map(drop)
}
