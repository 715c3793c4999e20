//! `cetcd store rehearse`: proves that the backup storage and the master key are enough to bring every instance back.

use std::path::PathBuf;

use anyhow::Result;
use cetcd_store_admin::rehearse::{self, Line, Options, Outcome};

use crate::{
    Global,
    declaration::InstanceName,
    duration,
    output::{inform, one_line},
};

/// Rehearses a recovery.
#[derive(Debug, Clone, clap::Args)]
pub struct Rehearse {
    /// Names or IDs of instances [default: all]
    #[arg(value_name = "ID", add = InstanceName)]
    ids: Vec<String>,
    /// Settings file that names the backup storage. Read-only credentials are enough
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// File with the master key [default: the one in the data directory]
    #[arg(long, value_name = "KEYFILE")]
    key: Option<PathBuf>,
    /// Store ID or location to test, if several installations or clones share the storage and the master key
    #[arg(long, value_name = "STORE_ID")]
    from: Option<String>,
    /// Fail if an instance's newest data is older than this, such as 2h. Hibernated instances are exempt [default: the
    /// age at which its backup is overdue]
    #[arg(long, value_name = "DURATION", value_parser = duration::seconds)]
    max_age: Option<u64>,
    /// Directory for temporary files, which are decrypted [default: the system's]
    #[arg(long, value_name = "DIR")]
    work_dir: Option<PathBuf>,
    /// Keep each instance's newest data in this directory, as the unencrypted etcd snapshot ID-REVISION.db
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
}

pub(super) async fn run(global: &Global, wanted: Rehearse) -> Result<()> {
    let Rehearse { ids, config, key, from, max_age, work_dir, save } = wanted;
    let options =
        Options { ids, config, key, from, max_age, work_dir, save, format_duration: duration::format_rounded };
    let print = |lines: &[Line]| report(global, lines);
    Box::pin(rehearse::run(&global.installation(), options, &print)).await
}

fn report(global: &Global, lines: &[Line]) -> Result<()> {
    let ui = &global.ui;
    let data = serde_json::to_value(lines)?;
    let row = |(line, value): (&Line, &serde_json::Value)| {
        let mut cells = ["Name", "InstanceId", "Result", "Keys", "Revision"]
            .map(|field| crate::output::text(&value[field]))
            .to_vec();
        let age = line.age_seconds.map_or_default(duration::format_rounded);
        cells.extend([age, format!("{:.1} s", line.duration_seconds), line.source.clone().unwrap_or_default()]);
        cells
    };
    let rows = lines.iter().zip(crate::output::items(&data)).map(row).collect();
    ui.print(&data, &["name", "id", "result", "keys", "revision", "age", "took", "source"], rows)?;
    for line in lines {
        for text in line.problems.iter().chain(&line.notes) {
            inform!(ui, "{}: {}", one_line(&line.name), one_line(text));
        }
        if let Some(file) = &line.file {
            let caveat = if line.result == Outcome::Failed { " and was not tested" } else { "" };
            inform!(ui, "{}: Saved {}, which is not encrypted{caveat}.", one_line(&line.name), one_line(file));
        }
    }
    Ok(())
}
