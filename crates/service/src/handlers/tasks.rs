//! Tasks: their progress and their cancellation.

pub(crate) mod cancel;
pub(crate) mod describe;
pub(crate) mod progress;
