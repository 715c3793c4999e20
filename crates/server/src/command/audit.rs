//! Writes the audit records of commands that run on the server.

use std::path::Path;

use cetcd_core::{Clock, base::clock::SystemClock, recorded::backup::Snapshot};
use cetcd_service::{
    AuditOptions,
    accounts::ROOT_ACCOUNT,
    audit::{HostAttempt, HostCommand},
};
use serde_json::{Value, json};

use super::Output;
use crate::{inform, serve::AUDIT_FILE, system::SystemEntropy};

/// Records a command that changed the state in `dir` or read secrets from it. A failure is only a warning, because
/// these commands must work on a full disk.
pub fn record(ui: &dyn Output, dir: &Path, name: &str, account: &str, parameters: Value) {
    record_in_region(ui, dir, name, account, "", parameters);
}

/// Like [`record`], for a command about one snapshot.
pub fn record_snapshot(ui: &dyn Output, dir: &Path, name: &str, snapshot: &Snapshot) {
    let parameters = json!({ "InstanceId": snapshot.instance, "Name": snapshot.name });
    record_in_region(ui, dir, name, &snapshot.account, &snapshot.region, parameters);
}

fn record_in_region(ui: &dyn Output, dir: &Path, name: &str, account: &str, region: &str, parameters: Value) {
    let (uid, login) = local_user();
    let command = HostCommand { name, account, region, parameters, uid, login: &login };
    if let Err(error) = command.record(&AuditOptions::new(dir.join(AUDIT_FILE)), &SystemEntropy, SystemClock.now()) {
        inform!(ui, "warning: cannot record this command in the audit log in {}: {error}", dir.display());
    }
}

fn local_user() -> (u32, String) {
    let uid = rustix::process::getuid().as_raw();
    let login =
        ["SUDO_USER", "USER"].iter().find_map(|name| std::env::var(name).ok().filter(|login| !login.is_empty()));
    (uid, login.unwrap_or_else(|| uid.to_string()))
}

/// Records that a command is about to change the state in `dir`, so that killing it cannot hide its effect. Keep the
/// result until the command has finished. A failure is ignored, because [`record`] will warn about the same cause.
pub fn record_attempt(dir: &Path, name: &str, parameters: Value) -> Option<HostAttempt> {
    let log = dir.join(AUDIT_FILE);
    if !log.exists() {
        return None;
    }

    let (uid, login) = local_user();
    let command = HostCommand { name, account: ROOT_ACCOUNT, region: "", parameters, uid, login: &login };
    command.record_attempt(&AuditOptions::new(log), &SystemEntropy, SystemClock.now()).ok()
}
