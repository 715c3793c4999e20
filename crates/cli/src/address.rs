//! Chooses the address of an instance that the caller can reach.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};

use anyhow::{Context, Result};
use cetcd_api::{
    actions::{DescribeEtcdInternetRequest, DescribeEtcdInternetResponse},
    structures::Etcd,
};
use cetcd_client::Reply;
pub use cetcd_core::base::url::{host, is_loopback};
use cetcd_text::{CommandLine, command};

use super::{
    client::{Client, Error},
    output::{Ui, inform},
};

/// The note that explains a public address that cetcd detected itself, because the server's settings have none.
pub const DETECTED_ADDRESS_NOTE: &str =
    "cetcd chose this address from the server's routes, because `internet.address` is not set.";

/// The value of `--address`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Choice {
    /// The address for clients in the allowed networks.
    Public,
    /// The address for clients on the server, or inside its Kubernetes cluster.
    Private,
}

/// The addresses of an instance, and the caller's position relative to them.
pub struct Addresses {
    id: String,
    private: Option<String>,
    /// Set only while the public address is open.
    public: Option<String>,
    allowed: Vec<String>,
    /// Whether cetcd chose the public address itself.
    is_detected: bool,
    is_on_server: bool,
}

/// Returns the state of an instance's public address, or `None` if the service refuses the request. A policy may deny
/// it, and the instance may have been deleted since it was listed.
fn public_address_state(client: &Client, id: &str) -> Result<Option<Reply<DescribeEtcdInternetResponse>>> {
    match client.call(&DescribeEtcdInternetRequest { instance_id: id.into() }) {
        Err(error) if matches!(error.downcast_ref(), Some(Error::Refused { .. })) => Ok(None),
        result => result.map(Some),
    }
}

/// Whether the API is served by this machine. An SSH tunnel looks the same, which is why `--address` exists.
pub fn is_on_server(client: &Client) -> bool {
    resolve(client.endpoint()).into_iter().any(is_local_ip)
}

impl Addresses {
    pub fn fetch(client: &Client, instance: &Etcd) -> Result<Self> {
        Ok(Self::new(instance, public_address_state(client, &instance.instance_id)?.as_deref(), is_on_server(client)))
    }

    /// Takes the addresses from responses that the caller already has.
    pub fn new(instance: &Etcd, internet: Option<&DescribeEtcdInternetResponse>, is_on_server: bool) -> Self {
        let open = internet.filter(|internet| internet.open);
        Self {
            id: instance.instance_id.clone(),
            private: instance.endpoint.clone().filter(|endpoint| !endpoint.is_empty()),
            public: open.and_then(|open| open.endpoint.clone()),
            allowed: open.and_then(|open| open.allowed_networks.clone()).unwrap_or_default(),
            is_detected: open.is_some_and(|open| open.address_detected),
            is_on_server,
        }
    }

    /// Takes the public address from a health summary, which does not list the allowed networks.
    pub fn from_summary(instance: &Etcd, public: Option<String>, is_on_server: bool) -> Self {
        Self { public, ..Self::new(instance, None, is_on_server) }
    }

    /// The public address, if it is open.
    pub fn public(&self) -> Option<&str> {
        self.public.as_deref()
    }

    /// The address for a client on this machine: the private one, unless it is unreachable and a public one is open.
    pub fn reachable(&self) -> Option<&str> {
        self.public().filter(|_| !self.can_reach_private()).or(self.private.as_deref())
    }

    /// The reachable address, with a remark if it is of no use on this machine.
    pub fn describe(&self) -> String {
        let endpoint = self.reachable().unwrap_or_default();
        let remark = if self.is_unreachable(endpoint) { " (reachable only from the server itself)" } else { "" };
        format!("{endpoint}{remark}")
    }

    /// The address to connect to now. Warns if this machine cannot reach it.
    pub fn for_connecting(&self, ui: &Ui, choice: Option<Choice>) -> Result<String> {
        let id = ui.name_of(&self.id);
        let endpoint = match choice {
            Some(Choice::Public) => {
                return self.public.clone().with_context(|| {
                    format!("{id} has no open public address. Open one with `{}`", self.command_to_open())
                });
            }
            Some(Choice::Private) => self.private.as_deref(),
            None => self.reachable(),
        };
        let endpoint = endpoint.with_context(|| {
            format!("{id} has no endpoint yet. Check its status with `{}`", command!("get", self.id))
        })?;
        if choice.is_none() && self.is_unreachable(endpoint) {
            inform!(
                ui,
                "warning: {endpoint} is reachable only from the server itself. To connect from this machine, run `{}`.",
                self.command_to_open()
            );
        }
        Ok(endpoint.to_owned())
    }

    /// Like [`Self::for_connecting`], but fails if this machine cannot reach the address. On this machine, the server's
    /// loopback address could lead to another etcd.
    pub fn require_reachable(&self, ui: &Ui, choice: Option<Choice>) -> Result<String> {
        anyhow::ensure!(
            choice.is_some() || !self.reachable().is_some_and(|endpoint| self.is_unreachable(endpoint)),
            "{} is reachable only from the server itself. To connect from this machine, run `{}`",
            ui.name_of(&self.id),
            self.command_to_open()
        );
        self.for_connecting(ui, choice)
    }

    /// The address to print with saved credentials. They are often copied to another machine, so the public address is
    /// preferred if it also works on this one.
    pub fn for_credentials(&self, ui: &Ui, choice: Option<Choice>) -> Result<String> {
        let endpoint =
            self.for_connecting(ui, choice.or_else(|| self.public_address_admits_server().then_some(Choice::Public)))?;
        if let Some(public) = self.public().filter(|public| choice.is_none() && *public != endpoint) {
            inform!(ui, "On machines in {}, use --endpoints={public} instead.", self.allowed.join(", "));
        }
        Ok(endpoint)
    }

    /// The endpoint, and who can reach it.
    pub fn summary(&self) -> String {
        let private = self.private.as_deref().unwrap_or_default();
        match &self.public {
            Some(public) => {
                let origin = if self.is_detected { format!("\n{DETECTED_ADDRESS_NOTE}") } else { String::new() };
                format!("Endpoint: {public} (public address, open to {}){origin}", self.allowed.join(", "))
            }
            None if is_loopback(private) => format!("Endpoint: {private} (reachable only from the server itself)"),
            None => format!("Endpoint: {private}"),
        }
    }

    /// The last lines of `create`: the endpoint, who can reach it, and the next command.
    pub fn creation_summary(&self, ui: &Ui) -> String {
        let (id, summary) = (&self.id, self.summary());
        if self.public.is_some() || !self.private.as_deref().is_some_and(is_loopback) {
            return format!("{summary}\nNext: {}", ui.command(command!("credentials", id; "--write" = "tls")));
        }

        let open = ui.command(self.command_to_open());
        let example = "replace CIDR with the clients' network, such as 10.0.0.0/8";
        if self.is_on_server {
            let put = ui.command(command!("kv put", id, "hello", "world"));
            format!("{summary}\nTo open it to other machines: {open}\n  ({example})\nNext: {put}")
        } else {
            format!("{summary}\nNext: {open}\n  ({example})")
        }
    }

    /// The command that opens the public address.
    pub fn command_to_open(&self) -> CommandLine {
        command!("internet enable", self.id; "--allow" = "CIDR")
    }

    fn is_unreachable(&self, endpoint: &str) -> bool {
        !self.is_on_server && is_loopback(endpoint)
    }

    /// The name of a Kubernetes Service resolves only inside its cluster.
    fn can_reach_private(&self) -> bool {
        self.is_on_server || self.private.as_deref().is_some_and(|url| !is_loopback(url) && !resolve(url).is_empty())
    }

    /// Whether the public address belongs to this machine and accepts connections from it. The endpoint always admits
    /// its own host, except on a loopback address: there every client is local, so the allowed networks apply.
    fn public_address_admits_server(&self) -> bool {
        let networks =
            || self.allowed.iter().filter_map(|network| cetcd_core::recorded::internet::parse_network(network));
        let is_allowed = |source: IpAddr| networks().any(|network| network.contains(&source));
        let admits =
            |ip: IpAddr| if ip.is_loopback() { source_ip_for(ip).is_some_and(is_allowed) } else { is_local_ip(ip) };
        let targets = self.public().filter(|_| self.is_on_server).map_or_default(resolve);
        !targets.is_empty() && targets.into_iter().all(admits)
    }
}

fn resolve(url: &str) -> Vec<IpAddr> {
    (host(url), 0).to_socket_addrs().into_iter().flatten().map(|address| address.ip()).collect()
}

fn is_local_ip(ip: IpAddr) -> bool {
    ip.is_loopback() || ip.is_unspecified() || source_ip_for(ip) == Some(ip)
}

/// The source address of this machine's connections to `target`. Connecting a UDP socket sends no packet.
fn source_ip_for(target: IpAddr) -> Option<IpAddr> {
    const ANY_PORT: u16 = 9;
    let unspecified: IpAddr =
        if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(unspecified, 0)).ok()?;
    socket.connect(SocketAddr::new(target, ANY_PORT)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIVATE: &str = "https://127.20.0.1:2379";
    const PUBLIC: &str = "https://127.0.0.1:32000";

    /// `allowed` is the network that the public address is open to, if there is one.
    fn addresses(private: &str, allowed: Option<&str>, is_on_server: bool) -> Addresses {
        let instance = Etcd { instance_id: "etcd-a".into(), endpoint: Some(private.into()), ..Default::default() };
        let internet = DescribeEtcdInternetResponse {
            open: allowed.is_some(),
            endpoint: Some(PUBLIC.into()),
            allowed_networks: allowed.map(|network| vec![network.to_owned()]),
            ..Default::default()
        };
        Addresses::new(&instance, Some(&internet), is_on_server)
    }

    #[test]
    fn remote_caller_gets_the_public_address_once_it_is_open() {
        let remote = addresses(PRIVATE, Some("10.0.0.0/8"), false);
        assert_eq!(remote.for_connecting(&Ui::default(), None).unwrap(), PUBLIC);
        assert_eq!(remote.for_credentials(&Ui::default(), None).unwrap(), PUBLIC);
        assert_eq!(remote.for_connecting(&Ui::default(), Some(Choice::Private)).unwrap(), PRIVATE);
        let closed = addresses(PRIVATE, None, false);
        assert_eq!(closed.describe(), format!("{PRIVATE} (reachable only from the server itself)"));
        let refusal = closed.for_connecting(&Ui::default(), Some(Choice::Public)).unwrap_err().to_string();
        assert!(refusal.contains("cetcd internet enable etcd-a --allow"), "{refusal}");
    }

    #[test]
    fn routable_private_address_is_preferred() {
        let private = "https://192.0.2.7:2379";
        assert_eq!(addresses(private, Some("10.0.0.0/8"), false).reachable(), Some(private));
    }

    #[test]
    fn credentials_use_a_loopback_public_address_only_if_allowed() {
        let admitted = addresses(PRIVATE, Some("127.0.0.0/8"), true);
        assert_eq!(admitted.for_credentials(&Ui::default(), None).unwrap(), PUBLIC);
        assert_eq!(admitted.for_connecting(&Ui::default(), None).unwrap(), PRIVATE);
        assert_eq!(
            addresses(PRIVATE, Some("10.0.0.0/8"), true).for_credentials(&Ui::default(), None).unwrap(),
            PRIVATE
        );
    }

    #[test]
    fn next_command_after_creation_works_for_the_caller() {
        for (allowed, is_on_server, next) in [
            (None, true, "cetcd kv put etcd-a"),
            (None, false, "cetcd internet enable etcd-a"),
            (Some("10.0.0.0/8"), false, "cetcd credentials etcd-a"),
        ] {
            let text = addresses(PRIVATE, allowed, is_on_server).creation_summary(&Ui::default());
            assert!(text.split_once("Next: ").unwrap().1.contains(next), "{text}");
        }
    }

    #[test]
    fn creation_reports_an_address_that_cetcd_chose() {
        let configured = addresses(PRIVATE, Some("10.0.0.0/8"), true);
        assert!(!configured.creation_summary(&Ui::default()).contains(DETECTED_ADDRESS_NOTE));
        let detected = Addresses { is_detected: true, ..configured };
        assert_eq!(detected.creation_summary(&Ui::default()).lines().nth(1), Some(DETECTED_ADDRESS_NOTE));
    }
}
