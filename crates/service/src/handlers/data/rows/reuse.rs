//! Reuses the lines of a range of history, so that a repeated request does not read and group many writes again.

use std::time::{Duration, Instant};

use cetcd_api::{Error, structures::EtcdChange};
use cetcd_history::{Cursor, Period, WriteQuery};
use sha2::{Digest, Sha256};

use super::{super::changes::ChangeSource, PageBuilder, named::HistoryRange};

/// The lines of fewer writes are quick to form again.
const MIN_REUSED_WRITES: usize = 10_000;
/// Later observations can correct the times of writes, so lines are formed again after this long.
const LIFETIME: Duration = Duration::from_mins(10);

/// The part of a page that one range of history added.
#[derive(Clone)]
pub(in super::super) struct ListedRange {
    at: Instant,
    /// The last revision of the range.
    end: u64,
    /// The oldest revision that the page covered.
    first: u64,
    changes: Vec<EtcdChange>,
    hidden_count: u64,
    next: Option<String>,
    warnings: Vec<String>,
}

impl PageBuilder<'_> {
    /// Like [`Self::add_range`], but takes the lines from an earlier request if they cannot have changed.
    pub(super) async fn add_or_reuse_range(
        &mut self,
        stretch: &HistoryRange<'_>,
        after: Option<&Cursor>,
    ) -> Result<(), Error> {
        let key = self.cache_key(stretch, after);
        if let Some(known) = self.cache.ranges.get(&key)
            && let Some(routine) = self.routine_revisions_since(&known, stretch, after).await
        {
            self.first = known.first;
            self.response.next = known.next;
            self.response.changes.extend(known.changes);
            self.response.coverage.warnings.extend(known.warnings);
            self.response.hidden_count += known.hidden_count + if self.filter.is_none() { routine } else { 0 };
            return Ok(());
        }

        let listed = self.response.changes.len();
        let hidden = self.response.hidden_count;
        let warned = self.response.coverage.warnings.len();
        Box::pin(self.add_range(stretch, after)).await?;

        // Whether a lease is alive can change without a revision.
        if self.writes_read >= MIN_REUSED_WRITES && !self.leases.was_needed() {
            let range = ListedRange {
                at: Instant::now(),
                end: *stretch.revisions.end(),
                first: self.first,
                changes: self.response.changes[listed..].to_vec(),
                hidden_count: self.response.hidden_count - hidden,
                next: self.response.next.clone(),
                warnings: self.response.coverage.warnings[warned..].to_vec(),
            };
            self.cache.ranges.insert(key, range);
        }
        Ok(())
    }

    /// Hashes everything that the lines depend on, apart from the end of the range.
    fn cache_key(&self, stretch: &HistoryRange<'_>, after: Option<&Cursor>) -> [u8; 32] {
        let viewer = (&self.request, self.language, self.shows_callers);
        let place = (&stretch.timeline, stretch.revisions.start(), after, self.response.changes.len());
        let branch = self.histories.branch_of(&stretch.timeline);
        let cluster = (self.roots.all(), &self.histories.branch, &self.histories.others, branch);
        let records = (&self.undos, self.imports, self.callers.fingerprint());
        Sha256::digest(format!("{viewer:?} {place:?} {cluster:?} {records:?}")).into()
    }

    /// Returns the number of revisions that the range has gained, if all are routine and the lines are still valid.
    async fn routine_revisions_since(
        &self,
        known: &ListedRange,
        stretch: &HistoryRange<'_>,
        after: Option<&Cursor>,
    ) -> Option<u64> {
        let end = *stretch.revisions.end();
        let gained = end.checked_sub(known.end).filter(|_| known.at.elapsed() < LIFETIME)?;
        match stretch.log {
            ChangeSource::Index(..) if gained == 0 => Some(0),
            ChangeSource::Index(history, id) if after.is_none() && self.period == Period::default() => {
                let revisions = known.end + 1..=end;
                let query = WriteQuery { max_bytes: 0, ..WriteQuery::new(&stretch.timeline, revisions, self.roots) };
                let read = history.writes(id, query).await.ok()?;
                (read.writes.is_empty() && !read.has_more).then_some(gained)
            }
            // A compaction removes changes from the list.
            ChangeSource::Live(window) if gained == 0 => {
                let before = known.first.saturating_sub(1).max(1);
                window.cluster.key_at(&[0], before).await.ok().flatten().map(|_| 0)
            }
            ChangeSource::Index(..) | ChangeSource::Live(_) => None,
        }
    }
}
