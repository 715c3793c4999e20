//! Decides which backups to take, keep and test, and what can be restored.

pub mod plan;
#[cfg(test)]
pub(crate) mod rebuilt_tests;
pub mod restorable;
pub mod retention;
pub mod space;
