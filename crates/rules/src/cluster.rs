//! Interprets one observation of a cluster. The planner and the diagnosis both build on these answers.

pub mod census;
pub mod divergence;
pub mod health;
pub mod host_faults;
pub mod inputs;
pub mod member_ports;
pub mod membership;
pub mod objects;
pub mod planned;
pub mod policies;
pub mod quarantine;
pub mod quorum_loss;
pub mod ranking;
pub mod salvage;
pub mod sickness;
pub mod signs;
pub mod slots;
pub mod starts;
pub mod trim;
pub mod unresponsive;
