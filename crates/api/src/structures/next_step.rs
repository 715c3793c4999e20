//! A suggested step, as data.

use super::EtcdTextSpan;

structure! {
    /// A suggested step for the instance that the response is about. Some errors have a list of them in
    /// `Error.NextSteps`. This structure is a cetcd extension.
    out EtcdNextStep {
        /// The step, such as `restore`, `recover`, `cancel` or `logs`. Later releases may add values. For an unknown
        /// one, show the accompanying text.
        "Kind" kind: String => example("restore");
        /// ID of the task to cancel. Null unless Kind is `cancel`.
        "TaskId" task_id: Option<String> => example("4fee3bfe-7670-4014-82d4-31507e3a93f4");
        /// The restore. Null unless Kind is `restore`.
        "Restore" restore: Option<EtcdRestoreStep>;
        /// The words that name the step in the accompanying message, for a client to replace with its own. May be empty.
        "Phrase" phrase: String => example("RenewEtcdInstance");
        /// Words in the accompanying message or advice that only callers of the API need. May be empty.
        "Remark" remark: String => example(" (WakeEtcdInstance)");
        /// The positions of Phrase and Remark in the accompanying message or advice.
        "Spans" spans: Option<Vec<EtcdTextSpan>>;
    }
}

impl Eq for EtcdNextStep {}

structure! {
    /// The parameters of a suggested RestoreEtcdSnapshot. Without SnapshotName and Timeline, it restores Latest. This
    /// structure is a cetcd extension.
    out EtcdRestoreStep {
        /// Name of the snapshot, or null.
        "SnapshotName" snapshot_name: Option<String> => example("nightly");
        /// Timeline of a moment of the archive, or null.
        "Timeline" timeline: Option<String> => example("1-k2x9ab");
        /// Index in that timeline, or null.
        "Index" index: Option<u64> => example("5210");
        /// Whether newer data may exist, so that a person must decide to set AcceptLoss.
        "AcceptLoss" accept_loss: bool => example("false");
        /// Whether the instance's own data is replaced. Otherwise the restore needs NewInstance.
        "InPlace" in_place: bool => example("true");
        /// Whether to set SkipBackup.
        "SkipBackup" skip_backup: bool => example("false");
        /// Name of the new instance, if the refused request had one. Otherwise null.
        "NewName" new_name: Option<String> => example("orders-copy");
    }
}
