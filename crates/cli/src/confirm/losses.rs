//! The text of each destructive prompt: what will be lost, and the age of the last good backup.

use cetcd_api::actions::{DescribeEtcdBackupsRequest, DescribeEtcdRecoveryResponse};
use serde_json::{Map, Value};

use crate::{
    client::Client,
    duration::ago,
    names,
    output::{one_line, text},
    recovery,
};

/// The restorable data of an instance.
#[derive(Default)]
pub struct BackupSummary {
    /// `None` if the lookup failed.
    recovery: Option<DescribeEtcdRecoveryResponse>,
    storage_problem: String,
}

impl BackupSummary {
    pub fn fetch(client: &Client, id: &str) -> Self {
        let request = DescribeEtcdBackupsRequest { instance_id: id.into(), limit: Some(1), ..Default::default() };
        let Ok(reply) = client.call(&request) else { return Self::default() };
        Self {
            recovery: recovery::fetch_report(client, id, false).ok().map(|reply| (*reply).clone()),
            storage_problem: reply.storage_msg.clone(),
        }
    }

    /// Sentences about the newest restorable data.
    pub fn describe_newest(&self) -> String {
        self.describe_newest_except(None)
    }

    fn describe_newest_except(&self, deleted: Option<&str>) -> String {
        let Some(found) = &self.recovery else {
            return "The backups cannot be listed, so it is unknown whether one exists.".to_owned();
        };
        let other = if deleted.is_some() { "other " } else { "" };
        let last = found.newest.iter().chain(&found.snapshots).find(|one| Some(one.snapshot_name.as_str()) != deleted);
        let mut text = match last {
            Some(last) if last.snapshot_name.is_empty() => {
                format!("The newest restorable data is {}.", recovery::describe_point(last))
            }
            Some(last) => {
                format!("The last {other}good backup is {}, taken {}.", one_line(&last.snapshot_name), ago(&last.time))
            }
            None if found.ranges.is_empty() => format!("There is no {other}backup to restore from."),
            None => "There is no other snapshot, but the archive has earlier data.".to_owned(),
        };
        if last.is_some() && !self.storage_problem.is_empty() {
            text = format!("{text} It may be unreadable: {}.", self.storage_problem);
        }
        found.omissions.iter().fold(text, |text, omission| format!("{text} {}", one_line(&omission.message)))
    }

    /// The name of a snapshot, with its age if it is a good one.
    fn name_with_age(&self, name: &str) -> String {
        let found = self.recovery.iter().flat_map(|found| &found.snapshots).find(|one| one.snapshot_name == name);
        found.map_or_else(|| name.to_owned(), |one| format!("{name} (taken {})", ago(&one.time)))
    }

    /// The newest backup, as far as the records show.
    fn describe_latest_source(&self) -> String {
        let latest = self.recovery.as_ref().and_then(|found| found.latest.as_ref());
        latest.map_or_else(
            || "its latest backup".to_owned(),
            |latest| format!("its latest backup, {}", recovery::describe_point(latest)),
        )
    }
}

/// Describes a request. `subject` names its instance, if it has one.
pub fn describe(
    action: &str,
    parameters: &Map<String, Value>,
    subject: &str,
    is_external: bool,
    backups: &BackupSummary,
) -> Option<String> {
    let get = |name: &str| one_line(&parameters.get(name).map_or_default(text));
    let (name, snapshot) = (get("Name"), get("SnapshotName"));
    let loss = match action {
        "DeleteEtcdInstance" if is_external => format!(
            "This detaches {subject}. The cluster and its data are not changed, but its monitoring and backups stop."
        ),
        "DeleteEtcdInstance" => format!("This deletes {subject} and all its keys. It cannot be undone."),
        "DeleteEtcdBackups" => {
            format!("This deletes all snapshots, the WAL archive and the quarantined data of {subject}, for good.")
        }
        "DeleteEtcdSnapshot" => {
            let (dated, rest) = (backups.name_with_age(&snapshot), backups.describe_newest_except(Some(&snapshot)));
            return Some(if get("RecordOnly") == "true" {
                format!(
                    "This removes the snapshot {dated} from the list of {subject}. Its files stay in storage.\n{rest}"
                )
            } else {
                format!("This deletes the snapshot {dated} of {subject}. It cannot be undone.\n{rest}")
            });
        }
        "DisableEtcdAuth" => {
            return Some(format!(
                "This turns off authentication for {subject}. Every client that can connect may then read, write and \
                 delete all keys."
            ));
        }
        "RotateEtcdCredentials" => {
            return Some(format!(
                "This makes the old client certificates of {subject} invalid, with no further overlap. Clients that use \
                 them are locked out until they get new ones. It cannot be undone."
            ));
        }
        "RevokeEtcdCertificate" => {
            return Some(format!(
                "This revokes the certificate {} of {subject}. Its clients are locked out, and all others must \
                 reconnect. It cannot be undone.",
                get("SerialNumber")
            ));
        }
        "RestoreEtcdSnapshot" if parameters.is_empty() => {
            "This restores each instance that has lost all its data from its newest backup. Writes made after that \
             backup are lost. Other instances are not changed."
                .to_owned()
        }
        "RestoreEtcdSnapshot" => {
            let safety = if get("SkipBackup") == "true" {
                "The current data is NOT backed up first."
            } else {
                "If the cluster still has data, that is backed up first."
            };
            let source = match parameters.get("PointInTime").and_then(Value::as_object) {
                Some(point) if point.get("Latest") == Some(&Value::Bool(true)) && !point.contains_key("Timeline") => {
                    "the newest data in its archive".to_owned()
                }
                Some(point) => {
                    let parts: Vec<_> = point.iter().map(|(name, value)| format!("{name}: {}", text(value))).collect();
                    format!("a moment of its archive ({})", one_line(&parts.join(", ")))
                }
                None if get("Latest") == "true" => backups.describe_latest_source(),
                None => format!("the snapshot {}", backups.name_with_age(&snapshot)),
            };
            let users = crate::auth_warning::describe_users_after_restore(get("RestoreUsers") == "true");
            format!(
                "This replaces all keys of {subject} with {source}. Later writes are lost, and clients are \
                 disconnected during the restore. {users} {safety}"
            )
        }
        "DeleteEtcdArchive" => {
            format!("This deletes the WAL archive of {subject}. Only its snapshots can be restored afterwards.")
        }
        "DeleteEtcdSnapshotPolicy" => format!(
            "This deletes the backup policy {} of {subject}, so its scheduled backups stop. Existing snapshots stay.",
            get("SnapshotPolicyName")
        ),
        "DisableEtcdInstanceDeletionProtection" => {
            format!("This turns off the deletion protection of {subject}. One request can then delete all its data.")
        }
        "CompactEtcdHistory" => format!(
            "This discards the earlier values of all keys in {subject}. Current values stay. Watches that are behind \
             will fail."
        ),
        "RecoverEtcdInstance" => format!(
            "This restarts {subject} from one surviving member. Recent writes that did not reach that member are lost."
        ),
        "AcceptEtcdDataLoss" => format!(
            "This accepts that {subject} has lost writes. Retention may then delete the only backups that have them."
        ),
        "AssignEtcdInstance" if get("Namespace").is_empty() => {
            format!("This takes {subject} away from its namespace. No resource can then use it or its backups.")
        }
        "AssignEtcdInstance" => format!(
            "This lets anyone who can edit an EtcdInstance in the namespace {} read, change and delete {subject}.",
            get("Namespace")
        ),
        "DisarmEtcdAlarm" => format!(
            "This disarms the {} alarm of {subject}. If its cause remains, it returns or clients read wrong data.",
            get("Alarm")
        ),
        "DeleteEtcdUser" => format!(
            "This deletes the etcd user {name} of {subject}, with its password and permissions. Its certificates are \
             not revoked: they have full access while authentication is off."
        ),
        "DeleteEtcdRole" => format!("This deletes the etcd role {name} of {subject}. Its users lose its permissions."),
        "ReleaseEtcdInstance" => format!(
            "This hands {subject} over to you. Its members keep running, but cetcd no longer repairs, monitors or backs \
             them up. It cannot be undone."
        ),
        "FinishEtcdMigration" => format!(
            "This removes the source's members from {subject}. Clients that still use their addresses lose their \
             connection. It cannot be undone."
        ),
        "AbortEtcdMigration" => format!(
            "This deletes the hosted members of {subject}. Clients of the hosted endpoint lose their connection. {}",
            if get("Force") == "true" {
                "Writes that the source lacks are lost."
            } else {
                "The source keeps every write."
            }
        ),
        _ => describe_account_request(action, &get)?,
    };
    Some(if parameters.contains_key(names::INSTANCE_ID) {
        format!("{loss}\n{}", backups.describe_newest())
    } else {
        loss
    })
}

/// Describes a request that does not concern an instance.
fn describe_account_request(action: &str, get: &dyn Fn(&str) -> String) -> Option<String> {
    const REMAINING_GRANTS_NOTE: &str = "Client certificates and snapshot shares that it granted keep working.";
    Some(match action {
        "DeleteEtcdPrometheus" => {
            format!("This deletes {} and all its metrics. They have no backup.", get("PrometheusId"))
        }
        "DeleteUser" => format!(
            "This deletes the user {}. Its key pairs stop working at once. {REMAINING_GRANTS_NOTE}",
            get("Name")
        ),
        "DeleteRole" => format!(
            "This deletes the role {}{}. Its sessions lose all access. {REMAINING_GRANTS_NOTE}",
            get("RoleName"),
            get("RoleId")
        ),
        "DeleteAccessKey" => {
            format!("This deletes the key pair {}. Programs that use it are refused at once.", get("AccessKeyId"))
        }
        "DeleteGroup" => "This deletes the group. Its users stay, but its policies no longer apply to them.".to_owned(),
        "DeletePolicy" => {
            "This deletes the access policy. It no longer allows or denies anything for its users, groups and roles."
                .to_owned()
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_destructive_action_has_a_prompt() {
        for action in cetcd_api::actions().iter().filter(|action| action.class == cetcd_api::Class::Destroy) {
            assert!(
                describe(action.name, &Map::new(), "a", false, &BackupSummary::default()).is_some(),
                "{}",
                action.name
            );
        }
    }

    #[test]
    fn unlisted_backups_are_unknown_not_absent() {
        assert!(BackupSummary::default().describe_newest().contains("unknown whether one exists"));
    }
}
