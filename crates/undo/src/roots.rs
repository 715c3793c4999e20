//! Finds the roots of Kubernetes clusters: the key prefixes under which API servers store their objects.

use cetcd_cluster::{Result, Target, browse::KeyRange, undo::UndoAccess};
use cetcd_kube_storage::{
    layout::{DEFAULT_ROOT, OPENSHIFT_ROOTS, kube_system_key},
    value::may_be_object,
};

/// The maximum depth of a root, in folders, when it is derived from a key and when it is searched for.
const MAX_ROOT_DEPTH_IN_KEY: usize = 4;
const MAX_SEARCH_DEPTH: usize = 2;
/// The maximum number of folders that a search examines.
const MAX_FOLDERS: usize = 128;

async fn is_root(live: &dyn UndoAccess, through: &[Target], root: &[u8]) -> Result<bool> {
    Ok(live
        .keys_at(through, &KeyRange::single_key(kube_system_key(root)), 0)
        .await?
        .keys
        .iter()
        .any(|found| may_be_object(&found.value)))
}

/// The prefixes of `key` that could be its root, shortest first.
pub(crate) fn candidate_roots(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    (0..key.len()).filter(|end| key[*end] == b'/').map(|end| &key[..=end]).take(MAX_ROOT_DEPTH_IN_KEY + 1)
}

/// The root that `key` is below, if an API server uses it.
pub async fn find_root_of_key(live: &dyn UndoAccess, through: &[Target], key: &[u8]) -> Result<Option<Vec<u8>>> {
    let candidates: Vec<&[u8]> = candidate_roots(key).collect();
    for root in candidates {
        if is_root(live, through, root).await? {
            return Ok(Some(root.to_vec()));
        }
    }
    Ok(None)
}

/// Returns the default root if it is in use. Otherwise searches for clusters that have their own `--etcd-prefix`.
pub async fn find(live: &dyn UndoAccess, through: &[Target]) -> Result<Vec<Vec<u8>>> {
    if let Some(root) = find_usual(live, through).await? {
        return Ok(vec![root]);
    }
    let mut search = FolderSearch::default();
    search_folders(live, through, &mut search).await?;
    Ok(search.roots)
}

/// The root of Kubernetes or of OpenShift, if it is in use.
pub async fn find_usual(live: &dyn UndoAccess, through: &[Target]) -> Result<Option<Vec<u8>>> {
    for root in [DEFAULT_ROOT, OPENSHIFT_ROOTS[0]] {
        if is_root(live, through, root).await? {
            return Ok(Some(root.to_vec()));
        }
    }
    Ok(None)
}

/// The progress of [`search_folders`].
#[derive(Debug, Clone, Default)]
pub struct FolderSearch {
    /// The roots that were found.
    pub roots: Vec<Vec<u8>>,
    /// The cost for the member. etcd counts all keys of a range, even if only the first is requested.
    pub counted_keys: u64,
}

/// Searches the top folders for roots. `search` keeps the findings if the search fails or is cancelled.
pub async fn search_folders(live: &dyn UndoAccess, through: &[Target], search: &mut FolderSearch) -> Result<()> {
    let mut parents = vec![b"/".to_vec()];
    let mut requests = 0;
    for _ in 0..MAX_SEARCH_DEPTH {
        for parent in std::mem::take(&mut parents) {
            let mut range = KeyRange::page(parent.clone(), None, 1);
            while requests < MAX_FOLDERS && range.from < range.to {
                requests += 1;
                let mut page = live.keys_at(through, &range, 0).await?;
                search.counted_keys += page.count;
                let Some(first) = page.keys.pop() else { break };
                let Some(length) = first.key[parent.len()..].iter().position(|byte| *byte == b'/') else {
                    range.from = KeyRange::next_key(&first.key);
                    continue;
                };
                let folder = first.key[..=parent.len() + length].to_vec();
                range.from = KeyRange::prefix_range_end(&folder);
                (if is_root(live, through, &folder).await? { &mut search.roots } else { &mut parents }).push(folder);
            }
        }
    }
    Ok(())
}
