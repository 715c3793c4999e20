//! Replaces a member's data for a restore. New data is staged beside the old and swapped in by renaming, and the old
//! data is kept.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use cetcd_host::files::{require_free_space_leaving, write_atomically};

use super::{files, reserved_space};

/// The name of the staged data in a member's folder.
const STAGED_DATA: &str = "data.making";

/// The prefix of the temporary folders in which data is built. A crash can leave one behind.
const TEMPORARY_PREFIX: &str = ".restoring-";

/// The file with the cluster token, in a data directory that a restore created. etcd ignores unknown files there.
const RESTORE_TOKEN_FILE: &str = "restored-by";

/// The space that a member needs besides its database: etcd preallocates two WAL segments.
pub const WAL_BYTES: u64 = 2 * 64_000_000;

/// Returns an unused path for new data beside the data in `dir`.
pub fn prepare_staging_path(dir: &Path) -> io::Result<PathBuf> {
    files::private_dir(dir)?;
    let device = fs::metadata(dir)?.dev();
    if fs::symlink_metadata(dir.join("data")).is_ok_and(|data| data.is_dir() && data.dev() != device) {
        return Err(io::Error::other("`data` is a mount point and cannot be swapped; mount its parent instead"));
    }
    discard_staged_data(dir)?;
    Ok(dir.join(STAGED_DATA))
}

/// Removes the staged data in `dir`, also if it is unfinished.
pub fn discard_staged_data(dir: &Path) -> io::Result<()> {
    let names = files::list_names(dir)?;
    let mut staged = names.iter().filter(|name| *name == STAGED_DATA || name.starts_with(TEMPORARY_PREFIX));
    staged.try_for_each(|name| files::remove_tree(&dir.join(name)))
}

/// Checks that each file system has room for all of the members in `dirs` that are on it, and for `reserve`.
pub fn check_space(snapshot: &Path, dirs: &[PathBuf], reserve: u64) -> io::Result<()> {
    let each = fs::metadata(snapshot)?.len().saturating_add(WAL_BYTES);
    let devices: Vec<u64> = dirs.iter().map(|dir| Ok(fs::metadata(dir)?.dev())).collect::<io::Result<_>>()?;
    for (dir, device) in dirs.iter().zip(&devices) {
        let members = devices.iter().filter(|other| *other == device).count();
        require_free_space_leaving(dir, each.saturating_mul(members as u64), reserve)?;
    }
    Ok(())
}

/// Swaps in the data staged in `dir`, and moves the current data to a folder in `quarantined`.
///
/// Safe to repeat after a crash at any step: the result is the same, and no data is lost.
pub fn swap_in_staged_data(dir: &Path, quarantined: &Path, ordinal: u32, token: &str) -> io::Result<()> {
    let (making, data) = (dir.join(STAGED_DATA), dir.join("data"));
    if read_restore_token(&data)?.as_deref() == Some(token) {
        return files::remove_tree(&making);
    }
    if !making.join("member").is_dir() {
        return Err(io::Error::new(
            io::ErrorKind::NotFound,
            format!("no restored data exists at {}", making.display()),
        ));
    }
    // Write the token inside the staged folder, so that one rename installs both.
    write_atomically(&making.join(RESTORE_TOKEN_FILE), token.as_bytes(), true)?;
    // Data from an earlier attempt of the same restore was bad and has no client writes, so it need not be kept.
    if read_restore_token(&data)?.is_some_and(|made| base_token(&made) == base_token(token)) {
        files::remove_tree(&data)?;
    }
    if !files::is_unused_path(&data)? {
        let kept = quarantined.join(token);
        files::private_dir(&kept)?;
        let replaced = unused_path(&kept, ordinal)?;
        fs::rename(&data, &replaced)?;
        File::open(&kept)?.sync_all()?;
        reserved_space::free_or_log(&replaced);
    }
    fs::rename(&making, &data)?;
    File::open(dir)?.sync_all()
}

/// The cluster token of this data, or `None` if no restore created it.
pub fn read_restore_token(data: &Path) -> io::Result<Option<String>> {
    files::read_if_exists(&data.join(RESTORE_TOKEN_FILE))
}

/// Returns the restore that a token belongs to. A repeated attempt appends a dot and a number to the first token.
fn base_token(token: &str) -> &str {
    token.split('.').next().unwrap_or_default()
}

/// Returns an unused name, so that earlier quarantined data is never overwritten.
fn unused_path(kept: &Path, ordinal: u32) -> io::Result<PathBuf> {
    let name = |n: u32| kept.join(if n == 0 { ordinal.to_string() } else { format!("{ordinal}-{n}") });
    for path in (0..u32::MAX).map(name) {
        if files::is_unused_path(&path)? {
            return Ok(path);
        }
    }
    Err(io::ErrorKind::AlreadyExists.into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn put(dir: &Path, text: &str) {
        fs::create_dir_all(dir.join("member")).unwrap();
        fs::write(dir.join("member/db"), text).unwrap();
    }

    fn holds(dir: &Path) -> String {
        fs::read_to_string(dir.join("member/db")).unwrap()
    }

    #[test]
    fn the_new_takes_the_place_of_the_old_which_is_kept() {
        let root = tempfile::tempdir().unwrap();
        let (dir, quarantined) = (root.path().join("0"), root.path().join("replaced"));
        put(&dir.join("data"), "old");
        put(&prepare_staging_path(&dir).unwrap(), "new");
        swap_in_staged_data(&dir, &quarantined, 0, "r1").unwrap();
        assert_eq!((holds(&dir.join("data")), holds(&quarantined.join("r1/0"))), ("new".to_owned(), "old".to_owned()));
        assert_eq!(read_restore_token(&dir.join("data")).unwrap().as_deref(), Some("r1"));
        // Repeating the swap changes nothing.
        swap_in_staged_data(&dir, &quarantined, 0, "r1").unwrap();
        assert_eq!(holds(&dir.join("data")), "new");
    }

    #[test]
    fn a_crash_between_the_two_renames_loses_nothing() {
        let root = tempfile::tempdir().unwrap();
        let (dir, quarantined) = (root.path().join("0"), root.path().join("replaced"));
        put(&dir.join("data"), "old");
        put(&prepare_staging_path(&dir).unwrap(), "new");
        fs::create_dir_all(quarantined.join("r1")).unwrap();
        fs::rename(dir.join("data"), quarantined.join("r1/0")).unwrap();
        // The crash may have lost the staged data, so stage it again.
        put(&prepare_staging_path(&dir).unwrap(), "new again");
        swap_in_staged_data(&dir, &quarantined, 0, "r1").unwrap();
        assert_eq!(
            (holds(&dir.join("data")), holds(&quarantined.join("r1/0"))),
            ("new again".to_owned(), "old".to_owned())
        );
    }

    #[test]
    fn data_of_an_earlier_restore_is_quarantined_like_any_other() {
        let root = tempfile::tempdir().unwrap();
        let (dir, quarantined) = (root.path().join("0"), root.path().join("replaced"));
        for restore in ["r1", "r2"] {
            put(&prepare_staging_path(&dir).unwrap(), restore);
            swap_in_staged_data(&dir, &quarantined, 0, restore).unwrap();
        }
        assert_eq!((holds(&dir.join("data")), holds(&quarantined.join("r2/0"))), ("r2".to_owned(), "r1".to_owned()));
    }

    #[test]
    fn what_a_restore_made_again_takes_the_place_of_is_not_kept() {
        let root = tempfile::tempdir().unwrap();
        let (dir, quarantined) = (root.path().join("0"), root.path().join("replaced"));
        put(&dir.join("data"), "old");
        for token in ["r1", "r1.1", "r1.2"] {
            put(&prepare_staging_path(&dir).unwrap(), token);
            swap_in_staged_data(&dir, &quarantined, 0, token).unwrap();
        }
        assert_eq!((holds(&dir.join("data")), holds(&quarantined.join("r1/0"))), ("r1.2".to_owned(), "old".to_owned()));
        assert_eq!(fs::read_dir(&quarantined).unwrap().count(), 1);
    }

    #[test]
    fn without_new_data_the_old_stays() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("0");
        put(&dir.join("data"), "old");
        prepare_staging_path(&dir).unwrap();
        assert!(swap_in_staged_data(&dir, &root.path().join("replaced"), 0, "r1").is_err());
        assert_eq!(holds(&dir.join("data")), "old");
    }
}
