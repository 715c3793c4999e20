//! The ports of the instance's Service that lead to one member each. See `docs/design/endpoint.md#member-ports`.

use cetcd_core::{desired::network::EndpointKind, observed::member_ports::MemberRoute};
use k8s_openapi::{api::core::v1::ServicePort, apimachinery::pkg::util::intstr::IntOrString};

use super::{CLIENT_PORT, Manifests, port_number, service_port};

/// A second name for the client port, which only this member's pod has. A Service skips pods that lack its target port.
pub fn port_name(ordinal: u32) -> String {
    format!("member-{ordinal}")
}

impl Manifests<'_> {
    pub(super) fn member_routes(&self) -> Vec<MemberRoute> {
        self.present.route().map_or_default(|route| route.members)
    }

    /// The ports of the instance's Service, if it selects the pods of an endpoint of this kind.
    pub fn endpoint_ports(&self, kind: EndpointKind) -> Vec<ServicePort> {
        let of_members = (0..).zip(self.member_routes()).filter_map(|(ordinal, route): (u32, MemberRoute)| {
            let own = route.private?;
            let target = if kind == EndpointKind::Proxy {
                port_number(own)
            } else if route.member.is_some() {
                IntOrString::String(port_name(ordinal))
            } else {
                port_number(CLIENT_PORT)
            };
            Some(ServicePort { target_port: Some(target), ..service_port(&port_name(ordinal), own) })
        });
        std::iter::once(service_port("client", CLIENT_PORT)).chain(of_members).collect()
    }
}
