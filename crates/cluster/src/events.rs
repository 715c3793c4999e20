//! Reads recent changes with a short watch.

use std::ops::RangeInclusive;

use etcd_client::WatchOptions;

use crate::{
    ClusterClient, Result, Target,
    browse::{FoundKey, KeyRange, found},
    large::{LARGE_TIMEOUT, MAX_RESPONSE_BYTES},
    session::Session,
};

/// A written key, or a deleted one with the version 0, and the state that it replaced.
pub type Event = (FoundKey, Option<FoundKey>);

impl ClusterClient {
    /// Returns the events of all keys in `revisions`, or `None` if they exceed 64 MiB. A compaction gives `None` or an error.
    pub async fn events(&self, target: &Target, revisions: &RangeInclusive<u64>) -> Result<Option<Vec<Event>>> {
        self.at(target, |member| async move {
            // This read also logs in, which a refused watch would not cause.
            if member.keys(&KeyRange::one(vec![0])).await?.revision < *revisions.end() {
                return Ok(None);
            }
            // A watch may start at the compacted revision, but then silently omits that revision's deletions.
            let before = revisions.start().cast_signed() - 1;
            member.page_at(KeyRange::one(vec![0]), before).await?;
            let events = member.ask(LARGE_TIMEOUT, || member.watch_events(revisions)).await?;
            member.page_at(KeyRange::one(vec![0]), before).await?;
            Ok(events)
        })
        .await
    }
}

impl Session {
    async fn watch_events(&self, revisions: &RangeInclusive<u64>) -> Result<Option<Vec<Event>>, etcd_client::Error> {
        let options =
            WatchOptions::new().with_all_keys().with_prev_key().with_start_revision(revisions.start().cast_signed());
        let mut client = self.client.watch_client().max_decoding_message_size(MAX_RESPONSE_BYTES);
        let mut stream = client.watch("", Some(options)).await?;
        let (mut events, mut bytes, mut reached) = (Vec::new(), 0, 0);
        while reached < *revisions.end() {
            let Some(response) = stream.message().await?.filter(|response| !response.canceled()) else {
                return Ok(None);
            };
            for event in response.events() {
                let (Some(new), previous) = (event.kv().cloned().map(found), event.prev_kv().cloned().map(found))
                else {
                    continue;
                };
                bytes += previous.iter().chain([&new]).map(|one| 100 + one.key.len() + one.value.len()).sum::<usize>();
                if bytes > MAX_RESPONSE_BYTES || (new.version != 1 && previous.is_none()) {
                    return Ok(None);
                }
                reached = new.mod_revision;
                if revisions.contains(&reached) {
                    events.push((new, previous));
                }
            }
        }
        Ok(Some(events))
    }
}
