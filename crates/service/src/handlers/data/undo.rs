//! DescribeEtcdUndo and UndoEtcdKeys. Nothing is stored between them: both compare the same two revisions.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use base64::{Engine, prelude::BASE64_STANDARD};
use cetcd_api::{
    Code, Effect, Error,
    actions::{
        DescribeEtcdUndo, DescribeEtcdUndoRequest, DescribeEtcdUndoResponse, UndoEtcdKeys, UndoEtcdKeysRequest,
        UndoEtcdKeysResponse,
    },
    structures::{EtcdKeyUndo, EtcdPointInTime},
};
use cetcd_cluster::{
    Error as ClusterError, Target,
    browse::{FoundKey, KeyPage, KeyRange},
    undo::{Outcome, PutBack, Revisions},
};
use cetcd_core::{Instance, InstanceId};
use cetcd_etcd::keyspace::escape;
use cetcd_history::Keys;
use futures::future::try_join_all;

use super::{
    clusters::{unconfirmed, unresponsive},
    etcd_users::invalid,
    history::{no_archive, selection, value_of},
    keys::decoded,
};
use crate::{
    Context, Handler, KeyAccess, Service, dry_run,
    handlers::{archive::archive_error, backups::moment::resolve},
};

const PAGE: u16 = 1000;
/// Requests to the cluster at a time.
const AT_ONCE: usize = 32;
const SHOWN_BYTES: usize = 4096;
/// How long a request waits for the store to record the revisions that it needs.
const HOLD_WITHIN: std::time::Duration = std::time::Duration::from_secs(2);

/// Keys at an earlier revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastRequest {
    /// Their instance.
    pub instance: InstanceId,
    /// `None` means the newest timeline that has the revision.
    pub timeline: Option<String>,
    /// The revision.
    pub revision: u64,
    /// The keys.
    pub keys: Keys,
}

/// The state of rebuilding keys from the archive.
pub enum PastState {
    /// It continues in the background.
    Preparing,
    /// The requested page, with values and leases only.
    Ready(KeyPage),
    /// The reason of the failure. The next request tries again.
    Failed(String),
}

/// The two sources of earlier keys.
#[async_trait]
pub trait PastKeys: Send + Sync + 'static {
    /// The running clusters.
    fn live(&self) -> &dyn Revisions;

    /// Starts rebuilding the keys unless that was done, and waits briefly for the page `range`.
    async fn archived(&self, request: &PastRequest, range: &KeyRange) -> PastState;
}

/// A key that differs between the two revisions.
#[derive(Default)]
struct Difference {
    current: Option<FoundKey>,
    wanted: Option<FoundKey>,
    is_lease_gone: bool,
}

fn state(key: Option<&FoundKey>) -> Option<(&[u8], i64)> {
    key.map(|key| (key.value.as_slice(), key.lease))
}

impl Difference {
    fn described(&self, key: &[u8], outcome: Outcome, with_values: bool) -> EtcdKeyUndo {
        let value = |found: &FoundKey| {
            value_of(found.value.len() as u64, with_values.then(|| &found.value[..found.value.len().min(SHOWN_BYTES)]))
        };
        let operation = match (&self.current, &self.wanted) {
            (None, _) => "create",
            (_, None) => "delete",
            _ => "update",
        };
        let skip_reason = match outcome {
            Outcome::Done => None,
            Outcome::Changed => Some("changed"),
            Outcome::LeaseGone => Some("lease-gone"),
            Outcome::TooLarge => Some("too-large"),
        };
        EtcdKeyUndo {
            key: escape(key),
            operation: operation.to_owned(),
            skip_reason: skip_reason.map(str::to_owned),
            current: self.current.as_ref().map(value),
            wanted: self.wanted.as_ref().map(value),
        }
    }
}

type Differences = BTreeMap<Vec<u8>, Difference>;

#[derive(Default)]
struct Batch {
    is_preparing: bool,
    differences: Differences,
    preview_revision: u64,
    next: Option<String>,
}

impl Handler<DescribeEtcdUndo> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdUndoRequest,
    ) -> Result<DescribeEtcdUndoResponse, Error> {
        let instance = self.visible(context, &request.instance_id)?;
        self.require_key_names(context, &request.instance_id)?;
        let source = self.past.as_deref().ok_or_else(|| no_archive(&instance.id))?;
        let (timeline, revision) = match (request.revision, request.time.filter(|time| !time.is_empty())) {
            (Some(revision), None) => (request.timeline, revision),
            (None, Some(time)) => Box::pin(self.revision_at(&instance, time, request.timeline, context.now)).await?,
            _ => return Err(invalid("Revision", "give either this or `Time`", "须与 `Time` 二选一")),
        };
        let undo = UndoEtcdKeysRequest {
            instance_id: request.instance_id,
            key: request.key,
            prefix: request.prefix,
            keep_new: request.keep_new,
            drop_leases: request.drop_leases,
            after: request.after,
            timeline,
            revision,
            preview_revision: request.preview_revision.unwrap_or(0),
        };
        self.hold_source(context, &instance, &undo).await;
        let batch = compare(source, &instance.id, &self.answering(&instance).await?, &undo).await?;
        let changes = batch.differences.iter().map(|(key, difference)| {
            let outcome = if difference.is_lease_gone { Outcome::LeaseGone } else { Outcome::Done };
            difference.described(key, outcome, request.with_values == Some(true))
        });
        Ok(DescribeEtcdUndoResponse {
            changes: changes.collect(),
            preparing: batch.is_preparing,
            next: batch.next,
            revision,
            timeline: undo.timeline,
            preview_revision: batch.preview_revision,
        })
    }
}

impl Handler<UndoEtcdKeys> for Service {
    async fn handle(&self, context: &Context, request: UndoEtcdKeysRequest) -> Result<UndoEtcdKeysResponse, Error> {
        let instance = self.visible(context, &request.instance_id)?;
        context.require_effect(Effect::WRITES_KEYS, &context.instance(&request.instance_id))?;
        self.require_key_names(context, &request.instance_id)?;
        self.require_key_access(context, &request.instance_id, KeyAccess::Write)?;
        let source = self.past.as_deref().ok_or_else(|| no_archive(&instance.id))?;
        let through = self.answering(&instance).await?;
        self.hold_source(context, &instance, &request).await;
        let batch = compare(source, &instance.id, &through, &request).await?;
        let mut response =
            UndoEtcdKeysResponse { preparing: batch.is_preparing, next: batch.next, ..Default::default() };
        if dry_run::is_under_way() {
            return Ok(response);
        }
        let differences: Vec<_> = batch.differences.into_iter().collect();
        for chunk in differences.chunks(AT_ONCE) {
            let mut writes = Vec::new();
            for (key, difference) in chunk {
                writes.push(put_back(source.live(), &through, key, difference));
            }
            let outcomes = try_join_all(writes).await.map_err(|error| unconfirmed(&instance.id, &error))?;
            for ((key, difference), outcome) in chunk.iter().zip(outcomes) {
                if outcome == Outcome::Done {
                    response.done_count += 1;
                } else {
                    response.skipped.push(difference.described(key, outcome, false));
                }
            }
        }
        Ok(response)
    }
}

/// Each key gets a revision of its own, because Kubernetes uses revisions to resume watches.
async fn put_back(
    live: &dyn Revisions,
    through: &[Target],
    key: &[u8],
    difference: &Difference,
) -> Result<Outcome, ClusterError> {
    if difference.is_lease_gone {
        return Ok(Outcome::LeaseGone);
    }
    let mod_revision = difference.current.as_ref().map_or(0, |current| current.mod_revision);
    live.put_back(through, &PutBack { key, state: state(difference.wanted.as_ref()), mod_revision }).await
}

impl Service {
    /// Keeps the history from being trimmed past the two revisions that the undo compares. An undo must also work while the
    /// store takes no changes, so a failure is only logged.
    async fn hold_source(&self, context: &Context, instance: &Instance, undo: &UndoEtcdKeysRequest) {
        let target = undo.timeline.as_deref().is_none_or(str::is_empty).then_some(undo.revision);
        let revisions = target.into_iter().chain([undo.preview_revision]).filter(|revision| *revision > 0);
        let revisions: Vec<i64> = revisions.map(u64::cast_signed).collect();
        if dry_run::is_under_way() || !instance.spec.hosting.is_hosted() {
            return;
        }
        let held = cetcd_store::holds::hold(self.store.as_ref(), &instance.id, &revisions, context.now);
        if !matches!(self.within(HOLD_WITHIN, held).await, Some(Ok(true))) {
            tracing::warn!(instance = %instance.id, "cannot record the revisions that an undo needs");
        }
    }

    /// Returns the revision at `time`, and its timeline unless the running cluster continues that one.
    async fn revision_at(
        &self,
        instance: &Instance,
        time: String,
        timeline: Option<String>,
        now: jiff::Timestamp,
    ) -> Result<(Option<String>, u64), Error> {
        let archive = self.archive(&instance.id).await?;
        let catalog = archive.catalog().await.map_err(archive_error)?;
        let wanted = EtcdPointInTime { time: Some(time.clone()), timeline, ..Default::default() };
        let moment = resolve(&archive, &catalog, &wanted).await?;
        let timeline = catalog.timeline(&moment.timeline).ok_or_else(|| no_archive(&instance.id))?;
        // The moment is the mark of that time, or an end of its span. Any other position has other data.
        let mark = archive.mark_at(timeline, time.parse().unwrap_or(moment.time)).await.map_err(archive_error)?;
        let ends = timeline.spans().into_iter().flat_map(|span| [span.from, span.to]);
        let points = ends.chain(mark.map(cetcd_archive::Mark::point)).filter(|point| point.index == moment.index);
        let revision = points.map(|point| point.revision.max(1)).max().ok_or_else(|| {
            invalid(
                "Time",
                "the archive has no certain revision for it; give `Revision`",
                "归档无法确定该时间的修订版本，请改用 `Revision`",
            )
        })?;
        let is_current = if cetcd_archive::is_watched(&moment.timeline) {
            let status = self.view.status(&instance.id).unwrap_or_default();
            self.archive_state(&instance.id).await?.is_continued(&moment.timeline, instance, &status, now)
        } else {
            instance.spec.meta.archive_days.is_some()
                && catalog.timelines.last().is_some_and(|last| last.id == moment.timeline)
        };
        Ok(((!is_current).then_some(moment.timeline), revision.unsigned_abs()))
    }
}

/// Compares the next page of keys at the wanted revision and at that of the preview.
async fn compare(
    source: &dyn PastKeys,
    id: &InstanceId,
    through: &[Target],
    undo: &UndoEtcdKeysRequest,
) -> Result<Batch, Error> {
    let keys = selection(undo.key.as_deref(), undo.prefix.as_deref())?;
    let after =
        undo.after.as_deref().filter(|after| !after.is_empty()).map(|after| decoded("After", after)).transpose()?;
    let range = match &keys {
        Keys::One(key) => KeyRange::one(key.clone()),
        Keys::Prefix(prefix) if prefix.is_empty() => {
            return Err(invalid("Prefix", "give a key or a prefix that is not empty", "请提供非空的键或前缀"));
        }
        Keys::Prefix(prefix) => {
            KeyRange { values: true, ..KeyRange::page(prefix.clone(), after.as_deref(), PAGE.into()) }
        }
    };
    let timeline = undo.timeline.clone().filter(|timeline| !timeline.is_empty());
    let past = PastRequest { instance: id.clone(), timeline, revision: undo.revision, keys };
    let Some(wanted) = earlier(source, through, &past, &range).await? else {
        return Ok(Batch { is_preparing: true, ..Batch::default() });
    };
    let current = source.live().keys_at(through, &range, undo.preview_revision).await.map_err(|error| match error {
        ClusterError::Compacted { revision } | ClusterError::FutureRevision { revision } => Error::new(
            Code::OperationDenied,
            format!("The preview is out of date, because etcd does not have its revision {revision}. Start with a new preview."),
            format!("预览已失效，因为 etcd 中没有其修订版本 {revision}。请重新预览。"),
        ),
        error => unresponsive(id, &error),
    })?;
    let preview_revision = current.revision;
    let (mut differences, last) = differences(current, wanted);
    let gone = gone_leases(source.live(), through, &differences).await.map_err(|error| unresponsive(id, &error))?;
    differences.retain(|_, difference| {
        let Some(wanted) = &mut difference.wanted else { return undo.keep_new != Some(true) };
        if !gone.contains(&wanted.lease) {
            return true;
        }
        wanted.lease = 0;
        difference.is_lease_gone = undo.drop_leases != Some(true);
        // Its owner may have written the same value under a new lease.
        difference.current.as_ref().is_none_or(|current| current.value != wanted.value)
    });
    Ok(Batch {
        is_preparing: false,
        differences,
        preview_revision,
        next: last.map(|last| BASE64_STANDARD.encode(last)),
    })
}

/// Returns `None` while the keys are being rebuilt.
async fn earlier(
    source: &dyn PastKeys,
    through: &[Target],
    past: &PastRequest,
    range: &KeyRange,
) -> Result<Option<KeyPage>, Error> {
    let revision = past.revision;
    if past.timeline.is_none() {
        match source.live().keys_at(through, range, revision).await {
            Err(ClusterError::Compacted { .. }) => {}
            Err(ClusterError::FutureRevision { .. }) => {
                return Err(invalid(
                    "Revision",
                    &format!("the cluster has not reached {revision}"),
                    &format!("集群尚未达到 {revision}"),
                ));
            }
            page => return page.map(Some).map_err(|error| unresponsive(&past.instance, &error)),
        }
    }
    match source.archived(past, range).await {
        PastState::Preparing => Ok(None),
        PastState::Ready(page) => Ok(Some(page)),
        PastState::Failed(reason) => Err(Error::new(
            Code::OperationDenied,
            format!("etcd no longer has revision {revision}, and it cannot be rebuilt: {reason}."),
            format!("etcd 中已没有修订版本 {revision}，且无法重建：{reason}。"),
        )),
    }
}

/// Compares two pages as far as both reach. Also returns the last compared key, if more follow.
fn differences(current: KeyPage, wanted: KeyPage) -> (Differences, Option<Vec<u8>>) {
    let mut last = [&current, &wanted]
        .into_iter()
        .filter(|page| page.more)
        .filter_map(|page| Some(page.keys.last()?.key.clone()))
        .min();
    let mut all = Differences::new();
    for found in current.keys {
        all.entry(found.key.clone()).or_default().current.replace(found);
    }
    for found in wanted.keys {
        all.entry(found.key.clone()).or_default().wanted.replace(found);
    }
    if all.len() > usize::from(PAGE) {
        last = last.iter().chain(all.keys().nth(usize::from(PAGE) - 1)).min().cloned();
    }
    all.retain(|key, one| {
        last.as_ref().is_none_or(|last| key <= last) && state(one.current.as_ref()) != state(one.wanted.as_ref())
    });
    (all, last)
}

async fn gone_leases(
    live: &dyn Revisions,
    through: &[Target],
    differences: &Differences,
) -> Result<BTreeSet<i64>, ClusterError> {
    let mut gone: BTreeSet<i64> = differences.values().filter_map(|one| Some(one.wanted.as_ref()?.lease)).collect();
    gone.remove(&0);
    let leases: Vec<i64> = gone.iter().copied().collect();
    for chunk in leases.chunks(AT_ONCE) {
        let checks: Vec<_> = chunk.iter().map(|lease| live.has_lease(through, *lease)).collect();
        for (exists, lease) in try_join_all(checks).await?.into_iter().zip(chunk) {
            if exists {
                gone.remove(lease);
            }
        }
    }
    Ok(gone)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_beyond_the_shorter_page_is_not_taken_for_absent() {
        let key = |name: u8| FoundKey {
            key: vec![name],
            value: Vec::new(),
            version: 1,
            create_revision: 1,
            mod_revision: 1,
            lease: 0,
        };
        let page = |names: &str, more| KeyPage { keys: names.bytes().map(key).collect(), more, ..KeyPage::default() };
        let (found, last) = differences(page("abxy", false), page("bc", true));
        assert_eq!((found.into_keys().flatten().collect::<Vec<_>>(), last), (b"ac".to_vec(), Some(b"c".to_vec())));
    }
}
