//! Reports the access that outlasts a deleted user or role, or a sign-out.

use cetcd_api::structures::RemainingAccess;
use cetcd_core::base::shell::quote;

use crate::output::inform;

const ROOT_CERTIFICATE: &str = "root-certificate";
const KEY_PAIR: &str = "key-pair";

/// Reports the access that a deleted user or role leaves behind.
pub fn report(name: &str, listed: Option<&[RemainingAccess]>, count: Option<u64>) {
    list(name, listed, count);
    inform!(
        "If {name} downloaded an instance's root certificate, that still works too. Replace it with `cetcd credentials \
         rotate ID`."
    );
}

/// Prints each entry with the command that ends it. `count` includes the entries that the server did not list.
pub fn list(name: &str, listed: Option<&[RemainingAccess]>, count: Option<u64>) {
    match listed {
        None => inform!(
            "warning: the server did not list the client certificates and snapshot shares from {name}. They still \
             work. Check each instance with `cetcd credentials list ID` and `cetcd snapshot list ID --output json`."
        ),
        Some(listed) => {
            if !listed.is_empty() {
                inform!("warning: these credentials and snapshot shares still work:");
            }
            for entry in listed {
                inform!("  {}", describe(entry));
                inform!("    {}", command(entry));
            }
            let unlisted = count.unwrap_or_default().saturating_sub(listed.len() as u64);
            if unlisted > 0 {
                inform!(
                    "warning: not all remaining certificates and shares are shown ({unlisted} more), because you lack \
                     permission to list them or the list is too long."
                );
            }
        }
    }
}

fn is_certificate(entry: &RemainingAccess) -> bool {
    entry.kind == "certificate"
}

fn is_ca(entry: &RemainingAccess) -> bool {
    entry.kind == "ca"
}

fn describe(entry: &RemainingAccess) -> String {
    let RemainingAccess { instance_id, name, grantee, granted_by, .. } = entry;
    let by = granted_by.as_deref().unwrap_or("an unrecorded user");
    if is_ca(entry) {
        format!("The CA of {instance_id}, supplied by {by}. Its key can issue more certificates. To replace it:")
    } else if entry.kind == ROOT_CERTIFICATE {
        format!("The root certificate of {instance_id}, downloaded by {by}. It works until a rotation's overlap ends:")
    } else if entry.kind == KEY_PAIR {
        format!("A key pair of the user {grantee}, created by {by}. To disable it:")
    } else if !is_certificate(entry) {
        format!("Snapshot {name} of {instance_id}, shared with account {grantee} by {by}. To stop all sharing of it:")
    } else if grantee.is_empty() {
        format!("A certificate of {instance_id} without an etcd user, issued by {by}. To revoke it:")
    } else {
        format!("A certificate of {instance_id} for the etcd user {grantee}, issued by {by}. To revoke it:")
    }
}

fn command(entry: &RemainingAccess) -> String {
    if is_ca(entry) {
        return format!(
            "cetcd credentials rotate {} --client-ca DIR --region {}",
            entry.instance_id,
            quote(&entry.region)
        );
    }
    if entry.kind == ROOT_CERTIFICATE {
        return format!("cetcd credentials rotate {} --region {}", entry.instance_id, quote(&entry.region));
    }
    if entry.kind == KEY_PAIR {
        // The server adds this prefix to a name that could pass for the root user or a role.
        let user = entry.grantee.strip_prefix("user/").unwrap_or(&entry.grantee);
        return format!("cetcd access key disable {} {}", quote(user), quote(&entry.name));
    }
    let command = if is_certificate(entry) { "credentials revoke" } else { "snapshot share" };
    format!("cetcd {command} {} {} --region {}", entry.instance_id, quote(&entry.name), quote(&entry.region))
}
