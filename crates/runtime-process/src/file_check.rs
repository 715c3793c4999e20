//! Checks the files of a crash-looping member in the background, between two of its starts.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use cetcd_core::observed::Process;
use jiff::Timestamp;
use tokio::sync::watch;

use super::Launcher;

/// A single crash is no reason to read a whole database.
const MIN_CRASHES: u32 = 2;
/// How long the observation that starts a check waits for it. Later observations pick up a slower result.
const WAIT: Duration = Duration::from_millis(500);
/// The longest that a check may run.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The check for a member's latest crash.
#[derive(Default)]
pub struct FileCheck(Mutex<Option<Check>>);

struct Check {
    crashed_at: Timestamp,
    /// Dropping this cancels the check.
    damage: watch::Receiver<Option<String>>,
}

impl FileCheck {
    /// Returns the damage found since the latest crash, and starts a check if there has been none.
    pub async fn damage(&self, process: Process, data: PathBuf, launcher: &Arc<dyn Launcher>) -> Option<String> {
        let Process::Exited { at, quick_exits: MIN_CRASHES.. } = process else {
            self.cancel();
            return None;
        };
        let mut damage = {
            let mut current = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(check) = current.as_ref().filter(|check| check.crashed_at == at) {
                return check.damage.borrow().clone();
            }
            current.insert(Check { crashed_at: at, damage: start(data, Arc::clone(launcher)) }).damage.clone()
        };
        tokio::time::timeout(WAIT, damage.changed()).await.ok()?.ok()?;
        damage.borrow().clone()
    }

    /// Cancels the check and discards its result. Call this before the files can change.
    pub fn cancel(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

fn start(data: PathBuf, launcher: Arc<dyn Launcher>) -> watch::Receiver<Option<String>> {
    let (result, damage) = watch::channel(None);
    tokio::task::spawn_blocking(move || {
        let started = Instant::now();
        match launcher.find_damage(&data, &|| result.is_closed() || started.elapsed() > TIMEOUT) {
            Ok(found) => drop(result.send_replace(found)),
            Err(error) => tracing::debug!(data = %data.display(), %error, "cannot check the member's files"),
        }
    });
    damage
}
