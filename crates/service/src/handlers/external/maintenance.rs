//! The owner's consent to the automatic defragmentation of an attached cluster, and its maintenance window.

use std::sync::Arc;

use cetcd_api::{
    Action, Effect, Error,
    actions::{ModifyEtcdMaintenance, ModifyEtcdMaintenanceRequest, ModifyEtcdMaintenanceResponse},
};
use cetcd_core::{
    Instance,
    base::window::OwnWindow,
    recorded::backup::Snapshot,
    report::reason::{Fact, Reason},
};
use cetcd_rules::changes::upkeep::{self, Surroundings};
use cetcd_store::Txn;

use crate::{
    Context, Handler, Service, handlers::instances::settings::parse_maintenance_window,
    states::refusal::only_for_external,
};

impl Handler<ModifyEtcdMaintenance> for Service {
    /// No task delays this action, because withdrawing the consent must take effect at once.
    async fn handle(
        &self,
        context: &Context,
        request: ModifyEtcdMaintenanceRequest,
    ) -> Result<ModifyEtcdMaintenanceResponse, Error> {
        let id = &request.instance_id;
        let window = request.maintenance_window.as_deref().map(parse_maintenance_window).transpose()?;

        self.retry_on_conflict(id, || async {
            let _alone = self.queues.lock_instance(id).await;
            let stored = self.load_instance_for_change(context, id).await?;
            let mut instance = stored.value.clone();
            if instance.spec.attachment().is_none() {
                return Err(only_for_external(&instance.id, ModifyEtcdMaintenance::INFO.name));
            }

            let had_consent = instance.spec.meta.auto_defrag;
            instance.spec.meta.auto_defrag = request.auto_defrag.unwrap_or(had_consent);
            if instance.spec.meta.auto_defrag && !had_consent {
                context.require_effect(Effect::ENABLES_DEFRAGMENTATION, &context.instance_resource(id))?;
            }
            if let Some(window) = &window {
                instance.spec.meta.window.clone_from(window);
            }

            let response = self.describe_maintenance(context, &instance).await;
            if instance == stored.value {
                return self.require_view_revision(stored.revision).await.map(|()| Some(response));
            }
            let txn = Txn::new().replace_instance(&instance, stored.revision);
            Ok(self.commit(txn).await?.then_some(response))
        })
        .await
    }
}

impl Service {
    async fn describe_maintenance(&self, context: &Context, instance: &Instance) -> ModifyEtcdMaintenanceResponse {
        let meta = &instance.spec.meta;
        let obstacles =
            if meta.auto_defrag { self.upkeep_obstacles(context, instance).await } else { Reason::default() };
        let blocked = (!obstacles.is_empty()).then(|| Reason::from(Fact::UpkeepBlocked { because: obstacles }));
        ModifyEtcdMaintenanceResponse {
            auto_defrag: meta.auto_defrag,
            maintenance_window: meta.window.as_ref().map_or("", OwnWindow::as_str).to_owned(),
            warnings: blocked.map(|reason| vec![context.language.select(reason.text())]),
        }
    }

    async fn upkeep_obstacles(&self, context: &Context, instance: &Instance) -> Reason {
        let is_possible_clone = self.storage.is_possible_clone().await;
        let status = self.view.status(&instance.id).unwrap_or_default();
        let snapshots = self.view.snapshots_of(&instance.id);
        let snapshots: Vec<&Snapshot> = snapshots.iter().map(Arc::as_ref).collect();
        let twins = self.view.instances_where(|other| upkeep::is_same_cluster(instance, other));
        let surroundings =
            Surroundings { snapshots: &snapshots, is_attached_twice: !twins.is_empty(), is_possible_clone };
        upkeep::obstacles(instance, &status, &surroundings, context.now)
    }
}
