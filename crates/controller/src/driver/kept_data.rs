//! Removes the quarantined data of deleted instances when it expires.

use std::{sync::Arc, time::Duration};

use cetcd_core::InstanceId;
use cetcd_driver::{NextRun, Task};
use cetcd_store::{
    Txn,
    kept_data::{self, KeptData},
    records::{self, Record},
    view::View,
};

use crate::{
    Result, World,
    error::{require_committed, required},
    world::fence,
};

/// Short, because an owner may ask for the removal. A poll reads only the view.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// The background task that removes expired data.
#[derive(Clone)]
pub(super) struct KeptDataExpiry {
    pub world: Arc<World>,
    pub view: Arc<View>,
}

impl Task for KeptDataExpiry {
    async fn step(&mut self) -> NextRun {
        let now = self.world.clock.now();
        let mut pause = POLL_INTERVAL;
        for kept in self.view.all_kept_data().iter().filter(|kept| kept.expires_at <= now) {
            let id = &kept.instance.id;
            if let Err(error) = remove_expired_data(&self.world, id).await {
                tracing::warn!(instance = %id, %error, "cannot remove the quarantined data of a deleted instance; retrying");
                pause = RETRY_INTERVAL;
            }
        }
        NextRun::After(pause)
    }
}

/// Removes the quarantined data of the deleted instance `id` and then its record, if the data has expired.
pub async fn remove_expired_data(world: &World, id: &InstanceId) -> Result<()> {
    let key = kept_data::key(id);
    let found: Option<Record<KeptData>> = records::get(world.store.as_ref(), &key).await?;
    let Some(Record { value: kept, revision }) = found.filter(|found| found.value.expires_at <= world.clock.now())
    else {
        return Ok(());
    };

    // The clean-up would also remove the members of an instance whose record was put back.
    if world.store.get(&records::instance_key(id)).await?.is_none() {
        let runtime = required(world.for_instance(&kept.instance), "the runtime of the instance")?;
        fence::confirm_leadership(world).await?;
        runtime.members.clean_up_instance(id).await?;
        tracing::info!(instance = %id, place = kept.place, "removed the quarantined data of a deleted instance");
    }
    require_committed(world.store.txn(Txn::new().remove(key, revision)).await?.succeeded, "the quarantined data")
}
