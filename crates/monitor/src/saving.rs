//! Decides when the members' history is loaded and saved. A failure is logged and only affects the charts.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use cetcd_driver::{Driver, Next, Task};
use tokio_util::sync::CancellationToken;

use crate::{
    Monitor,
    saved::{self, Writer},
};

/// The shortest pause between two saves.
const SHORTEST_PAUSE: Duration = Duration::from_mins(5);

/// How long scraping waits for the load, and shutdown for the last save.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the pause after saving `bytes`. A large file is saved less often, to write at most 1 MB a minute.
fn pause_after(bytes: usize) -> Duration {
    SHORTEST_PAUSE.max(Duration::from_secs(bytes as u64 * 60 / 1_000_000))
}

/// Loads and saves a monitor's history.
#[derive(Clone)]
pub struct Saving {
    monitor: Arc<Monitor>,
    /// Locked while the file is in use, because I/O continues after a timeout.
    path: Arc<Mutex<PathBuf>>,
}

impl Saving {
    pub fn new(monitor: Arc<Monitor>, path: PathBuf) -> Self {
        Self { monitor, path: Arc::new(Mutex::new(path)) }
    }

    pub async fn load(&self) {
        self.with_file("load", |monitor, path| {
            monitor.restore(saved::load(path, monitor.now().as_second())?);
            Ok::<_, saved::LoadError>(())
        })
        .await;
    }

    /// Saves periodically until cancelled, and then once more.
    pub async fn run(self, cancel: CancellationToken) {
        let task = self.clone();
        Driver::new("saving metrics history", move || task.clone()).delayed(SHORTEST_PAUSE).run(cancel).await;
        self.save().await;
    }

    /// Returns the size of the file, if it was saved.
    async fn save(&self) -> Option<usize> {
        self.with_file("save", |monitor, path| {
            let mut writer = Writer::new(monitor.now().as_second());
            monitor.for_each_history(|instance, ordinal, history| writer.add(instance, ordinal, history));
            writer.write(path)
        })
        .await
    }

    /// Runs blocking `work` and logs a failure.
    async fn with_file<T: Send + 'static, E: std::error::Error>(
        &self,
        verb: &'static str,
        work: impl FnOnce(&Monitor, &Path) -> Result<T, E> + Send + 'static,
    ) -> Option<T> {
        let Self { monitor, path } = self.clone();
        let job = cetcd_driver::blocking(move || {
            let path = path.lock().unwrap_or_else(PoisonError::into_inner);
            work(&monitor, &path)
                .inspect_err(|error| {
                    tracing::warn!(file = %path.display(), %error, "cannot {verb} the metrics history; only charts are affected");
                })
                .ok()
        });
        let Ok(Ok(result)) = tokio::time::timeout(TIMEOUT, job).await else {
            tracing::warn!("could not {verb} the metrics history within {TIMEOUT:?}; only charts are affected");
            return None;
        };
        result
    }
}

impl Task for Saving {
    async fn step(&mut self) -> Next {
        Next::After(pause_after(self.save().await.unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_files_are_saved_less_often() {
        assert_eq!([0, 90_000, 30_000_000].map(|bytes| pause_after(bytes).as_secs()), [300, 300, 1800]);
    }
}
