//! Whether something is there: what could not be seen is not absent.

use std::{fmt, path::PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Whether something is there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    /// It was seen.
    Present,
    /// It is known not to be there.
    Absent,
    /// It could not be observed. Nothing is removed, overwritten, replaced or founded anew because of it.
    Unknown(Doubt),
}

/// Why something is not known.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Doubt {
    /// The system did not let it be seen.
    Unreadable {
        /// What was to be read.
        path: PathBuf,
        /// What the system said, with the number of the error.
        error: String,
    },
    /// What runs the member did not let it be observed. What it says itself counts.
    Unobserved {
        /// When that began, in whole seconds.
        since: Timestamp,
        /// Why, in words.
        error: String,
    },
    /// The member's pod is being deleted. Its process can exit at any moment, and its volume may go with it.
    Terminating {
        /// When that was first seen, in whole seconds.
        since: Timestamp,
    },
    /// It was not found where it had been. That may be for a moment, so further observations have to confirm it.
    Unconfirmed,
    /// The member runs on other files than those that its directory has now.
    Displaced {
        /// Its data directory.
        path: PathBuf,
    },
}

impl Presence {
    /// Whether it was seen.
    pub fn is_present(&self) -> bool {
        *self == Self::Present
    }

    /// Whether it is known not to be there. Never the same as not [present](Self::is_present).
    pub fn is_absent(&self) -> bool {
        *self == Self::Absent
    }

    /// Whether it counts as there for as long as nothing else is confirmed.
    pub fn is_held(&self) -> bool {
        matches!(self, Self::Present | Self::Unknown(Doubt::Unconfirmed | Doubt::Unobserved { .. }))
    }

    /// Why it is not known, where it is not.
    pub fn doubt(&self) -> Option<&Doubt> {
        match self {
            Self::Unknown(doubt) => Some(doubt),
            Self::Present | Self::Absent => None,
        }
    }

    /// Present, or known to be absent.
    pub fn known(present: bool) -> Self {
        if present { Self::Present } else { Self::Absent }
    }
}

impl Doubt {
    /// What the system said about `path`.
    pub fn unreadable(path: impl Into<PathBuf>, error: &impl ToString) -> Self {
        Self::Unreadable { path: path.into(), error: error.to_string() }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable { path, error } => write!(f, "{} cannot be read: {error}", path.display()),
            Self::Unobserved { since, error } => write!(f, "status checks have failed since {since:.0}: {error}"),
            Self::Terminating { since } => write!(f, "its pod has been terminating since {since:.0}"),
            Self::Unconfirmed => f.write_str("it was not found and is being checked again"),
            Self::Displaced { path } => write!(
                f,
                "{} was replaced or mounted over, and the member still writes to the former files. Run `cetcd shutdown` on its host, then copy those files again",
                path.display()
            ),
        }
    }
}
