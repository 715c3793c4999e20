//! Records that a member is out of service for routine maintenance, until it serves, shows a fault or exceeds its time
//! limit.
//!
//! The record changes what is reported, and never delays a repair. See `docs/design/diagnosis.md#planned-stops`.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{base::clock::has_elapsed, recorded::status::MemberRecord};

/// The event that stopped all processes of a host, as recorded by its runtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostStop {
    /// The host restarted, with or without an orderly shutdown.
    Reboot,
    /// Somebody ran `cetcd shutdown`.
    Shutdown,
}

/// Why a member is out of service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// It stopped together with the rest of its host.
    Host(HostStop),
    /// The controller restarts its process.
    Restart,
    /// The controller restarts it on Kubernetes, which may take a new pod and a new image.
    PodRestart,
    /// Its pod is evicted from a node that is being drained.
    Eviction,
    /// It joins or leaves the cluster, for a resize, a move or the replacement of a healthy member.
    #[serde(rename = "replacement")]
    Membership,
}

impl Cause {
    /// How long the stop counts as planned.
    pub fn max_duration(self) -> SignedDuration {
        SignedDuration::from_mins(match self {
            Self::Restart => 2,
            Self::Host(_) => 3,
            Self::PodRestart | Self::Eviction => 5,
            Self::Membership => 10,
        })
    }
}

/// The progress of a planned stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The member has not stopped yet.
    Announced,
    /// The member has stopped.
    Stopped,
    /// The member runs again, so another exit is a crash.
    Starting,
}

/// The record of one member's planned stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedStop {
    /// The reason for the stop.
    pub cause: Cause,
    /// When the controller decided on the stop or first saw it. The time that a host was off does not count.
    pub since: Timestamp,
    /// Its progress.
    pub stage: Stage,
}

impl PlannedStop {
    /// A stop that has just been announced.
    pub fn new(cause: Cause, since: Timestamp) -> Self {
        Self { cause, since, stage: Stage::Announced }
    }

    /// Whether the stop has lasted too long to count as planned.
    pub fn has_expired(self, now: Timestamp) -> bool {
        has_elapsed(self.since, self.cause.max_duration(), now)
    }
}

impl MemberRecord {
    /// Whether it has served, and the controller has taken it out of the cluster as planned.
    pub fn is_removed_as_planned(&self) -> bool {
        let is_removal = |stop: PlannedStop| (stop.cause, stop.stage) == (Cause::Membership, Stage::Stopped);
        self.version.is_some() && self.planned_stop.is_some_and(is_removal)
    }
}
