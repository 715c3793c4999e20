//! The desired state, which the API writes. These types are stored, so every later release must read them.

pub mod default_archive;
pub mod deletion;
pub mod external;
pub mod instance;
pub mod kept_history;
pub mod key_access;
pub mod lease;
pub mod migration;
pub mod narrowing;
pub mod network;
pub mod operation;
pub mod options;
pub mod owner;
pub mod pods;
pub mod policy;
pub mod production;
pub mod task;
pub mod tuning;
