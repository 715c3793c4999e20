//! Keeps the expensive results of recent requests for history, in this replica's memory.

use std::{
    collections::VecDeque,
    sync::{Mutex, PoisonError},
};

use cetcd_core::InstanceId;

use super::{roots::SearchedRoots, rows::reuse::ListedRange};

/// The number of results of each kind.
const MAX_ENTRIES: usize = 32;

/// The results that a repeated request for history can reuse.
#[derive(Default)]
pub struct HistoryCache {
    pub(super) roots: Recent<InstanceId, SearchedRoots>,
    /// The key is a hash of everything that the lines depend on, apart from the writes.
    pub(super) ranges: Recent<[u8; 32], ListedRange>,
}

/// The newest [`MAX_ENTRIES`] values.
pub(super) struct Recent<K, V>(Mutex<VecDeque<(K, V)>>);

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: PartialEq, V: Clone> Recent<K, V> {
    pub fn get(&self, key: &K) -> Option<V> {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.iter().find(|(own, _)| own == key).map(|(_, value)| value.clone())
    }

    pub fn insert(&self, key: K, value: V) {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|(own, _)| *own != key);
        entries.push_front((key, value));
        entries.truncate(MAX_ENTRIES);
    }
}
