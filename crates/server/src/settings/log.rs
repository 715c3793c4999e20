//! The service's own log.

use anyhow::{Result, bail};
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

impl Log {
    /// Returns `level` in the syntax of `EnvFilter`, which would take a misspelt level for a module and log nothing.
    pub fn filter(&self) -> Result<String> {
        let directives: Vec<&str> = cetcd_text::list(&self.level).collect();
        if directives.is_empty() {
            return Ok(Self::default().level);
        }
        let has_level = directives.iter().any(|directive| level(directive).is_some());
        let normalize = |directive: &&str| {
            let is_module = has_level || directive.starts_with("cetcd") || directive.contains([':', '[']);
            Ok(match (directive.rsplit_once('='), level(directive)) {
                (_, Some(level)) => level,
                (Some((module, word)), _) => {
                    format!("{}={}", cetcd_text::trim(module), level(word).unwrap_or_else(|| word.to_owned()))
                }
                _ if is_module => (*directive).to_owned(),
                _ => bail!("the levels are error, warn, info, debug, trace and off"),
            })
        };
        Ok(directives.iter().map(normalize).collect::<Result<Vec<_>>>()?.join(","))
    }
}

fn level(word: &str) -> Option<String> {
    let word = cetcd_text::keyword(word);
    match word.as_str() {
        "warning" => Some("warn".to_owned()),
        "error" | "warn" | "info" | "debug" | "trace" | "off" | "0" | "1" | "2" | "3" | "4" | "5" => Some(word),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(level: &str) -> Result<String> {
        Log { level: level.to_owned(), ..Log::default() }.filter()
    }

    #[test]
    fn levels_are_normalized_and_modules_are_kept() {
        for (written, meant) in [
            ("warning", "warn"),
            (" WARN\u{a0}", "warn"),
            ("", "info"),
            ("Info, cetcd::request = Warning", "info,cetcd::request=warn"),
            ("cetcd_controller", "cetcd_controller"),
            ("warn,hyper", "warn,hyper"),
        ] {
            assert_eq!(filter(written).unwrap(), meant);
        }
    }

    #[test]
    fn unknown_level_is_refused() {
        for level in ["verbose", "warn.", "inof,cetcd=debug"] {
            assert!(filter(level).is_err(), "{level}");
        }
    }
}
