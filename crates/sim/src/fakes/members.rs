//! Members of the simulated machine.

use std::{collections::BTreeSet, net::SocketAddr};

use async_trait::async_trait;
use cetcd_core::{
    EtcdVersion, InstanceId,
    base::{
        presence::{Doubt, Presence},
        quorum::quorum,
    },
    effects::member::{LogPage, LogRange, MemberCertificates, MemberSpec, Start},
    observed::{
        DataSpace, MemberData, Peer, Process, inspection::Inspection, liveness::Tracker, quarantine::QuarantineFolder,
        stored_data::StoredData,
    },
    recorded::backup::{RestoreFindings, RestoreTest},
};
use cetcd_rules::cluster::membership::founder_id;
use cetcd_runtime::{
    Error, Fingerprint, MemberView, Members, MembersView, NewData, Placement, PlainSnapshot, Software, Stop,
};
use cetcd_runtime_kubernetes::model::{Bug, ClaimContent};
use tokio::sync::broadcast;

use super::{backups::fetched_contents, injected_io_error, places::lowest_free_placement};
use crate::{
    PlantedFlaw, Sim,
    cluster::parse_founders,
    crossings::model::Write,
    fakes::{common_validity, timestamp_at, trusts},
    gate::FailureMode,
    host::{DataDirectory, Member, ProcessState, StagedData, cluster_id},
    jobs::SlowCallKind,
    migration::FIRST_SOURCE_ORDINAL,
    sim::State,
};

/// Runs members on the simulated machine.
pub(crate) struct SimMembers(pub Sim);

#[async_trait]
impl Members for SimMembers {
    async fn find_address(
        &self,
        _instance: &InstanceId,
        _ordinal: u32,
        subnet_id: &str,
        taken: &BTreeSet<SocketAddr>,
    ) -> Result<Placement, Error> {
        lowest_free_placement(&self.0, subnet_id, taken).await
    }

    async fn ensure(&self, spec: &MemberSpec) -> Result<(), Error> {
        let (name, start) = (spec.name(), spec.start.as_str());
        // The directory is created before the step that can fail.
        let fault = |state: &mut State| {
            state.host.ensure_member_dir(&spec.instance, spec.ordinal);
            injected_io_error(format!("write the files of {}", spec.name()))
        };
        let apply = |state: &mut State| {
            if state.is_terminating(spec.ordinal) {
                let is_seen = state.host.members.contains_key(&(spec.instance.clone(), spec.ordinal));
                state.host.blame_controller_if(
                    &spec.instance,
                    is_seen,
                    &format!("{name} is started in a terminating pod"),
                );
                return Err(injected_io_error(format!("use the terminating pod of {name}")));
            }
            if let Some(kubernetes) = &mut state.host.kubernetes {
                kubernetes
                    .scheduled_pod_uid(spec.ordinal)
                    .ok_or_else(|| injected_io_error(format!("reach the pod of {name}")))?;
                kubernetes.label_claim(spec.ordinal, ClaimContent::Member);
            }
            if state.host.unwritable.contains(&(spec.instance.clone(), spec.ordinal)) {
                return Err(fault(state));
            }
            if !state.host.installed.contains(&spec.run.version) {
                state.host.ensure_member_dir(&spec.instance, spec.ordinal);
                return Err(Error::Command {
                    member: spec.name(),
                    reason: format!("{} is not there", spec.run.version),
                });
            }
            let data = state.host.members.get(&(spec.instance.clone(), spec.ordinal)).is_some_and(Member::has_data);
            let runs = state.host.members.get(&(spec.instance.clone(), spec.ordinal)).is_some_and(Member::is_running);
            if (spec.start == Start::Existing || spec.start.is_forced()) && !data && !runs {
                return Err(Error::NoData { member: spec.name() });
            }
            state.start_member(spec);
            Ok(())
        };
        self.0.run_effect(format!("start {name} as {start}"), apply, fault).await
    }

    async fn put_certificates(
        &self,
        instance: &InstanceId,
        ordinal: u32,
        certificates: &MemberCertificates,
    ) -> Result<(), Error> {
        let name = instance.member_name(ordinal);
        let fault = |_: &mut State| injected_io_error(format!("write the certificates of {name}"));
        let apply = |state: &mut State| {
            if state.host.unwritable.contains(&(instance.clone(), ordinal)) {
                return Err(fault(state));
            }
            state.put_certificates(instance, ordinal, certificates);
            Ok(())
        };
        self.0.run_effect(format!("write the certificates of {name}"), apply, fault).await
    }

    async fn stop(&self, instance: &InstanceId, ordinal: u32, stop: Stop) -> Result<(), Error> {
        let name = instance.member_name(ordinal);
        let apply = |state: &mut State| {
            let restored = state.audit.status.get(instance).and_then(|status| status.restored.as_ref());
            let is_left_behind = restored.is_some_and(|restored| restored.left_behind.contains(&ordinal));
            let hibernates =
                (state.is_dormant(instance) || state.is_closed_for_deletion(instance)) && stop == Stop::Gracefully;
            if !state.is_deleting(instance) && !state.is_restore_committed(instance) && !is_left_behind && !hibernates {
                state.check_stop(instance, ordinal, stop);
            }
            let now = state.now;
            if state.flaw != PlantedFlaw::IgnoresStop {
                state.host.stop_on_request(instance, ordinal, now);
            }
            Ok(())
        };
        let fault = |_: &mut State| Error::Timeout { what: format!("{name} did not end"), seconds: 10 };
        self.0.run_effect(format!("stop {name}"), apply, fault).await
    }

    async fn remove(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error> {
        let name = instance.member_name(ordinal);
        let key = (instance.clone(), ordinal);
        let check = |state: &mut State| {
            if !state.is_deleting(instance) && state.is_listed(instance, ordinal) {
                state.host.blame_controller_if(
                    instance,
                    true,
                    &format!("the data of {name} is removed while it is a member"),
                );
            }
            state.check_not_only_copy(instance, ordinal);
            state.check_deletion_keeps(instance, ordinal);
            let runs = state.host.members.get(&key).is_some_and(Member::is_running);
            if runs { Err(Error::StillRunning { member: name.clone() }) } else { Ok(()) }
        };
        let apply = |state: &mut State| {
            check(state)?;
            state.host.members.remove(&key);
            if let Some(kubernetes) = &mut state.host.kubernetes {
                kubernetes.label_claim(ordinal, ClaimContent::Nothing);
            }
            Ok(())
        };
        // The removal fails halfway, after the data is gone.
        let fault = |state: &mut State| {
            if check(state).is_ok()
                && let Some(member) = state.host.members.get_mut(&key)
            {
                member.data = None;
                member.unlinked = false;
            }
            injected_io_error(format!("remove {name}"))
        };
        self.0.run_effect(format!("remove {name}"), apply, fault).await
    }

    async fn examine_data_dir(&self, instance: &InstanceId, ordinal: u32) -> Result<MemberData, Error> {
        let name = instance.member_name(ordinal);
        let absent = || injected_io_error(format!("read the data of {name}"));
        let apply = |state: &mut State| {
            let member = state.host.members.get(&(instance.clone(), ordinal)).filter(|member| member.has_data());
            let data = member.and_then(|member| member.data).ok_or_else(absent)?;
            let cluster = state.host.clusters.get(instance).filter(|known| known.id == data.cluster);
            let peers = cluster.map_or_default(|cluster| cluster.peers.iter().map(to_peer).collect());
            let (cluster_id, member_id, index) = (data.cluster, data.id, data.index);
            let log_end = Some(cetcd_core::base::log_end::LogEnd { term: 0, index });
            Ok(MemberData { cluster_id, member_id, index, revision: index.cast_signed(), peers, log_end })
        };
        self.0.run_effect(format!("files in the data of {name}"), apply, |_| absent()).await
    }

    async fn read_stored_data(&self, instance: &InstanceId, ordinal: u32) -> Result<StoredData, Error> {
        let what = format!("read the users of {}", instance.member_name(ordinal));
        let absent = || injected_io_error(what.clone());
        let apply = |state: &mut State| state.stored_data(instance, ordinal).ok_or_else(absent);
        self.0.run_effect(what.clone(), apply, |_| absent()).await
    }

    async fn inspect_process(&self, instance: &InstanceId, ordinal: u32) -> Result<Option<Inspection>, Error> {
        let state = self.0.state();
        Ok(state.host.members.get(&(instance.clone(), ordinal)).and_then(|member| member.inspection.clone()))
    }

    async fn remove_defrag_leftovers(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error> {
        let what = format!("remove the leftovers of {}", instance.member_name(ordinal));
        let apply = |state: &mut State| {
            state.host.members.entry((instance.clone(), ordinal)).and_modify(|member| member.has_leftovers = false);
            Ok(())
        };
        self.0.run_effect(what.clone(), apply, |_| injected_io_error(what)).await
    }

    async fn read_log(&self, _: &InstanceId, _: u32, _: LogRange) -> Result<LogPage, Error> {
        Ok(LogPage::default())
    }

    async fn quarantine(&self, instance: &InstanceId, ordinal: u32, label: &str) -> Result<(), Error> {
        let name = instance.member_name(ordinal);
        let key = (instance.clone(), ordinal);
        let apply = |state: &mut State| {
            let Some(member) = state.host.members.get_mut(&key) else { return Ok(()) };
            if member.is_running() {
                return Err(Error::StillRunning { member: name.clone() });
            }
            (member.has_damaged_files, member.differs) = (false, false);
            if let Some(data) = member.data.take().filter(|_| state.flaw != PlantedFlaw::QuarantineLosesData) {
                let kept = state.host.quarantined.entry(instance.clone()).or_default();
                kept.insert(format!("{label}-{ordinal}-{}", kept.len()), data);
            }
            Ok(())
        };
        let fault = |_: &mut State| injected_io_error(format!("move the data of {name}"));
        self.0.run_effect(format!("quarantine the data of {name}"), apply, fault).await
    }

    async fn drop_quarantined(&self, instance: &InstanceId, name: &str) -> Result<(), Error> {
        let apply = |state: &mut State| {
            state.check_quarantine_deletion(instance, name);
            if let Some(kept) = state.host.quarantined.get_mut(instance) {
                kept.remove(name);
            }
            Ok(())
        };
        let fault = |_: &mut State| injected_io_error(format!("remove {name}"));
        self.0.run_effect(format!("remove {name} of {instance} from quarantine"), apply, fault).await
    }

    async fn stage_restored_data(
        &self,
        instance: &InstanceId,
        from: &PlainSnapshot,
        members: &[NewData],
    ) -> Result<(), Error> {
        let apply = |state: &mut State| {
            let contents = fetched_contents(state, &from.file)?;
            let index = contents.revision.unsigned_abs() + from.raise_by;
            for new in members {
                let founders = parse_founders(&new.token, &new.initial_cluster);
                let cluster = cluster_id(&new.token, &new.initial_cluster);
                let data = DataDirectory { cluster, id: founder_id(&new.peer_url, &new.token), index };
                state.host.ensure_member_dir(instance, new.ordinal).making = Some(StagedData { data, founders });
                if let Some(owner) = &mut state.host.owner {
                    owner.record_staging(cluster, Write::last_in(&contents));
                }
            }
            Ok(())
        };
        let fault = |_: &mut State| injected_io_error(format!("make data for {instance}"));
        self.0.run_effect(format!("make data of a snapshot for {instance}"), apply, fault).await
    }

    async fn swap_in_staged_data(&self, instance: &InstanceId, ordinal: u32, token: &str) -> Result<(), Error> {
        let name = instance.member_name(ordinal);
        let apply = |state: &mut State| state.swap_data(instance, ordinal, token);
        let fault = |_: &mut State| injected_io_error(format!("replace the data of {name}"));
        self.0.run_effect(format!("replace the data of {name}"), apply, fault).await
    }

    async fn drop_staged(&self, instance: &InstanceId, ordinal: u32) -> Result<(), Error> {
        let what = format!("remove the staged data of {}", instance.member_name(ordinal));
        let apply = |state: &mut State| {
            if let Some(member) = state.host.members.get_mut(&(instance.clone(), ordinal)) {
                member.making = None;
            }
            Ok(())
        };
        self.0.run_effect(what.clone(), apply, |_| injected_io_error(what.clone())).await
    }

    async fn drop_replaced(&self, instance: &InstanceId) -> Result<(), Error> {
        let fault = |_: &mut State| injected_io_error(format!("remove what was replaced of {instance}"));
        self.0.run_effect(format!("remove what was replaced of {instance}"), |_| Ok(()), fault).await
    }

    async fn observe(&self, instance: &InstanceId) -> Result<MembersView, Error> {
        let apply = |state: &mut State| {
            let now = state.now;
            // The current leader does not learn what a deposed leader observes.
            if !state.gate.is_deposed {
                state.host.record_observation(instance, now);
            }
            state.sample_processes(instance);
            state.check_peer_trust(instance);
            state.check_credentials(instance);
            Ok(state.members_view(instance))
        };
        self.0
            .run_effect(format!("observe {instance}"), apply, |_| injected_io_error(format!("look at {instance}")))
            .await
    }

    async fn release(&self, instance: &InstanceId) -> Result<(), Error> {
        let apply = |state: &mut State| {
            let is_requested = state.audit.instances.get(instance).is_some_and(|known| known.spec.requests.releasing);
            if state.host.released.insert(instance.clone()) && !is_requested {
                state.host.violations.push(format!("{instance} is released although nobody asked for it"));
            }
            Ok(())
        };
        self.0
            .run_effect(format!("hand over {instance}"), apply, |_| injected_io_error(format!("hand over {instance}")))
            .await
    }

    async fn clean_up_instance(&self, instance: &InstanceId) -> Result<(), Error> {
        let apply = |state: &mut State| {
            state.host.quarantined.remove(instance);
            Ok(())
        };
        self.0
            .run_effect(format!("forget {instance}"), apply, |_| injected_io_error(format!("forget {instance}")))
            .await
    }

    async fn disks(&self) -> Result<Vec<cetcd_core::report::disk::Disk>, Error> {
        Ok(Vec::new())
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        super::silent_change_receiver()
    }
}

fn to_peer(listed: &crate::cluster::ListedMember) -> Peer {
    Peer {
        id: listed.id,
        urls: listed.urls.iter().map(|peer| format!("https://{peer}")).collect(),
        learner: listed.learner && !listed.flag_cleared,
        started: listed.started,
    }
}

/// Installs versions on the simulated machine.
#[async_trait]
impl Software for SimMembers {
    async fn is_installed(&self, version: &EtcdVersion) -> Result<bool, Error> {
        Ok(self.0.state().host.installed.contains(version))
    }

    async fn ensure(&self, version: &EtcdVersion) -> Result<(), Error> {
        if self.0.state().host.installed.contains(version) {
            return Ok(());
        }
        self.0.slow_call(SlowCallKind::Download).await;
        let broken = || Error::Software { reason: format!("etcd {version} was cut off"), retryable: true };
        let apply = |state: &mut State| {
            if state.flaw == PlantedFlaw::NoVersions {
                return Err(broken());
            }
            state.host.installed.insert(version.clone());
            Ok(())
        };
        self.0.run_effect(format!("install {version}"), apply, |_| broken()).await
    }

    async fn test_restore(&self, _: &std::path::Path, _: &RestoreTest) -> Result<RestoreFindings, Error> {
        Ok(RestoreFindings::default())
    }

    async fn supports_revision_bump(&self, _version: &EtcdVersion) -> Result<bool, Error> {
        Ok(true)
    }
}

impl State {
    /// Whether the cluster lists the member. It is matched by the ID in its data, or by its address if it has no data.
    pub fn is_listed(&self, instance: &InstanceId, ordinal: u32) -> bool {
        let member = self.host.members.get(&(instance.clone(), ordinal));
        let cluster = self.host.clusters.get(instance);
        if let Some((data, cluster)) = member.and_then(|member| member.data).zip(cluster)
            && data.cluster == cluster.id
        {
            return cluster.member_by_id(data.id).is_some();
        }
        let peer = self.audit.status.get(instance).and_then(|status| status.member(ordinal)).map(|record| record.peer);
        let cluster = self.host.clusters.get(instance);
        peer.is_some_and(|peer| cluster.is_some_and(|cluster| cluster.member_at(peer).is_some()))
    }

    /// Checks that a member of a cluster is stopped only while all the others are up.
    fn check_stop(&mut self, instance: &InstanceId, ordinal: u32, stop: Stop) {
        if self
            .host
            .members
            .get(&(instance.clone(), ordinal))
            .is_some_and(|m| m.has_damaged_files || m.differs || m.unresponsive)
        {
            return;
        }
        let recovers = self.audit.status.get(instance).is_some_and(|status| status.quorum.recovery().is_some());
        let recovers = recovers || self.has_unrecorded_learner(instance);
        if !self.is_listed(instance, ordinal) || recovers {
            return;
        }
        self.check_not_busy(instance, ordinal);
        let name = instance.member_name(ordinal);
        if stop == Stop::AtOnce {
            self.host.blame_controller_if(instance, true, &format!("{name} is killed while it is a member"));
            return;
        }
        // A member that did not serve at the last observation may have started serving since.
        let seen = self.host.serving_when_observed.get(instance).is_some_and(|seen| seen.contains(&ordinal));
        let runs = seen && self.host.members.get(&(instance.clone(), ordinal)).is_some_and(Member::is_running);
        let voters = self.host.clusters.get(instance).map_or(0, crate::cluster::Cluster::voters);
        let stays = |other: u32| other != ordinal && !self.is_terminating(other);
        let others = self.host.connected_voters(instance, self.now).iter().filter(|(other, _)| stays(*other)).count();
        // Before the endpoint has a route, no client is disturbed.
        let serves = self.host.routes.contains_key(instance);
        // A learner has no vote, so it may be stopped while another member is down.
        let id = self.host.members.get(&(instance.clone(), ordinal)).and_then(|member| Some(member.data?.id));
        let decides = self.host.clusters.get(instance).zip(id).is_some_and(|(cluster, id)| cluster.has_voter(id));
        // A single-member cluster has two voters while it moves. Restarting the departing member interrupts service, as
        // any restart of such a cluster does.
        let pauses =
            voters == 2 && self.audit.instances.get(instance).is_some_and(|wanted| wanted.spec.cluster.size == 1);
        let lacks = serves && voters > 1 && others < quorum(voters) && !pauses;
        let away = serves && decides && others + 1 < voters;
        let unlinked = self.host.members.get(&(instance.clone(), ordinal)).is_some_and(|member| member.unlinked);
        self.host.blame_controller_if(instance, runs && lacks, &format!("the stop of {name} takes the quorum"));
        self.host.blame_controller_if(instance, runs && away, &format!("{name} is stopped while another is away"));
        self.host.blame_controller_if(instance, unlinked, &format!("{name} is stopped though its data is gone"));
    }

    /// Replaces a member's certificates. A running member must keep its keys, or a handshake during the change would
    /// fail. That does not matter if its certificates are not valid anyway.
    fn put_certificates(&mut self, instance: &InstanceId, ordinal: u32, certificates: &MemberCertificates) {
        let now = self.clock();
        let Some(member) = self.host.members.get_mut(&(instance.clone(), ordinal)) else { return };
        let runs = member.is_running()
            && member.files.as_ref().and_then(common_validity).is_some_and(|shown| shown.is_valid_at(now));
        let Some(files) = &mut member.files else { return };
        let same_keys = files.server.key == certificates.server.key && files.peer.key == certificates.peer.key;
        files.server.clone_from(&certificates.server);
        files.peer.clone_from(&certificates.peer);
        if runs && !same_keys && !self.outdated.contains(instance) {
            let name = instance.member_name(ordinal);
            self.host.blame_controller_if(instance, true, &format!("{name} is given other keys while it runs"));
        }
    }

    /// Checks that the running members trust each other, given the CAs they started with and their current
    /// certificates.
    fn check_peer_trust(&mut self, instance: &InstanceId) {
        if self.outdated.contains(instance) {
            return;
        }
        let belongs = |ordinal: u32| ordinal < FIRST_SOURCE_ORDINAL || self.host.is_listed_source(instance, ordinal);
        let running: Vec<(u32, &Member)> = self
            .host
            .members_of(instance)
            .filter(|(ordinal, member)| member.is_running() && belongs(*ordinal))
            .collect();
        let mut found = Vec::new();
        for (ordinal, member) in &running {
            let Some(launch) = &member.launch else { continue };
            let others = running.iter().filter_map(|(other, member)| Some((other, member.files.as_ref()?)));
            for (other, files) in others.filter(|(other, _)| *other != ordinal) {
                if !trusts(&launch.trusts_peers, &files.peer.cert, &files.peer.key, None) {
                    found.push(format!("member {ordinal} of {instance} does not believe member {other}"));
                }
            }
        }
        self.host.violations.extend(found);
    }

    /// Swaps in a member's restored data. No member of the instance may be running, and the endpoint must be closed.
    fn swap_data(&mut self, instance: &InstanceId, ordinal: u32, token: &str) -> Result<(), Error> {
        let name = instance.member_name(ordinal);
        // An unreachable member cannot be stopped.
        let is_reachable = |other: u32| other == ordinal || !self.unreachable.contains_key(&(instance.clone(), other));
        if self.host.members_of(instance).any(|(other, member)| member.is_running() && is_reachable(other)) {
            self.host.violations.push(format!("the data of {name} is replaced while a member runs"));
        }
        let route = self.host.routes.get(instance);
        let recovery = self.audit.status.get(instance).and_then(|status| status.quorum.recovery());
        let is_closed = if recovery.is_some_and(|recovery| recovery.bump_token(instance) == token) {
            route.is_none_or(|route| route.backends.is_empty())
        } else {
            route.is_none() && self.is_restore_committed(instance)
        };
        if !is_closed {
            self.host.violations.push(format!("the data of {name} is replaced while clients are let in"));
        }
        self.check_replaced_writes(instance, ordinal, token);
        let member = self.host.ensure_member_dir(instance, ordinal);
        if member.restored.as_deref() == Some(token) && member.has_data() {
            return Ok(());
        }
        let made = member.making.take().ok_or_else(|| injected_io_error(format!("find what was made for {name}")))?;
        (member.data, member.restored) = (Some(made.data), Some(token.to_owned()));
        (member.unlinked, member.full, member.joined) = (false, false, true);
        (member.has_damaged_files, member.differs) = (false, false);
        member.process = ProcessState::Never;
        let seen = self.audit.above.get(instance).copied().unwrap_or_default();
        self.host.replace_cluster(instance, made.data.cluster, &made.founders, made.data.index, seen);
        Ok(())
    }

    fn start_member(&mut self, spec: &MemberSpec) {
        let name = spec.name();
        if !self.audit.instances.contains_key(&spec.instance) {
            self.host.violations.push(format!("{name} is started though its instance is not there"));
        }
        let latched = self.has_recorded_cluster_id(&spec.instance);
        if spec.start.is_forced() {
            self.check_forced_start(spec);
        }
        // A member that is restored from a snapshot has its data before its cluster is recorded.
        if !latched && spec.start != Start::New && !self.is_restoring(&spec.instance) {
            self.host.violations.push(format!("{name} is to join a cluster that is not recorded"));
        }
        let data = self.host.members.get(&(spec.instance.clone(), spec.ordinal)).and_then(|member| member.data);
        if let Some((status, data)) = self.audit.status.get(&spec.instance).zip(data)
            && status.restored.as_ref().is_some_and(|restored| restored.left_behind.contains(&spec.ordinal))
            && status.cluster_id != Some(data.cluster)
            && !self.is_restore_committed(&spec.instance)
        {
            self.host.violations.push(format!("{name} is started with its data from before a restore"));
        }
        let mut spec = spec.clone();
        if self.flaw == PlantedFlaw::AlwaysNew {
            spec.start = Start::New;
        }
        let delay = self.rng.between(30, 900).cast_signed();
        // In a storm, one start in ten is soon followed by an exit, as on a full disk. The member may or may not serve
        // first.
        let bad = matches!(self.gate.weather, FailureMode::Random(_)) && self.rng.chance(100);
        let end = bad.then(|| self.rng.between(1, 2000).cast_signed());
        let forced = spec.start.is_forced();
        let runs = self.host.members.get(&(spec.instance.clone(), spec.ordinal)).is_some_and(Member::is_running);
        self.host.start_member(&spec, self.now, delay, end, latched);
        if forced && !runs {
            self.drop_log_tail(&spec);
            let status = self.audit.status.get(&spec.instance);
            let from = status.and_then(|status| status.quorum.recovery()).map(|recovery| &recovery.from);
            let until = from
                .and_then(|from| from.complete_until)
                .map(|at| at.as_millisecond() - timestamp_at(0).as_millisecond());
            self.host.force_new_cluster(&spec.instance, spec.ordinal, until, self.now);
        }
    }

    /// Checks that a forced start was recorded first, and that no clients are routed to the cluster.
    fn check_forced_start(&mut self, spec: &MemberSpec) {
        let id = &spec.instance;
        let status = self.audit.status.get(id);
        if status.and_then(|status| status.quorum.recovery()).is_none_or(|r| r.from.ordinal != spec.ordinal) {
            self.host.violations.push(format!("{} is started with force though nobody recorded that", spec.name()));
        }
        if self.host.routes.get(id).is_some_and(|route| !route.backends.is_empty()) {
            self.host.violations.push(format!("{} is started with force while clients are sent to it", spec.name()));
        }
    }

    fn members_view(&mut self, instance: &InstanceId) -> MembersView {
        let ordinals: Vec<u32> = self.host.members_of(instance).map(|(ordinal, _)| ordinal).collect();
        let found: Vec<Presence> = ordinals.into_iter().map(|ordinal| self.observe_data(instance, ordinal)).collect();
        let mut found = found.into_iter();
        let members = self.host.members_of(instance).map(|(ordinal, member)| MemberView {
            ordinal,
            process: match member.process {
                ProcessState::Never => Process::Absent,
                ProcessState::Running { .. } => Process::Running,
                ProcessState::Exited { at, quick_exits } => Process::Exited { at: timestamp_at(at), quick_exits },
            },
            stopped_by: member.stopped_by.filter(|_| matches!(member.process, ProcessState::Exited { .. })),
            data: found.next().unwrap_or(Presence::Absent),
            restored: member.restored.clone().filter(|_| member.has_data()),
            outdated: member.is_outdated(self.host.release),
            started_with: member.launch.as_ref().map(|launch| launch.line.clone()),
            advertised: member.launch.as_ref().map(|launch| launch.advertised.clone()),
            node: self.host.kubernetes.as_ref().and_then(|model| model.node(ordinal)),
            doubt: None,
            presents: member.files.as_ref().map(Fingerprint::from_certificates),
            shown: member.files.as_ref().and_then(common_validity),
            trusted: None,
            disk_bytes: 0,
            space: Some(DataSpace {
                free_bytes: if member.disk_full { 0 } else { u64::MAX },
                has_leftovers: member.has_leftovers,
            }),
            unlimited: None,
            held_memory_limit: None,
            oom_kill: None,
            last_words: member.met.filter(|_| !member.is_running()).map(|obstacle| obstacle.log.to_owned()),
            intact_database: None,
            damage: (member.has_damaged_files
                && matches!(member.process, ProcessState::Exited { quick_exits: 2.., .. }))
            .then(|| "the database file has a corrupt page".to_owned()),
            liveness: member.tracker.as_ref().map(Tracker::liveness),
            directory: None,
            file_limit: None,
            lacks_database: false,
        });
        let reported = self.host.kubernetes.as_ref().filter(|model| !model.has_bug(Bug::OverlooksTerminatingPods));
        let members = members.filter(|view| view.ordinal < FIRST_SOURCE_ORDINAL).map(|view| {
            match self.unreachable.get(&(instance.clone(), view.ordinal)) {
                Some(since) => MemberView::unknown(
                    view.ordinal,
                    Doubt::Unobserved { since: *since, error: "no heartbeat".to_owned() },
                ),
                None => match reported.and_then(|model| model.terminating_since(view.ordinal)) {
                    Some(since) => view.terminating(since),
                    None => view,
                },
            }
        });
        let names = self.host.quarantined.get(instance).map(|kept| kept.keys().cloned().collect());
        let quarantine =
            QuarantineFolder { folder: "/quarantine".to_owned(), names: Some(names.unwrap_or_default()), room: None };
        MembersView {
            members: members.collect(),
            unlisted: None,
            quarantine,
            released: self.host.released.contains(instance),
        }
    }
}
