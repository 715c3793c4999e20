//! The audit log: one JSON line for every request that changes something or reads a secret, and for every such command on
//! the host. `docs/design/identity.md#the-audit-log` describes the format and the retention.
//!
//! Requests that are refused before they reach their action (signature, region, rate) are only in the request log. They
//! belong to no account, or would let a caller write records faster than its rate limit.

mod attempts;
mod budget;
mod chain;
mod file;
mod inbox;
mod keys;
mod log;
mod notice;
mod pending;
mod read;
mod record;
#[cfg(test)]
mod tests;
mod writer;

use std::path::PathBuf;

use cetcd_api::{ActionInfo, Class};
use jiff::SignedDuration;

pub use attempts::Attempt;
pub(crate) use attempts::journal_current_attempt;
pub use chain::{Checked, check};
pub use inbox::{HostAttempt, HostCommand};
pub use notice::{Dropped, Reason};
pub use pending::{Pending, pending};
pub(crate) use read::{Position, RecordQuery, read_page};
pub use record::{Caller, Record};
pub(crate) use record::{caller_display_name, truncate_with_ellipsis};
pub use writer::AuditLog;

/// The outcome of a request that succeeded.
pub const OK: &str = "OK";

/// The outcome of a request or command that was interrupted. It may have taken effect.
pub const UNKNOWN: &str = "Unknown";

/// The message of a record whose outcome is [`UNKNOWN`].
const INTERRUPTED_MESSAGE: &str = "It was interrupted before its outcome was recorded, and may have taken effect.";

/// Whether requests for `action` are recorded.
pub fn is_recorded(action: &ActionInfo) -> bool {
    action.changes || action.class == Class::Secret
}

/// The audit log's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditOptions {
    /// The file written to; older ones get `.1`, `.2`, … after their name.
    pub path: PathBuf,
    /// The size at which a file is rotated, in bytes.
    pub max_bytes: u64,
    /// The number of files in a full log, including the one written to. At least 4.
    pub files: u32,
    /// A record that is younger than this is dropped only if its account exceeds its budget.
    pub keep: SignedDuration,
}

impl AuditOptions {
    /// The default size of all files together, in MiB.
    pub const DEFAULT_MAX_MIB: u32 = 128;
    /// The default of [`keep`](Self::keep), in days.
    pub const DEFAULT_KEEP_DAYS: u32 = 400;

    /// A log with the default limits.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self::with_limits(path, Self::DEFAULT_MAX_MIB, Self::DEFAULT_KEEP_DAYS)
    }

    /// A log of eight files that together take `max_mib`.
    pub fn with_limits(path: impl Into<PathBuf>, max_mib: u32, keep_days: u32) -> Self {
        let (files, keep) = (8, SignedDuration::from_hours(i64::from(keep_days) * 24));
        Self { path: path.into(), max_bytes: (u64::from(max_mib) << 20) / u64::from(files), files, keep }
    }

    /// The bytes that the accounts share. Two files are left for new records, so that rotation always frees space.
    fn shared_budget_bytes(&self) -> u64 {
        self.max_bytes * u64::from(self.files.saturating_sub(2))
    }
}
