//! The crate's integration tests, in one program to save build time.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, missing_docs)]

#[path = "../support/skip.rs"]
mod skip;
#[path = "../support/mod.rs"]
mod support;

mod live;
mod logins;
mod operator;
mod searches;
mod stalls;
mod users;
mod watches;
