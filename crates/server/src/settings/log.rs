//! The service's own log.

use serde::Deserialize;

/// The service's own log.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Log {
    /// `text` or `json`.
    pub format: String,
    /// A filter such as `info` or `cetcd_controller=debug`.
    pub level: String,
    /// Where standard error is appended to a file, that is rotated at this size; 0 for never.
    pub rotate_mib: u64,
    /// The URL that traces are posted to, by OTLP over HTTP; empty for none.
    pub traces_url: String,
    /// How many of a hundred requests and reconciliations are traced.
    pub traces_percent: u8,
}

impl Default for Log {
    fn default() -> Self {
        Self {
            format: "text".to_owned(),
            level: "info".to_owned(),
            rotate_mib: 16,
            traces_url: String::new(),
            traces_percent: 100,
        }
    }
}
