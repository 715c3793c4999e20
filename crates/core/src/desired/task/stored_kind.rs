//! The stored form of a task's kind. An earlier release cannot read a kind that it does not know, so a newer kind is
//! stored in a field of its own.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::TaskKind;

#[derive(Serialize, Deserialize)]
struct Stored {
    kind: TaskKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exact_kind: Option<TaskKind>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
pub fn serialize<S: Serializer>(kind: &TaskKind, serializer: S) -> Result<S::Ok, S::Error> {
    let exact_kind = matches!(
        kind,
        TaskKind::HibernateInstance
            | TaskKind::WakeInstance
            | TaskKind::StartMigration
            | TaskKind::FinishMigration
            | TaskKind::AbortMigration
            | TaskKind::ReleaseInstance
            | TaskKind::DowngradeInstance
    )
    .then_some(*kind);
    let kind = if exact_kind.is_some() { TaskKind::ModifyConfiguration } else { *kind };
    Stored { kind, exact_kind }.serialize(serializer)
}

pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<TaskKind, D::Error> {
    Stored::deserialize(deserializer).map(|stored| stored.exact_kind.unwrap_or(stored.kind))
}
