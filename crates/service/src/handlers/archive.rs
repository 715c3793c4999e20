//! Turning the WAL archive on and off, and describing, verifying and deleting it.

pub(crate) mod default;
mod uploads;
pub(crate) mod watched;

use std::time::Duration;

use async_trait::async_trait;
use cetcd_api::{
    Code, Effect, Error, Text,
    actions::{
        DeleteEtcdArchive, DeleteEtcdArchiveRequest, DeleteEtcdArchiveResponse, DescribeEtcdArchive,
        DescribeEtcdArchiveRequest, DescribeEtcdArchiveResponse, DisableEtcdArchive, DisableEtcdArchiveRequest,
        DisableEtcdArchiveResponse, EnableEtcdArchive, EnableEtcdArchiveRequest, EnableEtcdArchiveResponse,
        VerifyEtcdArchive, VerifyEtcdArchiveRequest, VerifyEtcdArchiveResponse,
    },
    refusal,
    structures::EtcdArchiveSpan,
    text,
};
use cetcd_archive::{
    Archive, Catalog, Span, UploadRefusal, UploadTrial, VerificationResults,
    record::{self, ArchiveRecord},
};
use cetcd_core::{
    EtcdVersion, InstanceId,
    desired::{
        default_archive::{DEFAULT_RETENTION_DAYS, Disk, Obstacle},
        instance::Spec,
        task::TaskKind,
    },
    report::reason::{Fact, Reason},
};
use jiff::{SignedDuration, Timestamp};

use super::lookup::{format_api_time, parse_instance_id};
use crate::{Context, Handler, Service, changes::commit::store_error, dry_run};

/// The longest that a request waits for the storage.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(15);

/// Access to WAL archives.
#[async_trait]
pub trait Archives: Send + Sync + 'static {
    /// Opens an archive. Returns `None` if the instance has no backup key.
    async fn open(&self, id: &InstanceId) -> cetcd_archive::Result<Option<Archive>>;

    /// Reads every object and records the result. If the call is dropped, the read continues and the next call joins it.
    async fn verify(&self, id: &InstanceId) -> cetcd_archive::Result<VerificationResults>;

    /// Lists an archive. Returns its record as of that listing, and stores the result if `save` is set.
    async fn list(&self, id: &InstanceId, save: bool) -> cetcd_archive::Result<(ArchiveRecord, Catalog)>;

    /// Tries to install the etcd versions that an archive needs, and notes in `record` which are still absent.
    async fn check_versions(&self, id: &InstanceId, record: &mut ArchiveRecord);

    /// The archive's record from memory, including the additions of [`Self::add_live_state`]. It can be two seconds
    /// old.
    fn cached_record(&self, id: &InstanceId) -> Option<ArchiveRecord>;

    /// Adds the archivers' newest reports, and the versions that are not installed, to a stored record.
    fn add_live_state(&self, id: &InstanceId, record: &mut ArchiveRecord);

    /// Whether this server can run an archiver in pods, or beside process members.
    fn can_run_archiver(&self, in_pods: bool) -> bool;

    /// Tries the uploads of an archive in `bucket`. Succeeds unless the storage refuses them.
    async fn try_uploads(&self, in_pods: bool, bucket: Option<&str>) -> Result<UploadTrial, UploadRefusal>;

    /// The disk that an archive in `bucket` would use. `None` for object storage, or if it cannot be measured.
    async fn disk(&self, bucket: Option<&str>) -> Option<Disk>;

    /// Whether new instances are archived.
    fn is_enabled_by_default(&self) -> bool;
}

pub(crate) fn archive_error(error: cetcd_archive::Error) -> Error {
    let reason = error.to_string();
    let is_passing = matches!(error, cetcd_archive::Error::Storage(_) | cetcd_archive::Error::Unavailable(_));
    let advice = match error {
        cetcd_archive::Error::Damaged { .. } | cetcd_archive::Error::Conflict { .. } => Text::new(
            " Run `cetcd archive verify ID`, so that only intact moments are offered, and try again.",
            "请执行 `cetcd archive verify ID`，使服务只提供完好的时间点，然后重试。",
        ),
        _ => Text::new("", ""),
    };
    Error::new(
        if is_passing { Code::ResourceUnavailable } else { Code::OperationDenied },
        text!([advice], "The WAL archive cannot be read: {reason}.{advice}", "无法读取 WAL 归档：{reason}。{advice}"),
    )
}

pub(crate) fn no_archive(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance has no WAL archive, because the archive is off. To archive its future writes, run `cetcd archive enable {id}`.",
        "该实例未开启归档，因此没有 WAL 归档。如需归档今后的写入，请执行 `cetcd archive enable {id}`。"
    )
}

fn still_archiving_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance is still being archived. Run `cetcd archive disable {id}` first.",
        "该实例仍在归档。请先执行 `cetcd archive disable {id}`。"
    )
}

impl Service {
    /// Opens an instance's archive. The caller has checked that the request may see the instance.
    pub(crate) async fn open_archive(&self, id: &InstanceId) -> Result<Archive, Error> {
        let archives = self.storage.archives().ok_or_else(|| no_archive(id))?;
        archives.open(id).await.map_err(archive_error)?.ok_or_else(|| no_archive(id))
    }

    pub(crate) async fn archive_state(&self, id: &InstanceId) -> Result<ArchiveRecord, Error> {
        let found =
            record::get(self.store.as_ref(), id).await.map_err(|error| store_error("read an archive", &error))?;
        let mut record = found.map_or_default(|found| found.value);
        if let Some(archives) = self.storage.archives() {
            archives.add_live_state(id, &mut record);
        }
        Ok(record)
    }

    /// Whether this server can archive instances in pods, or those that run as processes.
    pub fn can_archive(&self, in_pods: bool) -> bool {
        self.storage.archives().is_none_or(|archives| archives.can_run_archiver(in_pods))
    }

    /// Why no archiver can run for an instance with this desired state.
    fn archiver_obstacle(&self, spec: &Spec) -> Option<Obstacle> {
        let in_pods = spec.hosting.kubernetes().is_some();
        if spec.cluster.version < EtcdVersion::new(3, 4, 0) {
            Some(Obstacle::OldEtcd)
        } else if !spec.hosting.is_hosted() || self.can_archive(in_pods) {
            None
        } else if in_pods {
            Some(Obstacle::NoBucket)
        } else {
            Some(Obstacle::Agent)
        }
    }

    fn require_archiver(&self, spec: &Spec) -> Result<(), Error> {
        let text = match self.archiver_obstacle(spec) {
            None => return Ok(()),
            Some(Obstacle::OldEtcd) => Text::new(
                "The WAL archive needs etcd 3.4 or later. Upgrade the instance first.",
                "WAL 归档需要 etcd 3.4 或更高版本，请先升级实例。",
            ),
            Some(Obstacle::NoBucket) => Text::new(
                "Pods cannot upload to the server's backup storage. Set `backup.url` to a bucket that they support, such \
                 as an `s3://` location. Some also need `backup.pod_credentials_dir` (the chart value `backup.podSecret`).",
                "Pod 无法上传到服务器的备份存储。请将 `backup.url` 设置为 Pod 支持的存储桶，例如 `s3://` 地址。\
                 部分存储还需要设置 `backup.pod_credentials_dir`（chart 参数 `backup.podSecret`）。",
            ),
            Some(_) => Text::new(
                "The WAL archive is not available for members that run under `runtime.agent`.",
                "通过 `runtime.agent` 运行的成员不支持 WAL 归档。",
            ),
        };
        Err(Error::new(Code::UnsupportedOperation, text))
    }
}

impl Handler<EnableEtcdArchive> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: EnableEtcdArchiveRequest,
    ) -> Result<EnableEtcdArchiveResponse, Error> {
        let present = self.load_instance_for_change(context, &request.instance_id).await?.value;
        if present.spec.meta.archive_days.is_none() {
            self.require_archiver(&self.spec_with_observed_version(&present))?;
            self.require_archive_uploads(&present).await?;
        }
        let id = present.id;
        // A disabled archive still has its retention.
        let recorded = Some(self.archive_state(&id).await?.retention_days).filter(|days| *days > 0);
        let wanted = request.retention_days.and_then(|days| u32::try_from(days).ok());
        self.change_desired_state(context, id.as_str(), TaskKind::ModifyAttribute, |instance| {
            self.require_archiver(&self.spec_with_observed_version(instance))?;
            let before = instance.spec.meta.archive_days.or(recorded);
            let days = wanted.or(before).unwrap_or(DEFAULT_RETENTION_DAYS);
            let old_limit = instance.spec.meta.archive_max_mib;
            let limit = request.max_size_mib.or(old_limit).filter(|mib| *mib > 0);
            let is_smaller = limit.unwrap_or(u64::MAX) < old_limit.unwrap_or(u64::MAX);
            if Some(days) < before || (is_smaller && before.is_some()) {
                context.require_effect(Effect::SHORTENS_ARCHIVE, &context.instance_resource(id.as_str()))?;
            }
            instance.spec.meta.choose_archive(Some(days));
            instance.spec.meta.archive_max_mib = limit;
            Ok(())
        })
        .await?;
        Ok(EnableEtcdArchiveResponse {})
    }
}

impl Handler<DisableEtcdArchive> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DisableEtcdArchiveRequest,
    ) -> Result<DisableEtcdArchiveResponse, Error> {
        self.change_desired_state(context, &request.instance_id, TaskKind::ModifyAttribute, |instance| {
            instance.spec.meta.choose_archive(None);
            Ok(())
        })
        .await?;
        Ok(DisableEtcdArchiveResponse {})
    }
}

impl Handler<DeleteEtcdArchive> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DeleteEtcdArchiveRequest,
    ) -> Result<DeleteEtcdArchiveResponse, Error> {
        self.visible_snapshots(context, &request.instance_id)?;
        let id = parse_instance_id(&request.instance_id)?;
        context.require_effect(Effect::DELETES_ARCHIVE, &context.instance_resource(id.as_str()))?;
        if self.find_instance(context, id.as_str()).is_some_and(|instance| instance.spec.meta.archive_days.is_some()) {
            return Err(still_archiving_error(&id));
        }
        let discard = |record: &mut ArchiveRecord| record.is_discarded = !record.locations.is_empty();
        let marked = record::update(self.store.as_ref(), &id, discard).await;
        marked.map_err(|error| store_error("delete an archive", &error))?;
        Ok(DeleteEtcdArchiveResponse {})
    }
}

/// Converts a span for the API. Its start and end are rounded to milliseconds, in the direction that keeps both
/// restorable.
pub(crate) fn to_api_span(span: &Span, is_gap: bool) -> EtcdArchiveSpan {
    let down = |at: Timestamp| format!("{at:.3}");
    let up = |at: Timestamp| down(at.checked_add(SignedDuration::from_nanos(999_999)).unwrap_or(at));
    let (from, to) = (span.from.time, span.to.time);
    EtcdArchiveSpan {
        timeline: span.timeline.clone(),
        from: if is_gap { down(from) } else { up(from) },
        to: if is_gap { up(to) } else { down(to) },
        first_index: span.from.index,
        last_index: span.to.index,
        first_revision: span.from.revision,
        last_revision: span.to.revision,
    }
}

impl Handler<DescribeEtcdArchive> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdArchiveRequest,
    ) -> Result<DescribeEtcdArchiveResponse, Error> {
        self.visible_snapshots(context, &request.instance_id)?;
        let id = parse_instance_id(&request.instance_id)?;
        let (record, instance) = (self.archive_state(&id).await?, self.find_instance(context, id.as_str()));
        let health = record.health(instance.as_deref(), &self.view.status(&id).unwrap_or_default(), context.now);
        let problems: Reason =
            health.findings.iter().filter_map(|(_, found)| found.failure()).flat_map(Reason::facts).cloned().collect();
        let restorable = self.compute_restorable(&id, &[], &[], &record.summary());
        let spans: Vec<_> = restorable.ranges.iter().map(|span| to_api_span(span, false)).collect();
        let is_watched = match instance.as_deref() {
            Some(instance) => cetcd_archive::plan::needs_watch(instance),
            None => spans.last().is_some_and(|span| cetcd_archive::is_fed_by_watch(&span.timeline)),
        };
        let limits = watched::describe_limitations()
            .into_iter()
            .filter(|_| is_watched)
            .map(|text| context.language.select(text))
            .collect();
        let limit = instance.as_ref().and_then(|instance| instance.spec.meta.archive_max_mib);
        let obstacle = match instance.as_deref().filter(|_| health.findings.is_empty()) {
            Some(instance) => default::describe_obstacle(self, instance).await,
            None => None,
        };
        let days = instance.and_then(|instance| instance.spec.meta.archive_days).unwrap_or(record.retention_days);
        Ok(DescribeEtcdArchiveResponse {
            state: health.state.as_str().to_owned(),
            message: obstacle.map_or_else(|| context.localized_reason(&problems), |text| context.language.select(text)),
            source: Some(if is_watched { "watch" } else { "wal" }.to_owned()),
            limits: Some(limits),
            retention_days: days.into(),
            max_size_mib: limit.unwrap_or(0),
            shortened: record.is_shortened(),
            timeline: record.current.as_ref().map_or_default(|current| current.timeline.clone()),
            location: record.locations.first().map_or_default(|place| place.name.clone()),
            earliest: spans.first().map_or_default(|span| span.from.clone()),
            latest: spans.last().map_or_default(|span| span.to.clone()),
            latest_index: spans.last().map_or(0, |span| span.last_index),
            latest_revision: spans.last().map_or(0, |span| span.last_revision),
            lag_seconds: health.lag_seconds,
            bytes: record.stored_bytes(),
            spool_bytes: record.shipped.spool_bytes,
            spans,
            gaps: restorable.gaps.iter().map(|gap| to_api_span(gap, true)).collect(),
            tested_at: record.test.as_ref().map_or_default(|test| format_api_time(test.at)),
            test_error: record.test.map_or_default(|test| test.message),
        })
    }
}

impl Handler<VerifyEtcdArchive> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: VerifyEtcdArchiveRequest,
    ) -> Result<VerifyEtcdArchiveResponse, Error> {
        self.visible_snapshots(context, &request.instance_id)?;
        let id = parse_instance_id(&request.instance_id)?;
        let before = self.archive_state(&id).await?;
        let has_archive = !before.locations.is_empty() && !before.is_discarded;
        let archives = self.storage.archives().filter(|_| has_archive).ok_or_else(|| no_archive(&id))?;
        let verified =
            if dry_run::is_active() { None } else { self.with_timeout(STORAGE_TIMEOUT, archives.verify(&id)).await };
        let Some(VerificationResults { segments, entries, bases, .. }) = verified.transpose().map_err(archive_error)?
        else {
            return Ok(VerifyEtcdArchiveResponse {
                finished: false,
                segments: 0,
                entries: 0,
                bases: 0,
                problems: Vec::new(),
            });
        };
        let record = self.archive_state(&id).await?;
        let gaps = record.gaps().into_iter().map(|gap| Fact::ArchiveGap { from: gap.from.time, to: gap.to.time });
        let facts = record.faults().into_iter().chain(gaps).chain((bases == 0).then_some(Fact::ArchiveEmpty));
        let problems = facts.map(|fact| context.localized_reason(&fact.into())).collect();
        Ok(VerifyEtcdArchiveResponse { finished: true, segments, entries, bases, problems })
    }
}
