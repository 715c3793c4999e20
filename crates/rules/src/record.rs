//! Computes the next status and its events from an observation and a decision.

pub mod action_events;
pub mod activity;
pub mod divergence;
pub mod events;
pub mod hibernation;
pub mod migration;
pub mod planned_stop;
pub mod trust;
