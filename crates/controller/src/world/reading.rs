//! Reads an instance's records for a reconciliation: from the view once it has caught up, or else from the store.

use std::sync::Arc;

use cetcd_core::{
    Instance, InstanceId, Status, Task,
    desired::task::TaskState,
    recorded::{
        backup::{Snapshot, timeline::ArchiveSummary},
        lineage::ancestry::Ancestry,
    },
};
use cetcd_store::{
    Store,
    records::{self, Record},
    view::View,
};

use crate::Result;

/// Reads the records of one instance.
#[derive(Clone)]
pub(crate) struct InstanceReader {
    store: Arc<dyn Store>,
    view: Option<Arc<View>>,
    id: InstanceId,
}

fn into_owned_record<T: Clone>(record: Record<Arc<T>>) -> Record<T> {
    Record { value: Arc::unwrap_or_clone(record.value), revision: record.revision }
}

impl InstanceReader {
    /// Reads from the store.
    pub fn new(store: Arc<dyn Store>, id: InstanceId) -> Self {
        Self { store, view: None, id }
    }

    /// Reads from `view` instead.
    #[must_use]
    pub fn with_view(self, view: Arc<View>) -> Self {
        Self { view: Some(view), ..self }
    }

    /// Waits until the view has caught up with the last store revision that this process knows of, and returns it.
    async fn caught_up_view(&self) -> Option<&View> {
        let view = self.view.as_deref()?;
        view.wait_for_revision(self.store.known_revision()?).await;
        Some(view)
    }

    /// Returns the desired state and the status, or `None` if the instance is gone.
    pub async fn instance_and_status(&self) -> Result<Option<(Record<Instance>, Option<Record<Status>>)>> {
        if let Some(view) = self.caught_up_view().await {
            return Ok(view
                .instance(&self.id)
                .map(|it| (into_owned_record(it), view.recorded_status(&self.id).map(into_owned_record))));
        }
        let store = self.store.as_ref();
        let Some(instance) = records::get(store, &records::instance_key(&self.id)).await? else { return Ok(None) };
        Ok(Some((instance, records::get(store, &records::status_key(&self.id)).await?)))
    }

    pub async fn open_tasks(&self) -> Result<Vec<Record<Task>>> {
        if let Some(view) = self.caught_up_view().await {
            return Ok(view.open_tasks(&self.id).into_iter().map(into_owned_record).collect());
        }
        open_tasks(self.store.as_ref(), &self.id).await
    }

    pub async fn snapshots(&self) -> Result<Vec<Arc<Snapshot>>> {
        if let Some(view) = self.caught_up_view().await {
            return Ok(view.snapshots_of(&self.id));
        }
        let records = records::snapshots(self.store.as_ref(), &self.id).await?;
        Ok(records.into_iter().map(|record| Arc::new(record.value)).collect())
    }

    /// The owner's decisions about the instance's history.
    pub async fn ancestry(&self) -> Result<Ancestry> {
        if let Some(view) = self.caught_up_view().await {
            return Ok(view.ancestry(&self.id));
        }
        Ok(cetcd_store::ancestry::get(self.store.as_ref(), &self.id).await?)
    }

    /// The contents of the instance's archive. They are empty while the archive is off.
    pub async fn archive_summary(&self, instance: &Instance) -> Result<ArchiveSummary> {
        if instance.spec.meta.archive_days.is_none() {
            return Ok(ArchiveSummary::default());
        }
        let found = cetcd_archive::record::get(self.store.as_ref(), &self.id).await?;
        Ok(found.map_or_default(|found| found.value.summary()))
    }

    /// Whether the certificates are still at `revision`. False if that cannot be known without reading them.
    pub async fn are_certificates_at_revision(&self, revision: u64) -> bool {
        self.caught_up_view().await.is_some_and(|view| view.certificates_revision(&self.id) == Some(revision))
    }
}

/// Reads an instance's open tasks from the store.
pub(crate) async fn open_tasks(store: &dyn Store, id: &InstanceId) -> Result<Vec<Record<Task>>> {
    let range = store.range(&records::tasks_prefix(id)).await?;
    let mut tasks = Vec::new();
    for entry in &range.entries {
        let record: Record<Task> = records::decode(entry)?;
        if record.value.state == TaskState::Process {
            tasks.push(record);
        }
    }
    Ok(tasks)
}
