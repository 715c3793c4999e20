//! Decides which backups to take, keep and test, and what can be restored. The controller moves the bytes, as
//! [`plan::next_step`] decides.
//!
//! ```text
//!   policies ─┐
//!   snapshots ┼► plan::next ─► Delete · Take · Begin · Collect · Restore test · Wait
//!   now ──────┘        └ retention::surplus, Policy::due
//! ```

#[cfg(test)]
mod clock_jump_tests;
pub mod expiry;
pub mod only_copy;
pub mod plan;
#[cfg(test)]
mod rebuilt_tests;
pub mod replaced;
pub mod restorable;
pub mod retention;
pub mod space;
