//! Asks, through backup storage, whether the service that a store was recovered from still runs.
//!
//! The recovered service writes its incarnation to `probe/{store}.question`. A running service reads that object every few
//! seconds, and answers with `probe/{store}.answer-{incarnation}`. No clock is compared, and an idle service writes nothing.

use std::time::Duration;

use cetcd_backup::ObjectStore;
use cetcd_store::{Store, migrate, ownership, state};
use tokio::time::{Instant, sleep};

use crate::{Error, Result, StoreCopies, download};

/// How often a running service looks for a question.
pub const LISTEN_EVERY: Duration = Duration::from_secs(3);
/// Covers two of those intervals, and the requests of an answer.
const PATIENCE: Duration = Duration::from_secs(8);
const POLL_EVERY: Duration = Duration::from_millis(500);

fn question(identity: &str) -> String {
    format!("probe/{identity}.question")
}

fn answer_to(identity: &str, incarnation: u64) -> String {
    format!("probe/{identity}.answer-{incarnation}")
}

async fn put(storage: &dyn ObjectStore, name: &str, text: String) -> Result<()> {
    let mut object = storage.create(name).await?;
    object.write(text.into()).await?;
    Ok(object.finish().await?)
}

/// Asks in `storage`, whose name is `location`, and records the result in the store.
pub async fn ask(store: &dyn Store, storage: &dyn ObjectStore, location: &str) -> Result<()> {
    let (identity, incarnation) = (state::identity(store).await?, migrate::incarnation(store).await?);
    let (question, answer) = (question(&identity), answer_to(&identity, incarnation));
    put(storage, &question, incarnation.to_string()).await?;
    let asked_at = Instant::now();
    let has_answered = loop {
        let is_last = asked_at.elapsed() >= PATIENCE;
        match storage.stat(&answer).await {
            Ok(_) => break true,
            Err(cetcd_backup::Error::NotFound { .. }) if is_last => break false,
            Err(cetcd_backup::Error::NotFound { .. }) => sleep(POLL_EVERY).await,
            Err(error) => return Err(error.into()),
        }
    };
    ownership::update(store, &|record| record.asked(location, has_answered)).await?;
    for name in [Some(question), has_answered.then_some(answer)].into_iter().flatten() {
        if let Err(error) = storage.delete(&name).await {
            tracing::debug!(%error, "cannot delete {name}; a later storage probe will");
        }
    }
    Ok(())
}

/// Answers a question of another incarnation, unless this service is fenced. `answered` is the last one that got an answer.
pub async fn listen(
    store: &dyn Store,
    storage: &dyn ObjectStore,
    copies: &StoreCopies,
    answered: &mut Option<u64>,
) -> Result<()> {
    let identity = state::identity(store).await?;
    let asker = match download(storage, &question(&identity)).await {
        Err(Error::Storage(cetcd_backup::Error::NotFound { .. })) => None,
        text => String::from_utf8_lossy(&text?).parse::<u64>().ok(),
    };
    let Some(asker) = asker.filter(|asker| Some(*asker) != *answered) else { return Ok(()) };
    if asker != migrate::incarnation(store).await? {
        copies.check().await?;
        put(storage, &answer_to(&identity, asker), "running".to_owned()).await?;
        tracing::warn!(
            "a service that was recovered from this one's backups has started; this one keeps the backup storage"
        );
    }
    *answered = Some(asker);
    Ok(())
}
