//! Synchronises a directory with a given set of private files.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use super::files;

type Files = BTreeMap<PathBuf, Vec<u8>>;

/// Makes `dir` contain exactly the `wanted` files, which are given by relative path. Returns the paths that were added,
/// changed or deleted.
///
/// Each file is replaced atomically. Deletions come last, so a reader of one file finds the files that it refers to.
/// Only for a directory that cetcd has to itself.
pub fn sync_directory(dir: &Path, wanted: &Files) -> io::Result<BTreeSet<PathBuf>> {
    let mut changed = write_files(dir, wanted)?;
    remove_unwanted_files(dir, Path::new(""), wanted, &mut changed)?;
    Ok(changed)
}

/// Like [`sync_directory`], but deletes nothing.
pub fn write_files(dir: &Path, wanted: &Files) -> io::Result<BTreeSet<PathBuf>> {
    files::private_dir(dir)?;
    let mut changed = BTreeSet::new();
    // Write deeper files first, because a file at the top refers to those below it.
    let mut names: Vec<&PathBuf> = wanted.keys().collect();
    names.sort_by_key(|name| std::cmp::Reverse(name.components().count()));
    for name in names {
        let path = dir.join(name);
        if let Some(parent) = path.parent() {
            files::private_dir(parent)?;
        }
        if fs::read(&path).ok().as_ref() != Some(&wanted[name]) {
            changed.insert(name.clone());
        }
        // Call this even for unchanged content, because it also corrects the mode.
        files::write_if_changed(&path, &wanted[name])?;
    }
    Ok(changed)
}

/// Removes unwanted files from the folder `at` within `dir`, and any folders that become empty.
fn remove_unwanted_files(dir: &Path, at: &Path, wanted: &Files, changed: &mut BTreeSet<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(dir.join(at))? {
        let entry = entry?;
        let name = at.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            remove_unwanted_files(dir, &name, wanted, changed)?;
            files::remove_empty_dir(&entry.path())?;
        } else if !wanted.contains_key(&name) {
            files::remove(&entry.path())?;
            changed.insert(name);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn wanted(files: &[(&str, &str)]) -> Files {
        files.iter().map(|(name, text)| (PathBuf::from(name), text.as_bytes().to_vec())).collect()
    }

    #[test]
    fn directory_contains_exactly_the_wanted_files() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("config");
        assert_eq!(sync_directory(&dir, &wanted(&[("main.yml", "1"), ("keys/a/key", "a")])).unwrap().len(), 2);
        assert!(sync_directory(&dir, &wanted(&[("main.yml", "1"), ("keys/a/key", "a")])).unwrap().is_empty());
        let changed = sync_directory(&dir, &wanted(&[("main.yml", "2"), ("keys/b/key", "b")])).unwrap();
        assert_eq!(changed, wanted(&[("main.yml", ""), ("keys/a/key", ""), ("keys/b/key", "")]).into_keys().collect());
        assert!(!dir.join("keys/a").exists());
        assert_eq!(fs::read_to_string(dir.join("main.yml")).unwrap(), "2");
    }

    #[test]
    fn files_are_readable_only_by_their_owner() {
        let root = tempfile::tempdir().unwrap();
        sync_directory(root.path(), &wanted(&[("keys/a", "a")])).unwrap();
        fs::set_permissions(root.path().join("keys/a"), fs::Permissions::from_mode(0o644)).unwrap();
        sync_directory(root.path(), &wanted(&[("keys/a", "a")])).unwrap();
        let mode = |name: &str| fs::metadata(root.path().join(name)).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode("keys"), mode("keys/a")), (0o700, 0o600));
    }
}
