//! Records how `serve` was last started. `shutdown` prints that command, and a start without `--config` uses its
//! settings file.
//!
//! The record is not sealed: it has flags and the names of variables, and no secret.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use cetcd_core::base::shell::quote;
use cetcd_host::files::{private_dir, write_private};
use cetcd_store::state::recover::COPY_DIR;
use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::{Flags, variables};

/// The record, in the data directory and beside the copy of the store.
pub const FILE: &str = "serve.json";

/// The value of `--config` that starts without a settings file.
const NO_CONFIG: &str = "/dev/null";

/// The sources of the settings of one start.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Start {
    /// The absolute path of `--config`.
    config: Option<String>,
    /// The other flags with their values, except `--data-dir`, because the directory may be moved.
    flags: Vec<(String, String)>,
    /// The names of the variables that set a setting, except the data directory.
    pub variables: Vec<String>,
    /// Whether systemd started the service.
    pub by_systemd: bool,
}

fn absolute(path: &Path) -> String {
    std::path::absolute(path).as_deref().unwrap_or(path).to_string_lossy().into_owned()
}

fn record_paths(dir: &Path) -> [PathBuf; 2] {
    [dir.join(FILE), dir.join(COPY_DIR).join(FILE)]
}

/// The settings file of the last start in `dir`. Fails if that is unknown or the file is gone, because a start without
/// it could send backups elsewhere and lift restrictions.
pub fn last_config(dir: &Path) -> Result<Option<PathBuf>> {
    let advice = format!("Pass --config FILE, or --config {NO_CONFIG} to start without a settings file");
    let last = Start::read(dir).with_context(|| format!("the settings file of the last start is unknown. {advice}"))?;
    let Some(file) = last.and_then(|last| last.config).map(PathBuf::from) else { return Ok(None) };

    ensure!(
        is_stable_file(&file),
        "the last start used the settings file {}, which cannot be read any more. {advice}",
        file.display()
    );
    Ok(Some(file))
}

/// Makes the next start in `dir` use `config`, unless a settings file is recorded already.
pub fn record_config_if_none(dir: &Path, config: &Path) -> Result<()> {
    let last = Start::read_last(dir).unwrap_or_default();
    if last.config.is_some() {
        return Ok(());
    }
    Start { config: recorded_path(config), ..last }.record(dir)
}

/// Whether another process finds the same file at this absolute path, unlike at /dev/stdin.
pub(super) fn is_stable_file(file: &Path) -> bool {
    file.is_file() && !["/dev/stdin", "/dev/fd", "/proc"].iter().any(|start| file.starts_with(start))
}

fn recorded_path(config: &Path) -> Option<String> {
    (config != Path::new(NO_CONFIG)).then(|| absolute(config))
}

fn is_setting_variable(variable: &str) -> bool {
    let key = variable.strip_prefix(variables::PREFIX).map(str::to_ascii_lowercase);
    key.is_some_and(|key| key != "data_dir" && variables::setting(&key).is_some())
}

impl Start {
    /// Describes the start of this process.
    pub fn of_process(config: Option<&Path>, Flags { data_dir: _, listen, recovery_policy, store }: &Flags) -> Self {
        let super::Store { url, ca, cert, key, master_key } = store;
        let file = |path: &Option<PathBuf>| path.as_deref().map(absolute);
        let policy = recovery_policy.and_then(|policy| policy.to_possible_value());
        let flags = [
            ("--listen", listen.map(|address| address.to_string())),
            ("--recovery-policy", policy.map(|policy| policy.get_name().to_owned())),
            ("--store", url.clone()),
            ("--store-ca", file(ca)),
            ("--store-cert", file(cert)),
            ("--store-key", file(key)),
            ("--master-key", file(master_key)),
        ];

        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let mut variables: Vec<_> = names.filter(|name| is_setting_variable(name)).collect();
        variables.sort();

        Self {
            config: config.and_then(recorded_path),
            flags: flags.into_iter().filter_map(|(flag, value)| Some((flag.to_owned(), value?))).collect(),
            variables,
            by_systemd: i32::try_from(std::process::id()).is_ok_and(cetcd_host::is_systemd_service),
        }
    }

    /// The last start in `dir`. Returns `None` if its record is missing or unreadable, as after an earlier release.
    pub fn read_last(dir: &Path) -> Option<Self> {
        Self::read(dir).ok()?
    }

    /// Reads the record in `dir`, or its copy. Returns `None` if neither exists.
    fn read(dir: &Path) -> Result<Option<Self>> {
        let mut failure = None;
        for file in record_paths(dir) {
            let parsed: Result<Self> = match fs::read(&file) {
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => continue,
                Err(error) => Err(error.into()),
                Ok(bytes) => serde_json::from_slice(&bytes).map_err(Into::into),
            };
            match parsed {
                Ok(start) => return Ok(Some(start)),
                Err(error) => failure = failure.or(Some(error.context(format!("cannot read {}", file.display())))),
            }
        }
        failure.map_or(Ok(None), Err)
    }

    /// Records this start in `dir`.
    pub fn record(&self, dir: &Path) -> Result<()> {
        let record = serde_json::to_vec(self)?;
        for file in record_paths(dir) {
            let written = file.parent().map_or(Ok(()), private_dir).and_then(|()| write_private(&file, &record));
            written.with_context(|| format!("cannot write {}", file.display()))?;
        }
        Ok(())
    }

    /// The arguments of `cetcd` that repeat this start for `dir`, quoted for a shell.
    pub fn arguments(&self, dir: &Path) -> String {
        let dir = absolute(dir);
        let mut words = vec!["serve", "--data-dir", &dir];
        words.extend(self.config.iter().flat_map(|file| ["--config", file.as_str()]));
        words.extend(self.flags.iter().flat_map(|(flag, value)| [flag.as_str(), value.as_str()]));

        words.into_iter().map(quote).collect::<Vec<_>>().join(" ")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::settings::{RecoveryPolicy, Store};

    #[test]
    fn recorded_command_has_every_flag_and_absolute_paths() {
        let store = Store { url: Some("etcd://a:1".to_owned()), ca: Some("ca.pem".into()), ..Store::default() };
        let flags = Flags { recovery_policy: Some(RecoveryPolicy::Automatic), store, ..Flags::default() };
        let dir = tempfile::tempdir().unwrap();
        Start::of_process(Some(Path::new("/my files/a.toml")), &flags).record(dir.path()).unwrap();

        let expected = format!(
            "serve --data-dir /moved --config '/my files/a.toml' --recovery-policy automatic --store etcd://a:1 \
             --store-ca {}",
            quote(&absolute(Path::new("ca.pem")))
        );
        assert_eq!(Start::read_last(dir.path()).unwrap().arguments(Path::new("/moved")), expected);
    }
}
