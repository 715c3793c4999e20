//! Readable titles for the API's names of tasks, steps and conditions. JSON and YAML output keep the API's names.

use cetcd_core::condition::ConditionKind;
use serde_json::Value;

use super::output::{items, text};

/// The title of a task, from its `TaskType`.
pub fn of_task(task: &Value) -> String {
    let name = text(&task["TaskType"]);
    let title = match name.as_str() {
        "create_instance" => "Create instance",
        "delete_instance" => "Delete instance",
        "resize_instance" => "Resize",
        "upgrade_instance" => "Upgrade",
        "modify_configuration" => "Change configuration",
        "modify_attribute" => "Change attributes",
        "recover_instance" => "Recover from quorum loss",
        "restore_remote_snapshot" => "Restore snapshot",
        "create_snapshot" => "Take snapshot",
        "rotate_credentials" => "Rotate credentials",
        "enable_internet" => "Enable internet access",
        "disable_internet" => "Disable internet access",
        "restart_members" => "Restart members",
        "move_leader" => "Transfer leadership",
        "defragment_members" => "Defragment members",
        "compact_history" => "Compact history",
        // A newer service may have tasks that this release does not know.
        other => other,
    };
    title.to_owned()
}

/// The title of a step, from its `Step`.
pub fn of_step(step: &Value) -> String {
    let name = text(&step["Step"]);
    let title = match name.as_str() {
        "prepare_env" => "Preparing addresses and certificates",
        "install_suit" => "Installing etcd",
        "create_etcd" => "Starting the cluster",
        "recover_etcd" => "Restarting from the surviving member",
        "install_monitor" => "Setting up monitoring",
        "create_backup_policy" => "Creating the backup policy",
        "resize_etcd" => "Adding or removing members",
        "backup_etcd" => "Taking a snapshot",
        "backup_replaced" => "Backing up the current data",
        "restore_etcd" => "Restoring the data",
        "check_etcd" => "Verifying the restored data",
        "open_endpoint" => "Opening the endpoint to clients",
        "upgrade_etcd" => "Upgrading members",
        "update_etcd" => "Updating members",
        "update_auth" => "Updating authentication",
        "trust_authority" => "Distributing the new CA",
        "issue_credentials" => "Issuing new credentials",
        "reserve_address" => "Reserving a public address",
        "update_certificates" => "Updating server certificates",
        "open_internet" => "Opening the public address",
        "close_internet" => "Closing the public address",
        "stop_etcd" => "Stopping members",
        "remove_data" => "Removing data",
        "clean_env" => "Cleaning up",
        other => other,
    };
    title.to_owned()
}

/// The state of a task or step, from its `LifeState`.
pub fn of_state(task_or_step: &Value) -> String {
    match text(&task_or_step["LifeState"]).as_str() {
        "process" => "running".to_owned(),
        "success" => "done".to_owned(),
        other => other.to_owned(),
    }
}

/// States the problem of a condition that is not met. `members` are those of its instance.
pub fn of_problem(condition: &Value, members: &Value) -> String {
    let name = text(&condition["Type"]);
    let Some(kind) = ConditionKind::ALL.into_iter().find(|kind| kind.as_str() == name) else {
        return format!("The {name} check failed");
    };
    let all = items(members).len();
    let is_down = |member: &&Value| member["Status"] == "Stopped" || member["Status"] == "Unhealthy";
    match (kind, items(members).iter().filter(is_down).count()) {
        (ConditionKind::MembersHealthy, 1) if all == 1 => "The only member is down".to_owned(),
        (ConditionKind::MembersHealthy, 1) => format!("1 of {all} members is down"),
        (ConditionKind::MembersHealthy, down @ 2..) => format!("{down} of {all} members are down"),
        _ => {
            let mut letters = kind.trouble()[0].chars();
            let first: String = letters.next().into_iter().flat_map(char::to_uppercase).collect();
            first + letters.as_str()
        }
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::task::TaskKind;
    use serde_json::json;

    use super::*;

    #[test]
    fn tasks_and_steps_are_shown_without_api_names() {
        assert_eq!(of_step(&json!({ "Step": "install_suit" })), "Installing etcd");
        for kind in [
            TaskKind::CreateInstance,
            TaskKind::DeleteInstance,
            TaskKind::ResizeInstance,
            TaskKind::UpgradeInstance,
            TaskKind::ModifyConfiguration,
            TaskKind::ModifyAttribute,
            TaskKind::RecoverInstance,
            TaskKind::RestoreRemoteSnapshot,
            TaskKind::CreateSnapshot,
            TaskKind::RotateCredentials,
            TaskKind::EnableInternet,
            TaskKind::DisableInternet,
        ] {
            assert_ne!(of_task(&json!({ "TaskType": kind.as_str() })), kind.as_str());
            for step in kind.steps() {
                assert_ne!(of_step(&json!({ "Step": step.as_str() })), step.as_str());
            }
        }
    }

    #[test]
    fn a_problem_counts_the_members_that_are_down() {
        let title = |statuses: &[&str]| {
            let members: Value = statuses.iter().map(|status| json!({ "Status": status })).collect();
            of_problem(&json!({ "Type": "MembersHealthy" }), &members)
        };
        assert_eq!(title(&["Running", "Stopped", "Unhealthy"]), "2 of 3 members are down");
        assert_eq!(title(&["Running", "Stopped", "Learner"]), "1 of 3 members is down");
        assert_eq!(title(&["Stopped"]), "The only member is down");
    }
}
