//! The disks and logs of the machines that members run on, for the monitor and the handlers.

use std::time::Duration;

use async_trait::async_trait;
use cetcd_controller::World;
use cetcd_core::{
    Instance,
    effects::{
        member::{LogPage, LogRange, MemberSpec},
        release::Site,
    },
    report::disk::merge_by_file_system,
};
use cetcd_monitor::{Disk, Disks};
use cetcd_runtime::clients::{Part, Report};
use cetcd_runtime_process::{MeasuredFolder, measure_disks};
use cetcd_service::{EndpointClients, LogError, MemberLogs, MemberSites, SiteError};

/// How long an observation of file systems may take.
const DISKS_TIMEOUT: Duration = Duration::from_secs(2);

/// The machines of the service and its members.
pub struct Hosts {
    /// Provides the runtime of each instance.
    pub world: World,
    /// The folders whose file systems are watched.
    pub places: Vec<MeasuredFolder>,
}

#[async_trait]
impl Disks for Hosts {
    async fn measure(&self) -> Vec<Disk> {
        let places = self.places.clone();
        // A file system that hangs, as a network one may, must not delay the others.
        let own = cetcd_driver::spawn_blocking(move || measure_disks(&places));
        let own = tokio::time::timeout(DISKS_TIMEOUT, own);
        let of_members = tokio::time::timeout(DISKS_TIMEOUT, self.world.members.disks());
        let (own, of_members) = tokio::join!(own, of_members);
        let own = own.ok().and_then(Result::ok).unwrap_or_default();
        merge_by_file_system(own.into_iter().chain(of_members.ok().and_then(Result::ok).unwrap_or_default()))
    }
}

#[async_trait]
impl MemberLogs for Hosts {
    async fn read(&self, instance: &Instance, ordinal: u32, range: LogRange) -> Result<LogPage, LogError> {
        let world = self.world.for_instance(instance).ok_or(LogError::NoRuntime)?;
        world.members.read_log(&instance.id, ordinal, range).await.map_err(|error| LogError::Runtime(error.into()))
    }
}

#[async_trait]
impl MemberSites for Hosts {
    async fn site(&self, instance: &Instance, member: &MemberSpec, subnet_id: &str) -> Result<Site, SiteError> {
        let world = self.world.for_instance(instance).ok_or(SiteError::NoRuntime)?;
        world.members.standalone_setup(member, subnet_id).await.map_err(|error| SiteError::Runtime(error.into()))
    }

    async fn lack_of_room(&self, count: u32) -> Option<String> {
        // A member that is written to soon needs more than its empty files.
        const FIRST_WRITES_BYTES: u64 = 32_000_000;

        let error = self.world.members.require_room_for_members(count, FIRST_WRITES_BYTES).await.err()?;
        matches!(error, cetcd_runtime::Error::NoSpace { .. }).then(|| error.to_string())
    }

    async fn stored_users(&self, instance: &Instance, ordinal: u32) -> Option<cetcd_core::security::users::UserTable> {
        let world = self.world.for_instance(instance)?;
        Some(world.members.read_stored_data(&instance.id, ordinal).await.ok()?.users)
    }
}

#[async_trait]
impl EndpointClients for Hosts {
    async fn report(&self, instance: &Instance, part: Part) -> Result<Option<Report>, LogError> {
        let world = self.world.for_instance(instance).ok_or(LogError::NoRuntime)?;
        world.endpoints.clients(&instance.id, part).await.map_err(|error| LogError::Runtime(error.into()))
    }
}
