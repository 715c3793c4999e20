//! The data model: the desired state of an instance, what the controller recorded, and what was observed. The rules that
//! decide on these types are in `cetcd-rules`.
//!
//! Each subject uses only those before it: [`base`], [`report`], [`security`], [`desired`], [`recorded`], [`effects`] and
//! [`observed`].
//!
//! Nothing here does I/O, reads a clock or draws randomness; both enter through [`Clock`] and [`Entropy`], so that a seeded
//! simulation replays exactly.

pub mod base;
pub mod desired;
pub mod effects;
pub mod observed;
pub mod recorded;
pub mod report;
pub mod security;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use self::{
    base::{backoff::Backoff, clock::Clock, entropy::Entropy, id::InstanceId, parse::ParseError, version::EtcdVersion},
    desired::{instance::Instance, task::Task},
    recorded::{prometheus::PrometheusId, status::Status},
    report::event::Event,
};
