//! Finds what a set of master keys can read in backup storage.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use cetcd_backup::ObjectStore;
use cetcd_core::InstanceId;
use cetcd_recovery::{
    copies::{self, StoredCopy},
    download, envelope,
};
use cetcd_store::{
    records,
    seal::{MasterKey, Sealer},
    state::recover,
};

use cetcd_host::files::write_private;

/// The copies of stores in backup storage.
#[derive(Default)]
pub struct Fetched {
    /// All of them, whichever key they need.
    pub listed: Vec<StoredCopy>,
    /// The newest one that opens of each store, with the file that it was written to.
    pub files: Vec<(StoredCopy, PathBuf)>,
    /// Copies that are newer than those and could not be opened.
    pub skipped: Vec<StoredCopy>,
}

/// The sealers of those files that hold a key.
pub fn sealers(keys: &[PathBuf]) -> Vec<Sealer> {
    keys.iter().filter_map(|key| MasterKey::load_given(key).ok()).map(|key| Sealer::new(&key)).collect()
}

/// Downloads into `folder` the newest copy of each store that one of `keys` opens.
pub async fn copies(storage: &dyn ObjectStore, keys: &[PathBuf], folder: &Path) -> Result<Fetched> {
    let (listed, sealers) = (copies::list_all(storage).await?, sealers(keys));
    let (mut files, mut skipped) = (Vec::new(), Vec::new());
    for of_store in listed.chunk_by(|one, next| one.identity == next.identity) {
        for (place, copy) in of_store.iter().enumerate() {
            let stored = download(storage, &copy.name).await?;
            let plain = if envelope::is_sealed(&stored) { envelope::open(&sealers, &stored) } else { Some(stored) };
            let Some(plain) = plain else { continue };
            let path = folder.join(copy.name.replace('/', "-"));
            write_private(&path, &plain)
                .and_then(|()| fs::File::open(&path)?.set_modified(copy.modified_at.into()))
                .with_context(|| format!("cannot write {}", path.display()))?;
            if !recover::search(std::slice::from_ref(&path), keys).sources.is_empty() {
                files.push((copy.clone(), path));
                skipped.extend_from_slice(&of_store[..place]);
                break;
            }
        }
    }
    Ok(Fetched { listed, files, skipped })
}

/// Returns `file`, or a decrypted copy of it in `folder` if it was downloaded from backup storage by hand.
pub fn decrypted(file: &Path, keys: &[PathBuf], folder: &Path) -> Result<PathBuf> {
    let stored = fs::read(file).with_context(|| format!("cannot read {}; nothing was changed", file.display()))?;
    if !envelope::is_sealed(&stored) {
        return Ok(file.to_owned());
    }
    let plain = envelope::open(&sealers(keys), &stored).with_context(|| {
        format!("{} is damaged, or is encrypted with another master key; nothing was changed", file.display())
    })?;
    let path = tempfile::tempdir_in(folder)?.keep().join(file.file_name().unwrap_or("copy".as_ref()));
    write_private(&path, &plain).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(path)
}

/// The instances that have snapshots in `storage` under one of these master keys.
pub async fn instances_with_backups(storage: &dyn ObjectStore, sealers: &[Sealer]) -> Result<Vec<InstanceId>> {
    let objects = storage.list("").await?;
    let owners = objects.iter().filter_map(|object| InstanceId::parse(object.name.split_once("/manifests/")?.0));
    let mut found = Vec::new();
    for id in owners.collect::<BTreeSet<_>>() {
        let sealed = match download(storage, &format!("{id}/key")).await {
            Err(cetcd_recovery::Error::Storage(cetcd_backup::Error::NotFound { .. })) => continue,
            sealed => sealed?,
        };
        if sealers.iter().any(|sealer| sealer.open(&records::backup_key_key(&id), &sealed).is_ok()) {
            found.push(id);
        }
    }
    Ok(found)
}
