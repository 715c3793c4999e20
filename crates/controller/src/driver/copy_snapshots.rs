//! Gives the snapshots that were taken for copies their expiry. Only this task sees both the source and its copies.

use std::{sync::Arc, time::Duration};

use cetcd_core::{Instance, base::running_time::Now, recorded::backup::Snapshot};
use cetcd_driver::{NextRun, Task};
use cetcd_rules::backups::expiry::expiry_after_copy;
use cetcd_store::{
    Txn,
    records::{self, Record},
    view::View,
};

use crate::{Result, World};

const INTERVAL: Duration = Duration::from_mins(1);

/// The background task.
#[derive(Clone)]
pub(super) struct CopySnapshotExpiry {
    pub world: Arc<World>,
    pub view: Arc<View>,
}

impl Task for CopySnapshotExpiry {
    async fn step(&mut self) -> NextRun {
        for snapshot in self.view.snapshots_for_copies() {
            if let Err(error) = self.update_expiry(&snapshot).await {
                let (instance, snapshot) = (&snapshot.instance, &snapshot.name);
                tracing::warn!(%instance, snapshot, %error, "cannot record when a snapshot expires; retrying");
            }
        }
        NextRun::After(INTERVAL)
    }
}

impl CopySnapshotExpiry {
    async fn update_expiry(&self, snapshot: &Snapshot) -> Result<()> {
        let uses_it = |instance: &Instance| {
            let restore = instance.spec.requests.restore.as_ref();
            restore.is_some_and(|restore| restore.source == snapshot.instance && restore.snapshot == snapshot.name)
        };
        let copies: Vec<_> =
            self.view.instances_where(uses_it).iter().map(|copy| self.view.snapshots_of(&copy.id)).collect();
        let copies: Vec<Vec<&Snapshot>> = copies.iter().map(|own| own.iter().map(Arc::as_ref).collect()).collect();
        let expiry = expiry_after_copy(snapshot, &copies, Now::read(self.world.clock.as_ref()));
        if expiry == snapshot.expiry() || snapshot.is_unfinished() {
            return Ok(());
        }

        // After a concurrent change, the next step decides again.
        let store = self.world.store.as_ref();
        let found: Option<Record<Snapshot>> =
            records::get(store, &records::snapshot_key(&snapshot.instance, &snapshot.name)).await?;
        if let Some(Record { value, revision }) = found.filter(|record| record.value == *snapshot) {
            store.txn(Txn::new().replace_snapshot(&value.with_expiry(expiry), revision)).await?;
        }
        Ok(())
    }
}
