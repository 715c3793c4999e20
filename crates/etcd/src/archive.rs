//! Downloads an etcd release archive and extracts its binaries.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, Write},
    os::unix::fs::PermissionsExt,
    path::{Component, Path},
    time::Duration,
};

use cetcd_http::{Bytes, Options, Request, TrustedCertificates, blocking::Client, require_success};
use flate2::read::GzDecoder;
use sha2::{Digest, Sha256};

use crate::catalogue::Sha256Sum;

/// The file names of the binaries in a release archive.
pub const BINARY_NAMES: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];

/// A release is about 20 MiB. This limits how much a wrong URL can make us store.
const MAX_ARCHIVE_BYTES: u64 = 200 * 1024 * 1024;
const MAX_SUMS_BYTES: u64 = 1024 * 1024;
/// The largest binary of a release is about 30 MiB.
const MAX_UNPACKED_BYTES: u64 = 600 * 1024 * 1024;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for a whole download. At 50 KiB per second, a release takes seven minutes.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_mins(15);

/// Why a download failed.
#[derive(Debug, thiserror::Error)]
pub enum DownloadError {
    #[error(transparent)]
    Http(#[from] cetcd_http::Error),
    #[error("cannot be written: {0}")]
    Write(#[from] io::Error),
}

/// Downloads an archive to `file` and returns its SHA-256. Blocks for up to 15 minutes.
pub fn download(url: &str, file: &mut File) -> Result<Sha256Sum, DownloadError> {
    fetch(url, MAX_ARCHIVE_BYTES, file)
}

/// Downloads a `SHA256SUMS` file. Blocks.
pub fn download_sums(url: &str) -> Result<String, DownloadError> {
    let mut bytes = Vec::new();
    fetch(url, MAX_SUMS_BYTES, &mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Checks that the download of an archive would start, without reading it. Blocks for up to `timeout`.
pub fn probe(url: &str, timeout: Duration) -> Result<(), DownloadError> {
    let client = Client::new(Options { total_timeout: Some(timeout), ..client_options(MAX_ARCHIVE_BYTES) });
    let request = Request::get(url).body(Bytes::new()).map_err(cetcd_http::Error::from)?;
    require_success(client.send(request)?)?;
    Ok(())
}

fn client_options(max_bytes: u64) -> Options {
    Options {
        // The machine's CAs, so that a mirror with a private CA works.
        trust: TrustedCertificates::system(),
        proxies: cetcd_http::ProxyMode::WithHttpFallback,
        follow_redirects: true,
        connect_timeout: Some(CONNECT_TIMEOUT),
        response_timeout: Some(CONNECT_TIMEOUT + RESPONSE_TIMEOUT),
        total_timeout: Some(DOWNLOAD_TIMEOUT),
        max_body_bytes: Some(max_bytes),
        keep_alive: None,
    }
}

fn fetch(url: &str, max_bytes: u64, file: &mut dyn Write) -> Result<Sha256Sum, DownloadError> {
    let client = Client::new(client_options(max_bytes));
    let request = Request::get(url).body(Bytes::new()).map_err(cetcd_http::Error::from)?;
    let mut hasher = Sha256::new();
    for chunk in require_success(client.send(request)?)?.into_body() {
        let chunk = chunk?;
        hasher.update(&chunk);
        file.write_all(&chunk)?;
    }
    Ok(hasher.finalize().into())
}

/// Extracts only the binaries from the `.tar.gz` archive in `file` into `folder`, and makes them executable.
///
/// Fails if the path of any entry points outside the archive's folder.
pub fn unpack(file: &mut File, folder: &Path) -> Result<(), String> {
    file.rewind().map_err(|error| error.to_string())?;
    let unpacked = GzDecoder::new(io::BufReader::new(file)).take(MAX_UNPACKED_BYTES);
    let mut archive = tar::Archive::new(unpacked);
    for entry in archive.entries().map_err(unpack_error)? {
        let mut entry = entry.map_err(unpack_error)?;
        let path = entry.path().map_err(unpack_error)?.into_owned();
        if !path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir)) {
            return Err(format!("its entry {} points outside the archive's folder", path.display()));
        }
        // The binaries are at depth 2, such as `etcd-v3.5.16-linux-amd64/etcd`. Deeper entries are documentation.
        let depth = path.components().filter(|part| matches!(part, Component::Normal(_))).count();
        let tool = path.file_name().and_then(|name| BINARY_NAMES.into_iter().find(|tool| name == *tool));
        let Some(tool) = tool.filter(|_| depth == 2 && entry.header().entry_type().is_file()) else {
            continue;
        };
        write_executable(&mut entry, &folder.join(tool)).map_err(unpack_error)?;
    }
    if folder.join(BINARY_NAMES[0]).exists() { Ok(()) } else { Err("it contains no etcd binary".to_owned()) }
}

fn write_executable(from: &mut impl Read, to: &Path) -> io::Result<()> {
    let mut file = File::create_new(to)?;
    // Ignore the caller's umask, because the service may run as another user.
    file.set_permissions(fs::Permissions::from_mode(0o755))?;
    io::copy(from, &mut file)?;
    file.sync_all()
}

fn unpack_error(error: io::Error) -> String {
    format!("it cannot be unpacked: {error}")
}
