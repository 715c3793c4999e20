//! The facts that the controller records. These types are stored, so every later release must read them.

pub mod backup;
pub mod deletion;
pub mod divergence;
pub mod downgrade;
pub mod external;
pub mod fingerprint;
pub mod hibernation;
pub mod internet;
pub mod ledger;
pub mod lineage;
pub mod member_ports;
pub mod membership;
pub mod migration;
pub mod objects;
pub mod old_connections;
pub mod operation;
pub mod planned_stop;
pub mod prometheus;
pub mod quarantine;
pub mod recovery;
pub mod salvage;
pub mod sickness;
pub mod status;
pub mod trim;
pub mod usage;
pub mod v2;
