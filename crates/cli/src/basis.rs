//! Remembers the history that a command's first read saw, so that the service can refuse its later requests once a
//! restore has replaced that history.

use std::time::{Duration, Instant};

use anyhow::Result;
use cetcd_api::{Code, actions::DescribeEtcdKeysRequest, structures::EtcdKeyBasis};

use crate::client::{Client, Error, is_refusal};

/// How long a finished change waits for a service or a member that is restarting, to have its result confirmed.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(30);
const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(500);
/// A response that took longer may be outdated, because the command may have been suspended.
const MAX_CONFIRMATION_AGE: Duration = Duration::from_secs(1);
/// The attempts that are allowed however long they take.
const MIN_CONFIRMATION_ATTEMPTS: usize = 3;
/// The lowest key, in base64. Reading it is cheap.
const PROBED_KEY: &str = "AA==";

/// The cluster no longer has the history that the command has read, or is about to lose it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Replaced(pub String);

/// Turns the service's refusal of a basis into [`Replaced`], so that both routes have the same exit code.
pub fn explain_refusal(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref() {
        Some(Error::Refused { code, message, .. }) if code == Code::FailedOperation.as_str() => {
            Replaced(message.clone()).into()
        }
        _ => error,
    }
}

/// Ignores a check that failed without a verdict.
pub fn only_if_replaced(error: anyhow::Error) -> Result<()> {
    if error.is::<Replaced>() { Err(error) } else { Ok(()) }
}

/// The history that a command has seen so far. It is unknown until the API has returned a branch.
#[derive(Debug, Clone, Default)]
pub struct Basis {
    branch: Option<String>,
    /// The highest revision that was read or written.
    pub revision: u64,
}

impl Basis {
    /// Adds a response. The first branch stays.
    pub fn observe(&mut self, branch: Option<&str>, revision: u64) {
        self.branch = self.branch.take().or_else(|| branch.map(str::to_owned));
        self.revision = self.revision.max(revision);
    }

    pub fn is_known(&self) -> bool {
        self.branch.is_some()
    }

    /// The parameter `BasedOn`. With `is_lasting`, a restore that is still under way counts too.
    pub fn parameter(&self, is_lasting: bool) -> Option<EtcdKeyBasis> {
        let branch = self.branch.clone()?;
        Some(EtcdKeyBasis { branch, revision: self.revision.max(1), lasting: is_lasting.then_some(true) })
    }

    /// Asks the service for the branch, or has it check the known one.
    pub fn probe(&mut self, client: &Client, id: &str, is_lasting: bool) -> Result<()> {
        let request = DescribeEtcdKeysRequest {
            instance_id: id.to_owned(),
            key: Some(PROBED_KEY.to_owned()),
            based_on: self.parameter(is_lasting),
            ..Default::default()
        };
        let reply = client.call(&request).map_err(explain_refusal)?;
        self.observe(reply.branch.as_deref(), reply.revision);
        Ok(())
    }

    /// Checks that the history is still the cluster's, and that nothing is about to replace it.
    pub fn check(&mut self, client: &Client, id: &str) -> Result<()> {
        if self.is_known() { self.probe(client, id, true) } else { Ok(()) }
    }

    /// Like [`Self::check`], after the last write of a change. It waits while the service or the cluster is down.
    pub fn confirm(&mut self, client: &Client, id: &str) -> Result<()> {
        let began = Instant::now();
        let mut attempts = 0;
        loop {
            let sent = Instant::now();
            let result = self.check(client, id);
            attempts += 1;

            let has_attempts_left = attempts < MIN_CONFIRMATION_ATTEMPTS;
            match result {
                Ok(()) if has_attempts_left && sent.elapsed() > MAX_CONFIRMATION_AGE => {}
                Err(error) if is_temporary(&error) && (has_attempts_left || began.elapsed() < CONFIRMATION_TIMEOUT) => {
                    std::thread::park_timeout(CONFIRMATION_INTERVAL);
                }
                result => return result,
            }
        }
    }
}

fn is_temporary(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(Error::is_unanswered) || is_refusal(error, Code::ResourceUnavailable)
}
