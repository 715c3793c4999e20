//! The handlers for snapshots, backup policies and restores.

pub(crate) mod buckets;
pub(crate) mod catalogue;
mod delete_all;
pub(crate) mod describe;
pub(crate) mod import;
mod left_out;
pub(crate) mod moment;
pub(crate) mod policies;
pub(crate) mod recovery;
pub(crate) mod restore;
pub(crate) mod snapshots;
pub(crate) mod storage;
