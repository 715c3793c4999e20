//! HTTP: envelope, checks, dispatch, audit; the service handlers; the console's files.
//!
//! A request goes through [`Gateway`] in one order: method, size, common parameters, authentication, version and
//! action, region, rate, body, authorization. It then reaches its [`Handler`]. The answer is HTTP 200 with a JSON envelope, whatever
//! became of it, and has a RequestId.
//!
//! ```text
//! server ─► body ─► gateway ─► common ─► auth ─► rate ─► payload ─► authorize ─► handler ─► service
//!   TLS      limits    │         X-TC-…    accounts                   policies      │
//!                      └──── response, metrics, request log                  audit ─┘
//! ```

pub mod accounts;
pub mod audit;
mod auth;
mod authorize;
mod body;
mod budget;
mod cloud_host;
mod common;
mod console;
mod context;
mod dry_run;
mod entrance;
mod error;
mod exposition;
mod form;
mod gateway;
mod handler;
mod metrics;
mod ops;
mod options;
mod payload;
mod rate;
mod replay;
mod replica;
mod response;
mod server;
pub mod service;
mod sign_in;
mod streams;

pub use accounts::{Accounts, Credentials, KeyPair, Rights};
pub use authorize::Access;
pub use context::Context;
pub use dry_run::RequestStore;
pub use error::Error;
pub use gateway::Gateway;
pub use handler::{Dispatch, Handler, Outcome};
pub use options::{AuditOptions, Caps, Options, private_networks};
pub use replica::Replica;
pub use sign_in::{Offer, SignIn};
pub use streams::EventStreams;
