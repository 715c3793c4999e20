//! Chooses the address of this host that clients in given networks can reach.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use ipnet::{IpNet, Ipv4Net};
use procfs_core::{
    FromRead,
    net::{RouteEntries, RouteEntry},
};

/// Documentation addresses, which normally match only the default routes.
const DEFAULT_ROUTE_PROBES: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(198, 51, 100, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

/// The maximum number of routes to consider. This limits the lookups on a host with a large routing table.
const MAX_ROUTES: usize = 1024;

/// Returns this host's address for clients in the `allowed` networks, or `None` if it has no route to any of them.
pub fn local_address_for(allowed: &[IpNet]) -> Option<IpAddr> {
    choose_address(allowed, &destinations(read_routes()), source_address_for)
}

/// Returns the IPv4 networks that this host reaches without a gateway.
pub fn connected_networks() -> Vec<IpNet> {
    let mut networks = destinations(read_routes().filter(|route| route.gateway.is_unspecified()));
    // These have no clients: a default route to a device, a link-local network, or the route to a gateway.
    networks.retain(
        |network| matches!(network, IpNet::V4(it) if (1..32).contains(&it.prefix_len()) && !it.addr().is_link_local()),
    );
    networks
}

/// Prefers an address inside an allowed network, and among those the one on the default route. Otherwise takes the
/// address from which the host reaches an allowed network.
fn choose_address(
    allowed: &[IpNet],
    routes: &[IpNet],
    source_for: impl Fn(IpAddr) -> Option<IpAddr>,
) -> Option<IpAddr> {
    let is_allowed = |address: &IpAddr| allowed.iter().any(|network| network.contains(address));
    let is_local_only = allowed.iter().all(|network| network.addr().is_loopback());
    let is_usable = |address: &IpAddr| match address {
        IpAddr::V6(address) if address.is_unicast_link_local() => false,
        _ => is_local_only || !address.is_loopback(),
    };
    let targets = || allowed.iter().chain(routes).filter_map(|network| network.hosts().next());
    let inside =
        DEFAULT_ROUTE_PROBES.into_iter().chain(targets()).filter_map(&source_for).filter(is_usable).find(is_allowed);
    inside.or_else(|| targets().filter(is_allowed).filter_map(&source_for).find(is_usable))
}

/// Asks the kernel for the source address of its route to `target`. Connecting a UDP socket sends nothing.
fn source_address_for(target: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((target, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

fn read_routes() -> impl Iterator<Item = RouteEntry> {
    RouteEntries::from_file("/proc/net/route").into_iter().flat_map(|table| table.0)
}

fn destinations(routes: impl IntoIterator<Item = RouteEntry>) -> Vec<IpNet> {
    let networks = routes.into_iter().filter_map(|route| Ipv4Net::with_netmask(route.destination, route.mask).ok());
    networks.map(IpNet::V4).take(MAX_ROUTES).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Destinations with their source addresses, the most specific first. The default route is last.
    const ROUTES: [(&str, &str); 6] = [
        ("10.7.0.0/24", "10.7.0.5"),
        ("192.168.1.0/24", "192.168.1.5"),
        ("172.17.0.0/16", "172.17.0.1"),
        ("100.70.0.0/16", "10.7.0.5"),
        ("127.0.0.0/8", "127.0.0.1"),
        ("0.0.0.0/0", "192.168.1.5"),
    ];

    fn chosen(routes: &[(&str, &str)], allowed: &str) -> Option<String> {
        let allowed: Vec<IpNet> = allowed.split(' ').map(|text| text.parse().unwrap()).collect();
        let networks: Vec<IpNet> = routes.iter().map(|(network, _)| network.parse().unwrap()).collect();
        let source_for = |target| {
            let position = networks.iter().position(|network| network.contains(&target))?;
            routes[position].1.parse().ok()
        };
        choose_address(&allowed, &networks, source_for).map(|address| address.to_string())
    }

    #[test]
    fn the_interface_facing_the_allowed_networks_is_chosen() {
        for (allowed, expected) in [
            ("10.0.0.0/8", "10.7.0.5"),
            ("10.7.0.9/32", "10.7.0.5"),
            ("0.0.0.0/0", "192.168.1.5"),
            ("172.16.0.0/12 192.168.0.0/16", "192.168.1.5"),
            ("203.0.113.0/24", "192.168.1.5"),
            ("127.0.0.0/8 203.0.113.0/24", "192.168.1.5"),
            ("127.0.0.0/8", "127.0.0.1"),
        ] {
            assert_eq!(chosen(&ROUTES, allowed).as_deref(), Some(expected), "{allowed}");
        }
    }

    #[test]
    fn without_a_default_route_only_routed_networks_get_an_address() {
        let routes = &ROUTES[..5];
        assert_eq!(chosen(routes, "0.0.0.0/0").as_deref(), Some("10.7.0.5"));
        assert_eq!(chosen(routes, "100.64.0.0/10").as_deref(), Some("10.7.0.5"));
        assert_eq!(chosen(routes, "203.0.113.0/24"), None);
        assert_eq!(chosen(&ROUTES, "2001:db8::/32"), None);
    }

    #[cfg(target_endian = "little")]
    #[test]
    fn the_kernel_table_is_parsed() {
        let table = "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n\
                     eth0\t0000070A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n";
        let routes = RouteEntries::from_read(table.as_bytes()).unwrap().0;
        assert_eq!(destinations(routes), ["10.7.0.0/24".parse::<IpNet>().unwrap()]);
    }
}
