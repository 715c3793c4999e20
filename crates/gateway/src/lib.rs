//! The HTTP server in front of [`cetcd_service`], and the files of the console.
//!
//! [`Gateway`] checks a request in one order: method, size, common parameters, authentication, version and action, region,
//! rate, body. Then it dispatches the request to the service. Every response is HTTP 200 with a JSON envelope and a
//! RequestId, also for an error.
//!
//! ```text
//! server ─► body ─► gateway ─► common ─► auth ─► rate ─► payload ─► cetcd_service::Dispatch
//!   TLS      limits    │         X-TC-…
//!                      └──── response, metrics, request log, audit log
//! ```

mod auth;
mod body;
mod budget;
mod cloud_host;
mod common;
mod console;
mod date;
mod download;
mod entrance;
mod error;
mod exposition;
mod form;
mod gateway;
mod metrics;
mod ops;
mod options;
mod payload;
mod rate;
mod replay;
mod replica;
mod resources;
mod response;
mod server;
mod sign_in;
mod streams;
mod upload;

pub use error::Error;
pub use gateway::Gateway;
pub use options::{Options, RateLimits, private_networks};
pub use replica::Replica;
pub use sign_in::{Offer, SignIn};
pub use streams::EventStreams;
