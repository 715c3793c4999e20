//! A deterministic simulation of everything around the controller, driven by one seed.
//!
//! ```text
//!                 ┌────────────── Schedule: one thread, drawn order ──────────────┐
//!     Client ───► the real handlers           Reconciler × instances (the real ones)
//!                 └───────┬──────────────────────────┬─────────────────────────────┘
//!                    every effect passes the gate: delayed, failed, done twice, or the last before a crash
//!                         │                          │
//!               SimStore (MemoryStore)    SimMembers · SimEndpoints · SimEtcd · SimIssuer
//!                         │ every commit             │
//!                       Audit ◄────compares────► Host: processes, data, clusters, routes ◄── faults
//! ```
//!
//! - The code under test is the real one: the handlers, `cetcd_controller::Reconciler`, the planner, the records, the
//!   memory store. Only the calls that touch the machine are simulated.
//! - Everything is drawn from one seed: order, delays, faults, times. No thread, timer or clock of the machine
//!   takes part, so that a seed replays exactly (`cargo run -p cetcd-sim -- --seed N --trace`).
//! - A **crash** drops all futures of the control plane where they stand, before or after any effect, and starts
//!   a new one. The store and the host keep their state.
//! - The **host** knows how etcd forms clusters, so that a second cluster, or a member that votes again after it
//!   lost its data, is seen when it happens. The **auditor** sees every transaction.
//! - A [`PlantedFlaw`] is a bug that is planted in the world on purpose. The tests show that each one is caught.
//! - A **storm** is the part of a scenario in which faults are injected. Everything must converge once it is over.

pub mod ageing;
pub mod archives;
pub mod attached_upkeep;
mod audit;
mod by_hand;
mod client;
mod cluster;
mod copies;
pub mod crossings;
pub mod dead_ends;
pub mod deletions;
pub mod divergence;
pub mod downgrade;
mod fakes;
mod fault;
mod gate;
pub mod hibernation;
mod host;
pub mod jobs;
mod lies;
mod liveness;
pub mod migration;
mod misfortune;
mod nodes;
mod older;
pub mod planned;
mod reconciler;
mod replaced;
pub mod replicas;
mod rng;
mod safety_backup;
pub mod scenario;
mod schedule;
pub mod services;
mod settled;
pub mod sickness;
mod sim;
mod slow_archive;
mod snapshot;
pub mod storage;
mod tasks;
mod trace;
pub mod unmanaged;
pub mod upkeep;

pub use by_hand::MemberEdit;
pub use client::{Change, Client, CreateParams};
pub use fault::{Fault, FaultCounts};
pub use gate::{EffectOutcome, FailureMode, FailureRates};
pub use rng::Rng;
pub use schedule::Scheduler;
pub use sim::{PlantedFlaw, Sim};
