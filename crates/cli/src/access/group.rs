//! Groups of sub-users.

use anyhow::{Result, bail};
use clap::Subcommand;
use serde_json::{Value, json};

use super::{PAGE, listed, policy, uin};
use crate::{
    client::Client,
    output::{Format, inform, print, text},
};

/// Groups.
#[derive(Debug, Subcommand)]
pub enum Groups {
    /// Create a group, whose policies apply to all its users
    Create {
        /// Name of the group
        name: String,
        /// Name of a policy to attach (repeatable)
        #[arg(long, value_name = "NAME")]
        policy: Vec<String>,
        /// Name of a user to add (repeatable)
        #[arg(long, value_name = "NAME")]
        user: Vec<String>,
    },
    /// List groups
    List,
    /// Add a user to a group
    Add {
        /// Name of the group
        group: String,
        /// Name of the user
        user: String,
    },
    /// Remove a user from a group
    Remove {
        /// Name of the group
        group: String,
        /// Name of the user
        user: String,
    },
    /// Attach a policy to a group
    Attach {
        /// Name of the policy
        policy: String,
        /// Name of the group
        group: String,
    },
    /// Detach a policy from a group
    Detach {
        /// Name of the policy
        policy: String,
        /// Name of the group
        group: String,
    },
    /// Delete a group but keep its users
    Delete {
        /// Name of the group
        name: String,
    },
}

/// Runs one of them.
pub fn run(client: &Client, command: &Groups, format: Format) -> Result<()> {
    match command {
        Groups::Create { name, policy, user } => {
            // What does not exist is said before there is a group without it.
            let policies = policy.iter().map(|name| policy::id(client, name)).collect::<Result<Vec<_>>>()?;
            let users = user.iter().map(|name| uin(client, name)).collect::<Result<Vec<_>>>()?;
            let made = client.call("CreateGroup", &json!({ "GroupName": name }))?;
            let id = &made["GroupId"];
            for policy in policies {
                client.call("AttachGroupPolicy", &json!({ "PolicyId": policy, "AttachGroupId": id }))?;
            }
            if !users.is_empty() {
                let pairs: Vec<_> = users.iter().map(|uin| json!({ "GroupId": id, "Uin": uin })).collect();
                client.call("AddUserToGroup", &json!({ "Info": pairs }))?;
            }
            inform!("Created group {name}.");
            Ok(())
        }
        Groups::List => {
            let all = listed(client, "ListGroups", "GroupInfo")?;
            let rows = all.iter().map(|group| {
                let shown = client.call("GetGroup", &json!({ "GroupId": group["GroupId"] }))?;
                let names = |list: &Value, field: &str| {
                    list.as_array().into_iter().flatten().map(|one| text(&one[field])).collect::<Vec<_>>().join(" ")
                };
                let attached = json!({ "TargetGroupId": group["GroupId"], "Rp": PAGE });
                let policies = client.call("ListAttachedGroupPolicies", &attached)?;
                let name = text(&group["GroupName"]);
                Ok(vec![name, names(&shown["UserInfo"], "Name"), names(&policies["List"], "PolicyName")])
            });
            let rows = rows.collect::<Result<Vec<_>>>()?;
            print(format, &Value::Array(all), &["name", "users", "policies"], rows)
        }
        Groups::Add { group, user } => change_users(client, "AddUserToGroup", group, user),
        Groups::Remove { group, user } => change_users(client, "RemoveUserFromGroup", group, user),
        Groups::Attach { policy, group } => {
            let wanted = json!({ "PolicyId": policy::id(client, policy)?, "AttachGroupId": id(client, group)? });
            client.call("AttachGroupPolicy", &wanted).map(drop)
        }
        Groups::Detach { policy, group } => {
            let wanted = json!({ "PolicyId": policy::id(client, policy)?, "DetachGroupId": id(client, group)? });
            client.call("DetachGroupPolicy", &wanted).map(drop)
        }
        Groups::Delete { name } => {
            client.call("DeleteGroup", &json!({ "GroupId": id(client, name)? }))?;
            inform!("Deleted group {name}. Its users were kept.");
            Ok(())
        }
    }
}

fn change_users(client: &Client, action: &str, group: &str, user: &str) -> Result<()> {
    let pair = json!({ "GroupId": id(client, group)?, "Uin": uin(client, user)? });
    client.call(action, &json!({ "Info": [pair] })).map(drop)
}

/// The ID of the group with this name.
fn id(client: &Client, name: &str) -> Result<Value> {
    let mut groups = listed(client, "ListGroups", "GroupInfo")?.into_iter();
    match groups.find(|group| group["GroupName"] == name) {
        Some(mut group) => Ok(group["GroupId"].take()),
        None => bail!("group {name} does not exist. List the groups with `cetcd access group list`"),
    }
}
