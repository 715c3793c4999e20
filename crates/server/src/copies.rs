//! Keeps copies of the store current while the service runs: one in `runtime/recovery`, with the master key beside it, and
//! encrypted ones in backup storage, together with the audit log.

mod kept;
mod listening;
mod readable;
mod tasks;

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime},
};

use anyhow::Context;
use cetcd_backup::{ObjectStore, store::KnownFolder};
use cetcd_backup_storage::CopyOutcome;
use cetcd_core::{Entropy, desired::network::RuntimeKind};
use cetcd_host::files::{private_dir, write_private};
use cetcd_recovery::{Error, Result, SealedObject, StoreCopies, Tenure, audit::AuditLogs, fence};
use cetcd_service::AuditOptions;
use cetcd_store::{
    Selection, Store, generation, guard,
    ownership::{self, Cause, StartCircumstances},
    records,
    seal::Sealer,
    sqlite::SqliteStore,
    state::{self, recover::local_copy_path},
    usage,
};
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, sleep, timeout},
};

pub(crate) use self::{kept::upload_leftover_backups, listening::listen_in_earlier_homes};
use crate::{
    serve::AUDIT_FILE,
    settings::Settings,
    state::{Backend, State, shared},
    storage,
    system::SystemEntropy,
    tenure,
};

/// The file that names this control plane's audit log in backup storage.
const AUDIT_ORIGIN_FILE: &str = "audit.origin";

/// Changes to these records are not worth an upload of their own.
const MINOR_PREFIXES: [&str; 7] = [
    cetcd_archive::record::PREFIX,
    records::EVENTS_PREFIX,
    records::ALERTS_PREFIX,
    usage::USAGE_PREFIX,
    records::KEY_USES_PREFIX,
    cetcd_store::callers::PREFIX,
    cetcd_store::key_imports::PREFIX,
];
/// How long startup waits for backup storage to respond.
const STARTUP_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the shutdown waits for the last upload.
const FINAL_UPLOAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Copies one store.
pub struct Copies {
    store: Arc<dyn Store>,
    embedded: Option<SqliteStore>,
    sealer: Sealer,
    dir: PathBuf,
    /// The [home](Tenure::home_storage) of the store.
    storage: Arc<dyn ObjectStore>,
    /// The identity of `backup.url`.
    location: String,
    /// If `backup.url` is a folder: that folder, and its ID at the last check.
    folder: Option<(KnownFolder, Mutex<Option<String>>)>,
    stored: Arc<StoreCopies>,
    tenure: Arc<Tenure>,
    /// A replica's startup information, which is passed to the tenure only when the replica becomes leader.
    deferred_start: Mutex<Option<StartCircumstances>>,
    /// Whether the store and all members are on this host, so that a clone of the host has its own store and members.
    is_self_contained: bool,
    /// Whether this run has found its store current. A newer copy then comes from a clone, and not from before a rollback.
    was_current: AtomicBool,
    audit: AuditLogs,
    /// The revision of the copy in `runtime/recovery`. Held while that file is written or read.
    local: Mutex<u64>,
    uploaded: Mutex<Option<LastUpload>>,
    /// The home at the last upload step.
    last_home: Mutex<String>,
    readable: Mutex<readable::CheckState>,
    outcome: watch::Sender<CopyOutcome>,
    /// The size and time of the audit log when it was last uploaded.
    audit_uploaded: Mutex<Option<(u64, SystemTime)>>,
}

/// Describes the newest upload of this process.
#[derive(Clone, Copy)]
struct LastUpload {
    digests: Digests,
    at: Instant,
    /// The revision at which it was last compared with the store.
    compared: Option<u64>,
}

/// Fingerprints of the store's records.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Digests {
    major: u64,
    minor: u64,
}

impl Copies {
    /// Lets a command copy the store of `state`, which is in `dir`, to the storage in `settings`.
    pub async fn new(state: &State, dir: &Path, settings: &Settings) -> anyhow::Result<Self> {
        let tenure = Box::pin(tenure::load_for_command(settings, dir, &state.store, &state.sealer)).await?;
        Self::with_tenure(state, dir, settings, tenure).await
    }

    /// Like `new`, but for `serve`, which calls this before it starts any member.
    pub(crate) async fn for_service(state: &State, dir: &Path, settings: &Settings) -> anyhow::Result<Self> {
        let tenure = tenure::load_recorded(settings, dir, &state.store).await?;
        let start = tenure::describe_start(settings, dir, &state.store, &state.sealer, &tenure).await?;
        let copies = Self::with_tenure(state, dir, settings, tenure).await?;
        if copies.embedded.is_some() {
            copies.tenure.apply_start(start).await?;
        } else {
            *copies.deferred_start.lock().await = Some(start);
        }
        Ok(copies)
    }

    /// Updates the rights of a replica that has won an election.
    pub(crate) async fn begin_term(&self, is_failover: bool) -> cetcd_store::Result<()> {
        let start = self.deferred_start.lock().await.take();
        match start {
            Some(start) => self.tenure.apply_start(StartCircumstances { is_failover, ..start }).await,
            None => self.tenure.refresh_rights().await.map(drop),
        }
    }

    async fn with_tenure(state: &State, dir: &Path, settings: &Settings, tenure: Arc<Tenure>) -> anyhow::Result<Self> {
        let has_remote_members = settings.runtime.agent.is_some() || settings.networks.uses(RuntimeKind::Kubernetes);
        let storage = tenure.home_storage();
        let stored = StoreCopies::new(Arc::clone(&state.store), Arc::clone(&storage));
        Ok(Self {
            store: Arc::clone(&state.store),
            embedded: if let Backend::Embedded(state) = &state.backend { Some(state.store.clone()) } else { None },
            sealer: state.sealer.clone(),
            dir: dir.to_owned(),
            audit: AuditLogs::new(
                fence::wrap(&stored, Arc::clone(&storage)),
                &state::store_identity(&state.store).await?,
            ),
            storage,
            location: storage::identity(settings, dir)?,
            folder: storage::known_folder(settings, dir)?.map(|folder| (folder, Mutex::default())),
            stored,
            tenure,
            deferred_start: Mutex::default(),
            is_self_contained: matches!(state.backend, Backend::Embedded(_)) && !has_remote_members,
            was_current: AtomicBool::default(),
            local: Mutex::default(),
            uploaded: Mutex::default(),
            last_home: Mutex::default(),
            readable: Mutex::default(),
            outcome: watch::Sender::default(),
            audit_uploaded: Mutex::default(),
        })
    }

    /// The copies in backup storage.
    pub fn store_copies(&self) -> &StoreCopies {
        &self.stored
    }

    /// Subscribes to the outcome of each background upload of the metadata store.
    pub fn subscribe_to_outcome(&self) -> watch::Receiver<CopyOutcome> {
        self.outcome.subscribe()
    }

    /// The audit logs in backup storage.
    pub fn audit_logs(&self) -> &AuditLogs {
        &self.audit
    }

    /// This process's right to change backup storage.
    pub fn tenure(&self) -> &Arc<Tenure> {
        &self.tenure
    }

    /// Fails if the store may have been rolled back. Unresponsive storage must not delay the repair of clusters, so
    /// this returns `false` if the result is still unknown after a few seconds.
    pub async fn check_rollback_at_start(&self) -> Result<bool> {
        let home = self.tenure.home_location();
        let Ok(checked) = timeout(STARTUP_CHECK_TIMEOUT, self.stored.require_store_is_current()).await else {
            return Ok(false);
        };
        self.evaluate_rollback_check(&home, checked).await
    }

    /// Repeats [`check_rollback_at_start`](Self::check_rollback_at_start) until it has a result.
    pub async fn retry_rollback_check(&self) -> Result<()> {
        loop {
            sleep(STARTUP_CHECK_TIMEOUT).await;
            let home = self.tenure.home_location();
            if self.evaluate_rollback_check(&home, self.stored.require_store_is_current().await).await? {
                return Ok(());
            }
        }
    }

    /// A store that is older than its newest copy may be served only if another service is known to have written that copy.
    async fn evaluate_rollback_check(&self, home: &str, checked: Result<()>) -> Result<bool> {
        match checked {
            Ok(()) => self.was_current.store(true, Ordering::Relaxed),
            Err(behind @ Error::Behind(_)) => {
                if let Err(error) = Box::pin(self.tenure.yield_if_answered(home, self.is_self_contained)).await {
                    tracing::warn!(%error, "cannot ask whether another service uses the backup storage");
                }
                if self.tenure.home_location() == home {
                    return Err(behind);
                }
                self.was_current.store(true, Ordering::Relaxed);
            }
            Err(Error::Superseded(_)) => {}
            Err(_) => return Ok(false),
        }
        Ok(true)
    }

    /// After a recovery, finds out whether the earlier service still runs, because the restores that follow depend on it.
    pub(crate) async fn resolve_pending_recovery(&self) -> Result<()> {
        let pending = ownership::get(self.store.as_ref()).await?.recovery;
        if pending.is_some_and(|pending| pending.cause == Cause::Recovered) {
            Box::pin(self.tenure.resolve_ownership()).await?;
        }
        Ok(())
    }

    /// Yields `home` if a clone has uploaded to it while this process could not reply to the clone. This keeps the next
    /// start from being refused.
    async fn yield_to_clone(&self, home: &str) -> Result<()> {
        if self.was_current.load(Ordering::Relaxed) {
            self.tenure.yield_home(home).await?;
        }
        Ok(())
    }

    /// Makes the last copies of a service that has stopped.
    pub async fn finish(&self) {
        let last = async {
            self.refresh_local_copy(&mut *self.local.lock().await).await?;
            let home = self.tenure.home_location();
            let uploaded = self.upload_all().await;
            if matches!(uploaded, Err(Error::Behind(_))) {
                self.yield_to_clone(&home).await?;
                return self.upload_all().await;
            }
            uploaded
        };
        match timeout(FINAL_UPLOAD_TIMEOUT, last).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!("the last changes could not be copied to backup storage: {error}"),
            Err(_) => {
                tracing::warn!("the last changes could not be copied to backup storage: the request timed out");
            }
        }
    }

    /// Uploads everything that has changed.
    pub async fn upload_all(&self) -> Result<()> {
        self.upload().await?;
        self.upload_audit_log().await
    }

    /// Uploads the store if it has changed.
    pub async fn upload(&self) -> Result<()> {
        self.tenure.refresh_rights().await?;
        // Replicas that stop together compete for the next generation. So do a command and the running service.
        while let Err(error) = self.upload_store(Duration::ZERO).await {
            if !matches!(error, Error::Conflict) {
                return Err(error);
            }
        }
        Ok(())
    }

    async fn refresh_local_copy(&self, copied: &mut u64) -> Result<()> {
        if self.store.known_revision().is_some_and(|revision| revision <= *copied) {
            return Ok(());
        }
        *copied = if let Some(store) = &self.embedded {
            state::State::save_recovery_copy(store, &self.dir).await?
        } else {
            let folder = self.dir.join(state::recover::COPY_DIR);
            private_dir(&folder).map_err(Error::file(folder))?;
            shared::copy_to(self.store.as_ref(), &self.dir, &local_copy_path(&self.dir)).await?
        };
        Ok(())
    }

    /// Uploads the store if it has a major change, or a minor one that has waited for `minor_within`. Returns the time that was
    /// spent on this host.
    async fn upload_store(&self, minor_within: Duration) -> Result<Duration> {
        let mut uploaded = self.uploaded.lock().await;
        if let Some((folder, seen)) = &self.folder
            && folder.was_replaced(&mut *seen.lock().await)
        {
            *uploaded = None;
        }
        if Box::pin(self.tenure.resolve_ownership()).await?.must_ask {
            return Ok(Duration::ZERO);
        }
        let home = self.tenure.home_location();
        if std::mem::replace(&mut *self.last_home.lock().await, home.clone()) != home {
            *uploaded = None;
            *self.audit_uploaded.lock().await = None;
        }
        if uploaded.is_none() {
            // Each copy names its own location, so that a recovery can tell the storage from a copy of it.
            self.tenure.update_ownership(&|record| record.home = Some(record.home_for(&self.location))).await?;
        }
        let (began, revision) = (Instant::now(), self.store.known_revision());
        let is_overdue = uploaded.is_none_or(|last| last.at.elapsed() >= minor_within);
        if !is_overdue && uploaded.is_some_and(|last| last.compared == revision) {
            return Ok(Duration::ZERO);
        }
        let digests = digests(self.store.as_ref()).await?;
        let mut spent = began.elapsed();
        if let Some(last) = uploaded.as_mut().filter(|last| last.digests.major == digests.major) {
            // An idle service also notices that its copies were deleted.
            if is_overdue && last.digests == digests && !self.stored.list().await?.is_empty() {
                last.at = Instant::now();
            }
            if !is_overdue || last.at >= began {
                last.compared = revision;
                return Ok(spent);
            }
        }
        let dump = async {
            let began = Instant::now();
            let mut copied = self.local.lock().await;
            if *copied < self.store.revision().await? || !local_copy_path(&self.dir).exists() {
                *copied = 0;
                self.refresh_local_copy(&mut copied).await?;
            }
            let (path, sealer) = (local_copy_path(&self.dir), self.sealer.clone());
            let content =
                cetcd_driver::spawn_blocking(move || Ok(SealedObject::new(&sealer, &std::fs::read(path)?))).await;
            let content = content.map_err(io::Error::from).flatten().map_err(Error::file(local_copy_path(&self.dir)));
            spent += began.elapsed();
            content
        };
        // A command may have changed the home. The next step then starts over.
        let rights = self.tenure.refresh_rights().await?;
        if rights.must_ask || self.tenure.home_location() != home {
            return Ok(Duration::ZERO);
        }
        self.stored.upload(dump).await?;
        if uploaded.is_none() {
            self.tenure.update_ownership(&|record| record.record_store_upload(&self.location)).await?;
        }
        *uploaded = Some(LastUpload { digests, at: Instant::now(), compared: revision });
        Ok(spent)
    }

    async fn upload_audit_log(&self) -> Result<()> {
        let log = AuditOptions::new(self.dir.join(AUDIT_FILE));
        let Ok(now) = std::fs::metadata(&log.path).and_then(|file| Ok((file.len(), file.modified()?))) else {
            return Ok(());
        };
        let mut uploaded = self.audit_uploaded.lock().await;
        if *uploaded != Some(now) && !self.tenure.refresh_rights().await?.must_ask {
            let files: Vec<_> = (0..log.files as usize).map(|age| audit_file(&self.dir, age)).collect();
            self.audit.upload(&self.sealer, &self.audit_origin()?, &files, files.len()).await?;
            *uploaded = Some(now);
        }
        Ok(())
    }

    fn audit_origin(&self) -> Result<String> {
        let path = self.dir.join(AUDIT_ORIGIN_FILE);
        let is_valid = |origin: &String| {
            (1..=32).contains(&origin.len()) && origin.bytes().all(|byte| byte.is_ascii_alphanumeric())
        };
        match std::fs::read_to_string(&path) {
            Ok(origin) if is_valid(&origin) => Ok(origin),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Error::file(path)(error)),
            _ => {
                let origin = SystemEntropy.lowercase_alphanumeric(12);
                write_private(&path, origin.as_bytes()).map(|()| origin).map_err(Error::file(path))
            }
        }
    }
}

/// The file of the audit log in `dir` that was rotated `age` times.
fn audit_file(dir: &Path, age: usize) -> PathBuf {
    dir.join(if age == 0 { AUDIT_FILE.to_owned() } else { format!("{AUDIT_FILE}.{age}") })
}

/// Moves downloaded audit logs into `dir`. The one that was written last becomes the service's own. Those of other replicas go
/// to `audit-replicas/`.
pub fn install_audit_logs(dir: &Path, logs: &[cetcd_recovery::audit::DownloadedLog]) -> anyhow::Result<()> {
    let put = || {
        for (place, log) in logs.iter().enumerate() {
            let folder = if place == 0 { dir.to_owned() } else { dir.join("audit-replicas").join(&log.origin) };
            private_dir(&folder)?;
            write_private(&folder.join(AUDIT_ORIGIN_FILE), log.origin.as_bytes())?;
            // The newest file comes last: a recovery that finds it does not fetch the log again.
            for (age, file) in log.files.iter().enumerate().rev() {
                std::fs::rename(file, audit_file(&folder, age))?;
            }
        }
        io::Result::Ok(())
    };
    put().with_context(|| format!("cannot move the recovered audit log into {}", dir.display()))
}

/// Fingerprints the keys and revisions of all records.
async fn digests(store: &dyn Store) -> Result<Digests> {
    static KEYS: [Selection; 1] = [Selection::Keys("")];
    let all = store.select(&KEYS).await?;
    let (mut major, mut minor) = (DefaultHasher::new(), DefaultHasher::new());
    // Skips leased keys, and the two keys that copying itself writes.
    let is_record = |entry: &&cetcd_store::Entry| {
        entry.lease.is_none() && ![guard::MARK_KEY, generation::KEY].contains(&entry.key.as_str())
    };
    for entry in all.entries.iter().filter(is_record) {
        // An archive's location is a major change, because a recovered store needs it. The rest of the archive's record
        // can be rebuilt by listing the storage.
        if let Some(timeline) = cetcd_archive::record::current_timeline_from_entry(entry) {
            timeline.hash(&mut major);
        }
        let is_minor = MINOR_PREFIXES.iter().any(|prefix| entry.key.starts_with(prefix));
        (&entry.key, entry.mod_revision).hash(if is_minor { &mut minor } else { &mut major });
    }
    Ok(Digests { major: major.finish(), minor: minor.finish() })
}
