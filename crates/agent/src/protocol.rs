//! What is sent between the control plane and an agent: HTTP/1.1 over mTLS, bodies of JSON.
//!
//! | request | its body | the answer |
//! |---|---|---|
//! | `POST /v1/call` | a [`Call`] | the result of the method, or its error |
//! | `POST /v1/make-data` with the header [`MAKE_DATA`] | the plain snapshot | the same |
//! | `POST /v1/test-restore` with the header [`RESTORE_TEST`] | the plain snapshot | the same |
//! | `GET /v1/changes` | | a line for each instance of which a process ended; an empty one every [`BEAT`] |

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use cetcd_core::{
    EtcdVersion, InstanceId,
    member::{LogRange, MemberCertificates, MemberSpec},
};
use cetcd_runtime::{NewData, Stop};
use serde::{Deserialize, Serialize};

pub const CALL: &str = "/v1/call";
pub const DATA: &str = "/v1/make-data";
pub const TEST: &str = "/v1/test-restore";
pub const CHANGES: &str = "/v1/changes";

/// The header with a [`MakeData`].
pub const MAKE_DATA: &str = "cetcd-make-data";

/// The header with a [`RestoreTest`](cetcd_core::backup::RestoreTest).
pub const RESTORE_TEST: &str = "cetcd-restore-test";

/// How often an agent shows that it lives while nothing changes.
pub const BEAT: Duration = Duration::from_secs(5);

/// A method of [`Members`](cetcd_runtime::Members) or [`Software`](cetcd_runtime::Software), and what it is called with.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Call {
    Place { instance: InstanceId, ordinal: u32, subnet: String, taken: BTreeSet<SocketAddr> },
    Ensure(Box<MemberSpec>),
    PutCertificates { instance: InstanceId, ordinal: u32, certificates: Box<MemberCertificates> },
    Stop { instance: InstanceId, ordinal: u32, stop: Stop },
    Remove { instance: InstanceId, ordinal: u32 },
    Examine { instance: InstanceId, ordinal: u32 },
    Log { instance: InstanceId, ordinal: u32, range: LogRange },
    Quarantine { instance: InstanceId, ordinal: u32, label: String },
    DropQuarantined { instance: InstanceId, name: String },
    SwapData { instance: InstanceId, ordinal: u32, token: String },
    DropReplaced { instance: InstanceId },
    Observe { instance: InstanceId },
    Forget { instance: InstanceId },
    Disks,
    HasVersion(EtcdVersion),
    EnsureVersion(EtcdVersion),
    RaisesRevisions(EtcdVersion),
}

impl Call {
    /// How long its answer may take before it is not known what was done. Removing data takes as long as the disk does, and a
    /// version as long as its download.
    pub fn longest(&self) -> Duration {
        match self {
            Self::Place { .. }
            | Self::Examine { .. }
            | Self::Log { .. }
            | Self::Observe { .. }
            | Self::Disks
            | Self::HasVersion(_) => Duration::from_secs(15),
            Self::Ensure(_) | Self::PutCertificates { .. } | Self::Stop { .. } => Duration::from_secs(60),
            _ => Duration::from_secs(15 * 60),
        }
    }
}

/// Data that is to be made of the snapshot that follows.
#[derive(Serialize, Deserialize)]
pub struct MakeData {
    pub instance: InstanceId,
    pub version: EtcdVersion,
    pub raise_by: u64,
    pub members: Vec<NewData>,
}
