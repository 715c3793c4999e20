//! `cetcd wait --for serving`: reads through the endpoint, because the stored status can be older than the last boot.

use anyhow::Result;
use cetcd_api::{Code, structures::EtcdCredential};

use super::{credentials, ctl, kv::connection};
use crate::{
    address::Addresses,
    client::{Client, Error},
};

/// Checks one instance repeatedly.
#[derive(Default)]
pub struct ServingProbe {
    /// Kept between attempts, because each download is audited.
    credential: Option<EtcdCredential>,
}

impl ServingProbe {
    /// Returns why the instance does not serve yet. Fails if waiting cannot help, as for an unknown instance.
    pub fn not_serving_reason(&mut self, client: &Client, id: &str) -> Result<Option<String>> {
        match self.try_read(client, id) {
            // Keep only the first line. The others advise starting the service, which may be starting already.
            Err(error) if is_transient(&error) => Ok(Some(format!("{error:#}").lines().take(1).collect())),
            result => result,
        }
    }

    fn try_read(&mut self, client: &Client, id: &str) -> Result<Option<String>> {
        let instance = ctl::connectable_instance(client, id)?;
        if instance.status == "creating" || instance.endpoint.as_deref().is_none_or(str::is_empty) {
            return Ok(Some(format!("its status is {}", instance.status)));
        }

        let endpoint = Addresses::fetch(client, &instance)?.require_reachable(client.ui(), None)?;
        if self.credential.is_none() && endpoint.starts_with("https:") {
            self.credential = credentials::fetch(client, id, true)?.credentials.iter().flatten().next().cloned();
        }

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let read = runtime.block_on(connection::check_linearizable_read(&endpoint, self.credential.as_ref()));
        Ok(read.err().map(|error| format!("a read through {endpoint} failed: {error}")))
    }
}

/// At boot, the API may not listen yet, and many waits at once can exceed its rate limit.
fn is_transient(error: &anyhow::Error) -> bool {
    let codes = [Code::RequestLimitExceeded, Code::ResourceUnavailable, Code::InternalError];
    match error.downcast_ref() {
        Some(Error::Refused { code, .. }) => codes.iter().any(|known| code.starts_with(known.as_str())),
        other => other.is_some_and(Error::is_unanswered),
    }
}
