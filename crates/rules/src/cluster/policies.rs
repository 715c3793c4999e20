//! What the service does by itself, and when, for all instances.

use std::sync::Arc;

use cetcd_core::{
    base::window::Window,
    desired::instance::Spec,
    report::{advisory::Advisory, disk::LowWatermark},
};
use jiff::{SignedDuration, Timestamp};

/// What the service does by itself and what it leaves to a person.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each is an independent setting")]
pub struct Policies {
    /// Whether a cluster that lost its quorum for good continues with the best of its survivors; else a person has to ask
    /// for it.
    pub automatic_recovery: bool,
    /// When upkeep may disturb clients a little; never where absent.
    pub window: Option<Window>,
    /// How long the data of replaced members is kept in quarantine.
    pub quarantine_retention: SignedDuration,
    /// How long the machine of a member may be unreachable before the member is replaced; for ever where absent.
    pub replace_after: Option<SignedDuration>,
    /// The DNS domain of the Kubernetes cluster, unless it is the default one.
    pub cluster_domain: Option<String>,
    /// Whether a prepaid instance lets no client in once its lease has ended; else it continues.
    pub isolate_expired: bool,
    /// Whether an instance that was created for clients without credentials may be open to private networks.
    pub admits_anonymous: bool,
    /// Whether the leadership and clients are moved away from sick members.
    pub relieves_sick_members: bool,
    /// When a disk is nearly full, so that what is kept in quarantine goes earlier.
    pub low_disk: LowWatermark,
    /// What is known against versions of etcd.
    pub advisories: Arc<[Advisory]>,
}

impl Policies {
    /// Whether upkeep may disturb the clients of an instance now: by its own window, else by the service's.
    pub fn in_window(&self, spec: &Spec, now: Timestamp) -> bool {
        match &spec.meta.window {
            Some(own) => own.contains(now),
            None => self.window.as_ref().is_some_and(|window| window.contains(now)),
        }
    }
}
