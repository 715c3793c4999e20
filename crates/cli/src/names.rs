//! Instances by their names, wherever the API takes their IDs.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use cetcd_api::{
    Record,
    actions::{DeleteEtcdInstanceRequest, DescribeEtcdDeletedInstancesRequest, DescribeEtcdInstancesRequest},
    structures::{Etcd, Filter},
};
use cetcd_client::Reply;
use cetcd_core::{
    Instance, InstanceId,
    backup::{Outline, Snapshot},
};
use cetcd_store::{Store, records};
use serde_json::{Map, Value};

use super::client::{Client, Error};

/// The parameter that names the instance, in every action that is about one.
pub const INSTANCE_ID: &str = DeleteEtcdInstanceRequest::FIELD.instance_id.name;
/// The filters of lists whose values are IDs of instances.
const FILTERS: [&str; 2] = ["resourceId", "instance-id"];

/// Puts the IDs of instances in the place of their names. What no instance is called stays: the service says what it is not.
pub fn resolve(client: &Client, parameters: &mut Map<String, Value>) -> Result<()> {
    let of_list = DescribeEtcdInstancesRequest::FIELD;
    if let Some(id) = parameters.get_mut(INSTANCE_ID) {
        replace(client, id)?;
    }
    for id in parameters.get_mut(of_list.instance_ids.name).and_then(Value::as_array_mut).into_iter().flatten() {
        replace(client, id)?;
    }
    for filter in parameters.get_mut(of_list.filters.name).and_then(Value::as_array_mut).into_iter().flatten() {
        if filter[Filter::FIELD.name.name].as_str().is_some_and(|name| FILTERS.contains(&name)) {
            for id in filter[Filter::FIELD.values.name].as_array_mut().into_iter().flatten() {
                replace(client, id)?;
            }
        }
    }
    Ok(())
}

fn replace(client: &Client, id: &mut Value) -> Result<()> {
    let Some(name) = id.as_str().filter(|text| !text.is_empty() && InstanceId::parse(text).is_none()) else {
        return Ok(());
    };
    if let Some(known) = client.names().get(name) {
        *id = known.as_str().into();
        return Ok(());
    }
    let name = name.to_owned();
    if let Some(found) = remember(client, &name, existing(client, &name)?)? {
        *id = found.into();
    }
    Ok(())
}

/// The IDs of the existing instances with this name.
fn existing(client: &Client, name: &str) -> Result<Vec<String>> {
    Ok(instances(client)?.iter().filter(|one| one.name == name).map(|one| one.instance_id.clone()).collect())
}

/// Binds `name` to the only one of `ids`, for the rest of the command.
fn remember(client: &Client, name: &str, ids: Vec<String>) -> Result<Option<String>> {
    let id = only(name, ids)?;
    client.names().extend(id.clone().map(|id| (name.to_owned(), id)));
    Ok(id)
}

/// The single ID that `name` matched, if any. Several are an error.
fn only(name: &str, mut ids: Vec<String>) -> Result<Option<String>> {
    if ids.len() > 1 {
        bail!("{} instances are named {name}. Use an ID instead: {}", ids.len(), ids.join(" or "));
    }
    Ok(ids.pop())
}

/// Lets `name` also stand for a deleted instance that has backups, if no existing instance has that name.
pub fn include_deleted(client: &Client, name: &str) -> Result<()> {
    if InstanceId::parse(name).is_some() || remember(client, name, existing(client, name)?)?.is_some() {
        return Ok(());
    }
    match client.list(&DescribeEtcdDeletedInstancesRequest::default()) {
        Ok(deleted) => {
            let named = deleted.iter().filter(|one| one.name.as_deref() == Some(name));
            remember(client, name, named.map(|one| one.instance_id.clone()).collect()).map(drop)
        }
        // An older service lacks the action, and a policy may deny it. The command itself reports the unknown name.
        Err(error) if matches!(error.downcast_ref(), Some(Error::Refused { .. })) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Resolves a name or an ID in the store itself, among all accounts and regions. An existing instance takes precedence over
/// deleted ones that have backups.
pub async fn in_store(store: &dyn Store, name: &str) -> Result<InstanceId> {
    if let Some(id) = InstanceId::parse(name) {
        return Ok(id);
    }
    let mut names = BTreeMap::new();
    for entry in store.range(records::INSTANCES).await?.entries {
        let instance: Instance = records::decode(&entry)?.value;
        names.insert(instance.id, instance.spec.meta.name);
    }
    let mut ids: Vec<String> = names.iter().filter(|(_, own)| *own == name).map(|(id, _)| id.to_string()).collect();
    if ids.is_empty() {
        let mut deleted: BTreeMap<InstanceId, Vec<Snapshot>> = BTreeMap::new();
        for entry in store.range(records::SNAPSHOTS).await?.entries {
            let snapshot: Snapshot = records::decode(&entry)?.value;
            if !names.contains_key(&snapshot.instance) {
                deleted.entry(snapshot.instance.clone()).or_default().push(snapshot);
            }
        }
        deleted.retain(|_, snapshots| Outline::newest(snapshots.iter()).is_some_and(|outline| outline.name == name));
        ids.extend(deleted.keys().map(ToString::to_string));
    }
    only(name, ids)?.as_deref().and_then(InstanceId::parse).with_context(|| {
        format!(
            "no instance is named {name}. If the service has no record of it, use its ID, which is the name of its \
             folder in backup storage"
        )
    })
}

/// Every instance in the region.
pub fn instances(client: &Client) -> Result<Vec<Reply<Etcd>>> {
    client.list(&DescribeEtcdInstancesRequest::default())
}

/// The instance and the member that are meant: the name of a member names its instance too.
pub fn member<'a>(id: &'a str, member: Option<&'a str>) -> (&'a str, Option<&'a str>) {
    match id.rsplit_once("-etcd-") {
        Some((instance, _)) if member.is_none() && InstanceId::parse(instance).is_some() => (instance, Some(id)),
        _ => (id, member),
    }
}

/// The instance that is named; all where none is.
pub fn one_or_all(client: &Client, id: Option<&str>) -> Result<Vec<Reply<Etcd>>> {
    id.map_or_else(|| instances(client), |id| Ok(vec![client.instance(id)?]))
}
