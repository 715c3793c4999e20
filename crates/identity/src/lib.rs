//! Access policies in the format of CAM, Tencent Cloud's access management.
//!
//! A [`Policy`] is parsed from its document and validated when it is saved. Any part that would later be ignored is
//! refused at once, with an error that explains the fix. [`decide`] returns whether policies allow an action on a
//! [`Resource`], and which statement decided. A deny wins over every allow, and a request that no statement allows is
//! denied. [`presets()`] returns the policies that every account has, which are built from the class that each action
//! declares.
//!
//! ```
//! use cetcd_identity::{Facts, NamedPolicy, Policy, Request, Resource, decide};
//!
//! let document = r#"{"version":"2.0","statement":[
//!     {"effect":"allow","action":"cetcd:Describe*","resource":"qcs::cetcd:::instance/etcd-abcd1234"}]}"#;
//! let policy = NamedPolicy::new("one instance", Policy::parse(document).ok()).into();
//! let facts = Facts { ip: "192.0.2.7".parse().unwrap(), now: jiff::Timestamp::UNIX_EPOCH, region: "ap-guangzhou" };
//! let request = Request { service: "cetcd", action: "DescribeEtcdHealth", facts };
//! let resource = |id| Resource::instance("ap-guangzhou", "100000000001", id);
//! assert!(decide(&[policy], &request, &resource("etcd-abcd1234")).is_allowed());
//! ```
//!
//! Nothing here does any I/O.

mod bypass;
mod condition;
mod error;
mod evaluate;
mod inventory;
mod json;
mod pattern;
mod policy;
mod presets;
mod resource;
mod trust;

pub use bypass::{CREDENTIAL_ACTIONS, KEY_ACTIONS};
pub use condition::{Facts, LoginClaims};
pub use error::Error;
pub use evaluate::{Decision, DecisionReason, NamedPolicy, Request, decide, decide_by_name, decide_for_any_resource};
pub use inventory::{Inventory, KnownInstance};
pub use policy::{MAX_DOCUMENT_BYTES, Policy};
pub use presets::{ADMINISTRATOR_PRESET_ID, KEY_READER_PRESET_NAME, Preset, presets, reads_keys};
pub use resource::{Resource, is_allowed_unless_denied};
pub use trust::TrustPolicy;
