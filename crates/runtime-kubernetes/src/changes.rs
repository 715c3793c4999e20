//! Compares an instance's Kubernetes objects with the desired ones, and computes the changes to make. No I/O.
//!
//! Only the planner decides when a member stops, so a pod is not replaced while its member is running. It is updated
//! or recreated once the planner has stopped the member. One rule overrides all others: if somebody has deleted a
//! member's claim, only the pod still keeps the volume alive, so every change that could delete that pod is dropped.

mod asleep;
mod owned;
mod pod_settings;
mod resources;
mod safeguards;
mod spread;
mod storage_class;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, fmt};

use cetcd_core::{
    base::quorum::quorum, desired::network::EndpointKind, observed::Process, recorded::status::MemberRecord,
    security::certificates::Validity,
};
use cetcd_runtime::ObjectInputs;
use jiff::Timestamp;
use k8s_openapi::{
    api::core::v1::{Container, PersistentVolumeClaim, Pod, PodSpec, ResourceRequirements},
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use serde_json::Value;

pub use self::{owned::with_foreign_ports, safeguards::with_any_address};
use crate::{
    manifests::{MEMBER_ROLE, Manifests, PROXY_ROLE, SIZE_ANNOTATION, claim_size_spec, is_resizable, object_name},
    object::{
        AGENT_IMAGE_ANNOTATION, DATA_LABEL, IMAGE_ANNOTATION, Kind, NO_DATA, Nodes, Object, QUARANTINED,
        QUARANTINED_AT_LABEL, SERVING_LABEL, VALIDITY_ANNOTATION,
    },
};

/// The number of proxy pods of an instance with `endpoint = "proxy"`.
const PROXY_COUNT: usize = 2;

/// An operation on one object.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    pub verb: Verb,
    pub object: Object,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Verb {
    /// Creates the object, and fails if it exists. This avoids overwriting the labels of an existing claim that is not
    /// in the cache yet.
    Create,
    Apply,
    /// Creates a Service with its recorded address, or with any other if that one is unavailable.
    Reclaim,
    /// Replaces the object's owners.
    Own(Vec<OwnerReference>),
    /// Expands a claim to the size that this patch requests.
    Grow(Object),
    /// Applies a Secret with a new certificate.
    Issue,
    Label(&'static str, &'static str),
    /// Sets the fields that this patch sets.
    Patch(Object),
    /// Like `Patch`, for a patch that removes keys.
    Merge(Value),
    /// Retries a `Resize` that was refused, while the member runs. The pod is never deleted.
    RetryResize(ResourceRequirements, String),
    /// Resizes a pod in place and records the size in an annotation. Deletes the pod if Kubernetes cannot do that.
    Resize(ResourceRequirements, String),
    Delete,
    /// Deletes without waiting for the kubelet, which may be gone.
    ForceDelete,
}

impl Verb {
    fn into_change(self, object: &Object) -> Change {
        Change { verb: self, object: object.clone() }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match &self.verb {
            Verb::Create | Verb::Reclaim => "create",
            Verb::Own(_) => "change the owner of",
            Verb::Grow(_) => "expand",
            Verb::Apply => "apply",
            Verb::Issue => "issue",
            Verb::Label(label, value) => &format!("label {label}={value}"),
            Verb::Patch(_) => "patch",
            Verb::Merge(_) => "update",
            Verb::Resize(..) | Verb::RetryResize(..) => "resize",
            Verb::Delete | Verb::ForceDelete => "delete",
        };
        write!(f, "{verb} {:?} {}", self.object.kind(), self.object.name())
    }
}

/// A patch of a member's container.
pub fn container_patch(fields: Container) -> Object {
    let containers = vec![Container { name: MEMBER_ROLE.to_owned(), ..fields }];
    Pod { spec: Some(PodSpec { containers, ..Default::default() }), ..Default::default() }.into()
}

/// Whether the pod has exited for good. Kubernetes does not restart such a pod.
pub fn has_exited(pod: &Object) -> bool {
    ["Succeeded", "Failed"].contains(&pod.phase()) && !pod.is_terminating()
}

/// What is known about an instance's agents and nodes. Agents are identified by their pod names.
#[derive(Debug, Clone, Default)]
pub struct AgentObservations {
    /// The agents that respond.
    pub answering: BTreeSet<String>,
    /// The proxies that new connections should go to, or `None` if that is unknown.
    pub proxies: Option<BTreeSet<String>>,
    /// The nodes that members may be spread to.
    pub nodes: Nodes,
}

impl Manifests<'_> {
    /// All changes, in the order in which they are made.
    pub fn changes(&self, layout: ObjectInputs<'_>, heard: &AgentObservations, now: Timestamp) -> Vec<Change> {
        // Kubernetes creates nothing in a deleted namespace, and leaving the pods alone gives the last backup more
        // time.
        if self.present.is_namespace_deleted() {
            return Vec::new();
        }
        let mut all = self.safeguard_changes(layout);
        if layout.instance.spec.meta.pause.is_none() {
            all.extend(self.reconcile_changes(layout, heard, now));
        }
        let pinned = self.members_with_deleted_claims(layout);
        all.retain(|change| change.endangered_member().is_none_or(|ordinal| !pinned.contains(&ordinal)));
        all
    }

    fn reconcile_changes(&self, layout: ObjectInputs<'_>, heard: &AgentObservations, now: Timestamp) -> Vec<Change> {
        let ObjectInputs { instance, status, .. } = layout;
        let Some(endpoint) = status.endpoint else { return Vec::new() };
        if self.present.anchor().is_none() {
            return vec![Verb::Apply.into_change(&self.anchor())];
        }
        let mut all = self.serving_label_changes(heard);
        all.extend(self.ensure_service(self.endpoint_service(instance, Some(endpoint.ip()))));
        all.extend(self.ensure_object(self.network_policy(instance)));
        let voters = status.members.len().max(instance.spec.cluster.size.into());
        let budget = self.disruption_budget(MEMBER_ROLE, quorum(voters));
        // The budget of a single member would block every drain.
        if self.members_with_deleted_claims(layout).is_empty() {
            all.extend(if voters > 1 { self.ensure_object(budget) } else { self.delete_if_present(&budget) });
        }
        let public = self.public_service(instance, self.present.route().and_then(|route| route.public).as_ref());
        if status.public.is_some() {
            all.extend(self.existing_object(&public).and_then(|found| owned::release_node_ports(found, &public)));
            all.extend(self.ensure_object(public));
        } else if instance.spec.cluster.internet.is_none() {
            all.extend(self.delete_if_present(&public));
        }
        for record in &status.members {
            all.extend(self.recorded_member_changes(layout, record, heard, now));
        }
        let unrecorded = |object: &&Object| object.ordinal().is_some_and(|ordinal| status.member(ordinal).is_none());
        all.extend(
            self.present
                .0
                .values()
                .map(AsRef::as_ref)
                .filter(unrecorded)
                .filter_map(|object| self.clean_up_unrecorded(object)),
        );
        // A cancelled upgrade can leave behind the pod that pulls its image.
        let image = self.options.images.get(status.version(&instance.spec));
        let pull = self.present.get(Kind::Pod, &object_name(self.id, "pull"));
        all.extend(
            pull.filter(|pod| image.is_none_or(|image| pod.annotation(IMAGE_ANNOTATION) != image))
                .and_then(|pod| self.delete_if_present(pod)),
        );
        if self.on.endpoint == EndpointKind::Proxy {
            all.extend(self.proxy_changes(layout, heard, now));
        }
        all.extend(self.pod_settings_changes(layout, heard, now));
        if status.is_asleep() { self.adjust_for_hibernation(layout, all) } else { all }
    }

    /// Updates the labels by which the endpoint selects pods. Pods are added to the endpoint before others are removed.
    pub fn serving_label_changes(&self, heard: &AgentObservations) -> Vec<Change> {
        let route = self.present.route();
        let is_backend = |pod: &Object| {
            let address = self.present.get(Kind::Service, pod.name())?.cluster_ip()?;
            Some(route.iter().flat_map(|route| &route.backends).any(|backend| backend.ip() == address))
        };
        let members = self.present.pods(MEMBER_ROLE).map(|pod| (pod, is_backend(pod)));
        let proxies = self
            .present
            .pods(PROXY_ROLE)
            .map(|pod| (pod, heard.proxies.as_ref().map(|serving| serving.contains(pod.name()))));
        let known = members.chain(proxies).filter_map(|(pod, serves)| Some((pod, route.is_some() && serves?)));
        let mut differing: Vec<_> =
            known.filter(|(pod, serves)| (pod.label(SERVING_LABEL) == "true") != *serves).collect();
        differing.sort_by_key(|(_, serves)| !serves);
        differing
            .into_iter()
            .map(|(pod, serves)| Verb::Label(SERVING_LABEL, if serves { "true" } else { "false" }).into_change(pod))
            .collect()
    }

    /// The change that makes an object match `wanted`, if it does not already.
    pub fn ensure_object(&self, wanted: Object) -> Option<Change> {
        match self.existing_object(&wanted) {
            Some(found) => owned::repair(found, wanted),
            None => Some(Change { verb: Verb::Apply, object: wanted }),
        }
    }

    /// Issues a certificate for a pod's agent, and renews it after half of its lifetime.
    pub fn ensure_agent_certificate(&self, pod: &Object, now: Timestamp) -> Option<Change> {
        let secret = self.agent_secret(pod);
        let validity = self
            .existing_object(&secret)
            .and_then(|found| serde_json::from_str::<Validity>(found.annotation(VALIDITY_ANNOTATION)).ok());
        let is_fresh = validity.is_some_and(|valid| {
            valid.is_valid_at(now) && now.duration_since(valid.from) < valid.until.duration_since(now)
        });
        (!is_fresh).then_some(Change { verb: Verb::Issue, object: secret })
    }

    fn existing_object(&self, wanted: &Object) -> Option<&Object> {
        self.present.get(wanted.kind(), wanted.name())
    }

    fn delete_if_present(&self, unwanted: &Object) -> Option<Change> {
        self.existing_object(unwanted)
            .filter(|found| !found.is_terminating())
            .map(|found| Verb::Delete.into_change(found))
    }

    fn recorded_member_changes(
        &self,
        layout: ObjectInputs<'_>,
        record: &MemberRecord,
        heard: &AgentObservations,
        now: Timestamp,
    ) -> Vec<Change> {
        let (pod, claim) =
            (self.member_pod(layout.instance, layout.status, record), self.volume_claim(layout.instance, record));
        let seen = layout.members.iter().find(|member| member.ordinal == record.ordinal);
        let may_run = seen.is_some_and(|seen| seen.process == Process::Running || seen.serving().is_some());
        let mut all =
            Vec::from_iter(self.ensure_service(self.member_service(record.ordinal, Some(record.client.ip()))));
        all.extend(self.ensure_agent_certificate(&pod, now));
        match self.existing_object(&claim) {
            // Changing the image does not replace the pod, and the member cannot start without the new image.
            Some(_) if self.present.pod_pins_claim(pod.name()) => {
                all.extend(self.existing_object(&pod).filter(|_| !may_run).and_then(|found| patch_image(found, &pod)));
                return all;
            }
            // Kubernetes removes a deleted claim once no pod uses it.
            Some(found) if found.is_terminating() || found.label(DATA_LABEL) == QUARANTINED => {
                let verb = if heard.answering.contains(pod.name()) { Verb::Delete } else { Verb::ForceDelete };
                all.extend(self.existing_object(&pod).filter(|_| !may_run).map(|pod| verb.into_change(pod)));
                return all;
            }
            Some(found) if storage_class::waits_for_old_class(found, &claim) => {
                all.push(Verb::Delete.into_change(found));
            }
            Some(found) => {
                all.extend(expand_claim(found, requested_size_gb(&claim)));
                all.extend(storage_class::clear_own_class_annotation(found, &claim));
            }
            None => all.push(Verb::Create.into_change(&with_granted_size(claim, layout))),
        }
        all.extend(match self.existing_object(&pod) {
            None => Some(Verb::Create.into_change(&pod)),
            Some(found) if has_exited(found) => Some(Verb::Delete.into_change(found)),
            // Only the planner may stop a member.
            Some(found) if found.is_terminating() => None,
            Some(found) if may_run => retry_resize(found, &pod),
            Some(found) => self.update_stopped_pod(found, &pod, heard.answering.contains(pod.name())),
        });
        all
    }

    /// Changes the pod of a stopped member, in place if possible, so that it keeps its node.
    fn update_stopped_pod(&self, found: &Object, wanted: &Object, answers: bool) -> Option<Change> {
        let differs = |annotation| found.annotation(annotation) != wanted.annotation(annotation);
        // The kubelet replaces a container some time after its image was patched. Until then, etcd could be started in
        // the old container, unless that container lacks the new version.
        let may_have_version = differs(IMAGE_ANNOTATION)
            && !wanted.annotation(IMAGE_ANNOTATION).is_empty()
            && !self.options.images.values().any(|image| image == found.annotation(IMAGE_ANNOTATION));
        // A webhook that rewrites images may see only new pods, and the nodes may be unable to pull any other image.
        let needs_rewrite =
            differs(IMAGE_ANNOTATION) && !wanted.annotation(IMAGE_ANNOTATION).is_empty() && found.has_rewritten_image();
        let missed_rewrite = !differs(IMAGE_ANNOTATION) && !answers && found.cannot_pull_patched_image();

        let needs_new_pod = differs(AGENT_IMAGE_ANNOTATION) || may_have_version || needs_rewrite;
        if missed_rewrite || (needs_new_pod && (answers || found.phase() == "Pending")) {
            return Some(Verb::Delete.into_change(found));
        }
        if let Some(change) = patch_image(found, wanted) {
            return Some(change);
        }
        let resources = wanted.pod_spec().and_then(|spec| spec.containers.first()?.resources.as_ref());
        let verb = match resources {
            Some(resources) if answers && is_resizable(found, wanted) => {
                Verb::Resize(resources.clone(), wanted.annotation(SIZE_ANNOTATION).to_owned())
            }
            _ => Verb::Delete,
        };
        differs(SIZE_ANNOTATION).then(|| verb.into_change(found))
    }

    /// Cleans up an object of a member that is not in the records.
    ///
    /// The object is kept if the member's claim may hold data, because a store that was recovered from an older copy
    /// does not know every member.
    fn clean_up_unrecorded(&self, object: &Object) -> Option<Change> {
        let claim = self.present.get(Kind::PersistentVolumeClaim, &object_name(self.id, object.ordinal()?));
        match object.kind() {
            _ if claim.is_some_and(Object::may_hold_member_data) => None,
            // The pod runs no member of the cluster. It must not hold on to its claim while its node is unreachable.
            Kind::Pod => Some(Verb::ForceDelete.into_change(object)),
            Kind::PersistentVolumeClaim if object.label(DATA_LABEL) != NO_DATA => None,
            Kind::PersistentVolumeClaim if !object.label(QUARANTINED_AT_LABEL).is_empty() => {
                Some(Verb::Label(DATA_LABEL, QUARANTINED).into_change(object))
            }
            _ => self.delete_if_present(object),
        }
    }

    fn proxy_changes(&self, layout: ObjectInputs<'_>, heard: &AgentObservations, now: Timestamp) -> Vec<Change> {
        let mut all = Vec::from_iter(self.ensure_object(self.disruption_budget(PROXY_ROLE, 1)));
        // Proxies of an earlier release are replaced one at a time, during the refresh that restarts the members.
        let mut may_end_one = layout.status.refreshing
            && heard.proxies.as_ref().is_some_and(|serving| serving.len() == PROXY_COUNT)
            && self.present.pods(PROXY_ROLE).all(|pod| pod.unready_sidecar().is_none());
        for pod in (0..PROXY_COUNT).map(|number| self.proxy_pod(layout.instance, number)) {
            all.extend(self.ensure_agent_certificate(&pod, now));
            all.extend(match self.existing_object(&pod) {
                None => Some(Verb::Create.into_change(&pod)),
                // A proxy has no data. If its node is gone, it is force-deleted so that a new pod can take its name.
                Some(found) if found.is_terminating() => {
                    (!heard.answering.contains(pod.name())).then(|| Verb::ForceDelete.into_change(found))
                }
                Some(found) => {
                    let is_outdated = found.annotation(AGENT_IMAGE_ANNOTATION) != self.options.agent_image
                        && (found.phase() == "Pending" || std::mem::take(&mut may_end_one));
                    (has_exited(found) || is_outdated).then(|| Verb::Delete.into_change(found))
                }
            });
        }
        all
    }
}

/// Retries a resize. If a quota or a limit range refused the new resources, the member restarted with its old ones.
fn retry_resize(found: &Object, wanted: &Object) -> Option<Change> {
    let resources = wanted.pod_spec()?.containers.first()?.resources.as_ref()?;
    (found.annotation(SIZE_ANNOTATION) != wanted.annotation(SIZE_ANNOTATION) && is_resizable(found, wanted))
        .then(|| Verb::RetryResize(resources.clone(), wanted.annotation(SIZE_ANNOTATION).to_owned()).into_change(found))
}

/// The size in GB that cetcd last requested for a claim.
fn requested_size_gb(claim: &Object) -> u32 {
    claim.annotation(SIZE_ANNOTATION).parse().unwrap_or_default()
}

/// The change that expands a claim to `gb`. Only a bound claim can grow, and none can shrink.
fn expand_claim(found: &Object, gb: u32) -> Option<Change> {
    (requested_size_gb(found) < gb && found.phase() == "Bound").then(|| {
        let mut fields = Object::from(PersistentVolumeClaim { spec: Some(claim_size_spec(gb)), ..Default::default() });
        fields.annotate(SIZE_ANNOTATION, &gb.to_string());
        Verb::Grow(fields).into_change(found)
    })
}

/// While volume expansion is refused, gives a new claim the size of the existing claims, so that the user can still go
/// back to that size.
fn with_granted_size(mut claim: Object, ObjectInputs { instance, status, .. }: ObjectInputs<'_>) -> Object {
    if status.objects.expansion_refusal(&instance.spec).is_some() {
        let gb = status.objects.smallest_disk_gb(&instance.spec);
        claim.annotate(SIZE_ANNOTATION, &gb.to_string());
        if let Object::PersistentVolumeClaim(typed) = &mut claim {
            typed.spec.get_or_insert_default().resources = claim_size_spec(gb).resources;
        }
    }
    claim
}

/// Gives a pod the desired image in place.
fn patch_image(found: &Object, wanted: &Object) -> Option<Change> {
    let image = wanted.annotation(IMAGE_ANNOTATION);
    (found.annotation(IMAGE_ANNOTATION) != image && !image.is_empty()).then(|| {
        let mut fields = container_patch(Container { image: Some(image.to_owned()), ..Default::default() });
        fields.annotate(IMAGE_ANNOTATION, image);
        Verb::Patch(fields).into_change(found)
    })
}
