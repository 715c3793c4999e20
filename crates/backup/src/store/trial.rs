//! Tests a storage with each kind of request that a large backup needs. This moves too much data for the periodic
//! probe.

use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;

use super::{
    ObjectStore,
    probe::{FOLDER, STALE_AFTER, TRIAL_SUFFIX, put, read_back},
    remote::UPLOAD_PART_BYTES,
    wait_for_aborts,
};
use crate::{Error, Result};

const TRIAL_TIMEOUT: Duration = Duration::from_mins(2);

/// The errors of a storage trial that do not prevent backups.
#[derive(Debug)]
pub struct TrialWarnings {
    /// Why the object could not be deleted.
    pub deletion: Option<Error>,
    /// Why unfinished uploads could not be listed or aborted.
    pub cleanup: Option<Error>,
}

/// Uploads an object in two parts, lists it, reads it whole and in part, and deletes it. `token` must be new.
pub async fn run_storage_trial(store: &dyn ObjectStore, token: &str, now: Timestamp) -> Result<TrialWarnings> {
    let name = format!("{FOLDER}{token}{TRIAL_SUFFIX}");
    let outcome = tokio::time::timeout(TRIAL_TIMEOUT, round_trip(store, &name)).await;
    wait_for_aborts().await;
    let Ok(outcome) = outcome else {
        let reason = format!("it took more than {} s", TRIAL_TIMEOUT.as_secs());
        return Err(Error::Unavailable { doing: format!("write and read {name}"), reason });
    };

    let deletion = store.delete(&name).await.err();
    outcome?;
    Ok(TrialWarnings { deletion, cleanup: store.remove_unfinished_writes(FOLDER, now - STALE_AFTER).await.err() })
}

async fn round_trip(store: &dyn ObjectStore, name: &str) -> Result<()> {
    // A snapshot starts by checking that its manifest is absent. Some policies turn that 404 into a 403.
    match store.stat(name).await {
        Ok(_) | Err(Error::NotFound { .. }) => {}
        Err(error) => return Err(error),
    }

    let line = b"cetcd multipart probe; safe to delete\n";
    let content = Bytes::from(line.repeat(UPLOAD_PART_BYTES / line.len() + 2));
    put(store, name, content.clone()).await?;

    let bytes = content.len() as u64;
    let is_listed = store.list(FOLDER).await?.iter().any(|object| object.name == name && object.bytes == bytes);
    if !is_listed || store.stat(name).await?.bytes != bytes {
        let reason = "it is absent or has the wrong size after its upload".to_owned();
        return Err(Error::Unavailable { doing: format!("list {name}"), reason });
    }

    read_back(store, name, 0, &content).await?;
    read_back(store, name, UPLOAD_PART_BYTES as u64, &content[UPLOAD_PART_BYTES..]).await
}
