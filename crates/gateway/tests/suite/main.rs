//! The gateway, as clients see it. The tests are one program, so that what they share is compiled once.
#![allow(clippy::unwrap_used, missing_docs)]

mod abuse;
mod audit;
mod codes;
mod common;
mod connections;
mod console;
mod forms;
mod order;
mod streams;
mod wire;
