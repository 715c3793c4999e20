//! Changes that take time: desired state and a task in one transaction.

use cetcd_api::{Code, Error};
use cetcd_core::{
    Instance, Task,
    instance::Spec,
    reason::Fact,
    task::{StepState, TaskKind},
};
use cetcd_store::{
    Compare, Op, Txn,
    records::{self, Record},
};

use crate::{
    Context, Service,
    handlers::{instances::operations::require_unpaused, lookup::being_deleted, monitoring::selection::ExtraWrites},
};

/// A secret that is written with a change of desired state.
pub(crate) struct Secret {
    /// The revision of what it takes the place of.
    pub replaces: Compare,
    /// The write.
    pub write: Op,
}

/// A task that cannot be done and whose place a change takes.
pub(crate) struct Overtakes {
    /// Of which kind.
    pub kind: TaskKind,
    /// What its step under way says then.
    pub why: Fact,
    /// Whether the task is replaced only while one of its steps is failing.
    pub only_if_failing: bool,
}

impl Overtakes {
    /// Replaces a task of `kind` while one of its steps is failing.
    pub fn failing(kind: TaskKind, why: Fact) -> Self {
        Self { kind, why, only_if_failing: true }
    }
}

/// What goes with a change.
#[derive(Default)]
pub(crate) struct ChangeOptions {
    /// A secret that is written too. It may be what a task waits for: one of the same kind that is failing is ended,
    /// and this change takes its place.
    pub secret: Option<Secret>,
    /// So it is with one that the change overtakes.
    pub overtakes: Option<Overtakes>,
    /// What else is written.
    pub extra: ExtraWrites,
}

impl Service {
    /// Lets `change` alter the desired state of the caller's instance `id`. What the controller has to act upon
    /// gets a new generation and a task of `kind`, and is refused while another task is under way; what is only
    /// shown is written alone; what already is so changes nothing.
    pub(crate) async fn converge(
        &self,
        context: &Context,
        id: &str,
        kind: TaskKind,
        change: impl Fn(&mut Instance) -> Result<(), Error> + Send + Sync,
    ) -> Result<(), Error> {
        self.retry(id, || async {
            Ok(self.try_converge(context, id, kind, &change, ChangeOptions::default()).await?.then_some(()))
        })
        .await
    }

    /// One try of that; false where another change was quicker.
    pub(crate) async fn try_converge(
        &self,
        context: &Context,
        id: &str,
        kind: TaskKind,
        change: impl Fn(&mut Instance) -> Result<(), Error> + Send + Sync,
        with: ChangeOptions,
    ) -> Result<bool, Error> {
        let _alone = self.queues.enter(id).await;
        let ChangeOptions { secret, overtakes, extra } = with;
        let current = self.stored(context, id).await?;
        let mut wanted = current.value.clone();
        change(&mut wanted)?;
        if wanted == current.value {
            return Ok(true);
        }
        crate::changes::ownership::require_owner(context, &current.value.spec, &wanted.spec)?;
        self.require_runtime(Some(&current.value.spec), &wanted.spec)?;
        let mut txn = Txn::new().when(Compare::mod_revision(records::instance_key(&wanted.id), current.revision));
        let mut is_awaited = false;
        let mut before = current.value.spec.clone();
        if !only_shown(&current.value.spec, &wanted.spec) {
            self.require_paid(&wanted)?;
            require_unpaused(&wanted)?;
            let overtakes = overtakes.or(secret.as_ref().map(|_| Overtakes::failing(kind, Fact::OvertakenByPassword)));
            let failing = match &overtakes {
                Some(overtakes) => self.overtaken_task(&current.value, overtakes).await?,
                None => None,
            };
            if let (Some(Record { value: mut task, revision }), Some(overtakes)) = (failing, overtakes) {
                if current.value.spec.requests.deleting {
                    return Err(being_deleted(&wanted.id));
                }
                // What could not be reached is nothing to go back to.
                if let Some(former) = task.before.take() {
                    before = *former;
                }
                task.fail(overtakes.why, context.now);
                let key = records::task_key(&task);
                txn = txn.when(Compare::mod_revision(key, revision)).then(records::put_task(&task));
            } else {
                self.require_view(current.revision).await?;
                // What a task waits for may be given at any time: the one under way goes on with it.
                let waits = |task: &Task| task.kind != kind && task.kind != TaskKind::DeleteInstance;
                is_awaited = is_password(&current.value.spec, &wanted.spec)
                    && self.changing_task(&wanted.id).is_some_and(|task| waits(&task));
                if !is_awaited {
                    self.require_unchanging(&current.value)?;
                }
            }
            if !is_awaited {
                wanted.generation += 1;
                let task = Task::accepted(self.entropy.uuid(), kind, &wanted, context.now);
                let task = task.after(&before);
                txn = txn.when(Compare::absent(records::task_key(&task))).then(records::put_task(&task));
            }
        }
        if let Some(Secret { replaces, write }) = secret {
            txn = txn.when(replaces).then(write);
        }
        self.commit(extra.join(txn).then(records::put_instance(&wanted))).await
    }

    /// Refuses to change an instance that lets no client in since its lease has ended: the change could not end.
    pub(crate) fn require_paid(&self, instance: &Instance) -> Result<(), Error> {
        let id = &instance.id;
        if self.view.status(id).is_none_or(|status| status.isolated_since.is_none()) {
            return Ok(());
        }
        Err(Error::new(
            Code::OperationDenied,
            format!(
                "The prepaid period of the instance `{id}` has expired, and clients are blocked. Renew it with RenewEtcdInstance to restore access."
            ),
            format!("实例 `{id}` 的预付费已到期，客户端已无法连接。请通过 RenewEtcdInstance 续费以恢复访问。"),
        ))
    }

    /// The open task that `overtakes` replaces, if there is one.
    async fn overtaken_task(&self, instance: &Instance, overtakes: &Overtakes) -> Result<Option<Record<Task>>, Error> {
        let under_way = self.tasks_under_way(instance).await?;
        let fails = |task: &Task| task.steps.iter().any(|step| step.state == StepState::Failed);
        let is_replaced = |task: &Task| task.kind == overtakes.kind && (!overtakes.only_if_failing || fails(task));
        Ok(under_way.into_iter().find(|task| is_replaced(&task.value)))
    }
}

/// Whether two specifications differ only in the password of root.
fn is_password(before: &Spec, after: &Spec) -> bool {
    let mut same = after.clone();
    same.cluster.auth.password_generation = before.cluster.auth.password_generation;
    same == *before
}

/// Whether two specifications differ at most in what is kept to be shown, or to be known later.
fn only_shown(before: &Spec, after: &Spec) -> bool {
    after.is_same_but_for_meta(before)
}
