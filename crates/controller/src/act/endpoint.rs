//! What is done with the endpoint.

use std::{future::Future, net::SocketAddr, time::Duration};

use cetcd_core::{internet::PublicRoute, plan::serving_clients};
use cetcd_runtime::EndpointSpec;

use super::{Subject, required};
use crate::{Result, World};

/// Makes the endpoint pass connections to `backends` and no others, and be open to the public as `public` says.
pub(super) async fn serve(
    world: &World,
    subject: &Subject<'_>,
    backends: &[SocketAddr],
    public: Option<&PublicRoute>,
) -> Result<()> {
    let listen = required(subject.status.value.endpoint, "the endpoint's address")?;
    let (instance, status) = (subject.instance.value.id.clone(), &subject.status.value);
    // A member that serves and is no backend is about to end: only it can say goodbye to its clients.
    let serving = status.cluster_id.map(|cluster_id| serving_clients(status, subject.observed, cluster_id));
    let parting = serving.unwrap_or_default().into_iter().filter(|client| !backends.contains(client)).collect();
    let spec = EndpointSpec { instance, listen, backends: backends.to_vec(), parting, public: public.cloned() };
    Ok(world.endpoints.ensure(&spec).await?)
}

/// Does `change` while no request of a client is on its way, as far as that can be had: clients that do not come
/// through the endpoint, or an endpoint that cannot be held, are no reason not to go on.
///
/// Clients are held back for `longest` at the most. Where the change ends the member that serves at `leaving`, they go on as
/// soon as it has said goodbye to them, which is long before its process ends.
pub(super) async fn while_paused(
    world: &World,
    subject: &Subject<'_>,
    longest: Duration,
    leaving: Option<SocketAddr>,
    change: impl Future<Output = Result<()>>,
) -> Result<()> {
    let id = &subject.instance.value.id;
    let held = subject.observed.endpoint.serving;
    if held && let Err(error) = world.endpoints.pause(id, longest, leaving).await {
        tracing::info!(instance = %id, %error, "cannot pause clients");
    }
    let outcome = change.await;
    if held && let Err(error) = world.endpoints.resume(id).await {
        tracing::info!(instance = %id, %error, "cannot resume clients; they stay paused until the endpoint's timeout");
    }
    outcome
}
