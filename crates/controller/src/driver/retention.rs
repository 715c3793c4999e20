//! Removes old tasks from the store.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use cetcd_core::{Clock, desired::task::TaskState};
use cetcd_driver::{Next, Task};
use cetcd_store::{Store, Txn, records, view::View};

const EVERY: Duration = Duration::from_hours(1);

/// This many expired tasks are kept, because a clock that jumps forward makes every task look old.
const TASKS_KEPT: usize = 200;

/// The background task that removes old tasks.
#[derive(Clone)]
pub struct Retention {
    /// The store that has the tasks.
    pub store: Arc<dyn Store>,
    /// The view of that store.
    pub view: Arc<View>,
    /// The clock for the tasks' age.
    pub clock: Arc<dyn Clock>,
    /// How long a finished task is kept.
    pub keep_for: Duration,
}

impl Task for Retention {
    async fn step(&mut self) -> Next {
        let now = self.clock.now();
        let mut old = self.view.tasks_where(|task| {
            let age = now.duration_since(task.updated_at);
            task.state != TaskState::Process && age.as_secs_f64() > self.keep_for.as_secs_f64()
        });
        old.sort_by_key(|task| Reverse(task.updated_at));
        for task in old.into_iter().skip(TASKS_KEPT) {
            if let Err(error) = self.store.txn(Txn::new().delete(records::task_key(&task))).await {
                tracing::warn!(task = task.id, %error, "cannot remove an old task; retrying in an hour");
            }
        }
        Next::Every(EVERY)
    }
}
