//! The handlers for external clusters: attaching one, replacing its credentials, and the requests that apply to it.

mod attach;
mod check;
mod handshake;
mod maintenance;
pub(crate) mod members;
pub(crate) mod scope;
mod v2;
