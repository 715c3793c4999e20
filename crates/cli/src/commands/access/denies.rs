//! Warns if a change removes a deny statement, or if etcd credentials can bypass one. Removing a policy or a group
//! membership can widen access.

use anyhow::Result;
use cetcd_api::actions::{GetPolicyRequest, ListAttachedGroupPoliciesRequest};
use cetcd_identity::Policy;
use serde_json::Value;

use crate::{
    client::{Client, unless_refused},
    output::{Ui, inform, one_line},
};

/// The items of a policy's element, which may be a list or a single value.
pub fn element_items(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        single => std::slice::from_ref(single),
    }
}

/// Whether a statement's effect is `deny`.
pub fn is_deny(statement: &Value) -> bool {
    statement["effect"] == "deny"
}

/// Warns if a policy denies an action on keys, but allows getting etcd credentials that bypass the API.
pub fn warn_of_bypass(ui: &Ui, document: &str) {
    let actions = Policy::parse(document).map_or_default(|policy| policy.bypassable_denies());
    if !actions.is_empty() {
        inform!(
            ui,
            "warning: the deny of {} stops `cetcd kv`, the console and the API, but not other etcd clients. Whoever may \
             download root's credentials (DescribeEtcdCredentials), issue a certificate or set an etcd user can get around \
             it. To enforce it, do not allow those actions.",
            actions.join(", ")
        );
    }
}

/// Warns that a user or a role can get around a denial with these actions.
pub fn warn_of_credentials(ui: &Ui, name: &str, actions: &[String]) {
    inform!(
        ui,
        "warning: {} can get around this with root's or other credentials for etcd, because its policies allow {}.",
        one_line(name),
        actions.join(", ")
    );
}

/// Warns of each deny in a policy that is about to be detached or deleted.
pub fn warn_of_policy_removal(client: &Client, policy_id: u64) -> Result<()> {
    warn_of_lifted_restrictions(client, policy_id, is_deny)
}

/// Warns of each deny or conditional statement that `replacement` lacks.
pub fn warn_of_policy_update(client: &Client, policy_id: u64, replacement: &str) -> Result<()> {
    // The server explains why a document is invalid.
    let Ok(replacement) = serde_json::from_str::<Value>(replacement) else { return Ok(()) };
    let kept = element_items(&replacement["statement"]);
    warn_of_lifted_restrictions(client, policy_id, |old| {
        (is_deny(old) || old["condition"].is_object()) && !kept.contains(old)
    })
}

/// Warns of each deny in the policies of a group that users are about to leave.
pub fn warn_of_group_removal(client: &Client, target_group_id: u64) -> Result<()> {
    let request = ListAttachedGroupPoliciesRequest {
        target_group_id,
        rp: Some(super::group::MAX_PAGE_SIZE),
        ..Default::default()
    };
    let Some(attached) = unless_refused(client.call(&request))? else {
        inform!(
            client.ui(),
            "warning: cannot check whether this lifts a deny: the server refused to list the group's policies."
        );
        return Ok(());
    };
    attached.list.iter().flatten().try_for_each(|policy| warn_of_policy_removal(client, policy.policy_id))
}

fn warn_of_lifted_restrictions(client: &Client, policy_id: u64, is_lifted: impl Fn(&Value) -> bool) -> Result<()> {
    let ui = client.ui();
    let Some(policy) = unless_refused(client.call(&GetPolicyRequest { policy_id }))? else {
        inform!(ui, "warning: cannot check whether this lifts a deny: the server refused to show the policy.");
        return Ok(());
    };

    let document: Value = serde_json::from_str(&policy.policy_document).unwrap_or_default();
    for statement in element_items(&document["statement"]).iter().filter(|statement| is_lifted(statement)) {
        inform!(ui, "warning: this removes a restriction of policy {}: {statement}", one_line(&policy.policy_name));
    }
    Ok(())
}
