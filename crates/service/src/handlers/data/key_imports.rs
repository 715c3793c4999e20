//! Writes the parts of an import of keys, and records their revisions. See `docs/design/history.md#imports`.

use std::time::Duration;

use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Error,
    actions::{RecordEtcdKeyImport, RecordEtcdKeyImportRequest, RecordEtcdKeyImportResponse},
    structures::EtcdImportedKeys,
};
use cetcd_cluster::{
    edit::{CompareAndSwap, Edit},
    import::{Imported, Transactions},
};
use cetcd_core::{Instance, InstanceId};
use cetcd_history::rows::{ChangeId, Write};
use cetcd_store::key_imports::{self, KeyImport, KeyImports};

use super::{callers, edit::edit_failed_error};
use crate::{Context, Handler, KeyAccess, Service, dry_run};

/// Keys must stay writable, and history readable, while the store is down.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// The ID that selects all writes of an import.
pub(super) fn change_id(import: &KeyImport) -> ChangeId {
    let (first, last) = import.bounds();
    ChangeId::for_import(import.number, first, last)
}

/// Sets the imports of writes from one branch.
pub(super) fn annotate(imports: &KeyImports, branch: &str, writes: &mut [Write]) {
    for revision in writes.chunk_by_mut(|a, b| a.revision == b.revision) {
        let number = imports.find(branch, revision[0].revision).map(|import| import.number);
        for write in revision {
            write.import = number;
        }
    }
}

impl Handler<RecordEtcdKeyImport> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: RecordEtcdKeyImportRequest,
    ) -> Result<RecordEtcdKeyImportResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        if dry_run::is_active() {
            return Ok(RecordEtcdKeyImportResponse::default());
        }

        let imported = Imported {
            revisions: request.revisions.unwrap_or_default(),
            created: request.created_count.unwrap_or(0),
            updated: request.updated_count.unwrap_or(0),
            deleted: request.deleted_count.unwrap_or(0),
            skipped: Vec::new(),
        };
        let branch = self.current_branch(&instance);
        let whole = Box::pin(self.record_import(context, &instance.id, request.import_id, branch, &imported)).await;
        Ok(RecordEtcdKeyImportResponse {
            change_id: whole.as_ref().map(|whole| change_id(whole).to_string()),
            key_count: whole.as_ref().map_or(0, KeyImport::key_count),
        })
    }
}

impl Service {
    /// Makes those of the changes whose keys are still as they were read.
    pub(super) async fn import_keys(
        &self,
        context: &Context,
        id: &str,
        number: u64,
        changes: &[CompareAndSwap],
    ) -> Result<EtcdImportedKeys, Error> {
        let instance = self.visible_instance(context, id)?;
        self.require_key_access(context, id, KeyAccess::Write)?;
        let through = self.member_targets(&instance).await?;
        if dry_run::is_active() {
            return Ok(EtcdImportedKeys::default());
        }

        let writing = self.caller_recorder(context, &instance);
        let branch = self.current_branch(&instance);
        let mut transactions = Transactions::new(changes);
        let result = self.send_transactions(&instance, &through, &mut transactions).await;

        // The transactions before a failure belong to the import too.
        let imported = transactions.imported;
        let whole = Box::pin(self.record_import(context, &instance.id, number, branch, &imported)).await;
        if !imported.revisions.is_empty() {
            let keys: Vec<&[u8]> = changes.iter().map(|change| change.key.as_slice()).collect();
            let footprint = callers::prefix_footprint(&keys, imported.deleted == 0);
            Box::pin(writing.record(imported.revisions.clone(), footprint)).await;
        }
        result?;

        Ok(EtcdImportedKeys {
            skipped_keys: imported.skipped.iter().map(|key| BASE64_STANDARD.encode(key)).collect(),
            revisions: imported.revisions,
            change_id: whole.as_ref().map(|whole| change_id(whole).to_string()),
            key_count: whole.as_ref().map_or(0, KeyImport::key_count),
        })
    }

    async fn send_transactions(
        &self,
        instance: &Instance,
        through: &[cetcd_cluster::Target],
        transactions: &mut Transactions<'_>,
    ) -> Result<(), Error> {
        while let Some(changes) = transactions.pop() {
            let edit = Edit::Swap(changes.to_vec());
            match self.writer.edit(through, &edit).await {
                Ok(edited) => transactions.settle(changes, edited.map(|edited| edited.revision)),
                Err(error) => {
                    if !transactions.retry_smaller(changes, &error.to_string()) {
                        return Err(edit_failed_error(instance, &error));
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns the whole import so far, or `None` if this part could not be added to it.
    async fn record_import(
        &self,
        context: &Context,
        id: &InstanceId,
        number: u64,
        branch: String,
        imported: &Imported,
    ) -> Option<KeyImport> {
        let part = KeyImport {
            number,
            branch,
            user: context.user.to_string(),
            ranges: imported.revisions.iter().map(|revision| (*revision, *revision)).collect(),
            created: imported.created,
            updated: imported.updated,
            deleted: imported.deleted,
        };
        let add = async {
            let _alone = self.queues.lock_instance(&key_imports::key(id)).await;
            key_imports::add(self.store.as_ref(), id, &part).await
        };

        let whole = self.with_timeout(STORE_TIMEOUT, add).await.and_then(Result::ok).flatten();
        if whole.is_none() && !part.ranges.is_empty() {
            tracing::warn!(instance = %id, "cannot record the revisions that an import of keys wrote");
        }
        whole
    }

    /// Reads the recorded imports. If the store is unavailable, their writes are listed like any others.
    pub(super) async fn recorded_imports(&self, id: &InstanceId) -> KeyImports {
        let read = key_imports::read(self.store.as_ref(), id);
        self.with_timeout(STORE_TIMEOUT, read).await.and_then(Result::ok).unwrap_or_default()
    }
}
