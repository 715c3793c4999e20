//! The protocol between the control plane and an agent: JSON over HTTP/1.1 with mTLS.
//!
//! - `POST /v1/call` takes a [`Call`], and returns the method's result or its error.
//! - `POST /v1/make-data` takes the header [`MAKE_DATA_HEADER`] and a plain snapshot, and returns the result or the
//!   error.
//! - `POST /v1/test-restore` takes the header [`RESTORE_TEST_HEADER`] and a plain snapshot, and responds in the same
//!   way.
//! - `POST /v1/replay` takes the header [`REPLAY_JOB_HEADER`], a database and log entries. It returns the new database
//!   with the header [`REPLAY_RESULT_HEADER`], or the error.
//! - `GET /v1/changes` streams lines: an instance's ID when one of its processes exits, [`WORKLOAD_EXITED`] when a
//!   workload exits, and an empty line every [`HEARTBEAT_INTERVAL`].

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use cetcd_core::{
    EtcdVersion, InstanceId,
    desired::instance::Internet,
    effects::member::{LogRange, MemberCertificates, MemberSpec},
};
use cetcd_runtime::{EndpointSpec, NewData, Stop, WorkloadId, WorkloadSpec, clients};
use serde::{Deserialize, Serialize};

pub const CALL_PATH: &str = "/v1/call";
pub const MAKE_DATA_PATH: &str = "/v1/make-data";
pub const TEST_RESTORE_PATH: &str = "/v1/test-restore";
pub const REPLAY_PATH: &str = "/v1/replay";
pub const CHANGES_PATH: &str = "/v1/changes";

/// The header with a [`MakeData`].
pub const MAKE_DATA_HEADER: &str = "cetcd-make-data";

/// The header with a [`RestoreTest`](cetcd_core::recorded::backup::RestoreTest).
pub const RESTORE_TEST_HEADER: &str = "cetcd-restore-test";

/// The header with a [`Replay`](cetcd_core::recorded::backup::Replay).
pub const REPLAY_JOB_HEADER: &str = "cetcd-replay";

/// The header with a [`Replayed`](cetcd_core::recorded::backup::Replayed).
pub const REPLAY_RESULT_HEADER: &str = "cetcd-replayed";

/// The header with the [`Epoch`](cetcd_core::base::epoch::Epoch) of the caller, if it is the leader.
pub const EPOCH_HEADER: &str = "cetcd-epoch";

/// The line that reports the exit of a workload. Earlier releases ignore it, because it is not an instance ID.
pub const WORKLOAD_EXITED: &str = "workload";

/// The heartbeat interval while nothing changes.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// A method of the runtime traits, with its arguments.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Call {
    Place {
        instance: InstanceId,
        ordinal: u32,
        subnet: String,
        taken: BTreeSet<SocketAddr>,
    },
    Ensure(Box<MemberSpec>),
    PutCertificates {
        instance: InstanceId,
        ordinal: u32,
        certificates: Box<MemberCertificates>,
    },
    Stop {
        instance: InstanceId,
        ordinal: u32,
        stop: Stop,
    },
    Remove {
        instance: InstanceId,
        ordinal: u32,
    },
    V2Data {
        instance: InstanceId,
        ordinal: u32,
    },
    Examine {
        instance: InstanceId,
        ordinal: u32,
    },
    Inspect {
        instance: InstanceId,
        ordinal: u32,
    },
    ReadStoredData {
        instance: InstanceId,
        ordinal: u32,
    },
    ReadDatabase {
        instance: InstanceId,
        ordinal: u32,
        offset: u64,
    },
    RemoveLeftovers {
        instance: InstanceId,
        ordinal: u32,
    },
    Log {
        instance: InstanceId,
        ordinal: u32,
        range: LogRange,
    },
    Quarantine {
        instance: InstanceId,
        ordinal: u32,
        label: String,
    },
    DropQuarantined {
        instance: InstanceId,
        name: String,
    },
    SwapData {
        instance: InstanceId,
        ordinal: u32,
        token: String,
    },
    DropStaged {
        instance: InstanceId,
        ordinal: u32,
    },
    DropReplaced {
        instance: InstanceId,
    },
    Observe {
        instance: InstanceId,
    },
    Forget {
        instance: InstanceId,
    },
    Site {
        spec: Box<MemberSpec>,
        subnet: String,
    },
    Release {
        instance: InstanceId,
    },
    Disks,
    HasVersion(EtcdVersion),
    EnsureVersion(EtcdVersion),
    RaisesRevisions(EtcdVersion),
    PlaceEndpoint {
        subnet: String,
        taken: BTreeSet<SocketAddr>,
    },
    PlacePublic {
        #[serde(default)]
        wanted: Internet,
        taken: BTreeSet<SocketAddr>,
    },
    EnsureEndpoint(EndpointSpec),
    Pause {
        instance: InstanceId,
        longest: Duration,
        leaving: Option<SocketAddr>,
    },
    Resume {
        instance: InstanceId,
    },
    EndConnections {
        instance: InstanceId,
        revocations: u64,
    },
    RemoveEndpoint {
        instance: InstanceId,
    },
    ObserveEndpoint {
        instance: InstanceId,
    },
    Clients {
        instance: InstanceId,
        part: clients::Part,
    },
    Traffic,
    Workload(WorkloadCall),
}

/// A method of [`Workloads`](cetcd_runtime::Workloads). No variant names a program: the agent chooses the command.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WorkloadCall {
    Ensure(Box<WorkloadSpec>),
    Observe(WorkloadId),
    Stop(WorkloadId),
    Remove(WorkloadId),
}

impl WorkloadCall {
    fn timeout(&self) -> Duration {
        Duration::from_secs(match self {
            Self::Remove(_) => 15 * 60,
            Self::Ensure(_) | Self::Stop(_) => 60,
            Self::Observe(_) => 15,
        })
    }

    fn journal_entry(&self) -> Option<String> {
        match self {
            Self::Ensure(spec) => Some(format!("start-workload {}", spec.workload.id())),
            Self::Observe(_) => None,
            Self::Stop(id) => Some(format!("stop-workload {id}")),
            Self::Remove(id) => Some(format!("remove-workload {id}")),
        }
    }
}

impl Call {
    /// The timeout of the call, after which its outcome is unknown. It is long for calls that remove data or download a
    /// version.
    pub fn timeout(&self) -> Duration {
        match self {
            Self::Remove { .. }
            | Self::Quarantine { .. }
            | Self::DropQuarantined { .. }
            | Self::SwapData { .. }
            | Self::DropReplaced { .. }
            | Self::Forget { .. }
            | Self::EnsureVersion(_)
            | Self::RaisesRevisions(_) => Duration::from_mins(15),
            Self::Ensure(_) | Self::PutCertificates { .. } | Self::Stop { .. } => Duration::from_mins(1),
            Self::Inspect { .. } => Duration::from_millis(500),
            Self::Workload(call) => call.timeout(),
            _ => Duration::from_secs(15),
        }
    }

    /// Describes the call for the journal. Returns `None` if it changes no instance, and so needs no leader.
    pub fn journal_entry(&self) -> Option<String> {
        let to_member =
            |what: &str, instance: &InstanceId, ordinal: &u32| format!("{what} {}", instance.member_name(*ordinal));
        Some(match self {
            Self::Ensure(spec) => to_member("start", &spec.instance, &spec.ordinal),
            Self::PutCertificates { instance, ordinal, .. } => to_member("put-certificates", instance, ordinal),
            Self::Stop { instance, ordinal, .. } => to_member("stop", instance, ordinal),
            Self::Remove { instance, ordinal } => to_member("remove", instance, ordinal),
            Self::RemoveLeftovers { instance, ordinal } => to_member("remove-leftovers", instance, ordinal),
            Self::Quarantine { instance, ordinal, .. } => to_member("quarantine", instance, ordinal),
            Self::SwapData { instance, ordinal, .. } => to_member("swap-data", instance, ordinal),
            Self::DropQuarantined { instance, name } => format!("drop-quarantined {instance} {name}"),
            Self::DropStaged { instance, ordinal } => to_member("drop-staged", instance, ordinal),
            Self::DropReplaced { instance } => format!("drop-replaced {instance}"),
            Self::Forget { instance } => format!("forget {instance}"),
            Self::Release { instance } => format!("release {instance}"),
            Self::EnsureEndpoint(spec) => format!("route {}", spec.instance),
            Self::Pause { instance, .. } => format!("pause {instance}"),
            Self::Resume { instance } => format!("resume {instance}"),
            Self::EndConnections { instance, .. } => format!("end-connections {instance}"),
            Self::RemoveEndpoint { instance } => format!("remove-route {instance}"),
            Self::Workload(call) => return call.journal_entry(),
            Self::Place { .. }
            | Self::V2Data { .. }
            | Self::Examine { .. }
            | Self::Inspect { .. }
            | Self::ReadStoredData { .. }
            | Self::ReadDatabase { .. }
            | Self::Log { .. }
            | Self::Observe { .. }
            | Self::Site { .. }
            | Self::Disks
            | Self::HasVersion(_)
            | Self::EnsureVersion(_)
            | Self::RaisesRevisions(_)
            | Self::PlaceEndpoint { .. }
            | Self::PlacePublic { .. }
            | Self::ObserveEndpoint { .. }
            | Self::Clients { .. }
            | Self::Traffic => return None,
        })
    }
}

/// A request to restore the snapshot in the body into staged data.
#[derive(Serialize, Deserialize)]
pub struct MakeData {
    pub instance: InstanceId,
    pub version: EtcdVersion,
    pub raise_by: u64,
    pub members: Vec<NewData>,
}
