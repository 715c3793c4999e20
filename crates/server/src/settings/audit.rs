//! Where the audit log is copied to.

use cetcd_alert::Webhook;
use secrecy::SecretString;
use serde::{Deserialize, Deserializer};

use super::load::secret;

/// Where the audit log is copied to.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Audit {
    /// A URL that each record is posted to, in their order and in lists: https, or http to this machine.
    #[serde(deserialize_with = "webhook")]
    pub url: Option<Webhook>,
    /// What it is shown to let us in, as a bearer token.
    #[serde(deserialize_with = "secret")]
    pub bearer_token: Option<SecretString>,
}

fn webhook<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Webhook>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let parse =
        || Webhook::parse(&text).map_err(|error| serde::de::Error::custom(format_args!("`audit.url`: {error}")));
    if text.is_empty() { Ok(None) } else { parse().map(Some) }
}
