//! Reading the settings: default, then file, then `CETCD_…` environment, then flag.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, anyhow, ensure};
use cetcd_core::internet::network;
use ipnet::IpNet;
use secrecy::SecretString;
use serde::{Deserialize, Deserializer};
use toml::{Table, Value};

use super::{RecoveryPolicy, Settings, check};

/// The tables of [`Settings`]: `CETCD_LIMITS_REQUESTS_PER_SECOND` is `limits.requests_per_second`.
const TABLES: [&str; 21] = [
    "alerts",
    "audit",
    "backup",
    "certificates",
    "charging",
    "console",
    "etcd",
    "grafana",
    "identity",
    "internet",
    "kubernetes",
    "limits",
    "log",
    "maintenance",
    "monitor",
    "prometheus",
    "recovery",
    "runtime",
    "store",
    "tls",
    "upgrade",
];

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
pub fn load(
    file: Option<&Path>,
    environment: impl Iterator<Item = (String, String)>,
    flags: Flags,
) -> Result<Settings> {
    let mut table = match file {
        Some(path) => {
            let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
            text.parse::<Table>().map_err(|error| bad_file(path, &text, &error))?
        }
        None => Table::new(),
    };
    check_file(file, &table)?;
    for (name, text) in environment {
        let Some(key) = name.strip_prefix("CETCD_").map(str::to_ascii_lowercase).filter(|key| !is_of_others(key))
        else {
            continue;
        };
        ensure!(overlay(&mut table, &key, &text), "{name} is no setting; unset it, or see `cetcd serve --help`");
        let alone = table.clone().try_into::<Settings>();
        alone.map_err(|error| anyhow!("{name} is wrong: {}", error.message()))?;
    }
    if let Some(path) = flags.data_dir {
        table.insert("data_dir".to_owned(), Value::String(path.to_string_lossy().into_owned()));
    }
    if let Some(listen) = flags.listen {
        table.insert("listen".to_owned(), Value::String(listen.to_string()));
    }
    let mut settings: Settings = table.try_into().context("a setting is wrong")?;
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
    anyhow::anyhow!("{} is not good TOML: line {line}: {}", path.display(), error.message())
}

/// Says which file is wrong, where it holds what is no setting.
fn check_file(file: Option<&Path>, table: &Table) -> Result<()> {
    let Some(file) = file else { return Ok(()) };
    table.clone().try_into::<Settings>().map(drop).with_context(|| format!("a setting in {} is wrong", file.display()))
}

/// Variables that are not for the service: those of the command line, passwords that are given by a variable's name, and those of tests.
const OTHERS: [&str; 13] = [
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

fn is_of_others(key: &str) -> bool {
    OTHERS.contains(&key) || key.starts_with("test_")
}

/// Settings that are text whatever they look like: `0012` is no number there.
const TEXTS: [&str; 4] =
    ["backup_access_key_id", "backup_secret_access_key", "alerts_bearer_token", "audit_bearer_token"];

/// Puts one variable into the table; answers whether it can name a setting.
fn overlay(table: &mut Table, name: &str, text: &str) -> bool {
    let value = if TEXTS.contains(&name) { Value::String(text.to_owned()) } else { parse(text) };
    // As the flag is called.
    let name = if name == "store" { "store_url" } else { name };
    for section in TABLES {
        if let Some(key) = name.strip_prefix(section).and_then(|rest| rest.strip_prefix('_')) {
            let section = table.entry(section).or_insert_with(|| Value::Table(Table::new()));
            if let Value::Table(section) = section {
                section.insert(key.to_owned(), value);
            }
            return true;
        }
    }
    let is_known =
        ["data_dir", "listen", "regions", "offline_actions", "service_domains", "trusted_proxies", "metrics_networks"]
            .contains(&name);
    if is_known {
        table.insert(name.to_owned(), value);
    }
    is_known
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
    #[serde(untagged)]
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
    let wrong = |text: &str| format!("{text:?} is neither an address nor a network like 10.0.0.0/8");
    let read = |text: String| network(&text).ok_or_else(|| serde::de::Error::custom(wrong(&text)));
    list(deserializer)?.into_iter().map(read).collect()
}

/// Text that is not to be shown, also where it is of another type.
pub(super) fn secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SecretString>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::String(text) => Ok(Some(text.into())),
        _ => Err(serde::de::Error::custom("it has to be text, in quotes")),
    }
}
