//! Inspects the files that other processes have open. Files are compared by inode, because a path may now lead to a
//! copy.

use std::{
    collections::BTreeSet,
    fs, io,
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Path, PathBuf},
};

/// Identifies a file or directory, whatever its path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    /// The file that `path` leads to, or `None` if it cannot be read.
    pub fn from_path(path: &Path) -> Option<Self> {
        fs::metadata(path).ok().map(|file| Self { device: file.dev(), inode: file.ino() })
    }
}

/// A file that a process has open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenFile {
    /// Its identity.
    pub id: FileId,
    /// Whether it has no name any more. Its content is lost when the process exits.
    pub is_deleted: bool,
}

pub(crate) fn proc_dir(pid: i32) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}"))
}

/// The first open file of the process whose path ends with `ending`. Blocks.
pub fn find_open_file(pid: i32, ending: &str) -> Option<OpenFile> {
    fs::read_dir(proc_dir(pid).join("fd")).ok()?.flatten().find_map(|descriptor| {
        let link = fs::read_link(descriptor.path()).ok()?;
        let shown = link.as_os_str().as_bytes();
        let path = shown.strip_suffix(b" (deleted)").unwrap_or(shown);
        if !path.ends_with(ending.as_bytes()) {
            return None;
        }
        Some(OpenFile { id: FileId::from_path(&descriptor.path())?, is_deleted: path != shown })
    })
}

/// The inodes of the sockets that the process has open.
pub(crate) fn socket_inodes(pid: i32) -> io::Result<BTreeSet<u32>> {
    let files = fs::read_dir(proc_dir(pid).join("fd"))?.flatten();
    let targets = files.filter_map(|file| fs::read_link(file.path()).ok());
    Ok(targets.filter_map(|to| to.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()).collect())
}

/// The processes that have `file` open and one of the `commands` among their arguments. Blocks.
pub fn processes_with_file_open(file: &Path, commands: &[&str]) -> Vec<i32> {
    let (Some(id), Some(name)) = (FileId::from_path(file), file.file_name().and_then(|name| name.to_str())) else {
        return Vec::new();
    };
    let is_holder = |pid: &i32| {
        let line = fs::read(proc_dir(*pid).join("cmdline")).unwrap_or_default();
        line.split(|byte| *byte == 0).any(|word| commands.iter().any(|command| command.as_bytes() == word))
            && find_open_file(*pid, name).is_some_and(|open| open.id == id)
    };
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_holder).collect()
}

/// Whether systemd started the process as a service. A process that merely descends from a service inherits the
/// variable, but has another ID.
pub fn is_systemd_service(pid: i32) -> bool {
    let environment = fs::read(proc_dir(pid).join("environ")).unwrap_or_default();
    let own = format!("SYSTEMD_EXEC_PID={pid}");
    environment.split(|byte| *byte == 0).any(|variable| variable == own.as_bytes())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn open_directory_differs_from_a_new_one_at_its_path() {
        let (root, own) = (tempfile::tempdir().unwrap(), i32::try_from(std::process::id()).unwrap());
        let path = root.path().join("held-open");
        fs::create_dir(&path).unwrap();
        let _held = fs::File::open(&path).unwrap();
        assert_eq!(
            find_open_file(own, "/held-open"),
            Some(OpenFile { id: FileId::from_path(&path).unwrap(), is_deleted: false })
        );
        fs::remove_dir(&path).unwrap();
        fs::create_dir(&path).unwrap();
        let open = find_open_file(own, "/held-open").unwrap();
        assert!(open.is_deleted && Some(open.id) != FileId::from_path(&path));
    }
}
