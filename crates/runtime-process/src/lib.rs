//! Runs members and the endpoint as processes on this machine, which outlive the service.
//!
//! [`ProcessMembers`] and [`ProcessEndpoints`] share one root folder. [`ProcessWorkloads`] has a separate root.
//!
//! ```text
//! root/address-block                         the B of 127.B.0.0/16
//! root/members/{instance}/{ordinal}/         data/ tls/ log/ process.json limits.json advertised.json
//! root/members/{instance}/released           marks members that no longer belong to cetcd
//! root/snapshots/{instance}/                 taken before upgrades
//! root/aside/{instance}/{label}-{ordinal}/   data in quarantine: no member starts from it any more
//! root/replaced/{instance}/{token}/          what a restore replaced, by ordinal
//! root/members/{instance}/{ordinal}/.kept/   aside/ and replaced/, if the member is on another file system
//! root/endpoint/                             routes/ status.json lock log/ process.json
//! ```
//!
//! `process.json` identifies a process by its pid, start time and boot ID. If that file is lost, the marker in the
//! process's environment identifies it. The next runtime that opens the root adopts the process. Dropping a runtime
//! stops nothing.

mod addresses;
mod certificates;
mod cgroup;
mod changes;
mod delegation;
mod disks;
mod endpoint;
mod endpoints;
mod file_check;
mod files;
mod find;
mod handle;
mod heartbeat;
mod identity;
mod kept;
mod launcher;
mod liveness;
mod logs;
mod member;
mod member_limits;
mod member_ports;
mod members;
mod oom;
mod peer_relays;
mod quarantine;
mod record;
mod release;
mod replace;
mod reserved_space;
pub mod residents;
mod routes;
mod space;
mod spawn;
mod supervised;
mod untried_limit;
mod workloads;
mod write_back;

#[cfg(test)]
mod tests;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cetcd_core::{
    Clock,
    base::clock::SystemClock,
    desired::{instance::Resources, network::Networks},
};

use self::member::blocking;
pub use self::{
    addresses::{AddressMode, PublicRange},
    disks::{MeasuredFolder, measure_disks},
    endpoint::endpoint_dir,
    endpoints::ProcessEndpoints,
    launcher::{LaunchError, Launcher, MemberToRestore},
    logs::{rotate, rotate_periodically, with_rotated_files},
    members::ProcessMembers,
    routes::{connected_networks, local_address_for},
    spawn::exec_session,
    workloads::{ProcessWorkloads, WorkloadOptions},
};
pub use cetcd_runtime::CommandLine;
use cetcd_runtime::Error;

/// How members and the endpoint are run as processes.
#[derive(Clone)]
pub struct Options {
    /// The root folder. It is created with mode 0700 if it does not exist.
    pub root: PathBuf,
    /// The subnets, which map to addresses by their order.
    pub networks: Networks,
    /// A prefix for every command, which starts a new session through [`exec_session`]. Without it, a process only gets
    /// its own process group.
    pub session_wrapper: Option<CommandLine>,
    /// How addresses are assigned.
    pub addresses: AddressMode,
    /// The range for public addresses. `None` turns them off.
    pub internet: Option<PublicRange>,
    /// The time between SIGTERM and SIGKILL.
    pub grace: Duration,
    /// The maximum number of concurrent client connections per instance.
    pub connections: usize,
    /// Limits of members whose specification has none.
    pub default_resources: Option<Resources>,
    /// Provides the times of starts and exits.
    pub clock: Arc<dyn Clock>,
    /// A log larger than this, in bytes, is rotated; three old ones are kept.
    pub log_bytes: u64,
    /// The cgroup mount point.
    pub cgroup_root: PathBuf,
    /// Whether this runtime enforces limits. In a pod, Kubernetes does.
    pub enforces_limits: bool,
    /// The setting `runtime.enforce_limits`. If it is off, members with limits report that those are not enforced.
    pub allows_limits: bool,
}

impl Options {
    /// Returns the default options.
    pub fn new(root: impl Into<PathBuf>, networks: Networks) -> Self {
        Self {
            root: root.into(),
            networks,
            session_wrapper: None,
            addresses: AddressMode::Auto,
            internet: None,
            grace: Duration::from_secs(10),
            connections: 4096,
            default_resources: None,
            clock: Arc::new(SystemClock),
            log_bytes: 16 * 1024 * 1024,
            cgroup_root: PathBuf::from("/sys/fs/cgroup"),
            enforces_limits: true,
            allows_limits: true,
        }
    }
}

/// The folder of all members, `{instance}/{ordinal}/`, within a runtime's root.
pub fn members_dir(root: &Path) -> PathBuf {
    root.join("members")
}

impl Options {
    /// Lifts the members' limits if systemd could not start the service again with them. Call it before exiting.
    pub fn release_cgroups(&self) -> std::io::Result<()> {
        cgroup::Cgroups::new(&self.cgroup_root, &std::path::absolute(&self.root)?, self.allows_limits).release_unit()
    }

    /// Creates the root folder and returns its absolute path. Links are not resolved, so that it matches the endpoint's
    /// command line.
    async fn open_root(&self) -> Result<PathBuf, Error> {
        let given = self.root.clone();
        let failed = Error::io(format!("open {}", given.display()));
        let make = move || std::path::absolute(given).and_then(|root| files::private_dir(&root).map(|()| root));
        blocking(make).await.map_err(failed)
    }
}
