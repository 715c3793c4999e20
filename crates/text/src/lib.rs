//! Reads files and values as people write them, and holds texts for people in two languages.
//!
//! Editors and shells save the same text in many ways. Input from a person goes through this crate, so that the result
//! equals that of a clean file or the error names the cause.

mod chunks;
mod command;
mod encoding;
mod environment;
mod language;
pub mod limits;
mod pem;
pub mod shell;
mod size;
mod source;
mod syntax;
mod toml;
mod value;
pub mod yaml;

pub use chunks::Chunks;
pub use command::CommandLine;
pub use encoding::decode;
pub use environment::{AssignmentError, Environment};
pub use language::{Language, Text};
pub use pem::{normalize_pem, read_pem};
pub use size::format_bytes;
pub use source::{TextError, read, read_from, read_line_from};
pub use syntax::{describe_confusable, explain_syntax};
pub use toml::read_toml;
pub use value::{
    PathError, expand_path, is_invisible, non_empty_env_var, normalize_keyword, reveal_invisible, split_list, trim,
};
