//! The limits of an archive that is fed by a watch, and the warnings about them.

use cetcd_api::{Code, Error, Text, text};
use cetcd_archive::{is_fed_by_watch, plan::MAX_BACKLOG_REVISIONS};
use cetcd_core::{
    Instance, InstanceId,
    desired::instance::{Moment, Spec},
};

use crate::Service;

const NO_AUTHORS_WARNING: Text<&str> = Text::new(
    "The changes of an attached cluster have no user and no cause, because a watch shows only their results.",
    "接入集群的变更没有用户和原因，因为 watch 只能看到变更的结果。",
);
const USERS_AND_LEASES_WARNING: Text<&str> = Text::new(
    "A restored moment has exact keys, values and revisions. Its users and roles are those of the last base snapshot \
     before it, which is taken daily. Its leases are approximate: each starts with a full TTL, and ended ones may be back \
     without keys.",
    "恢复出的键、值和修订版本是精确的。用户和角色取自该时间点之前最近的基础快照（每天创建一次）。\
     租约是近似的：每个租约都从完整的 TTL 重新计时，已结束的租约可能以不带键的形式重新出现。",
);

/// Describes the limitations of an archive that is fed by a watch.
pub(super) fn describe_limitations() -> [Text; 3] {
    let gap = text!(
        "The watch runs in `cetcd serve`. The archive gets a gap if that is away for longer than the cluster keeps its \
             history (five minutes for Kubernetes), or for more than {MAX_BACKLOG_REVISIONS} revisions.",
        "watch 运行在 `cetcd serve` 中。若其中断时间超过集群保留历史的时长（Kubernetes 为五分钟），\
             或其间的修订版本超过 {MAX_BACKLOG_REVISIONS} 个，归档就会出现缺口。"
    );
    [NO_AUTHORS_WARNING.map(str::to_owned), USERS_AND_LEASES_WARNING.map(str::to_owned), gap]
}

/// The warning for a copy of `moment`, if a watch recorded it.
pub(crate) fn copy_warning(moment: Option<&Moment>) -> Option<Text> {
    moment.filter(|moment| is_fed_by_watch(&moment.timeline)).map(|_| USERS_AND_LEASES_WARNING.map(str::to_owned))
}

/// Appends text to the English and Chinese messages of an error.
pub(crate) fn append_to_error(error: &Error, more: &Text, separator: &str) -> Error {
    let text = text!([message = error.text(), more], "{message}{separator}{more}", "{message}{separator}{more}");
    Error::new(error.code(), text)
}

/// Adds the warning to the result of a dry run, which has no response.
pub(crate) fn add_dry_run_warning(error: Error, warning: Option<&Text>) -> Error {
    warning
        .filter(|_| error.code() == Code::DryRunOperation)
        .map_or_else(|| error.clone(), |text| append_to_error(&error, text, "\n"))
}

impl Service {
    /// The warning for a list of changes, if a watch recorded some of them.
    pub(crate) fn missing_authors_warning(&self, id: &InstanceId) -> Option<Text> {
        let record = self.storage.archives()?.cached_record(id)?;
        let has_any = record.is_watched() || record.spans.iter().any(|span| is_fed_by_watch(&span.timeline));
        has_any.then(|| NO_AUTHORS_WARNING.map(str::to_owned))
    }

    /// The desired state. For an attached cluster, the version is the observed one, because its owner may have upgraded
    /// it.
    pub(super) fn spec_with_observed_version(&self, instance: &Instance) -> Spec {
        let mut spec = instance.spec.clone();
        if let Some(status) = self.view.status(&instance.id).filter(|_| !spec.hosting.is_hosted()) {
            spec.cluster.version = status.version(&instance.spec).clone();
        }
        spec
    }
}
