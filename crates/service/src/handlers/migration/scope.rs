//! The changes that are accepted while hosted members share a cluster with the source. Every other one is refused, so a new
//! action is safe by default.

use cetcd_api::{ActionInfo, Error};
use cetcd_core::{
    Instance,
    migration::{Goal, Migration},
};
use serde_json::Value;

use super::denied;
use crate::{
    Service,
    handlers::external::scope::{HARMLESS, other_attribute},
};

/// The actions that affect only single keys, or the hosted members and their endpoint.
const ACCEPTED: &[&str] = &[
    "AbortEtcdMigration",
    "DeleteEtcdKey",
    "DisableEtcdInternet",
    "EnableEtcdInternet",
    "FinishEtcdMigration",
    "IssueEtcdCertificate",
    "PauseEtcdInstance",
    "ResumeEtcdInstance",
    "RevokeEtcdCertificate",
    "RevokeEtcdLease",
    "SetEtcdKey",
];

impl Service {
    /// Refuses a changing request that an open migration of `instance` suspends.
    pub(crate) fn screen_migration(
        &self,
        instance: &Instance,
        action: &ActionInfo,
        parameters: &Value,
    ) -> Result<(), Error> {
        let status = self.view.status(&instance.id).unwrap_or_default();
        let Some(migration) = Migration::with_source(instance, &status) else { return Ok(()) };
        let is_accepted = match action.name {
            // Before the finish, either could cost the source its quorum or split the cluster in two.
            "DeleteEtcdInstance" | "RecoverEtcdInstance" => migration.goal == Goal::Finish,
            "RestoreEtcdSnapshot" => !parameters["NewInstance"].is_null(),
            "ModifyEtcdAttribute" => other_attribute(parameters).is_none(),
            name => !action.changes || HARMLESS.contains(&name) || ACCEPTED.contains(&name),
        };
        if is_accepted {
            return Ok(());
        }
        let (id, name) = (&instance.id, action.name);
        Err(denied(
            format!(
                "The instance `{id}` is being migrated, and {name} is refused until the migration ends. See `cetcd migrate status {id}`."
            ),
            format!("实例 `{id}` 正在迁移，迁移结束之前无法执行 {name}。请查看 `cetcd migrate status {id}`。"),
        ))
    }
}
