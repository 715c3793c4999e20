//! Writes and observes the member ports in the route and status files of the endpoint process.

use cetcd_core::{
    InstanceId,
    observed::member_ports::{MemberRoute, ObservedPorts},
};
use cetcd_endpoint::files::{Member, Route, Status};

use super::peer_relays;

/// Converts routes to the form in a route file.
pub fn to_file_entries(routes: &[MemberRoute]) -> Vec<Member> {
    routes.iter().map(|route| Member { private: route.private, public: route.public, backend: route.member }).collect()
}

/// Returns the member ports of `route` as the process reports them, or `None` if it has not applied them yet.
pub fn observe(instance: &InstanceId, route: &Route, status: &Status) -> Option<ObservedPorts> {
    let applied = status.routes.get(instance.as_str()).filter(|seen| seen.members == route.members)?;
    let routes = route.members.iter().enumerate().map(|(ordinal, one)| MemberRoute {
        private: one.private,
        public: one.public,
        member: one.backend,
        peer: peer_relays::observe(instance, ordinal, status),
    });
    Some(ObservedPorts { routes: Some(routes.collect()), blocked: Some(applied.member_port_blocked) })
}
