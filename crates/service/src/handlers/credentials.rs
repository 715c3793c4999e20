//! The handlers for client certificates and the rotation of an instance's CAs.

pub(crate) mod certificates;
pub(crate) mod describe;
pub(crate) mod distrust;
pub(crate) mod holders;
pub(crate) mod revoke;
pub(crate) mod rotate;
pub(crate) mod user_ca;
