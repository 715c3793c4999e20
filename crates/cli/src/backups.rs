//! Looks up an instance's backups.

use anyhow::{Result, bail};
use cetcd_api::{
    actions::{DescribeEtcdBackupsRequest, DescribeEtcdBackupsResponse},
    structures::EtcdBackup,
};
use cetcd_client::Reply;
use cetcd_text::command;

use super::{
    client::{Client, single_filter, unless_refused},
    exit::NotFound,
    output::inform,
};

/// The policies, running restore and storage state of an instance, with at most one of its backups.
pub fn backup_overview(client: &Client, id: &str) -> Result<Reply<DescribeEtcdBackupsResponse>> {
    client.call(&DescribeEtcdBackupsRequest { instance_id: id.into(), limit: Some(1), ..Default::default() })
}

/// Returns the backup with this name.
pub fn get_by_name(client: &Client, id: &str, name: &str) -> Result<Reply<EtcdBackup>> {
    let request = DescribeEtcdBackupsRequest {
        instance_id: id.into(),
        filters: single_filter("name", &[name]),
        ..Default::default()
    };
    match client.call(&request)?.items(|f| f.backups).into_iter().next() {
        Some(found) => Ok(found),
        None => bail!("{id} has no snapshot {name}. List its snapshots with `{}`", command!("snapshot list", id)),
    }
}

/// Stands for an instance's newest good snapshot in commands that only read one, unless a snapshot has this name.
pub const LATEST: &str = "latest";

/// Returns the name of the snapshot that `name` stands for. See [`LATEST`].
pub fn resolve_latest(client: &Client, id: &str, name: &str) -> Result<String> {
    if name != LATEST {
        return Ok(name.to_owned());
    }

    // A caller who may not list the snapshots can still use one that has this name.
    let request = DescribeEtcdBackupsRequest { instance_id: id.into(), ..Default::default() };
    let Some(newest_first) = unless_refused(client.list(&request))? else { return Ok(name.to_owned()) };
    if newest_first.iter().any(|one| one.name == LATEST) {
        return Ok(name.to_owned());
    }

    let newest = newest_first.iter().find(|one| one.state == "done" && one.proof_state != "failed");
    let name = newest.ok_or_else(|| no_good_snapshot(id))?.name.clone();
    inform!(client.ui(), "The latest snapshot is {name}.");
    Ok(name)
}

/// The error for [`LATEST`] if no snapshot can be used.
pub fn no_good_snapshot(id: &str) -> NotFound {
    NotFound(format!("{id} has no good snapshot. List its snapshots with `{}`", command!("snapshot list", id)))
}
