//! Finds and checks the data that a restore asks for.

use std::sync::Arc;

use cetcd_api::{
    Error,
    actions::{CreateEtcdSnapshotRequest, RestoreEtcdSnapshotRequest},
    refusal,
    structures::EtcdPointInTime,
};
use cetcd_core::{
    InstanceId,
    desired::instance::Restore,
    recorded::backup::{Contents, Snapshot, SnapshotState},
    report::suggestion::{Destination, Suggestion},
};
use cetcd_rules::backups::restorable::Omission;

use super::latest::LatestRequest;
use crate::{
    Context, Service,
    handlers::backups::{
        moment::RestorableMoment,
        snapshots::{not_completed_error, not_found},
        storage::unusable_snapshot_error,
    },
    steps::SuggestionExt,
};

/// Data that can be restored.
pub(super) struct ResolvedRestore {
    pub restore: Restore,
    /// For a moment of the archive and for a fresh snapshot, this is an estimate.
    pub contents: Contents,
    /// The newer data that "latest" leaves out.
    pub omissions: Vec<Omission>,
    /// The request for the snapshot that is restored, if that has yet to be taken.
    pub fresh_snapshot: Option<CreateEtcdSnapshotRequest>,
}

impl Service {
    pub(super) async fn resolve_restore_request(
        &self,
        context: &Context,
        source: &InstanceId,
        request: &RestoreEtcdSnapshotRequest,
    ) -> Result<ResolvedRestore, Error> {
        let (skip_backup, accepts_loss) = (request.skip_backup == Some(true), request.accept_loss == Some(true));
        let into = match &request.new_instance {
            Some(target) => Destination::New(Some(target.name.clone())),
            None => Destination::InPlace { skip_backup },
        };
        let latest = LatestRequest { source, into: &into, skip_backup, accepts_loss };
        let only_latest = EtcdPointInTime { latest: Some(true), ..Default::default() };
        match (&request.snapshot_name, &request.point_in_time, request.latest == Some(true)) {
            (Some(name), None, false) => {
                let mut snapshot = Snapshot::clone(self.find_own_or_shared_snapshot(context, source, name)?.as_ref());
                if request.new_instance.is_none() && snapshot.account != *context.account {
                    return Err(shared_snapshot_in_place_error(source, name));
                }
                if snapshot.is_stored() {
                    snapshot.record_check(self.locate_snapshot_objects(&snapshot).await, context.now);
                }
                self.resolve_snapshot_restore(&snapshot, skip_backup, Vec::new())
            }
            (None, Some(wanted), false) if *wanted == only_latest => {
                self.resolve_latest_restore(context, &latest).await
            }
            (None, Some(wanted), false) => {
                self.visible_snapshots(context, source.as_str())?;
                let wanted = self.resolve_before_delete_of(context, source, wanted).await?;
                let (found, omissions) = self.find_moment(source, &wanted, accepts_loss, Some(&into)).await?;
                Ok(self.resolve_moment_restore(source, found, skip_backup, omissions))
            }
            (None, None, true) => self.resolve_latest_restore(context, &latest).await,
            (Some(_), Some(_), _) => Err(Error::mutually_exclusive("SnapshotName", "PointInTime")),
            (Some(_), None, true) => Err(Error::mutually_exclusive("SnapshotName", "Latest")),
            (None, Some(_), true) => Err(Error::mutually_exclusive("PointInTime", "Latest")),
            (None, None, false) => Err(Error::missing_parameter("SnapshotName")),
        }
    }

    pub(super) fn resolve_moment_restore(
        &self,
        source: &InstanceId,
        found: RestorableMoment,
        skip_backup: bool,
        omissions: Vec<Omission>,
    ) -> ResolvedRestore {
        ResolvedRestore {
            restore: self.restore_request_for_moment(source, found.moment, skip_backup),
            contents: found.estimate,
            omissions,
            fresh_snapshot: None,
        }
    }

    pub(super) fn resolve_snapshot_restore(
        &self,
        snapshot: &Snapshot,
        skip_backup: bool,
        omissions: Vec<Omission>,
    ) -> Result<ResolvedRestore, Error> {
        let contents = require_restorable(snapshot)?.clone();
        let restore = Restore {
            id: self.entropy.uuid(),
            source: snapshot.instance.clone(),
            snapshot: snapshot.name.clone(),
            object: Some(snapshot.object.clone()),
            restores_users: false,
            skip_backup,
            moment: None,
            recovery: None,
        };
        Ok(ResolvedRestore { restore, contents, omissions, fresh_snapshot: None })
    }

    /// A snapshot that the caller may restore: the account's own, or one that is shared with it.
    fn find_own_or_shared_snapshot(
        &self,
        context: &Context,
        source: &InstanceId,
        name: &str,
    ) -> Result<Arc<Snapshot>, Error> {
        let of = |snapshots: Vec<Arc<Snapshot>>| snapshots.into_iter().find(|snapshot| snapshot.name == name);
        let shared = of(self.view.snapshots_of(source))
            .filter(|snapshot| snapshot.region == *context.region && snapshot.shared_with.contains(&*context.account));
        if let Some(snapshot) = shared {
            return Ok(snapshot);
        }
        let own = self.visible_snapshots(context, source.as_str())?;
        of(own).ok_or_else(|| not_found(source, name))
    }
}

fn shared_snapshot_in_place_error(source: &InstanceId, name: &str) -> Error {
    refusal!(
        OperationDenied,
        "The snapshot `{name}` of `{source}` is shared by another account, so you can restore it only to a new instance. Set `NewInstance`.",
        "实例 `{source}` 的快照 `{name}` 由其他账号共享，只能恢复到新实例，请填写 NewInstance。"
    )
}

/// Returns the contents of a snapshot that is stored and has no known problem.
fn require_restorable(snapshot: &Snapshot) -> Result<&Contents, Error> {
    let contents = snapshot.contents.as_ref().filter(|_| snapshot.state == SnapshotState::Done && !snapshot.deleting);
    let contents = contents.ok_or_else(|| not_completed_error(snapshot))?;
    if let Some(trouble) = &snapshot.trouble {
        return Err(unusable_snapshot_error(&snapshot.name, trouble));
    }
    let Some(restore_test) = snapshot.restore_test.as_ref().filter(|restore_test| !restore_test.passed) else {
        return Ok(contents);
    };
    let (name, reason) = (&snapshot.name, &restore_test.message);
    Err(refusal!(
        OperationDenied,
        "The snapshot `{name}` failed its restore test: {reason}. Choose another snapshot. DescribeEtcdBackups shows which ones passed.",
        "快照 `{name}` 恢复测试失败：{reason}。请选择其他快照，可通过 DescribeEtcdBackups 查看测试结果。"
    )
    .with_suggested_action(Suggestion::ListSnapshots, "DescribeEtcdBackups"))
}
