//! Access to an instance's keys through the API. See `docs/design/identity.md#reading-and-editing-keys`.

use serde::{Deserialize, Serialize};

use crate::desired::instance::Spec;

/// The operations on keys and leases that are open to callers whose policies allow them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyAccess {
    /// None: a user who may call the API need not be one who may read the data.
    Off,
    /// Reading.
    Read,
    /// Reading and changing.
    Write,
}

impl KeyAccess {
    /// Combines the server's setting with the owner's choice. Returns `None` if neither is set.
    pub fn combined(setting: Option<Self>, chosen: Option<Self>) -> Option<Self> {
        setting.into_iter().chain(chosen).min()
    }
}

impl Spec {
    /// The owner's choice of access. It applies only while the instance has members that cetcd does not run.
    pub fn allowed_keys(&self) -> Option<KeyAccess> {
        self.attachment().and(self.meta.allowed_keys)
    }
}

#[cfg(test)]
mod tests {
    use super::{KeyAccess::*, *};

    #[test]
    fn setting_is_the_default_and_the_ceiling() {
        for (setting, chosen, expected) in [
            (None, None, None),
            (None, Some(Write), Some(Write)),
            (Some(Write), None, Some(Write)),
            (Some(Write), Some(Off), Some(Off)),
            (Some(Read), Some(Write), Some(Read)),
        ] {
            assert_eq!(KeyAccess::combined(setting, chosen), expected, "{setting:?} {chosen:?}");
        }
    }
}
