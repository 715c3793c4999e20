//! `cetcd tasks`.

use anyhow::Result;
use serde_json::{Value, json};

use super::{
    client::Client,
    output::{Format, inform, items, print, text},
    titles,
};

/// Lists tasks, the newest first.
#[derive(Debug, clap::Args)]
pub struct Tasks {
    /// Show only the tasks of this instance
    instance: Option<String>,
    /// Show only the task with this ID
    #[arg(long, value_name = "ID")]
    task: Option<String>,
}

/// Cancels a change.
#[derive(Debug, clap::Args)]
pub struct Cancel {
    /// ID of the task, as shown by `cetcd tasks`
    task: String,
}

/// Cancels the task, and says which shows the way back.
pub fn cancel(client: &Client, cancel: &Cancel) -> Result<()> {
    let answer = client.call("CancelEtcdTask", &json!({ "TaskID": cancel.task }))?;
    let back = text(&answer["TaskID"]);
    inform!("Cancelled {}. Task {back} is rolling the instance back to its previous state.", cancel.task);
    Ok(())
}

/// Prints the tasks.
pub fn run(client: &Client, tasks: &Tasks, format: Format) -> Result<()> {
    let mut parameters = json!({});
    if let Some(task) = &tasks.task {
        parameters["TaskID"] = json!(task);
    }
    if let Some(instance) = &tasks.instance {
        parameters["Filters"] = json!([{ "Name": "resourceId", "Values": [instance] }]);
    }
    let answer = client.call("DescribeEtcdTasks", &parameters)?;
    let row = |task: &Value| {
        let [id, instance, created, updated] =
            ["TaskID", "ResourceID", "CreatedAt", "UpdatedAt"].map(|field| text(&task[field]));
        vec![id, titles::of_task(task), instance, titles::of_state(task), created, updated]
    };
    let rows = items(&answer["Tasks"]).iter().map(row).collect();
    print(format, &answer["Tasks"], &["task", "type", "instance", "state", "created", "updated"], rows)
}
