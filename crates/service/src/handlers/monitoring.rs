//! The handlers for health, events, metrics, Prometheus instances and silences.

mod alarms;
pub(crate) mod clients;
pub(crate) mod discovery;
pub(crate) mod events;
pub(crate) mod health;
pub(crate) mod metrics;
pub(crate) mod prometheus;
pub(crate) mod selection;
mod shared_hosts;
pub(crate) mod silences;
pub(crate) mod slow;
mod version_issues;
