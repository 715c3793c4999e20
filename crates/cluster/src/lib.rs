//! Talks to a running etcd cluster, whether or not cetcd hosts it.
//!
//! A [`Target`] names a member by its URL. Code that only reads gets a [`ClusterReader`], the API's handlers also get a
//! [`DataWriter`], and only the controller gets a [`ClusterAdmin`]. [`ClusterClient`] implements all three.
//!
//! An [external cluster](external) is changed only through a [grant](grant::Grant) for one requested operation.

mod age;
mod answers;
pub mod browse;
mod bulk;
pub mod client;
mod dial;
pub mod edit;
mod error;
pub mod external;
pub mod external_metrics;
pub mod feed;
mod fingerprint;
pub mod grant;
pub mod import;
mod in_flight;
mod large;
mod login;
mod member;
mod messages;
mod metrics;
mod operate;
mod pace;
pub mod packed;
mod peer;
pub mod quota;
pub mod recent;
pub mod search;
mod session;
mod snapshot;
mod target;
mod traits;
mod types;
pub mod undo;
mod url;
mod user_steps;
pub mod users;
mod v2;
pub mod walk;
mod watch;

pub use age::upgrade_needs_raft_snapshot;
pub use client::ClusterClient;
pub use error::Error;
pub use login::TokenKind;
pub use pace::RateLimit;
pub use snapshot::SnapshotStream;
pub use target::{ClientCredentials, Clusters, Target, TargetResolver};
pub use traits::{ClusterAdmin, ClusterReader, DataWriter};
pub use types::{Alarm, AlarmKind, ClusterMember, KvHash, Login, MemberStatus};
pub use url::{Address, ClientUrl, Scheme, UrlError};
pub use watch::MAX_BACKLOG_REVISIONS;

/// A result of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;
