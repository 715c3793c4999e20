//! Writes the parts of an import of keys, and records their revisions. See `docs/design/history.md#imports`.

use std::time::Duration;

use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Error,
    actions::{RecordEtcdKeyImport, RecordEtcdKeyImportRequest, RecordEtcdKeyImportResponse},
    refusal,
    structures::{EtcdImportedKeys, EtcdKeyBasis},
};
use cetcd_cluster::{
    edit::{CompareAndSwap, Edit},
    import::{Imported, Report, Transactions},
};
use cetcd_core::{Instance, InstanceId};
use cetcd_history::rows::{ChangeId, Write};
use cetcd_store::key_imports::{self, KeyImport, KeyImports, Unconfirmed};

use super::{callers, edit::edit_failed_error};
use crate::{Context, Handler, KeyAccess, Service, dry_run};

/// Keys must stay writable, and history readable, while the store is down.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

/// The ID that selects all writes of an import. `None` if it is known to have written nothing.
pub(super) fn change_id(import: &KeyImport) -> Option<ChangeId> {
    let (first, last) = import.bounds();
    let first = (!import.ranges.is_empty()).then_some(first);
    match import.unconfirmed.iter().map(|transaction| transaction.after + 1).min() {
        Some(earliest) => Some(ChangeId::for_open_import(import.number, first.unwrap_or(earliest).min(earliest))),
        None => Some(ChangeId::for_import(import.number, first?, last)),
    }
}

/// Adds the reports of one request to the record of its import.
struct ImportRecorder<'a> {
    service: &'a Service,
    id: &'a InstanceId,
    number: u64,
    branch: String,
    user: String,
    /// A revision that the cluster had before the request.
    after: u64,
    /// The whole import, if it has every report so far.
    whole: Option<KeyImport>,
    has_failed: bool,
}

impl ImportRecorder<'_> {
    /// After a failure, further reports are dropped, so that a request waits for the store only once.
    async fn add(&mut self, Report { written, sending, settled }: Report) {
        if self.has_failed {
            return;
        }
        let service = self.service;
        let part = KeyImport {
            number: self.number,
            branch: self.branch.clone(),
            user: self.user.clone(),
            ranges: written.revisions.iter().map(|revision| (*revision, *revision)).collect(),
            created: written.created,
            updated: written.updated,
            deleted: written.deleted,
            unconfirmed: sending.into_iter().map(|digest| Unconfirmed { after: self.after, digest }).collect(),
            announced_at: Some(service.clock.now()),
            is_undone: false,
        };
        let add = async {
            let _alone = service.queues.lock_instance(&key_imports::key(self.id)).await;
            key_imports::add(service.store.as_ref(), self.id, &part, &settled).await
        };

        self.whole = service.with_timeout(STORE_TIMEOUT, Box::pin(add)).await.and_then(Result::ok).flatten();
        self.has_failed = self.whole.is_none();
        if self.has_failed && !(part.ranges.is_empty() && part.unconfirmed.is_empty()) {
            tracing::warn!(instance = %self.id, "cannot record the revisions that an import of keys writes");
        }
    }

    fn change_id(&self) -> Option<String> {
        self.whole.as_ref().and_then(change_id).map(|id| id.to_string())
    }

    fn key_count(&self) -> u64 {
        self.whole.as_ref().map_or(0, KeyImport::key_count)
    }

    fn is_undone(&self) -> bool {
        self.whole.as_ref().is_some_and(|whole| whole.is_undone)
    }

    fn require_not_undone(&self) -> Result<(), Error> {
        if !self.is_undone() {
            return Ok(());
        }
        Err(refusal!(
            OperationDenied,
            "This import is being undone, so it writes no further keys. To write them, begin a new import.",
            "此次导入正在被撤销，因此不再写入其余的键。如需写入，请重新发起导入。"
        ))
    }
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
        let basis = request.based_on.as_ref();
        let mut recorder = self.import_recorder(context, &instance, request.import_id, basis).await?;
        if dry_run::is_active() {
            return Ok(RecordEtcdKeyImportResponse::default());
        }

        let written = Imported {
            revisions: request.revisions.unwrap_or_default(),
            created: request.created_count.unwrap_or(0),
            updated: request.updated_count.unwrap_or(0),
            deleted: request.deleted_count.unwrap_or(0),
            skipped: Vec::new(),
        };
        let sending = request.sending.unwrap_or_default();
        recorder.add(Report { written, sending, settled: request.settled.unwrap_or_default() }).await;
        Ok(RecordEtcdKeyImportResponse {
            change_id: recorder.change_id(),
            key_count: recorder.key_count(),
            undone: recorder.is_undone(),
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
        basis: Option<&EtcdKeyBasis>,
    ) -> Result<EtcdImportedKeys, Error> {
        let instance = self.visible_instance(context, id)?;
        self.require_key_access(context, id, KeyAccess::Write)?;
        let mut recorder = self.import_recorder(context, &instance, number, basis).await?;
        let through = self.member_targets(&instance).await?;
        if dry_run::is_active() {
            return Ok(EtcdImportedKeys::default());
        }

        let writing = self.caller_recorder(context, &instance);
        let mut transactions = Transactions::new(changes);
        let result = self.send_transactions(&instance, &through, &mut transactions, &mut recorder).await;

        // The transactions before a failure belong to the import too.
        recorder.add(transactions.finish()).await;
        let imported = transactions.imported;
        if !imported.revisions.is_empty() {
            let keys: Vec<&[u8]> = changes.iter().map(|change| change.key.as_slice()).collect();
            let footprint = callers::prefix_footprint(&keys, imported.deleted == 0);
            Box::pin(writing.record(imported.revisions.clone(), footprint)).await;
        }
        result?;
        recorder.require_not_undone()?;

        Ok(EtcdImportedKeys {
            skipped_keys: imported.skipped.iter().map(|key| BASE64_STANDARD.encode(key)).collect(),
            revisions: imported.revisions,
            change_id: recorder.change_id(),
            key_count: recorder.key_count(),
        })
    }

    /// Fails unless the cluster still has the history `basis`.
    async fn import_recorder<'a>(
        &'a self,
        context: &Context,
        instance: &'a Instance,
        number: u64,
        basis: Option<&EtcdKeyBasis>,
    ) -> Result<ImportRecorder<'a>, Error> {
        let branch = self.current_branch(instance);
        let after = self.revision_on_basis(instance, basis).await?;
        let user = context.user.to_string();
        Ok(ImportRecorder {
            service: self,
            id: &instance.id,
            number,
            branch,
            user,
            after,
            whole: None,
            has_failed: false,
        })
    }

    async fn send_transactions(
        &self,
        instance: &Instance,
        through: &[cetcd_cluster::Target],
        transactions: &mut Transactions<'_>,
        recorder: &mut ImportRecorder<'_>,
    ) -> Result<(), Error> {
        loop {
            if let Some(report) = transactions.announce() {
                recorder.add(report).await;
                recorder.require_not_undone()?;
            }
            let Some(changes) = transactions.pop() else { return Ok(()) };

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
    }

    /// Reads the recorded imports. If the store is unavailable, their writes are listed like any others.
    pub(super) async fn recorded_imports(&self, id: &InstanceId) -> KeyImports {
        let read = key_imports::read(self.store.as_ref(), id);
        self.with_timeout(STORE_TIMEOUT, read).await.and_then(Result::ok).unwrap_or_default()
    }
}
