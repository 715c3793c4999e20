//! The service's own log.
//!
//! Writing each request's line separately costs an eighth of the request's time, so those lines and debug lines are
//! buffered for up to 100 ms. Every other line flushes the buffer, so that a crash does not lose it.

pub mod copy;
#[cfg(feature = "otlp")]
mod traces;

use std::{
    io::{self, Write},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use tracing::{Level, Metadata};
use tracing_subscriber::{EnvFilter, filter::Targets, fmt, fmt::MakeWriter, prelude::*};

use crate::settings::Log;

/// The longest that a line stays in the buffer.
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);

/// The size at which the buffer is flushed, in bytes.
const MAX_BUFFER_BYTES: usize = 64 * 1024;

/// Makes a command that runs on the server's host print a warning for each stored object that it skips.
pub fn enable_omission_warnings() {
    let plain = fmt::layer().with_writer(io::stderr).with_target(false).with_ansi(false).without_time();
    let filter = Targets::new().with_target(cetcd_recovery::SKIPPED_OBJECTS_LOG_TARGET, Level::WARN);
    // If a log was started earlier, it gets these warnings.
    let _ = tracing_subscriber::registry().with(plain.with_filter(filter)).try_init();
}

/// Starts logging to standard error. Dropping the guard flushes the buffer.
pub fn start(log: &Log) -> Result<Guard> {
    let filter = EnvFilter::try_new(log.filter()).with_context(|| {
        format!(
            "`log.level` must be a level such as info or debug, or a filter such as info,cetcd=debug (got {:?})",
            log.level
        )
    })?;
    // These two targets log each failed request without identifying it. The Kubernetes runtime reports those failures
    // itself.
    let filter = filter.add_directive("kube_client::client::builder=off".parse()?);
    let filter = filter.add_directive("kube_runtime::watcher=off".parse()?);
    let lines = LineBuffer::default();
    ensure!(log.traces_percent <= 100, "`log.traces_percent` must be 0 to 100 (got {})", log.traces_percent);
    ensure!(
        cfg!(feature = "otlp") || log.traces_url.is_empty(),
        "`log.traces_url` is set, but this build cannot send traces. Use a release binary, or build with `cargo \
         build --release --features otlp`"
    );
    let plain = fmt::layer().with_writer(lines.clone()).with_target(false);
    let formatted = if log.format == "json" { plain.json().boxed() } else { plain.with_ansi(false).boxed() };
    let subscriber = tracing_subscriber::registry().with(formatted.with_filter(filter));
    #[cfg(feature = "otlp")]
    let exporter = traces::Exporter::start(log)?;
    #[cfg(feature = "otlp")]
    let subscriber = subscriber.with(exporter.as_ref().map(traces::Exporter::layer));
    subscriber.init();
    if let Some(word) = log.unknown_level() {
        tracing::warn!(
            "`log.level` has the unknown level {word:?}, so info is used. The levels are error, warn, info, debug, \
             trace and off"
        );
    }
    let ticking = lines.clone();
    std::thread::Builder::new().name("cetcd-log".to_owned()).spawn(move || {
        loop {
            std::thread::park_timeout(FLUSH_INTERVAL);
            ticking.flush_to_stderr();
        }
    })?;
    let panicking = lines.clone();
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        panicking.flush_to_stderr();
        usual(panic);
    }));
    Ok(Guard {
        lines,
        #[cfg(feature = "otlp")]
        _exporter: exporter,
    })
}

/// Rotates the file that standard error is appended to, if it is one. A journal or a container's runtime does that itself.
pub async fn rotate_stderr_file(mib: u64) {
    // Without O_APPEND the next line would be written at the old offset, behind a hole.
    if !rustix::fs::fcntl_getfl(io::stderr()).is_ok_and(|flags| flags.contains(rustix::fs::OFlags::APPEND)) {
        return;
    }
    let file = move || std::fs::read_link("/proc/self/fd/2").ok().filter(|file| mib > 0 && file.is_file());
    cetcd_runtime_process::rotate_periodically(mib.saturating_mul(1 << 20), move || Some(vec![file()?])).await;
}

/// Flushes the buffer when it is dropped.
pub struct Guard {
    lines: LineBuffer,
    #[cfg(feature = "otlp")]
    _exporter: Option<traces::Exporter>,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.lines.flush_to_stderr();
    }
}

/// Lines that wait to be written.
#[derive(Clone, Default)]
pub struct LineBuffer(Arc<Mutex<Vec<u8>>>);

impl LineBuffer {
    fn lock_buffer(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn flush_to_stderr(&self) {
        let gathered = std::mem::take(&mut *self.lock_buffer());
        if !gathered.is_empty() {
            // There is nowhere to report that the log cannot be written.
            let _ = io::stderr().write_all(&gathered);
        }
    }
}

impl<'a> MakeWriter<'a> for LineBuffer {
    type Writer = BufferedLineWriter;

    fn make_writer(&'a self) -> BufferedLineWriter {
        BufferedLineWriter { lines: self.clone(), at_once: false }
    }

    fn make_writer_for(&'a self, meta: &Metadata<'_>) -> BufferedLineWriter {
        BufferedLineWriter { lines: self.clone(), at_once: is_urgent(*meta.level(), meta.target()) }
    }
}

fn is_urgent(level: Level, target: &str) -> bool {
    level <= Level::WARN || (level == Level::INFO && target != "cetcd::request")
}

/// Writes one line.
pub struct BufferedLineWriter {
    lines: LineBuffer,
    at_once: bool,
}

impl Write for BufferedLineWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let full = {
            let mut gathered = self.lines.lock_buffer();
            gathered.extend_from_slice(bytes);
            gathered.len() >= MAX_BUFFER_BYTES
        };
        if self.at_once {
            copy::queue_line(bytes);
        }
        if full || self.at_once {
            self.lines.flush_to_stderr();
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn lines_wait_to_be_written_together_and_urgent_ones_take_them_along() {
        let lines = LineBuffer::default();
        let line = |at_once| BufferedLineWriter { lines: lines.clone(), at_once };
        line(false).write_all(b"one\n").unwrap();
        line(false).write_all(b"two\n").unwrap();
        assert_eq!(*lines.lock_buffer(), b"one\ntwo\n");
        line(true).write_all(b"\n").unwrap();
        assert!(lines.lock_buffer().is_empty());
    }

    #[test]
    fn only_requests_and_debug_lines_are_buffered() {
        assert!(is_urgent(Level::INFO, "cetcd_controller::reconcile"));
        assert!(is_urgent(Level::WARN, "cetcd::request"));
        assert!(!is_urgent(Level::INFO, "cetcd::request"));
        assert!(!is_urgent(Level::DEBUG, "cetcd_controller::reconcile"));
    }

    #[test]
    fn what_is_gathered_is_bounded() {
        let lines = LineBuffer::default();
        let mut line = BufferedLineWriter { lines: lines.clone(), at_once: false };
        line.write_all(&vec![b'\n'; MAX_BUFFER_BYTES]).unwrap();
        assert!(lines.lock_buffer().is_empty());
    }
}
