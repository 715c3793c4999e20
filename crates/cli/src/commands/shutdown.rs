//! `cetcd shutdown`: stops everything that runs for one data directory.

use std::path::Path;

use anyhow::{Result, bail, ensure};
use cetcd_server::{
    serve::AUDIT_FILE,
    settings::start::Start,
    state::moved::{DataDirProcesses, format_processes},
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_text::{CommandLine, command};
use serde_json::json;

use super::{audit, rescue::RescuedDatabase};
use crate::{
    Global,
    client::Error,
    confirm,
    context::announced_endpoint,
    declaration::Works,
    output::{Ui, inform, target::Reach},
};

/// Stop the server and all its clusters on this host, and keep their data (run on the server)
#[derive(Debug, clap::Args)]
#[command(add = Works(Reach::Host))]
pub struct Shutdown {
    /// Also stop members whose files were deleted. Their databases are saved in the temporary directory
    #[arg(long)]
    force: bool,
}

/// Stops the processes, and reports those that it leaves running.
pub fn run(global: &Global, shutdown: &Shutdown) -> Result<()> {
    let ui = &global.ui;
    global.reject_api_only_options()?;
    let host = DataDirProcesses::find(&global.data_dir())?;
    let (dir, own) = (host.dir.clone(), host.processes_to_stop().collect::<Vec<_>>());
    host.require_unsupervised()?;
    ensure!(
        !host.residents.is_empty() || dir.join("serve.lock").try_exists()? || dir.join("runtime").try_exists()?,
        "{} is not a data directory of cetcd, and no process runs for it. Name the directory with --data-dir",
        dir.display()
    );
    let deleted: Vec<_> = own.iter().copied().filter(|one| one.has_deleted_files()).collect();
    ensure!(
        deleted.is_empty() || shutdown.force,
        "these members run on deleted files, and etcd exits within 30 seconds of the deletion: {}. Nothing was stopped. \
         Add --force at once to save their databases and stop them",
        format_processes(&deleted)
    );
    let mut rescues = Vec::new();
    for member in deleted {
        let Some(rescue) = RescuedDatabase::begin(member.pid)? else {
            inform!(ui, "warning: {} has no database open, so none was saved.", format_processes(&[member]));
            continue;
        };
        let file = rescue.path.to_string_lossy();
        inform!(
            ui,
            "Saved the database of {}. To use it, run `{}`.",
            format_processes(&[member]),
            command!("import", file; "--new" = "NAME")
        );
        rescues.push(rescue);
    }
    let members = own.iter().filter(|one| one.is_member()).count();
    if members > 0 && confirm::should_prompt(global.yes) {
        let question = format!("This stops all clusters of {} (members: {members}). Continue? [y/N]", dir.display());
        ensure!(confirm::ask_yes_no(ui, &question), "nothing was stopped");
    }
    if !(own.is_empty() && host.services.is_empty()) && dir.join(AUDIT_FILE).exists() {
        audit::record(ui, &dir, "shutdown", ROOT_ACCOUNT, json!({ "Members": members }));
    }
    let stopped = host.stop();
    for rescue in &mut rescues {
        if let Err(error) = rescue.finish() {
            inform!(ui, "warning: {} may lack the last writes: {error:#}.", rescue.path.display());
        }
    }
    report(ui, &stopped?)
}

/// Prints the full start command if the service of the data directory is unreachable. A bare `cetcd serve`, which the
/// error suggests, would drop its flags and variables.
pub fn suggest_start(global: &Global, error: &anyhow::Error) {
    let Some(Error::Unreachable { endpoint, .. }) = error.downcast_ref() else { return };
    let dir = global.data_dir();
    let is_own = announced_endpoint(&dir).is_some_and(|own| own.trim() == endpoint);
    let Some(start) = Start::read_last(&dir).filter(|start| is_own && !start.by_systemd) else { return };

    let dir = std::path::absolute(&dir).unwrap_or(dir);
    inform!(global.ui, "To keep the settings of its last start, run {}.", start_command(&start, &dir));
}

fn start_command(start: &Start, dir: &Path) -> String {
    let command = format!("`{}{}`", CommandLine::START, start.arguments(dir));
    if start.variables.is_empty() {
        return command;
    }
    format!("{command} with these variables set as before: {}", start.variables.join(", "))
}

/// Explains how to start the service in `dir` with the settings that it last had.
fn restart_instructions(dir: &Path) -> String {
    match Start::read_last(dir) {
        None => {
            let command = start_command(&Start::default(), dir);
            format!("To start them again, run {command} with the same --config, flags and variables as before.")
        }
        Some(start) if start.by_systemd => "To start them again, run `sudo systemctl start cetcd`.".to_owned(),
        Some(start) => format!("To start them again, run {}.", start_command(&start, dir)),
    }
}

fn report(ui: &Ui, host: &DataDirProcesses) -> Result<()> {
    let dir = host.dir.to_string_lossy();
    let members = host.processes_to_stop().filter(|one| one.is_member()).count();
    let others = host.processes_to_stop().count() - members + host.services.len();
    if members + others > 0 {
        inform!(ui, "Stopped the processes of {dir} (members: {members}, others: {others}).");
        inform!(ui, "{}", restart_instructions(&host.dir));
    } else {
        inform!(ui, "No process of {dir} was stopped.");
    }
    if host.processes_to_stop().any(|one| one.is_displaced) {
        inform!(
            ui,
            "warning: the members wrote to other files than those now in {dir}. Copy the original directory again before \
             you start the service, or the writes since the last copy are lost."
        );
    }
    for one in host.residents.iter().filter(|one| one.is_own) {
        if let Some(reason) = one.doubt.as_deref().or(one.is_released.then_some("it was released from cetcd")) {
            inform!(ui, "warning: {} is still running, because {reason}.", format_processes(&[one]));
        }
    }
    let foreign: Vec<_> = host.residents.iter().filter(|one| one.is_displaced && !one.is_own).collect();
    if let Some(first) = foreign.first() {
        bail!(
            "{dir} was copied or moved from another directory, whose processes are still running: {}. To stop them, run \
             `{}`",
            format_processes(&foreign),
            command!("shutdown"; "--data-dir" = first.origin.display())
        );
    }
    Ok(())
}
