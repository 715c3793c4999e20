//! The way to clusters themselves, for handlers that need more than the view has.

use async_trait::async_trait;
use cetcd_api::{Code, Error};
use cetcd_core::{
    Instance, InstanceId,
    member::{LogPage, LogRange},
    status::{MemberPhase, MemberRecord},
};
use cetcd_etcd::{
    MemberStatus,
    browse::{FoundLease, KeyPage, KeyRange},
    edit::Edit,
    users::{Change, Page, Part, Role, User},
};

use crate::Service;

/// What is asked of a cluster itself. Every call is bounded in time; the error says why there is no answer, for the
/// log alone.
#[async_trait]
pub trait LiveClusters: Send + Sync + 'static {
    /// What a member says of itself.
    async fn status(&self, instance: &Instance, member: &MemberRecord) -> Result<MemberStatus, String>;

    /// What a member's process wrote.
    async fn log(&self, instance: &Instance, ordinal: u32, range: LogRange) -> Result<LogPage, String>;

    /// Whether etcd's authentication is on, by the first of `through` that answers.
    async fn auth_enabled(&self, instance: &Instance, through: &[MemberRecord]) -> Result<bool, String>;

    /// Keys, by rising key, from the first of `through` that answers.
    async fn keys(&self, instance: &Instance, through: &[MemberRecord], range: &KeyRange) -> Result<KeyPage, String>;

    /// Leases, from the first of `through` that answers.
    async fn leases(
        &self,
        instance: &Instance,
        through: &[MemberRecord],
        part: Part,
    ) -> Result<Page<FoundLease>, String>;

    /// Changes a key or a lease by the first of `through` that answers; false where the key is not as it was read.
    async fn edit(&self, instance: &Instance, through: &[MemberRecord], edit: &Edit)
    -> Result<bool, cetcd_etcd::Error>;

    /// Users of the cluster, from the first of `through` that answers.
    async fn users(&self, instance: &Instance, through: &[MemberRecord], part: Part) -> Result<Page<User>, String>;

    /// Roles of the cluster, from the first of `through` that answers.
    async fn roles(&self, instance: &Instance, through: &[MemberRecord], part: Part) -> Result<Page<Role>, String>;

    /// Changes users or roles by the first of `through` that answers. The error is etcd's refusal, or that no member did it.
    async fn change_users(
        &self,
        instance: &Instance,
        through: &[MemberRecord],
        change: &Change,
    ) -> Result<(), cetcd_etcd::Error>;
}

impl Service {
    /// The members that may answer, the healthy ones first.
    pub(crate) fn answering(&self, id: &InstanceId) -> Vec<MemberRecord> {
        let mut members = self.view.status(id).map(|status| status.members.clone()).unwrap_or_default();
        members.retain(|member| matches!(member.phase, MemberPhase::Running | MemberPhase::Unhealthy));
        members.sort_by_key(|member| (member.phase != MemberPhase::Running, member.ordinal));
        members
    }
}

/// No member answered; why is for the log alone.
pub(crate) fn unresponsive(id: &InstanceId, reason: &str) -> Error {
    tracing::warn!(instance = %id, reason, "no member responded to a request");
    Error::new(
        Code::ResourceUnavailable,
        format!(
            "No member of the instance `{id}` is responding. Run `cetcd status {id}` or call DescribeEtcdHealth to find the cause."
        ),
        format!("实例 `{id}` 没有成员响应。请执行 `cetcd status {id}` 或调用 DescribeEtcdHealth 查看原因。"),
    )
}

/// Why a change of a cluster's data was not confirmed.
pub(crate) fn unconfirmed(id: &InstanceId, error: &cetcd_etcd::Error) -> Error {
    match error {
        cetcd_etcd::Error::Refused { reason, .. } => Error::new(
            Code::OperationDenied,
            format!("etcd rejected the change: {reason}"),
            format!("etcd 拒绝了此变更：{reason}"),
        ),
        error => unresponsive(id, &error.to_string()),
    }
}

/// The longest page of users, roles or leases, and the length of one where the request does not say.
const PAGE: u64 = 100;

/// The part of a list that a request names.
pub(crate) fn part(offset: Option<u64>, limit: Option<u64>) -> Part {
    let number = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
    Part { offset: number(offset.unwrap_or(0)), limit: number(limit.filter(|limit| *limit > 0).unwrap_or(PAGE)) }
}
