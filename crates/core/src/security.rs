//! Certificates, their expiry, and the identity that granted an access.

pub mod certificates;
pub mod expiry;
pub mod grantor;
pub mod users;
