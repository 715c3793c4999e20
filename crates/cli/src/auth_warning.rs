//! Warns if certificates give more or less access than their owner expects.

use std::collections::BTreeSet;

use anyhow::Result;
use cetcd_api::actions::{DescribeEtcdCertificatesRequest, DescribeEtcdUsersRequest};
use cetcd_text::command;

use super::{
    client::Client,
    output::{Ui, inform, one_line},
};

/// Warns that users and roles have no effect if authentication is off. `subject` names who then has full access.
pub fn warn_if_off(client: &Client, id: &str, subject: &str) {
    let ui = client.ui();
    match client.call(&DescribeEtcdUsersRequest { instance_id: id.into(), limit: Some(1), ..Default::default() }) {
        Ok(users) if users.auth_enabled => {}
        Ok(_) => print_auth_off_warning(ui, id, subject),
        Err(_) => inform!(
            ui,
            "warning: cannot check whether authentication is on. While it is off, {subject} can read, write and delete \
             every key."
        ),
    }
}

/// Prints the warning of `warn_if_off` without asking the cluster.
pub fn print_auth_off_warning(ui: &Ui, id: &str, subject: &str) {
    inform!(
        ui,
        "warning: authentication is off, so {subject} can read, write and delete every key, whatever its \
         roles are. Turn it on with `{}`.",
        command!("auth enable", id)
    );
}

/// Says what a restore in place does to etcd's users.
pub fn describe_users_after_restore(restores_users: bool) -> &'static str {
    if restores_users {
        "etcd's users and roles are replaced with those in the backup, so deleted users and old passwords work again."
    } else {
        "etcd's users and roles stay as they are, unless the cluster has lost data. They then come from the backup, \
         without the access that cetcd has taken away since."
    }
}

/// The users that etcd refuses although they have a valid certificate, because they have no role.
pub fn users_without_role(client: &Client, id: &str) -> Result<BTreeSet<String>> {
    // The caller may be allowed to restore and nothing else.
    let Ok(issued) = client.call(&DescribeEtcdCertificatesRequest { instance_id: id.into() }) else {
        return Ok(BTreeSet::new());
    };
    let valid = issued.certificates.iter().flatten().filter(|one| one.state == "valid");
    let names = valid.map(|one| one.common_name.clone());
    let mut names: BTreeSet<String> = names.filter(|name| !name.is_empty()).collect();
    if names.is_empty() {
        return Ok(names);
    }

    let listed = client.call_all_pages(&DescribeEtcdUsersRequest { instance_id: id.into(), ..Default::default() })?;
    if !listed.auth_enabled {
        return Ok(BTreeSet::new());
    }
    for user in listed.users.iter().flatten().filter(|user| !user.roles.is_empty()) {
        names.remove(&user.name);
    }
    Ok(names)
}

/// Names the users that a restore has locked out. Those in `refused_before` lost their access for another reason. A
/// failed lookup does not fail the restore.
pub fn warn_about_lost_users(client: &Client, id: &str, refused_before: &BTreeSet<String>) {
    let ui = client.ui();
    let Ok(refused) = users_without_role(client, id) else {
        return inform!(
            ui,
            "warning: cannot check whether the restored data has the users of the issued certificates."
        );
    };

    let lost: Vec<&str> = refused.difference(refused_before).map(String::as_str).collect();
    if !lost.is_empty() {
        inform!(
            ui,
            "warning: the restored data has no role for {}, so etcd refuses their certificates. For each \
             that should have access, run `{}`. Their certificates stay valid.",
            one_line(&lost.join(", ")),
            command!("auth grant", id, "USER"; "--write-prefix" = "PREFIX", "--out" = "DIR", "--keep-certificates")
        );
    }
}
