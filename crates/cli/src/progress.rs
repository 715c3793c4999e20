//! The progress of a wait: one updating line at a terminal, and a line for each step in a log.

use std::{
    collections::HashSet,
    io::{self, IsTerminal},
    time::{Duration, Instant},
};

use console::{Term, measure_text_width, truncate_str};

use super::{
    duration::format_rounded,
    output::{Ui, format_bytes, inform, one_line},
};

/// Shows progress on stderr. The line disappears when this is dropped.
pub struct Progress {
    ui: Ui,
    began: Instant,
    text: String,
    /// The problems that were printed.
    problems: HashSet<String>,
    /// When the current transfer was first seen, and its bytes at that time.
    transfer: Option<(Instant, u64)>,
}

impl Progress {
    pub fn new(ui: &Ui) -> Self {
        Self { ui: ui.clone(), began: Instant::now(), text: String::new(), problems: HashSet::new(), transfer: None }
    }

    /// Shows the current state. Call it at every poll, so that the elapsed time advances.
    pub fn show(&mut self, text: &str) {
        self.show_with(text, "");
    }

    /// Like [`Self::show`], with figures that change too often for a log.
    pub fn show_with(&mut self, text: &str, figures: &str) {
        if can_update_in_place() {
            let line = one_line(&format!("  [{}s] {text}", self.began.elapsed().as_secs()));
            // A line that wraps cannot be overwritten.
            let width = usize::from(Term::stderr().size().1).max(5) - 1;
            let room = width.saturating_sub(measure_text_width(figures)).max(width / 3);
            let line = format!("{}{figures}", truncate_str(&line, room, "..."));
            self.ui.draw_progress(&truncate_str(&line, width, "..."));
        } else if text != self.text && !text.is_empty() {
            inform!(self.ui, "  {}", one_line(text));
            text.clone_into(&mut self.text);
        }
    }

    /// Like [`Self::show`], with the size, speed and remaining time of a transfer while it runs.
    pub fn show_transfer(&mut self, text: &str, bytes: u64, expected: Option<u64>) {
        let Some(total) = expected.filter(|total| (1..*total).contains(&bytes)) else {
            self.transfer = None;
            return self.show(text);
        };
        // A retry counts from zero again.
        let (since, first) =
            self.transfer.filter(|(_, first)| *first <= bytes).unwrap_or_else(|| (Instant::now(), bytes));
        self.transfer = Some((since, first));
        let pace = format_speed_and_eta(bytes - first, since.elapsed(), total - bytes).unwrap_or_default();
        self.show_with(text, &format!(", {} of {}{pace}", format_bytes(bytes), format_bytes(total)));
    }

    /// Shows that the service is unreachable and the wait continues. The notice is printed once, when `was_away` is
    /// false.
    pub fn show_service_unreachable(&mut self, was_away: bool) {
        if !was_away {
            inform!(self.ui, "The service is unreachable, but clusters keep serving without it. Retrying.");
        }
        if can_update_in_place() {
            self.show("Waiting for the service");
        }
    }

    /// Removes the line until the next poll shows one.
    pub fn clear(&self) {
        self.ui.erase_progress();
    }

    /// Prints a problem in full, on a line that stays, unless it is empty or was printed before.
    pub fn report_problem(&mut self, problem: &str) {
        if !problem.is_empty() && self.problems.insert(problem.to_owned()) {
            inform!(self.ui, "  {problem}");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.ui.erase_progress();
    }
}

/// The speed of a transfer and its remaining time, once bytes have moved.
fn format_speed_and_eta(moved: u64, elapsed: Duration, remaining: u64) -> Option<String> {
    let per_second = moved.saturating_mul(1000).checked_div(u64::try_from(elapsed.as_millis()).ok()?)?;
    (per_second > 0)
        .then(|| format!(", {}/s, {} left", format_bytes(per_second), format_rounded(remaining.div_ceil(per_second))))
}

/// Whether stderr is a terminal that can overwrite a line.
pub fn can_update_in_place() -> bool {
    io::stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn speed_and_remaining_time_appear_once_bytes_have_moved() {
        let elapsed = Duration::from_secs(2);
        assert_eq!(format_speed_and_eta(3 << 20, elapsed, 15 << 20).unwrap(), ", 1.5 MiB/s, 10 seconds left");
        assert_eq!((format_speed_and_eta(0, elapsed, 1), format_speed_and_eta(1, Duration::ZERO, 1)), (None, None));
    }
}
