//! Assigns addresses to members and endpoints: a loopback address each, or free ports on 127.0.0.1.

use std::{
    collections::{BTreeSet, HashSet},
    fs::File,
    io::{self, Read},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener},
    path::Path,
};

use cetcd_core::{desired::network::Networks, recorded::internet::PublicAddress};
use ipnet::IpNet;

use super::{files, member::blocking, routes};
use cetcd_runtime::{Error, Placement};

/// etcd's registered ports.
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

/// The client and peer ports if another etcd or a public address listens on etcd's own ports of all addresses.
const FALLBACK_PORTS: [u16; 2] = [12379, 12380];

/// The range from which a loopback block (B in 127.B.0.0/16) is chosen at random. Lower blocks are left to users and
/// distributions.
pub(super) const FIRST_BLOCK: u8 = 16;
pub(super) const LAST_BLOCK: u8 = 250;

/// How addresses are assigned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AddressMode {
    /// A loopback block that is chosen at random once per data directory.
    #[default]
    Auto,
    /// Addresses in 127.B.0.0/16, where B is this number.
    Block(u8),
    /// Free ports of 127.0.0.1.
    Ports,
}

/// The address and ports of this host on which instances get their public addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicRange {
    /// The address, or `0.0.0.0` or `::` for all addresses. Default: all addresses if `name` is set, otherwise the
    /// local address of the route to the allowed networks.
    pub address: Option<IpAddr>,
    /// The first port.
    pub first: u16,
    /// The last port.
    pub last: u16,
    /// The DNS name by which clients know the address, if any.
    pub name: Option<String>,
    /// The number of additional ports per public address, each of which leads to one member.
    pub member_ports: u8,
}

impl PublicRange {
    /// How many public addresses fit into the range.
    pub fn capacity(&self) -> usize {
        (usize::from(self.last - self.first) + 1) / (usize::from(self.member_ports) + 1)
    }

    /// Whether the address is chosen from the host's routes.
    pub fn detects_address(&self) -> bool {
        self.address.is_none() && self.name.is_none()
    }

    fn address_for(&self, allowed: &[IpNet]) -> Result<IpAddr, Error> {
        if self.detects_address() {
            let reason = "this host has no route to the allowed networks; add a route or set `internet.address`";
            return routes::local_address_for(allowed)
                .ok_or_else(|| Error::NoPublicAddress { reason: reason.to_owned() });
        }
        let has_v6 = allowed.iter().any(|network| network.addr().is_ipv6());
        Ok(self.address.unwrap_or(if has_v6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() }))
    }

    /// Returns the first free port on the address for the `allowed` networks, with its member ports free as well.
    pub fn find_free_address(&self, allowed: &[IpNet], taken: &BTreeSet<SocketAddr>) -> Result<PublicAddress, Error> {
        let address = self.address_for(allowed)?;
        // Compare only ports, because a listener on all addresses conflicts with one on any address.
        let taken: HashSet<u16> = taken.iter().map(SocketAddr::port).collect();
        let mut refused = None;
        let member_ports = Some(self.member_ports).filter(|count| *count > 0);
        for port in self.first..=self.last.saturating_sub(self.member_ports.into()) {
            let listen = SocketAddr::from((address, port));
            let found = PublicAddress { member_ports, ..PublicAddress::new(listen, self.name.clone()) };
            if found.addresses().any(|one| taken.contains(&one.port())) {
                continue;
            }
            let bound = found.addresses().try_for_each(|one| TcpListener::bind(one).map(drop));
            match bound {
                Ok(()) => {
                    return Ok(PublicAddress { detected: self.detects_address(), advertised_alone: true, ..found });
                }
                Err(error) => refused = Some((listen, error)),
            }
        }
        Err(match refused {
            Some((listen, error)) => Error::io(format!("find a free public port (last tried: {listen})"))(error),
            None => Error::NoPublicAddress { reason: "widen `internet.ports`".to_owned() },
        })
    }
}

/// The addressing scheme that a runtime has settled on.
#[derive(Debug)]
pub enum AddressScheme {
    /// 127.B.i.1 to .254 for the subnet with index i, with etcd's own ports.
    Block(u8),
    /// Free ports of 127.0.0.1.
    Ports,
}

impl AddressScheme {
    /// Resolves `mode` to a scheme. A randomly chosen block is stored in `root/address-block`.
    pub fn open(root: &Path, mode: AddressMode) -> Result<Self, Error> {
        match mode {
            AddressMode::Block(block) => Ok(Self::Block(block)),
            AddressMode::Ports => Ok(Self::Ports),
            AddressMode::Auto => {
                let path = root.join("address-block");
                let keep = || -> io::Result<u8> {
                    if let Some(block) = std::fs::read_to_string(&path).ok().and_then(|t| t.trim().parse().ok()) {
                        return Ok(block);
                    }
                    let block = pick_free_block(&cetcd_host::listening_loopback_blocks())?;
                    files::write_if_changed(&path, format!("{block}\n").as_bytes())?;
                    Ok(block)
                };
                keep().map(Self::Block).map_err(Error::io(format!("choose an address block in {}", path.display())))
            }
        }
    }

    /// Like `open`, but runs on a blocking thread.
    pub async fn open_async(root: &Path, mode: AddressMode) -> Result<Self, Error> {
        let root = root.to_owned();
        blocking(move || Ok(Self::open(&root, mode))).await.map_err(Error::io("choose addresses"))?
    }

    /// The first free address of the subnet. It leaves the `public` ports free if it can.
    pub fn find_free_placement(
        &self,
        networks: &Networks,
        subnet: &str,
        taken: &BTreeSet<SocketAddr>,
        public: Option<&PublicRange>,
    ) -> Result<Placement, Error> {
        let index = networks.subnet_index(subnet).ok_or_else(|| Error::UnknownSubnet { subnet: subnet.to_owned() })?;
        let full = || Error::NoAddress { subnet: subnet.to_owned() };
        let mut ports = [[CLIENT_PORT, PEER_PORT], FALLBACK_PORTS];
        if public.is_some_and(|public| public.first <= PEER_PORT && public.last >= CLIENT_PORT) {
            ports.reverse();
        }
        match self {
            Self::Block(block) => {
                find_free_in_subnet(*block, u8::try_from(index).map_err(|_| full())?, ports, taken, full)
            }
            Self::Ports => free_ports(taken).map_err(Error::io("find free ports on 127.0.0.1")),
        }
    }
}

fn find_free_in_subnet(
    block: u8,
    range: u8,
    ports: [[u16; 2]; 2],
    taken: &BTreeSet<SocketAddr>,
    full: impl Fn() -> Error,
) -> Result<Placement, Error> {
    let taken: HashSet<IpAddr> = taken.iter().map(SocketAddr::ip).collect();
    let mut refused = None;
    let candidates = ports.into_iter().flat_map(|ports| (1..=254).map(move |host| (host, ports)));
    for (host, ports) in candidates {
        let ip = Ipv4Addr::new(127, block, range, host);
        if taken.contains(&ip.into()) {
            continue;
        }
        let [client, peer] = ports.map(|port| SocketAddr::from((ip, port)));
        match TcpListener::bind(client).and_then(|_held| TcpListener::bind(peer)) {
            Ok(_) => return Ok(Placement { client, peer }),
            Err(error) => refused = Some((client, peer, error)),
        }
    }
    // Report a bind error rather than a full subnet, because another process may listen on these ports on all
    // addresses.
    Err(match refused {
        Some((client, peer, error)) => {
            Error::io(format!("find a free address (last tried: {client} and {peer})"))(error)
        }
        None => full(),
    })
}

fn free_ports(taken: &BTreeSet<SocketAddr>) -> io::Result<Placement> {
    // Keep the listeners open until two ports are found, so that the system does not offer one twice.
    let mut held = Vec::new();
    let mut free = Vec::new();
    while free.len() < 2 {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        if !taken.contains(&address) {
            free.push(address);
        }
        held.push(listener);
    }
    Ok(Placement { client: free[0], peer: free[1] })
}

/// Picks a random block in which nothing listens.
fn pick_free_block(used: &BTreeSet<u8>) -> io::Result<u8> {
    let free: Vec<u8> = (FIRST_BLOCK..=LAST_BLOCK).filter(|block| !used.contains(block)).collect();
    let mut random = [0u8; 4];
    File::open("/dev/urandom")?.read_exact(&mut random)?;
    let place = u32::from_ne_bytes(random) as usize;
    free.get(place % free.len().max(1)).copied().ok_or_else(|| io::ErrorKind::AddrInUse.into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{super::tests::until, *};

    #[test]
    fn a_drawn_block_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let block = |addresses: AddressScheme| match addresses {
            AddressScheme::Block(block) => block,
            AddressScheme::Ports => unreachable!("blocks are used on Linux"),
        };
        let drawn = block(AddressScheme::open(dir.path(), AddressMode::Auto).unwrap());
        assert!((FIRST_BLOCK..=LAST_BLOCK).contains(&drawn));
        assert_eq!(drawn, block(AddressScheme::open(dir.path(), AddressMode::Auto).unwrap()));
        assert_eq!(7, block(AddressScheme::open(dir.path(), AddressMode::Block(7)).unwrap()));
    }

    #[test]
    fn a_block_in_use_is_not_drawn() {
        let all_but_one: BTreeSet<u8> = (0..=255).filter(|block| *block != 99).collect();
        assert_eq!(pick_free_block(&all_but_one).unwrap(), 99);
        assert!(pick_free_block(&(0..=255).collect()).is_err());
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn an_address_that_is_recorded_or_in_use_is_passed_over() {
        let networks = Networks::default();
        let subnet = &networks.0[0].subnets[1].id;
        let addresses = AddressScheme::Block(pick_free_block(&cetcd_host::listening_loopback_blocks()).unwrap());
        let none = BTreeSet::new();
        let first = addresses.find_free_placement(&networks, subnet, &none, None).unwrap();
        let IpAddr::V4(ip) = first.client.ip() else { unreachable!("loopback addresses are IPv4") };
        assert_eq!((ip.octets()[0], ip.octets()[2], ip.octets()[3]), (127, 1, 1));
        let mut in_use = None;
        until(async || {
            in_use = TcpListener::bind(first.peer).ok();
            in_use.is_some()
        })
        .await;
        let second = addresses.find_free_placement(&networks, subnet, &none, None).unwrap();
        assert_eq!(second.client.ip().to_string().rsplit('.').next(), Some("2"));
        let third = addresses.find_free_placement(&networks, subnet, &BTreeSet::from([second.client]), None).unwrap();
        assert_eq!(third.peer.ip().to_string().rsplit('.').next(), Some("3"));
    }

    #[tokio::test]
    async fn a_public_port_that_is_recorded_or_in_use_is_passed_over() {
        let in_use = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = in_use.local_addr().unwrap().port();
        let range = |last| PublicRange {
            address: Some(Ipv4Addr::LOCALHOST.into()),
            first: port,
            last,
            name: None,
            member_ports: 0,
        };
        assert!(matches!(range(port).find_free_address(&[], &BTreeSet::new()), Err(Error::Io { .. })));
        let taken = BTreeSet::from([SocketAddr::from((Ipv4Addr::LOCALHOST, port))]);
        assert!(matches!(range(port).find_free_address(&[], &taken), Err(Error::NoPublicAddress { .. })));
        drop(in_use);
        until(async || {
            range(port).find_free_address(&[], &BTreeSet::new()).is_ok_and(|found| found.listen.port() == port)
        })
        .await;
        assert!(
            range(u16::MAX).find_free_address(&[], &taken).is_ok_and(|found| found.listen.port() > port)
                || port == u16::MAX
        );
    }

    #[test]
    fn settings_win_over_the_detected_address() {
        let chosen = |address: Option<&str>, name: Option<&str>, allowed: &str| {
            let (address, name) = (address.map(|text| text.parse().unwrap()), name.map(str::to_owned));
            let range = PublicRange { address, first: 1024, last: 1024, name, member_ports: 0 };
            range.address_for(&[allowed.parse().unwrap()]).unwrap().to_string()
        };
        assert_eq!(chosen(Some("192.0.2.1"), None, "127.0.0.0/8"), "192.0.2.1");
        assert_eq!(chosen(None, Some("etcd.example.com"), "127.0.0.0/8"), "0.0.0.0");
        assert_eq!(chosen(None, Some("etcd.example.com"), "2001:db8::/32"), "::");
    }

    #[test]
    fn an_unknown_subnet_is_named() {
        let error = AddressScheme::Ports
            .find_free_placement(&Networks::default(), "subnet-none", &BTreeSet::new(), None)
            .unwrap_err();
        assert!(matches!(error, Error::UnknownSubnet { subnet } if subnet == "subnet-none"));
    }

    #[tokio::test]
    async fn ports_are_two_and_free() {
        let addresses = AddressScheme::Ports;
        let networks = Networks::default();
        let placement = addresses.find_free_placement(&networks, "subnet-abcd1234", &BTreeSet::new(), None).unwrap();
        assert_ne!(placement.client, placement.peer);
        until(async || TcpListener::bind(placement.client).is_ok()).await;
    }
}
