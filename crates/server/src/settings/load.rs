//! Loads the settings from the defaults, the file, `CETCD_…` variables and flags, in rising order of precedence.

use std::{
    ffi::OsStr,
    io::Write,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Once,
};

use anyhow::{Context, Result, anyhow};
use cetcd_core::recorded::internet::parse_network;
use ipnet::IpNet;
use secrecy::SecretString;
use serde::{Deserialize, Deserializer};
use toml::{Table, Value};

use super::{
    RecoveryPolicy, Settings, backup, check,
    record::MergedToml,
    refusal::reword_serde_error,
    spelling::normalize,
    upgrade,
    variables::{self, Setting},
};

/// A command may read the settings several times, and warns only once.
static WARNED: Once = Once::new();
static WARNED_OF_FILE: Once = Once::new();

/// The settings from command-line flags.
#[derive(Debug, Default)]
pub struct Flags {
    /// `--data-dir`.
    pub data_dir: Option<PathBuf>,
    /// `--listen`.
    pub listen: Option<SocketAddr>,
    /// `--recovery-policy`.
    pub recovery_policy: Option<RecoveryPolicy>,
    /// `--store` and its related flags.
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
    let mut table = Table::new();
    if let Some(file) = file {
        table = read_file(file)?;
        backup::set_default_credentials_file(file, &mut table);
        refuse_file_of_defaults(&file.with_extension("defaults.toml"))?;
    }
    load_with_overrides(MergedToml(table), environment, flags)
}

fn read_file(path: &Path) -> Result<Table> {
    let text = cetcd_text::read_toml(path)?;
    let mut table = text.parse::<Table>().map_err(|error| toml_syntax_error(path, &text, &error))?;
    if upgrade::drop_adopt_defaults(&mut table) {
        let warning = format!("warning: `upgrade.adopt_defaults` has no effect. Remove it from {}", path.display());
        WARNED_OF_FILE.call_once(|| drop(writeln!(std::io::stderr().lock(), "{warning}")));
    }
    check_file(path, &mut table)?;
    Ok(table)
}

/// Refuses to drop the settings that an owner added to the file of defaults that 0.7.0 read.
fn refuse_file_of_defaults(path: &Path) -> Result<()> {
    let as_installed = toml::toml! {
        [backup]
        archive = true
    };
    if path.exists() && ![as_installed, Table::new()].contains(&read_file(path)?) {
        anyhow::bail!("{} is not read. Move its settings to the main file, and delete it", path.display());
    }
    Ok(())
}

/// Adds the settings of `defaults` that `table` does not have.
fn add_missing(table: &mut Table, defaults: Table) {
    for (name, default) in defaults {
        match (table.get_mut(&name), default) {
            (Some(Value::Table(section)), Value::Table(more)) => add_missing(section, more),
            (Some(_), _) => {}
            (None, value) => drop(table.insert(name, value)),
        }
    }
}

/// Applies the environment and the flags to settings from a file or from a record.
pub fn load_with_overrides(
    MergedToml(mut table): MergedToml,
    environment: impl Iterator<Item = (impl AsRef<OsStr>, impl AsRef<OsStr>)>,
    flags: Flags,
) -> Result<Settings> {
    let (mut warnings, mut applied) = (Vec::new(), Vec::new());
    for (name, text) in environment {
        let name = name.as_ref().to_string_lossy();
        let Some(key) = name.strip_prefix(variables::PREFIX).map(str::to_ascii_lowercase) else { continue };
        let Some(setting) = variables::setting(&key) else {
            warnings.extend(variables::unknown_variable_warning(&key));
            continue;
        };
        let text = text.as_ref().to_str().with_context(|| format!("{name} is invalid: it must be UTF-8 text"))?;
        table = with_variable(&table, setting, text).with_context(|| format!("{name} is invalid"))?;
        applied.push(key);
    }
    backup::prefer_env_credentials(&applied, &mut table);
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
    let chosen: Settings = table.clone().try_into().context("a setting is invalid")?;
    add_missing(&mut table, chosen.container.implied_defaults());
    let mut settings: Settings = table.clone().try_into().context("a setting is invalid")?;
    settings.source = MergedToml(table);
    if let Some(policy) = flags.recovery_policy {
        settings.recovery.policy = policy;
    }
    settings.store = flags.store.or(settings.store);
    check(&settings)?;
    Ok(settings)
}

/// The error for invalid TOML. It names the position and omits the line, which may contain a secret.
fn toml_syntax_error(path: &Path, text: &str, error: &toml::de::Error) -> anyhow::Error {
    let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    let line = before.matches('\n').count() + 1;
    let reason = cetcd_text::explain_syntax(error.message(), text, line);
    anyhow::anyhow!("{} is not valid TOML: line {line}: {reason}", path.display())
}

/// Normalizes the file's values and checks their types, so that an error can name the file.
fn check_file(file: &Path, table: &mut Table) -> Result<()> {
    let normalized = table.iter_mut().try_for_each(|(name, value)| normalize(&[name], value));
    let checked = normalized.and_then(|()| {
        table.clone().try_into::<Settings>().map_err(|error| anyhow!(reword_serde_error(&error.to_string())))
    });
    checked.map(drop).with_context(|| format!("a setting in {} is invalid", file.display()))
}

/// Applies one variable. Its text is parsed as a number or a boolean only if the setting accepts that type, because a
/// string such as an access key may be `0012`.
fn with_variable(table: &Table, setting: Setting, text: &str) -> Result<Table> {
    let with = |value: Value| {
        let mut table = table.clone();
        set_value(&mut table, setting, value);
        table
            .clone()
            .try_into::<Settings>()
            .map(|_| table)
            .map_err(|error| anyhow!(reword_serde_error(error.message())))
    };
    let keys: Vec<_> = setting.table.into_iter().chain([setting.key]).collect();
    let mut string = Value::from(text);
    normalize(&keys, &mut string)?;
    match parse_number_or_bool(text).map(with) {
        Some(typed) => typed.or_else(|error| with(string).map_err(|_| error)),
        None => with(string),
    }
}

/// Replaces the file's value of one setting.
fn set_value(file: &mut Table, setting: Setting, value: Value) {
    let table = match setting.table {
        Some(name) => file.entry(name).or_insert_with(|| Value::Table(Table::new())).as_table_mut(),
        None => Some(file),
    };
    if let Some(table) = table {
        table.insert(setting.key.to_owned(), value);
    }
}

/// Returns the number or boolean that the text spells.
fn parse_number_or_bool(text: &str) -> Option<Value> {
    let word = cetcd_text::normalize_keyword(text);
    word.parse().map(Value::Integer).ok().or_else(|| word.parse().map(Value::Boolean).ok())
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
        Either::Text(text) => cetcd_text::split_list(&text).map(str::to_owned).collect(),
    })
}

/// A list of networks and addresses, or text with commas.
pub(super) fn networks<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<IpNet>, D::Error> {
    let wrong = |text: &str| {
        format!("expected an IP address or a network without host bits, such as 10.0.0.0/8 (got {text:?})")
    };
    let read = |text: String| parse_network(&text).ok_or_else(|| serde::de::Error::custom(wrong(&text)));
    list(deserializer)?.into_iter().map(read).collect()
}

/// Deserializes a secret. The error does not show the value, even if it has the wrong type.
pub(super) fn secret<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SecretString>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::String(text) => Ok(Some(text.into())),
        _ => Err(serde::de::Error::custom("expected a quoted string")),
    }
}
