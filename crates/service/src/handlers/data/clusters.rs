//! Connects to the members of a cluster, for handlers that need more than the view has.

use std::time::Duration;

use cetcd_api::{Code, Error, refusal, text};
use cetcd_cluster::{Target, users::PageRequest};
use cetcd_core::{
    Instance, InstanceId, Status,
    desired::external::Attachment,
    recorded::status::{MemberPhase, MemberRecord},
    report::suggestion::Suggestion,
};
use cetcd_rules::cluster::ranking::Ranking;

use crate::{Service, steps::SuggestionExt};

/// The longest that a request waits for the controller to find the members of a newly attached cluster.
const MEMBER_DISCOVERY_TIMEOUT: Duration = Duration::from_secs(10);

impl Service {
    /// Waits until the status describes this attachment.
    async fn wait_for_attached_status(&self, id: &InstanceId, attachment: &Attachment) {
        let is_surveyed =
            || self.view.status(id).is_some_and(|status| status.external_status_for(attachment).is_some());
        let mut changes = self.view.subscribe_to_revision();
        while !is_surveyed() && changes.changed().await.is_ok() {}
    }

    /// Returns the targets of the members that may respond, the healthy ones first, and among those the best.
    pub(crate) async fn member_targets(&self, instance: &Instance) -> Result<Vec<Target>, Error> {
        if let Some(attachment) = instance.spec.hosting.external() {
            let cluster = self.clusters.targets.external(instance).await;
            let cluster = cluster.map_err(|reason| unresponsive_error(&instance.id, &reason))?;
            self.with_timeout(MEMBER_DISCOVERY_TIMEOUT, self.wait_for_attached_status(&instance.id, attachment)).await;

            let status = self.view.status(&instance.id).unwrap_or_default();
            return Ok(cluster.targets(ranked_urls(&status, attachment)));
        }
        let members = ranked_members(&self.view.status(&instance.id).unwrap_or_default());
        // Only the source serves until a hosted member has been promoted.
        if let Some(source) = instance.spec.attachment()
            && members.first().is_none_or(|member| member.phase != MemberPhase::Running)
            && let Ok(cluster) = self.clusters.targets.external(instance).await
        {
            return Ok(cluster.targets(&source.endpoints));
        }
        self.clusters
            .targets
            .resolve(instance, &members)
            .await
            .map_err(|reason| unresponsive_error(&instance.id, &reason))
    }
}

/// The hosted members that may respond, in the order in which to ask them.
fn ranked_members(status: &Status) -> Vec<MemberRecord> {
    let ranking = Ranking::from_status(status);
    let mut members = status.members.clone();
    members.retain(|member| matches!(member.phase, MemberPhase::Running | MemberPhase::Unhealthy));
    members.sort_by_key(|member| (member.phase != MemberPhase::Running, ranking.rank(member.ordinal), member.ordinal));
    members
}

/// The URLs at which an attached cluster serves, in the order in which to ask them.
fn ranked_urls<'a>(status: &'a Status, attachment: &Attachment) -> Vec<&'a String> {
    let Some(known) = status.external_status_for(attachment) else { return Vec::new() };
    let ranking = Ranking::from_status(status);

    let mut urls: Vec<&String> = known.serving.iter().collect();
    urls.sort_by_key(|url| {
        let member = known.members.iter().find(|member| member.url.as_ref() == Some(*url));
        member.map_or_default(|member| ranking.rank(member.ordinal))
    });
    urls
}

/// Converts the failure of a request to a cluster. If no member responded, only the log gets the reason.
pub(crate) fn unresponsive_error(id: &InstanceId, reason: &cetcd_cluster::Error) -> Error {
    if let Some(error) = response_too_large_error(id, reason) {
        return error;
    }
    tracing::warn!(instance = %id, %reason, "no member responded to a request");
    refusal!(
        ResourceUnavailable,
        "No member of the instance `{id}` is responding. Run `cetcd status {id}` or call DescribeEtcdHealth to find the cause.",
        "实例 `{id}` 没有成员响应。请执行 `cetcd status {id}` 或调用 DescribeEtcdHealth 查看原因。"
    )
    .with_suggestion(Suggestion::Status)
}

/// Returns the error for the caller if a member responded with more data than cetcd reads.
pub(crate) fn response_too_large_error(id: &InstanceId, error: &cetcd_cluster::Error) -> Option<Error> {
    let cetcd_cluster::Error::TooLarge { limit, lease, .. } = error else { return None };
    let mib = limit >> 20;
    let text = match lease {
        Some(lease) => text!(
            "The keys of the lease `{lease:x}` in the instance `{id}` exceed the limit of {mib} MiB for one response from \
                 etcd. Use Offset and Limit to skip this lease, or run `etcdctl lease timetolive {lease:x} --keys`.",
            "实例 `{id}` 中租约 `{lease:x}` 的键超过了 etcd 单个响应 {mib} MiB 的上限。请使用 Offset 和 Limit 跳过该租约，\
                 或执行 `etcdctl lease timetolive {lease:x} --keys`。"
        ),
        None => text!(
            "The instance `{id}` responded with more than {mib} MiB, which is the limit for this request. Connect to the \
                 instance directly to read the data.",
            "实例 `{id}` 返回的数据超过了此请求 {mib} MiB 的上限。请直接连接该实例读取数据。"
        ),
    };
    Some(Error::new(Code::ResponseSizeLimitExceeded, text))
}

/// The error for a write to a cluster that etcd rejected or did not confirm.
pub(crate) fn unconfirmed_write_error(id: &InstanceId, error: &cetcd_cluster::Error) -> Error {
    match error {
        cetcd_cluster::Error::Refused { reason, .. } => {
            refusal!(OperationDenied, "etcd rejected the change: {reason}", "etcd 拒绝了此变更：{reason}")
        }
        error => unresponsive_error(id, error),
    }
}

/// The default and largest page size for users, roles and leases.
const DEFAULT_PAGE_SIZE: u64 = 100;

/// The part of a list that a request names.
pub(crate) fn requested_page(offset: Option<u64>, limit: Option<u64>) -> PageRequest {
    let number = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    PageRequest {
        offset: number(offset.unwrap_or(0)),
        limit: number(limit.filter(|limit| *limit > 0).unwrap_or(DEFAULT_PAGE_SIZE)),
    }
}
