//! The count of the service's [running time](RunningTime).

use cetcd_core::base::running_time::RunningTime;

use crate::{Result, Store, records::Decode, update};

/// The key of the record.
pub const KEY: &str = "/running-time";

impl Decode for RunningTime {}

/// Adds to the count. The seconds are dropped if other writers keep changing it.
pub async fn add(store: &dyn Store, seconds: u64) -> Result<()> {
    let add = |count: &mut RunningTime| {
        count.0 = count.0.saturating_add(seconds);
        true
    };
    update(store, KEY, add).await.map(drop)
}
