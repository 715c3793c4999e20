//! `cetcd access group`: groups of sub-users.

use anyhow::{Result, bail};
use cetcd_api::{
    actions::{
        AddUserToGroupRequest, AttachGroupPolicyRequest, CreateGroupRequest, DeleteGroupRequest,
        DetachGroupPolicyRequest, GetGroupRequest, ListAttachedGroupPoliciesRequest, ListGroupsRequest,
        RemoveUserFromGroupRequest,
    },
    structures::GroupIdOfUidInfo,
};
use clap::Subcommand;
use serde_json::json;

use super::{denies, policy, uin_by_name};
use crate::{client::Client, declaration::Parameters, output::inform};

/// The largest page of ListAttachedGroupPolicies.
pub const MAX_PAGE_SIZE: u64 = 200;

/// Groups.
#[derive(Debug, Subcommand)]
pub enum Groups {
    /// Create a group, whose policies apply to all its users
    Create {
        /// Name of the group
        #[arg(add = Parameters(&["GroupName"]))]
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
        #[arg(add = Parameters(&["GroupName"]))]
        name: String,
    },
}

pub fn run(client: &Client, command: &Groups) -> Result<()> {
    let ui = client.ui();
    match command {
        Groups::Create { name, policy, user } => {
            // Look up the policies first, so that an unknown one fails the command before the group is created.
            let policies = policy.iter().map(|name| policy::id_by_name(client, name)).collect::<Result<Vec<_>>>()?;
            let users = user.iter().map(|name| uin_by_name(client, name)).collect::<Result<Vec<_>>>()?;
            let group_id = client.call(&CreateGroupRequest { group_name: name.clone(), remark: None })?.group_id;
            for policy_id in policies {
                client.call(&AttachGroupPolicyRequest { policy_id, attach_group_id: group_id })?;
            }
            if !users.is_empty() {
                let info =
                    users.into_iter().map(|uin| GroupIdOfUidInfo { group_id, uid: None, uin: Some(uin) }).collect();
                client.call(&AddUserToGroupRequest { info })?;
            }
            inform!(ui, "Created group {name}.");
            Ok(())
        }
        Groups::List => {
            let all = client.list(&ListGroupsRequest::default())?;
            let rows = all.iter().map(|group| {
                let shown = client.call(&GetGroupRequest { group_id: group.group_id })?;
                let attached = client.call(&ListAttachedGroupPoliciesRequest {
                    target_group_id: group.group_id,
                    rp: Some(MAX_PAGE_SIZE),
                    ..Default::default()
                })?;
                let users: Vec<&str> = shown.user_info.iter().flatten().map(|user| user.name.as_str()).collect();
                let policies: Vec<&str> = attached.list.iter().flatten().map(|one| one.policy_name.as_str()).collect();
                Ok(vec![group.group_name.clone(), users.join(" "), policies.join(" ")])
            });
            let rows = rows.collect::<Result<Vec<_>>>()?;
            ui.print(&json!(all), &["name", "users", "policies"], rows)
        }
        Groups::Add { group, user } => {
            client.call(&AddUserToGroupRequest { info: vec![membership(client, group, user)?] }).map(drop)
        }
        Groups::Remove { group, user } => {
            let member = membership(client, group, user)?;
            denies::warn_of_group_removal(client, member.group_id)?;
            client.call(&RemoveUserFromGroupRequest { info: vec![member] }).map(drop)
        }
        Groups::Attach { policy, group } => {
            let request = AttachGroupPolicyRequest {
                policy_id: policy::id_by_name(client, policy)?,
                attach_group_id: id_by_name(client, group)?,
            };
            client.call(&request).map(drop)
        }
        Groups::Detach { policy, group } => {
            let request = DetachGroupPolicyRequest {
                policy_id: policy::id_by_name(client, policy)?,
                detach_group_id: id_by_name(client, group)?,
            };
            denies::warn_of_policy_removal(client, request.policy_id)?;
            client.call(&request).map(drop)
        }
        Groups::Delete { name } => {
            let group_id = id_by_name(client, name)?;
            denies::warn_of_group_removal(client, group_id)?;
            client.call(&DeleteGroupRequest { group_id })?;
            inform!(ui, "Deleted group {name}. Its users were kept.");
            Ok(())
        }
    }
}

fn membership(client: &Client, group: &str, user: &str) -> Result<GroupIdOfUidInfo> {
    Ok(GroupIdOfUidInfo { group_id: id_by_name(client, group)?, uid: None, uin: Some(uin_by_name(client, user)?) })
}

/// The ID of the group with this name.
fn id_by_name(client: &Client, name: &str) -> Result<u64> {
    match client.list(&ListGroupsRequest::default())?.iter().find(|group| group.group_name == name) {
        Some(group) => Ok(group.group_id),
        None => bail!("group {name} does not exist. List the groups with `cetcd access group list`"),
    }
}
