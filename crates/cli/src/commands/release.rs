//! `cetcd release`: saves everything that is needed to run an instance without cetcd, and only then releases it.

use std::{
    fs::{self, File},
    io::Write,
    path::{Component, Path, PathBuf},
};

use anyhow::{Context, Result, anyhow, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::{
    actions::{ReleaseEtcdInstanceRequest, ReleaseEtcdInstanceResponse},
    structures::EtcdReleaseFile,
};
use cetcd_core::base::shell::quote;
use cetcd_etcd::SnapshotCheck;
use cetcd_host::files::{ignore_not_found, private_dir, write_atomically};
use cetcd_text::command;
use serde_json::json;

use crate::{
    Global,
    change::{self, Wait},
    client::{Client, Error, unless_refused},
    declaration::InstanceName,
    output::{format_bytes, inform},
};

const SNAPSHOT_FILE: &str = "snapshot.db";

/// Take an instance out of cetcd and keep its members running
#[derive(Debug, clap::Args)]
pub struct Release {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// New or empty directory for the snapshot, certificates, and systemd units or Kubernetes manifests
    #[arg(long, value_name = "DIR")]
    write: PathBuf,
    #[command(flatten)]
    wait: Wait,
}

/// Writes the files and the snapshot, confirms them, and waits until cetcd has let go of the instance.
pub fn run(global: &Global, release: &Release) -> Result<()> {
    let ui = &global.ui;
    let client = &Client::open(global)?;
    let dir = &release.write;
    require_empty(dir)?;
    let request = ReleaseEtcdInstanceRequest { instance_id: release.id.clone(), checksum: None };
    let prepared = client.call(&request)?;
    // Otherwise `--output json` would print the private keys.
    ui.set_outcome(json!({}));
    // The name no longer resolves once the instance is gone.
    let id = client.instance_id_cache().get(&release.id).cloned().unwrap_or_else(|| release.id.clone());
    let checksum = prepared.checksum.clone().context("the service returned no checksum")?;
    let kept = || format!("{id} was not released, and cetcd still manages it. Remove {} and try again", dir.display());
    save(client, &prepared, dir).with_context(kept)?;

    let confirmation = ReleaseEtcdInstanceRequest { instance_id: id.clone(), checksum: Some(checksum) };
    let before = change::PriorTasks::fetch(client, &id).with_context(kept)?;
    if let Err(error) = client.call(&confirmation) {
        // Without a response, the service may have accepted the request.
        let advice = if matches!(error.downcast_ref(), Some(Error::Refused { .. })) {
            kept()
        } else {
            format!("{id} may have been released. Keep {}, and check with `{}`", dir.display(), command!("tasks", id))
        };
        return Err(error.context(advice));
    }
    let readme = quote(&dir.join("README.md").to_string_lossy());
    let accepted = || format!("the release of {id} was accepted. Keep {}", dir.display());
    change::await_tasks(client, &id, &release.wait, &before).with_context(accepted)?;
    // A finished task alone does not prove that cetcd has let go of the instance.
    ensure!(
        release.wait.no_wait || unless_refused(client.instance(&id)).with_context(accepted)?.is_none(),
        "the release of {id} was accepted, but cetcd still manages it. Wait until `cetcd list` no longer shows it. \
         Keep {}",
        dir.display()
    );
    ui.set_outcome(json!({ "InstanceId": id, "Directory": dir.to_string_lossy() }));
    if release.wait.no_wait {
        inform!(ui, "{id} is being released. When `{}` shows that as done, follow {readme}.", command!("tasks", id));
    } else {
        inform!(ui, "Released {id}. Its members are running, but cetcd no longer restarts, monitors or backs them up.");
        inform!(ui, "Next: follow {readme} to put them under systemd or Kubernetes.");
    }
    Ok(())
}

/// The directory may hold the only copy of another cluster's keys, so nothing in it is overwritten.
fn require_empty(dir: &Path) -> Result<()> {
    let has_entries = ignore_not_found(fs::read_dir(dir).map(|mut entries| entries.next().is_some()));
    let has_entries = has_entries.with_context(|| format!("cannot use {} for --write", dir.display()))?;
    ensure!(!has_entries, "{} is not empty. Give --write a new or empty directory", dir.display());
    Ok(())
}

/// Returns once everything is on disk.
fn save(client: &Client, prepared: &ReleaseEtcdInstanceResponse, dir: &Path) -> Result<()> {
    let files = prepared.files.as_deref().context("the service returned no files")?;
    let dir = &std::path::absolute(dir)?;
    for file in files {
        write_file(dir, file).with_context(|| format!("cannot write {} in {}", file.path, dir.display()))?;
    }
    let path = dir.join(SNAPSHOT_FILE);
    save_snapshot(client, prepared, dir, &path).with_context(|| format!("cannot save {}", path.display()))
}

fn write_file(dir: &Path, file: &EtcdReleaseFile) -> Result<()> {
    let relative = Path::new(&file.path);
    let stays_inside = relative.components().all(|part| matches!(part, Component::Normal(_)));
    ensure!(stays_inside && !file.path.is_empty(), "the path leads outside the directory");
    let path = dir.join(relative);
    private_dir(path.parent().unwrap_or(dir))?;
    write_atomically(&path, &STANDARD.decode(&file.content)?, true)?;
    Ok(())
}

/// The file gets its name only after its checksum and its pages were verified.
fn save_snapshot(client: &Client, prepared: &ReleaseEtcdInstanceResponse, dir: &Path, path: &Path) -> Result<()> {
    let ui = client.ui();
    let (mut file, mut check) = (tempfile::NamedTempFile::new_in(dir)?, SnapshotCheck::default());
    inform!(ui, "Saving a snapshot to {}", path.display());
    for chunk in client.api().download(prepared)? {
        let chunk = chunk?;
        file.write_all(&chunk)?;
        check.update(&chunk);
    }
    let info = check.finish().map_err(|reason| anyhow!("the snapshot is damaged: {reason}"))?;
    file.as_file().sync_all()?;
    file.persist(path).map_err(|error| error.error)?;
    File::open(dir)?.sync_all()?;
    inform!(ui, "Saved {} at revision {}", format_bytes(info.bytes), info.revision);
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn files_are_written_only_inside_the_directory() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().join("out");
        let file = |path: &str| EtcdReleaseFile { path: path.to_owned(), content: STANDARD.encode("key") };
        let absolute = folder.path().join("absolute");
        for path in ["", "../beside", "ca/../../beside", absolute.to_str().unwrap()] {
            assert!(write_file(&dir, &file(path)).is_err(), "{path}");
        }
        require_empty(folder.path()).unwrap();
        write_file(&dir, &file("member/tls/peer.key")).unwrap();
        assert_eq!(fs::read_to_string(dir.join("member/tls/peer.key")).unwrap(), "key");
        assert!(require_empty(&dir).is_err());
    }
}
