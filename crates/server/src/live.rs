//! What the API's handlers and the monitor ask of live members: metrics, statuses, keys.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use cetcd_controller::World;
use cetcd_core::{
    Instance,
    disk::merged,
    member::{LogPage, LogRange},
    status::MemberRecord,
};
use cetcd_etcd::{
    MemberStatus,
    admin::{ClientCredentials, EtcdAdmin, Target},
    browse::{FoundLease, KeyPage, KeyRange},
    client::LiveAdmin,
    edit::Edit,
    operator::EtcdOperator,
    users::{Change, Page, Part, Role, User},
};
use cetcd_monitor::{Disk, LiveMembers};
use cetcd_runtime_process::{Place, measure};
use cetcd_service::LiveClusters;
use cetcd_store::records;

/// How long an observation of file systems may take.
const DISKS_TIMEOUT: Duration = Duration::from_secs(2);

/// Live members, asked with the certificates that the controller has opened.
pub struct Live {
    /// What the controller acts through.
    pub world: World,
    /// Asks members.
    pub admin: Arc<LiveAdmin>,
    /// The folders whose file systems are watched.
    pub places: Vec<Place>,
}

impl Live {
    /// In the leader the controller does that.
    async fn learn_passwords(&self, instance: &Instance) -> cetcd_store::Result<()> {
        let (id, world) = (&instance.id, &self.world);
        if instance.spec.cluster.auth.password_generation > 0
            && world.leadership.epoch().is_none()
            && let Some(entry) = world.store.get(&records::root_passwords_key(id)).await?
        {
            self.admin.log_in_with(id, &records::open_root_passwords(&world.sealer, id, &entry)?.newest_first());
        }
        Ok(())
    }

    async fn credentials(&self, instance: &Instance) -> Result<Option<Arc<ClientCredentials>>, String> {
        self.learn_passwords(instance).await.map_err(|error| error.to_string())?;
        if !instance.spec.cluster.security.https {
            return Ok(None);
        }
        let credentials = self.world.credentials(&instance.id).await.map_err(|error| error.to_string())?;
        credentials.ok_or_else(|| "the instance's certificates have not been issued yet".to_owned()).map(Some)
    }

    async fn targets(&self, instance: &Instance, members: &[MemberRecord]) -> Result<Vec<Target>, String> {
        let credentials = self.credentials(instance).await?;
        Ok(members.iter().map(|member| target(instance, member, credentials.clone())).collect())
    }

    async fn targets_or_none(&self, instance: &Instance, members: &[MemberRecord]) -> Vec<Target> {
        self.targets(instance, members).await.unwrap_or_else(|reason| {
            tracing::warn!(instance = %instance.id, reason, "cannot query the instance's members");
            Vec::new()
        })
    }

    async fn target(&self, instance: &Instance, member: &MemberRecord) -> Result<Target, String> {
        Ok(target(instance, member, self.credentials(instance).await?))
    }
}

fn target(instance: &Instance, member: &MemberRecord, credentials: Option<Arc<ClientCredentials>>) -> Target {
    Target { instance: instance.id.clone(), address: member.client, credentials }
}

#[async_trait]
impl LiveMembers for Live {
    async fn metrics(&self, instance: &Instance, member: &MemberRecord) -> Result<String, String> {
        let target = self.target(instance, member).await?;
        self.admin.metrics(&target).await.map_err(|error| error.to_string())
    }

    async fn disks(&self) -> Vec<Disk> {
        let places = self.places.clone();
        // One that does not answer, as a network's may, does not delay the others.
        let own = tokio::task::spawn_blocking(move || measure(&places));
        let own = tokio::time::timeout(DISKS_TIMEOUT, own);
        let of_members = tokio::time::timeout(DISKS_TIMEOUT, self.world.members.disks());
        let (own, of_members) = tokio::join!(own, of_members);
        let own = own.ok().and_then(Result::ok).unwrap_or_default();
        merged(own.into_iter().chain(of_members.ok().and_then(Result::ok).unwrap_or_default()))
    }
}

#[async_trait]
impl LiveClusters for Live {
    async fn log(&self, instance: &Instance, ordinal: u32, range: LogRange) -> Result<LogPage, String> {
        let world = self.world.of(instance).ok_or(
            "cannot read the member's log, because the instance's Kubernetes namespace is not in the `networks` \
             setting",
        )?;
        world.members.log(&instance.id, ordinal, range).await.map_err(|error| error.to_string())
    }

    async fn status(&self, instance: &Instance, member: &MemberRecord) -> Result<MemberStatus, String> {
        let target = self.target(instance, member).await?;
        self.admin.status(&target).await.map_err(|error| error.to_string())
    }

    async fn auth_enabled(&self, instance: &Instance, through: &[MemberRecord]) -> Result<bool, String> {
        let through = self.targets(instance, through).await?;
        self.admin.auth_enabled(&through).await.map_err(|error| error.to_string())
    }

    async fn keys(&self, instance: &Instance, through: &[MemberRecord], range: &KeyRange) -> Result<KeyPage, String> {
        let through = self.targets(instance, through).await?;
        self.admin.keys(&through, range).await.map_err(|error| error.to_string())
    }

    async fn leases(
        &self,
        instance: &Instance,
        through: &[MemberRecord],
        part: Part,
    ) -> Result<Page<FoundLease>, String> {
        let through = self.targets(instance, through).await?;
        self.admin.leases(&through, part).await.map_err(|error| error.to_string())
    }

    async fn edit(
        &self,
        instance: &Instance,
        through: &[MemberRecord],
        edit: &Edit,
    ) -> Result<bool, cetcd_etcd::Error> {
        self.admin.edit(&self.targets_or_none(instance, through).await, edit).await
    }

    async fn users(&self, instance: &Instance, through: &[MemberRecord], part: Part) -> Result<Page<User>, String> {
        let through = self.targets(instance, through).await?;
        self.admin.users(&through, part).await.map_err(|error| error.to_string())
    }

    async fn roles(&self, instance: &Instance, through: &[MemberRecord], part: Part) -> Result<Page<Role>, String> {
        let through = self.targets(instance, through).await?;
        self.admin.roles(&through, part).await.map_err(|error| error.to_string())
    }

    async fn change_users(
        &self,
        instance: &Instance,
        through: &[MemberRecord],
        change: &Change,
    ) -> Result<(), cetcd_etcd::Error> {
        self.admin.change_users(&self.targets_or_none(instance, through).await, change).await
    }
}
