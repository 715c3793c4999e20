//! The progress of closing the client connections that were opened before access was narrowed. See
//! `docs/design/certificates.md#closing-connections`.

use std::collections::BTreeSet;

use ipnet::IpNet;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::desired::narrowing::Narrowing;

/// The connections from before access was narrowed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OldConnections {
    /// The last mark in the desired state that this record accounts for.
    pub seen: Narrowing,
    /// Whether the controller has begun to turn authentication on or to change root's password. It is written before
    /// that action.
    pub awaits_auth: bool,
    /// On Kubernetes: the networks that the public address allowed at the last observation.
    pub public_networks: Vec<IpNet>,
    /// The changes that are being collected, so that clients reconnect only once for all of them.
    pub batch: Option<Batch>,
    /// The desired [`Cutoff::batches`] of the endpoint.
    pub batches: u32,
    /// Behind a plain Kubernetes Service: the members that have not stopped since access was narrowed.
    pub members: BTreeSet<u32>,
}

impl OldConnections {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Changes in a row that narrow access.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// When the controller saw the first.
    pub first: Timestamp,
    /// When it saw the last.
    pub last: Timestamp,
}

/// The changes for which an endpoint has closed all earlier connections.
///
/// An endpoint stores one number, and closes its connections whenever that changes. The number has both counts, so that
/// the endpoints and agents of earlier releases need no other request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Cutoff {
    /// The number of revoked certificates.
    pub revocations: u64,
    /// The number of batches of other changes.
    pub batches: u32,
}

impl Cutoff {
    /// The number that the endpoint stores. Without batches, it is the number of revocations, as in earlier releases.
    pub fn to_number(self) -> u64 {
        (u64::from(self.batches) << u32::BITS) | self.revocations
    }

    /// The reverse of [`Self::to_number`].
    pub fn from_number(number: u64) -> Self {
        Self {
            revocations: number & u64::from(u32::MAX),
            batches: u32::try_from(number >> u32::BITS).unwrap_or(u32::MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_keeps_both_counts_and_its_earlier_meaning() {
        let cutoff = Cutoff { revocations: 3, batches: 2 };
        assert_eq!(Cutoff::from_number(cutoff.to_number()), cutoff);
        assert_eq!(Cutoff::from_number(3), Cutoff { revocations: 3, batches: 0 });
    }
}
