//! `cetcd status`: how all instances are, the worst first; or all that matters of one. `cetcd wait`: until one is as it should be.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use anyhow::{Result, bail};
use clap::ValueEnum;
use serde_json::{Value, json};

use super::{
    change::{tasks, trouble},
    client::Client,
    members::print_members,
    names::instances,
    output::{Format, inform, print, print_data, say, text},
    titles,
};

/// Shows how instances are.
#[derive(Debug, clap::Args)]
pub struct Status {
    /// Name or ID of the instance [default: all instances, worst first]
    id: Option<String>,
}

/// Waits for an instance.
#[derive(Debug, clap::Args)]
pub struct Wait {
    /// Name or ID of the instance
    id: String,
    /// State to wait for
    #[arg(long = "for", value_enum, default_value_t = State::Healthy)]
    state: State,
    /// Seconds to wait before timing out
    #[arg(long, default_value_t = 600)]
    timeout: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum State {
    /// The instance has the status `running`
    Running,
    /// The instance has no health problems
    Healthy,
    /// No change is in progress
    Idle,
    /// The last change has succeeded. The command fails if that change failed
    Task,
}

/// Between two looks: under the service's limit of 20 requests a second.
const POLL_EVERY: Duration = Duration::from_millis(250);

/// The most urgent first; what is well comes last.
const SEVERITIES: [&str; 4] = ["critical", "warning", "info", ""];

/// Of so many instances the cause and the next command stand below the table.
const MOST_EXPLAINED: usize = 10;

/// Prints how they are.
pub fn run(client: &Client, status: &Status, format: Format) -> Result<()> {
    match &status.id {
        Some(id) => one(client, id, format),
        None => fleet(client, format),
    }
}

fn fleet(client: &Client, format: Format) -> Result<()> {
    let mut all = instances(client, &json!({}))?;
    let summary = client.call("DescribeEtcdHealthSummary", &json!({}))?;
    let known = summary["Instances"].as_array().cloned().unwrap_or_default();
    let known: HashMap<String, Value> = known.into_iter().map(|one| (text(&one["InstanceId"]), one)).collect();
    for instance in &mut all {
        instance["Health"] = known.get(&text(&instance["InstanceId"])).cloned().unwrap_or_default();
    }
    // One that was not observed yet may be in any state: it stands before those that are well.
    let rank = |one: &Value| match one["Health"]["Severity"].as_str() {
        Some(severity) => SEVERITIES.iter().position(|known| *known == severity).unwrap_or(0) * 2,
        None => 5,
    };
    all.sort_by_cached_key(|one| (rank(one), text(&one["Name"])));
    let row = |one: &Value| {
        let health = &one["Health"];
        let trouble = match (health["Healthy"].as_bool(), text(&health["Trouble"])) {
            (_, trouble) if !trouble.is_empty() => trouble,
            (Some(true), _) => "healthy".to_owned(),
            _ => "not observed yet".to_owned(),
        };
        vec![text(&one["Name"]), text(&one["InstanceId"]), text(&one["Status"]), text(&health["Severity"]), trouble]
    };
    let rows = all.iter().map(row).collect();
    let unwell = all.iter().filter(|one| one["Health"]["Healthy"] != true).count();
    print(format, &Value::Array(all.clone()), &["name", "id", "status", "urgency", "health"], rows)?;
    if format == Format::Table {
        for one in all.iter().filter(|one| !text(&one["Health"]["Trouble"]).is_empty()).take(MOST_EXPLAINED) {
            let [reason, command] = ["Reason", "NextCommand"].map(|field| text(&one["Health"][field]));
            say!("\n{}: {reason}\n  $ {command}", text(&one["Name"]))?;
        }
        inform!("{} of {} instances are healthy. Run `cetcd status NAME` for details.", all.len() - unwell, all.len());
    }
    Ok(())
}

fn one(client: &Client, id: &str, format: Format) -> Result<()> {
    let about = json!({ "InstanceId": id });
    let instance = client.instance(id)?;
    let health = client.call("DescribeEtcdHealth", &about)?;
    let members = client.call("DescribeEtcdMembers", &about)?;
    let backups = client.call("DescribeEtcdBackups", &about)?;
    if format != Format::Table {
        let all = json!({
            "Instance": instance,
            "Health": health,
            "Members": members["Members"],
            "Backups": backups["Backups"],
        });
        return print_data(format, &all);
    }
    let [name, id, state, version] = ["Name", "InstanceId", "Status", "Version"].map(|field| text(&instance[field]));
    say!("{name} ({id}) is {state}, {version}\n")?;
    print_members(&members["Members"], format)?;
    say!("\n{}", last_backup(&backups))?;
    let failed = last_change(client, &id)?.filter(|task| task["LifeState"] == "failed");
    if let Some(task) = &failed {
        let (kind, at) = (titles::of_task(task), text(&task["UpdatedAt"]));
        say!("\nThe last change ({kind}) failed at {at}\n  {}\n  Next: cetcd events {id}", trouble(client, task)?)?;
    }
    if print_health(&health, &members["Members"])? && failed.is_none() { say!("\nNo problems found.") } else { Ok(()) }
}

/// The newest task that changes the instance.
fn last_change(client: &Client, id: &str) -> Result<Option<Value>> {
    Ok(tasks(client, id)?.into_iter().find(|task| task["TaskType"] != "create_snapshot"))
}

/// Prints what is being done, what is wrong and what to do about it. Answers whether nothing is wrong.
pub fn print_health(health: &Value, members: &Value) -> Result<bool> {
    if let activity @ Value::Object(_) = &health["Activity"] {
        let [purpose, reason, since] = ["Purpose", "Reason", "Since"].map(|field| text(&activity[field]));
        let state = if activity["Waiting"] == true { "Waiting" } else { "In progress" };
        say!("\n{state} since {since}: {purpose}\n  Reason: {reason}")?;
    }
    let broken: Vec<&Value> =
        health["Conditions"].as_array().into_iter().flatten().filter(|condition| condition["Holds"] == false).collect();
    for condition in &broken {
        let [since, reason, advice] = ["Since", "Reason", "Advice"].map(|field| text(&condition[field]));
        say!("\n{} (since {since})\n  Cause: {reason}\n  Next: {advice}", titles::of_problem(condition, members))?;
    }
    Ok(broken.is_empty() && health["Healthy"] == true)
}

fn last_backup(backups: &Value) -> String {
    let done = backups["Backups"].as_array().into_iter().flatten().filter(|backup| backup["State"] == "done");
    let Some(last) = done.max_by_key(|backup| text(&backup["RequestedAt"])) else {
        return "No usable backup yet.".to_owned();
    };
    let verification = match last["ProofState"].as_str() {
        Some("passed") => "it passed its restore test",
        Some("failed") => "it FAILED its restore test",
        _ => "its restore test has not run yet",
    };
    format!("Last backup: {}, taken at {}; {verification}.", text(&last["Name"]), text(&last["RequestedAt"]))
}

/// Waits, and says at the end what kept it where that was in vain.
pub fn wait(client: &Client, wait: &Wait) -> Result<()> {
    let began = Instant::now();
    loop {
        let missing = missing(client, wait)?;
        let Some(missing) = missing else { return Ok(()) };
        if began.elapsed() > Duration::from_secs(wait.timeout) {
            bail!(
                "{} did not reach the requested state within {} s: {missing}. See `cetcd status {}` for details",
                wait.id,
                wait.timeout,
                wait.id
            );
        }
        std::thread::park_timeout(POLL_EVERY);
    }
}

/// What is not as it is waited for; `None` where all is.
fn missing(client: &Client, wait: &Wait) -> Result<Option<String>> {
    match wait.state {
        State::Running => {
            let status = text(&client.instance(&wait.id)?["Status"]);
            Ok((status != "running").then(|| format!("its status is {status}")))
        }
        State::Healthy => {
            let health = client.call("DescribeEtcdHealth", &json!({ "InstanceId": wait.id }))?;
            let conditions = health["Conditions"].as_array().cloned().unwrap_or_default();
            let broken = conditions.iter().find(|condition| condition["Holds"] == false);
            let reason =
                || broken.map_or_else(|| "its health has not been checked yet".to_owned(), |one| text(&one["Reason"]));
            Ok((health["Healthy"] != true).then(reason))
        }
        State::Task => match last_change(client, &text(&client.instance(&wait.id)?["InstanceId"]))? {
            Some(task) if task["LifeState"] == "failed" => {
                bail!("task \"{}\" failed. {}", titles::of_task(&task), trouble(client, &task)?)
            }
            task => Ok(task.filter(|task| task["LifeState"] == "process").map(|task| in_progress(&task))),
        },
        State::Idle => {
            let tasks = tasks(client, &text(&client.instance(&wait.id)?["InstanceId"]))?;
            let task = tasks.iter().find(|task| task["LifeState"] == "process");
            Ok(task.map(in_progress))
        }
    }
}

fn in_progress(task: &Value) -> String {
    format!("task \"{}\" is in progress", titles::of_task(task))
}
