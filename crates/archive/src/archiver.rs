//! The archiver: a process beside the members that copies their committed entries to backup storage.
//!
//! ```text
//! dir/config/archiver        Config, sealed; the process is restarted when it changes
//! dir/config/storage         Destination, sealed; read before each upload
//! dir/config/base            the newest base's index, sealed
//! dir/spool/                 segments that are not uploaded yet
//! dir/report.json            Report, for the control plane and for the next start
//! ```

mod idle;
mod log;
mod probe;
pub(crate) mod shipper;
mod upload;

use std::{
    fs, io,
    net::SocketAddr,
    path::PathBuf,
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use cetcd_backup::store::{KnownFolder, UploadGrant, UploadOptions};
use cetcd_core::{InstanceId, effects::member::KeyPair};
use jiff::Timestamp;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::time::{Instant, sleep_until, timeout};

use self::shipper::Shipper;
use crate::{
    ArchiveKey, ConfigFileKey, Point,
    catalog::timeline_folder,
    record::Shipped,
    spool::{Spool, SpoolConfig},
};

/// The file with the [`Config`].
pub const CONFIG_FILE: &str = "archiver";
/// The file with the [`Destination`].
pub const STORAGE_FILE: &str = "storage";
/// The file with the index of the newest base. The log must reach that base promptly, even if nothing is written.
pub const BASE_FILE: &str = "base";
/// How long a stopping archiver waits for its last uploads. The rest stays in the spool for the next run.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// The archiver's configuration.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Config {
    /// The release of the control plane, so that an upgrade restarts the archiver.
    pub release: String,
    /// The instance.
    pub instance: InstanceId,
    /// The timeline to write.
    pub timeline: String,
    /// Members of any other cluster are ignored.
    pub cluster_id: u64,
    /// The timeline's first base.
    pub start: Point,
    /// The ordinals and client addresses of the members whose files are on this machine.
    pub members: Vec<(u32, SocketAddr)>,
    /// Whether the other members have archivers of their own.
    pub has_peers: bool,
    /// The CA and the client certificate for asking members for their status.
    pub tls: Option<(String, Option<KeyPair>)>,
    /// Encrypts the segments.
    pub key: ArchiveKey,
    /// The time between two segments of a busy cluster.
    pub interval: Duration,
    /// The size at which the spool takes no more segments.
    pub spool_bytes: u64,
    /// The folder of `backup.url`. Segments stay in the spool while it is unavailable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<KnownFolder>,
}

/// Where segments go. It has no `Debug`, because it contains secrets.
#[derive(Clone, Serialize, Deserialize)]
pub enum Destination {
    /// The service's own access to the storage.
    Storage {
        /// The location.
        url: String,
        /// The access key ID, the secret and the session token.
        credentials: Option<(String, String, Option<String>)>,
        /// A directory with newer credentials, so that a rotation does not need the service.
        credentials_dir: Option<PathBuf>,
        /// How to upload.
        #[serde(default)]
        options: UploadOptions,
    },
    /// Permission to write this instance's archive, and to read the timeline's [`head_object_name`].
    Grant(Box<UploadGrant>),
    /// Segments stay in the spool, because another service may be using the storage.
    Withheld,
}

/// The name of the object that tells the next leader's archiver where to continue.
pub fn head_object_name(instance: &InstanceId, timeline: &str) -> String {
    format!("{}head", timeline_folder(instance, timeline))
}

/// An archiver's progress.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    /// The part that the control plane records.
    pub shipped: Shipped,
    /// Every entry that the archiver could read at this time is stored.
    pub flushed_at: Timestamp,
    /// The bytes that this archiver has uploaded since its timeline started.
    #[serde(default)]
    pub uploaded_bytes: u64,
    /// The size of the entries that it has spooled in that time, before compression.
    #[serde(default)]
    pub logged_bytes: u64,
    /// Whether the archiver has stopped on request.
    pub is_final: bool,
    /// The digest of the last stored entry.
    pub(crate) digest: Option<String>,
}

/// The end of the entries that were read or stored.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Cursor {
    pub point: Point,
    pub digest: Option<String>,
}

/// One run of the archiver.
struct ArchiverRun {
    config: Config,
    paths: Paths,
    spool: Spool,
}

/// The files of an archiver.
#[derive(Debug, Clone)]
pub struct Paths {
    /// The directory with [`CONFIG_FILE`], [`STORAGE_FILE`] and [`BASE_FILE`].
    pub config: PathBuf,
    /// The key that decrypts those files.
    pub key: ConfigFileKey,
    /// The directory for waiting segments.
    pub spool: PathBuf,
    /// The file for the [`Report`].
    pub report: PathBuf,
    /// The directory of this machine's members.
    pub members: PathBuf,
}

impl Paths {
    fn read_config_file(&self, name: &str) -> io::Result<Vec<u8>> {
        fs::read(self.config.join(name))
    }

    fn unseal<T: DeserializeOwned>(&self, name: &str, sealed: Vec<u8>) -> io::Result<T> {
        // The parser's message may quote a secret.
        let parsed = self.key.open(name, sealed).ok().and_then(|plain| serde_json::from_slice(&plain).ok());
        parsed.ok_or_else(|| io::Error::other(format!("config/{name} is damaged, or was sealed with another key")))
    }
}

/// Archives until `stop`. It reads files on the calling thread, so the runtime needs a worker thread for uploads.
pub async fn run(paths: Paths, stop: impl Future<Output = ()>) -> io::Result<()> {
    let mut stop = pin!(stop);
    while !run_until_changed(&paths, stop.as_mut()).await? {}
    Ok(())
}

/// Returns true after `stop`, and false if the configuration has changed. The archiver checks that itself, because the
/// service may have crashed between changing the file and restarting this process.
async fn run_until_changed(paths: &Paths, mut stop: Pin<&mut impl Future<Output = ()>>) -> io::Result<bool> {
    let sealed = paths.read_config_file(CONFIG_FILE)?;
    let config: Config = paths.unseal(CONFIG_FILE, sealed.clone())?;
    let (spool, cursor) = Spool::open(SpoolConfig {
        instance: config.instance.clone(),
        timeline: config.timeline.clone(),
        key: config.key.clone(),
        start: Cursor { point: config.start, digest: None },
        max_bytes: config.spool_bytes,
        dir: paths.spool.clone(),
        report: paths.report.clone(),
    })?;
    tracing::info!(timeline = config.timeline, after = cursor.point.index, "archiving");
    let job = Arc::new(ArchiverRun { config, paths: paths.clone(), spool });
    let mut uploads = tokio::spawn(upload::run(Arc::clone(&job)));
    let mut shipper = Shipper::new(Arc::clone(&job), cursor);
    let mut awaits_first_upload = !job.spool.has_stored();
    let is_stopped = loop {
        let began = Instant::now();
        let pause = shipper.step(false).await;
        tokio::select! {
            biased;
            () = &mut stop => break true,
            failed = &mut uploads => return failed?.map(|()| true),
            // The archive counts as started only with this report.
            () = job.spool.wait_until_stored(), if awaits_first_upload => {
                awaits_first_upload = false;
                job.spool.save_report(false);
            }
            () = sleep_until(began + pause) => {}
        }
        if paths.read_config_file(CONFIG_FILE).is_ok_and(|now| now != sealed) {
            break false;
        }
    };
    shipper.step(true).await;
    if timeout(DRAIN_TIMEOUT, job.spool.wait_until_empty()).await.is_err() {
        tracing::warn!("stopping with segments that are not uploaded");
    }
    uploads.abort();
    // The next run must not share the spool with this task.
    let _ = uploads.await;
    job.spool.save_report(is_stopped);
    Ok(is_stopped)
}
