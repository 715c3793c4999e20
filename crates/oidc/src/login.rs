//! Logins of people: where a browser goes, and what its code is exchanged for (authorization code with PKCE).

use std::sync::PoisonError;

use base64::{Engine, prelude::BASE64_STANDARD};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::SecretString;
use serde::Deserialize;

use crate::{AGAIN, Discovered, Error, KEPT, Providers, Question};

/// What this service is to a provider by which people sign in.
#[derive(Debug, Clone)]
pub struct Client {
    /// Its ID there.
    pub id: String,
    /// Its secret, where the provider gave it one.
    pub secret: Option<SecretString>,
}

/// What a browser came back with.
#[derive(Debug, Clone, Copy)]
pub struct Code<'a> {
    /// The provider's code for the login. It is good once.
    pub code: &'a str,
    /// The secret of which the browser had shown the hash before.
    pub verifier: &'a str,
    /// Where the provider had sent the browser.
    pub redirect_uri: &'a str,
}

/// Where a provider's logins are, and when that was read. A failure is kept, too: anybody can ask.
pub(crate) struct Known {
    since: Timestamp,
    found: Result<Door, Error>,
}

#[derive(Clone)]
struct Door {
    authorization: String,
    token: String,
}

/// Credentials as HTTP has them. Each half is encoded before, so that the colon between them is the only one.
pub(crate) fn basic(id: &str, secret: &str) -> String {
    let [id, secret] = [id, secret].map(|half| utf8_percent_encode(half, NON_ALPHANUMERIC).to_string());
    format!("Basic {}", BASE64_STANDARD.encode(format!("{id}:{secret}")))
}

/// Encodes fields as `application/x-www-form-urlencoded`.
pub(crate) fn encode_form(fields: &[(&str, &str)]) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    let encode = |(name, value): &(&str, &str)| {
        format!("{}={}", utf8_percent_encode(name, ESCAPED), utf8_percent_encode(value, ESCAPED))
    };
    fields.iter().map(encode).collect::<Vec<_>>().join("&")
}

impl Providers {
    /// The same, with what this service is to those by which people sign in.
    #[must_use]
    pub fn with_clients(self, clients: impl IntoIterator<Item = (String, Client)>) -> Self {
        Self { clients: clients.into_iter().collect(), ..self }
    }

    /// Where a browser is to go for a login. Blocks while that is not known.
    ///
    /// # Errors
    /// [`Error::Unreachable`] where the provider cannot be asked, or has no logins for people.
    pub fn authorization_endpoint(&self, provider: &str, now: Timestamp) -> Result<String, Error> {
        Ok(self.door(provider, now)?.authorization)
    }

    /// The provider's token for a login, which [`verify`](Self::verify) takes. Blocks.
    ///
    /// # Errors
    /// [`Error::Refused`] where the code is not good (any more).
    pub fn redeem(&self, provider: &str, login: Code<'_>, now: Timestamp) -> Result<String, Error> {
        #[derive(Deserialize)]
        struct Given {
            id_token: String,
        }
        let client = self.clients.get(provider).ok_or_else(|| Error::UnknownProvider(provider.to_owned()))?;
        let url = self.door(provider, now)?.token;
        let form = [
            ("grant_type", "authorization_code"),
            ("code", login.code),
            ("code_verifier", login.verifier),
            ("redirect_uri", login.redirect_uri),
            ("client_id", &client.id),
        ];
        let secret = client.secret.as_ref().map(|secret| (client.id.as_str(), secret));
        let answer = (self.ask)(Question { url: &url, form: Some(&form), client: secret }).map_err(Error::Refused)?;
        let given: Given = serde_json::from_slice(&answer)
            .map_err(|_| Error::Refused("the token endpoint's response has no `id_token`".to_owned()))?;
        Ok(given.id_token)
    }

    fn door(&self, provider: &str, now: Timestamp) -> Result<Door, Error> {
        let issuer = self.issuer(provider)?;
        let doors = || self.doors.lock().unwrap_or_else(PoisonError::into_inner);
        let is_good = |known: &&Known| now.duration_since(known.since) < if known.found.is_ok() { KEPT } else { AGAIN };
        if let Some(known) = doors().get(issuer).filter(is_good) {
            return known.found.clone();
        }
        let found = self.discover(issuer).and_then(|discovered| match discovered {
            Discovered { authorization_endpoint: Some(authorization), token_endpoint: Some(token), .. } => {
                Ok(Door { authorization, token })
            }
            _ => Err(Error::Unreachable {
                url: issuer.clone(),
                reason:
                    "the discovery document lacks the authorization or token endpoint that browser sign-in requires"
                        .to_owned(),
            }),
        });
        doors().insert(issuer.clone(), Known { since: now, found: found.clone() });
        found
    }
}
