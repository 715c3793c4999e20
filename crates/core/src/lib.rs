//! What cetcd knows about clusters, without doing anything to them: the desired state of an instance, what
//! the controller recorded, what was observed, and the pure planner that turns the three into one action.
//!
//! Nothing here does I/O, reads a clock or draws randomness; both enter through [`clock::Clock`] and
//! [`entropy::Entropy`], so that a seeded simulation replays exactly.

pub mod action;
pub mod activity;
pub mod advisory;
pub mod backoff;
pub mod backup;
pub mod cancel;
pub mod certificates;
pub mod clock;
pub mod condition;
pub mod disk;
pub mod divergence;
pub mod downgrade;
pub mod entropy;
pub mod epoch;
pub mod event;
pub mod expiry;
pub mod external;
pub mod grantor;
pub mod health;
pub mod hibernation;
pub mod id;
pub mod instance;
pub mod internet;
pub mod interruption;
pub mod job;
pub mod key_access;
pub mod lease;
pub mod liveness;
pub mod member;
pub mod member_ports;
pub mod membership;
pub mod migration;
pub mod network;
pub mod next_step;
pub mod objects;
pub mod observed;
pub mod operation;
pub mod options;
pub mod owner;
mod parse;
pub mod patching;
pub mod plan;
pub mod planned_stop;
pub mod pods;
pub mod policies;
pub mod presence;
pub mod progress;
pub mod prometheus;
pub mod quarantine;
pub mod quorum;
pub mod reason;
pub mod recovery;
pub mod release;
pub mod restorable;
pub mod salvage;
pub mod shell;
pub mod slots;
pub mod starts;
pub mod status;
pub mod task;
#[cfg(test)]
mod testing;
pub mod trim;
pub mod tuning;
pub mod upgrade;
pub mod usage;
pub mod v2;
pub mod version;
pub mod visible;
pub mod window;
pub mod yaml;

pub use backoff::Backoff;
pub use clock::Clock;
pub use entropy::Entropy;
pub use event::Event;
pub use id::InstanceId;
pub use instance::Instance;
pub use parse::ParseError;
pub use prometheus::PrometheusId;
pub use status::Status;
pub use task::Task;
pub use version::EtcdVersion;
