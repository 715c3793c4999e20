//! Remembers a request while its client polls by repeating it, so that "now" stays the time of the first request.
//! Otherwise the response could never catch up with a busy cluster, and each repetition would search the cluster again.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use cetcd_api::structures::EtcdReadProgress;

use super::{deletion::FoundDeletion, index::ReadProgress, undo::UndoTarget};
use crate::Context;

/// An identical request counts as a new one if it arrives later than this after the last response.
const POLL_EXPIRY: Duration = Duration::from_secs(5);
const MAX_POLLS: usize = 256;

/// The state that is carried from one repetition of a request to the next.
#[derive(Clone)]
pub(super) struct PollState {
    /// When the first request arrived.
    pub since: Instant,
    /// The cluster's ID and revision then.
    pub head: Option<(u64, u64)>,
    /// The deletion that the cluster showed, and the oldest revision that was read from it.
    pub recent: Option<(Option<Box<FoundDeletion>>, u64)>,
    /// Whether the revisions after the end of the index were searched for a deletion.
    pub has_searched_unindexed: bool,
    /// The target of the undo.
    pub target: Option<UndoTarget>,
}

impl PollState {
    pub fn starting_now() -> Self {
        Self { since: Instant::now(), head: None, recent: None, has_searched_unindexed: false, target: None }
    }

    /// Returns the cluster's revision at the first request. If the cluster was replaced or restored since, this request
    /// becomes the first.
    pub fn pin_revision(&mut self, cluster_id: u64, current: u64) -> u64 {
        if self.head.is_some_and(|(id, revision)| id != cluster_id || revision > current) {
            *self = Self::starting_now();
        }
        self.head.get_or_insert((cluster_id, current)).1
    }
}

/// The requests that clients were told to repeat.
#[derive(Default)]
pub struct Polls {
    hasher: RandomState,
    waiting: Mutex<HashMap<u64, (Instant, PollState)>>,
}

/// One repetition of a request. Its state is discarded when it is dropped, unless [`Self::request_repeat`] was called.
pub(super) struct Poll<'a> {
    polls: &'a Polls,
    key: u64,
    is_repeated: bool,
    pub known: PollState,
}

impl Polls {
    fn lock_active_polls(&self) -> MutexGuard<'_, HashMap<u64, (Instant, PollState)>> {
        let mut waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.retain(|_, (answered, _)| answered.elapsed() < POLL_EXPIRY);
        waiting
    }

    pub(super) fn start_or_resume(&self, context: &Context, request: &impl serde::Serialize) -> Poll<'_> {
        let action = context.action.map(|action| action.name);
        let key = self.hasher.hash_one((&context.secret_id, action, serde_json::to_vec(request).ok()));
        let known = self.lock_active_polls().get(&key).map_or_else(PollState::starting_now, |(_, known)| known.clone());
        Poll { polls: self, key, is_repeated: false, known }
    }
}

impl Poll<'_> {
    /// Notes that the client is told to repeat the request.
    pub fn request_repeat(&mut self, progress: ReadProgress) -> EtcdReadProgress {
        self.is_repeated = true;
        progress.into()
    }
}

impl Drop for Poll<'_> {
    fn drop(&mut self) {
        let mut waiting = self.polls.lock_active_polls();
        waiting.remove(&self.key);
        if self.is_repeated && waiting.len() < MAX_POLLS {
            waiting.insert(self.key, (Instant::now(), self.known.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repetitions_keep_their_revision_until_the_cluster_is_replaced() {
        let mut known = PollState::starting_now();
        let pinned = [(1, 50), (1, 60), (1, 40), (2, 70)].map(|(id, revision)| known.pin_revision(id, revision));
        assert_eq!(pinned, [50, 50, 40, 70]);
    }
}
