//! The facts about a value that the search for a deletion needs, so that it reads no value.

use cetcd_kube_storage::{
    name::Name,
    object::{Object, is_deleting},
};

const OBJECT: u8 = 1;
const OPAQUE: u8 = 1 << 1;
const MARKED: u8 = 1 << 2;
const MARK_UNKNOWN: u8 = 1 << 3;
const OWNED: u8 = 1 << 4;
const UNINSTALLING: u8 = 1 << 5;
const TRANSIENT: u8 = 1 << 6;

/// Facts about a value. None of them is secret. The default is that of a plain value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traits(pub(crate) u8);

impl Traits {
    /// Examines the value of `key`.
    pub fn of(key: &[u8], value: &[u8]) -> Self {
        let Some(object) = Object::parse(value) else { return Self::default() };
        let mark = object.meta.as_ref().map(|meta| meta.is_deleting).or_else(|| is_deleting(value));
        let is_release = key.rsplit(|byte| *byte == b'/').next().is_some_and(|name| name.starts_with(b"sh.helm."));
        // Only built-in kinds are stored as protobuf.
        let is_transient = value.starts_with(b"k8s\0")
            && matches!(&*object.kind, "Lease" | "Event" | "Pod" | "Node" | "Endpoints" | "EndpointSlice");
        let flag = |flag: u8, is_set: bool| if is_set { flag } else { 0 };
        Self(
            OBJECT
                | flag(OPAQUE, object.meta.is_none())
                | flag(MARKED, mark == Some(true))
                | flag(MARK_UNKNOWN, mark.is_none())
                | flag(OWNED, !object.owners().is_empty())
                | flag(UNINSTALLING, is_release && value.windows(12).any(|word| word == b"uninstalling"))
                | flag(TRANSIENT, is_transient),
        )
    }

    /// Whether the value is a Kubernetes object.
    pub fn is_object(self) -> bool {
        self.0 & OBJECT != 0
    }

    /// Whether the object is marked for deletion. `None` if that cannot be seen.
    pub fn is_marked(self) -> Option<bool> {
        (self.0 & MARK_UNKNOWN == 0).then_some(self.0 & MARKED != 0)
    }

    /// Whether the object is known to have an owner.
    pub fn is_owned(self) -> bool {
        self.0 & OWNED != 0
    }

    /// Whether the object records that `helm uninstall` has begun. `None` if that cannot be seen.
    pub fn is_uninstalling(self) -> Option<bool> {
        (self.0 & (OBJECT | OPAQUE) == OBJECT).then_some(self.0 & UNINSTALLING != 0)
    }

    /// Recognises routine objects also below a root that the index does not know.
    pub(crate) fn is_transient(self) -> bool {
        self.0 & TRANSIENT != 0
    }
}

/// Whether keys with this lease and name come and go in a healthy cluster.
pub fn is_routine(lease: i64, name: Option<&Name>) -> bool {
    let is_managed = |name: &Name| matches!(name.resource.as_str(), "endpoints" | "endpointslices");
    lease != 0 || name.is_some_and(|name| name.is_transient() || name.is_internal() || is_managed(name))
}
