//! Follows the progress of a job, and cancels its blocking work.

use std::{
    fs::File,
    sync::{Arc, Mutex},
};

use cetcd_backup::Progress;
use cetcd_etcd::keyspace::ScanControl;
use cetcd_service::{ReadProgress, ReadStep};

use crate::lock;

type ProgressFn = Box<dyn Fn() -> ReadProgress + Send>;

/// Stops blocking work if the future that waits for it is dropped.
pub(crate) struct CancelOnDrop(pub Arc<ScanControl>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// Reports the current step of a job, and its progress.
#[derive(Default)]
pub(crate) struct ProgressTracker(Mutex<Option<ProgressFn>>);

impl ProgressTracker {
    pub fn current_progress(&self) -> ReadProgress {
        lock(&self.0).as_ref().map_or_default(|read| read())
    }

    pub fn track_with(&self, read: impl Fn() -> ReadProgress + Send + 'static) {
        *lock(&self.0) = Some(Box::new(read));
    }

    pub fn set_waiting(&self) {
        self.track_with(ReadProgress::default);
    }

    pub fn set_log_progress(&self, done: u64, total: u64) {
        self.track_with(move || ReadProgress { step: ReadStep::Log, done, total: Some(total) });
    }

    /// Reports the progress of a download. Once the download is complete, reports the step `next`.
    pub fn track_download(&self, progress: &Progress, next: ReadStep) {
        let progress = progress.clone();
        self.track_with(move || match (progress.transferred_bytes(), progress.total()) {
            (done, Some(total)) if done >= total => ReadProgress { step: next, ..ReadProgress::default() },
            (done, total) => ReadProgress { step: ReadStep::Download, done, total },
        });
    }

    /// Returns the control for a scan of `file`.
    pub fn track_scan(&self, file: &File) -> (Arc<ScanControl>, CancelOnDrop) {
        let (control, total) = (Arc::new(ScanControl::default()), file.metadata().ok().map(|file| file.len()));
        let own = Arc::clone(&control);
        self.track_with(move || ReadProgress { step: ReadStep::Scan, done: own.read_bytes(), total });
        (Arc::clone(&control), CancelOnDrop(control))
    }
}
