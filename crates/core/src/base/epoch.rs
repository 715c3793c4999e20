//! Which of several control planes may act.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Names the term of one leader. A later term has a greater epoch, whatever the clocks say.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Epoch {
    /// Raised by every migration and restore of the store, since its revisions fall back then.
    pub incarnation: u64,
    /// The revision at which the leader was elected; 0 where a store has only one control plane.
    pub revision: u64,
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.incarnation, self.revision)
    }
}

/// Whether this control plane leads.
pub trait Leadership: Send + Sync + 'static {
    /// Its epoch, for as long as it can be sure that no other leads. Does no I/O.
    fn epoch(&self) -> Option<Epoch>;

    /// Whether others may take its place.
    fn is_elected(&self) -> bool;
}

/// The only control plane of its store, which always leads.
#[derive(Debug, Clone, Copy, Default)]
pub struct SoleLeader {
    /// That of its store.
    pub incarnation: u64,
}

impl Leadership for SoleLeader {
    fn epoch(&self) -> Option<Epoch> {
        Some(Epoch { incarnation: self.incarnation, revision: 0 })
    }

    fn is_elected(&self) -> bool {
        false
    }
}
