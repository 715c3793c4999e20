//! The service handlers: what each action of the API does.
//!
//! ```text
//!   reads    ──► View (in memory, no I/O) ──► answer
//!   changes  ──► store: read ──► check ──► one transaction with a precondition ──► wait for the View ──► answer
//! ```
//!
//! A handler writes desired state and tasks, never a status, and touches no cluster: the controller follows.
//! Waiting for the view makes every caller read its own write. A transaction that lost a race is tried again
//! from the new state, a bounded number of times.
//!
//! Whatever belongs to another account or region is answered as if it did not exist, and so is an ID that has
//! not the form of one.

mod attributes;
mod audit;
mod backups;
mod cam;
mod cancel;
mod catalogue;
mod certificates;
mod charge;
mod clusters;
mod commit;
mod configuration;
mod converge;
mod create;
mod credentials;
mod delete;
mod discovery;
mod edit;
mod etcd_users;
mod events;
mod expiry;
mod health;
mod instances;
mod internet;
mod keys;
mod lookup;
mod members;
mod metrics;
mod monitoring;
mod operations;
mod owned;
mod parameters;
mod patching;
mod policies;
mod progress;
mod prometheus;
mod protection;
mod queue;
mod recover;
mod resize;
mod restore;
mod revoke;
mod rotate;
mod rpc_methods;
mod runtimes;
mod settings;
mod silences;
mod snapshots;
mod storage;
mod surroundings;
mod tasks;
#[cfg(test)]
mod tests;
mod transfers;
mod usage;

use std::sync::Arc;

use cetcd_alert::Alertmanager;
use cetcd_core::{Entropy, EtcdVersion, network::Networks};
use cetcd_etcd::Installer;
use cetcd_monitor::{LiveMembers, Monitor};
use cetcd_store::{seal::Sealer, view::View};

pub use catalogue::StoredSnapshots;
pub use clusters::LiveClusters;
pub use discovery::{Discovery, StoredTargets};
pub use keys::KeyAccess;
pub use prometheus::PrometheusCatalogue;
pub use queue::Queues;
pub use storage::Locate;
pub use transfers::{Transferred, Transfers};
pub use usage::{Charging, Prices};

use crate::{Accounts, AuditOptions, EventStreams, RequestStore};

/// What an account may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Instances of an account in a region, those under creation or deletion included.
    pub instances_per_region: usize,
    /// Instances of all accounts that can be open to the public at a time: how many public ports there are.
    pub public_ports: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { instances_per_region: 5, public_ports: 0 }
    }
}

/// The handlers of every action, on what they need: [`Handler`](crate::Handler) is implemented for each.
pub struct Service {
    /// Where desired state is written.
    pub store: Arc<RequestStore>,
    /// What is read from; the caller drives the future that feeds it.
    pub view: Arc<View>,
    /// Users, keys and policies as requests are held against them.
    pub accounts: Arc<Accounts>,
    /// Verifies logins elsewhere.
    pub logins: Arc<cetcd_oidc::Providers>,
    /// Seals the secrets of a request before they are stored, and opens certificates.
    pub sealer: Sealer,
    /// Draws the IDs of instances and tasks.
    pub entropy: Arc<dyn Entropy>,
    /// The VPCs and subnets that instances can be in.
    pub networks: Arc<Networks>,
    /// The regions served, as DescribeEtcdRegions is to list them.
    pub regions: Vec<String>,
    /// The versions of etcd on offer.
    pub versions: Arc<dyn Installer>,
    /// The versions on offer on Kubernetes.
    pub images: Vec<EtcdVersion>,
    /// The way to the members.
    pub members: Arc<dyn LiveMembers>,
    /// The way to clusters, for closer looks.
    pub clusters: Arc<dyn LiveClusters>,
    /// Lists backup storage.
    pub storage: Arc<dyn StoredSnapshots>,
    /// How far backups are that move now.
    pub transfers: Transfers,
    /// Looks for a snapshot in the backup storage.
    pub locate: Locate,
    /// What may be done with keys of instances through the API.
    pub key_access: KeyAccess,
    /// Where the audit log is, which is also read from; `None` where none is written.
    pub audit: Option<AuditOptions>,
    /// What members' metrics said over the last two hours.
    pub monitor: Arc<Monitor>,
    /// What keeps the silences of alerts, where there is one.
    pub alertmanager: Option<Alertmanager>,
    /// Gives tickets for streams of changes.
    pub streams: Arc<EventStreams>,
    /// What an account may have.
    pub limits: Limits,
    /// What instances cost, and how long they stay after their lease.
    pub charging: Charging,
    /// How long both CAs are good in a rotation of credentials where a request does not say, in seconds.
    pub overlap_seconds: u64,
    /// What there is of Prometheus instances.
    pub prometheus: PrometheusCatalogue,
    /// The requests that wait to change an instance; none at the start.
    pub queues: Queues,
}

impl std::fmt::Debug for Service {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Service").field("regions", &self.regions).field("limits", &self.limits).finish_non_exhaustive()
    }
}
