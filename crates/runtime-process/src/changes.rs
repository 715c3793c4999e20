//! Reports that a process of an instance ended.

use cetcd_core::InstanceId;
use tokio::sync::broadcast;

/// How many ends are kept for a receiver: one that falls further behind is told so.
const KEPT: usize = 4096;

/// The instances of which a process ended.
#[derive(Debug)]
pub struct Changes(broadcast::Sender<InstanceId>);

impl Default for Changes {
    fn default() -> Self {
        Self::with_capacity(KEPT)
    }
}

impl Changes {
    /// Keeps `capacity` reports for a slow receiver. Their memory is allocated at once.
    pub fn with_capacity(capacity: usize) -> Self {
        Self(broadcast::Sender::new(capacity))
    }

    /// Those from now on.
    pub fn subscribe(&self) -> broadcast::Receiver<InstanceId> {
        self.0.subscribe()
    }

    /// A process of the instance ended.
    pub fn bump(&self, instance: &InstanceId) {
        // No one may be waiting.
        let _ = self.0.send(instance.clone());
    }
}
