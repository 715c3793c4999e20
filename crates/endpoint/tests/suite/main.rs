//! The crate's integration tests, in one program to save build time.
#![allow(clippy::unwrap_used, missing_docs)]

mod pass_through;
mod public_address;
