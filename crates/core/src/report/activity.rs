//! What is being done for an instance or waited for, as it is recorded.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::report::reason::Reason;

/// What is being done for an instance or waited for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// The name of the rule that decided.
    pub rule: String,
    /// Whether something is waited for.
    pub waits: bool,
    /// Since when it is that.
    pub since: Timestamp,
    /// Why.
    #[serde(flatten)]
    pub reason: Reason,
}
