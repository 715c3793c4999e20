//! The steps of one observation of a hosted cluster, in the order in which [`super::observe`] takes them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use cetcd_cluster::Target;
use cetcd_core::{
    Instance, InstanceId, Status,
    base::presence::Doubt,
    observed::{Observed, ObservedMember, Process, source::ObservedSource},
    recorded::prometheus::desired_prometheus,
    security::certificates::IssuedCertificates,
};
use cetcd_runtime::{MemberView, ObjectInputs};
use cetcd_store::{Store, records};
use futures::future::join_all;
use tokio::sync::broadcast::Receiver;

use super::{
    ClusterReport, ObserverCache, disk_probe, ends::ProcessExits, has_stored_backup, hashes, inspection, member,
    missing_versions, observe_cluster, observe_survivors, read_disk_identities, revisions, serving_voter_targets,
    source, split,
};
use crate::{Result, World, certificates::cache::Certificates};

/// The inputs that all steps share.
pub(super) struct Observation<'a> {
    pub world: &'a World,
    pub instance: &'a Instance,
    pub status: &'a Status,
    pub certificates: Option<Arc<Certificates>>,
}

/// The reports of the cluster, and of the source of its migration.
pub(super) struct ClusterAndSource {
    pub cluster: ClusterReport,
    pub source: ObservedSource,
    /// The targets for requests about the cluster.
    pub through: Vec<Target>,
    /// Those of them that belong to the source.
    pub of_source: Vec<Target>,
}

impl Observation<'_> {
    /// Checks every member that the runtime lists in `views` or the status records. Also returns the error of the first
    /// one that rejected the control plane's login.
    pub async fn ask_members(
        &self,
        mut views: BTreeMap<u32, MemberView>,
        unseen: Option<&Doubt>,
        changes: &mut Receiver<InstanceId>,
        memory: &mut ObserverCache,
    ) -> Result<(Vec<ObservedMember>, Option<String>)> {
        let Self { world, instance, status, .. } = *self;
        let ordinals: BTreeSet<u32> = views.keys().copied().chain(status.members.iter().map(|m| m.ordinal)).collect();
        let former_leader = memory.leader.and_then(|ordinal| views.get(&ordinal));
        let is_electing = former_leader.is_some_and(|leader| leader.process != Process::Running);

        let mut ends = ProcessExits { id: &instance.id, changes, in_a_row: &mut memory.abandoned_in_a_row };
        let members = join_all(ordinals.into_iter().map(|ordinal| {
            let view = views.remove(&ordinal).ok_or(unseen);
            let certificates = self.certificates.clone();
            async move { member::observe(world, instance, status, ordinal, view, certificates, is_electing).await }
        }));
        let (mut members, not_let_in): (Vec<_>, Vec<_>) = ends.unless_process_exits(members).await?.into_iter().unzip();

        // Only the reconciler judges the members.
        if memory.revisions.is_some() {
            Box::pin(inspection::inspect_failing_members(world, &instance.id, &mut members)).await;
        }
        let leads = |member: &&ObservedMember| member.serving().is_some_and(|serving| serving.leader);
        memory.leader = members.iter().find(leads).map(|member| member.ordinal);
        Ok((members, not_let_in.into_iter().flatten().next()))
    }

    /// Reads the membership and the alarms through the members that serve, including those of a migration's source.
    pub async fn ask_cluster_and_source(
        &self,
        members: &[ObservedMember],
        changes: &mut Receiver<InstanceId>,
        memory: &mut ObserverCache,
    ) -> Result<ClusterAndSource> {
        let Self { world, instance, status, .. } = *self;
        let mut through = serving_voter_targets(instance, status, members, self.certificates.as_deref());
        // Only the reconciler needs the source's details.
        if memory.revisions.is_some() && instance.spec.requests.migration.is_some() {
            memory.surveyor.expire_stale_details(0, world.clock.now());
        }
        let (mut source, mut of_source) =
            Box::pin(source::observe(world, instance, status, members, &mut memory.surveyor)).await;
        through.extend_from_slice(&of_source);

        let is_quiet = disk_probe::is_steady(instance, status, members)
            && through.iter().all(|target| world.reader.was_last_probe_clear(target));
        let lists_alarms = memory.disk_probe.take_turn(is_quiet, world.clock.now());
        let mut ends = ProcessExits { id: &instance.id, changes, in_a_row: &mut memory.abandoned_in_a_row };
        let mut cluster = ends.unless_process_exits(observe_cluster(world, instance, &through, lists_alarms)).await?;

        // Compare the histories only after reading the member list, so that a source that is wiped in between is noticed.
        let sides = split::MigrationSides { world, instance, status, members, source: &of_source };
        if !Box::pin(sides.compare_histories(&mut source, &mut memory.history)).await? && !of_source.is_empty() {
            through.truncate(through.len() - of_source.len());
            of_source.clear();
            cluster = ends.unless_process_exits(observe_cluster(world, instance, &through, true)).await?;
        }
        Ok(ClusterAndSource { cluster, source, through, of_source })
    }

    /// Adds what a repair must know of the data: the members' hashes, their disks, and whether there is a backup.
    pub async fn add_evidence_of_data(&self, observed: &mut Observed, memory: &mut ObserverCache) {
        let Self { world, instance, status, .. } = *self;
        let certificates = self.certificates.as_deref();
        let members = observed.members.as_slice();
        let membership = observed.membership.as_deref();

        if observed.corrupt {
            observed.hashes = hashes::observe(world, instance, status, members, certificates).await;
        }
        observed.survivor_states = observe_survivors(world, instance, status, members, certificates).await;
        observed.identities =
            read_disk_identities(world, instance, status, members, membership, &mut memory.identities).await;
        observed.backed_up = has_stored_backup(world, instance, status, members, &observed.endpoint).await;
    }

    /// Adds what has been set up for the instance: its backup policy, objects, certificates, software and monitoring.
    pub async fn add_setup(&self, observed: &mut Observed) -> Result<()> {
        let Self { world, instance, status, .. } = *self;
        // After the first convergence, an instance has no policy only because its owner deleted it.
        observed.backup_policy = status.observed_generation > 0 || self.has_backup_policy().await?;

        if let Some(objects) = world.objects.as_ref() {
            let members = &observed.members;
            observed.drift = objects.drift(ObjectInputs { instance, status, members });
            observed.objects = objects.observe(ObjectInputs { instance, status, members });
            observed.draining = objects.draining_members();
        }

        let certificates = self.certificates.as_deref();
        let is_complete =
            certificates.is_some_and(|c| status.members.iter().all(|member| c.prints.contains_key(&member.ordinal)));
        observed.credentials = is_complete && !status.members.is_empty();
        observed.issued =
            certificates.map_or_else(IssuedCertificates::default, |c| c.read.summarize_for_planner(instance, status));

        if observed.unobserved.is_some() {
            observed.installed = true;
        } else {
            observed.installed = world.software.is_installed(status.version(&instance.spec)).await?;
            observed.missing_versions = missing_versions(world, instance, status).await?;
        }
        observed.monitored =
            status.monitored_at.is_some() && status.monitored_by.as_deref() == desired_prometheus(instance);
        Ok(())
    }

    async fn has_backup_policy(&self) -> Result<bool> {
        let policies = self.world.store.range(&records::policies_prefix(&self.instance.id)).await?;
        Ok(!policies.entries.is_empty())
    }

    /// Compares the members' disks, revisions, keys and users. Only the reconciler does this.
    pub async fn add_comparisons(&self, observed: &mut Observed, of_source: Vec<Target>, memory: &mut ObserverCache) {
        let Self { world, instance, status, .. } = *self;
        let Some(last) = &mut memory.revisions else { return };
        let certificates = self.certificates.as_deref();

        Box::pin(memory.suspect_disks.observe(world, &instance.id, status, observed)).await;
        let parties = revisions::comparable_members(instance, status, observed, certificates, of_source);
        Box::pin(last.observe(world, instance, status, &parties, observed)).await;
        observed.is_comparing_keys = Box::pin(memory.keys.observe(world, instance, status, &parties, observed)).await;
        let users = Box::pin(memory.users.observe(world, instance, status, observed, certificates)).await;
        observed.users = users;
        observed.source.v2_data = memory.v2.observe(world, instance, status, &observed.members).await;
    }
}
