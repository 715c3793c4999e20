//! Applies `CETCD_ROOT_PASSWORD` when it has changed since the last start.
//!
//! The variable is compared with its own earlier value, not with root's password. A password that somebody set with
//! `cetcd auth password` therefore survives a restart.

use std::path::PathBuf;

use anyhow::{Context, Result};
use cetcd_api::actions::ModifyEtcdAttributeRequest;
use cetcd_host::files::write_private;
use cetcd_server::{
    command::password::{self, ROOT_PASSWORD_VARIABLE},
    settings::Settings,
};

const RECORD_FILE: &str = "container-password";
/// The record of a start without the variable.
const UNSET: &str = "unset";
/// The record of a change that root may not have yet. It matches no value, so the next start applies its own.
const PENDING: &str = "pending";
/// The cost that etcd uses for its own hash of the same password.
const BCRYPT_COST: u32 = 10;

/// The variable at the last start: [`UNSET`], [`PENDING`] or a bcrypt hash. It is kept in the data directory and beside
/// the key's copy, because either may be lost.
pub struct PasswordRecord {
    /// The first file that exists counts.
    files: [PathBuf; 2],
}

impl PasswordRecord {
    pub fn from_settings(settings: &Settings) -> Self {
        Self { files: [settings.data_dir.join(RECORD_FILE), settings.container.key_dir.join(RECORD_FILE)] }
    }

    /// Whether `password` must be applied. Without a record it must not, because root's password may be the newer one.
    pub fn differs_from(&self, password: Option<&str>) -> Result<bool> {
        let Some(password) = password else { return Ok(false) };
        let Some(record) = self.read()? else { return Ok(false) };
        if [UNSET, PENDING].contains(&record.as_str()) {
            return Ok(true);
        }
        // A damaged record counts as none.
        Ok(matches!(bcrypt::verify(password, &record), Ok(false)))
    }

    /// Whether a changed variable has yet to be applied.
    pub fn is_pending(&self) -> Result<bool> {
        Ok(self.read()?.as_deref() == Some(PENDING))
    }

    /// Records that the variable has changed.
    pub fn mark_pending(&self) -> Result<()> {
        self.write(PENDING)
    }

    /// Records a value of the variable that needs no further work.
    pub fn settle(&self, password: Option<&str>) -> Result<()> {
        let hash = password.map(|password| bcrypt::hash(password, BCRYPT_COST)).transpose()?;
        self.write(hash.as_deref().unwrap_or(UNSET))
    }

    fn read(&self) -> Result<Option<String>> {
        for file in &self.files {
            match cetcd_text::read(file, cetcd_text::limits::SECRET) {
                Ok(text) => return Ok(Some(text.trim().to_owned())),
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(None)
    }

    fn write(&self, record: &str) -> Result<()> {
        for file in &self.files {
            let written = write_private(file, format!("{record}\n").as_bytes());
            written.with_context(|| format!("cannot write {}", file.display()))?;
        }
        Ok(())
    }
}

/// The variable, unless it is unset or empty. A value that is not UTF-8 counts too, although it cannot be applied.
pub fn from_environment() -> Option<String> {
    let lossy = || std::env::var_os(ROOT_PASSWORD_VARIABLE).map(|value| value.to_string_lossy().into_owned());
    let value = password::from_variable(ROOT_PASSWORD_VARIABLE).unwrap_or_else(|_| lossy());
    value.filter(|password| !password.is_empty())
}

/// The request that gives root the variable's value and turns authentication on.
pub fn request(id: &str) -> Result<ModifyEtcdAttributeRequest> {
    Ok(ModifyEtcdAttributeRequest {
        instance_id: id.into(),
        password: password::new_from_variable(ROOT_PASSWORD_VARIABLE)?,
        enable_auth: Some(true),
        ..Default::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recorded_change_is_applied() -> Result<()> {
        let dir = tempfile::tempdir()?;
        let record = PasswordRecord { files: ["inside", "outside"].map(|name| dir.path().join(name)) };
        assert!(!record.differs_from(Some("one"))?, "there is no record");

        record.settle(None)?;
        assert!(record.differs_from(Some("one"))?);

        record.settle(Some("one"))?;
        assert!(!record.differs_from(Some("one"))? && !record.differs_from(None)?);
        std::fs::remove_file(&record.files[0])?;
        assert!(record.differs_from(Some("two"))?, "the key folder outlives the volume");

        record.mark_pending()?;
        assert!(record.differs_from(Some("one"))?, "root may have got the interrupted change");

        std::fs::write(&record.files[0], "$2b$1")?;
        assert!(!record.differs_from(Some("two"))? && !record.is_pending()?);
        Ok(())
    }
}
