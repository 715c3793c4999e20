//! Finds the other services that use `backup.url`: clones, and installations with the same master key.

use std::path::Path;

use anyhow::{Result, bail};
use cetcd_recovery::{
    clones, copies, fetch,
    files::DiskFiles,
    recover::choice::{self, StoreHints},
};
use cetcd_server::{
    settings::Settings,
    state::{self, State},
    storage,
};
use cetcd_store::{
    ownership,
    state::{recover, store_identity},
};
use cetcd_text::command;
use tokio::time::{Duration, timeout};

const LISTING_TIMEOUT: Duration = Duration::from_secs(3);

/// Warns of the clones of this service that a recovery would ask about.
pub(super) async fn clone_warning(settings: &Settings, dir: &Path, state: &State) -> Result<Option<String>> {
    let storage = storage::open_object_store(settings, dir)?;
    let Ok(Ok(found)) = timeout(LISTING_TIMEOUT, clones::list(storage.as_ref())).await else { return Ok(None) };

    let own = store_identity(state.store.as_ref()).await?;
    let record = ownership::get(state.store.as_ref()).await?;
    let mut of_store = found.iter().filter(|one| one.newest_copy.as_ref().is_some_and(|copy| copy.identity == own));
    let advice = "a clone of this service has stored backups below `backup.url`, so a recovery will ask which service to \
                  bring back. `cetcd store discard-clone` lists them, and deletes those of a clone that is gone";
    Ok(of_store.any(|one| !one.was_left_by(&record)).then(|| advice.to_owned()))
}

/// Warns if backup storage has the store of another installation, which a recovery could mistake for this one. Fails if
/// that has already happened.
pub(super) async fn other_store_warning(settings: &Settings, dir: &Path, state: &State) -> Result<Option<String>> {
    let storage = storage::open_object_store(settings, dir)?;
    let own = store_identity(state.store.as_ref()).await?;
    // The storage probe reports requests that fail.
    let Ok(Ok(listed)) = timeout(LISTING_TIMEOUT, copies::list_all(storage.as_ref())).await else { return Ok(None) };
    if copies::newest_of_other_stores(&listed, &own).is_none() {
        return Ok(None);
    }

    let keys: Vec<_> = settings.store.master_key.iter().cloned().chain(recover::key_paths_in(dir)).collect();
    let work = tempfile::tempdir_in(dir)?;
    let fetched = fetch::newest_copies(storage.as_ref(), &DiskFiles { keys: &keys, work: work.path() }).await;
    let ranked = fetched.unwrap_or_default().sources_best_first();
    let Some(other) = ranked.iter().find(|source| source.is_used && source.identity != own) else { return Ok(None) };

    let volumes = state::instances_with_volumes(dir, settings).await.unwrap_or_default();
    if let Ok(fitting) = choice::choose_store(&ranked, &[], StoreHints { volumes: &volumes, ..StoreHints::default() })
        && fitting.identity != own
        && volumes.iter().any(|id| fitting.instances.contains_key(id))
    {
        bail!(
            "this service has the store {own}, but the members' data here belongs to {0}. If the wrong store was \
             recovered, stop the service and run `{1}`, or set store.recover and \
             store.recoverFrom in the Helm chart",
            fitting.identity,
            command!("store recover"; "--from" = fitting.identity)
        );
    }
    Ok(Some(format!(
        "`backup.url` also has the store {}, under the same master key. Give each installation its own prefix. Until \
         then, a recovery of this one may need `--from {own}`",
        other.identity
    )))
}
