//! The effect of a request on an open task. See `docs/design/api.md#tasks`.
//!
//! A request may supply something that the task is waiting for, correct the task, or be a disaster recovery. The states
//! that the action declares decide whether the request is then accepted. Cancellation targets the task itself and has
//! its own handler.

use cetcd_api::{Case, Error};
use cetcd_core::{
    Instance, Status, Task,
    desired::{
        instance::Spec,
        task::{StepName, StepState, TaskKind},
    },
    report::reason::Fact,
};
use cetcd_rules::{
    changes::cancel::{CancelError, spec_after_cancel},
    diagnosis::causes::awaits_password,
};
use cetcd_store::{
    Txn,
    records::{self, Record},
};

use super::commit::store_error;
use crate::{Context, Service};

/// How a request relates to a task that may be open.
#[derive(Debug, Clone, Default)]
pub(crate) enum Intent {
    /// An ordinary change.
    #[default]
    Change,
    /// It carries root's password.
    Password {
        /// Whether authentication is known to be on already, so that `EnableAuth` only confirms it.
        auth_is_on: bool,
    },
    /// It carries pod settings, a storage class or annotations of Services, which the open task may be waiting for.
    Objects,
    /// It carries CPU and memory, which may correct those that a pod cannot get.
    Resources,
    /// It replaces a failing task of this kind, which ends with this reason.
    Corrects(TaskKind, Fact),
    /// It aborts or finishes a migration, and replaces any open task, which ends with this reason.
    Supersedes(Fact),
    /// It replaces a user's CA that has expired. No task can finish before that.
    ReplacesExpiredCa,
    /// It hibernates or wakes the instance, and replaces an open task that does either.
    Hibernation,
    /// A disaster recovery.
    Rescue(Rescue),
}

/// The disaster recovery requests. Each one ends any open task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rescue {
    Recover,
    Restore,
    Delete,
}

/// The outcome of admitting a request.
pub(crate) enum Admission {
    /// The open task continues with what the request supplies. There is no new task or generation.
    Joins,
    /// The request gets a task. Cancelling that task restores this desired state.
    Starts(Box<Spec>),
}

/// The effect of a request on the open task.
enum Resolution {
    Joins,
    Ends(Fact),
}

/// The state that a request is admitted against, and the writes that its admission needs.
pub(crate) struct AdmissionState {
    /// The instance that the request changes. For a [`Rescue`], a pending change that could block it is already
    /// reverted.
    pub instance: Instance,
    intent: Intent,
    open: Option<Record<Task>>,
    is_withdrawn: bool,
    txn: Txn,
}

/// `spec` with the pod settings, the storage class and the annotations of Services that `other` has.
fn with_kubernetes_settings_from(spec: &Spec, other: &Spec) -> Spec {
    let mut spec = spec.clone();
    spec.cluster.pod_settings.clone_from(&other.cluster.pod_settings);
    spec.cluster.storage_class.clone_from(&other.cluster.storage_class);
    spec.cluster.service_annotations.clone_from(&other.cluster.service_annotations);
    spec.requests.changed_storage_class = other.requests.changed_storage_class;
    spec
}

/// Whether the request changes only pod settings, the storage class or Service annotations, and `task` creates the
/// instance or changes these settings too. A creation cannot be cancelled, so it would otherwise wait forever for pods
/// that cannot be scheduled.
fn corrects_kubernetes_settings(task: &Task, current: &Spec, wanted: &Spec) -> bool {
    let sets_them = task.generation == 1
        || task
            .before
            .as_ref()
            .is_some_and(|before| with_kubernetes_settings_from(current, before).cluster != current.cluster);
    sets_them
        && !current.requests.is_being_deleted()
        && with_kubernetes_settings_from(current, wanted).equals_ignoring_meta(wanted)
}

/// Whether the request changes only the resources of pods, and `task` is failing or changes them too.
fn corrects_resources(task: &Task, current: &Spec, wanted: &Spec) -> bool {
    let mut expected = current.clone();
    expected.cluster.resources = wanted.cluster.resources;
    let sets_them = task.before.as_ref().is_some_and(|before| before.cluster.resources != current.cluster.resources);
    (sets_them || task.is_failing()) && !current.requests.is_being_deleted() && expected.equals_ignoring_meta(wanted)
}

impl Service {
    /// Reads the open task of `current`. A task is accepted in the transaction that changes its instance, so the
    /// precondition on the instance ensures that no task is missed. Callers box this future, because it would otherwise
    /// enlarge the future of every handler.
    pub(crate) async fn load_admission_state(
        &self,
        context: &Context,
        current: &Record<Instance>,
        intent: Intent,
    ) -> Result<Box<AdmissionState>, Error> {
        let mut instance = current.value.clone();
        let mut txn = Txn::new().if_instance_at(&instance.id, current.revision);
        // An ordinary change never writes the open task, so the view is enough for it.
        let tasks = if matches!(intent, Intent::Change) { Vec::new() } else { self.open_tasks(&instance).await? };
        let open = tasks.into_iter().find(|task| task.value.kind.changes_instance());
        let mut is_withdrawn = false;
        if let (Intent::Rescue(rescue), Some(task)) = (&intent, &open)
            && could_block_rescue(&task.value, *rescue)
        {
            let key = records::status_key(&instance.id);
            let status = records::get::<Status>(self.store.as_ref(), &key).await;
            let status = status.map_err(|error| store_error("read a status", &error))?;
            if let Ok(spec) =
                spec_after_cancel(&task.value, &current.value, status.as_ref().map(|status| &status.value))
            {
                instance.spec = spec;
                // A rescue never weakens authentication.
                instance.spec.cluster.auth = current.value.spec.cluster.auth;
                txn = txn.if_status_at(&instance.id, status.map_or(0, |status| status.revision));
                txn = self.pin_former_prometheus(context, &current.value, &mut instance).await.add_to(txn);
                is_withdrawn = true;
            }
        }
        Ok(Box::new(AdmissionState { instance, intent, open, is_withdrawn, txn }))
    }

    /// Decides whether the instance of `gate` may change to `wanted`. Returns the start of the request's transaction. The
    /// view must have reached the instance's revision, unless the request is a rescue.
    pub(crate) fn admit_change(
        &self,
        context: &Context,
        gate: AdmissionState,
        wanted: &Spec,
    ) -> Result<(Admission, Txn), Error> {
        let AdmissionState { instance, intent, open, is_withdrawn, txn } = gate;
        let is_rescue = matches!(intent, Intent::Rescue(_));
        let mut cases = if matches!(intent, Intent::ReplacesExpiredCa) { vec![Case::ExpiredCa] } else { Vec::new() };
        let Some(Record { value: mut task, revision }) = open else {
            let in_view = self.open_change_task(&instance.id).filter(|_| !is_rescue);
            self.require_state_allows_with_task(context, &instance, in_view.as_deref(), &cases)?;
            return Ok((Admission::Starts(Box::new(instance.spec)), txn));
        };
        if matches!(intent, Intent::Hibernation) {
            // Cancelling the new task restores the desired state of the request that it replaces.
            task.before = None;
        }
        let resolution = if is_withdrawn {
            Some(Resolution::Ends(Fact::WithdrawnForRecovery))
        } else {
            self.resolve_open_task(intent, &task, &instance, wanted)
        };
        cases.extend(resolution.is_some().then_some(Case::ResolvesTask));
        self.require_state_allows_with_task(context, &instance, Some(&task), &cases)?;
        // Without a resolution, the action's declared states have allowed a second task, which is a bug.
        let Resolution::Ends(why) = resolution.ok_or_else(Error::internal)? else { return Ok((Admission::Joins, txn)) };
        // A rescue never returns to a state that the open task could not reach.
        let before = task.before.take().filter(|_| !is_rescue).unwrap_or_else(|| Box::new(instance.spec));
        task.fail(why, context.now);
        let txn = txn.replace_task(&task, revision);
        Ok((Admission::Starts(before), txn))
    }

    /// Returns `None` if the request can neither join nor replace `task`.
    fn resolve_open_task(&self, intent: Intent, task: &Task, instance: &Instance, wanted: &Spec) -> Option<Resolution> {
        let is_stuck = |kind| task.kind == kind && task.is_failing();
        let has_replaced_data = || {
            let status = self.view.status(&instance.id);
            let cancelled = spec_after_cancel(task, instance, status.as_deref());
            matches!(cancelled, Err(CancelError::RestoreIsCommitted))
        };
        let why = match intent {
            Intent::Rescue(Rescue::Delete) if wanted.deletion_keeping_data().is_some() && has_replaced_data() => {
                Fact::RestoreEndsBeforeDeletion
            }
            Intent::Rescue(Rescue::Delete) => Fact::OvertakenByDeletion,
            Intent::Rescue(Rescue::Recover) => Fact::OvertakenByRecovery,
            Intent::Rescue(Rescue::Restore) if task.kind == TaskKind::RestoreRemoteSnapshot => {
                Fact::OvertakenByAnotherRestore
            }
            Intent::Rescue(Rescue::Restore) => Fact::OvertakenByRestore,
            Intent::ReplacesExpiredCa => return Some(Resolution::Joins),
            Intent::Hibernation if matches!(task.kind, TaskKind::HibernateInstance | TaskKind::WakeInstance) => {
                if wanted.cluster.hibernate.is_some() {
                    Fact::HibernationRequested
                } else {
                    Fact::WakeRequested
                }
            }
            Intent::Corrects(kind, why) if is_stuck(kind) => why,
            Intent::Supersedes(why) => why,
            // Cancelling a change of attributes reverts the password, so a password cannot join one.
            Intent::Password { .. } if is_stuck(TaskKind::ModifyAttribute) => Fact::OvertakenByPassword,
            Intent::Password { auth_is_on } if task.kind != TaskKind::ModifyAttribute => {
                let is_awaited = self.view.status(&instance.id).is_some_and(|status| awaits_password(&status));
                let joins = only_supplies_password(&instance.spec, wanted, auth_is_on || is_awaited);
                return joins.then_some(Resolution::Joins);
            }
            Intent::Objects if corrects_kubernetes_settings(task, &instance.spec, wanted) => {
                return Some(Resolution::Joins);
            }
            Intent::Resources if corrects_resources(task, &instance.spec, wanted) => return Some(Resolution::Joins),
            Intent::Change
            | Intent::Resources
            | Intent::Objects
            | Intent::Password { .. }
            | Intent::Corrects(..)
            | Intent::Hibernation => return None,
        };
        Some(Resolution::Ends(why))
    }
}

/// Whether the task's change might never converge. A restore or recovery that inherited it could neither finish nor be
/// cancelled. Other changes need nothing from outside the cluster, and continue afterwards.
fn could_block_rescue(task: &Task, rescue: Rescue) -> bool {
    match task.kind {
        _ if rescue == Rescue::Delete => false,
        TaskKind::UpgradeInstance
        | TaskKind::DowngradeInstance
        | TaskKind::ModifyConfiguration
        | TaskKind::EnableInternet
        | TaskKind::HibernateInstance => true,
        // If this step failed, the task's new members may have no addresses.
        TaskKind::ResizeInstance | TaskKind::ModifyAttribute => {
            task.steps.iter().any(|step| step.name == StepName::PrepareEnv && step.state == StepState::Failed)
        }
        TaskKind::RestoreRemoteSnapshot => rescue == Rescue::Recover,
        TaskKind::CreateInstance
        | TaskKind::DeleteInstance
        | TaskKind::ReleaseInstance
        | TaskKind::RecoverInstance
        | TaskKind::CreateSnapshot
        | TaskKind::RotateCredentials
        | TaskKind::DisableInternet
        | TaskKind::WakeInstance
        | TaskKind::StartMigration
        | TaskKind::FinishMigration
        | TaskKind::AbortMigration => false,
    }
}

/// Whether root's password is the only change that `wanted` asks of the cluster.
fn only_supplies_password(current: &Spec, wanted: &Spec, auth_is_on: bool) -> bool {
    let mut rest = wanted.clone();
    rest.cluster.auth.password_generation = current.cluster.auth.password_generation;
    if auth_is_on {
        rest.cluster.auth.enabled = current.cluster.auth.enabled;
    }
    rest.equals_ignoring_meta(current)
}
