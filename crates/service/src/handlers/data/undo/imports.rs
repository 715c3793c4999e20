//! Keeps an import that is still running from writing keys behind its undo.

use std::time::Duration;

use cetcd_api::{Error, actions::UndoEtcdKeysRequest, refusal};
use cetcd_core::Instance;
use cetcd_history::rows::ChangeId;
use cetcd_store::key_imports::{self, KeyImport};

use super::STORE_TIMEOUT;
use crate::Service;

/// A transaction that was announced longer ago than this is assumed to have been made or dropped.
const IN_FLIGHT_TIME: Duration = Duration::from_secs(3);
const POLLS: u32 = 30;

/// The imports that an undo reverts.
fn import_ids(undo: &UndoEtcdKeysRequest) -> Vec<ChangeId> {
    let ids = undo.change_ids.iter().flatten().filter_map(|id| ChangeId::parse(id));
    ids.filter(|id| id.import_number().is_some() && undo.reverse.is_none()).collect()
}

impl Service {
    /// Waits briefly for the requests in flight of the imports with an open ID, and returns their records.
    pub(super) async fn await_import_requests(
        &self,
        instance: &Instance,
        undo: &UndoEtcdKeysRequest,
    ) -> Vec<KeyImport> {
        let numbers: Vec<u64> =
            import_ids(undo).iter().filter(|id| id.is_open()).filter_map(ChangeId::import_number).collect();
        if numbers.is_empty() {
            return Vec::new();
        }
        let branch = self.current_branch(instance);
        let is_in_flight = |import: &KeyImport| {
            let age = import.announced_at.map(|time| self.clock.now().duration_since(time).unsigned_abs());
            !import.unconfirmed.is_empty() && age.is_some_and(|age| age < IN_FLIGHT_TIME)
        };

        let mut imports = Vec::new();
        for _ in 0..POLLS {
            let recorded = self.recorded_imports(&instance.id).await;
            imports = numbers.iter().filter_map(|number| recorded.get(&branch, *number).cloned()).collect();
            if !imports.iter().any(is_in_flight) {
                break;
            }
            self.timer.sleep(IN_FLIGHT_TIME / POLLS).await;
        }
        imports
    }

    /// Makes the service refuse further parts of the imports. An undo must work while the store accepts no changes, so a
    /// failure is only logged.
    pub(super) async fn stop_imports(&self, instance: &Instance, undo: &UndoEtcdKeysRequest) {
        let numbers: Vec<u64> = import_ids(undo).iter().filter_map(ChangeId::import_number).collect();
        if numbers.is_empty() {
            return;
        }
        let branch = self.current_branch(instance);
        let mark = async {
            let _alone = self.queues.lock_instance(&key_imports::key(&instance.id)).await;
            key_imports::mark_undone(self.store.as_ref(), &instance.id, &branch, &numbers).await
        };
        if !matches!(self.with_timeout(STORE_TIMEOUT, mark).await, Some(Ok(true))) {
            tracing::warn!(instance = %instance.id, "cannot record that an import of keys is being undone");
        }
    }

    /// Fails if an import with an open ID has written keys that the preview lacks.
    pub(super) async fn require_imports_previewed(
        &self,
        instance: &Instance,
        undo: &UndoEtcdKeysRequest,
    ) -> Result<(), Error> {
        let imports = self.await_import_requests(instance, undo).await;
        if imports.iter().all(|import| import.bounds().1 <= undo.preview_revision) {
            return Ok(());
        }
        Err(refusal!(
            OperationDenied,
            "The import was still running, and has written further keys after the preview. To undo those too, repeat the undo without `PreviewRevision`.",
            "预览之后，仍在进行的导入又写入了一些键。如需一并撤销，请去掉 `PreviewRevision` 后再次撤销。"
        ))
    }
}
