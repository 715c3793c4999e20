//! The progress of a wait: one updating line at a terminal, and a line for each change in a log.

use std::{
    io::{self, IsTerminal, Write},
    sync::atomic::{AtomicBool, Ordering},
    time::Instant,
};

use console::{Term, truncate_str};

use super::output::{inform, one_line};

/// Whether the terminal's last line shows progress.
static IS_DRAWN: AtomicBool = AtomicBool::new(false);

/// Shows progress on stderr. The line disappears when this is dropped.
pub struct Progress {
    began: Instant,
    text: String,
    problem: String,
}

impl Default for Progress {
    fn default() -> Self {
        Self { began: Instant::now(), text: String::new(), problem: String::new() }
    }
}

impl Progress {
    /// Shows the current state. Call it at every poll, so that the elapsed time advances.
    pub fn show(&mut self, text: &str) {
        self.show_with(text, "");
    }

    /// Like [`Self::show`], with figures that change too often for a log.
    pub fn show_with(&mut self, text: &str, figures: &str) {
        if is_live() {
            let line = one_line(&format!("  [{}s] {text}{figures}", self.began.elapsed().as_secs()));
            // A line that wraps cannot be overwritten.
            let width = usize::from(Term::stderr().size().1).max(5) - 1;
            let _ = write!(io::stderr().lock(), "\r{}\x1b[K", truncate_str(&line, width, "..."));
            IS_DRAWN.store(true, Ordering::Relaxed);
        } else if text != self.text && !text.is_empty() {
            inform!("  {}", one_line(text));
            text.clone_into(&mut self.text);
        }
    }

    /// Prints a problem in full, on a line that stays, unless it is empty or the same as the last one.
    pub fn report(&mut self, problem: &str) {
        if problem != self.problem && !problem.is_empty() {
            inform!("  {problem}");
            problem.clone_into(&mut self.problem);
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        erase();
    }
}

/// Whether stderr is a terminal that can overwrite a line.
pub fn is_live() -> bool {
    io::stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

/// Makes room for other output.
pub fn erase() {
    if IS_DRAWN.swap(false, Ordering::Relaxed) {
        let _ = write!(io::stderr().lock(), "\r\x1b[K");
    }
}
