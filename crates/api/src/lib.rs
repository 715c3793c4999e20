//! The contract: actions, structures, error codes, decoding and validation.
//!
//! An action is declared once, with `action!` in [`mod@actions`], and listed once, in [`for_each_action!`]. Everything else
//! comes from that: the Rust types, the tables ([`ActionInfo`], [`FieldInfo`]), decoding and checking ([`decode()`]), the
//! JSON schema ([`schema()`]), authorisation names, the CLI's generic call and the gateway's dispatch table.
//!
//! ```
//! use cetcd_api::{Code, Input, actions::CreateEtcdInstance, decode};
//!
//! let error = decode::<CreateEtcdInstance>(Input::Json(br#"{"Name": 7}"#)).unwrap_err();
//! assert_eq!(error.code(), Code::InvalidParameter);
//! ```
//!
//! Nothing here does any I/O.

#[macro_use]
mod macros;

mod access;
pub mod actions;
mod code;
mod decode;
mod effect;
mod envelope;
mod error;
mod format;
mod info;
pub mod limits;
mod record;
mod redact;
mod registry;
mod schema;
mod states;
pub mod structures;
pub mod values;

pub use access::{Class, Product, Target};
pub use cetcd_text::{Language, Text, text};
pub use code::Code;
pub use decode::{Input, MAX_DEPTH, decode, decode_with_dry_run, flatten, normalise};
pub use effect::{DeclaredEffect, Effect};
pub use envelope::{failure, success};
pub use error::Error;
pub use format::Format;
pub use info::{Action, ActionInfo, DRY_RUN, FieldInfo, REQUEST_ID, StructInfo, Structure, Usage, Wire, WireType};
pub use record::{Field, Record, RequestOf};
pub use redact::{contains_key_names, redacted};
pub use registry::{actions, find, parameter_name, structures};
pub use schema::{combined_schema, schema};
pub use states::{Case, State, States};

/// The name of the service for etcd instances, as in a credential scope. [`Product`] has the others.
pub const SERVICE: &str = "cetcd";

/// Its version, as in `X-TC-Version`.
pub const VERSION: &str = "2022-03-25";

/// The regions of the published API.
pub const REGIONS: &[&str] = &[
    "ap-bangkok",
    "ap-beijing",
    "ap-chengdu",
    "ap-chongqing",
    "ap-guangzhou",
    "ap-hongkong",
    "ap-jakarta",
    "ap-nanjing",
    "ap-seoul",
    "ap-shanghai",
    "ap-shanghai-fsi",
    "ap-shenzhen-fsi",
    "ap-singapore",
    "ap-tokyo",
    "eu-frankfurt",
    "na-ashburn",
    "na-siliconvalley",
    "sa-saopaulo",
];

/// The common parameters that any request may have in its query or form, beside those of its action.
pub const COMMON_PARAMETERS: &[&str] = &[
    "Action",
    "Language",
    "Nonce",
    "Region",
    "RequestClient",
    "SecretId",
    "Signature",
    "SignatureMethod",
    "Timestamp",
    "Token",
    "Version",
];

/// Whether a parameter of a query or form is a common one and not the action's.
pub fn is_common_parameter(name: &str) -> bool {
    COMMON_PARAMETERS.contains(&name)
}
