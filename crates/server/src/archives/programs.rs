//! The archiver as a workload.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cetcd_archive::archiver::{self, Paths};
use cetcd_prometheus::Programs;
use cetcd_runtime::{ARCHIVER, CONFIG_DIR, CommandLine, REPORT_FILE, Workload, WorkloadKind, WorkloadPrograms};

use crate::serve::options::own_command;

/// Adds the archiver to a host's other programs.
pub(crate) struct WithArchiver {
    archiver: CommandLine,
    others: Option<Programs>,
}

impl WithArchiver {
    /// `root` is the directory of the members' runtime.
    pub fn new(root: &Path, others: Option<Programs>) -> Result<Self> {
        let members = std::path::absolute(cetcd_runtime_process::members_dir(root))?;
        let members = members.to_str().context("the path of the data directory must be valid UTF-8")?;
        Ok(Self { archiver: own_command(&[ARCHIVER, "--members", members, "--dir"])?, others })
    }
}

impl WorkloadPrograms for WithArchiver {
    fn command(&self, workload: &Workload, dir: &Path) -> Option<CommandLine> {
        let Workload::Archiver(_) = workload else { return self.others.as_ref()?.command(workload, dir) };
        let mut command = self.archiver.clone();
        command.arguments.push(dir.display().to_string());
        Some(command)
    }

    fn process_name(&self, kind: WorkloadKind) -> Option<String> {
        if kind == WorkloadKind::Archiver {
            Some(ARCHIVER.to_owned())
        } else {
            self.others.as_ref()?.process_name(kind)
        }
    }
}

/// Runs the archiver whose workload directory is `dir` until `stop`.
pub async fn run_archiver(dir: &Path, members: PathBuf, stop: impl Future<Output = ()>) -> Result<()> {
    let paths =
        Paths { config: dir.join(CONFIG_DIR), spool: dir.join("spool"), report: dir.join(REPORT_FILE), members };
    archiver::run(paths, stop).await.context("the archiver failed")
}
