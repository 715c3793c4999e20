//! Counts the time for which the service runs.

use std::{sync::Arc, time::Duration};

use cetcd_driver::{NextRun, Task};
use cetcd_store::{Store, running_time, view::View};
use tokio::time::Instant;

/// Each step is a write to the store. A restart loses the time since the last one.
const SAVE_INTERVAL: Duration = Duration::from_mins(10);

/// The background task that adds to the stored running time.
#[derive(Clone)]
pub(super) struct RunningTimeCounter {
    pub store: Arc<dyn Store>,
    pub view: Arc<View>,
    pub stepped_at: Option<Instant>,
}

impl Task for RunningTimeCounter {
    #[expect(clippy::disallowed_methods, reason = "this is the source of the `Clock`'s running time")]
    async fn step(&mut self) -> NextRun {
        // The limit is for a monotonic clock that jumps too, as when a virtual machine is resumed.
        let elapsed = self.stepped_at.replace(Instant::now()).map(|at| at.elapsed().min(2 * SAVE_INTERVAL));
        let has_data = self.view.instance_count() > 0 || !self.view.deleted_ids_with_backups().is_empty();
        if let Some(elapsed) = elapsed.filter(|_| has_data)
            && let Err(error) = running_time::add(self.store.as_ref(), elapsed.as_secs()).await
        {
            tracing::warn!(%error, "cannot record the running time, so data expires later");
        }
        NextRun::After(SAVE_INTERVAL)
    }
}
