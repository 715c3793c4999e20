//! The handlers that create, describe, change and delete instances.

mod assign;
pub(crate) mod attributes;
pub(crate) mod client_auth;
pub(crate) mod configuration;
pub(crate) mod create;
mod data_loss;
pub(crate) mod delete;
pub(crate) mod describe;
mod downgrade;
mod final_snapshot;
pub(crate) mod hibernation;
pub(crate) mod internet;
pub(crate) mod offers;
pub(crate) mod operations;
pub(crate) mod options;
pub(crate) mod parameters;
pub(crate) mod pods;
mod protection;
pub(crate) mod recover;
pub(crate) mod release;
pub(crate) mod resize;
mod room;
pub(crate) mod runtimes;
pub(crate) mod settings;
