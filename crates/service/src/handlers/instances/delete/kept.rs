//! Decides what a deletion keeps, and says so for a dry run. No I/O.

use cetcd_api::{Error, Text, actions::DeleteEtcdInstanceRequest, text};
use cetcd_core::Instance;

/// What is left of an instance's data after its deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kept {
    /// Every write: the controller saves the data before it deletes the instance.
    Everything,
    /// The backups that exist.
    Backups,
    /// The backups are deleted too.
    Nothing,
}

impl Kept {
    /// `is_migrating` is true while the source's members are in the cluster.
    pub fn after(instance: &Instance, request: &DeleteEtcdInstanceRequest, is_migrating: bool) -> Self {
        let spec = &instance.spec;
        // The owner of a hibernated instance may rely on its final backup, so that is still checked.
        let skips_backup = request.skip_backup == Some(true) && spec.cluster.hibernate.is_none();
        let gives_up = request.final_snapshot_name.is_none() && (skips_backup || request.discard_data == Some(true));

        if spec.meta.delete_backups {
            Self::Nothing
        } else if spec.hosting.is_hosted() && !is_migrating && !gives_up {
            Self::Everything
        } else {
            Self::Backups
        }
    }

    /// The result of a dry run that would succeed.
    pub fn to_dry_run(self, instance: &Instance) -> Error {
        let id = &instance.id;
        let (name, sentences): (_, Text) = match self {
            Self::Everything => (
                "keeps-everything",
                text!(
                    "A final snapshot is taken first, and other backups are kept.",
                    "会先创建最终快照，其他备份也会保留。"
                ),
            ),
            Self::Backups => (
                "keeps-backups",
                text!(
                    "No final snapshot is taken. The backups are kept until their retention ends, and lack any later writes.",
                    "不会创建最终快照。现有备份会保留到保留期结束，但不含其后的写入。"
                ),
            ),
            Self::Nothing => (
                "keeps-nothing",
                text!(
                    "All its backups are deleted with it, so nothing can be restored. To keep them, first run `cetcd settings {id} --delete-backups off`.",
                    "它的所有备份都会一并删除，之后无法恢复任何数据。如需保留，请先执行 `cetcd settings {id} --delete-backups off`。"
                ),
            ),
        };
        Error::dry_run_with_outcome(name, &sentences)
    }
}
