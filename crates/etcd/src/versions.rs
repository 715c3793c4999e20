//! Finds the installed versions of etcd, and downloads missing ones.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    env, fs,
    io::{self, Write},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use async_trait::async_trait;
use cetcd_core::EtcdVersion;

use crate::{
    Error, Result, archive,
    catalogue::{self, Sha256Sum},
    path::{self, PathEtcdCache},
};

/// How long a request of the API may wait for the download site.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the site's response is remembered.
const PROBE_TTL: Duration = Duration::from_mins(5);

/// Finds and installs the binaries of etcd versions.
#[async_trait]
pub trait Installer: Send + Sync + 'static {
    /// The binaries of `version`, if it is installed on this machine.
    fn binaries(&self, version: &EtcdVersion) -> Option<Binaries>;

    /// Returns the binaries of `version`, and downloads it first if it is not installed.
    async fn install(&self, version: &EtcdVersion) -> Result<Binaries>;

    /// The versions that are on this machine, newest first.
    fn installed(&self) -> Vec<EtcdVersion>;

    /// The versions that are on this machine or can be downloaded, newest first.
    fn available(&self) -> Vec<EtcdVersion>;

    /// Whether the download site has this version now. An installer that cannot tell returns false.
    async fn can_download(&self, _version: &EtcdVersion) -> bool {
        false
    }
}

/// The binaries of one version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Binaries {
    /// The server.
    pub etcd: PathBuf,
    /// The client.
    pub etcdctl: Option<PathBuf>,
    /// The tool for offline data, from 3.5.
    pub etcdutl: Option<PathBuf>,
}

/// The result of [`Versions::add`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AddOutcome {
    /// The version was installed already, and was not changed.
    Present,
    /// The version was downloaded.
    Verified {
        /// The SHA-256 of its archive.
        sum: Sha256Sum,
        /// The URL that the sum came from, unless it was known before.
        trusted: Option<String>,
    },
}

/// Where to look for versions, and where to download them.
#[derive(Debug, Clone)]
pub struct Options {
    /// The parent of the versions' folders, as in `v3.5.16/etcd`. It is created at the first installation.
    pub versions_dir: PathBuf,
    /// The URL of the archives (see [`catalogue::archive_url`]). `None` turns downloads off.
    pub url_template: Option<String>,
    /// Whether an `etcd` on PATH counts too.
    pub search_path: bool,
    /// Additional SHA-256 sums of archives, by version. They take precedence over the catalogue.
    pub sums: BTreeMap<EtcdVersion, Sha256Sum>,
}

impl Options {
    /// Creates options that download from upstream and also search the PATH.
    pub fn new(versions_dir: impl Into<PathBuf>) -> Self {
        Self {
            versions_dir: versions_dir.into(),
            url_template: Some(catalogue::RELEASE_URL.to_owned()),
            search_path: true,
            sums: BTreeMap::new(),
        }
    }
}

/// The default versions directory, which `make versions` fills. `None` if there is no home directory.
pub fn default_versions_dir() -> Option<PathBuf> {
    let set = |name: &str| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    set("CETCD_ETCD_VERSIONS_DIR").or_else(|| {
        let cache = set("XDG_CACHE_HOME").or_else(|| set("HOME").map(|home| home.join(".cache")))?;
        Some(cache.join("cetcd/versions"))
    })
}

/// The versions in a folder and on the PATH, and those that can be downloaded.
#[derive(Debug)]
pub struct Versions {
    options: Arc<Options>,
    on_path: PathEtcdCache,
    /// One lock per version, so that concurrent callers share one download.
    under_way: Mutex<HashMap<EtcdVersion, Arc<tokio::sync::Mutex<()>>>>,
    /// When the download site was last asked for each version, and whether it had that version.
    probed: Mutex<HashMap<EtcdVersion, (Instant, bool)>>,
}

impl Versions {
    /// Creates the installer without doing any I/O.
    pub fn new(options: Options) -> Self {
        Self {
            options: Arc::new(options),
            on_path: PathEtcdCache::default(),
            under_way: Mutex::default(),
            probed: Mutex::default(),
        }
    }

    /// Installs any official release, and pins its SHA-256. A sum that is not known yet is taken from the release's
    /// `SHA256SUMS`. Blocks.
    pub fn add(&self, version: &EtcdVersion) -> Result<AddOutcome> {
        let unofficial = (!version.suffix.is_empty()).then_some("only official releases can be added");
        if let Some(why) = catalogue::unsupported_reason(version).or(unofficial) {
            return Err(Error::NeverOffered { version: version.clone(), why });
        }
        if self.options.binaries(version).is_some() {
            return Ok(AddOutcome::Present);
        }
        let template = self.options.url_template.as_ref().ok_or(Error::DownloadsOff)?;
        if let Some(sum) = self.options.expected_sum(version) {
            self.options.install_verified(version)?;
            return Ok(AddOutcome::Verified { sum, trusted: None });
        }
        let source = catalogue::sums_url(template, version);
        let url = cetcd_http::redact(&source);
        let unlisted = |reason| Error::NoPublishedSum { version: version.clone(), url: url.clone(), reason };
        let text = archive::download_sums(&source).map_err(|error| unlisted(error.to_string()))?;
        let sum = catalogue::parse_sums_for_this_machine(&text).remove(version);
        let sum = sum.ok_or_else(|| unlisted(format!("it has no line for {}", catalogue::archive_name(version))))?;
        self.options.install(version, template, sum, || self.options.pin_sum(version, sum))?;
        Ok(AddOutcome::Verified { sum, trusted: Some(url) })
    }

    /// Asks the download site whether it has this version. Blocks for up to three seconds.
    pub fn probe(&self, version: &EtcdVersion) -> bool {
        self.options.probe(version)
    }

    fn etcd_on_path(&self) -> Option<(EtcdVersion, PathBuf)> {
        if self.options.search_path { self.on_path.find() } else { None }
    }

    fn download_lock(&self, version: &EtcdVersion) -> Arc<tokio::sync::Mutex<()>> {
        let mut under_way = self.under_way.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(under_way.entry(version.clone()).or_default())
    }
}

#[async_trait]
impl Installer for Versions {
    fn binaries(&self, version: &EtcdVersion) -> Option<Binaries> {
        self.options.binaries(version).or_else(|| {
            let (found, etcd) = self.etcd_on_path()?;
            (found == *version).then(|| Binaries::with_tools(etcd))
        })
    }

    async fn install(&self, version: &EtcdVersion) -> Result<Binaries> {
        if let Some(why) = catalogue::unsupported_reason(version) {
            return Err(Error::NeverOffered { version: version.clone(), why });
        }
        if let Some(binaries) = self.binaries(version) {
            return Ok(binaries);
        }
        let one_at_a_time = self.download_lock(version).lock_owned().await;
        if let Some(binaries) = self.options.binaries(version) {
            return Ok(binaries);
        }
        let (options, wanted) = (Arc::clone(&self.options), version.clone());
        let download = move || {
            // The download continues if the caller is aborted, and must keep the lock until it finishes.
            let _one_at_a_time = one_at_a_time;
            options.install_verified(&wanted)
        };
        tokio::task::spawn_blocking(download)
            .await
            .map_err(|error| Error::io(format!("install etcd {version}"))(io::Error::other(error)))?
    }

    fn installed(&self) -> Vec<EtcdVersion> {
        supported_newest_first(self.options.versions_in_folder().chain(self.etcd_on_path().map(|(version, _)| version)))
    }

    fn available(&self) -> Vec<EtcdVersion> {
        let mut versions = self.installed();
        if self.options.url_template.is_some() {
            versions.extend(catalogue::downloadable_versions().cloned());
            versions.extend(self.options.sums.keys().cloned());
            versions.extend(self.options.pinned_sums().into_keys());
        }
        supported_newest_first(versions.into_iter())
    }

    async fn can_download(&self, version: &EtcdVersion) -> bool {
        let probed = || self.probed.lock().unwrap_or_else(PoisonError::into_inner);
        let known = probed().get(version).copied();
        if let Some((_, is_there)) = known.filter(|(at, _)| at.elapsed() < PROBE_TTL) {
            return is_there;
        }
        let (options, wanted) = (Arc::clone(&self.options), version.clone());
        let is_there = tokio::task::spawn_blocking(move || options.probe(&wanted)).await.unwrap_or(false);
        probed().insert(version.clone(), (Instant::now(), is_there));
        is_there
    }
}

/// Sorts versions newest first, and removes duplicates and those that are never offered.
fn supported_newest_first(versions: impl Iterator<Item = EtcdVersion>) -> Vec<EtcdVersion> {
    let distinct: BTreeSet<_> = versions.filter(|version| catalogue::unsupported_reason(version).is_none()).collect();
    distinct.into_iter().rev().collect()
}

impl Options {
    fn folder(&self, version: &EtcdVersion) -> PathBuf {
        self.versions_dir.join(version.to_string())
    }

    fn binaries(&self, version: &EtcdVersion) -> Option<Binaries> {
        let etcd = self.folder(version).join("etcd");
        path::is_executable(&etcd).then(|| Binaries::with_tools(etcd))
    }

    /// The versions in the versions directory. An unreadable directory counts as empty.
    fn versions_in_folder(&self) -> impl Iterator<Item = EtcdVersion> {
        fs::read_dir(&self.versions_dir).into_iter().flatten().flatten().filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            let version: EtcdVersion = name.parse().ok()?;
            (version.to_string() == name && path::is_executable(&entry.path().join("etcd"))).then_some(version)
        })
    }

    /// The sums that [`Versions::add`] has pinned. They are read for each use, because another process adds them.
    fn pinned_sums(&self) -> BTreeMap<EtcdVersion, Sha256Sum> {
        catalogue::parse_sums_for_this_machine(
            &fs::read_to_string(self.versions_dir.join(catalogue::SUMS_FILE)).unwrap_or_default(),
        )
    }

    fn pin_sum(&self, version: &EtcdVersion, sum: Sha256Sum) -> Result<()> {
        let path = self.versions_dir.join(catalogue::SUMS_FILE);
        let append = || {
            let is_new = !path.exists();
            let mut file = fs::OpenOptions::new().create(true).append(true).open(&path)?;
            if is_new {
                file.set_permissions(fs::Permissions::from_mode(0o644))?;
            }
            // An editor or a full disk may have left the last line unfinished.
            let start = if fs::read(&path)?.last().is_some_and(|last| *last != b'\n') { "\n" } else { "" };
            file.write_all(format!("{start}{}  {}\n", hex::encode(sum), catalogue::archive_name(version)).as_bytes())?;
            file.sync_all()
        };
        append().map_err(Error::io(format!("write {}", path.display())))
    }

    fn expected_sum(&self, version: &EtcdVersion) -> Option<Sha256Sum> {
        let configured = self.sums.get(version).copied();
        configured.or_else(|| catalogue::known_sum(version)).or_else(|| self.pinned_sums().remove(version))
    }

    fn probe(&self, version: &EtcdVersion) -> bool {
        let Some(template) = &self.url_template else { return false };
        let probed = archive::probe(&catalogue::archive_url(template, version), PROBE_TIMEOUT);
        probed.inspect_err(|error| tracing::info!(%version, %error, "this etcd version cannot be downloaded")).is_ok()
    }

    /// Installs a version whose sum is known. Blocks.
    fn install_verified(&self, version: &EtcdVersion) -> Result<Binaries> {
        let Some(template) = &self.url_template else {
            return Err(Error::NotInstalled { version: version.clone(), folder: self.folder(version) });
        };
        let Some(expected) = self.expected_sum(version) else {
            return Err(Error::NoSum {
                version: version.clone(),
                platform: format!("{}-{}", catalogue::os(), catalogue::arch()),
                folder: self.folder(version),
            });
        };
        self.install(version, template, expected, || Ok(()))
    }

    /// Downloads, verifies, unpacks and test-runs a release. It then calls `verified`, and only then moves the release
    /// into place.
    fn install(
        &self,
        version: &EtcdVersion,
        template: &str,
        expected: Sha256Sum,
        verified: impl FnOnce() -> Result<()>,
    ) -> Result<Binaries> {
        let source = catalogue::archive_url(template, version);
        // A mirror's URL may contain credentials.
        let url = cetcd_http::redact(&source);
        let bad = |reason| Error::BadArchive { version: version.clone(), url: url.clone(), reason };

        let place = &self.versions_dir;
        let in_place = || format!("write to {}", place.display());
        fs::create_dir_all(place).map_err(Error::io(in_place()))?;
        // Work in the same folder, so that the last step is a rename. The temporary folder is deleted on any return.
        let work = tempfile::Builder::new().prefix(".install-").tempdir_in(place).map_err(Error::io(in_place()))?;
        let mut file = tempfile::tempfile_in(work.path()).map_err(Error::io(in_place()))?;

        tracing::info!(%version, %url, "downloading etcd");
        let found = archive::download(&source, &mut file).map_err(|error| Error::Download {
            version: version.clone(),
            url: url.clone(),
            reason: error.to_string(),
            folder: self.folder(version),
        })?;
        if found != expected {
            return Err(Error::WrongSum { url, expected: hex::encode(expected), found: hex::encode(found) });
        }
        let unpacked = work.path().join("unpacked");
        fs::create_dir(&unpacked).map_err(Error::io(in_place()))?;
        fs::set_permissions(&unpacked, fs::Permissions::from_mode(0o755)).map_err(Error::io(in_place()))?;
        archive::unpack(&mut file, &unpacked).map_err(bad)?;
        let says = path::version_of(&unpacked.join("etcd")).map_err(bad)?;
        // The binary does not report a vendor's suffix, so ignore it.
        if (says.major, says.minor, says.patch) != (version.major, version.minor, version.patch) {
            return Err(bad(format!("its etcd binary reports version {says}")));
        }
        verified()?;
        self.move_into_place(&unpacked, version)?;
        tracing::info!(%version, "etcd is installed");
        self.binaries(version)
            .ok_or_else(|| Error::NotInstalled { version: version.clone(), folder: self.folder(version) })
    }

    fn move_into_place(&self, unpacked: &Path, version: &EtcdVersion) -> Result<()> {
        let folder = self.folder(version);
        let moved = fs::rename(unpacked, &folder);
        // The files are already flushed. Flush the directories too, because an offline host cannot download them again
        // after a power cut.
        for dir in [&folder, &self.versions_dir].into_iter().filter(|_| moved.is_ok()) {
            if let Err(error) = fs::File::open(dir).and_then(|dir| dir.sync_all()) {
                tracing::warn!(%error, "cannot flush {}", dir.display());
            }
        }

        match moved {
            // Another process installed it meanwhile.
            Err(_) if self.binaries(version).is_some() => Ok(()),
            done => done.map_err(Error::io(format!("move etcd {version} to {}", folder.display()))),
        }
    }
}

impl Binaries {
    /// Returns `etcd` with the tools that are in the same folder.
    fn with_tools(etcd: PathBuf) -> Self {
        Self {
            etcdctl: path::sibling_executable(&etcd, "etcdctl"),
            etcdutl: path::sibling_executable(&etcd, "etcdutl"),
            etcd,
        }
    }
}
