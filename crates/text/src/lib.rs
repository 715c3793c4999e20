//! Reads files and values as people write them.
//!
//! Editors and shells save the same text in many ways. Input from a person goes through this crate, so that the result
//! equals that of a clean file or the error names the cause.

mod encoding;
mod source;

pub use encoding::decode;
pub use source::{TextError, read, read_from};
