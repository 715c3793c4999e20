//! Finds the data of the etcd that the container replaces.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use cetcd_host::Mount;
use cetcd_server::settings::Settings;

use super::volume::is_image_with_etcd;

/// Bitnami's data is one level below its volume, and two below /bitnami.
const MAX_DEPTH: usize = 2;
/// The maximum number of entries that are examined in a directory.
const MAX_DIR_ENTRIES: usize = 256;
/// The kernel's and Docker's own mounts are in these directories.
const SYSTEM_DIRS: [&str; 3] = ["/proc", "/sys", "/dev"];

/// The data directory of an etcd.
pub struct OldData {
    pub path: PathBuf,
    /// Whether it is in the volume that cetcd needs for itself.
    pub is_in_own_volume: bool,
}

/// Searches cetcd's own volume, the directory that etcd's settings name, and the container's other mounts.
pub fn find(settings: &Settings, named: Option<&str>) -> Option<OldData> {
    let data_dir = &settings.data_dir;
    // The image's volume is its home directory, and the data directory is inside it.
    let home = std::env::var_os("HOME").map(PathBuf::from).filter(|home| data_dir.parent() == Some(home));
    let own = search(data_dir, MAX_DEPTH).or_else(|| search(&home?, 1));
    if let Some(path) = own {
        return Some(OldData { path, is_in_own_volume: true });
    }

    // Outside the image, the mounts are those of a whole machine.
    let mounts = if is_image_with_etcd() { mount_points(cetcd_host::mounts()) } else { Vec::new() };
    let is_own = |path: &PathBuf| data_dir.starts_with(path) || *path == settings.container.key_dir;
    let mut others = named.map(PathBuf::from).into_iter().chain(mounts.into_iter().filter(|path| !is_own(path)));
    let path = others.find_map(|dir| search(&dir, MAX_DEPTH))?;
    Some(OldData { path, is_in_own_volume: false })
}

fn search(dir: &Path, depth: usize) -> Option<PathBuf> {
    // A member's directory is private, so a failed lookup in it counts as data.
    let member = dir.join("member");
    if member.is_dir() && ["snap", "wal"].iter().any(|name| member.join(name).try_exists().unwrap_or(true)) {
        return Some(dir.to_owned());
    }

    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries.flatten().take(MAX_DIR_ENTRIES),
        // etcd closes its data directory to other users.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            return is_named_like_data_dir(dir).then(|| dir.to_owned());
        }
        Err(_) => return None,
    };
    let depth = depth.checked_sub(1)?;
    let mut folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    folders.find_map(|entry| search(&entry.path(), depth))
}

fn is_named_like_data_dir(dir: &Path) -> bool {
    let names = ["etcd", "etcd/data", "etcd-data", "etcd_data"];
    names.iter().any(|name| dir.ends_with(name)) || dir.extension().is_some_and(|extension| extension == "etcd")
}

fn mount_points(mounts: Vec<Mount>) -> Vec<PathBuf> {
    let points = mounts.into_iter().map(|mount| mount.point);
    points.filter(|point| point.parent().is_some() && !SYSTEM_DIRS.iter().any(|dir| point.starts_with(dir))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_found_in_the_usual_layouts() -> std::io::Result<()> {
        for (below, is_found) in [("", true), ("default.etcd", true), ("etcd/data", true), ("runtime/members/a", false)]
        {
            let volume = tempfile::tempdir()?;
            let data = volume.path().join(below);
            fs::create_dir_all(data.join("member/wal"))?;
            assert_eq!(search(volume.path(), MAX_DEPTH), is_found.then_some(data), "{below}");
        }
        Ok(())
    }

    #[test]
    fn system_mounts_are_not_searched() {
        let table = "overlay / overlay rw 0 0\nproc /proc proc rw 0 0\n/dev/a /old\\040data ext4 rw 0 0\n";
        assert_eq!(mount_points(cetcd_host::parse_mounts(table)), [PathBuf::from("/old data")]);
    }
}
