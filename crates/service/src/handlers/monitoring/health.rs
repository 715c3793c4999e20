//! The health of instances: the conditions that the controller recorded, with advice.

use std::{collections::BTreeMap, sync::Arc};

use cetcd_api::{
    Error,
    actions::{
        DescribeEtcdHealth, DescribeEtcdHealthRequest, DescribeEtcdHealthResponse, DescribeEtcdHealthSummary,
        DescribeEtcdHealthSummaryRequest, DescribeEtcdHealthSummaryResponse,
    },
    structures::{EtcdActivity, EtcdCondition, EtcdHealthSummary},
};
use cetcd_core::{
    Instance,
    recorded::recovery::QuorumLoss,
    report::{
        activity::Activity,
        condition::{self, Condition, ConditionKind},
        health::Health,
        suggestion::Suggestion,
    },
};
use cetcd_rules::{
    backups::restorable::{RestorePoint, State, is_salvaged_as_latest},
    diagnosis::{
        Diagnosis,
        advice::Advice,
        next_step::NextStep,
        restore_step,
        situation::{RestoreOutlook, Situation},
    },
    plan::Rule,
};
use jiff::{SignedDuration, Timestamp};

use super::{alarms::alarm_states, shared_hosts::shared_hosts};
use crate::{Context, Handler, Service, changes::ownership, handlers::lookup::format_api_time, spans, steps};

impl Handler<DescribeEtcdHealth> for Service {
    /// Until the controller's first observation, an instance's health is unknown and it is not reported as healthy.
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdHealthRequest,
    ) -> Result<DescribeEtcdHealthResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let mut conditions = self.monitor.all_conditions(&instance, context.now);
        // The monitor's condition is the same for all accounts, and each may see only its own deleted instances.
        if let Some(disk) = conditions.iter_mut().find(|one| one.kind == ConditionKind::HostDiskLeft && !one.holds) {
            disk.reason = disk.reason.clone().and(self.deleted_instances_holding_space(context));
        }
        let diagnosis = Diagnosis::from_conditions(&conditions).with_advice(self.advice(&instance, context.now));
        let backup = self.final_backup(&instance);
        let version = self.version_report(context, &instance, &conditions);
        let raised = self.view.status(&instance.id).map_or_default(|status| status.alarms);
        Ok(DescribeEtcdHealthResponse {
            alarms: Some(alarm_states(raised, &conditions)),
            healthy: diagnosis.is_healthy() && self.is_awake(&instance),
            state: Some(self.overall_health(&instance, &diagnosis).as_str().to_owned()),
            hibernation: self.hibernation_state(&instance),
            owner: ownership::describe_owner(&instance),
            final_backup_complete: backup.as_ref().map(|backup| backup.is_complete),
            final_backup: backup.map(|backup| backup.snapshot.name.clone()),
            main_condition: diagnosis.main_condition().map(|main| main.kind.as_str().to_owned()),
            version_needs_action: version.notice.is_some().then_some(version.needs_action),
            version_notice: version.notice,
            conditions: Some(
                conditions
                    .iter()
                    .map(|condition| {
                        to_api_condition(context, &instance, condition, &diagnosis, version.advice.as_deref())
                    })
                    .collect(),
            ),
            activity: self
                .view
                .status(&instance.id)
                .and_then(|status| Some(describe_activity(context, status.activity.as_ref()?))),
            stale_since: self.stale_since(&instance).map(format_api_time),
            data_lost: self.has_lost_all_data(&instance),
            shared_hosts: self
                .view
                .status(&instance.id)
                .map(|status| shared_hosts(&instance, &status, context.language)),
        })
    }
}

impl Handler<DescribeEtcdHealthSummary> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdHealthSummaryRequest,
    ) -> Result<DescribeEtcdHealthSummaryResponse, Error> {
        let ids = request.instance_ids.unwrap_or_default();
        let found = if ids.is_empty() { self.visible_instances(context) } else { self.instances_by_ids(context, &ids) };
        let summary = |instance: &Arc<Instance>| {
            let conditions = self.monitor.all_conditions(instance, context.now);
            let diagnosis = Diagnosis::from_conditions(&conditions);
            let worst = diagnosis.main_condition();
            let diagnosis = diagnosis.with_advice(worst.and_then(|_| self.advice(instance, context.now)));
            let (title, cause) = worst.map_or_default(Condition::title_and_cause);
            let step = worst.map(|worst| first_step(instance, worst, &diagnosis));
            EtcdHealthSummary {
                instance_id: instance.id.to_string(),
                healthy: diagnosis.is_healthy() && self.is_awake(instance),
                state: Some(self.overall_health(instance, &diagnosis).as_str().to_owned()),
                hibernation: self.hibernation_state(instance),
                owner: ownership::describe_owner(instance),
                severity: worst.map_or("", |worst| worst.severity().as_str()).to_owned(),
                trouble: context.language.select(title),
                reason: context.localized_reason(&cause),
                reason_is_pause: Some(cause.is_pause()),
                reason_spans: Some(spans::of_reason(&cause, context.language)),
                next_command: step.as_ref().map_or_default(|step| step.command(&instance.id)),
                next_step: step.map(|step| steps::to_api_next_step(&step, "", "", context.language)),
                last_backup_at: self
                    .restorable_from_records(&instance.id)
                    .newest
                    .map(|newest| format_api_time(newest.time())),
                database_size: self.monitor.database_bytes(&instance.id),
                stale_since: self.stale_since(instance).map(format_api_time),
                public_endpoint: self.open_public_endpoint(instance),
            }
        };

        // Other accounts are tenants, who cannot change the server's settings.
        let production_gaps = (&*context.account == crate::accounts::ROOT_ACCOUNT).then(|| {
            let gaps = self.setup.gaps(found.iter().map(Arc::as_ref));
            gaps.into_iter().map(|gap| gap.as_str().to_owned()).collect()
        });
        Ok(DescribeEtcdHealthSummaryResponse { instances: Some(found.iter().map(summary).collect()), production_gaps })
    }
}

/// How long the recorded status is still shown after the controller has stopped updating it. A restart or a change of
/// leader takes less time, and programs treat `abnormal` as an outage.
const STALE_STATUS_GRACE: SignedDuration = SignedDuration::from_secs(3);

/// The status of a member that was running at its last observation, if that observation is too old.
pub(crate) const UNKNOWN_MEMBER_STATUS: &str = "Unknown";

impl Service {
    fn is_awake(&self, instance: &Instance) -> bool {
        self.view.status(&instance.id).is_none_or(|status| status.hibernation.is_none())
    }

    /// The health from the diagnosis, adjusted for facts that no condition covers: a stale status, lost data and
    /// hibernation.
    fn overall_health(&self, instance: &Instance, diagnosis: &Diagnosis<'_>) -> Health {
        match diagnosis.health() {
            _ if self.stale_since(instance).is_some() => Health::Unknown,
            _ if self.has_lost_all_data(instance) => Health::DataLost,
            Health::Healthy | Health::Unknown if !self.is_awake(instance) => Health::Planned,
            health => health,
        }
    }

    fn stale_since(&self, instance: &Instance) -> Option<Timestamp> {
        self.monitor.staleness(&instance.id).map(|(since, _)| since)
    }

    /// Whether the status is too old for the instance and its members to be shown as running.
    pub(crate) fn is_status_stale(&self, instance: &Instance, now: Timestamp) -> bool {
        self.stale_since(instance).is_some_and(|since| now.duration_since(since).abs() >= STALE_STATUS_GRACE)
    }

    fn has_lost_all_data(&self, instance: &Instance) -> bool {
        self.stale_since(instance).is_none()
            && self
                .view
                .status(&instance.id)
                .is_some_and(|status| status.quorum.loss().is_some_and(QuorumLoss::is_all_data_lost))
    }

    /// The step for the instance's main cause.
    pub fn next_step(&self, instance: &Instance, now: Timestamp) -> Option<NextStep> {
        self.advice(instance, now).map(|advice| advice.step)
    }

    /// The English advice that the status gives for each failing one of `conditions`. Alerts carry it too.
    pub fn advice_by_condition(
        &self,
        instance: &Instance,
        conditions: &[Condition],
        now: Timestamp,
    ) -> BTreeMap<ConditionKind, String> {
        let context = self.root_context(&instance.account, &instance.region, now);
        let diagnosis = Diagnosis::from_conditions(conditions).with_advice(self.advice(instance, now));
        let version = self.version_report(&context, instance, conditions);

        let advise = |condition: &Condition| {
            to_api_condition(&context, instance, condition, &diagnosis, version.advice.as_deref()).advice
        };
        conditions.iter().filter(|one| !one.holds).map(|one| (one.kind, advise(one))).collect()
    }

    /// Returns `None` if the status is out of date: a destructive command must not be suggested on old evidence.
    fn advice(&self, instance: &Instance, now: Timestamp) -> Option<Advice> {
        let status = self.view.status(&instance.id).filter(|_| self.stale_since(instance).is_none())?;
        let (task, found) = (self.open_change_task(&instance.id), self.restorable_from_records(&instance.id));
        let in_place = found.snapshots.iter().filter_map(|choice| match choice {
            RestorePoint::Snapshot { name, version, .. } if status.version(&instance.spec).reads_data_of(version) => {
                Some(name.as_str())
            }
            _ => None,
        });
        // The records may not show the archive yet, so an instance with archiving on is always assumed to have one.
        let is_archived = instance.spec.meta.archive_days.is_some() && status.cluster_id.is_some();
        let newest = restore_step::for_newest_data(&found, Some((instance, &status)));
        let is_before_fall = found.state != State::Serving && !found.is_after_fall;
        let outlook = RestoreOutlook {
            has_archive: is_archived || !found.ranges.is_empty(),
            newest: newest.as_ref(),
            before_fall: found.newest.as_ref().filter(|_| is_before_fall).map(RestorePoint::revision),
            is_salvaged: status.database_to_salvage().is_some_and(|salvage| is_salvaged_as_latest(salvage, &found)),
        };
        let snapshots = &in_place.collect::<Vec<_>>();
        Situation { instance, status: &status, task: task.as_deref(), snapshots, outlook, now }.advice()
    }
}

/// The step to take first if `condition` fails.
fn first_step(instance: &Instance, condition: &Condition, diagnosis: &Diagnosis<'_>) -> Suggestion {
    if condition::awaits_upkeep(&condition.reason) {
        return Suggestion::Status;
    }
    let step = diagnosis.step_for(condition);
    step.map_or_else(|| condition.kind.first_step_for(!instance.spec.hosting.is_hosted()), NextStep::suggestion)
}

/// Describes the controller's current activity. A rule that this release does not know is shown by its name.
fn describe_activity(context: &Context, activity: &Activity) -> EtcdActivity {
    let purpose = Rule::by_name(&activity.rule).map(|rule| context.language.select(rule.purpose));
    EtcdActivity {
        rule: activity.rule.clone(),
        purpose: purpose.unwrap_or(&activity.rule).to_owned(),
        waiting: activity.waits,
        reason: context.localized_reason(&activity.reason),
        reason_is_pause: Some(activity.reason.is_pause()),
        reason_spans: Some(spans::of_reason(&activity.reason, context.language)),
        since: format_api_time(activity.since),
    }
}

fn to_api_condition(
    context: &Context,
    instance: &Instance,
    condition: &Condition,
    diagnosis: &Diagnosis<'_>,
    version_advice: Option<&str>,
) -> EtcdCondition {
    let is_external = !instance.spec.hosting.is_hosted();
    let cause = diagnosis.cause_of(condition);
    let main = cause.unwrap_or(condition);
    let kind = main.kind;
    let advice = match (diagnosis.step_for(main), version_advice) {
        (Some(step), _) => context.language.select(step.advice(&instance.id)),
        (None, Some(advice)) if kind == ConditionKind::VersionSupported => advice.to_owned(),
        (None, _) => {
            let advice = condition::advice_override(&main.reason).unwrap_or_else(|| kind.advice_for(is_external));
            condition::insert_instance_id(context.language.select(advice), &instance.id)
        }
    };
    EtcdCondition {
        kind: condition.kind.as_str().to_owned(),
        holds: condition.holds,
        title: condition::title_override(&condition.reason).map(|title| context.language.select(title).to_owned()),
        planned: Some(condition.is_planned()),
        caused_by: cause.map(|cause| cause.kind.as_str().to_owned()),
        reason: context.localized_reason(&condition.reason),
        reason_is_pause: Some(condition.reason.is_pause()),
        reason_spans: Some(spans::of_reason(&condition.reason, context.language)),
        since: format_api_time(condition.since),
        next_step: (!condition.holds)
            .then(|| steps::to_api_next_step(&first_step(instance, main, diagnosis), &advice, "", context.language)),
        advice: if condition.holds { String::new() } else { advice },
    }
}
