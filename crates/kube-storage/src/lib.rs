//! How Kubernetes stores its objects in etcd. No I/O.

pub mod layout;
pub mod readable;
pub mod value;
