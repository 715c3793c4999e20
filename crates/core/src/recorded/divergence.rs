//! Members that applied the same log and hold different data. See `docs/design/membership.md#members-that-differ`.

mod users;

use serde::{Deserialize, Serialize};

pub use self::users::UserCheck;

/// Two members, by ID, whose revisions differed when they were last compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Difference {
    /// The voter with the lower revision.
    pub behind: u64,
    /// The member with the higher one.
    pub ahead: u64,
}
