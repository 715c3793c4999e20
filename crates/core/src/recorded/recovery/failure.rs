//! A forced recovery that cannot finish. See `docs/design/membership.md#a-recovery-that-fails`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Instance, Status, report::reason::Reason};

/// The last failure of a forced recovery. It is kept until the instance has converged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedRecovery {
    /// Requests up to this generation have failed.
    pub generation: u64,
    /// Identifies the recovery. Absent if none began, or if its survivor runs again.
    pub began_at: Option<Timestamp>,
    /// When it failed.
    pub at: Timestamp,
    /// Why it failed.
    pub reason: Reason,
}

impl Status {
    /// Whether the owner has requested a forced recovery that has neither finished nor failed.
    pub fn is_recovery_requested(&self, instance: &Instance) -> bool {
        let failed = self.failed_recovery.as_ref().map_or(0, |failed| failed.generation);
        instance.spec.requests.recovery_asked > self.observed_generation.max(failed)
    }

    /// The failure of the recovery that has begun. That recovery stays recorded, because the forced start may have taken
    /// effect: if the survivor ever serves, it serves a new history.
    pub fn recovery_failure(&self) -> Option<&FailedRecovery> {
        let began_at = self.quorum.recovery()?.began_at;
        self.failed_recovery.as_deref().filter(|failed| failed.began_at == Some(began_at))
    }
}
