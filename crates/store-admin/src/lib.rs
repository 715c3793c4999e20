//! The work of `cetcd store` and `cetcd snapshot move`, which run on the server and use its files instead of the API.
//!
//! The command line parses their arguments, prompts, and prints their results. Progress and warnings go to it through
//! [`cetcd_server::command::Output`].

pub mod backup;
pub mod claim;
pub mod discard_clone;
pub mod migrate;
pub mod names;
pub mod prepare;
pub mod recover;
pub mod rehearse;
pub mod relocate;
mod report;
pub mod rotate;
mod source;
pub mod user;
mod wording;

pub use self::wording::format_utc;
