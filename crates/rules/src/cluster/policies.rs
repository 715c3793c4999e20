//! The service-wide settings for automatic actions.

use std::sync::Arc;

use cetcd_core::{
    base::window::Window,
    desired::instance::Spec,
    report::{advisory::Advisory, disk::LowWatermark},
};
use jiff::{SignedDuration, Timestamp};

/// Which actions the service takes automatically, and when.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each is an independent setting")]
pub struct Policies {
    /// Whether a cluster that has lost its quorum for good is recovered from its best survivor without a request.
    pub automatic_recovery: bool,
    /// The maintenance window. `None` means that it never opens.
    pub window: Option<Window>,
    /// How long the data of replaced members is kept in quarantine.
    pub quarantine_retention: SignedDuration,
    /// How long a member's machine may be unreachable before the member is replaced. `None` means no limit.
    pub replace_after: Option<SignedDuration>,
    /// The DNS domain of the Kubernetes cluster, unless it is the default one.
    pub cluster_domain: Option<String>,
    /// Whether an instance refuses clients once its prepaid period has expired.
    pub isolate_expired: bool,
    /// Whether an instance that was created for clients without credentials may be open to private networks.
    pub admits_anonymous: bool,
    /// The threshold for a nearly full disk, at which quarantined data is deleted early.
    pub low_disk: LowWatermark,
    /// The known issues of etcd versions.
    pub advisories: Arc<[Advisory]>,
}

impl Policies {
    /// Whether the instance's maintenance window is open. The service's window applies if it has none.
    pub fn in_maintenance_window(&self, spec: &Spec, now: Timestamp) -> bool {
        match &spec.meta.window {
            Some(own) => own.contains(now),
            None => self.window.as_ref().is_some_and(|window| window.contains(now)),
        }
    }

    /// Whether both moments lie in the same opening of the instance's maintenance window.
    pub fn in_same_maintenance_window(&self, spec: &Spec, earlier: Timestamp, now: Timestamp) -> bool {
        let opening_day = |moment| match &spec.meta.window {
            Some(own) => own.opening_day(moment),
            None => self.window.as_ref()?.opening_day(moment),
        };
        opening_day(now).is_some_and(|day| opening_day(earlier) == Some(day))
    }
}
