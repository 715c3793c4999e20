//! Exports and imports bundles for hosts without internet access: etcd versions, their advisories and other files.
//!
//! A bundle is a `.tar.gz` with `SHA256SUMS`, `advisories.toml`, `versions/vX.Y.Z/{etcd,etcdctl,etcdutl}` and
//! `files/NAME`. The checksums detect damage. They do not prove who made the bundle.

use std::{
    collections::BTreeSet,
    fs::{self, File, Permissions},
    io::{self, Read},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_core::EtcdVersion;
use cetcd_etcd::{Binaries, catalogue::unsupported_reason};
use cetcd_host::files;
use digest_io::IoWrapper;
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use sha2::{Digest, Sha256};
use tempfile::NamedTempFile;

use crate::advisories;

const CHECKSUMS_FILE: &str = "SHA256SUMS";
const TOOLS: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];
/// The limit of the unpacked size, in bytes. One version has about 70 MB.
const MAX_UNPACKED_BYTES: u64 = 4 << 30;
/// The most that tar adds to a file: its header, a long name and padding.
const TAR_ENTRY_OVERHEAD_BYTES: u64 = 2048;

/// A `.tar.gz` with checksums. It appears atomically, and only its owner can read it.
pub struct Archive {
    builder: tar::Builder<GzEncoder<NamedTempFile>>,
    sums: Vec<String>,
    to: PathBuf,
}

impl Archive {
    /// Starts writing the file `to`.
    pub fn create(to: &Path) -> Result<Self> {
        let file = NamedTempFile::new_in(to.parent().unwrap_or(Path::new("")));
        let file = file.with_context(|| format!("cannot write {}", to.display()))?;
        Ok(Self {
            builder: tar::Builder::new(GzEncoder::new(file, Compression::fast())),
            sums: Vec::new(),
            to: to.to_owned(),
        })
    }

    /// Adds a file with the permissions `mode`.
    pub fn add(&mut self, name: &str, mode: u32, bytes: &[u8]) -> Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(mode);
        self.sums.push(checksum_line(name, bytes)?);
        self.builder
            .append_data(&mut header, name, bytes)
            .with_context(|| format!("cannot write {}", self.to.display()))
    }

    /// Finishes the file and moves it into place.
    pub fn finish(mut self) -> Result<()> {
        self.add(CHECKSUMS_FILE, 0o644, (self.sums.join("\n") + "\n").as_bytes())?;
        let file = self.builder.into_inner()?.finish()?;
        files::persist(file, &self.to).with_context(|| format!("cannot write {}", self.to.display()))
    }
}

/// A line as `sha256sum` writes it.
fn checksum_line(name: &str, mut bytes: impl Read) -> io::Result<String> {
    let mut hash = IoWrapper(Sha256::new());
    io::copy(&mut bytes, &mut hash)?;
    Ok(format!("{}  {name}", hex::encode(hash.0.finalize())))
}

/// Writes a bundle of `versions` and `files` to `to`.
pub fn export(to: &Path, versions: &[(EtcdVersion, Binaries)], files: &[PathBuf]) -> Result<()> {
    let mut archive = Archive::create(to)?;
    archive.add(advisories::FILE, 0o644, advisories::BUILT_IN_TOML.as_bytes())?;
    // The last MiB is for the advisories and the checksums.
    let mut room = MAX_UNPACKED_BYTES - (1 << 20);
    let mut add = |name: String, path: &Path| {
        ensure!(
            !name.contains(['\n', '\r']),
            "{CHECKSUMS_FILE} cannot list {name:?}, which has a line break. Rename the file"
        );
        let unreadable = || format!("cannot read {}", path.display());
        let size = fs::metadata(path).with_context(unreadable)?.len();
        room = room.checked_sub(size + TAR_ENTRY_OVERHEAD_BYTES).with_context(|| {
            let (path, limit) = (path.display(), MAX_UNPACKED_BYTES >> 30);
            format!("with {path}, the bundle exceeds the {limit} GiB that `cetcd versions import` reads. Copy that file separately")
        })?;
        let bytes = fs::read(path).with_context(unreadable)?;
        archive.add(&name, fs::metadata(path)?.permissions().mode() & 0o755, &bytes)
    };
    for (version, Binaries { etcd, etcdctl, etcdutl }) in versions {
        if let Some(why) = unsupported_reason(version) {
            bail!("`cetcd versions import` would refuse etcd {version}: {why}. Name other versions");
        }
        for (tool, path) in TOOLS.into_iter().zip([Some(etcd), etcdctl.as_ref(), etcdutl.as_ref()]) {
            path.map_or(Ok(()), |path| add(format!("versions/{version}/{tool}"), path))?;
        }
    }
    for file in files {
        add(format!("files/{}", file.file_name().unwrap_or_default().display()), file)?;
    }
    archive.finish()
}

/// Verifies a whole bundle, then installs its versions and advisories in `dir`. Returns the new versions. An installed
/// version may be in use, so it is not replaced.
pub fn import(bundle: &Path, dir: &Path) -> Result<Vec<EtcdVersion>> {
    let work = files::create_dir(dir).and_then(|()| tempfile::Builder::new().prefix(".import-").tempdir_in(dir));
    let work = work.with_context(|| format!("cannot write to {}", dir.display()))?;
    let mut versions =
        unpack(bundle, work.path()).with_context(|| format!("nothing was imported from {}", bundle.display()))?;
    versions.retain(|version| !dir.join(version.to_string()).join("etcd").exists());
    for version in &versions {
        let (from, to) = (work.path().join(format!("versions/{version}")), dir.join(version.to_string()));
        fs::set_permissions(&from, Permissions::from_mode(0o755))?;
        files::sync_parent_dir(&from.join("etcd"))?;
        fs::rename(from, &to).with_context(|| format!("cannot create {}", to.display()))?;
    }
    fs::rename(work.path().join(advisories::FILE), dir.join(advisories::FILE))?;
    files::sync_parent_dir(&dir.join(advisories::FILE))?;
    Ok(versions.into_iter().collect())
}

/// Unpacks and verifies a bundle. Only the expected names are written, so no path can escape from `to`.
fn unpack(bundle: &Path, to: &Path) -> Result<BTreeSet<EtcdVersion>> {
    let mut archive = tar::Archive::new(GzDecoder::new(File::open(bundle)?).take(MAX_UNPACKED_BYTES));
    let (mut versions, mut found, mut listed) = (BTreeSet::new(), BTreeSet::new(), String::new());
    for entry in archive.entries()? {
        let mut entry = entry?;
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        match name.split('/').collect::<Vec<_>>()[..] {
            _ if entry.header().entry_type().is_dir() => {}
            [CHECKSUMS_FILE] => drop(entry.take(1 << 20).read_to_string(&mut listed)?),
            ["files", _] => drop(found.insert(checksum_line(&name, entry)?)),
            [advisories::FILE] => drop(found.insert(extract_file(&mut entry, to, &name, 0o644)?)),
            ["versions", version, tool] if TOOLS.contains(&tool) => {
                let version: EtcdVersion = version.parse()?;
                if let Some(why) = unsupported_reason(&version) {
                    bail!("the bundle contains etcd {version}, which is not supported: {why}");
                }
                fs::create_dir_all(to.join(format!("versions/{version}")))?;
                found.insert(extract_file(&mut entry, to, &name, 0o755)?);
                versions.extend((tool == "etcd").then_some(version));
            }
            _ => bail!(
                "the file contains the unexpected entry {name:?}, so it is not a bundle. Create one with `cetcd versions export`"
            ),
        }
    }
    ensure!(
        found == listed.lines().map(str::to_owned).collect(),
        "the bundle's files do not match its {CHECKSUMS_FILE}. Copy the bundle again"
    );
    advisories::parse(&fs::read_to_string(to.join(advisories::FILE)).context("the bundle contains no advisories")?)?;
    Ok(versions)
}

/// Writes one file of the bundle, and returns its checksum line.
fn extract_file(from: &mut impl Read, dir: &Path, name: &str, mode: u32) -> io::Result<String> {
    let mut file = File::create_new(dir.join(name))?;
    io::copy(from, &mut file)?;
    // The service may run as another user than the one that imports.
    file.set_permissions(Permissions::from_mode(mode))?;
    file.sync_all()?;
    checksum_line(name, File::open(dir.join(name))?)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Imports a bundle with one version, after `change` to it.
    fn imported(dir: &Path, etcd: &str, change: impl Fn(&mut Archive)) -> Result<Vec<EtcdVersion>> {
        let file = dir.join("bundle");
        let mut archive = Archive::create(&file).unwrap();
        archive.add(advisories::FILE, 0o644, advisories::BUILT_IN_TOML.as_bytes()).unwrap();
        archive.add("versions/v3.5.30/etcd", 0o755, etcd.as_bytes()).unwrap();
        change(&mut archive);
        archive.finish().unwrap();
        import(&file, &dir.join("installed"))
    }

    #[test]
    fn a_version_that_is_installed_is_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(imported(dir.path(), "first", |_| {}).unwrap(), [EtcdVersion::new(3, 5, 30)]);
        assert_eq!(imported(dir.path(), "second", |_| {}).unwrap(), []);
        assert_eq!(fs::read(dir.path().join("installed/v3.5.30/etcd")).unwrap(), b"first");
    }

    #[test]
    fn nothing_is_installed_of_a_bundle_with_anything_wrong() {
        let changes: [fn(&mut Archive); 4] = [
            |archive| archive.sums[1] = checksum_line("versions/v3.5.30/etcd", &b"other"[..]).unwrap(),
            |archive| archive.sums.push(checksum_line("versions/v3.5.30/etcdutl", &b"lost"[..]).unwrap()),
            |archive| archive.add("versions/v3.5.30/.profile", 0o644, b"").unwrap(),
            |archive| archive.add("versions/v3.5.1/etcd", 0o755, b"").unwrap(),
        ];
        for change in changes {
            let dir = tempfile::tempdir().unwrap();
            imported(dir.path(), "etcd", change).unwrap_err();
            assert_eq!(fs::read_dir(dir.path().join("installed")).unwrap().count(), 0);
        }
    }
}
