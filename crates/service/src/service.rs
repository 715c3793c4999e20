//! The dependencies of the handlers.

use std::sync::Arc;

use cetcd_alert::Alertmanager;
use cetcd_cluster::{Clusters, DataWriter};
use cetcd_core::{
    Clock, Entropy, EtcdVersion,
    desired::{network::Networks, production::Setup},
};
use cetcd_etcd::Installer;
use cetcd_monitor::Monitor;
use cetcd_store::{seal::Sealer, view::View};

use crate::{
    Accounts, AllowedBuckets, AuditOptions, BackupStorage, Charging, HostRoutes, KeyAccess, MemberLogs, MemberSites,
    PrometheusCatalogue, Queues, RequestStore, Tickets, Timer,
};

/// The limits of an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Instances of an account in a region, those under creation or deletion included.
    pub instances_per_region: usize,
    /// The number of public ports, which limits the instances of all accounts that can have a public address.
    pub public_ports: usize,
    /// The public ports that one account may use, or 0 for no limit. `None` means half of the ports if the server has
    /// several accounts.
    pub public_ports_per_account: Option<usize>,
    /// Whether an instance that was created for clients without credentials may be open to private networks.
    pub admits_anonymous: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self { instances_per_region: 5, public_ports: 0, public_ports_per_account: None, admits_anonymous: false }
    }
}

/// The dependencies of all handlers. It implements [`Handler`](crate::Handler) for every action.
pub struct Service {
    /// Where desired state is written.
    pub store: Arc<RequestStore>,
    /// The in-memory view that reads use. The caller drives the future that updates it.
    pub view: Arc<View>,
    /// The users, keys and policies that requests are checked against.
    pub accounts: Arc<Accounts>,
    /// Verifies the tokens of identity providers.
    pub logins: Arc<cetcd_oidc::Providers>,
    /// Seals the secrets of a request before they are stored, and opens certificates.
    pub sealer: Sealer,
    /// Generates IDs and secrets.
    pub entropy: Arc<dyn Entropy>,
    /// Bounds every wait of a handler.
    pub timer: Arc<dyn Timer>,
    /// Provides the time at which a request ends. The start time is in the request's context.
    pub clock: Arc<dyn Clock>,
    /// The VPCs and subnets that instances can be in.
    pub networks: Arc<Networks>,
    /// The regions served, as DescribeEtcdRegions is to list them.
    pub regions: Vec<String>,
    /// The versions of etcd on offer.
    pub versions: Arc<dyn Installer>,
    /// The known problems of etcd versions.
    pub advisories: Vec<cetcd_core::report::advisory::Advisory>,
    /// The versions on offer on Kubernetes.
    pub images: Vec<EtcdVersion>,
    /// The DNS domain of the Kubernetes cluster.
    pub cluster_domain: String,
    /// Reads from clusters.
    pub clusters: Clusters,
    /// Changes the keys, leases, users and roles of clusters. Every other change is the controller's.
    pub writer: Arc<dyn DataWriter>,
    /// Reads the logs of members.
    pub logs: Arc<dyn MemberLogs>,
    /// Asks endpoints about their clients.
    pub clients: Option<Arc<dyn crate::EndpointClients>>,
    /// Describes where members run. Without it, no instance can be released.
    pub sites: Option<Arc<dyn MemberSites>>,
    /// The backup storage.
    pub storage: Arc<dyn BackupStorage>,
    /// Knows who changed which key.
    pub history: Option<Arc<dyn crate::KeyHistory>>,
    /// The buckets that accounts may store backups in.
    pub buckets: AllowedBuckets,
    /// The setting `console.keys`. If it is unset, the defaults decide.
    pub key_access: Option<KeyAccess>,
    /// Reads earlier keys, and writes them back.
    pub past: Option<Arc<dyn crate::UndoPlanner>>,
    /// The requests for history and undo that clients are repeating.
    pub polls: Arc<crate::Polls>,
    /// The expensive results of recent requests for history.
    pub history_cache: Arc<crate::HistoryCache>,
    /// The audit log's settings, for reading it. `None` if no log is written.
    pub audit: Option<AuditOptions>,
    /// The members' recent metrics.
    pub monitor: Arc<Monitor>,
    /// The Alertmanager that stores silences, if there is one.
    pub alertmanager: Option<Alertmanager>,
    /// How ready the server's settings are for production.
    pub setup: Setup,
    /// Issues tickets for event streams.
    pub tickets: Arc<Tickets>,
    /// The limits of an account.
    pub limits: Limits,
    /// The routes that public addresses are chosen from. `None` if the settings name an address, or an agent chooses it.
    pub routes: Option<Arc<dyn HostRoutes>>,
    /// The prices, and how long expired instances are kept.
    pub charging: Charging,
    /// The default overlap of a CA rotation, in seconds.
    pub overlap_seconds: u64,
    /// The Prometheus settings.
    pub prometheus: PrometheusCatalogue,
    /// The requests that wait to change an instance.
    pub queues: Queues,
}

impl std::fmt::Debug for Service {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Service").field("regions", &self.regions).field("limits", &self.limits).finish_non_exhaustive()
    }
}
