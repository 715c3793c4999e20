//! `cetcd status`: the health of all instances, worst first, or the details of one.

mod facts;
mod screen;

use std::collections::HashMap;

use anyhow::Result;
use cetcd_api::{
    actions::{
        DescribeEtcdBackupsRequest, DescribeEtcdBackupsResponse, DescribeEtcdHealthRequest, DescribeEtcdHealthResponse,
        DescribeEtcdHealthSummaryRequest, DescribeEtcdMembersRequest, DescribeEtcdMembersResponse,
        DescribeEtcdRecoveryResponse,
    },
    structures::{Etcd, EtcdActivity, EtcdCondition, EtcdHealthSummary, EtcdTaskInfo},
};
use cetcd_client::Reply;
use cetcd_core::InstanceId;
use cetcd_text::command;
use serde_json::{Value, json};

use super::auth;
use crate::{
    Global,
    change::{describe_task_error, tasks},
    client::{Client, unless_refused},
    declaration::{Common, Examples, InstanceName},
    external::with_attached_label,
    names::instances,
    output::{Format, Ui, inform, say, wrap_for_terminal},
    recovery,
    steps::cause_and_advice,
    titles,
};

/// Show the health of all instances, or of one in detail
#[derive(Debug, clap::Args)]
#[command(add = Common(8))]
#[command(add = Examples(&[
    ("All instances, worst first", "status"),
    ("The health, endpoint, size and backups of one", "status shop"),
]))]
pub struct Status {
    /// Name or ID of the instance [default: all instances, worst first]
    #[arg(add = InstanceName)]
    id: Option<String>,
}

/// Ordered by urgency. The empty severity is that of a healthy instance.
const SEVERITIES: [&str; 4] = ["critical", "warning", "info", ""];

/// The maximum number of instances whose cause and next command are printed below the table.
const MAX_EXPLAINED_INSTANCES: usize = 10;

const QUORUM_CONDITION: &str = "Quorum";

pub fn run(global: &Global, status: &Status) -> Result<()> {
    let client = &Client::open(global)?;
    match &status.id {
        Some(id) => print_one_instance(client, id),
        None => print_all_instances(client),
    }
}

fn print_all_instances(client: &Client) -> Result<()> {
    let ui = client.ui();
    let instances = instances(client)?;
    let summaries = client.call(&DescribeEtcdHealthSummaryRequest::default())?.items(|f| f.instances);
    let known: HashMap<&str, _> = summaries.iter().map(|one| (one.instance_id.as_str(), one)).collect();
    let mut all: Vec<_> = instances.iter().map(|one| (one, known.get(one.instance_id.as_str()).copied())).collect();
    // An instance that has not been observed yet may be in any state, so it is listed before the healthy ones.
    let rank = |health: Option<&Reply<EtcdHealthSummary>>| match health.map(|health| health.severity.as_str()) {
        Some(severity) => SEVERITIES.iter().position(|known| *known == severity).unwrap_or(0) * 2,
        None => 5,
    };
    all.sort_by_cached_key(|(one, health)| (rank(*health), one.name.clone()));
    let (mut data, mut rows) = (Vec::new(), Vec::new());
    for (one, health) in &all {
        let trouble = match health {
            Some(health) if !health.trouble.is_empty() => health.trouble.as_str(),
            Some(health) if health.healthy => "healthy",
            _ => health.and_then(|health| health.hibernation.as_deref()).unwrap_or("not observed yet"),
        };
        let severity = health.map_or("", |health| health.severity.as_str());
        let status = status_cell(ui, one, health.and_then(|health| health.state.as_deref()));
        rows.push(
            [one.name.as_str(), &one.instance_id, status, severity, &with_attached_label(one, trouble)]
                .map(str::to_owned)
                .to_vec(),
        );
        let mut with_health = one.json().clone();
        with_health["Health"] = json!(health);
        data.push(with_health);
    }
    let unwell = all.iter().filter(|(_, health)| health.is_none_or(|health| !health.healthy)).count();
    ui.print(&Value::Array(data), &["name", "id", "status", "urgency", "health"], rows)?;
    if ui.format == Format::Table {
        let observed = all.iter().filter_map(|(one, health)| Some((one, (*health)?)));
        for (one, health) in observed.filter(|(_, health)| !health.trouble.is_empty()).take(MAX_EXPLAINED_INSTANCES) {
            let is_unique = instances.iter().filter(|other| other.name == one.name).count() == 1;
            if is_unique && ui.is_terminal() && InstanceId::parse(&one.name).is_none() {
                ui.use_name(&one.instance_id, &one.name);
            }
            let reason = ui.with_commands(&ui.localize_times(&health.reason, health.reason_spans.as_deref()));
            say!(ui, "\n{}: {reason}\n  $ {}", one.name, ui.command(&health.next_command))?;
        }
        let hibernated = match all.iter().filter(|(one, _)| one.status == "hibernated").count() {
            0 => String::new(),
            count => format!(" ({count} hibernated)"),
        };
        inform!(
            ui,
            "{} of {} instances are healthy{hibernated}. Run `cetcd status NAME` for details.",
            all.len() - unwell,
            all.len()
        );
    }
    Ok(())
}

/// The status of one instance for programs, with the responses as the server sent them.
#[derive(serde::Serialize)]
#[serde(rename_all = "PascalCase")]
struct Details<'a> {
    instance: &'a Value,
    health: &'a Value,
    members: &'a Value,
    backups: &'a Value,
    recovery: Option<&'a Value>,
    auth_enabled: Option<bool>,
}

/// The responses that the status of one instance is made of.
struct StatusResponses {
    instance: Reply<Etcd>,
    health: Reply<DescribeEtcdHealthResponse>,
    members: Reply<DescribeEtcdMembersResponse>,
    backups: Reply<DescribeEtcdBackupsResponse>,
    recovery: Option<Reply<DescribeEtcdRecoveryResponse>>,
    /// Whether the cluster has quorum.
    serves: bool,
    auth_enabled: Option<bool>,
}

impl StatusResponses {
    /// The restorable data. An election or a restart loses no data, so the omission about later writes is then left
    /// out.
    fn relevant_recovery(&self) -> Option<DescribeEtcdRecoveryResponse> {
        let is_data_safe = problems(&self.health).iter().any(|one| one.kind == QUORUM_CONDITION && one.title.is_some());
        let mut recovery = self.recovery.as_deref()?.clone();
        recovery.omissions.retain(|omission| !(is_data_safe && omission.kind == "later_writes"));
        Some(recovery)
    }
}

fn has_quorum(health: &DescribeEtcdHealthResponse) -> bool {
    health.conditions.iter().flatten().any(|one| one.kind == QUORUM_CONDITION && one.holds)
}

fn print_one_instance(client: &Client, id: &str) -> Result<()> {
    let ui = client.ui();
    let read_health = || client.call(&DescribeEtcdHealthRequest { instance_id: id.into() });
    client.instance(id)?;
    // Without a quorum, this request would only time out.
    let auth_enabled = has_quorum(&*read_health()?).then(|| auth::status::is_enabled(client, id)).flatten();
    let members = client.call(&DescribeEtcdMembersRequest { instance_id: id.into() })?;
    let backups = client.call(&DescribeEtcdBackupsRequest { instance_id: id.into(), ..Default::default() })?;
    let recovery = unless_refused(recovery::fetch_report(client, id, false))?;

    // Read these last: the cluster may have stalled during the requests above, and the status must then report that.
    let instance = client.instance(id)?;
    let health = read_health()?;
    let serves = has_quorum(&health);
    if ui.format != Format::Table {
        let (members, backups) = (members.json_of(|f| f.members), backups.json_of(|f| f.backups));
        let (instance, health, recovery) = (instance.json(), health.json(), recovery.as_ref().map(Reply::json));
        let all = Details { instance, health, members, backups, recovery, auth_enabled };
        return ui.print_data(&serde_json::to_value(all)?);
    }
    let found = StatusResponses { instance, health, members, backups, recovery, serves, auth_enabled };
    screen::print(client, &found)
}

/// The status of an instance in a table. Scripts get the API's word.
pub fn status_cell<'a>(ui: &Ui, instance: &'a Etcd, state: Option<&str>) -> &'a str {
    if ui.is_terminal() { titles::status_label(&instance.status, state) } else { &instance.status }
}

/// The notice about the etcd version, if it asks for an action. `doctor` and `versions` name the other known bugs.
pub fn version_notice(health: &DescribeEtcdHealthResponse) -> Option<&str> {
    health.version_notice.as_deref().filter(|_| health.version_needs_action != Some(false))
}

/// Describes the last change if it failed, unless it is an upgrade that has healed since.
fn describe_failed_change(client: &Client, id: &str, health: &DescribeEtcdHealthResponse) -> Result<Option<String>> {
    let Some(task) = last_change(client, id)?.filter(|task| task.life_state == "failed") else { return Ok(None) };
    let is_upgraded = health.conditions.iter().flatten().any(|one| one.kind == "UpgradeSucceeded" && one.holds);
    if is_upgraded && task.task_type == "upgrade_instance" {
        return Ok(None);
    }

    let (kind, why) = (titles::task_type_title(&task), describe_task_error(client, &task)?);
    let at = client.ui().format_time(&task.updated_at);
    Ok(Some(format!(
        "The last change ({kind}) failed at {at}\n  {why}\n  Next: {}",
        client.ui().command(command!("events", id))
    )))
}

/// The newest task that changes the instance.
pub(super) fn last_change(client: &Client, id: &str) -> Result<Option<Reply<EtcdTaskInfo>>> {
    Ok(tasks(client, id)?.into_iter().find(|task| task.task_type != "create_snapshot"))
}

/// Prints the current activity, the problems and the advice for them.
pub fn print_health(ui: &Ui, id: &str, health: &DescribeEtcdHealthResponse, statuses: &[&str]) -> Result<()> {
    if print_outage(ui, health)? {
        return print_other_problems(ui, health);
    }
    if let Some(hibernated) = super::hibernate::describe(ui, id, health) {
        say!(ui, "\n{}", hibernated)?;
    }
    for host in health.shared_hosts.iter().flatten() {
        print_paragraph(ui, &host.summary)?;
    }
    print_activity(ui, health)?;
    problems(health).iter().try_for_each(|problem| print_problem(ui, problem, statuses))
}

fn print_activity(ui: &Ui, health: &DescribeEtcdHealthResponse) -> Result<()> {
    let Some(EtcdActivity { purpose, reason, reason_spans, since, waiting, .. }) = &health.activity else {
        return Ok(());
    };
    let state = if *waiting { "Waiting" } else { "In progress" };
    let reason = ui.localize_times(reason, reason_spans.as_deref());
    print_paragraph(ui, &format!("{state} since {}: {purpose}\n  Reason: {reason}", ui.format_time(since)))
}

/// The failing conditions that have a cause of their own, the main one first.
pub(super) fn problems(health: &DescribeEtcdHealthResponse) -> Vec<&EtcdCondition> {
    let mut all: Vec<_> =
        health.conditions.iter().flatten().filter(|one| !one.holds && one.caused_by.is_none()).collect();
    // A notice about the version is shown apart from the problems.
    all.retain(|one| one.kind != "VersionSupported" || health.version_notice.is_none());
    let main = health.main_condition.as_deref().unwrap_or(QUORUM_CONDITION);
    all.sort_by_key(|one| one.kind != main);
    all
}

/// If quorum is lost, prints the cause and one next step, and returns true.
fn print_outage(ui: &Ui, health: &DescribeEtcdHealthResponse) -> Result<bool> {
    let all = problems(health);
    let Some(main) = all.first().filter(|_| all.iter().any(|one| one.kind == QUORUM_CONDITION)) else {
        return Ok(false);
    };
    print_problem(ui, main, &[])?;
    Ok(true)
}

fn print_problem(ui: &Ui, condition: &EtcdCondition, statuses: &[&str]) -> Result<()> {
    let title = titles::problem_title(condition, statuses);
    let since = ui.format_time(&condition.since);
    print_paragraph(ui, &format!("{title} (since {since})\n{}", cause_and_advice(ui, condition)))
}

/// Lists the other problems during an outage. Their advice is omitted, because it would distract from the outage's next
/// step.
fn print_other_problems(ui: &Ui, health: &DescribeEtcdHealthResponse) -> Result<()> {
    // These two notices have no bearing on an outage.
    let mut others = problems(health)
        .into_iter()
        .skip(1)
        .filter(|one| !["VersionSupported", "ResourcesLimited"].contains(&one.kind.as_str()));
    others.try_for_each(|one| {
        let reason = ui.localize_times(&one.reason, one.reason_spans.as_deref());
        print_paragraph(ui, &format!("Also: {}\n  {reason}", titles::problem_title(one, &[])))
    })
}

fn print_paragraph(ui: &Ui, text: &str) -> Result<()> {
    say!(ui, "\n{}", wrap_for_terminal(&ui.with_commands(text), &console::Term::stdout()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_field_decides_whether_a_version_notice_is_shown() {
        let is_shown = |notice: &str, version_needs_action| {
            let version_notice = Some(notice.to_owned());
            let health = DescribeEtcdHealthResponse { version_notice, version_needs_action, ..Default::default() };
            super::version_notice(&health).is_some()
        };
        let rare = "etcd v3.6.18 has a rare bug that is fixed in v3.7.0. No action is needed.";

        assert!(is_shown(rare, Some(true)) && !is_shown("Any other words.", Some(false)));
    }
}
