//! `cetcd delete`, with its prompt and the report of what is kept.

use std::time::Instant;

use anyhow::Result;
use cetcd_api::{
    Code,
    actions::{DeleteEtcdInstanceRequest, DescribeEtcdBackupsRequest, DescribeEtcdDeletedInstancesRequest},
    structures::EtcdDeletedInstance,
};
use cetcd_text::command;

use crate::{
    Global, change,
    client::{Client, Error, is_refusal, single_filter},
    confirm,
    declaration::{Common, Examples, InstanceName, Parameters, Rare},
    external::is_external,
    output::{Ui, inform, one_line},
    steps,
    waiting::{Poll, TimedOut, WaitLimit, is_unreachable, poll_until},
};

/// Back up and delete an instance, or detach an attached cluster
#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
#[command(add = Common(16))]
#[command(add = Examples(&[
    ("Delete an instance", "delete shop"),
    ("In a script, with a final snapshot that does not expire", "delete shop --final-snapshot --yes"),
]))]
pub struct Delete {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Keep the final snapshot until you delete it, and keep the instance if the snapshot fails [default: the snapshot
    /// expires, and one member's data is quarantined if it fails]
    #[arg(long)]
    final_snapshot: bool,
    /// Take no final snapshot. Writes that no backup has are lost
    #[arg(long, conflicts_with = "final_snapshot")]
    no_final_snapshot: bool,
    /// Delete it although it is protected. It stays protected if the deletion is refused
    #[arg(long, add = Parameters(&["OverrideProtection"]))]
    unprotect: bool,
    /// Like --no-final-snapshot, also for an instance that is hibernated or whose migration is still finishing
    #[arg(long, add = Rare)]
    discard_data: bool,
    /// Return as soon as the request is accepted
    #[arg(long, add = Rare)]
    no_wait: bool,
    /// How long to wait, such as 90s or 1h
    #[arg(long, default_value = "10m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    timeout: u64,
}

/// Deletes an instance and waits until nothing of it is left.
pub fn delete(global: &Global, delete: &Delete) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    // A caller may be allowed to delete an instance without being allowed to describe it.
    let instance = client.instance(&delete.id).ok();
    let is_detached = instance.as_deref().is_some_and(is_external);
    confirm_and_request(client, delete)?;
    if delete.no_wait {
        return Ok(());
    }
    let began = Instant::now();
    let id = poll_until(client, WaitLimit::from_secs(delete.timeout), |progress| match client.instance(&delete.id) {
        Err(error) if is_refusal(&error, Code::ResourceNotFound) => {
            Ok(Poll::Done(instance.as_ref().map_or(&delete.id, |one| &one.instance_id)))
        }
        Err(error) => Err(error),
        Ok(current) => {
            if current.status != "deleting" {
                fail_if_withdrawn(client, &delete.id)?;
            }
            progress.show("deleting");
            Ok(Poll::Pending(format!(
                "{} is still being deleted after {} s. Follow the deletion with `cetcd tasks`",
                delete.id, delete.timeout
            )))
        }
    })?;

    if is_detached {
        inform!(
            ui,
            "Detached {}. The cluster was not changed, and cetcd no longer monitors it or backs it up.",
            delete.id
        );
    } else {
        inform!(ui, "Deleted {} in {:.1} s", delete.id, began.elapsed().as_secs_f64());
    }
    report_backups_left(client, &delete.id);
    // The caller may not be allowed to list deleted instances.
    if let Ok(deleted) = client.list(&DescribeEtcdDeletedInstancesRequest::default()) {
        report_kept_data(ui, deleted.iter().find(|one| one.instance_id == *id).map(|one| &**one));
    }
    Ok(())
}

/// Fails if the service has withdrawn the deletion, because it could not save the writes after the final snapshot.
fn fail_if_withdrawn(client: &Client, id: &str) -> Result<()> {
    let tasks = change::tasks(client, id)?;
    let deletion = tasks.iter().find(|task| task.task_type == "delete_instance");
    let Some(failed) = deletion.filter(|task| task.life_state == "failed") else { return Ok(()) };
    anyhow::bail!("{}", change::describe_task_error(client, failed)?)
}

/// Prints the commands that import the quarantined data of a deleted instance.
pub(super) fn print_quarantine_steps(ui: &Ui, kept: &EtcdDeletedInstance) {
    let steps: Vec<_> = kept.quarantine_steps.iter().flatten().map(|step| one_line(&ui.command(step))).collect();
    if !steps.is_empty() {
        inform!(
            ui,
            "To copy the quarantined data of {} into a new instance:\n  {}",
            kept.instance_id,
            steps.join("\n  ")
        );
    }
}

/// Says what is left of the instance, and ends with the restore of its newest data.
fn report_kept_data(ui: &Ui, kept: Option<&EtcdDeletedInstance>) {
    let Some(kept) = kept else { return inform!(ui, "It has no backup to restore.") };
    let until = ui.format_time(kept.kept_until.as_deref().unwrap_or_default());
    if let Some(place) = &kept.quarantined_in {
        let why = one_line(&kept.quarantine_msg);
        confirm::print_wrapped(ui, &format!("warning: the backups may lack writes: {why}."));
        inform!(ui, "A member's data is quarantined until {until}, in:\n  {}", one_line(place));
        print_quarantine_steps(ui, kept);
    } else if kept.kept_until.is_some() {
        inform!(ui, "Its final snapshot is kept until {until}.");
    }

    let Some(step) = kept.restore.as_ref().map(steps::read_restore) else {
        return inform!(ui, "It has no backup to restore.");
    };
    if step.accepts_loss() {
        confirm::print_wrapped(ui, step.loss_warning().en.trim_start());
    }
    let time = ui.format_time(kept.last_backup_at.as_deref().unwrap_or_default());
    let restore = step.add_arguments(command!("restore", kept.instance_id));
    inform!(ui, "To restore its newest backup, of {time}:\n  {}", ui.command(restore));
}

fn confirm_and_request(client: &Client, delete: &Delete) -> Result<()> {
    let ui = client.ui();
    let is_interactive = confirm::is_interactive(client);
    let mut request = DeleteEtcdInstanceRequest {
        instance_id: delete.id.clone(),
        discard_data: delete.discard_data.then_some(true),
        override_protection: delete.unprotect.then_some(true),
        skip_backup: delete.no_final_snapshot.then_some(true),
        final_snapshot_name: delete
            .final_snapshot
            .then(|| jiff::Timestamp::now().strftime("final-%Y%m%d-%H%M%S").to_string()),
    };
    client.confirm_request(&request)?;
    if let Err(error) = request_deletion(client, &request, delete.timeout) {
        if let Some(Error::DryRun { warnings: kept }) = error.downcast_ref() {
            confirm::print_wrapped(ui, &kept.join("\n"));
        }
        request.final_snapshot_name = None;
        if !delete.final_snapshot || !matches!(error.downcast_ref(), Some(Error::Refused { .. })) {
            return Err(error);
        }
        let is_asked = is_interactive && client.check_with_dry_run(&request).is_ok();
        if is_asked && confirm_without_snapshot(ui, &error) {
            return request_deletion(client, &request, delete.timeout);
        }
        return Err(if is_asked { anyhow::anyhow!("{} was not deleted", delete.id) } else { error });
    }
    if let Some(name) = request.final_snapshot_name.filter(|_| !client.is_dry_run()) {
        inform!(ui, "Saved the final snapshot {name}.");
    }
    Ok(())
}

fn confirm_without_snapshot(ui: &Ui, error: &anyhow::Error) -> bool {
    let Some(Error::Refused { code, message, .. }) = error.downcast_ref() else { return false };
    confirm::print_wrapped(
        ui,
        if code == "ResourceUnavailable" { "The final snapshot did not finish within --timeout." } else { message },
    );
    confirm::ask_yes_no(ui, "Delete anyway, and quarantine a member's data if it fails again? [y/N]")
}

/// Repeats the request while the service takes or verifies the requested snapshot. The timeout restarts while bytes arrive.
fn request_deletion(client: &Client, request: &DeleteEtcdInstanceRequest, timeout: u64) -> Result<()> {
    const SNAPSHOT_PROGRESS_LABEL: &str = "Taking and verifying the final snapshot";
    let id = &request.instance_id;
    let mut unfinished = None;
    let mut bytes = 0;

    let waited = poll_until(client, WaitLimit::from_secs(timeout), |progress| {
        // While the snapshot is being taken, only reads are sent, so the wait survives a restart of the service.
        match (&request.final_snapshot_name, &unfinished) {
            (Some(name), Some(_)) => match crate::backups::get_by_name(client, id, name) {
                Err(error) if is_unreachable(&error) => return Err(error),
                Ok(backup) if backup.failed_msg.is_empty() && ["pending", "running"].contains(&&*backup.state) => {
                    let earlier = bytes;
                    bytes = backup.transferred_bytes.unwrap_or(0).max(earlier);
                    progress.show_transfer(SNAPSHOT_PROGRESS_LABEL, bytes, backup.expected_bytes);
                    return Ok(if bytes > earlier { Poll::Advancing } else { Poll::Pending(String::new()) });
                }
                _ => progress.show(SNAPSHOT_PROGRESS_LABEL),
            },
            (Some(_), None) if !client.is_dry_run() => progress.show(SNAPSHOT_PROGRESS_LABEL),
            _ => {}
        }

        match client.call(request) {
            Ok(_) => Ok(Poll::Done(())),
            Err(error) if is_refusal(&error, Code::ResourceUnavailable) => {
                unfinished = Some(error);
                Ok(Poll::Pending(String::new()))
            }
            Err(error) => Err(error),
        }
    });
    // After a timeout, the service's last refusal explains the state.
    waited.map_err(|error| unfinished.filter(|_| error.is::<TimedOut>()).unwrap_or(error))
}

/// Lists the snapshots that should have been deleted with the instance and were not.
fn report_backups_left(client: &Client, id: &str) {
    let request = DescribeEtcdBackupsRequest {
        instance_id: id.into(),
        filters: single_filter("state", &["deleting"]),
        ..Default::default()
    };
    // The request is refused if no snapshot is left, or if the caller may not list them.
    let left = client.list(&request).unwrap_or_default();
    for backup in &left {
        let (name, cause) = (&backup.name, &backup.storage_msg);
        inform!(
            client.ui(),
            "warning: snapshot {name} of {id} is still in the storage, and its deletion will be retried: {cause}"
        );
    }
}
