//! The last action of a released instance.

use std::net::SocketAddr;

use super::{Subject, archive, endpoint, forget_instance};
use crate::{Result, World};

/// Leaves the endpoint routing to every member, then gives up the members and deletes the instance's records.
pub(super) async fn release(world: &World, subject: &Subject<'_>) -> Result<()> {
    let seen = &subject.observed.endpoint;
    let backends: Vec<SocketAddr> = subject.status.value.members.iter().map(|member| member.client).collect();
    // A restart or a defragmentation may have taken a member out of the route, and nothing would put it back later.
    if !subject.observed.released && seen.backends != backends {
        let public = seen.public.as_ref().map(|public| &public.route);
        // A confirmed release cannot be cancelled, so it must not depend on an endpoint that the owner replaces anyway.
        if let Err(error) = endpoint::route_to_backends(world, subject, &backends, public).await {
            tracing::warn!(instance = %subject.instance.value.id, %error, "cannot route the endpoint to all members; releasing the instance anyway");
        }
    }
    archive::stop_before_release(world, &subject.instance.value).await?;
    forget_instance(world, subject).await
}
