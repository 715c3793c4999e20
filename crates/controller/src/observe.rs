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
pub(crate) mod survey;
pub(crate) mod transfers;
mod users;
mod v2;

use std::{collections::BTreeMap, iter, sync::Arc};

use cetcd_cluster::{Alarm, AlarmKind, ClusterMember, Target};
use cetcd_core::{
    EtcdVersion, Instance, Status,
    base::{clock::has_elapsed, presence::Doubt},
    observed::{Observed, ObservedEndpoint, ObservedMember, Peer, Process, SurvivorState, vitals::SicknessSigns},
    recorded::{
        internet::requires_client_certificates, lineage::detection::History, membership::Identity,
        old_connections::Cutoff, prometheus::desired_prometheus,
    },
    report::condition::ConditionKind,
    security::certificates::IssuedCertificates,
};
use cetcd_rules::cluster::inputs::serves;
use cetcd_runtime::{EndpointView, MemberView, MembersView, ObjectInputs};
use cetcd_store::{Store, records};
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};

use self::{
    disk_probe::DiskProbe, ends::ProcessExits, keys::KeyComparison, revisions::RevisionComparer, users::UserComparison,
};
use crate::{
    Error, Result, World,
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
    on: bool,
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

/// Observes the instance. Fails with [`Error::Conflict`] if a member exits while the members are being queried.
pub(crate) async fn observe(
    world: &World,
    reading: &InstanceReader,
    instance: &Instance,
    status: &Status,
    memory: &mut ObserverCache,
) -> Result<Observed> {
    let certificates = match world.certificates.get_cached(&instance.id) {
        Some(known) if reading.are_certificates_at_revision(known.revision).await => Some(known),
        _ => {
            world
                .certificates
                .load_current(world.store.as_ref(), &world.sealer, world.issuer.as_ref(), &instance.id)
                .await?
        }
    };
    memory.certificates.clone_from(&certificates);
    load_missing_root_passwords(world, instance, memory).await?;
    drop_tokens_of_replaced_cluster(world, instance, status, memory);
    let changes = world.members.changes();
    let (seen, unobserved) = observe_runtime(world, instance, memory).await;
    let endpoint = match world.endpoints.observe(&instance.id).await {
        // One agent may run the members and the endpoint. Continue, so that the status reports that the members cannot
        // be observed. No decision uses the endpoint in that case.
        Err(_) if unobserved.is_some() => endpoint_as_recorded(status),
        seen => observed_endpoint(seen?, status),
    };
    let mut views: BTreeMap<u32, MemberView> = seen.members.into_iter().map(|m| (m.ordinal, m)).collect();
    let intact_databases = views.values().filter_map(|view| Some((view.ordinal, view.intact_database?))).collect();
    let ordinals: std::collections::BTreeSet<u32> =
        views.keys().copied().chain(status.members.iter().map(|m| m.ordinal)).collect();
    let unseen = unobserved.as_ref().or(seen.unlisted.as_ref());
    let former_leader = memory.leader.and_then(|ordinal| views.get(&ordinal));
    let is_electing = former_leader.is_some_and(|leader| leader.process != Process::Running);
    let mut ends = ProcessExits { id: &instance.id, changes, in_a_row: &mut memory.abandoned_in_a_row };
    let members = join_all(ordinals.into_iter().map(|ordinal| {
        let view = views.remove(&ordinal).ok_or(unseen);
        let certificates = certificates.clone();
        async move { member::observe(world, instance, status, ordinal, view, certificates, is_electing).await }
    }));
    let (mut members, not_let_in): (Vec<_>, Vec<_>) = ends.unless_process_exits(members).await?.into_iter().unzip();
    // Only the reconciler judges the members.
    if memory.revisions.is_some() {
        Box::pin(inspection::inspect_failing_members(world, &instance.id, &mut members)).await;
    }
    let leads = |member: &&ObservedMember| member.serving().is_some_and(|serving| serving.leader);
    memory.leader = members.iter().find(leads).map(|member| member.ordinal);
    let complete = certificates
        .as_ref()
        .is_some_and(|c| status.members.iter().all(|member| c.prints.contains_key(&member.ordinal)));
    let mut through = serving_voter_targets(instance, status, &members, certificates.as_deref());
    // Only the reconciler needs the source's details.
    if memory.revisions.is_some() && instance.spec.requests.migration.is_some() {
        memory.surveyor.expire_stale_details(0, world.clock.now());
    }
    let (mut source, mut of_source) =
        Box::pin(source::observe(world, instance, status, &members, &mut memory.surveyor)).await;
    through.extend_from_slice(&of_source);
    let is_quiet = disk_probe::is_steady(instance, status, &members)
        && through.iter().all(|target| world.reader.was_last_probe_clear(target));
    let lists_alarms = memory.disk_probe.take_turn(is_quiet, world.clock.now());
    let mut cluster = ends.unless_process_exits(observe_cluster(world, instance, &through, lists_alarms)).await?;
    // Compare the histories only after reading the member list, so that a source that is wiped in between is noticed.
    let sides = split::MigrationSides { world, instance, status, members: &members, source: &of_source };
    if !Box::pin(sides.compare_histories(&mut source, &mut memory.history)).await? && !of_source.is_empty() {
        through.truncate(through.len() - of_source.len());
        of_source.clear();
        cluster = ends.unless_process_exits(observe_cluster(world, instance, &through, true)).await?;
    }
    split::mark_learners_not_serving(instance, status, &source, &mut members);
    let ClusterReport { membership, alarms, revision, refused } = cluster;
    memory.abandoned_in_a_row = 0;
    let refused = refused.or_else(|| not_let_in.into_iter().flatten().next());
    memory.was_refused = refused.is_some();
    let auth = observe_auth(world, instance, status, &through, memory).await;
    let corrupt = alarms.iter().any(|alarm| alarm.kind == AlarmKind::Corrupt);
    let hashes = if corrupt {
        hashes::observe(world, instance, status, &members, certificates.as_deref()).await
    } else {
        Vec::new()
    };
    let survivor_states = observe_survivors(world, instance, status, &members, certificates.as_deref()).await;
    let identities =
        read_disk_identities(world, instance, status, &members, membership.as_deref(), &mut memory.identities).await;
    let backed_up = has_stored_backup(world, instance, status, &members, &endpoint).await;
    // After the first convergence, an instance has no policy only because its owner deleted it.
    let has_policy = async || {
        let policies = world.store.range(&records::policies_prefix(&instance.id)).await?;
        Ok::<_, Error>(!policies.entries.is_empty())
    };
    let backup_policy = status.observed_generation > 0 || has_policy().await?;
    let objects = world.objects.as_ref();
    let mut observed = Observed {
        drift: objects.and_then(|objects| objects.drift(ObjectInputs { instance, status, members: &members })),
        objects: objects
            .map(|objects| objects.observe(ObjectInputs { instance, status, members: &members }))
            .unwrap_or_default(),
        draining: objects.map(|objects| objects.draining_members()).unwrap_or_default(),
        credentials: complete && !status.members.is_empty(),
        issued: certificates
            .as_ref()
            .map_or_else(IssuedCertificates::default, |c| c.read.summarize_for_planner(instance, status)),
        installed: unobserved.is_some() || world.software.is_installed(status.version(&instance.spec)).await?,
        missing_versions: if unobserved.is_some() {
            Vec::new()
        } else {
            missing_versions(world, instance, status).await?
        },
        // The reconciler fills in these five.
        signs: SicknessSigns::default(),
        budget: None,
        archive: None,
        jobs: Vec::new(),
        snapshot_running: false,
        unobserved,
        members,
        membership,
        revision,
        out_of_space: alarms.iter().filter(|a| a.kind == AlarmKind::NoSpace).map(|a| a.member_id).collect(),
        auth,
        refused,
        backed_up,
        corrupt,
        hashes,
        comparisons: Vec::new(),
        may_replay_log: false,
        is_comparing_keys: false,
        users: None,
        endpoint,
        monitored: status.monitored_at.is_some() && status.monitored_by.as_deref() == desired_prometheus(instance),
        backup_policy,
        identities,
        survivor_states,
        intact_databases,
        released: seen.released,
        quarantine: seen.quarantine,
        source,
    };
    if let Some(last) = &mut memory.revisions {
        Box::pin(memory.suspect_disks.observe(world, &instance.id, status, &mut observed)).await;
        let parties = revisions::comparable_members(instance, status, &observed, certificates.as_deref(), of_source);
        Box::pin(last.observe(world, instance, status, &parties, &mut observed)).await;
        observed.is_comparing_keys = Box::pin(memory.keys.observe(world, instance, status, &parties, &observed)).await;
        let users = Box::pin(memory.users.observe(world, instance, status, &observed, certificates.as_deref())).await;
        observed.users = users;
        observed.source.v2_data = memory.v2.observe(world, instance, status, &observed.members).await;
    }
    Ok(observed)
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

fn observed_endpoint(view: Option<EndpointView>, status: &Status) -> ObservedEndpoint {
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

/// Returns whether authentication is on, if the owner has ever configured it. The result is cached for a while, and is
/// read again after each change of the desired state.
async fn observe_auth(
    world: &World,
    instance: &Instance,
    status: &Status,
    through: &[Target],
    memory: &mut ObserverCache,
) -> Option<bool> {
    let matters = instance.spec.cluster.auth.is_managed() || status.restore_awaiting_auth(instance).is_some();
    if !matters || instance.spec.requests.deleting || through.is_empty() {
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
    let counts = |seen: &&CachedAuthState| is_same(seen) && lately(seen);
    if let Some(seen) = memory.auth.as_ref().filter(counts) {
        return Some(seen.on);
    }
    let asked = world.reader.auth_enabled(through).await;
    let on = asked
        .inspect_err(
            |error| tracing::debug!(instance = %instance.id, %error, "whether authentication is on is unknown"),
        )
        .ok();
    memory.auth = on.map(|on| CachedAuthState { on, at: now, generation, cluster_id });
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
