//! DeleteEtcdBackups: gives up everything that is left of a deleted instance. The controller removes it.

use cetcd_api::{
    Effect, Error,
    actions::{DeleteEtcdBackups, DeleteEtcdBackupsRequest, DeleteEtcdBackupsResponse},
    refusal,
};
use cetcd_archive::record::{self, ArchiveRecord};
use cetcd_core::InstanceId;
use cetcd_store::{
    Txn,
    kept_data::{self, KeptData},
    records::{self, Record},
};

use crate::{Context, Handler, Service, changes::commit::store_error, handlers::lookup::parse_instance_id};

impl Handler<DeleteEtcdBackups> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteEtcdBackupsRequest,
    ) -> Result<DeleteEtcdBackupsResponse, Error> {
        self.visible_snapshots(context, &request.instance_id)?;
        let id = parse_instance_id(&request.instance_id)?;
        context.require_effect(Effect::DELETES_ALL_BACKUPS, &context.instance_resource(id.as_str()))?;
        if self.view.instance(&id).is_some() {
            return Err(not_deleted_error(&id));
        }

        // After this, the quarantined data cannot become another snapshot.
        self.expire_kept_data(&id).await?;

        // The newest data goes last, so that an interrupted request leaves no older data as the latest.
        let found = records::snapshots(self.store.as_ref(), &id).await;
        let mut snapshots = found.map_err(|error| store_error("read the snapshots", &error))?;
        snapshots.retain(|one| one.value.account == *context.account && one.value.region == *context.region);
        snapshots.sort_by(|a, b| a.value.sort_key().cmp(&b.value.sort_key()));
        for snapshot in snapshots {
            self.mark_for_deletion(&id, &snapshot.value.name).await?;
        }
        if self.view.kept_archive(&id).is_some() {
            let discard = |record: &mut ArchiveRecord| record.is_discarded = !record.locations.is_empty();
            let marked = record::update(self.store.as_ref(), &id, discard).await;
            marked.map_err(|error| store_error("delete an archive", &error))?;
        }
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
        self.retry_on_conflict(id.as_str(), || async {
            let found = records::get::<KeptData>(self.store.as_ref(), &key).await;
            let Some(kept) = found.map_err(|error| store_error("read a record", &error))? else { return Ok(Some(())) };
            let txn = Txn::new().replace(&key, records::encode(&kept.value.given_up()), kept.revision);
            Ok(self.commit(txn).await?.then_some(()))
        })
        .await
    }
}

fn not_deleted_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` still exists, so its backups were not deleted. Delete the instance first, or delete its snapshots one by one.",
        "实例 `{id}` 仍然存在，因此没有删除它的备份。请先删除实例，或逐个删除快照。"
    )
}
