//! Fakes shared by tests, the simulation and the benchmarks. They inject no faults, keep no history and need no runtime.

mod cluster;

pub use cluster::{FakeCluster, Responses, no_response};
