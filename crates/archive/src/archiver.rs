//! The archiver: a process beside the members that copies their committed entries to backup storage.
//!
//! ```text
//! dir/config/archiver.json   Config; the process is restarted when it changes
//! dir/config/storage.json    Destination; read before each upload
//! dir/spool/                 segments that are not uploaded yet
//! dir/report.json            Report, for the control plane and for the next start
//! ```

mod log;
mod probe;
mod shipper;
mod spool;
mod upload;

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use cetcd_backup::store::UploadGrant;
use cetcd_core::{InstanceId, member::KeyPair};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::time::{Instant, sleep_until, timeout};

use self::{shipper::Shipper, spool::Spool};
use crate::{ArchiveKey, Point, catalog::folder, record::Shipped};

/// The file with the [`Config`].
pub const CONFIG_FILE: &str = "archiver.json";
/// The file with the [`Destination`].
pub const STORAGE_FILE: &str = "storage.json";
/// How long a stopping archiver waits for its last uploads.
const DRAIN: Duration = Duration::from_secs(3);

/// What to archive.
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
    },
    /// Permission to write this instance's archive, and to read the timeline's [`head`].
    Grant(UploadGrant),
}

/// The name of the object that tells the next leader's archiver where to continue.
pub fn head(instance: &InstanceId, timeline: &str) -> String {
    format!("{}head", folder(instance, timeline))
}

/// An archiver's progress.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    /// The part that the control plane records.
    pub shipped: Shipped,
    /// The digest of the last stored entry.
    digest: Option<String>,
}

/// The end of the entries that were read or stored.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Cursor {
    point: Point,
    digest: Option<String>,
}

/// The files of an archiver.
#[derive(Debug, Clone)]
pub struct Paths {
    /// The directory with [`CONFIG_FILE`] and [`STORAGE_FILE`].
    pub config: PathBuf,
    /// The directory for waiting segments.
    pub spool: PathBuf,
    /// The file for the [`Report`].
    pub report: PathBuf,
    /// The directory of this machine's members.
    pub members: PathBuf,
}

fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    // The parser's message may quote a secret.
    serde_json::from_slice(&std::fs::read(path)?)
        .map_err(|_| io::Error::other(format!("cannot parse {}", path.display())))
}

/// Archives until `stop`. It reads files on the calling thread, so the runtime needs a worker thread for uploads.
pub async fn run(paths: Paths, stop: impl Future<Output = ()>) -> io::Result<()> {
    let config: Config = read_json(&paths.config.join(CONFIG_FILE))?;
    let (spool, cursor) = Spool::open(config, paths)?;
    let spool = Arc::new(spool);
    tracing::info!(timeline = spool.config.timeline, after = cursor.point.index, "archiving");
    let mut uploads = tokio::spawn(upload::run(Arc::clone(&spool)));
    let (mut shipper, mut stop) = (Shipper::new(Arc::clone(&spool), cursor), pin!(stop));
    loop {
        let began = Instant::now();
        let pause = shipper.step(false).await;
        tokio::select! {
            biased;
            () = &mut stop => break,
            failed = &mut uploads => return failed?,
            () = sleep_until(began + pause) => {}
        }
    }
    shipper.step(true).await;
    if timeout(DRAIN, spool.drained()).await.is_err() {
        tracing::warn!("stopping with segments that are not uploaded");
    }
    uploads.abort();
    spool.save_report();
    Ok(())
}
