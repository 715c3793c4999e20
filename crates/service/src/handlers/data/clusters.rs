//! The way to clusters themselves, for handlers that need more than the view has.

use cetcd_api::{Code, Error};
use cetcd_cluster::{Target, users::Part};
use cetcd_core::{Instance, InstanceId, status::MemberPhase};

use crate::Service;

impl Service {
    /// Returns the targets of the members that may respond, the healthy ones first.
    pub(crate) async fn answering(&self, instance: &Instance) -> Result<Vec<Target>, Error> {
        let mut members = self.view.status(&instance.id).map(|status| status.members.clone()).unwrap_or_default();
        members.retain(|member| matches!(member.phase, MemberPhase::Running | MemberPhase::Unhealthy));
        members.sort_by_key(|member| (member.phase != MemberPhase::Running, member.ordinal));
        self.clusters.targets.resolve(instance, &members).await.map_err(|reason| unresponsive(&instance.id, &reason))
    }
}

/// No member answered; why is for the log alone.
pub(crate) fn unresponsive(id: &InstanceId, reason: &cetcd_cluster::Error) -> Error {
    tracing::warn!(instance = %id, %reason, "no member responded to a request");
    Error::new(
        Code::ResourceUnavailable,
        format!(
            "No member of the instance `{id}` is responding. Run `cetcd status {id}` or call DescribeEtcdHealth to find the cause."
        ),
        format!("实例 `{id}` 没有成员响应。请执行 `cetcd status {id}` 或调用 DescribeEtcdHealth 查看原因。"),
    )
}

/// Why a change of a cluster's data was not confirmed.
pub(crate) fn unconfirmed(id: &InstanceId, error: &cetcd_cluster::Error) -> Error {
    match error {
        cetcd_cluster::Error::Refused { reason, .. } => Error::new(
            Code::OperationDenied,
            format!("etcd rejected the change: {reason}"),
            format!("etcd 拒绝了此变更：{reason}"),
        ),
        error => unresponsive(id, error),
    }
}

/// The longest page of users, roles or leases, and the length of one where the request does not say.
const PAGE: u64 = 100;

/// The part of a list that a request names.
pub(crate) fn part(offset: Option<u64>, limit: Option<u64>) -> Part {
    let number = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    Part { offset: number(offset.unwrap_or(0)), limit: number(limit.filter(|limit| *limit > 0).unwrap_or(PAGE)) }
}
