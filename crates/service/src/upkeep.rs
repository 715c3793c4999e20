//! Requests that the service makes by itself, as the root user of an instance's account.

pub(crate) mod expiry;
pub(crate) mod patching;
