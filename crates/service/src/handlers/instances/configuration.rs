//! ModifyEtcdConfiguration: compaction, sizing, billing and monitoring.

use cetcd_api::{
    Code, Error,
    actions::{ModifyEtcdConfiguration, ModifyEtcdConfigurationRequest, ModifyEtcdConfigurationResponse},
    refusal,
    structures::EtcdResources,
    values::ChargeType,
};
use cetcd_core::{
    Instance,
    desired::{
        instance::{Quantities, Resources, Spec},
        lease,
        task::TaskKind,
    },
    recorded::prometheus::desired_prometheus,
    report::reason::Fact,
};

use super::parameters;
use crate::{
    Context, Handler, Service,
    changes::{admission::Intent, converge::ChangeOptions},
    handlers::monitoring::selection::{self, PrometheusChoice},
};

impl Handler<ModifyEtcdConfiguration> for Service {
    /// Omitted parameters keep their value. A request is applied completely or not at all.
    async fn handle(
        &self,
        context: &Context,
        request: ModifyEtcdConfigurationRequest,
    ) -> Result<ModifyEtcdConfigurationResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let vpc = self.networks.vpc(&instance.region, &instance.spec.cluster.vpc_id);
        let watch = request
            .monitor_settings
            .map(|wanted| selection::parse_prometheus_choice(wanted, vpc))
            .transpose()?
            .flatten();
        let kept_history = request.auto_compaction_settings.as_ref().and_then(parameters::kept_history);
        let compaction = request.auto_compaction_settings.map(parameters::parse_auto_compaction).transpose()?;
        let sizing = request.instance_config.map(|config| {
            let number = |n: u64, name: &str| {
                u32::try_from(n).ok().filter(|n| *n > 0).ok_or_else(|| Error::wrong_value(n, name))
            };
            let resources = Resources::from_cores_and_gib(
                number(config.cpu, "InstanceConfig.Cpu")?,
                number(config.mem, "InstanceConfig.Mem")?,
            );
            Ok::<_, Error>((resources, parameters::parse_cluster_size(config.size, "InstanceConfig.Size")?))
        });
        let (whole, size) = sizing.transpose()?.unzip();
        let resources = match &request.resources {
            Some(_) if whole.is_some() => return Err(conflicting_resources_error()),
            Some(wanted) => Some(parse_resources(wanted)?),
            None => whole.map(Some),
        };
        let charge = match (request.charge_type, request.prepaid_config) {
            (None, None) => None,
            // Period settings without a charge type apply only to an instance that is already prepaid.
            (None, Some(_)) if instance.spec.meta.charge.kind != lease::PREPAID => None,
            (None, prepaid) => Some(parameters::parse_charge(Some(ChargeType::Prepaid), prepaid, "PrepaidConfig")?),
            (kind, prepaid) => Some(parameters::parse_charge(kind, prepaid, "PrepaidConfig")?),
        };
        let (id, kind) = (&request.instance_id, TaskKind::ModifyConfiguration);
        self.retry_on_conflict(id, || async {
            let mut with = ChangeOptions::default();
            if resources.is_some() && instance.spec.hosting.kubernetes().is_some() {
                with.intent = Intent::Resources;
            }
            let mut monitor = None;
            if let Some(watch) = &watch {
                let current = self.load_instance_for_change(context, id).await?.value;
                // If the Prometheus is unchanged, there is no need to check that it serves.
                if !is_same_prometheus(&current, watch) {
                    let (chosen, extra) = self.prepare_prometheus(context, watch).await?;
                    monitor = Some(chosen);
                    with.extra = extra;
                    // A request may replace a chosen Prometheus that never comes up.
                    with.intent = Intent::Corrects(kind, Fact::OvertakenByConfiguration);
                }
            }
            let alter = |instance: &mut Instance| {
                if let Some(size) = size {
                    self.require_quorum_to_resize(instance, size)?;
                }
                let before = instance.spec.clone();
                let spec = &mut instance.spec;
                if let Some(compaction) = &compaction {
                    spec.cluster.auto_compaction.clone_from(compaction);
                }
                spec.meta.kept_history = kept_history.unwrap_or(spec.meta.kept_history);
                spec.cluster.resources = resources.unwrap_or(spec.cluster.resources);
                spec.cluster.size = size.unwrap_or(spec.cluster.size);
                if let Some(charge) = &charge {
                    spec.meta.charge = spec.meta.charge.with_billing_change(charge, instance.created_at, context.now);
                }
                if let Some(monitor) = &monitor {
                    spec.cluster.monitor.clone_from(monitor);
                }

                let is_held = self.view.status(&instance.id).is_some_and(|status| status.holds_memory_limit());
                if is_held && resources.is_some() && confirms_memory_limit(&before, spec) {
                    spec.cluster.limit_confirmations += 1;
                }
                Ok(())
            };
            let is_written = self.try_change_desired_state(context, id, kind, &alter, with).await?;
            Ok(is_written.then_some(ModifyEtcdConfigurationResponse {}))
        })
        .await
    }
}

/// Whether a request with resources is about the memory limit. One that changes anything else repeats the limit only
/// because its structure requires that.
fn confirms_memory_limit(before: &Spec, after: &Spec) -> bool {
    let limit = |spec: &Spec| spec.cluster.resources.and_then(|resources| resources.limits.memory_bytes);
    limit(before) != limit(after) || before == after
}

fn parse_resources(wanted: &EtcdResources) -> Result<Option<Resources>, Error> {
    let read = || {
        let requests = Quantities::parse(wanted.cpu_request.as_deref(), wanted.memory_request.as_deref())?;
        Resources::new(requests, Quantities::parse(wanted.cpu_limit.as_deref(), wanted.memory_limit.as_deref())?)
    };
    read().map_err(|error| Error::new(Code::InvalidParameterValue, error.0))
}

fn conflicting_resources_error() -> Error {
    refusal!(
        InvalidParameterValue,
        "`InstanceConfig` and `Resources` both set the CPU and memory. Send only one of them.",
        "`InstanceConfig` 和 `Resources` 都会设置 CPU 和内存，请只传其中一个。"
    )
}

fn is_same_prometheus(current: &Instance, watch: &PrometheusChoice) -> bool {
    match watch {
        PrometheusChoice::Unwatched => desired_prometheus(current).is_none(),
        PrometheusChoice::Existing(id) => desired_prometheus(current) == Some(id),
        PrometheusChoice::New(_) => false,
    }
}
