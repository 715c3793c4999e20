//! Streams the changes that a member has not compacted yet.

use std::{ops::RangeInclusive, time::Duration};

use etcd_client::WatchOptions;

use crate::{
    Error, Result,
    browse::{FoundKey, KeyRange, found},
    client::not_serving,
    large::MAX_RESPONSE_BYTES,
    session::Session,
};

const WATCH_TIMEOUT: Duration = Duration::from_secs(25);
/// A compaction during the watch makes it start again.
const ATTEMPTS: usize = 3;

/// Takes the position within its revision, the written key or a deleted one with the version 0, and the replaced state.
pub type Visit<'a> = dyn Fn(u32, FoundKey, Option<FoundKey>) + Send + Sync + 'a;

impl Session {
    pub(crate) async fn recent_changes(&self, revisions: &RangeInclusive<u64>, visit: &Visit<'_>) -> Result<u64> {
        let last = *revisions.end();
        for _ in 0..ATTEMPTS {
            // A watch may start at the compacted revision, but then silently omits that revision's deletions.
            let before = self.first_readable(revisions.start().saturating_sub(1).max(1), last).await?;
            if before >= last {
                return Ok(last + 1);
            }
            let is_whole = self.ask(WATCH_TIMEOUT, || self.watch_until(before + 1, last, visit)).await?;
            if is_whole && self.is_readable(before).await? {
                return Ok(before + 1);
            }
        }
        Err(not_serving(&self.target, "it cancelled each watch".to_owned()))
    }

    async fn is_readable(&self, revision: u64) -> Result<bool> {
        match self.page_at(KeyRange::one(vec![0]), revision.cast_signed()).await {
            Err(Error::Compacted { .. }) => Ok(false),
            read => read.map(|_| true),
        }
    }

    /// The first revision from `low` on that was not compacted, or `high`.
    async fn first_readable(&self, mut low: u64, mut high: u64) -> Result<u64> {
        if low >= high || self.is_readable(low).await? {
            return Ok(low);
        }
        while low + 1 < high {
            let middle = low.midpoint(high);
            *(if self.is_readable(middle).await? { &mut high } else { &mut low }) = middle;
        }
        Ok(high)
    }

    /// Returns false if etcd cancelled the watch before the end.
    async fn watch_until(&self, first: u64, last: u64, visit: &Visit<'_>) -> Result<bool, etcd_client::Error> {
        let options = WatchOptions::new().with_all_keys().with_prev_key().with_fragment();
        let mut client = self.client.watch_client().max_decoding_message_size(MAX_RESPONSE_BYTES);
        let mut stream = client.watch("", Some(options.with_start_revision(first.cast_signed()))).await?;
        let (mut reached, mut sub, mut is_ending) = (0, 0, false);
        while let Some(response) = stream.message().await? {
            if response.canceled() {
                return Ok(is_ending);
            }
            for event in response.events() {
                let Some(new) = event.kv().cloned().map(found) else { continue };
                if new.mod_revision > last {
                    return Ok(true);
                }
                sub = if new.mod_revision == reached { sub + 1 } else { 0 };
                reached = new.mod_revision;
                visit(sub, new, event.prev_kv().cloned().map(found));
            }
            // More fragments of the last revision may follow. etcd sends them before it confirms the cancellation.
            if reached == last && !std::mem::replace(&mut is_ending, true) {
                stream.cancel(response.watch_id()).await?;
            }
        }
        Ok(false)
    }
}
