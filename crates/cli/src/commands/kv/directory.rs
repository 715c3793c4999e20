//! Reads and writes a directory in which each file is a key, with its exact bytes as the value.

use std::{
    ffi::OsStr,
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, Read, Write},
    os::unix::{
        ffi::OsStrExt,
        fs::{DirBuilderExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_host::files;

use super::{
    MAX_VALUE_BYTES,
    file::{Contents, MAX_BYTES},
    format_key_count, prefix_range,
    source::HostedReader,
    spool::Spool,
};
use crate::{
    client::Client,
    key_text::escape_key,
    output::{format_bytes, inform},
};

/// Git's own folder, or the file that stands for it in a worktree or a submodule.
const GIT_NAME: &[u8] = b".git";
/// Exists until an export has written its last file, so that `--prune` cannot take a part for the whole.
const INCOMPLETE_MARKER: &str = ".cetcd-export-incomplete";
/// The longest name that common file systems accept.
const MAX_NAME_BYTES: usize = 255;
/// Leaves room for the directory's own path.
const MAX_PATH_BYTES: usize = 3072;
/// The keys that are in memory at once.
const BATCH_KEYS: usize = 1000;

/// The reason why no file can stand for the part of a key after the prefix.
pub fn path_problem(path: &[u8]) -> Option<&'static str> {
    if path.is_empty() || path.ends_with(b"/") {
        return Some("it ends in /");
    }
    if path.len() > MAX_PATH_BYTES {
        return Some("it is longer than 3072 bytes");
    }
    if path.starts_with(b"/") {
        return Some("its path starts with /. Add that to the prefix");
    }

    path.split(|byte| *byte == b'/').find_map(|name| match name {
        b"" => Some("it has //"),
        b"." | b".." => Some("it has . or .. as a name"),
        _ if name.eq_ignore_ascii_case(GIT_NAME) => Some("it has .git as a name"),
        _ if name == INCOMPLETE_MARKER.as_bytes() => Some("cetcd uses its name"),
        _ if name.contains(&0) => Some("it has a zero byte"),
        _ if name.len() > MAX_NAME_BYTES => Some("it has a name of more than 255 bytes"),
        _ => None,
    })
}

fn is_git(name: &OsStr) -> bool {
    name.as_bytes().eq_ignore_ascii_case(GIT_NAME)
}

/// Reads all files below `root` as the keys below `prefix`.
pub fn read(root: &Path, prefix: &[u8]) -> Result<Contents> {
    let mut contents = Contents::new(None)?;
    let mut bytes = 0;
    let mut folders = vec![PathBuf::new()];
    while let Some(folder) = folders.pop() {
        let cannot_list = || format!("cannot list {}", root.join(&folder).display());
        for entry in fs::read_dir(root.join(&folder)).with_context(cannot_list)? {
            let entry = entry.with_context(cannot_list)?;
            let name = entry.file_name();
            if is_git(&name) {
                continue;
            }
            ensure!(name != INCOMPLETE_MARKER, "it has the file {INCOMPLETE_MARKER}, so its export did not finish");

            let path = folder.join(name);
            let kind = entry.file_type().with_context(cannot_list)?;
            if kind.is_dir() {
                folders.push(path);
                continue;
            }
            // A link in a repository could publish any file of this machine as a key.
            ensure!(!kind.is_symlink(), "{} is a symbolic link. Replace it with a file", path.display());
            ensure!(kind.is_file(), "{} is neither a file nor a directory", path.display());

            let value = read_value(&entry.path()).with_context(|| format!("cannot read {}", path.display()))?;
            bytes += value.len() as u64;
            ensure!(bytes <= MAX_BYTES, "its files exceed the limit of {}", format_bytes(MAX_BYTES));
            let key = [prefix, path.as_os_str().as_bytes()].concat();
            contents.add(&key, &value, false).with_context(|| path.display().to_string())?;
        }
    }
    Ok(contents)
}

/// Reads one byte more than a value can have, so that a longer file is refused.
fn read_value(path: &Path) -> io::Result<Vec<u8>> {
    let mut value = Vec::new();
    File::open(path)?.take(MAX_VALUE_BYTES + 1).read_to_end(&mut value)?;
    Ok(value)
}

/// Writes the keys below `prefix` into a new or empty directory. All keys are checked before the first file is written.
pub fn export(client: &Client, source: &mut HostedReader<'_>, prefix: &[u8], root: &Path) -> Result<()> {
    let ui = client.ui();
    ensure!(prefix.is_empty() || prefix.ends_with(b"/"), "with --dir, the prefix must end in /");
    require_empty(root)?;

    let (spool, leased) = gather(source, prefix)?;
    let count = format_key_count(spool.count());
    if client.is_dry_run() {
        inform!(ui, "Dry run: found {count}, and wrote no file.");
    } else {
        write_all(&spool, root).with_context(|| format!("the export to {} is incomplete", root.display()))?;
        inform!(ui, "Exported {count} at revision {} to {}.", source.revision.unwrap_or_default(), root.display());
    }
    if leased > 0 {
        inform!(ui, "Left out {} with a lease, because a file cannot expire.", format_key_count(leased));
    }
    Ok(())
}

fn require_empty(root: &Path) -> Result<()> {
    let cannot_use = || format!("cannot use {} as a directory", root.display());
    let entries = match fs::read_dir(root) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.with_context(cannot_use)?,
    };
    for entry in entries {
        let name = entry.with_context(cannot_use)?.file_name();
        ensure!(is_git(&name), "nothing was written: {} is not empty. Give a new or empty directory", root.display());
    }
    Ok(())
}

/// Returns the keys without their prefix, and the number of keys that were left out for their lease.
fn gather(source: &mut HostedReader<'_>, prefix: &[u8]) -> Result<(Spool, usize)> {
    let mut spool = Spool::new()?;
    let mut paths = PathChecker::default();
    let mut leased = 0;
    let (mut from, end) = prefix_range(prefix);
    loop {
        let page = source.read_page((&from, &end), usize::MAX, true)?;
        leased += page.pairs.iter().filter(|pair| pair.lease.is_some()).count();
        for pair in page.pairs.iter().filter(|pair| pair.lease.is_none()) {
            let path = pair.key.strip_prefix(prefix).context("the server sent a key without the prefix")?;
            if let Some((path, problem)) = paths.find_problem(path) {
                let key = escape_key(&[prefix, path].concat());
                bail!("nothing was written: the key {key} cannot be a file, because {problem}. JSON can hold any key");
            }
            spool.add(path, &pair.value, false)?;
        }

        let Some(last) = page.pairs.last().filter(|_| page.more) else { return Ok((spool, leased)) };
        from = [&last.key[..], &[0]].concat();
    }
}

/// Checks paths that arrive in order.
#[derive(Default)]
struct PathChecker {
    previous: Vec<u8>,
    /// The lengths of the earlier paths that `previous` starts with. Only those can be the folder of a later one.
    starts: Vec<usize>,
}

impl PathChecker {
    /// Returns this path or an earlier one that cannot be a file, and the reason.
    fn find_problem<'a>(&mut self, path: &'a [u8]) -> Option<(&'a [u8], &'static str)> {
        if let Some(problem) = path_problem(path) {
            return Some((path, problem));
        }

        let shared = self.previous.iter().zip(path).take_while(|(a, b)| a == b).count();
        self.starts.retain(|length| *length <= shared);
        if let Some(length) = self.starts.iter().find(|length| path.get(**length) == Some(&b'/')) {
            return Some((&path[..*length], "it is also the folder of other keys"));
        }

        self.starts.push(path.len());
        path.clone_into(&mut self.previous);
        None
    }
}

fn write_all(spool: &Spool, root: &Path) -> Result<()> {
    let marker = root.join(INCOMPLETE_MARKER);
    write_file(&marker, b"")?;
    files::sync_parent_dir(&marker)?;

    let mut batch = spool.keys(&[], BATCH_KEYS)?;
    while let Some(last) = batch.last() {
        for stored in &batch {
            let path = root.join(OsStr::from_bytes(&stored.key));
            write_file(&path, &stored.value).with_context(|| format!("cannot write {}", path.display()))?;
        }
        batch = spool.keys(&last.key, BATCH_KEYS)?;
    }

    sync_file_system(root)?;
    fs::remove_file(&marker)?;
    Ok(files::sync_parent_dir(&marker)?)
}

/// Never replaces a file, so two keys cannot silently become one on a file system that ignores case.
fn write_file(path: &Path, value: &[u8]) -> io::Result<()> {
    let create = || OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let mut file = match (create(), path.parent()) {
        (Err(error), Some(folder)) if error.kind() == io::ErrorKind::NotFound => {
            DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
            create()?
        }
        (file, _) => file?,
    };
    file.write_all(value)
}

/// One flush for all files, because one for each would take minutes.
fn sync_file_system(root: &Path) -> io::Result<()> {
    let directory = File::open(root)?;
    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(&directory)?;
    #[cfg(not(target_os = "linux"))]
    rustix::fs::sync();
    directory.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_refused(paths: &[&str]) -> Option<String> {
        let mut checker = PathChecker::default();
        let (path, _) = paths.iter().find_map(|path| checker.find_problem(path.as_bytes()))?;
        Some(String::from_utf8_lossy(path).into_owned())
    }

    #[test]
    fn key_that_is_no_safe_path_is_named() {
        let long = "a".repeat(256);
        for path in ["", "a/", "/a", "a//b", "../a", "a/./b", ".git", "a/.GIT/config", "a\0", INCOMPLETE_MARKER, &long]
        {
            assert_eq!(first_refused(&[path]).as_deref(), Some(path));
        }
        assert_eq!(first_refused(&["a", "a-b", "a.b/c", "a/b"]).as_deref(), Some("a"));
        assert_eq!(first_refused(&[".gitignore", "a", "a..b", "ab/c", "b/a", "订单"]), None);
    }

    #[test]
    fn files_keep_their_exact_bytes() {
        let root = tempfile::tempdir().unwrap();
        let mut spool = Spool::new().unwrap();
        for (path, value) in [("bom", &b"\xef\xbb\xbfa\r\n"[..]), ("db/empty", b""), ("db/utf16", b"\xff\xfea\0")] {
            spool.add(path.as_bytes(), value, false).unwrap();
        }
        write_all(&spool, root.path()).unwrap();
        write_file(&root.path().join("db/.git/HEAD"), b"ref").unwrap();

        let found = read(root.path(), b"").unwrap();
        assert_eq!(found.keys.keys(b"", 10).unwrap(), spool.keys(b"", 10).unwrap());
    }

    #[test]
    fn links_and_unfinished_exports_are_refused() {
        let root = tempfile::tempdir().unwrap();
        let refusal = || read(root.path(), b"/a/").unwrap_err().to_string();

        write_file(&root.path().join(INCOMPLETE_MARKER), b"").unwrap();
        assert!(refusal().contains("did not finish"));

        fs::rename(root.path().join(INCOMPLETE_MARKER), root.path().join("file")).unwrap();
        std::os::unix::fs::symlink("file", root.path().join("link")).unwrap();
        assert!(refusal().contains("link is a symbolic link"));
    }
}
