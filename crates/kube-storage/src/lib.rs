//! How Kubernetes stores its objects in etcd. No I/O.

pub mod content;
pub mod layout;
pub mod name;
pub mod object;
pub mod readable;
pub mod resources;
pub mod undo;
pub mod value;
