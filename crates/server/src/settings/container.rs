//! Container mode, in which `serve` is a container's first process and provides one instance.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use toml::{Table, Value, toml};

use super::load::list;

/// The longest name of an instance.
const MAX_NAME_LEN: usize = 60;

/// The warnings of an import that mean missing data.
const DATA_LOSS_WARNINGS: [&str; 4] = ["WalAhead", "MayLackLastWrites", "V2DataLeftOut", "Alarms"];

/// How the clients of the container's instance authenticate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ContainerAuth {
    /// With a user name and a password.
    Password,
    /// Not at all.
    None,
}

impl ContainerAuth {
    /// The value of `--client-auth`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Password => "password",
            Self::None => "none",
        }
    }
}

/// See `docs/guides/containers.md`.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Container {
    /// The name of the instance, which is also its host name. Setting it turns container mode on.
    pub name: Option<String>,
    /// How clients authenticate. A later start never turns authentication off.
    pub client_auth: ContainerAuth,
    /// A data directory or a snapshot that the first start imports.
    pub import: Option<PathBuf>,
    /// The codes of the import's warnings that the owner accepts.
    #[serde(deserialize_with = "list")]
    pub accept: Vec<String>,
    /// A mount that outlives the data volume. It gets a copy of the master key.
    pub key_dir: PathBuf,
}

impl Default for Container {
    fn default() -> Self {
        Self {
            name: None,
            client_auth: ContainerAuth::Password,
            import: None,
            accept: Vec::new(),
            key_dir: PathBuf::from("/key"),
        }
    }
}

impl Container {
    /// Whether container mode is on.
    pub fn is_enabled(&self) -> bool {
        self.name.is_some()
    }

    pub(super) fn check(&self) -> Result<()> {
        let Some(name) = &self.name else {
            ensure!(self.import.is_none(), "`container.import` needs `container.name`");
            return Ok(());
        };
        cetcd_pki::check_host_name(name).context("`container.name`")?;
        ensure!(name.len() <= MAX_NAME_LEN, "`container.name` must have at most {MAX_NAME_LEN} characters");

        for code in &self.accept {
            ensure!(
                DATA_LOSS_WARNINGS.contains(&code.as_str()),
                "`container.accept` takes {} (got {code:?})",
                DATA_LOSS_WARNINGS.join(", ")
            );
        }
        Ok(())
    }

    /// The defaults that container mode implies for other settings.
    pub(super) fn implied_defaults(&self) -> Table {
        let Some(name) = self.name.as_deref().map(Value::from) else { return Table::new() };
        let is_anonymous = self.client_auth == ContainerAuth::None;
        let key = self.key_dir.join(cetcd_store::state::KEY_FILE).to_string_lossy().into_owned();
        toml! {
            listen = "0.0.0.0:8379"

            [internet]
            name = name
            ports = "2379-2379"
            anonymous = is_anonymous

            [backup]
            url = "/backups"

            [store]
            master_key = key
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Flags, Settings, load};

    fn with(variables: &[(&str, &str)]) -> anyhow::Result<Settings> {
        load(None, variables.iter().copied(), Flags::default())
    }

    #[test]
    fn mode_changes_defaults_but_not_chosen_settings() -> anyhow::Result<()> {
        let settings = with(&[("CETCD_CONTAINER_NAME", "etcd"), ("CETCD_BACKUP_URL", "/other")])?;
        assert_eq!(settings.internet.name.as_deref(), Some("etcd"));
        assert_eq!(settings.backup.url.as_deref(), Some("/other"));
        assert!(settings.listen.ip().is_unspecified());
        assert!(with(&[])?.listen.ip().is_loopback());
        Ok(())
    }

    #[test]
    fn bad_container_settings_are_refused() {
        assert!(with(&[("CETCD_CONTAINER_NAME", "two words")]).is_err());
        assert!(with(&[("CETCD_CONTAINER_IMPORT", "/old")]).is_err());
        assert!(with(&[("CETCD_CONTAINER_NAME", "etcd"), ("CETCD_CONTAINER_ACCEPT", "yes")]).is_err());
    }
}
