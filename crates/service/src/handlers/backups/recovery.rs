//! DescribeEtcdRecovery: gathers the inputs of [`Restorable`], from the records or from storage.

use std::{sync::Arc, time::Duration};

use cetcd_api::{
    Code, Error, Language, Text,
    actions::{DescribeEtcdRecovery, DescribeEtcdRecoveryRequest, DescribeEtcdRecoveryResponse},
    structures::{EtcdRecoveryOmission, EtcdRecoveryPoint},
    text,
};
use cetcd_archive::{Catalog, health::State as ArchiveState, record::ArchiveRecord};
use cetcd_core::{
    InstanceId,
    recorded::{
        backup::{Snapshot, timeline::ArchiveSummary},
        lineage::ancestry::Ancestry,
    },
    report::{
        condition::ConditionKind,
        suggestion::{Destination, RestoreStep, Suggestion},
    },
};
use cetcd_rules::{
    backups::restorable::{Cluster, KeptCopy, Omission, OmissionCause, Restorable, RestorePoint, Sources, State},
    cluster::planned::PlannedOutages,
    diagnosis::restore_step,
};

use super::catalogue::{SnapshotListing, supersedes};
use crate::{
    Context, Handler, Service, dry_run,
    handlers::{archive::to_api_span, lookup::format_api_time},
    spans,
    steps::{SuggestionExt, to_api_restore_step},
};

/// The longest that a request reads the archive.
pub(super) const ARCHIVE_READ_TIMEOUT: Duration = Duration::from_secs(20);

/// An archiver retries an upload every two seconds, and its report takes up to two more.
const UPLOAD_POLL_INTERVAL: Duration = Duration::from_secs(2);
const MAX_UPLOAD_POLLS: usize = 3;

/// An archive as it is in storage now.
#[derive(Default)]
pub(crate) struct ListedArchive {
    /// If the listing failed, this is the stored record with that failure.
    pub record: ArchiveRecord,
    pub catalog: Catalog,
}

/// The backups of an instance as they are in storage now.
pub(crate) struct BackupInventory {
    pub restorable: Restorable,
    /// The recorded snapshots, and those that only the storage has.
    pub snapshots: Vec<Arc<Snapshot>>,
    pub archive: ListedArchive,
}

impl Service {
    /// The restorable data of an instance, according to the records. Does not access backup storage.
    pub fn restorable_from_records(&self, id: &InstanceId) -> Restorable {
        let archive = self.storage.archives().and_then(|archives| archives.cached_record(id));
        self.compute_restorable(
            id,
            &self.view.snapshots_of(id),
            &[],
            &archive.map_or_default(|record| record.summary()),
        )
    }

    fn cluster_for_recovery(&self, id: &InstanceId) -> Cluster {
        let instance = self.view.instance(id).map(|found| found.value);
        let cluster = Cluster::from_records(instance.as_deref(), &self.view.status(id).unwrap_or_default());
        let kept_copy = self.view.kept_data(id).map(|kept| KeptCopy {
            place: kept.place.clone(),
            snapshot_error: kept.late_snapshot.as_ref().map(|late| late.snapshot.message.clone()),
        });
        Cluster { kept_copy, ..cluster.with_ancestry(self.view.ancestry(id)) }
    }

    pub(crate) fn compute_restorable(
        &self,
        id: &InstanceId,
        snapshots: &[Arc<Snapshot>],
        unlisted: &[String],
        archive: &ArchiveSummary,
    ) -> Restorable {
        let snapshots: Vec<&Snapshot> = snapshots.iter().map(AsRef::as_ref).collect();
        Restorable::from_sources(&Sources {
            snapshots: &snapshots,
            unlisted,
            archive,
            cluster: &self.cluster_for_recovery(id),
        })
    }

    /// The restorable data of an archive alone. Its end counts as the latest data even while the cluster serves.
    pub(crate) fn restorable_in_archive(&self, id: &InstanceId, archive: &ArchiveSummary) -> Restorable {
        Self::restorable_at_archive_end(self.cluster_for_recovery(id), archive)
    }

    /// Like [`Self::restorable_in_archive`], for a timeline that the caller named. Ignores any earlier decision to give
    /// up its data.
    pub(crate) fn restorable_in_named_timeline(&self, id: &InstanceId, archive: &ArchiveSummary) -> Restorable {
        Self::restorable_at_archive_end(self.cluster_for_recovery(id).with_ancestry(Ancestry::default()), archive)
    }

    fn restorable_at_archive_end(mut cluster: Cluster, archive: &ArchiveSummary) -> Restorable {
        cluster.ancestry.unsaved = None;
        // A serving cluster always has writes that are not uploaded yet, so pending uploads matter only if it is down.
        let mut archive =
            ArchiveSummary { is_uploading: archive.is_uploading && cluster.state.is_down(), ..archive.clone() };
        if cluster.state == State::Serving {
            (cluster.state, cluster.is_live, cluster.seen) = (State::Lost, false, None);
            archive.ignored_revision = None;
        }
        Restorable::from_sources(&Sources { snapshots: &[], unlisted: &[], archive: &archive, cluster: &cluster })
    }

    /// Lists an archive, and checks that its etcd versions are available. A failed listing is noted in the record. If
    /// the cluster is down, its archiver gets a few seconds to upload its last writes.
    pub(crate) async fn list_archive(&self, id: &InstanceId) -> Result<ListedArchive, Error> {
        for _ in 0..MAX_UPLOAD_POLLS {
            let listed = self.list_archive_once(id).await?;
            let summary = listed.record.summary();
            if !summary.is_uploading || summary.unreadable.is_some() || !self.cluster_for_recovery(id).state.is_down() {
                return Ok(listed);
            }
            self.timer.sleep(UPLOAD_POLL_INTERVAL).await;
        }
        self.list_archive_once(id).await
    }

    async fn list_archive_once(&self, id: &InstanceId) -> Result<ListedArchive, Error> {
        let Some(archives) = self.storage.archives() else { return Ok(ListedArchive::default()) };
        let listed = match self.with_timeout(ARCHIVE_READ_TIMEOUT, archives.list(id, !dry_run::is_active())).await {
            Some(listed) => listed.map_err(|error| error.to_string()),
            None => Err(format!("the archive was not listed within {} s", ARCHIVE_READ_TIMEOUT.as_secs())),
        };
        let (mut record, catalog) = match listed {
            Ok(listed) => listed,
            Err(failure) => {
                let mut record = self.archive_state(id).await?;
                record.scan.failure = Some(failure);
                (record, Catalog::default())
            }
        };
        archives.check_versions(id, &mut record).await;
        Ok(ListedArchive { record, catalog })
    }

    /// Reads the storage. With `skips_live_archive`, the archive is left out while the cluster has the newest data.
    pub(crate) async fn scan_backups(
        &self,
        context: &Context,
        id: &InstanceId,
        skips_live_archive: bool,
    ) -> Result<(BackupInventory, SnapshotListing), Error> {
        let mut snapshots = self.visible_snapshots(context, id.as_str())?;
        let listed = match self.find_instance(context, id.as_str()) {
            Some(instance) => self.list_snapshots(&instance).await,
            None => SnapshotListing::default(),
        };
        for stored in &listed.snapshots {
            // `snapshot adopt` renames a snapshot whose name is taken.
            let is_renamed =
                snapshots.iter().any(|one| one.adopted && one.object == stored.object && one.name != stored.name);
            if !is_renamed && snapshots.iter().all(|known| known.name != stored.name || supersedes(stored, known)) {
                snapshots.retain(|known| known.name != stored.name);
                snapshots.push(Arc::new(stored.clone()));
            }
        }
        let is_skipped = skips_live_archive && self.cluster_for_recovery(id).is_live;
        let archive = if is_skipped { ListedArchive::default() } else { self.list_archive(id).await? };
        let summary = archive.record.summary();
        // Records may be outdated, so check the storage: a missing snapshot may have reappeared, and the best one may
        // be gone.
        let mut checked: Vec<String> = Vec::new();
        let newest_cold =
            snapshots.iter().filter(|one| one.is_cold()).max_by_key(|one| one.sort_key()).map(|one| one.name.clone());
        loop {
            let (all, mut cluster): (Vec<&Snapshot>, _) =
                (snapshots.iter().map(AsRef::as_ref).collect(), self.cluster_for_recovery(id));
            cluster.ancestry.merge(&listed.ancestry);
            let restorable = Restorable::from_sources(&Sources {
                snapshots: &all,
                unlisted: &listed.unreadable,
                archive: &summary,
                cluster: &cluster,
            });
            let is_chosen = |one: &Snapshot| matches!(restorable.latest(), Some(RestorePoint::Snapshot { name, .. }) if *name == one.name);
            let is_back = |one: &Snapshot| {
                let is_listed = listed.snapshots.iter().any(|stored| stored.object == one.object);
                (one.is_missing() && is_listed) || Some(&one.name) == newest_cold.as_ref()
            };
            let next =
                snapshots.iter_mut().find(|one| !checked.contains(&one.name) && (is_chosen(one) || is_back(one)));
            let Some(snapshot) = next else { return Ok((BackupInventory { restorable, snapshots, archive }, listed)) };
            checked.push(snapshot.name.clone());
            let finding = self.locate_snapshot_objects(snapshot).await;
            Arc::make_mut(snapshot).record_check(finding, context.now);
        }
    }
}

impl Handler<DescribeEtcdRecovery> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdRecoveryRequest,
    ) -> Result<DescribeEtcdRecoveryResponse, Error> {
        let id =
            InstanceId::parse(&request.instance_id).ok_or_else(|| Error::instance_not_found(&request.instance_id))?;
        self.require_same_namespace(context, &id)?;
        let snapshots = self.visible_snapshots(context, &request.instance_id)?;
        let (mut found, record) = if request.refresh == Some(true) {
            let (survey, _) = Box::pin(self.scan_backups(context, &id, false)).await?;
            (survey.restorable, survey.archive.record)
        } else {
            let record = self.archive_state(&id).await?;
            (self.compute_restorable(&id, &snapshots, &[], &record.summary()), record)
        };
        let (instance, status) = (self.find_instance(context, id.as_str()), self.view.status(&id).unwrap_or_default());
        if status.fails_due_to_planned_stop(ConditionKind::Quorum, context.now) {
            // The members that are starting still have those writes.
            found.omissions.retain(|omission| omission.is_blocking || omission.kind() != "later_writes");
        }
        let needs_root_password = self.copy_needs_root_password(context, &id).await?;
        let omission = |omission: &Omission| {
            let message = context.language.select(omission.text());
            let time = if let OmissionCause::Conflict(other) = &omission.cause { Some(other.time()) } else { None };
            EtcdRecoveryOmission {
                kind: omission.kind().to_owned(),
                message_spans: spans::of_time(&message, time, 0),
                message,
                blocking: omission.is_blocking,
            }
        };
        let summary = context.language.select(found.summary());
        let state = match found.state {
            State::Serving => "serving",
            State::RolledBack | State::Lost => "lost",
            State::Deleted => "deleted",
        };
        Ok(DescribeEtcdRecoveryResponse {
            state: state.to_owned(),
            summary_spans: spans::of_time(&summary, found.newest.as_ref().map(RestorePoint::time), 0),
            summary,
            newest: found.newest.as_ref().map(to_api_recovery_point),
            latest: found.latest().map(to_api_recovery_point),
            needs_accept_loss: found.needs_acceptance(),
            needs_root_password,
            restore: self.restore_step(&id, &found).map(to_api_restore_step),
            omissions: found.omissions.iter().map(omission).collect(),
            alternatives: found.alternatives().map(to_api_recovery_point).collect(),
            snapshots: found.snapshots.iter().map(to_api_recovery_point).collect(),
            ranges: found.ranges.iter().map(|range| to_api_span(range, false)).collect(),
            gaps: found.gaps.iter().map(|gap| to_api_span(gap, true)).collect(),
            archiving: record.health(instance.as_deref(), &status, context.now).state == ArchiveState::Archiving,
            checked_at: record.scan.at.map_or_default(format_api_time),
        })
    }
}

fn to_api_recovery_point(choice: &RestorePoint) -> EtcdRecoveryPoint {
    let (revision, at) = (choice.revision(), choice.time());
    let (source, snapshot_name, timeline, index, time) = match choice {
        RestorePoint::Snapshot { name, .. } => ("snapshot", name.clone(), String::new(), 0, format_api_time(at)),
        RestorePoint::Archive { timeline, point } => {
            ("archive", String::new(), timeline.clone(), point.index, format!("{at:.3}"))
        }
    };
    EtcdRecoveryPoint { source: source.to_owned(), snapshot_name, timeline, index, revision, time }
}

impl Service {
    /// Returns the latest data, unless a person must first accept that newer data may exist. `into` is the destination
    /// of the request, if that is a restore.
    pub(super) fn choose_latest<'a>(
        &self,
        id: &InstanceId,
        found: &'a Restorable,
        accepts_loss: bool,
        into: Option<&Destination>,
    ) -> Result<&'a RestorePoint, Error> {
        if let Some(latest) = found.latest().filter(|_| accepts_loss || !found.needs_acceptance()) {
            return Ok(latest);
        }
        let candidates = found.latest().into_iter().chain(found.alternatives());
        let step = |choice| {
            self.with_instance_records(id, |records| restore_step::for_restore_point(choice, records))
                .keeping_requested_destination(into)
        };
        Err(cannot_restore_latest_error(id, found, candidates.map(step).collect()))
    }
}

fn cannot_restore_latest_error(id: &InstanceId, found: &Restorable, candidates: Vec<RestoreStep>) -> Error {
    let message = |language: Language| {
        let mut lines = vec![language.select(match found.latest() {
            Some(_) => text!(
                "The latest data was not restored, because newer data may exist.",
                "未恢复最新数据，因为可能存在更新的数据。"
            ),
            None => text!(
                "The instance `{id}` has no good snapshot and no restorable archive.",
                "实例 `{id}` 没有可用的快照，也没有可恢复的归档。"
            ),
        })];
        lines.extend(found.omissions.iter().map(|omission| language.select(omission.text())));
        if let Some(latest) = found.latest().map(RestorePoint::text) {
            lines.push(language.select(text!(
                [latest],
                "To give up that data and restore {latest}, set `AcceptLoss`. Or choose the data yourself:",
                "若要放弃那些数据并恢复{latest}，请设置 `AcceptLoss`。也可以自行选择数据："
            )));
        }
        if !candidates.is_empty() {
            lines.extend(candidates.iter().map(|step| format!("  {}", step.command(id))));
            lines.push(language.select(text!("Nothing was changed.", "未做任何更改。")));
        }
        lines.join("\n")
    };
    let error = Error::new(Code::OperationDenied, Text::from_fn(message));
    candidates.into_iter().map(Suggestion::Restore).fold(error, SuggestionExt::with_suggestion)
}
