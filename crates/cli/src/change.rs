//! Requests a change of an instance, and waits for its tasks.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use cetcd_api::{
    Action, RequestOf,
    actions::{DescribeEtcdTaskStepsRequest, DescribeEtcdTaskStepsResponse, DescribeEtcdTasksRequest},
    structures::{Etcd, EtcdRestoreTransfer, EtcdTaskInfo},
};
use cetcd_client::Reply;
use cetcd_text::command;
use serde_json::json;

use super::{
    client::{Client, single_filter},
    declaration::Rare,
    output::inform,
    progress, titles,
    waiting::{Poll, WaitLimit, poll_until},
};

/// Whether and how long the end is waited for.
#[derive(Debug, Clone, clap::Args)]
pub struct Wait {
    /// Return as soon as the request is accepted
    #[arg(long, add = Rare)]
    pub no_wait: bool,
    /// How long to wait. The change continues after a timeout
    #[arg(long, default_value = "10m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    pub timeout: u64,
}

impl Wait {
    /// Waits for the change to finish, for at most `timeout` seconds.
    pub fn at_most(timeout: u64) -> Self {
        Self { no_wait: false, timeout }
    }
}

/// Requests a change and waits for the tasks that it starts. Fails if one of them fails or the wait times out.
pub fn request_and_wait<A: Action>(client: &Client, id: &str, request: &impl RequestOf<A>, wait: &Wait) -> Result<()> {
    let before = PriorTasks::fetch(client, id)?;
    client.call(request)?;
    await_tasks(client, id, wait, &before)
}

/// Like [`request_and_wait`], but prints nothing and returns `false` if the request has changed nothing.
pub fn change_if_needed<A: Action>(
    client: &Client,
    id: &str,
    request: &impl RequestOf<A>,
    wait: &Wait,
) -> Result<bool> {
    let before = PriorTasks::fetch(client, id)?;
    client.call(request)?;
    if before.tasks_started_since(client, id)?.is_empty() {
        record_outcome(client, id, &[]);
        return Ok(false);
    }
    await_tasks(client, id, wait, &before).map(|()| true)
}

/// Like [`request_and_wait`], but also waits for a running task of `task_type`, because a repeated request starts no
/// new one.
pub fn change_or_join<A: Action>(
    client: &Client,
    id: &str,
    task_type: &str,
    request: &impl RequestOf<A>,
    wait: &Wait,
) -> Result<()> {
    let mut before = PriorTasks::fetch(client, id)?;
    client.call(request)?;
    for task in tasks(client, id)?.iter().filter(|task| task.task_type == task_type && task.life_state == "process") {
        before.0.retain(|known| *known != task.task_id);
    }
    await_tasks(client, id, wait, &before)
}

/// The IDs of the tasks that an instance had before a change was requested.
#[derive(Debug, Default)]
pub struct PriorTasks(Vec<String>);

impl PriorTasks {
    /// Records the instance's current tasks.
    pub fn fetch(client: &Client, id: &str) -> Result<Self> {
        Ok(Self(tasks(client, id)?.iter().map(|task| task.task_id.clone()).collect()))
    }

    /// The tasks that started after these were recorded. Snapshot tasks are left out, because they change nothing.
    fn tasks_started_since(&self, client: &Client, id: &str) -> Result<Vec<Reply<EtcdTaskInfo>>> {
        let mut all = tasks(client, id)?;
        all.retain(|task| !self.0.contains(&task.task_id) && task.task_type != "create_snapshot");
        Ok(all)
    }
}

/// The tasks of an instance, the newest first.
pub fn tasks(client: &Client, id: &str) -> Result<Vec<Reply<EtcdTaskInfo>>> {
    let request = DescribeEtcdTasksRequest { task_id: None, filters: single_filter("resourceId", &[id]) };
    Ok(client.call(&request)?.items(|f| f.tasks))
}

/// Describes the task's latest error, with the failed step and any suggested restore. Empty if there is neither.
pub fn describe_task_error(client: &Client, task: &EtcdTaskInfo) -> Result<String> {
    Ok(describe_error(task, &*fetch_steps(client, task)?))
}

fn fetch_steps(client: &Client, task: &EtcdTaskInfo) -> Result<Reply<DescribeEtcdTaskStepsResponse>> {
    client.call(&DescribeEtcdTaskStepsRequest { task_id: task.task_id.clone() })
}

fn describe_error(task: &EtcdTaskInfo, answer: &DescribeEtcdTaskStepsResponse) -> String {
    let failure = answer.steps.iter().flatten().rev().find_map(|step| {
        let message = step.failed_msg.as_deref().filter(|message| !message.is_empty())?;
        Some(format!("{}: {message}", titles::step_title(&step.step)))
    });
    let next = answer.restore.as_ref().map(|restore| {
        let advice = super::steps::read_restore(restore).advice(&task.resource_id).en;
        format!(". {advice}")
    });
    failure.into_iter().chain(next).collect()
}

/// Waits for every task that began after `before`, and shows the instance's state meanwhile. Fails if a task fails.
pub fn await_tasks(client: &Client, id: &str, wait: &Wait, before: &PriorTasks) -> Result<()> {
    await_transfer(client, id, wait, before, || Ok(None))
}

/// Like [`await_tasks`], and also shows the transfer that `transfer` reports at each poll.
pub fn await_transfer(
    client: &Client,
    id: &str,
    wait: &Wait,
    before: &PriorTasks,
    transfer: impl Fn() -> Result<Option<EtcdRestoreTransfer>>,
) -> Result<()> {
    if wait.no_wait {
        return Ok(());
    }

    let start = Instant::now();
    poll_until(client, WaitLimit::from_secs(wait.timeout), |progress| {
        let begun = before.tasks_started_since(client, id)?;
        let under_way = begun.iter().find(|task| task.life_state == "process");
        let steps = under_way.map(|task| fetch_steps(client, task)).transpose()?;
        let trouble = under_way.zip(steps.as_deref()).map_or_default(|(task, steps)| describe_error(task, steps));
        let transfer = if under_way.is_some() { transfer()? } else { None };
        let (bytes, expected) = transfer.map_or_default(|one| (one.transferred_bytes, one.expected_bytes));

        let state = if progress::can_update_in_place() {
            // Only the tasks decide the outcome: the instance may have been deleted since they were read.
            client.instance(id).map_or_default(|instance| instance_state_line(&instance))
        } else {
            steps.as_deref().and_then(running_step).unwrap_or_default()
        };
        progress.show_transfer(&state, bytes, expected);
        progress.report_problem(&trouble);
        if under_way.is_none() {
            return report_outcome(client, id, &begun, start.elapsed()).map(Poll::Done);
        }

        let why = if trouble.is_empty() { String::new() } else { format!(". Current step: {trouble}") };
        Ok(Poll::Pending(format!(
            "timed out after {} s waiting for the change to {id}{why}. The change continues; follow it with `{}`",
            wait.timeout,
            command!("tasks", id)
        )))
    })
}

/// The error for a request that starts no task and did not take effect in time.
pub fn not_in_effect_message(id: &str) -> String {
    format!("the request was accepted but has not taken effect yet. See `{}` for the reason", command!("status", id))
}

/// The title of the step that a task is at.
fn running_step(task: &DescribeEtcdTaskStepsResponse) -> Option<String> {
    let step = task.steps.iter().flatten().find(|step| step.life_state.as_str() == "running")?;
    Some(titles::step_title(&step.step))
}

/// The state of an instance in one line.
fn instance_state_line(instance: &Etcd) -> String {
    let members = instance.members.as_deref().unwrap_or_default();
    let running = members.iter().filter(|member| member.status == "Running").count();
    let same = members.iter().filter(|member| member.version == instance.version).count();
    let versions =
        if instance.status == "upgrading" { format!(", {same} on {}", instance.version) } else { String::new() };

    let status = titles::status_label(&instance.status, None);
    format!("{status}: {running} of {} members running{versions}", members.len())
}

/// Reports the result of the finished tasks. Fails if one of them failed.
fn report_outcome(client: &Client, id: &str, ended: &[Reply<EtcdTaskInfo>], took: Duration) -> Result<()> {
    let ui = client.ui();
    let name = ui.name_of(id);
    if let Some(failed) = ended.iter().find(|task| task.life_state == "failed") {
        let (kind, why) = (titles::task_type_title(failed), describe_task_error(client, failed)?);
        bail!(
            "{name}: task \"{kind}\" failed after {:.1} s. {why}\nSee `{}` for details",
            took.as_secs_f64(),
            command!("events", id)
        );
    }
    record_outcome(client, id, ended);
    if let Some(last) = ended.first() {
        let result = titles::task_result_phrase(last, client.instance(id).ok().as_deref());
        inform!(ui, "{name} {result} ({:.1} s)", took.as_secs_f64());
    } else {
        inform!(ui, "{name} was already in the desired state.");
    }
    Ok(())
}

fn record_outcome(client: &Client, id: &str, ended: &[Reply<EtcdTaskInfo>]) {
    let instance = client.instance_id_cache().get(id).map_or(id, String::as_str).to_owned();
    client.ui().set_outcome(json!({ "InstanceId": instance, "Tasks": ended }));
}
