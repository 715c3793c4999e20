//! A client of the API like any other: it signs with TC3 and speaks JSON.

use std::{
    collections::HashMap,
    fs,
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use cetcd_api::{ActionInfo, Code, DRY_RUN, Product};
use cetcd_core::{Clock, clock::SystemClock};
use cetcd_signature::tc3::{Sign, sign};
use secrecy::{ExposeSecret, SecretString};
use serde_json::Value;
use ureq::tls::{Certificate, PemItem, RootCerts, TlsConfig, TlsProvider, parse_pem};

use super::{
    Global, confirm, context, names,
    output::{items, set_outcome},
};

/// Why a call did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API answered with an error.
    #[error("{code}: {message} (request {request_id})")]
    Refused {
        /// Its code.
        code: String,
        /// Its text.
        message: String,
        /// The request, as the service's log names it.
        request_id: String,
    },
    /// It was a dry run, and the change would have succeeded.
    #[error("dry run: the request would succeed. Nothing was changed")]
    DryRun,
    /// No answer came.
    #[error(
        "cannot reach the service at {endpoint}: {reason}\nStart it with `cetcd serve` (or `systemctl start cetcd` \
         if you installed the package), or select another service with --endpoint"
    )]
    Unreachable {
        /// The URL.
        endpoint: String,
        /// Why not.
        reason: String,
    },
}

/// Asks one service, as one user, in one region.
pub struct Client {
    agent: ureq::Agent,
    endpoint: String,
    region: String,
    secret_id: String,
    secret_key: SecretString,
    /// Of a temporary key pair.
    token: Option<SecretString>,
    /// Changes are only checked.
    is_dry_run: bool,
    /// Of the service's texts.
    language: Option<String>,
    /// A person has agreed to what this command destroys.
    is_confirmed: AtomicBool,
    /// IDs of instances by the names that were given for them.
    names: Mutex<HashMap<String, String>>,
}

/// An answer is at most this long.
const MOST_BYTES: u64 = 50 * 1024 * 1024;

impl Client {
    /// A client of the service that is meant.
    pub fn open(global: &Global) -> Result<Self> {
        Self::of(&context::Context::of(global)?, global)
    }

    /// A client of the service of `context`.
    pub fn of(context: &context::Context, global: &Global) -> Result<Self> {
        let agent = ureq::Agent::new_with_config(
            ureq::Agent::config_builder()
                .http_status_as_error(false)
                .proxy(None)
                .timeout_global(Some(Duration::from_secs(60)))
                .tls_config(tls_config(context.ca_file.as_deref())?)
                .build(),
        );
        Ok(Self {
            agent,
            endpoint: context.endpoint.clone(),
            region: context.region.clone(),
            secret_id: context.secret_id.clone(),
            secret_key: context.secret_key.as_str().into(),
            token: context.token.as_deref().map(SecretString::from),
            language: global.language.clone(),
            is_confirmed: global.yes.into(),
            is_dry_run: global.dry_run,
            names: Mutex::default(),
        })
    }

    /// A client of the same service that uses another key pair, and asks for no confirmation.
    pub fn with_key(&self, secret_id: &str, secret_key: SecretString) -> Self {
        Self { secret_id: secret_id.to_owned(), secret_key, token: None, ..self.confirmed() }
    }

    /// The same client, without confirmation prompts.
    pub fn confirmed(&self) -> Self {
        Self { is_confirmed: true.into(), ..self.in_region(&self.region) }
    }

    /// The same client, which sends no `DryRun`. Use it only for requests that change nothing.
    pub fn without_dry_run(&self) -> Self {
        Self { is_dry_run: false, names: Mutex::new(self.names().clone()), ..self.in_region(&self.region) }
    }

    /// The same client for another region.
    pub fn in_region(&self, region: &str) -> Self {
        Self {
            agent: self.agent.clone(),
            endpoint: self.endpoint.clone(),
            region: region.to_owned(),
            secret_id: self.secret_id.clone(),
            secret_key: self.secret_key.clone(),
            token: self.token.clone(),
            is_dry_run: self.is_dry_run,
            language: self.language.clone(),
            is_confirmed: self.is_confirmed.load(Ordering::Relaxed).into(),
            names: Mutex::default(),
        }
    }

    /// The region of its requests.
    pub fn region(&self) -> &str {
        &self.region
    }

    /// The public half of its key pair.
    pub fn secret_id(&self) -> &str {
        &self.secret_id
    }

    /// Whether changes are only checked.
    pub fn is_dry_run(&self) -> bool {
        self.is_dry_run
    }

    /// Asks for confirmation once, before a command calls a destructive action for several instances.
    pub fn confirm(&self, action: &str) -> Result<()> {
        let parameters = serde_json::json!({ DRY_RUN.name: self.is_dry_run });
        self.confirm_once(cetcd_api::find(action), &parameters)
    }

    fn confirm_once(&self, info: Option<&ActionInfo>, parameters: &Value) -> Result<()> {
        if let Some(info) = info.filter(|info| confirm::is_needed(info, parameters))
            && !self.is_confirmed.swap(true, Ordering::Relaxed)
        {
            confirm::ask(self, &self.endpoint, info, parameters)?;
        }
        Ok(())
    }

    /// The instances that are known by name.
    pub fn names(&self) -> MutexGuard<'_, HashMap<String, String>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls an action with its parameters and gives what stands under `Response`.
    pub fn call(&self, action: &str, parameters: &Value) -> Result<Value> {
        // The service answers for what it does not know.
        let info = cetcd_api::find(action);
        let product = info.map_or(Product::Cetcd, |info| info.product);
        let mut parameters = parameters.clone();
        names::resolve(self, &mut parameters)?;
        if self.is_dry_run && info.is_none_or(ActionInfo::takes_dry_run) {
            parameters[DRY_RUN.name] = true.into();
        }
        self.confirm_once(info, &parameters)?;
        let mut answer = self.send(action, product, &parameters);
        // The limit counts by the second, and a request that it refuses has done nothing.
        let is_limited = |error: &anyhow::Error| matches!(error.downcast_ref(), Some(Error::Refused { code, .. }) if code.starts_with("RequestLimitExceeded"));
        if answer.as_ref().is_err_and(is_limited) {
            std::thread::park_timeout(Duration::from_secs(1));
            answer = self.send(action, product, &parameters);
        }
        let answer = answer?;
        if info.is_some_and(|info| info.changes) {
            set_outcome(answer.clone());
        }
        Ok(answer)
    }

    /// Checks a change without making it.
    pub fn check(&self, action: &str, parameters: &Value) -> Result<()> {
        let mut parameters = parameters.clone();
        parameters[DRY_RUN.name] = true.into();
        match self.call(action, &parameters) {
            Err(error) if !matches!(error.downcast_ref(), Some(Error::DryRun)) => Err(error),
            _ => Ok(()),
        }
    }

    /// The answer of an action that lists, with the items of every page in `field`. A full page has `page` of them.
    pub fn pages(&self, action: &str, parameters: &Value, field: &str, page: usize) -> Result<Value> {
        let (mut parameters, mut all) = (parameters.clone(), Vec::new());
        loop {
            (parameters["Offset"], parameters["Limit"]) = (all.len().into(), page.into());
            let mut answer = self.call(action, &parameters)?;
            all.extend_from_slice(items(&answer[field]));
            if items(&answer[field]).len() < page {
                answer[field] = all.into();
                return Ok(answer);
            }
        }
    }

    /// Only those items.
    pub fn list(&self, action: &str, parameters: &Value, field: &str, page: usize) -> Result<Vec<Value>> {
        Ok(items(&self.pages(action, parameters, field, page)?[field]).to_vec())
    }

    fn send(&self, action: &str, product: Product, parameters: &Value) -> Result<Value> {
        let body = serde_json::to_vec(parameters)?;
        let host = self.endpoint.split_once("://").map_or(self.endpoint.as_str(), |(_, host)| host);
        // A proxy may serve it under a path, which is not signed.
        let host = host.split('/').next().unwrap_or_default();
        let headers = sign(
            &Sign {
                method: "POST",
                host,
                query: "",
                content_type: "application/json",
                body: &body,
                sign_body: true,
                action,
                version: product.version(),
                region: &self.region,
                service: product.name(),
                timestamp: SystemClock.now().as_second(),
            },
            &self.secret_id,
            self.secret_key.expose_secret(),
        );
        let mut request = self.agent.post(format!("{}/", self.endpoint));
        for (name, value) in headers {
            request = request.header(name, value);
        }
        if let Some(language) = &self.language {
            request = request.header("X-TC-Language", language);
        }
        if let Some(token) = &self.token {
            request = request.header("X-TC-Token", token.expose_secret());
        }
        let unreachable = |reason: String| Error::Unreachable { endpoint: self.endpoint.clone(), reason };
        let mut answer = request.send(&body[..]).map_err(|error| unreachable(error.to_string()))?;
        let text = answer.body_mut().with_config().limit(MOST_BYTES).read_to_vec();
        let text = text.map_err(|error| unreachable(error.to_string()))?;
        let mut answer: Value = serde_json::from_slice(&text).map_err(|_| {
            unreachable(format!(
                "the response (HTTP {}) is not JSON, so this may not be a cetcd service",
                answer.status()
            ))
        })?;
        let response = answer["Response"].take();
        if let Some(error) = response.get("Error") {
            if error["Code"] == Code::DryRunOperation.as_str() {
                return Err(Error::DryRun.into());
            }
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            return Err(Error::Refused {
                code: text(&error["Code"]),
                message: text(&error["Message"]),
                request_id: text(&response["RequestId"]),
            }
            .into());
        }
        Ok(response)
    }

    /// The one instance `id`.
    pub fn instance(&self, id: &str) -> Result<Value> {
        let answer = self.call("DescribeEtcdInstances", &serde_json::json!({ "InstanceIds": [id] }))?;
        let Some(found) = answer["Etcds"].get(0) else {
            return Err(Error::Refused {
                code: "ResourceNotFound".to_owned(),
                message: format!(
                    "instance {id} does not exist in {}. List the instances with `cetcd list`",
                    self.region
                ),
                request_id: answer["RequestId"].as_str().unwrap_or_default().to_owned(),
            }
            .into());
        };
        Ok(found.clone())
    }
}

/// Believes the certificates in `ca`, or the machine's own where none is named.
pub fn tls_config(ca: Option<&Path>) -> Result<TlsConfig> {
    let roots = if let Some(path) = ca {
        let pem = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        bundle(&pem).with_context(|| format!("cannot use {} as --ca-file", path.display()))?
    } else {
        let found = rustls_native_certs::load_native_certs().certs;
        found.iter().map(|der| Certificate::from_der(der).to_owned()).collect()
    };
    Ok(TlsConfig::builder()
        .provider(TlsProvider::Rustls)
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .root_certs(RootCerts::Specific(Arc::new(roots)))
        .build())
}

/// Every certificate of a PEM file.
fn bundle(pem: &[u8]) -> Result<Vec<Certificate<'static>>> {
    let items: Vec<PemItem<'_>> = parse_pem(pem).collect::<Result<_, _>>().context("the file is not in PEM format")?;
    let certificates = items.into_iter().filter_map(|item| match item {
        PemItem::Certificate(certificate) => Some(certificate),
        _ => None,
    });
    let certificates: Vec<_> = certificates.collect();
    ensure!(!certificates.is_empty(), "the file contains no certificate");
    Ok(certificates)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_bundle_is_taken_whole_and_a_file_without_a_certificate_is_refused() {
        let one = |der: &str| format!("-----BEGIN CERTIFICATE-----\n{der}\n-----END CERTIFICATE-----\n");
        let all = bundle([one("AAAA"), one("AQEB")].concat().as_bytes()).unwrap();
        assert_eq!(all.iter().map(Certificate::der).collect::<Vec<_>>(), [[0, 0, 0], [1, 1, 1]]);
        assert!(bundle(b"nothing").unwrap_err().to_string().contains("no certificate"));
    }
}
