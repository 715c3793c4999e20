//! The pure rules that plan, assess and advise. They decide on the types of `cetcd-core`, and do no I/O.
//!
//! Each subject uses only those before it: [`cluster`], [`backups`], [`plan`], [`changes`], [`diagnosis`] and [`record`].

pub mod backups;
pub mod changes;
pub mod cluster;
pub mod diagnosis;
pub mod plan;
pub mod record;
#[cfg(test)]
mod testing;
