//! What a runtime could not do.

use std::path::PathBuf;

use cetcd_core::{
    InstanceId,
    base::{epoch::Epoch, presence::Doubt},
};
use serde::{Deserialize, Serialize};

use crate::WorkloadId;

/// What a runtime could not do.
#[derive(Debug, Clone, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Error {
    /// Every address of the subnet is taken.
    #[error("subnet {subnet} has no free address left; delete instances or configure a larger network")]
    NoAddress {
        /// The subnet.
        subnet: String,
    },
    /// The subnet is not configured.
    #[error("subnet {subnet} is not in the configured networks")]
    UnknownSubnet {
        /// The subnet.
        subnet: String,
    },
    /// Every public address is taken, or there is none.
    #[error("no public address is free: {reason}")]
    NoPublicAddress {
        /// What to do.
        reason: String,
    },
    /// A member's command line could not be made.
    #[error("{member} cannot be started: {reason}")]
    Command {
        /// The member's name.
        member: String,
        /// Why.
        reason: String,
    },
    /// The host has no program for a workload.
    #[error("cannot start {workload}: its program is not installed on this host")]
    NotInstalled {
        /// The workload.
        workload: WorkloadId,
    },
    /// A workload's file would be outside its configuration directory.
    #[error("invalid file name {path:?} for {workload}: it must be a relative path without `..`")]
    WorkloadFile {
        /// The workload.
        workload: WorkloadId,
        /// The rejected path.
        path: PathBuf,
    },
    /// A workload was requested from the agent of a host.
    #[error("this agent does not run workloads; only the agent in a pod does")]
    NoWorkloads,
    /// The runtime has no way to run members without cetcd.
    #[error("this runtime cannot release members")]
    CannotRelease,
    /// The operating system refused.
    #[error("cannot {doing}: {source}")]
    Io {
        /// What was tried, with the path or address.
        doing: String,
        /// What the system said.
        source: SystemError,
    },
    /// A member was to go on with its data, and there is none: it could vote against what it once promised.
    #[error("{member} has lost its data and can only rejoin as a new member")]
    NoData {
        /// The member's name.
        member: String,
    },
    /// A member was to go on with its data, and it is not known whether that is there.
    #[error("{member} was not started, because it is unknown whether its data is intact: {doubt}")]
    Unreadable {
        /// The member's name.
        member: String,
        /// What could not be read, and why.
        doubt: Doubt,
    },
    /// A member's data was to be removed or moved while its process runs.
    #[error("{member} is still running; stop it before changing its data")]
    StillRunning {
        /// The member's name.
        member: String,
    },
    /// Data could not be made of a snapshot.
    #[error("cannot restore the data of {instance} from a snapshot: {reason}")]
    Data {
        /// The instance.
        instance: InstanceId,
        /// What the tool said, or why there is none.
        reason: String,
    },
    /// A disk is too small for the data of a restore.
    #[error("{reason}")]
    NoSpace {
        /// The directory, and the needed and free space.
        reason: String,
    },
    /// A version of etcd could not be brought to where members run.
    #[error("{reason}")]
    Software {
        /// Which version, what was tried, and what to do.
        reason: String,
        /// Whether another try may help.
        retryable: bool,
    },
    /// The agent that runs the members did not answer: what it did is not known.
    #[error("the agent at {address} is unreachable: {reason}")]
    Unreachable {
        /// Where it was asked.
        address: String,
        /// What happened instead.
        reason: String,
    },
    /// An agent has heard from a later leader, or this control plane does not lead. Nothing was done.
    #[error(
        "the agent refused the request: it accepts only a control plane leader of epoch (election number) {newest} or \
         later. If the metadata store was restored by hand, run \
         `cetcd store migrate`, which starts a new epoch"
    )]
    Fenced {
        /// The highest that the agent has seen.
        newest: Epoch,
    },
    /// An orchestrator refused, or did not answer.
    #[error("cannot {doing}: {reason}")]
    Orchestrator {
        /// What was tried, with the kind and name of the object.
        doing: String,
        /// What it said.
        reason: String,
    },
    /// A pod is starting normally, so its agent does not respond yet.
    #[error("the pod {pod} is still starting")]
    Starting {
        /// The pod's name.
        pod: String,
    },
    /// A replay or a restore test exceeded a memory limit.
    #[error("{reason}")]
    OutOfMemory {
        /// The limit, and the next step if one is known.
        reason: String,
    },
    /// Something did not happen in its time.
    #[error("{what} within {seconds} s")]
    Timeout {
        /// What did not happen, in words.
        what: String,
        /// How long was waited.
        seconds: u64,
    },
}

impl Error {
    /// Wraps an I/O error with the operation that failed.
    pub fn io(doing: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let doing = doing.into();
        move |source| Self::Io { doing, source: source.into() }
    }

    /// Wraps the error of a check for free space.
    pub fn of_space_check(error: std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::StorageFull => Self::NoSpace { reason: error.to_string() },
            _ => Self::io("check the free disk space")(error),
        }
    }

    /// Whether the same call may succeed later without anything being changed by a person.
    pub fn is_retryable(&self) -> bool {
        !matches!(
            self,
            Self::UnknownSubnet { .. }
                | Self::NotInstalled { .. }
                | Self::WorkloadFile { .. }
                | Self::NoWorkloads
                | Self::CannotRelease
                | Self::Software { retryable: false, .. }
        )
    }
}

/// What the operating system said, in a form that can be passed on between machines.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[error("{text}")]
pub struct SystemError {
    /// In words, with the number of the error where there is one.
    pub text: String,
}

impl From<std::io::Error> for SystemError {
    fn from(error: std::io::Error) -> Self {
        Self { text: error.to_string() }
    }
}

impl From<std::io::ErrorKind> for SystemError {
    fn from(kind: std::io::ErrorKind) -> Self {
        std::io::Error::from(kind).into()
    }
}
