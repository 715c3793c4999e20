//! Instances that a custom resource describes.

use serde::{Deserialize, Serialize};

use crate::instance::Spec;

/// The `EtcdInstance` that made an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// `namespace/name`.
    pub name: String,
    /// The resource was deleted, and the instance retained. A resource of the same name takes it over again.
    pub released: bool,
}

impl Spec {
    /// The resource that would undo the change to `other`, since it describes something that differs there.
    pub fn owner_against(&self, other: &Self) -> Option<&str> {
        let owner = self.meta.owner.as_ref().filter(|owner| !owner.released)?;
        let numbers =
            |spec: &Self| (spec.cluster.size, spec.cluster.disk_size_gb, spec.requests.deleting, spec.meta.auto_patch);
        let is_same = numbers(self) == numbers(other)
            && self.cluster.version == other.cluster.version
            && self.cluster.subnet_ids == other.cluster.subnet_ids;
        (!is_same).then_some(&owner.name)
    }
}
