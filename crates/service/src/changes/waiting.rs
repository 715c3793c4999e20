//! Lets a restore or a deletion wait for a task that it cannot safely end. See `docs/design/api.md#tasks`.

use std::time::Duration;

use cetcd_api::{Error, refusal};
use cetcd_core::{
    Instance, Status, Task,
    desired::{
        migration::{Goal, Migration},
        task::TaskKind,
    },
};
use jiff::{SignedDuration, Timestamp};

use crate::{Context, Service};

/// How long one request waits. Clients give up after about a minute.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A finish that has not removed the source's members by then counts as stuck.
const MAX_FINISH_DURATION: SignedDuration = SignedDuration::from_mins(2);

/// Whether the open `task` is removing the members of a migration's source, and nothing is known to hold it up.
pub(crate) fn is_finish_under_way(instance: &Instance, status: &Status, task: Option<&Task>, now: Timestamp) -> bool {
    let is_finishing = Migration::while_source_remains(instance, status).is_some_and(|open| open.goal == Goal::Finish);
    let is_recent = |task: &Task| now.duration_since(task.created_at).abs() < MAX_FINISH_DURATION;
    let is_stuck = instance.spec.meta.pause.is_some() || status.is_source_down() || status.has_lost_history();
    is_finishing && !is_stuck && task.is_some_and(|task| task.kind == TaskKind::FinishMigration && is_recent(task))
}

impl Service {
    /// Waits while `is_awaited` accepts the records and the open task of the caller's instance `id`. Returns `false`
    /// after a timeout.
    pub(crate) async fn wait_while(
        &self,
        context: &Context,
        id: &str,
        is_awaited: impl Fn(&Instance, &Status, &Task) -> bool + Send + Sync,
    ) -> bool {
        let is_waiting = || {
            let instance = self.find_instance(context, id)?;
            let task = self.open_change_task(&instance.id)?;
            Some(is_awaited(&instance, self.view.status(&instance.id)?.as_ref(), &task))
        };
        let wait = async {
            while is_waiting() == Some(true) {
                self.timer.sleep(POLL_INTERVAL).await;
            }
        };
        self.with_timeout(WAIT_TIMEOUT, wait).await.is_some()
    }

    /// Waits until the finish of a migration has removed the source's members, or is stuck. Until then, the source may
    /// need the hosted members for its quorum.
    pub(crate) async fn await_migration_finish(&self, context: &Context, id: &str) -> Result<(), Error> {
        let is_under_way = |instance: &Instance, status: &Status, task: &Task| {
            is_finish_under_way(instance, status, Some(task), self.clock.now())
        };
        if self.wait_while(context, id, is_under_way).await {
            return Ok(());
        }
        Err(refusal!(
            ResourceUnavailable,
            "The migration of the instance `{id}` is still removing the source's members, so nothing was changed. Repeat the request.",
            "实例 `{id}` 的迁移仍在移除源集群的成员，尚未做任何更改。请重新发送请求。"
        ))
    }
}
