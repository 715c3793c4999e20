//! Fakes shared by tests, the simulation and the benchmarks. They inject no faults, keep no history and need no runtime.

mod cluster;
mod versions;

pub use cluster::{ClosedGate, FakeCluster, Responses, no_response};
pub use versions::FakeVersions;
