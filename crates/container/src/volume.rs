//! Checks the container's mounts, and fills the data volume before the service starts.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use cetcd_backup::Location;
use cetcd_host::files::{create_dir, ignore_not_found, sync_parent_dir};
use cetcd_server::{settings::Settings, state::DataDir, storage};
use cetcd_store::state::State;

use super::{
    key_copy::KeyCopy,
    progress::{FirstStartProgress, Stage},
};

/// The image's etcd binaries, in a folder for each version.
const IMAGE_VERSIONS_DIR: &str = "/usr/lib/cetcd/versions";

/// Whether this process runs in the image for Compose.
pub fn is_image_with_etcd() -> bool {
    Path::new(IMAGE_VERSIONS_DIR).is_dir()
}

/// Whether no service has used the volume, the key folder or the backup folder.
pub fn is_unused(settings: &Settings) -> Result<bool> {
    Ok(lacks_store(&settings.data_dir) && !has_signs_of_earlier_use(settings)?)
}

/// Fails if a start could lose data or hide a loss.
pub fn prepare(settings: &Settings) -> Result<()> {
    ensure!(
        settings.store.url.is_none() && settings.runtime.agent.is_none(),
        "container mode keeps its store and its members in the container. Remove `store.url` and `runtime.agent`"
    );
    let key = KeyCopy::from_settings(settings).context("container mode is off")?;
    let dir = DataDir::claim(&settings.data_dir)?;

    if lacks_store(&dir.path) {
        ensure!(
            !has_signs_of_earlier_use(settings)?,
            recovery_instructions(settings.container.name.as_deref().unwrap_or_default())
        );
        key.create()?;
    }
    key.update(&dir.path)?;

    copy_versions_to_volume(Path::new(IMAGE_VERSIONS_DIR), &settings.etcd.dir()?)
}

fn recovery_instructions(name: &str) -> String {
    format!(
        "the data volume is empty, but the backups or the key folder belong to an earlier service. Nothing was started.
To recover it, run these commands, where `{name}` is the name of the Compose service:
  docker compose stop {name}
  docker compose run --rm {name} store recover
  docker compose up --detach {name}
  docker compose exec {name} cetcd restore --all
To start again without its data, move both the backup folder and the key folder away"
    )
}

/// An unreadable store counts as present, so that the service reports it together with the fix.
fn lacks_store(dir: &Path) -> bool {
    State::is_new(dir).unwrap_or(false)
}

/// The folder for backups, unless they go to a bucket.
pub fn backup_folder(settings: &Settings) -> Result<Option<PathBuf>> {
    let Location::Folder(folder) = storage::location(settings, &settings.data_dir)? else { return Ok(None) };
    Ok(Some(folder))
}

/// Whether an earlier start is recorded, or the backup folder has files. The service itself searches a bucket.
fn has_signs_of_earlier_use(settings: &Settings) -> Result<bool> {
    if FirstStartProgress::from_settings(settings).read()? != Stage::New {
        return Ok(true);
    }
    let Some(folder) = backup_folder(settings)?.filter(|folder| folder.is_dir()) else { return Ok(false) };

    let entries = fs::read_dir(&folder).and_then(Iterator::collect::<std::io::Result<Vec<_>>>);
    let entries = entries.with_context(|| format!("cannot read {}", folder.display()))?;
    let is_ours = |name: &str| name != "lost+found" && !name.starts_with('.');
    Ok(entries.iter().any(|entry| is_ours(&entry.file_name().to_string_lossy())))
}

/// Copies the image's etcd versions into the volume, where an instance still finds them after the image has changed.
fn copy_versions_to_volume(image: &Path, volume: &Path) -> Result<()> {
    if !image.try_exists()? {
        return Ok(());
    }
    for entry in fs::read_dir(image)? {
        let entry = entry?;
        let target = volume.join(entry.file_name());
        if !target.try_exists()? {
            copy_folder(&entry.path(), &target).with_context(|| format!("cannot copy etcd to {}", target.display()))?;
        }
    }
    Ok(())
}

/// Copies a folder. `to` appears only when the copy is complete.
fn copy_folder(from: &Path, to: &Path) -> std::io::Result<()> {
    let draft = to.with_file_name(".from-image");
    ignore_not_found(fs::remove_dir_all(&draft))?;
    create_dir(&draft)?;

    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let file = draft.join(entry.file_name());
        fs::copy(entry.path(), &file)?;
        File::open(&file)?.sync_all()?;
    }

    File::open(&draft)?.sync_all()?;
    fs::rename(&draft, to)?;
    sync_parent_dir(to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_of_an_earlier_image_stays() -> Result<()> {
        let volume = tempfile::tempdir()?;
        for version in ["v3.6.17", "v3.6.18"] {
            let image = tempfile::tempdir()?;
            fs::create_dir(image.path().join(version))?;
            fs::write(image.path().join(version).join("etcd"), version)?;
            copy_versions_to_volume(image.path(), volume.path())?;
        }
        assert_eq!(fs::read_to_string(volume.path().join("v3.6.17/etcd"))?, "v3.6.17");
        assert_eq!(fs::read_dir(volume.path())?.count(), 2);
        Ok(())
    }
}
