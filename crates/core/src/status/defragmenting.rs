//! The record of a running defragmentation.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::Status;
use crate::{clock::is_over, observed::Observed};

/// A defragmentation that was started and is not known to have finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Defragmenting {
    /// The member.
    pub ordinal: u32,
    /// When it was started.
    pub since: Timestamp,
}

impl Defragmenting {
    /// How long a defragmentation may keep its member from responding.
    pub const ALLOWED: SignedDuration = SignedDuration::from_mins(10);

    /// Whether it may still be running. Without a job, a member that responds has finished.
    pub fn continues(&self, observed: &Observed, now: Timestamp) -> bool {
        let has_job = observed.defragmenting() == Some(self.ordinal);
        let member = observed.member(self.ordinal).filter(|member| member.process.may_run());
        member.is_some_and(|member| has_job || member.serving().is_none()) && !is_over(self.since, Self::ALLOWED, now)
    }
}

impl Status {
    /// Whether a defragmentation of this member is recorded.
    pub fn is_defragmenting(&self, ordinal: u32) -> bool {
        self.defragmenting.is_some_and(|running| running.ordinal == ordinal)
    }
}
