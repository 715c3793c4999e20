//! etcd's alarms, as they were last read.

use serde::{Deserialize, Serialize};

/// The alarms that are raised. An alarm stays raised while the alarms cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RaisedAlarms {
    /// Whether a member has raised NOSPACE.
    pub no_space: bool,
    /// Whether a member has raised CORRUPT.
    pub corrupt: bool,
}

impl RaisedAlarms {
    /// Whether no alarm is raised.
    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
