//! The crate's integration tests, in one program to save build time.
#![allow(clippy::unwrap_used, missing_docs)]

#[cfg(target_os = "linux")]
#[path = "../../../cluster/tests/support/mod.rs"]
#[allow(dead_code, clippy::duration_suboptimal_units)]
mod etcd;
#[path = "../support/s3.rs"]
mod s3_server;
#[path = "../../../cluster/tests/support/skip.rs"]
mod skip;
#[path = "../support/mod.rs"]
mod support;

mod damage;
mod folder;
mod jobs;
mod real;
mod repository;
mod s3;
