//! The charge type of an instance, and RenewEtcdInstance.

use cetcd_api::{
    Error,
    actions::{
        DescribeEtcdCharge, DescribeEtcdChargeRequest, DescribeEtcdChargeResponse, RenewEtcdInstance,
        RenewEtcdInstanceRequest, RenewEtcdInstanceResponse,
    },
    refusal,
};
use cetcd_core::{
    Instance,
    desired::{lease::PaidPeriod, task::TaskKind},
    report::suggestion::Suggestion,
};

use crate::{Context, Handler, Service, steps::SuggestionExt};

fn prepaid_lease(context: &Context, instance: &Instance) -> Option<PaidPeriod> {
    instance.spec.meta.charge.paid_period(instance.created_at, context.now)
}

impl Handler<RenewEtcdInstance> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: RenewEtcdInstanceRequest,
    ) -> Result<RenewEtcdInstanceResponse, Error> {
        self.change_desired_state(context, &request.instance_id, TaskKind::ModifyAttribute, |instance| {
            if prepaid_lease(context, instance).is_none() {
                let id = &instance.id;
                return Err(refusal!(
                    OperationDenied,
                    "The instance `{id}` is billed by the hour, so it cannot be renewed. To switch to prepaid billing, set `ChargeType` to PREPAID with ModifyEtcdConfiguration.",
                    "实例 `{id}` 按小时计费，无法续费。如需改为预付费，请通过 ModifyEtcdConfiguration 将 `ChargeType` 设为 PREPAID。"
                )
                .with_suggested_action(Suggestion::Apply, "ModifyEtcdConfiguration"));
            }
            instance.spec.meta.charge =
                instance.spec.meta.charge.renewed(request.period, instance.created_at, context.now);
            Ok(())
        })
        .await?;
        let renewed = prepaid_lease(context, &*self.visible_instance(context, &request.instance_id)?);
        Ok(RenewEtcdInstanceResponse { expires_at: renewed.map_or_default(|lease| lease.ends.to_string()) })
    }
}

impl Handler<DescribeEtcdCharge> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdChargeRequest,
    ) -> Result<DescribeEtcdChargeResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let charge = &instance.spec.meta.charge;
        Ok(DescribeEtcdChargeResponse {
            charge_type: charge.kind.clone(),
            period: charge.period,
            renew_flag: charge.renew_flag.clone(),
            expires_at: prepaid_lease(context, &instance).map(|lease| lease.ends.to_string()),
        })
    }
}
