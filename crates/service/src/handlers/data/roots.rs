//! Finds an instance's Kubernetes roots, without repeating the search of its folders for every request.

use std::time::{Duration, Instant};

use cetcd_core::Instance;
use cetcd_undo::roots::{FolderSearch, find_root_of_key, find_usual, search_folders};

use super::index::INDEX_WAIT_TIMEOUT;
use crate::Service;

/// A search that made etcd count this many keys is expensive.
const EXPENSIVE_SEARCH_KEYS: u64 = 200_000;
/// How long the list of changes uses the result of an expensive search, although the cluster has changed.
const EXPENSIVE_SEARCH_LIFETIME: Duration = Duration::from_mins(10);

/// How current the roots must be. The usual roots are always looked up.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Freshness {
    /// Those of the present revision. An undo would otherwise write objects as plain keys.
    Present,
    /// Those of a recent expensive search will do.
    Recent,
}

/// The result of a search of an instance's folders.
#[derive(Clone)]
pub(super) struct SearchedRoots {
    search: FolderSearch,
    /// The cluster's ID and revision before the search.
    head: (u64, u64),
    /// Whether the search finished within its time.
    is_complete: bool,
    at: Instant,
}

impl SearchedRoots {
    fn is_usable(&self, head: (u64, u64), freshness: Freshness) -> bool {
        let is_expensive = self.search.counted_keys >= EXPENSIVE_SEARCH_KEYS;
        let is_recent = self.head.0 == head.0 && self.at.elapsed() < EXPENSIVE_SEARCH_LIFETIME;
        (self.is_complete && self.head == head) || (freshness == Freshness::Recent && is_expensive && is_recent)
    }
}

impl Service {
    /// The Kubernetes root that `prefix` is below, or else all Kubernetes roots. Empty if there is none, or if the
    /// cluster does not respond.
    pub(super) async fn find_kubernetes_roots(&self, instance: &Instance, prefix: &[u8]) -> Vec<Vec<u8>> {
        Box::pin(self.kubernetes_roots(instance, prefix, Freshness::Present)).await
    }

    pub(super) async fn kubernetes_roots(
        &self,
        instance: &Instance,
        prefix: &[u8],
        freshness: Freshness,
    ) -> Vec<Vec<u8>> {
        let (Some(past), Ok(through)) = (self.past.as_deref(), self.member_targets(instance).await) else {
            return Vec::new();
        };
        let live = past.live_clusters();
        let cache = &self.history_cache.roots;

        let mut search = FolderSearch::default();
        let mut searched_head = None;
        // Returns the roots if they are known without a search.
        let lookup = async {
            if let Some(root) = find_root_of_key(live, &through, prefix).await? {
                return Ok(Some(vec![root]));
            }
            if let Some(root) = find_usual(live, &through).await? {
                return Ok(Some(vec![root]));
            }
            let head = live.cluster_id_and_revision(&through).await?;
            if let Some(known) = cache.get(&instance.id).filter(|known| known.is_usable(head, freshness)) {
                return Ok(Some(known.search.roots));
            }

            searched_head = Some(head);
            search_folders(live, &through, &mut search).await?;
            Ok::<_, cetcd_cluster::Error>(None)
        };
        let outcome = self.with_timeout(INDEX_WAIT_TIMEOUT, lookup).await;
        let is_complete = match outcome {
            Some(Ok(Some(roots))) => return roots,
            Some(Err(_)) => return Vec::new(),
            Some(Ok(None)) => true,
            None => false,
        };

        let roots = search.roots.clone();
        if let Some(head) = searched_head {
            cache.insert(instance.id.clone(), SearchedRoots { search, head, is_complete, at: Instant::now() });
        }
        roots
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_list_reuses_an_expensive_search_after_a_write() {
        let usable = |counted_keys, is_complete, head| {
            let search = FolderSearch { counted_keys, ..FolderSearch::default() };
            let known = SearchedRoots { search, head: (1, 50), is_complete, at: Instant::now() };
            [Freshness::Present, Freshness::Recent].map(|freshness| known.is_usable(head, freshness))
        };
        assert_eq!(usable(10, true, (1, 50)), [true, true]);
        assert_eq!(usable(10, true, (1, 51)), [false, false]);
        assert_eq!(usable(10, false, (1, 50)), [false, false]);
        assert_eq!(usable(EXPENSIVE_SEARCH_KEYS, true, (1, 51)), [false, true]);
        assert_eq!(usable(EXPENSIVE_SEARCH_KEYS, false, (1, 50)), [false, true]);
        assert_eq!(usable(EXPENSIVE_SEARCH_KEYS, true, (2, 50)), [false, false]);
    }
}
