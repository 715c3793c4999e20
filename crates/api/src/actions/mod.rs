//! The actions of the API, each declared once. [`for_each_action!`](crate::for_each_action) lists them.

mod attributes;
mod backups;
mod certificates;
mod etcd_users;
mod events;
mod groups;
mod inspect;
mod instances;
mod internet;
mod observe;
mod operations;
mod policies;
mod prometheus;
mod roles;
mod snapshots;
mod surroundings;
mod usage;
mod users;

pub use attributes::*;
pub use backups::*;
pub use certificates::*;
pub use etcd_users::*;
pub use events::*;
pub use groups::*;
pub use inspect::*;
pub use instances::*;
pub use internet::*;
pub use observe::*;
pub use operations::*;
pub use policies::*;
pub use prometheus::*;
pub use roles::*;
pub use snapshots::*;
pub use surroundings::*;
pub use usage::*;
pub use users::*;
