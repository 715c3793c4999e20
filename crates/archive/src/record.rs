//! The store's record of an archive. It outlives its instance until the archive has expired.

mod changes;
mod contents;
mod postponed;
mod size;

use std::collections::{BTreeMap, BTreeSet};

use cetcd_core::{
    EtcdVersion, InstanceId,
    recorded::{
        backup::{
            RestoreTestReport,
            timeline::{TimelineSummary, VersionAbsence},
        },
        lineage::Branch,
    },
};
use cetcd_store::{
    Error, Result, Store,
    records::{self, Decode, Record},
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::{changes::TimelineStart, postponed::PostponedTest, size::Sizes};
use crate::{Point, Span, Unreadable, Uploads, Window, handover::Handovers};

/// The prefix of these records.
pub const PREFIX: &str = "/archives/";

/// The state of an archive.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchiveRecord {
    /// The last retention that was requested. It still applies after the archive is turned off.
    pub retention_days: u32,
    /// The size limit.
    pub max_mib: Option<u64>,
    /// A lower limit in bytes, while scheduled snapshots need the space of an archive that has the default limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub squeezed_to: Option<u64>,
    /// When a scheduled snapshot last needed all the space of such an archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asked_to_yield_at: Option<Timestamp>,
    /// Whether it may have the moment before most keys vanished. This is known only once its instance is being deleted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub precedes_key_drop: bool,
    /// For each timeline that the size limit has cut, the index of its first kept base, or `u64::MAX` if none is kept.
    pub floors: BTreeMap<String, u64>,
    /// The locations that may have objects, the current one first.
    pub locations: Vec<Place>,
    /// For each location that was left to another service, the time of its newest object then, by the storage's clock.
    /// Later objects continue the same timelines with that service's writes, and are ignored.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub left_at: BTreeMap<String, Timestamp>,
    /// For each timeline in those locations, how far the other service and this one have written it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub handovers: Handovers,
    /// The timeline that is being written. It is cleared only after every archiver has stopped.
    pub current: Option<Current>,
    /// Recent timelines that ended before a listing of backup storage found them. In storage, only a base snapshot has
    /// the cluster ID and the branch, and these timelines may have ended without one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ended_unlisted: Vec<Current>,
    /// The retention clock.
    pub window: Window,
    /// Whether the owner has asked to delete the archive, by itself or with the instance.
    pub is_discarded: bool,
    /// The incarnation of the store that started the timelines in `owned`.
    pub incarnation: u64,
    /// The timelines that this service may merge and trim.
    pub owned: BTreeSet<String>,
    /// The value of [`Lineage::inherited`](crate::Lineage::inherited) for this service's timelines. Absent while a
    /// timeline that an earlier release started is being written.
    pub inherited: Option<BTreeMap<String, i64>>,
    /// The timelines that have had data and have not expired, oldest first.
    pub timelines: Vec<TimelineSummary>,
    /// The spans at the last listing.
    pub spans: Vec<Span>,
    /// The other results of that listing.
    pub scan: Scan,
    /// The archivers' last reports.
    pub shipped: Shipped,
    /// The names of the objects that failed verification.
    pub damaged: BTreeSet<String>,
    /// The objects that are listed and cannot be read.
    #[serde(skip_serializing_if = "Unreadable::is_empty")]
    pub unreadable: Unreadable,
    /// The timelines in which two writers or two members disagree.
    pub forked: BTreeSet<String>,
    /// The timelines that may have writes which an automatic recovery left out. The size limit keeps them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub spared: BTreeSet<String>,
    /// The time of the last such recovery.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spared_for: Option<Timestamp>,
    /// The timeline of which an automatic recovery restores only a part. It is added to `spared` once its cluster is
    /// replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partly_restored: Option<String>,
    /// For each timeline, the points after which replaying its entries does not reproduce the cluster's data, sorted by
    /// index.
    pub breaks: BTreeMap<String, Vec<Point>>,
    /// The instance's `data_repairs` when the newest base was taken.
    pub data_repairs: Option<u32>,
    /// The size of the database, and [`Shipped::logged`], when the newest base was taken.
    pub at_base: (u64, BTreeMap<usize, u64>),
    /// The timeline and the index of each base that followed such a repair, until the log has been compared with it.
    pub unchecked_bases: BTreeSet<(String, u64)>,
    /// Why the last attempt to list the archive or to take a base failed.
    pub error: String,
    /// Why the last attempt to merge or expire objects failed.
    pub cleanup_error: String,
    /// The last restore test.
    pub test: Option<RestoreTestReport>,
    /// The next restore test of the current timeline, if it was attempted without a result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub postponed_test: Option<PostponedTest>,
    /// The needed etcd versions that are not installed. This is not stored: each reader computes it.
    #[serde(skip)]
    pub absent: Vec<(EtcdVersion, VersionAbsence)>,
    /// Whether the cluster is down, and the archivers may have writes that their reports do not show. Set by a listing.
    #[serde(skip)]
    pub awaits_report: bool,
}

impl Decode for ArchiveRecord {}

/// A backup location.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// Its name, as snapshot records have it.
    pub name: String,
    /// The bucket that the instance chose.
    pub bucket: Option<String>,
}

/// The timeline that is being written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Current {
    /// Its ID.
    pub timeline: String,
    /// When it was started.
    pub since: Timestamp,
    /// The cluster's ID, which a restore changes.
    pub cluster_id: u64,
    /// The cluster's last forced recovery, which keeps the ID but may fork the log.
    pub recovered_at: Option<Timestamp>,
    /// The first base. Archivers start after it, and a watch before it.
    pub start: Option<Point>,
    /// Its branch. Absent if an earlier release started it, until the planner has added it.
    #[serde(default)]
    pub branch: Option<Branch>,
}

/// The results of a listing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Scan {
    /// The stored size.
    pub bytes: u64,
    /// The other sizes.
    pub sizes: Sizes,
    /// The number of merged segments. A change tells the history index to list the archive.
    pub merged_segments: usize,
    /// The last index that archivers had reported as stored before the listing.
    pub stored: u64,
    /// The newest base of the current timeline, and the version that it was taken from.
    pub base: Option<(Point, EtcdVersion)>,
    /// Whether that base lacks the label of its branch.
    pub is_base_unlabelled: bool,
    /// When the archive was listed.
    pub at: Option<Timestamp>,
    /// Why a later attempt to list it failed.
    pub failure: Option<String>,
    /// A timeline that another service is writing.
    pub foreign: Option<String>,
    /// The error of an earlier location that could not be listed.
    pub unlisted: Option<String>,
}

/// The combined reports of an instance's archivers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Shipped {
    /// The timeline that they write.
    pub timeline: String,
    /// Every write before this point is stored, or lies in a gap.
    pub stored: Point,
    /// The segments that were stored last.
    #[serde(skip_serializing_if = "Uploads::is_empty")]
    pub recent: Uploads,
    /// The first index after the last gap that an archiver had to skip.
    pub resumed_at: u64,
    /// The index of the last entry that disarmed an alarm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disarmed_at: Option<u64>,
    /// The bytes that wait for upload.
    pub spool_bytes: u64,
    /// Every entry that the reachable archivers could read at this time is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flushed_at: Option<Timestamp>,
    /// The bytes that each archiver has uploaded, by its position among them.
    pub uploaded: BTreeMap<usize, u64>,
    /// The size of the entries that each archiver has read, before compression.
    pub logged: BTreeMap<usize, u64>,
    /// The ID of the member on which the watch is open.
    pub watched_member: Option<u64>,
    /// Why an archiver makes no progress.
    pub error: String,
    /// Whether a member's log or the watched cluster contradicts the archived entries.
    pub diverged: bool,
    /// Whether a watch is running that continues the timeline. Only the leader's memory knows this.
    #[serde(skip)]
    pub is_watching: bool,
}

/// The key of an instance's record.
pub fn key(id: &InstanceId) -> String {
    format!("{PREFIX}{id}")
}

/// Reads an instance's record.
pub async fn get(store: &dyn Store, id: &InstanceId) -> Result<Option<Record<ArchiveRecord>>> {
    records::get(store, &key(id)).await
}

/// Returns the ID of the current timeline if `entry` is an archive's record. The locations change only when the
/// timeline does.
pub fn current_timeline_from_entry(entry: &cetcd_store::Entry) -> Option<String> {
    entry.key.strip_prefix(PREFIX)?;
    Some(records::decode::<ArchiveRecord>(entry).ok()?.value.current?.timeline)
}

/// Reads all records.
pub async fn all(store: &dyn Store) -> Result<Vec<(InstanceId, ArchiveRecord)>> {
    let mut all = Vec::new();
    for entry in &store.range(PREFIX).await?.entries {
        if let Some(id) = entry.key.strip_prefix(PREFIX).and_then(InstanceId::parse) {
            all.push((id, records::decode::<ArchiveRecord>(entry)?.value));
        }
    }
    Ok(all)
}

/// Changes a record, or creates it, and returns the result. Writes nothing if `change` changes nothing.
pub async fn update(
    store: &dyn Store,
    id: &InstanceId,
    change: impl Fn(&mut ArchiveRecord) + Send + Sync,
) -> Result<ArchiveRecord> {
    let edit = |record: &mut ArchiveRecord| {
        let before = record.clone();
        change(record);
        *record != before
    };
    let updated = cetcd_store::update(store, &key(id), edit).await?;
    updated.ok_or_else(|| Error::Backend { doing: "update an archive's record", source: "it keeps changing".into() })
}
