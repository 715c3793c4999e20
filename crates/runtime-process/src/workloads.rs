//! Workloads as processes of this machine.
//!
//! ```text
//! root/{prometheus}/            process.json log/ config/ data/
//! root/{prometheus}/grafana/    the same
//! root/proxy/metrics-proxy/     process.json log/ config/
//! root/{instance}/archiver/     process.json log/ config/ spool/ report.json
//! ```
//!
//! These paths must not change. A process is adopted by its directory, and an earlier release may have started it.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use cetcd_core::{
    Clock,
    base::{
        backoff::restart_backoff,
        clock::{SystemClock, has_elapsed},
    },
    observed::Process,
};
use cetcd_runtime::{
    ARCHIVER_SUBCOMMAND, CONFIG_DIR, CommandLine, Error, OnChange, REPORT_FILE, WorkloadId, WorkloadKind,
    WorkloadPrograms, WorkloadSpec, WorkloadView, Workloads,
};
use rustix::process::Signal;
use tokio::sync::watch;

use super::{files, logs, member::blocking, residents::stop_all, supervised::SupervisedProcess};

/// The parent of the metrics proxy's directory.
const PROXY_DIR: &str = "proxy";

/// How workloads are run.
#[derive(Clone)]
pub struct WorkloadOptions {
    /// The directory of all workloads. It is created (0700) with the first workload.
    pub root: PathBuf,
    /// Chooses the commands.
    pub programs: Arc<dyn WorkloadPrograms>,
    /// See [`Options::session_wrapper`](crate::Options::session_wrapper).
    pub session_wrapper: Option<CommandLine>,
    /// The time between SIGTERM and SIGKILL.
    pub grace: Duration,
    /// Provides the times of starts and exits.
    pub clock: Arc<dyn Clock>,
    /// A log larger than this, in bytes, is rotated; three old ones are kept.
    pub log_bytes: u64,
}

impl WorkloadOptions {
    /// Returns the default options.
    pub fn new(root: impl Into<PathBuf>, programs: Arc<dyn WorkloadPrograms>) -> Self {
        Self {
            root: root.into(),
            programs,
            session_wrapper: None,
            grace: Duration::from_secs(10),
            clock: Arc::new(SystemClock),
            log_bytes: 16 * 1024 * 1024,
        }
    }
}

/// Runs workloads as processes of this machine.
pub struct ProcessWorkloads {
    options: WorkloadOptions,
    /// The processes by name. A name is the directory's path relative to the root.
    known: Mutex<BTreeMap<String, Arc<SupervisedProcess>>>,
    changes: watch::Sender<u64>,
    /// Locked while a workload is started, stopped or removed.
    changing: tokio::sync::Mutex<()>,
}

impl ProcessWorkloads {
    /// Adopts the workloads that are running in the root directory.
    pub async fn open(options: WorkloadOptions) -> Result<Arc<Self>, Error> {
        let root = std::path::absolute(&options.root).map_err(Error::io(format!("open {}", options.root.display())))?;
        let marked = blocking(super::spawn::marked_processes).await.map_err(Error::io("list the processes"))?;
        let workloads = Arc::new(Self {
            options: WorkloadOptions { root: root.clone(), ..options },
            known: Mutex::default(),
            changes: watch::Sender::new(0),
            changing: tokio::sync::Mutex::new(()),
        });
        let at = root.clone();
        let mut names = blocking(move || recorded_workload_names(&at))
            .await
            .map_err(Error::io(format!("read {}", root.display())))?;
        names.extend(marked.iter().filter_map(|one| {
            let name = one.dir.strip_prefix(&root).ok()?.to_str()?;
            (!one.reject_if_foreign(name, &one.dir, &workloads.process_name(name))).then(|| name.to_owned())
        }));
        let found = names.iter().map(|name| workloads.get_or_create_process(name));
        let unsure: Vec<_> = found.filter(|process| !process.adopt_running(&marked)).collect();
        if !unsure.is_empty() {
            tokio::time::sleep(super::find::RECHECK_DELAY).await;
            let marked = blocking(super::spawn::marked_processes).await.map_err(Error::io("list the processes"))?;
            for process in unsure {
                process.adopt_running(&marked);
            }
        }
        let weak = Arc::downgrade(&workloads);
        let all_logs = move || {
            let workloads = weak.upgrade()?;
            let logs = workloads.lock_processes().values().map(|process| process.log_path().to_owned()).collect();
            Some(logs)
        };
        cetcd_driver::spawn(logs::rotate_periodically(workloads.options.log_bytes, all_logs));
        Ok(workloads)
    }

    /// Starts the process unless it is running or in crash loop backoff.
    async fn start(
        &self,
        process: &Arc<SupervisedProcess>,
        spec: &WorkloadSpec,
        command: &CommandLine,
    ) -> Result<(), Error> {
        if let Process::Exited { at, quick_exits } = process.process_state()
            && !has_elapsed(at, restart_backoff(quick_exits), self.options.clock.now())
        {
            return Ok(());
        }
        let log = process.dir().join("log");
        let failed = Error::io(format!("create {}", log.display()));
        blocking(move || files::private_dir(&log)).await.map_err(failed)?;
        let variables = self.options.programs.environment(&spec.workload)?;
        process.start_with_env(command, self.options.session_wrapper.as_ref(), None, &variables).await.map(drop)
    }

    /// Stops the process and its related processes. Stopping only a wrapper script that does not `exec` its program
    /// would leave the program running.
    async fn stop_with_related_processes(&self, process: &SupervisedProcess) -> Result<(), Error> {
        let grace = self.options.grace;
        // cetcd's own programs have no wrapper, and listing all processes is slow on a large host.
        if process.dir().ends_with(ARCHIVER_SUBCOMMAND) || process.dir().ends_with("metrics-proxy") {
            return process.stop(grace).await;
        }

        let marked = blocking(super::spawn::marked_processes).await.map_err(Error::io("list the processes"))?;
        let companions = process.related_processes(&marked);
        process.stop(grace).await?;
        let failed = Error::io(format!("stop the processes of {}", process.dir().display()));
        blocking(move || stop_all(&companions, grace)).await.map_err(failed)
    }

    /// Returns the entry for `name`, and creates it if necessary.
    fn get_or_create_process(&self, name: &str) -> Arc<SupervisedProcess> {
        let mut known = self.lock_processes();
        let process = known.entry(name.to_owned()).or_insert_with(|| {
            let dir = self.options.root.join(name);
            let log = dir.join("log").join(format!("{}.log", program_of(name)));
            let (changes, clock) = (self.changes.clone(), Arc::clone(&self.options.clock));
            let exited = move || changes.send_modify(|count| *count += 1);
            SupervisedProcess::new(name.to_owned(), self.process_name(name), dir, log, clock, exited)
        });
        Arc::clone(process)
    }

    fn existing_process(&self, id: &WorkloadId) -> Option<Arc<SupervisedProcess>> {
        self.lock_processes().get(&relative_dir(id)).cloned()
    }

    /// Returns the program name that a process needs in order to be adopted, or an empty string if any will do.
    fn process_name(&self, name: &str) -> String {
        let kind = match program_of(name) {
            "prometheus" => WorkloadKind::Prometheus,
            "grafana" => WorkloadKind::Grafana,
            "metrics-proxy" => WorkloadKind::MetricsProxy,
            ARCHIVER_SUBCOMMAND => WorkloadKind::Archiver,
            _ => return String::new(),
        };
        self.options.programs.process_name(kind).unwrap_or_default()
    }

    fn lock_processes(&self) -> MutexGuard<'_, BTreeMap<String, Arc<SupervisedProcess>>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl Workloads for ProcessWorkloads {
    async fn ensure(&self, spec: &WorkloadSpec) -> Result<bool, Error> {
        spec.validate()?;
        let id = spec.workload.id();
        let name = relative_dir(&id);
        let dir = self.options.root.join(&name);
        let (config, wanted) = (dir.join(CONFIG_DIR), spec.files.clone());
        let failed = Error::io(format!("write the files of {}", config.display()));
        let changed = blocking(move || cetcd_host::sync_directory(&config, &wanted)).await.map_err(failed)?;
        if spec.on_change == OnChange::Reload && !changed.is_empty() {
            // Before the lock, so that stopping another workload does not delay the reload.
            self.get_or_create_process(&name).signal(Signal::HUP)?;
        }
        let _changing = self.changing.lock().await;
        let process = self.get_or_create_process(&name);
        if matches!(&spec.on_change, OnChange::RestartFor(file) if changed.contains(file)) {
            self.stop_with_related_processes(&process).await?;
        }
        let command = self.options.programs.command(&spec.workload, &dir);
        self.start(&process, spec, &command.ok_or(Error::NotInstalled { workload: id })?).await?;
        Ok(!changed.is_empty())
    }

    async fn observe(&self, id: &WorkloadId) -> Result<WorkloadView, Error> {
        let dir = self.options.root.join(relative_dir(id));
        let file = dir.join(REPORT_FILE);
        let report = blocking(move || std::fs::read_to_string(file)).await.unwrap_or_default();
        let mut view = WorkloadView { process: Process::Absent, dir, last_output: String::new(), report };
        let Some(process) = self.existing_process(id) else { return Ok(view) };
        view.process = process.process_state();
        if matches!(view.process, Process::Exited { .. }) {
            view.last_output = blocking(move || Ok(logs::tail(process.log_path(), 1))).await.unwrap_or_default();
        }
        Ok(view)
    }

    async fn stop(&self, id: &WorkloadId) -> Result<(), Error> {
        let _changing = self.changing.lock().await;
        let Some(process) = self.existing_process(id) else { return Ok(()) };
        self.stop_with_related_processes(&process).await
    }

    async fn remove(&self, id: &WorkloadId) -> Result<(), Error> {
        let _changing = self.changing.lock().await;
        let tree = match id {
            WorkloadId::MetricsProxy => PROXY_DIR.to_owned(),
            WorkloadId::Archiver(instance) => instance.to_string(),
            _ => relative_dir(id),
        };
        let is_inside = |name: &str| Path::new(name).starts_with(&tree);
        // The reverse order stops a Grafana before its Prometheus.
        let inside: Vec<_> = self
            .lock_processes()
            .iter()
            .rev()
            .filter(|(name, _)| is_inside(name))
            .map(|(_, one)| Arc::clone(one))
            .collect();
        for process in inside {
            self.stop_with_related_processes(&process).await?;
        }
        let dir = self.options.root.join(&tree);
        let failed = Error::io(format!("remove {}", dir.display()));
        blocking(move || files::remove_tree(&dir)).await.map_err(failed)?;
        self.lock_processes().retain(|name, _| !is_inside(name));
        Ok(())
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }
}

/// Returns the workload's directory relative to the root.
fn relative_dir(id: &WorkloadId) -> String {
    match id {
        WorkloadId::Prometheus(id) => id.to_string(),
        WorkloadId::Grafana(id) => format!("{id}/grafana"),
        WorkloadId::Archiver(id) => format!("{id}/{ARCHIVER_SUBCOMMAND}"),
        WorkloadId::MetricsProxy => format!("{PROXY_DIR}/metrics-proxy"),
    }
}

/// Returns the program of a workload, which is the last part of its name. A name with only one part is a Prometheus.
fn program_of(name: &str) -> &str {
    name.rsplit_once('/').map_or("prometheus", |(_, program)| program)
}

/// Returns the names of the workloads that have a `process.json`.
fn recorded_workload_names(root: &Path) -> std::io::Result<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    for name in files::list_names(root)? {
        for below in files::list_names(&root.join(&name)).unwrap_or_default() {
            if below == "process.json" {
                found.insert(name.clone());
            } else if root.join(&name).join(&below).join("process.json").exists() {
                found.insert(format!("{name}/{below}"));
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use cetcd_core::PrometheusId;
    use cetcd_runtime::{Files, Workload};

    use super::*;

    /// Runs `sleep` for every workload, and adopts only processes with the given name.
    pub(crate) struct Sleep(pub Option<&'static str>);

    impl WorkloadPrograms for Sleep {
        fn command(&self, _: &Workload, _: &Path) -> Option<CommandLine> {
            Some(CommandLine { program: "/bin/sleep".into(), arguments: vec!["600".to_owned()] })
        }

        fn process_name(&self, _: WorkloadKind) -> Option<String> {
            self.0.map(str::to_owned)
        }
    }

    async fn open(root: &Path) -> Arc<ProcessWorkloads> {
        ProcessWorkloads::open(WorkloadOptions::new(root, Arc::new(Sleep(None)))).await.unwrap()
    }

    /// Returns a Prometheus, its Grafana and the metrics proxy.
    fn specs() -> [WorkloadSpec; 3] {
        let id = PrometheusId::parse("prom-abcd1234").unwrap();
        let prometheus = Workload::Prometheus { id: id.clone(), listen: ([127, 0, 0, 1], 0).into(), retention_days: 1 };
        let spec = |workload| WorkloadSpec { workload, files: Files::new(), on_change: OnChange::Nothing };
        [prometheus, Workload::Grafana(id), Workload::MetricsProxy].map(spec)
    }

    fn pids(workloads: &ProcessWorkloads) -> [Option<i32>; 3] {
        specs().map(|spec| workloads.existing_process(&spec.workload.id())?.pid())
    }

    #[tokio::test]
    async fn workloads_are_started_once_adopted_and_removed() {
        let root = tempfile::tempdir().unwrap();
        let workloads = open(root.path()).await;
        for spec in specs() {
            workloads.ensure(&spec).await.unwrap();
        }
        let started = pids(&workloads);
        assert!(started.iter().all(Option::is_some));
        // Earlier releases use the same paths.
        for (dir, log) in [
            ("prom-abcd1234", "log/prometheus.log"),
            ("prom-abcd1234/grafana", "log/grafana.log"),
            ("proxy/metrics-proxy", "log/metrics-proxy.log"),
        ] {
            for file in ["process.json", "config", log] {
                assert!(root.path().join(dir).join(file).exists(), "{dir}/{file}");
            }
        }
        drop(workloads);
        let workloads = open(root.path()).await;
        assert_eq!(pids(&workloads), started);
        let [prometheus, ..] = specs();
        workloads.ensure(&prometheus).await.unwrap();
        assert_eq!(pids(&workloads), started);
        workloads.remove(&prometheus.workload.id()).await.unwrap();
        assert_eq!(pids(&workloads), [None, None, started[2]]);
        workloads.remove(&WorkloadId::MetricsProxy).await.unwrap();
        assert_eq!(files::list_names(root.path()).unwrap(), [""; 0]);
        assert_eq!(workloads.observe(&prometheus.workload.id()).await.unwrap().process, Process::Absent);
    }

    #[tokio::test]
    async fn an_exit_is_reported_and_ensure_restarts_the_workload() {
        let root = tempfile::tempdir().unwrap();
        let (workloads, [.., proxy], id) = (open(root.path()).await, specs(), WorkloadId::MetricsProxy);
        workloads.ensure(&proxy).await.unwrap();
        let mut changes = workloads.changes();
        workloads.existing_process(&id).unwrap().signal(Signal::KILL).unwrap();
        changes.changed().await.unwrap();
        assert!(matches!(workloads.observe(&id).await.unwrap().process, Process::Exited { quick_exits: 1, .. }));
        workloads.ensure(&proxy).await.unwrap();
        assert_eq!(workloads.observe(&id).await.unwrap().process, Process::Running);
        workloads.remove(&id).await.unwrap();
    }

    #[tokio::test]
    async fn a_file_outside_the_config_directory_is_not_written() {
        let root = tempfile::tempdir().unwrap();
        let [.., proxy] = specs();
        let spec = WorkloadSpec { files: Files::from([("../process.json".into(), Vec::new())]), ..proxy };
        assert!(matches!(open(root.path()).await.ensure(&spec).await, Err(Error::WorkloadFile { .. })));
        assert_eq!(files::list_names(root.path()).unwrap(), [""; 0]);
    }
}
