//! The WAL archive of an instance that is being deleted or released.

use cetcd_archive::record;
use cetcd_core::{Instance, backup::Outline};
use cetcd_store::{Result, kept_archive::KeptArchive};

use crate::World;

/// Returns the record that keeps the instance's archive restorable, or marks the archive for deletion.
pub(super) async fn leave(world: &World, instance: &Instance, delete: bool) -> Result<Option<KeptArchive>> {
    let store = world.store.as_ref();
    if record::get(store, &instance.id).await?.is_none() {
        return Ok(None);
    }
    if delete {
        record::update(store, &instance.id, |record| record.is_discarded = true).await?;
        return Ok(None);
    }
    let (account, region) = (instance.account.clone(), instance.region.clone());
    Ok(Some(KeptArchive { account, region, outline: Outline::of(&instance.spec) }))
}
