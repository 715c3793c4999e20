//! Runs members through the agents in their pods. While an agent is unreachable, the labels on the member's claim show
//! whether it may have data.

use std::{collections::BTreeSet, net::SocketAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use cetcd_agent::AgentClient;
use cetcd_core::{
    InstanceId,
    base::presence::Doubt,
    effects::{
        member::{LogPage, LogRange, MemberCertificates, MemberSpec},
        release::Site,
    },
    observed::{MemberData, inspection::Inspection, quarantine::QuarantineFolder, stored_data::StoredData},
    recorded::v2::V2Data,
    report::disk::Disk,
};
use cetcd_runtime::{Error, MemberView, Members, MembersView, NewData, Placement, PlainSnapshot, Stop};
use futures::future::join_all;
use jiff::Timestamp;
use tokio::sync::broadcast;

use crate::{
    manifests::{MEMBER_ROLE, object_name},
    object::{
        AGENT_IMAGE_ANNOTATION, DATA_LABEL, INSTANCE_LABEL, InstanceObjects, Kind, MEMBER_DATA, NO_DATA, Object,
        QUARANTINED, QUARANTINED_AT_LABEL, ROLE_LABEL,
    },
    release::RELEASED_LABEL,
    runtime::Runtime,
};

/// How long starting a member waits for its pod. The wait blocks all other work on the instance.
const POD_WAIT_TIMEOUT: Duration = Duration::from_secs(8);
/// How long staging the data of a restore waits for the member's pod. Staging is a background job.
const RESTORE_POD_WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The name under which a quarantined claim is listed.
fn quarantined_name(claim: &Object) -> Option<String> {
    (claim.label(DATA_LABEL) == QUARANTINED && !claim.is_terminating())
        .then(|| format!("{}-claim-{}", claim.label(QUARANTINED_AT_LABEL), claim.name()))
}

impl Runtime {
    fn member_agent(&self, ordinal: u32) -> Result<Arc<AgentClient>, Error> {
        self.agent(&object_name(&self.id, ordinal))
    }

    /// The agents of all members. Fails if any is unreachable.
    fn all_member_agents(&self) -> Result<Vec<Arc<AgentClient>>, Error> {
        self.cached_objects()?.pods(MEMBER_ROLE).map(|pod| self.agent(pod.name())).collect()
    }

    /// Records that a member is unreachable or terminating, and returns when that began.
    fn mark_unreachable(&self, ordinal: u32) -> Timestamp {
        let now = Timestamp::from_second(self.shared.clock.now().as_second()).unwrap_or_default();
        // A clock that was set back must not delay the member's replacement.
        *self.transient_state().unreachable.entry(ordinal).and_modify(|since| *since = now.min(*since)).or_insert(now)
    }

    async fn observe_member(&self, present: &InstanceObjects, ordinal: u32) -> MembersView {
        let name = object_name(&self.id, ordinal);
        let claim = present.get(Kind::PersistentVolumeClaim, &name);
        let nothing = || MembersView {
            quarantine: QuarantineFolder { names: Some(Vec::new()), ..QuarantineFolder::default() },
            ..MembersView::default()
        };
        if claim.is_some_and(|claim| claim.label(DATA_LABEL) == QUARANTINED) {
            return nothing();
        }
        let error = match async { self.agent(&name)?.observe(&self.id).await }.await {
            Ok(mut view) => {
                let pod = present.get(Kind::Pod, &name);
                for (member, pod) in view.members.iter_mut().zip(pod) {
                    member.outdated |= pod.annotation(AGENT_IMAGE_ANNOTATION) != self.shared.options.agent_image;
                    member.unlimited = pod.resize_problem();
                    member.node = pod.node().map(str::to_owned);
                }
                if pod.is_some_and(Object::is_terminating) {
                    let since = self.mark_unreachable(ordinal);
                    view.members = view.members.into_iter().map(|member| member.terminating(since)).collect();
                } else {
                    self.transient_state().unreachable.remove(&ordinal);
                }
                return view;
            }
            Err(error) => self.replace_error_if_starting(&name, error).to_string(),
        };
        // Ask the API server before reporting that there is no data, because the cache may be stale.
        if !claim.is_some_and(Object::may_hold_member_data)
            && !present.pod_pins_claim(&name)
            && let Ok(claim) = self.shared.cluster.get(Kind::PersistentVolumeClaim, &self.on.namespace, &name).await
            && !claim.as_ref().is_some_and(Object::may_hold_member_data)
        {
            self.transient_state().unreachable.remove(&ordinal);
            return if claim.is_some_and(|claim| !claim.label(QUARANTINED_AT_LABEL).is_empty()) {
                MembersView::default()
            } else {
                nothing()
            };
        }
        let since = self.mark_unreachable(ordinal);
        MembersView {
            members: vec![MemberView::unknown(ordinal, Doubt::Unobserved { since, error })],
            ..MembersView::default()
        }
    }

    /// Deletes the objects of the instance, or all but the claims that have quarantined data.
    async fn delete_objects(&self, id: &InstanceId, keeps_quarantine: bool) -> Result<(), Error> {
        let cluster = &self.shared.cluster;
        let deleted = async {
            for kind in Kind::INSTANCE_KINDS.into_iter().rev() {
                // An admission webhook may overwrite a pod's `managed-by`.
                let selector = match kind {
                    Kind::Pod => format!("{INSTANCE_LABEL}={id},{ROLE_LABEL},!{RELEASED_LABEL}"),
                    Kind::PersistentVolumeClaim if keeps_quarantine => {
                        format!("{INSTANCE_LABEL}={id},app.kubernetes.io/managed-by=cetcd,!{QUARANTINED_AT_LABEL}")
                    }
                    _ => format!("{INSTANCE_LABEL}={id},app.kubernetes.io/managed-by=cetcd"),
                };
                for object in cluster.list(kind, &self.on.namespace, &selector).await? {
                    cluster.delete(&object, kind == Kind::Pod).await?;
                }
            }
            Ok(())
        };
        match deleted.await {
            // Deleting the namespace removes the service's Role, and also the objects.
            Err(_) if self.cached_objects()?.is_namespace_deleted() => Ok(()),
            outcome => outcome,
        }
    }

    async fn stage_member_data(&self, from: &PlainSnapshot, new: &NewData) -> Result<(), Error> {
        let agent =
            self.wait_for_agent(&object_name(&self.id, new.ordinal), &from.version, RESTORE_POD_WAIT_TIMEOUT).await?;
        self.label_claim(new.ordinal, &[(DATA_LABEL, MEMBER_DATA)]).await?;
        agent.stage_snapshot(&self.id, from, std::slice::from_ref(new)).await
    }
}

#[async_trait]
impl Members for Runtime {
    async fn find_address(
        &self,
        _: &InstanceId,
        ordinal: u32,
        _: &str,
        _: &BTreeSet<SocketAddr>,
    ) -> Result<Placement, Error> {
        self.place_service(|manifests| manifests.member_service(ordinal, None)).await
    }

    async fn ensure(&self, spec: &MemberSpec) -> Result<(), Error> {
        let agent =
            self.wait_for_agent(&object_name(&self.id, spec.ordinal), &spec.run.version, POD_WAIT_TIMEOUT).await?;
        self.label_claim(spec.ordinal, &[(DATA_LABEL, MEMBER_DATA)]).await?;
        agent.ensure(spec).await
    }

    async fn put_certificates(
        &self,
        id: &InstanceId,
        ordinal: u32,
        certificates: &MemberCertificates,
    ) -> Result<(), Error> {
        self.member_agent(ordinal)?.put_certificates(id, ordinal, certificates).await
    }

    async fn stop(&self, id: &InstanceId, ordinal: u32, stop: Stop) -> Result<(), Error> {
        match self.member_agent(ordinal) {
            Ok(agent) => agent.stop(id, ordinal, stop).await,
            // A member whose pod never ran has no process.
            Err(_) if self.observe_member(&self.cached_objects()?, ordinal).await.members.is_empty() => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn remove(&self, id: &InstanceId, ordinal: u32) -> Result<(), Error> {
        self.member_agent(ordinal)?.remove(id, ordinal).await?;
        self.label_claim(ordinal, &[(DATA_LABEL, NO_DATA)]).await
    }

    async fn find_v2_data(&self, instance: &InstanceId, ordinal: u32) -> Result<V2Data, Error> {
        self.member_agent(ordinal)?.find_v2_data(instance, ordinal).await
    }

    async fn examine_data_dir(&self, id: &InstanceId, ordinal: u32) -> Result<MemberData, Error> {
        self.member_agent(ordinal)?.examine_data_dir(id, ordinal).await
    }

    async fn inspect_process(&self, id: &InstanceId, ordinal: u32) -> Result<Option<Inspection>, Error> {
        self.member_agent(ordinal)?.inspect_process(id, ordinal).await
    }

    async fn read_stored_data(&self, id: &InstanceId, ordinal: u32) -> Result<StoredData, Error> {
        self.member_agent(ordinal)?.read_stored_data(id, ordinal).await
    }

    async fn read_database(
        &self,
        id: &InstanceId,
        ordinal: u32,
        offset: u64,
    ) -> Result<cetcd_runtime::DatabasePart, Error> {
        self.member_agent(ordinal)?.read_database(id, ordinal, offset).await
    }

    async fn remove_defrag_leftovers(&self, id: &InstanceId, ordinal: u32) -> Result<(), Error> {
        self.member_agent(ordinal)?.remove_defrag_leftovers(id, ordinal).await
    }

    async fn read_log(&self, id: &InstanceId, ordinal: u32, range: LogRange) -> Result<LogPage, Error> {
        self.member_agent(ordinal)?.read_log(id, ordinal, range).await
    }

    async fn quarantine(&self, id: &InstanceId, ordinal: u32, label: &str) -> Result<(), Error> {
        let agent = self.member_agent(ordinal)?;
        self.label_claim(ordinal, &[(QUARANTINED_AT_LABEL, label)]).await?;
        agent.quarantine(id, ordinal, label).await
    }

    async fn drop_quarantined(&self, id: &InstanceId, name: &str) -> Result<(), Error> {
        let present = self.cached_objects()?;
        let claim =
            present.all(Kind::PersistentVolumeClaim).find(|claim| quarantined_name(claim).as_deref() == Some(name));
        if let Some(claim) = claim {
            return self.shared.cluster.delete(claim, false).await;
        }
        for agent in self.all_member_agents()? {
            agent.drop_quarantined(id, name).await?;
        }
        Ok(())
    }

    async fn stage_restored_data(
        &self,
        _: &InstanceId,
        from: &PlainSnapshot,
        members: &[NewData],
    ) -> Result<(), Error> {
        let made = join_all(members.iter().map(|new| self.stage_member_data(from, new))).await;
        from.delete_file().await;
        made.into_iter().collect()
    }

    async fn swap_in_staged_data(&self, id: &InstanceId, ordinal: u32, token: &str) -> Result<(), Error> {
        self.member_agent(ordinal)?.swap_in_staged_data(id, ordinal, token).await
    }

    async fn drop_staged(&self, id: &InstanceId, ordinal: u32) -> Result<(), Error> {
        self.member_agent(ordinal)?.drop_staged(id, ordinal).await
    }

    async fn drop_replaced(&self, id: &InstanceId) -> Result<(), Error> {
        for agent in self.all_member_agents()? {
            agent.drop_replaced(id).await?;
        }
        Ok(())
    }

    async fn observe(&self, _: &InstanceId) -> Result<MembersView, Error> {
        let present = self.cached_objects()?;
        if present.is_released() {
            return Ok(MembersView { released: true, ..MembersView::default() });
        }
        let ordinals: BTreeSet<u32> = present.0.values().filter_map(|object| object.ordinal()).collect();
        let views = join_all(ordinals.iter().map(|ordinal| self.observe_member(&present, *ordinal))).await;
        let on_volumes: Option<Vec<_>> = views.iter().map(|view| view.quarantine.names.clone()).collect();
        let claims = present.all(Kind::PersistentVolumeClaim).filter_map(quarantined_name);
        let quarantine = QuarantineFolder {
            folder: views.iter().map(|view| view.quarantine.folder.clone()).max().unwrap_or_default(),
            names: on_volumes.map(|names| names.into_iter().flatten().chain(claims).collect()),
            room: views.iter().filter_map(|view| view.quarantine.room).min_by_key(|room| room.free),
        };
        let unlisted = views.iter().find_map(|view| view.unlisted.clone());
        let mut members: Vec<MemberView> = views.into_iter().flat_map(|view| view.members).collect();
        // A removal that was interrupted before the claim was labelled is reported as unfinished.
        let marked =
            present.all(Kind::PersistentVolumeClaim).filter(|claim| claim.may_hold_member_data() && unlisted.is_none());
        let emptied: Vec<u32> = marked
            .filter_map(Object::ordinal)
            .filter(|ordinal| members.iter().all(|m| m.ordinal != *ordinal))
            .collect();
        members.extend(emptied.into_iter().map(MemberView::empty));
        members.sort_by_key(|member| member.ordinal);
        Ok(MembersView { members, unlisted, quarantine, released: false })
    }

    async fn clean_up_instance(&self, id: &InstanceId) -> Result<(), Error> {
        self.delete_objects(id, false).await
    }

    async fn clean_up_except_quarantine(&self, id: &InstanceId) -> Result<(), Error> {
        self.delete_objects(id, true).await
    }

    async fn standalone_setup(&self, spec: &MemberSpec, subnet_id: &str) -> Result<Site, Error> {
        self.standalone_pod(spec, subnet_id).map(Site::Pod)
    }

    async fn release(&self, _: &InstanceId) -> Result<(), Error> {
        match self.release_objects().await {
            // Deleting the namespace removes the service's Role, and also the objects.
            Err(_) if self.cached_objects()?.is_namespace_deleted() => Ok(()),
            outcome => outcome,
        }
    }

    /// Empty, because each member has its own volume, whose free space is part of the member's observation.
    async fn disks(&self) -> Result<Vec<Disk>, Error> {
        Ok(Vec::new())
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        self.shared.agents.changes.subscribe()
    }
}
