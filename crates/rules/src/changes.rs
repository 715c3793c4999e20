//! Follows a requested change: its progress, its jobs and its cancellation.

pub mod cancel;
pub mod job;
pub mod patching;
pub mod progress;
pub mod upkeep;
