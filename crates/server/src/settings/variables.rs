//! Maps `CETCD_…` variables to settings. The names are read from the declaration of [`Settings`].

use std::{collections::BTreeMap, fmt, sync::LazyLock};

use serde::{
    Deserialize,
    de::{self, IntoDeserializer},
};

use super::Settings;

/// The start of every variable's name.
pub const PREFIX: &str = "CETCD_";

/// Variables that are not settings: those of the command line, of our own processes and of the scripts.
const NON_SETTING_VARIABLES: [&str; 13] = [
    "context",
    "language",
    "endpoint",
    "ca_file",
    "root_password",
    "snapshot_password",
    "grafana_password",
    "bin",
    "down_force",
    "member",
    "drill",
    "demo_name",
    "kit",
];

/// Only this many characters of an unknown name are compared and shown.
const MAX_NAME_LEN: usize = 100;

/// A setting's position in the configuration file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Setting {
    /// Its table; `None` at the top level.
    pub table: Option<&'static str>,
    /// Its key in that table.
    pub key: &'static str,
}

/// Every setting by the name of its variable, in lower case and without the prefix.
static SETTINGS: LazyLock<BTreeMap<String, Setting>> = LazyLock::new(|| {
    let probe = || BTreeMap::from([("?", 0_u8)]);
    // `CETCD_STORE` is named after the flag `--store`.
    let mut all = BTreeMap::from([("store".to_owned(), Setting { table: Some("store"), key: "url" })]);
    // `networks` is a list of tables, which only the file can express.
    for &name in accepted_fields(probe()).iter().filter(|name| **name != "networks") {
        let keys = accepted_fields(BTreeMap::from([(name, probe())]));
        if keys.is_empty() {
            all.insert(name.to_owned(), Setting { table: None, key: name });
        }
        all.extend(keys.iter().map(|&key| (format!("{name}_{key}"), Setting { table: Some(name), key })));
    }
    all
});

/// The setting for a variable's name, given in lower case and without the prefix.
pub fn setting(name: &str) -> Option<Setting> {
    SETTINGS.get(name).copied()
}

/// The warning for a variable that is not a setting; `None` if another part of cetcd reads it.
pub fn unknown_variable_warning(name: &str) -> Option<String> {
    if NON_SETTING_VARIABLES.contains(&name) || name.starts_with("test_") {
        return None;
    }
    let name: String = name.chars().take(MAX_NAME_LEN).collect();
    let nearest = SETTINGS.keys().min_by_key(|known| strsim::levenshtein(&name, known))?.to_ascii_uppercase();
    Some(format!(
        "warning: {PREFIX}{} is not a setting and is ignored. The nearest setting is {PREFIX}{nearest}.",
        name.to_ascii_uppercase().escape_debug()
    ))
}

/// The fields that serde lists when it refuses the unknown key in `probe`. Empty if that key is not in a struct.
fn accepted_fields<'de>(probe: impl IntoDeserializer<'de, AcceptedFieldsError>) -> &'static [&'static str] {
    Settings::deserialize(probe.into_deserializer()).err().map_or(&[], |accepted| accepted.0)
}

/// A serde error that keeps only the list of accepted fields.
#[derive(Debug, thiserror::Error)]
#[error("expected one of {0:?}")]
struct AcceptedFieldsError(&'static [&'static str]);

impl de::Error for AcceptedFieldsError {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self(&[])
    }

    fn unknown_field(_: &str, expected: &'static [&'static str]) -> Self {
        Self(expected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_found_at_the_top_level_and_in_tables() {
        let found = |name| setting(name).map(|setting| (setting.table, setting.key));
        assert_eq!(found("trusted_proxies"), Some((None, "trusted_proxies")));
        assert_eq!(found("backup_url"), Some((Some("backup"), "url")));
        assert_eq!(found("store"), found("store_url"));
        assert_eq!(["backup", "networks", "store_port"].map(found), [None; 3]);
    }

    #[test]
    fn warning_names_the_nearest_setting() {
        for (typed, meant) in [("listne", "LISTEN"), ("limit_requests_per_sec", "LIMITS_REQUESTS_PER_SECOND")] {
            let warning = unknown_variable_warning(typed).unwrap_or_default();
            assert!(warning.ends_with(&format!("The nearest setting is CETCD_{meant}.")), "{warning}");
        }
        assert_eq!(["root_password", "test_seed"].map(unknown_variable_warning), [None, None]);
    }
}
