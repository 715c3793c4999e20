//! `cetcd tasks` and `cetcd cancel`: list tasks, and cancel one.

use std::collections::HashMap;

use anyhow::Result;
use cetcd_api::{
    actions::{CancelEtcdTaskRequest, DescribeEtcdTasksRequest},
    structures::EtcdTaskInfo,
};
use cetcd_client::Reply;

use crate::{
    Global,
    client::{Client, single_filter},
    declaration::{InstanceName, Parameters},
    names,
    output::{Format, cells, inform},
    titles,
};

/// List ongoing and finished changes (tasks)
#[derive(Debug, clap::Args)]
pub struct Tasks {
    /// Show only the tasks of this instance
    #[arg(add = InstanceName)]
    instance: Option<String>,
    /// Show only the task with this ID
    #[arg(long, value_name = "ID", add = Parameters(&["TaskID"]))]
    task: Option<String>,
}

/// Cancel a change in progress and roll it back
#[derive(Debug, clap::Args)]
pub struct Cancel {
    /// ID of the task, as shown by `cetcd tasks`
    #[arg(add = Parameters(&["TaskID"]))]
    task: String,
}

/// Cancels the task, and names the task that rolls the instance back.
pub fn cancel(global: &Global, cancel: &Cancel) -> Result<()> {
    let client = &Client::open(global)?;
    let answer = client.call(&CancelEtcdTaskRequest { task_id: cancel.task.clone() })?;
    let back = &answer.task_id;
    inform!(global.ui, "Cancelled {}. Task {back} is rolling the instance back to its previous state.", cancel.task);
    Ok(())
}

pub fn run(global: &Global, tasks: &Tasks) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let filters = tasks.instance.as_ref().and_then(|instance| single_filter("resourceId", &[instance]));
    let answer = client.call(&DescribeEtcdTasksRequest { task_id: tasks.task.clone(), filters })?;
    let known = if ui.format == Format::Table { names::names_by_id(client) } else { HashMap::new() };
    let row = |task: &Reply<EtcdTaskInfo>| {
        let [id, instance, created, updated] = cells!(task; task_id, resource_id, created_at, updated_at);
        let name = known.get(&instance).cloned().unwrap_or_else(|| "-".to_owned());
        let instance = if ui.is_terminal() { label(&instance, &known) } else { instance };
        vec![
            id,
            titles::task_type_title(task),
            instance,
            titles::life_state_label(&task.life_state),
            created,
            updated,
            name,
        ]
    };
    let headings = ["task", "type", "instance", "state", "created", "updated", "instance name"];
    let chosen: &[&str] = match tasks.instance {
        Some(_) => &["task", "type", "state", "created"],
        None => &["instance", "type", "state", "created", "task"],
    };
    let rows = answer.items(|f| f.tasks).iter().map(row).collect();
    ui.print_wide(answer.json_of(|f| f.tasks), &headings, rows, chosen)
}

/// The instance's name, with its ID only if another instance has the same name.
fn label(id: &str, names: &HashMap<String, String>) -> String {
    let Some(name) = names.get(id) else { return id.to_owned() };
    let is_shared = names.iter().any(|(other, other_name)| other != id && other_name == name);
    if is_shared { format!("{name} ({id})") } else { name.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_is_shown_only_if_the_name_is_unknown_or_shared() {
        let names = [("a", "shop"), ("b", "shop"), ("c", "orders")].map(|(id, name)| (id.to_owned(), name.to_owned()));
        let names = HashMap::from(names);
        assert_eq!(["a", "c", "d"].map(|id| label(id, &names)), ["shop (a)", "orders", "d"]);
    }
}
