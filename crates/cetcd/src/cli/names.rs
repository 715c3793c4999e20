//! Instances by their names, wherever the API takes their IDs.

use anyhow::{Result, bail};
use cetcd_core::InstanceId;
use serde_json::{Value, json};

use super::{client::Client, output::text};

/// The largest page of DescribeEtcdInstances.
const PAGE: usize = 50;
/// The filters of lists whose values are IDs of instances.
const FILTERS: [&str; 2] = ["resourceId", "instance-id"];

/// Puts the IDs of instances in the place of their names. What no instance is called stays: the service says what it is not.
pub fn resolve(client: &Client, parameters: &mut Value) -> Result<()> {
    if let Some(id) = parameters.get_mut("InstanceId") {
        replace(client, id)?;
    }
    for id in parameters.get_mut("InstanceIds").and_then(Value::as_array_mut).into_iter().flatten() {
        replace(client, id)?;
    }
    for filter in parameters.get_mut("Filters").and_then(Value::as_array_mut).into_iter().flatten() {
        if filter["Name"].as_str().is_some_and(|name| FILTERS.contains(&name)) {
            for id in filter["Values"].as_array_mut().into_iter().flatten() {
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
    let mut found = instances(client, &json!({}))?;
    found.retain(|instance| instance["Name"] == name);
    match found.as_slice() {
        [] => {}
        [one] => {
            // From now on it is this one, also where it is deleted and another is called so.
            client.names().insert(name.to_owned(), text(&one["InstanceId"]));
            *id = one["InstanceId"].clone();
        }
        several => {
            let ids: Vec<String> = several.iter().map(|instance| text(&instance["InstanceId"])).collect();
            bail!("{} instances are called {name}: name one by its ID, {}", ids.len(), ids.join(" or "));
        }
    }
    Ok(())
}

/// Every instance that `wanted` describes, from every page.
pub fn instances(client: &Client, wanted: &Value) -> Result<Vec<Value>> {
    client.list("DescribeEtcdInstances", wanted, "Etcds", PAGE)
}

/// The instance and the member that are meant: the name of a member names its instance too.
pub fn member<'a>(id: &'a str, member: Option<&'a str>) -> (&'a str, Option<&'a str>) {
    match id.rsplit_once("-etcd-") {
        Some((instance, _)) if member.is_none() && InstanceId::parse(instance).is_some() => (instance, Some(id)),
        _ => (id, member),
    }
}

/// The instance that is named; all where none is.
pub fn one_or_all(client: &Client, id: Option<&str>) -> Result<Vec<Value>> {
    id.map_or_else(|| instances(client, &json!({})), |id| Ok(vec![client.instance(id)?]))
}
