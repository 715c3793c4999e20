//! Reports the access that outlasts a deleted user or role.

use cetcd_api::structures::RemainingAccess;
use cetcd_core::shell::quote;

use crate::output::inform;

/// Prints each entry with the command that ends it. `count` includes the entries that the server did not list.
pub fn report(name: &str, listed: Option<&[RemainingAccess]>, count: Option<u64>) {
    match listed {
        None => inform!(
            "warning: the server did not list the client certificates and snapshot shares from {name}. They still \
             work. Check each instance with `cetcd credentials list ID` and `cetcd snapshot list ID --output json`."
        ),
        Some(listed) => {
            if !listed.is_empty() {
                inform!("warning: these client certificates and snapshot shares still work:");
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
    inform!(
        "If {name} downloaded an instance's root certificate, that still works too. Replace it with `cetcd credentials \
         rotate ID`."
    );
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
    let command = if is_certificate(entry) { "credentials revoke" } else { "snapshot share" };
    format!("cetcd {command} {} {} --region {}", entry.instance_id, quote(&entry.name), quote(&entry.region))
}
