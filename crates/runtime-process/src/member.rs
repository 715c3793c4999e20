//! Manages one member's folder, files, process and limits.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use cetcd_core::{
    Clock, InstanceId,
    base::presence::{Doubt, Presence},
    desired::instance::Resources,
    effects::member::{KeyPair, MemberCertificates, MemberPaths, MemberSpec, Start},
    observed::{HeldLimit, Process, inspection::Inspection, liveness::Liveness},
    security::certificates::Validity,
};
use cetcd_host::files::write_atomically;
use tokio::time::Instant;
use tracing::warn;

use super::{
    CommandLine, Launcher,
    certificates::ParsedCertificates,
    cgroup::Cgroups,
    changes::ExitNotifier,
    file_check::{FileCheck, Findings},
    files, kept,
    liveness::{INSPECTION_TIMEOUT, Sampler},
    logs,
    member_limits::{MemberLimits, Wanted},
    quarantine, replace, residents,
    supervised::SupervisedProcess,
    untried_limit::UntriedLimit,
    write_back,
};
use cetcd_runtime::{Error, Fingerprint, MemberView};

/// How often to poll whether a stopping member still listens.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The number of consecutive polls that must find no listening port, because one poll can miss a socket.
const CLOSED_PORT_CONFIRMATIONS: u32 = 2;
/// How long a measurement of the disk usage is cached.
const DISK_USAGE_TTL: Duration = Duration::from_secs(10);

/// A member that may have a process or files.
pub struct Member {
    name: String,
    ordinal: u32,
    process: Arc<SupervisedProcess>,
    /// Held during any change of the member. The value is true once the member was removed.
    pub gone: tokio::sync::Mutex<bool>,
    limits: Arc<MemberLimits>,
    certificates: Arc<Mutex<ParsedCertificates>>,
    measured: tokio::sync::Mutex<Option<(Instant, u64)>>,
    /// The launcher revision of its last start, or 0 if an earlier run of the service started it.
    launched: AtomicU32,
    /// The client URLs of its last start, if they are known.
    advertised: Mutex<Option<Vec<String>>>,
    /// The length of its log at its last start; 0 if an earlier run of the service started it.
    log_start: AtomicU64,
    sampler: Arc<Mutex<Sampler>>,
    file_check: FileCheck,
}

/// The dependencies for starting a member.
pub struct StartContext<'a> {
    /// Builds the command line.
    pub launcher: &'a Arc<dyn Launcher>,
    /// Starts the process in a new session.
    pub session_wrapper: Option<&'a CommandLine>,
    /// Enforces limits.
    pub cgroups: Option<&'a Arc<Cgroups>>,
    /// The limits to use if the specification has none.
    pub default_resources: Option<Resources>,
    /// The memory limit that is held back for a member of the instance.
    pub held_limit: Option<UntriedLimit>,
}

impl Member {
    /// Creates the handle for the member in `dir` that runs `program`, without looking for its process.
    pub fn new(
        instance: &InstanceId,
        ordinal: u32,
        dir: PathBuf,
        program: &str,
        clock: Arc<dyn Clock>,
        changes: &Arc<ExitNotifier>,
    ) -> Arc<Self> {
        let name = instance.member_name(ordinal);
        let (changes, of) = (Arc::clone(changes), instance.clone());
        let log = dir.join("log").join("etcd.log");
        let limits = Arc::new(MemberLimits::open(&name, &dir));
        let advertised = std::fs::read(advertised_path(&dir)).ok().and_then(|text| serde_json::from_slice(&text).ok());
        Arc::new(Self {
            process: SupervisedProcess::new(name.clone(), program.to_owned(), dir, log, clock, move || {
                changes.notify(&of);
            }),
            name,
            ordinal,
            gone: tokio::sync::Mutex::new(false),
            limits,
            certificates: Arc::default(),
            measured: tokio::sync::Mutex::new(None),
            launched: AtomicU32::new(0),
            advertised: Mutex::new(advertised),
            log_start: AtomicU64::new(0),
            sampler: Arc::default(),
            file_check: FileCheck::default(),
        })
    }

    /// Adopts its process after a restart of the service. Returns false if the search should be repeated.
    pub fn adopt_process(&self, marked: &[cetcd_host::Marked]) -> bool {
        self.process.adopt_running(marked)
    }

    /// Whether its process runs.
    pub fn is_running(&self) -> bool {
        self.process.pid().is_some()
    }

    /// The path of its log.
    pub fn log_path(&self) -> &Path {
        self.process.log_path()
    }

    /// Its folder.
    pub fn dir(&self) -> &Path {
        self.process.dir()
    }

    /// Writes its files, and starts its process unless it is running. The caller holds `gone`.
    pub async fn ensure(&self, spec: &MemberSpec, tools: &StartContext<'_>) -> Result<(), Error> {
        let paths = paths(self.dir());
        // A refused start counts as a crash, so the check is repeated until the files are repaired.
        let is_suspect = spec.start.is_forced() || self.process.quick_exits() > 0;
        if (spec.start == Start::Existing || spec.start.is_forced()) && self.process.pid().is_none() {
            let data = etcd_member_dir(&paths.data);
            match blocking(move || Ok(files::presence(&data)))
                .await
                .unwrap_or_else(|error| unknown_presence(&paths.data, &error))
            {
                Presence::Present => {}
                Presence::Absent => return Err(Error::NoData { member: self.name.clone() }),
                Presence::Unknown(doubt) => return Err(Error::Unreadable { member: self.name.clone(), doubt }),
            }
            // After a crash, the database can be ahead of the commit index at which a forced start cuts the log.
            if spec.start.is_forced() {
                let (launcher, data) = (Arc::clone(tools.launcher), paths.data.clone());
                let failed = Error::io(format!("commit the log of {}", self.name));
                match blocking(move || launcher.commit_log(&data)).await {
                    Err(error) if spec.start == Start::ForcedWithWholeLog => return Err(failed(error)),
                    Err(error) => {
                        warn!(member = self.name, %error, "keeping only the log entries that are known to be committed");
                    }
                    Ok(()) => {}
                }
            }
        }
        let (dir, to_write, certificates) = (self.dir().to_owned(), paths.clone(), spec.certificates.clone());
        let write = move || {
            files::private_dir(&dir)?;
            files::private_dir(&dir.join("log"))?;
            files::private_dir(&dir.join("tls"))?;
            files::private_dir(&to_write.data)?;
            write_or_remove(&to_write.ca, certificates.ca.as_bytes())?;
            write_or_remove(&to_write.peer_ca, certificates.peer_ca.as_bytes())?;
            if let Some(jwt) = &certificates.jwt {
                files::write_if_changed(&to_write.jwt_key(), jwt.key.as_bytes())?;
            }
            write_certificates(&to_write, &certificates)
        };
        blocking(write).await.map_err(Error::io(format!(
            "write the files of {} in {}",
            self.name,
            self.dir().display()
        )))?;
        let command = tools
            .launcher
            .command(spec, &paths)
            .map_err(|error| Error::Command { member: self.name.clone(), reason: error.to_string() })?;
        if self.process.pid().is_none() {
            // Write this before the start, so that a running member's settings are never newer than the record.
            let (path, line) = (started_with_path(self.dir()), spec.config_line());
            let failed = Error::io(format!("write {}", path.display()));
            let write = move || {
                // Skip an unchanged file, so that a full disk does not prevent a restart.
                let is_there = std::fs::read(&path).is_ok_and(|present| present == line.as_bytes());
                if !is_there {
                    write_atomically(&path, line.as_bytes(), false)?;
                }
                Ok(is_there)
            };
            if !blocking(write).await.map_err(failed)? {
                self.process.reset_quick_exits();
            }
            self.record_launcher_revision(tools.launcher.command_revision()).await;
            self.record_client_urls(&spec.advertised).await;
            let log = self.log_path().to_owned();
            let length = blocking(move || std::fs::metadata(log)).await.map_or(0, |log| log.len());
            self.log_start.store(length, Ordering::Relaxed);
            self.with_limits(MemberLimits::record_restart).await;
            self.file_check.cancel();

            let (launcher, data) = (Arc::clone(tools.launcher), paths.data.clone());
            if is_suspect && let Ok(Some(reason)) = blocking(move || launcher.find_reason_not_to_start(&data)).await {
                self.process.record_refused_start(&reason);
                return Ok(());
            }
        }
        let resources = spec.run.resources.or(tools.default_resources);
        let cpu = resources.and_then(|resources| resources.limits.cores());
        let pid = self.process.start(&command, tools.session_wrapper, cpu).await?;
        if let Some(pid) = pid.filter(|_| spec.skip_corruption_check) {
            cetcd_driver::spawn(write_back::sync_while_catching_up(
                Arc::downgrade(&self.process),
                pid,
                etcd_member_dir(&paths.data).join("snap"),
            ));
        }
        if let (Some(pid), Some(cgroups)) = (pid, tools.cgroups.cloned()) {
            let confirmations = spec.run.limit_confirmations;
            let wanted = Wanted { resources, confirmations, held_elsewhere: tools.held_limit };
            self.with_limits(move |limits| limits.apply(pid, wanted, &cgroups)).await;
        }
        Ok(())
    }

    /// Records the launcher revision of this start. A write error is only logged, so that the member still starts.
    async fn record_launcher_revision(&self, revision: u32) {
        self.launched.store(revision, Ordering::Relaxed);
        let path = revision_path(self.dir());
        let noted = blocking(move || {
            if read_launcher_revision(&path) == revision {
                return Ok(());
            }
            write_atomically(&path, revision.to_string().as_bytes(), false)
        });
        if let Err(error) = noted.await {
            warn!(member = self.name, %error, "cannot save which configuration the member was started with; starting it anyway");
        }
    }

    /// Records the client URLs that the member is started with. A write error is only logged, so that a full disk does
    /// not prevent the start.
    async fn record_client_urls(&self, urls: &[String]) {
        let former = self.advertised.lock().unwrap_or_else(PoisonError::into_inner).replace(urls.to_vec());
        if former.as_deref() == Some(urls) {
            return;
        }
        let (path, urls) = (advertised_path(self.dir()), urls.to_vec());
        if let Err(error) = blocking(move || write_atomically(&path, &serde_json::to_vec(&urls)?, false)).await {
            warn!(member = self.name, %error, "cannot save the member's client URLs; starting it anyway");
        }
    }

    /// Replaces its certificates and revocation list, if it has a TLS folder. The caller holds `gone`.
    pub async fn put_certificates(&self, certificates: &MemberCertificates) -> Result<(), Error> {
        let (paths, certificates) = (paths(self.dir()), certificates.clone());
        let failed = Error::io(format!("write the certificates of {} in {}", self.name, self.dir().display()));
        let write = move || {
            if !paths.ca.parent().is_some_and(Path::is_dir) {
                return Ok(());
            }
            write_certificates(&paths, &certificates)
        };
        blocking(write).await.map_err(failed)
    }

    /// Sets the limits of an adopted process if it lacks them.
    pub async fn restore_limits(&self, cgroups: &Arc<Cgroups>, default: Option<Resources>) {
        let Some(pid) = self.process.pid() else { return };
        let cgroups = Arc::clone(cgroups);
        let started_with = started_with_path(self.dir());

        let is_current = move |resources: Resources| {
            Some(resources) == default
                || std::fs::read_to_string(&started_with).is_ok_and(|line| resources.match_config_line(&line))
        };
        self.with_limits(move |limits| limits.adopt(pid, &cgroups, is_current)).await;
    }

    /// Its memory limit, if that is held back.
    pub fn held_limit(&self) -> Option<UntriedLimit> {
        self.limits.record().held()
    }

    /// See [`MemberLimits::review_held_limit`]. Does nothing during a change of the member.
    pub async fn review_held_limit(&self, cgroups: &Arc<Cgroups>) {
        let Some(_unchanged) = self.held_limit().and_then(|_| self.gone.try_lock().ok()) else { return };
        let Some(pid) = self.process.pid() else { return };

        let cgroups = Arc::clone(cgroups);
        self.with_limits(move |limits| limits.review_held_limit(pid, &cgroups)).await;
    }

    async fn with_limits<T: Send + 'static>(
        &self,
        work: impl FnOnce(&MemberLimits) -> T + Send + 'static,
    ) -> Option<T> {
        let limits = Arc::clone(&self.limits);
        blocking(move || Ok(work(&limits))).await.ok()
    }

    /// Returns an unused path for staging new data. The caller holds `gone`.
    pub async fn prepare_staging_path(&self) -> Result<PathBuf, Error> {
        let dir = self.dir().to_owned();
        let failed = Error::io(format!("prepare a new data directory in {}", dir.display()));
        blocking(move || replace::prepare_staging_path(&dir)).await.map_err(failed)
    }

    /// Removes its staged data. The caller holds `gone`.
    pub async fn drop_staged(&self) -> Result<(), Error> {
        let dir = self.dir().to_owned();
        let failed = Error::io(format!("remove the staged data in {}", dir.display()));
        blocking(move || replace::discard_staged_data(&dir)).await.map_err(failed)
    }

    /// Swaps in the staged data, and moves the current data to `quarantined`. The caller holds `gone`.
    pub async fn replace_data(&self, quarantined: PathBuf, token: &str) -> Result<(), Error> {
        if self.process.pid().is_some() {
            return Err(Error::StillRunning { member: self.name.clone() });
        }
        // Forget the process record, which describes the old data. Do it first, so that a crash cannot leave new data
        // that appears to have been used.
        self.process.delete_record();
        let (dir, ordinal, token) = (self.dir().to_owned(), self.ordinal, token.to_owned());
        let failed = Error::io(format!("replace the data of {} in {}", self.name, dir.display()));
        let swap = move || {
            kept::move_with_fallback(&dir, kept::REPLACED_DIR, &quarantined, |to| {
                replace::swap_in_staged_data(&dir, to, ordinal, &token)
            })
        };
        blocking(swap).await.map_err(failed)
    }

    /// Stops its process. The caller holds `gone`.
    ///
    /// etcd closes its peer port last, after its data. It then waits up to a second for peer connections to become
    /// idle. That would only prolong a single member's outage, so the process is killed once it has no port left.
    pub async fn stop(&self, grace: Duration) -> Result<(), Error> {
        let Some(pid) = self.process.pid() else { return self.process.stop(grace).await };
        self.limits.forget_process();
        let listens = async || blocking(move || cetcd_host::listens(pid)).await;
        if !matches!(listens().await, Ok(true)) {
            return self.process.stop(grace).await;
        }
        let closed = async {
            let mut observations = 0;
            while observations < CLOSED_PORT_CONFIRMATIONS {
                tokio::time::sleep(STOP_POLL_INTERVAL).await;
                observations = if matches!(listens().await, Ok(false)) { observations + 1 } else { 0 };
            }
        };
        self.process.stop_or_kill_early(grace, closed).await
    }

    /// Takes its process out of a frozen cgroup in which it could not be stopped.
    pub async fn leave_freezer(&self, cgroup_root: &Path) {
        let (Some(pid), root) = (self.process.pid(), cgroup_root.to_owned()) else { return };
        if let Err(error) = blocking(move || cetcd_host::move_out_of_frozen_cgroup(pid, &root)).await {
            warn!(member = self.name, %error, "cannot move the process out of its frozen cgroup");
        }
    }

    /// Removes its folder and its cgroups. The caller holds `gone`.
    pub async fn remove(&self, cgroups: &Arc<Cgroups>) -> Result<(), Error> {
        if self.process.pid().is_some() {
            return Err(Error::StillRunning { member: self.name.clone() });
        }
        let dir = self.dir().to_owned();
        let limits = self.limits.record();
        let (cgroups, ordinal) = (Arc::clone(cgroups), self.ordinal);
        let failed = Error::io(format!("remove {}", dir.display()));
        blocking(move || {
            cgroups.remove(&limits)?;
            if kept::exists(&dir) {
                return kept::remove_member_files(&dir);
            }
            // Rename first, so that a folder half removed by a crash is never mistaken for a member.
            let Some(parent) = dir.parent() else { return Ok(()) };
            let quarantined = parent.join(format!("{REMOVING_PREFIX}{ordinal}"));
            files::remove_tree(&quarantined)?;
            match std::fs::rename(&dir, &quarantined) {
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => return kept::remove_member_files(&dir),
                renamed => files::ignore_not_found(renamed)?,
            }
            files::remove_tree(&quarantined)?;
            files::remove_empty_dir(parent)
        })
        .await
        .map_err(failed)
    }

    /// Moves its data to `folder`. The caller holds `gone`.
    pub async fn quarantine(&self, folder: PathBuf, label: &str) -> Result<(), Error> {
        if self.process.pid().is_some() {
            return Err(Error::StillRunning { member: self.name.clone() });
        }
        self.file_check.cancel();
        let (data, name) = (paths(self.dir()).data, format!("{label}-{}", self.ordinal));
        let failed = Error::io(format!("move {} to {}", data.display(), folder.display()));
        let dir = self.dir().to_owned();
        blocking(move || {
            kept::move_with_fallback(&dir, kept::QUARANTINED_DIR, &folder, |to| quarantine::move_into(&data, to, &name))
        })
        .await
        .map_err(failed)
    }

    /// Observes the member.
    pub async fn observe(&self, etcd: &Arc<dyn Launcher>, cgroup_root: &Path) -> MemberView {
        let disk_bytes = self.disk_bytes().await;
        let dir = self.dir().to_owned();
        let at = paths(&dir).data;
        let certificates = Arc::clone(&self.certificates);
        let pid = self.process.pid();
        let observed = blocking(move || {
            Ok(read_on_disk_state(&dir, pid, &mut certificates.lock().unwrap_or_else(PoisonError::into_inner)))
        })
        .await;
        let data_dir = at.clone();
        let space = blocking(move || Ok(super::space::observe(&data_dir))).await.ok().flatten();
        let OnDiskState { data, restored, started_with, launched, doubt, presents, trusted } =
            observed.unwrap_or_else(|error| OnDiskState {
                data: unknown_presence(&at, &error),
                restored: None,
                started_with: None,
                launched: u32::MAX,
                doubt: None,
                presents: None,
                trusted: None,
            });
        let noted = self.launched.load(Ordering::Relaxed);
        let launched = if noted == 0 { launched } else { noted };
        let (print, validity) = presents.unzip();
        let process = self.process.process_state();
        // A stopped member needs no restart. After the loss of its host, it has no record of a start either.
        let outdated = launched < etcd.command_revision() && process == Process::Running;
        let last_words = if matches!(process, Process::Exited { .. }) {
            let (log, start) = (self.log_path().to_owned(), self.log_start.load(Ordering::Relaxed));
            blocking(move || logs::last_run_output(&log, start)).await.ok()
        } else {
            None
        };
        let data_dir = at.clone();
        let lacks_database =
            pid.is_some() && blocking(move || Ok(super::space::lacks_database(&data_dir))).await.unwrap_or(false);
        let Findings { damage, intact_database } = self.file_check.findings(process, at, etcd).await;
        let (liveness, file_limit) = self.sample(cgroup_root).await.unwrap_or_default();
        let advertised = self.advertised.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let running = self.process.pid();
        let oom_kill = self.with_limits(move |limits| limits.oom_kill(running)).await.flatten();
        MemberView {
            ordinal: self.ordinal,
            process,
            stopped_by: self.process.stopped_by(),
            data,
            restored,
            outdated,
            started_with,
            // The list is empty if a control plane of an earlier release started the member through this agent.
            advertised: advertised.filter(|urls| !urls.is_empty()),
            node: None,
            doubt,
            presents: print,
            shown: validity.flatten(),
            trusted,
            disk_bytes,
            space,
            unlimited: self.limits.record().unlimited,
            held_memory_limit: self
                .held_limit()
                .map(|held| HeldLimit { limit_bytes: held.limit.bytes, used_bytes: held.used_bytes }),
            oom_kill,
            last_words,
            damage,
            intact_database,
            liveness,
            directory: Some(paths(self.dir()).data.display().to_string()),
            file_limit,
            lacks_database,
        }
    }

    /// Returns the liveness of the running process and its limit of open files.
    async fn sample(&self, cgroup_root: &Path) -> Option<(Option<Liveness>, Option<u64>)> {
        let (pid, sampler) = (self.process.pid()?, Arc::clone(&self.sampler));
        let (data, root) = (paths(self.dir()).data, cgroup_root.to_owned());
        let observe = move || {
            let liveness = sampler.lock().unwrap_or_else(PoisonError::into_inner).observe(pid, &data, &root);
            Ok((liveness, cetcd_host::open_file_limit(pid)))
        };
        blocking(observe).await.ok()
    }

    /// See [`cetcd_runtime::Members::inspect_process`].
    pub async fn inspect(&self, cgroup_root: &Path) -> Option<Inspection> {
        let pid = self.process.pid()?;
        let sampler = Arc::clone(&self.sampler);
        let root = cgroup_root.to_owned();
        let inspect = move || Ok(sampler.lock().unwrap_or_else(PoisonError::into_inner).inspect(pid, &root));
        tokio::time::timeout(INSPECTION_TIMEOUT, blocking(inspect)).await.ok()?.ok()?
    }

    async fn disk_bytes(&self) -> u64 {
        let mut measured = self.measured.lock().await;
        if let Some((at, bytes)) = *measured
            && at.elapsed() < DISK_USAGE_TTL
        {
            return bytes;
        }
        let data = paths(self.dir()).data;
        let bytes = blocking(move || Ok(files::disk_bytes(&data))).await.unwrap_or_default();
        *measured = Some((Instant::now(), bytes));
        bytes
    }
}

/// The prefix of a member's folder name while it is being removed.
pub const REMOVING_PREFIX: &str = ".removing-";

/// The paths of a member's files within its folder.
pub fn paths(dir: &Path) -> MemberPaths {
    let tls = dir.join("tls");
    MemberPaths {
        data: dir.join("data"),
        ca: tls.join("ca.crt"),
        peer_ca: tls.join("peer-ca.crt"),
        server_cert: tls.join("server.crt"),
        server_key: tls.join("server.key"),
        peer_cert: tls.join("peer.crt"),
        peer_key: tls.join("peer.key"),
        revoked: tls.join("revoked.crl"),
    }
}

/// The facts that one observation read from a member's folder.
struct OnDiskState {
    data: Presence,
    restored: Option<String>,
    started_with: Option<String>,
    launched: u32,
    doubt: Option<Doubt>,
    presents: Option<(Fingerprint, Option<Validity>)>,
    trusted: Option<Validity>,
}

fn read_on_disk_state(dir: &Path, pid: Option<i32>, certificates: &mut ParsedCertificates) -> OnDiskState {
    let (paths, started_with) = (paths(dir), started_with_path(dir));
    // If the restore token cannot be read, the data is as unknown as if the folder could not be read.
    let (restored, unread) = text_or_read_failure(replace::read_restore_token(&paths.data), &paths.data);
    let data = match (files::presence(&etcd_member_dir(&paths.data)), unread) {
        (Presence::Present, Some(doubt)) => Presence::Unknown(doubt),
        (Presence::Present, None) if pid.is_some_and(|pid| residents::has_other_wal_open(pid, dir)) => {
            Presence::Unknown(Doubt::Displaced { path: paths.data.clone() })
        }
        (data, _) => data,
    };
    let (line, doubt) = text_or_read_failure(files::read_if_exists(&started_with), &started_with);
    let launched = read_launcher_revision(&revision_path(dir));
    OnDiskState {
        data,
        restored,
        started_with: line,
        launched,
        doubt,
        presents: certificates.fingerprint_and_validity(&paths).ok(),
        trusted: certificates.trusted_ca_validity(&paths),
    }
}

/// Splits the result of a read into the text and the reason why it is unknown.
fn text_or_read_failure(read: io::Result<Option<String>>, path: &Path) -> (Option<String>, Option<Doubt>) {
    match read {
        Ok(text) => (text, None),
        Err(error) => (None, Some(Doubt::unreadable(path, &error))),
    }
}

fn unknown_presence(path: &Path, error: &io::Error) -> Presence {
    Presence::Unknown(Doubt::unreadable(path, error))
}

/// The folder that exists in a data directory once etcd has initialised it.
fn etcd_member_dir(dir: &Path) -> PathBuf {
    dir.join("member")
}

fn started_with_path(dir: &Path) -> PathBuf {
    dir.join("started-with")
}

/// Reads the launcher revision that started a member, or 1 if none was recorded. An unreadable record gives `u32::MAX`,
/// so that it causes no restart.
fn read_launcher_revision(path: &Path) -> u32 {
    match files::read_if_exists(path) {
        Ok(text) => text.map_or(1, |text| text.trim().parse().unwrap_or(u32::MAX)),
        Err(_) => u32::MAX,
    }
}

fn revision_path(dir: &Path) -> PathBuf {
    dir.join("started-by-revision")
}

fn advertised_path(dir: &Path) -> PathBuf {
    dir.join("advertised.json")
}

/// Writes the certificates. The revocation list is written first, so that revoked clients lose access even if the disk
/// fills up.
fn write_certificates(paths: &MemberPaths, certificates: &MemberCertificates) -> io::Result<()> {
    write_or_remove(&paths.revoked, &certificates.revoked)?;
    write_key_pair(&paths.server_cert, &paths.server_key, &certificates.server)?;
    // A member that was started during a migration reads this file until it is restarted.
    let peer_client = paths.peer_client_cert();
    if !certificates.peer_client.is_empty() {
        files::write_if_changed(&peer_client, certificates.peer_client.as_bytes())?;
    } else if peer_client.try_exists()? {
        write_or_remove(&peer_client, certificates.peer.cert.as_bytes())?;
    }
    write_key_pair(&paths.peer_cert, &paths.peer_key, &certificates.peer)
}

/// Writes the key first. A certificate without its key is useless, while an unused key is harmless.
fn write_key_pair(cert: &Path, key: &Path, pair: &KeyPair) -> io::Result<()> {
    write_or_remove(key, pair.key.as_bytes())?;
    write_or_remove(cert, pair.cert.as_bytes())
}

fn write_or_remove(path: &Path, bytes: &[u8]) -> io::Result<()> {
    if bytes.is_empty() { files::remove(path) } else { files::write_if_changed(path, bytes) }
}

/// Runs blocking I/O on a blocking thread.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    cetcd_driver::spawn_blocking(work).await.map_err(io::Error::from).flatten()
}
