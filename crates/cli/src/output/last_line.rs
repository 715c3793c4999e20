//! The line at the bottom of a terminal that shows progress.

use std::{
    io::{self, Write},
    sync::atomic::{AtomicBool, Ordering},
};

/// Whether the terminal's last line shows progress.
static IS_DRAWN: AtomicBool = AtomicBool::new(false);

/// Records that the line was drawn.
pub fn mark_drawn() {
    IS_DRAWN.store(true, Ordering::Relaxed);
}

/// Makes room for other output.
pub fn erase() {
    if IS_DRAWN.swap(false, Ordering::Relaxed) {
        let _ = write!(io::stderr().lock(), "\r\x1b[K");
    }
}
