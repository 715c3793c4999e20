//! What can be set.

use std::path::PathBuf;
use std::time::Duration;

use cetcd_service::AuditOptions;
use ipnet::IpNet;

/// Requests a second of all actions together; 0 for any number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Caps {
    /// Of one account in all regions.
    pub account: u32,
    /// Of one account in one region.
    pub account_in_region: u32,
    /// From one address.
    pub address: u32,
}

/// The gateway's settings.
#[derive(Debug, Clone)]
pub struct Options {
    /// The regions that are served; any other is `UnsupportedRegion`.
    pub regions: Vec<String>,
    /// The names under which clients may have signed a request that reached us under another one.
    pub service_domains: Vec<String>,
    /// Proxies that are trusted where they name the client that they ask for: by `X-Forwarded-For` or the PROXY protocol.
    pub trusted_proxies: Vec<IpNet>,
    /// Under which path clients reach the service, where a proxy gives it one: with a slash at both ends.
    pub path: String,
    /// Who may read `/metrics`: to others it is not there.
    pub metrics_networks: Vec<IpNet>,
    /// Requests a second for each action, region and user; 0 for any number.
    pub requests_per_second: u32,
    /// What an account and an address may ask for in a second, whatever it is.
    pub caps: Caps,
    /// The file that lets the replay guard survive a restart. With `None`, the guard is only in memory.
    pub replay_journal: Option<PathBuf>,
    /// Actions that are refused.
    pub offline_actions: Vec<String>,
    /// How many connections are served at once. One address alone gets at most seven eighths, and one without a request under
    /// way gives way after a second. As many others wait.
    pub max_connections: usize,
    /// How long a client may take for a request's headers (and for a TLS handshake), and how long a kept connection
    /// may rest between two requests: longer than clients rest, so that none sends into a connection that closes.
    pub header_timeout: Duration,
    /// How long a client may take for a request's body.
    pub body_timeout: Duration,
    /// How many bytes of bodies (those over 4 KiB) are held at once, over all connections; one address alone gets at most
    /// three quarters.
    pub body_budget: u32,
    /// How long requests under way may go on when the server stops.
    pub shutdown_grace: Duration,
    /// Where the audit log is written; `None` writes none.
    pub audit: Option<AuditOptions>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            regions: cetcd_api::REGIONS.iter().map(|region| (*region).to_owned()).collect(),
            service_domains: vec!["cetcd.tencentcloudapi.com".to_owned()],
            trusted_proxies: Vec::new(),
            path: "/".to_owned(),
            metrics_networks: private_networks(),
            requests_per_second: 20,
            caps: Caps::default(),
            replay_journal: None,
            offline_actions: Vec::new(),
            max_connections: 1024,
            header_timeout: Duration::from_mins(1),
            body_timeout: Duration::from_secs(30),
            body_budget: 64 << 20,
            shutdown_grace: Duration::from_secs(10),
            audit: None,
        }
    }
}

/// The machine itself, and the networks that are not routed on the internet.
pub fn private_networks() -> Vec<IpNet> {
    let networks = [
        "127.0.0.0/8",
        "::1/128",
        "10.0.0.0/8",
        "172.16.0.0/12",
        "192.168.0.0/16",
        "169.254.0.0/16",
        "fc00::/7",
        "fe80::/10",
    ];
    networks.iter().filter_map(|network| network.parse().ok()).collect()
}
