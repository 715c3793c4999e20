//! HibernateEtcdInstance and WakeEtcdInstance, and the final backup.

use std::sync::Arc;

use cetcd_api::{
    Code, Error, Text,
    actions::{
        HibernateEtcdInstance, HibernateEtcdInstanceRequest, HibernateEtcdInstanceResponse, WakeEtcdInstance,
        WakeEtcdInstanceRequest, WakeEtcdInstanceResponse,
    },
    refusal,
};
use cetcd_core::{
    Instance,
    desired::{instance::Hibernate, task::TaskKind},
    recorded::{backup::Snapshot, hibernation::is_hibernated, status::Phase},
    report::reason::Reason,
    security::expiry::user_ca_not_valid,
};
use cetcd_rules::changes::progress::phase;

use crate::{
    Context, Handler, Service,
    changes::{admission::Intent, converge::ChangeOptions},
    handlers::state_words::localized_state_name,
};

/// The snapshot that was taken for a hibernation.
pub(crate) struct FinalBackup {
    pub snapshot: Arc<Snapshot>,
    /// Whether it is known to have the last revision that the members wrote.
    pub is_complete: bool,
}

impl Handler<HibernateEtcdInstance> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: HibernateEtcdInstanceRequest,
    ) -> Result<HibernateEtcdInstanceResponse, Error> {
        let skip_backup = request.skip_backup.unwrap_or(false);
        self.change_hibernation(context, &request.instance_id, TaskKind::HibernateInstance, |instance| {
            if instance.spec.cluster.hibernate.is_none() {
                self.require_ready_to_hibernate(context, instance)?;
            } else if !skip_backup || self.view.status(&instance.id).is_some_and(|status| status.is_dormant()) {
                return Ok(());
            }
            instance.spec.cluster.hibernate = Some(Hibernate { skip_backup });
            Ok(())
        })
        .await?;
        Ok(HibernateEtcdInstanceResponse {})
    }
}

impl Handler<WakeEtcdInstance> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: WakeEtcdInstanceRequest,
    ) -> Result<WakeEtcdInstanceResponse, Error> {
        self.require_valid_ca(context, &request.instance_id).await?;
        self.change_hibernation(context, &request.instance_id, TaskKind::WakeInstance, |instance| {
            instance.spec.cluster.hibernate = None;
            Ok(())
        })
        .await?;
        Ok(WakeEtcdInstanceResponse {})
    }
}

impl Service {
    /// Accepts a hibernate or wake request. It replaces an open task of either kind.
    async fn change_hibernation(
        &self,
        context: &Context,
        id: &str,
        kind: TaskKind,
        change: impl Fn(&mut Instance) -> Result<(), Error> + Send + Sync,
    ) -> Result<(), Error> {
        self.retry_on_conflict(id, || async {
            let options = ChangeOptions { intent: Intent::Hibernation, ..ChangeOptions::default() };
            Ok(self.try_change_desired_state(context, id, kind, &change, options).await?.then_some(()))
        })
        .await
    }

    /// Refuses a wake that could not finish, because no member is started while a user's CA is not valid.
    async fn require_valid_ca(&self, context: &Context, id: &str) -> Result<(), Error> {
        let instance = self.load_instance_for_change(context, id).await?.value;
        let is_dormant = self.view.status(&instance.id).is_some_and(|status| status.is_dormant());
        if instance.spec.cluster.hibernate.is_none() || !is_dormant {
            return Ok(());
        }
        let validity = self.supplied_ca(&instance).await?.map(|ca| ca.validity);
        let Some(validity) = validity.filter(|validity| !validity.is_valid_at(context.now)) else { return Ok(()) };
        let reason = Reason::from(user_ca_not_valid(&instance.id, validity));
        Err(Error::new(
            Code::OperationDenied,
            Text::new(
                format!("The instance `{id}` cannot wake: {}. Then wake it again.", reason.english()),
                format!("实例 `{id}` 无法唤醒：{}，然后再次唤醒。", reason.chinese()),
            ),
        ))
    }

    /// Refuses an unhealthy cluster, which might not start again. If a task is open, the decision is left to admission.
    fn require_ready_to_hibernate(&self, context: &Context, instance: &Instance) -> Result<(), Error> {
        let id = &instance.id;
        let phase = phase(instance, self.view.status(id).as_deref(), None, context.now);
        if matches!(phase, Phase::Running | Phase::Isolated) || self.open_change_task(id).is_some() {
            return Ok(());
        }
        let phase = localized_state_name(phase.as_str());
        Err(refusal!(
            OperationDenied,
            [phase],
            "The instance `{id}` is {phase}. It can hibernate only when it is running and all members are healthy. See `cetcd status {id}`.",
            "实例 `{id}` 当前状态为“{phase}”，所有成员正常运行后才能休眠。请查看 `cetcd status {id}`。"
        ))
    }

    /// The API's word for the progress of a hibernation.
    pub(crate) fn hibernation_state(&self, instance: &Instance) -> Option<String> {
        let status = self.view.status(&instance.id)?;
        let state = match instance.spec.cluster.hibernate {
            _ if instance.spec.requests.is_being_deleted() => None,
            Some(_) if is_hibernated(instance, &status) => Some("hibernated"),
            Some(_) => Some("hibernating"),
            None => status.hibernation.map(|_| "waking"),
        };
        state.map(str::to_owned)
    }

    /// The final backup, unless its record shows that it cannot be restored.
    pub(crate) fn final_backup(&self, instance: &Instance) -> Option<FinalBackup> {
        let status = self.view.status(&instance.id).filter(|status| status.hibernation.is_some())?;
        let name = status.final_backup.clone()?;
        let snapshots = self.view.snapshots_of(&instance.id);
        let snapshot = snapshots.iter().find(|one| one.name == name && one.is_good() && one.trouble.is_none())?;
        let revision = snapshot.contents.as_ref()?.revision;
        Some(FinalBackup {
            snapshot: Arc::clone(snapshot),
            is_complete: status.final_revision.is_some_and(|last| revision >= last),
        })
    }
}
