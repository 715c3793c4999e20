//! Finds an instance by its name, without the API.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use cetcd_core::{
    Instance, InstanceId,
    recorded::backup::{Outline, Snapshot},
};
use cetcd_store::{Store, records};

/// Resolves a name or an ID in the store itself, among all accounts and regions. An existing instance takes precedence
/// over deleted ones that have backups.
pub async fn resolve_in_store(store: &dyn Store, name: &str) -> Result<InstanceId> {
    let as_id = InstanceId::parse(name);
    if let Some(id) = &as_id
        && store.get(&records::instance_key(id)).await?.is_some()
    {
        return Ok(id.clone());
    }
    let mut names = BTreeMap::new();
    for entry in store.range(records::INSTANCES_PREFIX).await?.entries {
        let instance: Instance = records::decode(&entry)?.value;
        names.insert(instance.id, instance.spec.meta.name);
    }
    let mut ids: Vec<String> = names.iter().filter(|(_, own)| *own == name).map(|(id, _)| id.to_string()).collect();
    if as_id.is_some() || ids.is_empty() {
        let mut deleted: BTreeMap<InstanceId, Vec<Snapshot>> = BTreeMap::new();
        for entry in store.range(records::SNAPSHOTS_PREFIX).await?.entries {
            let snapshot: Snapshot = records::decode(&entry)?.value;
            if !names.contains_key(&snapshot.instance) {
                deleted.entry(snapshot.instance.clone()).or_default().push(snapshot);
            }
        }
        if as_id.as_ref().is_some_and(|id| deleted.contains_key(id)) {
            ids = vec![name.to_owned()];
        } else if ids.is_empty() {
            deleted
                .retain(|_, snapshots| Outline::newest(snapshots.iter()).is_some_and(|outline| outline.name == name));
            ids.extend(deleted.keys().map(ToString::to_string));
        }
    }
    require_unique_id(name, ids)?.as_deref().and_then(InstanceId::parse).or(as_id).with_context(|| {
        format!(
            "no instance is named {name}. If the service has no record of it, use its ID, which is the name of its \
             folder in backup storage"
        )
    })
}

/// The single ID that `name` matched, if any. Several are an error.
pub fn require_unique_id(name: &str, mut ids: Vec<String>) -> Result<Option<String>> {
    if ids.len() > 1 {
        bail!("{} instances are named {name}. Use an ID instead: {}", ids.len(), ids.join(" or "));
    }
    Ok(ids.pop())
}
