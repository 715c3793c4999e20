//! The commands that run Prometheus, Grafana and the metrics proxy on this host.

use std::path::{Path, PathBuf};

use cetcd_runtime::{CONFIG_DIR, CommandLine, Workload, WorkloadKind, WorkloadPrograms};

use crate::{GrafanaProgram, config, grafana};

/// The installed programs.
#[derive(Debug, Clone)]
pub struct Programs {
    /// The Prometheus binary.
    pub prometheus: Option<PathBuf>,
    /// The Grafana that runs beside every Prometheus.
    pub grafana: Option<GrafanaProgram>,
    /// The command of the metrics proxy, without `--dir`.
    pub proxy: CommandLine,
}

impl WorkloadPrograms for Programs {
    fn command(&self, workload: &Workload, dir: &Path) -> Option<CommandLine> {
        let config = dir.join(CONFIG_DIR);
        let (program, arguments) = match workload {
            Workload::Prometheus { listen, retention_days, .. } => {
                (self.prometheus.as_ref()?, config::arguments(*listen, *retention_days, dir, &config))
            }
            Workload::Grafana(_) => {
                let GrafanaProgram { binary, home } = self.grafana.as_ref()?;
                (binary, grafana::arguments(binary, home, &config))
            }
            Workload::Archiver(_) => return None,
            Workload::MetricsProxy => {
                let dir = ["--dir".to_owned(), config.display().to_string()];
                (&self.proxy.program, self.proxy.arguments.iter().cloned().chain(dir).collect())
            }
        };
        Some(CommandLine { program: program.clone(), arguments })
    }

    fn process_name(&self, kind: WorkloadKind) -> Option<String> {
        let binary = match kind {
            WorkloadKind::Prometheus => self.prometheus.as_ref()?,
            WorkloadKind::Grafana => &self.grafana.as_ref()?.binary,
            WorkloadKind::Archiver => return None,
            // The subcommand identifies the proxy, because the next release's binary may have another name.
            WorkloadKind::MetricsProxy => return self.proxy.arguments.first().cloned(),
        };
        Some(binary.file_name()?.to_string_lossy().into_owned())
    }
}
