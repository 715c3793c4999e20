//! The work that the controller requests from a cluster or a runtime.

pub mod action;
pub mod member;
pub mod migration;
pub mod release;
pub mod user_step;
