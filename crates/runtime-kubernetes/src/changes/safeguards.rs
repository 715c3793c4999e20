//! Changes that keep members running and reachable when someone else deletes or recreates their objects. No I/O.

use std::net::IpAddr;

use cetcd_core::{
    effects::action::NewAddress,
    observed::objects::{Expansion, ObservedObjects},
};
use cetcd_runtime::ObjectInputs;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

use super::{Change, Verb, expand_claim, requested_size_gb};
use crate::{
    manifests::{MEMBER_ROLE, Manifests, object_name},
    object::{DATA_LABEL, FORMER_ADDRESS_ANNOTATION, Kind, Object, QUARANTINED},
};

impl Change {
    /// The member whose pod this change may delete.
    pub fn endangered_member(&self) -> Option<u32> {
        let deletes = matches!(self.verb, Verb::Delete | Verb::ForceDelete | Verb::Resize(..));
        self.object.ordinal().filter(|_| deletes && self.object.kind() == Kind::Pod)
    }
}

/// The Service to create if the address of `wanted` is unavailable. Its annotation prevents another attempt to get that
/// address.
pub fn with_any_address(wanted: &Object) -> Object {
    let mut other = wanted.clone();
    if let Object::Service(service) = &mut other {
        service.spec.get_or_insert_default().cluster_ip = None;
    }
    other.annotate(FORMER_ADDRESS_ANNOTATION, &wanted.cluster_ip().map_or_default(|ip| ip.to_string()));
    other
}

/// The address of a Service that was created because `recorded` was unavailable.
fn replacement_address(service: &Object, recorded: IpAddr) -> Option<IpAddr> {
    service
        .cluster_ip()
        .filter(|ip| *ip != recorded && service.annotation(FORMER_ADDRESS_ANNOTATION) == recorded.to_string())
}

impl Manifests<'_> {
    /// Reports the facts about the instance's objects that the planner has to react to. The caller adds the facts that
    /// only the API server's responses reveal.
    pub fn observe_objects(&self, layout: ObjectInputs<'_>, is_cordoned: impl Fn(&str) -> bool) -> ObservedObjects {
        let ObjectInputs { instance, status, .. } = layout;
        let of_members = status.members.iter().map(|record| (Some(record.ordinal), record.client));
        let services = status.endpoint.map(|endpoint| (None, endpoint)).into_iter().chain(of_members);
        let new_addresses = services.filter_map(|(ordinal, recorded)| {
            let name = ordinal.map_or_else(|| self.id.to_string(), |ordinal| object_name(self.id, ordinal));
            Some(NewAddress {
                ordinal,
                ip: replacement_address(self.present.get(Kind::Service, &name)?, recorded.ip())?,
            })
        });
        let claims = || {
            let all = status.members.iter();
            all.filter_map(|record| {
                self.present.get(Kind::PersistentVolumeClaim, &object_name(self.id, record.ordinal))
            })
            .filter(|claim| !claim.is_terminating() && claim.label(DATA_LABEL) != QUARANTINED)
        };
        let must_grow = claims().any(|claim| expand_claim(claim, instance.spec.cluster.disk_size_gb).is_some());
        let is_stuck = |ordinal: &u32| {
            self.live_pod(&object_name(self.id, *ordinal)).and_then(Object::not_running_reason).is_some()
        };
        ObservedObjects {
            stuck_pods: layout.status.members.iter().map(|record| record.ordinal).filter(is_stuck).collect(),
            deleted_claims: self.members_with_deleted_claims(layout),
            obstacle: None,
            cordoned: self.cordoned_members(layout, is_cordoned),
            deleted_namespace: self.present.is_namespace_deleted().then(|| self.on.namespace.clone()),
            new_addresses: new_addresses.collect(),
            volume_gb: claims().map(requested_size_gb).max().filter(|gb| *gb > 0),
            expansion: if must_grow { Expansion::Pending } else { Expansion::Done },
        }
    }

    /// The recorded members whose pod is all that keeps their volume from being destroyed.
    pub(super) fn members_with_deleted_claims(&self, layout: ObjectInputs<'_>) -> Vec<u32> {
        let ordinals = layout.status.members.iter().map(|record| record.ordinal);
        ordinals.filter(|ordinal| self.present.pod_pins_claim(&object_name(self.id, ordinal))).collect()
    }

    /// The changes that are also made while the instance is paused. They disturb no member.
    pub(super) fn safeguard_changes(&self, layout: ObjectInputs<'_>) -> Vec<Change> {
        let objects = self.present.0.values().filter(|object| !object.is_terminating());
        let mut all: Vec<Change> = objects.filter_map(|object| self.fix_owner_references(object)).collect();
        if !self.members_with_deleted_claims(layout).is_empty() {
            all.extend(self.ensure_object(self.no_eviction_budget(MEMBER_ROLE)));
        }
        all
    }

    /// Corrects an object's owners: removes the anchor, which was the owner in earlier releases, and gives a pod its
    /// controller.
    fn fix_owner_references(&self, object: &Object) -> Option<Change> {
        let found = object.metadata().owner_references.clone().unwrap_or_default();
        let is_anchor = |owner: &OwnerReference| owner.kind == "ConfigMap" && owner.name == self.id.as_str();
        let is_pod = object.kind() == Kind::Pod;
        let mut wanted = found.clone();
        if !is_pod {
            wanted.retain(|owner| !is_anchor(owner));
        } else if self.present.namespace().is_some() {
            wanted.retain(|owner| !is_anchor(owner) && owner.kind != "Namespace");
        }
        if is_pod && wanted.iter().all(|owner| owner.controller != Some(true)) {
            wanted.extend(self.pod_owner_reference());
        }
        let is_same = wanted.len() == found.len() && wanted.iter().all(|owner| found.contains(owner));
        (!is_same).then(|| Verb::Own(wanted).into_change(object))
    }

    /// Keeps a Service at its recorded address, which is in certificates and peer URLs. A cluster IP cannot be changed,
    /// so a Service with another one is deleted first.
    pub(super) fn ensure_service(&self, wanted: Object) -> Option<Change> {
        let recorded = wanted.cluster_ip()?;
        match self.existing_object(&wanted) {
            None => Some(Change { verb: Verb::Reclaim, object: wanted }),
            Some(found) if found.is_terminating() || replacement_address(found, recorded).is_some() => None,
            Some(found) if found.cluster_ip() == Some(recorded) => self.ensure_object(wanted),
            Some(found) => Some(Verb::Delete.into_change(found)),
        }
    }
}
