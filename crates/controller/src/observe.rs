//! Observes an instance: its processes, its members' responses and its records.

pub(crate) mod absences;
pub(crate) mod archive_end;
mod crashes;
mod disk_probe;
mod ends;
mod hashes;
pub(crate) mod history_budget;
pub(crate) mod history_size;
mod inspection;
mod keys;
mod member;
mod reverted;
pub(crate) mod revision;
mod revisions;
pub(crate) mod rollback;
mod source;
mod split;
mod steps;
pub(crate) mod survey;
pub(crate) mod transfers;
mod users;
mod v2;

use std::{collections::BTreeMap, iter, sync::Arc};

use cetcd_cluster::{Alarm, AlarmKind, ClusterMember, Target};
use cetcd_core::{
    EtcdVersion, Instance, Status,
    base::{clock::has_elapsed, presence::Doubt},
    observed::{Observed, ObservedEndpoint, ObservedMember, Peer, Process, SurvivorState},
    recorded::{
        internet::requires_client_certificates, lineage::detection::History, membership::Identity,
        old_connections::Cutoff,
    },
    report::condition::ConditionKind,
};
use cetcd_rules::cluster::inputs::serves;
use cetcd_runtime::{EndpointView, MemberView, MembersView};
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};

use self::{
    disk_probe::DiskProbe,
    keys::KeyComparison,
    revisions::RevisionComparer,
    steps::{ClusterAndSource, Observation},
    users::UserComparison,
};
use crate::{
    Result, World,
    certificates::cache::Certificates,
    world::{
        reading::InstanceReader,
        targets::{load_passwords, target},
    },
};

/// How long to cache whether authentication is on. Each check costs a quorum read and a line in the member's log.
const AUTH_CACHE_TTL: SignedDuration = SignedDuration::from_secs(30);

/// The state that a reconciler keeps between observations, to save requests. It can be lost without harm.
#[derive(Default)]
pub(crate) struct ObserverCache {
    /// The certificates, with the credentials for connecting to members.
    pub certificates: Option<Arc<Certificates>>,
    /// The revision of root's passwords that the reader was given.
    known_passwords: Option<u64>,
    /// Whether a member rejected the control plane's login at the last observation.
    was_refused: bool,
    /// The ordinal of the leader at the last observation.
    leader: Option<u32>,
    /// How many observations in a row were abandoned because a member exited.
    abandoned_in_a_row: u8,
    /// The history of a migration's source, which may be ahead of the stored one.
    history: History,
    surveyor: survey::Surveyor,
    /// The last check of whether authentication is on.
    auth: Option<CachedAuthState>,
    /// The cluster and member IDs that were read from the members' disks.
    identities: BTreeMap<u32, Identity>,
    suspect_disks: reverted::SuspectDisks,
    /// Since when the members cannot be observed.
    unobserved_since: Option<Timestamp>,
    /// `None` for an observer that does not compare the members.
    revisions: Option<RevisionComparer>,
    keys: KeyComparison,
    users: UserComparison,
    v2: v2::V2Check,
    pub disk_probe: DiskProbe,
    /// The recorded cluster at the last observation.
    cluster_id: Option<u64>,
}

struct CachedAuthState {
    on: Option<bool>,
    at: Timestamp,
    /// The instance's generation at that time. A new generation causes a new check.
    generation: u64,
    cluster_id: Option<u64>,
}

impl ObserverCache {
    /// The memory of an observer that also compares the members' data.
    pub fn with_member_comparison() -> Self {
        Self { revisions: Some(RevisionComparer::default()), ..Self::default() }
    }

    /// Makes the next observation check again whether authentication is on.
    pub fn forget_auth(&mut self) {
        self.auth = None;
    }
}

/// Observes the instance. Fails with [`crate::Error::Conflict`] if a member exits while the members are being
/// queried.
pub(crate) async fn observe(
    world: &World,
    reading: &InstanceReader,
    instance: &Instance,
    status: &Status,
    memory: &mut ObserverCache,
) -> Result<Observed> {
    let certificates = load_certificates(world, reading, instance).await?;
    memory.certificates.clone_from(&certificates);
    load_missing_root_passwords(world, instance, memory).await?;
    drop_tokens_of_replaced_cluster(world, instance, status, memory);
    let steps = Observation { world, instance, status, certificates };

    let mut changes = world.members.changes();
    let (seen, unobserved) = observe_runtime(world, instance, memory).await;
    let endpoint = observe_endpoint(world, instance, status, unobserved.is_some()).await?;
    let views: BTreeMap<u32, MemberView> = seen.members.into_iter().map(|m| (m.ordinal, m)).collect();
    let intact_databases = views.values().filter_map(|view| Some((view.ordinal, view.intact_database?))).collect();
    let unseen = unobserved.as_ref().or(seen.unlisted.as_ref());
    let (mut members, not_let_in) = Box::pin(steps.ask_members(views, unseen, &mut changes, memory)).await?;

    let ClusterAndSource { cluster, source, through, of_source } =
        Box::pin(steps.ask_cluster_and_source(&members, &mut changes, memory)).await?;
    split::mark_learners_not_serving(instance, status, &source, &mut members);
    let ClusterReport { membership, alarms, revision, refused } = cluster;
    if membership.is_some() {
        member::mark_refusing_members_not_serving(&mut members);
    }
    memory.abandoned_in_a_row = 0;
    let refused = refused.or(not_let_in);
    memory.was_refused = refused.is_some();
    let auth = observe_auth(world, instance, status, &through, membership.is_some(), memory).await;

    // The steps below fill in the other fields. The reconciler adds the signs, the budget, the archive and the jobs.
    let mut observed = Observed {
        unobserved,
        members,
        membership,
        revision,
        out_of_space: alarms.iter().filter(|a| a.kind == AlarmKind::NoSpace).map(|a| a.member_id).collect(),
        corrupt: alarms.iter().any(|alarm| alarm.kind == AlarmKind::Corrupt),
        auth,
        refused,
        endpoint,
        intact_databases,
        released: seen.released,
        quarantine: seen.quarantine,
        running_time: world.clock.running_time(),
        source,
        ..Observed::default()
    };
    Box::pin(steps.add_evidence_of_data(&mut observed, memory)).await;
    Box::pin(steps.add_setup(&mut observed)).await?;
    Box::pin(steps.add_comparisons(&mut observed, of_source, memory)).await;
    Ok(observed)
}

/// Returns the instance's certificates, from the cache if they have not changed.
async fn load_certificates(
    world: &World,
    reading: &InstanceReader,
    instance: &Instance,
) -> Result<Option<Arc<Certificates>>> {
    let cache = &world.certificates;
    let certificates = match cache.get_cached(&instance.id) {
        Some(known) if reading.are_certificates_at_revision(known.revision).await => Some(known),
        _ => cache.load_current(world.store.as_ref(), &world.sealer, world.issuer.as_ref(), &instance.id).await?,
    };
    Ok(certificates)
}

async fn observe_endpoint(
    world: &World,
    instance: &Instance,
    status: &Status,
    are_members_unobserved: bool,
) -> Result<ObservedEndpoint> {
    match world.endpoints.observe(&instance.id).await {
        // One agent may run the members and the endpoint. Continue, so that the status reports that the members cannot
        // be observed. No decision uses the endpoint in that case.
        Err(_) if are_members_unobserved => Ok(endpoint_as_recorded(status)),
        seen => Ok(endpoint_from_view(seen?, status)),
    }
}

/// The versions other than the desired one that members are recorded to run and that are not installed.
async fn missing_versions(world: &World, instance: &Instance, status: &Status) -> Result<Vec<EtcdVersion>> {
    let mut versions: std::collections::BTreeSet<_> = status.members.iter().map(|record| &record.run.version).collect();
    versions.remove(status.version(&instance.spec));
    let mut missing = Vec::new();
    for version in versions {
        if !world.software.is_installed(version).await? {
            missing.push(version.clone());
        }
    }
    Ok(missing)
}

fn endpoint_from_view(view: Option<EndpointView>, status: &Status) -> ObservedEndpoint {
    view.map_or_else(ObservedEndpoint::default, |view| ObservedEndpoint {
        serving: view.serving && Some(view.listen) == status.endpoint,
        trouble: view.trouble,
        crowded: view.crowded,
        busy: view.busy,
        reached_file_limit: view.reached_file_limit,
        routed: true,
        backends: view.backends,
        avoided: view.avoided,
        draining: view.draining,
        public: view.public,
        member_ports: view.member_ports,
        revocations: view.revocations.map(|number| Cutoff::from_number(number).revocations),
        batches: view.revocations.map_or(0, |number| Cutoff::from_number(number).batches),
    })
}

fn endpoint_as_recorded(status: &Status) -> ObservedEndpoint {
    let serving = status.conditions.iter().any(|known| known.kind == ConditionKind::EndpointServing && known.holds);
    ObservedEndpoint { serving, routed: status.cluster_id.is_some(), ..ObservedEndpoint::default() }
}

/// Returns the runtime's view of the members, or the reason why it is unavailable.
async fn observe_runtime(
    world: &World,
    instance: &Instance,
    memory: &mut ObserverCache,
) -> (MembersView, Option<Doubt>) {
    match world.members.observe(&instance.id).await {
        Ok(seen) => {
            memory.unobserved_since = None;
            (seen, None)
        }
        Err(error) => {
            let now = Timestamp::from_second(world.clock.now().as_second()).unwrap_or_default();
            let since = *memory.unobserved_since.get_or_insert(now);
            (MembersView::default(), Some(Doubt::Unobserved { since, error: error.to_string() }))
        }
    }
}

/// Gives the reader any of root's passwords that it lacks. Call this before any request that may need them. They are
/// passed even if the certificate may be enough, because only the members know that.
async fn load_missing_root_passwords(world: &World, instance: &Instance, memory: &mut ObserverCache) -> Result<()> {
    // Root may have a stored password that the desired state does not name, if its task was cancelled.
    if !instance.spec.may_have_root_passwords() && !memory.was_refused {
        return Ok(());
    }
    let (store, reader) = (world.store.as_ref(), world.reader.as_ref());
    load_passwords(store, &world.sealer, reader, &instance.id, &mut memory.known_passwords).await?;
    Ok(())
}

/// Only the reconciler does this, because it sees every change of the cluster.
fn drop_tokens_of_replaced_cluster(world: &World, instance: &Instance, status: &Status, memory: &mut ObserverCache) {
    let before = std::mem::replace(&mut memory.cluster_id, status.cluster_id);
    if memory.revisions.is_some() && before.is_some() && before != status.cluster_id {
        world.reader.drop_tokens(&instance.id);
    }
}

fn is_root_login_rejected(error: &cetcd_cluster::Error) -> bool {
    matches!(error, cetcd_cluster::Error::NotRoot { .. })
}

/// Returns the targets of the serving voters, to which requests about the cluster are sent.
fn serving_voter_targets(
    instance: &Instance,
    status: &Status,
    members: &[ObservedMember],
    certificates: Option<&Certificates>,
) -> Vec<Target> {
    let Some(cluster_id) = status.cluster_id else { return Vec::new() };
    members
        .iter()
        .filter(|member| serves(member, cluster_id))
        .filter_map(|member| target(instance, status.member(member.ordinal)?.client, certificates))
        .collect()
}

/// The cluster's own report of its members and alarms.
#[derive(Default)]
struct ClusterReport {
    membership: Option<Vec<Peer>>,
    alarms: Vec<Alarm>,
    /// The cluster's revision. It is read only if a member is out of space.
    revision: Option<i64>,
    /// The error, if the cluster did not accept the control plane as root.
    refused: Option<String>,
}

/// `lists_alarms` may be false only if the health checks of all of `through` were clear.
async fn observe_cluster(world: &World, instance: &Instance, through: &[Target], lists_alarms: bool) -> ClusterReport {
    let Some(first) = through.first() else { return ClusterReport::default() };
    // The health check was a linearizable read, so the member's own list is current.
    if !lists_alarms && let Ok(listed) = world.reader.local_member_list(first).await {
        let membership = Some(listed.into_iter().map(peer_from_member).collect());
        return ClusterReport { membership, ..ClusterReport::default() };
    }
    let (listed, alarms) = futures::join!(world.reader.members(through), world.reader.alarms(through));
    let errors = [listed.as_ref().err(), alarms.as_ref().err()];
    let refused = errors.into_iter().flatten().find(|error| is_root_login_rejected(error)).map(ToString::to_string);
    let membership = listed.inspect_err(|error| tracing::debug!(instance = %instance.id, %error, "no list")).ok();
    let membership = membership.map(|members| members.into_iter().map(peer_from_member).collect());
    // Unreadable alarms must not count as no alarms, so the whole cluster counts as unknown.
    let Ok(alarms) = alarms.inspect_err(|error| tracing::debug!(instance = %instance.id, %error, "no alarms")) else {
        return ClusterReport { refused, ..ClusterReport::default() };
    };
    let revision = match through.first() {
        Some(member) if alarms.iter().any(|alarm| alarm.kind == AlarmKind::NoSpace) => {
            world.reader.status(member).await.ok().map(|status| status.revision)
        }
        _ => None,
    };
    ClusterReport { membership, alarms, revision, refused }
}

/// Returns whether authentication is on, which the owner may also change with etcdctl. The result is cached for a while,
/// and is read again after each change of the desired state.
async fn observe_auth(
    world: &World,
    instance: &Instance,
    status: &Status,
    through: &[Target],
    has_quorum: bool,
    memory: &mut ObserverCache,
) -> Option<bool> {
    let is_awaited = instance.spec.cluster.auth.is_managed() || status.restore_awaiting_auth(instance).is_some();
    if !(is_awaited || has_quorum) || instance.spec.requests.deleting || through.is_empty() {
        return None;
    }
    let (now, generation) = (world.clock.now(), instance.generation);
    // If only a password protects a public cluster, check at every observation.
    let exposed =
        instance.spec.cluster.internet.is_some() && !requires_client_certificates(instance.spec.cluster.security);
    let lately = |seen: &&CachedAuthState| !exposed && !has_elapsed(seen.at, AUTH_CACHE_TTL, now);
    // A restore makes a new cluster, in which authentication may be off.
    let cluster_id = status.cluster_id;
    let is_same = |seen: &&CachedAuthState| (seen.generation, seen.cluster_id) == (generation, cluster_id);
    // A failed check can be slow, so it is repeated at once only if a rule waits for it.
    let counts = |seen: &&CachedAuthState| is_same(seen) && lately(seen) && (seen.on.is_some() || !is_awaited);
    if let Some(seen) = memory.auth.as_ref().filter(counts) {
        return seen.on;
    }
    let asked = world.reader.auth_enabled(through).await;
    let on = asked
        .inspect_err(
            |error| tracing::debug!(instance = %instance.id, %error, "whether authentication is on is unknown"),
        )
        .ok();
    memory.auth = Some(CachedAuthState { on, at: now, generation, cluster_id });
    on
}

/// Reads from disk the IDs of members that do not report them, and that either never served or have a recorded ID that
/// the cluster does not list.
///
/// An unlisted member was removed, and its data will be deleted. But a record from an older copy of the store may name
/// this member's predecessor, so the disk has to confirm the ID.
async fn read_disk_identities(
    world: &World,
    instance: &Instance,
    status: &Status,
    members: &[ObservedMember],
    membership: Option<&[Peer]>,
    known: &mut BTreeMap<u32, Identity>,
) -> Vec<(u32, Identity)> {
    if instance.spec.requests.deleting
        || status.is_dormant()
        || !(status.cluster_id.is_some() || status.may_have_formed)
    {
        return Vec::new();
    }
    let is_of_it = |identity: &Identity| status.cluster_id.is_none_or(|cluster_id| identity.cluster_id == cluster_id);
    let has_data = |ordinal: &u32| members.iter().any(|m| m.ordinal == *ordinal && !m.data.is_absent());
    let is_listed =
        |identity: &Identity| membership.is_none_or(|all| all.iter().any(|peer| peer.id == identity.member_id));
    known.retain(|ordinal, identity| has_data(ordinal) && is_of_it(identity));
    for record in &status.members {
        let ordinal = record.ordinal;
        let recorded = record.identity.is_some_and(|identity| is_of_it(&identity) && is_listed(&identity));
        let serves = members.iter().any(|member| member.ordinal == ordinal && member.serving().is_some());
        if recorded || serves || known.contains_key(&ordinal) || !has_data(&ordinal) {
            continue;
        }
        if let Ok(found) = world.members.examine_data_dir(&instance.id, ordinal).await {
            let (cluster_id, member_id, learner) = (found.cluster_id, found.member_id, found.is_learner());
            known.insert(ordinal, Identity { cluster_id, member_id, learner });
        }
    }
    known.iter().map(|(ordinal, identity)| (*ordinal, *identity)).collect()
}

/// Whether a backup of the instance is stored. The storage is asked only while it is unknown whether the cluster ever formed:
/// a route of the endpoint, or a member that serves, shows that it did.
async fn has_stored_backup(
    world: &World,
    instance: &Instance,
    status: &Status,
    members: &[ObservedMember],
    endpoint: &ObservedEndpoint,
) -> Option<bool> {
    let has_formed = endpoint.routed || members.iter().any(|member| member.serving().is_some());
    if instance.spec.requests.deleting || !status.may_have_formed || has_formed {
        return None;
    }
    let own = instance.spec.cluster.backup.cos_bucket_name.as_deref();
    for bucket in iter::once(None).chain(own.map(Some)) {
        if !world.backups.list_snapshots(&instance.id, bucket).await.ok()?.is_empty() {
            return Some(true);
        }
    }
    Some(false)
}

/// Reads each member's state from the member or from its disk. Returns nothing while any member serves.
async fn observe_survivors(
    world: &World,
    instance: &Instance,
    status: &Status,
    members: &[ObservedMember],
    certificates: Option<&Certificates>,
) -> Vec<SurvivorState> {
    if status.cluster_id.is_none()
        || status.is_dormant()
        || instance.spec.requests.deleting
        || cetcd_rules::cluster::quorum_loss::has_serving_voter(status, members)
    {
        return Vec::new();
    }
    // No survivor is chosen while a restore swaps the data, and reading the disks would prolong its downtime.
    let restore = status.pending_restore(instance).and_then(|wanted| status.started_restore_record(wanted));
    let is_swapping = restore.is_some_and(|begun| begun.committed && begun.cluster_id.is_none());
    let with_data = members.iter().filter(|member| !member.data.is_absent());
    let survivor_states = with_data.map(|member| async move {
        let target = target(instance, status.member(member.ordinal)?.client, certificates)?;
        // Do not wait for a member whose node is cut off: clients are routed to it for as long as the wait lasts.
        let is_cut_off = world.objects.is_some() && member.process == Process::Unknown;
        let runs = member.process.may_run() && !is_cut_off;
        let said = if runs { world.reader.status(&target).await.ok() } else { None };
        let Some(said) = said else {
            if is_swapping {
                return None;
            }
            // A member that was restarted without a quorum does not respond.
            let found = world.members.examine_data_dir(&instance.id, member.ordinal).await.ok()?;
            return Some(SurvivorState {
                ordinal: member.ordinal,
                cluster_id: found.cluster_id,
                member_id: found.member_id,
                answers: false,
                learner: found.is_learner(),
                led: false,
                index: found.index,
                revision: found.revision,
                peers: found.peers,
                log_end: found.log_end,
            });
        };
        let known = world.reader.local_member_list(&target).await.unwrap_or_default();
        let needs_log = status.objects.readdressed || instance.spec.meta.archive_days.is_some();
        let on_disk =
            if needs_log { world.members.examine_data_dir(&instance.id, member.ordinal).await.ok() } else { None };
        Some(SurvivorState {
            ordinal: member.ordinal,
            cluster_id: said.cluster_id,
            member_id: said.member_id,
            answers: true,
            learner: said.learner,
            led: said.leader_id.is_some(),
            index: said.raft_index,
            revision: said.revision,
            peers: known.into_iter().map(peer_from_member).collect(),
            log_end: on_disk.and_then(|found| found.log_end),
        })
    });
    join_all(survivor_states).await.into_iter().flatten().collect()
}

fn peer_from_member(member: ClusterMember) -> Peer {
    Peer { id: member.id, urls: member.peer_urls, learner: member.learner, started: !member.name.is_empty() }
}
