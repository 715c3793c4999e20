//! Benchmarks cetcd against its parts: etcd started by hand, direct connections, HAProxy and etcd's own tools.
//!
//! The two sides of a comparison alternate in one run, so that other load on the machine affects both. The table goes
//! to stdout and the progress to stderr. No process is left running, however the run ends.

mod api;
mod archiver;
mod backup;
mod by_hand;
mod create;
mod defrag;
mod endpoint;
mod etcd;
mod figures;
mod haproxy;
mod history;
mod instance;
mod load;
mod machine;
mod memory;
mod processes;
mod replay;
mod report;
mod scale;
mod server;
mod watcher;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, Result, bail};
use clap::{Parser, Subcommand, ValueEnum};
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    machine::Machine,
    report::{Report, Section},
    scale::{Scale, service::Simulated},
};

/// Measures cetcd against hand-started etcd, direct connections and HAProxy.
#[derive(Debug, Parser)]
#[command(name = "cetcd-bench", version, max_term_width = 100)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// The binary to measure; the one beside this one where absent
    #[arg(long, value_name = "FILE")]
    cetcd: Option<PathBuf>,
    /// Where to put the data of the run; on the disk that clusters would really use
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Parts to run; all where absent
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Part>,
    /// Fewer and shorter rounds: for a first impression, not for the record
    #[arg(long)]
    quick: bool,
    /// The HAProxy that the endpoint is compared with
    #[arg(long, value_name = "FILE")]
    haproxy: Option<PathBuf>,
    /// The program of tests/go-clients, which writes during defragmentations and rolling restarts
    #[arg(long, value_name = "FILE")]
    go_clients: Option<PathBuf>,
    /// Version of etcd [default: the recommended one]
    #[arg(long, value_name = "VERSION")]
    etcd: Option<String>,
    /// The source's revision, for the JSON
    #[arg(long, value_name = "TEXT")]
    revision: Option<String>,
    /// Write everything, single samples too, as JSON
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write the table of each part into this folder
    #[arg(long, value_name = "DIR")]
    tables: Option<PathBuf>,
    /// End with 1 where a target is missed
    #[arg(long)]
    check: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Measures a service with thousands of instances
    Scale(Scale),
    /// The service of `scale` (started by it)
    #[command(hide = true)]
    Simulated(Simulated),
}

/// A part of the benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Create,
    Endpoint,
    Haproxy,
    Memory,
    Backup,
    Downtime,
    Archiver,
    Watcher,
    Replay,
    Defrag,
    History,
}

impl Part {
    fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Endpoint => "endpoint",
            Self::Haproxy => "haproxy",
            Self::Memory => "memory",
            Self::Backup => "backup",
            Self::Downtime => "downtime",
            Self::Archiver => "archiver",
            Self::Watcher => "watcher",
            Self::Replay => "replay",
            Self::Defrag => "defrag",
            Self::History => "history",
        }
    }

    async fn measure(self, bench: &mut Bench) -> Result<Section> {
        match self {
            Self::Create => create::measure(bench).await,
            Self::Endpoint => endpoint::measure(bench).await,
            Self::Haproxy => haproxy::measure(bench).await,
            Self::Memory => memory::measure(bench).await,
            Self::Backup => backup::measure(bench).await,
            Self::Downtime => backup::measure_downtime(bench).await,
            Self::Archiver => archiver::measure(bench).await,
            Self::Watcher => watcher::measure(bench).await,
            Self::Replay => replay::measure(bench).await,
            Self::Defrag => defrag::measure(bench).await,
            Self::History => history::measure(bench).await,
        }
    }
}

/// The settings that all parts share.
struct Bench {
    cetcd: PathBuf,
    dir: PathBuf,
    quick: bool,
    haproxy: Option<PathBuf>,
    go_clients: Option<PathBuf>,
    etcd_version: String,
    used_version: Option<String>,
}

impl Bench {
    /// A folder for one part.
    fn create_part_dir(&self, part: &str) -> Result<PathBuf> {
        let home = self.dir.join(part);
        fs::create_dir(&home).with_context(|| format!("cannot make {}", home.display()))?;
        Ok(home)
    }

    /// Returns the etcd version to measure, and records that the report must name it.
    fn version(&mut self) -> String {
        self.used_version = Some(self.etcd_version.clone());
        self.etcd_version.clone()
    }

    /// Prints a progress message.
    #[allow(clippy::unused_self, reason = "said by the run, wherever it will be said to")]
    fn print_progress(&self, text: &str) {
        eprintln!("{text}");
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let result = match &arguments.command {
        Some(Command::Simulated(simulated)) => scale::service::run(simulated).map(|()| ExitCode::SUCCESS),
        Some(Command::Scale(_)) | None => run(&arguments),
    };
    result.unwrap_or_else(|error| {
        eprintln!("cetcd-bench: {error:#}");
        ExitCode::from(2)
    })
}

/// The exit code is 0 on success, 1 if `--check` finds a missed target, and 2 if something could not be measured.
fn run(arguments: &Arguments) -> Result<ExitCode> {
    if !cfg!(target_os = "linux") {
        bail!("it needs Linux: /proc for what processes use, and 127.0.0.0/8 for members of one's own");
    }
    let dir = working_dir(arguments.dir.as_deref())?;
    let report = tokio::runtime::Builder::new_multi_thread().enable_all().build()?.block_on(async {
        let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        tokio::select! {
            report = run_selected_benchmark(arguments, dir.path()) => report,
            // Dropping the measurement stops the processes that it started.
            _ = interrupt.recv() => bail!("interrupted"),
            _ = terminate.recv() => bail!("terminated"),
        }
    });
    // Stop any process that was missed, for example after a panic.
    processes::stop_marked(dir.path());
    let report = report?;
    println!("{}", report.markdown());
    if let Some(path) = &arguments.json {
        let text = serde_json::to_string_pretty(&report)?;
        fs::write(path, text + "\n").with_context(|| format!("cannot write {}", path.display()))?;
    }
    if let Some(folder) = &arguments.tables {
        report.write_tables(folder).with_context(|| format!("cannot write to {}", folder.display()))?;
    }
    for row in report.missed_targets() {
        eprintln!("missed: {}", row.measure);
    }
    let missed = report.missed_targets().next().is_some();
    Ok(match (report.is_complete(), missed && arguments.check) {
        (false, _) => ExitCode::from(2),
        (true, true) => ExitCode::from(1),
        (true, false) => ExitCode::SUCCESS,
    })
}

fn working_dir(asked: Option<&Path>) -> Result<TempDir> {
    let parent = asked.map_or_else(std::env::temp_dir, Path::to_owned);
    fs::create_dir_all(&parent).with_context(|| format!("cannot make {}", parent.display()))?;
    let parent = fs::canonicalize(&parent)?;
    tempfile::Builder::new().prefix("cetcd-bench-").tempdir_in(&parent).context("cannot make a folder for the data")
}

async fn run_selected_benchmark(arguments: &Arguments, dir: &Path) -> Result<Report> {
    match &arguments.command {
        Some(Command::Scale(scale)) => scale::measure(scale, dir, arguments.revision.clone()).await,
        _ => measure_parts(arguments, dir).await,
    }
}

async fn measure_parts(arguments: &Arguments, dir: &Path) -> Result<Report> {
    let cetcd = match &arguments.cetcd {
        Some(path) => path.clone(),
        None => std::env::current_exe()?.with_file_name("cetcd"),
    };
    let cetcd = fs::canonicalize(&cetcd).with_context(|| format!("no binary to measure at {}", cetcd.display()))?;
    let mut machine = Machine::detect(dir, arguments.revision.clone())?;
    eprintln!("{machine}");
    let mut bench = Bench {
        cetcd,
        dir: dir.to_owned(),
        quick: arguments.quick,
        haproxy: arguments.haproxy.clone(),
        go_clients: arguments.go_clients.clone(),
        etcd_version: arguments.etcd.clone().map_or_else(instance::recommended_version, Ok)?,
        used_version: None,
    };
    let mut sections = Vec::new();
    for part in Part::value_variants() {
        if !arguments.only.is_empty() && !arguments.only.contains(part) {
            continue;
        }
        // A failed part does not stop the others.
        sections.push(part.measure(&mut bench).await.unwrap_or_else(|error| {
            let log = server::log_tail(&dir.join(part.name()).join("serve.log"));
            eprintln!("{} could not be measured: {error:#}\nThe end of serve's log:\n{log}", part.name());
            Section::failed(part.name(), &error)
        }));
    }
    machine.etcd = bench.used_version;
    Ok(Report { machine, quick: arguments.quick, sections })
}
