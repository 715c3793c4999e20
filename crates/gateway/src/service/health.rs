//! How instances are: what the controller recorded, with what to do about it.

use std::{cmp::Reverse, sync::Arc};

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
    activity::Activity,
    condition::{Condition, Severity},
    plan::Rule,
};

use super::{Service, lookup::time};
use crate::{Context, Handler};

const UPGRADE_FAILED: [&str; 2] = ["its last upgrade failed", "上一次升级失败"];

impl Handler<DescribeEtcdHealth> for Service {
    /// Before the controller's first observation nothing is known, and nothing is healthy.
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdHealthRequest,
    ) -> Result<DescribeEtcdHealthResponse, Error> {
        let instance = self.visible(context, &request.instance_id)?;
        let conditions = self.monitor.all_conditions(&instance, context.now);
        Ok(DescribeEtcdHealthResponse {
            healthy: is_healthy(&conditions),
            conditions: Some(conditions.iter().map(|condition| shown(context, condition)).collect()),
            activity: self.view.status(&instance.id).and_then(|status| Some(doing(context, status.activity.as_ref()?))),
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
        let found = if ids.is_empty() { self.all(context) } else { self.by_ids(context, &ids) };
        let summary = |instance: &Arc<Instance>| {
            let conditions = self.monitor.all_conditions(instance, context.now);
            let worst =
                conditions.iter().filter(|condition| !condition.holds).max_by_key(|c| (c.severity(), Reverse(c.kind)));
            // The instance is well with its former version, but its owner believes that it has another.
            let is_abandoned =
                self.view.status(&instance.id).is_some_and(|status| status.abandoned(&instance.spec).is_some());
            let worst = match worst {
                _ if is_abandoned && is_healthy(&conditions) => Some((Severity::Info, UPGRADE_FAILED)),
                worst => worst.map(|worst| (worst.severity(), worst.kind.trouble())),
            };
            let backups = self.view.snapshots_of(&instance.id);
            EtcdHealthSummary {
                instance_id: instance.id.to_string(),
                healthy: is_healthy(&conditions),
                severity: worst.map_or("", |(severity, _)| severity.as_str()).to_owned(),
                trouble: worst.map_or("", |(_, trouble)| context.language.of(trouble)).to_owned(),
                last_backup_at: backups.iter().filter(|one| one.is_good()).map(|one| one.taken_at()).max().map(time),
                database_size: self.monitor.database_bytes(&instance.id),
            }
        };
        Ok(DescribeEtcdHealthSummaryResponse { instances: Some(found.iter().map(summary).collect()) })
    }
}

/// Whether nothing is wrong that is more than to be known. Before the first observation nothing is known, and nothing
/// healthy.
fn is_healthy(conditions: &[Condition]) -> bool {
    !conditions.is_empty()
        && conditions.iter().all(|condition| condition.holds || condition.severity() == Severity::Info)
}

/// What is being done. A rule that only another release has is shown by its name.
fn doing(context: &Context, activity: &Activity) -> EtcdActivity {
    let purpose = Rule::named(&activity.rule).map(|rule| context.language.of(rule.purpose));
    EtcdActivity {
        rule: activity.rule.clone(),
        purpose: purpose.unwrap_or(&activity.rule).to_owned(),
        waiting: activity.waits,
        reason: context.text(&activity.reason),
        since: time(activity.since),
    }
}

fn shown(context: &Context, condition: &Condition) -> EtcdCondition {
    let advice = context.language.of(condition.kind.advice());
    EtcdCondition {
        kind: condition.kind.as_str().to_owned(),
        holds: condition.holds,
        reason: context.text(&condition.reason),
        since: time(condition.since),
        advice: if condition.holds { String::new() } else { advice.to_owned() },
    }
}
