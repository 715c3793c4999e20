//! DeleteEtcdBackups: gives up everything that is left of a deleted instance. The controller removes it.

use cetcd_api::{
    Effect, Error,
    actions::{DeleteEtcdBackups, DeleteEtcdBackupsRequest, DeleteEtcdBackupsResponse},
    refusal,
};
use cetcd_archive::record::{self, ArchiveRecord};
use cetcd_core::InstanceId;
use cetcd_store::{
    Store, Txn,
    kept_data::{self, KeptData},
    records::{self, Record},
};
use jiff::Timestamp;

use crate::{Context, Handler, Service, changes::commit::store_error, handlers::lookup::parse_instance_id};

impl Handler<DeleteEtcdBackups> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteEtcdBackupsRequest,
    ) -> Result<DeleteEtcdBackupsResponse, Error> {
        let snapshots = self.visible_snapshots(context, &request.instance_id)?;
        let id = parse_instance_id(&request.instance_id)?;
        context.require_effect(Effect::DELETES_ALL_BACKUPS, &context.instance_resource(id.as_str()))?;
        if self.view.instance(&id).is_some() {
            return Err(not_deleted_error(&id));
        }

        // The newest data goes last, so that an interrupted request leaves no older data as the latest.
        for snapshot in snapshots.iter().rev() {
            self.mark_for_deletion(&id, &snapshot.name).await?;
        }
        if self.view.kept_archive(&id).is_some() {
            let discard = |record: &mut ArchiveRecord| record.is_discarded = !record.locations.is_empty();
            let marked = record::update(self.store.as_ref(), &id, discard).await;
            marked.map_err(|error| store_error("delete an archive", &error))?;
        }
        self.expire_kept_data(&id).await?;
        Ok(DeleteEtcdBackupsResponse {})
    }
}

impl Service {
    /// Succeeds if the snapshot is already gone.
    async fn mark_for_deletion(&self, id: &InstanceId, name: &str) -> Result<(), Error> {
        self.retry_on_conflict(id.as_str(), || async {
            let found = self.stored_snapshot(id, name).await?.filter(|record| !record.value.deleting);
            let Some(Record { value: mut snapshot, revision }) = found else { return Ok(Some(())) };
            snapshot.deleting = true;
            Ok(self.commit(Txn::new().replace_snapshot(&snapshot, revision)).await?.then_some(()))
        })
        .await
    }

    async fn expire_kept_data(&self, id: &InstanceId) -> Result<(), Error> {
        let key = kept_data::key(id);
        let found = self.store.get(&key).await.map_err(|error| store_error("read a record", &error))?;
        let Some(entry) = found else { return Ok(()) };
        let kept = records::decode::<KeptData>(&entry).map_err(|error| store_error("read a record", &error))?.value;

        // If the controller removes the record meanwhile, it only repeats its clean-up.
        let expired = KeptData { expires_at: Timestamp::UNIX_EPOCH, ..kept };
        self.commit(Txn::new().put(key, records::encode(&expired))).await.map(drop)
    }
}

fn not_deleted_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` still exists, so its backups were not deleted. Delete the instance first, or delete its snapshots one by one.",
        "实例 `{id}` 仍然存在，因此没有删除它的备份。请先删除实例，或逐个删除快照。"
    )
}
