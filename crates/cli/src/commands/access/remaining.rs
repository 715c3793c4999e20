//! Reports the credentials that keep working after a user or a role is deleted, or a person is signed out.

use std::collections::BTreeMap;

use cetcd_api::structures::{RemainingAccess, RequiredRotation};
use cetcd_text::{CommandLine, command};

use crate::output::{Ui, inform, one_line};

const CERTIFICATE: &str = "certificate";
const ROOT_CERTIFICATE: &str = "root-certificate";
const CA: &str = "ca";
const KEY_PAIR: &str = "key-pair";
const PASSWORD: &str = "etcd-password";
const OPEN_INSTANCE: &str = "open-instance";

/// A shell command that prints a random password.
const RANDOM_PASSWORD_COMMAND: &str = "head -c 24 /dev/urandom | base64";

/// Reports the access that a deleted user or role leaves behind.
pub fn report(ui: &Ui, name: &str, listed: Option<&[RemainingAccess]>, count: Option<u64>) {
    print_entries(ui, name, listed, count);
    inform!(
        ui,
        "cetcd 0.8.0 and earlier did not record who downloaded a root certificate. If {name} did so then, it still works. End \
         it with `cetcd credentials rotate ID --overlap 0`, which also cuts off every other client of that instance until it \
         has a new certificate."
    );
}

/// Prints each entry with the commands that revoke it. `count` includes the entries that the server did not list.
pub fn print_entries(ui: &Ui, name: &str, listed: Option<&[RemainingAccess]>, count: Option<u64>) {
    let Some(listed) = listed else {
        inform!(
            ui,
            "warning: the server did not list the client certificates and snapshot shares from {name}. They still work. \
             Check each instance with `cetcd credentials list ID` and `cetcd snapshot list ID --output json`."
        );
        return;
    };

    if !listed.is_empty() {
        inform!(ui, "warning: these credentials and snapshot shares still work:");
    }
    for line in revocation_lines(ui, listed) {
        inform!(ui, "{line}");
    }

    let unlisted = count.unwrap_or_default().saturating_sub(listed.len() as u64);
    if unlisted > 0 {
        inform!(
            ui,
            "warning: not all remaining certificates and shares are shown ({unlisted} more), because you lack permission \
             to list them or the list is too long."
        );
    }
}

/// Reports when a person who was signed out loses the access that cetcd knows of.
pub fn report_access_expiry(ui: &Ui, listed: Option<&[RemainingAccess]>, count: Option<u64>) {
    let Some(listed) = listed.filter(|listed| count.unwrap_or_default() <= listed.len() as u64) else {
        inform!(ui, "Their access may not have ended, because the list is incomplete.");
        return;
    };
    if listed.is_empty() {
        inform!(ui, "Their access has ended: cetcd knows of no credential of theirs that still works.");
        return;
    }

    // Times in RFC 3339 and UTC sort as text.
    let ends: Option<Vec<&str>> = listed.iter().map(|entry| entry.ends_at.as_deref()).collect();
    let otherwise = match ends.into_iter().flatten().max() {
        Some(last) => format!("Otherwise it lasts until {}.", ui.format_precise_time(last)),
        None => "Some of it never expires.".to_owned(),
    };
    inform!(
        ui,
        "Their access has not ended. It ends when the last of these steps has finished. {otherwise} Run this command again \
         afterwards to check."
    );
}

/// Lists each entry with the commands that revoke it. Single credentials come first, because revoking them affects
/// no other client. Then comes one CA rotation for each instance that needs one.
fn revocation_lines(ui: &Ui, listed: &[RemainingAccess]) -> Vec<String> {
    let mut lines = Vec::new();
    let mut rotated: BTreeMap<&str, Vec<&RemainingAccess>> = BTreeMap::new();
    for entry in listed {
        if [ROOT_CERTIFICATE, CA].contains(&entry.kind.as_str()) {
            rotated.entry(entry.instance_id.as_str()).or_default().push(entry);
        } else {
            lines.push(format!("  {}", one_line(&describe(ui, entry))));
            lines.extend(revoke_command(ui, entry).map(|command| format!("    {command}")));
        }
    }

    for entries in rotated.values() {
        let rotation = combined_rotation(entries);
        lines.extend(entries.iter().map(|entry| format!("  {}", one_line(&describe(ui, entry)))));
        lines.push(format!("  {}", one_line(&describe_rotation_impact(&rotation))));
        let commands = entries.first().map_or_default(|entry| rotation_commands(entry, &rotation));
        lines.extend(commands.iter().map(|command| format!("    {}", ui.command(command))));
    }
    lines
}

fn describe(ui: &Ui, entry: &RemainingAccess) -> String {
    let RemainingAccess { instance_id, name, grantee, granted_by, ends_at, .. } = entry;
    let by = granted_by.as_deref().unwrap_or("an unrecorded user");
    let until = ends_at.as_ref().map_or_default(|time| format!(" It works until {}.", ui.format_precise_time(time)));
    match entry.kind.as_str() {
        CA => format!("The CA of {instance_id}, supplied by {by}. Its key can issue more certificates.{until}"),
        ROOT_CERTIFICATE => format!("The root certificate of {instance_id}, downloaded by {by}.{until}"),
        KEY_PAIR => format!("A key pair of the user {grantee}, created by {by}. To disable only this key pair:"),
        PASSWORD => format!(
            "The password of the etcd user {grantee} of {instance_id}, set by {by}. A new one cuts off every client that \
             logs in with it, but none that uses a certificate:"
        ),
        OPEN_INSTANCE => format!(
            "{instance_id} asks for no certificate, and cetcd has not turned on its authentication. Anybody \
             who can reach it may have access. `{}` cuts off every client without a password.",
            command!("auth enable", instance_id)
        ),
        CERTIFICATE if grantee.is_empty() => format!(
            "A certificate of {instance_id} without an etcd user, issued by {by}.{until} To revoke only this certificate:"
        ),
        CERTIFICATE => format!(
            "A certificate of {instance_id} for the etcd user {grantee}, issued by {by}.{until} To revoke only this \
             certificate:"
        ),
        _ => format!(
            "Snapshot {name} of {instance_id}, shared with account {grantee} by {by}. To stop all sharing of it:"
        ),
    }
}

fn revoke_command(ui: &Ui, entry: &RemainingAccess) -> Option<String> {
    let RemainingAccess { instance_id, grantee, name, region, .. } = entry;
    let command = match entry.kind.as_str() {
        OPEN_INSTANCE => return None,
        KEY_PAIR => {
            // The server adds this prefix to a name that could pass for the root user or a role.
            let user = grantee.strip_prefix("user/").unwrap_or(grantee);
            command!("access key disable", user, name)
        }
        // The owner must know root's password, so this command asks for it.
        PASSWORD if grantee == "root" => command!("auth password", instance_id; "--region" = region),
        PASSWORD => {
            let set = command!("auth user set", instance_id, grantee; "--password-stdin", "--region" = region);
            return Some(format!("{RANDOM_PASSWORD_COMMAND} | {}", ui.command(set)));
        }
        CERTIFICATE => command!("credentials revoke", instance_id, name; "--region" = region),
        _ => command!("snapshot share", instance_id, name; "--region" = region),
    };
    Some(ui.command(command))
}

/// The CA rotation that revokes all these entries of one instance.
fn combined_rotation(entries: &[&RemainingAccess]) -> RequiredRotation {
    let mut all = RequiredRotation::default();
    for one in entries.iter().filter_map(|entry| entry.rotation.clone()) {
        all.end_overlap |= one.end_overlap;
        all.replace |= one.replace;
        all.user_ca |= one.user_ca;
        all.cut_off.extend(one.cut_off);
    }
    all.cut_off.sort();
    all.cut_off.dedup();
    all
}

/// Says which other clients a rotation cuts off.
fn describe_rotation_impact(rotation: &RequiredRotation) -> String {
    let start = if rotation.replace {
        "Only a new CA ends this. That cuts off every client with the root certificate or an issued one"
    } else {
        "Only the end of the CA's overlap ends this. That cuts off every client with a certificate from before the rotation"
    };

    let names = rotation.cut_off.iter().map(|user| if user.is_empty() { "no user" } else { user.as_str() });
    let names = names.collect::<Vec<_>>().join(", ");
    let issued = if names.is_empty() { names } else { format!(" (issued for: {names})") };
    let own = if rotation.replace && rotation.user_ca {
        ". To keep a CA of your own, replace --generated-ca with --client-ca DIR, for a CA with another key"
    } else {
        ""
    };
    format!("{start}{issued}, until you give it new credentials{own}:")
}

fn rotation_commands(entry: &RemainingAccess, rotation: &RequiredRotation) -> Vec<CommandLine> {
    let rotate = || command!("credentials rotate", entry.instance_id);
    let end = rotation.end_overlap.then(|| rotate().flag("--end-overlap"));
    let replace = rotation.replace.then(|| rotate().option("--overlap", 0).flag_if("--generated-ca", rotation.user_ca));

    end.into_iter().chain(replace).map(|command| command.option("--region", &entry.region)).collect()
}
