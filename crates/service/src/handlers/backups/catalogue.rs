//! Finding backups after a loss: those of deleted instances, and those that the store does not know.

use std::collections::BTreeSet;

use cetcd_api::{
    Code, Error,
    actions::{
        DescribeEtcdDeletedInstances, DescribeEtcdDeletedInstancesRequest, DescribeEtcdDeletedInstancesResponse,
        ScanEtcdBackups, ScanEtcdBackupsRequest, ScanEtcdBackupsResponse,
    },
    structures::EtcdDeletedInstance,
};
use cetcd_core::{
    Instance, InstanceId,
    backup::{Origin, Snapshot, SnapshotState},
    recovery::QuorumState,
};
use cetcd_store::{
    Compare, Txn,
    records::{self, Record},
};

use crate::{Context, Handler, Service, handlers::lookup};

/// The default and the largest page size.
const PAGE: (usize, usize) = (20, 100);

impl Handler<DescribeEtcdDeletedInstances> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdDeletedInstancesRequest,
    ) -> Result<DescribeEtcdDeletedInstancesResponse, Error> {
        let shown = |id: InstanceId| {
            let snapshots = self.visible_snapshots(context, id.as_str()).ok()?;
            let outline = self.view.last_outline(&id);
            context.may(&context.instance(id.as_str())).then(|| EtcdDeletedInstance {
                instance_id: id.into(),
                name: outline.map(|outline| outline.name),
                last_backup_at: snapshots.iter().find(|one| one.is_good()).map(|one| lookup::time(one.taken_at())),
            })
        };
        let all: Vec<_> = self.view.backed_up_ids().into_iter().filter_map(shown).collect();
        Ok(DescribeEtcdDeletedInstancesResponse {
            total_count: all.len() as u64,
            instances: lookup::page(all, request.offset, request.limit, PAGE.0, PAGE.1).collect(),
        })
    }
}

impl Handler<ScanEtcdBackups> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: ScanEtcdBackupsRequest,
    ) -> Result<ScanEtcdBackupsResponse, Error> {
        if let Some(id) = InstanceId::parse(&request.instance_id).filter(|id| self.view.kept_archive(id).is_some()) {
            return self.scan_deleted(context, &id).await;
        }
        let instance = self.visible(context, &request.instance_id)?;
        let id = &instance.id;
        let (policies, recorded) = (self.view.policies_of(id), self.view.snapshots_of(id));
        let mut buckets = BTreeSet::from([None]);
        buckets.extend(policies.iter().map(|policy| policy.settings.cos_bucket_name.as_deref()));
        buckets.extend(recorded.iter().map(|snapshot| snapshot.bucket.as_deref()));
        buckets.insert(instance.spec.cluster.backup.cos_bucket_name.as_deref());
        let (mut stored, mut unreadable) = (Vec::new(), Vec::new());
        for bucket in &buckets {
            match self.storage.list(id, *bucket).await {
                Ok(found) => stored.extend(found),
                Err(error) => unreadable.push(error.to_string()),
            }
        }
        if unreadable.len() == buckets.len() {
            return Err(cannot_list(id, &unreadable.join("; ")));
        }
        let known_until = recorded.iter().filter(|known| known.is_good()).map(|known| known.taken_at()).max();
        let is_newer = |one: &&Snapshot| {
            let is_new = recorded.iter().all(|known| known.name != one.name || supersedes(one, known));
            is_new && one.is_good() && Some(one.taken_at()) > known_until
        };
        let newest = stored.iter().filter(is_newer).max_by_key(|one| one.taken_at()).map(|one| one.name.clone());
        let mut registered = Vec::new();
        for snapshot in stored.iter().filter(|_| request.list_only != Some(true)) {
            let is_known = |known: &Snapshot| known.object == snapshot.object && known.state == SnapshotState::Done;
            if !recorded.iter().any(|known| is_known(known)) && self.register(context, &instance, snapshot).await? {
                registered.push(snapshot.name.clone());
            }
        }
        let mut archive_until = None;
        // The end of a serving instance's archive is its present state, which nobody needs to restore.
        if self.view.status(id).is_none_or(|status| status.quorum != QuorumState::Held || status.halt.is_some()) {
            let usable =
                stored.iter().filter(|one| one.is_good() && !matches!(one.origin, Origin::BeforeRestore { .. }));
            let snapshots_until = usable.map(Snapshot::taken_at).max();
            match self.archive_end(&instance).await {
                Ok(end) => archive_until = end.map(|end| end.moment.time).filter(|end| Some(*end) > snapshots_until),
                Err(error) => unreadable.push(error.message(context.language).to_owned()),
            }
        }
        Ok(ScanEtcdBackupsResponse { newest, registered, unreadable, archive_until: archive_until.map(lookup::time) })
    }
}

impl Service {
    /// Reports whether a deleted instance's archive is newer than its snapshots. Nothing is registered for it.
    async fn scan_deleted(&self, context: &Context, id: &InstanceId) -> Result<ScanEtcdBackupsResponse, Error> {
        let snapshots = self.visible_snapshots(context, id.as_str())?;
        let snapshots_until = snapshots.iter().find(|one| one.is_good()).map(|one| one.taken_at());
        let end = self.archive_state(id).await?.spans_now().last().map(|span| span.to.time);
        let archive_until = end.filter(|end| Some(*end) > snapshots_until).map(lookup::time);
        Ok(ScanEtcdBackupsResponse { newest: None, registered: Vec::new(), unreadable: Vec::new(), archive_until })
    }

    /// Records a stored snapshot. Returns false if the record of that name must stay.
    async fn register(&self, context: &Context, instance: &Instance, stored: &Snapshot) -> Result<bool, Error> {
        let id = &instance.id;
        self.retry(id.as_str(), || async {
            let present = self.stored_snapshot(id, &stored.name).await?;
            let known = present.as_ref().map(|record| &record.value);
            if known.is_some_and(|known| !supersedes(stored, known)) {
                return Ok(Some(false));
            }
            let snapshot = Snapshot {
                account: instance.account.clone(),
                region: instance.region.clone(),
                task: known.and_then(|known| known.task.clone()),
                ..stored.clone()
            };
            let revision = present.as_ref().map_or(0, |record| record.revision);
            let mut txn = Txn::new()
                .when(Compare::present(records::instance_key(id)))
                .when(Compare::mod_revision(records::snapshot_key(id, &stored.name), revision))
                .then(records::put_snapshot(&snapshot))
                .delete(records::snapshot_password_key(id, &stored.name));
            for Record { value: mut task, revision } in self.tasks_under_way(instance).await? {
                if snapshot.task.as_ref() == Some(&task.id) {
                    task.advance(task.steps.len(), context.now);
                    txn = txn.when(Compare::mod_revision(records::task_key(&task), revision));
                    txn = txn.then(records::put_task(&task));
                }
            }
            Ok(self.commit(txn).await?.then_some(true))
        })
        .await
    }
}

/// Whether a complete snapshot in storage is newer than the record of the same name. A store that was recovered from a
/// copy may show it as unfinished, or may still have a deleted snapshot whose name was used again.
fn supersedes(stored: &Snapshot, known: &Snapshot) -> bool {
    if known.object == stored.object {
        known.contents.is_none() && !known.deleting
    } else {
        stored.taken_at() > known.taken_at()
    }
}

fn cannot_list(id: &InstanceId, reason: &str) -> Error {
    Error::new(
        Code::ResourceUnavailable,
        format!("The backup storage of `{id}` cannot be listed: {reason}. Run `cetcd doctor` on the server."),
        format!("无法列出实例 `{id}` 的备份存储：{reason}。请在服务器上执行 `cetcd doctor`。"),
    )
}
