//! Chooses how a write reaches a hosted instance. The choice is final: a write that failed may still have been made, so
//! it is never repeated on the other route.

use anyhow::{Result, anyhow};
use cetcd_api::{Action, Code, RequestOf, limits};
use cetcd_client::Reply;
use cetcd_core::report::suggestion::Suggestion;

use super::direct::{DirectReason, DirectSession, Purpose};
use crate::{
    address::Choice,
    basis,
    client::{Client, Error},
    output::inform,
};

/// How a write reaches the cluster.
pub enum Route {
    /// Through the API, which records the caller.
    Api,
    /// To etcd with root's credentials.
    Direct(DirectReason),
}

impl Route {
    /// Takes the API if it accepts a dry run of `request`. `sizes` are those of the largest key and the largest value.
    pub fn choose<A: Action>(
        client: &Client,
        address: Option<Choice>,
        (key, value): (usize, usize),
        request: &impl RequestOf<A>,
    ) -> Result<Self> {
        if address.is_some() {
            return Ok(Self::Direct(DirectReason::for_address()));
        }
        if key > limits::MAX_KEY_BYTES || value > limits::MAX_VALUE_BYTES {
            let [key, value] = [limits::MAX_KEY_BYTES, limits::MAX_VALUE_BYTES].map(|bytes| bytes >> 10);
            let reason = format!("The API takes keys of up to {key} KiB and values of up to {value} KiB.");
            return Ok(Self::Direct(DirectReason::new(reason)));
        }

        let Err(error) = client.check_with_dry_run(request) else { return Ok(Self::Api) };
        DirectReason::from_refusal(error).map(Self::Direct)
    }

    /// If the route is direct, connects to etcd and informs the user. Fails if a policy denies the change.
    pub fn connect(self, client: &Client, purpose: Purpose<'_>) -> Result<Option<DirectSession>> {
        let ui = client.ui();
        let Self::Direct(detour) = self else { return Ok(None) };

        let reason = detour.reason.clone();
        let session = DirectSession::open(client, purpose, detour)?;
        inform!(ui, "This change goes directly to etcd, so history will not name you for it. {reason}");
        Ok(Some(session))
    }
}

/// Sends a write through the API. A failure of etcd has the same exit code as on the direct route.
pub fn send<A: Action>(client: &Client, request: &impl RequestOf<A>) -> Result<Reply<A::Response>> {
    client.call(request).map_err(explain_failure)
}

/// Whether the service refused a write before it began, because a task is changing the instance.
pub fn is_refused_for_task(error: &anyhow::Error) -> bool {
    let Some(Error::Refused { code, steps, .. }) = error.downcast_ref() else { return false };
    code == Code::OperationDenied.as_str() && steps.iter().any(|step| step.kind == Suggestion::Tasks.kind())
}

/// Gives a failed write the error that it would have on the direct route.
pub fn explain_failure(error: anyhow::Error) -> anyhow::Error {
    let of_etcd = [Code::OperationDenied.as_str(), Code::ResourceUnavailable.as_str()];
    match error.downcast_ref() {
        Some(Error::Refused { code, message, .. }) if of_etcd.contains(&code.as_str()) => anyhow!("{message}"),
        _ => basis::explain_refusal(error),
    }
}
