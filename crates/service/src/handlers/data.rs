//! The handlers that reach a live cluster: its members, keys, leases, users and roles.

pub(crate) mod busy;
pub(crate) mod callers;
mod changes;
pub(crate) mod clusters;
mod deletion;
pub(crate) mod edit;
pub(crate) mod etcd_users;
pub(crate) mod history;
pub(crate) mod index;
pub(crate) mod key_access;
mod key_ranges;
mod key_tree;
pub(crate) mod keys;
pub(crate) mod keyspace;
pub(crate) mod members;
pub(crate) mod names;
pub(crate) mod narrowing;
mod object;
pub(crate) mod polls;
mod rows;
pub(crate) mod rpc_methods;
mod trimmed;
pub(crate) mod undo;
mod user_conditions;
