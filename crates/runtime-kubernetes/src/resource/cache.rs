//! Caches the custom resources. Watches update the cache, and so do the responses to cetcd's own requests.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex},
};

use cetcd_core::desired::owner::namespace_of;
use kube::api::DynamicObject;
use tokio::sync::Notify;

use super::schema::Kind;
use crate::lock;

/// Identifies a resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub kind: Kind,
    /// `namespace/name`.
    pub path: String,
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.kind, self.path)
    }
}

/// The state of a resource when it was read.
pub struct CachedResource {
    pub key: Key,
    /// `None` if it did not exist.
    pub object: Option<Arc<DynamicObject>>,
}

/// The resources that one list and watch cover: those of a kind in a namespace, or in all.
pub type Scope<'a> = (Kind, Option<&'a str>);

type Table = BTreeMap<String, Arc<DynamicObject>>;

#[derive(Default)]
pub struct Cache {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    /// Has no entry for a scope that could not be listed.
    tables: BTreeMap<(Kind, Option<String>), Table>,
    /// The resources that need to be reconciled. The value is true if the resource was edited, and false if it was only
    /// listed for the first time.
    due: BTreeMap<Key, bool>,
}

fn path_of(object: &DynamicObject) -> String {
    let [namespace, name] =
        [&object.metadata.namespace, &object.metadata.name].map(|part| part.as_deref().unwrap_or(""));
    format!("{namespace}/{name}")
}

/// The UID and the resource version.
pub fn uid_and_version(object: Option<&DynamicObject>) -> Option<(Option<&str>, Option<&str>)> {
    object.map(|object| (object.metadata.uid.as_deref(), object.metadata.resource_version.as_deref()))
}

fn is_older(object: &DynamicObject, other: &DynamicObject) -> bool {
    let [own, other] = [object, other].map(|one| one.metadata.resource_version.as_ref()?.parse::<u128>().ok());
    own.is_some() && own < other
}

/// Whether more than the status differs. A status that cetcd has written must not trigger another reconciliation.
fn is_edit(before: Option<&DynamicObject>, after: Option<&DynamicObject>) -> bool {
    let [before, after] = [before, after].map(|object| {
        let own = &object?.metadata;
        Some((&own.uid, own.generation, &own.deletion_timestamp, &own.annotations, &own.finalizers))
    });
    before != after
}

impl State {
    fn table(&mut self, key: &Key) -> Option<&mut Table> {
        let all = (key.kind, None);
        let scope =
            if self.tables.contains_key(&all) { all } else { (key.kind, Some(namespace_of(&key.path).to_owned())) };
        self.tables.get_mut(&scope)
    }
}

impl Cache {
    /// Returns `None` if it is unknown whether the resource exists.
    pub fn get(&self, key: &Key) -> Option<CachedResource> {
        let object = lock(&self.state).table(key)?.get(&key.path).cloned();
        Some(CachedResource { key: key.clone(), object })
    }

    /// Waits for resources that need to be reconciled. Cancel safe.
    pub async fn wait_for_due_resources(&self) -> BTreeMap<Key, bool> {
        self.changed.notified().await;
        std::mem::take(&mut lock(&self.state).due)
    }

    /// Stores a complete list.
    pub fn replace_scope(&self, (kind, namespace): Scope<'_>, objects: Vec<DynamicObject>) {
        let table: Table = objects.into_iter().map(|object| (path_of(&object), Arc::new(object))).collect();
        let (mut state, scope) = (lock(&self.state), (kind, namespace.map(str::to_owned)));
        let before = state.tables.remove(&scope);
        for path in table.keys().chain(before.iter().flat_map(Table::keys)) {
            let old = before.as_ref().and_then(|before| before.get(path));
            if is_edit(old.map(AsRef::as_ref), table.get(path).map(AsRef::as_ref)) {
                *state.due.entry(Key { kind, path: path.clone() }).or_default() |= before.is_some();
            }
        }
        state.tables.retain(|(other, _), _| namespace.is_some() || *other != kind);
        state.tables.insert(scope, table);
        self.changed.notify_one();
    }

    /// Drops the cached resources of a scope, so that it is unknown whether they exist.
    pub fn forget_scope(&self, (kind, namespace): Scope<'_>) {
        lock(&self.state).tables.remove(&(kind, namespace.map(str::to_owned)));
    }

    /// Stores a watch event, unless the cache already has a newer version from the response to one of cetcd's requests.
    pub fn apply_watch_event(&self, kind: Kind, object: DynamicObject, exists: bool) {
        let key = Key { kind, path: path_of(&object) };
        let is_other = |cached: &DynamicObject| cached.metadata.uid != object.metadata.uid;
        let is_late = |cached: &DynamicObject| is_older(&object, cached) && (exists || is_other(cached));
        self.update(key, |cached| !cached.is_some_and(is_late), exists.then(|| Arc::new(object.clone())));
    }

    /// Stores the response to a write, so that the next reconciliation sees it even if the watch is behind.
    pub fn apply_write_response(&self, kind: Kind, object: DynamicObject) {
        let (key, object) = (Key { kind, path: path_of(&object) }, Arc::new(object));
        self.update(key, |cached| cached.is_some_and(|cached| is_older(cached, &object)), Some(Arc::clone(&object)));
    }

    /// Replaces an outdated resource with the API server's version, unless the cache has changed meanwhile.
    ///
    /// This never adds a resource. Only a list or a watch does, because only they also report its deletion.
    pub fn replace_outdated(&self, outdated: &CachedResource, current: Option<DynamicObject>) {
        let is_unchanged = |cached: Option<&DynamicObject>| {
            cached.is_some() && uid_and_version(cached) == uid_and_version(outdated.object.as_deref())
        };
        self.update(outdated.key.clone(), is_unchanged, current.map(Arc::new));
    }

    fn update(&self, key: Key, applies: impl FnOnce(Option<&DynamicObject>) -> bool, new: Option<Arc<DynamicObject>>) {
        let mut state = lock(&self.state);
        let Some(table) = state.table(&key) else { return };
        let cached = table.get(&key.path).map(AsRef::as_ref);
        if !applies(cached) {
            return;
        }
        let is_due = is_edit(cached, new.as_deref());
        match new {
            Some(new) => table.insert(key.path.clone(), new),
            None => table.remove(&key.path),
        };
        if is_due {
            state.due.insert(key, true);
            self.changed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const KIND: Kind = Kind::EtcdInstance;

    fn object(uid: &str, version: u32, generation: u32) -> DynamicObject {
        let metadata = json!({
            "namespace": "shop", "name": "orders", "uid": uid, "resourceVersion": version.to_string(), "generation": generation,
        });
        serde_json::from_value(json!({ "metadata": metadata })).unwrap()
    }

    fn key(path: &str) -> Key {
        Key { kind: KIND, path: path.to_owned() }
    }

    fn listed() -> Cache {
        let cache = Cache::default();
        cache.replace_scope((KIND, Some("shop")), vec![object("a", 9, 1)]);
        assert_eq!(take_due(&cache), [false]);
        cache
    }

    fn take_due(cache: &Cache) -> Vec<bool> {
        std::mem::take(&mut lock(&cache.state).due).into_values().collect()
    }

    fn version(cache: &Cache) -> Option<String> {
        cache.get(&key("shop/orders")).unwrap().object?.metadata.resource_version.clone()
    }

    #[test]
    fn a_resource_is_absent_only_in_a_listed_scope() {
        let cache = listed();
        assert!(cache.get(&key("shop/other")).unwrap().object.is_none());
        assert!(cache.get(&key("blog/other")).is_none());
        cache.forget_scope((KIND, Some("shop")));
        assert!(cache.get(&key("shop/orders")).is_none());
    }

    #[test]
    fn only_an_edit_starts_a_step() {
        let cache = listed();
        cache.apply_watch_event(KIND, object("a", 10, 1), true);
        cache.replace_scope((KIND, Some("shop")), vec![object("a", 11, 1)]);
        assert_eq!(take_due(&cache), [] as [bool; 0]);
        cache.apply_watch_event(KIND, object("a", 12, 2), true);
        assert_eq!(take_due(&cache), [true]);
        cache.replace_scope((KIND, Some("shop")), Vec::new());
        assert_eq!(take_due(&cache), [true]);
    }

    #[test]
    fn late_events_and_responses_undo_nothing() {
        let cache = listed();
        cache.apply_write_response(KIND, object("a", 11, 1));
        cache.apply_watch_event(KIND, object("a", 10, 1), true);
        assert_eq!(version(&cache).as_deref(), Some("11"));
        let outdated = cache.get(&key("shop/orders")).unwrap();
        cache.replace_outdated(&outdated, Some(object("b", 13, 1)));
        cache.apply_watch_event(KIND, object("a", 12, 1), false);
        cache.replace_outdated(&outdated, None);
        assert_eq!(version(&cache).as_deref(), Some("13"));
        cache.apply_watch_event(KIND, object("b", 14, 1), false);
        cache.apply_write_response(KIND, object("b", 14, 1));
        assert_eq!(version(&cache), None);
    }
}
