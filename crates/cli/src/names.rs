//! Lets commands use the name of an instance wherever the API takes its ID.
//!
//! A name such as `etcd-postgres` has the form of an ID. Such a text is an ID if an instance has that ID, and otherwise
//! a name.

use std::collections::HashMap;

use anyhow::Result;
use cetcd_api::{
    Record,
    actions::{DeleteEtcdInstanceRequest, DescribeEtcdDeletedInstancesRequest, DescribeEtcdInstancesRequest},
    structures::{Etcd, Filter},
};
use cetcd_client::Reply;
use cetcd_core::InstanceId;
use cetcd_store_admin::names::require_unique_id;
pub use cetcd_store_admin::names::resolve_in_store;
use cetcd_text::{normalize_keyword, reveal_invisible};
use serde_json::{Map, Value};

use super::{
    client::{Client, unless_refused},
    output::inform,
};

/// The parameter that names the instance, in every action that is about one.
pub const INSTANCE_ID: &str = DeleteEtcdInstanceRequest::FIELD.instance_id.name;
/// The filters of lists whose values are IDs of instances.
const INSTANCE_ID_FILTERS: [&str; 2] = ["resourceId", "instance-id"];

/// Replaces the names of instances with their IDs. An unknown name is left as it is, and the service reports the error.
pub fn resolve(client: &Client, parameters: &mut Map<String, Value>) -> Result<()> {
    let of_list = DescribeEtcdInstancesRequest::FIELD;
    if let Some(id) = parameters.get_mut(INSTANCE_ID) {
        replace_name_with_id(client, id)?;
    }
    for id in parameters.get_mut(of_list.instance_ids.name).and_then(Value::as_array_mut).into_iter().flatten() {
        replace_name_with_id(client, id)?;
    }
    for filter in parameters.get_mut(of_list.filters.name).and_then(Value::as_array_mut).into_iter().flatten() {
        if filter[Filter::FIELD.name.name].as_str().is_some_and(|name| INSTANCE_ID_FILTERS.contains(&name)) {
            for id in filter[Filter::FIELD.values.name].as_array_mut().into_iter().flatten() {
                replace_name_with_id(client, id)?;
            }
        }
    }
    Ok(())
}

fn replace_name_with_id(client: &Client, value: &mut Value) -> Result<()> {
    let Some(text) = value.as_str().filter(|text| !text.is_empty()) else { return Ok(()) };
    let known = client.instance_id_cache().get(text).cloned();
    let id = match known {
        Some(id) => Some(id),
        None if InstanceId::parse(text).is_none() => bind_name(client, text, ids_for_name_or_warn(client, text)?)?,
        None => {
            let named = if client.is_instance_id_missing(text)? { ids_for_name(client, text)? } else { Vec::new() };
            // Cache an ID too, so that it cannot resolve to another instance's name while a deletion is awaited.
            bind_name(client, text, if named.is_empty() { vec![text.to_owned()] } else { named })?
        }
    };
    if let Some(id) = id {
        *value = id.into();
    }
    Ok(())
}

/// Like [`Client::instance`], for a command that does not follow the instance's state. The request that resolves the
/// name also describes the instance, and later calls send none.
pub fn instance_once(client: &Client, name: &str) -> Result<Reply<Etcd>> {
    let known = client.instance_cache().get(name).cloned();
    if let Some(instance) = known {
        return Ok(instance);
    }

    // The usual lookup explains why there is no single match.
    let instance = find_unresolved(client, name)?.map_or_else(|| client.instance(name), Ok)?;
    client.instance_cache().insert(name.to_owned(), instance.clone());
    Ok(instance)
}

/// Resolves a name or an ID with one lookup, if that has not happened yet and exactly one instance matches.
fn find_unresolved(client: &Client, name: &str) -> Result<Option<Reply<Etcd>>> {
    if client.instance_id_cache().contains_key(name) {
        return Ok(None);
    }

    let mut found = if InstanceId::parse(name).is_some() {
        let request = DescribeEtcdInstancesRequest { instance_ids: Some(vec![name.into()]), ..Default::default() };
        let reply = unless_refused(client.api().call(&request).map_err(Into::into))?;
        reply.map_or_default(|reply| reply.items(|f| f.etcds))
    } else {
        instances(client)?.into_iter().filter(|one| one.name == name).collect()
    };
    let [only] = found.as_slice() else { return Ok(None) };
    bind_name(client, name, vec![only.instance_id.clone()])?;
    Ok(found.pop())
}

/// The IDs of the existing instances with this name.
pub fn ids_for_name(client: &Client, name: &str) -> Result<Vec<String>> {
    // The server trims a new name. Earlier releases stored it as it was given.
    let names = [name, name.trim()];
    let all = instances(client)?;
    Ok(all.iter().filter(|one| names.contains(&one.name.as_str())).map(|one| one.instance_id.clone()).collect())
}

/// The names of existing instances, and of deleted ones that have backups. A list that cannot be read is left out.
pub fn names_by_id(client: &Client) -> HashMap<String, String> {
    let mut names = HashMap::new();
    for one in client.list(&DescribeEtcdDeletedInstancesRequest::default()).unwrap_or_default() {
        names.extend(one.name.clone().map(|name| (one.instance_id.clone(), name)));
    }
    for one in instances(client).unwrap_or_default() {
        names.insert(one.instance_id.clone(), one.name.clone());
    }
    names
}

/// Like [`ids_for_name`], but points out a near miss. The near miss is not used, because the command may be
/// destructive.
fn ids_for_name_or_warn(client: &Client, name: &str) -> Result<Vec<String>> {
    let all = instances(client)?;
    let ids: Vec<String> = all.iter().filter(|one| one.name == name).map(|one| one.instance_id.clone()).collect();
    let typed = normalize_keyword(name);
    if ids.is_empty()
        && let Some(similar) = all.iter().find(|one| normalize_keyword(&one.name) == typed || one.instance_id == typed)
    {
        inform!(
            client.ui(),
            "warning: no instance is named `{}`. Letter case and spaces matter. Did you mean `{}` ({})?",
            reveal_invisible(name),
            reveal_invisible(&similar.name),
            similar.instance_id
        );
    }
    Ok(ids)
}

/// Binds `name` to the only one of `ids`, for the rest of the command.
fn bind_name(client: &Client, name: &str, ids: Vec<String>) -> Result<Option<String>> {
    let id = require_unique_id(name, ids)?;
    if let Some(id) = id.as_deref().filter(|id| *id != name) {
        client.ui().use_name(id, name);
    }
    client.instance_id_cache().extend(id.clone().map(|id| (name.to_owned(), id)));
    Ok(id)
}

/// Makes commands call a new instance by its name, unless another instance has that name too.
pub fn use_name_if_unique(client: &Client, id: &str, name: &str) {
    if ids_for_name(client, name).is_ok_and(|ids| ids == [id]) {
        client.ui().use_name(id, name);
    }
}

/// Lets `name` also stand for a deleted instance that has backups, if no existing instance has that name.
pub fn include_deleted(client: &Client, name: &str) -> Result<()> {
    let may_be_id = InstanceId::parse(name).is_some();
    if may_be_id && !client.is_instance_id_missing(name)? {
        return bind_name(client, name, vec![name.to_owned()]).map(drop);
    }
    let mut ids = ids_for_name(client, name)?;
    if may_be_id || ids.is_empty() {
        // If the list is refused, the command itself reports the unknown name.
        let deleted = unless_refused(client.list(&DescribeEtcdDeletedInstancesRequest::default()))?.unwrap_or_default();
        if deleted.iter().any(|one| one.instance_id == name) {
            ids = vec![name.to_owned()];
        } else if ids.is_empty() {
            // Only some commands accept the name of a deleted instance.
            client.ui().forget_names();
            let named = deleted.iter().filter(|one| one.name.as_deref() == Some(name));
            ids.extend(named.map(|one| one.instance_id.clone()));
        }
    }
    bind_name(client, name, ids).map(drop)
}

/// Every instance in the region.
pub fn instances(client: &Client) -> Result<Vec<Reply<Etcd>>> {
    let all = client.list(&DescribeEtcdInstancesRequest::default())?;
    // Spares a lookup for each of these IDs later.
    client.instance_id_cache().extend(all.iter().map(|one| (one.instance_id.clone(), one.instance_id.clone())));
    Ok(all)
}

/// Returns the instance and the member that the arguments select. `id` may be a member's name, which includes the ID of
/// its instance.
pub fn resolve_member<'a>(client: &Client, id: &'a str, member: Option<&'a str>) -> Result<(&'a str, Option<&'a str>)> {
    let instance = id.rsplit_once("-etcd-").map(|(instance, _)| instance);
    Ok(match instance.filter(|instance| member.is_none() && InstanceId::parse(instance).is_some()) {
        Some(instance) if !client.is_instance_id_missing(instance)? => (instance, Some(id)),
        _ => (id, member),
    })
}

/// Returns the named instance, or all instances if `id` is `None`.
pub fn one_or_all(client: &Client, id: Option<&str>) -> Result<Vec<Reply<Etcd>>> {
    id.map_or_else(|| instances(client), |id| Ok(vec![client.instance(id)?]))
}
