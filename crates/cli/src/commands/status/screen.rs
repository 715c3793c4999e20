//! The status of one instance: the verdict, then the faults with their next steps, then the facts.
//!
//! A pipe gets the same lines as a terminal. Programs read `-o json`.

use anyhow::Result;
use cetcd_api::{
    actions::{DescribeEtcdHealthResponse, DescribeEtcdMembersResponse},
    structures::{Etcd, EtcdMemberState},
};
use cetcd_client::Reply;
use cetcd_core::report::health::Health;

use super::{
    QUORUM_CONDITION, StatusResponses, describe_failed_change, facts, print_activity, print_other_problems,
    print_outage, print_paragraph, print_problem, problems, version_notice,
};
use crate::{
    client::Client,
    commands::{hibernate, members::print_compact_members, migrate},
    external::is_external,
    output::{
        say,
        terminal::{count_with_noun, labelled_line},
    },
};

/// The width of the labels' column.
const LABEL_WIDTH: usize = 10;

pub(super) fn print(client: &Client, found: &StatusResponses) -> Result<()> {
    let ui = client.ui();
    ui.use_terminal_layout();

    let StatusResponses { instance, health, members, .. } = found;
    let id = &instance.instance_id;
    let is_outage = problems(health).iter().any(|one| one.kind == QUORUM_CONDITION);
    let failure = if is_outage { None } else { describe_failed_change(client, id, health)? };

    let verdict = verdict(instance, health, failure.is_some());
    let placement = describe_placement(instance, health, members);
    let version = format!("etcd {}", instance.version.trim_start_matches('v'));
    say!(ui, "{}", labelled_line("", 0, &[format!("{} {verdict}", instance.name), version, placement]))?;

    if print_outage(ui, health)? {
        print_other_problems(ui, health)?;
    } else {
        let statuses: Vec<&str> = members.members.iter().flatten().map(|member| member.status.as_str()).collect();
        problems(health).iter().try_for_each(|problem| print_problem(ui, problem, &statuses))?;
        failure.iter().try_for_each(|text| print_paragraph(ui, text))?;
        hibernate::describe(ui, id, health).iter().try_for_each(|text| print_paragraph(ui, text))?;
        // A pause is among the problems already.
        if health.activity.as_ref().is_some_and(|activity| activity.reason_is_pause != Some(true)) {
            print_activity(ui, health)?;
        }
    }
    migrate::summary(client, id).iter().try_for_each(|text| print_paragraph(ui, text))?;

    let mut lines = facts::labelled_lines(client, found)?;
    lines.extend(
        version_notice(health).filter(|_| !is_outage).map(|notice| ("Version", vec![ui.with_commands(notice)])),
    );
    say!(ui, "")?;
    for (label, facts) in lines.iter().filter(|(_, facts)| !facts.is_empty()) {
        say!(ui, "{}", labelled_line(label, LABEL_WIDTH, facts))?;
    }

    // The members of a hibernated instance are all stopped, and report nothing.
    if instance.status != "hibernated" {
        say!(ui, "")?;
        print_compact_members(ui, members)?;
    }
    Ok(())
}

/// The words after the instance's name.
fn verdict(instance: &Etcd, health: &DescribeEtcdHealthResponse, has_failed_change: bool) -> String {
    let status = instance.status.as_str();
    let state = health.state.as_deref().and_then(Health::from_name).unwrap_or(Health::Unknown);
    let state = if status == "abnormal" { state.for_abnormal_status() } else { state };

    if health.stale_since.is_some() {
        return "is in an unknown state".to_owned();
    }
    if let Some(stage) = &health.hibernation {
        return format!("is {stage}");
    }
    let verdict = match (status, state) {
        ("creating", _) => "is being created",
        ("deleting", _) => "is being deleted",
        ("restoring", _) => "is being restored",
        ("isolated", _) => "is isolated",
        (_, Health::Planned) => return format!("is {status}"),
        (_, Health::Unknown) => "is in an unknown state",
        (_, Health::DataLost) => "has lost data",
        (_, Health::NotServing) => "is not serving",
        (_, Health::Degraded) => "is degraded",
        (_, Health::NeedsAttention) => "needs attention",
        (_, Health::Healthy) if has_failed_change => "is healthy, but its last change failed",
        (_, Health::Healthy) => "is healthy",
    };
    let is_changing = matches!(status, "updating" | "resizing" | "upgrading");
    if is_changing { format!("{verdict} ({status})") } else { verdict.to_owned() }
}

/// The number of members, and whether they fail together.
fn describe_placement(
    instance: &Etcd,
    health: &DescribeEtcdHealthResponse,
    members: &Reply<DescribeEtcdMembersResponse>,
) -> String {
    let all: &[EtcdMemberState] = members.members.as_deref().unwrap_or_default();
    let count = count_with_noun(all.len() as u64, "member");
    if is_external(instance) {
        return format!("{count}, attached (not self-healing)");
    }

    let shared = health.shared_hosts.iter().flatten().map(|host| (host.members.as_ref().map_or(0, Vec::len), host));
    let Some((most, host)) = shared.max_by_key(|(most, _)| *most) else { return count };
    let place = host.node.as_ref().map_or_else(|| "one host".to_owned(), |node| format!("the node {node}"));
    match (most == all.len(), host.loses_quorum) {
        (true, _) => format!("{count} on {place}"),
        (false, true) => format!("{count}, a majority on {place}"),
        (false, false) => format!("{count}, {most} on {place}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdict_follows_the_state_that_the_server_sends() {
        for (status, state, expected) in [
            ("abnormal", "degraded", "is degraded"),
            ("abnormal", "data_lost", "has lost data"),
            ("abnormal", "healthy", "needs attention"),
            ("resizing", "not_serving", "is not serving (resizing)"),
            ("resizing", "healthy", "is healthy (resizing)"),
            ("creating", "not_serving", "is being created"),
            ("upgrading", "planned", "is upgrading"),
        ] {
            let instance = Etcd { status: status.to_owned(), ..Default::default() };
            let health = DescribeEtcdHealthResponse { state: Some(state.to_owned()), ..Default::default() };
            assert_eq!(verdict(&instance, &health, false), expected);
        }
    }

    #[test]
    fn stale_or_missing_state_is_never_healthy() {
        let instance = Etcd { status: "running".to_owned(), ..Default::default() };
        let missing = DescribeEtcdHealthResponse { healthy: true, ..Default::default() };
        let stale = DescribeEtcdHealthResponse {
            state: Some("healthy".to_owned()),
            stale_since: Some(String::new()),
            ..missing.clone()
        };

        for health in [missing, stale] {
            assert_eq!(verdict(&instance, &health, false), "is in an unknown state");
        }
    }
}
