//! Fills a new archive with synthetic objects, so that it looks like an old and busy one in tests.

use std::ops::Range;

use cetcd_backup::SnapshotId;
use futures::FutureExt;
use jiff::SignedDuration;

use crate::{
    Archive, Error, Point, Result, Segment, SegmentInfo, Timeline,
    archive::{in_parallel, put},
    catalog::{MERGED_SUFFIX_LETTER, SHIPPED_SUFFIX_LETTER, timeline_folder},
    segment::entry_digest,
};

const MAX_CONCURRENT_WRITES: usize = 8;
/// The merged segments of one invented hour. Each takes one index.
const SEGMENTS_PER_HOUR: u32 = 4;
const PLACEHOLDER: &[u8] = b"placeholder";

fn generation_error(reason: &str) -> Error {
    Error::Unavailable(format!("cannot generate objects: {reason}"))
}

impl Archive {
    /// Replaces the log after the newest base with `count` unmerged segments that have the same entries and marks.
    pub async fn split_log(&self, timeline: &Timeline, count: usize) -> Result<()> {
        let mut end = timeline.bases.last().ok_or_else(|| generation_error("there is no base"))?.point();
        let (mut entries, mut marks, mut version) = (Vec::new(), Vec::new(), None);
        let mut reader = self.read(timeline, end.index + 1, timeline.furthest_point().index);
        while let Some(segment) = reader.next().await? {
            entries.extend(segment.entries);
            marks.extend(segment.marks);
            version = Some(segment.version);
        }
        let version =
            version.filter(|_| entries.len() >= count).ok_or_else(|| generation_error("the log is too short"))?;
        let (folder, objects) = (timeline_folder(&self.instance, &timeline.id), self.storages[0].unfenced.as_ref());
        let (mut marks, mut writes, mut previous) = (marks.into_iter().peekable(), Vec::new(), None);
        for part in 0..count {
            let entries = entries[part * entries.len() / count..(part + 1) * entries.len() / count].to_vec();
            let (first, last) = (entries[0].index, &entries[entries.len() - 1]);
            let marks: Vec<_> = std::iter::from_fn(|| marks.next_if(|mark| mark.index <= last.index)).collect();
            end = marks.last().map_or(end, |mark| mark.point());
            let previous = previous.replace(entry_digest(last));
            let segment = Segment { version: version.clone(), first, entries, marks, previous };
            let (name, bytes) = segment.seal(&self.key(), &folder, end, SHIPPED_SUFFIX_LETTER)?;
            writes.push(async move { Ok(put(objects, &name, bytes).await?) }.boxed());
        }
        in_parallel(writes, MAX_CONCURRENT_WRITES).await?;
        self.delete(&timeline.segments.iter().map(|segment| segment.object.clone()).collect::<Vec<_>>()).await
    }

    /// Adds a base and merged segments for each of these `hours` before the newest base. Only the names and the manifests
    /// are real, so these moments are listed but cannot be restored.
    pub async fn add_synthetic_history(&self, timeline: &Timeline, hours: Range<u32>) -> Result<()> {
        let newest = timeline.bases.last().ok_or_else(|| generation_error("there is no base"))?;
        if newest.index <= u64::from(hours.end * SEGMENTS_PER_HOUR) {
            return Err(generation_error("the base's index is too low"));
        }
        let point = |back: u32| Point {
            time: newest.time - SignedDuration::from_hours(1) * back.cast_signed() / SEGMENTS_PER_HOUR.cast_signed(),
            index: newest.index - u64::from(back),
            revision: (newest.revision - i64::from(back)).max(1),
        };
        let (folder, objects) = (timeline_folder(&self.instance, &timeline.id), self.storages[0].unfenced.as_ref());
        let mut writes = Vec::new();
        for hour in hours {
            let (back, mut manifest) = (hour * SEGMENTS_PER_HOUR, newest.manifest.clone());
            let Point { time, index, revision } = point(back);
            manifest.about.id =
                SnapshotId::parse(&format!("snap-{hour}")).ok_or_else(|| generation_error("an ID is invalid"))?;
            (manifest.started_at, manifest.finished_at, manifest.stored_bytes) = (time, time, PLACEHOLDER.len() as u64);
            (manifest.contents.consistent_index, manifest.contents.revision) = (index, revision);
            let mut names = vec![format!("{folder}bases/{}/data/{}", self.instance, manifest.about.id)];
            for back in back.saturating_sub(SEGMENTS_PER_HOUR)..back {
                let (from, end, version) = (point(back + 1).time, point(back), &manifest.about.etcd_version);
                names.push(SegmentInfo::object_name(
                    &folder,
                    end.index,
                    from,
                    end,
                    version,
                    &format!("{MERGED_SUFFIX_LETTER}0"),
                ));
            }
            let write = async move {
                for name in names {
                    put(objects, &name, PLACEHOLDER.to_vec()).await?;
                }
                Ok(self.base_repository(0, &timeline.id).put_manifest(&self.backup_key, &manifest).await?)
            };
            writes.push(write.boxed());
        }
        in_parallel(writes, MAX_CONCURRENT_WRITES).await.map(drop)
    }
}
