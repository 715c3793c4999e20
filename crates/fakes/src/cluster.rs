//! A cluster whose responses the caller supplies.

use std::{net::SocketAddr, slice, sync::Arc, time::Duration};

use async_trait::async_trait;
use cetcd_cluster::{
    Address, Alarm, ClusterAdmin, ClusterMember, ClusterReader, Clusters, DataWriter, Error, KvHash, Login,
    MemberStatus, Result, SnapshotStream, Target, TargetResolver,
    browse::{FoundLease, KeyPage, KeyRange},
    edit::{Edit, EditOutcome},
    external::{AddressGate, Credentials, ExternalCluster},
    users::{Change, Page, PageRequest, Role, User},
};
use cetcd_core::{
    Instance, InstanceId,
    desired::external::network::ForbiddenAddress,
    effects::member::MemberCertificates,
    observed::{Serving, divergence::UserCopy, tally::Position},
    recorded::status::MemberRecord,
};

/// Returns the error for a request that none of `through` responds to.
pub fn no_response(through: &[Target]) -> Error {
    through.first().map_or(Error::NoMemberToAsk, |target| Error::NotServing {
        address: target.address().clone(),
        reason: "the fake member does not respond".to_owned(),
    })
}

/// The responses of a [`FakeCluster`]. Each method stands for the cluster operation of the same name, and fails with
/// [`no_response`] by default.
#[async_trait]
#[expect(missing_docs, reason = "the cluster traits document the operations")]
pub trait Responses: Send + Sync + 'static {
    fn probe(&self, target: &Target) -> Result<Serving> {
        Err(no_response(slice::from_ref(target)))
    }

    async fn metrics(&self, target: &Target) -> Result<String> {
        Err(no_response(slice::from_ref(target)))
    }

    fn status(&self, target: &Target) -> Result<MemberStatus> {
        Err(no_response(slice::from_ref(target)))
    }

    fn members(&self, through: &[Target]) -> Result<Vec<ClusterMember>> {
        Err(no_response(through))
    }

    fn auth_enabled(&self, through: &[Target]) -> Result<bool> {
        Err(no_response(through))
    }

    fn keys(&self, through: &[Target], _range: &KeyRange) -> Result<KeyPage> {
        Err(no_response(through))
    }

    fn users(&self, through: &[Target], _part: PageRequest) -> Result<Page<User>> {
        Err(no_response(through))
    }

    fn roles(&self, through: &[Target], _part: PageRequest) -> Result<Page<Role>> {
        Err(no_response(through))
    }

    fn edit(&self, through: &[Target], _edit: &Edit) -> Result<Option<EditOutcome>> {
        Err(no_response(through))
    }

    fn change_users(&self, through: &[Target], _change: &Change) -> Result<()> {
        Err(no_response(through))
    }

    fn move_leader(&self, target: &Target, _to: u64) -> Result<()> {
        Err(no_response(slice::from_ref(target)))
    }
}

/// Implements the cluster traits with [`Responses`]. The cluster has no alarms and no leases, and maintenance succeeds at
/// once. Snapshots, hashes, and changes to membership or authentication fail.
pub struct FakeCluster(Arc<dyn Responses>);

impl FakeCluster {
    /// Creates a cluster that responds with `responses`.
    pub fn new(responses: Arc<dyn Responses>) -> Arc<Self> {
        Arc::new(Self(responses))
    }

    /// Returns read access to this cluster for every instance.
    pub fn clusters(self: &Arc<Self>) -> Clusters {
        Clusters { targets: Arc::new(PlainTargets), reader: Arc::clone(self) as _, gate: Arc::new(ClosedGate) }
    }
}

/// Addresses members without loading any credentials.
struct PlainTargets;

#[async_trait]
impl TargetResolver for PlainTargets {
    async fn resolve(&self, instance: &Instance, members: &[MemberRecord]) -> Result<Vec<Target>> {
        Ok(members.iter().map(|member| Target::hosted(instance.id.clone(), member.client, None)).collect())
    }

    async fn external(&self, instance: &Instance) -> Result<ExternalCluster> {
        Ok(ExternalCluster::new(instance.id.clone(), &instance.account, Arc::new(ClosedGate), Credentials::default()))
    }
}

/// Forbids every external address.
pub struct ClosedGate;

#[async_trait]
impl AddressGate for ClosedGate {
    async fn resolve(&self, _: &str, address: &Address) -> Result<Vec<SocketAddr>> {
        Err(Error::Forbidden { address: address.clone(), why: ForbiddenAddress::NotAllowed })
    }
}

#[async_trait]
impl ClusterReader for FakeCluster {
    fn set_password_candidates(&self, _: &InstanceId, _: &[&str]) {}

    fn forget_instance(&self, _: &InstanceId) {}

    async fn probe(&self, target: &Target) -> Result<Serving> {
        self.0.probe(target)
    }

    async fn probe_with_timeout(&self, target: &Target, _: Duration) -> Result<Serving> {
        self.0.probe(target)
    }

    async fn metrics(&self, target: &Target) -> Result<String> {
        self.0.metrics(target).await
    }

    async fn position(&self, target: &Target, _: u64) -> Result<Option<Position>> {
        self.0.probe(target).map(|_| Some(Position { index: u64::MAX, revision: 1 }))
    }

    async fn user_names(&self, target: &Target) -> Result<Vec<String>> {
        Err(no_response(slice::from_ref(target)))
    }

    async fn user_copy(&self, target: &Target, _: &str) -> Result<UserCopy> {
        Err(no_response(slice::from_ref(target)))
    }

    async fn check_peer(&self, target: &Target) -> Result<()> {
        Err(no_response(slice::from_ref(target)))
    }

    async fn members(&self, through: &[Target]) -> Result<Vec<ClusterMember>> {
        self.0.members(through)
    }

    async fn local_member_list(&self, target: &Target) -> Result<Vec<ClusterMember>> {
        self.0.members(slice::from_ref(target))
    }

    async fn alarms(&self, _: &[Target]) -> Result<Vec<Alarm>> {
        Ok(Vec::new())
    }

    async fn hash_kv(&self, target: &Target, _: i64) -> Result<KvHash> {
        Err(no_response(slice::from_ref(target)))
    }

    async fn status(&self, target: &Target) -> Result<MemberStatus> {
        self.0.status(target)
    }

    async fn auth_enabled(&self, through: &[Target]) -> Result<bool> {
        self.0.auth_enabled(through)
    }

    async fn check_password(&self, _: &[Target], _: &Login) -> Result<Option<bool>> {
        Ok(None)
    }

    async fn snapshot(&self, target: &Target, _: Option<&Login>) -> Result<SnapshotStream> {
        Err(no_response(slice::from_ref(target)))
    }

    async fn keys(&self, through: &[Target], range: &KeyRange) -> Result<KeyPage> {
        self.0.keys(through, range)
    }

    async fn leases(&self, _: &[Target], _: PageRequest) -> Result<Page<FoundLease>> {
        Ok(Page { items: Vec::new(), total: 0 })
    }

    async fn users(&self, through: &[Target], part: PageRequest) -> Result<Page<User>> {
        self.0.users(through, part)
    }

    async fn roles(&self, through: &[Target], part: PageRequest) -> Result<Page<Role>> {
        self.0.roles(through, part)
    }
}

#[async_trait]
impl DataWriter for FakeCluster {
    async fn edit(&self, through: &[Target], edit: &Edit) -> Result<Option<EditOutcome>> {
        self.0.edit(through, edit)
    }

    async fn change_users(&self, through: &[Target], change: &Change) -> Result<()> {
        self.0.change_users(through, change)
    }
}

#[async_trait]
impl ClusterAdmin for FakeCluster {
    async fn wait_until_serving_peers(&self, _: SocketAddr, _: &MemberCertificates, _: Duration) -> bool {
        true
    }

    async fn await_in_flight_requests(&self, _: &[Target], _: Duration) -> bool {
        true
    }

    async fn add_member(&self, through: &[Target], _: &str, _: bool) -> Result<u64> {
        Err(no_response(through))
    }

    async fn promote_member(&self, through: &[Target], _: u64) -> Result<bool> {
        Err(no_response(through))
    }

    async fn remove_member(&self, through: &[Target], _: u64) -> Result<()> {
        Err(no_response(through))
    }

    async fn update_member(&self, through: &[Target], _: u64, _: &str) -> Result<()> {
        Err(no_response(through))
    }

    async fn move_leader(&self, leader: &Target, to: u64) -> Result<()> {
        self.0.move_leader(leader, to)
    }

    async fn disarm(&self, _: &[Target], _: &Alarm) -> Result<()> {
        Ok(())
    }

    async fn force_raft_snapshot(&self, _: &[Target], _: u64) -> Result<()> {
        Ok(())
    }

    async fn set_downgrade(&self, through: &[Target], _: Option<&cetcd_core::EtcdVersion>) -> Result<()> {
        Err(no_response(through))
    }

    async fn compact(&self, _: &[Target], _: i64) -> Result<()> {
        Ok(())
    }

    async fn defragment(&self, _: &Target) -> Result<()> {
        Ok(())
    }

    async fn enable_auth(&self, through: &[Target], _: &str) -> Result<()> {
        Err(no_response(through))
    }

    async fn disable_auth(&self, through: &[Target]) -> Result<()> {
        Err(no_response(through))
    }

    async fn set_root_password(&self, through: &[Target], _: &str) -> Result<()> {
        Err(no_response(through))
    }
}
