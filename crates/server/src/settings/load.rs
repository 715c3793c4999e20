//! Reading the settings: default, then file, then `CETCD_…` environment, then flag.

use std::{
    ffi::OsStr,
    io::Write,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Once,
};

use anyhow::{Context, Result, anyhow};
use cetcd_core::internet::network;
use ipnet::IpNet;
use secrecy::SecretString;
use serde::{Deserialize, Deserializer};
use toml::{Table, Value};

use super::{
    RecoveryPolicy, Settings, check,
    record::Source,
    refusal::plain,
    variables::{self, Setting},
};

/// A command may read the settings several times, and warns only once.
static WARNED: Once = Once::new();

/// What the flags set.
#[derive(Debug, Default)]
pub struct Flags {
    /// `--data-dir`.
    pub data_dir: Option<PathBuf>,
    /// `--listen`.
    pub listen: Option<SocketAddr>,
    /// `--recovery-policy`.
    pub recovery_policy: Option<RecoveryPolicy>,
    /// `--store` and those beside it.
    pub store: super::Store,
}

/// Reads the settings. `environment` is the process's own in production.
///
/// An unknown `CETCD_…` variable only causes a warning, because Kubernetes and users' scripts set such variables.
pub fn load(
    file: Option<&Path>,
    environment: impl Iterator<Item = (impl AsRef<OsStr>, impl AsRef<OsStr>)>,
    flags: Flags,
) -> Result<Settings> {
    let table = match file {
        Some(path) => {
            let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
            text.parse::<Table>().map_err(|error| bad_file(path, &text, &error))?
        }
        None => Table::new(),
    };
    check_file(file, &table)?;
    load_over(Source(table), environment, flags)
}

/// Applies the environment and the flags to settings from a file or from a record.
pub fn load_over(
    Source(mut table): Source,
    environment: impl Iterator<Item = (impl AsRef<OsStr>, impl AsRef<OsStr>)>,
    flags: Flags,
) -> Result<Settings> {
    let mut warnings = Vec::new();
    for (name, text) in environment {
        let name = name.as_ref().to_string_lossy();
        let Some(key) = name.strip_prefix(variables::PREFIX).map(str::to_ascii_lowercase) else { continue };
        let Some(setting) = variables::setting(&key) else {
            warnings.extend(variables::warning(&key));
            continue;
        };
        let text = text.as_ref().to_str().with_context(|| format!("{name} is invalid: it must be UTF-8 text"))?;
        let value = if TEXTS.contains(&key.as_str()) { Value::String(text.to_owned()) } else { parse(text) };
        overlay(&mut table, setting, value);
        let alone = table.clone().try_into::<Settings>();
        alone.map_err(|error| anyhow!("{name} is invalid: {}", plain(error.message())))?;
    }
    if !warnings.is_empty() {
        // The log is not set up yet, and a closed stderr must not stop the command.
        WARNED.call_once(|| drop(writeln!(std::io::stderr().lock(), "{}", warnings.join("\n"))));
    }
    if let Some(path) = flags.data_dir {
        table.insert("data_dir".to_owned(), Value::String(path.to_string_lossy().into_owned()));
    }
    if let Some(listen) = flags.listen {
        table.insert("listen".to_owned(), Value::String(listen.to_string()));
    }
    let mut settings: Settings = table.clone().try_into().context("a setting is invalid")?;
    settings.source = Source(table);
    if let Some(policy) = flags.recovery_policy {
        settings.recovery.policy = policy;
    }
    settings.store = flags.store.or(settings.store);
    check(&settings)?;
    Ok(settings)
}

/// Where the file is not good TOML. The line itself is not repeated: a secret may stand in it.
fn bad_file(path: &Path, text: &str, error: &toml::de::Error) -> anyhow::Error {
    let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    let line = before.matches('\n').count() + 1;
    anyhow::anyhow!("{} is not valid TOML: line {line}: {}", path.display(), error.message())
}

/// Says which file is wrong, where it holds what is no setting.
fn check_file(file: Option<&Path>, table: &Table) -> Result<()> {
    let Some(file) = file else { return Ok(()) };
    let read = table.clone().try_into::<Settings>().map_err(|error| anyhow!(plain(&error.to_string())));
    read.map(drop).with_context(|| format!("a setting in {} is invalid", file.display()))
}

/// Settings that are text whatever they look like: `0012` is no number there.
const TEXTS: [&str; 4] =
    ["backup_access_key_id", "backup_secret_access_key", "alerts_bearer_token", "audit_bearer_token"];

/// Replaces the file's value of one setting.
fn overlay(file: &mut Table, setting: Setting, value: Value) {
    let table = match setting.table {
        Some(name) => file.entry(name).or_insert_with(|| Value::Table(Table::new())).as_table_mut(),
        None => Some(file),
    };
    if let Some(table) = table {
        table.insert(setting.key.to_owned(), value);
    }
}

/// Numbers and booleans as such, everything else as text.
fn parse(text: &str) -> Value {
    if let Ok(number) = text.parse::<i64>() {
        return Value::Integer(number);
    }
    match text {
        "true" => Value::Boolean(true),
        "false" => Value::Boolean(false),
        _ => Value::String(text.to_owned()),
    }
}

/// A list, or text with commas.
pub(super) fn list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a list of strings, or one comma-separated string")]
    enum Either {
        List(Vec<String>),
        Text(String),
    }
    Ok(match Either::deserialize(deserializer)? {
        Either::List(list) => list,
        Either::Text(text) => text.split(',').map(|item| item.trim().to_owned()).filter(|i| !i.is_empty()).collect(),
    })
}

/// A list of networks and addresses, or text with commas.
pub(super) fn networks<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<IpNet>, D::Error> {
    let wrong = |text: &str| format!("expected an IP address or a network such as 10.0.0.0/8 (got {text:?})");
    let read = |text: String| network(&text).ok_or_else(|| serde::de::Error::custom(wrong(&text)));
    list(deserializer)?.into_iter().map(read).collect()
}

/// Text that is not to be shown, also where it is of another type.
pub(super) fn secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SecretString>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::String(text) => Ok(Some(text.into())),
        _ => Err(serde::de::Error::custom("expected a quoted string")),
    }
}
