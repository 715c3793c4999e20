//! `cetcd wait`: waits until an instance reaches a state.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use cetcd_api::{
    actions::DescribeEtcdHealthRequest,
    structures::{EtcdCondition, EtcdTaskInfo},
};
use cetcd_text::command;
use clap::ValueEnum;

use super::{
    serving::ServingProbe,
    status::{last_change, problems},
};
use crate::{
    Global,
    change::{describe_task_error, tasks},
    client::Client,
    declaration::{Examples, InstanceName, Rare},
    output::{inform, wrap_for_terminal},
    steps::cause_and_advice,
    titles,
    waiting::{Poll, WaitLimit, poll_until},
};

/// How long a problem lasts before a wait prints its cause. Shorter ones are a normal part of a change.
const EXPLANATION_DELAY: Duration = Duration::from_secs(3);

/// Wait until an instance reaches a given state
#[derive(Debug, clap::Args)]
#[command(add = Examples(&[("Wait until the instance is healthy", "wait shop --timeout 2m")]))]
pub struct Wait {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// State to wait for
    #[arg(long = "for", value_enum, default_value_t = State::Healthy)]
    state: State,
    /// How long to wait, such as 90s or 1h
    #[arg(long, default_value = "10m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    timeout: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum State {
    /// The instance has the status `running`
    Running,
    /// The instance has no health problems
    Healthy,
    /// The instance has the status `hibernated`
    Hibernated,
    /// No change is in progress
    Idle,
    /// The last change has succeeded. The command fails if that change failed
    Task,
    /// A read through the instance's endpoint succeeds. Also waits for the server to start
    Serving,
}

/// Waits, and reports what it is waiting for.
pub fn wait(global: &Global, wait: &Wait) -> Result<()> {
    let ui = &global.ui;
    let client = Client::open(global)?;
    let mut probe = ServingProbe::default();
    let goal = match wait.state {
        State::Running => "run",
        State::Serving => "serve",
        State::Healthy => "be healthy",
        State::Hibernated => "hibernate",
        State::Idle | State::Task => "finish its task",
    };
    let (mut last, mut unexplained_since) = (String::new(), None::<Instant>);
    poll_until(&client, WaitLimit::from_secs(wait.timeout), |progress| {
        // A server that is starting may announce another address.
        let reopened = (wait.state == State::Serving).then(|| Client::open(global)).transpose()?;
        let found = find_wait_reason(reopened.as_ref().unwrap_or(&client), wait, &mut probe)?;
        let Some(WaitReason { summary, condition }) = found else { return Ok(Poll::Done(())) };

        progress.show(&format!("Waiting for {} to {goal}: {summary}", wait.id));
        if summary != last {
            (last, unexplained_since) = (summary.clone(), Some(Instant::now()));
        }
        if let Some(condition) = &condition
            && unexplained_since.take_if(|since| since.elapsed() > EXPLANATION_DELAY).is_some()
        {
            inform!(
                ui,
                "{}",
                wrap_for_terminal(&ui.with_commands(&cause_and_advice(ui, condition)), &console::Term::stderr())
            );
        }
        let missing = condition.map_or(summary, |condition| condition.reason);
        Ok(Poll::Pending(format!(
            "{} did not reach the requested state within {} s: {missing}. See `{}` for details",
            wait.id,
            wait.timeout,
            command!("status", wait.id)
        )))
    })
}

/// The reason why a wait continues.
struct WaitReason {
    summary: String,
    condition: Option<EtcdCondition>,
}

impl From<String> for WaitReason {
    fn from(summary: String) -> Self {
        Self { summary, condition: None }
    }
}

fn find_wait_reason(client: &Client, wait: &Wait, probe: &mut ServingProbe) -> Result<Option<WaitReason>> {
    match wait.state {
        State::Serving => Ok(probe.not_serving_reason(client, &wait.id)?.map(WaitReason::from)),
        State::Running | State::Hibernated => {
            let wanted = if wait.state == State::Running { "running" } else { "hibernated" };
            let status = client.instance(&wait.id)?.status.clone();
            let shown = if status == "abnormal" { "not healthy" } else { &status };
            Ok((status != wanted).then(|| format!("it is {shown}").into()))
        }
        State::Healthy => {
            let health = client.call(&DescribeEtcdHealthRequest { instance_id: wait.id.clone() })?;
            let broken = problems(&health).first().copied();
            let summary = match (broken, &health.hibernation) {
                (Some(condition), _) => titles::problem_title(condition, &[]),
                (None, Some(state)) => format!("it is {state}"),
                (None, None) => "its health has not been checked yet".to_owned(),
            };
            Ok((!health.healthy).then(|| WaitReason { summary, condition: broken.cloned() }))
        }
        State::Task => match last_change(client, &client.instance(&wait.id)?.instance_id)? {
            Some(task) if task.life_state == "failed" => {
                bail!("task \"{}\" failed. {}", titles::task_type_title(&task), describe_task_error(client, &task)?)
            }
            task => Ok(task.filter(|task| task.life_state == "process").map(|task| task_in_progress_reason(&task))),
        },
        State::Idle => {
            let tasks = tasks(client, &client.instance(&wait.id)?.instance_id)?;
            let task = tasks.iter().find(|task| task.life_state == "process");
            Ok(task.map(|task| task_in_progress_reason(task)))
        }
    }
}

fn task_in_progress_reason(task: &EtcdTaskInfo) -> WaitReason {
    format!("task \"{}\" is in progress", titles::task_type_title(task)).into()
}
