//! The copy of the master key in `container.key_dir`, which outlives the data volume.
//!
//! A rotation saves the new key there before it re-encrypts anything. Backups can therefore always be read with one of
//! the two files.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use cetcd_core::{Clock, base::clock::SystemClock};
use cetcd_host::files::{private_dir, remove};
use cetcd_server::settings::Settings;
use cetcd_store::{
    seal::MasterKey,
    state::{
        KEY_FILE,
        rotate::{NEXT_KEY_FILE, RETIRED_KEYS_DIR},
    },
};

/// The folder with the copy.
pub struct KeyCopy<'a> {
    dir: &'a Path,
}

impl<'a> KeyCopy<'a> {
    /// Returns `None` outside container mode.
    pub fn from_settings(settings: &'a Settings) -> Option<Self> {
        settings.container.is_enabled().then_some(Self { dir: &settings.container.key_dir })
    }

    /// The file that has the new key during a rotation.
    pub fn next_key_file(&self) -> PathBuf {
        self.dir.join(NEXT_KEY_FILE)
    }

    /// The image lacks the folder, so it exists only if it is mounted.
    pub(super) fn require_mounted(&self) -> Result<()> {
        ensure!(
            self.dir.is_dir(),
            "{} is not mounted, so the master key would be lost with the data volume. Mount a folder of the host there",
            self.dir.display()
        );
        Ok(())
    }

    /// Generates the key of a new installation, unless the owner has supplied one.
    pub(super) fn create(&self) -> Result<()> {
        let file = self.dir.join(KEY_FILE);
        if !file.try_exists()? {
            MasterKey::load_or_create(file)?;
        }
        Ok(())
    }

    /// Makes the copy equal to the key in `data_dir`. An existing copy is replaced only with the new key of a rotation.
    pub fn update(&self, data_dir: &Path) -> Result<()> {
        self.require_mounted()?;
        let own = data_dir.join(KEY_FILE);
        let copy = self.dir.join(KEY_FILE);

        // The service puts a missing key back from the copy.
        if !own.try_exists()? || have_same_key(&own, &copy)? {
            return Ok(());
        }

        let is_rotated = have_same_key(&own, &self.next_key_file())?;
        if copy.try_exists()? {
            ensure!(
                is_rotated,
                "{} differs from this service's master key, {}. Nothing was changed. Mount this service's own key \
                 folder, or an empty one",
                copy.display(),
                own.display()
            );
            self.save_retired_key(&copy)?;
        }

        MasterKey::load_existing(&own)?.save(&copy)?;
        if is_rotated {
            remove(&self.next_key_file())?;
        }
        Ok(())
    }

    /// Saves the new key of a rotation, which is random unless `given`, and returns it as it was read back.
    pub fn save_next_key(&self, data_dir: &Path, given: Option<&MasterKey>) -> Result<MasterKey> {
        let save = || {
            // Update the copy first, so that a new key left by an earlier rotation is no longer in use.
            self.update(data_dir)?;
            let file = self.next_key_file();
            if let Some(key) = given {
                key.save(&file)?;
            } else {
                remove(&file)?;
                MasterKey::load_or_create(&file)?;
            }
            anyhow::Ok(MasterKey::load_operator_provided(&file)?)
        };
        save().with_context(|| format!("cannot save the new key in {}, so nothing was changed", self.dir.display()))
    }

    fn save_retired_key(&self, copy: &Path) -> Result<()> {
        let folder = self.dir.join(RETIRED_KEYS_DIR);
        private_dir(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        let name = format!("{}.key", SystemClock.now().strftime("%Y%m%dT%H%M%S%.3fZ"));
        Ok(MasterKey::load_operator_provided(copy)?.save(folder.join(name))?)
    }
}

/// Whether `other` exists and has the same key as `own`.
fn have_same_key(own: &Path, other: &Path) -> Result<bool> {
    if !other.try_exists()? {
        return Ok(false);
    }
    let read = |file: &Path| {
        // This refuses a file of another size.
        MasterKey::load_operator_provided(file)?;
        anyhow::Ok(fs::read(file)?)
    };
    Ok(read(own)? == read(other)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_follows_a_rotation_but_no_other_key() -> Result<()> {
        let data = tempfile::tempdir()?;
        let outside = tempfile::tempdir()?;
        let copy = KeyCopy { dir: outside.path() };
        let own = data.path().join(KEY_FILE);
        let saved = outside.path().join(KEY_FILE);

        MasterKey::load_or_create(&own)?;
        copy.update(data.path())?;
        assert!(have_same_key(&own, &saved)?);

        copy.save_next_key(data.path(), None)?.save(&own)?;
        assert!(!have_same_key(&own, &saved)? && have_same_key(&own, &copy.next_key_file())?);
        copy.update(data.path())?;
        assert!(have_same_key(&own, &saved)? && !copy.next_key_file().exists());
        assert_eq!(fs::read_dir(outside.path().join(RETIRED_KEYS_DIR))?.count(), 1);

        let before = fs::read(&saved)?;
        fs::remove_file(&own)?;
        MasterKey::load_or_create(&own)?;
        assert!(copy.update(data.path()).is_err());
        assert_eq!(fs::read(&saved)?, before);
        Ok(())
    }
}
