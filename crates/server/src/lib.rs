//! The wiring of cetcd: settings, the data directory, leader election and `serve`.
//!
//! The binary, the commands that work on a server's own files and the benchmark all build on this crate.

pub mod advisories;
pub mod agent;
mod analyses;
pub mod api_certificate;
pub mod archives;
mod audit_copy;
pub mod backup_credentials;
pub mod bundle;
pub mod command;
mod container;
pub mod copies;
pub mod disks;
pub mod expiry;
mod gate;
mod hosts;
pub mod images;
mod imports;
mod launcher;
pub mod log;
mod metering;
mod metrics;
pub mod policies;
pub mod production;
pub mod rehearsal;
pub mod serve;
pub mod settings;
pub mod state;
pub mod storage;
mod supervisor;
pub mod system;
pub mod tenure;
mod test_memory;
mod tls;
mod verifications;
mod watching;
